//! Tests of the lines that `run` prints for pasting.

use rumormill_models::MemberlistSettings;
use serde_json::{Map, Value as Json};

use crate::support::{printed, scenario};

#[test]
fn changed_settings_are_printed_in_the_syntax_of_the_product() {
    let settings = ["node.probe_interval=1500ms", "node.suspicion_mult=5", "node.coordinates=off"];
    assert_eq!(
        printed("consul", "", &settings),
        "\nLines for Consul's configuration file:\ndisable_coordinates = true\n\
             gossip_lan {\n  probe_interval = \"1500ms\"\n  suspicion_mult = 5\n}\n"
    );
    assert_eq!(
        printed("consul", "", &["node.preset=consul-wan", "node.gossip_nodes=4"]),
        "\nLines for Consul's configuration file:\ngossip_wan {\n  gossip_nodes = 4\n}\n"
    );
    assert_eq!(
        printed("serf", "", &["node.preset=wan", "node.probe_interval=2s", "node.probe_timeout=1s"]),
        "\nLines for Serf's configuration file:\n{\n  \"profile\": \"wan\"\n}\n\nSerf has no setting for probe_interval, \
             probe_timeout.\n"
    );
    assert_eq!(
        printed("nomad", "", &["node.encrypt=true"]),
        "\nEncryption also needs your key in server.encrypt.\n"
    );
    for product in ["consul", "serf", "nomad"] {
        assert_eq!(printed(product, "", &[]), "");
    }
}

#[test]
fn each_product_reads_its_own_settings_and_prints_them_again() {
    let heading = "\nLines for ";
    for (product, text, more, expected) in [
        (
            "alertmanager",
            "--cluster.probe-interval=2s",
            "node.gossip_nodes=5",
            format!(
                "{heading}Alertmanager's command line:\n--cluster.probe-interval=2s\n\n\
                 Alertmanager has no setting for gossip_nodes.\n"
            ),
        ),
        (
            "loki",
            "memberlist:\n  retransmit_factor: 6\n  zone_aware_routing:\n    enabled: true\n",
            "node.gossip_interval=1s",
            format!(
                "{heading}Loki's configuration file:\nmemberlist:\n  gossip_interval: 1s\n  retransmit_factor: 6\n  \
                 zone_aware_routing:\n    enabled: true\n"
            ),
        ),
        (
            "mimir",
            "args:\n - -memberlist.pullpush-interval=1m\n",
            "node.suspicion_mult=8",
            format!(
                "{heading}Mimir's command line:\n-memberlist.pullpush-interval=60s\n\nMimir has no setting for suspicion_mult.\n"
            ),
        ),
        (
            "weaviate",
            "CLUSTER_ADVERTISE_ADDR=10.0.0.1\nMEMBERLIST_FAST_FAILURE_DETECTION=false\n",
            "node.retransmit_mult=4",
            format!("{heading}Weaviate's environment:\nCLUSTER_ADVERTISE_ADDR=ADDRESS\n"),
        ),
        (
            "metallb",
            "--ml-wan-config\n",
            "node.retransmit_mult=4",
            format!("{heading}MetalLB's command line:\n--ml-wan-config=true\n"),
        ),
    ] {
        assert_eq!(printed(product, text, &[more]), expected, "{product}");
    }
}

/// `memberlistFileConfig` in MetalLB's `speakerlist.go` has 19 fields, and MetalLB refuses a file that lacks one.
#[test]
fn a_file_of_metallb_has_all_keys() {
    let text = printed("metallb", "{\"SuspicionMult\": 6, \"ProbeInterval\": \"2s\"}", &[]);
    let file = text.split_once(":\n").expect("lines follow").1;
    let file: Map<String, Json> = serde_json::from_str(file).expect("a JSON file");
    assert_eq!(file.len(), 19);
    assert_eq!(
        [&file["SuspicionMult"], &file["ProbeInterval"], &file["GossipInterval"]],
        ["6", "\"2s\"", "\"200ms\""]
            .map(|value| serde_json::from_str::<Json>(value).expect("a value"))
            .each_ref()
    );
}

/// The settings of memberlist's `DefaultWANConfig` in the pool of one data centre, which has other defaults.
#[test]
fn printed_lines_have_the_same_effect_as_the_settings() {
    let printed = printed("consul", "", &["node.preset=wan"]);
    let lines = printed.split("file:\n").nth(1).and_then(|rest| rest.split("\n\n").next()).expect("lines");
    let again = scenario("consul", lines, &[]).expect("valid lines").node.read::<MemberlistSettings>();
    let wan = scenario("nomad", "", &[]).expect("valid").node.read::<MemberlistSettings>();
    assert_eq!((again.gossip_nodes, again.probe_interval), (wan.gossip_nodes, wan.probe_interval));
    assert!(
        printed.ends_with("Consul has no setting for gossip_to_the_dead_time, push_pull_interval.\n"),
        "{printed}"
    );
}

#[test]
fn lines_for_pasting_keep_the_other_values_of_the_user() {
    let text =
        "{\"GossipNodes\": 4, \"DisableTcpPings\": true, \"UDPBufferSize\": 1200, \"TCPTimeout\": \"1m\"}";
    let lines = printed("metallb", text, &["node.suspicion_mult=6"]);
    let file: Json = serde_json::from_str(lines.split_once(":\n").expect("lines").1).expect("a JSON file");
    let values = ["SuspicionMult", "GossipNodes", "DisableTcpPings", "UDPBufferSize", "TCPTimeout"];
    assert_eq!(values.map(|key| file[key].to_string()), ["6", "4", "true", "1200", "\"1m\""]);
    let text = "gossip_lan {\n  gossip_nodes = 4\n}";
    assert!(printed("consul", text, &["node.gossip_nodes=3"]).contains("gossip_nodes = 3"), "the default");
    let lines = printed("redis", "--cluster-node-timeout 5000", &["node.node_timeout=2s"]);
    assert!(lines.ends_with("command line:\n--cluster-node-timeout 2000\n"), "{lines}");
    let text = "cluster-node-timeout 5000\ncluster-replica-no-failover yes\n";
    assert!(printed("redis", text, &[]).ends_with(text));
}
