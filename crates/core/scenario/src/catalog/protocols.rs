//! The registry of protocols and their `[node]` keys.

use std::sync::{Arc, LazyLock};

use rumormill_protocol::{
    Declaration, Error, Preset, Settings, SubjectKind,
    settings::{ResolvedSettings, SYNC, choice_schema},
};
use schemars::Schema;
use serde_json::Value as Json;
use toml::{Table, Value};

use crate::{
    ProtocolSettings, ScenarioKey, catalog,
    settings::{
        node::PRESET,
        secrets,
        syntax::paths::{self, invalid_value},
    },
    shortened,
};

/// Maximum edit distance at which an unknown name is treated as a typo.
const MAX_TYPO_DISTANCE: usize = 2;

/// The protocols that a scenario can use.
#[derive(Clone, Debug, Default)]
pub struct Protocols {
    declared: Vec<DeclaredProtocol>,
    /// Hints for names that users may mistake for protocols.
    hint_by_name: Vec<(&'static str, String)>,
}

/// A protocol and its settings.
#[derive(Clone, Debug)]
pub struct DeclaredProtocol {
    /// The keys of `[node]`, in declaration order.
    pub keys: Arc<[ScenarioKey]>,
    /// How the nodes are implemented.
    pub kind: SubjectKind,
    declaration: Declaration,
}

impl Protocols {
    /// Registers a protocol by its settings alone.
    pub fn add<S: Settings>(&mut self, name: &str) {
        self.declare(Declaration::new::<S>(name, |subject| subject));
    }

    /// Registers a subject, replacing any with the same name.
    pub fn declare(&mut self, declaration: Declaration) {
        self.declared.retain(|other| other.name() != declaration.name);
        self.declared.push(DeclaredProtocol::new(declaration));
    }

    /// Registers the hint to show when `name`, such as a program's name, is mistaken for a protocol.
    pub fn add_hint(&mut self, name: &'static str, hint: String) {
        self.hint_by_name.push((name, hint));
    }

    /// Iterates over the protocols in registration order.
    pub fn iter(&self) -> impl Iterator<Item = &DeclaredProtocol> {
        self.declared.iter()
    }

    /// Looks up a protocol.
    ///
    /// # Errors
    /// If there is no such protocol.
    pub fn find(&self, name: &str) -> Result<&DeclaredProtocol, Error> {
        match self.iter().find(|protocol| protocol.name() == name) {
            Some(protocol) => Ok(protocol),
            None if is_file_name(name) => {
                Err(Error::input(format!("`{name}` is a program recipe, not a protocol"))
                    .hint("recipes contain shell commands, so pass one that you trust to `--program`"))
            }
            None => Err(self.unknown_protocol_error(name)),
        }
    }

    fn unknown_protocol_error(&self, name: &str) -> Error {
        let built_in = self.iter().filter(|protocol| protocol.kind != SubjectKind::Program);
        let names: Vec<_> = built_in.map(DeclaredProtocol::name).collect();
        let choices = format!(
            "choose one of {}, or measure real code with `run --program` or `run --library`",
            names.join(", ")
        );

        let problem = format!("is {:?}, which is not a built-in protocol", shortened(name));
        match self.suggestion(name) {
            Some(hint) => Error::conflict("protocol", problem, hint).hint(format!("otherwise, {choices}")),
            None => Error::conflict("protocol", problem, choices),
        }
    }

    /// What the user probably meant by an unknown protocol name.
    fn suggestion(&self, name: &str) -> Option<String> {
        let name = name.to_lowercase();
        if let Some(intended) = self.iter().find(|protocol| protocol.name() == name) {
            return Some(format!("did you mean `{}`?", intended.name()));
        }

        // `redis` means `redis-cluster`.
        for (candidate, hint) in &self.hint_by_name {
            if *candidate == name || candidate.split('-').any(|part| part == name) {
                return Some(hint.clone());
            }
        }

        for protocol in self.iter() {
            if protocol.declaration.presets.iter().any(|preset| preset.name == name) {
                return Some(format!("use `--protocol {} --set node.preset={name}`", protocol.name()));
            }
        }

        let intended =
            self.iter().find(|protocol| strsim::osa_distance(protocol.name(), &name) <= MAX_TYPO_DISTANCE)?;
        Some(format!("did you mean `{}`?", intended.name()))
    }

    /// Looks up a `[node]` key in the first protocol that has it.
    pub fn key(&self, name: &str) -> Option<&ScenarioKey> {
        let declared = self.iter().find_map(|protocol| protocol.key(name));
        declared.or_else(|| {
            self.iter().any(|protocol| protocol.kind != SubjectKind::Linked).then(|| &*EXTERNAL_KEY)
        })
    }

    /// Validates and normalizes a `[node]` value. Returns `None` if no protocol accepts it.
    pub(crate) fn normalize(&self, name: &str, value: &Value) -> Option<Value> {
        let mut owners = self.iter().filter(|protocol| protocol.key(name).is_some()).peekable();
        // `sync` always names one of our strategies.
        let is_external =
            name != SYNC && self.iter().any(|protocol| protocol.declaration.text_keys.contains_key(name));
        if is_external || owners.peek().is_none() || secrets::is_placeholder(value) {
            return (!value.is_table() && !value.is_array()).then(|| value.clone());
        }
        owners.find_map(|protocol| protocol.normalize(name, value))
    }
}

/// Stands for the keys of libraries and programs, which have no types.
static EXTERNAL_KEY: LazyLock<ScenarioKey> =
    LazyLock::new(|| ScenarioKey { takes: "a single value".to_owned(), ..ScenarioKey::default() });

impl DeclaredProtocol {
    fn new(declaration: Declaration) -> Self {
        let kind =
            declaration.resolve(&Table::new(), Table::new()).expect("the defaults are valid").subject.kind;
        let protocol = Self { keys: Arc::default(), kind, declaration };
        Self { keys: catalog::from_schema("node", protocol.schema().as_value()).into(), ..protocol }
    }

    /// The value of `protocol` that selects it.
    pub fn name(&self) -> &str {
        &self.declaration.name
    }

    /// The schema of `[node]`, including its `preset` key.
    pub(crate) fn schema(&self) -> Schema {
        let mut schema = (self.declaration.schema)();
        if let presets @ [first, ..] = self.declaration.presets
            && let Some(Json::Object(keys)) = schema.get_mut("properties")
        {
            let mut key =
                choice_schema(presets.iter().map(|preset| (preset.name, preset.description))).to_value();
            key["description"] =
                "Named configuration that supplies the defaults for the other settings.".into();
            key["default"] = first.name.into();
            keys.shift_insert(0, PRESET.to_owned(), key);
        }
        schema
    }

    /// The declaration of a `[node]` key.
    pub fn key(&self, name: &str) -> Option<&ScenarioKey> {
        self.keys.iter().find(|key| key.path.strip_prefix("node.") == Some(name))
    }

    /// Whether the protocol declares a `[node]` key, or takes any.
    pub fn accepts_key(&self, name: &str) -> bool {
        self.kind == SubjectKind::Library && self.declaration.text_keys.is_empty()
            || self.key_names().any(|own| own == name)
    }

    /// The names of its `[node]` keys.
    pub fn key_names(&self) -> impl Iterator<Item = &str> {
        self.keys.iter().map(ScenarioKey::name).chain(self.declaration.text_keys.keys().map(String::as_str))
    }

    /// Whether `node.sync` selects one of our strategies.
    pub fn has_sync_strategies(&self) -> bool {
        self.kind != SubjectKind::Library && self.accepts_key(SYNC)
    }

    pub(crate) fn preset(&self, name: &Value) -> Option<&'static Preset> {
        self.declaration.presets.iter().find(|preset| name.as_str() == Some(preset.name))
    }

    /// The value of every setting under a preset, or without one.
    pub(crate) fn defaults(&self, preset: Option<&Value>) -> Table {
        let node = Table::from_iter(preset.map(|name| (PRESET.to_owned(), name.clone())));
        let mut values = self.settings(&node).expect("a preset is valid").values;
        values.remove(PRESET);
        values
    }

    /// Validates the value of a declared key. Only strings such as `"1kB"` are converted, to numbers, because
    /// the value may also go to a library or to a protocol with another type for the key.
    fn normalize(&self, name: &str, value: &Value) -> Option<Value> {
        if name == PRESET {
            return self.preset(value).map(|_| value.clone());
        }
        match (self.declaration.round_trip)(paths::nest(name, value.clone()))?.remove(name) {
            number @ Some(Value::Integer(_) | Value::Float(_)) if value.is_str() => number,
            _ => Some(value.clone()),
        }
    }

    /// Resolves this protocol's settings from a `[node]` table, ignoring other protocols' keys and presets.
    ///
    /// # Errors
    /// If two settings contradict each other, or a value is allowed only for another protocol.
    pub fn settings(&self, node: &Table) -> Result<ProtocolSettings, Error> {
        let mut own = Table::new();
        for (name, value) in node.iter().filter(|(name, _)| *name != PRESET) {
            let Some(key) = self.key(name) else { continue };
            let invalid = || invalid_value(&key.path, value, &key.takes);
            own.insert(name.clone(), self.normalize(name, value).ok_or_else(invalid)?);
        }

        let preset = node.get(PRESET).and_then(|name| self.preset(name)).or(self.declaration.presets.first());
        let preset_values = preset.map_or("", |preset| preset.values).parse().expect("a preset is TOML");
        let ResolvedSettings { typed, mut values, subject } =
            self.declaration.resolve(&own, preset_values)?;

        for (name, default) in &self.declaration.text_keys {
            let text = node.get(name).map(paths::unquoted).or_else(|| default.clone());
            values.extend(text.map(|text| (name.clone(), text.into())));
        }

        values.extend(preset.map(|preset| (PRESET.to_owned(), preset.name.into())));
        Ok(ProtocolSettings {
            typed,
            values,
            explicit: node.clone(),
            footprint: self.declaration.footprint,
            subject,
        })
    }
}

/// Whether an unknown `protocol` looks like the recipe that a saved scenario names.
pub(crate) fn is_file_name(name: &str) -> bool {
    name.ends_with(".toml")
}

#[cfg(test)]
mod tests {
    use rumormill_alternatives::{Coordinates, MemberlistSettings, Tags};

    use crate::testing;

    #[test]
    fn an_unknown_protocol_gets_a_specific_hint() {
        let mut protocols = testing::protocols();
        protocols.add_hint("redis-cluster", "use --program redis-cluster".to_owned());
        for (name, hint) in [
            ("redis", "--program redis-cluster"),
            ("Consul", "--protocol memberlist --set node.preset=consul"),
            ("membrlist", "`memberlist`"),
            ("loki", "rumormill, all-to-all"),
        ] {
            let message = protocols.find(name).expect_err("not a protocol").to_string();
            assert!(message.contains(hint), "{message}");
            assert!(message.contains("`run --program`"), "{message}");
            assert!(message.contains("`run --library`"), "{message}");
        }
    }

    #[test]
    fn agents_have_the_tags_of_their_preset_unless_the_scenario_says_otherwise() {
        for (settings, tags) in [
            (["node.preset=consul-wan", "cluster.nodes=5"], Tags::Consul),
            (["node.preset=consul", "node.tags=none"], Tags::None),
            (["node.preset=serf", "cluster.nodes=5"], Tags::None),
        ] {
            let mut builder = testing::builder();
            builder.set("protocol=memberlist").expect("a protocol");
            settings.iter().for_each(|setting| builder.set(setting).expect("a valid setting"));
            let scenario = builder.finish().expect("a valid scenario");
            assert_eq!(
                scenario.node.get::<MemberlistSettings>().cloned().expect("this protocol").tags,
                tags,
                "{settings:?}"
            );

            let mut reloaded = testing::builder();
            reloaded.overlay(&scenario.to_toml()).expect("printed by to_toml");
            assert_eq!(reloaded.finish(), Ok(scenario));
        }
    }

    /// The defaults are in Serf's `serf/config.go`.
    #[test]
    fn only_the_consul_and_serf_presets_run_serf() {
        for (preset, serf, coordinates, push_pull, reconnect) in [
            ("lan", false, Coordinates::Off, 30, 0),
            ("wan", false, Coordinates::Off, 60, 0),
            ("serf", true, Coordinates::On, 30, 30),
            ("consul", true, Coordinates::On, 30, 30),
            ("consul-wan", true, Coordinates::On, 60, 30),
        ] {
            let mut builder = testing::builder();
            builder.set("protocol=memberlist").expect("a protocol");
            builder.set(&format!("node.preset={preset}")).expect("a preset");
            let settings = builder
                .finish()
                .expect("a valid scenario")
                .node
                .get::<MemberlistSettings>()
                .cloned()
                .expect("this protocol");

            assert_eq!((settings.serf, settings.coordinates), (serf, coordinates), "{preset}");
            let intervals = [settings.push_pull_interval, settings.reconnect_interval];
            assert_eq!(intervals.map(|interval| interval.as_secs()), [push_pull, reconnect], "{preset}");
        }
    }
}
