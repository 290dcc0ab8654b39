//! `[[write]]`: writes at fixed times, besides those of `[workload]`.

use std::time::Duration;

use humantime::format_duration;
use rumormill_protocol::{NodeId, Range};
use toml::{Table, Value};

use crate::{
    Scenario, ScenarioError, limits::NODES_MAX, limits::WRITE_BYTES_MAX, node_selector::ZONE,
    settings::PAUSE, values, workload::sizes::WRITE_BYTES,
};

/// The maximum number of writes of one table.
const COUNT_MAX: u64 = 10_000;

/// The keys of a write, with their meanings and values.
pub(crate) const KEYS: [(&str, &str, Range); 4] = [
    ("at", "Time of the writes, counted from the start of the measured phase.", PAUSE),
    (
        "node",
        "Number of the node that makes the writes, such as the proposer of a block. For a zone such as \"zone:a\", \
         this is the first node of the zone. Without it, this is a random node.",
        Range::integer(0, NODES_MAX as u64 - 1),
    ),
    (
        "count",
        "Number of writes. The same node makes all of them, at the same time.",
        Range::integer(1, COUNT_MAX),
    ),
    (
        "bytes",
        "Size of each written value in bytes. Without it, `workload.write_bytes` holds.",
        Range::integer(1, WRITE_BYTES_MAX as u64),
    ),
];

/// Writes of one node at a fixed time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FixedWrites {
    /// Time since the start of the measured phase.
    pub at: Duration,
    /// The writer. `None` means a random node.
    pub node: Option<NodeId>,
    /// The zone of the writer, if the scenario names it instead of the node.
    pub zone: Option<String>,
    /// Number of writes.
    pub count: usize,
    /// Size of each value in bytes. `None` means `workload.write_bytes`.
    pub bytes: Option<usize>,
}

/// The allowed values of a key.
pub(crate) fn range(name: &str) -> Option<Range> {
    KEYS.into_iter().find(|(own, ..)| *own == name).map(|(.., range)| range)
}

/// The allowed values of a key, for an error message.
pub(crate) fn expected_text(name: &str, range: &Range) -> String {
    let or_zone = if name == "node" { ", or a zone such as \"zone:a\"" } else { "" };
    values::expected_text(range) + or_zone
}

/// Checks and normalises the value of an existing key.
pub(crate) fn accept(name: &str, range: &Range, value: &Value) -> Option<Value> {
    let is_zone = name == "node" && zone(value).is_some();
    if is_zone { Some(value.clone()) } else { values::read(range, value).map(values::to_toml_value) }
}

/// The name of a zone in the key `node`.
fn zone(value: &Value) -> Option<&str> {
    value.as_str()?.strip_prefix(ZONE)
}

/// Checks that a table has the required key. The single keys must be valid.
pub(crate) fn check(write: &Table) -> Result<(), ScenarioError> {
    if write.contains_key("at") {
        return Ok(());
    }
    Err(ScenarioError::Missing { key: "write.at".to_owned(), wanted: values::expected_text(&PAUSE) })
}

/// Reads a valid list, and puts it in the order of time.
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

    /// The bytes of all values.
    pub(crate) fn all_bytes(&self, scenario: &Scenario) -> usize {
        self.count * self.bytes.unwrap_or(scenario.workload.write_bytes)
    }

    /// The writes in the format of a scenario file.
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
    /// The bytes of all writes together.
    pub bytes: usize,
}

impl Scenario {
    /// Whether nodes make writes after the boot.
    pub fn has_writes(&self) -> bool {
        self.peak_writes_per_second() > 0.0 || !self.writes.is_empty()
    }

    /// Whether any write has the size `workload.write_bytes`.
    pub(crate) fn uses_write_bytes(&self) -> bool {
        self.peak_writes_per_second() > 0.0 || self.writes.iter().any(|write| write.bytes.is_none())
    }

    /// The size of the longest write in bytes, and the key that sets it. `None` without writes.
    pub fn longest_write(&self) -> Option<(&'static str, usize)> {
        let fixed_sizes = self.writes.iter().filter_map(|write| Some(("write.bytes", write.bytes?)));
        let common =
            self.uses_write_bytes().then(|| self.longest_value(WRITE_BYTES, self.workload.write_bytes));
        fixed_sizes.chain(common).max_by_key(|(_, bytes)| *bytes)
    }

    /// The number of all writes of `[[write]]`, and their bytes.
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

    use rumormill_protocol::NodeId;

    use super::FixedWrites;
    use crate::testing;

    #[test]
    fn writes_are_sorted_and_read_back() {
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
        let mut again = testing::builder();
        again.overlay(&scenario.to_toml()).expect("printed by to_toml");
        assert_eq!(again.finish().expect("the same scenario").writes, scenario.writes);
    }

    /// The first three nodes are in different zones. The largest zone comes first, and also gets the next node.
    #[test]
    fn the_first_node_of_a_zone_can_write() {
        let mut builder = testing::builder();
        let text = "zones = [{ name = \"a\", nodes = \"20%\" }, { name = \"b\", nodes = \"20%\" }, \
            { name = \"c\", nodes = \"60%\" }]\n\
                    write = [{ at = \"1s\", node = \"zone:b\" }]";
        builder.overlay(text).expect("a valid file");
        let scenario = builder.finish().expect("a valid scenario");
        assert_eq!(scenario.writes[0].node, Some(NodeId(2)));
        assert_eq!(scenario.zone_of_nodes()[..4], [2, 0, 1, 2]);
        let mut again = testing::builder();
        again.overlay(&scenario.to_toml()).expect("printed by to_toml");
        assert_eq!(again.finish().expect("the same scenario").writes, scenario.writes);
    }

    #[test]
    fn errors_of_writes_name_the_key() {
        for (text, problem) in [
            ("write = 3", "write is 3, but must be a list of tables such as [{at = \"5s\"}]"),
            ("write = [{}]", "write.at is missing, it must be a duration"),
            ("write = [{at = \"1s\", nodes = 3}]", "unknown key `write.nodes`, the nearest is `write.node`"),
            ("write = [{at = \"1s\", count = 0}]", "write.count is 0, but must be a whole number from 1 to"),
            ("write = [{at = \"40s\"}]", "write.at is 40s, but phases.measure is 30s"),
            ("write = [{at = \"1s\", node = 100}]", "write.node is 100, which does not exist: "),
            ("write = [{at = \"1s\", node = \"zone:x\"}]", "write.node names zone x, which does not exist: "),
            (
                "write = [{at = \"1s\", bytes = 70000}]",
                "write.bytes is 70000, but rumormill accepts at most 65536",
            ),
            (
                "write = [{at = \"9s\", node = 3}]\nfault = [{at = \"2s\", kind = \"crash\", nodes = [3]}]",
                "write.node is 3 at 9s, but a crash stops this node at 2s: ",
            ),
        ] {
            let mut builder = testing::builder();
            let error = builder.overlay(text).and_then(|()| builder.finish()).expect_err("not valid");
            assert!(error.to_string().contains(problem), "{error}");
        }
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
        let series = builder.into_matrix().expect("a matrix");
        let counts: Vec<_> = series.points.iter().map(|point| point.scenario.writes[0].count).collect();
        assert_eq!(counts, [2, 5]);
        assert_eq!(series.points[1].name(), "write.count=5");
    }
}
