//! The invariants of the correct protocol hold under each fault, and each planted bug breaks one.

use rumormill_buggy::Bug;
use rumormill_harness::{Registry, Silent};
use rumormill_metrics::Anomaly;

/// Simulates 8 nodes with these faults. Returns the broken invariants.
fn broken(bug: Bug, faults: &str) -> Vec<String> {
    let registry = Registry::new([rumormill_buggy::all()]);
    let mut builder = registry.builder();
    let settings = [
        "protocol=heartbeats",
        "cluster.nodes=8",
        "cluster.seeds=1",
        "workload.writes_per_second=5",
        "phases.measure=2m",
        // One bug heals as slowly as its node was up before.
        if bug == Bug::IgnoresLowerNumbers { "phases.cool_down=10s" } else { "phases.cool_down=5m" },
        &format!("node.bug={bug}"),
        &format!("fault=[{faults}]"),
    ];
    for setting in settings {
        builder.set(setting).expect("a valid setting");
    }
    let scenario = builder.finish().expect("a valid scenario");
    let experiment = rumormill_sim::simulated(scenario, &registry).expect("it can run");
    let (result, _) = experiment.measure(0, &registry, &mut Silent).expect("it runs");
    let variant = &result.variants[0];
    let mut broken: Vec<String> =
        variant.anomalies.iter().filter(|anomaly| anomaly.is_bad()).map(Anomaly::to_string).collect();
    let views = &variant.membership;
    for (pairs, problem) in [
        (
            variant.detection.false_positives_of_healthy_at_healthy,
            "false positives between nodes without a fault",
        ),
        (views.suspect_pairs + views.false_positive_pairs, "live members that others consider dead"),
        (views.unknown_pairs, "live members that others do not know"),
        (views.phantom_pairs, "dead members that others consider alive"),
        (variant.convergence.undelivered_writes, "missing writes"),
        (variant.content.diverged.unwrap_or(0), "diverged nodes"),
        (variant.content.lost_keys.unwrap_or(0), "lost keys"),
    ] {
        if pairs > 0 {
            broken.push(format!("{pairs} {problem}"));
        }
    }
    broken
}

#[test]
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
                r#"{{at = "5s", for = "{seconds}s", nodes = [3], kind = "{fault}}}, {{at = "100s", kind = "crash", nodes = [6]}}"#
            );
            assert_eq!(broken(Bug::None, &faults), [""; 0], "{faults}");
        }
    }
}

#[test]
fn each_bug_breaks_an_invariant_under_its_fault() {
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
        // The seed node is number 0.
        let node = if bug == Bug::JoinsOnce { 0 } else { 3 };
        let first = match fault {
            "" => String::new(),
            kind => format!(r#"{{at = "5s", for = "{seconds}s", kind = "{kind}", nodes = [{node}]}}"#),
        };
        let faults =
            [first.as_str(), other].join(if first.is_empty() || other.is_empty() { "" } else { ", " });
        let found = broken(bug, &faults);
        println!("{bug}: {found:?}");
        assert_eq!(found.is_empty(), bug == Bug::None, "{bug}: {found:?}");
        if bug == Bug::IgnoresNewcomers {
            assert!(found[0].starts_with("n8 joined, and 7 live nodes "), "{found:?}");
        }
        // Without a fault, only the first bug shows.
        let quiet = broken(bug, "");
        assert_eq!(quiet.is_empty(), bug != Bug::SkipsChild, "{bug}: {quiet:?}");
    }
}
