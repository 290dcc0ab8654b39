//! The process of a node that has left ends when its goodbye has had time to get out.

use std::{collections::VecDeque, time::Duration};

use rumormill_protocol::{NodeId, Time};
use rumormill_scenario::{FaultKind, PlannedFault, Scenario};

/// The time in which the transport can deliver a goodbye, and repeat lost packets.
const DELIVERY_TIME: Duration = Duration::from_secs(5);

/// A slow network adds this many latencies, for a handshake and repeated packets.
const DELIVERY_LATENCIES: u32 = 10;

/// The times at which nodes end after their goodbye, in ascending order. The warm-up begins at `start`.
pub(crate) fn exits(scenario: &Scenario, start: Time) -> VecDeque<(Time, NodeId)> {
    let fault_lead_time = scenario.phases.fault_lead_time;
    let faults_from = start + (scenario.phases.warm_up - fault_lead_time);
    let grace = scenario.node.traits.leave_time + DELIVERY_TIME + DELIVERY_LATENCIES * scenario.latency_max();
    let faults = &scenario.plan.faults;
    let holds: Vec<_> = faults.iter().filter(|fault| fault.kind.suspends_nodes()).collect();
    let mut exits = Vec::new();
    for &(at, node) in &scenario.plan.leaves {
        exits.push((faults_from + release(&holds, node, fault_lead_time + at) + grace, node));
    }
    for fault in faults.iter().filter(|fault| fault.kind == FaultKind::Leave) {
        for &node in &fault.nodes {
            let exit = release(&holds, node, fault.at) + grace;
            // An earlier restart ends the process itself.
            if fault.end().is_none_or(|restart| exit < restart) {
                exits.push((faults_from + exit, node));
            }
        }
    }
    exits.sort_unstable();
    exits.into()
}

/// The first time from `at` on at which no pause or block holds up a node. Only then the node can say goodbye.
fn release(holds: &[&PlannedFault], node: NodeId, mut at: Duration) -> Duration {
    while let Some(end) = holds.iter().find_map(|hold| hold.end_of_disturbance(node, at)) {
        at = end;
    }
    at
}
