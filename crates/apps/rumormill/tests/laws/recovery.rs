//! Given time, our node recovers from faults and overload without losing data.

use proptest::{prelude::*, test_runner::TestCaseResult};
use rumormill_results::{Metric, Row, metric};

use crate::{
    accounting::bytes_add_up,
    generator::{ANY, FAULT, NETWORK, NODE, WORKLOAD, scenarios, with_faults},
    program::{Outcome, run},
    runner::check,
    scenario::{Scenario, seconds},
};

/// Caps on the size of all values together. Full state is sent every second, so it is slow to simulate.
const MAX_STATE_BYTES: f64 = 3e6;
const MAX_FULL_STATE_BYTES: f64 = 2e5;

/// A node that restarts in isolation has to write without its earlier keys.
const ISOLATED_RESTART: &str = "[{ at = '4s', kind = 'restart', nodes = [3], for = '1s' },
    { at = '4s', kind = 'partition', nodes = [3], for = '20s' }]";

/// Small clusters with any settings and up to three faults, followed by a long cool-down.
pub(crate) fn recoverable_scenarios() -> impl Strategy<Value = Scenario> {
    let cluster = [
        ("cluster.nodes", 1.0, "13, 20, 33, 50"),
        ("cluster.boot", 0.3, "'join'"),
        ("cluster.keys_per_node", 0.6, "1, 100"),
    ];
    let healthy = scenarios(
        "phases.warm_up = '5s'; phases.measure = '30s'; phases.cool_down = '5m'",
        &[&cluster, NODE, NETWORK, WORKLOAD],
    );
    with_faults(healthy, 0..=3, &[FAULT], |kind| !["filter", "rekey"].contains(&kind)).prop_map(limit_state)
}

#[test]
fn a_cluster_recovers_from_any_faults() {
    check("faults", 16, recoverable_scenarios(), recovers);
}

#[test]
fn a_cluster_recovers_from_incidents_that_last_minutes_or_affect_everyone() {
    let incidents = "[{ at = '20s', kind = 'pause', nodes = '100%', for = '5s' }],
        [{ at = '20s', kind = 'pause', nodes = '100%', for = '20s' }],
        [{ at = '10s', kind = 'partition', nodes = 1, for = '2m' }],
        [{ at = '10s', kind = 'partition', nodes = '30%', for = '5m' }],
        [{ at = '10s', kind = 'partition', nodes = '50%', for = '2m' }],
        [{ at = '5s', kind = 'restart', nodes = '80%', over = '2m', for = '3s' }]";
    let cluster = [
        ("fault", 1.0, incidents),
        ("cluster.nodes", 1.0, "13, 20, 50"),
        ("workload.writes_per_second", 1.0, "0, 1"),
    ];
    let scenarios =
        scenarios("phases.measure = '330s'; phases.cool_down = '5m'", &[NODE, NETWORK, WORKLOAD, &cluster]);
    check("incidents", 1, scenarios.prop_map(limit_state), recovers);
}

#[test]
fn replicas_end_up_equal_after_overload() {
    let busy_then_quiet = [2, 25, 100].map(|rate| {
        format!("[{{ duration = '20s', writes_per_second = {rate} }}, {{ duration = '220s', writes_per_second = 0 }}]")
    });
    let cluster = [
        ("stage", 1.0, &*busy_then_quiet.join(",")),
        ("fault", 0.25, ISOLATED_RESTART),
        ("node.sync", 1.0, ANY),
        ("cluster.nodes", 1.0, "4, 5, 7, 10, 14, 20, 30"),
        ("cluster.keys_per_node", 0.6, "2, 64, 200"),
        ("workload.write_bytes", 0.8, "16, 2000, 20000, 60000"),
        ("workload.delete_fraction", 0.4, "0.5"),
        ("workload.hot_keys", 0.15, "3"),
        ("network.latency", 1.0, "'1ms', '40ms'"),
        ("network.loss", 0.5, "0.01, 0.05"),
        ("network.rate", 0.7, "'10mbit', '2mbit', '1mbit'"),
    ];
    let faults = [("fault.nodes", 1.0, "1, '20%'"), ("fault.for", 0.5, "'100ms', '40s', '90s'")];
    let kinds = |kind: &str| ["crash", "restart", "leave", "join_storm", "partition", "loss"].contains(&kind);
    let fixed = "workload.writes_per_second = 0; workload.values = 'random'; workload.hot_fraction = 0.3
        phases.warm_up = '1s'; phases.cool_down = '5m'";

    let scenarios = with_faults(scenarios(fixed, &[&cluster]), 0..=4, &[FAULT, &faults], kinds);
    check("overload", 16, scenarios.prop_map(limit_state), |scenario| {
        replicas_are_equal(&run(scenario)?.row())
    });
}

/// `lost-keys` compares the decoded values with the written ones.
#[test]
fn replicas_hold_what_was_written_with_a_dictionary_and_patches() {
    let fixed = "node.compression = 'dictionary'; node.patches = true; network.loss = 0.02
        phases.warm_up = '1s'; phases.measure = '25s'; phases.cool_down = '5m'";
    let cluster = [
        ("fault", 0.25, ISOLATED_RESTART),
        ("fidelity", 0.3, "'quic'"),
        ("node.sync", 1.0, ANY),
        ("cluster.nodes", 1.0, "7, 12"),
        ("cluster.boot", 0.2, "'join'"),
        ("cluster.keys_per_node", 1.0, "4, 150"),
        ("workload.values", 1.0, ANY),
        ("workload.write_bytes", 1.0, "400, 1000"),
        ("workload.change", 1.0, "0.01, 0.05, 0.15"),
        ("workload.writes_per_second", 1.0, "5, 50"),
        ("workload.writers", 0.4, "2"),
        ("workload.delete_fraction", 1.0, "0.05, 0.4"),
    ];
    let kinds = |kind: &str| ["restart", "partition", "leave", "crash", "join_storm"].contains(&kind);
    let scenarios = with_faults(scenarios(fixed, &[NETWORK, &cluster]), 1..=3, &[FAULT], kinds);
    check("patches", 5, scenarios.prop_map(limit_state), |scenario| {
        replicas_are_equal(&run(scenario)?.row())
    });
}

#[test]
fn comparing_hashes_ends_with_equal_replicas() {
    let fixed = "phases.warm_up = '1s'; phases.measure = '25s'; phases.cool_down = '5m'";
    let cluster = [
        ("fault", 0.25, ISOLATED_RESTART),
        ("fidelity", 0.2, "'quic'"),
        ("node.sync", 1.0, "'merkle'"),
        ("node.peers", 0.5, ANY),
        ("cluster.nodes", 1.0, "7, 12, 25"),
        ("cluster.keys_per_node", 0.6, "1, 150"),
        ("network.loss", 1.0, "0.01, 0.05"),
        ("workload.writes_per_second", 1.0, "5, 50"),
        ("workload.delete_fraction", 1.0, "0.05, 0.4"),
    ];
    let kinds = |kind: &str| ["restart", "partition", "leave", "crash", "join_storm"].contains(&kind);
    let scenarios = with_faults(scenarios(fixed, &[NETWORK, WORKLOAD, &cluster]), 1..=3, &[FAULT], kinds);
    check("hashes", 2, scenarios.prop_map(limit_state), |merkle| {
        let mut iblt = merkle.clone();
        iblt.set("node.sync", "iblt");
        replicas_are_equal(&run(merkle)?.row())?;
        replicas_are_equal(&run(&iblt)?.row())
    });
}

#[test]
fn conflicts_stay_exact_while_writers_restart() {
    let fixed = "cluster.nodes = 8; workload.hot_keys = 2; phases.measure = '16s'; phases.cool_down = '5m'";
    let restarts =
        "[{ at = '2s', kind = 'restart', nodes = 5, for = '200ms', every = '4s', repeat_for = '12s' }],
        [{ at = '2s', kind = 'restart', nodes = 3, over = '9s', for = '4s' }]";
    let cluster =
        [("fault", 1.0, restarts), ("node.sync", 1.0, ANY), ("workload.writes_per_second", 1.0, "1, 5")];
    check("conflicts", 16, scenarios(fixed, &[NETWORK, &cluster]), |scenario| {
        conflicts_are_exact(&run(scenario)?)
    });
}

/// Reduces the keys, and then the values, until the state is quick to simulate and fits a slow link.
fn limit_state(mut scenario: Scenario) -> Scenario {
    let total =
        if scenario.text("node.sync") == Some("full") { MAX_FULL_STATE_BYTES } else { MAX_STATE_BYTES };
    let per_node = total / scenario.number("cluster.nodes").expect("a size");
    let value_bytes = scenario.number("workload.write_bytes").unwrap_or(128.0);

    let keys_max = (per_node / (value_bytes + 50.0)).max(2.0);
    if scenario.number("cluster.keys_per_node").unwrap_or(8.0) > keys_max {
        scenario.set("cluster.keys_per_node", keys_max as i64);
    }
    let value_bytes_max = if scenario.has("workload.hot_keys") { 2000.0 } else { per_node / 2.0 };
    if value_bytes > value_bytes_max {
        scenario.set("workload.write_bytes", value_bytes_max as i64);
    }
    scenario
}

fn replicas_are_equal(row: &Row) -> TestCaseResult {
    for metric in [metric::DIVERGED, metric::LOST_KEYS] {
        prop_assert_eq!(row.metrics.number(metric), Some(0.0), "{}", metric);
    }
    Ok(())
}

/// Only a restarted writer that overwrites its own write without having recovered it can hide or invent a conflict.
fn conflicts_are_exact(outcome: &Outcome) -> TestCaseResult {
    if outcome.result(&outcome.summary().runs[0]).details.blind_overwrites == 0 {
        for metric in [metric::CONFLICTS_MISSED, metric::CONFLICTS_SPURIOUS] {
            prop_assert_eq!(outcome.row().metrics.or_zero(metric), 0.0, "{}", metric);
        }
    }
    Ok(())
}

fn recovers(scenario: &Scenario) -> TestCaseResult {
    let outcome = run(scenario)?;
    let row = outcome.row();
    let count = |metric| row.metrics.or_zero(metric);
    prop_assert_eq!(outcome.exit_code, 0, "{}", outcome.stdout);
    replicas_are_equal(&row)?;
    for metric in [metric::UNDELIVERED, metric::UNDETECTED, metric::FALSE_SUSPICIONS, metric::DROPPED] {
        prop_assert!(row.metrics.has(metric), "{metric} is missing");
    }
    for metric in must_be_zero(scenario) {
        prop_assert_eq!(count(metric), 0.0, "{}", metric);
    }
    conflicts_are_exact(&outcome)?;

    let membership = outcome.result(&outcome.summary().runs[0]).details.membership;
    prop_assert_eq!(membership.unknown_entries, 0);
    prop_assert_eq!(membership.undetected_dead_entries, 0);
    prop_assert_eq!(membership.stale_generation_entries, 0);

    // A node can stop before any peer has received its proposal.
    if !scenario.has_fault(&["crash", "leave", "restart"]) && !scenario.has("workload.leaves_per_second") {
        prop_assert_eq!(count(metric::DECIDED), count(metric::PROPOSALS));
    }

    // The number of writes varies no more than in a Poisson process.
    let rate = scenario.number("workload.writes_per_second").expect("a rate");
    let scheduled = rate * scenario.seconds("phases.measure").expect("a duration");
    let accounted = count(metric::WRITES) + count(metric::REJECTED_WRITES) + count(metric::UNISSUED_WRITES);
    prop_assert!(
        (accounted - scheduled).abs() <= 6.0 * scheduled.sqrt(),
        "{accounted} of {scheduled} writes"
    );

    bytes_add_up(&row)
}

/// The error counts for which this scenario offers no excuse.
fn must_be_zero(scenario: &Scenario) -> impl Iterator<Item = Metric> {
    let faults = scenario.faults();
    let has_loss = scenario.has("network.loss");
    let is_calm = !has_loss
        && faults.iter().all(|fault| {
            matches!(fault["kind"].as_str(), Some("join_storm" | "leave")) && fault.get("for").is_none()
        });

    // A departed node's writes can expire before a long partition heals.
    let may_expire = scenario.has("workload.leaves_per_second")
        && faults.iter().filter_map(|fault| fault.get("for")).any(|duration| seconds(duration) >= 60.0);
    let confirms_suspicions = matches!(scenario.text("node.lifeguard"), None | Some("all" | "suspicion"))
        && scenario.number("node.indirect_probes") != Some(0.0);
    let restarts = faults.iter().any(|fault| {
        matches!(fault["kind"].as_str(), Some("restart" | "leave")) && fault.get("for").is_some()
    });
    let has_time = leaves_time_for_probes(scenario);

    let counts = [
        (metric::UNDETECTED, true),
        (metric::CONFLICTS_MISSED, !restarts),
        (metric::CONFLICTS_SPURIOUS, !restarts),
        (metric::CONFLICTING_DECISIONS, true),
        (metric::UNDELIVERED, !may_expire),
        (metric::TWO_LEADERS, !scenario.has_fault(&["skew"])),
        (metric::FALSE_POSITIVES_BOTH_HEALTHY, has_time && (confirms_suspicions || !has_loss)),
        (metric::FALSE_SUSPICIONS, has_time && is_calm),
        (metric::DROPPED, is_calm),
        (metric::REJECTED_WRITES, faults.is_empty() && !scenario.has("workload.joins_per_second")),
    ];
    counts.into_iter().filter_map(|(metric, applies)| applies.then_some(metric))
}

/// SWIM needs a protocol period of at least three round trips (Das et al. 2002, section 3.1).
fn leaves_time_for_probes(scenario: &Scenario) -> bool {
    let one_way: f64 =
        ["network.latency", "network.jitter"].iter().filter_map(|key| scenario.seconds(key)).sum();
    // A reordered packet takes up to twice as long.
    let round_trip = if scenario.has("network.reorder") { 4.0 * one_way } else { 2.0 * one_way };
    scenario.seconds("node.protocol_period").unwrap_or(1.0) >= 3.0 * round_trip
}
