//! The catalog of scenario keys, used for validation, typo suggestions and `rumormill keys`.

use rumormill_protocol::{DeclaredSettings, Range, Scope, Setting};
use serde::Serialize;
use toml::Value;

use crate::{
    ClusterSettings, NetworkSettings, Phases, Protocols, ScenarioError, WorkloadSettings, WriteStage,
    fault::{self, FaultValueRange},
    protocols::PRESET,
    regions, repetitions, seeds,
    settings::RunSettings,
    stages, thresholds, topology, trace, values, window,
    workload::{self, WorkloadKey, rate},
    writes, zones,
};

const NAME: &str = "1 to 64 letters, digits, dots, hyphens or underscores, starting with a letter or digit";

/// Added to a suggestion's similarity score (0 to 1) if it is in the same table as the unknown key.
const SAME_TABLE_BONUS: f64 = 0.25;

/// Minimum similarity for suggesting a key from another table, when the user named a valid table.
const OTHER_TABLE_SIMILARITY_MIN: f64 = 0.75;

/// Arrays of tables whose keys can be set or swept by path, as in `fault.nodes`.
pub(crate) const TABLE_LISTS: [&str; 3] = ["fault", "stage", "write"];

/// The allowed values of keys that name a file.
pub(crate) const FILE: &str =
    "a path relative to the scenario file, or an inline table as a multi-line string";

const REGIONS_DESCRIPTION: &str = "Latency matrix between regions, such as latencies.csv. Replaces all \
    zones and the links between them. The first row and column name the regions, and the top-left cell \
    gives the unit: `ms` for one-way latency or `ms round trip`. An optional `nodes` column sets the \
    region sizes. Further tables in the same file can set `ms jitter`, `% loss` and `mbit/s`.";

const TRACE_DESCRIPTION: &str = "Churn trace with three columns: time, node, and `joins` or `leaves`. \
    Times are in seconds from the start of the measured phase, unless a header such as `time (ms)` names \
    `ms` or `us`. A node whose first event is a leave belongs to the initial cluster, and one that \
    rejoins counts as a new node.";

/// Top-level tables that [`nearest_at_top`] may also suggest.
const LISTS: [&str; 6] = ["fault", "group", "matrix", "stage", "write", "zones"];

/// Documentation for one scenario key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ScenarioKey {
    /// The dotted path, such as `fault.at`.
    pub path: String,
    /// The protocols that support the key, if it is in `[node]`.
    pub protocols: Vec<&'static str>,
    /// What the key does.
    pub description: String,
    /// The allowed values.
    pub takes: String,
    /// The default value as TOML, if any.
    pub default: Option<String>,
    /// The possible values and their descriptions, if the key is an enumeration.
    pub values: Vec<(String, String)>,
    /// The fault kinds that accept the key, each with its default if those differ. Empty if all kinds accept
    /// it.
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

/// The fixed tables of a scenario, which excludes `[node]`. The empty name is the top level.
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
    let matching_tables = tables().into_iter().filter(|(other, _)| *other == table);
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
            ["name", "protocol", "topology", thresholds::KEY, repetitions::KEY, regions::KEY, trace::KEY]
                .contains(&path)
                || setting(path).is_some()
                || WorkloadKey::find(path).is_some()
        }
    }
}

/// Validates and normalizes a value. Errors refer to the key as `shown`.
pub(crate) fn accept(
    path: &str,
    shown: &str,
    value: Value,
    protocols: &Protocols,
) -> Result<Value, ScenarioError> {
    if let Some(key) = WorkloadKey::find(path) {
        let invalid = || ScenarioError::invalid_value(shown, &value, key.documentation().takes);
        return (key.accept)(&value).ok_or_else(invalid);
    }

    let (accepted, expected) = match path.split_once('.') {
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
        _ if path == thresholds::KEY => (thresholds::validate(&value), thresholds::EXPECTED.to_owned()),
        _ if path == repetitions::KEY => {
            let range = &repetitions::RANGE;
            (values::read(range, &value).map(values::to_toml_value), values::expected_text(range))
        }
        _ if path == rate::KEY => (rate::accept(&value), rate::EXPECTED.to_owned()),
        _ if path == window::KEY && window::is_auto(&value) => return Ok(value),
        _ if path == "topology" => return topology::keys(&value).map(|_| value),
        // Already validated when the builder read the file.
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

    accepted.ok_or_else(|| ScenarioError::invalid_value(shown, &value, expected))
}

/// Splits `fault.2.nodes` or `fault.nodes` into list name, optional index and key. Returns `None` outside
/// [`TABLE_LISTS`].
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

pub(crate) fn paths(protocols: &Protocols) -> Vec<String> {
    let mut paths: Vec<String> = keys(protocols).into_iter().map(|key| key.path).collect();
    paths.dedup();
    paths
}

/// Former key names and the keys that replaced them.
pub(crate) static RENAMED_KEYS: &[(&str, &str)] = &[
    ("node.state", "node.sync"),
    ("node.dissemination", "node.sync"),
    ("node.partners", "node.neighbors"),
    ("node.judge_only_when_connected", "node.defer_dead_when_isolated"),
    ("node.member_choice", "node.member_selection"),
    ("network.down", "network.downlink_rate"),
    ("group.up", "group.uplink_rate"),
    ("group.down", "group.downlink_rate"),
    ("network.burst", "network.loss_burst"),
    ("workload.in_turn", "workload.round_robin"),
    ("workload.shared", "workload.hot_fraction"),
    ("workload.deletes", "workload.delete_fraction"),
    ("workload.counted", "workload.measured_nodes"),
    ("phases.head_start", "phases.fault_lead_time"),
    ("fault.reading", "fault.drain_per_packet"),
    ("fault.during", "fault.repeat_for"),
    ("fault.longest", "fault.max_udp_bytes"),
];

/// Suggests the key closest to `path`, including one with the right name in another table. Fault keys are
/// only matched with each other.
pub(crate) fn nearest(path: &str, protocols: &Protocols) -> String {
    // Outside a stage or fault, `duration` most likely means the length of the run.
    if last(path) == "duration" && !TABLE_LISTS.contains(&table(path)) {
        return "phases.measure".to_owned();
    }
    if path == "fault.duration" {
        return "fault.for".to_owned();
    }
    if let Some((_, new)) = RENAMED_KEYS.iter().find(|(old, _)| *old == path) {
        return (*new).to_owned();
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
    // `duration` is matched by meaning, so a closer spelling must not override it.
    let may_be_list = !path.contains('.') && path != "duration";
    for name in LISTS {
        if may_be_list && similarity(path, name) > similarity(path, last(&nearest)) {
            nearest = name.to_owned();
        }
    }
    nearest
}

pub(crate) fn unknown_key_error(key: String, nearest: String) -> ScenarioError {
    ScenarioError::UnknownKey { key, siblings: siblings(&nearest), nearest }
}

/// Lists the keys in a small table, because users often guess a synonym that edit distance can't match.
fn siblings(nearest: &str) -> String {
    let (what, names): (_, Vec<&str>) = match table(nearest) {
        "fault" => ("[[fault]]", fault::keys().iter().map(|key| key.name).collect()),
        "stage" => ("[[stage]]", WriteStage::SETTINGS.iter().map(|setting| setting.name).collect()),
        "write" => ("[[write]]", writes::KEYS.iter().map(|(name, ..)| *name).collect()),
        "network" => ("[network]", NetworkSettings::SETTINGS.iter().map(|setting| setting.name).collect()),
        _ => return String::new(),
    };
    format!(" Valid keys in `{what}`: {}", names.join(", "))
}

fn table(path: &str) -> &str {
    path.rsplit_once('.').map_or("", |(table, _)| table)
}

/// Joins words as `a, b and c`, with `conjunction` before the last one.
pub(crate) fn list(words: &[String], conjunction: &str) -> String {
    match words {
        [first @ .., last] if !first.is_empty() => format!("{} {conjunction} {last}", first.join(", ")),
        _ => words.concat(),
    }
}

pub(crate) fn last(path: &str) -> &str {
    path.rsplit('.').next().unwrap_or(path)
}

/// Returns the documentation for every scenario key, grouped by table.
pub fn keys(protocols: &Protocols) -> Vec<ScenarioKey> {
    let names: Vec<_> = protocols.iter().map(|protocol| format!("\"{}\"", protocol.name)).collect();
    let mut all = vec![
        ScenarioKey {
            default: Some("\"custom\"".to_owned()),
            ..ScenarioKey::new("name", "Name of the scenario.", NAME)
        },
        ScenarioKey {
            default: Some(format!("\"{}\"", crate::RUMORMILL)),
            ..ScenarioKey::new("protocol", "Gossip protocol to run.", &list(&names, "or"))
        },
        ScenarioKey {
            default: Some("\"none\"".to_owned()),
            values: topology::all(),
            ..ScenarioKey::new(
                "topology",
                "Built-in set of zones and the latencies between them. Use `run --print` to expand it \
                 into editable settings.",
                &topology::expected_text(),
            )
        },
        ScenarioKey::new(
            repetitions::KEY,
            repetitions::DESCRIPTION,
            &values::expected_text(&repetitions::RANGE),
        ),
        ScenarioKey::new(thresholds::KEY, thresholds::DESCRIPTION, thresholds::EXPECTED),
        ScenarioKey::new(
            "matrix",
            "Parameter sweep. Runs every combination of the listed values, such as `nodes = [50, 200]`.",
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
            all.push(ScenarioKey::new(regions::KEY, REGIONS_DESCRIPTION, FILE));
            all.extend(zone_pair_keys());
        }
        if table == "workload" {
            all.push(ScenarioKey::new(trace::KEY, TRACE_DESCRIPTION, FILE));
            all.extend(stage_keys());
            all.extend(write_keys());
        }
    }

    all.extend(fault::keys().iter().map(fault_key));

    all
}

fn to_owned_pairs(names: &[(&str, &str)]) -> Vec<(String, String)> {
    names.iter().map(|(name, description)| ((*name).to_owned(), description.trim().to_owned())).collect()
}

/// The keys of `[[zones]]`.
fn zone_keys() -> [ScenarioKey; 2] {
    [
        ScenarioKey::new("zones.name", "Zone name, which faults and writes refer to as \"zone:NAME\".", NAME),
        ScenarioKey::new(
            "zones.nodes",
            "Zone size. The sizes must add up to the whole cluster. Node IDs are interleaved: every \
             zone gets one node, largest zone first, and the rest are assigned proportionally. With \
             three equal zones, the first gets nodes 0, 3, 6 and so on.",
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
            "Group members. A count or percentage is allocated from the highest node ID down.",
            "a count, a percentage or a list of node IDs",
        ),
        ScenarioKey::new(
            "group.node",
            "Overrides of `[node]` settings for this group, such as `node = { fanout = 4 }`.",
            "a table of `[node]` keys",
        ),
        ScenarioKey::new(
            "group.uplink_rate",
            "Per-node upload bandwidth limit for this group. Defaults to `network.rate`.",
            crate::Rate::EXPECTED,
        ),
        ScenarioKey::new(
            "group.downlink_rate",
            "Per-node download bandwidth limit for this group. Defaults to `network.downlink_rate`.",
            crate::Rate::EXPECTED,
        ),
        ScenarioKey::new(
            "group.connections",
            "Number of random peers that each group member dials. Defaults to `cluster.connections`.",
            &allowed_values("cluster.connections"),
        ),
    ]
}

/// The allowed values of a setting outside `[node]`.
fn allowed_values(path: &str) -> String {
    values::expected_text(&setting(path).expect("the key exists").range)
}

/// The keys of `[[network.between]]`, which default to their values in `[network]`.
fn zone_pair_keys() -> Vec<ScenarioKey> {
    let zones = ScenarioKey::new(
        "network.between.zones",
        "The pair of zones. Name the same zone twice to configure traffic within it.",
        "a list of two names",
    );
    let pair_settings =
        NetworkSettings::SETTINGS.iter().filter(|setting| zones::PAIR_KEYS.contains(&setting.name));
    let pair_settings = pair_settings
        .map(|setting| ScenarioKey { default: None, ..describe_setting("network.between", setting) });
    std::iter::once(zones).chain(pair_settings).collect()
}

/// Describes `range`, plus any special syntax that the key accepts.
fn takes(path: &str, range: &Range) -> String {
    match path {
        seeds::KEY => seeds::EXPECTED.to_owned(),
        rate::KEY => rate::EXPECTED.to_owned(),
        window::KEY => format!("{}, or \"{}\"", values::expected_text(range), window::AUTO),
        _ => values::expected_text(range),
    }
}

fn describe_setting(table: &str, setting: &Setting) -> ScenarioKey {
    let names: &[_] = if let Range::OneOf(names) = setting.range { names } else { &[] };
    let rule = if setting.scope == Scope::Cluster { " Must be the same on all nodes." } else { "" };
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
    // `names[i]` holds the protocols that share the key list `all[i]`.
    let mut all = Vec::<Vec<ScenarioKey>>::new();
    let mut names = Vec::<Vec<&str>>::new();
    for protocol in protocols.iter() {
        let preset = protocol.presets.first().map(|first| ScenarioKey {
            path: format!("node.{PRESET}"),
            description:
                "Named configuration that supplies the defaults for the other settings in this table."
                    .to_owned(),
            default: Some(format!("\"{}\"", first.name)),
            takes: protocol.value_range(PRESET).map(|range| range.expected_text()).unwrap_or_default(),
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

    // Show a single default if all kinds agree on it.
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
