use std::{ops::Range, time::Duration};

use rumormill_protocol::{NodeId, Time};

use super::STALE_READS;
use crate::{
    Staleness,
    collector::{Collector, Details, End},
    statistics::{BATCHES, error_of_sum},
    truth::{GroundTruth, Reach, Receiver},
};

/// Computes how often reads return old data in the measured phase.
#[derive(Debug)]
pub(crate) struct StalenessCollector;

impl Collector for StalenessCollector {
    /// `None` if there were no writes, or if nodes do not store values.
    type Block = Option<Staleness>;

    fn finish(&self, end: &End<'_>, details: &mut Details) -> Option<Staleness> {
        let GroundTruth { writes, lives, measured, .. } = end.truth;
        if !writes.are_ordered() {
            return None;
        }
        let receivers = lives.receivers();
        let time = measured.start..end.traffic.after.at.min(measured.end);
        let mut stale = Stale::new(time, receivers.all(), lives.residents());
        let mut has_writes = false;
        // Nodes can still lack writes of the warm-up.
        writes.all_since(Time::ZERO, &receivers, |reach| {
            has_writes |= writes.counts(reach.intended);
            stale.add(reach);
            true
        });
        if !has_writes {
            return None;
        }
        let (staleness, error) = stale.into_staleness();
        details.standard_errors.insert(STALE_READS.path(), error);
        Some(staleness)
    }
}

/// Adds up how long each receiver lacked the latest write of each writer.
///
/// A receiver is stale from the scheduled time of a write until it has the write. To count overlapping gaps
/// once, each write adds only the time after the receiver had the previous write.
struct Stale<'a> {
    measured: Range<Time>,
    receivers: &'a [Receiver],
    /// The number of nodes that write.
    writers: usize,
    /// The time in which reads are stale, by the tenth of the measured phase in which the gap begins.
    parts: [Duration; BATCHES],
    /// The write added last, with its scheduled time and the times at which receivers got it. It counts
    /// only after the next call, which can add the previous write of the same writer.
    later: Option<(NodeId, Time, Vec<Option<Time>>)>,
}

impl<'a> Stale<'a> {
    fn new(measured: Range<Time>, receivers: &'a [Receiver], writers: usize) -> Self {
        Self { measured, receivers, writers, parts: [Duration::ZERO; BATCHES], later: None }
    }

    /// Adds a write. Writes of one writer must come in reverse order.
    fn add(&mut self, reach: &Reach<'_>) {
        let is_before = self.later.as_ref().is_some_and(|(writer, ..)| *writer == reach.dot.writer);
        self.settle(is_before.then_some(reach));
        self.later = Some((reach.dot.writer, reach.intended, reach.had.to_vec()));
    }

    /// Adds the staleness due to the waiting write. `before` is the previous write of the same writer.
    fn settle(&mut self, before: Option<&Reach<'_>>) {
        let Some((writer, intended, had)) = self.later.take() else { return };
        let receivers = self.receivers.iter().zip(had).enumerate();
        for (index, (receiver, had)) in receivers {
            if receiver.node == writer || !receiver.counts(intended) {
                continue;
            }
            let since = intended.max(self.measured.start);
            // While a receiver lacks the previous write, that write accounts for the staleness.
            let from = match before.filter(|before| receiver.counts(before.intended)) {
                Some(before) => match before.had[index] {
                    Some(had) => had.max(since),
                    None => continue,
                },
                None => since,
            };
            let until = had.unwrap_or(Receiver::NEVER).min(receiver.up.end).min(self.measured.end);
            if from < until {
                self.parts[self.part(from)] += until - from;
            }
        }
    }

    /// The number of the part of the measured phase that contains this time.
    fn part(&self, at: Time) -> usize {
        let share = (at - self.measured.start).as_secs_f64()
            / (self.measured.end - self.measured.start).as_secs_f64();
        ((share * BATCHES as f64) as usize).min(BATCHES - 1)
    }

    /// The staleness, and the standard error of its share.
    fn into_staleness(mut self) -> (Staleness, f64) {
        self.settle(None);
        let all_seconds: f64 = self.receivers.iter().map(|receiver| self.read_seconds(receiver)).sum();
        let shares =
            self.parts.map(|part| if all_seconds > 0.0 { part.as_secs_f64() / all_seconds } else { 0.0 });
        let error = error_of_sum(&shares).expect("there are several parts");
        (Staleness { share: shares.iter().sum() }, error)
    }

    /// For how long reads at this receiver count, in seconds summed over all other writers.
    fn read_seconds(&self, receiver: &Receiver) -> f64 {
        let Some(caught_up) = receiver.caught_up else { return 0.0 };
        let others = self.writers - usize::from(receiver.node.index() < self.writers);
        let from = caught_up.max(self.measured.start);
        let until = receiver.up.end.min(self.measured.end);
        others as f64 * (until - from).as_secs_f64()
    }
}
