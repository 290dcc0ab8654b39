//! Checks the catch-up metrics against link rates, state sizes and other backends.

use rumormill_results::{Run, Statistic, metric};

use crate::{
    common::Warnings,
    measured::Measured,
    support::{measure, output, over_idle, result},
};

/// Two nodes hold 600 kB of incompressible state, and a third one joins without keys of its own.
const JOIN: &str = r#"
cluster = { nodes = 2, seeds = 1, owners = "writers", keys_per_node = 120, value_bytes = 5000 }
workload = { values = "random", writes_per_second = 0.0, writers = 1 }
phases = { warm_up = "1s", measure = "3s", cool_down = "60s" }
fault = [{ at = "1s", kind = "join_storm", nodes = 1 }]
"#;
const STATE_BYTES: u64 = 600_000;

fn catch_up(scenario: &str, options: &str) -> Run {
    let dir = tempfile::tempdir().expect("a temporary directory");
    std::fs::write(dir.path().join("case.toml"), over_idle(scenario)).expect("writable");
    measure(dir.path(), &format!("run case.toml {options}")).remove(0)
}

#[test]
fn a_join_transfers_the_state_at_the_link_rate() {
    for backend in ["--on sim --fidelity message", "--on sim --fidelity quic", "--on local --clock stepped"] {
        // All-to-all sends the state at once, whereas a periodic strategy may wait for its next rounds.
        for (variant, mbit, wait_us) in
            [("--protocol all-to-all", 1, 0), ("--protocol all-to-all", 4, 0), ("--sync delta", 1, 2_000_000)]
        {
            let options = format!("{backend} {variant} --set network.rate={mbit}mbit");
            let result = catch_up(JOIN, &options);
            let bytes = result.count(metric::CATCH_UP_BYTES);
            let time_us = result.micros(metric::CATCH_UP);
            let transfer_us = STATE_BYTES * 8 / mbit;

            // Headers, acknowledgments and handshakes come on top of the state.
            assert!((STATE_BYTES..STATE_BYTES * 5 / 4).contains(&bytes), "{options}: {result:?}");
            assert!((transfer_us..transfer_us * 5 / 4 + wait_us).contains(&time_us), "{options}: {result:?}");
        }
    }
}

#[test]
fn the_state_counts_on_a_network_without_latency() {
    let result = catch_up(JOIN, "--on sim --fidelity message --set network.latency=0s");
    assert!(result.count(metric::CATCH_UP_BYTES) >= STATE_BYTES, "{result:?}");
}

#[test]
fn churn_with_writes_gives_the_same_samples_on_any_number_of_threads() {
    const SCENARIO: &str = r#"
cluster.nodes = 20
node.sync = "delta"
workload = { writes_per_second = 20.0, joins_per_second = 1.0 }
phases = { measure = "10s", cool_down = "60s" }
fault = [
    { at = "1s", kind = "partition", nodes = [3, 4, 5], for = "3s" },
    { at = "2s", kind = "restart", nodes = [6, 7] },
    { at = "3s", kind = "pause", nodes = [8], for = "2s" },
]
"#;
    let [one, three] = [1, 3].map(|threads| catch_up(SCENARIO, &format!("--on sim --threads {threads}")));
    for metric in [metric::CATCH_UP.at(Statistic::Mean), metric::CATCH_UP_BYTES.at(Statistic::Mean)] {
        assert_eq!(one.number(metric), three.number(metric));
    }
    assert_eq!(one.samples(metric::CATCH_UP_BYTES).observed, 10 + 3, "{one:?}");
    assert_eq!(one.details.nodes_still_behind, 0, "{one:?}");
}

#[test]
fn a_node_that_never_catches_up_fails_the_threshold() {
    const SCENARIO: &str = r#"
thresholds = ["catch-up < 1h"]
cluster.nodes = 5
phases = { measure = "5s", cool_down = "5s" }
fault = [
    { at = "0s", kind = "partition", nodes = [4], for = "1h" },
    { at = "1s", kind = "restart", nodes = [4] },
]
"#;
    let dir = tempfile::tempdir().expect("a temporary directory");
    std::fs::write(dir.path().join("case.toml"), over_idle(SCENARIO)).expect("writable");
    assert_eq!(output(dir.path(), "run case.toml --on sim --quiet --out out").status.code(), Some(1));

    let result = result(&dir.path().join("out"));
    assert_eq!(result.details.nodes_still_behind, 1);
    assert!(result.warns("not-converged"));
}
