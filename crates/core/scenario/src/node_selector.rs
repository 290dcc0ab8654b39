use std::{collections::BTreeMap, ops::RangeInclusive};

use rumormill_protocol::{NodeId, parse_count};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use toml::Value;

use crate::limits::NODES_MAX;

/// The nodes that a fault hits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "Value")]
pub enum NodeSelector {
    /// This number of random nodes.
    Count(usize),
    /// This percentage of all nodes, selected at random. The number is rounded, and at least 1 unless the
    /// percentage is 0.
    Percent(f64),
    /// These nodes.
    Nodes(Vec<NodeId>),
    /// All nodes of some zones and ranges, and single nodes.
    Places {
        /// The texts of the scenario: `"zone:a"`, `"0-9"`, or the number of a node.
        names: Vec<Value>,
        /// The nodes in ascending order. Empty until the scenario is complete.
        nodes: Vec<NodeId>,
    },
    /// The expected leader: the first node in rank that no other fault stops before. It is determined before
    /// the run. In a protocol without leaders it is an ordinary node.
    Leader,
}

impl NodeSelector {
    /// The allowed values in a scenario.
    pub(crate) const WANTED: &str = "a count, a percentage from \"0%\" to \"100%\", \"leader\", \
        a zone such as \"zone:a\", a range such as \"0-9\", or a list of zones, ranges and node numbers";

    /// The number of nodes that are hit in a cluster of `nodes` nodes.
    pub fn count(&self, nodes: usize) -> usize {
        match self {
            Self::Count(count) => *count,
            Self::Percent(percent) if *percent == 0.0 => 0,
            Self::Percent(percent) => ((nodes as f64 * percent / 100.0).round() as usize).max(1),
            Self::Nodes(list) | Self::Places { nodes: list, .. } => list.len(),
            Self::Leader => 1,
        }
    }

    /// The nodes, if the scenario lists them or their zones.
    pub fn named(&self) -> Option<&[NodeId]> {
        match self {
            Self::Nodes(list) | Self::Places { nodes: list, .. } => Some(list),
            Self::Count(_) | Self::Percent(_) | Self::Leader => None,
        }
    }

    /// Replaces zones and ranges by their nodes.
    pub(crate) fn resolve(&mut self, nodes_by_zone: &BTreeMap<&str, Vec<NodeId>>) -> Result<(), UnknownZone> {
        let Self::Places { names, nodes } = self else { return Ok(()) };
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

/// The name of a zone that the scenario does not have.
#[derive(Debug)]
pub(crate) struct UnknownZone(pub(crate) String);

/// A value that is not [`NodeSelector`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("not {}", NodeSelector::WANTED)]
pub struct ParseNodeSelectorError;

impl TryFrom<Value> for NodeSelector {
    type Error = ParseNodeSelectorError;

    fn try_from(value: Value) -> Result<Self, ParseNodeSelectorError> {
        read(&value).ok_or(ParseNodeSelectorError)
    }
}

impl From<NodeSelector> for Value {
    fn from(victims: NodeSelector) -> Self {
        match victims {
            NodeSelector::Count(count) => Self::Integer(i64::try_from(count).unwrap_or(i64::MAX)),
            NodeSelector::Percent(percent) => Self::String(format!("{percent}%")),
            NodeSelector::Leader => Self::String("leader".to_owned()),
            NodeSelector::Places { mut names, .. } if names.len() == 1 => names.remove(0),
            NodeSelector::Places { names, .. } => Self::Array(names),
            NodeSelector::Nodes(list) => {
                Self::Array(list.iter().map(|id| Self::Integer(i64::from(id.0))).collect())
            }
        }
    }
}

/// The prefix of a zone's name in a list of nodes.
pub(crate) const ZONE: &str = "zone:";

fn node(value: &Value) -> Option<NodeId> {
    value.as_integer().and_then(|id| u32::try_from(id).ok()).map(NodeId)
}

/// The node numbers of a range such as `"0-9"`.
fn range(value: &Value) -> Option<RangeInclusive<u32>> {
    let (first, last) = value.as_str()?.split_once('-')?;
    let first = first.parse().ok()?;
    let last = last.parse().ok()?;
    (first <= last && (last as usize) < NODES_MAX).then_some(first..=last)
}

/// Whether the value stands for several nodes that only the whole scenario determines.
fn is_place(value: &Value) -> bool {
    value.as_str().is_some_and(|text| text.starts_with(ZONE)) || range(value).is_some()
}

fn read(value: &Value) -> Option<NodeSelector> {
    match value {
        Value::Integer(count) => Some(NodeSelector::Count(usize::try_from(*count).ok()?)),
        Value::String(text) if text == "leader" => Some(NodeSelector::Leader),
        Value::String(_) if is_place(value) => {
            Some(NodeSelector::Places { names: vec![value.clone()], nodes: Vec::new() })
        }
        Value::String(text) => {
            let Some(percent) = text.strip_suffix('%') else {
                return Some(NodeSelector::Count(usize::try_from(parse_count(text).ok()?).ok()?));
            };
            let percent: f64 = percent.trim().parse().ok()?;
            (0.0..=100.0).contains(&percent).then_some(NodeSelector::Percent(percent))
        }
        Value::Array(list) if list.iter().any(is_place) => {
            let is_valid = list.iter().all(|value| is_place(value) || node(value).is_some());
            is_valid.then(|| NodeSelector::Places { names: list.clone(), nodes: Vec::new() })
        }
        Value::Array(list) => Some(NodeSelector::Nodes(list.iter().map(node).collect::<Option<_>>()?)),
        _ => None,
    }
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
    fn a_range_has_all_its_nodes_and_reads_back() {
        for (text, nodes) in [("\"3-5\"", &[3, 4, 5][..]), ("[9, \"1-2\"]", &[1, 2, 9])] {
            let value: Value = text.parse().expect("a TOML value");
            let mut victims = NodeSelector::try_from(value.clone()).expect("a range");
            victims.resolve(&BTreeMap::new()).expect("no zones");
            let named: Vec<u32> = victims.named().expect("listed").iter().map(|node| node.0).collect();
            assert_eq!(named, nodes);
            assert_eq!(Value::from(victims), value);
        }
    }

    #[test]
    fn all_valid_values_read_back_and_others_are_rejected() {
        for victims in [
            NodeSelector::Count(3),
            NodeSelector::Percent(0.5),
            NodeSelector::Percent(100.0),
            NodeSelector::Nodes(vec![NodeId(7)]),
            NodeSelector::Leader,
        ] {
            assert_eq!(NodeSelector::try_from(Value::from(victims.clone())), Ok(victims));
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
            assert!(NodeSelector::try_from(value).is_err(), "{text}");
        }
    }
}
