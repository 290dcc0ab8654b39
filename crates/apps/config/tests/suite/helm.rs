//! Tests with Helm values. The keys are those of the charts of Grafana, HashiCorp, Bitnami, Weaviate and the
//! Prometheus community.

use crate::support::{assert_taken, assert_warned, read};

#[test]
fn the_tables_of_the_product_give_their_settings_with_the_lines() {
    let nodes = "gossip_nodes=5";
    let timeout = "node_timeout=5s";
    for (protocol, text, expected, remark) in [
        (
            "loki",
            "loki:\n  extraMemberlistConfig:\n    rejoin_interval: 90s\n",
            "rejoin_interval=90s",
            "line 3",
        ),
        ("loki", "loki:\n  config: |\n\n    memberlist:\n      gossip_nodes: 5 # more\n", nodes, "line 5"),
        (
            "loki",
            "loki-stack:\n  loki:\n    write:\n      extraArgs: [-memberlist.gossip-nodes=5]",
            nodes,
            "line 4",
        ),
        (
            "loki",
            "shared: &g\n  gossip_nodes: 5\nmemberlist:\n  <<: *g\n",
            nodes,
            "line 2: memberlist.gossip_nodes = 5",
        ),
        ("mimir", "mimir:\n  structuredConfig:\n    memberlist: {gossip_nodes: 5}\n", nodes, "line 3"),
        ("mimir", "ingester:\n  extraArgs:\n    memberlist.gossip-nodes: 5\n", nodes, "line 3"),
        (
            "consul",
            "client:\n  extraConfig: |\n    {\"gossip_lan\": {\"gossip_nodes\": 5}}\n",
            nodes,
            "line 3",
        ),
        (
            "consul",
            "global:\n  gossipEncryption:\n    secretName: a\n    secretKey: b\n    autoGenerate: false",
            "encrypt=true",
            "line 3",
        ),
        ("redis", "redis:\n  configmap: \"port 1\\ncluster-node-timeout 5000\"", timeout, "line 2"),
        ("redis", "master:\n  extraFlags: [\"--cluster-node-timeout 5000\"]", timeout, "line 2"),
        (
            "cassandra",
            "jvm:\n  extraOpts: -Dcassandra.fd_max_interval_ms=3000",
            "fd_max_interval=3s",
            "line 2",
        ),
        (
            "alertmanager",
            "alertmanager:\n  alertmanagerSpec:\n    clusterGossipInterval: 1s",
            "gossip_interval=1s",
            "line 3",
        ),
        (
            "alertmanager",
            "alertmanagerSpec:\n  additionalArgs:\n  - {name: cluster.probe-interval, value: 2s}",
            "probe_interval=2s",
            "line 3",
        ),
        ("metallb", "speaker:\n  args: [--ml-wan-config, --port=7472]", "preset=wan", "line 2"),
        ("weaviate", "env:\n  CLUSTER_HOSTNAME: 'node1'", "name=node{}", "line 2"),
        (
            "weaviate",
            "env:\n- name: CLUSTER_ADVERTISE_ADDR\n  valueFrom: {a: b}",
            "preset=wan",
            "counts as set",
        ),
    ] {
        assert_taken(&[(protocol, "values.yaml", text, expected, remark)]);
    }
}

#[test]
fn annotations_commands_and_other_services_give_a_warning_and_no_value() {
    for (protocol, text) in [
        ("loki", "loki:\n  podAnnotations:\n    note: rolled back -memberlist.gossip-nodes=5"),
        ("loki", "loki:\n  podAnnotations:\n    extraArgs: -memberlist.gossip-nodes=5"),
        ("loki", "annotations:\n  loki.memberlistConfig.gossip_nodes: '5'"),
        ("loki", "annotations:\n  loki:\n    config: 'memberlist: {gossip_nodes: 5}'"),
        ("loki", "write:\n  command: [echo]\n  args: [-memberlist.gossip-nodes=5]"),
        ("loki", "write:\n  args: [-c, 'echo -memberlist.gossip-nodes=5']"),
        ("loki", "write:\n  extraContainers:\n  - args: [-memberlist.gossip-nodes=5]"),
        ("loki", "ingester:\n  sidecars:\n    loki:\n      args: [-memberlist.gossip-nodes=5]"),
        ("loki", "promtail:\n  loki:\n    extraArgs: [-memberlist.gossip-nodes=5]"),
        ("redis", "argo-cd:\n  redis:\n    extraArgs: ['--cluster-node-timeout 1000']"),
        ("alertmanager", "prometheus:\n  extraArgs: [--cluster.gossip-interval=1s]"),
        ("loki", "gateway:\n  extraArgs: [-memberlist.gossip-nodes=5]"),
        ("loki", "tempo:\n  structuredConfig:\n    memberlist: {gossip_nodes: 5}"),
        ("loki", "mimir:\n  ingester:\n    extraArgs: {memberlist.gossip-nodes: 5}"),
        ("loki", "extraObjects:\n- data:\n    config: 'memberlist: {gossip_nodes: 5}'"),
        ("redis", "master:\n  preExecCmds:\n  - echo 'cluster-node-timeout 5000' >> redis.conf"),
        ("alertmanager", "thanos:\n  extraArgs: [--cluster.gossip-interval=1s]"),
        ("weaviate", "modules:\n  env: {CLUSTER_IN_LOCALHOST: 'true'}"),
    ] {
        assert_warned(&[(protocol, "values.yaml", text, "", "values.yaml, line ")]);
    }
}

#[test]
fn a_component_gets_only_its_own_and_the_shared_variables() {
    let flag = "write:\n  extraArgs: ['-memberlist.gossip-interval=${INTERVAL:-1s}']\n";
    let key = "loki:\n  memberlistConfig:\n    gossip_interval: ${INTERVAL:-1s}\n";
    let variable = "  extraEnv: [{name: INTERVAL, value: 3s}]\n";
    for (user, table, expected) in [
        (flag, "", "3s"),
        (flag, "global:\n", "3s"),
        (flag, "read:\n", "1s"),
        (flag, "gateway:\n", "1s"),
        (key, "write:\n", "3s"),
        (key, "promtail:\n", "1s"),
    ] {
        let text = format!("{user}{table}{variable}");
        assert_eq!(
            read("loki", "values.yaml", &text).settings,
            format!("gossip_interval={expected}"),
            "{text}"
        );
    }
}
