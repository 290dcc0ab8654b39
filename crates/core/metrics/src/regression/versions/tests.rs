use rand::RngExt;
use rumormill_protocol::{Random, generator};
use rumormill_scenario::BackendKind;

use super::*;
use crate::{Environment, METHOD_VERSION, RecoveryAtLeast, SCHEMA_VERSION, Summary, Verdict};

/// The relative standard deviations of bytes and of detection times between two runs of one program.
const WIRE_NOISE: f64 = 0.01;
const DETECT_NOISE: f64 = 0.03;

/// A run whose metrics are those of the old version times these factors.
fn run(wire: f64, detect: f64, chance: &mut Random) -> RunResult {
    let mut variant =
        VariantResult { name: "one".into(), nodes: 20, measured_seconds: 10.0, ..VariantResult::default() };
    let bytes = 1_000.0 * wire * (1.0 + WIRE_NOISE * normal(chance));
    variant.bandwidth.wire_bytes_per_node_per_second.mean = bytes;
    let time = (8e6 * detect * (1.0 + DETECT_NOISE * normal(chance))) as u64;
    variant.detection.failures = 1;
    variant.detection.all_dead_us = Summary { count: 1, p50: time, ..Summary::default() };
    RunResult {
        schema_version: SCHEMA_VERSION,
        method_version: METHOD_VERSION,
        tool: "rumormill".into(),
        seed: 1,
        backend: BackendKind::Programs,
        scenario: "versions".into(),
        scenario_toml: None,
        changed_settings: None,
        environment: Environment::default(),
        verdict: Verdict::default(),
        variants: vec![variant],
        differences: Vec::new(),
    }
}

/// The sum of 12 uniform numbers has almost a normal distribution.
fn normal(chance: &mut Random) -> f64 {
    (0..12).map(|_| chance.random::<f64>()).sum::<f64>() - 6.0
}

/// Repeats both versions until all metrics are decided, at most 10 times. Returns the answers and the number of runs.
fn decide(wire: f64, detect: f64, counted: &[CountedMetric], seed: u64) -> (Vec<VersionAnswer>, usize) {
    let mut chance = generator(seed);
    let mut old = Vec::new();
    let mut new = Vec::new();
    loop {
        old.push(run(1.0, 1.0, &mut chance));
        new.push(run(wire, detect, &mut chance));
        if old.len() < 3 {
            continue;
        }
        let found = growths(counted, &old, &new, old.len() - 2);
        let answers: Vec<VersionAnswer> = found.iter().map(|growth| growth.answer).collect();
        if answers.contains(&VersionAnswer::Worse)
            || !answers.contains(&VersionAnswer::Open)
            || old.len() == 10
        {
            return (answers, old.len());
        }
    }
}

fn usual() -> Vec<CountedMetric> {
    CountedMetric::new(&[], &[])
}

fn limit(text: &str) -> Limit {
    Limit::parse(text, true).expect("a valid limit")
}

#[test]
fn equal_versions_rarely_raise_an_alarm() {
    let alarms =
        (0..1_000).filter(|&seed| decide(1.0, 1.0, &usual(), seed).0.contains(&VersionAnswer::Worse)).count();
    assert!(alarms <= 50, "{alarms} of 1000");
}

#[test]
fn equal_versions_pass_after_a_few_runs() {
    let quick = (0..100).filter(|&seed| decide(1.0, 1.0, &usual(), seed).1 <= 6).count();
    assert!(quick >= 90, "{quick} of 100");
}

#[test]
fn ten_percent_more_bytes_and_a_doubled_detection_are_found() {
    for seed in 0..100 {
        for (wire, detect) in [(1.1, 1.0), (1.0, 2.0)] {
            let (answers, runs) = decide(wire, detect, &usual(), seed);
            assert!(
                answers.contains(&VersionAnswer::Worse),
                "{wire}, {detect}, seed {seed}: {answers:?} after {runs}"
            );
        }
    }
}

#[test]
fn fewer_bytes_are_better() {
    let answers = decide(0.9, 1.0, &usual(), 1).0;
    assert!(
        answers.contains(&VersionAnswer::Better) && !answers.contains(&VersionAnswer::Worse),
        "{answers:?}"
    );
}

#[test]
fn a_limit_excuses_only_its_own_metric() {
    let counted = CountedMetric::new(&[limit("bandwidth <= +30%")], &[]);
    assert!(!decide(1.1, 1.0, &counted, 1).0.contains(&VersionAnswer::Worse));
    assert!(decide(1.1, 2.0, &counted, 1).0.contains(&VersionAnswer::Worse));
    let only = CountedMetric::new(&[], &[Metric::find("bandwidth").expect("a metric")]);
    assert_eq!(decide(1.0, 2.0, &only, 1).0, [VersionAnswer::Fine]);
}

#[test]
fn runs_on_a_busy_machine_count_only_for_bytes() {
    let mut chance = generator(1);
    let mut sides = [Vec::new(), Vec::new()];
    for _ in 0..5 {
        for (side, factor) in sides.iter_mut().zip([1.0, 2.0]) {
            let mut run = run(factor, factor, &mut chance);
            run.verdict.status = VerdictStatus::Saturated;
            run.variants[0].scheduler_lag_us.p99 = 1_000_000;
            side.push(run);
        }
    }
    let found = growths(&usual(), &sides[0], &sides[1], 1);
    let answers: Vec<_> = found.iter().map(|growth| (growth.metric.name.as_str(), growth.answer)).collect();
    assert!(
        answers.contains(&("bandwidth", VersionAnswer::Worse))
            && answers.contains(&("detection", VersionAnswer::NotMeasured)),
        "{answers:?}"
    );
    assert!(!can_answer(&found), "no time was measured");
}

#[test]
fn runs_with_the_same_seed_are_compared_in_pairs() {
    let mut chance = generator(1);
    let mut old = Vec::new();
    let mut new = Vec::new();
    for seed in 1..=5 {
        // Each seed has its own number of writes, which changes the bytes of both versions.
        let seed_factor = 1.0 + 0.2 * seed as f64;
        for (side, growth) in [(&mut old, 1.0), (&mut new, 1.1)] {
            let mut run = run(seed_factor * growth, 1.0, &mut chance);
            run.seed = seed;
            side.push(run);
        }
    }
    let found = growths(&usual(), &old, &new, 1);
    let wire = found.iter().find(|growth| growth.metric.name == "bandwidth").expect("it is counted");
    assert_eq!(wire.answer, VersionAnswer::Worse, "{wire:?}");
}

#[test]
fn a_run_counts_only_with_its_counterpart() {
    let mut chance = generator(1);
    let mut old = Vec::new();
    let mut new = Vec::new();
    for seed in 1..=6 {
        for (side, growth) in [(&mut old, 1.0), (&mut new, 1.1)] {
            let mut run = run(seed as f64 * growth, 1.0, &mut chance);
            run.seed = seed;
            side.push(run);
        }
    }
    old[1].verdict.status = VerdictStatus::Invalid;
    new[4].verdict.status = VerdictStatus::Invalid;
    let found = growths(&usual(), &old, &new, 1);
    let wire = found.iter().find(|growth| growth.metric.name == "bandwidth").expect("it is counted");
    assert!(wire.growth.is_some_and(|growth| (growth - 0.1).abs() < 0.05), "{wire:?}");
}

/// One burst says little about the mean, but it is no reason to stop.
#[test]
fn a_burst_of_false_deaths_needs_more_runs() {
    let mut chance = generator(1);
    let mut sides = [Vec::new(), Vec::new()];
    for deaths in [[0, 40], [0, 5]] {
        for (side, deaths) in sides.iter_mut().zip(deaths) {
            let mut run = run(1.0, 1.0, &mut chance);
            run.variants[0].detection.false_positives = deaths;
            side.push(run);
        }
    }
    let found = growths(&usual(), &sides[0], &sides[1], 1);
    let deaths = found.iter().find(|growth| growth.metric.name == "false-dead").expect("it is counted");
    assert_eq!(deaths.answer, VersionAnswer::Open, "{deaths:?}");
}

#[test]
fn a_fault_that_never_heals_and_lost_writes_are_found() {
    let mut chance = generator(1);
    let mut old = Vec::new();
    let mut new = Vec::new();
    for lost in [4, 6, 5] {
        for (side, is_broken) in [(&mut old, false), (&mut new, true)] {
            let mut run = run(1.0, 1.0, &mut chance);
            let variant = &mut run.variants[0];
            variant.convergence.writes = 57;
            if is_broken {
                variant.convergence.unconverged_writes = lost;
                variant.detection.at_least = Some(RecoveryAtLeast { recovery_us: 36_000_000 });
            } else {
                variant.detection.no_false_death_us = Some(470_000);
            }
            side.push(run);
        }
    }
    let found = growths(&usual(), &old, &new, 1);
    for name in ["recovery", "missing"] {
        let growth = found.iter().find(|growth| growth.metric.name == name).expect("it is counted");
        assert_eq!(growth.answer, VersionAnswer::Worse, "{growth:?}");
    }
}
