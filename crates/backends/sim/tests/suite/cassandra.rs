//! Checks the Cassandra model against Cassandra's source and measurements of real nodes.

use rumormill_results::{Run, metric};

use crate::{
    known_failures::{ONE_ZONE, false_positive_pairs},
    simulated::{registry, simulate},
};

fn measure(settings: &[&str]) -> Run {
    let mut builder = registry().builder();
    builder.apply_preset("idle").expect("a preset");
    let baseline =
        ["protocol=cassandra", "on=sim", "cluster.nodes=12", "phases.warm_up=30s", "phases.measure=60s"];
    for setting in baseline.iter().chain(settings) {
        builder.set(setting).expect("a valid setting");
    }
    simulate(builder)
}

fn with_fault(fault: &str, settings: &[&str]) -> Run {
    let fault = format!(r#"fault=[{{at = "5s", {fault}}}]"#);
    measure(&[&[fault.as_str()], settings].concat())
}

/// Conviction takes threshold / log10(e) mean intervals of about 1 s, or 18.4 with the default of 8.
#[test]
fn detection_takes_2_3_heartbeats_for_each_step_of_the_threshold() {
    for threshold in [5.0, 8.0, 12.0] {
        let setting = format!("node.phi_convict_threshold={threshold}");
        let detection = with_fault(r#"kind = "crash", nodes = 2"#, &[&setting]);
        let fraction = detection.metrics.micros(metric::DETECTION_PER_OBSERVER) as f64
            / 1e6
            / (threshold * std::f64::consts::LN_10);
        assert!((0.85..1.25).contains(&fraction), "{threshold}: {fraction}");
        assert_eq!(detection.metrics.count(metric::UNDETECTED), 0, "{threshold}: {fraction}");
    }
}

/// The paused node misses heartbeats too, but logs "Not marking nodes down due to local pause".
#[test]
fn only_a_long_pause_convicts_a_node_and_it_convicts_no_others() {
    for (pause, expected) in [("12s", 0), ("30s", 1)] {
        let result = with_fault(&format!(r#"kind = "pause", nodes = 1, for = "{pause}""#), &[ONE_ZONE]);
        assert_eq!(
            (result.metrics.count(metric::FALSE_POSITIVES), false_positive_pairs(&result)),
            (expected, expected * 11),
            "{pause}"
        );
    }
}

/// Heartbeats still arrive indirectly.
#[test]
fn a_partition_between_two_nodes_causes_no_false_positives() {
    let result = with_fault(r#"kind = "partition", between = [[4], [5]], for = "50s""#, &[ONE_ZONE]);
    assert_eq!(false_positive_pairs(&result), 0);
}

/// Three real Cassandra 5.0 nodes with one seed each sent 6.9 packets and 1.63 kB per second.
#[test]
fn bandwidth_matches_real_nodes_and_grows_with_tokens() {
    let bandwidth =
        |settings: &[&str]| measure(&[&["cluster.nodes=3", "cluster.seeds=1"], settings].concat());
    let baseline = bandwidth(&[]);
    let bytes = baseline.metrics.or_zero(metric::BANDWIDTH);
    assert!((1_300.0..2_000.0).contains(&bytes), "{bytes}");
    assert!((6.5..7.5).contains(&baseline.metrics.or_zero(metric::PACKETS)), "{baseline:?}");
    let old_default = bandwidth(&["node.num_tokens=256"]).metrics.or_zero(metric::BANDWIDTH);
    assert!(old_default > 4.0 * bytes, "{old_default}");
}
