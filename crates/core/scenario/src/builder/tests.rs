//! Tests for layering, validation and TOML round trips.

use std::time::Duration;

use expect_test::{expect, expect_file};
use rumormill_node::NodeSettings;
use rumormill_protocol::Settings;

use super::*;
use crate::{Case, Direction, FaultKind, NodeSelector, RestartAddress, presets, testing};

fn node(scenario: &Case) -> NodeSettings {
    scenario.node.get().cloned().expect("our own node")
}

fn rejection(layers: impl IntoIterator<Item = &'static str>) -> Error {
    let mut builder = testing::builder();
    for setting in layers {
        if let Err(error) = builder.set(setting) {
            return error;
        }
    }
    builder.finish().expect_err("an invalid scenario")
}

#[test]
fn every_preset_round_trips() {
    for name in presets() {
        let scenario = testing::preset(name).finish().expect("a preset is valid");
        assert_eq!(scenario.name, name);
        let mut reloaded = testing::builder();
        reloaded.overlay(&scenario.to_toml()).expect("printed by to_toml");
        assert_eq!(reloaded.finish(), Ok(scenario));
    }
}

/// One fault of each kind, without the keys that have defaults.
const ALL_FAULTS: &str = r#"fault = [
    {at = "1s", kind = "crash", nodes = 1, host = "up"},
    {at = "2s", kind = "leave", nodes = "1%", over = "5s"},
    {at = "3s", kind = "restart", nodes = [7]},
    {at = "4s", kind = "pause", for = "500ms", nodes = 1},
    {at = "4s", kind = "block", for = "5s", every = "9s", repeat_for = "20s", timing="synchronized", nodes=4},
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
    let writes = std::sync::Arc::new(|| Box::new(std::iter::empty()) as _);
    builder.set("cluster.nodes=100").expect("a size");
    builder
        .set_trace(Trace::new("0".repeat(64), crate::TraceOutline::default(), writes))
        .expect("a valid trace");
    builder.set("workload.trace_from=1s").expect("a duration");
    builder.set("clock=real").expect("a clock");
    builder.set("on=sim").expect("a backend");
    let scenario = builder.finish().expect("a valid scenario");

    let mut printed: Table = toml::from_str(&scenario.to_toml()).expect("TOML");
    printed.insert("repetitions".to_owned(), 1.into());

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

    let mut known = Vec::from_iter(crate::keys(&testing::protocols()).into_iter().map(|key| key.path));
    let is_own_node_key = |key: &String| !key.starts_with("node.") || paths.contains(key);
    known.retain(is_own_node_key);
    // Shorthands such as topologies and named workloads are serialized as the keys they expand to, and zone
    // links reuse the `[network]` keys. A single run has no matrix.
    let is_omitted = |key: &String| {
        ["topology", "clock", "matrix", "thresholds", regions::KEY, "workload.name", "cluster.state_bytes"]
            .contains(&key.as_str())
            || ["network.between.", "group."].iter().any(|table| key.starts_with(table))
    };
    known.retain(|key| !is_omitted(key));
    paths.retain(|key| key != "network.between");
    known.sort();
    known.dedup();

    assert_eq!(paths, known);
}

#[test]
fn every_kind_of_fault_round_trips_and_gets_its_defaults() {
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

    let mut reloaded = testing::builder();
    reloaded.overlay(&scenario.to_toml()).expect("printed by to_toml");
    assert_eq!(reloaded.finish(), Ok(scenario));
}

#[test]
fn a_fault_accepts_only_the_keys_of_its_kind() {
    let cases = [
        "kind=\"crash\",for=\"1s\"",
        "kind=\"restart\",direction=\"in\"",
        "kind=\"pause\",for=\"1s\",loss=0.5",
        "kind=\"partition\",for=\"1s\",delay=\"1s\"",
        "kind=\"join_storm\",for=\"1s\"",
        "kind=\"skew\",for=\"1s\"",
        "kind=\"pause\"",
        "kind=\"partition\"",
        "kind=\"loss\",for=\"1s\"",
        "kind=\"slow\",for=\"1s\"",
        "kind=\"pause\",for=\"2h\"",
        "kind=\"partition\",for=\"1s\",direction=\"up\"",
    ];

    let errors = testing::errors(cases, |fault| {
        testing::builder().set(&format!("fault=[{{at=\"1s\",nodes=1,{fault}}}]")).expect_err(fault)
    });
    expect_file!["snapshots/fault_keys.txt"].assert_eq(&errors);
}

#[test]
fn later_layers_replace_only_their_own_keys() {
    let mut builder = testing::preset("writes");
    builder
        .overlay("[node]\nfanout = 5\nprotocol_period = \"2s\"\n[workload]\nwrites_per_second = 3")
        .expect("valid");
    builder.set("node.protocol_period = 1500ms").expect("valid");
    builder.set("node={neighbors=6}").expect("valid");
    builder.set("fault=[{at=\"1s\",kind=\"crash\",nodes=\"2.5%\"}]").expect("valid");
    let scenario = builder.finish().expect("valid");

    assert_eq!(node(&scenario).fanout, 5);
    assert_eq!(node(&scenario).neighbors, 6);
    assert_eq!(node(&scenario).protocol_period, Duration::from_millis(1500));
    assert_eq!(scenario.workload.writes_per_second, 3.0);
    assert_eq!(scenario.workload.write_bytes, 1024);
    assert_eq!(scenario.faults[0].nodes, NodeSelector::Percent(2.5));
}

#[test]
fn a_group_cannot_change_a_cluster_wide_setting() {
    let with_group = |preset: &str, group: &str| {
        let mut builder = testing::builder();
        let text = format!(
            "protocol = 'memberlist'\nnode.preset = '{preset}'\n[[group]]\nnodes = \"50%\"\n\
             [group.node]\n{group}"
        );
        builder.overlay(&text).expect("valid keys");
        builder.finish().map(|scenario| scenario.groups.len())
    };

    let error = with_group("consul", "encrypt = true").expect_err("a cluster-wide setting");
    assert_eq!(testing::conflict_key(&error), "group.node.encrypt");
    assert!(with_group("serf", "tags = \"consul\"").is_err());
    assert_eq!(with_group("consul", "encrypt = false\nprobe_interval = \"2s\""), Ok(1));
    assert_eq!(with_group("consul", "preset = \"consul-wan\""), Ok(1));
}

/// Serf rejects user events over 512 bytes, while plain memberlist sends packets of up to 1,400 bytes.
#[test]
fn writes_of_a_preset_fit_the_protocol_and_long_writes_are_rejected() {
    let bytes = |protocols: &[&str], settings: &[&str]| {
        let mut builder = testing::preset("writes");
        builder.set_axis("protocol", protocols).expect("protocols");
        settings.iter().for_each(|setting| builder.set(setting).expect("a valid setting"));
        builder.into_matrix(|_| Ok(())).map(|matrix| matrix.cases[0].workload.write_bytes)
    };

    assert_eq!(bytes(&["rumormill"], &[]), Ok(1_024));
    assert_eq!(bytes(&["memberlist"], &[]), Ok(1_024));
    assert_eq!(bytes(&["memberlist"], &["node.preset=consul"]), Ok(440));
    assert_eq!(bytes(&["rumormill", "memberlist"], &["node.serf=true"]), Ok(440));
    assert_eq!(bytes(&["memberlist"], &["node.preset=serf", "workload.write_bytes=100"]), Ok(100));

    for (result, limit) in [
        (bytes(&["memberlist"], &["workload.write_bytes=2600"]), "1363"),
        (bytes(&["rumormill", "memberlist"], &["node.serf=true", "workload.write_bytes=1024"]), "440"),
    ] {
        let error = result.expect_err("an oversized write");
        assert_eq!(testing::conflict_key(&error), "workload.write_bytes");
        assert!(error.to_string().contains(limit), "{error}");
    }
}

#[test]
fn an_unknown_key_is_reported_with_the_most_similar_one() {
    for (meant, near) in [("fault", "faults"), ("matrix", "matrx")] {
        let mut builder = testing::builder();
        let error = builder.overlay(&format!("[[{near}]]\nat = \"1s\"")).expect_err("no such table");
        assert_eq!(testing::unknown_key(&error), (near, meant));
    }

    for (setting, key, nearest) in [
        ("node.fanuot=4", "node.fanuot", "node.fanout"),
        ("neighbors=4", "neighbors", "node.neighbors"),
        ("cluster.protocol_period=1s", "cluster.protocol_period", "node.protocol_period"),
        ("workload.write_per_second=1", "workload.write_per_second", "workload.writes_per_second"),
        ("nodes=4", "nodes", "cluster.nodes"),
        ("duration=3s", "duration", "phases.measure"),
        ("fault=[{duration='1s'}]", "fault.duration", "fault.for"),
    ] {
        assert_eq!(testing::unknown_key(&rejection([setting])), (key, nearest));
    }

    // Small tables list all their keys, because the closest spelling may not be what the user meant.
    let cases = [
        "fault=[{at=\"1s\",kynd=\"crash\",nodes=1}]",
        "fault=[{at=\"1s\",kind=\"crash\",count=3}]",
        "network.delay=1s",
    ];
    expect_file!["snapshots/unknown_keys.txt"]
        .assert_eq(&testing::errors(cases, |setting| rejection([setting])));

    let mut builder = testing::builder();
    let error = builder.overlay("[net]\nloss = 0.1\nlatency = \"1ms\"").expect_err("no such table");
    assert!(error.message.starts_with("line 1: "), "{error}");
    assert_eq!(testing::unknown_key(&error).0, "net");

    let error = builder.overlay("\"node.fanout\" = 3").expect_err("a quoted path is one key");
    assert!(error.message.starts_with("line 1: "), "{error}");
    assert_eq!(testing::unknown_key(&error), ("\"node.fanout\"", "node.fanout"));
}

#[test]
fn a_wrong_value_is_reported_with_the_allowed_values() {
    let cases = [
        "cluster.nodes=1",
        "cluster.nodes=-3",
        "cluster.nodes=many",
        "cluster.nodes=10.0",
        "cluster.value_bytes=0",
        "cluster.keys_per_node=65537",
        "workload.writes_per_second=nan",
        "workload.writes_per_second=inf",
        "workload.writes_per_second=-1",
        "phases.measure=30",
        "phases.measure=0s",
        "phases.warm_up=-1s",
        "node.protocol_period=2days",
        "node.preset=moon",
        "node.compression=lz4",
        "node=7",
        "seed=-1",
        "name=a/b",
        "name=..",
        "fault=[1]",
        "fault={nodes=1}",
        "fault=[{at=\"1s\",kind=\"flood\",nodes=1}]",
        "network.rate=10",
        "network.loss=1.1",
        "network.loss_burst=0.5",
        "network.latency=2m",
        "node.peers=all",
        "node.sync=flood",
        "fault=[{at=\"1s\",kind=\"crash\",nodes=\"101%\"}]",
    ];

    let errors = testing::errors(cases, |setting| rejection([setting]));
    expect_file!["snapshots/invalid_values.txt"].assert_eq(&errors);

    expect![[r#"
        missing key `fault.at`
        hint: set it to a duration from "0s" to "1day""#]]
    .assert_eq(&rejection(["fault=[{kind=\"crash\",nodes=1}]"]).to_string());
}

#[test]
fn numbers_parse_in_their_display_format() {
    let scenario = |setting: &str| {
        let mut builder = testing::preset("crash");
        builder.set(setting).expect(setting);
        builder.finish().expect(setting).to_toml()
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
    let cases = [
        &["node.probe_timeout=1s"][..],
        &["node.rotate_every=999ms"],
        &["node.neighbors=7"],
        &["cluster.boot=join", "cluster.nodes=2", "cluster.seeds=3"],
        &["cluster.keys_per_node=0", "workload.writes_per_second=1"],
        &["cluster.nodes=100000", "cluster.value_bytes=4096"],
        &["workload.writes_per_second=100000", "workload.hot_keys=1"],
        &["fault=[{at=\"30s\",kind=\"crash\",nodes=1}]"],
        &["fault=[{at=\"1s\",kind=\"crash\",nodes=[100]}]"],
        &["fault=[{at=\"1s\",kind=\"crash\",nodes=[4,4]}]"],
        &["fault=[{at=\"1s\",kind=\"crash\",nodes=\"100%\"}]"],
        &["fault=[{at=\"1s\",kind=\"leave\",nodes=[4]},{at=\"2s\",kind=\"restart\",nodes=[4]}]"],
        &["fault=[{at=\"1s\",kind=\"crash\",nodes=60},{at=\"2s\",kind=\"restart\",nodes=\"40%\"}]"],
        &["fault=[{at=\"1s\",kind=\"crash\",nodes=2},{at=\"2s\",kind=\"pause\",for=\"1s\",nodes=99}]"],
        &["fault=[{at=\"1s\",kind=\"partition\",for=\"1s\",nodes=\"100%\"}]"],
        &[r#"fault=[{at="1s",kind="pause",for="2s",every="2s",repeat_for="9s",nodes=1}]"#],
        &[r#"fault=[{at="1s",kind="pause",for="2s",every="30s",repeat_for="9s",nodes=1}]"#],
        &[r#"fault=[{at="1s",kind="crash",nodes=[3]},{at="2s",kind="pause",for="2s",nodes=[1,3]}]"#],
        &[r#"fault=[{at="1s",kind="block",for="1ms",every="2ms",repeat_for="1h",nodes=1}]"#],
        &[r#"fault=[{at="1s",kind="crash",nodes=9,over="30s"}]"#],
        &["cluster.nodes=20000", r#"fault=[{at="1s",kind="leave",nodes="60%",over="9s"}]"#],
        &["fault=[{at=\"1s\",kind=\"join_storm\",nodes=[4]}]"],
        &["fault=[{at=\"1s\",kind=\"join_storm\",nodes=10001}]"],
        &["workload.joins_per_second=334"],
        &["cluster.nodes=10", "workload.leaves_per_second=10"],
        &["network.loss=0.9", "network.loss_burst=5"],
    ];

    let errors = testing::errors(cases, |settings| rejection(settings.iter().copied()));
    expect_file!["snapshots/conflicts.txt"].assert_eq(&errors);
}

#[test]
fn syntax_errors_are_reported_with_their_line() {
    let error = testing::builder().overlay("seed = 1\nname = \n").expect_err("a value is missing");
    assert!(error.message.starts_with("line 2: "), "{error}");

    for setting in ["node.fanout", "=3", "node.=3", ".=", ""] {
        assert!(
            testing::builder().set(setting).is_err_and(|error| error.to_string().contains("invalid setting")),
            "{setting}"
        );
    }

    let error = testing::builder().apply_preset("idel").expect_err("a typo");
    assert!(error.hints[0].starts_with("did you mean `idle`?"), "{error}");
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

    // 3 is also the default, so this checks that an explicit default still overrides the preset.
    let preset = "node.preset=memberlist-wan";
    let fanout = "node.gossip_fanout=3";
    for order in [[preset, fanout], [fanout, preset]] {
        assert_eq!(node(&scenario(&order)), NodeSettings { gossip_fanout: 3, ..wan.clone() });
        let mut reloaded = testing::builder();
        reloaded.overlay(&scenario(&order).to_toml()).expect("a scenario file");
        assert_eq!(
            reloaded.finish().expect("a scenario"),
            scenario(&order),
            "the file gives the same scenario"
        );
    }

    assert_eq!(scenario(&["node.preset=lan"]).node, scenario(&[]).node);
}

#[test]
fn every_preset_of_a_protocol_is_valid() {
    for preset in NodeSettings::PRESETS {
        let mut builder = testing::builder();
        builder.set(&format!("node.preset={}", preset.name)).expect("a preset");
        let scenario = builder.finish().expect("a valid scenario");
        for (key, written) in preset.values.parse::<Table>().expect("TOML") {
            assert_eq!(scenario.node.values[&key], written, "{key}");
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
    assert!(foca("node.gossip_members=5").expect("foca has this setting").contains("gossip_members = 5\n"));

    let error = foca("node.fanout=5").expect_err("not a foca setting");
    assert_eq!(testing::conflict_key(&error), "node.fanout");
    assert!(error.to_string().contains("gossip_members"), "{error}");
    let error = foca("group=[{nodes = 1, node = {fanout = 5}}]").expect_err("not a foca setting");
    assert_eq!(testing::conflict_key(&error), "group.node.fanout");

    let mut builder = testing::preset("idle");
    builder.set_axis("protocol", &["rumormill", "foca"]).expect("protocols");
    builder.set("node.gossip_members=5").expect("a setting of one of them");
    builder.set("node.retransmit_mult=7").expect("a setting of both");
    let matrix = builder.into_matrix(|_| Ok(())).expect("each setting belongs to a protocol");
    let foca = matrix.cases[1].to_toml();
    assert!(foca.contains("gossip_members = 5\n"), "{foca}");
    assert!(foca.contains("retransmit_mult = 7\n"), "{foca}");
    assert_eq!(node(&matrix.cases[0]).retransmit_mult, 7);
}

#[test]
fn a_single_fault_can_be_changed_by_its_keys() {
    let mut builder = testing::preset("crash");
    builder.set("fault.nodes=20").expect("there is one fault");
    builder.set("fault.at=7s").expect("there is one fault");
    let scenario = builder.finish().expect("a valid scenario");
    assert_eq!((scenario.faults.len(), &scenario.faults[0].nodes), (1, &NodeSelector::Count(20)));

    let error = testing::builder().set("fault.nodes=20").expect_err("there is no fault");
    assert_eq!(testing::conflict_key(&error), "fault.nodes");
}

#[test]
fn a_recurring_fault_needs_an_interval_and_a_duration() {
    let fault = |keys: &str, kind: &str| {
        testing::builder().set(&format!(r#"fault=[{{at="1s",kind="{kind}",for="1s",nodes=2{keys}}}]"#))
    };
    let error = |keys, kind| fault(keys, kind).expect_err("an invalid fault");

    for (keys, kind, missing) in [
        (r#",every="5s""#, "pause", "fault.repeat_for"),
        (r#",repeat_for="5s""#, "block", "fault.every"),
        (r#",timing="synchronized""#, "block", "fault.every"),
    ] {
        let error = error(keys, kind);
        assert!(error.message == format!("missing key `{missing}`"), "{error}");
    }
    for (keys, kind, key) in [
        (r#",every="5s",repeat_for="9s""#, "partition", "fault.every"),
        (r#",every="5s",repeat_for="9s",over="3s""#, "restart", "fault.over"),
    ] {
        assert_eq!(testing::conflict_key(&error(keys, kind)), key);
    }

    let mut builder = testing::builder();
    builder
        .set(r#"fault=[{at="1s",kind="block",for="1s",nodes=2,every="5s",repeat_for="9s"}]"#)
        .expect("a valid fault");
    let scenario = builder.finish().expect("a valid scenario");
    assert!(scenario.to_toml().contains("timing = \"staggered\""));
}
