//! The static description of a scenario that the page receives first.

use rumormill_scenario::{Clock, FaultKind, Scenario};
use serde::Serialize;

/// What the page needs to know about a scenario to lay out the nodes and the time axis.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Outline {
    measure_ms: f64,
    cuts: Vec<Partition>,
    /// Zone names, indexed by the entries of `zone_of_nodes`. Both are empty without zones.
    zones: Vec<String>,
    zone_of_nodes: Vec<u8>,
    /// Whether the run uses the real clock.
    real_time: bool,
}

/// Times are relative to the start of the measured phase.
#[derive(Clone, Debug, Serialize)]
struct Partition {
    from_ms: f64,
    until_ms: Option<f64>,
    /// The nodes on one side.
    nodes: Vec<u32>,
}

impl Outline {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let mut cuts = Vec::new();
        for fault in scenario.plan.faults.iter().filter(|fault| fault.kind == FaultKind::Partition) {
            cuts.push(Partition {
                from_ms: fault.at.as_secs_f64() * 1e3,
                until_ms: fault.end().map(|end| end.as_secs_f64() * 1e3),
                nodes: fault.first_side.as_ref().unwrap_or(&fault.nodes).iter().map(|node| node.0).collect(),
            });
        }

        Self {
            measure_ms: scenario.phases.measure.as_secs_f64() * 1e3,
            cuts,
            zones: scenario.zones.iter().map(|zone| zone.name.clone()).collect(),
            zone_of_nodes: if scenario.zones.is_empty() { Vec::new() } else { scenario.zone_of_nodes() },
            real_time: scenario.clock() == Some(Clock::Real),
        }
    }
}
