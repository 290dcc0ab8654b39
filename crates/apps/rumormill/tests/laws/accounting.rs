//! Metrics and thresholds are consistent, even if the cluster never recovers.

use proptest::{prelude::*, test_runner::TestCaseResult};
use serde_json::Value;

use crate::{
    generator::{NETWORK, NODE, harsh_scenarios, scenarios},
    program::{items, metric, metrics, run},
    runner::{check, is_close},
};

pub(crate) fn bytes_add_up(row: &Value) -> TestCaseResult {
    for (name, value) in metrics(row) {
        prop_assert!(value >= 0.0, "{name} is {value}");
    }

    let [wire, payload] =
        ["bandwidth-mean", "payload"].map(|name| metric(row, name).expect("always measured"));
    let by_type = metrics(row).filter(|(name, _)| name.starts_with("bandwidth-for-"));
    let sum = by_type.map(|(_, bytes)| bytes).sum();
    prop_assert!(is_close(sum, wire), "the message types add up to {sum} of {wire} B/s");
    prop_assert!(payload <= wire, "{payload} of {wire} B/s are payload");
    Ok(())
}

#[test]
fn bytes_add_up_and_thresholds_see_every_error() {
    let counts = ["false-positives", "undetected", "undelivered"];
    let thresholds = format!("thresholds = {:?}", counts.map(|name| format!("{name} <= 0")));

    check("accounting", 6, harsh_scenarios().prop_map(|scenario| scenario.with(&thresholds)), |scenario| {
        let summary = run(scenario)?.summary();
        let row = &summary["rows"][0];
        prop_assert_eq!(items(&summary["thresholds"]).len(), counts.len());
        for (name, threshold) in counts.iter().zip(items(&summary["thresholds"])) {
            let count = metric(row, name);
            // An invalid run never passes.
            let is_valid = row["status"] != "INVALID";
            prop_assert_eq!(&threshold["passed"], count == Some(0.0) && is_valid, "{} is {:?}", name, count);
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
        for name in [
            "convergence-p50",
            "convergence-p99",
            "delivery-max",
            "detection-p50",
            "recovery",
            "catch-up-p50",
        ] {
            let seconds = metric(&row, name).filter(|seconds| *seconds > 0.0);
            failing.extend(seconds.map(|seconds| format!("{name} < {:.3}ms", 900.0 * seconds)));
        }

        let mut worse = scenario.with("phases.cool_down = '0s'");
        worse.set("thresholds", failing.clone());
        let summary = run(&worse)?.summary();
        prop_assert_eq!(items(&summary["thresholds"]).len(), failing.len());
        for threshold in items(&summary["thresholds"]) {
            prop_assert_eq!(&threshold["passed"], false, "without a cool-down: {}", threshold);
        }
        Ok(())
    });
}
