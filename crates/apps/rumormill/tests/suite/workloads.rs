//! The user's own values, writers and rates.

use std::{fs, path::Path};

use rand::RngExt;
use rumormill_results::{Run, metric};

use crate::{
    common::Warnings,
    measured::{Measured, Simulated},
    support::{self, measure, output, run, run_directory},
};

/// Writes `count` distinct lines to a file and returns its contents.
fn write_lines(dir: &Path, name: &str, count: u64) -> String {
    let line = |number: u64| {
        format!("secret-{:x} {}\n", number * 0x9e37_79b9, "is ready ".repeat(number as usize % 20))
    };
    let text: String = (0..count).map(line).collect();
    fs::write(dir.join(name), &text).expect("writable");
    text
}

fn result(dir: &Path, arguments: &str) -> Run {
    let printed = output(dir, &format!("{arguments} --quiet --overwrite --out out"));
    // Also accept exit code 3, which a run returns if the test machine is overloaded.
    assert!(matches!(printed.status.code(), Some(0 | 3)), "{printed:?}");
    support::result(&dir.join("out"))
}

fn rejection(dir: &Path, arguments: &str) -> String {
    support::error_message(&output(dir, arguments))
}

fn bandwidth(variant: &Run) -> f64 {
    variant.number(metric::BANDWIDTH)
}

#[test]
fn values_file_is_not_saved_and_is_required_for_reruns() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    write_lines(dir, "private.txt", 2_000);
    write_lines(dir, "other.txt", 1_999);

    let first =
        result(dir, "run --on sim --nodes 20 --values private.txt --state-size 2kB --rate 30/min/node");
    let workload = &first.conditions.workload;
    assert!((workload.state_bytes_per_node.expect("a state") / 2_000.0 - 1.0).abs() < 0.05, "{workload:?}");
    assert_eq!(first.codes(), [""; 0]);

    let out = dir.join("out");
    for entry in [run_directory(&out), out].iter().flat_map(|path| fs::read_dir(path).expect("a result")) {
        let file = entry.expect("a file").path();
        // Only the recorded command line names the file.
        let text = fs::read_to_string(&file).unwrap_or_default().replace("--values private.txt", "");
        assert!(!text.contains("private.txt"), "{}", file.display());
        assert!(!text.contains("secret-"), "{}", file.display());
    }

    fs::copy(dir.join("out/scenario.toml"), dir.join("saved.toml")).expect("a scenario");
    assert!(rejection(dir, "run saved.toml").contains("--values"));
    expect_test::expect![[r#"
        error: --values other.txt: `workload.values` requires a file with SHA-256 hash 84d973c78bc69dd6ce4210188b49081cae7b6162d3b4f9ad4ce5e8edfadb6f4e, but the given file has hash d1f6c34d8451bcd67ad0953b998ae1d1e43f2b3d3e90da76a2fbc57ea34c7d82
        hint: pass the original file, or remove `workload.values` from the scenario
    "#]].assert_eq(&rejection(dir, "run saved.toml --values other.txt"));

    let again = result(dir, "run saved.toml --values private.txt");
    assert_eq!(again.event_hash(), first.event_hash());
    assert_eq!(again.count(metric::BANDWIDTH_TOTAL), first.count(metric::BANDWIDTH_TOTAL));
}

#[test]
fn unusable_files_are_rejected() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    fs::write(dir.join("empty"), "\n\r\n").expect("writable");
    fs::create_dir(dir.join("directory")).expect("writable");
    let messages = ["empty", "directory", "missing", "/dev/zero", "empty --value-size 1kB"]
        .map(|values| rejection(dir, &format!("run --on sim --values {values}")));
    support::assert_snapshot("errors-values", &messages.join("\n"));
}

#[test]
fn the_summary_describes_the_values_of_a_directory() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    fs::create_dir(dir.join("directory")).expect("writable");
    for number in 0..30u8 {
        fs::write(dir.join(format!("directory/{number}")), [number; 200]).expect("writable");
    }
    result(dir, "run --on sim --preset idle --nodes 10 --values directory");

    let summary = support::summary(&dir.join("out"));
    let conditions = summary.rows[0].conditions.as_ref().expect("conditions");
    let file = conditions.workload.value_file.expect("a file of values");
    assert_eq!(file.count, 30);
    assert_eq!(file.mean_bytes, 200.0);
    assert!(file.compression_ratio > 10.0, "{file:?}");
}

#[test]
fn a_small_sample_gets_a_warning_only_if_it_changes_the_bandwidth() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut random = rumormill_protocol::seeded_rng(1);
    let lines: Vec<String> =
        (0..2_000).map(|_| format!("{:032x?}\n", random.random::<[u128; 4]>())).collect();
    let results = |count: usize| {
        fs::write(dir.path().join("values"), lines[..count].concat()).expect("writable");
        let arguments = "compare --on sim --nodes 10 --rate 30 --duration 10s --values values \
                         --sync full,delta,delta-tree --set phases.crash_round=false";
        measure(dir.path(), arguments)
    };

    let reference = results(lines.len());
    for count in [3, 50, 400] {
        for (run, reference) in results(count).iter().zip(&reference) {
            let error = 1.0 - bandwidth(run) / bandwidth(reference);
            let is_right = if run.warns("repeated-values") { error > 0.05 } else { error < 0.15 };
            assert!(is_right, "{} with {count} values is off by {error}", run.labels.variant);
        }
    }
}

/// An agent with the wrong values would still have the same versions, so compare state sizes.
#[test]
#[ignore = "slow: uploads a large file"]
fn agents_boot_with_the_values_of_the_file() {
    let dir = tempfile::tempdir().expect("a directory");
    let text = write_lines(dir.path(), "values", 30_000);
    assert!(text.len() > 2 << 20, "the values need several requests");
    let state = |backend: &str| {
        let arguments = format!(
            "run --preset idle --nodes 6 --duration 1s --set phases.warm_up=0s --values values {backend}"
        );
        result(dir.path(), &arguments).number(metric::STATE)
    };
    assert_eq!(state("--processes 2"), state("--on sim"));
}

#[test]
fn a_shrinking_state_causes_a_drift_warning() {
    let dir = tempfile::tempdir().expect("a directory");
    let scenario = "node.sync = 'full'\ncluster = { nodes = 30, keys_per_node = 1, value_bytes = '1kB' }\n\
                    workload.writes_per_second = 2";
    let steady = run(dir.path(), scenario, &[]);
    assert_eq!((steady.number(metric::STATE), steady.codes()), (1_000.0, vec![]));

    let shrinking = run(dir.path(), scenario, &["--set", "workload.write_bytes=128"]);
    assert!(shrinking.number(metric::STATE) < 600.0);
    assert_eq!(shrinking.codes(), ["drift"]);
}

#[test]
#[ignore = "slow: runs several comparisons"]
fn simulated_messages_have_the_bytes_of_quic_packets_with_json() {
    let dir = tempfile::tempdir().expect("a directory");
    let results = |fidelity| {
        let arguments = format!(
            "compare --on sim --nodes 30 --rate 30 --duration 10s --set phases.crash_round=false --fidelity \
             {fidelity}"
        );
        measure(dir.path(), &arguments)
    };
    for (message, quic) in results("message").iter().zip(&results("quic")) {
        assert!((bandwidth(message) / bandwidth(quic) - 1.0).abs() < 0.05, "{}", message.labels.variant);
    }
}

#[test]
fn a_named_workload_suits_protocols_without_a_state_and_keeps_other_options() {
    let dir = tempfile::tempdir().expect("a directory");
    let both = measure(
        dir.path(),
        "compare --on sim --nodes 10 --protocol foca,rumormill --rate 4 --set workload.name=heartbeats \
         --duration 10s",
    );

    let [foca, own] = [0, 1].map(|index| &both[index].conditions.workload);
    assert!(foca.state_bytes_per_node.is_none(), "{foca:?}");
    assert_eq!(
        [
            own.state_bytes_per_node.expect("a state"),
            both[1].number(metric::OFFERED) / both[1].conditions.nodes as f64
        ],
        [544.0, 0.4]
    );
}

#[test]
fn default_run_ends_with_a_crash_round() {
    let dir = tempfile::tempdir().expect("a directory");
    let variant = &measure(dir.path(), "run --on sim --nodes 10 --rate 17")[0];
    assert!(variant.details.faults.is_empty(), "{:?}", variant.details.faults);
    assert_eq!(variant.number(metric::FAILURES), 1.0);
}

#[test]
fn nodes_that_restart_or_join_catch_up_if_only_the_writers_own_keys() {
    let dir = tempfile::tempdir().expect("a directory");
    let scenario = "workload.name = 'config'\ncluster.nodes = 12\n\
                    fault = [{ at = '1s', kind = 'restart', for = '5s', nodes = 2 }, \
                    { at = '9s', kind = 'join_storm', nodes = 2 }]";
    let variant = run(dir.path(), scenario, &[]);
    assert_eq!(variant.codes(), [""; 0]);
    assert!(variant.number(metric::STATE) < 64_000.0 / 10.0);
}
