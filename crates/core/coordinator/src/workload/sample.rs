//! Estimates whether a `--values` file is too small for a run.
//!
//! Reusing a value is harmless unless two copies meet in one compressed message, where the second is almost
//! free. A few values of very different sizes also have an unreliable mean size.

use std::collections::BTreeSet;

use rumormill_protocol::{MessageCategory, Value};
use rumormill_results::{Problem, Run, SEVERE_ERROR, Severity::Warning, Statistic, metric, units::count};
use rumormill_scenario::Case;

/// The relative error in bandwidth that deserves a warning.
const MAX_ERROR: f64 = 0.1;

/// How much data a node compresses at once.
const PAGE_BYTES: usize = 64 * 1024;

/// Roughly what a duplicate still costs: its key, its version and a back-reference.
const DUPLICATE_BYTES: f64 = 8.0;

/// Limits on the values to inspect, so that a large file doesn't delay the next step of a load test.
const MAX_INSPECTED_VALUES: usize = 100_000;
const MAX_INSPECTED_PAGES: usize = 32;

/// How many times smaller zstd makes pages of these values. There must be at least one value.
pub(super) fn compression_ratio<'a>(mut values: impl Iterator<Item = &'a Value>) -> f64 {
    let mut plain_bytes = 0;
    let mut compressed_bytes = 0;
    for _ in 0..MAX_INSPECTED_PAGES {
        let mut page = Vec::new();
        while page.len() < PAGE_BYTES
            && let Some(value) = values.next()
        {
            page.extend_from_slice(value);
        }
        plain_bytes += page.len();
        // Like a node, keep the plain page unless compression shrinks it.
        compressed_bytes +=
            zstd::bulk::compress(&page, 1).map_or(page.len(), |zstd| zstd.len().min(page.len()));
    }
    plain_bytes as f64 / compressed_bytes as f64
}

/// The part of a file that a run used.
pub(super) struct Sample {
    file_count: f64,
    /// The number of initial values and writes.
    used: f64,
    distinct: f64,
    mean_bytes: f64,
    /// The coefficient of variation of the values' sizes.
    size_variation: f64,
    /// The fraction of a value's compressed cost that disappears if it is a duplicate.
    duplicate_saving: f64,
}

impl Sample {
    /// Takes the file's values in their order of use. Returns `None` if the run repeated none.
    pub(super) fn new<'a>(file: impl ExactSizeIterator<Item = &'a Value>, used: usize) -> Option<Self> {
        let file_count = file.len() as f64;
        let mut values: Vec<&Value> = file.take(used.min(MAX_INSPECTED_VALUES)).collect();
        let sizes = values.iter().map(|value| value.len() as f64);
        let mean_bytes = sizes.clone().sum::<f64>() / values.len() as f64;
        let variance = sizes.map(|bytes| (bytes - mean_bytes).powi(2)).sum::<f64>() / values.len() as f64;

        let mut seen = BTreeSet::new();
        values.retain(|&value| seen.insert(value));
        if values.len() == used {
            return None;
        }

        let compressed_bytes = mean_bytes / compression_ratio(values.iter().copied());
        Some(Self {
            file_count,
            used: used as f64,
            distinct: values.len() as f64,
            mean_bytes,
            size_variation: variance.sqrt() / mean_bytes,
            duplicate_saving: compressed_bytes / (compressed_bytes + DUPLICATE_BYTES),
        })
    }

    /// Returns the relative error and a warning, if more values could change this run's bandwidth by [`MAX_ERROR`].
    pub(super) fn problem(&self, case: &Case, run: &Run) -> Option<(f64, Problem)> {
        let page = self.page(case, run);
        let batch = Message::batch(run);
        let error = self.compression_error(case, run, &page, &batch).max(self.size_error(self.file_count));
        if error < MAX_ERROR {
            return None;
        }

        // Ask for a round number that suits every sync strategy, with a margin so that the warning goes away.
        let mut round_numbers = (1..9).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u64.pow(power)));
        let needed = round_numbers.find(|&count| {
            let count = count as f64;
            let saving = page.duplicates(count).max(batch.duplicates(count)) * self.duplicate_saving;
            saving.max(self.size_error(count)) < MAX_ERROR / 2.0
        })?;

        let text = format!(
            "The run had too few distinct values ({}), so its bandwidth may be off by {}. Pass --values at \
             least {} distinct records, unless your real data repeats this often.",
            count(self.distinct as u64),
            if error >= SEVERE_ERROR { "half or more and gets no ratio" } else { "10% or more" },
            count(needed)
        );
        Some((error, Problem::new(Warning, "repeated-values", text)))
    }

    /// A page of the full state, halfway through the measured phase.
    fn page(&self, case: &Case, run: &Run) -> Message {
        let initial = case.owner_count() as f64 * case.cluster.keys_per_node as f64;
        let written = (self.used - initial - run.metrics.count(metric::WRITES) as f64 / 2.0).max(0.0);
        let keys = (initial + written.min(case.workload.hot_keys as f64)).max(1.0);

        // Writes pick keys at random, so a value survives `n` writes with probability `exp(-n / keys)`. Ages
        // with that distribution coincide as often as uniform ones over twice as many values. A replica
        // lags behind each writer by a different amount, which widens that window.
        Message {
            values: keys.min((PAGE_BYTES as f64 / self.mean_bytes).ceil()),
            window: (initial + written).min(2.0 * keys + writes_in_flight(run)),
            consecutive_fraction: (-2.0 * written / keys).exp(),
        }
    }

    /// The fraction of the true bandwidth that duplicates saved.
    fn compression_error(&self, case: &Case, run: &Run, page: &Message, batch: &Message) -> f64 {
        // The messages of libraries and programs are opaque, so assume the worst.
        if case.subject().is_external() {
            return page.duplicates(self.distinct) * self.duplicate_saving;
        }

        let Some(zstd_saved) = run.metrics.number(metric::ZSTD_SAVED) else { return 0.0 };

        let mut missing = 0.0;
        for (category, message) in [(MessageCategory::FullState, page), (MessageCategory::Delta, batch)] {
            let sent = run.metrics.or_zero(metric::BANDWIDTH_FOR.of_type(category.name()));
            let saving = message.duplicates(self.distinct) * self.duplicate_saving;
            missing += sent * saving / (1.0 - saving);
        }
        zstd_saved.min(missing / (run.metrics.or_zero(metric::BANDWIDTH) + missing))
    }

    /// The relative standard error in mean size that comes from reusing `count` values.
    fn size_error(&self, count: f64) -> f64 {
        self.size_variation * (1.0 / count - 1.0 / self.used).max(0.0).sqrt()
    }
}

/// The mean number of writes that a node hasn't received yet, by Little's law.
fn writes_in_flight(run: &Run) -> f64 {
    run.metrics.or_zero(metric::OFFERED) * run.metrics.or_zero(metric::DELIVERY.at(Statistic::Mean))
}

/// A typical message, modeled as a random subset of recently used values.
struct Message {
    values: f64,
    /// The number of consecutively used values that it draws from.
    window: f64,
    /// The fraction of its pairs that are still initial values, which are consecutive rather than random.
    consecutive_fraction: f64,
}

impl Message {
    /// A delta, which draws from the writes that its receiver is still missing.
    fn batch(run: &Run) -> Self {
        let messages: u64 = run.recording.nodes.iter().map(|node| node.delta_messages).sum();
        let copies = 1.0 + run.metrics.or_zero(metric::DUPLICATES);
        let values = run.details.writes_applied as f64 * copies;
        Self {
            values: if messages > 0 { values / messages as f64 } else { 0.0 },
            window: writes_in_flight(run),
            consecutive_fraction: 0.0,
        }
    }

    /// The expected fraction of its values that are duplicates, if the run cycles through `distinct` values.
    fn duplicates(&self, distinct: f64) -> f64 {
        if self.values <= 1.0 {
            return 0.0;
        }

        // Each value occurs `copies` times in the window, and is absent if the message picks none of them.
        let window = self.window.max(self.values);
        let copies = window / distinct;
        let picked = self.values / window;
        let absent = (1.0 - picked).powf(copies.floor()) * (1.0 - picked * copies.fract());

        let if_random = 1.0 - distinct * (1.0 - absent) / self.values;
        let if_consecutive = (1.0 - distinct / self.values).max(0.0);
        self.consecutive_fraction * if_consecutive + (1.0 - self.consecutive_fraction) * if_random
    }
}
