//! Minimal IPv4 header parsing.

use std::net::Ipv4Addr;

/// Protocol numbers (IANA).
pub(crate) const TCP: u8 = 6;
pub(crate) const UDP: u8 = 17;

/// The fields of an IPv4 header that the virtual switch needs (RFC 791, section 3.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) to: Ipv4Addr,
    pub(crate) protocol: u8,
}

impl Header {
    /// Parses the header, or returns `None` if this isn't an IPv4 packet.
    pub(crate) fn read(packet: &[u8]) -> Option<Self> {
        let header: &[u8; 20] = packet.first_chunk()?;
        let to = Ipv4Addr::new(header[16], header[17], header[18], header[19]);
        (header[0] >> 4 == 4).then(|| Self { to, protocol: header[9] })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_an_ipv4_header() {
        let mut packet = [0; 28];
        packet[0] = 0x45;
        packet[9] = 6;
        packet[16..20].copy_from_slice(&[10, 77, 0, 2]);
        assert_eq!(Header::read(&packet), Some(Header { to: Ipv4Addr::new(10, 77, 0, 2), protocol: TCP }));
        packet[9] = 17;
        assert_eq!(Header::read(&packet).map(|header| header.protocol), Some(UDP));
        packet[0] = 0x60;
        assert_eq!((Header::read(&packet), Header::read(&packet[..19])), (None, None));
    }
}
