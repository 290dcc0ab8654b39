//! Diffs a scenario file against the defaults or against another scenario.

use std::collections::{BTreeMap, BTreeSet};

use rumormill_protocol::text::shortened;
use toml::{Table, Value};

use crate::{
    Clock, Protocols, Scenario, keys, paths, protocols::PRESET, settings::network::SIMULATED_LATENCY,
};

/// Keys that every report shows in its title.
const TITLE_KEYS: [&str; 7] = ["seed", "on", "clock", "fidelity", "protocol", "node.sync", "cluster.nodes"];

/// Above this many zone links, [`changed_settings`] reports their count instead of listing them.
const LISTED_LINKS_MAX: usize = 6;

/// Keys that don't affect a single run.
const UNMEASURED_KEYS: [&str; 3] = ["name", "repetitions", "thresholds"];

type Pairs = Vec<(String, String)>;

/// A key with different values in two scenario files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyDifference {
    /// The key, such as `node.fanout` or `fault 1.at`.
    pub path: String,
    /// A description such as `node.fanout is 3 there and 4 here`.
    pub text: String,
}

impl KeyDifference {
    /// Whether the key is the protocol or one of its settings.
    pub fn is_node_setting(&self) -> bool {
        self.path == "protocol" || self.path.starts_with("node.") || self.path.contains(".node.")
    }

    /// Whether neither scenario set the key, meaning that its default changed between rumormill versions.
    ///
    /// `changed` holds the [`changed_settings`] settings of both scenarios. Lists such as faults and zones
    /// have no defaults.
    pub fn is_changed_default(&self, changed: [&[String]; 2]) -> bool {
        !changed.iter().any(|changed| is_explicit(&self.path, changed))
    }

    fn new(path: &str, values: [&str; 2], labels: [&str; 2]) -> Self {
        let [old, new] = values.map(shortened);
        Self { path: path.to_owned(), text: format!("{path} is {old} {} and {new} {}", labels[0], labels[1]) }
    }
}

fn is_explicit(path: &str, changed: &[String]) -> bool {
    let is_in_list = path.contains(' ');
    let set = format!("{path}=");
    is_in_list || TITLE_KEYS.contains(&path) || changed.iter().any(|setting| setting.starts_with(&set))
}

/// Lists what a scenario file doesn't leave to a default, as `path=value`, apart from the seed. Unlike its
/// [`changed_settings`], which are for display, these are complete and unabridged.
pub fn explicit_settings(scenario_toml: &str, changed: &[String]) -> Vec<String> {
    let mut values = values_by_path(scenario_toml);
    values.retain(|path, _| path != "seed" && is_explicit(path, changed));
    values.iter().map(|(path, value)| format!("{path}={}", value.trim_matches('"'))).collect()
}

/// Like [`differences`], for two lists of [`explicit_settings`].
pub fn explicit_differences(settings: [&[String]; 2], labels: [&str; 2]) -> Vec<KeyDifference> {
    let [old, new]: [BTreeMap<_, _>; 2] =
        settings.map(|list| list.iter().filter_map(|setting| setting.split_once('=')).collect());

    let mut differences = Vec::new();
    for path in BTreeSet::from_iter(old.keys().chain(new.keys())) {
        let values = [&old, &new].map(|side| side.get(path).copied().unwrap_or("not set"));
        if !is_same_value(values[0], values[1]) {
            differences.push(KeyDifference::new(path, values, labels));
        }
    }
    differences
}

/// Lists the non-default settings of a scenario, such as `network.latency=300ms`.
///
/// Node settings are compared with their preset. Each fault is a single entry, such as
/// `crash at=5s nodes=1%`.
pub fn changed_settings(scenario: &Scenario, protocols: &Protocols) -> Vec<String> {
    let mut table = scenario.to_table();
    table.retain(|name, _| !UNMEASURED_KEYS.contains(&name));

    // Lists have no defaults and are formatted separately.
    let faults = table.remove("fault");
    let writes = table.remove("write");
    let stages = table.remove("stage");
    let zones = table.remove("zones");
    let between = paths::take(&mut table, "network.between");

    let defaults = pairs(&defaults(scenario, protocols));
    let mut changed = pairs(&table);
    let default_preset = ("node.preset".to_owned(), "\"lan\"".to_owned());
    changed.retain(|pair| {
        !defaults.contains(pair) && *pair != default_preset && !TITLE_KEYS.contains(&pair.0.as_str())
    });

    let names: Vec<String> =
        tables(zones).iter().filter_map(|zone| Some(zone.get("name")?.as_str()?.to_owned())).collect();
    let zones = (!names.is_empty()).then(|| shortened(&format!("zones={}", names.join(","))));
    let changed = changed.iter().map(format_setting).chain(zones);
    let changed = changed.chain(tables(writes).into_iter().map(|write| {
        pairs(&write).iter().fold("write".to_owned(), |all, pair| all + " " + &format_setting(pair))
    }));

    let between = match tables(between) {
        pairs if pairs.len() > LISTED_LINKS_MAX => vec![format!("network.between={} pairs", pairs.len())],
        pairs => pairs.into_iter().map(|pair| list_item_text(pair, "zones")).collect(),
    };
    let stages =
        tables(stages).into_iter().map(|stage| format!("stage {}", list_item_text(stage, "duration")));
    let changed = changed.chain(stages).chain(between);
    changed.chain(tables(faults).into_iter().map(|fault| list_item_text(fault, "kind"))).collect()
}

/// The default scenario for the same backend, protocol and node preset.
pub(crate) fn defaults(scenario: &Scenario, protocols: &Protocols) -> Table {
    let mut defaults = Scenario { has_fixed_warm_up: true, ..Scenario::default() };
    defaults.phases.measure = defaults.auto_window();
    defaults.phases.crash_round = scenario.has_crash_round_by_default();
    if scenario.clock() != Some(Clock::Real) {
        defaults.network.latency = SIMULATED_LATENCY;
    }

    // Drop the preset's name but keep its values, so that only the name is reported as a change.
    if let Ok(protocol) = protocols.find(&scenario.protocol) {
        defaults.node.values = protocol.defaults(scenario.node.explicit.get(PRESET));
    }
    defaults.to_table()
}

/// Lists the keys that differ between two scenario files, which the descriptions refer to by `labels`.
///
/// Names and thresholds are ignored, and so is the seed unless `with_seed` is set.
pub fn differences(
    old: &str,
    new: &str,
    with_seed: bool,
    labels: [&str; 2],
    protocols: &Protocols,
) -> Vec<KeyDifference> {
    let old = values_by_path(old);
    let new = values_by_path(new);
    let paths: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let defaults = keys(protocols);

    let mut differences = Vec::new();
    for path in paths {
        if UNMEASURED_KEYS.contains(&path.as_str()) || path == "seed" && !with_seed {
            continue;
        }

        // A missing key means the default was used.
        let default = defaults.iter().find(|key| key.path == *path).and_then(|key| key.default.as_ref());
        let old_value = old.get(path).or(default).map_or("not set", String::as_str);
        let new_value = new.get(path).or(default).map_or("not set", String::as_str);
        if !is_same_value(old_value, new_value) {
            differences.push(KeyDifference::new(path, [old_value, new_value], labels));
        }
    }

    differences
}

fn values_by_path(text: &str) -> BTreeMap<String, String> {
    pairs(&toml::from_str(text).unwrap_or_default()).into_iter().collect()
}

/// Treats `4` and `4.0` as equal, because protocols may declare the same setting with different types.
fn is_same_value(old: &str, new: &str) -> bool {
    old == new || old.parse::<f64>().is_ok_and(|number| new.parse() == Ok(number))
}

/// Flattens a table into `(path, value)` pairs. List entries are numbered from 1.
pub(crate) fn pairs(table: &Table) -> Pairs {
    let mut pairs = Vec::new();
    for (name, value) in table {
        add_pairs(name, value, &mut pairs);
    }
    pairs
}

fn add_pairs(path: &str, value: &Value, pairs: &mut Pairs) {
    match value {
        Value::Table(table) => {
            for (name, value) in table {
                add_pairs(&format!("{path}.{name}"), value, pairs);
            }
        }
        Value::Array(list) if list.iter().any(Value::is_table) => {
            for (index, value) in list.iter().enumerate() {
                add_pairs(&format!("{path} {}", index + 1), value, pairs);
            }
        }
        other => pairs.push((path.to_owned(), other.to_string())),
    }
}

fn tables(list: Option<Value>) -> Vec<Table> {
    list.and_then(|list| list.try_into().ok()).unwrap_or_default()
}

fn format_setting((key, value): &(String, String)) -> String {
    format!("{key}={}", shortened(&value.replace(['"', ' ', '\n'], "")))
}

/// Formats a list entry on one line, leading with the value of `first`.
fn list_item_text(mut table: Table, first: &str) -> String {
    let first = match table.remove(first) {
        Some(Value::Array(names)) => names.iter().filter_map(Value::as_str).collect::<Vec<_>>().join("-"),
        other => other.as_ref().and_then(Value::as_str).unwrap_or("fault").to_owned(),
    };
    pairs(&table).iter().fold(first, |all, pair| all + " " + &format_setting(pair))
}

#[cfg(test)]
mod tests {
    use rumormill_models::FocaSettings;

    use super::*;
    use crate::{ScenarioBuilder, testing};

    fn changed_keys(settings: &[&str]) -> Vec<String> {
        let mut builder = ScenarioBuilder::new(testing::protocols());
        settings.iter().for_each(|setting| builder.set(setting).expect("a valid setting"));
        changed_settings(&builder.finish().expect("a valid scenario"), &testing::protocols())
    }

    #[test]
    fn only_changed_keys_are_listed() {
        assert_eq!(changed_keys(&["seed=7", "cluster.nodes=20", "on=sim"]), [""; 0]);
        assert_eq!(
            changed_keys(&[
                "fault=[{at='5s', kind='crash', nodes='1%'}]",
                "network.latency=300ms",
                "phases.measure=90s"
            ]),
            ["network.latency=300ms", "phases.measure=1m30s", "crash at=5s nodes=1%"]
        );
        assert_eq!(changed_keys(&["protocol=foca", "node.gossip_members=5"]), ["node.gossip_members=5"]);
    }

    #[test]
    fn a_registered_protocol_has_its_own_defaults() {
        let mut protocols = testing::protocols();
        protocols.add::<FocaSettings>("mine");
        let mut builder = ScenarioBuilder::new(protocols.clone());
        builder.set("protocol=mine").expect("a protocol");
        let scenario = builder.finish().expect("a valid scenario");
        assert_eq!(changed_settings(&scenario, &protocols), [""; 0]);
    }

    #[test]
    fn node_preset_is_listed_instead_of_its_values() {
        let settings = ["node.preset=memberlist-wan", "node.fanout=5"];
        assert_eq!(changed_keys(&settings), ["node.fanout=5", "node.preset=memberlist-wan"]);
        assert_eq!(changed_keys(&["protocol=foca", "node.preset=wan"]), ["node.preset=wan"]);
    }

    /// Both scenarios have the same [`changed_settings`] settings, which list zones without their sizes.
    #[test]
    fn only_keys_that_no_scenario_sets_can_differ_by_their_defaults() {
        let file = |nodes: &str, neighbors| {
            let zones = format!("zones=[{{name=\"a\",nodes={nodes}}},{{name=\"b\",nodes=\"50%\"}}]");
            let mut builder = testing::preset("idle");
            for setting in [zones.as_str(), "cluster.nodes=12", "node.fanout=5"] {
                builder.set(setting).expect("a valid setting");
            }
            builder.finish().expect("a valid scenario").to_toml().replace("neighbors = 8", neighbors)
        };

        let old = file("6", "neighbors = 8");
        let new = file("\"50%\"", "neighbors = 9").replace("fanout = 5", "fanout = 6");
        let set = changed_keys(&["node.fanout=5"]);
        let found: Vec<_> = differences(&old, &new, false, ["there", "here"], &testing::protocols())
            .into_iter()
            .map(|difference| (difference.is_changed_default([&set, &set]), difference.path))
            .collect();

        assert_eq!(
            found,
            [(false, "node.fanout".into()), (true, "node.neighbors".into()), (false, "zones 1.nodes".into())]
        );
    }

    #[test]
    fn differences_ignore_the_scenario_name() {
        let old = "name = \"a\"\nseed = 1\n[node]\nfanout = 3\n[[fault]]\nat = \"1s\"\nkind = \"crash\"";
        let new = "name = \"b\"\nseed = 2\n[node]\nfanout = 4\nsync = \"rumor\"\n[[fault]]\nat = \
            \"1s\"\nkind = \"leave\"";
        let places = ["there", "here"];
        let differences = |old: &str, new: &str, with_seed| -> Vec<String> {
            differences(old, new, with_seed, places, &testing::protocols())
                .into_iter()
                .map(|difference| difference.text)
                .collect()
        };

        assert_eq!(
            differences(old, new, false),
            [
                "fault 1.kind is \"crash\" there and \"leave\" here",
                "node.fanout is 3 there and 4 here",
                "node.sync is \"delta\" there and \"rumor\" here",
            ]
        );

        let with_ip = |ip: u8| format!("{old}\n[network]\nip = {ip}");
        assert_eq!(differences(old, &with_ip(4), true), [""; 0]);
        assert_eq!(differences(old, &with_ip(6), true), ["network.ip is 4 there and 6 here"]);
        assert_eq!(differences(old, new, true).len(), 4);
    }
}
