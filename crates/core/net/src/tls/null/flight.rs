use rumormill_protocol::NodeId;

/// Sizes of the TLS handshake messages without transport parameters. They are equal for all nodes, because
/// names, certificates and signatures have fixed lengths. A test compares them with real TLS.
const CLIENT_HELLO_BYTES: usize = 226;
const SERVER_HELLO_BYTES: usize = 90;
const SERVER_PROOF_BYTES: usize = 578;
const CLIENT_PROOF_BYTES: usize = 472;
/// Size of the Finished message at the end of both proofs. A peer can be verified before it arrives.
const FINISHED_BYTES: usize = 36;

/// Size of the header: the node number, and the length of the transport parameters.
const HEAD_BYTES: usize = 6;

/// The messages that one end of a handshake sends at one encryption level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flight {
    /// ClientHello.
    ClientHello,
    /// ServerHello.
    ServerHello,
    /// EncryptedExtensions, CertificateRequest, Certificate, CertificateVerify, Finished.
    ServerProof,
    /// Certificate, CertificateVerify, Finished.
    ClientProof,
}

/// The content of a flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FlightContent<'a> {
    pub(super) node: NodeId,
    /// The sender's encoded transport parameters. Empty if the flight has none.
    pub(super) params: &'a [u8],
    /// Number of bytes of the flight that are still to arrive. They are padding.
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

    /// Reads the flight. `None` until the bytes have arrived that TLS would need.
    pub(super) fn read(self, received: &[u8]) -> Option<FlightContent<'_>> {
        let (head, rest) = received.split_first_chunk::<HEAD_BYTES>()?;
        let node = head.first_chunk()?;
        let params_len = head.last_chunk()?;
        let params_len = usize::from(u16::from_be_bytes(*params_len));
        let missing = self.bytes(params_len).saturating_sub(received.len());
        if missing > self.idle_tail() {
            return None;
        }
        Some(FlightContent { node: NodeId(u32::from_be_bytes(*node)), params: &rest[..params_len], missing })
    }

    const fn bytes(self, params: usize) -> usize {
        params
            + match self {
                Self::ClientHello => CLIENT_HELLO_BYTES,
                Self::ServerHello => SERVER_HELLO_BYTES,
                Self::ServerProof => SERVER_PROOF_BYTES,
                Self::ClientProof => CLIENT_PROOF_BYTES,
            }
    }

    /// Number of bytes at the end that are not needed to verify the peer.
    const fn idle_tail(self) -> usize {
        match self {
            Self::ClientHello | Self::ServerHello => 0,
            Self::ServerProof | Self::ClientProof => FINISHED_BYTES,
        }
    }
}
