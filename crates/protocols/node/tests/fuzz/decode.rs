use rumormill_node::{Body, Compression, Message, Names};
use rumormill_protocol::{MAX_MESSAGE_BYTES, Wire};

/// Any bytes are rejected or read. A message that was read can be encoded again.
/// It then has the predicted length, and reads back as the same message.
pub(crate) fn decode(bytes: &[u8]) {
    let Ok(message) = Message::decode(bytes) else { return };
    for names in [Names::Full, Names::Roster(100)] {
        // With a roster, a digest needs its writers in the order of their numbers. Random input has no order.
        if names != Names::Full && matches!(message.body, Body::Digest(_) | Body::Versions(_)) {
            continue;
        }
        for compression in [Compression::None, Compression::Zstd] {
            let message = Message { names, compression, body: message.body.clone() };
            let mut again = Vec::new();
            let sizes = message.encode(&mut again);
            assert_eq!(sizes.compressed, again.len());
            assert_eq!(sizes.payload, message.sizes().payload);
            // With full names the message may exceed the limit.
            if sizes.payload <= MAX_MESSAGE_BYTES {
                assert_eq!(Message::decode(&again).map(|message| message.body), Ok(message.body));
            }
        }
    }
}
