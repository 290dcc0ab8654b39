//! A setting either changes the result or is reported as unused.

use std::{collections::BTreeSet, thread};

use rumormill_results::metric;
use rumormill_scenario::BackendKind;
use serde::Deserialize;

use crate::{
    common::Warnings,
    generator::BASE,
    program::{KEYS, Outcome, run_command},
    scenario::Scenario,
};

const SMALL: &str = "cluster.nodes = 12; workload.writes_per_second = 10
    workload.values = 'random'; phases.warm_up = '2s'; phases.measure = '5s'";

/// These keys label or judge a result, choose its runs, need a file, or only matter to real hosts and programs.
const EXEMPT: [&str; 10] = [
    "workload.trace",
    "workload.trace_from",
    "name",
    "zones.name",
    "thresholds",
    "matrix",
    "on",
    "clock",
    "network.real_loss_max",
    "network.congestion_control",
];

/// An entry of `settings.toml`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    scenario: String,
    #[serde(default)]
    changes: Vec<String>,
    #[serde(default)]
    unused: Vec<String>,
}

fn cases() -> Vec<Case> {
    let mut file: toml::Table = include_str!("settings.toml").parse().expect("TOML");
    file.remove("case").expect("a list").try_into().expect("valid cases")
}

#[test]
fn a_setting_changes_the_result_or_is_reported_as_unused() {
    let cases = cases();
    let problems: Vec<_> = thread::scope(|scope| {
        let threads: Vec<_> = cases.iter().map(|case| scope.spawn(|| problems(case))).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("the case runs")).collect()
    });
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

fn problems(case: &Case) -> Vec<String> {
    let scenario = Scenario::parse(BASE).with(SMALL).with(&case.scenario);
    let before = measure(&scenario);
    assert!(unused_warning(&before).is_none(), "a setting is already unused:\n{scenario}");

    let mut problems = Vec::new();
    for setting in case.changes.iter().chain(&case.unused) {
        let changed = apply(&scenario, setting);
        let after = measure(&changed);
        let warning = unused_warning(&after);
        let is_reported = warning.is_some();
        let key = setting.split(' ').next().expect("a key");
        let problem = match (has_effect(&before, &after), is_reported) {
            (true, true) => "changes the result, but is reported as unused",
            (false, false) => "is silently ignored",
            _ if is_reported != case.unused.contains(setting) => "is in the wrong list",
            _ if warning.is_some_and(|text| !text.contains(key)) => "is reported under another name",
            _ => continue,
        };
        problems.push(format!("`{setting}` {problem}:\n{changed}"));
    }
    problems
}

#[test]
fn every_key_has_a_scenario_in_which_it_matters() {
    let mut covered = BTreeSet::new();
    for case in cases() {
        let protocol = Scenario::parse(&case.scenario).text("protocol").unwrap_or("rumormill").to_owned();
        let keys = Scenario::parse(&case.changes.join(";")).0.into_keys();
        covered.extend(keys.map(|key| (key, protocol.clone())));
    }

    // iroh is an optional feature.
    for key in KEYS.iter().filter(|key| {
        key["protocols"].items().first().is_none_or(|name| *name != "iroh")
            && !EXEMPT.contains(&key["path"].text())
    }) {
        let protocols = key["protocols"].items();
        let is_covered = covered.iter().any(|(path, protocol)| {
            key["path"] == *path && (protocols.is_empty() || protocols.iter().any(|name| name == protocol))
        });
        assert!(is_covered, "settings.toml has no change of {} for {protocols:?}", key["path"]);
    }
}

fn measure(scenario: &Scenario) -> Outcome {
    run_command(scenario, &["run"]).unwrap_or_else(|error| panic!("{error}\n{scenario}"))
}

fn unused_warning(outcome: &Outcome) -> Option<String> {
    let summary = outcome.summary();
    let code = "settings-without-effect";
    if !summary.warns(code) {
        return None;
    }
    summary.warnings.into_iter().find(|warning| warning.code == code).map(|warning| warning.text)
}

/// Whether two results differ in their events or metrics. Warnings don't count.
fn has_effect(before: &Outcome, after: &Outcome) -> bool {
    if before.row().conditions.expect("conditions").backend == BackendKind::Sim {
        return before.measurements() != after.measurements();
    }

    // Real sockets don't guarantee that a run repeats exactly.
    [metric::BANDWIDTH, metric::CONVERGENCE].into_iter().any(|metric| {
        let [old, new] =
            [before, after].map(|outcome| outcome.row().metrics.number(metric).expect("a metric"));
        (new / old - 1.0).abs() > 0.01
    })
}

/// Applies a setting. A key of a list, such as `fault.at`, changes the first entry.
fn apply(scenario: &Scenario, setting: &str) -> Scenario {
    let mut changed = scenario.clone();
    for (key, value) in Scenario::parse(setting).0 {
        let (list, name) = key.rsplit_once('.').unwrap_or_default();
        match changed.0.get_mut(list).and_then(|list| list[0].as_table_mut()) {
            Some(entry) => drop(entry.insert(name.to_owned(), value)),
            None => changed.set(&key, value),
        }
    }
    changed
}
