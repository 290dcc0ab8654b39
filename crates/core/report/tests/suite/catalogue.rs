//! Checks that each metric of the catalogue appears in all tables and files of its level. So a new metric
//! needs only a line in the catalogue.

use rumormill_diff::{ComparedCell, Comparison, Criteria, Sides};
use rumormill_metrics::{
    Busiest, Conflicts, ConsensusResult, DeathsInReach, ElectionResult, Environment, EpidemicResult,
    LastTimes, Level, METHOD_VERSION, Metric, QueueDepths, Record, Reduction, RunResult, SCHEMA_VERSION,
    Staleness, Throughput, Utilization, VariantResult, Verdict, cause_path, metrics,
};
use rumormill_report::{Detail, Index, IndexEntry, MergedHistograms, comparison, exports};
use rumormill_scenario::BackendKind;

/// A variant in which all these metrics have a value. Metrics that `diff` compares get a value that depends
/// on the seed. Panics if `result.json` lacks the block of a metric.
fn with_all(variant: &VariantResult, metrics: &[&Metric], seed: u64) -> VariantResult {
    let mut json = serde_json::to_value(variant).expect("a variant is plain data");
    for metric in metrics {
        let value = if metric.is_compared() { 100 * seed } else { 100 };
        let (block, key) = metric.path.rsplit_once('.').unwrap_or(("", &metric.path));
        let pointer = block.split('.').filter(|key| !key.is_empty()).map(|key| format!("/{key}"));
        let block = json.pointer_mut(&pointer.collect::<String>()).and_then(|block| block.as_object_mut());
        let block = block.unwrap_or_else(|| panic!("{} is not in result.json", metric.path));
        let is_flag = block.get(key).is_some_and(serde_json::Value::is_boolean);
        block.insert(key.to_owned(), if is_flag { true.into() } else { value.into() });
        // Times and rounds have values only if their count is above 0.
        for recorded in ["count", "reached"] {
            block.entry(recorded).and_modify(|count| *count = 100.into());
        }
    }
    serde_json::from_value(json).expect("all metrics are numbers")
}

fn result(seed: u64, variant: VariantResult) -> RunResult {
    RunResult {
        schema_version: SCHEMA_VERSION,
        method_version: METHOD_VERSION,
        tool: "rumormill".into(),
        seed,
        backend: BackendKind::Sim,
        scenario: "all".into(),
        scenario_toml: None,
        changed_settings: None,
        environment: Environment::default(),
        verdict: Verdict::from_variants(std::slice::from_ref(&variant)),
        variants: vec![variant],
        differences: Vec::new(),
    }
}

/// The name of a metric in Prometheus format. Percentiles are a label there, and times are in seconds.
fn exposed(path: &str) -> String {
    let quantiles = [".p50", ".p90", ".p99", ".p999", ".max"];
    let family = quantiles.iter().find_map(|quantile| path.strip_suffix(quantile)).unwrap_or(path);
    let family = match family.split_once("_us") {
        Some((before, after)) if after.is_empty() || after.starts_with(['.', '_']) => {
            format!("{before}{after}_seconds")
        }
        _ => family.to_owned(),
    };
    format!("\nrumormill_{}{{", family.replace('.', "_"))
}

#[test]
fn each_metric_appears_in_all_tables_and_files_of_its_level() {
    let reduction = Reduction {
        asked_interval_us: 0,
        used_interval_us: 0,
        asked_bytes_per_second: 0.0,
        fitting_bytes_per_second: 0.0,
    };
    let busiest = Some(Busiest::default());
    let mut cluster = VariantResult {
        name: "delta".into(),
        staleness: Some(Staleness::default()),
        conflicts: Some(Conflicts::default()),
        election: Some(ElectionResult::default()),
        consensus: Some(ConsensusResult::default()),
        workload: Some(rumormill_metrics::WorkloadResult::default()),
        queues: Some(QueueDepths::default()),
        throughput: Some(Throughput::default()),
        utilization: Utilization {
            uplink: busiest,
            downlink: busiest,
            cpu: busiest,
            ..Utilization::default()
        },
        ..VariantResult::default()
    };
    (cluster.boot.mode, cluster.membership.observers) = ("join".into(), 1);
    (cluster.churn.joined, cluster.churn.restarts) = (1, 1);
    cluster.bandwidth.reduction = Some(reduction);
    cluster.convergence.last_times = Some(LastTimes::default());
    cluster.detection.deaths_in_reach = Some(DeathsInReach::default());
    let epidemic =
        VariantResult::from_epidemic("push".into(), 10, Verdict::default(), EpidemicResult::default());
    for (variant, is_epidemic) in [(cluster, false), (epidemic, true)] {
        let all: Vec<_> =
            metrics().iter().filter(|metric| metric.path.starts_with("epidemic.") == is_epidemic).collect();
        assert!(all.len() > 10);
        let result = |seed| result(seed, with_all(&variant, &all, seed));
        let old = result(1);
        let new = result(2);
        let mut run = IndexEntry::new("001".into(), String::new(), 1, 1);
        run.finish_with(&old, &[]);
        let index = Index { scenario: "all".into(), repetitions: 1, runs: vec![run], ..Index::default() };
        let files = [
            exports(&old, &serde_json::to_string(&old).expect("plain data"), &[Record::default()]),
            index.exports(&MergedHistograms::default()),
        ]
        .concat();
        let text = |name: &str| {
            let file = files.iter().find(|file| file.name == name).expect("the file exists");
            String::from_utf8(file.content.clone()).expect("text")
        };
        let [before, after] =
            [old.clone(), new].map(|run| vec![ComparedCell { name: String::new(), runs: vec![run] }]);
        let sides = Sides { old: before, new: after };
        let found = Comparison::of_settings(&sides, &Criteria::default(), &Default::default())
            .expect("both results are valid");
        let table = found.text();
        let terminal = comparison(&old, &[], Detail::Full);
        let [page, markdown, csv, prometheus] =
            ["report.html", "result.md", "metrics.csv", "metrics.prom"].map(text);
        for metric in all {
            let Metric { path, label, level, .. } = metric;
            assert!(prometheus.contains(&exposed(path)), "{path} is not in metrics.prom");
            // `promtool check metrics` refuses these names.
            let reserved =
                ["_count{", "_sum{", "_total{", "_bucket{", "_us_", "_ms_", "_ms{", "_s{", "_gb{", "_gb_"];
            assert!(reserved.iter().all(|part| !exposed(path).contains(part)), "{path} has a reserved name");
            if *level >= Level::Full {
                // Epidemics have their own table in the terminal.
                assert!(is_epidemic || terminal.contains(label.as_str()), "{path} is not in the terminal");
                assert!(page.contains(&format!("data-path=\"{path}\"")), "{path} is not on the page");
                assert!(markdown.contains(&format!("\n| {label} |")), "{path} is not in result.md");
            }
            let head = csv.lines().next().expect("a head");
            assert_eq!(head.split(',').any(|name| name == path), *level >= Level::Listed, "{path}");
            let is_in_diff =
                found.diff.rows.iter().any(|row| row.metric == *metric) && table.contains(label.as_str());
            assert_eq!(is_in_diff, metric.is_compared(), "{path} in diff");
        }
    }
}

fn path(name: &str) -> Option<String> {
    Metric::find(name).map(|metric| metric.path)
}

#[test]
fn metrics_are_found_by_short_name_and_by_path() {
    for metric in metrics() {
        for name in [&metric.path, &metric.name] {
            assert_eq!(path(name).as_ref(), Some(&metric.path), "two metrics have the name {name}");
        }
    }
    // A protocol sends deltas, and a program sends UDP packets.
    for name in ["bandwidth-for-delta", "bandwidth-for-udp"] {
        let cause = path(name).expect("a cause");
        assert_eq!(path(&cause), Some(cause));
    }
    assert_eq!([path("bandwidth-for-nothing"), path("speed")], [None, None]);
    // The result of another version can have a cause that this version does not know.
    assert!(Metric::find(&cause_path("nothing")).is_some());
    let detect = Metric::find("detection.all_dead_us.p99").expect("a metric");
    assert_eq!(detect.unit.parse("15s").map(|value| detect.unit.show(value)), Ok("15.0 s".to_owned()));
}
