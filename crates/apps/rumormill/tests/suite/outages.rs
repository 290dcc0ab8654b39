//! Nodes that are absent for a while because of a partition, a pause or a restart. Afterwards all nodes must
//! have the same data, and no live node may be considered dead.

use rumormill_results::{Run, Statistic, metric};

use crate::{common::Warnings, measured::Measured, support::run};

/// Runs a scenario with each seed and returns the variants.
fn results(text: &str, options: &[&str], seeds: std::ops::Range<u64>) -> Vec<Run> {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let by_seed = |seed: u64| run(dir.path(), text, &[options, &["--seed", &seed.to_string()]].concat());
    seeds.map(by_seed).collect()
}

/// Each half considers the other half dead, and nodes send messages only to live members.
#[test]
fn halves_with_uniform_peers_reconnect_after_a_partition() {
    const SPLIT: &str = r#"
fault = [{ at = "5s", kind = "partition", nodes = "50%", for = "40s" }]
cluster = { nodes = 6, keys_per_node = 1 }
node = { sync = "rumor", retransmit_mult = 1 }
phases = { measure = "50s", cool_down = "2m" }
"#;

    for result in results(SPLIT, &[], 1..5) {
        let healed_us = result.details.faults[0].healed_us.expect("it healed");
        assert!(healed_us < 30_000_000, "{healed_us}");
    }
}

/// The cluster is never idle, because nodes write every second.
#[test]
#[ignore = "slow: simulates ten long outages"]
fn a_paused_node_gets_missed_writes_during_other_writes() {
    const ASLEEP: &str = r#"
fault = [{ at = "1s", kind = "pause", for = "45s", nodes = "10%" }]
fidelity = "message"
cluster = { nodes = 100, keys_per_node = 1 }
workload = { writes_per_second = 3.0 }
phases = { measure = "75s", cool_down = "10s" }
"#;
    const SPLIT: &str = r#"
fault = [{ at = "2s", kind = "partition", for = "20s", nodes = "50%" }]
cluster = { nodes = 40, keys_per_node = 1 }
node = { preset = "memberlist-lan" }
workload = { writes_per_second = 5.0 }
phases = { measure = "60s", cool_down = "10s" }
"#;

    // Nodes dial dead members every 10 s, after which an update or write can still miss some random peers.
    // Those wait up to 10 s for a membership sync and 5 s for a version sync. Writes continue for longer than
    // all three combined.
    const TYPICAL_US: u64 = 10_000_000;
    const MAX_SPLIT_US: u64 = 25_000_000;
    for (scenario, seeds, limit_us) in [(ASLEEP, 1..4, TYPICAL_US), (SPLIT, 1..8, MAX_SPLIT_US)] {
        let mut times_us = Vec::new();
        for result in results(scenario, &[], seeds) {
            let fault = &result.details.faults[0];
            times_us.push(fault.healed_us.expect("it healed").max(fault.converged_us.expect("it converged")));
        }
        assert!(times_us.iter().all(|&time_us| time_us < limit_us), "{times_us:?}");
        // About one seed in 50 needs such a sync.
        assert!(times_us.iter().filter(|&&time_us| time_us >= TYPICAL_US).count() <= 1, "{times_us:?}");
    }
}

/// Three nodes are partitioned for 30 s and restart before or afterward. The partition must still show up in
/// the write latencies.
#[test]
fn a_partition_delays_writes_even_if_its_nodes_restart() {
    let longest = |restart: &str, partition: &str| {
        let text = format!(
            r#"
fault = [{{ {restart}, for = "1s", nodes = [6, 7, 8] }}, {{ {partition}, for = "30s", nodes = [6, 7, 8] }}]
cluster = {{ nodes = 10 }}
workload = {{ writes_per_second = 5.0 }}
phases = {{ measure = "60s" }}
"#
        );
        let result = results(&text, &["--sync=delta-tree"], 1..2).remove(0);
        assert_eq!(result.number(metric::UNDELIVERED), 0.0);
        result.micros(metric::DELIVERY.at(Statistic::Max))
    };

    let restart = r#"kind = "restart", at "#;
    let partition = r#"kind = "partition", at "#;
    for (restarted, partitioned) in [("5s", "20s"), ("1s", "4s"), ("45s", "5s")] {
        let longest_us =
            longest(&format!("{restart}= \"{restarted}\""), &format!("{partition}= \"{partitioned}\""));
        assert!((28_000_000..40_000_000).contains(&longest_us), "{restarted}, {partitioned}: {longest_us}");
    }

    // Catching up after a restart does not count as write latency. The restarted node gets the first new
    // writes after a second.
    let longest_us = longest(&format!("{restart}= \"5s\""), r#"kind = "skew", drift = 0.0, at = "9s""#);
    assert!(longest_us < 2_000_000, "{longest_us}");
}

#[test]
fn scheduled_writes_that_were_never_issued_cause_a_warning() {
    const PAUSED: &str = r#"
fault = [{ at = "10s", kind = "pause", for = "10m", nodes = "100%" }]
cluster = { nodes = 20 }
workload = { writes_per_second = 5.0 }
phases = { measure = "60s", cool_down = "5s" }
"#;
    const RUNNING: &str = "
cluster = { nodes = 20 }
workload = { writes_per_second = 5.0 }
phases = { measure = \"60s\" }
";

    let paused = results(PAUSED, &[], 1..2).remove(0);
    let running = results(RUNNING, &[], 1..2).remove(0);

    let issued = paused.count(metric::WRITES);
    let unissued = paused.count(metric::UNISSUED_WRITES);
    assert_eq!(issued + unissued, running.count(metric::WRITES));
    assert!(unissued > 200, "{unissued}");
    assert_eq!(running.count(metric::UNISSUED_WRITES), 0, "{unissued}");
    assert!(paused.warns("not-converged"), "{:?}", paused.verdict);
}

/// The leader wakes up just after its lease expired, while other nodes are already candidates.
#[test]
fn a_paused_leader_steps_down_when_it_learns_of_another() {
    const ASLEEP: &str = r#"
fault = [{ at = "5s", kind = "pause", for = "2200ms", nodes = "leader" }]
cluster = { nodes = 7, keys_per_node = 1 }
node = { election = "majority", election_lease = "2s" }
network = { latency = "40ms" }
phases = { measure = "15s", cool_down = "5s" }
"#;

    for result in results(ASLEEP, &[], 1..8) {
        assert_eq!(result.micros(metric::TWO_LEADERS), 0);
        assert!(result.count(metric::ELECTIONS) > 0, "{:?}", result.metrics);
    }
}

/// Neither half can elect a leader, and each considers the other half dead.
#[test]
fn a_leader_is_elected_within_three_leases_after_a_partition() {
    const SPLIT: &str = r#"
fault = [{ at = "5s", kind = "partition", nodes = "50%", for = "60s" }]
cluster = { nodes = 10, keys_per_node = 1 }
node = { election = "majority", election_lease = "4s" }
phases = { measure = "80s", cool_down = "5s" }
"#;

    for result in results(SPLIT, &[], 1..9) {
        assert!(result.micros(metric::LEADERLESS) < (60 + 3 * 4) * 1_000_000, "{result:?}");
        assert_eq!(result.micros(metric::TWO_LEADERS), 0);
    }
}

/// Restarted nodes lose their votes on earlier proposals, and together they are a majority.
#[test]
fn values_are_decided_during_a_rolling_restart() {
    const ROLLING: &str = r#"
fault = [{ at = "5s", kind = "restart", nodes = "60%", for = "2s", over = "30s" }]
cluster = { nodes = 9, keys_per_node = 1, seeds = 2 }
workload = { proposals_per_second = 2.0, proposers = 2 }
phases = { measure = "60s", cool_down = "1m" }
"#;

    for result in results(ROLLING, &[], 1..5) {
        let open = result.count(metric::PROPOSALS) - result.count(metric::DECIDED);
        assert!(open <= 2, "{result:?}");
        assert_eq!(result.count(metric::CONFLICTING_DECISIONS), 0);
    }
}

/// The paused node misses the values of about 25 slots.
#[test]
fn a_paused_node_learns_the_values_that_it_missed() {
    const PROPOSALS: &str = r#"
fault = [{ at = "10s", kind = "pause", for = "25s", nodes = 1 }]
cluster = { nodes = 7, keys_per_node = 1 }
network = { latency = "10ms" }
workload = { proposals_per_second = 1.0 }
phases = { measure = "80s", cool_down = "1m" }
"#;

    for result in results(PROPOSALS, &[], 1..5) {
        let decided = result.count(metric::DECIDED);
        let proposals = result.count(metric::PROPOSALS);
        assert!(proposals > 25, "{decided} of {proposals}");
        assert_eq!(decided, proposals, "{decided} of {proposals}");
    }
}

/// The node receives the full state once, and does not send it back to its neighbors.
#[test]
fn a_restarted_node_receives_one_copy_of_the_state() {
    const RESTART: &str = r#"
fault = [{ at = "5s", kind = "restart", for = "3s", nodes = [20] }]
cluster = { nodes = 40, keys_per_node = 64, value_bytes = 500 }
phases = { measure = "20s", cool_down = "5s" }
"#;

    let state_bytes = 40.0 * 64.0 * 500.0;
    for result in results(RESTART, &[], 1..4) {
        let delta = result.number(metric::BANDWIDTH_FOR.of_type("delta"));
        // The node was down for 3 s, so it counts for fewer seconds.
        let sent = delta * (40.0 * 20.0 - 3.0);
        assert!((1.0..1.3).contains(&(sent / state_bytes)), "{sent}");
    }
}

#[test]
#[ignore = "slow: simulates many runs"]
fn a_paused_node_declares_no_live_node_dead() {
    const ASLEEP: &str = r#"
fault = [{ at = "5s", kind = "pause", for = "15s", nodes = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10] }]
cluster = { nodes = 20, keys_per_node = 1 }
network = { latency = "5ms", loss = 0.05 }
phases = { measure = "40s", cool_down = "10s" }
"#;

    for protocol in ["rumormill", "all-to-all", "central"] {
        for result in results(ASLEEP, &["--protocol", protocol], 1..4) {
            assert!(result.count(metric::FALSE_POSITIVES) > 0, "{protocol}: the others declare it dead");
            assert_eq!(result.count(metric::FALSE_POSITIVES_HEALTHY), 0, "{protocol}");
        }
    }
}

/// The experiment from the Lifeguard paper. Blocked nodes often outlast the suspicion timeout, so they are
/// declared dead under any setting, but only plain SWIM also declares healthy nodes dead.
#[test]
fn lifeguard_reduces_the_false_positives_of_healthy_nodes() {
    const BLOCKED: &str = r#"
fault = [{ at = "0s", kind = "block", nodes = 16, for = "16400ms", every = "17408ms", repeat_for = "100s" }]
fidelity = "message"
cluster = { nodes = 50, keys_per_node = 1 }
node = { preset = "memberlist-lan", suspicion_mult = 5 }
phases = { measure = "100s", cool_down = "30s" }
"#;

    let false_positives = |lifeguard: &str| {
        let setting = format!("node.lifeguard={lifeguard}");
        let result = results(BLOCKED, &["--set", &setting], 1..2).remove(0);
        [metric::FALSE_POSITIVES, metric::FALSE_POSITIVES_HEALTHY].map(|metric| result.count(metric))
    };

    let [swim, swim_healthy] = false_positives("off");
    let [guarded, guarded_healthy] = false_positives("all");
    assert!(swim_healthy > 10 * guarded_healthy, "{swim_healthy}, {guarded_healthy}");
    assert!(swim >= 16, "{swim}, {guarded}");
    assert!(guarded >= 16, "{swim}, {guarded}");
}

/// Heartbeats take longer than the timeout, so every node is always suspected by some observer.
#[test]
fn suspicions_that_last_through_the_whole_run_count() {
    const FAR: &str = r#"
cluster = { nodes = 30, keys_per_node = 1 }
network = { latency = "400ms" }
phases = { measure = "20s", cool_down = "5s" }
"#;

    for result in results(FAR, &["--protocol", "all-to-all"], 1..3) {
        let suspected_at_end = result.details.membership.suspect_entries;
        let suspected = result.count(metric::FALSE_SUSPICIONS);
        assert!(suspected_at_end > 0, "{suspected_at_end}, {suspected}");
        assert!(suspected >= 30, "{suspected_at_end}, {suspected}");
    }
}

/// Nodes also dial dead members, which is slow.
#[test]
fn with_all_to_all_new_nodes_find_each_other_despite_dead_members() {
    const LATE: &str = r#"
fault = [{ at = "1s", kind = "crash", nodes = 14 }, { at = "15s", kind = "join_storm", nodes = 4 }]
cluster = { nodes = 40, keys_per_node = 1 }
phases = { measure = "30s", cool_down = "30s" }
"#;

    for result in results(LATE, &["--protocol", "all-to-all"], 1..4) {
        let false_reports =
            [metric::FALSE_SUSPICIONS, metric::FALSE_POSITIVES].map(|metric| result.count(metric));
        assert_eq!((false_reports, result.count(metric::UNDETECTED)), ([0, 0], 0));
    }
}
