//! A cheap heuristic for skipping zstd on incompressible messages.
//!
//! It depends only on the message, so simulated and real nodes send identical bytes.

use rumormill_protocol::{Entry, mix};

use crate::store::EntryList;

/// Overhead of a zstd frame and its length prefix.
const FRAME_BYTES: usize = 12;

/// zstd keeps a block uncompressed unless it saves one part in 64 (`ZSTD_minGain`).
const MIN_GAIN_PARTS: usize = 64;

/// Minimum number of value bytes needed to test for randomness.
const MIN_VALUE_BYTES: usize = 64;

/// Maximum number of value bytes sampled.
const SAMPLES: usize = 256;

/// Each sample's offset within its stride, as a fraction of 2³².
static JITTER: [u32; SAMPLES] = {
    let mut offsets = [0; SAMPLES];
    let mut sample = 0;
    while sample < SAMPLES {
        offsets[sample] = (mix(sample as u64) >> 32) as u32;
        sample += 1;
    }
    offsets
};

/// Standard deviations above the expected collision count that still pass as random.
const MAX_DEVIATIONS: usize = 4;

/// Whether a body of `body_bytes` containing `entries` is almost entirely random data. May miss a few repeats
/// of the same random value.
pub(super) fn is_incompressible(entries: &EntryList, body_bytes: usize) -> bool {
    let value_bytes: usize = entries.iter().map(|entry| entry.value.len()).sum();
    // zstd saves up to half of the IDs, counters and keys between random values.
    let gain_max = body_bytes.saturating_sub(value_bytes) / 2;
    value_bytes >= MIN_VALUE_BYTES
        && gain_max <= FRAME_BYTES + body_bytes / MIN_GAIN_PARTS
        && looks_random(entries, value_bytes)
}

/// Whether sampled bytes collide about as rarely as random ones. Text and structured records collide more.
fn looks_random(entries: &EntryList, value_bytes: usize) -> bool {
    let samples = value_bytes.min(SAMPLES);
    let mut counts = [0u16; 256];
    let mut equal_pairs = 0;
    let mut sample = 0;
    let mut start = 0;

    for Entry { value, .. } in entries.iter() {
        while sample < samples
            && let Some(&byte) = value.get(position(sample, value_bytes) - start)
        {
            equal_pairs += usize::from(counts[usize::from(byte)]);
            counts[usize::from(byte)] += 1;
            sample += 1;
        }
        start += value.len();
    }

    // Two random bytes collide with probability 1/256, and the count's variance is close to its mean.
    let mean = samples * (samples - 1) / 2 / 256;
    equal_pairs <= mean + MAX_DEVIATIONS * mean.isqrt()
}

/// Returns a sample's offset in the concatenated values, jittered to avoid aliasing with fixed-size records.
const fn position(sample: usize, value_bytes: usize) -> usize {
    if value_bytes <= SAMPLES {
        return sample;
    }
    let stride = (value_bytes / SAMPLES) as u64;
    let offset = (JITTER[sample] as u64 * stride) >> 32;
    sample * value_bytes / SAMPLES + offset as usize
}

#[cfg(test)]
mod tests {
    use rand::Rng;
    use rumormill_protocol::{Dot, NodeId, WriteMetadata, seeded_rng};

    use super::{
        super::{compression::compressed, write::Writer},
        *,
    };
    use crate::{id_encoding::IdEncoding, wire::Body};

    /// Returns writes by `count` nodes and their encoding. Values are random bytes mapped through `shape`.
    fn batch(count: u32, value_bytes: usize, shape: fn(u8) -> u8) -> (EntryList, Vec<u8>) {
        let mut random = seeded_rng(u64::from(count));
        let entries: EntryList = (0..count)
            .map(|writer| {
                let mut value = vec![0; value_bytes];
                random.fill_bytes(&mut value);
                let dot = Dot { writer: NodeId(writer), counter: 900 + random.next_u64() % 200 };
                let key = format!("k{}", random.next_u32() % 41).into();
                Entry {
                    dot,
                    key,
                    value: value.into_iter().map(shape).collect(),
                    metadata: WriteMetadata::default(),
                }
            })
            .collect();

        let mut body = Vec::new();
        Writer { out: &mut body, id_encoding: IdEncoding::Indexed(100) }
            .put_body(&Body::Rumors(entries.clone()));
        (entries, body)
    }

    #[test]
    fn zstd_cannot_shrink_bodies_classified_incompressible() {
        for value_bytes in [64, 128, 300, 1_000] {
            for count in 1..60 {
                let (entries, body) = batch(count, value_bytes, |byte| byte);
                let is_skipped = is_incompressible(&entries, body.len());
                assert!(is_skipped || count > 1 && value_bytes < 1_000, "{count} × {value_bytes} B");
                assert!(!is_skipped || compressed(&body, None).is_none(), "{count} × {value_bytes} B");
            }
        }
    }

    #[test]
    fn text_is_never_classified_incompressible() {
        let shapes: [fn(u8) -> u8; 3] = [|byte| b'a' + byte % 26, |byte| b'0' + byte % 10, |_| 0];
        for shape in shapes {
            for count in 1..20 {
                let (entries, body) = batch(count, 1_000, shape);
                assert!(!is_incompressible(&entries, body.len()));
            }
        }
    }
}
