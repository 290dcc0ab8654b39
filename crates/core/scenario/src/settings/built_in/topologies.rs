//! Built-in network topologies, selected by the `topology` key.

use rumormill_protocol::settings::{Syntax, choice_schema};
use schemars::Schema;
use toml::Value;

use crate::settings::built_in;

/// The topology without zones.
const NONE: &str = "none";

/// Embeds a file from `topologies/`.
macro_rules! topology {
    ($name:literal) => {
        ($name, include_str!(concat!("../../../topologies/", $name, ".csv")))
    };
}

/// The `(name, CSV)` pairs. Each file's first line is its user-facing description.
pub(crate) const TOPOLOGIES: [(&str, &str); 5] = [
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
        let files = TOPOLOGIES.map(|(name, text)| (name, built_in::description(text)));
        choice_schema([(NONE, "No zones.")].into_iter().chain(files))
    }
}

/// The names of all topologies.
pub fn topologies() -> impl Iterator<Item = &'static str> {
    [NONE].into_iter().chain(TOPOLOGIES.map(|(name, _)| name))
}
