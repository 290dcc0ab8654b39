//! Schedules the shutdown of nodes that leave gracefully, allowing time to deliver their leave messages.

use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::{NodeId, Time};
use rumormill_scenario::{Case, FaultKind, PlannedFault};

/// Time allowed for delivering a leave message, including retransmissions.
const DELIVERY_TIME: Duration = Duration::from_secs(5);

/// Extra allowance in multiples of the network latency, to cover a handshake and retransmissions.
const DELIVERY_LATENCIES: u32 = 10;

/// Returns when to stop each departing node, in time order, for a warm-up that begins at `start`.
pub(crate) fn exits(case: &Case, start: Time) -> VecDeque<(Time, NodeId)> {
    let fault_lead_time = case.phases.fault_lead_time;
    let faults_from = start + (case.phases.warm_up - fault_lead_time);
    let grace = case.subject().leave_time + DELIVERY_TIME + DELIVERY_LATENCIES * case.latency_max();
    let faults = &case.plan().faults;
    let suspensions: Vec<_> = faults.iter().filter(|fault| fault.kind.suspends_nodes()).collect();

    let mut exits = Vec::new();
    for &(at, node) in &case.plan().leaves {
        exits.push((faults_from + resumed_at(&suspensions, node, fault_lead_time + at) + grace, node));
    }

    for fault in faults.iter().filter(|fault| fault.kind == FaultKind::Leave) {
        for &node in &fault.nodes {
            let exit = resumed_at(&suspensions, node, fault.at) + grace;
            // If the node restarts first, that stops the old process anyway.
            if fault.end().is_none_or(|restart| exit < restart) {
                exits.push((faults_from + exit, node));
            }
        }
    }

    exits.sort_unstable();
    exits.into()
}

/// The first time from `at` onward when `node` is neither paused nor blocked, and so is able to leave.
fn resumed_at(suspensions: &[&PlannedFault], node: NodeId, mut at: Duration) -> Duration {
    while let Some(end) = suspensions.iter().find_map(|fault| fault.active_until(node, at)) {
        at = end;
    }
    at
}
