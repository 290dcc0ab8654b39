//! Descriptions and value ranges for the `[[fault]]` keys.

use std::time::Duration;

use rumormill_protocol::{DeclaredSettings, Range};
use toml::Value;

use super::{
    FaultKind, FaultSettings,
    kind::{DAY, HOUR, MILLISECOND, Requirement, duration, keys_of},
    sides,
};
use crate::{NodeSelector, values};

pub(crate) struct FaultKey {
    pub(crate) name: &'static str,
    pub(crate) description: &'static str,
    pub(crate) takes: FaultValueRange,
}

/// The values that a fault key accepts.
pub(crate) enum FaultValueRange {
    In(Range),
    NodeSelector,
    /// Two groups of nodes.
    Sides,
}

pub(crate) fn keys() -> Vec<FaultKey> {
    let mut keys = Vec::new();
    for (name, description, takes) in [
        (
            "at",
            "Start time, relative to the start of the measured phase. `phases.fault_lead_time` shifts it.",
            FaultValueRange::In(duration(Duration::ZERO, DAY)),
        ),
        ("kind", "Type of fault to inject.", FaultValueRange::In(FaultKind::RANGE)),
        (
            "nodes",
            "Target nodes. A count or percentage selects nodes at random, while a list or range selects \
             the same ones for every seed. For example, \"0-7\" models an 8-node rack.",
            FaultValueRange::NodeSelector,
        ),
        (
            "between",
            "Two groups of nodes, as an alternative to `nodes`. Only traffic between the groups is \
             affected, so both can still reach all other nodes.",
            FaultValueRange::Sides,
        ),
        (
            "over",
            "Roll the fault out one node at a time, evenly spread over this duration. By default, all \
             nodes are affected at once. Required for `rekey`.",
            FaultValueRange::In(duration(MILLISECOND, DAY)),
        ),
        (
            "for",
            "Duration of the fault. If omitted, a `leave` is permanent.",
            FaultValueRange::In(duration(MILLISECOND, HOUR)),
        ),
    ] {
        keys.push(FaultKey { name, description, takes });
    }

    for setting in FaultSettings::SETTINGS {
        keys.push(FaultKey {
            name: setting.name,
            description: setting.description.trim(),
            takes: FaultValueRange::In(setting.range),
        });
    }
    keys
}

pub(crate) fn key(name: &str) -> Option<FaultKey> {
    keys().into_iter().find(|key| key.name == name)
}

/// The kinds that accept a key, with its default for each kind. Empty if all kinds accept it.
pub(crate) fn kinds_with(name: &str) -> Vec<(&'static str, Option<String>)> {
    let fault_setting = FaultSettings::SETTINGS.iter().find(|setting| setting.name == name);

    let mut kinds = Vec::new();
    for kind in FaultKind::ALL {
        for (key, requirement) in keys_of(*kind) {
            let default = match requirement {
                Requirement::Default(text) => Some(text.to_owned()),
                // Of the recurrence keys, only `timing` has a default.
                Requirement::Optional if !["every", "repeat_for"].contains(&name) => {
                    fault_setting.and_then(|setting| {
                        Some(values::to_toml_value((setting.default)()).as_str()?.to_owned())
                    })
                }
                _ => None,
            };
            if key == name {
                kinds.push((kind.name(), default));
            }
        }
    }
    kinds
}

impl FaultKey {
    /// Normalizes a value, or returns `None` if it is invalid.
    pub(crate) fn accept(&self, value: &Value) -> Option<Value> {
        match &self.takes {
            FaultValueRange::In(range) => values::read(range, value).map(values::to_toml_value),
            FaultValueRange::NodeSelector => {
                NodeSelector::try_from(value.clone()).is_ok().then(|| value.clone())
            }
            FaultValueRange::Sides => sides(value).map(|_| value.clone()),
        }
    }

    /// Describes the valid values, phrased to follow "expected".
    pub(crate) fn expected_text(&self) -> String {
        match &self.takes {
            FaultValueRange::In(range) => values::expected_text(range),
            FaultValueRange::NodeSelector => NodeSelector::EXPECTED.to_owned(),
            FaultValueRange::Sides => {
                "two groups of zones and node IDs, such as [\"zone:a\", [\"zone:b\", 17]]".to_owned()
            }
        }
    }
}
