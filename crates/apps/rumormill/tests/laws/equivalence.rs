//! A scenario gives the same result however it is described and executed.

use std::{collections::BTreeSet, env};

use itertools::Itertools;
use proptest::prelude::*;
use rumormill_scenario::PRESETS;

use crate::{
    generator::{BASE, NETWORK, NODE, WORKLOAD, harsh_scenarios, scenarios},
    program::{BINARY, Outcome, run, run_command, run_in},
    recovery::recoverable_scenarios,
    runner::check,
    scenario::Scenario,
};

/// The options that are shorthand for a key.
const FLAGS: [(&str, &str); 8] = [
    ("cluster.nodes", "--nodes"),
    ("node.sync", "--sync"),
    ("phases.measure", "--duration"),
    ("seed", "--seed"),
    ("workload.change", "--change"),
    ("workload.values", "--values"),
    ("workload.writers", "--writers"),
    ("workload.writes_per_second", "--rate"),
];

fn short_scenarios() -> impl Strategy<Value = Scenario> {
    let fixed = "cluster.nodes = 8; phases.warm_up = '2s'; phases.measure = '6s'";
    scenarios(fixed, &[NODE, NETWORK, WORKLOAD, &[("repetitions", 0.3, "2")]])
}

/// The name and the text of each preset.
fn all_presets() -> impl Iterator<Item = (&'static str, &'static str)> {
    PRESETS.into_iter().flat_map(|(_, presets)| presets.iter().copied())
}

fn matches(
    expected: &BTreeSet<String>,
    outcome: Result<Outcome, TestCaseError>,
    how: &str,
) -> Result<Outcome, TestCaseError> {
    // The scenario was accepted before, so a rejection is a failure too.
    let outcome = outcome.map_err(|error| TestCaseError::fail(error.to_string()))?;
    let differences = expected ^ &outcome.fingerprint();
    prop_assert!(differences.is_empty(), "the result differs {how}: {differences:?}");
    Ok(outcome)
}

#[test]
fn threads_do_not_change_the_result() {
    check("threads", 3, prop_oneof![harsh_scenarios(), recoverable_scenarios()], |scenario| {
        matches(
            &run(scenario)?.fingerprint(),
            run_command(scenario, &["run", "--threads=2"]),
            "on two threads",
        )
        .map(drop)
    });
}

#[test]
fn flags_give_the_same_result_as_a_file() {
    check("flags", 3, short_scenarios(), |scenario| {
        let mut arguments = vec!["run".to_owned()];
        for (key, value) in &scenario.0 {
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            arguments.push(match FLAGS.iter().find(|(flagged, _)| flagged == key) {
                Some((_, flag)) => format!("{flag}={value}"),
                None => format!("--set={key}={value}"),
            });
        }

        let expected = run(scenario)?.fingerprint();
        let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
        matches(&expected, run_command(&Scenario::default(), &arguments), "with flags").map(drop)
    });
}

#[test]
fn a_point_is_the_same_alone_in_a_sweep_and_resumed() {
    check("sweeps", 2, short_scenarios(), |scenario| {
        let expected = run(scenario)?.fingerprint();
        let swept = matches(&expected, run_command(scenario, &["run", "--nodes=6,8"]), "in a sweep")?;
        let first_run = swept.summary().runs.remove(0);
        let saved = swept.result(&first_run);

        let resumed = run_in(swept.dir, BINARY, scenario, &["run", "--nodes=5,6,8", "--resume"]);
        let resumed = matches(&expected, resumed, "after resuming")?;
        prop_assert!(resumed.result(&first_run) == saved, "a finished run was changed or repeated");
        Ok(())
    });
}

/// A long interval needs a longer warm-up than the default, which both must choose.
#[test]
fn the_library_gives_the_same_result_as_the_command() {
    let registry = rumormill::standard_registry();
    let slow_gossip = ["node.sync=delta", "node.sync_interval=5s"];
    let late_workload = ["workload.writes_per_second=20", "workload.name=config"];

    let with_workload = all_presets().filter(|(name, _)| *name == "writes").zip([&late_workload[..]]);
    let cases = all_presets().cartesian_product([&[][..], &slow_gossip]).chain(with_workload);
    for ((preset, text), extra) in cases {
        let settings = [&["cluster.nodes=20", "fidelity=message", "repetitions=1"], extra].concat();
        let simulated = rumormill::simulate(&registry, preset, &settings).expect("a valid scenario");

        let options: Vec<_> = settings.iter().map(|setting| format!("--set={setting}")).collect();
        let mut arguments = vec!["run", "--on=sim"];
        arguments.extend(options.iter().map(String::as_str));
        let outcome = run_command(&Scenario::from_toml(text), &arguments).expect("a valid scenario");

        let hash = simulated.event_hash.expect("a simulation has a hash");
        assert_eq!(outcome.summary().runs[0].event_hash, Some(hash), "{preset} with {extra:?}");
    }

    let sweep = rumormill::simulate(&registry, "writes", &["matrix.nodes=[10, 20]"]);
    assert!(sweep.is_err_and(|error| error.message.contains("is swept")));
}

#[test]
#[ignore = "set RUMORMILL_BASELINE to the binary from before a refactoring"]
fn another_build_gives_the_same_results() {
    let baseline = env::var("RUMORMILL_BASELINE").expect("RUMORMILL_BASELINE is an absolute path");
    let law = |scenario: &Scenario| {
        let expected = run_in(tempfile::tempdir()?, &baseline, scenario, &["run"])?.fingerprint();
        let outcome = run(scenario).map_err(|error| TestCaseError::fail(error.to_string()))?;
        // New metrics are fine.
        let missing = &expected - &outcome.fingerprint();
        prop_assert!(missing.is_empty(), "the result differs from the baseline: {missing:?}");
        Ok(())
    };

    for (name, text) in all_presets() {
        law(&Scenario::from_toml(text).with(BASE).with("cluster.nodes = 60"))
            .unwrap_or_else(|error| panic!("{name}: {error}"));
    }
    check("baseline", 100, prop_oneof![harsh_scenarios(), recoverable_scenarios()], law);
}
