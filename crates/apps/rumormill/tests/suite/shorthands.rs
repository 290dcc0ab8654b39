//! Options that stand for scenario keys, and the defaults that apply without them.

use std::path::Path;

use rumormill_results::metric;

use crate::{
    measured::Measured,
    support::{assert_errors, measure, normalized_stdout, raw_command},
};

fn stdout(line: &str) -> String {
    normalized_stdout(&mut raw_command(Path::new("."), line), 0)
}

#[test]
fn each_option_sets_one_key() {
    for (option, key, lists) in [
        ("interval", "node.sync_interval", ["250ms", "250ms,2s"]),
        ("fanout", "node.fanout", ["3", "1,3"]),
        ("latency", "network.latency", ["20ms", "1ms,20ms"]),
        ("loss", "network.loss", ["1%", "0,1%"]),
        ("values", "workload.values", ["random", "json,random"]),
    ] {
        for list in lists {
            let scenario = stdout(&format!("run --print --{option} {list}"));
            assert_eq!(scenario, stdout(&format!("run --print --set {key}={list}")));
            assert_ne!(scenario, stdout("run --print"));
        }
    }
}

#[test]
fn another_protocol_names_its_own_key() {
    assert_errors(
        "shorthands",
        &[
            ("run --protocol memberlist --fanout 3", "node.gossip_nodes"),
            ("run --protocol memberlist --interval 1s,2s", "node.gossip_interval"),
            ("load --protocol foca --interval 1s", "node.gossip_frequency"),
            ("hunt --protocol foca --fanout 2", "node.gossip_members"),
            ("hunt --values json,random", "sweeps"),
        ],
    );
}

#[test]
fn only_load_defaults_to_the_tree() {
    for (line, strategy) in [
        ("run", "delta"),
        ("run --preset writes", "delta"),
        ("load", "delta-tree"),
        ("load --nodes 10,20", "delta-tree"),
        ("load --sync delta", "delta"),
        ("load --set node.preset=memberlist-lan", "rumor"),
    ] {
        assert!(stdout(&format!("{line} --print")).contains(&format!(" sync = \"{strategy}\"")), "{line}");
    }
}

#[test]
fn keys_lists_one_protocol_but_searches_all() {
    for (line, expected) in [
        ("keys", [true, false]),
        ("keys node", [true, false]),
        ("keys --protocol memberlist", [false, true]),
        ("keys fanout", [true, true]),
    ] {
        assert_eq!(
            ["node.fanout", "node.gossip_nodes"].map(|key| stdout(line).contains(key)),
            expected,
            "{line}"
        );
    }
}

/// With 17 nodes, the overlay is no longer a full mesh, and takes several seconds to settle.
#[test]
fn the_boot_time_ends_when_all_nodes_know_each_other() {
    for backend in ["sim", "local"] {
        let line = format!("run --preset idle --on {backend} -d 3s --latency 200ms --set cluster.boot=join");
        let boot = |options| measure(Path::new("."), &format!("{line} {options}"))[0].number(metric::BOOT);

        // Seed nodes know each other before they connect, but a join takes at least a round trip.
        assert!(boot("-n 17 --set cluster.seeds=17") < 0.4, "{backend}");
        assert!(boot("-n 2") >= 0.4, "{backend}");
    }
}
