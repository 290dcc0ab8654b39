//! Our node when much fails at once, or on links that can barely carry the recovery.

use rumormill_results::{Run, Statistic, metric};

use crate::{
    measured::Measured,
    support::{REPOSITORY, page_and_run},
};

fn simulate(options: &str) -> Run {
    let dir = tempfile::tempdir().expect("a temporary directory");
    page_and_run(dir.path(), &format!("run --on sim --runs 1 {options}"), 0).1
}

/// It takes three periods to notice, three to check all neighbors, and then the shortest suspicion of 6.2 s.
#[test]
fn half_of_the_cluster_is_found_dead_in_about_two_suspicion_timeouts() {
    let run = simulate(&format!("{REPOSITORY}/benches/league/scenarios/mass-crash.toml -n 400"));
    assert!(run.number(metric::DETECTION_PER_OBSERVER.at(Statistic::P99)) < 15.0);
    assert_eq!([metric::FALSE_POSITIVES, metric::UNDETECTED].map(|metric| run.count(metric)), [0, 0]);
}

#[test]
#[ignore = "slow: simulates the packets of 100 nodes for minutes"]
fn handshakes_stop_filling_slow_links_after_a_partition() {
    let run = simulate("--preset partition --latency 25ms --set network.rate=44kbit -d 300s");
    assert_eq!(run.count(metric::UNDELIVERED), 0);
    // In most seconds, a node uses less than a tenth of its link.
    assert!(run.number(metric::BANDWIDTH.at(Statistic::P50)) < 550.0);
}

/// A seed holds 256 connections, so most nodes have to dial again. A dial without an answer takes 8 s to fail.
#[test]
#[ignore = "slow: simulates the handshakes of 600 nodes"]
fn a_full_seed_refuses_dials_instead_of_ignoring_them() {
    let run = simulate("--preset join -n 600 --latency 40ms --fidelity quic -d 1s");
    assert!(run.number(metric::BOOT) < 8.0);
}

/// The state has 1 kB per node before compression, which takes about a minute at 16 kB/s.
#[test]
#[ignore = "slow: simulates 1,000 nodes for minutes"]
fn restarted_nodes_on_slow_links_fetch_the_state_once() {
    let run = simulate(
        "--preset restart -n 1000 --rate 1/min/node --latency 40ms --fidelity message -d 90s --set fault.nodes=20 \
         --set network.rate=128kbit --set cluster.boot=warm --set cluster.seeds=3",
    );
    assert!(run.number(metric::CATCH_UP_BYTES.at(Statistic::Max)) < 1e6);
    assert!(run.number(metric::CATCH_UP.at(Statistic::Max)) < 60.0);
    assert_eq!([metric::FALSE_POSITIVES, metric::UNDELIVERED].map(|metric| run.count(metric)), [0, 0]);
}
