use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{DecodeError, NodeId, Sizes, WIRE_ID_BYTES, Wire};

/// A message that serde can encode. Implement this empty trait, and the message has the compact format of postcard.
pub trait SerdeMessage: Serialize + DeserializeOwned {}

impl<M: SerdeMessage> Wire for M {
    fn encode(&self, out: &mut Vec<u8>) -> Sizes {
        let before = out.len();
        *out = postcard::to_extend(self, std::mem::take(out)).expect("lists have a known length");
        let payload = out.len() - before;
        Sizes { payload, compressed: payload }
    }

    fn sizes(&self) -> Sizes {
        let payload = postcard::experimental::serialized_size(self).expect("lists have a known length");
        Sizes { payload, compressed: payload }
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        match postcard::take_from_bytes(bytes) {
            Ok((message, [])) => Ok(message),
            Ok(_) => Err(DecodeError::Trailing),
            Err(postcard::Error::DeserializeUnexpectedEnd) => Err(DecodeError::Truncated),
            Err(_) => Err(DecodeError::Range),
        }
    }
}

/// A node in a [`SerdeMessage`]. It takes 16 bytes, as in deployed systems.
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
    fn a_message_reads_back_and_other_bytes_do_not() {
        let note = Note(vec![(Identity(NodeId(7)), 300), (Identity(NodeId(9)), 1)]);
        let mut bytes = vec![9];
        let sizes = note.encode(&mut bytes);
        // The number of items, two nodes, and numbers of two bytes and of one.
        assert_eq!((sizes, bytes.len()), (note.sizes(), 1 + 1 + 2 * 16 + 2 + 1));
        assert_eq!(Note::decode(&bytes[1..]), Ok(note));
        assert_eq!(Note::decode(&bytes), Err(DecodeError::Range));
        assert_eq!(Note::decode(&bytes[1..9]), Err(DecodeError::Truncated));
        assert_eq!(Note::decode(&[0, 0]), Err(DecodeError::Trailing));
    }
}
