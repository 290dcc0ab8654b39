//! Detects non-default settings that have no effect, for the `settings-without-effect` warning.

use rumormill_protocol::Features;

use crate::{
    Boot, Case, DeclaredProtocol, FaultKind, FaultSettings, HostState, Mode, Owners, PlannedFault,
    ProtocolSettings, Protocols,
    case::differences::{self, pairs},
    settings::node::PRESET,
    settings::{
        built_in::{presets, workloads},
        syntax::{paths, seeds, values},
    },
};

/// Lists the keys that the scenario changes to no effect. `behave_the_same` reports whether two node
/// configurations are equivalent.
pub fn unused_keys(
    case: &Case,
    protocols: &Protocols,
    behave_the_same: impl Fn(&ProtocolSettings, &ProtocolSettings) -> bool,
) -> Vec<String> {
    let mut unused = changed_but_unused(case, protocols);

    let protocol = protocols.find(&case.protocol).expect("the scenario is valid");
    let explicit = &case.node.explicit;
    if replaces_preset(protocol, &case.node) {
        unused.push(format!("node.{PRESET}"));
    }

    for name in explicit.keys() {
        // A group inherits the keys that it doesn't set.
        let inheriting_groups = case.groups.iter().filter(|group| !group.set.contains_key(name));
        let mut users = inheriting_groups.map(|group| &group.node).chain([&case.node]);
        if users.all(|node| is_ignored(protocol, node, name, &behave_the_same)) {
            unused.push(paths::join("node", name));
        }
    }

    for group in &case.groups {
        for name in group.set.keys() {
            let key = paths::join("group.node", name);
            if is_ignored(protocol, &group.node, name, &behave_the_same) && !unused.contains(&key) {
                unused.push(key);
            }
        }
    }

    unused.extend(unused_fault_keys(case));
    unused
}

/// The `[[fault]]` keys that real nodes ignore.
fn unused_fault_keys(case: &Case) -> Vec<String> {
    let mut unused = Vec::new();
    let default_drain = FaultSettings::default().drain_per_packet;
    if case.faults.iter().any(|fault| fault.settings.drain_per_packet != default_drain) {
        unused.push("fault.drain_per_packet".to_owned());
    }
    if case.faults.iter().any(|fault| fault.settings.host == HostState::Up) {
        unused.push("fault.host".to_owned());
    }
    unused.retain(|key| !is_used(case, key));
    unused
}

/// Whether an explicit node setting differs from its default and from the preset, yet changes nothing.
fn is_ignored(
    protocol: &DeclaredProtocol,
    node: &ProtocolSettings,
    name: &str,
    behave_the_same: impl Fn(&ProtocolSettings, &ProtocolSettings) -> bool,
) -> bool {
    let Some(key) = protocol.key(name).filter(|_| name != PRESET) else {
        // In a comparison, the key may belong to another protocol. We can't tell whether a library or a
        // program reads a key that it accepts.
        return !protocol.accepts_key(name);
    };

    let default = protocol.defaults(None).remove(name);
    let from_preset = protocol.defaults(node.explicit.get(PRESET)).remove(name);
    if [default.as_ref(), from_preset.as_ref()].contains(&node.values.get(name)) {
        return false;
    }

    // Try every choice, because the default may be equivalent to the selected one.
    let choices = key.values.iter().map(|(choice, _)| Some(choice.as_str().into()));
    choices.chain([default]).all(|alternative| {
        let mut other = node.explicit.clone();
        other.remove(name);
        other.extend(alternative.map(|value| (name.to_owned(), value)));
        // A setting also matters if the others would be invalid without it.
        protocol.settings(&other).is_ok_and(|other| behave_the_same(node, &other))
    })
}

/// Whether `[node]` overrides everything that its preset changes. This happens when a preset is applied to
/// `--print` output, which spells out every setting.
fn replaces_preset(protocol: &DeclaredProtocol, node: &ProtocolSettings) -> bool {
    let defaults = protocol.defaults(None);
    let mut changes = protocol.defaults(node.explicit.get(PRESET));
    changes.retain(|name, value| defaults.get(name) != Some(value));
    !changes.is_empty() && changes.iter().all(|(name, value)| node.values.get(name) != Some(value))
}

/// The unused keys outside `[node]` and lists.
fn changed_but_unused(case: &Case, protocols: &Protocols) -> Vec<String> {
    let defaults = pairs(&differences::defaults(case, protocols));
    let mut settings = pairs(&case.to_table());
    settings.retain(|setting| !is_used(case, &setting.0) && !defaults.contains(setting));
    settings.into_iter().filter(|setting| !is_built_in_data(setting)).map(|(path, _)| path).collect()
}

/// Whether a preset or workload describes its data with this setting. They do so even for stateless
/// protocols, which the result reports separately.
fn is_built_in_data(setting: &(String, String)) -> bool {
    let is_data = setting.0 == values::KEY || setting.0.starts_with("cluster.") && setting.0 != seeds::KEY;
    let mut files = presets::all().chain(&workloads::WORKLOADS).flat_map(|(_, text)| text.parse());
    is_data && files.any(|file| pairs(&file).contains(setting))
}

/// Whether the scenario uses the feature that a key belongs to.
pub fn is_used(case: &Case, path: &str) -> bool {
    let workload = &case.workload;
    let subject = case.subject();
    let writes = case.has_writes();
    let has_state = !subject.state.writes_are_events;
    let has_values = has_state && case.cluster.keys_per_node > 0;
    let has_generated_values = case.traced_workload().is_none_or(|trace| trace.outline.has_generated_values);
    // Either size may have been derived from the other.
    let has_one_size = case.cluster.value_bytes == workload.write_bytes;

    let path = paths::without_index(path);
    match (paths::parent(&path), paths::last(&path)) {
        ("", "clock") => !case.mode().is_simulated(),
        // A host that stays up differs only in how it answers TCP.
        ("fault", "host") => case.mode().is_simulated() || case.mode() == Mode::Programs,
        ("", "fidelity") | ("fault", "drain_per_packet") | ("cluster", "cpu_per_packet") => {
            case.mode().is_simulated()
        }
        ("cluster", "seeds") => has_joins(case) || subject.membership.uses_seeds,

        // Every write comes with its key, and we can't tell what a library or a program does with it.
        ("cluster", "keys_per_node") if subject.is_external() => has_state || writes,
        ("cluster", "keys_per_node" | "state_bytes") => has_state || writes && subject.keeps_last_values(),
        ("cluster", "constant_bytes" | "owners") => has_state,
        ("cluster", "value_bytes") => has_values || has_one_size && case.uses_write_bytes(),
        ("cluster", "age") => case.assumed_age().is_some(),
        ("network", "latency") => !case.has_all_latencies(),
        ("network", "loss_burst") => case.network.loss > 0.0,
        ("network", "real_loss_max") => case.mode() == Mode::Hosts,
        ("network", "congestion_control") => case.mode() == Mode::Programs,
        ("workload", "write_bytes") => case.uses_write_bytes() || has_one_size && has_values,
        ("workload", "burst_interval" | "round_robin") => case.peak_writes_per_second() > 0.0,
        ("workload", "values") => has_generated_values && (writes || has_values),
        ("workload", "change") => has_generated_values && writes,
        ("workload", "writers") => writes || case.cluster.owners == Owners::Writers || !case.is_stable(),
        ("workload", "delete_fraction" | "hot_keys") => writes,
        ("workload", "hot_fraction") => writes && workload.hot_keys > 0,
        ("workload", "proposers") => {
            subject.supports.contains(Features::PROPOSALS) && workload.proposals_per_second > 0.0
        }
        ("phases", "fault_lead_time") => !case.faults.is_empty(),
        _ => true,
    }
}

/// Whether any node joins through seed nodes.
fn has_joins(case: &Case) -> bool {
    let joins = |fault: &PlannedFault| fault.restarts() || fault.kind == FaultKind::JoinStorm;
    case.cluster.boot == Boot::Join
        || case.workload.joins_per_second > 0.0
        || !case.plan().joins.is_empty()
        || case.plan().faults.iter().any(joins)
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
        let period = |settings: &ProtocolSettings| {
            settings.get::<NodeSettings>().cloned().expect("this protocol").protocol_period
        };
        unused_keys(&scenario, &testing::protocols(), |one, other| period(one) == period(other))
    }

    #[test]
    fn unused_keys_are_found() {
        let settings =
            ["node.protocol_period=2s", "node.fanout=5", "network.loss_burst=4", "workload.hot_fraction=0.5"];
        assert_eq!(
            unused_with("writes", &settings),
            ["network.loss_burst", "workload.hot_fraction", "node.fanout"]
        );

        let settings = [
            "network.loss=0.1",
            "network.loss_burst=4",
            "node.preset=memberlist-lan",
            "node.gossip_fanout=3",
        ];
        assert_eq!(unused_with("idle", &settings), [""; 0]);

        assert_eq!(
            unused_with("idle", &["cluster.seeds=2", "network.loss_burst=3"]),
            ["cluster.seeds", "network.loss_burst"]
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
