//! The bandwidth histogram and `nodes.csv`, for each simulated transport.

use std::{fs, path::Path};

use rumormill_results::{Run, metric};

use crate::{
    common::Warnings,
    measured::Measured,
    process::clean_command,
    support::{binary, command, measure, messages, result, run_directory},
};

/// A row of `nodes.csv`.
#[derive(serde::Deserialize)]
struct Node {
    #[serde(default)]
    zone: String,
    sent_bytes: f64,
    received_bytes: f64,
}

/// Simulates 12 nodes, and returns the terminal output, the variant and the rows of `nodes.csv`.
fn run(dir: &Path, options: &str) -> (String, Run, Vec<Node>) {
    let output = command(dir, &format!("run --on sim --nodes 12 --quiet --overwrite --out out {options}"))
        .output()
        .expect("the binary runs");
    assert!(output.status.success(), "{options}: {}", String::from_utf8_lossy(&output.stderr));

    let out = dir.join("out");
    let table =
        csv::Reader::from_path(run_directory(&out).join("nodes.csv")).expect("the run wrote this file");
    let nodes = table.into_deserialize().map(|node| node.expect("CSV")).collect();
    (String::from_utf8(output.stdout).expect("text"), result(&out), nodes)
}

/// The mean of the bandwidth histogram.
fn sampled_bandwidth(out: &Path) -> f64 {
    let file = out.join(format!("histograms/{}.bandwidth.hgrm", result(out).labels.variant));
    let percentiles = fs::read_to_string(file).expect("readable");
    let (_, footer) = percentiles.split_once("#[Mean").expect("a footer");
    footer.split(['=', ',']).nth(1).and_then(|mean| mean.trim().parse().ok()).expect("a number")
}

#[test]
fn bandwidth_samples_and_per_node_bytes_match_the_total() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for options in ["", "--fidelity quic", "--protocol memberlist", "--protocol cassandra"] {
        let load = "--preset writes --set workload.write_bytes=200";
        let (_, variant, nodes) = run(dir.path(), &format!("{load} --seconds 20.5 {options}"));
        let bytes = variant.number(metric::BANDWIDTH_TOTAL);
        // 12 nodes are up for 20.5 s, and a remainder gets a sample of its own.
        let samples = variant.samples(metric::BANDWIDTH).observed;
        assert!((246..=247).contains(&samples), "{options}: {samples}");
        let sampled_bytes = samples as f64 * sampled_bandwidth(&dir.path().join("out"));
        assert!((sampled_bytes / bytes - 1.0).abs() < 0.01, "{options}: {sampled_bytes} and {bytes}");

        assert_eq!(nodes.iter().map(|node| node.sent_bytes).sum::<f64>(), bytes, "{options}");
        let received: f64 = nodes.iter().map(|node| node.received_bytes).sum();
        assert!((received / bytes - 1.0).abs() < 0.01, "{options}: {received} and {bytes}");
    }
}

#[test]
fn a_central_node_receives_what_all_others_send() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (_, _, nodes) = run(dir.path(), "--preset idle --protocol central --topology three-zones");
    let sent_by_others: f64 = nodes[1..].iter().map(|node| node.sent_bytes).sum();
    assert!((nodes[0].received_bytes / sent_by_others - 1.0).abs() < 0.02);
    assert!(nodes.iter().all(|node| !node.zone.is_empty()));
}

#[test]
fn a_run_has_the_name_of_its_strategy_or_protocol_and_shows_three_histograms() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (protocol, name) in [("rumormill", "delta"), ("memberlist", "memberlist")] {
        let (text, variant, _) = run(dir.path(), &format!("--preset crash --rate 10 --protocol {protocol}"));
        assert_eq!(variant.labels.variant, name);

        let block = text.split("\n\n").nth(1).expect("histograms");
        assert_eq!(block.matches("─ ").count(), 3, "each has an axis: {text}");
        for file in ["bandwidth", "convergence", "detection"] {
            assert!(block.lines().next().is_some_and(|titles| titles.contains(file)), "{text}");
            assert!(dir.path().join(format!("out/histograms/{name}.{file}.hgrm")).exists());
        }
    }
}

/// Undoes line wrapping.
fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_cassandra_result_states_the_model_limitations_once() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (text, variant, _) = run(dir.path(), "--preset idle --protocol cassandra");
    let limitations = variant.conditions.limitations.as_deref().expect("a string");
    assert!(limitations.contains("5.0"), "{text}");
    assert!(unwrapped(&text).contains(limitations), "{text}");
    let page = fs::read_to_string(dir.path().join("out/report.html")).expect("the report exists");
    assert!(page.contains(limitations));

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
        clean_command(binary()).current_dir(dir.path()).args(repeated).output().expect("the binary runs");
    assert_eq!(unwrapped(&String::from_utf8_lossy(&output.stdout)).matches(limitations).count(), 1);

    let (text, variant, _) = run(dir.path(), "--preset idle --protocol memberlist");
    assert!(variant.conditions.limitations.is_none(), "{text}");
    assert!(!unwrapped(&text).contains(limitations), "{text}");
}

#[test]
fn handshakes_indicate_a_short_warm_up_if_nodes_keep_all_connections() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let variant = &measure(dir.path(), "run --preset idle --on sim --sync rumor --set phases.warm_up=5s")[0];
    assert!(variant.warns("short-warm-up"), "{:?}", variant.verdict);
    expect_test::expect![[r#"
        QUIC handshakes made up # of the traffic because nodes were still connecting for the first time. Try
        --set #
    "#]]
    .assert_eq(&messages(variant, "short-warm-up"));
}

#[test]
fn a_plain_run_fits_on_one_screen_with_its_command_and_the_next_prompt() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let output = crate::support::output(dir.path(), "run --on sim --repetitions 3");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.lines().count() + 2 <= 24, "{text}");
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
}
