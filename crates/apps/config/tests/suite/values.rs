//! Tests of plain files, and of the ways in which products read values.

use crate::support::{Outcome, assert_taken, assert_warned, builder, error, read, read_all};

#[test]
fn a_plain_file_has_flags_and_variables() {
    let nodes = "gossip_nodes=5";
    let json = "CONSUL_LOCAL_CONFIG={\"gossip_lan\": {\"gossip_nodes\": 5}}";
    let java = "JVM_OPTS=\"$JVM_OPTS -Dcassandra.fd_max_interval_ms=3000\"";
    assert_taken(&[
        ("loki", "flags", "-target=all \\\n --memberlist.gossip-nodes 5", nodes, "line 2"),
        ("redis", "flags", "--save 60 1000 --cluster-node-timeout 5000", "node_timeout=5s", "line 1"),
        ("redis", "a.env", "REDIS_EXTRA_FLAGS=--cluster-node-timeout 5000", "node_timeout=5s", "line 1"),
        ("alertmanager", "default", "ARGS=\"--cluster.probe-interval 2s\"", "probe_interval=2s", "line 1"),
        ("cassandra", "a.env", java, "fd_max_interval=3s", "line 1"),
        ("consul", "flags", "-hcl 'gossip_lan { gossip_nodes = 5 }'", nodes, "line 1"),
        ("consul", "a.env", json, nodes, "line 1"),
        ("weaviate", "a.env", "CLUSTER_HOSTNAME=node1\nexport CLUSTER_HOSTNAME='node2'", "name=node{}", "2"),
        ("nomad", "a.env", "NAME=a\nREGION=eu", "", "no gossip settings, so"),
    ]);
}

#[test]
fn comments_give_no_value() {
    for (protocol, name, text) in [
        ("loki", "flags", "# -memberlist.gossip-nodes=5\n-target=all # -memberlist.gossip-nodes=5"),
        ("loki", "a.env", "ARGS=\"-target=all\" # -memberlist.gossip-nodes=5"),
        ("loki", "a.yaml", "#memberlist:\n#  gossip_nodes: 5"),
        ("loki", "a.yaml", "loki:\n  config: |\n    # memberlist: {gossip_nodes: 5}\n    target: all"),
        ("redis", "a.yaml", "commonConfiguration: |\n  # cluster-node-timeout 5000"),
        ("consul", "a.hcl", "/* gossip_lan {\n gossip_nodes = 5 } */\n// probe_timeout = 1"),
    ] {
        assert_taken(&[(protocol, name, text, "", "no gossip settings, so")]);
    }
}

#[test]
fn flags_in_other_variables_give_no_value() {
    let flag = "--cluster-node-timeout 5000";
    for text in
        [format!("NOTE=\"{flag}\""), format!("REDIS_EXPORTER_ARGS={flag}"), format!("ARGS=\"echo {flag}\"")]
    {
        assert_warned(&[("redis", "a.env", &text, "", "line 1: --cluster-node-timeout in ")]);
    }
}

#[test]
fn switches_outside_the_simulation_and_unclear_values_get_a_warning() {
    let twice = "T=2000\n--cluster-node-timeout $T\nT=3000\n";
    assert_warned(&[
        ("metallb", "v.yaml", "speaker:\n  memberlist:\n    enabled: false\n", "", "switches gossip off"),
        ("loki", "l.yaml", "common:\n  ring:\n    kvstore: {store: etcd}\n", "", "without gossip"),
        ("consul", "a.env", "CONSUL_GOSSIP_ENCRYPTION=yes\n", "", "node.encrypt=true"),
        ("valkey", "flags", twice, "node_timeout=3s", "give T different values"),
    ]);
}

/// The header of each module in `readers` names the source.
#[test]
fn each_product_reads_values_in_its_own_way() {
    let fast = "dead_node_reclaim_time=1s suspicion_mult=1";
    assert_taken(&[
        (
            "weaviate",
            "a.env",
            "CLUSTER_ADVERTISE_ADDR=\nCLUSTER_JOIN=a\n",
            "",
            "line 1: CLUSTER_ADVERTISE_ADDR is empty",
        ),
        ("weaviate", "a.env", "MEMBERLIST_FAST_FAILURE_DETECTION=yes", "", "yes, which means off"),
        ("weaviate", "a.env", "MEMBERLIST_FAST_FAILURE_DETECTION=Enabled", fast, "Enabled"),
        (
            "weaviate",
            "a.env",
            "MEMBERLIST_FAST_FAILURE_DETECTION=1\nFAST_FAILURE_DETECTION=0",
            fast,
            "line 2",
        ),
        (
            "redis",
            "a.conf",
            "Cluster-Node-Timeout 5000\ncluster-slave-no-failover YES\n",
            "node_timeout=5s replica_no_failover=true",
            "line 2: cluster-slave-no-failover = YES",
        ),
        (
            "loki",
            "a.yaml",
            "memberlist:\n  compression_enabled: no\n  rejoin_interval: 0",
            "compress=false",
            "line 3",
        ),
        ("loki", "a.yaml", "memberlist:\n  node_name: \"\"\n  gossip_nodes:\n", "", "line 3"),
        ("tempo", "a.yaml", "memberlist:\n  compression_enabled: On", "compress=true", "line 2"),
        // In Go, a switch takes a value only after `=`.
        ("loki", "start", "-memberlist.compression-enabled false", "", "= true"),
        ("loki", "start", "-memberlist.compression-enabled=0", "compress=false", "= 0"),
        ("serf", "a.json", "{\"disable_coordinates\": true}", "coordinates=off", "line 1"),
        ("nomad", "start", "-region=eu -node a1", "name=a{}.eu", "-region = eu"),
    ]);
    assert_eq!(read("serf", "a.json", "{\"reconnect_interval\": \"0s\"}").settings, "");
    let problem = error("metallb", "start", "--ml-wan-config=maybe").to_string();
    assert_eq!(problem, "start: line 1: --ml-wan-config is \"maybe\", but must be true or false");
}

#[test]
fn a_probe_timeout_above_the_interval_is_accepted_with_a_warning() {
    let text = "gossip_lan {\n  probe_timeout = \"2s\"\n}\n";
    assert_eq!(read("consul", "a.hcl", text).settings, "probe_timeout=2s");
    let mut builder = builder("consul");
    builder.set("node.probe_timeout=2s").expect("a valid setting");
    assert!(builder.warnings()[0].starts_with("probe_timeout is 2s, longer than probe_interval of 1s."));
    builder.set("node.probe_interval=4s").expect("a valid setting");
    assert!(builder.warnings().is_empty());
}

#[test]
fn variables_come_from_the_files_or_from_their_defaults() {
    let file = ("a.yaml", "memberlist:\n  rejoin_interval: ${REJOIN_INTERVAL:-1m}\n");
    assert_taken(&[("loki", file.0, file.1, "rejoin_interval=60s", "= 1m (no file sets REJOIN_INTERVAL")]);
    let Outcome { settings, report, .. } =
        read_all("loki", &[file, ("a.env", "REJOIN_INTERVAL=5s")]).expect("valid");
    assert_eq!(settings, "rejoin_interval=5s");
    assert!(!report.contains("Warning"), "{report}");
    let error = error("loki", "a.yaml", "memberlist:\n  gossip_nodes: ${N}").to_string();
    assert!(error.starts_with("a.yaml: line 2: memberlist.gossip_nodes needs ${N}"), "{error}");
}

#[test]
fn options_win_over_files_except_in_metallb() {
    for (protocol, option, file, expected) in [
        ("loki", "-memberlist.gossip-nodes=5", "memberlist:\n  gossip_nodes: 6", "gossip_nodes=5"),
        ("redis", "--cluster-node-timeout 5000", "cluster-node-timeout 6000", "node_timeout=5s"),
        ("metallb", "--ml-wan-config", "{\"GossipNodes\": 5}", "gossip_nodes=5"),
    ] {
        let Outcome { settings, report, .. } =
            read_all(protocol, &[("a", option), ("b.conf", file)]).expect(file);
        assert_eq!(settings, expected);
        assert!(report.contains("Warning: not used"), "{report}");
    }
}

#[test]
fn damaged_plain_files_and_values_cause_no_panic() {
    let plain = "export ARGS=\"$A --cluster-node-timeout \\\n ${A:-$(B)}\" # c\n--d='e' f\n";
    let values = "a: &a\n  config: |\n    cluster-node-timeout ${A:-$(B)}\nmaster: {<<: *a, args: [\"--b\", \"e\\n\"]}\n";
    for (name, text) in [("flags", plain), ("a.yaml", values)] {
        for (index, _) in text.char_indices() {
            for other in "{['\"\\$#\n\rä".chars() {
                let damaged = format!("{}{other}{}", &text[..index], &text[index + 1..]);
                let _ = read_all("redis", &[(name, &damaged)]);
            }
        }
    }
}
