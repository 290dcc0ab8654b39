use std::time::Duration;

use rumormill_protocol::{Declared, Range};
use toml::Value;

use super::{
    FaultKind, FaultSettings,
    kind::{DAY, HOUR, MOMENT, Requirement, duration, keys_of},
    sides,
};
use crate::{NodeSelector, values};

/// A key of a fault.
pub(crate) struct FaultKey {
    pub(crate) name: &'static str,
    pub(crate) description: &'static str,
    pub(crate) takes: FaultValueRange,
}

/// The allowed values of a key of a fault.
pub(crate) enum FaultValueRange {
    In(Range),
    NodeSelector,
    /// Two groups of nodes.
    Sides,
}

/// All keys of faults.
pub(crate) fn keys() -> Vec<FaultKey> {
    let mut keys = Vec::new();
    for (name, description, takes) in [
        (
            "at",
            "Time of the fault, counted from the start of the measured phase, or from `phases.fault_lead_time` before it.",
            FaultValueRange::In(duration(Duration::ZERO, DAY)),
        ),
        ("kind", "Kind of the fault.", FaultValueRange::In(FaultKind::RANGE)),
        (
            "nodes",
            "The nodes that are hit. A number or a percentage hits random nodes. \
             A list or a range hits the same nodes with each seed: \"0-7\" is a rack with 8 nodes.",
            FaultValueRange::NodeSelector,
        ),
        (
            "between",
            "Instead of nodes: two groups. Only packets between them are concerned, and both still reach all others.",
            FaultValueRange::Sides,
        ),
        (
            "over",
            "The nodes are hit one after the other, evenly over this time. \
             Without it, all are hit at the same time. `rekey` needs it.",
            FaultValueRange::In(duration(MOMENT, DAY)),
        ),
        (
            "for",
            "Length of the fault. A `leave` without it is final.",
            FaultValueRange::In(duration(MOMENT, HOUR)),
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

/// The key with this name.
pub(crate) fn key(name: &str) -> Option<FaultKey> {
    keys().into_iter().find(|key| key.name == name)
}

/// The kinds that accept a key, with its default for each kind. Empty if all kinds accept it.
pub(crate) fn kinds_with(name: &str) -> Vec<(&'static str, Option<String>)> {
    let fault_setting = FaultSettings::SETTINGS.iter().find(|setting| setting.name == name);
    let mut kinds = Vec::new();
    for kind in FaultKind::ALL {
        for (key, need) in keys_of(*kind) {
            let default = match need {
                Requirement::Default(text) => Some(text.to_owned()),
                // The recurrence has no default, except for its timing.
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
    /// Normalises a value. `None` if the key does not allow it.
    pub(crate) fn accept(&self, value: &Value) -> Option<Value> {
        match &self.takes {
            FaultValueRange::In(range) => values::read(range, value).map(values::to_toml_value),
            FaultValueRange::NodeSelector => {
                NodeSelector::try_from(value.clone()).is_ok().then(|| value.clone())
            }
            FaultValueRange::Sides => sides(value).map(|_| value.clone()),
        }
    }

    /// The allowed values, as text after "must be".
    pub(crate) fn expected_text(&self) -> String {
        match &self.takes {
            FaultValueRange::In(range) => values::expected_text(range),
            FaultValueRange::NodeSelector => NodeSelector::WANTED.to_owned(),
            FaultValueRange::Sides => {
                "two groups of zones and node numbers, such as [\"zone:a\", [\"zone:b\", 17]]".to_owned()
            }
        }
    }
}
