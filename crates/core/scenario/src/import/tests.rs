//! Tests with the products' own files.

use std::time::Duration;

use rumormill_models::{CassandraSettings, Coordinates, MemberlistSettings, ValkeySettings};
use serde_json::{Map, Value as Json};

use super::*;
use crate::testing;

pub(super) fn protocols() -> Protocols {
    let mut protocols = testing::protocols();
    protocols.add::<CassandraSettings>("cassandra");
    protocols.add::<ValkeySettings>("valkey");
    protocols
}

/// A file without an extension, so its content shows the format.
fn file(text: &str) -> [ConfigFile; 1] {
    [ConfigFile { name: "f".to_owned(), text: text.to_owned(), is_in_directory: false }]
}

/// Applies a file and then settings, as the command `run` does.
pub(super) fn scenario(protocol: &str, text: &str, settings: &[&str]) -> Result<Scenario, String> {
    let mut builder = ScenarioBuilder::new(protocols());
    if !protocol.is_empty() {
        builder.set(&format!("protocol={protocol}")).expect("a protocol");
    }
    apply(&mut builder, &file(text)).map_err(|error| error.to_string().replace("f: line", "line"))?;
    for setting in settings {
        builder.set(setting).expect("a valid setting");
    }
    builder.finish().map_err(|error| error.to_string())
}

pub(super) fn printed(protocol: &str, text: &str, settings: &[&str]) -> String {
    let scenario = scenario(protocol, text, settings).expect("a valid scenario");
    changes(&scenario, &protocols()).expect("valid defaults")
}

#[test]
fn the_gossip_settings_of_a_consul_file_apply_and_later_settings_win() {
    let text = "datacenter = \"dc1\"\nencrypt = \"pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=\"\ndisable_coordinates = true\n\
                    gossip_lan {\n  probe_interval = \"1.5s\"\n  gossip_nodes = 4\n}\ngossip_wan {\n  gossip_nodes = 9\n}\n";
    let read = |settings: &[&str]| {
        scenario("", text, settings).expect("a valid scenario").node.read::<MemberlistSettings>()
    };
    let settings = read(&[]);
    assert_eq!((settings.gossip_nodes, settings.probe_interval), (4, Duration::from_millis(1_500)));
    assert!(settings.encrypt && settings.coordinates == Coordinates::Off);
    assert_eq!(read(&["node.gossip_nodes=2"]).gossip_nodes, 2);
    let mut builder = ScenarioBuilder::new(protocols());
    builder.set("node.preset=consul-wan").expect("a preset");
    apply(&mut builder, &file(text)).expect("a valid file");
    let settings = builder.finish().expect("a valid scenario").node.read::<MemberlistSettings>();
    assert_eq!((settings.gossip_nodes, settings.probe_interval), (9, Duration::from_secs(5)));
}

#[test]
fn the_scenario_of_a_result_has_the_product_of_its_settings() {
    for (protocol, expected) in [
        ("consul", Some("consul")),
        ("serf", Some("serf")),
        ("nomad", Some("nomad")),
        ("swarm", Some("swarm")),
        ("loki", Some("loki")),
        ("mimir", Some("mimir")),
        ("tempo", Some("tempo")),
        ("memberlist", None),
    ] {
        let mut builder = ScenarioBuilder::new(protocols());
        builder.set(&format!("protocol={protocol}")).expect("a protocol");
        builder.set("node.suspicion_mult=9").expect("a valid setting");
        let measured = builder.finish().expect("a valid scenario");
        let mut again = ScenarioBuilder::new(protocols());
        again.overlay(&measured.to_toml()).expect("a valid file");
        let again = again.finish().expect("a valid scenario");
        let found = product(&again, &protocols()).expect("valid defaults");
        assert_eq!(found.map(|product| product.name), expected, "{protocol}");
    }
}

#[test]
fn serf_and_nomad_have_their_own_keys() {
    let serf = "{\"profile\": \"wan\", \"reconnect_interval\": \"10s\", \"encrypt_key\": \"x\", \"tags\": {\"a\": \"b\"}}";
    let settings = scenario("serf", serf, &[]).expect("a valid file").node.read::<MemberlistSettings>();
    assert_eq!((settings.gossip_nodes, settings.reconnect_interval.as_secs()), (4, 10));
    assert!(settings.encrypt);
    let nomad = "server {\n  enabled = true\n  encrypt = \"x\"\n}\n";
    assert!(scenario("nomad", nomad, &[]).expect("a valid file").node.read::<MemberlistSettings>().encrypt);
}

#[test]
fn a_file_of_redis_has_a_key_on_each_line() {
    let text = "# Cluster\nport 6379\ncluster-node-timeout 5000\ncluster-replica-no-failover yes\n";
    for product in ["", "valkey", "redis"] {
        let settings = scenario(product, text, &[]).expect("a valid file").node.read::<ValkeySettings>();
        assert_eq!(settings.node_timeout, Duration::from_secs(5));
        assert!(settings.replica_no_failover);
        assert_eq!(settings.ranks_failovers, product != "redis");
        let lines = printed(product, text, &[]);
        assert!(lines.ends_with("\ncluster-node-timeout 5000\ncluster-replica-no-failover yes\n"), "{lines}");
        let error = scenario(product, "cluster-node-timeout soon", &[]).expect_err("no number");
        assert!(error.starts_with("line 1: cluster-node-timeout is "), "{error}");
    }
}

#[test]
fn the_name_of_one_node_becomes_a_pattern_for_all() {
    for (product, text, expected) in [
        ("consul", "node_name = \"web-12\"", "web-{}"),
        ("consul", "node_name = \"us-east-1a\"", "us-east-{}a"),
        ("consul", "node_name = \"database\"", "database{}"),
        ("consul", "node_name = \"i-0a1b2c3d4\"", "i-?a?b?c?d?"),
        ("consul", "node_name = 1234", "????"),
        ("serf", "{\"node_name\": \"ip-10-0-3-17\"}", "ip-??-?-?-??"),
        ("nomad", "name = \"server-3\"", "server-{}.global"),
        ("nomad", "region = \"eu\"\nname = \"server-3\"", "server-{}.eu"),
        ("nomad", "", "n{}.global"),
        ("loki", "memberlist:\n  node_name: loki-write-1", "loki-write-{}-????????"),
    ] {
        let settings = scenario(product, text, &[]).expect(text).node.read::<MemberlistSettings>();
        assert_eq!(settings.name, expected, "{text}");
        assert_eq!(printed(product, text, &[]), "", "each node has its own name");
    }
}

#[test]
fn errors_name_line_key_and_fix() {
    for (protocol, text, expected) in [
        (
            "",
            "gossip_lan {\n  gossip_nodes = 0\n}",
            "line 2: gossip_lan.gossip_nodes is 0, but must be a whole number from 1 to 64",
        ),
        (
            "",
            "gossip_lan {\n  probe_interval = 5\n}",
            "line 2: gossip_lan.probe_interval is 5, but must be a duration",
        ),
        (
            "",
            "gossip_lan {\n  probe = 5\n}",
            "line 2: Consul has no setting gossip_lan.probe: remove it, or use one of gossip_nodes,",
        ),
        (
            "serf",
            "gossip_lan {\n  probe_interval = \"5s\"\n}",
            "line 2: Serf has no setting gossip_lan.probe_interval: name the product",
        ),
        ("", "disable_coordinates = 3", "line 1: disable_coordinates is \"3\", but must be true or false"),
        (
            "",
            "node_name = \"my web 1\"",
            "line 1: node_name is \"my web {}\", but must be a text of 1 to 128",
        ),
        ("", "encrypt = {}", "line 1: encrypt is a table or list, but must be one value"),
        ("foca", "", "protocol is foca, which is no product with such a file: use consul, serf, nomad, loki"),
        ("swarm", "{}", "Docker Swarm has no gossip settings"),
        (
            "loki",
            "memberlist:\n  gossip_nodes: many",
            "line 2: memberlist.gossip_nodes is \"many\", but must be a whole number from 1 to 64",
        ),
    ] {
        let error = scenario(protocol, text, &[]).expect_err(text);
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn damaged_files_cause_no_panic() {
    let text = "a \"b\" { c = <<E\nx\nE\n}\n/* d */ gossip_lan = [{ gossip_nodes = 3, probe_interval = \"${1}\\\"s\" }]\n";
    for (index, _) in text.char_indices() {
        let _ = scenario("consul", &text[..index], &[]);
        for other in "{}[]\"=\\$<#/*\nä".chars() {
            let damaged = format!("{}{other}{}", &text[..index], &text[index + 1..]);
            let _ = scenario("consul", &damaged, &[]);
        }
    }
}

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
            "ExecStart=alertmanager --cluster.probe-interval=2s",
            "node.gossip_nodes=5",
            format!(
                "{heading}Alertmanager's command line:\n--cluster.probe-interval=2s\n\nAlertmanager has no setting for gossip_nodes.\n"
            ),
        ),
        (
            "loki",
            "memberlist:\n  retransmit_factor: 6\n  zone_aware_routing:\n    enabled: true\n",
            "node.gossip_interval=1s",
            format!(
                "{heading}Loki's configuration file:\nmemberlist:\n  gossip_interval: 1s\n  retransmit_factor: 6\n  zone_aware_routing:\n    enabled: true\n"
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
            "args:\n - --ml-wan-config\n",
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
