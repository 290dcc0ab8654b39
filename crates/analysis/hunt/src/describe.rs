//! Human-readable descriptions of test cases.

use std::time::Duration;

use humantime::format_duration;
use rumormill_coordinator::SpecialNodes;
use rumormill_results::{text::list, units};
use rumormill_scenario::{Direction, Fault, FaultKind};

use crate::{
    Invariant,
    case::{HealthChecks, TestCase},
};

/// Shorter durations are shown in seconds.
const MINUTES_FROM_SECONDS: u64 = 300;

/// Describes a case and its consequence in one sentence, without a final period.
pub(crate) fn sentence(
    case: &TestCase,
    invariant: &Invariant,
    consequence: &str,
    special_nodes: &[SpecialNodes],
) -> String {
    match condition(case, invariant, special_nodes) {
        condition if condition.is_empty() => format!("Without any fault, {consequence}"),
        condition => format!("If {condition}, {consequence}"),
    }
}

/// Describes what triggers a violation, such as `one node is offline for 30 s, and 15 s later one node
/// joins`. Empty if it needs no trigger.
pub(crate) fn condition(case: &TestCase, invariant: &Invariant, special_nodes: &[SpecialNodes]) -> String {
    let mut parts = clauses(case, special_nodes);
    if invariant.has_unrelated_check(case.checks) {
        let HealthChecks { write_during, write_after, crash } = case.checks;
        let more = [
            (write_during, "a node writes"),
            (write_after, "a node writes later"),
            (crash, "a node crashes later"),
        ];
        parts.extend(more.iter().filter(|(is_enabled, _)| *is_enabled).map(|(_, text)| (*text).to_owned()));
    }

    let mut text = match &parts[..] {
        [first @ .., last] if !first.is_empty() => format!("{}, and {last}", first.join(", ")),
        _ => parts.concat(),
    };
    if let Some(age) = case.age.filter(|age| !age.is_zero()) {
        text += &format!(" when the cluster is {} old", time(age));
    }
    text
}

/// Lists a case's faults for the log.
pub(crate) fn describe_faults(case: &TestCase, special_nodes: &[SpecialNodes]) -> String {
    if case.faults.is_empty() { "no fault".to_owned() } else { clauses(case, special_nodes).join(", ") }
}

/// One clause per fault, ordered by start time.
fn clauses(case: &TestCase, special_nodes: &[SpecialNodes]) -> Vec<String> {
    let mut clauses = Vec::new();
    let mut faults: Vec<_> = case.faults.iter().collect();
    faults.sort_by_key(|fault| fault.at);
    for fault in &faults {
        let later = fault.at - faults[0].at;
        let after = if later.is_zero() { String::new() } else { format!("{} later ", time(later)) };
        clauses.push(after + &clause(fault, case, special_nodes) + &recurrence(fault));
    }
    clauses
}

/// A fault and its nodes, such as `one node is offline for 3 s`.
fn clause(fault: &Fault, case: &TestCase, special_nodes: &[SpecialNodes]) -> String {
    let who = subject(fault, case, special_nodes);
    let affected_nodes = fault.nodes.count(case.nodes);
    let (is, does, its) = if affected_nodes == 1 { ("is", "s", "its") } else { ("are", "", "their") };
    let after = fault.duration.map(time).unwrap_or_default();
    let duration = fault.duration.map(|duration| format!(" for {}", time(duration))).unwrap_or_default();

    let what = match fault.kind {
        FaultKind::Partition if fault.other_side.is_some() => format!("{who} cannot reach some others"),
        FaultKind::Partition => match fault.settings.direction {
            Direction::Both => format!("{who} {is} offline"),
            Direction::Out => format!("{who} cannot send"),
            Direction::In => format!("{who} cannot receive"),
        },
        FaultKind::Block => format!("packets to and from {who} are held back"),
        FaultKind::Loss => format!("{who} lose{does} {:.0}% of {its} packets", fault.settings.loss * 100.0),
        FaultKind::Slow => format!("traffic for {who} is delayed by {}", time(fault.settings.delay)),
        FaultKind::Restart => return format!("{who} restart{does} after {after}"),
        FaultKind::Leave if fault.duration.is_some() => {
            return format!("{who} leave{does} and return{does} after {after}");
        }
        FaultKind::Filter => format!("{who} lose{does} {its} large packets"),
        FaultKind::Rekey => format!("{who} get{does} a new key"),
        FaultKind::Skew => format!("the clock of {who} drifts by {:.0}%", fault.settings.drift * 100.0),
        FaultKind::Crash if affected_nodes == 1 => format!("{who} crashes"),
        FaultKind::Crash => format!("{who} crash"),
        FaultKind::Leave => format!("{who} leave{does}"),
        FaultKind::Pause => format!("{who} pause{does}"),
        FaultKind::JoinStorm => format!("{who} join{does}"),
    };
    what + &duration
}

/// How often a fault happens, such as ` (3 times, every 5 s)`. Empty if it happens once.
fn recurrence(fault: &Fault) -> String {
    if !fault.recurs() {
        return String::new();
    }
    let times = fault.settings.repeat_for.div_duration_f64(fault.settings.every).ceil();
    format!(" ({times} times, every {})", time(fault.settings.every))
}

/// Names a fault's targets, such as `one node` or `the server (node 0)`.
fn subject(fault: &Fault, case: &TestCase, special_nodes: &[SpecialNodes]) -> String {
    let Some(named) = fault.nodes.listed_ids() else {
        return match fault.nodes.count(case.nodes) {
            1 => "one node".to_owned(),
            affected_nodes => format!("{} nodes", units::count(affected_nodes as u64)),
        };
    };

    let ids: Vec<_> = named.iter().map(|node| node.0.to_string()).collect();
    let is_range = named.windows(2).all(|pair| pair[0].0 + 1 == pair[1].0);
    let ids = match &ids[..] {
        [only] => format!("node {only}"),
        [first, _, _, .., last] if is_range => format!("nodes {first} to {last}"),
        _ => format!("nodes {}", list(&ids)),
    };

    // Seed nodes are only special if some node joins.
    let joins = [FaultKind::JoinStorm, FaultKind::Restart, FaultKind::Leave];
    let has_joins = case.faults.iter().any(|fault| joins.contains(&fault.kind));
    match special_nodes
        .iter()
        .find(|special_nodes| special_nodes.nodes == named && (has_joins || !special_nodes.are_seeds))
    {
        Some(special_nodes) => format!("{} ({ids})", special_nodes.name),
        None => ids,
    }
}

/// A duration, such as `8 s` or `20 min`.
pub(crate) fn time(duration: Duration) -> String {
    let seconds = duration.as_secs();
    match duration.subsec_nanos() {
        0 if seconds < MINUTES_FROM_SECONDS => format!("{seconds} s"),
        0 if seconds.is_multiple_of(60) => format!("{} min", seconds / 60),
        _ => format_duration(duration).to_string(),
    }
}
