//! A gate catches a small slowdown, stays quiet without one, and copes with many runs.

use std::path::Path;

use itertools::Itertools;
use rumormill_results::Summary;

use crate::support::{normalized_stdout, raw_command, summary};

fn measure(dir: &Path, arguments: &str, out: &str) -> Summary {
    normalized_stdout(&mut raw_command(dir, &format!("{arguments} --quiet --overwrite --out {out}")), 0);
    summary(&dir.join(out))
}

#[track_caller]
fn diff(dir: &Path, old: &str, new: &str, code: i32) -> String {
    normalized_stdout(&mut raw_command(dir, &format!("diff {old} {new} --markdown")), code)
}

#[test]
#[ignore = "slow: simulates 120 runs"]
fn the_gate_preset_tells_12_percent_from_half_a_percent() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    for (protocol, timers) in [
        ("rumormill", [("sync_interval", 1_000.0), ("protocol_period", 1_000.0)]),
        ("memberlist", [("gossip_interval", 200.0), ("probe_interval", 1_000.0)]),
    ] {
        for seed in [7, 8] {
            for (out, factor) in [("old", 1.0), ("same", 1.005), ("slow", 1.12)] {
                let settings =
                    timers.map(|(key, ms)| format!("--set node.{key}={:.0}ms", factor * ms)).join(" ");
                let run = format!("run --preset gate --protocol {protocol} --seed {seed} {settings}");
                let result = measure(dir, &run, out);
                assert_eq!((result.runs.len(), result.warnings), (10, Vec::new()), "{run}");
            }
            diff(dir, "old", "same", 0);
            diff(dir, "old", "slow", 1);
        }
    }
}

#[test]
fn a_load_test_ignores_the_repetitions_of_a_preset() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let load = "load --preset gate --nodes 3 --dry-run";
    normalized_stdout(&mut raw_command(dir.path(), load), 0);
    for option in ["--runs 10", "--set repetitions=10"] {
        normalized_stdout(&mut raw_command(dir.path(), &format!("{load} {option}")), 2);
    }
}

/// Full-state gossip reaches its limit on latency at under one write per second, where a step has few writes.
#[test]
#[ignore = "slow: runs several load tests"]
fn load_tests_that_differ_only_in_their_seed_are_no_regression() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let load = "load --on sim --nodes 4 --sync full --fidelity message --set network.rate=1mbit";
    let seeds = ["13", "16", "19", "24"];
    for seed in seeds {
        let result = measure(dir, &format!("{load} --seed {seed}"), seed);
        let limit = result.load_tests()[0].convergence_limit.expect("the default limit");
        assert!(result.light_load_step(limit).expect("it set the limit").samples.writes >= 300);
    }
    for pair in seeds.iter().permutations(2) {
        diff(dir, pair[0], pair[1], 0);
    }

    // Twice the peers take twice the bytes.
    measure(dir, &format!("{load} --fanout 2"), "wasteful");
    for seed in seeds {
        assert!(diff(dir, seed, "wasteful", 1).contains("sustained"));
    }
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow, and requires Python"]
fn a_diff_of_1000_repetitions_takes_under_300_mb() {
    use std::fs;

    use rumormill_results::RunEntry;

    use crate::{process::clean_command, support::binary};

    const PEAK_KB: &str = "import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True, stdout=subprocess.DEVNULL)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)";

    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let mut result = measure(dir, "run --on sim --preset versions --topology aws-6 --runs 1", "many");
    let first = result.runs[0].clone();
    for repetition in 2..=1_000 {
        let directory = format!("delta-r{repetition}");
        fs::create_dir(dir.join("many").join(&directory)).expect("writable");
        for name in ["result.json", "histograms.hlog", "series.csv"] {
            let [from, to] = [&first.directory, &directory].map(|run| dir.join("many").join(run).join(name));
            fs::hard_link(from, to).expect("writable");
        }
        result.runs.push(RunEntry { directory, repetition, ..first.clone() });
    }
    fs::write(dir.join("many/summary.json"), serde_json::to_vec(&result).expect("plain data"))
        .expect("writable");

    let mut python = clean_command("python3");
    python.current_dir(dir).args(["-c", PEAK_KB, binary(), "diff", "many", "many"]);
    let peak_kb: u64 = normalized_stdout(&mut python, 0).parse().expect("a number");
    assert!(peak_kb < 300_000, "{peak_kb} kB");
}
