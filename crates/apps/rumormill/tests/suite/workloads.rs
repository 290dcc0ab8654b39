//! The user's own values, writers and rates.

use std::{fs, path::Path};

use serde_json::Value;

use crate::support::{self, codes, command, measure, output, run, run_directory, words};

/// Writes a file with this number of different lines of text, and returns its content.
fn write_lines(home: &Path, name: &str, count: u64) -> String {
    let line = |number: u64| {
        format!("secret-{:x} {}\n", number * 0x9e37_79b9, "is ready ".repeat(number as usize % 20))
    };
    let text: String = (0..count).map(line).collect();
    fs::write(home.join(name), &text).expect("writable");
    text
}

fn result(home: &Path, arguments: &str) -> Value {
    let printed = output(home, &format!("{arguments} --quiet --overwrite --out out"));
    // Real nodes may saturate a busy machine.
    assert!(matches!(printed.status.code(), Some(0 | 3)), "{printed:?}");
    support::result(&home.join("out"))
}

fn rejection(home: &Path, arguments: &str) -> String {
    let printed = output(home, arguments);
    assert_eq!(printed.status.code(), Some(2), "{arguments}");
    String::from_utf8_lossy(&printed.stderr).into_owned()
}

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or_else(|| panic!("a number: {value}"))
}

fn bandwidth(variant: &Value) -> f64 {
    number(&variant["bandwidth"]["wire_bytes_per_node_per_second"]["mean"])
}

#[test]
fn a_run_with_a_file_keeps_no_data_and_repeats_only_with_the_same_file() {
    let home = tempfile::tempdir().expect("a directory");
    let home = home.path();
    write_lines(home, "private.txt", 2_000);
    write_lines(home, "other.txt", 1_999);
    let first =
        result(home, "run --on sim --nodes 20 --values private.txt --state-size 2kB --rate 30/min/node");
    let workload = &first["variants"][0]["workload"];
    assert!((number(&workload["state_bytes_per_node"]) / 2_000.0 - 1.0).abs() < 0.05, "{workload}");
    assert!((number(&workload["writes_per_node_per_second"]) - 0.5).abs() < 1e-9, "{workload}");
    assert_eq!(codes(&first), [""; 0]);
    let out = home.join("out");
    for entry in [run_directory(&out), out].iter().flat_map(|path| fs::read_dir(path).expect("a result")) {
        let file = entry.expect("a file").path();
        // Only the recorded command line names the file.
        let text = fs::read_to_string(&file).unwrap_or_default().replace("--values private.txt", "");
        assert!(!text.contains("private.txt") && !text.contains("secret-"), "{}", file.display());
    }
    fs::copy(home.join("out/scenario.toml"), home.join("kept.toml")).expect("a scenario");
    assert!(rejection(home, "run kept.toml").contains("add --values"));
    assert!(rejection(home, "explain out --write 1").contains("add --values"));
    assert!(rejection(home, "run kept.toml --values other.txt").contains("give the same file"));
    words(&mut command(home, "explain out --write 1 --values private.txt"), 0);
    let again = result(home, "run kept.toml --values private.txt");
    assert_eq!(again["variants"][0]["packet_hash"], first["variants"][0]["packet_hash"]);
}

#[test]
fn unusable_files_are_refused_and_short_ones_get_a_warning() {
    let home = tempfile::tempdir().expect("a directory");
    let home = home.path();
    fs::write(home.join("empty"), "\n\r\n").expect("writable");
    fs::create_dir(home.join("directory")).expect("writable");
    for (values, expected) in [
        ("empty", "has no values"),
        ("directory", "has no values"),
        ("missing", "cannot read it"),
        ("/dev/zero", "larger than 128 MiB"),
        ("empty --value-size 1kB", "keep their own sizes"),
    ] {
        assert!(rejection(home, &format!("run --on sim --values {values}")).contains(expected), "{values}");
    }
    for number in 0..30u8 {
        fs::write(home.join(format!("directory/{number}")), [number; 200]).expect("writable");
    }
    let with_keys = |keys| {
        result(home, &format!("run --on sim --preset idle --nodes 10 --values directory --state-size {keys}"))
    };
    assert_eq!(codes(&with_keys(600)), [""; 0]);
    assert_eq!(codes(&with_keys(800)), ["repeated-values"]);
}

/// An agent with other values would have the same versions. Only the size of its store shows them.
#[test]
fn agents_boot_with_the_values_of_the_file() {
    let home = tempfile::tempdir().expect("a directory");
    let text = write_lines(home.path(), "values", 30_000);
    assert!(text.len() > 2 << 20, "the values need several requests");
    let state = |backend: &str| {
        let arguments = format!(
            "run --preset idle --nodes 6 --duration 1s --set phases.warm_up=0s --values values {backend}"
        );
        number(&result(home.path(), &arguments)["variants"][0]["workload"]["state_bytes_per_node"])
    };
    assert_eq!(state("--processes 2"), state("--on sim"));
}

#[test]
fn a_state_that_melts_has_the_warning_drift() {
    let home = tempfile::tempdir().expect("a directory");
    let scenario = "node.sync = 'full'\ncluster = { nodes = 30, keys_per_node = 1, value_bytes = '1kB' }\n\
                    workload.writes_per_second = 2";
    let steady = run(home.path(), scenario, &[]);
    assert_eq!((number(&steady["workload"]["state_bytes_per_node"]), codes(&steady)), (1_000.0, vec![]));
    let melting = run(home.path(), scenario, &["--set", "workload.write_bytes=128"]);
    assert!(number(&melting["workload"]["state_bytes_per_node"]) < 600.0);
    assert_eq!(codes(&melting), ["drift"]);
}

#[test]
fn simulated_messages_have_the_bytes_of_quic_packets_with_json() {
    let home = tempfile::tempdir().expect("a directory");
    let variants = |fidelity| {
        let arguments = format!(
            "compare --on sim --nodes 30 --rate 30 --duration 10s --set phases.crash_rounds=0 --fidelity {fidelity}"
        );
        measure(home.path(), &arguments)
    };
    for (message, quic) in variants("message").iter().zip(&variants("quic")) {
        assert!((bandwidth(message) / bandwidth(quic) - 1.0).abs() < 0.05, "{}", message["name"]);
    }
}

#[test]
fn a_named_workload_suits_protocols_without_a_state_and_keeps_other_options() {
    let home = tempfile::tempdir().expect("a directory");
    let both = measure(
        home.path(),
        "compare --on sim --nodes 10 --protocols foca,rumormill --rate 4 --set workload.name=heartbeats --duration 10s",
    );
    let [foca, own] = [0, 1].map(|index| &both[index]["workload"]);
    assert!(foca["state_bytes_per_node"].is_null(), "{foca}");
    assert_eq!(
        [number(&own["state_bytes_per_node"]), number(&own["writes_per_node_per_second"])],
        [544.0, 0.4]
    );
    assert_eq!(
        codes(&result(home.path(), "run --on sim --nodes 10 --protocol cassandra --workload config")),
        [""; 0]
    );
}

#[test]
fn a_bare_run_has_one_crash_after_a_phase_without_faults() {
    let home = tempfile::tempdir().expect("a directory");
    let variant = &measure(home.path(), "run --on sim --nodes 10 --rate 17")[0];
    assert!(variant["faults"][0].is_null(), "{}", variant["faults"]);
    assert_eq!(variant["detection"]["failures"], 1);
}

#[test]
fn nodes_that_restart_or_join_catch_up_if_only_the_writers_own_keys() {
    let home = tempfile::tempdir().expect("a directory");
    let scenario = "workload.name = 'config'\ncluster.nodes = 12\n\
                    fault = [{ at = '1s', kind = 'restart', for = '5s', nodes = 2 }, \
                    { at = '9s', kind = 'join_storm', nodes = 2 }]";
    let variant = run(home.path(), scenario, &[]);
    assert_eq!(codes(&variant), [""; 0]);
    assert!(number(&variant["workload"]["state_bytes_per_node"]) < 64_000.0 / 10.0);
}
