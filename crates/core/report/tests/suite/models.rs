//! Checks that the saved results of our protocol models agree with those of the real implementations.

use std::{fs, path::Path};

use rumormill_metrics::{RunResult, VariantResult};
use rumormill_report::Summary;
use serde::de::DeserializeOwned;

/// A metric's name, its tolerance relative to the real value, and its accessor.
type Check = (&'static str, f64, fn(&VariantResult) -> f64);

/// Parses a file in `bench-results/`.
#[expect(clippy::disallowed_methods, reason = "only this test reads files, not the library")]
fn saved<T: DeserializeOwned>(name: &str) -> T {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../bench-results").join(name);
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{name}: {error}"));
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("{name}: {error}"))
}

fn variant(directory: &str) -> VariantResult {
    let mut result: RunResult = saved(&format!("{directory}/result.json"));
    assert!(result.verdict.status.is_valid(), "{directory}: {:?}", result.verdict);
    result.variants.remove(0)
}

fn assert_agree(model: &VariantResult, real: &VariantResult, checks: &[Check]) {
    assert_eq!(model.nodes, real.nodes);
    for (name, tolerance, metric) in checks {
        let [model, real] = [model, real].map(metric);
        assert!((model / real - 1.0).abs() <= *tolerance, "{name}: {model} simulated, {real} measured");
    }
}

#[test]
fn simulated_memberlist_matches_the_library() {
    let checks: [Check; 4] = [
        ("bandwidth", 0.1, |v| v.bandwidth.wire_bytes_per_node_per_second.mean),
        ("packet rate", 0.1, |v| v.bandwidth.packets_per_node_per_second),
        ("first detection", 0.1, |v| v.detection.first_dead_us.p50 as f64),
        ("detection", 0.1, |v| v.detection.all_dead_us.p50 as f64),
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
        ("idle bandwidth", 0.25, |v| v.bandwidth.fault_free_wire_bytes_per_node_per_second.unwrap_or(0.0)),
        ("detection per observer", 0.15, |v| v.detection.detection_latency_us.mean as f64),
        ("detection", 0.15, |v| v.detection.all_dead_us.mean as f64),
    ];

    for nodes in [6, 12] {
        let [model, real] = ["simulated", "real"].map(|side| variant(&format!("cassandra/{side}-{nodes}")));
        assert_eq!(real.program_version.as_deref(), Some("5.0.9"));
        assert_agree(&model, &real, &checks);

        // The 12 s pause is tolerated, but the 30 s pause, which begins after 82 s, is not.
        for run in [model, real] {
            let details = run.detection.false_positive_details.expect("a false positive");
            assert_eq!(details.nodes, 1, "{details:?}");
            assert!(details.from_us > 82_000_000, "{details:?}");
            assert_eq!(run.detection.false_positives_multi_observer, 1, "{details:?}");
        }
    }
}
