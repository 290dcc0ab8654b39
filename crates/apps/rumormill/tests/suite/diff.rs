//! `diff`: exit codes, no false positives between seeds, and detection of 20% larger deltas.

use std::{fs, path::Path, sync::Arc};

use rumormill::{
    RUMORMILL,
    protocol::{
        ClusterShape, ConnectionEvent, DecodeError, MessageCategory, MessageSizes, NodeId, Output, Protocol,
        ProtocolSpec, StartParams, Time, View, Wire,
    },
};
use rumormill_coordinator::NoProgress;
use rumormill_node::{Config, Message, Node, NodeSettings};
use rumormill_results::{Diagnostic, Metric, Run, SummaryBuilder, VerdictStatus, metric};
use serde_json::Value;
use tempfile::TempDir;

use crate::{
    common::Json,
    measured::Measured,
    support::{
        assert_setting_differs, error_message, output, raw_command, read_json, run_directories, summary,
    },
};

/// Our own node with deltas that are 20% larger.
struct HeavierNode(Node);

#[derive(Clone)]
struct Padded {
    message: Message,
    is_delta: bool,
}

impl Wire for Padded {
    fn encode(&self, out: &mut Vec<u8>) -> MessageSizes {
        let MessageSizes { payload, compressed } = self.message.encode(out);
        let padding = if self.is_delta { payload / 5 } else { 0 };
        out.resize(out.len() + padding, 0);
        MessageSizes { payload: payload + padding, compressed: compressed + padding }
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

    fn new(config: &Arc<Config>, start: &StartParams, now: Time) -> Self {
        Self(Node::new(config, start, now))
    }

    fn handle_message(&mut self, now: Time, from: NodeId, message: Padded) {
        self.0.handle_message(now, from, message.message);
    }

    fn handle_connection_event(&mut self, now: Time, peer: NodeId, link: ConnectionEvent) {
        self.0.handle_connection_event(now, peer, link);
    }

    fn handle_timeout(&mut self, now: Time) {
        self.0.handle_timeout(now);
    }

    fn handle_command(&mut self, now: Time, command: rumormill::protocol::Command) {
        self.0.handle_command(now, command);
    }

    fn poll_output(&mut self) -> Option<Output<Padded>> {
        Some(match self.0.poll_output()? {
            Output::Send { to, channel, category, message } => {
                let message = Padded { message, is_delta: category == MessageCategory::Delta };
                Output::Send { to, channel, category, message }
            }
            Output::Pin(peer) => Output::Pin(peer),
            Output::Unpin(peer) => Output::Unpin(peer),
            Output::Close(peer) => Output::Close(peer),
            Output::SetAddress { id, address } => Output::SetAddress { id, address },
            Output::Event(event) => Output::Event(event),
        })
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.0.poll_timeout()
    }

    fn view(&self) -> &dyn View {
        self.0.view()
    }
}

const WRITES: &str = "run --preset writes --values random --nodes 40 --seconds 15 --set workload.write_bytes=256 --on sim --quiet --overwrite";

fn run(dir: &Path, options: &str, out: &str) {
    let output =
        raw_command(dir, &format!("{WRITES} {options} --out {out}")).output().expect("the binary runs");
    assert_eq!(output.status.code(), Some(0), "{options}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Like [`run`], but replaces the result with a summary of [`HeavierNode`], as if from a regressed build.
fn run_heavier(dir: &Path, options: &str, out: &str) {
    run(dir, options, out);
    let mut registry = rumormill::standard_registry();
    registry.add::<HeavierNode>();

    let plain = summary(&dir.join(out));
    let plan = plain.runs.iter().map(|run| (run.point.clone(), run.variant.clone(), run.seed));
    let mut result = SummaryBuilder::new(&plain.scenario, plain.invocation.clone(), plan);
    for (index, entry) in plain.runs.iter().enumerate() {
        let run: Run = read_json(&dir.join(out).join(&entry.directory).join("result.json"));
        let mut builder = registry.builder();
        builder.set("on=sim").expect("a backend");
        builder.overlay(&run.origin.scenario_toml).expect("valid");
        let experiment =
            rumormill_sim::build_variant(builder.finish().expect("valid"), &registry).expect("it can run");
        result.add(index, &experiment.measure_with_origin(&registry, &mut NoProgress).expect("it runs"));
    }

    fs::remove_dir_all(dir.join(out)).expect("it is saved");
    fs::write(dir.join(out), serde_json::to_vec(&result.summary()).expect("plain data")).expect("writable");
}

/// A new directory with the results `seed-1`, `seed-2` and so on.
fn with_seeds(seeds: usize) -> TempDir {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for seed in 1..=seeds {
        run(dir.path(), &format!("--seed {seed}"), &format!("seed-{seed}"));
    }
    dir
}

/// The exit code and the output.
fn diff(dir: &Path, line: &str) -> (i32, String) {
    let output = output(dir, &format!("diff {line}"));
    let text =
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    (output.status.code().expect("the process was not killed"), text)
}

/// The JSON output of a diff that exits with this code.
fn diff_json(dir: &Path, line: &str, expected_code: i32) -> Json {
    let (code, text) = diff(dir, &format!("{line} --json"));
    assert_eq!(code, expected_code, "{line}: {text}");
    Json::parse(&text)
}

fn rows(diff: &Json) -> impl Iterator<Item = &Json> {
    diff["diff"]["rows"].items().iter()
}

fn row_metric(row: &Json) -> Metric {
    Metric::find(row["metric"].text()).expect("a known metric")
}

fn metrics_with(diff: &Json, finding: &str) -> Vec<Metric> {
    rows(diff).filter(|row| row["finding"] == finding).map(row_metric).collect()
}

#[test]
#[ignore = "slow: compares 20 pairs of results"]
fn different_seeds_are_not_a_regression() {
    let directory = with_seeds(21);
    let dir = directory.path();
    let alarms: Vec<_> = (1..=20)
        .map(|seed| diff(dir, &format!("seed-{seed} seed-{}", seed + 1)))
        .filter(|(code, _)| *code != 0)
        .collect();
    assert!(alarms.len() <= 1, "{alarms:#?}");
}

#[test]
fn thresholds_apply_to_measured_values() {
    let directory = with_seeds(4);
    let dir = directory.path();
    for seed in [2, 3, 4] {
        let summary = summary(&dir.join(format!("seed-{seed}")));
        let bandwidth = summary.rows[0].number(metric::BANDWIDTH);
        let thresholds =
            format!("--threshold bandwidth<={bandwidth}B/s --threshold bandwidth>={bandwidth}B/s");
        let (code, text) = diff(dir, &format!("seed-1 seed-{seed} {thresholds}"));
        assert_eq!(code, 0, "{text}");
    }
}

#[test]
fn the_files_of_the_runs_are_only_needed_for_what_the_summary_lacks() {
    let directory = with_seeds(2);
    let dir = directory.path();
    let before = diff_json(dir, "seed-1 seed-2", 0);
    diff_json(dir, "seed-1 seed-1 --only convergence-p90", 0);

    fs::remove_dir_all(&run_directories(&dir.join("seed-1"))[2]).expect("it is saved");
    assert_eq!(diff_json(dir, "seed-1 seed-2", 0), before);
    for threshold in ["convergence-p90<=+50%", "bandwidth-for-delta<=+50%", "payload<1MB/s"] {
        diff_json(dir, &format!("seed-1 seed-2 --threshold {threshold}"), 0);
    }
    let message = error_message(&output(dir, "diff seed-1 seed-2 --only convergence-p90"));
    assert!(message.contains("`convergence-p90` for each run"), "{message}");
}

/// Only one of the two variants has the metric.
#[test]
fn a_threshold_applies_to_each_variant() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let dir = directory.path();
    run(dir, "--sync delta-tree,delta --repetitions 1", "two");
    let file = dir.join("two/delta-r1/result.json");
    let mut result: Run = read_json(&file);
    result.discard(|metric| metric.base_name == metric::CONVERGENCE.base_name);
    fs::remove_file(file.with_file_name("histograms.hlog")).expect("it is saved");
    fs::write(file, serde_json::to_vec(&result).expect("plain data")).expect("writable");
    let mut saved = summary(&dir.join("two"));
    saved.rows[1].metrics = result.metrics;
    fs::write(dir.join("two/summary.json"), serde_json::to_vec(&saved).expect("plain data"))
        .expect("writable");

    let found = diff_json(dir, "two two --threshold convergence<=60s", 1);
    let checks = found["thresholds"][0]["checks"].items();
    assert_eq!(checks.len(), 2);
    for check in checks {
        let is_measured = check["row"] == "delta-tree";
        assert_eq!(check["passed"], is_measured, "{check}");
        assert_eq!(check["value"] != Value::Null, is_measured, "{check}");
    }
}

#[test]
fn larger_deltas_are_a_bandwidth_regression() {
    let directory = with_seeds(3);
    let dir = directory.path();
    run_heavier(dir, "--seed 100", "heavier");
    let found = diff_json(dir, "seed-1 heavier --threshold convergence<=60s", 1);
    assert!(metrics_with(&found, "worse").contains(&metric::BANDWIDTH), "{found}");
    assert_eq!(diff(dir, "seed-1 heavier --threshold convergence<=60s --only convergence").0, 0);

    for seed in [1, 2, 3] {
        let found = diff_json(dir, &format!("seed-{seed} heavier"), 1);
        let worse = metrics_with(&found, "worse");
        assert_eq!(worse, [metric::BANDWIDTH]);
        let reversed = diff_json(dir, &format!("heavier seed-{seed}"), 0);
        assert!(metrics_with(&reversed, "better").contains(&metric::BANDWIDTH), "{reversed}");
    }

    let (code, text) = diff(dir, "seed-1 heavier --min-effect 50%");
    assert_eq!(code, 0, "{text}");
}

#[test]
fn the_same_seeds_show_the_exact_change() {
    let directory = with_seeds(1);
    let dir = directory.path();
    run(dir, "--seed 1 --threads 2", "again");
    for same in ["seed-1/summary.json", "again"] {
        let found = diff_json(dir, &format!("seed-1 {same}"), 0);
        assert!(metrics_with(&found, "same").contains(&metric::BANDWIDTH), "{found}");
        assert!(
            ["better", "worse"].iter().all(|finding| metrics_with(&found, finding).is_empty()),
            "{found}"
        );
    }

    run_heavier(dir, "--seed 1", "heavier-1");
    let (code, text) = diff(dir, "seed-1 heavier-1 --json");
    let found = Json::parse(&text);
    assert_eq!(code, 1);
    assert_eq!(found["verdict"], "regression");
    let worse = metrics_with(&found, "worse");
    assert!(worse.iter().all(|metric| metric.base_name.starts_with("bandwidth")), "{worse:?}");

    let delta = rows(&found).find(|row| row_metric(row) == metric::BANDWIDTH_FOR.of_type("delta"));
    let change = delta.expect("deltas are sent")["change"].number();
    assert!((change - 0.2).abs() < 0.01, "{change}");
    assert_eq!(found["diff"]["grew_most"][0]["metric"], "bandwidth-for-delta");
}

#[test]
fn exit_code_reflects_the_diff_outcome() {
    let directory = with_seeds(2);
    let dir = directory.path();
    run(dir, "--seed 1 --set cluster.nodes=41", "larger");
    assert_setting_differs(&diff_json(dir, "seed-1 larger", 4), "cluster.nodes", "40", "41");

    run(dir, "--seed 1 --set node.gossip_fanout=2", "other");
    assert_setting_differs(&diff_json(dir, "seed-1 other", 0), "node.gossip_fanout", "3", "2");

    let (code, text) = diff(dir, "seed-1/delta-r1 seed-2");
    assert_eq!(code, 4, "{text}");
    assert!(text.contains("bandwidth"), "{text}");
    assert!(text.contains("--repetitions 3"), "{text}");

    // Only the sizes of the zones differ.
    for (out, [a, b]) in [("even", [20, 20]), ("uneven", [21, 19])] {
        let zones = format!(r#"zones=[{{name="a",nodes={a}}},{{name="b",nodes={b}}}]"#);
        run(dir, &format!("--seed 1 --set {zones}"), out);
    }
    assert_setting_differs(&diff_json(dir, "even uneven", 4), "zones", "20", "21");

    let result = fs::read_to_string(dir.join("seed-1/delta-r1/result.json")).expect("the path exists");
    // Simulate a build with a different default for a setting that the user didn't change.
    fs::write(dir.join("default.json"), result.replace("\\ngossip_fanout = 3\\n", "\\ngossip_fanout = 5\\n"))
        .expect("written");
    let found = diff_json(dir, "seed-1/delta-r1 default.json", 0);
    assert_setting_differs(&found, "node.gossip_fanout", "3", "5");

    let mut result: Run = serde_json::from_str(&result).expect("a result");
    result.verdict.status = VerdictStatus::Saturated;
    result.verdict.warnings = vec![Diagnostic {
        code: "cpu-overload".to_owned(),
        text: "the machine was busy".to_owned(),
        invalidates: true,
    }];
    fs::write(dir.join("saturated.json"), serde_json::to_vec(&result).expect("plain data"))
        .expect("writable");
    let (code, text) = diff(dir, "saturated.json seed-1");
    assert_eq!(code, 3, "{text}");
    assert!(text.contains("OLD"), "{text}");
    assert!(text.contains("cpu-overload"), "{text}");

    for line in ["seed-1 nowhere", "seed-1 seed-1/scenario.toml", "seed-1", "seed-1 seed-2 --min-effect much"]
    {
        assert_eq!(diff(dir, line).0, 2, "{line}");
    }
}

/// Compression changes the size of messages, but nothing else.
#[test]
fn two_settings_of_one_result_are_compared() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let dir = directory.path();
    let matrix = r#"--set matrix.node.fanout=[2,3] --set matrix.node.compression=["zstd","none"]"#;
    run(
        dir,
        &format!("--seed 1 --set node.sync=digest --set workload.values=json --rate 1 {matrix}"),
        "sweep",
    );

    for (values, sign) in [("node.compression=zstd,none", 1.0), ("compression=none,zstd", -1.0)] {
        let found = diff_json(dir, &format!("sweep --across {values}"), 0);
        let bandwidths: Vec<_> = rows(&found).filter(|row| row_metric(row) == metric::BANDWIDTH).collect();
        assert_eq!(bandwidths.len(), 2, "{found}");
        for (row, point) in bandwidths.iter().zip(["fanout=2", "fanout=3"]) {
            assert!(row["point"].text().contains(point), "{row}");
            assert!(row["change"].number() * sign > 0.0, "{row}");
        }
    }

    let (code, text) = diff(dir, "sweep --across node.compression=zstd,none --threshold bandwidth<=+0%");
    assert_eq!(code, 1, "an explicit threshold applies: {text}");
    // The comparison has no row for this metric, but its threshold must still pair up the sweep points.
    let (code, text) = diff(dir, "sweep sweep --threshold bandwidth-node-max<=+0%");
    assert_eq!(code, 0, "{text}");

    let message = error_message(&output(dir, "diff sweep --across node.fanout=2,9"));
    assert!(message.contains("node.fanout=9"), "{message}");
    for line in [
        "sweep sweep --across node.fanout=2,3",
        "sweep --across node.fanout",
        "sweep --across variant=digest,full",
    ] {
        assert_eq!(diff(dir, line).0, 2, "{line}");
    }
}

#[test]
fn different_durations_get_a_hint_about_the_option() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for duration in ["3s", "4s"] {
        let line = format!("run --preset writes --on sim --nodes 4 --duration {duration} --out {duration}");
        assert!(output(dir.path(), &line).status.success());
    }

    let diff = output(dir.path(), "diff 3s 4s");
    assert!(String::from_utf8_lossy(&diff.stdout).contains("--duration"), "{diff:?}");
}
