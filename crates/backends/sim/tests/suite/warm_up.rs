//! Failure detection does not depend on how long a cluster has run before a fault.

use std::{ops::RangeInclusive, thread};

use rumormill_protocol::SubjectKind;
use rumormill_results::{Run, Statistic, metric};

use crate::simulated::{registry, simulate};

/// With 8 seeds, two samples from the same distribution fail to overlap only once in 6,435 comparisons.
const SEEDS: RangeInclusive<u64> = 1..=8;

const CRASH: &str = r#"fault=[{at = "1s", kind = "crash", nodes = [7]}]"#;
const PAUSE: &str = r#"fault=[{at = "1s", kind = "pause", nodes = [7], for = "15s"}]"#;

type NamedMetric = (&'static str, fn(&Run) -> u64);

const METRICS: [NamedMetric; 4] = [
    ("first observer", |run| run.metrics.micros(metric::FIRST_DEAD.at(Statistic::Max))),
    ("last observer", |run| run.metrics.micros(metric::DETECTION.at(Statistic::Max))),
    ("first to last observer", |run| {
        run.metrics
            .micros(metric::DETECTION.at(Statistic::Max))
            .abs_diff(run.metrics.micros(metric::FIRST_DEAD.at(Statistic::Max)))
    }),
    ("false positives", |run| run.metrics.count(metric::FALSE_POSITIVES)),
];

fn measure(protocol: &str, seed: u64, settings: &[&str]) -> Run {
    let mut builder = registry().builder();
    builder.apply_preset("idle").expect("a preset");
    let protocol = format!("protocol={protocol}");
    let seed = format!("seed={seed}");
    let baseline =
        ["on=sim", "cluster.nodes=12", "phases.measure=30s", "phases.cool_down=1m", &protocol, &seed];
    for setting in baseline.iter().chain(settings) {
        builder.set(setting).expect("a valid setting");
    }
    simulate(builder)
}

/// Describes each metric whose range after the default warm-up doesn't overlap its range after 10
/// minutes.
fn differences(protocol: &str, fault: &str) -> Vec<String> {
    let mut young = Vec::new();
    let mut old = Vec::new();
    let mut found = Vec::new();
    for seed in SEEDS {
        young.push(measure(protocol, seed, &[fault]));
        old.push(measure(protocol, seed, &[fault, "phases.warm_up=10m"]));

        found.clear();
        for (name, metric) in METRICS {
            let young: Vec<u64> = young.iter().map(metric).collect();
            let old: Vec<u64> = old.iter().map(metric).collect();
            if young.iter().max() < old.iter().min() || old.iter().max() < young.iter().min() {
                found.push(format!("{protocol}, {name}: {young:?} and {old:?}"));
            }
        }
        // Once the ranges overlap, running more seeds can't separate them.
        if found.is_empty() {
            break;
        }
    }

    found
}

/// A warm boot never triggers the detector warm-up warning, so this must hold for every protocol.
#[test]
#[ignore = "slow: simulates long warm-ups"]
fn detection_is_the_same_after_the_default_warm_up_and_after_ten_minutes() {
    let registry = registry();
    let found: Vec<String> = thread::scope(|scope| {
        let mut threads = Vec::new();
        for protocol in registry.names(SubjectKind::Linked) {
            threads.extend([CRASH, PAUSE].map(|fault| scope.spawn(move || differences(protocol, fault))));
        }
        threads.into_iter().flat_map(|thread| thread.join().expect("the runs end")).collect()
    });
    assert!(found.is_empty(), "{found:#?}");
}

/// Mean time until half of the nodes have detected a crash.
fn mean_detection_us(protocol: &str, settings: &[&str]) -> f64 {
    let settings = [&[CRASH], settings].concat();
    let sum_us: u64 = SEEDS
        .map(|seed| measure(protocol, seed, &settings).metrics.micros(metric::DETECTION_PER_OBSERVER))
        .sum();
    sum_us as f64 / SEEDS.count() as f64
}

/// Joining nodes start with empty arrival windows, so all of their samples are measured.
#[test]
#[ignore = "slow: simulates long warm-ups"]
fn phi_intervals_match_after_warm_boot_and_after_joining() {
    for (protocol, settings) in
        [("cassandra", &["node.fd_max_interval=2s"][..]), ("cassandra", &["node.fd_max_interval=1day"])]
    {
        let joined_us =
            mean_detection_us(protocol, &[settings, &["cluster.boot=join", "phases.warm_up=15m"]].concat());
        let fraction = mean_detection_us(protocol, settings) / joined_us;
        assert!((0.92..1.08).contains(&fraction), "{protocol}, {settings:?}: {fraction}");
    }
}

/// Cassandra waits 18.4 intervals (21 s), which leaves gossip 6 s to spread the next heartbeat, and
/// that is usually enough. With too few samples, the mean would be so noisy that one of the 29
/// observers nearly always convicted early.
#[test]
fn a_15_second_pause_rarely_causes_a_false_positive_in_cassandra() {
    let false_positives: u64 = SEEDS
        .map(|seed| {
            measure("cassandra", seed, &[PAUSE, "cluster.nodes=30"]).metrics.count(metric::FALSE_POSITIVES)
        })
        .sum();
    assert!(false_positives <= 4, "{false_positives} in 8 runs");
}
