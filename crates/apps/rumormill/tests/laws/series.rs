//! The time series shows the peaks and the missing deliveries that the metrics report.

use std::collections::BTreeMap;

use proptest::{prelude::*, test_runner::TestCaseResult};
use rumormill_results::{Run, metric};

use crate::{
    generator::{ANY, FAULT, NETWORK, WORKLOAD, harsh_scenarios, scenarios, with_faults},
    program::{Outcome, run},
    runner::check,
    scenario::Scenario,
};

/// The fields of a line of `series.csv`, by column.
type Line = BTreeMap<String, String>;

fn number(line: &Line, column: &str) -> f64 {
    line[column].parse().unwrap_or_else(|_| panic!("no {column} in {line:?}"))
}

fn read_csv(outcome: &Outcome, name: &str) -> Vec<Line> {
    let text = outcome.file(&format!("{}/{name}", outcome.summary().runs[0].directory));
    csv::Reader::from_reader(text.as_bytes()).deserialize().map(|line| line.expect("CSV")).collect()
}

fn series_agrees_with_the_metrics(scenario: &Scenario) -> TestCaseResult {
    let outcome = run(scenario)?;
    let result = outcome.result(&outcome.summary().runs[0]);
    let series = read_csv(&outcome, "series.csv");
    peaks_agree(&result, &series)?;
    links_limit_every_node(&result, &series)?;
    outstanding_deliveries_agree(&result, &series)?;

    let declared_dead = &result.details.evidence.false_positives;
    prop_assert_eq!(declared_dead.len() as u64, result.metrics.count(metric::FALSE_POSITIVES).min(3));
    Ok(())
}

fn peaks_agree(result: &Run, series: &[Line]) -> TestCaseResult {
    let measured: Vec<_> = series.iter().filter(|line| line["phase"] == "measure").collect();
    let highest = measured.iter().map(|line| number(line, "bandwidth-max")).reduce(f64::max);
    prop_assert_eq!(highest, result.metrics.number(metric::BANDWIDTH_MAX));

    let peak = result.details.evidence.peak.expect("the run has a peak");
    let line = measured.iter().find(|line| Some(number(line, "bandwidth-max")) == highest).expect("a line");
    prop_assert_eq!(number(line, "busiest_node"), f64::from(peak.node));
    // A long run merges several seconds into a line.
    let end = number(line, "time_s");
    let start = series.iter().map(|other| number(other, "time_s")).rfind(|&time| time < end).unwrap_or(0.0);
    prop_assert!(start < peak.at_seconds && peak.at_seconds <= end, "{peak:?} in {line:?}");
    Ok(())
}

fn links_limit_every_node(result: &Run, series: &[Line]) -> TestCaseResult {
    let [Some(bits_per_second)] = result.conditions.network.up_bits_per_second[..] else { return Ok(()) };
    let limit = bits_per_second as f64 / 8.0;
    for metric in metric::BANDWIDTH.parts().into_iter().chain([metric::BANDWIDTH_NODE_MAX]) {
        prop_assert!(result.metrics.or_zero(metric) <= limit, "{metric} is {:?}", result.metrics.get(metric));
    }
    for line in series {
        prop_assert!(number(line, "bandwidth-max").max(number(line, "bandwidth-mean")) <= limit, "{line:?}");
    }

    // Unlike the rates, the totals are never capped. They would show traffic that bypasses the link.
    let total = result.metrics.or_zero(metric::BANDWIDTH_TOTAL);
    let nodes = (result.conditions.nodes + result.details.joined_nodes) as f64;
    prop_assert!(total <= nodes * (limit * result.conditions.measured_seconds + 1.0), "{total} B");
    Ok(())
}

fn outstanding_deliveries_agree(result: &Run, series: &[Line]) -> TestCaseResult {
    let undelivered = result.metrics.count(metric::UNDELIVERED);
    let lost = result.details.writes.count(rumormill_results::WriteOutcome::Lost);
    let at_end = number(series.last().expect("a line"), "outstanding") as u64;
    prop_assert_eq!(at_end == 0, undelivered + lost == 0, "{} are outstanding", at_end);
    prop_assert!(at_end >= undelivered + lost);

    let example = result.details.evidence.undelivered_write.as_ref();
    prop_assert_eq!(example.is_some_and(|write| write.key.is_some()), undelivered > 0);
    Ok(())
}

#[test]
fn the_series_agrees_with_the_metrics_of_a_cluster_in_trouble() {
    check("series", 12, harsh_scenarios(), series_agrees_with_the_metrics);
}

#[test]
fn the_series_agrees_with_the_metrics_of_any_workload() {
    let menu = [
        ("node.sync", 0.8, ANY),
        ("phases.measure", 1.0, "'20s', '20500ms', '60s'"),
        ("phases.cool_down", 0.3, "'0s'"),
        ("phases.crash_round", 0.2, "true"),
        ("network.rate", 0.3, "'160kbit'"),
    ];
    let healthy = scenarios("cluster.nodes = 12", &[&menu, WORKLOAD, NETWORK]);
    check(
        "series-workloads",
        8,
        with_faults(healthy, 0..=2, &[FAULT], |_| true),
        series_agrees_with_the_metrics,
    );
}
