//! Failure detection does not depend on how long a cluster has run before a fault.

use std::{ops::RangeInclusive, thread};

use rumormill_metrics::Detection;

use crate::simulated::{registry, simulate};

/// Without a real difference, all runs of one side are below all runs of the other side in 1 of 6,435 comparisons.
const SEEDS: RangeInclusive<u64> = 1..=8;

const CRASH: &str = r#"fault=[{at = "1s", kind = "crash", nodes = [7]}]"#;
const PAUSE: &str = r#"fault=[{at = "1s", kind = "pause", nodes = [7], for = "15s"}]"#;

/// A metric with its name.
type NamedMetric = (&'static str, fn(&Detection) -> u64);

const METRICS: [NamedMetric; 4] = [
    ("first observer", |run| run.first_dead_us.max),
    ("last observer", |run| run.all_dead_us.max),
    ("first to last observer", |run| run.all_dead_us.max.abs_diff(run.first_dead_us.max)),
    ("false positives", |run| run.false_positives),
];

fn measure(protocol: &str, seed: u64, settings: &[&str]) -> Detection {
    let mut builder = registry().builder();
    let protocol = format!("protocol={protocol}");
    let seed = format!("seed={seed}");
    let usual = ["on=sim", "cluster.nodes=12", "phases.measure=30s", "phases.cool_down=1m", &protocol, &seed];
    for setting in usual.iter().chain(settings) {
        builder.set(setting).expect("a valid setting");
    }
    simulate(builder).variants.remove(0).detection
}

/// The metrics in which all runs after the default warm-up are below or above all runs after 10 minutes, with their values.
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
        // Further seeds cannot separate values that overlap.
        if found.is_empty() {
            break;
        }
    }
    found
}

/// No protocol warns of a young detector after a warm boot. So each one must agree.
#[test]
fn each_protocol_detects_alike_after_the_default_warm_up_and_after_ten_minutes() {
    let registry = registry();
    let found: Vec<String> = thread::scope(|scope| {
        let mut threads = Vec::new();
        for protocol in registry.names() {
            threads.extend([CRASH, PAUSE].map(|fault| scope.spawn(move || differences(protocol, fault))));
        }
        threads.into_iter().flat_map(|thread| thread.join().expect("the runs end")).collect()
    });
    assert!(found.is_empty(), "{found:#?}");
}

/// The mean time until half of the nodes know of a crash.
fn mean_detection_us(protocol: &str, settings: &[&str]) -> f64 {
    let settings = [&[CRASH], settings].concat();
    let sum_us: u64 = SEEDS.map(|seed| measure(protocol, seed, &settings).half_dead_us.max).sum();
    sum_us as f64 / SEEDS.count() as f64
}

/// Nodes that join begin with empty windows, so they have only intervals that they have measured.
#[test]
fn a_warm_boot_gives_phi_the_intervals_that_joined_nodes_measure() {
    for (protocol, settings) in
        [("cassandra", &["node.fd_max_interval=2s"][..]), ("cassandra", &["node.fd_max_interval=1day"])]
    {
        let joined_us =
            mean_detection_us(protocol, &[settings, &["cluster.boot=join", "phases.warm_up=15m"]].concat());
        let fraction = mean_detection_us(protocol, settings) / joined_us;
        assert!((0.92..1.08).contains(&fraction), "{protocol}, {settings:?}: {fraction}");
    }
}

/// Cassandra waits for 18.4 intervals, which are 21 s.
/// So gossip has 6 s to bring a heartbeat to all, and seldom needs longer.
/// A window with few intervals has a random mean, so one of the 29 observers would nearly always be too early.
#[test]
fn a_pause_of_15_seconds_is_seldom_a_death_among_30_cassandra_nodes() {
    let deaths: u64 =
        SEEDS.map(|seed| measure("cassandra", seed, &[PAUSE, "cluster.nodes=30"]).false_positives).sum();
    assert!(deaths <= 4, "{deaths} in 8 runs");
}
