//! Which metrics and warnings appear in a result's main table.

use std::{fs, path::Path};

use rumormill_results::{Diagnostic, Run, metric};

use crate::{
    common::Warnings,
    measured::Measured,
    support::{command, normalized_stdout, over_idle, results, simulate, summary},
};

/// Runs a preset in virtual time. Returns the text and the variant of the first run.
fn run(dir: &Path, options: &str) -> (String, Run) {
    let out = dir.join("out");
    let run = command(dir, &format!("run --on sim --quiet --overwrite --out out {options}"))
        .output()
        .expect("the binary runs");
    assert!(run.status.success(), "{options}: {}", String::from_utf8_lossy(&run.stderr));
    (String::from_utf8(run.stdout).expect("text"), results(&out).remove(0))
}

/// The cell of the row with this label, in a table with one variant.
fn cell<'a>(text: &'a str, label: &str) -> &'a str {
    let row = text.lines().find_map(|line| line.strip_prefix(label));
    row.unwrap_or_else(|| panic!("no row {label:?} in\n{text}")).trim()
}

#[test]
fn table_shows_the_metrics_relevant_to_each_scenario() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (options, labels) in [
        ("--preset join --nodes 20", &["boot time"][..]),
        (
            "--preset churn --nodes 20 --seconds 20",
            &["median join propagation", "median member discovery", "median leave propagation"],
        ),
        ("--preset join-storm --nodes 20", &["median join propagation"]),
        ("--preset leader --nodes 20", &["median election latency", "time without a leader"]),
        ("--preset crash --nodes 20 --set fault.kind=leave", &["median leave propagation"]),
    ] {
        let (text, _) = run(dir.path(), options);
        for label in labels {
            assert_ne!(cell(&text, label), "–", "{text}");
        }
    }

    let (text, _) = run(dir.path(), "--preset idle --nodes 20");
    assert!(!text.contains("join"), "{text}");
    assert!(!text.contains("leader"), "{text}");
}

#[test]
fn repetitions_have_a_narrow_table_without_empty_rows() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (text, _) = run(dir.path(), "--preset crash --nodes 20 --repetitions 2 --seconds 20");
    let table = text.split("\n\n").nth(2).expect("a table");
    assert!(table.contains("detection") && table.contains("bandwidth"), "{text}");
    assert!(["convergence", "cost", "undelivered"].iter().all(|row| !text.contains(row)), "{text}");
    assert!(table.lines().all(|line| line.chars().count() <= 80), "{text}");
}

#[test]
fn costly_handshakes_are_a_caveat_with_their_measured_share() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (text, variant) = run(
        dir.path(),
        "--preset crash --nodes 50 --sync rumor --set fault.nodes=20 --set phases.warm_up=5s",
    );
    assert_eq!(variant.codes(), [""; 0]);

    let share =
        variant.number(metric::BANDWIDTH_FOR.of_type("quic-handshake")) / variant.number(metric::BANDWIDTH);
    let caveat = format!("{:.0}% of the bandwidth of rumor is QUIC handshakes", 100.0 * share);
    assert!(text.contains(&caveat), "{text}");
}

/// Phi accrual has to learn the heartbeat interval, so a new cluster behaves differently from an old one.
#[test]
fn a_fault_while_the_failure_detector_learns_gives_a_warning() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let pause = r#"--set fault=[{at="20s",kind="pause",nodes=1,for="5s"}]"#;
    for (protocol, boot, options, warns) in [
        ("cassandra", "join", "", true),
        ("cassandra", "join", pause, true),
        ("cassandra", "join", "--set phases.warm_up=3m", false),
        ("cassandra", "warm", "", false),
    ] {
        let options =
            format!("--preset crash --nodes 20 --protocol {protocol} --set cluster.boot={boot} {options}");
        let (text, variant) = run(dir.path(), options.trim_end());

        let warnings = &variant.verdict.warnings;
        // Other problems share this code.
        let is_young_detector =
            |warning: &Diagnostic| warning.code == "short-warm-up" && warning.text.contains("detector");
        assert_eq!(warnings.iter().any(is_young_detector), warns, "{text}");
    }
}

#[test]
fn a_lower_bound_is_never_shown_as_an_event_that_happened() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    // memberlist nodes forget each other during the partition, and only rejoin with `rejoin_interval`.
    let partition = r#"
        protocol = "memberlist"
        cluster.nodes = 3
        phases = { measure = "1m56s", cool_down = "5m" }
        fault = [{ at = "5s", kind = "partition", nodes = 1, for = "11s" }]
    "#;
    let text = simulate(dir.path(), partition, "");
    assert!(text.contains("back to normal > 400 s"), "{text}");
    assert!(text.contains("✗ 3 false positives"), "{text}");
    let text = simulate(dir.path(), partition, "--set node.rejoin_interval=30s");
    assert!(text.contains("back to normal "), "{text}");
    assert!(!text.contains("recovery >"), "{text}");

    // Two of five nodes cannot decide anything.
    let crash = r#"
        cluster.nodes = 5
        phases = { measure = "30s", cool_down = "1m" }
        workload.proposals_per_second = 1
        fault = [{ at = "5s", kind = "crash", nodes = 3 }]
    "#;
    let text = simulate(dir.path(), crash, "");
    assert!(text.contains("decision latency > "), "{text}");
}

#[test]
fn forgetting_dead_members_does_not_count_as_an_undetected_crash() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    // memberlist forgets dead members after `gossip_to_the_dead_time`.
    let forgotten = r#"
        protocol = "memberlist"
        cluster.nodes = 20
        phases = { warm_up = "2m", measure = "2m", cool_down = "10s" }
        fault = [{ at = "5s", kind = "crash", nodes = 2 }]
    "#;
    simulate(dir.path(), forgotten, "--threshold undetected<=0");
    assert_eq!(summary(&dir.path().join("out")).codes(), [""; 0]);
}

/// The partition ends after the measured phase.
#[test]
fn the_table_the_threshold_and_explain_have_the_same_false_positives() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let late = r#"
        protocol = "memberlist"
        node.preset = "consul"
        cluster.nodes = 50
        phases = { measure = "30s", cool_down = "3m" }
        fault = [{ at = "27s", kind = "partition", nodes = 3, for = "8s" }]
    "#;
    fs::write(dir.path().join("late.toml"), over_idle(late)).expect("writable");

    let run = "run late.toml --on sim --seed 3 --threshold false-positives<=0 --out out";
    let text = normalized_stdout(&mut command(dir.path(), run), 1);
    let count = crate::support::result(&dir.path().join("out")).metrics.count(metric::FALSE_POSITIVES);
    assert!(count > 0 && text.contains(&format!("✗ {count} false positive")), "{text}");
    assert!(text.contains(&format!("✗ false-positives<=0: {count} ")), "{text}");
}

#[test]
fn all_metrics_show_a_node_that_sends_much_more_than_the_others() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (text, variant) = run(dir.path(), "--preset idle --protocol central --nodes 60 --all-metrics");
    let metric = metric::BANDWIDTH_NODE_MAX;
    let unwrapped = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(unwrapped.contains("bandwidth-node-max") || unwrapped.contains(metric.description), "{text}");
    assert!(variant.number(metric) > 5.0 * variant.number(metric::BANDWIDTH), "{variant:?}");
}

#[test]
fn a_comparison_with_faults_keeps_the_tail_latency() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let restart = "fault = [{ at = '1s', kind = 'restart', nodes = 2, for = '10s' }]";
    let text = simulate(dir.path(), restart, "--nodes 10 --rate 5 --duration 15s --sync delta,delta-tree");

    assert!(text.contains("Only in the report"), "the table must be too wide: {text}");
    assert!(text.contains("relative p50 p99"), "{text}");
}
