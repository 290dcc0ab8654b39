//! Tests of the comparison of two results as text.

use rumormill_diff::{ComparedMetric, Comparison, Conclusion, Diff, Finding, Method, Sides};
use rumormill_metrics::Metric;

fn row(metric: &str, old: f64, new: f64, finding: Finding) -> ComparedMetric {
    let change = Some(new / old - 1.0).filter(|change| change.is_finite());
    ComparedMetric {
        cell: String::new(),
        variant: "delta".into(),
        metric: Metric::find(metric).expect("a metric"),
        old,
        new,
        old_measured: old,
        new_measured: new,
        old_is_bound: false,
        new_is_bound: false,
        change,
        noise: Some(0.02),
        rank_probability: None,
        probability: Some(1e-6),
        corrected: Some(1e-5),
        finding,
        repetitions_needed: None,
        reason: None,
    }
}

/// A comparison without limits.
fn compared(rows: Vec<ComparedMetric>) -> Comparison {
    let diff =
        Diff { method: Method::Statistical, repetitions: [1, 1], min_effect: 0.05, family_level: 0.05, rows };
    let is_worse = diff.regressions().next().is_some();
    let conclusion = if is_worse { Conclusion::Regression } else { Conclusion::NoRegression };
    Comparison {
        conclusion,
        diff,
        broken_limits: None,
        settings: Default::default(),
        sides: Sides { old: Vec::new(), new: Vec::new() },
    }
}

fn shown(rows: Vec<ComparedMetric>) -> String {
    compared(rows).text()
}

#[test]
fn a_regression_is_reported_with_its_block_and_metric() {
    let text = shown(vec![
        row("bandwidth.wire_bytes_per_node_per_second.mean", 1_000.0, 1_100.0, Finding::Worse),
        row("bandwidth.by_cause_bytes_per_node_per_second.delta", 500.0, 600.0, Finding::Worse),
        row("convergence.t100_us.p99", 400_000.0, 410_000.0, Finding::Chance),
        row("detection.undetected", 0.0, 0.0, Finding::Same),
    ]);
    let verdict = text
        .split("REGRESSION: the second result or setting is worse in these metrics\n")
        .nth(1)
        .expect("a regression");
    assert_eq!(
        verdict,
        "  bandwidth: delta: Bandwidth (sent per node), mean: +10.0 %\n  bandwidth: delta: Sent for delta: +20.0 %\n"
    );
    let wire = text.lines().find(|line| line.contains("Bandwidth (sent per node), mean")).expect("a line");
    let cells: Vec<_> = wire.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect();
    assert_eq!(cells, ["Bandwidth (sent per node), mean", "1.00 kB/s", "1.10 kB/s", "1.100 ±0.020", "WORSE"]);
    assert!(text.contains("Convergence (all nodes have a write), p99"), "{text}");
    assert!(
        !text.contains("Dead nodes that some node missed"),
        "a metric that is 0 on both sides has no row: {text}"
    );
    assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");
}

/// A longer suspicion avoids false deaths and delays the detection. Only the user knows what that is worth.
#[test]
fn two_settings_are_compared_without_a_judgement() {
    let settings = compared(vec![
        row("detection.false_deaths", 8.0, 0.08, Finding::Better),
        row("detection.all_dead_us.p50", 12_400_000.0, 38_400_000.0, Finding::Worse),
        row("bandwidth.wire_bytes_per_node_per_second.mean", 650.0, 655.0, Finding::Chance),
    ]);
    let text = Comparison { conclusion: Conclusion::NotJudged, ..settings }.text();
    let changes = text.split("What the second setting changes\n").nth(1).expect("a summary");
    let lines: Vec<&str> = changes.lines().map(str::trim).collect();
    assert!(lines[0].starts_with("99.0 % fewer false deaths of live nodes"), "{changes}");
    assert_eq!(lines[1], "Detection (all nodes know of a death), p50: 26.0 s later (12.4 s → 38.4 s)");
    assert_eq!(lines.len(), 2, "{changes}");
}

#[test]
fn random_changes_are_no_regression_and_equal_results_have_a_short_text() {
    let metric = "bandwidth.packets_per_node_per_second";
    assert!(shown(vec![row(metric, 10.0, 10.2, Finding::Chance)]).ends_with("No regression.\n"));
    let same = shown(vec![row(metric, 10.0, 10.0, Finding::Same)]);
    assert!(same.ends_with("The same: no metric differs.\n") && same.lines().count() < 6, "{same}");
    let mut silent = row("cpu_seconds", 1.0, 2.0, Finding::NotJudged);
    silent.reason = Some("is a cost of the simulator, not of the nodes".into());
    let text = shown(vec![silent, row(metric, 10.0, 11.0, Finding::Small)]);
    assert!(
        text.contains("Not judged: CPU time. Each is a cost of the simulator, not of the nodes."),
        "{text}"
    );
}

#[test]
fn an_unclear_change_asks_for_more_repetitions() {
    let of = |metric, new, needed| ComparedMetric {
        repetitions_needed: Some(needed),
        ..row(metric, 10.0, new, Finding::CannotTell)
    };
    // Only the first two metrics became worse.
    let rows = [
        ("detection.false_deaths", 16.0, 4),
        ("detection.undetected", 17.0, 9),
        ("staleness.share", 5.0, 20),
    ];
    let unclear = compared(rows.map(|(metric, new, needed)| of(metric, new, needed)).into());
    let text = unclear.text();
    let words: Vec<_> = text.split_whitespace().collect();
    assert!(
        words.join(" ").ends_with("diff cannot tell: run both versions again with --repetitions 9."),
        "{text}"
    );
    let comment = unclear.markdown();
    assert!(
        comment.starts_with("### rumormill: cannot tell: run 9 repetitions of both versions\n"),
        "{comment}"
    );
}

#[test]
fn a_lower_bound_is_marked() {
    let mut late = row("detection.all_dead_us.p50", 4_000_000.0, 30_000_000.0, Finding::NotJudged);
    late.new_is_bound = true;
    let text = shown(vec![late]);
    let line =
        text.lines().find(|line| line.contains("Detection (all nodes know of a death)")).expect("a line");
    assert!(line.contains("> 30.0 s") && !line.contains("> 4"), "{line}");
    assert!(text.contains("> marks a lower bound"), "{text}");
}
