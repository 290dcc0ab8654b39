//! Tests of the warnings about names that give no value.

use crate::support::{assert_taken, assert_warned};

#[test]
fn an_unknown_key_about_gossip_or_failure_detection_is_named() {
    for (protocol, name, text, key) in [
        // ScyllaDB has these two keys.
        ("cassandra", "a.yaml", "failure_detector_timeout_in_ms: 5000", "failure_detector_timeout_in_ms"),
        ("cassandra", "a.yaml", "skip_wait_for_gossip_to_settle: 0", "skip_wait_for_gossip_to_settle"),
        (
            "cassandra",
            "a.options",
            "-Dcassandra.gossip_quarantine_delay_ms=1",
            "-Dcassandra.gossip_quarantine_delay_ms",
        ),
        ("loki", "a.yaml", "memberlist:\n  probe_interval: 5s", "memberlist.probe_interval"),
        ("loki", "flags", "-memberlist.gossip-nodes-max=5", "-memberlist.gossip-nodes-max"),
        ("consul", "a.yaml", "memberlist:\n  retransmit_factor: 5", "memberlist.retransmit_factor"),
        ("nomad", "a.hcl", "server { heartbeat_grace = \"30s\" }", "server.heartbeat_grace"),
        ("serf", "a.json", "{\"gossip_lan\": {\"probe_interval\": \"5s\"}}", "gossip_lan.probe_interval"),
        ("metallb", "a.json", "{\"GossipNodes\": 3,\n\"Label\": 1}", "Label"),
        ("weaviate", "a.env", "GOSSIP_FANOUT=3", "GOSSIP_FANOUT"),
    ] {
        assert_warned(&[(protocol, name, text, "", &format!(": {key} is no setting of"))]);
    }
}

#[test]
fn a_misspelled_key_gets_the_right_one() {
    for (protocol, name, text, key) in [
        ("cassandra", "a.yaml", "phi_convict_treshold: 12", "phi_convict_threshold"),
        ("cassandra", "a.yaml", "num_token: 4", "num_tokens"),
        ("loki", "a.yaml", "memberlist:\n  rejoin_intervall: 5s", "memberlist.rejoin_interval"),
        ("loki", "a.yaml", "memberlst:\n  gossip_nodes: 5", "memberlist.gossip_nodes"),
        ("consul", "a.hcl", "gosip_lan { probe_timeout = \"2s\" }", "gossip_lan.probe_timeout"),
        ("redis", "a.conf", "clustr-node-timeout 5000", "cluster-node-timeout"),
        ("alertmanager", "flags", "--cluster.probe-intreval=2s", "--cluster.probe-interval"),
    ] {
        assert_warned(&[(protocol, name, text, "", &format!("did you mean {key}?"))]);
    }
}

#[test]
fn a_setting_without_an_effect_is_named_with_its_line() {
    for (protocol, name, text, expected) in [
        (
            "loki",
            "a.yaml",
            "memberlist:\nother:\n  gossip_nodes: 5",
            "line 3: other.gossip_nodes is in no place",
        ),
        ("loki", "a.yaml", "a:\n  rejoinInterval: 5s", "line 2: a.rejoinInterval is in no place"),
        (
            "loki",
            "a.yaml",
            "memberlistConfig: {a: 1}\nextraMemberlistConfig: {gossip_nodes: 5}",
            "has no effect",
        ),
        (
            "loki",
            "a.yaml",
            "config: |\n  {{- if .a }}\n  memberlist:\n    gossip_nodes: 5",
            "line 1: gossip_nodes in config is in a template",
        ),
        (
            "redis",
            "a.env",
            "REDIS_CLUSTER_NODE_TIMEOUT=5000",
            "line 1: REDIS_CLUSTER_NODE_TIMEOUT is in no place",
        ),
        ("redis", "a.conf", "port 1\ninclude /etc/more.conf", "line 2: include names another file"),
        (
            "consul",
            "a.hcl",
            "gossip_wan {\n gossip_nodes = 5\n}",
            "line 2: gossip_wan.gossip_nodes applies only with",
        ),
        ("consul", "a.hcl", "probe_interval = \"5s\"", "line 1: probe_interval is in no place"),
    ] {
        assert_warned(&[(protocol, name, text, "", expected)]);
    }
}

#[test]
fn keys_about_other_subjects_get_no_warning() {
    let probes = "livenessProbe:\n  failureThreshold: 3\n  timeoutSeconds: 1\nnameOverride: a";
    assert_taken(&[
        (
            "cassandra",
            "a.yaml",
            "developer_mode: false\ndisk_failure_policy: stop",
            "",
            "no gossip settings, so",
        ),
        ("loki", "a.yaml", probes, "", "no gossip settings, so"),
    ]);
}
