//! Built-in network topologies, selected by the `topology` key.

use rumormill_protocol::Unit;
use toml::{Table, Value};

use crate::{ScenarioError, ZoneLink, regions, table::TextFile};

/// The topology without zones.
const NONE: &str = "none";

/// Embeds a file from `scenarios/topologies/`.
macro_rules! topology {
    ($name:literal) => {
        TextFile { name: $name, text: include_str!(concat!("../scenarios/topologies/", $name, ".csv")) }
    };
}

/// Each file's first line is its user-facing description.
const TOPOLOGIES: [TextFile<'static>; 5] = [
    topology!("three-zones"),
    topology!("three-regions"),
    topology!("aws-6"),
    topology!("aws-16"),
    topology!("ethereum"),
];

/// The name and description of each topology.
pub(crate) fn all() -> Vec<(String, String)> {
    let mut all = vec![(NONE.to_owned(), "No zones.".to_owned())];
    all.extend(TOPOLOGIES.map(|file| {
        let about = file.text.lines().next().unwrap_or_default().trim_start_matches(['#', ' ']);
        let keys = built_in(file);
        let latencies =
            ZoneLink::read_all(keys["network"].get("between")).into_iter().filter_map(|pair| pair.latency());
        let longest = latencies.max().unwrap_or_default().as_micros() as f64;
        (file.name.to_owned(), format!("{about} Maximum one-way latency: {}.", Unit::Micros.show(longest)))
    }));
    all
}

/// The names of all topologies.
pub fn topologies() -> impl Iterator<Item = &'static str> {
    [NONE].into_iter().chain(TOPOLOGIES.map(|file| file.name))
}

/// Expands a topology name into scenario keys. Returns `None` for `"none"`.
pub(crate) fn keys(value: &Value) -> Result<Option<Table>, ScenarioError> {
    if value.as_str() == Some(NONE) {
        return Ok(None);
    }
    let file = TOPOLOGIES.into_iter().find(|file| value.as_str() == Some(file.name));
    let unknown = || ScenarioError::invalid_value("topology", value, expected_text());
    file.map(|file| Some(built_in(file))).ok_or_else(unknown)
}

/// The allowed values.
pub(crate) fn expected_text() -> String {
    crate::keys::list(&topologies().map(|name| format!("\"{name}\"")).collect::<Vec<_>>(), "or")
}

fn built_in(file: TextFile<'_>) -> Table {
    regions::read(file).expect("a built-in table is valid")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Scenario, testing};

    fn scenario(settings: &[&str]) -> Result<Scenario, ScenarioError> {
        let mut builder = testing::builder();
        settings.iter().try_for_each(|setting| builder.set(setting))?;
        builder.finish()
    }

    #[test]
    fn every_topology_round_trips() {
        for name in topologies() {
            let scenario = scenario(&[&format!("topology={name}")]).expect("a valid topology");
            let mut reloaded = testing::builder();
            reloaded.overlay(&scenario.to_toml()).expect("printed by to_toml");
            let reloaded = reloaded.finish().expect("a valid scenario");
            assert_eq!(reloaded, scenario);
        }
    }

    /// The highest RTT in asonnino/mysticeti#277 is 238.3 ms, from Frankfurt to Tokyo.
    #[test]
    fn topology_description_includes_source_and_max_latency() {
        let [_, _, _, (name, description), ..] = &all()[..] else { panic!("there are more") };
        assert_eq!(name, "aws-6");
        assert!(description.contains("asonnino/mysticeti#277"), "{description}");
        assert!(description.contains("119 ms"), "{description}");
    }

    #[test]
    fn explicit_zones_choose_regions_and_set_their_sizes() {
        let mut builder = testing::builder();
        let zones = "zones = [{name = \"us-east-1\", nodes = 90}, {name = \"eu-west-2\", nodes = 10}]";
        builder.overlay(&format!("topology = \"aws-6\"\n{zones}")).expect("known regions");
        let scenario = builder.finish().expect("a valid scenario");
        assert_eq!((scenario.zones.len(), scenario.between.len()), (2, 3));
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
