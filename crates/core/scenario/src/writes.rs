//! Scheduled writes (`[[write]]`), which are issued in addition to the random workload.

use std::time::Duration;

use humantime::format_duration;
use rumormill_protocol::{NodeId, Range};
use toml::{Table, Value};

use crate::{
    Scenario, ScenarioError, limits::NODES_MAX, limits::WRITE_BYTES_MAX, node_selector::ZONE,
    settings::UP_TO_A_DAY, values, workload::sizes::WRITE_BYTES,
};

/// Maximum `count` for one entry.
const COUNT_MAX: u64 = 10_000;

/// The name, description and range of each `[[write]]` key.
pub(crate) const KEYS: [(&str, &str, Range); 4] = [
    ("at", "When to issue the writes, relative to the start of the measured phase.", UP_TO_A_DAY),
    (
        "node",
        "ID of the node that issues the writes, such as a block proposer. A zone such as \"zone:a\" \
         selects its first node. Defaults to a random node.",
        Range::integer(0, NODES_MAX as u64 - 1),
    ),
    ("count", "Number of writes, all issued at once by the same node.", Range::integer(1, COUNT_MAX)),
    (
        "bytes",
        "Value size in bytes, at most 64 KiB for the built-in node. Defaults to `workload.write_bytes`.",
        Range::integer(1, WRITE_BYTES_MAX as u64),
    ),
];

/// A batch of writes that one node issues at a fixed time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FixedWrites {
    /// Time since the start of the measured phase.
    pub at: Duration,
    /// The writer. `None` means a random node.
    pub node: Option<NodeId>,
    /// The writer's zone, if it was selected by zone.
    pub zone: Option<String>,
    /// Number of writes.
    pub count: usize,
    /// Size of each value in bytes. `None` means `workload.write_bytes`.
    pub bytes: Option<usize>,
}

/// The allowed values of a key.
pub(crate) fn range(name: &str) -> Option<Range> {
    KEYS.into_iter().find(|(key, ..)| *key == name).map(|(.., range)| range)
}

/// The allowed values of a key, for an error message.
pub(crate) fn expected_text(name: &str, range: &Range) -> String {
    let or_zone = if name == "node" { ", or a zone such as \"zone:a\"" } else { "" };
    values::expected_text(range) + or_zone
}

/// Validates and normalizes the value of an existing key.
pub(crate) fn accept(name: &str, range: &Range, value: &Value) -> Option<Value> {
    let is_zone = name == "node" && zone(value).is_some();
    if is_zone { Some(value.clone()) } else { values::read(range, value).map(values::to_toml_value) }
}

/// Extracts `NAME` from `"zone:NAME"`.
fn zone(value: &Value) -> Option<&str> {
    value.as_str()?.strip_prefix(ZONE)
}

/// Checks that the required `at` key is present.
pub(crate) fn check(write: &Table) -> Result<(), ScenarioError> {
    if write.contains_key("at") {
        return Ok(());
    }
    Err(ScenarioError::Missing { key: "write.at".to_owned(), expected: values::expected_text(&UP_TO_A_DAY) })
}

/// Reads a validated list and sorts it by time.
pub(crate) fn read(list: Option<&Value>) -> Vec<FixedWrites> {
    let tables = list.and_then(Value::as_array).into_iter().flatten();
    let mut writes: Vec<_> = tables.map(FixedWrites::read).collect();
    writes.sort_by_key(|write| write.at);
    writes
}

impl FixedWrites {
    fn read(table: &Value) -> Self {
        let number = |name| table.get(name)?.as_integer().and_then(|number| usize::try_from(number).ok());
        let at = table.get("at").and_then(Value::as_str).and_then(|at| humantime::parse_duration(at).ok());
        Self {
            at: at.unwrap_or_default(),
            node: number("node").map(|node| NodeId(node as u32)),
            zone: table.get("node").and_then(zone).map(str::to_owned),
            count: number("count").unwrap_or(1),
            bytes: number("bytes"),
        }
    }

    pub(crate) fn all_bytes(&self, scenario: &Scenario) -> usize {
        self.count * self.bytes.unwrap_or(scenario.workload.write_bytes)
    }

    pub(crate) fn to_toml(&self) -> String {
        let mut text = format!("\n[[write]]\nat = \"{}\"\n", format_duration(self.at));
        match (&self.zone, self.node) {
            (Some(zone), _) => text += &format!("node = {}\n", Value::from(format!("{ZONE}{zone}"))),
            (None, Some(node)) => text += &format!("node = {}\n", node.0),
            (None, None) => {}
        }
        if self.count > 1 {
            text += &format!("count = {}\n", self.count);
        }
        text.extend(self.bytes.map(|bytes| format!("bytes = {bytes}\n")));
        text
    }
}

/// The totals of all `[[write]]` tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriteTotals {
    /// The number of writes.
    pub count: usize,
    /// Their total size.
    pub bytes: usize,
}

impl Scenario {
    /// Whether the scenario has any random or scheduled writes.
    pub fn has_writes(&self) -> bool {
        self.peak_writes_per_second() > 0.0 || !self.writes.is_empty()
    }

    /// Whether any write has the size `workload.write_bytes`.
    pub(crate) fn uses_write_bytes(&self) -> bool {
        self.peak_writes_per_second() > 0.0 || self.writes.iter().any(|write| write.bytes.is_none())
    }

    /// The key that determines the largest write, and its size in bytes. `None` without writes.
    pub fn longest_write(&self) -> Option<(&'static str, usize)> {
        let fixed_sizes = self.writes.iter().filter_map(|write| Some(("write.bytes", write.bytes?)));
        let common =
            self.uses_write_bytes().then(|| self.longest_value(WRITE_BYTES, self.workload.write_bytes));
        fixed_sizes.chain(common).max_by_key(|(_, bytes)| *bytes)
    }

    /// The total count and size of the `[[write]]` entries.
    pub fn fixed_writes(&self) -> WriteTotals {
        let mut count = 0;
        let mut all_bytes = 0;
        for write in &self.writes {
            count += write.count;
            all_bytes += write.all_bytes(self);
        }
        WriteTotals { count, bytes: all_bytes }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use expect_test::expect_file;
    use rumormill_protocol::NodeId;

    use super::FixedWrites;
    use crate::testing;

    #[test]
    fn writes_are_sorted_and_round_trip() {
        let mut builder = testing::builder();
        builder
            .overlay("[[write]]\nat = \"9s\"\n[[write]]\nat = \"1500ms\"\nnode = 7\ncount = 12\nbytes = 300")
            .expect("valid writes");
        let scenario = builder.finish().expect("a valid scenario");

        let blobs = FixedWrites {
            at: Duration::from_millis(1_500),
            node: Some(NodeId(7)),
            zone: None,
            count: 12,
            bytes: Some(300),
        };
        let single =
            FixedWrites { at: Duration::from_secs(9), node: None, zone: None, count: 1, bytes: None };
        assert_eq!(scenario.writes, [blobs, single]);
        assert_eq!(scenario.fixed_writes(), super::WriteTotals { count: 13, bytes: 12 * 300 + 128 });
        assert_eq!(scenario.longest_write(), Some(("write.bytes", 300)));

        let mut reloaded = testing::builder();
        reloaded.overlay(&scenario.to_toml()).expect("printed by to_toml");
        assert_eq!(reloaded.finish().expect("the same scenario").writes, scenario.writes);
    }

    /// The first three nodes are in different zones. The largest zone comes first, and also gets the next
    /// node.
    #[test]
    fn the_first_node_of_a_zone_can_write() {
        let mut builder = testing::builder();
        let text = "zones = [{ name = \"a\", nodes = \"20%\" }, { name = \"b\", nodes = \"20%\" }, \
            { name = \"c\", nodes = \"60%\" }]\nwrite = [{ at = \"1s\", node = \"zone:b\" }]";
        builder.overlay(text).expect("a valid file");
        let scenario = builder.finish().expect("a valid scenario");
        assert_eq!(scenario.writes[0].node, Some(NodeId(2)));
        assert_eq!(scenario.zone_of_nodes()[..4], [2, 0, 1, 2]);

        let mut reloaded = testing::builder();
        reloaded.overlay(&scenario.to_toml()).expect("printed by to_toml");
        assert_eq!(reloaded.finish().expect("the same scenario").writes, scenario.writes);
    }

    #[test]
    fn write_errors_name_the_key() {
        let cases = [
            "write = 3",
            "write = [{}]",
            "write = [{at = \"1s\", nodes = 3}]",
            "write = [{at = \"1s\", count = 0}]",
            "write = [{at = \"40s\"}]",
            "write = [{at = \"1s\", node = 100}]",
            "write = [{at = \"1s\", node = \"zone:x\"}]",
            "write = [{at = \"1s\", bytes = 70000}]",
            "write = [{at = \"9s\", node = 3}]\nfault = [{at = \"2s\", kind = \"crash\", nodes = [3]}]",
        ];

        let errors = testing::errors(cases, |text| {
            let mut builder = testing::builder();
            builder.overlay(text).and_then(|()| builder.finish()).expect_err(text)
        });
        expect_file!["snapshots/writes.txt"].assert_eq(&errors);
    }

    #[test]
    fn random_faults_and_leaves_spare_a_node_that_has_to_write() {
        for seed in 0..20 {
            let mut builder = testing::builder();
            for setting in [
                "cluster.nodes=20",
                "workload.leaves_per_second=0.1",
                "write=[{at=\"20s\",node=7}]",
                "fault=[{at=\"5s\",kind=\"crash\",nodes=5}]",
                &format!("seed={seed}"),
            ] {
                builder.set(setting).expect("a valid setting");
            }

            let plan = builder.finish().expect("a valid scenario").plan;
            assert!(!plan.faults[0].nodes.contains(&NodeId(7)));
            assert!(plan.leaves.iter().all(|(_, node)| *node != NodeId(7)));
        }
    }

    #[test]
    fn a_matrix_varies_the_number_of_writes() {
        let mut builder = testing::builder();
        builder.overlay("write = [{at = \"1s\"}]\n[matrix]\n\"write.count\" = [2, 5]").expect("a matrix");
        let matrix = builder.into_matrix().expect("a matrix");
        let counts: Vec<_> = matrix.points.iter().map(|point| point.scenario.writes[0].count).collect();
        assert_eq!(counts, [2, 5]);
        assert_eq!(matrix.points[1].name(), "write.count=5");
    }
}
