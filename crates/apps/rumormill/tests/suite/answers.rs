//! A summary shows the answer to the question that its command asked.

use std::{fs, path::Path};

use rumormill_protocol::mix;
use rumormill_results::metric;

use crate::{
    measured::Measured,
    support::{command, normalized_stdout, summary},
};

fn run(dir: &Path, arguments: &str, code: i32) -> String {
    let arguments = format!("{arguments} --on sim --nodes 10 --duration 10s --quiet --overwrite --out out");
    normalized_stdout(&mut command(dir, &arguments), code)
}

#[test]
#[ignore = "slow: simulates many runs"]
fn a_sweep_of_settings_names_the_cheapest_row_that_passes() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let dir = directory.path();
    let sweep = "run --sync full,delta --set node.sync_interval=200ms,500ms,4s --repetitions 1";

    // A longer interval is cheaper but slower, and `delta` is cheaper than `full`.
    let text = run(dir, &format!("{sweep} --threshold convergence-p99<3s"), 1);
    assert!(text.contains("Cheapest passing setting: delta, interval 500 ms"), "{text}");
    assert!(text.contains("sent per node p50 p99"), "{text}");

    let text = run(dir, &format!("{sweep} --threshold convergence-p99<1ms"), 1);
    assert!(text.contains("No setting passes"), "{text}");

    // Without a threshold on every row, the sweep isn't a search.
    let text = run(dir, &format!("{sweep} --threshold convergence-p99{{variant=full}}<3s"), 1);
    assert!(text.contains("For full with interval 4 s, convergence p99 is"), "{text}");

    // The cheapest row of a sweep over conditions is just the easiest one.
    let text = run(dir, "run --rate 1,10 --repetitions 1 --threshold convergence-p99<9s", 0);
    assert!(!text.contains("Cheapest"), "{text}");
}

#[test]
fn a_row_that_lost_data_is_never_the_answer() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let dir = directory.path();
    let sweep = "run --sync delta --set node.sync_interval=200ms,20s --set phases.cool_down=3s --set phases.crash_round=false \
                 --repetitions 1";

    let text = run(dir, &format!("{sweep} --threshold bandwidth<1MB/s --threshold undelivered<=1000"), 0);
    let summary = summary(&dir.join("out"));
    assert!(summary.rows[1].number(metric::UNDELIVERED) > 0.0, "{text}");
    assert!(
        summary.cheapest_passing.and_then(|cheapest| cheapest.row).is_some_and(|row| row.contains("200ms")),
        "{text}"
    );
}

#[test]
fn a_row_that_missed_a_crash_is_never_the_answer() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let dir = directory.path();
    let sweep = "run --preset crash --set node.protocol_period=1s,20s --repetitions 1";

    let text = run(dir, &format!("{sweep} --threshold false-positives<=0"), 0);
    assert_eq!(summary(&dir.join("out")).rows[1].number(metric::UNDETECTED), 1.0, "{text}");
    assert!(text.contains("Cheapest passing setting: protocol period 1 s"), "{text}");
}

#[test]
fn a_row_that_repeated_values_make_cheap_is_never_the_answer() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let dir = directory.path();
    let record =
        |number: u64| (0..16).map(|word| format!("{:x}", mix(16 * number + word))).collect::<String>();
    fs::write(dir.join("values.txt"), [1, 2, 3].map(record).join("\n")).expect("writable");

    let sweep = "run --sync full,delta-tree --values values.txt --rate 60 --repetitions 1";
    let text = run(dir, &format!("{sweep} --threshold convergence<10s"), 0);
    assert!(!text.contains("that passes") && !text.contains("no valid row"), "{text}");
}

#[test]
fn a_run_with_crashes_opens_with_detection() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let dir = directory.path();
    let text = run(dir, r#"run --repetitions 1 --set fault=[{at="1s",kind="crash",nodes=1}]"#, 0);

    assert!(text.contains("delta gossip detects a crash in a median of"), "{text}");
    let page = fs::read_to_string(dir.join("out/report.html")).expect("a report");
    assert!(page.split("data-metric=").nth(1).is_some_and(|card| card.starts_with("\"detection-p50")));

    // Nine nodes are up for the measured phase and at most a minute of cool-down.
    let observed = summary(&dir.join("out")).rows[0].samples.observed_node_seconds;
    assert!((90..=700).contains(&observed), "{observed}");
    assert!(text.contains("node-hours"), "{text}");
}

#[test]
fn other_metrics_stay_behind_all_metrics() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let dir = directory.path();
    let printed = run(dir, "run --all-metrics", 0);
    let print = |arguments| normalized_stdout(&mut command(dir, arguments), 0);

    assert_eq!(print("report out --all-metrics"), printed);
    assert!(print("report out").len() < printed.len() / 2);

    assert!(print("diff out out --all-metrics").contains("packets"));
    assert!(!print("diff out out").contains("packets"));
}

#[test]
fn only_what_fails_a_diff_is_marked_as_failed() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let dir = directory.path();
    run(dir, "run --sync full --repetitions 3", 0);
    fs::rename(dir.join("out"), dir.join("old")).expect("movable");
    run(dir, "run --sync full --repetitions 3 --set node.compression=none", 0);

    for (arguments, code, first_row) in [
        ("old out", 1, "✗ bandwidth-mean "),
        ("old out --threshold bandwidth<=+900%", 0, "? bandwidth-mean "),
        ("old old --threshold detection-mean<1s", 1, "✗ detection-mean "),
    ] {
        let text = normalized_stdout(&mut command(dir, &format!("diff {arguments}")), code);
        let rows = text.trim_start_matches(|letter| !"✗?✓".contains(letter));
        assert!(rows.starts_with(first_row), "{text}");
    }
}
