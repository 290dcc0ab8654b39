//! Expands topologies and latency matrices into zones, and the names of zones into nodes.

use std::collections::BTreeMap;

use rumormill_protocol::{Error, NodeId};
use toml::{Table, Value};

use crate::{
    Scenario, ScenarioBuilder, Writer, Zone,
    builder::regions,
    settings::{
        built_in::topologies::TOPOLOGIES,
        syntax::{node_selector::UnknownZone, paths},
        zones::unknown_zone_error,
    },
};

impl ScenarioBuilder {
    /// Replaces all zones and the links between them, if `layer` has a topology or a latency matrix.
    pub(super) fn apply_topology(&mut self, layer: &mut Table) -> Result<(), Error> {
        let mut topology = match (paths::take(layer, regions::KEY), layer.remove("topology")) {
            (Some(matrix), _) => {
                let (name, text) = self.file(regions::KEY, &matrix)?;
                regions::read(&text).map_err(|error| error.context(name))?
            }
            (None, Some(name)) => expand(&name),
            (None, None) => return Ok(()),
        };
        if let Some(own) = layer.get("zones").filter(|_| !topology.is_empty()) {
            keep(&mut topology, own)?;
        }

        self.remove("zones");
        self.remove("network.between");
        paths::merge(&mut self.explicit, topology);
        Ok(())
    }
}

/// Expands a topology name into scenario keys.
fn expand(name: &Value) -> Table {
    match TOPOLOGIES.into_iter().find(|(candidate, _)| name.as_str() == Some(candidate)) {
        Some((_, text)) => regions::read(text).expect("a built-in table is valid"),
        None => Table::new(),
    }
}

/// Drops a topology's links to any zone that the layer's `own` zone list omits.
fn keep(topology: &mut Table, own: &Value) -> Result<(), Error> {
    let own: Vec<Zone> = own.clone().try_into().expect("the layer was checked");
    let mut known: Scenario = topology.clone().try_into().expect("a topology has valid keys");
    if let Some(zone) = own.iter().find(|zone| known.zone(&zone.name).is_none()) {
        return Err(unknown_zone_error("zones.name", &zone.name, &known.zones));
    }

    let links = &mut known.network.between;
    links.retain(|link| link.zones.iter().all(|name| own.iter().any(|zone| zone.name == *name)));
    topology["network"]["between"] = Value::try_from(links).expect("links are representable as TOML");
    Ok(())
}

/// Resolves zone names in faults, groups and writes to node IDs.
pub(super) fn resolve(scenario: &mut Scenario) -> Result<(), Error> {
    let zone_by_node = scenario.zone_of_first(scenario.cluster.nodes);
    let mut nodes_by_zone: BTreeMap<&str, Vec<NodeId>> =
        scenario.zones.iter().map(|zone| (zone.name.as_str(), Vec::new())).collect();
    for (&zone, number) in zone_by_node.iter().zip(0..) {
        nodes_by_zone.entry(&scenario.zones[usize::from(zone)].name).or_default().push(NodeId(number));
    }

    for fault in &mut scenario.faults {
        for selector in [Some(&mut fault.nodes), fault.other_side.as_mut()].into_iter().flatten() {
            let resolved = selector.resolve(&nodes_by_zone);
            resolved
                .map_err(|UnknownZone(name)| unknown_zone_error("fault.nodes", &name, &scenario.zones))?;
        }
    }

    for group in &mut scenario.groups {
        let resolved = group.nodes.resolve(&nodes_by_zone);
        resolved.map_err(|UnknownZone(name)| unknown_zone_error("group.nodes", &name, &scenario.zones))?;
    }

    for write in &mut scenario.writes {
        write.node = match &write.writer {
            Some(Writer::Zone(zone)) => {
                let first = nodes_by_zone.get(zone.as_str()).and_then(|nodes| nodes.first());
                Some(*first.ok_or_else(|| unknown_zone_error("write.node", zone, &scenario.zones))?)
            }
            Some(Writer::Node(node)) => Some(*node),
            None => None,
        };
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        description,
        testing::{self, case_with},
        topologies,
    };

    #[test]
    fn every_topology_round_trips() {
        for name in topologies() {
            let scenario = case_with(&[&format!("topology={name}")]).expect("a valid topology");
            let mut reloaded = testing::builder();
            reloaded.overlay(&scenario.to_toml()).expect("printed by to_toml");
            let reloaded = reloaded.finish().expect("a valid scenario");
            assert_eq!(reloaded, scenario);
        }
    }

    /// The highest RTT in asonnino/mysticeti#277 is 238.3 ms, from Frankfurt to Tokyo.
    #[test]
    fn topology_description_includes_source_and_max_latency() {
        for (name, text) in TOPOLOGIES {
            let longest = case_with(&[&format!("topology={name}")]).expect("a topology").latency_max();
            let (_, stated) = description(text).split_once("Up to ").expect("a latency");
            let (stated, _) = stated.split_once(" one way").expect("a latency");
            let stated = rumormill_protocol::parse_duration(stated).expect("a duration");
            assert!(stated.abs_diff(longest) < longest / 200, "{name}: {longest:?}");
        }

        let description = description(TOPOLOGIES[2].1);
        assert!(description.contains("asonnino/mysticeti#277"), "{description}");
        assert!(description.contains("119 ms"), "{description}");
    }

    #[test]
    fn explicit_zones_choose_regions_and_set_their_sizes() {
        let mut builder = testing::builder();
        let zones = "zones = [{name = \"us-east-1\", nodes = 90}, {name = \"eu-west-2\", nodes = 10}]";
        builder.overlay(&format!("topology = \"aws-6\"\n{zones}")).expect("known regions");
        let scenario = builder.finish().expect("a valid scenario");
        assert_eq!((scenario.zones.len(), scenario.network.between.len()), (2, 3));
        assert_eq!(scenario.latency_max().as_micros(), 37_650);

        let unknown = zones.replace("eu-west-2", "eu-west-9");
        let error = testing::builder()
            .overlay(&format!("topology = \"aws-6\"\n{unknown}"))
            .expect_err("no such region");
        assert_eq!(testing::conflict_key(&error), "zones.name");
        for zone in ["eu-west-9", "us-east-1"] {
            assert!(error.to_string().contains(zone), "{error}");
        }
    }
}
