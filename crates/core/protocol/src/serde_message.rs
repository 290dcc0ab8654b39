//! A ready-made [`Wire`] implementation for serde types.

use postcard::DeserializerError;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{DecodeError, MessageSizes, NodeId, WIRE_ID_BYTES, Wire};

/// A marker trait that implements [`Wire`] using postcard's compact encoding.
pub trait SerdeMessage: Serialize + DeserializeOwned {}

impl<M: SerdeMessage> Wire for M {
    fn encode(&self, out: &mut Vec<u8>) -> MessageSizes {
        let before = out.len();
        postcard::to_extend(self, out).expect("lists have a known length");
        let payload = out.len() - before;
        MessageSizes { payload, compressed: payload }
    }

    fn sizes(&self) -> MessageSizes {
        let payload = postcard::serialized_size(self).expect("lists have a known length");
        MessageSizes { payload, compressed: payload }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        postcard::from_bytes_exact(bytes).map_err(|error| match error {
            DeserializerError::TrailingBytes => DecodeError::Trailing,
            DeserializerError::Decode(postcard::DecodeError::Pop(_)) => DecodeError::Truncated,
            _ => DecodeError::Range,
        })
    }
}

/// A node ID for use in a [`SerdeMessage`]. It is encoded as 16 bytes, as in production systems.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "[u8; WIRE_ID_BYTES]", try_from = "[u8; WIRE_ID_BYTES]")]
pub struct Identity(pub NodeId);

impl From<Identity> for [u8; WIRE_ID_BYTES] {
    fn from(Identity(node): Identity) -> Self {
        node.to_wire()
    }
}

impl TryFrom<[u8; WIRE_ID_BYTES]> for Identity {
    type Error = DecodeError;

    fn try_from(bytes: [u8; WIRE_ID_BYTES]) -> Result<Self, DecodeError> {
        NodeId::from_wire(bytes).map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Note(Vec<(Identity, u64)>);

    impl SerdeMessage for Note {}

    #[test]
    fn messages_round_trip_and_malformed_input_is_rejected() {
        let note = Note(vec![(Identity(NodeId(7)), 300), (Identity(NodeId(9)), 1)]);
        let mut bytes = vec![9];
        let sizes = note.encode(&mut bytes);
        // The existing byte, a length prefix, two identities, and varints of two bytes and one byte.
        assert_eq!((sizes, bytes.len()), (note.sizes(), 1 + 1 + 2 * 16 + 2 + 1));
        assert_eq!(Note::decode(&bytes[1..]), Ok(note));
        assert_eq!(Note::decode(&bytes), Err(DecodeError::Range));
        assert_eq!(Note::decode(&bytes[1..9]), Err(DecodeError::Truncated));
        assert_eq!(Note::decode(&[0, 0]), Err(DecodeError::Trailing));
    }
}
