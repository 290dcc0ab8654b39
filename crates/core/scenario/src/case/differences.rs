//! Diffs a scenario file against the defaults or against another scenario.

use std::collections::{BTreeMap, BTreeSet};

use rumormill_protocol::secret::{REDACTED, redact_value};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use crate::{
    Case, Protocols, Scenario, keys, settings::network::SIMULATED_LATENCY, settings::node::PRESET,
    settings::syntax::paths, shortened,
};

/// Keys that every report shows in its title.
const TITLE_KEYS: [&str; 7] = ["seed", "on", "clock", "fidelity", "protocol", "node.sync", "cluster.nodes"];

/// Keys that don't affect a single run.
const UNMEASURED_KEYS: [&str; 3] = ["name", "repetitions", "thresholds"];

const NOT_SET: &str = "not set";

type Pairs = Vec<(String, String)>;

/// A key and its value as the command line spells it. Results save it as `key=value`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(from = "String", into = "String")]
#[schemars(inline)]
pub struct Setting {
    /// The key, such as `node.fanout` or `fault 1.at`.
    pub key: String,
    /// The value, without quotes.
    pub value: String,
}

impl From<String> for Setting {
    fn from(text: String) -> Self {
        let (key, value) = text.split_once('=').unwrap_or((&text, ""));
        Self { key: key.to_owned(), value: value.to_owned() }
    }
}

impl From<Setting> for String {
    fn from(Setting { key, value }: Setting) -> Self {
        format!("{key}={value}")
    }
}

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
    pub fn is_changed_default(&self, changed: [&[Setting]; 2]) -> bool {
        !changed.iter().any(|changed| is_explicit(&self.path, changed))
    }

    fn new(path: &str, values: [&str; 2], labels: [&str; 2]) -> Self {
        let [old, new] = values.map(|value| {
            if value == NOT_SET { value.to_owned() } else { shortened(&redact_value(path, value)) }
        });
        Self { path: path.to_owned(), text: format!("{path} is {old} {} and {new} {}", labels[0], labels[1]) }
    }
}

fn is_explicit(path: &str, changed: &[Setting]) -> bool {
    let is_in_list = path.contains(' ');
    is_in_list || TITLE_KEYS.contains(&path) || changed.iter().any(|setting| setting.key == path)
}

/// Lists what a scenario file doesn't leave to a default, apart from the seed. Unlike its
/// [`changed_settings`], which are for display, these are complete and unabridged.
pub fn explicit_settings(scenario_toml: &str, changed: &[Setting]) -> Vec<Setting> {
    let mut values = values_by_path(scenario_toml);
    values.retain(|path, _| path != "seed" && is_explicit(path, changed));
    values
        .into_iter()
        .map(|(key, value)| Setting { key, value: value.trim_matches('"').to_owned() })
        .collect()
}

/// Like [`differences`], for two lists of [`explicit_settings`].
pub fn explicit_differences(settings: [&[Setting]; 2], labels: [&str; 2]) -> Vec<KeyDifference> {
    let [old, new]: [BTreeMap<_, _>; 2] = settings
        .map(|list| list.iter().map(|setting| (setting.key.as_str(), setting.value.as_str())).collect());

    let mut differences = Vec::new();
    for path in BTreeSet::from_iter(old.keys().chain(new.keys())) {
        let values = [&old, &new].map(|side| side.get(path).copied().unwrap_or(NOT_SET));
        if !is_same_value(path, values[0], values[1]) {
            differences.push(KeyDifference::new(path, values, labels));
        }
    }
    differences
}

/// Lists the settings that differ from their defaults, abridged for display. Node settings are compared with their
/// preset. Faults, writes, stages and zones have no defaults, and are left out.
pub fn changed_settings(case: &Case, protocols: &Protocols) -> Vec<Setting> {
    let mut table = case.to_table();
    let lists = ["fault", "write", "stage", "zones", "network.between"];
    for path in UNMEASURED_KEYS.iter().chain(&TITLE_KEYS).chain(&lists) {
        paths::take(&mut table, path);
    }

    let defaults = pairs(&defaults(case, protocols));
    let changed = pairs(&table).into_iter().filter(|pair| !defaults.contains(pair));
    changed
        .map(|(key, value)| {
            let value = shortened(&redact_value(&key, &value).replace(['"', ' ', '\n'], ""));
            Setting { key, value }
        })
        .collect()
}

/// The default scenario for the same backend, protocol and node preset.
pub(crate) fn defaults(case: &Case, protocols: &Protocols) -> Table {
    let mut defaults = Scenario::default();
    defaults.phases.measure = defaults.auto_window();
    defaults.phases.crash_round = case.has_crash_round_by_default();
    if !case.mode().is_real_time() {
        defaults.network.latency = SIMULATED_LATENCY;
    }

    // Take the chosen preset's values with the default one's name, so that only the name is a change.
    if let Ok(protocol) = protocols.find(&case.protocol) {
        defaults.node.values = protocol.defaults(case.node.explicit.get(PRESET));
        let preset = protocol.key(PRESET).and_then(|key| key.values.first());
        defaults.node.values.extend(preset.map(|(name, _)| (PRESET.to_owned(), name.as_str().into())));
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
        let old_value = old.get(path).or(default).map_or(NOT_SET, String::as_str);
        let new_value = new.get(path).or(default).map_or(NOT_SET, String::as_str);
        if !is_same_value(path, old_value, new_value) {
            differences.push(KeyDifference::new(path, [old_value, new_value], labels));
        }
    }

    differences
}

fn values_by_path(text: &str) -> BTreeMap<String, String> {
    pairs(&toml::from_str(text).unwrap_or_default()).into_iter().collect()
}

/// Treats `4` and `4.0` as equal, because protocols may declare the same setting with different types. Secrets
/// aren't saved, so any two are equal.
fn is_same_value(path: &str, old: &str, new: &str) -> bool {
    let is_secret = |value: &str| value != NOT_SET && redact_value(path, value).contains(REDACTED);
    old == new
        || old.parse::<f64>().is_ok_and(|number| new.parse() == Ok(number))
        || is_secret(old) && is_secret(new)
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

#[cfg(test)]
mod tests {
    use rumormill_alternatives::FocaSettings;

    use super::*;
    use crate::{ScenarioBuilder, testing};

    fn changed_keys(settings: &[&str]) -> Vec<String> {
        let mut builder = ScenarioBuilder::new(testing::protocols());
        builder.set("phases.warm_up=5s").expect("the default is valid");
        settings.iter().for_each(|setting| builder.set(setting).expect("a valid setting"));
        changed_settings(&builder.finish().expect("a valid scenario"), &testing::protocols())
            .into_iter()
            .map(String::from)
            .collect()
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
            ["network.latency=300ms", "phases.measure=1m30s"]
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
        assert_eq!(changed_settings(&scenario, &protocols), []);
    }

    #[test]
    fn node_preset_is_listed_instead_of_its_values() {
        let settings = ["node.preset=memberlist-wan", "node.fanout=5"];
        assert_eq!(changed_keys(&settings), ["node.fanout=5", "node.preset=memberlist-wan"]);
        assert_eq!(changed_keys(&["protocol=foca", "node.preset=wan"]), ["node.preset=wan"]);
    }

    /// Both scenarios have the same [`changed_settings`] settings, which omit zones.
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
        let set = [Setting::from("node.fanout=5".to_owned())];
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
