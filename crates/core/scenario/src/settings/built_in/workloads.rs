//! Built-in workloads modeled on real applications, selected by `workload.name`.

use rumormill_protocol::settings::{Syntax, choice_schema};
use schemars::Schema;
use toml::Value;

use crate::settings::built_in;

/// Embeds a file from `workloads/`.
macro_rules! workload {
    ($name:literal) => {
        ($name, include_str!(concat!("../../../workloads/", $name, ".toml")))
    };
}

/// The `(name, TOML)` pairs. Each file's first line is its user-facing description.
pub(crate) const WORKLOADS: [(&str, &str); 4] =
    [workload!("services"), workload!("heartbeats"), workload!("config"), workload!("blocks")];

pub(crate) const KEY: &str = "workload.name";

/// The syntax of `workload.name`.
pub(crate) struct NamedWorkload;

impl Syntax for NamedWorkload {
    type Parsed = String;

    fn read(value: &Value) -> Option<String> {
        text(value).and(value.as_str()).map(str::to_owned)
    }

    fn write(name: String) -> Value {
        name.into()
    }

    fn schema() -> Schema {
        choice_schema(WORKLOADS.map(|(name, text)| (name, built_in::description(text))))
    }
}

pub(crate) fn text(name: &Value) -> Option<&'static str> {
    WORKLOADS.into_iter().find(|(candidate, _)| name.as_str() == Some(candidate)).map(|(_, text)| text)
}
