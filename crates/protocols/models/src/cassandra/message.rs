//! The messages of gossip. They have the lengths of Cassandra's messages, but not their bytes.

use std::{sync::Arc, time::Duration};

use rumormill_protocol::{
    Cause, DecodeError, NodeId, Reader, SerdeMessage, Sizes, Wire, put_bytes, varint_len,
};
use serde::{Deserialize, Serialize};

use super::member::Version;
use crate::codec::KeyWrite;

/// The timeout of an echo and of a shutdown (`request_timeout`).
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout of SYN, ACK and ACK2 (`longTimeout`).
const GOSSIP_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// The header and the checksum of a frame (`FrameEncoderCrc`).
const FRAME_BYTES: usize = 6 + 4;
/// The id, the time, the verb, the flags and the number of parameters (`Message.Serializer`). The timeout and the length follow.
const HEADER_BYTES: usize = 2 + 4 + 1 + 1 + 1;
/// Java's `int`. It counts the entries of each list, and holds each generation and version.
const INT_BYTES: usize = 4;
/// The names of the cluster and of the partitioner in a SYN, each with its length.
const NAMES_BYTES: usize = 2 + "Test Cluster".len() + 2 + "org.apache.cassandra.dht.Murmur3Partitioner".len();
/// An application state has its kind, the length of its text, and its version.
const STATE_OVERHEAD_BYTES: usize = INT_BYTES + 2 + INT_BYTES;
/// A token has a length and 8 random bytes. Java's modified UTF-8 doubles zeros, and half of all other bytes.
const TOKEN_BYTES: usize = 7 + 12;
/// The lengths of the application states of a node that serves clients, without its tokens.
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

/// A message of Cassandra's gossip.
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
    /// The sender's versions of the members that it wants, and the states that the receiver lacks.
    Ack(Vec<Digest>, Vec<EndpointState>),
    /// The states that the receiver wanted.
    Ack2(Vec<EndpointState>),
    EchoRequest,
    EchoResponse,
    /// The last state of the sender.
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
    /// The number of tokens, if this is the whole state. It then has all built-in application states.
    pub(super) tokens: Option<u16>,
    pub(super) writes: Vec<KeyWrite>,
}

impl Verb {
    pub(super) const fn cause(&self) -> Cause {
        match self {
            Self::Syn(_) => Cause::Digest,
            Self::Ack(..) | Self::Ack2(_) => Cause::Delta,
            Self::EchoRequest | Self::EchoResponse => Cause::Hello,
            Self::Shutdown(_) => Cause::Leave,
        }
    }

    /// The longest time that the message waits for a connection.
    pub(super) const fn timeout(&self) -> Duration {
        match self {
            Self::Syn(_) | Self::Ack(..) | Self::Ack2(_) => GOSSIP_TIMEOUT,
            Self::EchoRequest | Self::EchoResponse | Self::Shutdown(_) => REQUEST_TIMEOUT,
        }
    }
}

impl EndpointState {
    /// The length without the address of the member.
    fn bytes(&self) -> usize {
        let built_in = self.tokens.map_or(0, |tokens| {
            let texts: usize = BUILT_IN_STATES.iter().map(|(_, bytes)| STATE_OVERHEAD_BYTES + bytes).sum();
            // Four zeros end the list of tokens.
            texts + STATE_OVERHEAD_BYTES + usize::from(tokens) * TOKEN_BYTES + 2 * INT_BYTES
        });
        let writes =
            self.writes.iter().map(|write| STATE_OVERHEAD_BYTES + write.key.len() + write.value.len());
        3 * INT_BYTES + built_in + writes.sum::<usize>()
    }
}

impl Wire for CassandraMessage {
    /// The content is shorter than Cassandra's, so zeros fill the message.
    fn encode(&self, out: &mut Vec<u8>) -> Sizes {
        let before = out.len();
        let mut content = Vec::new();
        self.0.encode(&mut content);
        put_bytes(out, &content);
        let sizes = self.sizes();
        out.resize(before + sizes.payload, 0);
        sizes
    }

    fn sizes(&self) -> Sizes {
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
        Sizes { payload, compressed: payload }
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
    fn messages_read_back() {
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
        fn no_bytes_make_the_decoder_panic(content in prop::collection::vec(any::<u8>(), 0..100), verb in 0u8..6) {
            let bytes = [&[content.len() as u8 + 2, 0, verb][..], &content].concat();
            let _ = CassandraMessage::decode(&bytes);
        }
    }
}
