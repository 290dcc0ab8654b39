use rumormill_protocol::IpVersion;

/// The longest UDP payload of a packet of 1,500 bytes with IPv6, and the data of a fragment, which is a multiple of 8 (RFC 8200).
const V6_BYTES: usize = 1_452;
const V6_FRAGMENT_BYTES: usize = 1_448;
/// Data of an IPv4 fragment in a packet of 1,500 bytes. The first fragment begins with the UDP header.
const V4_BYTES: usize = 1_480;
const UDP_HEADER_BYTES: usize = 8;

/// The IP packets that carry a datagram.
pub(crate) struct Fragments {
    pub(crate) packets: usize,
    /// The total length of the UDP headers that the packets lack. Only the first fragment has a UDP header. With
    /// IPv6, each fragment has a header of the same length, so the UDP header itself does not count.
    pub(crate) missing_header_bytes: usize,
}

/// The length of each fragment but the last one, as the payload of a UDP packet with the same length.
pub(crate) const fn full_fragment_bytes(ip: IpVersion) -> usize {
    match ip {
        IpVersion::V4 => V4_BYTES - UDP_HEADER_BYTES,
        IpVersion::V6 => V6_FRAGMENT_BYTES,
    }
}

/// Splits a datagram with a payload of this length.
pub(crate) fn fragments(ip: IpVersion, payload: usize) -> Fragments {
    match ip {
        IpVersion::V4 => {
            let packets = (payload + UDP_HEADER_BYTES).div_ceil(V4_BYTES);
            Fragments { packets, missing_header_bytes: (packets - 1) * UDP_HEADER_BYTES }
        }
        IpVersion::V6 if payload <= V6_BYTES => Fragments { packets: 1, missing_header_bytes: 0 },
        IpVersion::V6 => Fragments {
            packets: (payload + UDP_HEADER_BYTES).div_ceil(V6_FRAGMENT_BYTES),
            missing_header_bytes: 0,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An IPv4 header has 20 bytes (RFC 791), and a UDP header 8 bytes (RFC 768).
    #[test]
    fn all_fragments_have_an_ip_header_and_the_first_one_a_udp_header() {
        let wire = |payload: usize| {
            let Fragments { packets, missing_header_bytes: missing } = fragments(IpVersion::V4, payload);
            (packets, (payload - missing) as u64 + packets as u64 * IpVersion::V4.header_bytes())
        };
        assert_eq!([wire(0), wire(1_472)], [(1, 28), (1, 1_500)]);
        assert_eq!(wire(1_473), (2, 1_473 + 8 + 2 * 20));
        assert_eq!(wire(65_507), (45, 65_507 + 8 + 45 * 20));
        let packets = |payload| fragments(IpVersion::V6, payload).packets;
        assert_eq!([1_452, 1_453, 2_888, 2_889].map(packets), [1, 2, 2, 3]);
    }
}
