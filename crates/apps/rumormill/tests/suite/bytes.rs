//! Regression test for traffic. The bytes that small clusters send, by cause, must match `bytes.txt` exactly.
//! Simulated runs are deterministic, so even one additional byte per message shows.
//!
//! If you change the traffic on purpose, update the file and check the difference:
//!
//! ```text
//! RUMORMILL_REMAKE_BYTES=1 cargo test -p rumormill --test suite bytes::
//! git diff crates/apps/rumormill/tests/bytes.txt
//! ```

use std::{env, fs};

use crate::support::measure;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/bytes.txt");

/// Full state, deltas and digests with writes and a crash; a boot; gossip with random peers; and elections and consensus. Three
/// runs have loss, jitter and a rate limit: our node and memberlist with a partition,
/// and Cassandra with its TCP connections. The last one runs foca.
const RUNS: [&str; 8] = [
    "compare --nodes 50 --seconds 20",
    "run --preset join --nodes 50 --seconds 5",
    "run --preset writes --nodes 50 --seconds 10 --sync rumor",
    "run --preset writes --nodes 50 --seconds 10 --set node.election=majority --set workload.proposals_per_second=0.5",
    concat!(
        "run --preset writes --nodes 20 --seconds 10 ",
        "--set network.loss=0.05 --set network.jitter=5ms --set network.rate=1mbit ",
        r#"--set fault=[{at="2s",kind="partition",for="5s",between=[[1,2,3],[7,8]]}]"#
    ),
    concat!(
        "run --preset writes --nodes 20 --seconds 40 --set protocol=memberlist --set workload.writes_per_second=1 ",
        "--set network.loss=0.05 --set network.jitter=5ms --set network.rate=1mbit ",
        r#"--set fault=[{at="5s",kind="partition",for="10s",between=[[1,2,3],[7,8]]}]"#
    ),
    "run --preset writes --nodes 20 --seconds 10 --set protocol=cassandra --set workload.writes_per_second=2 \
     --set network.loss=0.05 --set network.jitter=5ms --set network.rate=500kbit --set network.downlink_rate=500kbit",
    "run --preset writes --nodes 20 --seconds 20 --set protocol=foca --set node.broadcast=push \
     --set workload.writes_per_second=2 --set network.jitter=5ms",
];

#[test]
fn clusters_send_the_committed_number_of_bytes() {
    let sent: String = RUNS.into_iter().map(measured).collect();
    if env::var_os("RUMORMILL_REMAKE_BYTES").is_some() {
        fs::write(FILE, &sent).expect("the file can be written");
    }
    let committed = fs::read_to_string(FILE).expect("the metrics are committed");
    let was: Vec<_> = committed.lines().collect();
    let is: Vec<_> = sent.lines().collect();
    let gone = was.iter().filter(|line| !is.contains(line)).map(|line| format!("- {line}\n"));
    let come = is.iter().filter(|line| !was.contains(line)).map(|line| format!("+ {line}\n"));
    let changed: String = gone.chain(come).collect();
    assert!(
        committed == sent,
        "other bytes are sent than before, per node and second:\n{changed}If that is meant: \
         RUMORMILL_REMAKE_BYTES=1 cargo test -p rumormill --test suite bytes::"
    );
}

/// One line per variant, then one per cause, layer and boot phase with its bytes.
fn measured(arguments: &str) -> String {
    let home = tempfile::tempdir().expect("a temporary directory");
    let mut lines = String::new();
    for variant in measure(home.path(), &format!("{arguments} --on sim --seed 1")) {
        let name = variant["name"].as_str().expect("a name");
        lines += &format!("{arguments}: {name}\n");
        let bandwidth = &variant["bandwidth"];
        for (heading, table) in [
            ("layer", &bandwidth["layers_bytes_per_node_per_second"]),
            ("cause", &bandwidth["by_cause_bytes_per_node_per_second"]),
        ] {
            for (key, bytes) in table.as_object().expect("a table") {
                let bytes = bytes.as_f64().expect("a metric");
                // Leave out causes that the protocol does not use.
                if bytes != 0.0 {
                    lines += &format!("    {heading} {key} {bytes:.4}\n");
                }
            }
        }
        if let Some(bytes) = variant["boot"]["wire_bytes"].as_u64() {
            lines += &format!("    boot {bytes}\n");
        }
    }
    lines
}
