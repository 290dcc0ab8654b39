//! Tests with files in which the value that counts is not simply the last one with its name.

use super::deployment_tests::{Outcome, assert_taken, read, read_all};

/// Checks files with a warning. Each has its product, name and text, the expected settings, and a part of the warning.
fn assert_warned(cases: &[(&str, &str, &str, &str, &str)]) {
    for (protocol, name, text, expected, warning) in cases {
        let Outcome { settings, report, .. } = read(protocol, name, text);
        assert_eq!(settings, *expected, "{text}\n{report}");
        assert!(
            report.split_once("Warning").is_some_and(|(_, rest)| rest.contains(warning)),
            "{text}\n{report}"
        );
    }
}

/// The rules are those of `applyDynamicRingConfigs` in Loki's `config_wrapper.go`.
#[test]
fn ingesters_of_loki_take_the_heartbeat_of_the_common_ring() {
    let common = "common:\n  ring:\n    kvstore: {store: memberlist}\n";
    let with_period = format!("{common}    heartbeat_period: 20s\n");
    let own = "ingester:\n  lifecycler:\n    heartbeat_period: 7s\n";
    let chart = "loki:\n  commonConfig:\n    ring: {instance_addr: 10.0.0.1}\n";
    assert_taken(&[
        (
            "loki",
            "l.yaml",
            common,
            "ring_heartbeat_period=15s",
            "the default of common.ring.heartbeat_period",
        ),
        ("loki", "l.yaml", &with_period, "ring_heartbeat_period=20s", "line 4"),
        ("loki", "l.yaml", &format!("{own}{common}"), "ring_heartbeat_period=7s", "line 3"),
        ("loki", "v.yaml", chart, "ring_heartbeat_period=15s", "line 3"),
    ]);
    assert_warned(&[(
        "loki",
        "l.yaml",
        &format!("{own}{with_period}"),
        "ring_heartbeat_period=7s",
        "gives way",
    )]);
}

#[test]
fn the_tokens_of_cassandra_come_from_the_variable_then_the_file_and_are_one_without_both() {
    let seeds = "seed_provider:\n  - parameters:\n      - seeds: a\n";
    let compose = "services:\n  db:\n    environment:\n      - CASSANDRA_NUM_TOKENS=128\n";
    assert_taken(&[
        ("cassandra", "compose.yaml", compose, "num_tokens=128", "line 4"),
        ("cassandra", "cassandra.yaml", seeds, "num_tokens=1", "the default of num_tokens"),
        ("cassandra", "excerpt.yaml", "phi_convict_threshold: 9\n", "phi_convict_threshold=9.0", "line 1"),
    ]);
    let settings = |files: &[(&str, &str)]| read_all("cassandra", files).expect("valid files").settings;
    let own = ("conf/cassandra.yaml", "num_tokens: 256\n");
    assert_eq!(settings(&[("compose.yaml", compose), own]), "num_tokens=128");
    assert_eq!(settings(&[own, ("conf/cassandra_latest.yaml", "num_tokens: 4\n")]), "num_tokens=256");
}

#[test]
fn values_for_other_products_and_of_earlier_objects_do_not_count() {
    let stack = "data:\n  loki.yaml: |\n    memberlist: {gossip_nodes: 5}\n  tempo.yaml: |\n    memberlist: {gossip_nodes: 4}\n";
    let edited = r#"
data:
  redis.conf: "cluster-node-timeout 2000"
metadata:
  annotations:
    kubectl.kubernetes.io/last-applied-configuration: '{"data": {"redis.conf": "cluster-node-timeout 9000"}}'
"#;
    let centres = "datacenters:\n  - config: {cassandraYaml: {num_tokens: 4}}\nconfig: {cassandraYaml: {num_tokens: 8}}\n";
    assert_warned(&[
        ("loki", "stack.yaml", stack, "gossip_nodes=5", "line 5: memberlist.gossip_nodes belongs to another"),
        (
            "tempo",
            "stack.yaml",
            stack,
            "gossip_nodes=4",
            "line 3: memberlist.gossip_nodes belongs to another",
        ),
        ("valkey", "map.yaml", edited, "node_timeout=2s", "line 6"),
        ("cassandra", "cluster.yaml", centres, "num_tokens=4", "line 3"),
    ]);
    let check = "service { check { args = [\"ping\", \"-node\", \"database\"] } }\n";
    assert_eq!(read("consul", "c.hcl", check).settings, "");
}

#[test]
fn switches_of_a_deployment_and_unclear_values_get_a_warning() {
    let script = "T=2000\nvalkey-server --cluster-node-timeout $T\nT=3000\n";
    assert_warned(&[
        ("metallb", "v.yaml", "speaker:\n  memberlist:\n    enabled: false\n", "", "switches gossip off"),
        ("loki", "l.yaml", "common:\n  ring:\n    kvstore: {store: etcd}\n", "", "without gossip"),
        ("consul", "a.env", "CONSUL_GOSSIP_ENCRYPTION=yes\n", "", "node.encrypt=true"),
        ("consul", "a.service", "ExecStart=consul agent -node=%H\n", "", "--set node.name"),
        ("valkey", "start.sh", script, "node_timeout=3s", "give T different values"),
    ]);
}

#[test]
fn operators_of_the_shell_and_escapes_of_json_are_no_part_of_a_value() {
    let windows = r#"{"data": {"redis.conf": "port 1\r\ncluster-node-timeout\u00205000\r\n"}}"#;
    let tabs = r#"{"data": {"a.hcl": "gossip_lan {\n\tgossip_nodes = 5\n}"}}"#;
    assert_taken(&[
        ("valkey", "a.sh", "valkey-server --cluster-node-timeout ${T:-5000}&\n", "node_timeout=5s", "line 1"),
        ("valkey", "a.sh", "(valkey-server --cluster-node-timeout 5000)\n", "node_timeout=5s", "line 1"),
        ("valkey", "map.json", &windows.replace("\\u0020", " "), "node_timeout=5s", "line 1"),
        ("consul", "map.json", tabs, "gossip_nodes=5", "line 1"),
    ]);
    assert_eq!(read("valkey", "map.json", windows).settings, "node_timeout=5s");
}
