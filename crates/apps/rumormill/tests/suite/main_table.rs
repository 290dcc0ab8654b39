//! The text of a result, as a new reader sees it.

use std::{fs, path::Path, process::Command};

use rumormill_metrics::Bandwidth;
use rumormill_protocol::units::percent;
use serde_json::Value;

use crate::support::{BINARY, codes};

/// Runs a preset in virtual time. Returns the text and the variant in `result.json`.
fn run(home: &Path, options: &str) -> (String, Value) {
    let out = home.join("out");
    let run = Command::new(BINARY)
        .args(["run", "--on", "sim", "--quiet", "--overwrite", "--out"])
        .arg(&out)
        .args(options.split(' '))
        .output()
        .expect("the binary runs");
    assert!(run.status.success(), "{options}: {}", String::from_utf8_lossy(&run.stderr));
    let json = fs::read_to_string(out.join("result.json")).unwrap_or_default();
    let result: Value = serde_json::from_str(&json).unwrap_or_default();
    (String::from_utf8(run.stdout).expect("text"), result["variants"][0].clone())
}

/// The cell of the row with this label, in a table with one variant.
fn cell<'a>(text: &'a str, label: &str) -> &'a str {
    let row = text.lines().find_map(|line| line.strip_prefix(label));
    row.unwrap_or_else(|| panic!("no row {label:?} in\n{text}")).trim()
}

#[test]
fn other_seeds_are_within_the_difference_that_a_result_shows() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let mut results = Vec::new();
    for seed in 1..=4 {
        let (text, variant) = run(
            home.path(),
            &format!(
                "--preset idle --protocol memberlist --set node.preset=consul --nodes 400 --set seed={seed}"
            ),
        );
        assert!(cell(&text, "Bandwidth (sent per node), mean").contains('±'), "{text}");
        let wire = "bandwidth.wire_bytes_per_node_per_second.mean";
        let bytes = variant["bandwidth"]["wire_bytes_per_node_per_second"]["mean"].as_f64();
        let difference = variant["seed_differences"][wire].as_f64();
        results.push((bytes.expect("a rate"), difference.expect("a share")));
    }
    for &(bytes, share) in &results {
        for (other, _) in &results {
            assert!((bytes - other).abs() <= bytes * share, "{results:?}");
        }
        assert!(share < 0.3, "a range that says nothing: {results:?}");
    }
    // One node sends most bytes, and does so with all seeds.
    let (text, _) = run(home.path(), "--preset idle --protocol central --nodes 60");
    assert!(!text.contains('±'), "{text}");
}

#[test]
fn each_scenario_shows_the_rows_that_it_is_about() {
    let home = tempfile::tempdir().expect("a temporary directory");
    for (options, labels) in [
        (
            "--preset join --nodes 20",
            &["All nodes are up after their start", "Sent per node until all are up"][..],
        ),
        (
            "--preset churn --nodes 20 --seconds 20",
            &[
                "All nodes know a new node, p50",
                "A new node knows all nodes, p50",
                "All nodes know that a node left, p50",
            ],
        ),
        ("--preset join-storm --nodes 20", &["Nodes that joined", "All nodes know a new node, p50"]),
        ("--preset leader --nodes 20", &["All nodes follow a new leader, p50", "Time without a leader"]),
        (
            "--preset crash --nodes 20 --set fault.kind=leave",
            &["Nodes that left", "All nodes know that a node left, p50"],
        ),
    ] {
        let (text, _) = run(home.path(), options);
        for label in labels {
            assert_ne!(cell(&text, label), "–", "{text}");
        }
    }
    let (text, _) = run(home.path(), "--preset idle --nodes 20");
    assert!(
        !text.contains("new node") && !text.contains("leader") && !text.contains("after their start"),
        "{text}"
    );
}

#[test]
fn repetitions_have_a_narrow_table_without_empty_rows() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let (text, _) = run(home.path(), "--preset crash --nodes 20 --repetitions 2 --seconds 20");
    let table = text.split("\n\n").nth(1).expect("a table");
    assert!(table.contains("bandwidth: sent per node"), "{text}");
    assert!(!table.contains('–') && !table.contains("Cost") && !table.contains("missing"), "{text}");
    assert!(table.lines().all(|line| line.chars().count() <= 100), "{text}");
    assert_eq!(table.matches("delta-tree").count(), 1, "{text}");
}

#[test]
fn the_monthly_cost_comes_from_time_without_faults() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let zones = "--preset idle --nodes 12 --set topology=three-zones --set price_per_gb=0.02";
    let (text, variant) = run(home.path(), zones);
    let month = |variant: &Value| variant["bandwidth"]["across_zones_cost_per_month"].as_f64();
    let quiet = month(&variant).expect("a cost");
    let idle = variant["bandwidth"]["wire_bytes_per_node_per_second"]["mean"].as_f64().expect("a rate");
    assert!(text.contains("Monthly cost between zones, in your currency"), "{text}");
    assert!(variant["bandwidth"]["across_zones_cost"].is_null());
    let (text, variant) = run(home.path(), &zones.replace("idle", "crash"));
    assert!(
        !text.contains("Monthly")
            && text.contains("Cost between zones in the measured phase, in your currency"),
        "{text}"
    );
    let bandwidth = &variant["bandwidth"];
    let bytes = bandwidth["across_zones_wire_bytes"].as_f64().expect("a number");
    let cost = bandwidth["across_zones_cost"].as_f64().expect("a cost");
    assert!((cost / (bytes * 0.02e-9) - 1.0).abs() < 1e-9, "{cost} for {bytes} B");
    let (_, variant) = run(home.path(), &(zones.replace("idle", "crash") + " --set fault.at=25s"));
    let before = month(&variant).expect("a cost");
    assert!((before / quiet - 1.0).abs() < 0.3, "{before} and not {quiet}");
    let before = variant["bandwidth"]["undisturbed_wire_bytes_per_node_per_second"].as_f64().expect("a rate");
    assert!((before / idle - 1.0).abs() < 0.3, "{before} and not {idle}");
}

#[test]
fn the_headline_and_the_warning_agree_about_handshakes() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let (text, variant) = run(home.path(), "--preset crash --nodes 50 --sync rumor --set fault.nodes=20");
    assert_eq!(codes(&variant), ["dials-to-dead-nodes"]);
    let bandwidth: Bandwidth =
        serde_json::from_value(variant["bandwidth"].clone()).expect("a block of metrics");
    let share = percent(bandwidth.handshake_share());
    let on_one_line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(on_one_line.contains(&format!("{share} of these bytes set up connections")), "{text}");
}

/// Phi accrual learns the interval between heartbeats, so a new cluster judges differently than an old one.
#[test]
fn a_fault_while_the_failure_detector_learns_gives_a_warning() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let pause = r#"--set fault=[{at="20s",kind="pause",nodes=1,for="5s"}]"#;
    for (protocol, boot, options, warns) in [
        ("cassandra", "join", "", true),
        ("cassandra", "join", pause, true),
        ("cassandra", "join", "--set phases.warm_up=3m", false),
        ("cassandra", "warm", "", false),
    ] {
        let options =
            format!("--preset crash --nodes 20 --protocol {protocol} --set cluster.boot={boot} {options}");
        let (text, variant) = run(home.path(), options.trim_end());
        let warnings = variant["verdict"]["warnings"].as_array().expect("a list");
        assert_eq!(warnings.iter().any(|warning| warning["code"] == "young-detector"), warns, "{text}");
    }
}

/// Texts without line breaks.
struct Printed {
    /// The standard output of `run`.
    text: String,
    /// The standard error of `run`, which names broken limits.
    broken: String,
    /// The output of `explain`.
    explained: String,
}

fn one_line(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Runs a scenario file in virtual time. Returns its text on one line, the complaints, and what `explain` says about it.
fn run_and_explain(home: &Path, scenario: &str, options: &str) -> Printed {
    let file = home.join("scenario.toml");
    let out = home.join("told");
    fs::write(&file, scenario).expect("writable");
    let program = || Command::new(BINARY);
    let mut run = program();
    run.arg("run").arg(&file).args(["--on", "sim", "--quiet", "--overwrite", "--out"]).arg(&out);
    let run = run.args(options.split_whitespace()).output().expect("the binary runs");
    let explained = program().arg("explain").arg(&out).output().expect("the binary runs");
    let explained = [explained.stdout, explained.stderr].concat();
    Printed { text: one_line(&run.stdout), broken: one_line(&run.stderr), explained: one_line(&explained) }
}

#[test]
fn a_lower_bound_is_never_told_as_an_event_that_happened() {
    let home = tempfile::tempdir().expect("a temporary directory");
    // memberlist nodes forget each other during the cut, and join again only with this setting.
    let cut = r#"
        protocol = "memberlist"
        cluster.nodes = 3
        phases = { measure = "1m56s", cool_down = "5m" }
        fault = [{ at = "5s", kind = "partition", nodes = 1, for = "11s" }]
    "#;
    let Printed { text, .. } = run_and_explain(home.path(), cut, "");
    assert!(
        text.starts_with("Live nodes were still considered dead at the end, 400 s after the fault."),
        "{text}"
    );
    assert!(text.contains("False positives of live nodes 3 "), "{text}");
    let Printed { text, .. } = run_and_explain(home.path(), cut, "--set node.rejoin_interval=30s");
    assert!(text.contains("The cluster had healed ") && !text.contains("considered dead"), "{text}");
    // Two of five nodes cannot decide anything.
    let crash = r#"
        cluster.nodes = 5
        phases = { measure = "30s", cool_down = "1m" }
        workload.proposals_per_second = 1
        fault = [{ at = "5s", kind = "crash", nodes = 3 }]
    "#;
    let Printed { text, .. } = run_and_explain(home.path(), crash, "");
    let sentence = "No value was agreed on after the crash: 2 of 5 nodes are no majority.";
    assert!(text.contains(sentence) && !text.contains("act on a proposed value after"), "{text}");
}

#[test]
fn what_a_protocol_does_on_purpose_is_no_mistake() {
    let home = tempfile::tempdir().expect("a temporary directory");
    // memberlist forgets dead members after `gossip_to_the_dead_time`.
    let forgotten = r#"
        protocol = "memberlist"
        cluster.nodes = 20
        phases = { warm_up = "2m", measure = "2m", cool_down = "10s" }
        fault = [{ at = "5s", kind = "crash", nodes = 2 }]
    "#;
    let Printed { text, broken, .. } = run_and_explain(home.path(), forgotten, "--threshold unnoticed<=0");
    assert!(
        text.contains("Zero: Dead nodes that some node missed;") && text.contains("All nodes know"),
        "{text}"
    );
    assert_eq!((broken.as_str(), text.contains("warning")), ("", false), "{text}");
}

/// The cut ends after the measured phase.
#[test]
fn the_sentence_the_table_the_limit_and_explain_have_the_same_false_positives() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let late = r#"
        protocol = "memberlist"
        node.preset = "consul"
        cluster.nodes = 50
        phases = { measure = "30s", cool_down = "3m" }
        fault = [{ at = "27s", kind = "partition", nodes = 3, for = "8s" }]
    "#;
    let Printed { text, broken, explained } =
        run_and_explain(home.path(), late, "--set seed=3 --threshold false-positives<=0");
    assert!(text.starts_with("2 healthy nodes outside the cut were declared dead, "), "{text}");
    assert!(
        text.contains(" 2 nodes of the cut were also declared dead.")
            && text.contains("False positives of live nodes 4 "),
        "{text}"
    );
    assert!(
        broken.contains("false-positives<=0 is not kept: False positives of live nodes is 4."),
        "{broken}"
    );
    assert!(explained.contains(" declared it dead. This happened:"), "{explained}");
}

#[test]
fn the_first_sentence_names_a_node_that_sends_much_more_than_the_others() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let (text, variant) = run(home.path(), "--preset idle --protocol central --nodes 60");
    let busiest = cell(&text, "Bandwidth (sent per node), max of nodes");
    assert!(text.contains(&format!(", but the busiest one sends {busiest}.")), "{text}");
    let spread = &variant["bandwidth"]["wire_bytes_per_node_per_second"];
    assert!(spread["max"].as_f64() > spread["mean"].as_f64().map(|mean| 5.0 * mean), "{spread}");
}
