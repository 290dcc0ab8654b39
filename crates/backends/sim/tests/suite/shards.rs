//! Simulated clusters of Redis and Valkey, compared with what real servers do in the same situation.

use rumormill_metrics::{RunResult, Shards};
use rumormill_report::{Detail, comparison};

use crate::simulated::{registry, simulate};

fn measure(settings: &[&str]) -> RunResult {
    let mut builder = registry().builder();
    let usual = ["on=sim", "cluster.nodes=6", "phases.measure=40s", "phases.cool_down=1m"];
    for setting in usual.iter().chain(settings) {
        builder.set(setting).expect("a valid setting");
    }
    simulate(builder)
}

fn shards(settings: &[&str]) -> Shards {
    measure(settings).variants.remove(0).shards.expect("the nodes have shards")
}

fn seconds(time_us: u64) -> f64 {
    time_us as f64 / 1e6
}

/// `cluster-require-full-coverage` is on by default.
#[test]
fn a_lost_shard_ends_all_queries_unless_part_of_the_slots_is_enough() {
    let lost = r#"fault=[{at = "5s", kind = "crash", nodes = [0, 3]}]"#;
    let result = shards(&["protocol=valkey", lost]);
    assert_eq!((result.unserved_at_end, result.without_nodes, result.failovers), (1, 1, 0));
    let refused = result.refused_us.at_least.expect("until the end");
    // The others need 15 to 23 s to agree on the failure.
    assert!((10.0..25.0).contains(&seconds(refused.max)), "{refused:?}");
    let result = shards(&["protocol=valkey", lost, "node.require_full_coverage=false"]);
    assert_eq!((result.unserved_at_end, result.refused_us.max), (1, 0));
}

/// A failover needs the votes of two of three primaries, and a node without a majority refuses queries.
#[test]
fn without_a_majority_no_replica_takes_over_and_all_queries_are_refused() {
    for coverage in ["node.require_full_coverage=true", "node.require_full_coverage=false"] {
        let lost = r#"fault=[{at = "5s", kind = "crash", nodes = [0, 1]}]"#;
        let result = shards(&["protocol=redis", lost, coverage]);
        assert_eq!((result.unserved_at_end, result.without_nodes, result.failovers), (2, 0, 0));
        let refused = result.refused_us.at_least.expect("until the end");
        assert!((70.0..82.0).contains(&seconds(refused.max)), "{refused:?}");
    }
}

/// With real Valkey 9.1, the slots of the primary were unreachable for 6.1 s.
#[test]
fn a_cut_off_primary_is_replaced_and_loses_its_writes() {
    let cut = r#"fault=[{at = "5s", kind = "partition", nodes = [0], for = "25s"}]"#;
    for seed in 1..=5 {
        let result = shards(&["protocol=valkey", "node.node_timeout=5s", cut, &format!("seed={seed}")]);
        assert_eq!((result.failovers, result.unserved_at_end), (1, 0));
        for time in [result.unserved_us, result.lost_writes_us] {
            assert!(time.count == 1 && (5.0..8.0).contains(&seconds(time.max)), "{time:?}");
        }
    }
}

/// Redis 7.2 waits for 0.5 to 1 s before an election, with any timeout. The best replica of Valkey 9.1 does not wait.
#[test]
fn redis_needs_longer_for_an_election_than_valkey() {
    for (protocol, fewest, most) in [("redis", 1.0, 2.1), ("valkey", 0.5, 1.1)] {
        for seed in 1..=10 {
            let crash = r#"fault=[{at = "5s", kind = "crash", nodes = [0]}]"#;
            let protocol = format!("protocol={protocol}");
            let result = shards(&[&protocol, "node.node_timeout=500ms", crash, &format!("seed={seed}")]);
            assert!((fewest..most).contains(&seconds(result.unserved_us.max)), "{protocol} {result:?}");
        }
    }
}

/// Replicas of Redis 7.2 that ask at the same time share the votes, and wait for four times the timeout.
/// Real clusters did so in some of the runs.
#[test]
fn five_failovers_of_redis_are_refused_queries_for_one_second_or_for_nine() {
    let crash = r#"fault=[{at = "5s", kind = "crash", nodes = [0, 1, 2, 3, 4]}]"#;
    let times = (1..=16).map(|seed| {
        let seed = format!("seed={seed}");
        let result = shards(&["protocol=redis", "cluster.nodes=24", "node.node_timeout=2s", crash, &seed]);
        assert_eq!((result.failovers, result.unserved_at_end), (5, 0));
        seconds(result.refused_us.max)
    });
    let (short, long): (Vec<_>, Vec<_>) = times.partition(|time| *time < 2.0);
    assert!(short.len() > 4 && long.len() > 1, "{short:?} {long:?}");
    assert!(long.iter().all(|time| *time > 7.0), "{long:?}");
}

/// Real Valkey 9.1 delivered 55 of 55 such writes.
#[test]
fn writes_reach_all_nodes_after_a_restart() {
    for seed in 1..=20 {
        let restart = r#"fault=[{at = "5s", kind = "restart", nodes = 1, for = "11s"}]"#;
        let write = r#"write=[{at = "46s"}]"#;
        let seed = format!("seed={seed}");
        let settings = ["protocol=valkey", "node.replicas=0", "phases.measure=80s", restart, write, &seed];
        assert_eq!(measure(&settings).variants[0].convergence.unconverged_writes, 0, "{seed}");
    }
}

#[test]
fn a_random_crash_hits_a_primary() {
    for seed in 1..=10 {
        let settings = ["protocol=valkey", "node.node_timeout=1s", &format!("seed={seed}")];
        let crash = r#"fault=[{at = "5s", kind = "crash", nodes = "1%"}]"#;
        assert_eq!(shards(&[&settings[..], &[crash]].concat()).failovers, 1);
    }
}

#[test]
fn the_summary_says_that_no_replica_took_over() {
    for (nodes, replaced, lacking) in [("[0, 3]", "the dead primary", 1), ("[0, 1]", "the dead primaries", 2)]
    {
        let crash = format!(r#"fault=[{{at = "5s", kind = "crash", nodes = {nodes}}}]"#);
        let text = comparison(&measure(&["protocol=valkey", &crash]), &[], Detail::Main);
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let refused = format!("refused until the end, because {lacking} of 3 shards had no primary.");
        for part in [refused, format!("No replica replaced {replaced}.")] {
            assert!(text.contains(&part), "{part}: {text}");
        }
    }
}
