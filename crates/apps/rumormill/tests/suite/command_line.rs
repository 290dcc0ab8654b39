//! Help output, shared options and logging.

use std::process::Output;

use rumormill_protocol::SubjectKind;

use crate::{common::Json, support};

/// Runs a command line in an empty directory.
fn rumormill(line: &str, log_filter: &str) -> Output {
    let dir = tempfile::tempdir().expect("a temporary directory");
    support::command(dir.path(), line).env("RUST_LOG", log_filter).output().expect("the binary runs")
}

/// Runs a command line, checks its exit code and returns its stdout.
fn printed(line: &str, code: i32) -> String {
    let output = rumormill(line, "");
    assert_eq!(output.status.code(), Some(code), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

fn json(line: &str, code: i32) -> Json {
    Json::parse(printed(line, code))
}

#[test]
fn no_arguments_and_the_help_command_print_help() {
    assert_eq!(printed("", 0), printed("-h", 0));
    assert_eq!(printed("help compare", 0), printed("compare --help", 0));
}

#[test]
fn the_help_lists_each_protocol_and_preset() {
    let registry = rumormill::standard_registry();
    let names =
        [Vec::from_iter(registry.names(SubjectKind::Linked)), Vec::from_iter(rumormill_scenario::presets())]
            .concat();
    for command in ["run", "compare", "hunt"] {
        let help = printed(&format!("{command} --help"), 0);
        for name in &names {
            assert!(help.contains(name), "{name} is missing from `{command} --help`");
        }
    }
}

#[test]
fn shared_options_set_the_same_keys_in_each_command() {
    for command in ["run", "compare", "hunt"] {
        let line = format!(
            "{command} -n 1.2k --rate 100 --topology three-zones --seed 7 --set network.loss=5% --print"
        );
        let scenario: toml::Table = printed(&line, 0).parse().expect("a scenario");
        assert_eq!(scenario["cluster"]["nodes"].as_integer(), Some(1_200), "{command}");
        assert_eq!(scenario["seed"].as_integer(), Some(7), "{command}");
        assert_eq!(scenario["network"]["loss"].as_float(), Some(0.05), "{command}");
        assert!(scenario["workload"]["writes_per_second"].to_string().starts_with("100"), "{command}");
        assert!(scenario.contains_key("zones") || scenario.contains_key("topology"), "{command}");
    }
}

#[test]
fn a_duration_can_have_a_unit() {
    let scenario = printed("run --duration 90s --print", 0);
    assert!(scenario.contains("measure = \"1m 30s\""), "{scenario}");
    for options in ["-d 1.5m", "--duration 90", "--seconds 90"] {
        assert_eq!(printed(&format!("run {options} --print"), 0), scenario, "{options}");
    }
}

#[test]
fn hunt_prints_its_finding_as_json() {
    let report = json(
        "hunt -n 5 --faults crash --invariants messages --threshold bandwidth<=1B/s --jobs 1 --json -o found",
        1,
    );
    assert_eq!(report["verdict"], "found");
    assert_eq!(report["findings"][0]["scenario"], "found/smallest.toml");
    assert_eq!(report["findings"][0]["nodes"], 5);
}

#[test]
fn the_log_is_off_unless_the_user_asks_for_it() {
    let log = |options: &str, filter: &str| {
        let output = rumormill(&format!("run -n 3 -d 2s --on sim --quiet {options}"), filter);
        String::from_utf8(output.stderr).expect("text")
    };

    assert_eq!(log("", ""), "");
    let short = log("-v", "");
    assert!(short.contains("INFO"), "{short}");
    assert!(!short.contains("DEBUG"), "{short}");
    assert!(log("-vv", "").contains("DEBUG"));

    let filtered = log("", "rumormill_sweep=debug");
    assert!(filtered.contains("DEBUG"), "{filtered}");
    assert!(filtered.lines().all(|line| line.contains("rumormill_sweep")), "{filtered}");
}

#[test]
fn the_log_escapes_control_characters() {
    let log = rumormill("-v run -n 3 -d 2s --on sim --quiet --out a\u{1b}[2J\u{8}", "").stderr;
    assert!(!log.is_empty(), "{log:?}");
    assert!(!log.iter().any(|byte| byte.is_ascii_control() && *byte != b'\n'), "{log:?}");
}
