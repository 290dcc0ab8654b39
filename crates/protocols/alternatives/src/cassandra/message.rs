//! Gossip messages, which match Cassandra's in size but not in encoding.

use std::{sync::Arc, time::Duration};

use rumormill_protocol::{
    DecodeError, MessageCategory, MessageSizes, NodeId, Reader, SerdeMessage, Wire, put_bytes, varint_len,
};
use serde::{Deserialize, Serialize};

use super::member::Version;
use crate::common::KeyWrite;

/// The timeout of an echo and of a shutdown (`request_timeout`).
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout of SYN, ACK and ACK2 (`longTimeout`).
const GOSSIP_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// The header and the checksum of a frame (`FrameEncoderCrc`).
const FRAME_BYTES: usize = 6 + 4;
/// ID, timestamp, verb, flags and parameter count (`Message.Serializer`). The timeout and length follow
/// as varints.
const HEADER_BYTES: usize = 2 + 4 + 1 + 1 + 1;
/// Size of a Java `int`, used for list lengths, generations and versions.
const INT_BYTES: usize = 4;
/// The length-prefixed cluster and partitioner names in a SYN.
const NAMES_BYTES: usize = 2 + "Test Cluster".len() + 2 + "org.apache.cassandra.dht.Murmur3Partitioner".len();
/// An application state's kind, string length and version.
const STATE_OVERHEAD_BYTES: usize = INT_BYTES + 2 + INT_BYTES;
/// A token is a length and 8 random bytes. Java's modified UTF-8 needs two bytes for each zero and for
/// half of all other values.
const TOKEN_BYTES: usize = 7 + 12;
/// Value lengths of a serving node's application states, excluding its tokens.
const BUILT_IN_STATES: [(&str, usize); 13] = [
    ("STATUS", 27),
    ("STATUS_WITH_PORT", 27),
    ("LOAD", 8),
    ("SCHEMA", 36),
    ("DC", 11),
    ("RACK", 5),
    ("RELEASE_VERSION", 5),
    ("RPC_ADDRESS", 10),
    ("NATIVE_ADDRESS_AND_PORT", 15),
    ("NET_VERSION", 2),
    ("HOST_ID", 36),
    ("RPC_READY", 4),
    ("SSTABLE_VERSIONS", 6),
];

/// A Cassandra gossip message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CassandraMessage(pub(super) Envelope);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Envelope {
    pub(super) is_ipv6: bool,
    pub(super) verb: Verb,
}

impl SerdeMessage for Envelope {}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Verb {
    /// The versions of all members.
    Syn(Arc<[Digest]>),
    /// Digests of the states that the sender requests, and the states that the receiver is missing.
    Ack(Vec<Digest>, Vec<EndpointState>),
    /// The states requested by the ACK.
    Ack2(Vec<EndpointState>),
    EchoRequest,
    EchoResponse,
    /// The sender's final state.
    Shutdown(EndpointState),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Digest {
    pub(super) node: NodeId,
    pub(super) version: Version,
}

/// The part of a member's state that is newer than some version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct EndpointState {
    pub(super) node: NodeId,
    pub(super) version: Version,
    /// The token count if this is a full state, which also includes all built-in application states.
    pub(super) tokens: Option<u16>,
    pub(super) writes: Vec<KeyWrite>,
}

impl Verb {
    pub(super) const fn category(&self) -> MessageCategory {
        match self {
            Self::Syn(_) => MessageCategory::Digest,
            Self::Ack(..) | Self::Ack2(_) => MessageCategory::Delta,
            Self::EchoRequest | Self::EchoResponse => MessageCategory::Hello,
            Self::Shutdown(_) => MessageCategory::Leave,
        }
    }

    /// How long the message may wait for a connection.
    pub(super) const fn timeout(&self) -> Duration {
        match self {
            Self::Syn(_) | Self::Ack(..) | Self::Ack2(_) => GOSSIP_TIMEOUT,
            Self::EchoRequest | Self::EchoResponse | Self::Shutdown(_) => REQUEST_TIMEOUT,
        }
    }
}

impl EndpointState {
    /// Serialized size, excluding the member's address.
    fn bytes(&self) -> usize {
        let built_in = self.tokens.map_or(0, |tokens| {
            let states: usize = BUILT_IN_STATES.iter().map(|(_, bytes)| STATE_OVERHEAD_BYTES + bytes).sum();
            // Four zeros end the list of tokens.
            states + STATE_OVERHEAD_BYTES + usize::from(tokens) * TOKEN_BYTES + 2 * INT_BYTES
        });
        let writes =
            self.writes.iter().map(|write| STATE_OVERHEAD_BYTES + write.key.len() + write.value.len());
        3 * INT_BYTES + built_in + writes.sum::<usize>()
    }
}

impl Wire for CassandraMessage {
    /// Our encoding is more compact than Cassandra's, so it is zero-padded to the same size.
    fn encode(&self, out: &mut Vec<u8>) -> MessageSizes {
        let before = out.len();
        let mut content = Vec::new();
        self.0.encode(&mut content);
        put_bytes(out, &content);
        let sizes = self.sizes();
        out.resize(before + sizes.payload, 0);
        sizes
    }

    fn sizes(&self) -> MessageSizes {
        let Envelope { is_ipv6, verb } = &self.0;
        // An address has its length, the IP address and the port.
        let address = 1 + if *is_ipv6 { 16 } else { 4 } + 2;
        let digests = |digests: &[Digest]| INT_BYTES + digests.len() * (address + 2 * INT_BYTES);
        let states = |states: &[EndpointState]| {
            INT_BYTES + states.iter().map(|state| address + state.bytes()).sum::<usize>()
        };

        let body = match verb {
            Verb::Syn(all) => NAMES_BYTES + digests(all),
            Verb::Ack(wanted, newer) => digests(wanted) + states(newer),
            Verb::Ack2(newer) => states(newer),
            Verb::EchoRequest | Verb::EchoResponse => 0,
            Verb::Shutdown(state) => state.bytes(),
        };

        let header = HEADER_BYTES + varint_len(verb.timeout().as_millis() as u64) + varint_len(body as u64);
        let payload = FRAME_BYTES + header + body;
        MessageSizes { payload, compressed: payload }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let content = Reader::new(bytes).bytes(bytes.len())?;
        Envelope::decode(content).map(Self)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn messages_round_trip() {
        let version = Version { generation: 3, heartbeat: Version::SHUT_DOWN, writes: 70_000 };
        let node = NodeId(3_999);
        let write = KeyWrite { counter: 2 << 32, key: Arc::from("key"), value: Arc::from([7; 300]) };
        let state = EndpointState { node, version, tokens: None, writes: vec![write] };
        let digests = vec![Digest { node, version }; 100];

        for verb in [
            Verb::Syn(digests.clone().into()),
            Verb::Ack(digests, vec![state.clone(); 100]),
            Verb::EchoRequest,
            Verb::Shutdown(EndpointState { tokens: Some(256), ..state }),
        ] {
            let message = CassandraMessage(Envelope { is_ipv6: false, verb });
            let mut bytes = Vec::new();
            assert_eq!(message.encode(&mut bytes).payload, bytes.len());
            assert_eq!(CassandraMessage::decode(&bytes), Ok(message));
        }
    }

    proptest! {
        #[test]
        fn decoding_never_panics(content in prop::collection::vec(any::<u8>(), 0..100), verb in 0u8..6) {
            let bytes = [&[content.len() as u8 + 2, 0, verb][..], &content].concat();
            let _ = CassandraMessage::decode(&bytes);
        }
    }
}
