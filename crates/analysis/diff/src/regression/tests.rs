use std::time::Duration;

use rumormill_metrics::{
    CensoredHistogram, Environment, FaultReport, METHOD_VERSION, SCHEMA_VERSION, Staleness, Summary, Verdict,
    VerdictStatus,
    bandwidth::{PACKETS, cause_path},
};
use rumormill_scenario::{BackendKind, Protocols};

use super::*;
use crate::{Comparison, Conclusion, Criteria, NotValid};

/// A run of 10 nodes with these rates of bytes for the causes `delta` and `probe`. `error` is the standard
/// error of all rates, and `applied` the number of applied writes.
fn run(seed: u64, delta: f64, probe: f64, error: f64, applied: u64) -> RunResult {
    let json = serde_json::json!({
        "name": "delta", "protocol": "rumormill", "backend": "sim", "nodes": 10, "measured_seconds": 60.0,
        "verdict": { "status": "valid", "reasons": [], "warnings": [] },
    });
    let mut variant: VariantResult = serde_json::from_value(json).expect("missing fields have defaults");
    variant.event_hash = Some(format!("{seed}"));
    variant.bandwidth.wire_bytes_per_node_per_second.mean = delta + probe;
    variant.bandwidth.by_cause_bytes_per_node_per_second =
        [("delta", delta), ("probe", probe), ("news", 1e-6)]
            .map(|(cause, bytes)| (cause.to_owned(), bytes))
            .into();
    variant.bandwidth.writes_applied = applied;
    // Runs with different seeds send different numbers of messages.
    variant.bandwidth.messages_per_node_per_second = seed as f64;
    for path in [WIRE.path(), PACKETS.path(), cause_path("delta"), cause_path("probe")] {
        variant.standard_errors.insert(path, error);
    }
    RunResult {
        schema_version: SCHEMA_VERSION,
        method_version: METHOD_VERSION,
        tool: "rumormill".into(),
        seed,
        backend: BackendKind::Sim,
        scenario: "writes".into(),
        scenario_toml: None,
        changed_settings: None,
        environment: Environment::default(),
        verdict: Verdict::default(),
        variants: vec![variant],
    }
}

fn cell(runs: Vec<RunResult>) -> Vec<ComparedCell> {
    vec![ComparedCell { runs, ..ComparedCell::default() }]
}

fn compare(
    old: Vec<ComparedCell>,
    new: Vec<ComparedCell>,
    min_effect: Option<f64>,
) -> Result<Diff, NotValid> {
    let criteria = Criteria { min_effect, ..Criteria::default() };
    Comparison::of_results(&Sides { old, new }, &criteria, &Protocols::default())
        .map(|comparison| comparison.diff)
}

fn done(old: Vec<RunResult>, new: Vec<RunResult>, min_effect: Option<f64>) -> Diff {
    compare(cell(old), cell(new), min_effect).expect("the results are comparable")
}

fn find<'a>(diff: &'a Diff, metric: &str) -> &'a ComparedMetric {
    diff.rows
        .iter()
        .find(|row| row.metric.path == metric)
        .unwrap_or_else(|| panic!("{metric} in {:#?}", diff.rows))
}

#[test]
fn a_result_equals_itself() {
    let result = run(1, 500.0, 100.0, 5.0, 900);
    let diff = done(vec![result.clone()], vec![result], None);
    assert_eq!(diff.method, Method::Exact);
    assert!(
        diff.rows.iter().all(|row| row.finding == Finding::Same || row.metric.is_machine_cost())
            && diff.regressions().next().is_none()
    );
}

#[test]
fn one_more_byte_is_a_regression_only_with_the_same_seed() {
    let old = run(1, 500.0, 100.0, 5.0, 900);
    let mut new = run(1, 501.0, 100.0, 5.0, 900);
    let exact = done(vec![old.clone()], vec![new.clone()], None);
    assert_eq!(exact.method, Method::Exact);
    let worse: Vec<_> = exact.regressions().map(|row| row.metric.path.as_str()).collect();
    assert_eq!(worse, [WIRE.path(), cause_path("delta")]);
    let lenient = done(vec![old.clone()], vec![new.clone()], Some(0.01));
    assert_eq!(find(&lenient, &cause_path("delta")).finding, Finding::Small);
    new.seed = 2;
    let chance = done(vec![old], vec![new], None);
    assert_eq!(chance.method, Method::Statistical);
    assert_eq!(find(&chance, &cause_path("delta")).finding, Finding::Chance);
    assert_eq!(find(&chance, &cause_path("probe")).finding, Finding::Same);
}

#[test]
fn bytes_for_writes_are_corrected_for_the_number_of_writes() {
    // 20 % more bytes for 20 % more writes is no change. The same increase without more writes is one.
    let old = run(1, 500.0, 100.0, 2.0, 900);
    let busier = done(vec![old.clone()], vec![run(2, 600.0, 100.0, 2.0, 1_080)], None);
    let row = find(&busier, &cause_path("delta"));
    assert!(row.change.is_some_and(|change| change.abs() < 1e-9), "{row:?}");
    assert_eq!((row.old_measured, row.new_measured), (500.0, 600.0));
    assert_eq!(find(&busier, &WIRE.path()).old, find(&busier, &WIRE.path()).new);
    let heavier = done(vec![old], vec![run(2, 600.0, 100.0, 2.0, 900)], None);
    assert_eq!(find(&heavier, &cause_path("delta")).finding, Finding::Worse);
    assert_eq!(find(&heavier, &WIRE.path()).finding, Finding::Worse);
    let lighter = done(vec![run(1, 600.0, 100.0, 2.0, 900)], vec![run(2, 500.0, 100.0, 2.0, 900)], None);
    assert_eq!(find(&lighter, &cause_path("delta")).finding, Finding::Better);
}

#[test]
fn a_larger_cluster_applies_more_writes_and_needs_no_correction() {
    let small = run(1, 500.0, 100.0, 2.0, 900);
    let mut large = run(2, 500.0, 100.0, 2.0, 3_600);
    large.variants[0].nodes = 40;
    let found = judge(&cell(vec![small]), &cell(vec![large]), None);
    assert_eq!((find(&found, &WIRE.path()).old, find(&found, &WIRE.path()).new), (600.0, 600.0));
}

#[test]
fn bursts_at_the_same_time_in_both_runs_do_not_hide_a_change() {
    let measured_run = |seed, factor: f64| {
        let mut result = run(seed, 500.0 * factor, 100.0 * factor, 60.0, 900);
        // Most bytes are sent in the third part, and the runs differ by 1 B/s there.
        let burst = 330.0 + seed as f64;
        let parts = [30.0, 30.0, burst, 30.0, 30.0, 30.0, 30.0, 30.0, 30.0, 30.0];
        result.variants[0].wire_parts = parts.map(|part| part * factor).into();
        result
    };
    let finding = |factor| {
        find(&done(vec![measured_run(1, 1.0)], vec![measured_run(2, factor)], None), &WIRE.path()).finding
    };
    assert_eq!(finding(1.0), Finding::Same);
    assert_eq!(finding(1.1), Finding::Worse);
    assert_eq!(finding(1.06), Finding::Worse);
    assert_eq!(finding(1.03), Finding::Small);
}

#[test]
fn causes_with_a_tiny_share_are_not_compared() {
    let old = run(1, 500.0, 100.0, 2.0, 900);
    let mut new = run(2, 500.0, 100.0, 2.0, 900);
    new.variants[0].bandwidth.by_cause_bytes_per_node_per_second.insert("news".into(), 1.0);
    let diff = done(vec![old], vec![new], None);
    assert!(diff.rows.iter().all(|row| !row.metric.path.ends_with(".news")), "it has 0.2% of the bytes");
}

#[test]
fn without_a_known_error_only_a_large_factor_is_a_regression() {
    let probes = |bytes| {
        let old = run(1, 500.0, 100.0, 2.0, 900);
        let mut new = run(2, 500.0, 100.0, 2.0, 900);
        new.variants[0].standard_errors.clear();
        new.variants[0].bandwidth.by_cause_bytes_per_node_per_second.insert("probe".into(), bytes);
        find(&done(vec![old], vec![new], None), &cause_path("probe")).finding
    };
    assert_eq!([150.0, 300.0, 5_000.0].map(probes), [Finding::Chance, Finding::Worse, Finding::Worse]);
}

#[test]
fn repetitions_make_up_for_few_failures_per_run() {
    let measured_run = |seed, first_dead: u64| {
        let mut result = run(seed, 500.0, 100.0, 2.0, 900);
        let detection = &mut result.variants[0].detection;
        detection.failures = 1;
        let time = first_dead * 1_000_000 + seed * 50_000;
        detection.first_dead_us = Summary { count: 1, p50: time, ..Summary::default() };
        result
    };
    let finding = |repetitions: u64, time| {
        let old = (0..repetitions).map(|seed| measured_run(seed, 10)).collect();
        let new = (0..repetitions).map(|seed| measured_run(seed + 1, time)).collect();
        find(&done(old, new, None), "detection.first_dead_us.p50").finding
    };
    assert_eq!(finding(4, 20), Finding::Worse);
    assert_eq!(finding(4, 10), Finding::Chance);
    assert_eq!(finding(2, 20), Finding::NotJudged);
}

#[test]
fn undetected_failures_are_a_regression() {
    let measured_run = |seed, undetected| {
        let mut result = run(seed, 500.0, 100.0, 2.0, 900);
        let detection = &mut result.variants[0].detection;
        detection.failures = 10;
        detection.undetected = undetected;
        detection.all_dead_us = Summary { count: 10 - undetected, p50: 9, ..Summary::default() };
        result
    };
    let diff = done(vec![measured_run(1, 0)], vec![measured_run(2, 9)], None);
    let row = find(&diff, "detection.undetected");
    assert_eq!((row.finding, row.change), (Finding::Worse, None));
    let few = find(&diff, "detection.all_dead_us.p50");
    assert!(few.reason.as_deref().is_some_and(|reason| reason.contains("fewer than 20")));
    let one = done(vec![measured_run(1, 0)], vec![measured_run(2, 1)], None);
    assert_eq!(find(&one, "detection.undetected").finding, Finding::Chance);
    // Fewer than half of the runs have undetected failures, so the median would be 0.
    let at_times = (20..40).map(|seed| measured_run(seed, if seed % 20 < 9 { 10 } else { 0 })).collect();
    let diff = done((0..20).map(|seed| measured_run(seed, 0)).collect(), at_times, None);
    let row = find(&diff, "detection.undetected");
    assert_eq!((row.finding, row.new), (Finding::Worse, 4.5));
}

#[test]
fn a_count_that_is_significant_only_by_itself_is_unclear() {
    let measured_run = |seed, false_positives| {
        let mut result = run(seed, 500.0, 100.0, 2.0, 900);
        result.variants[0].detection.false_positives = false_positives;
        result
    };
    let finding = |new| {
        let diff = done(vec![measured_run(1, 0)], vec![measured_run(2, new)], None);
        find(&diff, "detection.false_positives").finding
    };
    // By chance, 5 false alarms are all on one side in 6 % of comparisons, and 6 false alarms in 3 %.
    assert_eq!([5, 6].map(finding), [Finding::Chance, Finding::CannotTell]);
    // With the advised number of repetitions, the same change is significant.
    let once = done(vec![measured_run(1, 0)], vec![measured_run(2, 6)], None);
    let needed = find(&once, "detection.false_positives").repetitions_needed;
    let needed = needed.expect("diff cannot tell") as u64;
    let repeated = |first, false_positives| {
        (first..first + needed).map(|seed| measured_run(seed, false_positives)).collect()
    };
    let diff = done(repeated(1, 0), repeated(100, 6), None);
    let row = find(&diff, "detection.false_positives");
    assert_eq!((row.finding, row.repetitions_needed), (Finding::Worse, None));
}

#[test]
fn different_experiments_and_invalid_results_are_not_judged() {
    let old = run(1, 500.0, 100.0, 2.0, 900);
    let mut new = run(2, 500.0, 100.0, 2.0, 900);
    new.method_version += 1;
    new.variants[0].nodes = 20;
    let reasons = |old, new| {
        let compared =
            Comparison::of_results(&Sides { old, new }, &Criteria::default(), &Protocols::default())
                .expect("both are valid");
        assert_eq!(compared.conclusion, Conclusion::NotComparable);
        compared.settings.of_experiment
    };
    let lines = reasons(cell(vec![old.clone()]), cell(vec![new.clone()]));
    assert_eq!(lines.len(), 2, "{lines:?}");
    assert!(
        lines[0].starts_with("method_version is ")
            && lines[1].contains("nodes of \"delta\" is 10 in OLD and 20")
    );
    let named = |name: &str| {
        vec![ComparedCell { name: name.into(), runs: vec![old.clone()], ..ComparedCell::default() }]
    };
    let lines =
        reasons([named("cluster.nodes=10"), named("cluster.nodes=20")].concat(), named("cluster.nodes=20"));
    assert_eq!(lines, ["only OLD has the cell cluster.nodes=10"]);
    new.variants[0].verdict.status = VerdictStatus::Saturated;
    let compared = compare(cell(vec![old]), cell(vec![new]), None);
    assert!(matches!(compared, Err(NotValid(lines)) if lines[0].starts_with("NEW delta is saturated")));
}

#[test]
fn one_slow_write_of_thirty_is_no_regression_of_the_99th_percentile() {
    let measured_run = |seed, writes, p99| {
        let mut result = run(seed, 500.0, 100.0, 2.0, 900);
        let convergence = &mut result.variants[0].convergence;
        convergence.writes = writes;
        convergence.t100_us = Summary { count: writes, p50: 7_000, p99, ..Summary::default() };
        result
    };
    let finding = |writes| {
        let diff = done(vec![measured_run(1, writes, 7_000)], vec![measured_run(2, writes, 1_600_000)], None);
        ["p50", "p99"].map(|which| find(&diff, &format!("convergence.t100_us.{which}")).finding)
    };
    assert_eq!(finding(30), [Finding::Same, Finding::NotJudged]);
    assert_eq!(finding(1000), [Finding::Same, Finding::Worse]);
}

#[test]
fn stale_reads_are_judged_from_20_writes() {
    let measured_run = |seed, writes, share| {
        let mut result = run(seed, 500.0, 100.0, 2.0, 900);
        result.variants[0].convergence.writes = writes;
        result.variants[0].staleness = Some(Staleness { share });
        result
    };
    let finding = |writes| {
        let diff = done(vec![measured_run(1, writes, 0.01)], vec![measured_run(2, writes, 0.1)], None);
        find(&diff, "staleness.share").finding
    };
    assert_eq!([19, 20].map(finding), [Finding::NotJudged, Finding::Worse]);
}

#[test]
fn an_improved_run_does_not_offset_a_regression_in_another() {
    let old = [1, 2, 3].map(|seed| run(seed, 500.0, 100.0, 5.0, 900));
    let new = [(1, 510.0), (2, 510.0), (3, 450.0)].map(|(seed, delta)| run(seed, delta, 100.0, 5.0, 900));
    let diff = done(old.into(), new.into(), None);
    assert_eq!((diff.method, find(&diff, &WIRE.path()).finding), (Method::Exact, Finding::Worse));
}

#[test]
fn growth_of_one_cause_is_no_regression_if_the_total_went_down() {
    let old = run(1, 0.0, 1_000.0, 2.0, 900);
    let diff = done(vec![old.clone()], vec![run(2, 300.0, 100.0, 2.0, 900)], None);
    assert_eq!(find(&diff, &WIRE.path()).finding, Finding::Better);
    assert_eq!(find(&diff, &cause_path("delta")).finding, Finding::Outweighed);
    assert_eq!(diff.regressions().count(), 0);
    let heavier = done(vec![old], vec![run(2, 300.0, 1_000.0, 2.0, 900)], None);
    assert_eq!(find(&heavier, &cause_path("delta")).finding, Finding::Worse);
}

/// A run with one failure. All nodes declared it dead after `declared` seconds, or not within the 60 s until
/// the end of the run.
fn with_failure(seed: u64, declared: Option<u64>) -> RunResult {
    let mut result = run(seed, 500.0, 100.0, 5.0, 900);
    let mut times = CensoredHistogram::default();
    match declared {
        Some(after) => times.record_observed(Duration::from_secs(after)),
        None => times.record_censored(Duration::from_secs(60)),
    }
    let detection = &mut result.variants[0].detection;
    detection.failures = 1;
    detection.undetected = u64::from(declared.is_none());
    detection.all_dead_us = times.summary();
    result
}

#[test]
fn a_single_undetected_failure_is_a_regression() {
    let diff = done(vec![with_failure(1, Some(8))], vec![with_failure(2, None)], None);
    assert_eq!(find(&diff, "detection.undetected").finding, Finding::Worse);
    let back = done(vec![with_failure(1, None)], vec![with_failure(2, Some(8))], None);
    assert_eq!(find(&back, "detection.undetected").finding, Finding::Better);
    // One run of 8 may miss a failure by chance.
    let runs =
        |missed: u64| (0..8).map(move |seed| with_failure(seed + 10 * missed, (seed >= missed).then_some(8)));
    let once = done(runs(0).collect(), runs(1).collect(), None);
    assert_eq!(find(&once, "detection.undetected").finding, Finding::Chance);
}

#[test]
fn a_lower_bound_is_compared_only_with_shorter_times() {
    let side =
        |from: u64, declared| (from..from + 8).map(|seed| with_failure(seed, declared)).collect::<Vec<_>>();
    let finding = |old, new| find(&done(old, new, None), "detection.all_dead_us.p50").finding;
    assert_eq!(finding(side(0, Some(8)), side(10, None)), Finding::Worse);
    assert_eq!(finding(side(0, None), side(10, Some(8))), Finding::Better);
    assert_eq!(finding(side(0, Some(90)), side(10, None)), Finding::NotJudged);
    assert_eq!(finding(side(0, None), side(10, None)), Finding::NotJudged);
    // One run with a lower bound does not hide that all others became slower.
    let mut old = side(0, Some(8));
    old[3] = with_failure(3, None);
    assert_eq!(finding(old, side(10, Some(40))), Finding::Worse);
}

#[test]
fn a_fault_that_does_not_heal_is_a_regression() {
    let measured_run = |seed, healed_us| {
        let mut result = run(seed, 500.0, 100.0, 5.0, 900);
        let faults = [FaultReport { until_us: Some(10_000_000), healed_us, ..FaultReport::default() }];
        let detection = &mut result.variants[0].detection;
        detection.no_false_positive_us = healed_us;
        detection.at_least = FaultReport::recovery_at_least(&faults, 70_000_000);
        result
    };
    let side = |from: u64, healed_us| (from..from + 8).map(|seed| measured_run(seed, healed_us)).collect();
    let diff = done(side(0, Some(5_000_000)), side(10, None), None);
    let row = find(&diff, "detection.no_false_positive_us");
    assert_eq!((row.finding, row.new, row.new_is_bound), (Finding::Worse, 60e6, true));
    assert!(!row.old_is_bound);
}
