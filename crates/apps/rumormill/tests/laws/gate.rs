//! `diff` is the same gate as `run`, and no loss of data gets past it.

use std::{fs, path::Path, process::Command};

use itertools::Itertools;
use proptest::{
    collection::vec,
    prelude::*,
    sample::{select, subsequence},
    test_runner::TestCaseResult,
};
use rumormill_results::{Check, ThresholdResult};

use crate::{
    common::Json,
    generator::{harsh_scenarios, scenarios},
    program::{BINARY, Outcome, run, run_command},
    runner::{Tally, check},
    scenario::Scenario,
};

/// Limits on either side of what the scenarios measure. 20 kB/s is above the rate of their slowest links.
const THRESHOLDS: [&str; 18] = [
    "bandwidth <= 20kB/s",
    "bandwidth < 10MB/s",
    "bandwidth >= 2kB/s",
    "bandwidth-p99 <= 40kB/s",
    "bandwidth-node-max <= 200kB/s",
    "bandwidth-for-delta <= 5kB/s",
    "convergence <= 3s",
    "convergence-mean <= 1m",
    "convergence-p999 < 20s",
    "detection-max <= 1m",
    "recovery <= 30s",
    "reliability >= 90%",
    "undelivered <= 0",
    "undelivered <= 1000",
    "undetected <= 0",
    "lost-writes <= 2",
    "diverged <= 5",
    "false-positives <= 3",
];

const LOAD_THRESHOLDS: [&str; 7] = [
    "sustained >= 5",
    "sustained >= 50",
    "convergence-p99 <= 20s",
    "convergence-p99 <= 1s",
    "bandwidth <= 20kB/s",
    "undelivered <= 0",
    "undetected <= 0",
];

fn with_thresholds(
    scenarios: impl Strategy<Value = Scenario>,
    menu: &[&'static str],
) -> impl Strategy<Value = Scenario> {
    (scenarios, subsequence(menu.to_vec(), 1..=2)).prop_map(|(mut scenario, thresholds)| {
        scenario.set("thresholds", thresholds);
        scenario
    })
}

/// The exit code and the JSON output.
fn diff(dir: &Path, arguments: &[String]) -> Result<(i32, Json), TestCaseError> {
    let output = Command::new(BINARY)
        .current_dir(dir)
        .env_clear()
        .args(["diff", "--json"])
        .args(arguments)
        .output()?;
    prop_assert!(output.stderr.is_empty(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok((output.status.code().expect("it wasn't killed"), Json::parse(&output.stdout)))
}

/// Compares a result with itself, as a directory and as a lone summary. `checks` counts the verdicts that agree.
fn agrees_with_itself(scenario: &Scenario, outcome: &Outcome, checks: &Tally) -> TestCaseResult {
    let dir = outcome.dir.path();
    fs::write(dir.join("baseline.json"), outcome.file("summary.json"))?;
    let given: Vec<String> = scenario.0["thresholds"].clone().try_into()?;
    let options = given.iter().map(|threshold| format!("--threshold={threshold}")).collect_vec();
    let verdicts = |results: Vec<ThresholdResult>| -> Vec<Vec<Check>> {
        let own = |text: &String| results.iter().find(|result| result.threshold.to_string() == *text);
        given.iter().filter_map(own).map(|result| result.checks.clone()).collect()
    };

    for sides in [["out", "out"], ["baseline.json", "baseline.json"]] {
        let (exit_code, found) = diff(dir, &[sides.map(str::to_owned).to_vec(), options.clone()].concat())?;
        prop_assert_eq!(exit_code, outcome.exit_code, "{}", found);
        if exit_code != 3 {
            let results = serde_json::from_str(&found["thresholds"].to_string())?;
            prop_assert_eq!(verdicts(results), verdicts(outcome.summary().thresholds));
            checks.add();
        }
    }
    Ok(())
}

#[test]
fn diff_of_a_result_with_itself_has_the_verdict_of_run() {
    let variations = select(
        &[
            "",
            "repetitions = 3",
            "repetitions = 2; phases.cool_down = '40s'",
            "matrix.nodes = [8, 11]; phases.cool_down = '40s'",
            "workload.writes_per_second = 0; phases.crash_round = true; phases.cool_down = '40s'",
        ][..],
    );
    let varied = (harsh_scenarios(), variations).prop_map(|(mut scenario, variation)| {
        if variation.contains("matrix.nodes") {
            scenario.0.remove("cluster.nodes");
        }
        scenario.with(variation)
    });

    let checks = Tally::new("valid results");
    check("gate", 12, with_thresholds(varied, &THRESHOLDS), |scenario| {
        agrees_with_itself(scenario, &run(scenario)?, &checks)
    });
}

#[test]
fn diff_of_a_load_test_with_itself_has_the_verdict_of_load() {
    let menu = [
        ("node.sync", 1.0, "'delta', 'delta-tree', 'full'"),
        ("network.latency", 0.3, "'400ms'"),
        ("network.rate", 0.5, "'100kbit'"),
    ];
    let small = scenarios("cluster.nodes = 3; cluster.keys_per_node = 32", &[&menu]);
    let checks = Tally::new("valid load tests");
    check("gate-load", 3, with_thresholds(small, &LOAD_THRESHOLDS), |scenario| {
        let outcome = run_command(scenario, &["load", "--rate=4", "--max-rate=8", "--duration=3s"])?;
        agrees_with_itself(scenario, &outcome, &checks)
    });
}

/// The bugs of `regress.py` that lose data, or keep us from seeing whether they do.
const BUGS: [&str; 6] = ["lose-many", "corrupt-many", "unchecked", "mute", "hoard", "silent"];

const ONLY: [&str; 5] = ["bandwidth", "convergence-p50", "detection-mean", "false-positives", "undelivered"];

/// None of these allows a healthy library to start losing data.
const TOLERANCES: [&str; 6] = [
    "bandwidth <= +900%",
    "convergence <= +900%",
    "undelivered <= +900%",
    "diverged <= +900%",
    "undelivered >= -100%",
    "bandwidth <= 1GB/s",
];

/// Measures versions of `regress.py` side by side. Each row is named after its bug.
fn measure(dir: &Path, bugs: &[&str], out: &str) -> TestCaseResult {
    let manifest = env!("CARGO_MANIFEST_DIR");
    let mut command = Command::new(BINARY);
    command.current_dir(dir).env("PYTHONPATH", format!("{manifest}/../../../examples/library"));
    command.args(["run", "scenario.toml", "--quiet", "--out", out]);
    for bug in bugs {
        command.arg(format!("--library=python3 -B '{manifest}/tests/suite/regress.py' {bug}"));
    }
    let output = command.output()?;
    prop_assert!(matches!(output.status.code(), Some(0 | 3)), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

#[test]
fn no_planted_loss_passes_against_a_healthy_baseline() {
    let menu = [
        ("cluster.nodes", 1.0, "4, 6"),
        ("repetitions", 0.7, "3, 2"),
        ("phases.crash_round", 0.5, "true"),
        ("network.latency", 0.5, "'40ms'"),
    ];
    let fixed = "workload.writes_per_second = 5; phases.warm_up = '3s'; phases.measure = '10s'; phases.cool_down = '15s'";
    let options = (subsequence(ONLY.to_vec(), 0..=2), subsequence(TOLERANCES.to_vec(), 0..=2));
    let cases = (scenarios(fixed, &[&menu]), select(&BUGS[..]), any::<bool>(), vec(options, 4));

    // The keys below `diff` are the law's, and never reach the program.
    let cases = cases.prop_map(|(mut scenario, bug, is_added, options)| {
        scenario.0.remove("fidelity");
        scenario.set("diff.libraries", if is_added { vec!["none", bug] } else { vec![bug] });
        let options = options.into_iter().map(|(only, thresholds)| {
            let only = only.into_iter().map(|metric| format!("--only={metric}"));
            only.chain(thresholds.into_iter().map(|threshold| format!("--threshold={threshold}")))
                .collect_vec()
        });
        scenario.set("diff.options", options.collect_vec());
        scenario
    });

    let failures = Tally::new("faulty libraries");
    let passes = Tally::new("healthy libraries");
    check("planted-losses", 6, cases, |case| {
        let mut scenario = case.clone();
        let libraries: Vec<String> = scenario.0.remove("diff.libraries").expect("it is set").try_into()?;
        let options: Vec<Vec<String>> = scenario.0.remove("diff.options").expect("it is set").try_into()?;
        let libraries = libraries.iter().map(String::as_str).collect_vec();

        let directory = tempfile::tempdir()?;
        let dir = directory.path();
        fs::write(dir.join("scenario.toml"), scenario.to_string())?;
        measure(dir, &["none"], "old")?;
        measure(dir, &libraries, "faulty")?;
        measure(dir, &["none", "other"][..libraries.len()], "healthy")?;

        for options in options {
            let compare =
                |new: &str| diff(dir, &[vec!["old".to_owned(), new.to_owned()], options.clone()].concat());
            let (exit_code, found) = compare("faulty")?;
            prop_assert_eq!(exit_code, 1, "{:?}: {}", options, found);
            failures.add();

            // Without `--only`, the verdict would depend on CPU time. Detection is only measured in a crash round.
            let has = |start: &str| options.iter().any(|option| option.starts_with(start));
            if has("--only") && (!has("--only=detection") || scenario.0["phases.crash_round"] == true.into())
            {
                let (exit_code, found) = compare("healthy")?;
                prop_assert_eq!(exit_code, 0, "{:?}: {}", options, found);
                passes.add();
            }
        }
        Ok(())
    });
}
