use std::time::Duration;

use rumormill_node::NodeSettings;
use rumormill_protocol::Settings;

use super::*;
use crate::{Direction, FaultKind, NodeSelector, RestartAddress, presets, testing};

fn node(scenario: &Scenario) -> NodeSettings {
    scenario.node.read()
}

fn rejection(layers: impl IntoIterator<Item = &'static str>) -> String {
    let mut builder = testing::builder();
    for setting in layers {
        if let Err(error) = builder.set(setting) {
            return error.to_string();
        }
    }
    builder.finish().expect_err("a refusal").to_string()
}

#[test]
fn every_preset_reads_back_unchanged() {
    for name in presets() {
        let scenario = testing::preset(name).finish().expect("a preset is valid");
        assert_eq!(scenario.name, name);
        let mut again = testing::builder();
        again.overlay(&scenario.to_toml()).expect("printed by to_toml");
        assert_eq!(again.finish(), Ok(scenario));
    }
}

/// One fault of each kind, without the keys that have defaults.
const ALL_FAULTS: &str = r#"fault = [
    {at = "1s", kind = "crash", nodes = 1, host = "up"},
    {at = "2s", kind = "leave", nodes = "1%", over = "5s"},
    {at = "3s", kind = "restart", nodes = [7]},
    {at = "4s", kind = "pause", for = "500ms", nodes = 1},
    {at = "4s", kind = "block", for = "5s", every = "9s", repeat_for = "20s", timing = "synchronized", nodes = 4},
    {at = "5s", kind = "partition", for = "20s", nodes = 10},
    {at = "6s", kind = "loss", for = "1m", loss = 1, direction = "in", nodes = 1},
    {at = "7s", kind = "slow", for = "1h", delay = "30ms", direction = "out", nodes = 1},
    {at = "7s", kind = "filter", for = "1h", max_udp_bytes = 1200, nodes = 1},
    {at = "7s", kind = "rekey", nodes = 3, over = "2s"},
    {at = "8s", kind = "skew", for = "10s", drift = -0.25, nodes = 3},
    {at = "9s", kind = "join_storm", nodes = "20%"},
]"#;

#[test]
fn the_list_of_keys_equals_the_keys_of_a_printed_scenario() {
    let mut builder = testing::builder();
    builder.set("topology=three-zones").expect("a topology");
    let faults = ALL_FAULTS.replace("nodes = 10}", "between = [\"zone:a\", \"zone:b\"]}");
    builder.overlay(&faults).expect("valid faults");
    builder.overlay("write = [{at = \"1s\", node = 3, count = 2, bytes = 9}]").expect("a valid write");
    builder
        .overlay("stage = [{duration = \"30s\", writes_per_second = 1, ramp = true}]")
        .expect("a valid stage");
    builder.set_value(trace::KEY, "1,a,joins\n".into()).expect("a valid trace");
    builder.set("clock=real").expect("a clock");
    builder.set("on=sim").expect("a backend");
    let scenario = builder.finish().expect("a valid scenario");
    let mut printed: Table = toml::from_str(&scenario.to_toml()).expect("TOML");
    let epidemic = testing::preset("epidemic").finish().expect("a preset is valid");
    let epidemic: Table = toml::from_str(&epidemic.to_toml()).expect("TOML");
    printed.extend(epidemic.into_iter().filter(|(_, value)| !value.is_table()));
    let mut paths = Vec::new();
    for (name, value) in &printed {
        let tables = match value {
            Value::Table(table) => vec![table],
            Value::Array(list) => {
                list.iter().map(|fault| fault.as_table().expect("faults are tables")).collect()
            }
            _ => {
                paths.push(name.clone());
                continue;
            }
        };
        paths.extend(tables.into_iter().flat_map(Table::keys).map(|key| format!("{name}.{key}")));
    }
    paths.sort();
    paths.dedup();
    let mut known = keys::paths(&testing::protocols());
    let is_own_node_key = |key: &String| !key.starts_with("node.") || paths.contains(key);
    known.retain(is_own_node_key);
    // A topology or a table of regions is printed as its zones, and a named workload or a size of the state as other keys.
    // The keys of pairs are those of [network]. One run has no matrix, and a default warm-up is omitted.
    let is_left_out = |key: &String| {
        [
            "topology",
            "matrix",
            "thresholds",
            regions::KEY,
            "workload.name",
            "cluster.state_bytes",
            "phases.warm_up",
        ]
        .contains(&key.as_str())
            || ["network.between.", "group."].iter().any(|table| key.starts_with(table))
    };
    known.retain(|key| !is_left_out(key));
    paths.retain(|key| key != "network.between");
    known.sort();
    known.dedup();
    assert_eq!(paths, known);
}

#[test]
fn every_kind_of_fault_reads_back_and_gets_its_defaults() {
    let mut builder = testing::builder();
    builder.overlay(ALL_FAULTS).expect("valid faults");
    let scenario = builder.finish().expect("a valid scenario");
    let kinds: Vec<_> = scenario.faults.iter().map(|fault| fault.kind.name()).collect();
    assert!(kinds.into_iter().eq(FaultKind::ALL.iter().map(|kind| kind.name())));
    let [restart, partition, loss] = [2, 5, 6].map(|at: usize| &scenario.faults[at]);
    assert_eq!(restart.duration, Some(Duration::from_secs(1)));
    assert_eq!(restart.settings.address, RestartAddress::Same);
    assert_eq!(partition.duration, Some(Duration::from_secs(20)));
    assert_eq!(partition.settings.direction, Direction::Both);
    assert_eq!((loss.settings.loss, loss.settings.direction), (1.0, Direction::In));
    let mut again = testing::builder();
    again.overlay(&scenario.to_toml()).expect("printed by to_toml");
    assert_eq!(again.finish(), Ok(scenario));
}

#[test]
fn a_fault_accepts_only_the_keys_of_its_kind() {
    for (fault, sentence) in [
        ("kind=\"crash\",for=\"1s\"", "fault.for does not apply to a fault of kind \"crash\": leave it out"),
        (
            "kind=\"restart\",direction=\"in\"",
            "fault.direction does not apply to a fault of kind \"restart\": leave it out",
        ),
        (
            "kind=\"pause\",for=\"1s\",loss=0.5",
            "fault.loss does not apply to a fault of kind \"pause\": leave it out",
        ),
        (
            "kind=\"partition\",for=\"1s\",delay=\"1s\"",
            "fault.delay does not apply to a fault of kind \"partition\": leave it out",
        ),
        (
            "kind=\"join_storm\",for=\"1s\"",
            "fault.for does not apply to a fault of kind \"join_storm\": leave it out",
        ),
        ("kind=\"skew\",for=\"1s\"", "fault.drift is missing, it must be a number from -0.9 to 1"),
        ("kind=\"pause\"", "fault.for is missing, it must be a duration from \"1ms\" to \"1h\""),
        ("kind=\"partition\"", "fault.for is missing, it must be a duration from \"1ms\" to \"1h\""),
        ("kind=\"loss\",for=\"1s\"", "fault.loss is missing, it must be a number from 0 to 1"),
        ("kind=\"slow\",for=\"1s\"", "fault.delay is missing, it must be a duration from \"0s\" to \"1m\""),
        ("kind=\"pause\",for=\"2h\"", "fault.for is \"2h\", but must be a duration from \"1ms\" to \"1h\""),
        (
            "kind=\"partition\",for=\"1s\",direction=\"up\"",
            "fault.direction is \"up\", but must be \"both\" or \"out\" or \"in\"",
        ),
    ] {
        let setting = format!("fault=[{{at=\"1s\",nodes=1,{fault}}}]");
        let rejected = testing::builder().set(&setting).expect_err("a refusal");
        assert_eq!(rejected.to_string(), sentence);
    }
}

#[test]
fn later_layers_replace_only_their_own_keys() {
    let mut builder = testing::preset("writes");
    builder
        .overlay("[node]\nfanout = 5\nprotocol_period = \"2s\"\n[workload]\nwrites_per_second = 3")
        .expect("valid");
    builder.set("node.protocol_period = 1500ms").expect("valid");
    builder.set("node={neighbors=4}").expect("valid");
    builder.set("fault=[{at=\"1s\",kind=\"crash\",nodes=\"2.5%\"}]").expect("valid");
    let scenario = builder.finish().expect("valid");
    assert_eq!(node(&scenario).fanout, 5);
    assert_eq!(node(&scenario).neighbors, 4);
    assert_eq!(node(&scenario).protocol_period, Duration::from_millis(1500));
    assert_eq!(scenario.workload.writes_per_second, 3.0);
    assert_eq!(scenario.workload.write_bytes, 1024);
    assert_eq!(scenario.faults[0].nodes, NodeSelector::Percent(2.5));
}

#[test]
fn a_group_cannot_change_a_setting_of_the_whole_cluster() {
    let with_group = |preset: &str, group: &str| {
        let mut builder = testing::builder();
        let text = format!(
            "protocol = 'memberlist'\nnode.preset = '{preset}'\n[[group]]\nnodes = \"50%\"\n[group.node]\n{group}"
        );
        builder.overlay(&text).expect("valid keys");
        builder.finish().map(|scenario| scenario.groups.len()).map_err(|error| error.to_string())
    };
    assert_eq!(
        with_group("consul", "encrypt = true"),
        Err("group.node.encrypt is true, but node.encrypt is false, and all nodes need the same value: set \
             node.encrypt instead"
            .to_owned())
    );
    assert!(with_group("serf", "tags = \"consul\"").is_err());
    assert_eq!(with_group("consul", "encrypt = false\nprobe_interval = \"2s\""), Ok(1));
    assert_eq!(with_group("consul", "preset = \"consul-wan\""), Ok(1));
}

/// Serf refuses user events over 512 bytes. memberlist alone sends packets of up to 1,400 bytes.
#[test]
fn writes_of_a_preset_fit_the_protocol_and_long_writes_are_refused() {
    let bytes = |protocols: &[&str], settings: &[&str]| {
        let mut builder = testing::preset("writes");
        builder
            .compare(&protocols.iter().map(|&name| name.to_owned()).collect::<Vec<_>>())
            .expect("protocols");
        settings.iter().for_each(|setting| builder.set(setting).expect("a valid setting"));
        let first = builder.into_matrix().map(|series| series.points[0].scenario.workload.write_bytes);
        first.map_err(|error| error.to_string())
    };
    assert_eq!(bytes(&["rumormill"], &[]), Ok(1_024));
    assert_eq!(bytes(&["memberlist"], &[]), Ok(1_024));
    assert_eq!(bytes(&["memberlist"], &["node.preset=consul"]), Ok(440));
    assert_eq!(bytes(&["rumormill", "memberlist"], &["node.serf=true"]), Ok(440));
    assert_eq!(bytes(&["memberlist"], &["node.preset=serf", "workload.write_bytes=100"]), Ok(100));
    assert_eq!(
        bytes(&["memberlist"], &["workload.write_bytes=2600"]),
        Err("workload.write_bytes is 2600, but memberlist accepts at most 1363 \
            in a UDP packet of 1400 bytes: lower it"
            .to_owned())
    );
    assert_eq!(
        bytes(&["rumormill", "memberlist"], &["node.serf=true", "workload.write_bytes=1024"]),
        Err("workload.write_bytes is 1024, but memberlist accepts at most 440 in a user event of 512 bytes: lower it".to_owned())
    );
}

#[test]
fn an_unknown_key_is_reported_with_the_most_similar_one() {
    for (meant, near) in [("fault", "faults"), ("matrix", "matrx")] {
        let mut builder = testing::builder();
        let error = builder.overlay(&format!("[[{near}]]\nat = \"1s\"")).expect_err("no such table");
        assert!(error.to_string().ends_with(&format!("the nearest is `{meant}`")), "{error}");
    }
    for (setting, key, nearest) in [
        ("node.fanuot=4", "node.fanuot", "node.fanout"),
        ("neighbors=4", "neighbors", "node.neighbors"),
        ("cluster.protocol_period=1s", "cluster.protocol_period", "node.protocol_period"),
        ("workload.write_per_second=1", "workload.write_per_second", "workload.writes_per_second"),
        ("nodes=4", "nodes", "cluster.nodes"),
    ] {
        assert_eq!(rejection([setting]), format!("unknown key `{key}`, the nearest is `{nearest}`"));
    }
    for (setting, nearest) in [
        ("fault=[{at=\"1s\",kynd=\"crash\",nodes=1}]", "`fault.kynd`, the nearest is `fault.kind`"),
        ("fault=[{at=\"1s\",kind=\"crash\",count=3}]", "`fault.count`, the nearest is `fault.host`"),
    ] {
        let keys = "at, kind, nodes, between, over, for, host, address, drain_per_packet, every, \
            repeat_for, timing, direction, loss, delay, max_udp_bytes, drift";
        assert_eq!(rejection([setting]), format!("unknown key {nearest}; a fault has {keys}"));
    }
    let all = "; [network] has ip, latency, jitter, loss, loss_burst, rate, downlink_rate, reorder, duplicate, \
        real_loss_max, congestion_control";
    assert!(rejection(["network.delay=1s"]).ends_with(all), "latency is not similar to delay");
    let mut builder = testing::builder();
    let error = builder.overlay("[net]\nloss = 0.1\nlatency = \"1ms\"").expect_err("no such table");
    assert!(error.to_string().starts_with("line 1: unknown key `net`,"), "{error}");
    let error = builder.overlay("\"node.fanout\" = 3").expect_err("a quoted path is one key");
    assert!(
        error.to_string().starts_with("line 1: unknown key `\"node.fanout\"`, the nearest is `node.fanout`"),
        "{error}"
    );
}

#[test]
fn a_wrong_value_is_reported_with_the_allowed_values() {
    for (setting, sentence) in [
        ("cluster.nodes=1", "cluster.nodes is 1, but must be a whole number from 2 to 10,000,000"),
        ("cluster.nodes=-3", "cluster.nodes is -3, but must be a whole number from 2 to 10,000,000"),
        ("cluster.nodes=many", "cluster.nodes is \"many\", but must be a whole number from 2 to 10,000,000"),
        ("cluster.nodes=10.0", "cluster.nodes is 10.0, but must be a whole number from 2 to 10,000,000"),
        (
            "cluster.value_bytes=0",
            "cluster.value_bytes is 0, but must be a whole number from 1 to 10,485,760",
        ),
        (
            "cluster.keys_per_node=1025",
            "cluster.keys_per_node is 1025, but must be a whole number from 0 to 1,024",
        ),
        (
            "workload.writes_per_second=nan",
            "workload.writes_per_second is nan, but must be a number from 0 to 100000, \
             or a rate such as \"0.1/node\", \"1/min/node\" or \"600/min\"",
        ),
        (
            "workload.writes_per_second=inf",
            "workload.writes_per_second is inf, but must be a number from 0 to 100000, \
             or a rate such as \"0.1/node\", \"1/min/node\" or \"600/min\"",
        ),
        (
            "workload.writes_per_second=-1",
            "workload.writes_per_second is -1, but must be a number from 0 to 100000, \
             or a rate such as \"0.1/node\", \"1/min/node\" or \"600/min\"",
        ),
        (
            "phases.measure=30",
            "phases.measure is 30, but must be a duration from \"1ms\" to \"1day\", or \"auto\"",
        ),
        (
            "phases.measure=0s",
            "phases.measure is \"0s\", but must be a duration from \"1ms\" to \"1day\", or \"auto\"",
        ),
        ("phases.warm_up=-1s", "phases.warm_up is \"-1s\", but must be a duration from \"0s\" to \"1day\""),
        (
            "node.protocol_period=2days",
            "node.protocol_period is \"2days\", but must be a duration from \"1ms\" to \"1day\"",
        ),
        (
            "node.preset=moon",
            "node.preset is \"moon\", but must be \"lan\" or \"wan\" or \"memberlist-lan\" or \"memberlist-wan\"",
        ),
        ("node.compression=lz4", "node.compression is \"lz4\", but must be \"zstd\" or \"none\""),
        ("node=7", "node is 7, but must be a table"),
        ("seed=-1", "seed is -1, but must be a whole number from 0 to 9,223,372,036,854,775,807"),
    ] {
        assert_eq!(rejection([setting]), sentence);
    }
    for (setting, key, wanted) in [
        ("name=a/b", "name", "letters, digits"),
        ("name=..", "name", "letters, digits"),
        ("fault=[1]", "fault", "a list of tables"),
        ("fault=[{at=\"1s\",kind=\"flood\",nodes=1}]", "fault.kind", "\"crash\" or \"leave\" or \"restart\""),
        ("network.rate=10", "network.rate", "such as \"10mbit\""),
        ("network.loss=1.1", "network.loss", "a number from 0 to 1"),
        ("network.loss_burst=0.5", "network.loss_burst", "a number from 1 to 1000"),
        ("network.latency=2m", "network.latency", "a duration from \"0s\" to \"1m\""),
        ("node.peers=all", "node.peers", "\"auto\" or \"sticky\" or \"uniform\""),
        ("node.sync=flood", "node.sync", "\"full\" or \"digest\" or \"delta\""),
        ("fault=[{at=\"1s\",kind=\"crash\",nodes=\"101%\"}]", "fault.nodes", "a percentage"),
    ] {
        let sentence = rejection([setting]);
        assert!(sentence.starts_with(&format!("{key} is ")) && sentence.contains(wanted), "{sentence}");
    }
    assert_eq!(
        rejection(["fault=[{kind=\"crash\",nodes=1}]"]),
        "fault.at is missing, it must be a duration from \"0s\" to \"1day\""
    );
}

#[test]
fn a_number_can_have_the_form_in_which_it_is_printed() {
    let scenario = |setting: &str| {
        let mut builder = testing::preset("crash");
        builder.set(setting).expect(setting);
        builder.finish().expect(setting).to_common_toml()
    };
    for (key, printed, plain) in [
        ("cluster.nodes", "10,000", "10000"),
        ("cluster.nodes", "10k", "10000"),
        ("cluster.value_bytes", "1kB", "1000"),
        ("cluster.value_bytes", "1.50 kB", "1500"),
        ("workload.writes_per_second", "1.5k", "1500"),
        ("network.loss", "5%", "0.05"),
        ("network.loss", "0.700%", "0.007"),
        ("network.rate", "10.0 Mbit/s", "10mbit"),
        ("network.rate", "125 kB/s", "1mbit"),
        ("network.latency", "85.0 µs", "85us"),
        ("network.latency", "1.05 s", "1050ms"),
        ("phases.measure", "2 min 5 s", "125s"),
        ("node.fanout", "\"4\"", "4"),
        ("fault.nodes", "5.00%", "5%"),
        ("fault.nodes", "0.01k", "10"),
    ] {
        assert_eq!(scenario(&format!("{key}={printed}")), scenario(&format!("{key}={plain}")), "{printed}");
    }
    for setting in
        ["cluster.nodes=100,1000", "cluster.nodes=5%", "cluster.value_bytes=1.5B", "network.loss_burst=200%"]
    {
        assert!(testing::builder().set(setting).is_err(), "{setting}");
    }
}

#[test]
fn the_default_probe_timeout_is_half_of_a_short_period() {
    let timeout = |settings: &[&str]| {
        let mut builder = testing::preset("idle");
        settings.iter().for_each(|setting| builder.set(setting).expect("it fits"));
        builder.finish().map(|scenario| node(&scenario).probe_timeout.as_millis())
    };
    assert_eq!(timeout(&["node.protocol_period=100ms"]).ok(), Some(50));
    assert_eq!(timeout(&["node.protocol_period=3s"]).ok(), Some(500));
    assert_eq!(timeout(&["node.protocol_period=100ms", "node.probe_timeout=20ms"]).ok(), Some(20));
    assert!(timeout(&["node.protocol_period=100ms", "node.probe_timeout=500ms"]).is_err());
}

#[test]
fn contradicting_settings_are_rejected() {
    for (settings, start) in [
        (&["node.probe_timeout=1s"][..], "node.probe_timeout is 1s, not below node.protocol_period of 1s: "),
        (&["node.rotate_every=999ms"], "node.rotate_every is 999ms, below node.protocol_period of 1s: "),
        (&["node.neighbors=7"], "node.neighbors is 7, an odd number: "),
        (&["cluster.boot=join", "cluster.nodes=2"], "cluster.seeds is 3, but there are only 2 nodes: "),
        (
            &["cluster.keys_per_node=0", "workload.writes_per_second=1"],
            "workload.writes_per_second is 1, but ",
        ),
        (&["cluster.nodes=100000", "cluster.value_bytes=4096"], "cluster.keys_per_node is 8, so "),
        (
            &["workload.writes_per_second=100000", "workload.hot_keys=1"],
            "workload.hot_keys is 1, and the run has ",
        ),
        (
            &["fault=[{at=\"30s\",kind=\"crash\",nodes=1}]"],
            "fault.at is 30s, but the measured phase ends after 30s: ",
        ),
        (
            &["fault=[{at=\"1s\",kind=\"crash\",nodes=[100]}]"],
            "fault.nodes contains node 100, which does not exist: ",
        ),
        (&["fault=[{at=\"1s\",kind=\"crash\",nodes=[4,4]}]"], "fault.nodes contains node 4 twice: "),
        (&["fault=[{at=\"1s\",kind=\"crash\",nodes=\"100%\"}]"], "fault.nodes stops 100 of 100 nodes: "),
        (
            &["fault=[{at=\"1s\",kind=\"leave\",nodes=[4]},{at=\"2s\",kind=\"restart\",nodes=[4]}]"],
            "fault.nodes contains node 4 twice: ",
        ),
        (
            &["fault=[{at=\"1s\",kind=\"crash\",nodes=60},{at=\"2s\",kind=\"restart\",nodes=\"40%\"}]"],
            "fault.nodes stops 100 of 100 nodes: use at most 99 in total",
        ),
        (
            &["fault=[{at=\"1s\",kind=\"crash\",nodes=2},{at=\"2s\",kind=\"pause\",for=\"1s\",nodes=99}]"],
            "fault.nodes needs 99 nodes for a pause at 2s, but other faults leave only 98: use at most 98",
        ),
        (
            &["fault=[{at=\"1s\",kind=\"partition\",for=\"1s\",nodes=\"100%\"}]"],
            "fault.nodes separates all 100 nodes with a partition, so there are no others: ",
        ),
        (
            &[r#"fault=[{at="1s",kind="pause",for="2s",every="2s",repeat_for="9s",nodes=1}]"#],
            "fault.every is 2s, but the fault lasts 2s each time: ",
        ),
        (
            &[r#"fault=[{at="1s",kind="pause",for="2s",every="30s",repeat_for="9s",nodes=1}]"#],
            "fault.repeat_for is 9s, shorter than fault.every of 30s, so some nodes would never be hit: ",
        ),
        (
            &[r#"fault=[{at="1s",kind="crash",nodes=[3]},{at="2s",kind="pause",for="2s",nodes=[1,3]}]"#],
            "fault.nodes contains node 3 for a pause at 2s, but the node is down then: ",
        ),
        (
            &[r#"fault=[{at="1s",kind="block",for="1ms",every="2ms",repeat_for="1h",nodes=1}]"#],
            "fault.repeat_for is 1h, which gives 1800000 periods, over the limit of 1000000: ",
        ),
        (
            &[r#"fault=[{at="1s",kind="crash",nodes=9,over="30s"}]"#],
            "fault.over is 30s from 1s on, but the measured phase ends after 30s: ",
        ),
        (
            &["cluster.nodes=20000", r#"fault=[{at="1s",kind="leave",nodes="60%",over="9s"}]"#],
            "fault.over gives 12000 faults of one node each, over the limit of 10000: ",
        ),
        (
            &["fault=[{at=\"1s\",kind=\"join_storm\",nodes=[4]}]"],
            "fault.nodes lists nodes, but the nodes of a join_storm do not exist yet: ",
        ),
        (
            &["fault=[{at=\"1s\",kind=\"join_storm\",nodes=10001}]"],
            "fault.nodes makes 10001 nodes join, over the limit of 10000: ",
        ),
        (
            &["workload.joins_per_second=334"],
            "workload.joins_per_second is 334, which gives 10020 nodes, over the limit of 10000: ",
        ),
        (
            &["cluster.nodes=10", "workload.leaves_per_second=10"],
            "workload.leaves_per_second is 10, but after 0s of the measured phase there is no node left",
        ),
        (
            &["network.loss=0.9", "network.loss_burst=5"],
            "network.loss_burst is 5, but at a network.loss of 0.9 independent losses already come 10.0 in a row",
        ),
    ] {
        let sentence = rejection(settings.iter().copied());
        assert!(sentence.starts_with(start), "{sentence}");
    }
}

#[test]
fn syntax_errors_are_reported_with_their_line() {
    let error = testing::builder().overlay("seed = 1\nname = \n").expect_err("a value is missing");
    assert!(error.to_string().starts_with("line 2: "), "{error}");
    for setting in ["node.fanout", "=3", "node.=3", ".=", ""] {
        assert!(matches!(testing::builder().set(setting), Err(ScenarioError::NotASetting(_))), "{setting}");
    }
    assert!(
        testing::builder()
            .apply_preset("idel")
            .expect_err("a typo")
            .to_string()
            .contains("the nearest is `idle`")
    );
}

#[test]
fn settings_override_the_node_preset_in_any_order() {
    let scenario = |settings: &[&str]| {
        let mut builder = testing::preset("crash");
        settings.iter().for_each(|setting| builder.set(setting).expect("a valid setting"));
        builder.finish().expect("a valid scenario")
    };
    let wan = node(&scenario(&["node.preset=memberlist-wan"]));
    assert_eq!((wan.gossip_fanout, wan.sync.name()), (4, "rumor"));
    // The default without a preset is 3 as well.
    let preset = "node.preset=memberlist-wan";
    let fanout = "node.gossip_fanout=3";
    for order in [[preset, fanout], [fanout, preset]] {
        assert_eq!(node(&scenario(&order)), NodeSettings { gossip_fanout: 3, ..wan.clone() });
        let mut again = testing::builder();
        again.overlay(&scenario(&order).to_toml()).expect("a scenario file");
        assert_eq!(again.finish().expect("a scenario"), scenario(&order), "the file gives the same scenario");
    }
    assert_eq!(scenario(&["node.preset=lan"]).node, scenario(&[]).node);
}

#[test]
fn every_preset_of_a_protocol_is_valid() {
    for preset in NodeSettings::PRESETS {
        let mut builder = testing::builder();
        builder.set(&format!("node.preset={}", preset.name)).expect("a preset");
        let scenario = builder.finish().expect("a valid scenario");
        for (key, value) in preset.values {
            let written = crate::values::to_toml_value(*value);
            let own = scenario.node.keys().find(|(name, _)| name == key).map(|(_, value)| value);
            assert_eq!(own, Some(written.clone()), "{key}");
            testing::builder()
                .set(&format!("node.{key}={written}"))
                .expect("each value is allowed for its key");
        }
    }
}

#[test]
fn a_protocol_accepts_only_its_own_settings() {
    let foca = |setting: &str| {
        let mut builder = testing::preset("idle");
        builder.set("protocol=foca").expect("a protocol");
        builder.set(setting).expect("a setting of some protocol");
        builder.finish().map(|scenario| scenario.to_toml())
    };
    assert!(foca("node.gossip_members=5").expect("its own").contains("gossip_members = 5\n"));
    let sentence = foca("node.fanout=5").expect_err("a setting of our own node").to_string();
    assert!(sentence.starts_with("node.fanout is not a setting of the protocol foca: "), "{sentence}");
    assert!(sentence.contains("gossip_members"), "{sentence}");
    let sentence =
        foca("group=[{nodes = 1, node = {fanout = 5}}]").expect_err("the same in a group").to_string();
    assert!(sentence.starts_with("group.node.fanout is not a setting of the protocol foca: "), "{sentence}");
    let mut builder = testing::preset("idle");
    builder.compare(&["rumormill".to_owned(), "foca".to_owned()]).expect("protocols");
    builder.set("node.gossip_members=5").expect("a setting of one of them");
    builder.set("node.retransmit_mult=7").expect("a setting of both");
    let scenario = builder.finish().expect("each setting belongs to one of the protocols");
    let foca = scenario.with_protocol("foca", &testing::protocols()).expect("a protocol").to_toml();
    assert!(foca.contains("gossip_members = 5\n") && foca.contains("retransmit_mult = 7\n"), "{foca}");
    assert_eq!(node(&scenario).retransmit_mult, 7);
}

#[test]
fn a_single_fault_can_be_changed_by_its_keys() {
    let mut builder = testing::preset("crash");
    builder.set("fault.nodes=20").expect("there is one fault");
    builder.set("fault.at=7s").expect("there is one fault");
    let scenario = builder.finish().expect("a valid scenario");
    assert_eq!((scenario.faults.len(), &scenario.faults[0].nodes), (1, &NodeSelector::Count(20)));
    let sentence = testing::builder().set("fault.nodes=20").expect_err("there is none").to_string();
    assert!(sentence.starts_with("fault.nodes changes the only fault, but there are 0: "), "{sentence}");
}

#[test]
fn a_recurring_fault_needs_an_interval_and_a_duration() {
    let fault = |keys: &str, kind: &str| {
        testing::builder().set(&format!(r#"fault=[{{at="1s",kind="{kind}",for="1s",nodes=2{keys}}}]"#))
    };
    let sentence = |keys, kind| fault(keys, kind).expect_err("an incomplete fault").to_string();
    assert!(sentence(r#",every="5s""#, "pause").starts_with("fault.repeat_for is missing"));
    assert!(sentence(r#",repeat_for="5s""#, "block").starts_with("fault.every is missing"));
    assert!(sentence(r#",timing="synchronized""#, "block").starts_with("fault.every is missing"));
    assert!(
        sentence(r#",every="5s",repeat_for="9s""#, "partition").contains("does not apply to a fault of kind")
    );
    assert!(
        sentence(r#",every="5s",repeat_for="9s",over="3s""#, "restart")
            .starts_with("fault.over has no effect")
    );
    let mut builder = testing::builder();
    builder
        .set(r#"fault=[{at="1s",kind="block",for="1s",nodes=2,every="5s",repeat_for="9s"}]"#)
        .expect("a valid fault");
    let scenario = builder.finish().expect("a valid scenario");
    assert!(scenario.to_toml().contains("timing = \"staggered\""));
}
