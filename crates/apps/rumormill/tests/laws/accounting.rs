//! Metrics and thresholds are consistent, even if the cluster never recovers.

use proptest::{prelude::*, test_runner::TestCaseResult};
use rumormill_results::{Row, Statistic, Status, metric};

use crate::{
    generator::{NETWORK, NODE, harsh_scenarios, scenarios},
    program::run,
    runner::{check, is_close},
};

pub(crate) fn bytes_add_up(row: &Row) -> TestCaseResult {
    for (metric, value) in row.metrics.iter() {
        prop_assert!(value.number >= 0.0, "{metric} is {}", value.number);
    }

    let [wire, payload] = [metric::BANDWIDTH, metric::PAYLOAD]
        .map(|metric| row.metrics.number(metric).expect("always measured"));
    let by_type = row.metrics.iter().filter(|(metric, _)| metric.message_type.is_some());
    let sum = by_type.map(|(_, bytes)| bytes.number).sum();
    prop_assert!(is_close(sum, wire), "the message types add up to {sum} of {wire} B/s");
    prop_assert!(payload <= wire, "{payload} of {wire} B/s are payload");
    Ok(())
}

#[test]
fn bytes_add_up_and_thresholds_see_every_error() {
    let counts = [metric::FALSE_POSITIVES, metric::UNDETECTED, metric::UNDELIVERED];
    let thresholds = format!("thresholds = {:?}", counts.map(|metric| format!("{metric} <= 0")));

    check("accounting", 6, harsh_scenarios().prop_map(|scenario| scenario.with(&thresholds)), |scenario| {
        let summary = run(scenario)?.summary();
        let row = &summary.rows[0];
        prop_assert_eq!(summary.parsed_thresholds().len(), counts.len());
        for (metric, threshold) in counts.into_iter().zip(&summary.thresholds) {
            let count = row.metrics.number(metric);
            // An invalid run never passes.
            let is_valid = row.status != Status::Invalid;
            let has_events = match metric {
                metric::UNDETECTED => row.metrics.or_zero(metric::FAILURES) > 0.0,
                metric::UNDELIVERED => row.metrics.or_zero(metric::WRITES) > 0.0,
                _ => true,
            };
            let passes = count == Some(0.0) && is_valid && has_events;
            prop_assert_eq!(threshold.passed, passes, "{} is {:?}", metric, count);
        }
        bytes_add_up(row)
    });
}

/// Without a cool-down, the slowest writes and detections never finish, which must not improve anything.
#[test]
fn making_a_result_worse_never_turns_fail_into_pass() {
    let fixed = "cluster.nodes = 10; workload.writes_per_second = 10; network.latency = '5ms'
        phases.measure = '5s'; phases.cool_down = '2m'";
    let faults = "[{ at = '3s', kind = 'crash', nodes = 1 }], [{ at = '1s', kind = 'partition', nodes = 3, for = '20s' }]";
    let menu = [("fault", 0.8, faults), ("repetitions", 0.5, "3")];

    check("worse", 3, scenarios(fixed, &[&menu, NODE, NETWORK]), |scenario| {
        let row = run(scenario)?.row();
        let mut failing = Vec::new();
        for metric in [
            metric::CONVERGENCE,
            metric::CONVERGENCE_P99,
            metric::DELIVERY.at(Statistic::Max),
            metric::DETECTION,
            metric::RECOVERY,
            metric::CATCH_UP,
        ] {
            let seconds = row.metrics.number(metric).filter(|seconds| *seconds > 0.0);
            failing.extend(seconds.map(|seconds| format!("{metric} < {:.3}ms", 900.0 * seconds)));
        }

        let mut worse = scenario.with("phases.cool_down = '0s'");
        worse.set("thresholds", failing.clone());
        let summary = run(&worse)?.summary();
        prop_assert_eq!(summary.parsed_thresholds().len(), failing.len());
        for threshold in &summary.thresholds {
            prop_assert!(!threshold.passed, "without a cool-down: {:?}", threshold);
        }
        Ok(())
    });
}
