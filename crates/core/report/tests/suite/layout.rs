//! Which metrics the terminal shows for synthetic runs, and how it marks them.

use itertools::Itertools;
use rumormill_report::Detail;
use rumormill_results::{Difference, FaultReport, FleetResult, NotChecked, Run, metric};
use rumormill_scenario::FaultKind;

use crate::support::{
    Synthetic, busy, collect, evaluate, histogram, named, render, report, row, run, saturated,
};

fn summary(runs: &[Run]) -> String {
    render(&report(runs), Detail::Summary)
}

fn all_metrics(runs: &[Run]) -> String {
    render(&report(runs), Detail::AllMetrics)
}

#[test]
fn a_busy_machine_invalidates_latencies_and_a_saturated_one_all_metrics() {
    let [full, digest, delta] = ["full", "digest", "delta"].map(|name| run(name, 500.0).writes(&[(30, 800)]));
    let text = summary(&[full.problem(saturated()), digest.problem(busy()), delta]);
    assert_eq!(row(&text, "full [1]"), ["500 B/s !", "–", "800 µs !", "800 µs !", "INVALID"]);
    assert_eq!(row(&text, "digest [1]"), ["500 B/s", "–", "800 µs !", "800 µs !", "INVALID"]);
    assert_eq!(row(&text, "delta"), ["500 B/s", "1.00×", "800 µs", "800 µs", "–"]);
}

#[test]
fn extra_columns_appear_by_fixed_rules() {
    let extras = |change: &dyn Fn(&mut Run)| {
        let text = summary(&[run("delta", 1.0), run("other", 1.0).with(change)]);
        row(&text, "other")[2..].join(", ")
    };

    for (count, shown) in [(0, ""), (7, "7")] {
        assert_eq!(extras(&|variant| variant.metrics.set(metric::UNDELIVERED, count)), shown);
        assert_eq!(extras(&|variant| variant.metrics.set(metric::LOST_KEYS, count)), shown);
        assert_eq!(extras(&|variant| variant.metrics.set(metric::DIVERGED, count)), shown);
        assert_eq!(extras(&|variant| variant.metrics.set(metric::FALSE_POSITIVES, count)), shown);
    }

    for (fraction, mentions) in [(0.05, 0), (0.06, 1)] {
        let other = run("other", 1.0).with(|run| run.metrics.set(metric::SUPERSEDED, fraction));
        assert_eq!(summary(&[run("delta", 1.0), other]).matches("superseded").count(), mentions);
    }

    assert_eq!(extras(&|variant| variant.metrics.set(metric::BANDWIDTH_CROSS_ZONE, 125.0)), "125 B/s");
}

#[test]
fn rows_without_the_state_of_the_others_are_marked() {
    let stateful = |name| {
        run(name, 1.0).with(|variant| {
            variant.conditions.workload.state_bytes_per_node = Some(100_000.0);
        })
    };

    let mixed = summary(&[stateful("delta"), run("other", 1.0)]);
    assert!(mixed.contains("no state to replicate for other\n"), "{mixed}");
    assert!(!summary(&[stateful("delta"), stateful("other")]).contains("no state"));
}

#[test]
fn a_library_without_checksums_is_marked() {
    let unchecked = run("other", 1.0).with(|variant| {
        variant.conditions.workload.writes_per_second = 1.0;
        variant.details.not_checked = Some(NotChecked::NoChecksums);
    });

    let text = summary(&[run("delta", 1.0), unchecked]);
    assert!(text.contains("? values not checked for other:"), "{text}");
    assert!(!text.contains("replicas equal"), "{text}");
}

#[test]
fn a_percentile_of_few_samples_is_shown_with_their_number() {
    let text = summary(&[run("delta", 1.0).with(|variant| {
        variant.metrics.set(metric::FAILURES, 10);
        variant.set_distribution(metric::DETECTION, histogram((1..=10).map(|crash| 50 * crash)));
    })]);
    assert_eq!(row(&text, "detection")[2..], ["450 µs", "500 µs", "500 µs", "10"]);
}

#[test]
fn a_wide_table_stays_whole_and_keeps_the_metrics_with_thresholds() {
    let runs = [
        run("delta", 2_000.0)
            .with(|run| run.metrics.set(metric::BANDWIDTH_CROSS_ZONE, 1.0))
            .with(|run| run.metrics.set(metric::BANDWIDTH_NODE_P99, 1.0))
            .at("cluster.nodes=1000, node.preset=memberlist-lan"),
        run("full", 84_200.0).problem(saturated()).at("cluster.nodes=10, node.preset=lan"),
    ];
    let text = render(&evaluate(&runs, "bandwidth-node-p99 < 1kB/s"), Detail::Summary);
    assert!(text.contains("  bandwidth-node"), "a metric with a threshold has a column: {text}");
    let rows: Vec<_> = text.lines().filter(|line| line.starts_with("✓ delta ")).collect();
    assert_eq!(rows.len(), 1, "{text}");
    assert!(rows.iter().all(|row| row.contains("1,000") && row.contains("memberlist-lan")), "{text}");
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
}

#[test]
fn conflicts_have_rows_if_they_were_measured() {
    assert!(!all_metrics(&[run("full", 1.0)]).contains(&named("conflicts").label()));
    let shared = run("delta", 1.0).with(|variant| {
        variant.metrics.set(metric::CONFLICTS, 12);
    });
    let text = all_metrics(&[run("full", 1.0), shared]);
    assert_eq!(row(&text, &named("conflicts").label()), ["–", "12"]);
}

fn fault(kind: FaultKind, at: i64, until: Option<i64>, healed: Option<u64>) -> FaultReport {
    FaultReport {
        kind,
        nodes: 20,
        at_us: at * 1_000_000,
        until_us: until.map(|until| until * 1_000_000),
        healed_us: healed.map(|healed| healed * 1_000_000),
        converged_us: Some(0),
        ..FaultReport::default()
    }
}

#[test]
fn individual_faults_have_rows() {
    let text = all_metrics(&[run("full", 1.0).with(|variant| {
        variant.details.faults =
            vec![fault(FaultKind::Partition, 5, Some(25), Some(3)), fault(FaultKind::Crash, 6, None, None)];
    })]);

    assert_eq!(row(&text, "1: back to normal after partition of 20 nodes, 5.00 s to 25.0 s"), ["3.00 s"]);
    assert_eq!(row(&text, "2: back to normal after crash of 20 nodes, 6.00 s"), ["–"]);

    let restarts = (1..=50).map(|at| fault(FaultKind::Restart, at, Some(at + 1), Some(1))).collect();
    let text = all_metrics(&[run("full", 1.0).with(|variant| variant.details.faults = restarts)]);
    assert_eq!(text.matches("restart of").count(), 40);
}

#[test]
fn all_metrics_include_traffic_categories_cross_checks_and_the_commit() {
    let mut run = run("delta", 10_000.0).with(|variant| {
        variant.metrics.set(metric::BANDWIDTH_FOR.of_type("delta"), 7_000.0);
        variant.details.transport.submitted_wire_bytes = 1_000_000;
        variant.metrics.set(metric::KERNEL_TOTAL, 1_000_500);
        variant.details.fleet = Some(FleetResult { time_uncertainty_us: 431, ..FleetResult::default() });
    });
    run.origin.machine.commit = "0123456789ab-dirty".into();

    let text = all_metrics(&[run]);
    assert_eq!(row(&text, &named("bandwidth-for-delta").label()), ["7.00 kB/s"]);
    for value in ["1,000,000", "1,000,500", "431 µs", "0123456789ab-dirty"] {
        assert!(text.contains(value), "{value}: {text}");
    }
}

#[test]
fn differences_between_backends_are_shown_with_their_tolerances() {
    let difference = |metric: &str, value, allowed, within| Difference {
        variant: "sim".into(),
        reference: "local".into(),
        metric: named(metric),
        value,
        expected: 2_000.0,
        allowed,
        within,
    };
    let differences = [
        difference("bandwidth-mean", 2_020.0, Some(60.0), Some(true)),
        difference("bandwidth-for-probe", 1_000.0, None, None),
        difference("first-dead-p50", 6_000.0, Some(200.0), None),
        difference("convergence-p50", 1_000.0, Some(200.0), Some(false)),
        Difference { expected: 0.0, ..difference("false-suspicions", 3.0, None, None) },
    ];

    let table = |local: Run| {
        let mut builder = collect(&[run("sim", 2_020.0), local]);
        builder.add_differences(&differences);
        let text = render(&builder.report(), Detail::AllMetrics);
        text.split("\n\n").filter(|part| part.contains("sim vs. local")).join("\n")
    };

    let text = table(run("local", 2_000.0));
    for (name, cells) in [
        ("bandwidth-mean", ["+1.00%", "3.00%", "within"]),
        ("bandwidth-for-probe", ["-50.0%", "–", "–"]),
        ("first-dead-p50", ["+200%", "10.0%", "few samples"]),
        ("convergence-p50", ["-50.0%", "10.0%", "OUTSIDE"]),
        ("false-suspicions", ["from 0", "–", "–"]),
    ] {
        assert_eq!(row(&text, &named(name).label()), cells);
    }
    assert!(table(run("local", 2_000.0).problem(saturated())).contains("+1.00% !"));
}

#[test]
fn a_threshold_names_its_implied_statistic_and_answers_in_its_unit() {
    let runs = [run("delta", 1_000.0).writes(&[(100, 2_000_000)])];
    let text = |threshold| render(&evaluate(&runs, threshold), Detail::Summary);

    assert!(text("convergence <= 6s").contains("convergence <= 6s: 2.00 s (median)\n"));
    assert!(text("convergence-p50 <= 6s").contains("convergence-p50 <= 6s: 2.00 s\n"));
    assert!(text("bandwidth <= 5kbit/s").contains("5kbit/s: 1.00 kB/s (8.00 kbit/s)\n"));
}

#[test]
fn the_conditions_describe_unusual_runs() {
    let conditions = |change: fn(&mut Run)| summary(&[run("delta", 1.0).with(change)]);
    assert!(conditions(|run| run.conditions.workload.writes_per_second = 1.0).contains("1 write/s"));
    assert!(
        conditions(|run| run.conditions.workload.rate_range = Some([5.0, 200.0]))
            .contains("5 to 200 writes/s")
    );
    assert!(conditions(|run| run.conditions.measured_seconds = 0.0).contains("stopped before measuring"));
}

#[test]
fn each_caveat_appears_once() {
    let runs = [("a", "No TLS."), ("b", "No TLS. No hints.")]
        .map(|(name, text)| run(name, 1.0).with(|run| run.conditions.limitations = Some(text.to_owned())));
    assert_eq!(summary(&runs).matches("No TLS.").count(), 1);
}
