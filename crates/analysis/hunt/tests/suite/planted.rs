//! Checks that the search finds planted bugs and shrinks them to small faults in small clusters.

use std::{sync::Arc, time::Duration};

use expect_test::expect;
use rumormill_coordinator::Registry;
use rumormill_hunt::{Finding, Hunt, HuntReport, Invariant, Outcome, fault_kinds};
use rumormill_scenario::{Fault, FaultKind};

use crate::buggy::{self, Bug};

/// Returns the most important finding for these settings.
fn hunt(settings: &[&str], nodes: Option<usize>) -> Finding {
    // The budget only matters if the search finds nothing.
    let report = search(settings, nodes, fault_kinds(), Duration::from_secs(600));
    report.findings.into_iter().next().expect("a finding")
}

fn search(settings: &[&str], nodes: Option<usize>, kinds: Vec<FaultKind>, budget: Duration) -> HuntReport {
    let registry = Registry::new([buggy::all(), rumormill_alternatives::all()]);
    let mut conditions = registry.builder();
    settings.iter().for_each(|setting| conditions.set(setting).expect("a setting"));

    let hunt = Hunt {
        registry: &registry,
        conditions,
        nodes,
        kinds,
        invariants: Invariant::defaults(),
        budget,
        keep_going: false,
        interrupted: Arc::new(|| false),
    };

    let report = hunt.run(&mut |_| {}).expect("run should succeed");
    println!("{settings:?}\n{report}");
    report
}

fn hunt_bug(bug: Bug) -> Finding {
    hunt(&["protocol=heartbeats", &format!("node.bug={bug}")], None)
}

fn faults(finding: &Finding) -> Vec<(FaultKind, u64)> {
    let seconds = |fault: &Fault| (fault.kind, fault.duration.map_or(0, |duration| duration.as_secs()));
    finding.scenario.faults.iter().map(seconds).collect()
}

#[test]
fn a_correct_protocol_has_no_findings() {
    let bug = format!("node.bug={}", Bug::None);
    let report = search(&["protocol=heartbeats", &bug], None, fault_kinds(), Duration::from_secs(5));
    assert!(report.findings.is_empty(), "{report}");
}

#[test]
#[ignore = "slow: runs a whole search"]
fn a_bug_without_a_fault_is_found_first() {
    let finding = hunt_bug(Bug::AsksForEver);
    assert_eq!(faults(&finding), [(FaultKind::Crash, 0)], "only the follow-up crash");
    assert!(matches!(finding.invariant, Invariant::Crashes), "{:?}", finding.invariant);
    expect!["Without any fault, other nodes fail to detect a later crash (20 of 20 seeds)."]
        .assert_eq(&finding.description);
}

#[test]
#[ignore = "slow: runs a whole search"]
fn the_shortest_pause_that_stops_a_timer_is_found() {
    let finding = hunt_bug(Bug::LosesTimer);
    // Heartbeats are due every second, so shorter pauses have no effect. The follow-up crash exposes the bug.
    assert_eq!(faults(&finding), [(FaultKind::Pause, 2), (FaultKind::Crash, 0)]);
    assert_eq!(finding.scenario.cluster.nodes, 3);
    assert!(
        finding.durations.iter().all(|row| (row.violations > 0) == (row.duration >= Duration::from_secs(2)))
    );
}

#[test]
#[ignore = "slow: runs a whole search"]
fn a_finding_omits_unnecessary_writes_and_crashes() {
    let finding = hunt_bug(Bug::MissesQuickRestarts);
    assert_eq!(faults(&finding), [(FaultKind::Restart, 1)]);
    assert_eq!(finding.scenario.writes, []);
}

#[test]
#[ignore = "slow: needs a long search"]
fn finds_a_restart_bug_that_needs_long_uptime() {
    let finding = hunt_bug(Bug::IgnoresLowerNumbers);
    assert_eq!(faults(&finding), [(FaultKind::Restart, 1)]);
    assert!(finding.scenario.faults[0].at > Duration::from_secs(100), "{}", finding.description);
}

#[test]
#[ignore = "slow: needs a long search"]
fn a_wrong_value_violates_only_the_consistency_invariant() {
    let settings = ["protocol=heartbeats", &format!("node.bug={}", Bug::KeepsOldValue)];
    let report = search(&settings, Some(4), vec![FaultKind::Partition], Duration::from_secs(600));
    let violated: Vec<_> = report.findings.iter().map(|finding| finding.invariant.name()).collect();
    assert_eq!(violated, ["consistency"], "{report}");
}

#[test]
#[ignore = "slow: runs several searches"]
fn writer_restart_bugs_violate_the_consistency_invariant() {
    for bug in [Bug::IgnoresRestartedWriter, Bug::ErasesEarlierKeys] {
        let settings = ["protocol=heartbeats", &format!("node.bug={bug}")];
        let report = search(&settings, Some(3), vec![FaultKind::Restart], Duration::from_secs(600));
        assert!(
            report.findings.iter().any(|finding| matches!(finding.invariant, Invariant::Consistency)),
            "{report}"
        );
    }
}

#[test]
#[ignore = "slow: needs a long search"]
fn a_server_crash_is_tried_before_other_crashes() {
    let finding = hunt(&["protocol=central"], Some(6));
    assert_eq!(faults(&finding), [(FaultKind::Crash, 0), (FaultKind::Crash, 0)]);
    assert!(matches!(finding.invariant, Invariant::Crashes), "{:?}", finding.invariant);
    expect!["If the server (node 0) crashes, other nodes fail to detect a later crash (20 of 20 seeds)."]
        .assert_eq(&finding.description);
}

/// Only the server detects failures, so the other two crashes are irrelevant.
#[test]
fn a_given_fault_shrinks_to_the_nodes_that_matter() {
    let crash = r#"fault=[{at = "5s", kind = "crash", nodes = [0, 1, 2]}]"#;
    let settings = ["protocol=central", "cluster.nodes=6", crash];
    let report = search(&settings, Some(6), vec![FaultKind::Crash], Duration::from_secs(600));
    let finding = report
        .findings
        .iter()
        .find(|finding| matches!(finding.invariant, Invariant::Crashes))
        .expect("a finding");
    assert_eq!(finding.scenario.faults[0].nodes.count(6), 1, "{report}");
}

#[test]
fn an_exhausted_budget_gives_an_undecided_outcome() {
    let report = search(&["protocol=heartbeats"], None, fault_kinds(), Duration::ZERO);
    assert_eq!(report.outcome(), Outcome::Undecided);
    let untried = report.unfinished.expect("remaining work").untried;
    assert!(untried.contains(&"repeated restarts"), "{untried:?}");
    assert!(untried.contains(&"long outages"), "{untried:?}");
}

#[test]
#[ignore = "takes a minute"]
fn all_other_planted_bugs_are_found() {
    let tested_above =
        [Bug::None, Bug::AsksForEver, Bug::LosesTimer, Bug::MissesQuickRestarts, Bug::IgnoresLowerNumbers];
    for &bug in Bug::ALL.iter().filter(|bug| !tested_above.contains(bug)) {
        hunt_bug(bug);
    }
}
