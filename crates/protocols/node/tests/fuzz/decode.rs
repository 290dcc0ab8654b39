//! Fuzz target for the message decoder.

use rumormill_node::{Body, Compression, IdEncoding, Message};
use rumormill_protocol::{MAX_MESSAGE_BYTES, Wire};

/// Checks that decoding never panics, and that anything it accepts round-trips with the predicted size.
pub(crate) fn decode(bytes: &[u8]) {
    let Ok(message) = Message::decode(bytes) else { return };
    for id_encoding in [IdEncoding::FullId, IdEncoding::Indexed(100)] {
        // Indexed encoding requires a digest's writers to be sorted, which arbitrary input isn't.
        if id_encoding != IdEncoding::FullId && matches!(message.body, Body::Digest(_) | Body::Versions(_)) {
            continue;
        }

        for compression in [Compression::None, Compression::Zstd] {
            let message = Message { id_encoding, compression, body: message.body.clone() };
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
