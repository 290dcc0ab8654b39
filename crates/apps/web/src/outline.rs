use std::collections::BTreeMap;

use humantime::format_duration;
use rumormill_harness::{Error, Registry};
use rumormill_scenario::{Clock, FaultKind, Scenario, topologies};
use rumormill_sim::Sim;
use serde::Serialize;

/// The most memory that a simulation for a page may take by estimate, in bytes.
const MEMORY_BYTES_MAX: f64 = 2e9;

/// The values for the controls of the page.
#[derive(Clone, Debug, Serialize)]
pub struct PageControls {
    /// The names of all protocols.
    protocols: Vec<&'static str>,
    /// The names of all built-in topologies.
    topologies: Vec<&'static str>,
    /// The keys that have a control, with their values.
    settings: BTreeMap<&'static str, String>,
    measure_ms: f64,
    cuts: Vec<Cut>,
    /// The names of the zones, and for each node the position of its zone among them. Empty without zones.
    zones: Vec<String>,
    zone_of_nodes: Vec<u8>,
    /// Whether the nodes are real.
    real_time: bool,
    /// The memory that the simulation needs, by estimate.
    memory_bytes: f64,
}

/// A partition. The times count from the start of the measured phase.
#[derive(Clone, Debug, Serialize)]
struct Cut {
    from_ms: f64,
    until_ms: Option<f64>,
    /// The nodes on one side.
    nodes: Vec<u32>,
}

/// Reads a scenario.
pub(crate) fn scenario(text: &str, registry: &Registry) -> Result<Scenario, Error> {
    let mut builder = registry.builder();
    builder.overlay(text)?;
    let series = builder.clone().into_matrix()?;
    if series.cells.len() > 1 || series.repetitions > 1 {
        return Err(Error::BadInput(
            "a page simulates one run: leave out [matrix] and repetitions, or use rumormill run".to_owned(),
        ));
    }
    let scenario = builder.finish()?;
    if scenario.epidemic.is_some() {
        return Err(Error::BadInput(
            "spread makes this an epidemic, which needs threads: use rumormill run".to_owned(),
        ));
    }
    if !scenario.run.on.has_virtual_time() {
        return Err(Error::BadInput("a page can only simulate: add the line on = \"sim\"".to_owned()));
    }
    scenario.values.require_content()?;
    let factory = registry.named("protocol", &scenario.protocol)?;
    Sim::from_settings(&scenario.run)
        .check_memory(&scenario, factory, MEMORY_BYTES_MAX)
        .map_err(|why| Error::BadInput(format!("{why}; use rumormill run for larger clusters")))?;
    Ok(scenario)
}

/// Returns the values for the controls of the page.
///
/// # Errors
/// If the text is not a scenario that a page can simulate.
pub fn outline(text: &str, registry: &Registry) -> Result<PageControls, Error> {
    scenario(text, registry).map(|scenario| PageControls::from_scenario(&scenario, registry))
}

impl PageControls {
    pub(crate) fn from_scenario(scenario: &Scenario, registry: &Registry) -> Self {
        // Programs have no factory, and a page does not simulate them.
        let factory = registry.named("protocol", &scenario.protocol).ok();
        let mut cuts = Vec::new();
        for fault in scenario.plan.faults.iter().filter(|fault| fault.kind == FaultKind::Partition) {
            cuts.push(Cut {
                from_ms: fault.at.as_secs_f64() * 1e3,
                until_ms: fault.end().map(|end| end.as_secs_f64() * 1e3),
                nodes: fault.apart.as_ref().unwrap_or(&fault.nodes).iter().map(|node| node.0).collect(),
            });
        }
        let settings = BTreeMap::from([
            ("protocol", scenario.protocol.clone()),
            ("cluster.nodes", scenario.cluster.nodes.to_string()),
            ("topology", scenario.topology().unwrap_or("own zones").to_owned()),
            ("network.latency", format_duration(scenario.network.latency).to_string()),
            ("network.loss", scenario.network.loss.to_string()),
        ]);
        Self {
            protocols: registry.names().collect(),
            topologies: topologies().collect(),
            settings,
            measure_ms: scenario.phases.measure.as_secs_f64() * 1e3,
            cuts,
            zones: scenario.zones.iter().map(|zone| zone.name.clone()).collect(),
            zone_of_nodes: if scenario.zones.is_empty() { Vec::new() } else { scenario.zone_of_nodes() },
            real_time: scenario.clock() == Some(Clock::Real),
            memory_bytes: factory
                .map_or(0.0, |factory| Sim::from_settings(&scenario.run).memory_bytes(scenario, factory)),
        }
    }
}
