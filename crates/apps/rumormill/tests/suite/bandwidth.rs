//! The histogram of bandwidth and `nodes.csv`, for each transport of the simulator.

use std::{fs, path::Path, process::Command};

use serde_json::Value;

use crate::support::{BINARY, codes, command, measure, run_directory, variant};

/// A row of `nodes.csv`.
struct Node {
    zone: String,
    sent_bytes: f64,
    received_bytes: f64,
}

/// Runs 12 simulated nodes. Returns the terminal's text, the variant and its nodes.
fn run(home: &Path, options: &str) -> (String, Value, Vec<Node>) {
    let output = command(home, &format!("run --on sim --nodes 12 --quiet --overwrite --out out {options}"))
        .output()
        .expect("the binary runs");
    assert!(output.status.success(), "{options}: {}", String::from_utf8_lossy(&output.stderr));
    let out = home.join("out");
    let table = fs::read_to_string(run_directory(&out).join("nodes.csv")).expect("the run wrote this file");
    assert!(table.starts_with("variant,node,zone,up_s,sent_bytes,received_bytes\n"));
    let mut nodes = Vec::new();
    for line in table.lines().skip(1) {
        let fields: Vec<_> = line.split(',').collect();
        let bytes = |column: usize| fields[column].parse().expect("a number");
        nodes.push(Node { zone: fields[2].to_owned(), sent_bytes: bytes(4), received_bytes: bytes(5) });
    }
    (String::from_utf8(output.stdout).expect("text"), variant(&out), nodes)
}

#[test]
fn samples_and_nodes_add_up_to_the_bytes_of_the_run_and_all_bytes_arrive() {
    let home = tempfile::tempdir().expect("a temporary directory");
    for options in ["", "--fidelity quic", "--protocol memberlist", "--protocol cassandra"] {
        let load = "--preset writes --set workload.write_bytes=200";
        let (_, variant, nodes) = run(home.path(), &format!("{load} --seconds 20.5 {options}"));
        let bytes = variant["bandwidth"]["reported_wire_bytes"].as_f64().expect("a number");
        let samples = &variant["bandwidth"]["sent_bytes_per_second"];
        assert_eq!(samples["count"], 12 * 21, "{options}");
        let sampled_bytes = 12.0 * 21.0 * samples["mean"].as_f64().expect("a number");
        assert!((sampled_bytes / bytes - 1.0).abs() < 0.01, "{options}: {sampled_bytes} and {bytes}");
        assert_eq!(nodes.iter().map(|node| node.sent_bytes).sum::<f64>(), bytes, "{options}");
        let received: f64 = nodes.iter().map(|node| node.received_bytes).sum();
        assert!((received / bytes - 1.0).abs() < 0.01, "{options}: {received} and {bytes}");
    }
}

#[test]
fn a_central_node_receives_what_all_others_send() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let (_, _, nodes) = run(home.path(), "--preset idle --protocol central --topology three-zones");
    let sent_by_others: f64 = nodes[1..].iter().map(|node| node.sent_bytes).sum();
    assert!((nodes[0].received_bytes / sent_by_others - 1.0).abs() < 0.02);
    assert!(nodes.iter().all(|node| !node.zone.is_empty()));
}

#[test]
fn a_run_has_the_name_of_its_strategy_or_protocol_and_shows_three_histograms() {
    let home = tempfile::tempdir().expect("a temporary directory");
    for (protocol, name) in [("rumormill", "delta-tree"), ("memberlist", "memberlist")] {
        let (text, variant, _) = run(home.path(), &format!("--preset compare --protocol {protocol}"));
        assert_eq!(variant["name"], name);
        for (title, file) in
            [("Bandwidth", "bandwidth"), ("Convergence", "convergence"), ("Detection", "detection")]
        {
            let (_, block) =
                text.split_once(&format!("\n{title}")).unwrap_or_else(|| panic!("no {title}: {text}"));
            assert!(block.lines().nth(1).is_some_and(|bin| bin.trim_start().starts_with('≤')), "{text}");
            assert!(home.path().join(format!("out/histograms/{name}.{file}.hgrm")).exists());
        }
    }
}

/// A text without the line breaks that fit it to the terminal.
fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_result_for_cassandra_says_once_what_the_model_leaves_out() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let (text, variant, _) = run(home.path(), "--preset idle --protocol cassandra");
    let sentence = variant["limitations"].as_str().expect("a sentence");
    assert!(sentence.contains("version 5.0") && unwrapped(&text).contains(sentence), "{text}");
    let page = fs::read_to_string(home.path().join("out/report.html")).expect("the report exists");
    assert!(page.contains(sentence));
    let repeated = [
        "run",
        "--preset",
        "idle",
        "--on",
        "sim",
        "--nodes",
        "6",
        "--protocol",
        "cassandra",
        "--repetitions",
        "2",
    ];
    let output =
        Command::new(BINARY).current_dir(home.path()).args(repeated).output().expect("the binary runs");
    assert_eq!(unwrapped(&String::from_utf8_lossy(&output.stdout)).matches(sentence).count(), 1);
    let (text, variant, _) = run(home.path(), "--preset idle --protocol memberlist");
    assert!(variant["limitations"].is_null() && !text.contains("leaves out"), "{text}");
}

#[test]
fn handshakes_count_as_first_contacts_if_nodes_keep_all_connections() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let variant = &measure(home.path(), "run --preset idle --on sim --sync rumor")[0];
    assert!(codes(variant).contains(&"short-warm-up"), "{}", variant["verdict"]);
}
