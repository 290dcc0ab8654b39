//! Checks the aggregates, ratios, thresholds and warnings of synthetic runs against hand-computed values.

use rumormill_report::{Detail, Layout, export::junit};
use rumormill_results::{
    Histograms, Problem, Report, Run, Severity,
    Status::{self, Fail, Invalid, Pass},
    Summary, Threshold, Value, check_selector, code, metric,
};

use crate::support::{
    Synthetic, busy, column, evaluate, file, named, overflow, plan, render, report, row, run, saturated,
};

/// A metric of the first row.
fn value(report: &Report, name: &str) -> Value {
    report.summary.rows[0].metrics.get(named(name)).unwrap_or_else(|| panic!("no value of {name}"))
}

fn ratios(runs: &[Run]) -> Vec<Option<f64>> {
    report(runs).summary.rows.iter().map(|row| row.relative).collect()
}

fn statuses(report: &Report) -> Vec<Status> {
    report.summary.rows.iter().map(|row| row.status).collect()
}

#[test]
fn error_counts_are_summed_even_over_invalid_runs() {
    let errors = |count: u64| {
        run("delta", 1.0).with(|variant| {
            variant.metrics.set(metric::UNDELIVERED, count);
            variant.metrics.set(metric::LOST_KEYS, 2 * count);
            variant.metrics.set(metric::DIVERGED, 3 * count);
            variant.metrics.set(metric::FALSE_POSITIVES, 4 * count);
        })
    };

    let names = ["undelivered", "lost-keys", "diverged", "false-positives"];
    for last in [errors(2), errors(2).problem(saturated())] {
        let report = report(&[errors(1), errors(0), last]);
        assert_eq!(names.map(|name| value(&report, name).number), [3.0, 6.0, 9.0, 12.0]);
        assert_eq!(names.map(|name| value(&report, name).stddev), [None; 4]);
    }

    let partly_checked = report(&[errors(0), run("delta", 1.0)]);
    assert!(value(&partly_checked, "diverged").is_lower_bound);
}

#[test]
fn bandwidth_is_the_bytes_of_all_runs_divided_by_their_uptime() {
    let up =
        |bandwidth, seconds| run("delta", bandwidth).with(|run| run.details.sending_node_seconds = seconds);
    let mut runs = vec![up(100.0, 50.0), up(400.0, 10.0), up(900.0, 10.0), up(200.0, 30.0)];

    let bandwidth = value(&report(&runs), "bandwidth-mean");
    assert_eq!(bandwidth.number, 240.0);
    // The square root of (300² + 0² + 500² + 200²) / 3.
    assert!(bandwidth.stddev.is_some_and(|stddev| (stddev - 355.903).abs() < 0.001), "{bandwidth:?}");
    assert_eq!(column(&file(&report(&runs), "summary.csv"), "bandwidth-mean"), ["240"]);
    assert_eq!(value(&report(&runs[..1]), "bandwidth-mean"), Value::exact(100.0));

    runs.push(up(9_000.0, 100.0).problem(saturated()));
    let all = report(&runs);
    let bandwidth = value(&all, "bandwidth-mean");
    assert_eq!((bandwidth.number, bandwidth.is_invalid, all.summary.status), (4_620.0, true, Invalid));
    assert_eq!(column(&file(&all, "runs.csv"), "bandwidth-mean"), ["100", "400", "900", "200", ""]);
}

#[test]
fn a_row_describes_its_finished_runs_or_else_the_longest_stopped_one() {
    let stopped = |bandwidth, seconds| {
        run("delta", bandwidth)
            .with(|run| run.conditions.measured_seconds = seconds)
            .problem(Problem::interrupted())
    };
    for (runs, bandwidth, seconds) in [
        ([stopped(900.0, 0.1), run("delta", 100.0), run("delta", 200.0)], 150.0, 30.0),
        ([stopped(900.0, 0.1), stopped(100.0, 20.0), stopped(500.0, 1.0)], 100.0, 20.0),
    ] {
        let report = evaluate(&runs, "bandwidth < 1kB/s");
        assert_eq!(report.summary.rows[0].metrics.exact(metric::BANDWIDTH), Some(bandwidth));
        assert_eq!(report.summary.conditions()[0].measured_seconds, seconds);
        assert_eq!((report.summary.status, report.summary.thresholds[0].passed), (Status::Stopped, false));
    }
}

#[test]
fn all_statistics_come_from_the_union_of_the_samples() {
    // The runs have a p99 of 100 µs and 900 µs, but the 990th of all 1,000 writes takes 300 µs.
    let mut runs = [
        run("delta", 1.0).writes(&[(900, 100)]),
        run("delta", 1.0).writes(&[(80, 200), (15, 300), (5, 900)]),
    ];
    let merged = report(&runs);
    assert_eq!(value(&merged, "convergence-p99"), Value::exact(300e-6));
    assert_eq!(value(&merged, "convergence-max").number, 900e-6);
    assert_eq!(value(&merged, "convergence-p50").number, 100e-6);
    // (900 × 100 + 80 × 200 + 15 × 300 + 5 × 900) / 1,000
    assert_eq!(value(&merged, "convergence-mean").number, 115e-6);
    assert_eq!(column(&file(&merged, "summary.csv"), "convergence-p99"), ["0.0003"]);

    runs[1].recording.histograms = Histograms::default();
    assert!(!report(&runs).summary.rows[0].metrics.has(metric::CONVERGENCE_P99), "some samples are missing");
}

#[test]
fn a_censored_sample_makes_lower_bounds_of_the_statistics_that_it_could_raise() {
    let runs = [run("delta", 1.0).writes(&[(1, 100)]), run("delta", 1.0).unfinished_write(500)];
    let report = evaluate(&runs, "convergence-mean < 1s");
    let values = ["convergence-p50", "convergence-mean", "convergence-p99"].map(|name| value(&report, name));
    let expected = [(100e-6, false), (300e-6, true), (500e-6, true)];
    assert_eq!(values.map(|value| (value.number, value.is_lower_bound)), expected);
    assert_eq!(report.summary.status, Fail);
    assert!(!file(&report, "summary.csv").contains(",convergence-mean,"));
}

#[test]
fn a_ratio_divides_the_figures_of_two_rows() {
    let runs = [run("full", 1_000.0), run("delta", 100.0), run("full", 800.0), run("delta", 400.0)];
    assert_eq!(ratios(&runs), [Some(3.6), Some(1.0)]);
    let headline = report(&runs).summary.headline.expect("a headline");
    assert_eq!((&*headline.subject, &*headline.baseline), ("full", "delta"));
    assert_eq!((headline.ratio, headline.changed_fraction_per_second), (3.6, 0.02));
}

#[test]
fn the_baseline_is_delta_or_else_the_first_row_of_each_point() {
    let runs = [run("full", 800.0), run("digest", 100.0), run("delta", 200.0)];
    assert_eq!(ratios(&runs), [4.0, 0.5, 1.0].map(Some));
    assert_eq!(ratios(&runs[..2]), [1.0, 0.125].map(Some));
    assert_eq!(report(&runs[..2]).summary.headline, None);
    assert_eq!(ratios(&runs[2..]), [None]);

    assert_eq!(ratios(&sweep()), [3.0, 4.5, 1.0, 1.0].map(Some));
    assert_eq!(report(&sweep()).summary.headline, None);
    assert_eq!(ratios(&sweep()[..2]), [1.0, 3.0].map(Some), "a single variant is compared across points");
}

fn sweep() -> [Run; 4] {
    [("full", 100, 300.0), ("full", 1_000, 900.0), ("delta", 100, 100.0), ("delta", 1_000, 200.0)]
        .map(|(name, nodes, bandwidth)| run(name, bandwidth).at(&format!("cluster.nodes={nodes}")))
}

#[test]
fn a_row_that_lost_data_fell_behind_or_is_invalid_has_no_ratio_and_no_headline() {
    let defects: [fn(&mut Run); 9] = [
        |variant| variant.metrics.set(metric::UNDELIVERED, 1),
        |variant| variant.metrics.set(metric::UNDELIVERED_NEW, 1),
        |variant| variant.metrics.set(metric::DISAPPEARED, 1),
        |variant| variant.metrics.set(metric::REJECTED_WRITES, 1),
        |variant| variant.metrics.set(metric::LOST_KEYS, 1),
        |variant| variant.metrics.set(metric::DIVERGED, 1),
        |variant| variant.verdict.add(behind(0.5)),
        |variant| variant.verdict.add(saturated()),
        |variant| variant.verdict.add(busy()),
    ];

    let healthy = [run("full", 800.0).problem(overflow(1)), run("digest", 100.0), run("delta", 200.0)];
    for (number, defect) in defects.into_iter().enumerate() {
        for (affected, expected, headline) in [
            (0, [None, Some(0.5), Some(1.0)], None),
            (1, [Some(4.0), None, Some(1.0)], Some(4.0)),
            (2, [None; 3], None),
        ] {
            let mut second_seed = healthy.clone();
            second_seed[affected] = healthy[affected].clone().with(defect);
            let summary = report(&[healthy.clone(), second_seed].concat()).summary;
            assert_eq!([0, 1, 2].map(|row| summary.rows[row].relative), expected, "defect {number}");
            assert_eq!(summary.headline.map(|headline| headline.ratio), headline, "defect {number}");
        }
    }

    assert_eq!(ratios(&[run("full", 800.0), run("delta", 0.0)]), [None; 2]);
}

#[test]
fn thresholds_apply_to_the_aggregate() {
    let runs = [100.0, 300.0]
        .map(|bandwidth| run("delta", bandwidth).with(|variant| variant.metrics.set(metric::LOST_WRITES, 1)));
    assert_eq!(report(&runs).summary.status, Status::Ok);
    for (threshold, status, value) in [
        ("bandwidth <= 200B/s", Pass, Some(200.0)),
        ("bandwidth < 200B/s", Fail, Some(200.0)),
        ("lost-writes <= 1", Fail, Some(2.0)),
        ("detection < 1s", Fail, None),
    ] {
        let summary = evaluate(&runs, threshold).summary;
        let result = &summary.thresholds[0];
        assert_eq!(
            (summary.status, result.passed, result.checks[0].value),
            (status, status == Pass, value),
            "{threshold}"
        );
    }

    let summary = evaluate(&[run("delta", 1.0).problem(saturated())], "bandwidth < 1kB/s").summary;
    assert_eq!((summary.status, summary.thresholds[0].passed), (Invalid, false));
}

#[test]
fn any_threshold_fails_on_lost_data_unless_it_allows_that() {
    for loss in [metric::UNDELIVERED, metric::DIVERGED, metric::LOST_KEYS] {
        let runs = [0, 1].map(|count| run("delta", 1.0).with(|variant| variant.metrics.set(loss, count)));
        assert_eq!(report(&runs).summary.status, Status::Ok);
        assert_eq!(evaluate(&runs[..1], "bandwidth < 1kB/s").summary.status, Pass);
        assert_eq!(evaluate(&runs, "bandwidth < 1kB/s").summary.status, Fail);
        assert_eq!(evaluate(&runs, &format!("{loss} <= 1")).summary.status, Pass);
    }
}

#[test]
fn a_latency_with_scheduling_delay_is_marked_but_counts() {
    let latency = |us| run("delta", 1.0).writes(&[(60, us)]);
    let delay =
        Problem { delay_us: Some(70_000), ..Problem::new(Severity::Warning, "scheduling-delay", "Late.") };
    let runs = [latency(10_000), latency(90_000).problem(delay)];

    let mean = value(&report(&runs), "convergence-mean");
    assert!((mean.number - 0.05).abs() < 1e-4 && mean.is_invalid, "{mean:?}");
    assert_eq!(evaluate(&runs, "convergence-mean < 60ms").summary.status, Pass);
    assert_eq!(evaluate(&runs, "convergence-mean < 40ms").summary.status, Fail);
}

#[test]
fn a_threshold_must_pass_in_every_row_that_it_selects() {
    let skipped = Status::Ok;
    for (selector, rows, status) in [
        ("", [Pass, Fail, Pass, Pass], Fail),
        ("{variant=delta}", [skipped, skipped, Pass, Pass], Pass),
        ("{nodes=1k}", [skipped, Fail, skipped, Pass], Fail),
        ("{variant=full,cluster.nodes=100}", [Pass, skipped, skipped, skipped], Pass),
    ] {
        let report = evaluate(&sweep(), &format!("bandwidth{selector} < 500B/s"));
        assert_eq!((statuses(&report), report.summary.status), (rows.into(), status), "{selector}");
    }
}

#[test]
fn a_selector_that_matches_no_row_is_rejected() {
    let rows = report(&sweep()).summary.rows;
    for (selector, matches) in
        [("nodes=1k", true), ("nodes=10", false), ("variant=digest", false), ("loss=0", false)]
    {
        let threshold =
            Threshold::parse(&format!("bandwidth{{{selector}}} < 1kB/s"), false).expect("a threshold");
        let rows = rows.iter().map(|row| (&row.point, row.variant.as_str()));
        assert_eq!(check_selector(&threshold, threshold.selector(), rows).is_ok(), matches, "{selector}");
    }
}

#[test]
fn each_warning_appears_once_in_every_output_and_marks_its_rows() {
    let report = report(&[
        run("full", 1.0).problem(behind(0.5)),
        run("full", 1.0).problem(behind(0.6)),
        run("digest", 1.0),
        run("digest", 1.0).problem(behind(0.5)).problem(saturated()),
        run("delta", 1.0),
        run("delta", 1.0),
    ]);

    let lag = saturated().code;
    let warnings = report.summary.warnings.iter();
    let warnings: Vec<_> = warnings
        .map(|warning| (&*warning.code, warning.invalidates, warning.text_varies, warning.rows.join(" ")))
        .collect();
    assert_eq!(
        warnings,
        [(lag, true, false, "digest".into()), ("sync-behind", false, true, "full digest".into())]
    );

    let page = file(&report, "report.html");
    let (visible, _) = page.split_once("<script").expect("embedded JSON");
    let junit = junit::render(&Layout::new(&report, Detail::Summary));
    for text in
        [&render(&report, Detail::Summary), &file(&report, "summary.md").replace('\\', ""), visible, &junit]
    {
        assert_eq!(
            [&format!("{lag} (invalid)"), "sync-behind"].map(|code| text.matches(code).count()),
            [1, 1],
            "{text}"
        );
        if text != junit {
            assert_eq!(
                ["full [2]", "digest [1,2]", "delta ["].map(|label| text.contains(label)),
                [true, true, false],
                "{text}"
            );
        }
    }

    let both = format!("{lag} sync-behind");
    assert_eq!(column(&file(&report, "summary.csv"), "warnings"), ["sync-behind", &both, ""]);
    assert_eq!(
        column(&file(&report, "runs.csv"), "warnings"),
        ["sync-behind", "sync-behind", "", &both, "", ""]
    );
}

#[test]
fn a_p99_with_too_few_samples_is_shown_and_its_threshold_says_so() {
    let runs = [("few", 500), ("few", 499), ("enough", 500), ("enough", 500)]
        .map(|(name, count)| run(name, 1.0).writes(&[(count - 50, 100), (50, 700)]));
    let report = evaluate(&runs, "convergence-p99 < 1s");
    let text = render(&report, Detail::Summary);
    assert_eq!([row(&text, "few")[3], row(&text, "enough")[3]], ["700 µs"; 2]);

    let checks = &report.summary.thresholds[0].checks;
    assert_eq!([checks[0].insufficient_sample_count, checks[1].insufficient_sample_count], [Some(999), None]);
    assert_eq!(column(&file(&report, "summary.csv"), "convergence-p99"), ["0.0007"; 2]);
    assert_eq!(row(&render(&report, Detail::AllMetrics), &named("convergence-p99").label()), ["700 µs"; 2]);
}

#[test]
fn missing_and_failed_runs_invalidate_only_their_rows() {
    let runs = ["full", "full", "delta", "delta", "digest"].map(|name| run(name, 100.0));
    let mut builder = plan(&runs);
    assert_eq!(render(&builder.report(), Detail::AllMetrics).lines().last(), Some("STOPPED"));

    for index in [1, 2, 3] {
        builder.add(index, &runs[index]);
    }
    builder.add_failure(4);
    let report = builder.report();
    let Summary { rows, status, headline, .. } = &report.summary;
    assert_eq!((status, headline), (&Invalid, &None));
    assert_eq!(statuses(&report), [Status::Stopped, Status::Ok, Invalid]);
    assert_eq!(rows.iter().map(|row| row.samples.runs).collect::<Vec<_>>(), [1, 2, 0]);

    let table = file(&report, "summary.csv");
    assert_eq!(column(&table, "bandwidth-mean"), ["100", "100", ""]);
    assert_eq!(column(&table, "warnings"), [Problem::not_started().code, "", Problem::run_failed().code]);
    assert_eq!(column(&file(&report, "runs.csv"), "status"), ["STOPPED", "OK", "OK", "OK", "INVALID"]);
}

#[test]
fn the_order_in_which_runs_finish_does_not_matter() {
    // Floating-point sums of these bandwidths depend on their order.
    let runs = [1, 2, 3, 4, 5, 6].map(|number| {
        run(if number <= 3 { "full" } else { "delta" }, 0.1 * number as f64)
            .writes(&[(10, 100 * number)])
            .with(|variant| variant.conditions.measured_seconds += number as f64)
            .problem(overflow(number))
    });

    let expected = report(&runs);
    for order in [[5, 4, 3, 2, 1, 0], [1, 5, 0, 3, 2, 4]] {
        let mut builder = plan(&runs);
        for index in order {
            builder.add(index, &runs[index]);
        }
        assert_eq!(builder.summary(), expected.summary);
        assert!(file(&builder.report(), "report.html") == file(&expected, "report.html"), "{order:?}");
    }

    assert_eq!(
        serde_json::from_str::<Summary>(&rumormill_report::export::json(&expected.summary))
            .expect("a summary"),
        expected.summary
    );
}

fn behind(fraction: f64) -> Problem {
    Problem::new(Severity::Warning, code::SYNC_BEHIND, format!("Only {fraction} of the rounds took place."))
}
