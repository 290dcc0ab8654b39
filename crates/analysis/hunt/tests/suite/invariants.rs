//! The correct protocol upholds all invariants under every fault, and each planted bug violates one.

use rumormill_coordinator::{NoProgress, Registry};
use rumormill_results::{Anomaly, AnomalyKind, Run, metric};

use crate::buggy::{self, Bug};

/// Simulates 8 nodes with these faults.
fn run(bug: Bug, faults: &str) -> Run {
    let registry = Registry::new([buggy::all()]);
    let mut builder = registry.builder();
    builder.set("on=sim").expect("a backend");
    builder.apply_preset("idle").expect("a preset");
    let settings = [
        "protocol=heartbeats",
        "cluster.nodes=8",
        "cluster.seeds=1",
        "workload.writes_per_second=5",
        "phases.measure=2m",
        // This bug heals itself once the node has been up for as long as before its restart.
        if bug == Bug::IgnoresLowerNumbers { "phases.cool_down=10s" } else { "phases.cool_down=5m" },
        &format!("node.bug={bug}"),
        &format!("fault=[{faults}]"),
    ];
    for setting in settings {
        builder.set(setting).expect("a valid setting");
    }

    let scenario = builder.finish().expect("a valid scenario");
    let variant = rumormill_sim::build_variant(scenario, &registry).expect("a supported scenario");
    variant.measure_with_origin(&registry, &mut NoProgress).expect("the run succeeds")
}

/// Describes each violated invariant.
fn violations(variant: &Run) -> Vec<String> {
    let mut violations: Vec<String> = variant.details.anomalies.iter().map(Anomaly::to_string).collect();

    let views = &variant.details.membership;
    for (pairs, problem) in [
        (
            variant.metrics.count(metric::FALSE_POSITIVES_BOTH_HEALTHY),
            "false positives between nodes without a fault",
        ),
        (views.suspect_entries + views.false_positive_entries, "live members that others consider dead"),
        (views.unknown_entries, "live members that others do not know"),
        (views.undetected_dead_entries, "dead members that others consider alive"),
        (variant.metrics.count(metric::UNDELIVERED), "missing writes"),
        (variant.metrics.count(metric::DIVERGED), "diverged nodes"),
        (variant.metrics.count(metric::LOST_KEYS), "lost keys"),
    ] {
        if pairs > 0 {
            violations.push(format!("{pairs} {problem}"));
        }
    }
    violations
}

#[test]
#[ignore = "slow: simulates 36 faults"]
fn the_correct_protocol_recovers_from_each_fault() {
    let faults = [
        "partition\"",
        "partition\", direction = \"in\"",
        "partition\", direction = \"out\"",
        "block\"",
        "pause\"",
        "loss\", loss = 0.5",
        "slow\", delay = \"2s\"",
        "restart\"",
        "leave\"",
    ];
    for fault in faults {
        for seconds in [1, 5, 20, 60] {
            let faults = format!(
                "{{at = '5s', for = '{seconds}s', nodes = [3], kind = \"{fault}}}, \
                 {{at = '100s', kind = 'crash', nodes = [6]}}"
            );
            assert_eq!(violations(&run(Bug::None, &faults)), [""; 0], "{faults}");
        }
    }
}

#[test]
#[ignore = "slow: runs every planted bug"]
fn each_bug_violates_an_invariant_under_its_fault() {
    const CRASH: &str = r#"{at = "15s", kind = "crash", nodes = [6]}"#;
    const RESTART: &str = r#"{at = "95s", kind = "restart", for = "5s", nodes = [6]}"#;
    const JOIN: &str = r#"{at = "15s", kind = "join_storm", nodes = 1}"#;
    for &bug in Bug::ALL {
        let (fault, seconds, other) = match bug {
            Bug::None | Bug::SkipsChild => ("", 0, ""),
            Bug::AsksForEver => ("", 0, CRASH),
            Bug::IgnoresRestarts => ("restart", 12, ""),
            Bug::MissesQuickRestarts => ("restart", 1, ""),
            Bug::BuriesLeavers => ("leave", 12, ""),
            Bug::ForgetsTheDead | Bug::AnswersWrongNode | Bug::SearchesFirstWrites => ("partition", 12, ""),
            Bug::LosesRefutation => ("pause", 5, ""),
            Bug::BelievesAccuser => ("block", 12, ""),
            Bug::LosesTimer => ("pause", 3, CRASH),
            Bug::DropsDeadWriters => ("partition", 20, CRASH),
            Bug::ListsOnlyLive | Bug::JoinsOnce => ("partition", 20, JOIN),
            Bug::KeepsOldValue => ("partition", 110, ""),
            Bug::ErasesEarlierKeys => ("restart", 110, ""),
            Bug::IgnoresLowerNumbers | Bug::IgnoresRestartedWriter => ("", 0, RESTART),
            Bug::StopsWhenAccused => ("pause", 12, ""),
            Bug::StopsAlone | Bug::ExpiresWrites => ("partition", 30, ""),
            Bug::IgnoresNewcomers => ("", 0, JOIN),
            Bug::BlamesNeighbor => ("", 0, CRASH),
        };

        // Node 0 is the seed.
        let node = if bug == Bug::JoinsOnce { 0 } else { 3 };
        let first = match fault {
            "" => String::new(),
            kind => format!(r#"{{at = "5s", for = "{seconds}s", kind = "{kind}", nodes = [{node}]}}"#),
        };
        let faults =
            [first.as_str(), other].join(if first.is_empty() || other.is_empty() { "" } else { ", " });

        let variant = run(bug, &faults);
        let found = violations(&variant);
        println!("{bug}: {found:?}");
        assert_eq!(found.is_empty(), bug == Bug::None, "{bug}: {found:?}");
        if bug == Bug::IgnoresNewcomers {
            let first = variant.details.anomalies.first().expect("an anomaly");
            assert_eq!((first.kind, first.node, first.nodes), (AnomalyKind::JoinUnknown, 8, 7));
        }

        // Only `SkipsChild` shows up without a fault.
        let quiet = violations(&run(bug, ""));
        assert_eq!(quiet.is_empty(), bug != Bug::SkipsChild, "{bug}: {quiet:?}");
    }
}
