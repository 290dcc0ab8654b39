//! Fuzz target for the message decoder.

use std::sync::LazyLock;

use rumormill_node::{Body, Compression, Dictionary, IdEncoding, Message, patch};
use rumormill_protocol::{Entry, MAX_MESSAGE_BYTES, Wire};

static WITH_DICTIONARY: LazyLock<Compression> = LazyLock::new(|| {
    Compression::Dictionary(
        Dictionary::new(include_bytes!("../example.dict").to_vec()).expect("valid").into(),
    )
});

/// Checks that decoding never panics, and that anything it accepts round-trips with the predicted size.
pub(crate) fn decode(bytes: &[u8]) {
    let Ok(message) = Message::decode(bytes).or_else(|_| Message::decode_with(bytes, &WITH_DICTIONARY))
    else {
        return;
    };
    if let Body::Delta { entries, .. } = &message.body
        && let [base, next, ..] = Vec::from_iter(entries.iter())[..]
    {
        check_patches(base, &next.value);
    }

    for id_encoding in [IdEncoding::FullId, IdEncoding::Indexed(100)] {
        // Indexed encoding requires a digest's writers to be sorted, which arbitrary input isn't.
        if id_encoding != IdEncoding::FullId && matches!(message.body, Body::Digest(_) | Body::Versions(_)) {
            continue;
        }

        for compression in [Compression::None, Compression::Zstd, WITH_DICTIONARY.clone()] {
            let message = Message { id_encoding, compression, body: message.body.clone() };
            let mut again = Vec::new();
            let sizes = message.encode(&mut again);
            assert_eq!(sizes.compressed, again.len());
            assert_eq!(sizes.payload, message.sizes().payload);

            // With full names the message may exceed the limit.
            if sizes.payload <= MAX_MESSAGE_BYTES {
                assert_eq!(
                    Message::decode_with(&again, &message.compression).map(|message| message.body),
                    Ok(message.body)
                );
            }
        }
    }
}

/// Treats `bytes` as a hostile patch, and then as a new value.
fn check_patches(base: &Entry, bytes: &[u8]) {
    assert!(patch::decode(base, bytes).is_none_or(|value| value.len() <= 2 * base.value.len()));
    if let Some((_, patch)) = patch::encode(base, bytes, &patch::CostSinceBase::default()) {
        assert_eq!(patch::decode(base, &patch).as_deref(), Some(bytes));
    }
}
