//! `[[write]]` entries, which are issued at fixed times in addition to the random workload.

use std::time::Duration;

use rumormill_protocol::{
    NodeId,
    settings::{As, ByteSize, DAY, Integer, IntegerIn, Span, Syntax, value_schema},
};
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;
use toml::Value;

use crate::{
    Scenario,
    settings::{
        limits::{MAX_NODES, MAX_WRITE_BYTES},
        syntax::node_selector::ZONE,
    },
};

/// A batch of writes that one node issues at a fixed time.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["at"]))]
pub struct FixedWrites {
    /// When to issue the writes, relative to the start of the measured phase.
    #[serde(with = "Span::<0, DAY>")]
    pub at: Duration,
    /// ID of the node that issues the writes, such as a block proposer. A zone such as "zone:a" selects its
    /// first node. Defaults to a random node.
    #[serde(rename = "node", with = "As::<Writer>")]
    pub writer: Option<Writer>,
    /// The node that `writer` selects.
    #[serde(skip)]
    pub node: Option<NodeId>,
    /// Number of writes, all issued at once by the same node.
    #[default(1)]
    #[serde(with = "Integer::<1, 10_000>")]
    pub count: usize,
    /// Value size in bytes, at most 64 KiB for the built-in node. Defaults to `workload.write_bytes`.
    #[serde(with = "ByteSize::<1, MAX_WRITE_BYTES>")]
    pub bytes: Option<usize>,
}

impl FixedWrites {
    pub(crate) fn all_bytes(&self, scenario: &Scenario) -> usize {
        self.count * self.bytes.unwrap_or(scenario.workload.write_bytes)
    }
}

/// The value of `write.node`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Writer {
    /// A node ID.
    Node(NodeId),
    /// The first node of this zone.
    Zone(String),
}

impl Syntax for Writer {
    type Parsed = Self;

    fn read(value: &Value) -> Option<Self> {
        match value.as_str().and_then(|text| text.strip_prefix(ZONE)) {
            Some(zone) => Some(Self::Zone(zone.to_owned())),
            None => IntegerIn::<0, MAX_NODES, u32>::read(value).map(NodeId).map(Self::Node),
        }
    }

    fn write(writer: Self) -> Value {
        match writer {
            Self::Node(node) => node.0.into(),
            Self::Zone(zone) => format!("{ZONE}{zone}").into(),
        }
    }

    fn schema() -> Schema {
        value_schema(&["integer", "string"], r#"a node ID, or a zone such as "zone:a""#)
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
            writer: Some(super::Writer::Node(NodeId(7))),
            count: 12,
            bytes: Some(300),
        };
        let single =
            FixedWrites { at: Duration::from_secs(9), node: None, writer: None, count: 1, bytes: None };
        assert_eq!(scenario.writes, [blobs, single]);
        assert_eq!(scenario.fixed_writes(), crate::WriteTotals { count: 13, bytes: 12 * 300 + 128 });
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

            let plan = builder.finish().expect("a valid scenario").plan().clone();
            assert!(!plan.faults[0].nodes.contains(&NodeId(7)));
            assert!(plan.leaves.iter().all(|(_, node)| *node != NodeId(7)));
        }
    }

    #[test]
    fn a_matrix_varies_the_number_of_writes() {
        let mut builder = testing::builder();
        builder.overlay("write = [{at = \"1s\"}]\n[matrix]\n\"write.count\" = [2, 5]").expect("a matrix");
        let matrix = builder.into_matrix(|_| Ok(())).expect("a matrix");
        let counts: Vec<_> = matrix.cases.iter().map(|point| point.writes[0].count).collect();
        assert_eq!(counts, [2, 5]);
        assert_eq!(testing::name(&matrix.points[1]), "write.count=5");
    }
}
