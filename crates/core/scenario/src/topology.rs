//! Built-in network topologies, selected by the `topology` key.

use rumormill_protocol::settings::{Syntax, choice_schema};
use schemars::Schema;
use toml::{Table, Value};

use crate::{preset, regions, table::TextFile};

/// The topology without zones.
const NONE: &str = "none";

/// Embeds a file from `topologies/`.
macro_rules! topology {
    ($name:literal) => {
        TextFile { name: $name, text: include_str!(concat!("../topologies/", $name, ".csv")) }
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

/// The syntax of the `topology` key.
pub(crate) struct Topology;

impl Syntax for Topology {
    type Parsed = String;

    fn read(value: &Value) -> Option<String> {
        topologies().find(|name| value.as_str() == Some(name)).map(str::to_owned)
    }

    fn write(name: String) -> Value {
        name.into()
    }

    fn schema() -> Schema {
        let files = TOPOLOGIES.map(|file| (file.name, preset::description(file.text)));
        choice_schema([(NONE, "No zones.")].into_iter().chain(files))
    }
}

/// The names of all topologies.
pub fn topologies() -> impl Iterator<Item = &'static str> {
    [NONE].into_iter().chain(TOPOLOGIES.map(|file| file.name))
}

/// Expands a topology name into scenario keys.
pub(crate) fn expand(name: &Value) -> Table {
    match TOPOLOGIES.into_iter().find(|file| name.as_str() == Some(file.name)) {
        Some(file) => regions::read(file).expect("a built-in table is valid"),
        None => Table::new(),
    }
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::Error;

    use super::*;
    use crate::{Case, testing};

    fn scenario(settings: &[&str]) -> Result<Case, Error> {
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
        for file in TOPOLOGIES {
            let longest = scenario(&[&format!("topology={}", file.name)]).expect("a topology").latency_max();
            let (_, stated) = preset::description(file.text).split_once("Up to ").expect("a latency");
            let (stated, _) = stated.split_once(" one way").expect("a latency");
            let stated = rumormill_protocol::parse_duration(stated).expect("a duration");
            assert!(stated.abs_diff(longest) < longest / 200, "{}: {longest:?}", file.name);
        }

        let description = preset::description(TOPOLOGIES[2].text);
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
