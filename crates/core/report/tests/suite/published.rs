//! Checks that the docs match the saved results. On a mismatch, the test prints the correct table.

use std::{fs, path::Path};

use rumormill_load::{LoadResult, rate, writes_per_second};
use rumormill_metrics::{EpidemicRun, RunResult, Summary, VariantResult};
use rumormill_protocol::units;
use rumormill_report::{Detail, Report};
use serde::de::DeserializeOwned;

use crate::support::render;

const README: &str = include_str!("../../../../../README.md");
const METRICS: &str = include_str!("../../../../../docs/results/measurements.md");
const REAL_NODES: &str = include_str!("../../../../../docs/results/models.md");

/// Parses a file in `bench-results/`.
#[expect(clippy::disallowed_methods, reason = "only this test reads files, not the library")]
fn saved<T: DeserializeOwned>(name: &str) -> T {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../bench-results").join(name);
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{name}: {error}"));
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("{name}: {error}"))
}

fn variant(directory: &str) -> VariantResult {
    let mut result: RunResult = saved(&format!("{directory}/result.json"));
    assert!(result.verdict.status.is_valid(), "only valid results are quoted: {:?}", result.verdict);
    result.variants.remove(0)
}

/// All runs in a directory, in the order of its summary.
fn variants(directory: &str) -> Vec<VariantResult> {
    let summary: rumormill_report::Summary = saved(&format!("{directory}/summary.json"));
    summary.runs.iter().map(|run| variant(&format!("{directory}/{}", run.directory))).collect()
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
fn the_readme_shows_the_output_of_a_saved_result() {
    let report = Report { summary: saved("compare-10000/summary.json"), ..Report::default() };
    let shown = render(&report, Detail::Summary);
    let block = README.split("```").find(|block| block.contains("\ncluster   10,000 "));
    let lines =
        block.expect("the README shows the output").lines().skip_while(|line| !line.starts_with("cluster "));

    // The status line ends with a path, which isn't part of the result.
    for line in lines.filter(|line| !line.starts_with(&format!("{}  ", report.summary.status))) {
        assert!(
            shown.lines().any(|other| line
                .strip_suffix(" ...")
                .map_or(other == line, |start| other.starts_with(start))),
            "README shows {line:?}, and not a line of:\n{shown}"
        );
    }
}

#[test]
fn the_table_of_state_transfer_equals_the_saved_results() {
    let rows = [
        ("full state every second", "full", "zstd"),
        ("without compression", "full", "none"),
        ("deltas", "delta-tree", "zstd"),
        ("digests every second", "digest", "zstd"),
        ("without compression", "digest", "none"),
    ];
    let rows = rows.map(|(name, sync, compression)| {
        let cells = [100, 1_000, 10_000].map(|nodes| {
            let run = variant(&format!("state/{sync}-nodes={nodes}-compression={compression}-r1"));
            units::bytes(run.bandwidth.wire_bytes_per_node_per_second.mean)
        });
        row([name.to_owned()].into_iter().chain(cells))
    });

    is_shown(&table(&["wire bytes per node per second", "100 nodes", "1,000", "10,000"], rows));
}

#[test]
fn the_table_of_detection_with_loss_equals_the_saved_results() {
    let rows = [("0%", "0.0"), ("1%", "0.01"), ("5%", "0.05"), ("10%", "0.1")].map(|(loss, value)| {
        let runs = [1, 2, 3].map(|run| variant(&format!("detection/delta-tree-loss={value}-r{run}")));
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
fn the_table_of_epidemics_equals_the_saved_results() {
    let rows = ["push", "push-pull"].map(|spread| {
        let cells = ["rounds", "poisson", "periodic"].map(|calls| {
            let run: EpidemicRun =
                saved(&format!("epidemics/epidemic-calls={calls}-spread={spread}-r1/result.json"));
            assert!(run.verdict.status.is_valid());
            format!("{:.1}", run.epidemic.rounds_to_100.mean)
        });
        row([spread.to_owned()].into_iter().chain(cells))
    });
    is_shown(&table(&["spread", "synchronous rounds", "Poisson clocks", "periodic clocks"], rows));
}

#[test]
fn the_table_of_backends_equals_the_saved_result() {
    let [sim, local] = &variants("backends")[..] else { panic!("two backends") };
    let of = |name: &str, metric: fn(&VariantResult) -> f64, shown: fn(f64) -> String| {
        let [sim, local] = [sim, local].map(metric);
        let difference = (sim / local - 1.0) * 100.0;
        let sign = if difference < 0.0 { "−" } else { "+" };
        row([name.to_owned(), shown(local), shown(sim), format!("{sign}{:.1}%", difference.abs())])
    };
    let time = |us: f64| units::duration_us(us as u64);

    let rows = [
        of(
            "wire bytes per node per second",
            |v| v.bandwidth.wire_bytes_per_node_per_second.mean,
            units::bytes,
        ),
        of("packets per node per second", |v| v.bandwidth.packets_per_node_per_second, units::significant),
        of("crash until first declared dead, p50", |v| v.detection.first_dead_us.p50 as f64, time),
        of("a write reaches a node, p50", |v| v.convergence.delivery_latency_us.p50 as f64, time),
    ];

    is_shown(&table(&["metric", "local", "sim", "difference"], rows));
}

#[test]
fn the_table_of_10_000_real_nodes_equals_the_saved_results() {
    let runs = [
        ("idle", "real-10000/idle"),
        ("10 writes of 1 kB per second", "real-10000/writes"),
        ("100 crashes", "real-10000/crash"),
    ];
    let rows = runs.map(|(name, directory)| {
        let result: serde_json::Value = saved(&format!("{directory}/result.json"));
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

    is_shown(&table(&["scenario", "clock", "verdict", "bandwidth", "harness memory", "wall clock"], rows));
}

/// Bytes and times differ by at most 10%.
#[test]
fn simulated_memberlist_matches_the_library() {
    let sizes = ["library/100", "library/1000"].map(variants);
    let mut rows = Vec::new();
    let time = |us: f64| units::duration_us(us as u64);
    let metrics: [(&str, Read, Show); 4] = [
        ("sent per node per second", |v| v.bandwidth.wire_bytes_per_node_per_second.mean, units::bytes),
        ("IP packets per node per second", |v| v.bandwidth.packets_per_node_per_second, units::significant),
        ("the first node declares a crashed one dead, p50", |v| v.detection.first_dead_us.p50 as f64, time),
        ("all nodes know of a crash, p50", |v| v.detection.all_dead_us.p50 as f64, time),
    ];

    for (name, metric, shown) in metrics {
        let mut cells = vec![name.to_owned()];
        for runs in &sizes {
            let [sim, real] = &runs[..] else { panic!("two variants") };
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

/// Idle bandwidth must agree within 25%, and latencies within 15%. A 12 s pause causes no false positive,
/// while a 30 s pause is detected.
#[test]
fn simulated_cassandra_nodes_match_real_ones() {
    let sizes =
        [["cassandra/real-6", "cassandra/simulated-6"], ["cassandra/real-12", "cassandra/simulated-12"]];
    let metrics: [(&str, Read); 3] = [
        ("sent per node per second, idle", |v| {
            v.bandwidth.fault_free_wire_bytes_per_node_per_second.unwrap_or_default()
        }),
        ("a node knows of a crash, mean", |v| v.detection.detection_latency_us.mean as f64),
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
            let details = v.detection.false_positive_details.expect("a false positive");
            // The long pause begins after 82 s.
            assert_eq!(details.nodes, 1, "{details:?}");
            assert!(details.from_us > 82_000_000, "{details:?}");
            assert_eq!(v.detection.false_positives_multi_observer, 1, "{details:?}");
            units::duration_us(details.longest_us)
        });
        rows.push(row([nodes, "a node counts as dead in a pause of 30 s".to_owned(), real, sim]));
    }

    is_shown(&table(&["nodes", "metric", "real nodes", "simulated"], rows));
}

#[test]
fn the_table_of_real_load_tests_equals_the_saved_results() {
    let rows = ["rumormill", "chitchat", "libp2p", "serf"].map(|name| {
        let result: LoadResult = saved(&format!("real-load/{name}/load.json"));
        let [variant] = &result.variants[..] else { panic!("one variant") };
        assert!(result.finished, "{}", variant.name);
        assert!(variant.confirmed, "{}", variant.name);

        // The last step at this rate is the one that confirmed it.
        let step = variant
            .steps
            .iter()
            .rfind(|step| step.offered_per_second == variant.sustained_writes_per_second)
            .expect("a step has the rate");
        let p99 = step.convergence_p99.expect("the step has writes").to_string();
        let bound = if variant.is_lower_bound() { "at least " } else { "" };
        row([
            variant.name.clone(),
            format!("{bound}{}", writes_per_second(variant.sustained_writes_per_second)),
            rate(step.delivered_per_second),
            p99,
            units::bytes_per_second(step.bandwidth_bytes_per_second),
        ])
    });

    is_shown(&table(&["real nodes", "sustained", "delivered", "p99", "sent per node"], rows));
}
