//! Checks that the saved results of our protocol models agree with those of the real implementations.

use std::{fs, path::Path};

use rumormill_results::{Run, Statistic, Summary, metric};
use serde::de::DeserializeOwned;

/// A metric's name, its tolerance relative to the real value, and its accessor.
type Check = (&'static str, f64, fn(&Run) -> f64);

/// Parses a file in `bench-results/`.
#[expect(clippy::disallowed_methods, reason = "only this test reads files, not the library")]
fn saved<T: DeserializeOwned>(name: &str) -> T {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../bench-results").join(name);
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{name}: {error}"));
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("{name}: {error}"))
}

fn variant(directory: &str) -> Run {
    let result: Run = saved(&format!("{directory}/result.json"));
    assert!(result.verdict.status.is_valid(), "{directory}: {:?}", result.verdict);
    result
}

fn assert_agree(model: &Run, real: &Run, checks: &[Check]) {
    assert_eq!(model.conditions.nodes, real.conditions.nodes);
    for (name, tolerance, metric) in checks {
        let [model, real] = [model, real].map(metric);
        assert!((model / real - 1.0).abs() <= *tolerance, "{name}: {model} simulated, {real} measured");
    }
}

#[test]
fn simulated_memberlist_matches_the_library() {
    let checks: [Check; 4] = [
        ("bandwidth", 0.1, |v| v.metrics.or_zero(metric::BANDWIDTH)),
        ("packet rate", 0.1, |v| v.metrics.or_zero(metric::PACKETS)),
        ("first detection", 0.1, |v| v.metrics.micros(metric::FIRST_DEAD) as f64),
        ("detection", 0.1, |v| v.metrics.micros(metric::DETECTION) as f64),
    ];

    for directory in ["library/100", "library/1000"] {
        let summary: Summary = saved(&format!("{directory}/summary.json"));
        let [model, real] = &summary.runs[..] else { panic!("two runs") };
        let [model, real] = [model, real].map(|run| variant(&format!("{directory}/{}", run.directory)));
        assert_agree(&model, &real, &checks);
    }
}

#[test]
fn simulated_cassandra_nodes_match_real_ones() {
    let checks: [Check; 3] = [
        ("idle bandwidth", 0.25, |v| v.metrics.number(metric::BANDWIDTH_FAULT_FREE).unwrap_or(0.0)),
        ("detection per observer", 0.15, |v| {
            v.metrics.micros(metric::DETECTION_PER_OBSERVER.at(Statistic::Mean)) as f64
        }),
        ("detection", 0.15, |v| v.metrics.micros(metric::DETECTION.at(Statistic::Mean)) as f64),
    ];

    for nodes in [6, 12] {
        let [model, real] = ["simulated", "real"].map(|side| variant(&format!("cassandra/{side}-{nodes}")));
        assert_eq!(real.conditions.program.as_deref(), Some("cassandra 5.0.9"));
        assert_agree(&model, &real, &checks);

        // The 12 s pause is tolerated, but the 30 s pause, which begins after 82 s, is not.
        for run in [model, real] {
            assert_eq!(run.metrics.count(metric::FALSE_POSITIVES), 1);
            assert_eq!(run.metrics.count(metric::FALSE_POSITIVES_MULTI_OBSERVER), 1);
        }
    }
}
