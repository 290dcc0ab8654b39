//! Attempts as parts of a sentence.

use std::time::Duration;

use humantime::format_duration;
use rumormill_harness::SpecialNodes;
use rumormill_protocol::{text::list, units};
use rumormill_scenario::{Direction, Fault, FaultKind};

use crate::{
    Invariant,
    case::{Checks, TestCase},
};

/// Shorter durations are shown in seconds.
const MINUTES_FROM_SECONDS: u64 = 300;

/// An attempt and its consequence for an invariant, as a sentence without a full stop.
pub(crate) fn sentence(
    case: &TestCase,
    invariant: &Invariant,
    consequence: &str,
    special: &[SpecialNodes],
) -> String {
    match condition(case, invariant, special) {
        condition if condition.is_empty() => format!("Without any fault, {consequence}"),
        condition => format!("If {condition}, {consequence}"),
    }
}

/// Everything that breaks an invariant, such as `one node is offline for 30 s, and 15 s later one node joins`. Empty
/// if there is no cause.
pub(crate) fn condition(case: &TestCase, invariant: &Invariant, special: &[SpecialNodes]) -> String {
    let mut parts = clauses(case, special);
    if invariant.has_unrelated_check(case.checks) {
        let Checks { write_during, write_after, crash } = case.checks;
        let more = [
            (write_during, "a node writes"),
            (write_after, "a node writes later"),
            (crash, "a node crashes later"),
        ];
        parts.extend(more.iter().filter(|(is_there, _)| *is_there).map(|(_, text)| (*text).to_owned()));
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

/// The faults of an attempt, for the log.
pub(crate) fn describe_faults(case: &TestCase, special: &[SpecialNodes]) -> String {
    if case.faults.is_empty() { "no fault".to_owned() } else { clauses(case, special).join(", ") }
}

/// A clause for each fault, in the order of their start.
fn clauses(case: &TestCase, special: &[SpecialNodes]) -> Vec<String> {
    let mut clauses = Vec::new();
    let mut faults: Vec<_> = case.faults.iter().collect();
    faults.sort_by_key(|fault| fault.at);
    for fault in &faults {
        let later = fault.at - faults[0].at;
        let after = if later.is_zero() { String::new() } else { format!("{} later ", time(later)) };
        clauses.push(after + &clause(fault, case, special) + &recurrence(fault));
    }
    clauses
}

/// A fault and its nodes, such as `one node is offline for 3 s`.
fn clause(fault: &Fault, case: &TestCase, special: &[SpecialNodes]) -> String {
    let who = subject(fault, case, special);
    let hit = fault.nodes.count(case.nodes);
    let (is, does, its) = if hit == 1 { ("is", "s", "its") } else { ("are", "", "their") };
    let after = fault.duration.map(time).unwrap_or_default();
    let duration = fault.duration.map(|duration| format!(" for {}", time(duration))).unwrap_or_default();
    let what = match fault.kind {
        FaultKind::Partition if fault.other_side.is_some() => format!("{who} cannot reach some others"),
        FaultKind::Partition => match fault.settings.direction {
            Direction::Both => format!("{who} {is} offline"),
            Direction::Out => format!("{who} cannot send"),
            Direction::In => format!("{who} cannot receive"),
        },
        FaultKind::Block => format!("the packets of {who} wait"),
        FaultKind::Loss => format!("{who} lose{does} {:.0}% of {its} packets", fault.settings.loss * 100.0),
        FaultKind::Slow => format!("the packets of {who} take {} longer", time(fault.settings.delay)),
        FaultKind::Restart => return format!("{who} restart{does} after {after}"),
        FaultKind::Leave if fault.duration.is_some() => {
            return format!("{who} leave{does} and return{does} after {after}");
        }
        FaultKind::Filter => format!("the long packets of {who} get lost"),
        FaultKind::Rekey => format!("{who} get{does} a new key"),
        FaultKind::Skew => format!("the clock of {who} drifts by {:.0}%", fault.settings.drift * 100.0),
        kind if hit == 1 => format!("{who} {}", kind.words().begins.one),
        kind => format!("{who} {}", kind.words().begins.many),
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

/// The nodes of a fault, such as `one node` or `the server (node 0)`.
fn subject(fault: &Fault, case: &TestCase, special: &[SpecialNodes]) -> String {
    let Some(named) = fault.nodes.named() else {
        return match fault.nodes.count(case.nodes) {
            1 => "one node".to_owned(),
            hit => format!("{} nodes", units::count(hit as u64)),
        };
    };
    let numbers: Vec<_> = named.iter().map(|node| node.0.to_string()).collect();
    let is_range = named.windows(2).all(|pair| pair[0].0 + 1 == pair[1].0);
    let numbers = match &numbers[..] {
        [only] => format!("node {only}"),
        [first, _, _, .., last] if is_range => format!("nodes {first} to {last}"),
        _ => format!("nodes {}", list(&numbers)),
    };
    // Seed nodes are like others as long as nobody joins.
    let joins = [FaultKind::JoinStorm, FaultKind::Restart, FaultKind::Leave];
    let has_joins = case.faults.iter().any(|fault| joins.contains(&fault.kind));
    match special.iter().find(|special| special.nodes == named && (has_joins || !special.are_seeds)) {
        Some(special) => format!("{} ({numbers})", special.name),
        None => numbers,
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
