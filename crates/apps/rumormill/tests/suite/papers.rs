//! The scenarios in `examples/papers`, which repeat published experiments.

use std::{fs, path::Path, process::Command};

use rumormill_results::{Row, Status, Summary, metric};

use crate::{
    common::Warnings,
    measured::Measured,
    support::{REPOSITORY, normalized_stdout, raw_command, summary},
};

pub(crate) fn run(arguments: &str) -> Summary {
    let papers = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../examples/papers");
    let out = tempfile::tempdir().expect("a temporary directory");
    normalized_stdout(raw_command(&papers, &format!("run {arguments} --quiet --out")).arg(out.path()), 0);
    summary(out.path())
}

#[test]
#[ignore = "slow: simulates five experiments with several seeds each"]
fn the_published_figures_hold() {
    for name in ["rapid-crash", "scuttlebutt-rounds", "swim-load"] {
        assert_eq!(run(&format!("{name}.toml")).status, Status::Pass, "{name}");
    }
}

/// The paper reports 1.5% over 360 configurations. We run few of them, so we accept twice as much.
#[test]
#[ignore = "slow: simulates 128 nodes in 16 configurations"]
fn lifeguard_cuts_false_positives_to_a_few_percent_of_swims() {
    let summary = run("lifeguard-table.toml --repetitions 1 --set fault.every=16388ms,16448ms");
    let [swim, lifeguard] = ["off", "all"].map(|setting| {
        let rows = summary.rows.iter();
        rows.filter(|row| row.point.value("node.lifeguard") == setting)
            .map(|row| row.number(metric::FALSE_POSITIVES_HEALTHY))
            .sum::<f64>()
    });

    assert!(lifeguard / swim <= 0.03, "{lifeguard} with Lifeguard, {swim} without");
}

fn with_adapter(dir: &Path, adapter: &str, arguments: &str) -> Command {
    let mut command = raw_command(dir, &format!("run {arguments} --runs 1 --quiet --out out"));
    command.args(["--library", &format!("python3 -B '{REPOSITORY}/examples/papers/{adapter}'")]);
    command
}

fn rows_of(dir: &Path, adapter: &str, arguments: &str) -> Vec<Row> {
    normalized_stdout(&mut with_adapter(dir, adapter, arguments), 0);
    summary(&dir.join("out")).rows
}

/// What the adapter says when it refuses to run.
fn refusal(dir: &Path, adapter: &str, arguments: &str) -> String {
    let output =
        with_adapter(dir, adapter, &format!("{arguments} --overwrite")).output().expect("the binary runs");
    let stderr = String::from_utf8(output.stderr).expect("UTF-8");
    assert!(!output.status.success() && !stderr.contains("Traceback"), "{arguments}: {stderr}");
    stderr.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The size of a set element in `graph_push.py`.
const ELEMENT_BYTES: f64 = 12.0;

/// The payload of all `delta` messages in the measured phase.
fn delta_bytes(row: &Row) -> f64 {
    let conditions = row.conditions.as_ref().expect("the row has run");
    let (_, per_second) =
        row.metrics.iter().find(|(metric, _)| metric.name() == "bandwidth-for-delta").expect("a metric");
    per_second.number * conditions.nodes as f64 * conditions.measured_seconds
}

/// The totals are those of the `gset` runs in `evaluation/icde19.tar.gz` of github.com/vitorenesduarte/exp.
#[test]
#[ignore = "slow, and requires Python"]
fn a_fixed_graph_sends_as_many_elements_as_in_enes_et_al() {
    let mesh = [4_735_324.0, 4_601_128.0, 4_585_703.0, 89_944.0, 68_919.0];
    let tree = [2_187_255.0, 2_149_624.0, 21_000.0, 42_000.0, 21_000.0];

    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::copy(format!("{REPOSITORY}/examples/papers/enes-library.toml"), dir.path().join("enes.toml"))
        .expect("writable");
    let rows = rows_of(dir.path(), "graph_push.py", "enes.toml");

    assert_eq!(rows.len(), 10);
    for (row, published) in rows.iter().zip(mesh.into_iter().chain(tree)) {
        let elements = delta_bytes(row) / ELEMENT_BYTES;
        assert!((elements / published - 1.0).abs() < 0.02, "{}: {elements}", row.point);
    }
}

/// With BP and RR, an element crosses each link in both directions, except for the n - 1 on which it first arrives.
#[test]
#[ignore = "requires Python"]
fn an_edge_list_decides_how_often_an_element_is_sent() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let scenario = "cluster.nodes = 5\nphases.warm_up = '0s'\n\
        stage = [{ duration = '10s', writes_per_second = 2 }, { duration = '10s', writes_per_second = 0 }]";
    fs::write(dir.path().join("five.toml"), scenario).expect("writable");
    let path = "0 1\n1 2\n2 3\n3 4\n";
    let as_saved =
        "\u{feff}# A ring with a chord\r\n0,1\r\n1\t2 {}\r\n\r\n\"2\";\"3\"\r\n3 4 0.5\r\n4 0\r\n0 2\r\n2 0";
    for (name, edges) in [("path", path), ("chord", as_saved)] {
        fs::write(dir.path().join(name), edges).expect("writable");
    }

    let rows = rows_of(dir.path(), "graph_push.py", "five.toml --set node.graph=path,chord");
    for (row, links) in rows.iter().zip([4.0, 6.0]) {
        assert_eq!((delta_bytes(row) / ELEMENT_BYTES).round(), 20.0 * (2.0 * links - 4.0), "{}", row.point);
        assert_eq!(row.metrics.count(metric::UNDELIVERED), 0);
    }
}

#[test]
#[ignore = "requires Python"]
fn the_adapters_name_what_they_cannot_run() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (edges, cause) in [
        ("0 1\n1 4\n", "line 2: '1 4' is not two IDs"),
        ("source,target\n0,1\n", "line 1: 'source,target'"),
        ("0 1 3\n1 2\n2 3\n", "could be an adjacency list"),
        ("0 1\n2 3\n", "no path from node 0 to node 2"),
        ("1 2\n2 3\n", "no path from node 0 to node 1"),
        ("", "no path from node 0 to node 1"),
    ] {
        fs::write(dir.path().join("edges"), edges).expect("writable");
        let said = refusal(dir.path(), "graph_push.py", "--nodes 4 --set node.graph=edges");
        assert!(said.contains(cause), "{said}");
    }

    for (adapter, options, cause) in [
        ("graph_push.py", "--preset churn", "can't join"),
        ("graph_push.py", "--interval 100ms", "its own keys: node.graph, node.mode"),
        ("scuttlebutt.py", "--preset churn", "can't join"),
        ("scuttlebutt.py", "--preset restart", "can't restart"),
        ("scuttlebutt.py", "--set node.mtu=0", "node.mtu must be"),
        ("scuttlebutt.py", "--set node.mtu=1400B", "node.mtu must be"),
    ] {
        let said = refusal(dir.path(), adapter, &format!("--nodes 12 {options}"));
        assert!(said.contains(cause), "{said}");
    }
}

#[test]
#[ignore = "requires Python"]
fn whole_sets_reach_every_node_after_a_restart() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let rows = rows_of(dir.path(), "graph_push.py", "--nodes 12 --preset restart --set node.mode=state");
    assert!(rows[0].metrics.count(metric::WRITES) > 0);
    assert_eq!(rows[0].metrics.count(metric::UNDELIVERED), 0);
}

/// Each node starts one exchange per second, in which two messages carry deltas.
#[test]
#[ignore = "requires Python"]
fn a_message_limit_caps_the_deltas_of_an_overloaded_cluster() {
    const NODES: f64 = 10.0;

    let dir = tempfile::tempdir().expect("a temporary directory");
    let options =
        "--nodes 10 --rate 30 --duration 20s --set cluster.keys_per_node=1000 --set node.mtu=5,1000";
    let [limited, free] = &rows_of(dir.path(), "scuttlebutt.py", options)[..] else { panic!("two rows") };

    // A delta has three words. Each exchange also has two steps and one vector of versions.
    let exchange_bytes = 4.0 * (2.0 * 5.0 * 3.0 + 2.0 + NODES);
    let used = delta_bytes(limited) / (20.0 * NODES * exchange_bytes);
    assert!((0.9..=1.01).contains(&used), "{used}");
    assert!(limited.number(metric::CONVERGENCE) > 3.0 * free.number(metric::CONVERGENCE));
    assert_eq!(free.metrics.count(metric::UNDELIVERED), 0);
    assert!(!summary(&dir.path().join("out")).warns("settings-without-effect"));
}
