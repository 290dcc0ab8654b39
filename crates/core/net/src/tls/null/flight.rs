//! Fake TLS handshake flights, padded to the size of the real ones.

use rumormill_protocol::NodeId;

/// TLS flight sizes, excluding transport parameters. Names, certificates and signatures have fixed lengths,
/// so these hold for every node. The calibration tests check them against real TLS.
const CLIENT_HELLO_BYTES: usize = 226;
const SERVER_HELLO_BYTES: usize = 90;
const SERVER_AUTH_BYTES: usize = 578;
const CLIENT_AUTH_BYTES: usize = 472;
/// Size of the Finished message that ends each side's last flight. The certificate is verified before it
/// arrives.
const FINISHED_BYTES: usize = 36;

/// Our header holds the node ID and the length of the transport parameters.
const HEADER_BYTES: usize = 6;

/// The handshake messages that one side sends at one encryption level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flight {
    ClientHello,
    ServerHello,
    /// EncryptedExtensions, CertificateRequest, Certificate, CertificateVerify, Finished.
    ServerAuth,
    /// Certificate, CertificateVerify, Finished.
    ClientAuth,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FlightContent<'a> {
    pub(super) node: NodeId,
    /// The sender's encoded transport parameters. Empty if the flight has none.
    pub(super) params: &'a [u8],
    /// Bytes of padding still to arrive.
    pub(super) missing: usize,
}

impl Flight {
    /// Appends the flight to `buf`.
    ///
    /// # Panics
    /// If the parameters are longer than 64 KiB.
    pub(super) fn write(self, node: NodeId, params: &[u8], buf: &mut Vec<u8>) {
        let params_len = u16::try_from(params.len()).expect("TLS has the same limit");
        let end = buf.len() + self.bytes(params.len());
        buf.extend_from_slice(&node.0.to_be_bytes());
        buf.extend_from_slice(&params_len.to_be_bytes());
        buf.extend_from_slice(params);
        buf.resize(end, 0);
    }

    /// Parses the flight, or returns `None` until as many bytes have arrived as real TLS would need.
    pub(super) fn read(self, received: &[u8]) -> Option<FlightContent<'_>> {
        let (head, rest) = received.split_first_chunk::<HEADER_BYTES>()?;
        let node = head.first_chunk()?;
        let params_len = head.last_chunk()?;
        let params_len = usize::from(u16::from_be_bytes(*params_len));

        let missing = self.bytes(params_len).saturating_sub(received.len());
        if missing > self.trailer_bytes() {
            return None;
        }
        Some(FlightContent { node: NodeId(u32::from_be_bytes(*node)), params: &rest[..params_len], missing })
    }

    const fn bytes(self, params: usize) -> usize {
        params
            + match self {
                Self::ClientHello => CLIENT_HELLO_BYTES,
                Self::ServerHello => SERVER_HELLO_BYTES,
                Self::ServerAuth => SERVER_AUTH_BYTES,
                Self::ClientAuth => CLIENT_AUTH_BYTES,
            }
    }

    /// The number of trailing bytes that aren't needed to verify the peer.
    const fn trailer_bytes(self) -> usize {
        match self {
            Self::ClientHello | Self::ServerHello => 0,
            Self::ServerAuth | Self::ClientAuth => FINISHED_BYTES,
        }
    }
}
