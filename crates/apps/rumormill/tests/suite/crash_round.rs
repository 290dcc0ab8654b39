//! The crash round after faults and churn.

use rumormill_results::{Run, metric};

use crate::{
    common::Warnings,
    measured::Measured,
    support::{command, normalized_stdout, result},
};

const PAUSE: &str = "--set fault=[{at='1s',kind='pause',nodes=1,for='12s'}]";
const ENABLED: &str = "--set phases.crash_round=true";

fn run(options: &str) -> (String, Run) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = format!("run --on sim --nodes 20 --duration 15s --rate 2 --out out {options}");
    let text = normalized_stdout(&mut command(dir.path(), &line), 0);
    (text, result(&dir.path().join("out")))
}

#[test]
fn a_fault_replaces_the_round_unless_it_is_enabled() {
    let (text, without) = run(PAUSE);
    assert!(text.contains("phases.crash_round") && !without.metrics.has(metric::DETECTION), "{text}");

    let (text, with) = run(&format!("{PAUSE} {ENABLED}"));
    assert!(!text.contains("phases.crash_round"), "{text}");
    assert_eq!(with.samples(metric::DETECTION).observed, 2);
    assert_eq!(with.count(metric::FALSE_POSITIVES), 1);
    for metric in [metric::BANDWIDTH, metric::CONVERGENCE_P99, metric::RECOVERY] {
        assert_eq!(with.number(metric), without.number(metric), "{metric}");
    }
}

#[test]
fn the_round_covers_the_nodes_that_are_up_and_keeps_earlier_crashes() {
    for (fault, crashes, detections) in [
        ("kind='join_storm',nodes=10", 3, 3 * 27),
        ("kind='leave',nodes=10", 1, 9),
        ("kind='restart',nodes=5,for='2s'", 2, 2 * 18),
        ("kind='crash',nodes=2", 3, 2 * 18 + 17),
    ] {
        let (_, run) = run(&format!("--set fault=[{{at='1s',{fault}}}] {ENABLED}"));
        assert_eq!(run.samples(metric::DETECTION).observed, crashes, "{fault}");
        assert_eq!(run.samples(metric::DETECTION_PER_OBSERVER).observed, detections, "{fault}");
        let counts =
            [metric::FAILURES, metric::UNDETECTED, metric::FALSE_POSITIVES].map(|metric| run.count(metric));
        assert_eq!(counts, [crashes, 0, 0], "{fault}");
    }
}

#[test]
fn a_skipped_round_passes_no_gate() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let fault = "--set fault=[{at='1s',kind='partition',nodes=5,for='1h'}]";
    let line = format!("run --on sim -n 20 -d 15s --out out {fault} {ENABLED} --threshold undetected<=0");
    normalized_stdout(&mut command(dir.path(), &line), 3);

    let run = result(&dir.path().join("out"));
    assert!(run.warns("no-crash-round"), "{run:?}");
    assert_eq!(run.count(metric::FAILURES), 0);
}
