//! Draws scenarios from menus of settings. Shrinking drops settings and faults, and prefers earlier values.

use std::ops::RangeInclusive;

use proptest::{collection::vec, option, prelude::*, sample::select};
use toml::Value;

use crate::{
    program::{KEYS, names},
    scenario::{Scenario, parse_value},
};

/// Keys, each with the probability that it is set and a list of values.
pub(crate) type Menu<'a> = &'a [(&'a str, f64, &'a str)];

/// Stands for all values that the program lists for a key.
pub(crate) const ANY: &str = "*";

/// What every scenario starts from.
pub(crate) const BASE: &str = "on = 'sim'; repetitions = 1; fidelity = 'message'; phases.crash_round = false";

pub(crate) const NODE: Menu<'_> = &[
    ("node.sync", 0.85, ANY),
    ("node.peers", 0.6, ANY),
    ("node.protocol_period", 0.4, "'2s', '500ms', '200ms'"),
    ("node.neighbors", 0.3, "4, 12"),
    ("node.fanout", 0.3, "2, 3"),
    ("node.gossip_fanout", 0.3, "1, 2, 5"),
    ("node.indirect_probes", 0.2, "1, 0"),
    ("node.lifeguard", 0.3, ANY),
    ("node.gossip_interval", 0.2, "'1s', '50ms'"),
    ("node.rotate_every", 0.2, "'20s', '5s'"),
    ("node.compression", 0.3, ANY),
    ("node.patches", 0.3, "true"),
    ("node.election", 0.3, ANY),
    ("node.full_sync_interval", 0.15, "'30s', '7s'"),
];

pub(crate) const NETWORK: Menu<'_> = &[
    ("network.latency", 0.6, "'1ms', '10ms', '50ms'"),
    ("network.jitter", 0.4, "'1ms', '10ms', '40ms'"),
    ("network.loss", 0.4, "0.01, 0.05"),
    ("network.loss_burst", 0.1, "3.0"),
    ("network.reorder", 0.2, "0.01, 0.2"),
    ("network.duplicate", 0.2, "0.01, 0.2"),
    ("network.ip", 0.1, "6"),
];

pub(crate) const SLOW_LINKS: Menu<'_> = &[
    ("network.rate", 0.6, "'10mbit', '1mbit', '300kbit', '100kbit'"),
    ("network.downlink_rate", 0.6, "'10mbit', '1mbit', '300kbit', '100kbit'"),
    ("group", 0.2, "[{ nodes = '30%', downlink_rate = '300kbit' }]"),
];

pub(crate) const WORKLOAD: Menu<'_> = &[
    ("workload.writes_per_second", 1.0, "0, 0.5, 2, 10, 100"),
    ("workload.write_bytes", 0.2, "1, 4000"),
    ("workload.values", 1.0, ANY),
    ("workload.change", 0.2, "0.05, 0.5"),
    ("workload.writers", 0.2, "1, '50%'"),
    ("workload.burst_interval", 0.15, "'2s'"),
    ("workload.round_robin", 0.15, "true"),
    ("workload.hot_keys", 0.4, "1, 5"),
    ("workload.hot_fraction", 0.3, "0.1, 0.5"),
    ("workload.delete_fraction", 0.3, "0.1, 0.5"),
    ("workload.proposals_per_second", 0.3, "0.2, 1"),
    ("workload.proposers", 0.1, "3"),
    ("workload.joins_per_second", 0.2, "0.1, 0.5"),
    ("workload.leaves_per_second", 0.1, "0.1"),
];

/// Each fault gets those of the keys that its kind accepts.
pub(crate) const FAULT: Menu<'_> = &[
    ("fault.at", 1.0, "'0s', '1s', '2300ms', '5s', '11s', '12s', '19s'"),
    ("fault.nodes", 1.0, "1, 2, '10%', '30%'"),
    ("fault.for", 1.0, "'1s', '3s', '8s', '15s', '25s'"),
    ("fault.over", 0.3, "'4s'"),
    ("fault.direction", 0.7, ANY),
    ("fault.loss", 1.0, "0.3, 0.9"),
    ("fault.delay", 1.0, "'50ms', '500ms'"),
    ("fault.max_udp_bytes", 1.0, "1200, 500, 0"),
    ("fault.drift", 1.0, "0.2, -0.3"),
    ("fault.drain_per_packet", 0.3, "'0s', '1ms'"),
    ("fault.host", 0.4, ANY),
];

/// Fault keys that may keep a cluster from recovering.
const HARSH_FAULT: Menu<'_> = &[
    ("fault.at", 1.0, "'0s', '2s', '5s'"),
    ("fault.address", 0.4, ANY),
    ("fault.between", 0.2, "[[0, 1], [2]], [[3], [4, 5, 6]]"),
    ("fault.every", 0.2, "'3s'"),
    ("fault.repeat_for", 1.0, "'5s'"),
    ("fault.timing", 0.5, ANY),
];

/// Scenarios with the `fixed` settings and a choice from each menu. Later menus take precedence.
pub(crate) fn scenarios(fixed: &str, menus: &[Menu<'_>]) -> BoxedStrategy<Scenario> {
    let base = Scenario::parse(BASE).with(fixed);
    let seed = (1..1_000_000).no_shrink();

    let scenarios = (choose(&menus.concat()), seed).prop_map(move |(chosen, seed)| {
        let mut scenario = base.clone();
        scenario.0.extend(chosen.0);
        scenario.set("seed", seed);
        if !matches!(scenario.text("node.sync"), Some("full" | "digest" | "merkle" | "iblt")) {
            scenario.0.remove("node.peers");
        }

        let state =
            [("cluster.nodes", 12.0), ("cluster.keys_per_node", 8.0), ("workload.write_bytes", 128.0)];
        let [nodes, keys, bytes] = state.map(|(key, default)| scenario.number(key).unwrap_or(default));
        if scenario.text("node.compression") == Some("dictionary")
            && (nodes * keys * bytes < 10e3 || bytes == 1.0)
        {
            // There is too little to train on.
            scenario.0.remove("node.compression");
        }
        scenario
    });
    scenarios.boxed()
}

/// Adds faults of the kinds that `is_wanted` accepts.
pub(crate) fn with_faults(
    scenarios: BoxedStrategy<Scenario>,
    count: RangeInclusive<usize>,
    menus: &[Menu<'_>],
    is_wanted: fn(&str) -> bool,
) -> BoxedStrategy<Scenario> {
    let kinds: Vec<_> = names("fault.kind", "values").into_iter().filter(|kind| is_wanted(kind)).collect();
    let faults = (select(kinds), choose(&menus.concat()), any::<bool>())
        .prop_map(|(kind, keys, comes_back)| fault(kind, keys, comes_back));

    let scenarios = (vec(faults, count), scenarios).prop_map(|(faults, mut scenario)| {
        if !faults.is_empty() {
            scenario.set("fault", [scenario.faults(), &faults].concat());
        }
        scenario
    });
    scenarios.boxed()
}

/// Short runs of any protocol, with slow links and every kind of fault. The cluster may not recover.
pub(crate) fn harsh_scenarios() -> impl Strategy<Value = Scenario> {
    // With initial values as large as the writes, a boot over a slow link wouldn't end.
    let fixed = "cluster.value_bytes = 128; workload.values = 'random'
        phases.warm_up = '2s'; phases.measure = '10s'; phases.cool_down = '5s'";
    let cluster = [
        ("protocol", 0.6, "'all-to-all', 'central', 'cassandra', 'memberlist', 'foca'"),
        ("fidelity", 0.3, "'quic'"),
        ("cluster.nodes", 1.0, "8, 13, 20"),
        ("cluster.boot", 0.3, "'join'"),
        ("workload.writes_per_second", 1.0, "1, 10"),
        ("workload.write_bytes", 0.6, "4000, 20000"),
    ];

    let healthy = scenarios(fixed, &[&cluster, NETWORK, SLOW_LINKS]);
    with_faults(healthy, 0..=2, &[FAULT, HARSH_FAULT], |_| true).prop_map(|scenario| {
        match scenario.text("protocol") {
            Some("memberlist" | "foca") => scenario.with("fidelity = 'message'; workload.write_bytes = 300"),
            Some("cassandra") => scenario.with("fidelity = 'message'"),
            // A size filter only works on packets.
            _ if scenario.has_fault(&["filter"]) => scenario.with("fidelity = 'quic'"),
            _ => scenario,
        }
    })
}

fn choose(menu: Menu<'_>) -> BoxedStrategy<Scenario> {
    let choices = menu.iter().map(|&(key, probability, values)| {
        let values: Vec<Value> = match values {
            ANY => names(key, "values").into_iter().map(Value::from).collect(),
            _ => parse_value(&format!("[{values}]")).try_into().expect("a list"),
        };
        let setting = (Just(key.to_owned()), select(values));
        if probability < 1.0 {
            option::weighted(probability, setting).boxed()
        } else {
            setting.prop_map(Some).boxed()
        }
    });
    Vec::from_iter(choices).prop_map(|chosen| Scenario(chosen.into_iter().flatten().collect())).boxed()
}

/// Builds a fault from those of `keys` that suit its kind and each other.
fn fault(kind: &str, mut keys: Scenario, comes_back: bool) -> Value {
    keys.0.retain(|key, _| {
        let kinds = names(key, "kinds");
        kinds.is_empty() || kinds.contains(&kind)
    });
    keys.set("fault.kind", kind);

    let repeats = keys.has("fault.every");
    let has_sides = keys.has("fault.between");
    if repeats {
        keys.set("fault.for", "1s");
    } else if kind == "rekey" {
        keys = keys.with("fault.nodes = '100%'; fault.over = '4s'");
    }

    let mut table: toml::Table =
        keys.0.into_iter().map(|(key, value)| (key.replace("fault.", ""), value)).collect();
    table.retain(|key, _| match key {
        "for" => kind != "leave" || comes_back,
        "nodes" => !has_sides,
        "over" => !repeats,
        "repeat_for" | "timing" => repeats,
        _ => true,
    });
    table.into()
}

#[test]
fn the_menus_cover_every_key_of_the_network_the_workload_and_faults() {
    // These need files, set other keys, or don't affect a simulated cluster.
    let exempt = [
        "matrix",
        "trace",
        "trace_from",
        "name",
        "kind",
        "measured_nodes",
        "real_loss_max",
        "congestion_control",
    ];
    let menus = [NETWORK, SLOW_LINKS, WORKLOAD, FAULT, HARSH_FAULT].concat();

    for path in KEYS.iter().map(|key| key["path"].text()) {
        if let Some(("network" | "workload" | "fault", name)) = path.rsplit_once('.') {
            assert!(
                exempt.contains(&name) || menus.iter().any(|(key, ..)| *key == path),
                "no menu has {path}"
            );
        }
    }
}
