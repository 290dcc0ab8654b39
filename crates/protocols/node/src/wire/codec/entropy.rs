//! Finds messages that zstd cannot shorten, without trying it.
//!
//! The answer depends only on the message. So simulated and real nodes send the same bytes.

use rumormill_protocol::Entry;

/// The bytes that a zstd frame and its length add.
const FRAME_BYTES: usize = 12;

/// zstd keeps a block uncompressed unless it saves one part in 64 (`ZSTD_minGain`).
const MIN_GAIN_PARTS: usize = 64;

/// The number of bytes of the values that are examined.
const SAMPLES: usize = 64;

/// Random samples have 57 different bytes on average, with a standard deviation of 2. Base64 has 41, and other text has fewer.
const DISTINCT_MIN: u32 = 48;

/// Whether a body of `body_bytes` with these writes consists almost only of random values. Equal random values are not recognised.
pub(super) fn is_incompressible(entries: &[Entry], body_bytes: usize) -> bool {
    let value_bytes: usize = entries.iter().map(|entry| entry.value.len()).sum();
    // zstd saves up to half of the names, counters and keys between random values.
    let gain_max = body_bytes.saturating_sub(value_bytes) / 2;
    value_bytes >= SAMPLES
        && gain_max <= FRAME_BYTES + body_bytes / MIN_GAIN_PARTS
        && distinct_samples(entries, value_bytes / SAMPLES) >= DISTINCT_MIN
}

/// The number of different bytes among samples of all values that are `stride` bytes apart.
fn distinct_samples(entries: &[Entry], stride: usize) -> u32 {
    let mut seen = [0u64; 4];
    let mut offset = 0;
    let mut samples = 0;
    for Entry { value, .. } in entries {
        while let Some(&byte) = value.get(offset).filter(|_| samples < SAMPLES) {
            seen[usize::from(byte / 64)] |= 1 << (byte % 64);
            offset += stride;
            samples += 1;
        }
        offset = offset.saturating_sub(value.len());
    }
    seen.iter().map(|bits| bits.count_ones()).sum()
}

#[cfg(test)]
mod tests {
    use rand::Rng;
    use rumormill_protocol::{Dot, NodeId, Tag, generator};

    use super::{
        super::{squeeze::compressed, write::Writer},
        *,
    };
    use crate::wire::{Body, Names};

    /// Writes of different nodes and their encoded body. `shape` turns each random byte into one of the value.
    fn batch(count: u32, value_bytes: usize, shape: fn(u8) -> u8) -> (Vec<Entry>, Vec<u8>) {
        let mut random = generator(u64::from(count));
        let entries: Vec<Entry> = (0..count)
            .map(|writer| {
                let mut value = vec![0; value_bytes];
                random.fill_bytes(&mut value);
                let dot = Dot { writer: NodeId(writer), counter: 900 + random.next_u64() % 200 };
                let key = format!("k{}", random.next_u32() % 41).into();
                Entry { dot, key, value: value.into_iter().map(shape).collect(), tag: Tag::default() }
            })
            .collect();
        let mut body = Vec::new();
        Writer { out: &mut body, names: Names::Roster(100) }.put_body(&Body::Rumors(entries.clone()));
        (entries, body)
    }

    #[test]
    fn zstd_would_not_shorten_a_body_that_is_skipped() {
        for value_bytes in [64, 128, 300, 1_000] {
            for count in 1..60 {
                let (entries, body) = batch(count, value_bytes, |byte| byte);
                let is_skipped = is_incompressible(&entries, body.len());
                assert!(is_skipped || count > 1 && value_bytes < 1_000, "{count} × {value_bytes} B");
                assert!(!is_skipped || compressed(&body, body.len()).is_none(), "{count} × {value_bytes} B");
            }
        }
    }

    #[test]
    fn text_is_never_skipped() {
        let shapes: [fn(u8) -> u8; 3] = [|byte| b'a' + byte % 26, |byte| b'0' + byte % 10, |_| 0];
        for shape in shapes {
            for count in 1..20 {
                let (entries, body) = batch(count, 1_000, shape);
                assert!(!is_incompressible(&entries, body.len()));
            }
        }
    }
}
