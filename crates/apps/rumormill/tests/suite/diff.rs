//! Tests the command `diff`: its exit codes, no false alarms between seeds, and detection of deltas that are 20% larger.

use std::{fs, path::Path, sync::Arc};

use rumormill::{
    RUMORMILL,
    protocol::{
        Cause, ClusterShape, DecodeError, LinkEvent, NodeId, Output as Wish, Protocol, ProtocolSpec, Sizes,
        Start, Time, View, Wire,
    },
};
use rumormill_harness::Silent;
use rumormill_metrics::{Measurement, RunResult};
use rumormill_node::{Config, Message, Node, NodeSettings};
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{output, read_json, run_directories, summary, verbatim};

/// Our own node with deltas that are 20% larger.
struct HeavierNode(Node);

#[derive(Clone)]
struct Padded {
    message: Message,
    is_delta: bool,
}

impl Wire for Padded {
    fn encode(&self, out: &mut Vec<u8>) -> Sizes {
        let Sizes { payload, compressed } = self.message.encode(out);
        let padding = if self.is_delta { payload / 5 } else { 0 };
        out.resize(out.len() + padding, 0);
        Sizes { payload: payload + padding, compressed: compressed + padding }
    }

    /// Never called, because the simulator passes messages on without encoding.
    fn decode(_: &[u8]) -> Result<Self, DecodeError> {
        Err(DecodeError::Truncated)
    }
}

impl ProtocolSpec for HeavierNode {
    const NAME: &'static str = RUMORMILL;
    type Settings = NodeSettings;

    fn config(_: &NodeSettings, _: &ClusterShape) -> Arc<Config> {
        Arc::new(Config::default())
    }
}

impl Protocol for HeavierNode {
    type Config = Arc<Config>;
    type Message = Padded;

    fn new(config: &Arc<Config>, start: &Start, now: Time) -> Self {
        Self(Node::new(config, start, now))
    }

    fn handle_message(&mut self, now: Time, from: NodeId, message: Padded) {
        self.0.handle_message(now, from, message.message);
    }

    fn handle_link(&mut self, now: Time, peer: NodeId, link: LinkEvent) {
        self.0.handle_link(now, peer, link);
    }

    fn handle_timeout(&mut self, now: Time) {
        self.0.handle_timeout(now);
    }

    fn handle_command(&mut self, now: Time, command: rumormill::protocol::Command) {
        self.0.handle_command(now, command);
    }

    fn poll_output(&mut self) -> Option<Wish<Padded>> {
        Some(match self.0.poll_output()? {
            Wish::Send { to, channel, cause, message } => {
                let message = Padded { message, is_delta: cause == Cause::Delta };
                Wish::Send { to, channel, cause, message }
            }
            Wish::Connect(peer) => Wish::Connect(peer),
            Wish::Disconnect(peer) => Wish::Disconnect(peer),
            Wish::Release(peer) => Wish::Release(peer),
            Wish::Introduce { id, address } => Wish::Introduce { id, address },
            Wish::Event(event) => Wish::Event(event),
        })
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.0.poll_timeout()
    }

    fn view(&self) -> &dyn View {
        self.0.view()
    }
}

const BANDWIDTH: &str = "bandwidth.wire_bytes_per_node_per_second.mean";

const WRITES: &str =
    "run --preset writes --nodes 40 --seconds 15 --set workload.write_bytes=256 --on sim --quiet --overwrite";

fn run(home: &Path, options: &str, out: &str) {
    let output =
        verbatim(home, &format!("{WRITES} {options} --out {out}")).output().expect("the binary runs");
    assert_eq!(output.status.code(), Some(0), "{options}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Like [`run`], for a version of rumormill with larger deltas. This version simulates each run again, and replaces its result.
fn run_heavier(home: &Path, options: &str, out: &str) {
    run(home, options, out);
    let mut registry = rumormill::standard_registry();
    registry.add::<HeavierNode>();
    for directory in run_directories(&home.join(out)) {
        let file = directory.join("result.json");
        let plain: RunResult = serde_json::from_slice(&fs::read(&file).expect("readable")).expect("a result");
        let mut builder = registry.builder();
        builder.overlay(plain.scenario_toml.as_deref().expect("it has its scenario")).expect("valid");
        let experiment =
            rumormill_sim::simulated(builder.finish().expect("valid"), &registry).expect("it can run");
        let (heavier, record) = experiment.measure(0, &registry, &mut Silent).expect("it runs");
        fs::write(file, serde_json::to_vec(&heavier).expect("plain data")).expect("writable");
        for export in rumormill_report::run_files(&Measurement::Cluster(Box::new(heavier), record)) {
            fs::write(directory.join(export.name), export.content).expect("writable");
        }
    }
}

/// A new directory with the results `seed-1`, `seed-2` and so on.
fn with_seeds(seeds: usize) -> TempDir {
    let home = tempfile::tempdir().expect("a temporary directory");
    for seed in 1..=seeds {
        run(home.path(), &format!("--seed {seed}"), &format!("seed-{seed}"));
    }
    home
}

/// The exit code and the output.
fn diff(home: &Path, line: &str) -> (i32, String) {
    let output = output(home, &format!("diff {line}"));
    let text =
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    (output.status.code().expect("it ends by itself"), text)
}

/// The JSON output of a diff that exits with this code.
fn diff_json(home: &Path, line: &str, expected_code: i32) -> Value {
    let (code, text) = diff(home, &format!("{line} --json"));
    assert_eq!(code, expected_code, "{line}: {text}");
    serde_json::from_str(&text).expect("JSON and nothing else")
}

fn rows(diff: &Value) -> impl Iterator<Item = &Value> {
    diff["diff"]["rows"].as_array().expect("a list").iter()
}

fn metrics_with<'a>(diff: &'a Value, finding: &str) -> Vec<&'a str> {
    rows(diff).filter(|row| row["finding"] == finding).filter_map(|row| row["metric"].as_str()).collect()
}

#[test]
fn seeds_of_one_build_raise_no_alarm() {
    let directory = with_seeds(21);
    let home = directory.path();
    let alarms: Vec<_> = (1..=20)
        .map(|seed| diff(home, &format!("seed-{seed} seed-{}", seed + 1)))
        .filter(|(code, _)| *code != 0)
        .collect();
    assert!(alarms.len() <= 1, "{alarms:#?}");
}

#[test]
fn thresholds_apply_to_measured_values() {
    let directory = with_seeds(4);
    let home = directory.path();
    for seed in [2, 3, 4] {
        let summary = summary(&home.join(format!("seed-{seed}")));
        let wire = &summary["rows"][0]["metrics"]["bandwidth"];
        let thresholds = format!("--threshold bandwidth<={wire}B/s --threshold bandwidth>={wire}B/s");
        let (code, text) = diff(home, &format!("seed-1 seed-{seed} {thresholds}"));
        assert_eq!(code, 0, "{text}");
    }
}

/// Only one of the two variants has the metric.
#[test]
fn a_threshold_applies_to_each_variant() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let home = directory.path();
    run(home, "--sync delta-tree,delta --repetitions 1", "two");
    let file = home.join("two/delta-r1/result.json");
    let mut result = read_json(&file);
    result["variants"][0]["unsupported"] = vec!["convergence"].into();
    fs::write(file, result.to_string()).expect("writable");

    let found = diff_json(home, "two two --threshold convergence<=60s", 1);
    let checks = found["thresholds"][0]["checks"].as_array().expect("a list");
    assert_eq!(checks.len(), 2);
    for check in checks {
        let is_measured = check["row"] == "delta-tree";
        assert!(check["passed"] == is_measured && check["value"].is_number() == is_measured, "{check}");
    }
}

#[test]
fn larger_deltas_are_a_bandwidth_regression() {
    let directory = with_seeds(3);
    let home = directory.path();
    run_heavier(home, "--seed 100", "heavier");
    let found = diff_json(home, "seed-1 heavier --threshold convergence<=60s", 1);
    assert!(metrics_with(&found, "worse").contains(&BANDWIDTH), "{found}");
    assert_eq!(diff(home, "seed-1 heavier --threshold convergence<=60s --only convergence").0, 0);
    for seed in [1, 2, 3] {
        let found = diff_json(home, &format!("seed-{seed} heavier"), 1);
        let worse = metrics_with(&found, "worse");
        assert_eq!(worse, [BANDWIDTH]);
        let (code, text) = diff(home, &format!("heavier seed-{seed}"));
        assert!(code == 0 && text.contains("better"), "{text}");
    }
    let (code, text) = diff(home, "seed-1 heavier --min-effect 0.5");
    assert_eq!(code, 0, "{text}");
}

#[test]
fn the_same_seeds_show_the_exact_change() {
    let directory = with_seeds(1);
    let home = directory.path();
    run(home, "--seed 1 --threads 2", "again");
    for same in ["seed-1/summary.json", "again"] {
        let found = diff_json(home, &format!("seed-1 {same}"), 0);
        assert!(metrics_with(&found, "same").contains(&BANDWIDTH), "{found}");
        assert!(
            ["better", "worse"].iter().all(|finding| metrics_with(&found, finding).is_empty()),
            "{found}"
        );
    }
    run_heavier(home, "--seed 1", "heavier-1");
    let (code, text) = diff(home, "seed-1 heavier-1 --json");
    let found: Value = serde_json::from_str(&text).expect("JSON and nothing else");
    assert_eq!((code, &found["verdict"]), (1, &"regression".into()));
    let rows = found["diff"]["rows"].as_array().expect("a list");
    let worse = metrics_with(&found, "worse");
    assert!(worse.iter().all(|metric| metric.starts_with("bandwidth.")), "{worse:?}");
    let delta =
        rows.iter().find(|row| row["metric"].as_str().is_some_and(|metric| metric.ends_with(".delta")));
    let change = delta.expect("deltas are sent")["change"].as_f64().expect("a share");
    assert!((change - 0.2).abs() < 0.01, "{change}");
}

#[test]
fn each_exit_code_has_its_cause() {
    let directory = with_seeds(2);
    let home = directory.path();
    run(home, "--seed 1 --set cluster.nodes=41", "larger");
    let (code, text) = diff(home, "seed-1 larger");
    assert_eq!(code, 4, "{text}");
    assert!(text.contains("cluster.nodes is 40 in OLD and 41 in NEW"), "{text}");
    run(home, "--seed 1 --set node.gossip_fanout=2", "other");
    let (code, text) = diff(home, "seed-1 other");
    assert!(code == 0 && text.contains("node.gossip_fanout is 3 in OLD and 2 in NEW"), "{text}");
    let (code, text) = diff(home, "seed-1/delta-tree-r1 seed-2");
    assert!(code == 4 && text.contains("bandwidth") && text.contains("--repetitions 3"), "{text}");

    // Only the sizes of the zones differ.
    for (out, [a, b]) in [("even", [20, 20]), ("uneven", [21, 19])] {
        let zones = format!(r#"zones=[{{name="a",nodes={a}}},{{name="b",nodes={b}}}]"#);
        run(home, &format!("--seed 1 --set {zones}"), out);
    }
    let (code, text) = diff(home, "even uneven");
    assert!(code == 4 && text.contains("zones 1.nodes is 20 in OLD and 21 in NEW"), "{text}");

    let result = fs::read_to_string(home.join("seed-1/delta-tree-r1/result.json")).expect("it is there");
    // A program with another default for a setting that the user did not change.
    fs::write(
        home.join("default.json"),
        result.replace("\\ngossip_fanout = 3\\n", "\\ngossip_fanout = 5\\n"),
    )
    .expect("written");
    let (code, text) = diff(home, "seed-1/delta-tree-r1 default.json");
    assert!(code == 0 && text.contains("node.gossip_fanout is 3 in OLD and 5 in NEW"), "{text}");
    let mut result: Value = serde_json::from_str(&result).expect("JSON");
    result["verdict"]["status"] = "saturated".into();
    result["verdict"]["reasons"] =
        serde_json::json!([{"code": "cpu-overload", "text": "the machine was busy"}]);
    result["variants"][0]["verdict"] = result["verdict"].clone();
    fs::write(home.join("saturated.json"), result.to_string()).expect("writable");
    let (code, text) = diff(home, "saturated.json seed-1");
    assert!(code == 3 && text.contains("OLD") && text.contains("cpu-overload"), "{text}");

    for line in ["seed-1 nowhere", "seed-1 seed-1/scenario.toml", "seed-1", "seed-1 seed-2 --min-effect much"]
    {
        assert_eq!(diff(home, line).0, 2, "{line}");
    }
}

/// Compression changes the size of messages, but nothing else.
#[test]
fn two_settings_of_one_result_are_compared() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let home = directory.path();
    let matrix = r#"--set matrix.node.gossip_fanout=[2,3] --set matrix.node.compression=["zstd","none"]"#;
    run(home, &format!("--seed 1 --set node.sync=digest --values json --rate 1 {matrix}"), "cells");
    for (values, sign) in [("node.compression=zstd,none", 1.0), ("compression=none,zstd", -1.0)] {
        let found = diff_json(home, &format!("cells --across {values}"), 0);
        let bandwidths: Vec<_> = rows(&found).filter(|row| row["metric"] == BANDWIDTH).collect();
        assert_eq!(bandwidths.len(), 2, "{found}");
        for (row, point) in bandwidths.iter().zip(["gossip_fanout=2", "gossip_fanout=3"]) {
            assert!(row["point"].as_str().is_some_and(|cell| cell.contains(point)), "{row}");
            assert!(row["change"].as_f64().is_some_and(|change| change * sign > 0.0), "{row}");
        }
    }
    let (code, text) = diff(home, "cells --across node.compression=zstd,none --threshold bandwidth<=+0%");
    assert_eq!(code, 1, "the user judges: {text}");
    // This metric has no row in the comparison. A threshold for it compares each cell with the same cell.
    let (code, text) = diff(home, "cells cells --threshold bandwidth-node-p50<=+0%");
    assert_eq!(code, 0, "{text}");
    let (code, text) = diff(home, "cells --across node.gossip_fanout=2,9");
    assert!(code == 2 && text.contains("no finished run has node.gossip_fanout=9"), "{text}");
    for line in [
        "cells cells --across node.gossip_fanout=2,3",
        "cells --across node.gossip_fanout",
        "cells --across variant=digest,full",
    ] {
        assert_eq!(diff(home, line).0, 2, "{line}");
    }
}
