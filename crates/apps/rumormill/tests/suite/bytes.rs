//! Regression test for traffic. The bytes that small clusters send, by category, must match `bytes.txt`
//! exactly. Simulated runs are deterministic, so even one additional byte per message shows.
//!
//! If you change the traffic on purpose, update the file and check the difference:
//!
//! ```text
//! RUMORMILL_REMAKE_BYTES=1 cargo test -p rumormill --test suite bytes::
//! git diff crates/apps/rumormill/tests/bytes.txt
//! ```

use std::{env, fs};

use rumormill_results::metric;

use crate::support::{bandwidth_by_type, measure};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/bytes.txt");

/// Covers the sync strategies with writes and a crash, a cold boot, rumor mongering, and elections with
/// consensus. Our node, memberlist and Cassandra also run with loss, jitter and a rate limit, the first two
/// across a partition. The last run uses foca.
const RUNS: [&str; 8] = [
    "compare --nodes 50 --seconds 20",
    "run --preset join --values random --nodes 50 --seconds 5 --sync delta-tree",
    "run --preset writes --values random --nodes 50 --seconds 10 --sync rumor",
    "run --preset writes --values random --nodes 50 --seconds 10 --sync delta-tree --set node.election=majority --set \
     workload.proposals_per_second=0.5",
    concat!(
        "run --preset writes --values random --nodes 20 --seconds 10 --sync delta-tree ",
        "--set network.loss=0.05 --set network.jitter=5ms --set network.rate=1mbit ",
        r#"--set fault=[{at="2s",kind="partition",for="5s",between=[[1,2,3],[7,8]]}]"#
    ),
    concat!(
        "run --preset writes --values random --nodes 20 --seconds 40 --set protocol=memberlist --set \
         workload.writes_per_second=1 --set cluster.age=1m ",
        "--set network.loss=0.05 --set network.jitter=5ms --set network.rate=1mbit ",
        r#"--set fault=[{at="5s",kind="partition",for="10s",between=[[1,2,3],[7,8]]}]"#
    ),
    "run --preset writes --values random --nodes 20 --seconds 10 --set protocol=cassandra --set workload.writes_per_second=2 \
     --set network.loss=0.05 --set network.jitter=5ms --set network.rate=500kbit \
     --set network.downlink_rate=500kbit",
    "run --preset writes --values random --nodes 20 --seconds 20 --set protocol=foca \
     --set workload.writes_per_second=2 --set network.jitter=5ms",
];

#[test]
fn bytes_sent_match_the_snapshot() {
    let sent: String = RUNS.into_iter().map(measured).collect();
    if env::var_os("RUMORMILL_REMAKE_BYTES").is_some() {
        fs::write(FILE, &sent).expect("the file can be written");
    }

    let committed = fs::read_to_string(FILE).expect("the metrics are committed");
    let old: Vec<_> = committed.lines().collect();
    let new: Vec<_> = sent.lines().collect();
    let removed = old.iter().filter(|line| !new.contains(line)).map(|line| format!("- {line}\n"));
    let added = new.iter().filter(|line| !old.contains(line)).map(|line| format!("+ {line}\n"));
    let changed: String = removed.chain(added).collect();
    assert!(
        committed == sent,
        "traffic changed (bytes per node per second):\n{changed}If this is intended, run: \
         RUMORMILL_REMAKE_BYTES=1 cargo test -p rumormill --test suite bytes::"
    );
}

/// One line per variant, then one per category, layer and boot phase with its bytes.
fn measured(arguments: &str) -> String {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut lines = String::new();
    for variant in measure(dir.path(), &format!("{arguments} --on sim --fidelity message --seed 1")) {
        let name = &variant.labels.variant;
        lines += &format!("{arguments}: {name}\n");

        let totals = [
            ("bandwidth-mean", metric::BANDWIDTH),
            ("payload", metric::PAYLOAD),
            ("boot-bytes", metric::BOOT_BYTES),
        ]
        .map(|(name, metric)| (name, variant.metrics.or_zero(metric)));
        for (name, bytes) in totals.into_iter().chain(bandwidth_by_type(&variant)) {
            if bytes != 0.0 {
                lines += &format!("    {name} {bytes:.4}\n");
            }
        }
    }
    lines
}
