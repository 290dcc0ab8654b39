//! Checks that every metric appears in all outputs for its level, so that adding one takes only a catalog
//! entry.

use rumormill_diff::{ComparedPoint, Comparison, Criteria, Sides};
use rumormill_metrics::{
    Busiest, Conflicts, ConsensusResult, ElectionResult, Level, Measurement, Metric, Throughput, Utilization,
    VariantResult, category_path, metrics,
};
use rumormill_report::{
    Detail, Report, run_files,
    summary::{Invocation, Point},
};
use serde_json::Value;

use crate::support::{file, render, run};

/// Gives every metric a value, which depends on the seed if `diff` compares it. Panics if a metric's parent
/// object is missing from `result.json`.
fn with_all(run: &Measurement, seed: u64) -> Measurement {
    let mut result: Value = serde_json::from_str(&run.json()).expect("JSON");
    result["seed"] = seed.into();
    let json = &mut result["variants"][0];

    for metric in metrics() {
        let value = if metric.is_compared() { 1_000 * seed } else { 1_000 };
        let (block, key) = metric.path.rsplit_once('.').unwrap_or(("", &metric.path));
        let pointer = block.split('.').filter(|key| !key.is_empty()).map(|key| format!("/{key}"));
        let block = json.pointer_mut(&pointer.collect::<String>()).and_then(|block| block.as_object_mut());
        let block = block.unwrap_or_else(|| panic!("{} is not in result.json", metric.path));
        let is_flag = block.get(key).is_some_and(Value::is_boolean);
        block.insert(key.to_owned(), if is_flag { true.into() } else { value.into() });
        // Times have values only if their count is above 0.
        block.entry("count").and_modify(|count| *count = 1_000.into());
    }

    Measurement::read(&result).expect("all metrics are numbers")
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
    let busiest = Some(Busiest::default());
    let mut cluster = VariantResult {
        name: "delta".into(),
        catch_up: Some(rumormill_metrics::CatchUpResult::default()),
        conflicts: Some(Conflicts::default()),
        election: Some(ElectionResult::default()),
        consensus: Some(ConsensusResult::default()),
        workload: Some(rumormill_metrics::WorkloadResult::default()),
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
    cluster.churn.joined = 1;

    let cluster = run("delta", 0.0).with(|variant| *variant = cluster).measurement();

    let runs = [1, 2].map(|seed| with_all(&cluster, seed));
    let report = Report::from(runs[0].clone());
    let terminal = render(&report, Detail::AllMetrics).split_whitespace().collect::<Vec<_>>().join(" ");
    let page = file(&report, "report.html");
    let tables = ["summary.csv", "runs.csv"].map(|name| file(&report, name));
    let prometheus = run_files(&runs[0]).into_iter().find(|file| file.name == "metrics.prom");
    let prometheus =
        prometheus.map(|file| String::from_utf8(file.content).expect("text")).unwrap_or_default();

    let [old, new] = runs.map(|run| ComparedPoint::group([(Point::default(), run)]));
    let found = Comparison::of_settings(&Sides { old, new }, &Criteria::default(), &Default::default())
        .expect("both results are valid");
    let table = found.markdown(&found.report(Invocation::default()).summary, Detail::AllMetrics);

    for metric in metrics() {
        let Metric { name, path, label, level, .. } = metric;
        assert!(report.summary.has(metric), "{path} is not in summary.json");
        assert!(prometheus.contains(&exposed(path)), "{path} is not in metrics.prom");
        // `promtool check metrics` rejects these names.
        let reserved =
            ["_count{", "_sum{", "_total{", "_bucket{", "_us_", "_ms_", "_ms{", "_s{", "_gb{", "_gb_"];
        assert!(reserved.iter().all(|part| !exposed(path).contains(part)), "{path} has a reserved name");

        if *level >= Level::Full {
            assert!(terminal.contains(label.as_str()), "{path} is not in the terminal");
            assert!(page.contains(&format!(">{label}<")), "{path} is not in report.html");
        }
        for table in &tables {
            let header = table.lines().next().expect("a header");
            assert_eq!(header.split(',').any(|column| column == name), *level >= Level::Listed, "{path}");
        }

        let is_in_diff =
            found.diff.rows.iter().any(|row| row.metric == *metric) && table.contains(&format!(" {name} |"));
        let is_listed = metric.is_compared() && !metric.is_machine_cost() && !name.ends_with("-p99");
        assert!(is_in_diff || !is_listed, "{path} in diff");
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
        let category = path(name).expect("a cause");
        assert_eq!(path(&category), Some(category));
    }
    assert_eq!([path("bandwidth-for-nothing"), path("speed")], [None, None]);

    // Results from other versions may contain unknown categories.
    assert!(Metric::find(&category_path("nothing")).is_some());
    let detect = Metric::find("detection.all_dead_us.p99").expect("a metric");
    assert_eq!(detect.unit.parse("15s").map(|value| detect.unit.show(value)), Ok("15.0 s".to_owned()));
}
