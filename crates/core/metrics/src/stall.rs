use rumormill_metrics::{Histogram, StallEffect};
use rumormill_protocol::Time;

use crate::{Stall, machine::time_without};

/// Compares the times from `began` to `end` with those that events would have needed without stalls. `stalls`
/// do not overlap. `None` without stalls or events.
pub(super) fn effect(until: &'static str, events: &[(Time, Time)], stalls: &[Stall]) -> Option<StallEffect> {
    if stalls.is_empty() || events.is_empty() {
        return None;
    }
    let (mut measured, mut without) = (Histogram::default(), Histogram::default());
    for &(began, end) in events {
        measured.record(end - began);
        without.record(time_without(stalls, began, end));
    }
    Some(StallEffect { until, p99_us: measured.quantile(0.99), without_us: without.quantile(0.99) })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_stall_changes_the_percentile_only_if_it_hits_a_slow_write() {
        let at = |ms: u64| Time(ms * 1_000_000);
        let stalls = [Stall { began: at(5_000), lasted: Duration::from_millis(440) }];
        let p99 = |events: &[(Time, Time)]| {
            let effect = effect("all nodes have a write", events, &stalls).expect("there are events");
            [effect.p99_us / 1_000, effect.without_us / 1_000]
        };
        let mut writes: Vec<_> = (0..20).map(|write| (at(write * 1_000), at(write * 1_000 + 2))).collect();
        writes.remove(5);
        assert_eq!(p99(&writes), [2, 2]);
        writes.push((at(5_143), at(5_442)));
        assert_eq!(p99(&writes), [299, 2]);
    }
}
