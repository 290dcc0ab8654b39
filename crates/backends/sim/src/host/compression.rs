//! Estimates the compressed size of messages from a sample, because compressing all of them would take longer than
//! the rest of a large simulation.
//!
//! Messages fall into classes by kind and size. Each class uses the compression ratio of its recent samples. Samples
//! are chosen by a hash and added up as integers, and ratios only change at fixed times while all threads have
//! stopped. The results therefore don't depend on the number of threads.

use std::{
    sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use rumormill_protocol::{AnyMessage, Compressible, MAX_MESSAGE_BYTES, MessageSizes, Time};

/// Clusters up to this size compress every message.
pub(crate) const MAX_EXACT_NODES: usize = 1_000;

/// The simulated time between updates of the ratios. Each halves the weight of the earlier samples.
const UPDATE_INTERVAL: Duration = Duration::from_millis(100);

/// How many samples to take from each class between updates. A rarer class is compressed completely.
const SAMPLES_PER_UPDATE: u32 = 8;

/// Even the most frequent class has one in this many messages compressed.
const MAX_ONE_IN: u32 = 128;

/// Each doubling of the size spans this many classes.
const CLASSES_PER_DOUBLING: usize = 8;

/// Larger messages are bundles, whose ratio doesn't depend on their size.
const CLASSES_PER_KIND: usize = (MAX_MESSAGE_BYTES.ilog2() as usize + 1) * CLASSES_PER_DOUBLING;

/// The compression ratios of one cluster's messages.
pub(crate) struct CompressionSampler {
    classes: Box<[Class]>,
}

#[derive(Default)]
struct Class {
    /// One in this many messages is a sample. All are while this is 0 or 1.
    one_in: AtomicU32,
    /// The bits of an `f64`.
    ratio: AtomicU64,
    /// The number of samples since the last update.
    samples: AtomicU32,
    /// The weighted sums of all samples.
    payload_bytes: AtomicU64,
    compressed_bytes: AtomicU64,
}

impl CompressionSampler {
    pub(crate) fn new() -> Self {
        let classes = (usize::from(u8::MAX) + 1) * CLASSES_PER_KIND;
        Self { classes: (0..classes).map(|_| Class::default()).collect() }
    }

    /// Returns a message's exact or estimated sizes. `hash` must identify this message within the run.
    pub(crate) fn sizes(&self, message: &dyn AnyMessage, hash: u64) -> MessageSizes {
        let Some(Compressible { kind, payload }) = message.compressible() else { return message.sizes() };
        let class = &self.classes[usize::from(kind) * CLASSES_PER_KIND + size_class(payload)];

        if !hash.is_multiple_of(class.one_in.load(Relaxed).max(1).into()) {
            // Round at random, or all small messages of one size would be off in the same direction.
            let fraction = f64::from((hash >> 32) as u32) / 2_f64.powi(32);
            let bytes = payload as f64 * f64::from_bits(class.ratio.load(Relaxed)) + fraction;
            return MessageSizes { payload, compressed: (bytes as usize).max(1) };
        }

        let sizes = message.sizes();
        class.samples.fetch_add(1, Relaxed);
        class.payload_bytes.fetch_add(sizes.payload as u64, Relaxed);
        class.compressed_bytes.fetch_add(sizes.compressed as u64, Relaxed);
        sizes
    }

    /// When to call [`update`](Self::update) next.
    pub(crate) fn next_update(now: Time) -> Time {
        Time((now.nanos() + 1).next_multiple_of(UPDATE_INTERVAL.as_nanos() as u64))
    }

    /// Puts the latest samples to use. No other thread may be running nodes.
    pub(crate) fn update(&self) {
        self.classes.iter().filter(|class| class.payload_bytes.load(Relaxed) > 0).for_each(Class::update);
    }
}

impl Class {
    fn update(&self) {
        let payload_bytes = self.payload_bytes.load(Relaxed);
        let compressed_bytes = self.compressed_bytes.load(Relaxed);
        let samples = self.samples.swap(0, Relaxed);
        let messages = samples.saturating_mul(self.one_in.load(Relaxed).max(1));

        self.ratio.store((compressed_bytes as f64 / payload_bytes as f64).to_bits(), Relaxed);
        self.one_in.store((messages / SAMPLES_PER_UPDATE).min(MAX_ONE_IN), Relaxed);

        // A class without samples has become rare, so it starts over.
        let [payload_bytes, compressed_bytes] =
            [payload_bytes, compressed_bytes].map(|bytes| if samples > 0 { bytes / 2 } else { 0 });
        self.payload_bytes.store(payload_bytes, Relaxed);
        self.compressed_bytes.store(compressed_bytes, Relaxed);
    }
}

fn size_class(payload: usize) -> usize {
    let bytes = payload.clamp(1, MAX_MESSAGE_BYTES);
    let doublings = bytes.ilog2();
    doublings as usize * CLASSES_PER_DOUBLING
        + ((bytes * CLASSES_PER_DOUBLING) >> doublings) % CLASSES_PER_DOUBLING
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rand::RngExt;
    use rumormill_protocol::{DecodeError, Wire, mix, seeded_rng};

    use super::*;

    /// A message that counts how often it is compressed.
    #[derive(Clone)]
    struct Counted {
        kind: u8,
        sizes: MessageSizes,
        compressions: Arc<AtomicU64>,
    }

    impl Wire for Counted {
        fn encode(&self, _: &mut Vec<u8>) -> MessageSizes {
            self.compressions.fetch_add(1, Relaxed);
            self.sizes
        }

        fn compressible(&self) -> Option<Compressible> {
            Some(Compressible { kind: self.kind, payload: self.sizes.payload })
        }

        fn decode(_: &[u8]) -> Result<Self, DecodeError> {
            Err(DecodeError::Truncated)
        }
    }

    /// Sends messages for 20 s. Their ratios differ by kind and size, vary at random, and double over time. Returns
    /// the relative error of the total size, and the fraction of messages that were compressed.
    fn sample(messages_per_update: u64) -> (f64, f64) {
        let sampler = CompressionSampler::new();
        let compressions = Arc::new(AtomicU64::new(0));
        let mut random = seeded_rng(1);
        let mut exact_bytes = 0;
        let mut estimated_bytes = 0;

        let messages = 200 * messages_per_update;
        for number in 0..messages {
            let kind = random.random_range(1..3);
            let payload: usize = random.random_range(500..2_000);
            let ratio = 0.1 * f64::from(kind) * (1.0 + number as f64 / messages as f64);
            let compressed = 100 + (payload as f64 * ratio * random.random_range(0.5..1.5)) as usize;

            let sizes = MessageSizes { payload, compressed };
            let message = Counted { kind, sizes, compressions: Arc::clone(&compressions) };
            exact_bytes += compressed;
            estimated_bytes += sampler.sizes(&message, mix(number)).compressed;
            if (number + 1) % messages_per_update == 0 {
                sampler.update();
            }
        }
        (
            estimated_bytes as f64 / exact_bytes as f64 - 1.0,
            compressions.load(Relaxed) as f64 / messages as f64,
        )
    }

    #[test]
    fn a_small_sample_follows_a_drifting_ratio() {
        let (error, fraction) = sample(5_000);
        assert!(error.abs() < 0.01, "{error}");
        assert!(fraction < 0.1, "{fraction}");
    }

    #[test]
    fn rare_messages_are_all_compressed() {
        assert_eq!(sample(10), (0.0, 1.0));
    }
}
