//! Detects non-default settings that have no effect, for the `settings-without-effect` warning.

use rumormill_protocol::{DeclaredSettings, NodeKind, Range};
use toml::{Table, Value};

use crate::{
    Boot, DeclaredProtocol, Fault, FaultKind, FaultSettings, HostState, ProtocolSettings, Protocols,
    Scenario, builder::join, protocols::PRESET, settings::SIMULATED_LATENCY, values, workload::named,
};

/// Lists the keys that the scenario changes to no effect. `behave_the_same` reports whether two node
/// configurations are equivalent.
pub fn unused_keys(
    scenario: &Scenario,
    protocols: &Protocols,
    behave_the_same: impl Fn(&ProtocolSettings, &ProtocolSettings) -> bool,
) -> Vec<String> {
    let mut unused = changed_but_unused("", &scenario.run, scenario);
    unused.extend(changed_but_unused("cluster", &scenario.cluster, scenario));

    let protocol = protocols.find(&scenario.protocol).expect("the scenario is valid");
    let explicit = &scenario.node.explicit;
    if replaces_preset(protocol, explicit) {
        unused.push(format!("node.{PRESET}"));
    }

    for name in explicit.keys() {
        // A group inherits the keys that it doesn't set.
        let inheriting_groups = scenario.groups.iter().filter(|group| !group.set.contains_key(name));
        let mut users = inheriting_groups.map(|group| &group.node).chain([&scenario.node]);
        if users.all(|node| is_ignored(protocol, node, name, &behave_the_same)) {
            unused.push(join("node", name));
        }
    }

    for group in &scenario.groups {
        for name in group.set.keys() {
            let key = join("group.node", name);
            if is_ignored(protocol, &group.node, name, &behave_the_same) && !unused.contains(&key) {
                unused.push(key);
            }
        }
    }

    unused.extend(changed_but_unused("network", &scenario.network, scenario));
    unused.extend(changed_but_unused("workload", &scenario.workload, scenario));
    unused.extend(changed_but_unused("phases", &scenario.phases, scenario));
    if !is_used(scenario, "cluster", "connections")
        && scenario.groups.iter().any(|group| group.connections.is_some())
    {
        unused.push("group.connections".to_owned());
    }

    unused.extend(unused_fault_keys(scenario));
    unused
}

/// The `[[fault]]` keys that real nodes ignore.
fn unused_fault_keys(scenario: &Scenario) -> Vec<String> {
    let backend = scenario.run.on;
    if backend.has_virtual_time() {
        return Vec::new();
    }

    let mut unused = Vec::new();
    let default_drain = FaultSettings::default().drain_per_packet;
    if scenario.faults.iter().any(|fault| fault.settings.drain_per_packet != default_drain) {
        unused.push("fault.drain_per_packet".to_owned());
    }
    // A host that stays up differs only in how it answers TCP.
    if !backend.has_host_tcp() && scenario.faults.iter().any(|fault| fault.settings.host == HostState::Up) {
        unused.push("fault.host".to_owned());
    }
    unused
}

/// Whether an explicit node setting differs from its default and from the preset, yet changes nothing.
fn is_ignored(
    protocol: &DeclaredProtocol,
    node: &ProtocolSettings,
    name: &str,
    behave_the_same: impl Fn(&ProtocolSettings, &ProtocolSettings) -> bool,
) -> bool {
    let Some(setting) = protocol.settings.iter().find(|setting| setting.name == name) else {
        // In a comparison, the key may belong to another protocol. A library gets every key without
        // declaring any, so we can't tell which ones it reads.
        return node.kind != NodeKind::Library && protocol.value_range(name).is_none();
    };

    let default = (setting.default)();
    let value = values::read(&setting.range, &node.explicit[name]);
    let preset = protocol.presets.iter().find(|preset| Some(preset.name) == node.preset);
    let is_from_preset =
        preset.zip(value).is_some_and(|(preset, value)| preset.values.contains(&(setting.name, value)));
    if value == Some(default) || is_from_preset {
        return false;
    }

    // Try every choice, because the default may be equivalent to the selected one.
    let alternatives = match setting.range {
        Range::OneOf(names) => names.iter().map(|(name, _)| Value::from(*name)).collect(),
        _ => vec![values::to_toml_value(default)],
    };
    alternatives.into_iter().all(|alternative| {
        let mut other = node.explicit.clone();
        other.insert(name.to_owned(), alternative);
        // A setting also matters if the others would be invalid without it.
        protocol.settings(&other).is_ok_and(|other| behave_the_same(node, &other))
    })
}

/// Whether `[node]` overrides everything that its preset changes. This happens when a preset is applied to
/// `--print` output, which spells out every setting.
fn replaces_preset(protocol: &DeclaredProtocol, explicit: &Table) -> bool {
    let name = explicit.get(PRESET).and_then(Value::as_str);
    let Some(preset) = protocol.presets.iter().find(|preset| Some(preset.name) == name) else { return false };

    let mut replaces = false;
    for setting in protocol.settings {
        let Some((_, value)) = preset.values.iter().find(|(name, _)| *name == setting.name) else { continue };
        // Skip a value that equals the default, because it does not show that the preset was applied.
        if *value == (setting.default)() {
            continue;
        }

        let explicit_value = explicit
            .get(setting.name)
            .and_then(|explicit_value| values::read(&setting.range, explicit_value));
        if explicit_value.is_none_or(|explicit_value| explicit_value == *value) {
            return false;
        }
        replaces = true;
    }

    replaces
}

fn changed_but_unused<S: DeclaredSettings>(table: &str, settings: &S, scenario: &Scenario) -> Vec<String> {
    let changed =
        S::SETTINGS.iter().zip(settings.values()).filter(|(setting, value)| (setting.default)() != *value);
    let unused = changed.filter(|(setting, _)| !is_used(scenario, table, setting.name));
    // Built-in workloads configure initial state even for stateless protocols, which the result reports
    // separately.
    let unused =
        unused.filter(|(setting, value)| table != "cluster" || !named::has_cluster_setting(setting, *value));
    unused.map(|(setting, _)| join(table, setting.name)).collect()
}

/// Whether the scenario uses the feature that a key belongs to.
fn is_used(scenario: &Scenario, table: &str, key: &str) -> bool {
    let workload = &scenario.workload;
    let capabilities = &scenario.node.capabilities;
    let writes = scenario.has_writes();
    let has_state = !capabilities.writes_are_events;
    let has_values = has_state && scenario.cluster.keys_per_node > 0;
    // Either size may have been derived from the other.
    let has_one_size = scenario.cluster.value_bytes == workload.write_bytes;

    match (table, key) {
        ("", "price_per_gb") => !scenario.zones.is_empty(),
        ("", "fidelity") | ("cluster", "cpu_per_packet") => scenario.run.on.has_virtual_time(),
        ("cluster", "seeds") => {
            // Programs get a seed node, even if they do not need it.
            let is_used = !capabilities.dials_random_members || !scenario.run.on.has_virtual_time();
            is_used && (has_joins(scenario) || rejoins(scenario) || capabilities.gossips_with_seeds)
        }
        // The preset sets this for stateful protocols, so don't blame the user.
        ("cluster", "keys_per_node") if scenario.name == "join" => true,
        ("cluster", "keys_per_node" | "constant_bytes" | "owners") => has_state,
        ("cluster", "value_bytes") => has_values || has_one_size && scenario.uses_write_bytes(),
        ("cluster", "age") => scenario.assumed_age().is_some(),
        ("cluster", "connections") => capabilities.dials_random_members,
        // A simulation sets this latency implicitly.
        ("network", "latency") => {
            scenario.network.latency == SIMULATED_LATENCY || !scenario.has_all_latencies()
        }
        ("network", "loss_burst") => scenario.network.loss > 0.0,
        ("network", "real_loss_max") => scenario.run.on.has_hosts(),
        ("network", "congestion_control") => scenario.run.on.has_host_tcp(),
        ("workload", "write_bytes") => scenario.uses_write_bytes() || has_one_size && has_values,
        ("workload", "burst_interval" | "round_robin") => scenario.peak_writes_per_second() > 0.0,
        ("workload", "delete_fraction" | "hot_keys") => writes,
        ("workload", "hot_fraction") => writes && workload.hot_keys > 0,
        ("workload", "proposers") => capabilities.has_consensus && workload.proposals_per_second > 0.0,
        ("phases", "fault_lead_time") => !scenario.faults.is_empty(),
        ("phases", "crash_rounds") => scenario.is_stable(),
        _ => true,
    }
}

/// Whether members periodically rejoin through the seed nodes.
fn rejoins(scenario: &Scenario) -> bool {
    scenario.node.value("rejoin_interval").is_some_and(|interval| interval.as_str() != Some("0s"))
}

/// Whether any node joins through seed nodes.
fn has_joins(scenario: &Scenario) -> bool {
    let joins = |fault: &Fault| fault.restarts() || fault.kind == FaultKind::JoinStorm;
    scenario.cluster.boot == Boot::Join
        || scenario.workload.joins_per_second > 0.0
        || scenario.trace.iter().any(|step| step.joins)
        || scenario.faults.iter().any(joins)
}

#[cfg(test)]
mod tests {
    use rumormill_node::NodeSettings;

    use super::*;
    use crate::{ScenarioBuilder, testing};

    /// The unused keys for a protocol that ignores everything but its protocol period.
    fn unused_with(preset: &str, settings: &[&str]) -> Vec<String> {
        let mut builder = testing::preset(preset);
        settings.iter().for_each(|setting| builder.set(setting).expect("a valid setting"));
        unused_in(builder)
    }

    fn unused_in(builder: ScenarioBuilder) -> Vec<String> {
        let scenario = builder.finish().expect("a valid scenario");
        let period = |settings: &ProtocolSettings| settings.read::<NodeSettings>().protocol_period;
        unused_keys(&scenario, &testing::protocols(), |one, other| period(one) == period(other))
    }

    #[test]
    fn unused_keys_are_found() {
        let settings =
            ["node.protocol_period=2s", "node.fanout=5", "network.loss_burst=4", "workload.hot_fraction=0.5"];
        assert_eq!(
            unused_with("writes", &settings),
            ["node.fanout", "network.loss_burst", "workload.hot_fraction"]
        );

        let settings = [
            "network.loss=0.1",
            "network.loss_burst=4",
            "node.preset=memberlist-lan",
            "node.gossip_fanout=3",
        ];
        assert_eq!(unused_with("idle", &settings), [""; 0]);

        assert_eq!(
            unused_with("idle", &["cluster.seeds=2", "price_per_gb=1"]),
            ["price_per_gb", "cluster.seeds"]
        );
        assert_eq!(unused_with("idle", &["cluster.seeds=2", "cluster.boot=join"]), [""; 0]);
    }

    #[test]
    fn another_preset_does_not_change_a_printed_scenario() {
        let warns = |printed: &str, explicit: &str| {
            let mut builder = testing::builder();
            builder.set(&format!("node.preset={printed}")).expect("a preset");
            let text = builder.finish().expect("a valid scenario").to_toml();

            let mut builder = testing::builder();
            builder.overlay(&text).expect("printed by to_toml");
            builder.set(&format!("node.preset={explicit}")).expect("a preset");
            unused_in(builder).iter().any(|key| key == "node.preset")
        };
        assert_eq!([warns("lan", "wan"), warns("wan", "wan")], [true, false]);
    }

    #[test]
    fn a_derived_timeout_does_not_count_as_changed() {
        assert_eq!(unused_with("writes", &["node.protocol_period=300ms"]), [""; 0]);
    }
}
