//! What the workload, the stages, the `[[write]]` entries and a trace add up to.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    Scenario,
    settings::{sizes::WRITE_BYTES, syntax::values, trace},
};

/// The totals of all `[[write]]` tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriteTotals {
    /// The number of writes.
    pub count: usize,
    /// Their total size.
    pub bytes: usize,
}

impl Scenario {
    /// The peak write rate across all stages and the warm-up, excluding `[[write]]` entries.
    pub fn peak_writes_per_second(&self) -> f64 {
        if let Some(trace) = self.traced_workload() {
            return trace.outline.peak_writes_per_second as f64;
        }
        let rates = self.stages.iter().map(|stage| stage.writes_per_second);
        rates.fold(self.workload.writes_per_second, f64::max)
    }

    /// The lowest and the highest write rate of the measured phase, if stages vary it.
    pub fn staged_rate_range(&self) -> Option<[f64; 2]> {
        let ramp_start = self.stages.first()?.ramp.then_some(self.workload.writes_per_second);
        let rates = self.stages.iter().map(|stage| stage.writes_per_second).chain(ramp_start);
        let lowest = rates.clone().reduce(f64::min)?;
        let highest = rates.reduce(f64::max)?;
        (lowest < highest).then_some([lowest, highest])
    }

    /// The number of random writes in the warm-up and the measured phase, before rounding.
    pub fn random_write_count(&self) -> f64 {
        let mut rate = self.workload.writes_per_second;
        if self.stages.is_empty() {
            return rate * (self.phases.warm_up + self.phases.measure).as_secs_f64();
        }

        let mut writes = rate * self.phases.warm_up.as_secs_f64();
        for stage in &self.stages {
            let first_rate = if stage.ramp { rate } else { stage.writes_per_second };
            rate = stage.writes_per_second;
            writes += f64::midpoint(first_rate, rate) * stage.duration.as_secs_f64();
        }
        writes
    }

    /// Whether the scenario has any random or scheduled writes.
    pub fn has_writes(&self) -> bool {
        self.peak_writes_per_second() > 0.0 || !self.writes.is_empty()
    }

    /// Whether any write has the size `workload.write_bytes`.
    pub(crate) fn uses_write_bytes(&self) -> bool {
        self.peak_writes_per_second() > 0.0 || self.writes.iter().any(|write| write.bytes.is_none())
    }

    /// The key that determines the largest write, and its size in bytes. `None` without writes.
    pub fn longest_write(&self) -> Option<(&'static str, usize)> {
        let fixed_sizes = self.writes.iter().filter_map(|write| Some(("write.bytes", write.bytes?)));
        let common =
            self.uses_write_bytes().then(|| self.longest_value(WRITE_BYTES, self.workload.write_bytes));
        fixed_sizes.chain(common).max_by_key(|(_, bytes)| *bytes)
    }

    /// The largest value size and the key that determines it: `(key, bytes)` unless values come from a file.
    pub(crate) fn longest_value(&self, key: &'static str, bytes: usize) -> (&'static str, usize) {
        if let Some(trace) = self.traced_workload() {
            return (trace::KEY, trace.outline.longest_value_bytes);
        }
        self.workload.values.file().map_or((key, bytes), |file| (values::KEY, file.longest_bytes()))
    }

    /// When the last `[[write]]` entry or write of a trace happens, from the start of the measured phase.
    pub(crate) fn last_timed_write(&self) -> Option<Duration> {
        let Some(trace) = self.traced_workload() else { return self.writes.last().map(|write| write.at) };
        trace.outline.nodes.iter().filter_map(|node| node.last_write_at).max()?.checked_sub(trace.warm_up)
    }

    /// The most bytes that one node writes at once in a `[[write]]` entry or a trace.
    pub(crate) fn largest_burst_bytes(&self) -> usize {
        let traced = self.traced_workload().map_or(0, |trace| trace.outline.largest_burst_bytes);
        self.writes.iter().map(|burst| burst.all_bytes(self)).fold(traced, usize::max)
    }

    /// The most writes that `[[write]]` entries issue in one second, counted like those of a trace.
    pub(crate) fn peak_fixed_writes_per_second(&self) -> usize {
        let mut by_second = BTreeMap::<u64, usize>::new();
        for write in &self.writes {
            *by_second.entry(write.at.as_secs()).or_default() += write.count;
        }
        by_second.into_values().max().unwrap_or(0)
    }

    /// The total count and size of the `[[write]]` entries.
    pub fn fixed_writes(&self) -> WriteTotals {
        let mut count = 0;
        let mut all_bytes = 0;
        for write in &self.writes {
            count += write.count;
            all_bytes += write.all_bytes(self);
        }
        WriteTotals { count, bytes: all_bytes }
    }
}
