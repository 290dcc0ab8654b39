//! Plans the membership events of a trace.

use std::time::Duration;

use rumormill_protocol::NodeId;

use crate::{Fault, FaultKind, FaultPlan, MembershipChange, PlannedFault, Scenario};

impl FaultPlan {
    /// Plans the trace's events up to the end of the measured phase, in no particular order.
    pub(super) fn from_trace(scenario: &Scenario) -> Self {
        let mut plan = Self { nodes: scenario.cluster.nodes, ..Self::default() };
        let Some(trace) = &scenario.workload.trace else { return plan };

        for (id, node) in scenario.traced_nodes() {
            let events = node.membership.iter().map(|&(at, change)| (at - trace.warm_up, change));
            let mut events = events.filter(|(at, _)| *at < scenario.phases.measure);
            while let Some((at, change)) = events.next() {
                match change {
                    MembershipChange::Join => plan.joins.push((at, id)),
                    MembershipChange::Leave => plan.leaves.push((at, id)),
                    MembershipChange::Crash => {
                        let duration = events.next().map(|(joined_at, _)| joined_at - at);
                        let kind = if duration.is_some() { FaultKind::Restart } else { FaultKind::Crash };
                        let fault = Fault { kind, duration, ..Fault::default() };
                        plan.faults.push(PlannedFault::new(
                            &fault,
                            scenario.phases.fault_lead_time + at,
                            vec![id],
                        ));
                    }
                }
            }
        }
        plan.nodes += plan.joins.len();
        plan
    }
}

/// The nodes that a fault must not stop at `at`, because the trace has other plans for them.
pub(super) fn needed_nodes(scenario: &Scenario, at: Duration) -> impl Iterator<Item = NodeId> {
    let warm_up = scenario.workload.trace.as_ref().map_or(Duration::ZERO, |trace| trace.warm_up);
    let at = (warm_up + at).saturating_sub(scenario.phases.fault_lead_time);
    scenario
        .traced_nodes()
        .filter(move |(_, node)| !node.membership.is_empty() || node.last_write_at >= Some(at))
        .map(|(id, _)| id)
}
