//! All keys of a scenario with their values and meanings.

use rumormill_protocol::{Declared, Range, Scope, Setting};
use serde::Serialize;
use toml::Value;

use crate::{
    ClusterSettings, EpidemicSettings, NetworkSettings, Phases, Protocols, ScenarioError, WorkloadSettings,
    WriteStage, epidemic,
    fault::{self, FaultValueRange},
    protocols::PRESET,
    regions, seeds,
    settings::RunSettings,
    stages, thresholds, topology, trace, values, window,
    workload::{self, WorkloadKey, rate},
    writes, zones,
};

const NAME: &str = "1 to 64 letters, digits, dots, hyphens and underscores, a letter or digit first";

/// Amount that the same table adds to the similarity of two keys. Equal names have the similarity 1.
const SAME_TABLE_BONUS: f64 = 0.25;

/// The least similarity of a key in another table, if the table of the wrong key exists.
const OTHER_TABLE_SIMILARITY_MIN: f64 = 0.75;

/// Lists of tables whose keys have a path, such as `fault.nodes`. A matrix can vary them.
pub(crate) const TABLE_LISTS: [&str; 3] = ["fault", "stage", "write"];

/// The allowed values of keys that name a file.
pub(crate) const FILE: &str =
    "the name of a file, relative to that of the scenario, or a text with the table itself";

const REGIONS_MEANING: &str = "Table with a latency for each pair of regions, such as latencies.csv. \
    It replaces all zones and the network between them. The first row and column have the names of the regions, \
    and the first cell has the unit: `ms`, or `ms round trip` for both ways together. \
    A column `nodes` can have the sizes of the regions. More tables below can have `ms jitter`, `% loss` and `mbit/s`.";

const TRACE_MEANING: &str = "Table of nodes that join and leave, with the columns time, node, \
    and `joins` or `leaves`. Times count from the start of the measured phase, in seconds. \
    A node that leaves first was there from the boot. A node that joins again counts as a new node.";

/// Names at the top level of a scenario that [`nearest_at_top`] suggests besides the keys.
const LISTS: [&str; 6] = ["fault", "group", "matrix", "stage", "write", "zones"];

/// A key of a scenario with its description.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ScenarioKey {
    /// Dotted path. Keys of a fault begin with `fault.`.
    pub path: String,
    /// For keys of `[node]`: the protocols that have this key.
    pub protocols: Vec<&'static str>,
    /// Meaning of the key.
    pub description: String,
    /// The allowed values.
    pub takes: String,
    /// The default. `None` if there is none.
    pub default: Option<String>,
    /// If the key has a fixed list of values: the values with their meanings.
    pub values: Vec<(String, String)>,
    /// The kinds of faults that accept the key. Empty if all do. If their defaults differ, each kind has its own.
    pub kinds: Vec<(&'static str, Option<String>)>,
}

impl ScenarioKey {
    /// A key without a default.
    fn new(path: &str, description: &str, takes: &str) -> Self {
        Self {
            path: path.to_owned(),
            description: description.to_owned(),
            takes: takes.to_owned(),
            ..Self::default()
        }
    }
}

/// The tables of a cluster's scenario, except `[node]`. The first one is the top level of the file.
fn tables() -> [(&'static str, &'static [Setting]); 5] {
    [
        ("", RunSettings::SETTINGS),
        ("cluster", ClusterSettings::SETTINGS),
        ("network", NetworkSettings::SETTINGS),
        ("workload", WorkloadSettings::SETTINGS),
        ("phases", Phases::SETTINGS),
    ]
}

/// The setting at a path outside `[node]` and faults.
fn setting(path: &str) -> Option<&'static Setting> {
    let (table, name) = path.rsplit_once('.').unwrap_or(("", path));
    let epidemic_settings = [("", EpidemicSettings::SETTINGS)];
    let matching_tables = tables().into_iter().chain(epidemic_settings).filter(|(other, _)| *other == table);
    matching_tables.flat_map(|(_, settings)| settings).find(|setting| setting.name == name)
}

/// Whether a table with this path exists.
pub(crate) fn is_table(path: &str) -> bool {
    path == "node" || tables().iter().any(|(table, _)| *table == path && !path.is_empty())
}

/// Whether a key with this path exists.
pub(crate) fn is_key(path: &str, protocols: &Protocols) -> bool {
    match path.split_once('.') {
        Some(("node", name)) => protocols.declares(name) || name == PRESET,
        Some(("fault", name)) => fault::key(name).is_some(),
        Some(("stage", name)) => stages::setting(name).is_some(),
        Some(("write", name)) => writes::range(name).is_some(),
        _ => {
            ["name", "protocol", "topology", thresholds::KEY, regions::KEY, trace::KEY].contains(&path)
                || setting(path).is_some()
                || WorkloadKey::find(path).is_some()
        }
    }
}

/// Checks and normalises a value. `shown` is the path for error messages.
pub(crate) fn accept(
    path: &str,
    shown: &str,
    value: Value,
    protocols: &Protocols,
) -> Result<Value, ScenarioError> {
    if let Some(key) = WorkloadKey::find(path) {
        let unfit = || ScenarioError::invalid_value(shown, &value, key.documentation().takes);
        return (key.accept)(&value).ok_or_else(unfit);
    }
    let (accepted, wanted) = match path.split_once('.') {
        Some(("node", name)) => (protocols.accept(name, &value), protocols.expected_text(name)),
        Some(("fault", name)) => {
            let key = fault::key(name).expect("the key exists");
            (key.accept(&value), key.expected_text())
        }
        Some(("stage", name)) => {
            let range = &stages::setting(name).expect("the key exists").range;
            (values::read(range, &value).map(values::to_toml_value), values::expected_text(range))
        }
        Some(("write", name)) => {
            let range = writes::range(name).expect("the key exists");
            (writes::accept(name, &range, &value), writes::expected_text(name, &range))
        }
        _ if path == "name" => {
            (value.as_str().filter(|text| values::is_name(text)).map(Value::from), NAME.to_owned())
        }
        _ if path == thresholds::KEY => (thresholds::accept(&value), thresholds::WANTED.to_owned()),
        _ if path == rate::KEY => (rate::accept(&value), rate::WANTED.to_owned()),
        _ if path == window::KEY && window::is_auto(&value) => return Ok(value),
        _ if path == "topology" => return topology::keys(&value).map(|_| value),
        // The builder has checked the table when it read the file.
        _ if [regions::KEY, trace::KEY].contains(&path) => return Ok(value),
        _ if path == "protocol" => {
            return protocols.find(value.as_str().unwrap_or_default()).map(|_| value.clone());
        }
        _ => {
            let range = &setting(path).expect("the key exists").range;
            let listed = if path == seeds::KEY { seeds::parse_list(&value) } else { None };
            let listed = listed.map(|nodes| seeds::to_toml_value(&nodes));
            (listed.or_else(|| values::read(range, &value).map(values::to_toml_value)), takes(path, range))
        }
    };
    accepted.ok_or_else(|| ScenarioError::invalid_value(shown, &value, wanted))
}

/// Splits the path of a key in a list of tables into the list, the number of the table if there is one, and the name:
/// `fault.2.nodes` or `fault.nodes`. `None` for other keys.
pub(crate) fn in_list(path: &str) -> Option<(&'static str, Option<usize>, &str)> {
    let (list, rest) = path.split_once('.')?;
    let list = TABLE_LISTS.into_iter().find(|known| *known == list)?;
    Some(match rest.split_once('.').map(|(number, name)| (number.parse(), name)) {
        Some((Ok(number), name)) => (list, Some(number), name),
        _ => (list, None, rest),
    })
}

/// The allowed values of a key, for an error message.
pub(crate) fn expected_text(path: &str, protocols: &Protocols) -> String {
    keys(protocols).into_iter().find(|key| key.path == path).map(|key| key.takes).unwrap_or_default()
}

/// The paths of all keys.
pub(crate) fn paths(protocols: &Protocols) -> Vec<String> {
    let mut paths: Vec<String> = keys(protocols).into_iter().map(|key| key.path).collect();
    paths.dedup();
    paths
}

/// The existing key that is most similar to `path`. A correct name in a wrong table counts as very similar.
/// Keys of faults are only compared with keys of faults.
pub(crate) fn nearest(path: &str, protocols: &Protocols) -> String {
    // Outside a stage or a fault, `duration` means that of the run.
    if last(path) == "duration" && !TABLE_LISTS.contains(&table(path)) {
        return "phases.measure".to_owned();
    }
    // Older scenario files chose the sync strategy with these keys.
    if matches!(path, "node.state" | "node.dissemination") {
        return "node.sync".to_owned();
    }
    let mut nearest = (f64::MIN, String::new());
    for key in paths(protocols) {
        let mut similarity = similarity(last(path), last(&key));
        if table(path) == table(&key) {
            similarity += SAME_TABLE_BONUS;
        } else if (is_table(table(path)) || table(path) == stages::KEY)
            && similarity < OTHER_TABLE_SIMILARITY_MIN
        {
            continue;
        }
        if similarity > nearest.0 && key.starts_with("fault.") == path.starts_with("fault.") {
            nearest = (similarity, key);
        }
    }
    nearest.1
}

/// How similar two names are, from 0 to 1.
fn similarity(name: &str, other: &str) -> f64 {
    strsim::normalized_damerau_levenshtein(name, other)
}

/// Like [`nearest`], but also considers the names of lists.
pub(crate) fn nearest_at_top(path: &str, protocols: &Protocols) -> String {
    let mut nearest = nearest(path, protocols);
    for name in LISTS {
        if !path.contains('.') && similarity(path, name) > similarity(path, last(&nearest)) {
            nearest = name.to_owned();
        }
    }
    nearest
}

/// The error for a key that does not exist.
pub(crate) fn unknown_key_error(key: String, nearest: String) -> ScenarioError {
    ScenarioError::UnknownKey { key, neighbors: neighbors(&nearest), nearest }
}

/// Lists all keys of a small table, for an error message. Users often guess synonyms of these keys.
fn neighbors(nearest: &str) -> String {
    let (what, names): (_, Vec<&str>) = match table(nearest) {
        "fault" => ("a fault", fault::keys().iter().map(|key| key.name).collect()),
        "stage" => ("a stage", WriteStage::SETTINGS.iter().map(|setting| setting.name).collect()),
        "write" => ("a write", writes::KEYS.iter().map(|(name, ..)| *name).collect()),
        "network" => ("[network]", NetworkSettings::SETTINGS.iter().map(|setting| setting.name).collect()),
        _ => return String::new(),
    };
    format!("; {what} has {}", names.join(", "))
}

fn table(path: &str) -> &str {
    path.rsplit_once('.').map_or("", |(table, _)| table)
}

/// Joins words as `a, b and c`, with `joint` before the last one.
pub(crate) fn list(words: &[String], joint: &str) -> String {
    match words {
        [first @ .., last] if !first.is_empty() => format!("{} {joint} {last}", first.join(", ")),
        _ => words.concat(),
    }
}

pub(crate) fn last(path: &str) -> &str {
    path.rsplit('.').next().unwrap_or(path)
}

/// All keys of a scenario, in the order of their tables.
pub fn keys(protocols: &Protocols) -> Vec<ScenarioKey> {
    let names: Vec<_> = protocols.iter().map(|protocol| format!("\"{}\"", protocol.name)).collect();
    let mut all = vec![
        ScenarioKey {
            default: Some("\"custom\"".to_owned()),
            ..ScenarioKey::new("name", "Name of the scenario.", NAME)
        },
        ScenarioKey {
            default: Some(format!("\"{}\"", crate::RUMORMILL)),
            ..ScenarioKey::new("protocol", "Protocol of the nodes.", &names.join(" or "))
        },
        ScenarioKey {
            default: Some("\"none\"".to_owned()),
            values: topology::all(),
            ..ScenarioKey::new(
                "topology",
                "Built-in zones and the network between them. \
                 `run --print` shows their latencies as settings that you can change.",
                &topology::expected_text(),
            )
        },
        ScenarioKey::new(thresholds::KEY, thresholds::MEANING, thresholds::WANTED),
        ScenarioKey::new(
            "matrix",
            "Runs each combination of these values, such as `nodes = [50, 200]`.",
            "a table with a list of values for each key",
        ),
    ];
    for (table, settings) in tables() {
        all.extend(settings.iter().map(|setting| describe_setting(table, setting)));
        let own_keys = workload::KEYS.iter().filter(|key| self::table(key.path) == table);
        all.extend(own_keys.map(WorkloadKey::documentation));
        if table == "cluster" {
            all.extend(zone_keys());
            all.extend(node_keys(protocols));
            all.extend(group_keys());
        }
        if table == "network" {
            all.push(ScenarioKey::new(regions::KEY, REGIONS_MEANING, FILE));
            all.extend(zone_pair_keys());
        }
        if table == "workload" {
            all.push(ScenarioKey::new(trace::KEY, TRACE_MEANING, FILE));
            all.extend(stage_keys());
            all.extend(write_keys());
        }
    }
    all.extend(fault::keys().iter().map(fault_key));
    all.extend(EpidemicSettings::SETTINGS.iter().map(|setting| {
        let mut key = describe_setting("", setting);
        // The key `spread` has no default, because it turns a scenario into an epidemic.
        if setting.name == epidemic::SPREAD_KEY {
            key.default = None;
        }
        key
    }));
    all
}

fn to_owned_pairs(names: &[(&str, &str)]) -> Vec<(String, String)> {
    names.iter().map(|(name, description)| ((*name).to_owned(), description.trim().to_owned())).collect()
}

/// The keys of `[[zones]]`.
fn zone_keys() -> [ScenarioKey; 2] {
    [
        ScenarioKey::new("zones.name", "Name of the zone. Faults and writes name it as \"zone:NAME\".", NAME),
        ScenarioKey::new(
            "zones.nodes",
            "Size of the zone. The zones together have all nodes of the cluster. The nodes are dealt in turn: \
             first one node for each zone, the largest zone first, and then in proportion. \
             Three equal zones a, b and c get the nodes 0, 1, 2, and again 3, 4, 5.",
            "a count or a percentage",
        ),
    ]
}

/// The keys of `[[stage]]`.
fn stage_keys() -> impl Iterator<Item = ScenarioKey> {
    WriteStage::SETTINGS.iter().map(|setting| {
        let mut key = describe_setting(stages::KEY, setting);
        if stages::REQUIRED.contains(&setting.name) {
            key.default = None;
        }
        key
    })
}

/// The keys of `[[write]]`.
fn write_keys() -> impl Iterator<Item = ScenarioKey> {
    writes::KEYS.into_iter().map(|(name, description, range)| ScenarioKey {
        default: (name == "count").then(|| "1".to_owned()),
        ..ScenarioKey::new(&format!("write.{name}"), description, &writes::expected_text(name, &range))
    })
}

/// The keys of `[[group]]`.
fn group_keys() -> [ScenarioKey; 5] {
    [
        ScenarioKey::new(
            "group.nodes",
            "The nodes of the group. A count or a percentage takes the highest node numbers that are free.",
            "a count, a percentage or a list of node numbers",
        ),
        ScenarioKey::new(
            "group.node",
            "The settings that differ in this group, such as `node = { fanout = 4 }`. All others come from `[node]`.",
            "a table with keys of `[node]`",
        ),
        ScenarioKey::new(
            "group.uplink_rate",
            "Maximum rate at which a node of the group can send. Without it, `network.rate` holds.",
            crate::Rate::WANTED,
        ),
        ScenarioKey::new(
            "group.downlink_rate",
            "Maximum rate at which a node of the group can receive. Without it, `network.downlink_rate` holds.",
            crate::Rate::WANTED,
        ),
        ScenarioKey::new(
            "group.connections",
            "Number of random members that a node of the group dials. Without it, `cluster.connections` holds.",
            &allowed_values("cluster.connections"),
        ),
    ]
}

/// The allowed values of a setting outside `[node]`.
fn allowed_values(path: &str) -> String {
    values::expected_text(&setting(path).expect("the key exists").range)
}

/// The keys of `[[network.between]]`. Without one, the value of `[network]` holds.
fn zone_pair_keys() -> Vec<ScenarioKey> {
    let zones = ScenarioKey::new(
        "network.between.zones",
        "The two zones. Name one zone twice for the network inside it.",
        "a list of two names",
    );
    let pair_settings =
        NetworkSettings::SETTINGS.iter().filter(|setting| zones::PAIR_KEYS.contains(&setting.name));
    let pair_settings = pair_settings
        .map(|setting| ScenarioKey { default: None, ..describe_setting("network.between", setting) });
    std::iter::once(zones).chain(pair_settings).collect()
}

/// The allowed values of a setting outside `[node]`.
fn takes(path: &str, range: &Range) -> String {
    match path {
        seeds::KEY => seeds::WANTED.to_owned(),
        rate::KEY => rate::WANTED.to_owned(),
        window::KEY => format!("{}, or \"{}\"", values::expected_text(range), window::AUTO),
        _ => values::expected_text(range),
    }
}

fn describe_setting(table: &str, setting: &Setting) -> ScenarioKey {
    let names: &[_] = if let Range::OneOf(names) = setting.range { names } else { &[] };
    let rule = if setting.scope == Scope::Cluster { " All nodes need the same value." } else { "" };
    let path = if table.is_empty() { setting.name.to_owned() } else { format!("{table}.{}", setting.name) };
    ScenarioKey {
        description: format!("{}{rule}", setting.description.trim()),
        takes: takes(&path, &setting.range),
        path,
        default: Some(values::to_toml_value((setting.default)()).to_string()),
        values: to_owned_pairs(names),
        ..ScenarioKey::default()
    }
}

/// The keys of `[node]`. Protocols with the same keys share one list.
fn node_keys(protocols: &Protocols) -> Vec<ScenarioKey> {
    // Lists of keys, and the protocols that have each list.
    let mut all = Vec::<Vec<ScenarioKey>>::new();
    let mut names = Vec::<Vec<&str>>::new();
    for protocol in protocols.iter() {
        let preset = protocol.presets.first().map(|first| ScenarioKey {
            path: format!("node.{PRESET}"),
            description:
                "Set of published values. They are the defaults of the other settings in this table."
                    .to_owned(),
            default: Some(format!("\"{}\"", first.name)),
            takes: protocol.takes(PRESET).map(|taken| taken.expected_text()).unwrap_or_default(),
            values: protocol
                .presets
                .iter()
                .map(|preset| (preset.name.to_owned(), preset.description.to_owned()))
                .collect(),
            ..ScenarioKey::default()
        });
        let settings = protocol.settings.iter().map(|setting| describe_setting("node", setting));
        let keys: Vec<ScenarioKey> = preset.into_iter().chain(settings).collect();
        let index = all.iter().position(|others| *others == keys).unwrap_or(all.len());
        if index == all.len() {
            all.push(keys);
            names.push(Vec::new());
        }
        names[index].push(protocol.name);
    }
    for (keys, names) in all.iter_mut().zip(names) {
        for key in keys.iter_mut() {
            key.protocols.clone_from(&names);
        }
    }
    all.concat()
}

fn fault_key(key: &fault::FaultKey) -> ScenarioKey {
    let mut kinds = fault::kinds_with(key.name);
    // The default of all kinds that accept the key, if they have the same.
    let mut default = kinds.first().and_then(|(_, default)| default.clone());
    if kinds.iter().any(|(_, kind_default)| *kind_default != default) {
        default = None;
    } else {
        for (_, kind_default) in &mut kinds {
            *kind_default = None;
        }
    }
    let names: &[_] = if let FaultValueRange::In(Range::OneOf(names)) = key.takes { names } else { &[] };
    ScenarioKey {
        path: format!("fault.{}", key.name),
        description: key.description.to_owned(),
        takes: key.expected_text(),
        default: default.map(|text| format!("\"{text}\"")),
        values: to_owned_pairs(names),
        kinds,
        ..ScenarioKey::default()
    }
}
