//! Estimates the memory of a simulated cluster. docs/METHOD.md lists the constants.

use rumormill_harness::Resources;
use rumormill_protocol::units;
use rumormill_scenario::{Boot, Fidelity, Scenario};

use crate::{Sim, connections_kept, cores, how_many};

/// The usable share of the available memory. The rest is a reserve, because the need is an estimate.
pub const MEMORY_SHARE: f64 = 0.9;

/// The number of simulations that can run at the same time if each needs this memory, at least 1.
pub fn room_for(memory_bytes: f64) -> usize {
    let usable = Resources::here().memory_available_bytes.unwrap_or(u64::MAX) as f64 * MEMORY_SHARE;
    cores().min((usable / memory_bytes) as usize).max(1)
}

/// Memory of a process without nodes.
const PROCESS_BYTES: f64 = 35e6;

/// Additional memory of a node in a cluster with writes or faults.
const BUSY_BYTES: f64 = 35e3;

/// A node with all its QUIC connections needs this many times the memory of one that sends messages.
const QUIC_FACTOR: f64 = 8.0;

/// Memory of one end of a QUIC connection.
pub const END_BYTES: f64 = 21e3;

/// Memory of our own node for each member, if nodes join through seed nodes.
pub const JOINED_BYTES: f64 = 64.0;

impl Sim {
    /// The memory that a cluster of `nodes` nodes needs, in bytes.
    fn memory_bytes_of(&self, scenario: &Scenario, protocol: &str, nodes: usize) -> f64 {
        // Memory of a node, and additional memory of a node for each member.
        let (mut own_bytes, member_bytes) = match protocol {
            "all-to-all" => (0.0, 2_800.0),
            "central" => (16e3, 0.0),
            "chitchat" => (0.0, 135.0),
            "foca" => (0.0, 85.0),
            "gossipsub" => (78e3, 0.0),
            "memberlist" => (15e3, 13.0),
            "valkey" => (0.0, 100.0),
            _ if scenario.cluster.boot == Boot::Join => (22e3, JOINED_BYTES),
            _ => (22e3, 0.0),
        };
        if self.fidelity == Fidelity::Quic {
            own_bytes = match protocol {
                // These use UDP and TCP.
                "memberlist" | "chitchat" => own_bytes,
                "all-to-all" => nodes as f64 * END_BYTES,
                "foca" => connections_kept(nodes).min(nodes) as f64 * END_BYTES,
                _ => own_bytes * QUIC_FACTOR,
            };
        }
        if scenario.has_writes() || !scenario.plan.faults.is_empty() {
            own_bytes += BUSY_BYTES;
        }
        if !scenario.node.traits.writes_are_events {
            own_bytes += (scenario.cluster.keys_per_node * scenario.cluster.value_bytes) as f64;
        }
        PROCESS_BYTES + nodes as f64 * (own_bytes + nodes as f64 * member_bytes)
    }

    /// The memory that a scenario needs, in bytes.
    pub fn memory_bytes(&self, scenario: &Scenario, protocol: &str) -> f64 {
        self.memory_bytes_of(scenario, protocol, scenario.nodes_ever())
    }

    /// Returns an error if a scenario needs more than `usable_bytes`. The text names the number of nodes that fit.
    ///
    /// # Errors
    /// If it needs more.
    pub fn check_memory(&self, scenario: &Scenario, protocol: &str, usable_bytes: f64) -> Result<(), String> {
        let needed = self.memory_bytes(scenario, protocol);
        if needed <= usable_bytes {
            return Ok(());
        }
        let (mut fits, mut too_many) = (0, scenario.nodes_ever());
        while too_many - fits > 1 {
            let middle = usize::midpoint(fits, too_many);
            let is_enough = self.memory_bytes_of(scenario, protocol, middle) <= usable_bytes;
            *(if is_enough { &mut fits } else { &mut too_many }) = middle;
        }
        // Two significant digits.
        let step = 10usize.pow(fits.checked_ilog10().unwrap_or(0).saturating_sub(1));
        Err(format!(
            "{}, which needs about {} of memory, but {} are usable: about {} nodes fit",
            how_many(scenario),
            units::bytes(needed),
            units::bytes(usable_bytes),
            fits / step * step
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Registry;

    fn scenario(settings: &[&str]) -> (Scenario, Sim) {
        let mut draft = Registry::standard().draft();
        settings.iter().for_each(|setting| draft.set(setting).expect("a valid setting"));
        let scenario = draft.finish().expect("a valid scenario");
        let sim = Sim::of(&scenario.run);
        (scenario, sim)
    }

    /// Peak memory of `run --on sim --preset idle`, measured in MB.
    #[test]
    fn the_estimate_matches_measurements() {
        for (protocol, nodes, measured) in [
            ("rumormill", 10_000, 240.0),
            ("rumormill", 30_000, 643.0),
            ("central", 30_000, 478.0),
            ("gossipsub", 10_000, 794.0),
            ("gossipsub", 30_000, 2_267.0),
            ("memberlist", 5_000, 402.0),
            ("memberlist", 14_000, 2_611.0),
            ("chitchat", 800, 119.0),
            ("foca", 800, 87.0),
            ("all-to-all", 400, 478.0),
        ] {
            let settings =
                [format!("protocol={protocol}"), format!("cluster.nodes={nodes}"), "on=sim".into()];
            let (scenario, sim) = scenario(&settings.each_ref().map(String::as_str));
            let ratio = sim.memory_bytes(&scenario, protocol) / (measured * 1e6);
            assert!((0.95..1.3).contains(&ratio), "{protocol}, {nodes} nodes: {ratio}");
        }
    }

    #[test]
    fn a_refusal_names_a_number_of_nodes_that_fits() {
        for (protocol, fits) in
            [("memberlist", "about 34000 nodes fit"), ("rumormill", "about 690000 nodes fit")]
        {
            let (mut scenario, sim) =
                scenario(&[&format!("protocol={protocol}"), "cluster.nodes=1000000", "on=sim"]);
            let sentence = sim.check_memory(&scenario, protocol, 16e9).expect_err("too many");
            assert!(sentence.ends_with(fits), "{sentence}");
            scenario.plan.nodes =
                fits.split(' ').nth(1).and_then(|nodes| nodes.parse().ok()).expect("a number");
            assert_eq!(sim.check_memory(&scenario, protocol, 16e9), Ok(()));
        }
    }
}
