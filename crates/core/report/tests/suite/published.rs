//! Checks that the documents quote the kept results correctly. If a table differs, the test prints the right
//! one.

use rumormill_load::{LoadResult, rate};
use rumormill_metrics::{RunResult, Summary, VariantResult};
use rumormill_protocol::units;
use rumormill_report::{Detail, comparison};

const README: &str = include_str!("../../../../../README.md");
const METRICS: &str = include_str!("../../../../../docs/results/measurements.md");
const REAL_NODES: &str = include_str!("../../../../../docs/results/models.md");

/// The text of a kept result.
macro_rules! kept {
    ($directory:expr) => {
        include_str!(concat!("../../../../../bench-results/", $directory, "/result.json"))
    };
}

/// The kept cells of the experiment on state: number of the directory, cluster size, compression and strategy.
macro_rules! state {
    ($number:literal, $nodes:literal, $compression:literal, $sync:literal) => {
        kept!(concat!("state/", $number, "-nodes=", $nodes, "-compression=", $compression, "-sync=", $sync))
    };
}

fn result(text: &str) -> RunResult {
    let result: RunResult = serde_json::from_str(text).expect("a result");
    assert!(result.verdict.status.is_valid(), "only valid results are quoted: {:?}", result.verdict);
    result
}

fn variant(text: &str) -> VariantResult {
    let mut result = result(text);
    assert_eq!(result.variants.len(), 1, "a cell has one variant");
    result.variants.remove(0)
}

/// A row of a Markdown table.
fn row(cells: impl IntoIterator<Item = String>) -> String {
    format!("| {} |\n", cells.into_iter().collect::<Vec<_>>().join(" | "))
}

fn table(head: &[&str], rows: impl IntoIterator<Item = String>) -> String {
    let rule = format!("|{}\n", "---|".repeat(head.len()));
    row(head.iter().map(|&name| name.to_owned())) + &rule + &rows.into_iter().collect::<String>()
}

fn is_shown(table: &str) {
    let is_found = METRICS.contains(table.trim()) || REAL_NODES.contains(table.trim());
    assert!(is_found, "docs/results/measurements.md or docs/results/models.md should show:\n{table}");
}

#[test]
fn the_readme_shows_the_output_of_a_kept_result() {
    let shown = comparison(&result(kept!("compare-10000")), &[], Detail::Main);
    let block = README.split("```").find(|block| block.starts_with("\nfull needs "));
    for line in block.expect("README has the output of a command").lines() {
        assert!(
            shown.lines().any(|other| other == line),
            "README shows {line:?}, and not a line of:\n{shown}"
        );
    }
}

#[test]
fn the_table_of_state_transfer_equals_the_kept_results() {
    let wire = |text| units::bytes(variant(text).bandwidth.wire_bytes_per_node_per_second.mean);
    let rows = [
        (
            "full state every second",
            [
                state!("001", "100", "zstd", "full"),
                state!("007", "1000", "zstd", "full"),
                state!("013", "10000", "zstd", "full"),
            ],
        ),
        (
            "without compression",
            [
                state!("004", "100", "none", "full"),
                state!("010", "1000", "none", "full"),
                state!("016", "10000", "none", "full"),
            ],
        ),
        (
            "deltas",
            [
                state!("002", "100", "zstd", "delta-tree"),
                state!("008", "1000", "zstd", "delta-tree"),
                state!("014", "10000", "zstd", "delta-tree"),
            ],
        ),
        (
            "digests every second",
            [
                state!("003", "100", "zstd", "digest"),
                state!("009", "1000", "zstd", "digest"),
                state!("015", "10000", "zstd", "digest"),
            ],
        ),
        (
            "without compression",
            [
                state!("006", "100", "none", "digest"),
                state!("012", "1000", "none", "digest"),
                state!("018", "10000", "none", "digest"),
            ],
        ),
    ];
    let rows = rows.map(|(name, cells)| row([name.to_owned()].into_iter().chain(cells.map(wire))));
    is_shown(&table(&["wire bytes per node and second", "100 nodes", "1,000", "10,000"], rows));
}

#[test]
fn the_table_of_detection_with_loss_equals_the_kept_results() {
    let rows = [
        (
            "0%",
            [
                kept!("detection/001-loss=0.0/r01"),
                kept!("detection/001-loss=0.0/r02"),
                kept!("detection/001-loss=0.0/r03"),
            ],
        ),
        (
            "1%",
            [
                kept!("detection/002-loss=0.01/r01"),
                kept!("detection/002-loss=0.01/r02"),
                kept!("detection/002-loss=0.01/r03"),
            ],
        ),
        (
            "5%",
            [
                kept!("detection/003-loss=0.05/r01"),
                kept!("detection/003-loss=0.05/r02"),
                kept!("detection/003-loss=0.05/r03"),
            ],
        ),
        (
            "10%",
            [
                kept!("detection/004-loss=0.1/r01"),
                kept!("detection/004-loss=0.1/r02"),
                kept!("detection/004-loss=0.1/r03"),
            ],
        ),
    ];
    let rows = rows.map(|(loss, runs)| {
        let runs = runs.map(variant);
        let middle = |times: fn(&VariantResult) -> &Summary| {
            let mut medians = runs.each_ref().map(|run| times(run).p50);
            medians.sort_unstable();
            units::duration_us(medians[1])
        };
        let sum = |count: fn(&VariantResult) -> u64| units::count(runs.iter().map(count).sum());
        row([
            loss.to_owned(),
            middle(|run| &run.detection.first_suspect_us),
            middle(|run| &run.detection.first_dead_us),
            middle(|run| &run.detection.all_dead_us),
            sum(|run| run.detection.undetected),
            sum(|run| run.detection.false_suspicions),
            sum(|run| run.detection.false_positives),
        ])
    });
    is_shown(&table(
        &[
            "loss",
            "first suspicion",
            "first declared dead",
            "known to all",
            "undetected",
            "false suspicions",
            "false positives",
        ],
        rows,
    ));
}

#[test]
fn the_table_of_epidemics_equals_the_kept_results() {
    let rows = [
        (
            "push",
            [
                kept!("epidemics/001-calls=rounds-spread=push"),
                kept!("epidemics/003-calls=poisson-spread=push"),
                kept!("epidemics/005-calls=periodic-spread=push"),
            ],
        ),
        (
            "push-pull",
            [
                kept!("epidemics/002-calls=rounds-spread=push-pull"),
                kept!("epidemics/004-calls=poisson-spread=push-pull"),
                kept!("epidemics/006-calls=periodic-spread=push-pull"),
            ],
        ),
    ];
    let rounds = |text| {
        let epidemic = variant(text).epidemic.expect("an epidemic");
        format!("{:.1}", epidemic.rounds_to_100.mean)
    };
    let rows = rows.map(|(name, cells)| row([name.to_owned()].into_iter().chain(cells.map(rounds))));
    is_shown(&table(&["spread", "synchronous rounds", "Poisson clocks", "periodic clocks"], rows));
}

#[test]
fn the_table_of_backends_equals_the_kept_result() {
    let result = result(kept!("backends"));
    let [sim, local] = &result.variants[..] else { panic!("two backends") };
    let of = |name: &str, metric: fn(&VariantResult) -> f64, shown: fn(f64) -> String| {
        let [sim, local] = [sim, local].map(metric);
        let difference = (sim / local - 1.0) * 100.0;
        let sign = if difference < 0.0 { "−" } else { "+" };
        row([name.to_owned(), shown(local), shown(sim), format!("{sign}{:.1}%", difference.abs())])
    };
    let time = |us: f64| units::duration_us(us as u64);
    let rows = [
        of(
            "wire bytes per node and second",
            |v| v.bandwidth.wire_bytes_per_node_per_second.mean,
            units::bytes,
        ),
        of("packets per node and second", |v| v.bandwidth.packets_per_node_per_second, units::significant),
        of("crash until first declared dead, p50", |v| v.detection.first_dead_us.p50 as f64, time),
        of("a write reaches a node, p50", |v| v.convergence.pairs_us.p50 as f64, time),
    ];
    is_shown(&table(&["metric", "local", "sim", "difference"], rows));
}

#[test]
fn the_table_of_10_000_real_nodes_equals_the_kept_results() {
    let runs = [
        ("idle", kept!("real-10000/idle")),
        ("10 writes of 1 kB per second", kept!("real-10000/writes")),
        ("100 crashes", kept!("real-10000/crash")),
    ];
    let rows = runs.map(|(name, text)| {
        let result: serde_json::Value = serde_json::from_str(text).expect("a result");
        let variant = &result["variants"][0];
        let number = |path| variant.pointer(path).and_then(serde_json::Value::as_f64).expect("a number");
        row([
            name.to_owned(),
            variant["clock"].as_str().expect("a text").to_owned(),
            result["verdict"]["status"].as_str().expect("a text").to_owned(),
            units::bytes_per_second(number("/bandwidth/wire_bytes_per_node_per_second/mean")),
            units::bytes(number("/peak_rss_bytes")),
            units::seconds(number("/wall_seconds")),
        ])
    });
    is_shown(&table(&["scenario", "clock", "verdict", "bandwidth", "memory", "wall clock"], rows));
}

/// Bytes and times differ by at most 10 %.
#[test]
fn simulated_memberlist_matches_the_library() {
    let sizes = [kept!("library/100"), kept!("library/1000")].map(result);
    let mut rows = Vec::new();
    let time = |us: f64| units::duration_us(us as u64);
    let metrics: [(&str, Read, Show); 4] = [
        ("sent per node and second", |v| v.bandwidth.wire_bytes_per_node_per_second.mean, units::bytes),
        ("IP packets per node and second", |v| v.bandwidth.packets_per_node_per_second, units::significant),
        ("the first node declares a crashed one dead, p50", |v| v.detection.first_dead_us.p50 as f64, time),
        ("all nodes know of a crash, p50", |v| v.detection.all_dead_us.p50 as f64, time),
    ];
    for (name, metric, shown) in metrics {
        let mut cells = vec![name.to_owned()];
        for result in &sizes {
            let [sim, real] = &result.variants[..] else { panic!("two variants") };
            let [sim, real] = [sim, real].map(metric);
            assert!((sim / real - 1.0).abs() <= 0.1, "{name}: {sim} simulated, {real} measured");
            cells.extend([shown(real), shown(sim)]);
        }
        rows.push(row(cells));
    }
    is_shown(&table(&["metric", "100 nodes", "simulated", "1,000 nodes", "simulated"], rows));
}

/// A metric of a variant.
type Read = fn(&VariantResult) -> f64;

/// Formats a metric.
type Show = fn(f64) -> String;

/// Idle bytes differ by at most 25 %, and times by at most 15 %.
/// A pause of 12 s kills no node, and all others notice one of 30 s.
#[test]
fn simulated_cassandra_nodes_match_real_ones() {
    let sizes = [
        [kept!("cassandra/real-6"), kept!("cassandra/simulated-6")],
        [kept!("cassandra/real-12"), kept!("cassandra/simulated-12")],
    ];
    let metrics: [(&str, Read); 3] = [
        ("sent per node and second, idle", |v| {
            v.bandwidth.undisturbed_wire_bytes_per_node_per_second.unwrap_or_default()
        }),
        ("a node knows of a crash, mean", |v| v.detection.pairs_us.mean as f64),
        ("all nodes know of a crash, mean", |v| v.detection.all_dead_us.mean as f64),
    ];
    let mut rows = Vec::new();
    for [real, sim] in sizes.map(|pair| pair.map(variant)) {
        assert_eq!((real.program_version.as_deref(), real.nodes), (Some("5.0.9"), sim.nodes));
        let nodes = real.nodes.to_string();
        for (index, (name, metric)) in metrics.into_iter().enumerate() {
            let (limit, shown): (f64, Show) =
                if index == 0 { (0.25, units::bytes) } else { (0.15, |us| units::duration_us(us as u64)) };
            let [real, sim] = [&real, &sim].map(metric);
            assert!((sim / real - 1.0).abs() <= limit, "{name}: {sim} simulated, {real} measured");
            rows.push(row([nodes.clone(), name.to_owned(), shown(real), shown(sim)]));
        }
        let [real, sim] = [&real, &sim].map(|v| {
            let deaths = v.detection.deaths_in_reach.expect("a false positive");
            // The long pause begins after 82 s.
            assert!(
                deaths.nodes == 1
                    && deaths.from_us > 82_000_000
                    && v.detection.false_positives_by_several == 1,
                "{deaths:?}"
            );
            units::duration_us(deaths.longest_us)
        });
        rows.push(row([nodes, "a node counts as dead in a pause of 30 s".to_owned(), real, sim]));
    }
    is_shown(&table(&["nodes", "metric", "real nodes", "simulated"], rows));
}

#[test]
fn the_table_of_real_load_tests_equals_the_kept_results() {
    let results = [
        include_str!("../../../../../bench-results/real-load/rumormill/load.json"),
        include_str!("../../../../../bench-results/real-load/chitchat/load.json"),
        include_str!("../../../../../bench-results/real-load/libp2p/load.json"),
        include_str!("../../../../../bench-results/real-load/serf/load.json"),
    ];
    let rows = results.map(|text| {
        let result: LoadResult = serde_json::from_str(text).expect("a load test");
        let [variant] = &result.variants[..] else { panic!("one variant") };
        assert!(result.finished && variant.confirmed, "{}", variant.answer);
        let mut steps = variant.steps_by_rate().into_iter();
        let step = steps
            .find(|step| step.offered_per_second == variant.sustained_writes_per_second)
            .expect("a step has the rate");
        let p99 = step.convergence_p99.expect("the step has writes").to_string();
        row([
            variant.name.clone(),
            variant.sustained(),
            rate(step.delivered_per_second),
            p99,
            units::bytes_per_second(step.bandwidth_bytes_per_second),
        ])
    });
    is_shown(&table(&["real nodes", "sustained", "delivered", "p99", "sent per node"], rows));
}
