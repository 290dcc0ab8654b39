//! The consistency check finds the planted bugs, with no false positives.

use rumormill_coordinator::{NoProgress, Registry};
use rumormill_results::{NotChecked, Run, metric};

use crate::buggy::{self, Bug};

const RESTART: &str = r#"fault=[{at = "5s", kind = "restart", for = "5s", nodes = [3]}]"#;

/// Simulates 6 nodes with 5 keys each for 30 s, with three seeds. Node 3 issues the only write at 20 s.
fn runs(bug: Bug, settings: &[&str]) -> [Run; 3] {
    [1, 2, 3].map(|seed| {
        let registry = Registry::new([buggy::all()]);
        let mut builder = registry.builder();
        builder.set("on=sim").expect("a backend");
        builder.apply_preset("idle").expect("a preset");
        let baseline = [
            "protocol=heartbeats",
            "cluster.nodes=6",
            "cluster.keys_per_node=5",
            "workload.writes_per_second=0",
            "phases.measure=30s",
            "phases.cool_down=60s",
            r#"write=[{at = "20s", node = 3}]"#,
            &format!("node.bug={bug}"),
            &format!("seed={seed}"),
        ];
        for setting in baseline.iter().chain(settings) {
            builder.set(setting).expect("a valid setting");
        }

        let scenario = builder.finish().expect("a valid scenario");
        let variant = rumormill_sim::build_variant(scenario, &registry).expect("a supported scenario");
        variant.measure_with_origin(&registry, &mut NoProgress).expect("the run succeeds")
    })
}

/// The numbers of diverged nodes and lost keys.
type Outcome = Result<[u64; 2], NotChecked>;

fn outcome(run: &Run) -> Outcome {
    assert_eq!(run.metrics.has(metric::DIVERGED), run.details.not_checked.is_none());
    run.details
        .not_checked
        .map_or(Ok([metric::DIVERGED, metric::LOST_KEYS].map(|metric| run.metrics.count(metric))), Err)
}

fn consistency(bug: Bug, settings: &[&str]) -> [Outcome; 3] {
    runs(bug, settings).map(|run| outcome(&run))
}

const fn found(diverged: u64, lost_keys: u64) -> [Outcome; 3] {
    [Ok([diverged, lost_keys]); 3]
}

const fn not_checked(reason: NotChecked) -> [Outcome; 3] {
    [Err(reason); 3]
}

#[test]
fn a_wrong_value_is_found_although_all_versions_are_equal() {
    // Node 2 is a leaf in the tree of node 3, so no other node misses the write.
    let partition = r#"{at = "19s", kind = "partition", for = "2s", nodes = [2]}"#;
    for crash in ["", r#"{at = "28s", kind = "crash", nodes = [3]}"#] {
        let faults = format!("fault=[{partition}, {crash}]");
        assert_eq!(consistency(Bug::None, &[&faults]), found(0, 0));
        let runs = runs(Bug::KeepsOldValue, &[&faults]);
        assert!(runs.iter().all(|run| run.metrics.count(metric::UNDELIVERED) == 0));
        assert_eq!(runs.map(|run| outcome(&run)), found(1, 0));
    }
}

/// Five nodes are missing the last write, and the writer differs from them.
#[test]
fn nodes_that_ignore_a_restarted_writer_have_diverged_although_they_agree() {
    assert_eq!(consistency(Bug::None, &[RESTART]), found(0, 0));
    assert_eq!(consistency(Bug::IgnoresRestartedWriter, &[RESTART]), found(6, 0));
}

#[test]
fn missing_write_is_reported_only_after_a_minute() {
    let after = |cool_down| consistency(Bug::IgnoresRestartedWriter, &[RESTART, cool_down]);
    assert_eq!(after("phases.cool_down=29s"), not_checked(NotChecked::WritesMissing));
    // This one is extended until the minute is over.
    assert_eq!(after("phases.cool_down=30s"), found(6, 0));
}

#[test]
fn divergence_is_found_in_a_slow_protocol() {
    let settings = [RESTART, "node.heartbeat_interval=10s"];
    for result in consistency(Bug::IgnoresRestartedWriter, &settings) {
        assert!(result.is_ok_and(|[diverged, _]| diverged > 0), "{result:?}");
    }
}

#[test]
fn keys_that_all_nodes_erase_are_lost() {
    for boot in ["cluster.boot=warm", "cluster.boot=join"] {
        assert_eq!(consistency(Bug::ErasesEarlierKeys, &[RESTART, boot]), found(0, 4));
    }
    let more_keys = r#"write=[{at = "1s", node = 3, count = 8}, {at = "20s", node = 3}]"#;
    assert_eq!(consistency(Bug::ErasesEarlierKeys, &[RESTART, more_keys]), found(0, 7));
}

#[test]
fn keys_stored_only_on_crashed_nodes_are_not_reported_lost() {
    // Only nodes 3 and 4 get the three new keys.
    let faults = concat!(
        r#"fault=[{at = "0s", kind = "partition", for = "8s", nodes = [3, 4]}, "#,
        r#"{at = "5s", kind = "restart", for = "5s", nodes = [3, 4]}]"#
    );
    let more_keys = r#"write=[{at = "1s", node = 3, count = 8}, {at = "20s", node = 3}]"#;
    assert_eq!(consistency(Bug::None, &[faults, more_keys]), found(0, 0));
}

#[test]
fn nothing_is_checked_during_a_partition_or_pause() {
    for kind in ["partition", "pause"] {
        let fault = format!(r#"fault=[{{at = "5s", kind = "{kind}", for = "1h", nodes = [2]}}]"#);
        assert_eq!(consistency(Bug::None, &[&fault]), not_checked(NotChecked::FaultActive));
    }
}
