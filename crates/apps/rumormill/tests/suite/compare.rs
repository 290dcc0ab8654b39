//! Full-state vs. delta gossip, with real and simulated nodes.

use std::fs;

use rand::{
    RngExt,
    seq::{IndexedRandom, SliceRandom},
};
use rumormill_protocol::seeded_rng;
use rumormill_results::{Metric, MetricGroup, Row, Run, Statistic, metric};
use rumormill_scenario::Clock;

use crate::{
    common::Json,
    measured::Measured,
    process::clean_command,
    support::{
        bandwidth_by_type, binary, measure, normalized_stdout, raw_command, read_json, results, summary,
    },
};

#[test]
fn real_nodes_have_the_same_writes_and_crashes_in_all_variants() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let output = clean_command(binary())
        .current_dir(dir.path())
        .args(["compare", "--nodes", "6", "--seconds", "3", "--json", "--quiet", "--out", "result"])
        .args(["--set", "node.sync_interval=200ms", "--repetitions", "1"])
        .output()
        .expect("the binary runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{stderr}");
    assert_eq!(stderr, "");

    let out = dir.path().join("result");
    let result: Json = read_json(&out.join("delta-r1/result.json"));
    assert_eq!(result["schema_version"], 7);
    assert_eq!(result["conditions"]["backend"], "local");
    assert_eq!(result["seed"], 1);

    let variants = results(&out);
    let names: Vec<_> = variants.iter().map(|variant| variant.labels.variant.as_str()).collect();
    assert_eq!(names, ["full", "digest", "delta", "delta-tree"]);
    for variant in &variants {
        assert_eq!(variant.conditions.nodes, 6);
        assert_eq!(variant.conditions.clock, Some(Clock::Stepped));
        assert_eq!(variant.number(metric::FAILURES), 1.0);
        assert_eq!(variant.number(metric::WRITES), 30.0);

        let [payload, wire] = [metric::PAYLOAD, metric::BANDWIDTH].map(|metric| variant.number(metric));
        assert!(0.0 < payload && payload < wire);
        let sum: f64 = bandwidth_by_type(variant).iter().map(|(_, rate)| rate).sum();
        assert!(is_near(sum, wire, 1e-6), "message types add up to {sum}, but the wire carried {wire}");
    }

    let saved = fs::read(out.join("summary.json")).expect("the result is saved");
    assert_eq!(saved, output.stdout);
    let scenario =
        fs::read_to_string(dir.path().join("result/scenario.toml")).expect("the scenario is saved");
    assert!(scenario.contains(&format!("\"node.sync\" = {names:?}")), "{scenario}");
    assert!(scenario.contains("nodes = 6"), "{scenario}");
}

fn is_near(value: f64, expected: f64, fraction: f64) -> bool {
    (value - expected).abs() <= fraction * expected
}

/// The variants of a simulated comparison.
fn simulated(options: &str) -> Vec<Run> {
    let dir = tempfile::tempdir().expect("a temporary directory");
    measure(dir.path(), &format!("compare --on sim {options}"))
}

fn bandwidth(variant: &Run) -> f64 {
    variant.number(metric::BANDWIDTH)
}

/// Models push-pull gossip over four random rings, where each node syncs with one neighbor per second.
/// Returns the median convergence time in seconds.
fn push_pull_seconds(nodes: usize) -> f64 {
    let mut random = seeded_rng(1);
    let mut neighbors = vec![Vec::new(); nodes];
    for _ in 0..4 {
        let mut ring: Vec<usize> = (0..nodes).collect();
        ring.shuffle(&mut random);
        for (&left, &right) in ring.iter().zip(ring.iter().cycle().skip(1)) {
            neighbors[left].push(right);
            neighbors[right].push(left);
        }
    }

    let mut exchanges_by_rumor = Vec::new();
    for _ in 0..201 {
        let mut has_rumor = vec![false; nodes];
        has_rumor[random.random_range(0..nodes)] = true;
        let mut exchanges = 0;
        while has_rumor.contains(&false) {
            let caller = exchanges % nodes;
            let called = *neighbors[caller].choose(&mut random).expect("each node has neighbors");
            has_rumor[caller] |= has_rumor[called];
            has_rumor[called] = has_rumor[caller];
            exchanges += 1;
        }
        exchanges_by_rumor.push(exchanges);
    }

    exchanges_by_rumor.sort_unstable();
    exchanges_by_rumor[100] as f64 / nodes as f64
}

#[test]
#[ignore = "slow: simulates hundreds of nodes"]
fn the_periodic_variants_converge_like_a_model_of_push_and_pull() {
    for nodes in [100, 400] {
        let expected = push_pull_seconds(nodes);
        let small = "--values random --value-size 8B --state-size 8B --rate 5 --duration 10s --set \
            phases.crash_round=false";
        for variant in simulated(&format!("--sync full,digest,delta --nodes {nodes} {small}")) {
            let seconds = variant.number(metric::CONVERGENCE);
            assert!(
                is_near(seconds, expected, 0.075),
                "{nodes} nodes, {}: {seconds} for {expected}",
                variant.labels.variant
            );
        }
    }
}

#[test]
fn full_state_crosses_a_link_in_both_directions_and_only_pushed_values_arrive_twice() {
    let options =
        "--sync full,delta,delta-push --values random --duration 10s --set phases.crash_round=false";
    let [full, delta, push] = &simulated(options)[..] else { panic!("three variants") };
    // 100 nodes have 8 values of 128 B each.
    assert!(is_near(bandwidth(full), 2.0 * 102_400.0, 0.15), "{}", bandwidth(full));

    let copies = |variant: &Run| 1.0 + variant.number(metric::DUPLICATES);
    assert!(copies(delta) < 1.01, "{}", copies(delta));
    // A pushed value crosses each of the 4 links per node about once, unless a later write supersedes it
    // first.
    assert!((3.25..4.5).contains(&copies(push)), "{}", copies(push));
}

#[test]
#[ignore = "slow: runs several comparisons"]
fn the_ratio_depends_neither_on_the_seed_nor_on_a_longer_warm_up() {
    let small = "--nodes 20 --duration 30s --set phases.crash_round=false";
    let baseline = simulated(small);
    for options in ["--seed 2", "--seed 3", "--set phases.warm_up=60s"] {
        for (other, baseline) in simulated(&format!("{small} {options}")).iter().zip(&baseline) {
            assert!(
                is_near(bandwidth(other), bandwidth(baseline), 0.1),
                "{options}, {}: {}",
                baseline.labels.variant,
                bandwidth(other)
            );
        }
    }
}

#[test]
fn the_crash_round_changes_only_detection() {
    let run = |options: &str| simulated(&format!("--sync delta-tree {options}")).remove(0);
    let with_rounds = run("");
    let without = run("--set phases.crash_round=false");
    // The machine's metrics differ between any two runs.
    let is_unaffected =
        |metric: &Metric| ![MetricGroup::Detection, MetricGroup::Machine].contains(&metric.group);
    for metric in Metric::all().filter(is_unaffected) {
        assert_eq!(with_rounds.metrics.get(metric), without.metrics.get(metric), "{metric}");
    }

    for metric in [metric::BANDWIDTH, metric::CONVERGENCE, metric::DIVERGED] {
        assert!(without.metrics.has(metric), "{metric}");
    }
    assert!(!without.metrics.has(metric::DETECTION));
    assert_eq!(with_rounds.number(metric::WRITES), 350.0);
    assert_eq!(with_rounds.samples(metric::DETECTION).observed, 10);
}

#[test]
fn each_variant_survives_writes_at_twice_link_capacity() {
    let overload =
        "--nodes 6 --values random --value-size 1kB --state-size 64kB --rate 250 --set network.rate=1mbit";
    let phases = "--duration 10s --set phases.cool_down=10m --set phases.crash_round=false";
    for variant in simulated(&format!("--sync full,digest,delta,delta-push {overload} {phases}")) {
        assert_eq!(variant.number(metric::UNDELIVERED), 0.0, "{}", variant.labels.variant);
        assert_eq!(variant.number(metric::FALSE_POSITIVES), 0.0, "{}", variant.labels.variant);
    }
}

#[test]
fn repetitions_keep_the_ratio_and_merge_their_histograms() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let compare =
        "compare --on sim --sync full,delta --nodes 10 --duration 10s --repetitions 3 --quiet --out all";
    for command in [compare, &format!("{compare} --overwrite"), &format!("{compare} --resume"), "report all"]
    {
        let output = clean_command(binary())
            .current_dir(dir.path())
            .args(command.split(' '))
            .output()
            .expect("the binary runs");
        assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));

        let read =
            |name: &str| fs::read_to_string(dir.path().join("all").join(name)).expect("the file exists");
        let out = dir.path().join("all");
        let [full, delta] =
            [0, 1].map(|first| results(&out)[first..].iter().step_by(2).map(bandwidth).sum::<f64>());
        assert!(is_near(summary(&out).headline.expect("a headline").ratio, full / delta, 1e-9), "{command}");
        assert!(read("histograms/delta.convergence.hgrm").ends_with(" 300]\n"), "{command}");
    }
}

#[test]
fn a_digest_after_a_warm_boot_has_the_entropy_of_an_hour_of_writes() {
    let [digest] = &simulated(
        "--sync digest --nodes 1000 --set workload.writes_per_second=0 --set phases.crash_round=false \
         --seconds 3 --set cluster.age=1h",
    )[..] else {
        panic!("one variant")
    };

    // A node takes part in two exchanges per second.
    let bytes = digest.number(metric::BANDWIDTH_FOR.of_type("digest")) / 2.0;
    // Each version has a Poisson distribution with the mean 3.6, and so an entropy of 2.9 bits.
    // Without compression it takes a byte.
    assert!((1_000.0 * 2.9 / 8.0..500.0).contains(&bytes), "{bytes}");
    assert!(digest.number(metric::ZSTD_SAVED) > 0.4);
}

#[test]
#[ignore = "slow: runs several comparisons"]
fn tripling_the_default_duration_does_not_change_bandwidth() {
    let baseline = simulated("--nodes 40 --set phases.crash_round=false");
    let long = simulated("--nodes 40 --set phases.crash_round=false --duration 105s");
    for (baseline, long) in baseline.iter().zip(&long) {
        assert!(is_near(bandwidth(baseline), bandwidth(long), 0.02), "{}", baseline.labels.variant);
    }
}

/// The rows of a simulation with the default repetitions.
fn default_rows(line: &str) -> Vec<Row> {
    let dir = tempfile::tempdir().expect("a temporary directory");
    normalized_stdout(&mut raw_command(dir.path(), &format!("{line} --on sim --quiet --out out")), 0);
    summary(&dir.path().join("out")).rows
}

#[test]
#[ignore = "slow: runs several comparisons"]
fn a_row_is_the_same_alone_in_a_comparison_and_in_a_sweep() {
    let alone = &default_rows("run --sync delta --nodes 12 --rate 1")[0];
    let compared = &default_rows("compare --nodes 12 --rate 1")[2];
    let swept = &default_rows("run --sync delta --nodes 5,12 --rate 20,1")[3];

    for metric in
        [metric::BANDWIDTH, metric::CONVERGENCE, metric::CONVERGENCE.at(Statistic::Max), metric::WRITES]
    {
        assert_eq!([compared.number(metric), swept.number(metric)], [alone.number(metric); 2], "{metric}");
    }
    assert_eq!(compared.number(metric::DETECTION), alone.number(metric::DETECTION));
    assert_eq!([alone, compared, swept].map(|row| row.samples.crashes), [3, 3, 3]);
}

#[test]
fn only_small_and_short_scenarios_run_three_times() {
    for options in ["--nodes 300,301 --duration 1s", "--nodes 2 --set phases.measure=5m,301s"] {
        let rows = default_rows(&format!("run --preset idle {options}"));
        assert_eq!([0, 1].map(|row| rows[row].samples.runs), [3, 1], "{options}");
        assert_eq!(
            [0, 1].map(|row| rows[row].value(metric::BANDWIDTH).stddev.is_some()),
            [true, false],
            "{options}"
        );
    }
}
