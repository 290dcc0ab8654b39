//! A row of the metric table is all that it takes to appear in every output.

use std::collections::BTreeMap;

use itertools::Itertools;
use rumormill_diff::{Comparison, Criteria, Pairing, Side, Sides};
use rumormill_report::Detail;
use rumormill_results::{Invocation, Metric, Report};

use crate::support::{Synthetic, file, render, run};

#[test]
fn each_metric_appears_in_all_tables_and_files_of_its_level() {
    let runs = [1.0, 2.0].map(|number| {
        run("delta", 0.0)
            .with(|run| run.metrics = Metric::all().map(|metric| (metric, number.into())).collect())
    });
    let report = Report::from(runs[0].clone());
    let terminal = render(&report, Detail::AllMetrics).split_whitespace().join(" ");
    let [page, prometheus, tables @ ..] =
        ["report.html", "metrics.prom", "summary.csv", "runs.csv"].map(|name| file(&report, name));

    let [old, new] = runs.map(|run| Report::from(run).summary);
    let origins = BTreeMap::new();
    let sides = Sides { old: &old, new: &new }.map(|summary| Side::new(summary, &summary.rows, &origins));
    let found = Comparison::new(Pairing::of_results(sides, &Default::default()), &Criteria::default());
    let found = found.expect("both results are valid");
    let summary = found.summary(Invocation::default());
    let diff = found.markdown(&Report { summary, ..Report::default() }, Detail::AllMetrics);

    for metric in Metric::all() {
        assert!(terminal.contains(&metric.label()), "{metric}");
        assert!(page.contains(&format!(">{}<", metric.label())), "{metric}");
        assert!(prometheus.contains(&format!("\nrumormill_{}", metric.name().replace('-', "_"))), "{metric}");
        for table in &tables {
            assert_eq!(table.contains(&format!(",{metric},")), metric.is_listed(), "{metric}");
        }
        if metric.is_compared() && metric.tail_quantile().is_none() {
            assert!(diff.contains(&format!(" {metric} |")), "{metric}");
        }
    }

    assert_eq!(prometheus.matches("# TYPE").count(), Metric::all().count() + 1);
    for reserved in ["_count{", "_sum{", "_total{", "_bucket{"] {
        assert!(!prometheus.contains(reserved), "a gauge ends in {reserved}");
    }
}

#[test]
fn csv_files_omit_columns_that_are_empty_in_every_row() {
    let table = file(&Report::from(run("delta", 5.0)), "summary.csv");
    assert_eq!(table, "variant,bandwidth-mean,writes,state-changes,status\ndelta,5,30,0.02,OK\n");
}
