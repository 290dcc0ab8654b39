//! Syntax for selecting nodes by count, percentage, ID, range or zone.

use std::{collections::BTreeMap, ops::RangeInclusive};

use rumormill_protocol::{
    NodeId, parse_count,
    settings::{Syntax, value_schema},
};
use schemars::Schema;
use smart_default::SmartDefault;
use toml::Value;

use crate::settings::limits::MAX_NODES;

/// A selection of nodes, such as a fault's targets or a group's members.
#[derive(Clone, Debug, PartialEq, SmartDefault)]
pub enum NodeSelector {
    /// A number of nodes.
    #[default]
    Count(usize),
    /// A percentage of the cluster. Any nonzero percentage selects at least one node.
    Percent(f64),
    /// An explicit list of node IDs.
    Nodes(Vec<NodeId>),
    /// A list with at least one zone or ID range, and optionally single IDs.
    ZonesOrRanges {
        /// The entries as written: `"zone:a"`, `"0-9"` or a node ID.
        names: Vec<Value>,
        /// The sorted node IDs. Empty until zones are resolved.
        nodes: Vec<NodeId>,
    },
    /// The expected leader, determined before the run as the top-ranked node that no earlier fault stops. In
    /// a leaderless protocol this is an ordinary node.
    Leader,
}

impl NodeSelector {
    /// The allowed values in a scenario.
    pub(crate) const EXPECTED: &str = "a count, a percentage from \"0%\" to \"100%\", \"leader\", \
        a zone such as \"zone:a\", a range such as \"0-9\", or a list of zones, ranges and node IDs";

    /// The number of selected nodes in a cluster of size `nodes`.
    pub fn count(&self, nodes: usize) -> usize {
        match self {
            Self::Count(count) => *count,
            Self::Percent(percent) if *percent == 0.0 => 0,
            Self::Percent(percent) => ((nodes as f64 * percent / 100.0).round() as usize).max(1),
            Self::Nodes(list) | Self::ZonesOrRanges { nodes: list, .. } => list.len(),
            Self::Leader => 1,
        }
    }

    /// The node IDs, if they are selected explicitly or by zone.
    pub fn listed_ids(&self) -> Option<&[NodeId]> {
        match self {
            Self::Nodes(list) | Self::ZonesOrRanges { nodes: list, .. } => Some(list),
            Self::Count(_) | Self::Percent(_) | Self::Leader => None,
        }
    }

    /// Expands zones and ranges into node IDs.
    pub(crate) fn resolve(&mut self, nodes_by_zone: &BTreeMap<&str, Vec<NodeId>>) -> Result<(), UnknownZone> {
        let Self::ZonesOrRanges { names, nodes } = self else { return Ok(()) };

        let mut found = Vec::new();
        for name in names {
            if let Some(zone) = name.as_str().and_then(|name| name.strip_prefix(ZONE)) {
                found.extend(nodes_by_zone.get(zone).ok_or_else(|| UnknownZone(zone.to_owned()))?);
            } else if let Some(range) = range(name) {
                found.extend(range.map(NodeId));
            } else {
                found.extend(node(name));
            }
        }

        found.sort_unstable();
        *nodes = found;
        Ok(())
    }
}

#[derive(Debug)]
pub(crate) struct UnknownZone(pub(crate) String);

impl Syntax for NodeSelector {
    type Parsed = Self;

    fn read(value: &Value) -> Option<Self> {
        match value {
            Value::Integer(count) => Some(Self::Count(usize::try_from(*count).ok()?)),
            Value::String(text) if text == "leader" => Some(Self::Leader),
            Value::String(_) if is_zone_or_range(value) => {
                Some(Self::ZonesOrRanges { names: vec![value.clone()], nodes: Vec::new() })
            }
            Value::String(text) => {
                let Some(percent) = text.strip_suffix('%') else {
                    return Some(Self::Count(usize::try_from(parse_count(text).ok()?).ok()?));
                };
                let percent: f64 = percent.trim().parse().ok()?;
                (0.0..=100.0).contains(&percent).then_some(Self::Percent(percent))
            }
            Value::Array(list) if list.iter().any(is_zone_or_range) => {
                let is_valid = list.iter().all(|value| is_zone_or_range(value) || node(value).is_some());
                is_valid.then(|| Self::ZonesOrRanges { names: list.clone(), nodes: Vec::new() })
            }
            Value::Array(list) => Some(Self::Nodes(list.iter().map(node).collect::<Option<_>>()?)),
            _ => None,
        }
    }

    fn write(selector: Self) -> Value {
        match selector {
            Self::Count(count) => Value::Integer(i64::try_from(count).unwrap_or(i64::MAX)),
            Self::Percent(percent) => Value::String(format!("{percent}%")),
            Self::Leader => Value::String("leader".to_owned()),
            Self::ZonesOrRanges { mut names, .. } if names.len() == 1 => names.remove(0),
            Self::ZonesOrRanges { names, .. } => Value::Array(names),
            Self::Nodes(list) => {
                Value::Array(list.iter().map(|id| Value::Integer(i64::from(id.0))).collect())
            }
        }
    }

    fn schema() -> Schema {
        value_schema(&["integer", "string", "array"], Self::EXPECTED)
    }
}

/// The syntax of a number of nodes.
pub(crate) struct Amount;

impl Syntax for Amount {
    type Parsed = NodeSelector;

    fn read(value: &Value) -> Option<NodeSelector> {
        NodeSelector::read(value)
            .filter(|nodes| matches!(nodes, NodeSelector::Count(_) | NodeSelector::Percent(_)))
    }

    fn write(amount: NodeSelector) -> Value {
        NodeSelector::write(amount)
    }

    fn schema() -> Schema {
        value_schema(&["integer", "string"], "a count or a percentage")
    }
}

/// The prefix of a zone's name in a list of nodes.
pub(crate) const ZONE: &str = "zone:";

fn node(value: &Value) -> Option<NodeId> {
    value.as_integer().and_then(|id| u32::try_from(id).ok()).map(NodeId)
}

/// The node IDs of a range such as `"0-9"`.
fn range(value: &Value) -> Option<RangeInclusive<u32>> {
    let (first, last) = value.as_str()?.split_once('-')?;
    let first = first.parse().ok()?;
    let last = last.parse().ok()?;
    (first <= last && (last as usize) < MAX_NODES).then_some(first..=last)
}

fn is_zone_or_range(value: &Value) -> bool {
    value.as_str().is_some_and(|text| text.starts_with(ZONE)) || range(value).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentage_is_rounded_to_at_least_one_node() {
        let count = |percent, nodes| NodeSelector::Percent(percent).count(nodes);
        assert_eq!([count(1.0, 1000), count(1.0, 100), count(1.0, 10), count(0.0, 10)], [10, 1, 1, 0]);
        assert_eq!([count(50.0, 3), count(33.4, 100), count(100.0, 7)], [2, 33, 7]);
    }

    #[test]
    fn a_range_has_all_its_nodes_and_round_trips() {
        for (text, nodes) in [("\"3-5\"", &[3, 4, 5][..]), ("[9, \"1-2\"]", &[1, 2, 9])] {
            let value: Value = text.parse().expect("a TOML value");
            let mut selector = NodeSelector::read(&value).expect("a range");
            selector.resolve(&BTreeMap::new()).expect("no zones");
            let named: Vec<u32> = selector.listed_ids().expect("listed").iter().map(|node| node.0).collect();
            assert_eq!(named, nodes);
            assert_eq!(NodeSelector::write(selector), value);
        }
    }

    #[test]
    fn all_valid_values_round_trip_and_others_are_rejected() {
        for selector in [
            NodeSelector::Count(3),
            NodeSelector::Percent(0.5),
            NodeSelector::Percent(100.0),
            NodeSelector::Nodes(vec![NodeId(7)]),
            NodeSelector::Leader,
        ] {
            assert_eq!(NodeSelector::read(&NodeSelector::write(selector.clone())), Some(selector));
        }

        for text in [
            "-1",
            "1.5",
            "\"101%\"",
            "\"-1%\"",
            "\"NaN%\"",
            "\"many\"",
            "[1, \"2\"]",
            "[-1]",
            "true",
            "\"5-3\"",
        ] {
            let value: Value = text.parse().expect("a TOML value");
            assert!(NodeSelector::read(&value).is_none(), "{text}");
        }
    }
}
