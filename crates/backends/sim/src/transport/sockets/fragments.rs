//! IP fragmentation of UDP datagrams at an MTU of 1,500 bytes.

use rumormill_protocol::IpVersion;

/// Largest UDP payload that IPv6 carries unfragmented.
const V6_BYTES: usize = 1_452;
/// Data per IPv6 fragment, which must be a multiple of 8 (RFC 8200).
const V6_FRAGMENT_BYTES: usize = 1_448;
/// Data per IPv4 fragment. In the first fragment, this includes the UDP header.
const V4_BYTES: usize = 1_480;
const UDP_HEADER_BYTES: usize = 8;

/// The IP packets that carry a datagram.
pub(crate) struct Fragments {
    pub(crate) packets: usize,
    /// Bytes overcounted by assuming a UDP header in every packet, when only the first fragment has
    /// one. Zero for IPv6, where every fragment carries an equally long fragment header.
    pub(crate) overcounted_header_bytes: usize,
}

/// The UDP payload size of a packet that is as large as a full fragment.
pub(crate) const fn full_fragment_bytes(ip: IpVersion) -> usize {
    match ip {
        IpVersion::V4 => V4_BYTES - UDP_HEADER_BYTES,
        IpVersion::V6 => V6_FRAGMENT_BYTES,
    }
}

/// Computes the fragments for a datagram of `payload` bytes.
pub(crate) fn fragments(ip: IpVersion, payload: usize) -> Fragments {
    match ip {
        IpVersion::V4 => {
            let packets = (payload + UDP_HEADER_BYTES).div_ceil(V4_BYTES);
            Fragments { packets, overcounted_header_bytes: (packets - 1) * UDP_HEADER_BYTES }
        }
        IpVersion::V6 if payload <= V6_BYTES => Fragments { packets: 1, overcounted_header_bytes: 0 },
        IpVersion::V6 => Fragments {
            packets: (payload + UDP_HEADER_BYTES).div_ceil(V6_FRAGMENT_BYTES),
            overcounted_header_bytes: 0,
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
            let Fragments { packets, overcounted_header_bytes: overcounted } =
                fragments(IpVersion::V4, payload);
            (packets, (payload - overcounted) as u64 + packets as u64 * IpVersion::V4.header_bytes())
        };
        assert_eq!([wire(0), wire(1_472)], [(1, 28), (1, 1_500)]);
        assert_eq!(wire(1_473), (2, 1_473 + 8 + 2 * 20));
        assert_eq!(wire(65_507), (45, 65_507 + 8 + 45 * 20));
        let packets = |payload| fragments(IpVersion::V6, payload).packets;
        assert_eq!([1_452, 1_453, 2_888, 2_889].map(packets), [1, 2, 2, 3]);
    }
}
