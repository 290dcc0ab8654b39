//! Validation of fault timing and target nodes.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use humantime::format_duration;
use itertools::Itertools;
use rumormill_protocol::Error;

use crate::{
    Case, Fault, FaultKind, FaultSettings, Phases, PlannedFault, RecurrenceTiming, Scenario,
    case::rules::conflict,
    settings::{limits::MAX_FAULTS, trace},
};

/// Limit on rekeyed nodes, because each one changes connectivity across the whole cluster.
const MAX_REKEYED: usize = 1_000;

/// Limit on the occurrences of one recurring fault, summed over its nodes.
const MAX_PERIODS: f64 = 1e6;

/// A fault with more periods counts as one long outage.
const MAX_SEPARATE_OUTAGES: f64 = 100.0;

/// Checks rules that do not depend on the selected nodes.
pub(super) fn check(scenario: &Scenario) -> Result<(), Error> {
    let nodes = scenario.cluster.nodes;
    fault_lead_time(&scenario.phases)?;
    check_fault_count(scenario)?;

    for fault in &scenario.faults {
        recurrence(fault, nodes)?;
        check_times(fault, &scenario.phases)?;
        if fault.kind == FaultKind::Rekey {
            check_key_count(fault, nodes)?;
        }
        check_listed_nodes(fault, nodes)?;
    }

    check_repeated_stops(&scenario.faults)?;
    check_outages(&scenario.faults, nodes)
}

/// Checks that at least one node is up at all times.
fn check_outages(faults: &[Fault], nodes: usize) -> Result<(), Error> {
    let mut changes = Vec::new();
    for fault in faults.iter().filter(|fault| fault.kind.stops_nodes()) {
        let count = down_at_once(fault, nodes).min(nodes) as i64;
        for outage in outages(fault) {
            changes.push((outage.start, -count));
            changes.push((outage.end.saturating_add(fault.over), count));
        }
    }

    let Some(at) = first_total_outage(nodes, changes) else { return Ok(()) };
    let problem = format!("stops all {nodes} nodes at once at {}", format_duration(at));
    conflict(
        "fault.nodes",
        problem,
        &format!("stop at most {} at a time, so that one node stays up", nodes - 1),
    )
}

/// Checks that some node is always up, counting the events of a trace.
fn check_trace_outages(case: &Case) -> Result<(), Error> {
    if case.workload.trace.is_none() {
        return Ok(());
    }

    let lead_time = case.phases.fault_lead_time;
    let mut changes = Vec::from_iter(case.plan().joins.iter().map(|&(at, _)| (lead_time + at, 1)));
    changes.extend(case.plan().leaves.iter().map(|&(at, _)| (lead_time + at, -1)));
    for fault in case.plan().faults.iter().filter(|fault| fault.kind.stops_nodes()) {
        let nodes = fault.nodes.len() as i64;
        changes.push((fault.at, -nodes));
        changes.extend(fault.end().map(|end| (end, nodes)));
    }

    let Some(at) = first_total_outage(case.cluster.nodes, changes) else { return Ok(()) };
    let problem = format!("leaves no node up {} into the run", format_duration(at));
    conflict(trace::KEY, problem, "add nodes that stay up with `--nodes`")
}

/// When no node is up for the first time, given the changes in their number.
fn first_total_outage(nodes: usize, mut changes: Vec<(Duration, i64)>) -> Option<Duration> {
    // Stops sort first. A node that comes back as the others stop has nobody to get its state from.
    changes.sort_unstable();

    let mut up = nodes as i64;
    changes.into_iter().find_map(|(at, change)| {
        up += change;
        (up <= 0).then_some(at)
    })
}

fn fault_lead_time(phases: &Phases) -> Result<(), Error> {
    if phases.fault_lead_time > phases.warm_up {
        let fault_lead_time = format_duration(phases.fault_lead_time);
        let warm_up = format_duration(phases.warm_up);
        let problem = format!("is {fault_lead_time}, which is longer than the warm-up ({warm_up})");
        return conflict("phases.fault_lead_time", problem, "shorten it, or lengthen `phases.warm_up`");
    }
    Ok(())
}

/// Checks the number of faults. A fault with `over` counts once for each of its nodes.
fn check_fault_count(scenario: &Scenario) -> Result<(), Error> {
    if scenario.faults.len() > MAX_FAULTS {
        let problem = format!("has {} entries (the maximum is {MAX_FAULTS})", scenario.faults.len());
        return conflict("fault", problem, "combine entries, since one fault can target several nodes");
    }

    let mut expanded = 0usize;
    for fault in scenario.faults.iter().filter(|fault| !fault.over.is_zero()) {
        expanded = expanded.saturating_add(fault.nodes.count(scenario.cluster.nodes));
    }
    if expanded > MAX_FAULTS {
        let problem = format!("expands to {expanded} single-node faults (the maximum is {MAX_FAULTS})");
        let hint = "target fewer nodes, or remove it to affect all of them at once";
        return conflict("fault.over", problem, hint);
    }
    Ok(())
}

/// Checks that the fault starts before the measured phase ends, and that no node joins before it begins.
fn check_times(fault: &Fault, phases: &Phases) -> Result<(), Error> {
    // Fault times are relative to `fault_lead_time` before the measured phase.
    let end = phases.fault_lead_time + phases.measure;
    let at = format_duration(fault.at);
    let over = format_duration(fault.over);
    let first = format_duration(phases.fault_lead_time);
    let last = format_duration(end);

    if fault.at >= end {
        let problem = format!("is {at}, but the measured phase ends after {last}");
        let hint = "increase the duration (`phases.measure`), or schedule the fault earlier";
        return conflict("fault.at", problem, hint);
    }
    if fault.at < phases.fault_lead_time && (fault.restarts() || fault.kind == FaultKind::JoinStorm) {
        let problem = format!("is {at}, but restarts and joins cannot start before the measured phase");
        return conflict("fault.at", problem, &format!("set it to {first} or later"));
    }
    if fault.at + fault.over > end {
        let problem = format!("is {over} starting at {at}, but the measured phase ends after {last}");
        return conflict("fault.over", problem, "shorten it, or lengthen `phases.measure`");
    }

    Ok(())
}

fn check_key_count(rekey: &Fault, nodes: usize) -> Result<(), Error> {
    let count = rekey.nodes.count(nodes);
    if count > MAX_REKEYED {
        let problem = format!("rekeys {count} nodes (the maximum is {MAX_REKEYED})");
        return conflict("fault.nodes", problem, "target fewer nodes");
    }
    Ok(())
}

/// Rejects duplicates and nonexistent IDs.
fn check_listed_nodes(fault: &Fault, nodes: usize) -> Result<(), Error> {
    let mut taken = BTreeSet::new();
    for id in fault.listed_nodes().unwrap_or_default() {
        if id.index() >= nodes {
            let problem = format!("contains node {}, which does not exist", id.0);
            let hint = format!("node IDs range from 0 to {}", nodes - 1);
            return conflict("fault.nodes", problem, &hint);
        }
        if !taken.insert(id) {
            let problem = format!("contains node {} twice", id.0);
            return conflict("fault.nodes", problem, "list each node once per fault");
        }
    }
    Ok(())
}

/// Checks that a listed node is back before another fault stops it.
fn check_repeated_stops(faults: &[Fault]) -> Result<(), Error> {
    let mut back_at = BTreeMap::new();
    for fault in faults.iter().filter(|fault| fault.kind.stops_nodes()).sorted_by_key(|fault| fault.at) {
        let end = fault.span().end.saturating_add(fault.over);
        for id in fault.listed_nodes().unwrap_or_default() {
            if back_at.insert(id, end).is_some_and(|earlier_end| earlier_end >= fault.at) {
                let problem = format!(
                    "stops node {} at {}, when another fault may keep it down",
                    id.0,
                    format_duration(fault.at)
                );
                return conflict("fault.nodes", problem, "stop it again only after its restart has ended");
            }
        }
    }
    Ok(())
}

/// When a fault keeps nodes down. Staggered periods count as one long outage.
fn outages(fault: &Fault) -> Vec<Range<Duration>> {
    let &FaultSettings { every, repeat_for, timing, .. } = &fault.settings;
    let periods = repeat_for.div_duration_f64(every).ceil();

    match fault.duration {
        Some(duration)
            if fault.recurs()
                && timing == RecurrenceTiming::Synchronized
                && periods <= MAX_SEPARATE_OUTAGES =>
        {
            let starts = (0..periods as u32).map(|period| fault.at + every * period);
            starts.map(|start| start..start + duration).collect()
        }
        _ => vec![fault.span()],
    }
}

/// The maximum number of nodes that a fault keeps down at the same time.
fn down_at_once(fault: &Fault, nodes: usize) -> usize {
    let count = fault.nodes.count(nodes);
    if fault.over.is_zero() || count == 0 {
        return count;
    }
    let Some(duration) = fault.duration else { return count };
    let interval = fault.over / u32::try_from(count).unwrap_or(u32::MAX);
    count.min(1 + (duration.as_secs_f64() / interval.as_secs_f64()) as usize)
}

/// Checks a recurring fault.
fn recurrence(fault: &Fault, nodes: usize) -> Result<(), Error> {
    let &FaultSettings { every, repeat_for, timing, .. } = &fault.settings;
    if !fault.recurs() {
        return Ok(());
    }
    let Some(duration) = fault.duration else { return Ok(()) };

    if duration >= every {
        let duration = format_duration(duration);
        let every = format_duration(every);
        let problem = format!("is {every}, but must be longer than `fault.for` ({duration})");
        return conflict("fault.every", problem, "lengthen it, or shorten `fault.for`");
    }
    if timing == RecurrenceTiming::Staggered && repeat_for < every {
        let repeat_for = format_duration(repeat_for);
        let every = format_duration(every);
        let problem = format!(
            "is {repeat_for}, which is shorter than `fault.every` ({every}), so some nodes \
                would never be affected"
        );
        return conflict(
            "fault.repeat_for",
            problem,
            "lengthen it, or set `fault.timing` to \"synchronized\"",
        );
    }

    let times = repeat_for.as_nanos().div_ceil(every.as_nanos()) as f64;
    let periods = times * fault.nodes.count(nodes) as f64;
    // Each restart counts as a fault.
    let count_max = if fault.restarts() { MAX_FAULTS as f64 } else { MAX_PERIODS };
    if periods > count_max {
        let repeat_for = format_duration(repeat_for);
        let problem = format!(
            "is {repeat_for}, which results in {periods:.0} occurrences (the maximum is {count_max})"
        );
        return conflict(
            "fault.repeat_for",
            problem,
            "shorten it, lengthen `fault.every`, or target fewer nodes",
        );
    }

    Ok(())
}

/// Checks rules that depend on the selected nodes.
pub(super) fn check_planned(case: &Case) -> Result<(), Error> {
    writers(case)?;
    check_trace_outages(case)?;

    for fault in &case.plan().faults {
        if fault.kind.suspends_nodes() {
            check_suspended_nodes(fault, &case.plan().faults)?;
        }
        if fault.kind.affects_links() && fault.first_side.is_none() && fault.nodes.len() == case.cluster.nodes
        {
            let nodes = fault.nodes.len();
            let kind = fault.kind.name();
            let problem = format!("puts all {nodes} nodes on the same side of a `{kind}` fault");
            let hint = "exclude at least one node, or use `[network]` to affect all traffic";
            return conflict("fault.nodes", problem, hint);
        }
    }
    Ok(())
}

/// Checks that every node with a scheduled write is up at that time.
fn writers(case: &Case) -> Result<(), Error> {
    for write in &case.writes {
        let Some(node) = write.node else { continue };
        if case.plan().leaves.iter().any(|&(at, leaver)| leaver == node && at <= write.at) {
            let problem = format!("is {}, which has left by then in the trace", node.0);
            return conflict("write.node", problem, "choose another node, or schedule the write earlier");
        }
        for stop in &case.plan().faults {
            if stop.is_down(node, case.phases.fault_lead_time + write.at) {
                let at = format_duration(write.at);
                let stopped = format_duration(stop.at);
                let kind = stop.kind.name();
                let problem =
                    format!("is {}, which writes at {at} but is stopped by a {kind} at {stopped}", node.0);
                return conflict("write.node", problem, "choose another node, or schedule the write earlier");
            }
        }
    }
    Ok(())
}

/// Checks that all nodes of a pause or block are up. A recurring fault needs them for its whole duration.
fn check_suspended_nodes(fault: &PlannedFault, all: &[PlannedFault]) -> Result<(), Error> {
    let duration =
        fault.recurrence.as_ref().map_or(Duration::from_nanos(1), |recurrence| recurrence.repeat_for);
    let needed = fault.at..fault.at + duration;

    for stop in all.iter().filter(|other| other.keeps_down(&needed)) {
        if let Some(id) = stop.nodes.iter().find(|id| fault.nodes.binary_search(id).is_ok()) {
            let kind = fault.kind.name();
            let at = format_duration(fault.at);
            let problem = format!("selects node {} for a {kind} at {at}, while that node is down", id.0);
            return conflict("fault.nodes", problem, "choose other nodes, or change `fault.at`");
        }
    }
    Ok(())
}
