//! The protocol registry, and the protocol-specific settings in `[node]`.

use std::time::Duration;

use rumormill_protocol::{
    AnySpec, Declaration, DeclaredSettings, NodeKind, Preset, ProtocolCapabilities, ResolvedSettings,
    Setting, SettingConflict, SettingValue, Settings,
};
use toml::{Table, Value};

use crate::{ScenarioError, limits::WRITE_BYTES_MAX, shortened, values};

/// Maximum edit distance at which an unknown name is treated as a typo.
const TYPO_DISTANCE_MAX: usize = 2;

/// The name of our own protocol, which is the default.
pub const RUMORMILL: &str = "rumormill";

/// The `[node]` key that selects a named configuration.
pub(crate) const PRESET: &str = "preset";

/// The protocols that a scenario can use.
#[derive(Clone, Debug, Default)]
pub struct Protocols {
    declared: Vec<DeclaredProtocol>,
    /// Hints for names that users may mistake for protocols.
    hint_by_name: Vec<(&'static str, String)>,
}

/// A protocol and its settings.
#[derive(Clone, Copy, Debug)]
pub struct DeclaredProtocol {
    /// Name of the protocol.
    pub name: &'static str,
    /// The settings, in declaration order.
    pub settings: &'static [Setting],
    /// The configurations that `node.preset` can select.
    pub presets: &'static [Preset],
    /// How the nodes are implemented. A library accepts arbitrary `[node]` keys and receives them as strings.
    pub kind: NodeKind,
    declaration: Declaration,
}

impl Protocols {
    /// Registers a protocol, replacing any with the same name.
    pub fn add<S: Settings>(&mut self, name: &'static str) {
        self.declare(DeclaredProtocol::new(name, NodeKind::Protocol, Declaration::new::<S>()));
    }

    /// Like [`add`](Self::add), for a type-erased protocol.
    pub fn insert(&mut self, spec: &dyn AnySpec) {
        let kind = if spec.command().is_some() { NodeKind::Library } else { NodeKind::Protocol };
        self.declare(DeclaredProtocol::new(spec.name(), kind, spec.declaration()));
    }

    fn declare(&mut self, protocol: DeclaredProtocol) {
        self.declared.retain(|other| other.name != protocol.name);
        self.declared.push(protocol);
    }

    /// Registers the hint to show when `name`, such as a program's name, is mistaken for a protocol.
    pub fn add_hint(&mut self, name: &'static str, hint: String) {
        self.hint_by_name.push((name, hint));
    }

    /// Iterates over the protocols in registration order.
    pub fn iter(&self) -> impl Iterator<Item = &DeclaredProtocol> {
        self.declared.iter()
    }

    /// Looks up a protocol. A name ending in `.toml` refers to an external program's recipe.
    ///
    /// # Errors
    /// If there is no such protocol.
    pub fn find(&self, name: &str) -> Result<&DeclaredProtocol, ScenarioError> {
        if NodeKind::from_name(name) == NodeKind::Program {
            return Ok(&PROGRAM);
        }
        self.iter().find(|protocol| protocol.name == name).ok_or_else(|| self.unknown_protocol_error(name))
    }

    fn unknown_protocol_error(&self, name: &str) -> ScenarioError {
        let names: Vec<_> = self.iter().map(|protocol| protocol.name).collect();
        let choices = format!(
            "choose one of {}, or measure real code with `run --program` or `run --library`",
            names.join(", ")
        );
        let hint = match self.suggestion(name) {
            Some(suggestion) => format!("{suggestion}\nhint: otherwise, {choices}"),
            None => choices,
        };

        ScenarioError::conflict(
            "protocol",
            format!("is {:?}, which is not a built-in protocol", shortened(name)),
            &hint,
        )
    }

    /// What the user probably meant by an unknown protocol name.
    fn suggestion(&self, name: &str) -> Option<String> {
        if name.contains(',') {
            return Some("to run several protocols, use `compare --protocols`".to_owned());
        }

        let name = name.to_lowercase();
        if let Some(intended) = self.iter().find(|protocol| protocol.name == name) {
            return Some(format!("did you mean `{}`?", intended.name));
        }

        // `redis` means `redis-cluster`, and `gossipsub` means `libp2p-gossipsub`.
        for (candidate, hint) in &self.hint_by_name {
            if *candidate == name || candidate.split('-').any(|part| part == name) {
                return Some(hint.clone());
            }
        }

        for protocol in self.iter() {
            if protocol.presets.iter().any(|preset| preset.name == name) {
                return Some(format!("use `--protocol {} --set node.preset={name}`", protocol.name));
            }
        }

        let intended =
            self.iter().find(|protocol| strsim::osa_distance(protocol.name, &name) <= TYPO_DISTANCE_MAX)?;
        Some(format!("did you mean `{}`?", intended.name))
    }

    /// Whether at least one protocol has this setting.
    pub(crate) fn declares(&self, name: &str) -> bool {
        self.iter().any(|protocol| protocol.kind == NodeKind::Library || protocol.value_range(name).is_some())
    }

    /// Validates and normalizes a `[node]` value. Returns `None` if no protocol accepts it.
    pub(crate) fn accept(&self, name: &str, value: &Value) -> Option<Value> {
        let mut ranges = self.iter().filter_map(|protocol| protocol.value_range(name)).peekable();
        if ranges.peek().is_none() && self.iter().any(|protocol| protocol.kind == NodeKind::Library) {
            return (!value.is_table() && !value.is_array()).then(|| value.clone());
        }
        ranges.find_map(|range| range.accept(value))
    }

    /// Describes the valid values according to the first protocol that declares the setting.
    pub(crate) fn expected_text(&self, name: &str) -> String {
        let range = self.iter().find_map(|protocol| protocol.value_range(name));
        range.map_or_else(|| "a single value".to_owned(), |range| range.expected_text())
    }
}

/// An empty placeholder, because external programs are configured outside the scenario.
#[derive(Clone, Debug, Default, PartialEq)]
struct ProgramSettings;

static PROGRAM: DeclaredProtocol =
    DeclaredProtocol::new("program", NodeKind::Program, Declaration::new::<ProgramSettings>());

impl DeclaredSettings for ProgramSettings {
    const SETTINGS: &'static [Setting] = &[];

    fn read(_: impl FnMut(&Setting) -> SettingValue) -> Self {
        Self
    }

    fn values(&self) -> Vec<SettingValue> {
        Vec::new()
    }
}

impl Settings for ProgramSettings {
    /// Assumes the typical probe interval of one second. The recipe enforces the actual write size limit.
    fn capabilities(&self) -> ProtocolCapabilities {
        ProtocolCapabilities {
            period: Duration::from_secs(1),
            writes_are_events: true,
            leave_time: ProtocolCapabilities::ASSUMED_LEAVE_TIME,
            write_bytes_max: Some(WRITE_BYTES_MAX),
            ..ProtocolCapabilities::default()
        }
    }
}

/// The values that a `[node]` key accepts.
pub enum NodeValueRange {
    /// The range of a setting.
    Setting(&'static Setting),
    /// The names of the presets.
    Preset(&'static [Preset]),
}

impl NodeValueRange {
    /// Validates a value. Strings such as `"1kB"` are converted to numbers, because libraries receive values
    /// untyped.
    pub fn accept(&self, value: &Value) -> Option<Value> {
        match self {
            Self::Setting(setting) => match values::read(&setting.range, value)? {
                number @ (SettingValue::Integer(_) | SettingValue::Number(_)) if value.is_str() => {
                    Some(values::to_toml_value(number))
                }
                _ => Some(value.clone()),
            },
            Self::Preset(presets) => {
                presets.iter().any(|preset| value.as_str() == Some(preset.name)).then(|| value.clone())
            }
        }
    }

    /// Describes the valid values, phrased to follow "expected".
    pub fn expected_text(&self) -> String {
        match self {
            Self::Setting(setting) => values::expected_text(&setting.range),
            Self::Preset(presets) => {
                let names: Vec<_> = presets.iter().map(|preset| format!("\"{}\"", preset.name)).collect();
                crate::keys::list(&names, "or")
            }
        }
    }
}

impl DeclaredProtocol {
    const fn new(name: &'static str, kind: NodeKind, declaration: Declaration) -> Self {
        let Declaration { settings, presets, .. } = declaration;
        Self { name, settings, presets, kind, declaration }
    }

    /// The valid values for a `[node]` key, or `None` if this protocol doesn't support it.
    pub fn value_range(&self, name: &str) -> Option<NodeValueRange> {
        if name == PRESET && !self.presets.is_empty() {
            return Some(NodeValueRange::Preset(self.presets));
        }
        self.settings.iter().find(|setting| setting.name == name).map(NodeValueRange::Setting)
    }

    /// Resolves this protocol's settings from a `[node]` table, ignoring other protocols' keys and presets.
    ///
    /// # Errors
    /// If two settings contradict each other, or a value is allowed only for another protocol.
    pub fn settings(&self, node: &Table) -> Result<ProtocolSettings, ScenarioError> {
        let explicit = node.clone();
        for (name, value) in explicit.iter().filter(|(name, _)| *name != PRESET) {
            if let Some(range) = self.value_range(name)
                && range.accept(value).is_none()
            {
                let key = format!("node.{name}");
                let found = value.to_string();
                return Err(ScenarioError::InvalidValue { key, found, expected: range.expected_text() });
            }
        }

        let preset = explicit.get(PRESET).and_then(Value::as_str);
        let preset =
            self.presets.iter().find(|candidate| Some(candidate.name) == preset).or(self.presets.first());
        let set = |setting: &Setting| values::read(&setting.range, explicit.get(setting.name)?);
        let resolved = self.declaration.resolve(&set, preset.map_or(&[], |preset| preset.values));
        let ResolvedSettings { values, capabilities } =
            resolved.map_err(|SettingConflict { setting, problem, fix: hint }| ScenarioError::Conflict {
                key: format!("node.{setting}"),
                problem,
                hint: hint.to_owned(),
            })?;

        let names = self.settings.iter().map(|setting| setting.name);
        Ok(ProtocolSettings {
            preset: preset.map(|preset| preset.name),
            values: names.zip(values).collect(),
            explicit,
            kind: self.kind,
            capabilities,
        })
    }
}

/// The resolved `[node]` settings for one protocol.
#[derive(Clone, Debug, Default)]
pub struct ProtocolSettings {
    /// The preset. `None` if the protocol has none.
    pub preset: Option<&'static str>,
    values: Vec<(&'static str, SettingValue)>,
    /// The `[node]` table as written, including other protocols' keys.
    pub(crate) explicit: Table,
    /// How the nodes are implemented.
    pub kind: NodeKind,
    /// Protocol properties that affect how it is measured.
    pub capabilities: ProtocolCapabilities,
}

impl ProtocolSettings {
    /// Warns if the probe timeout leaves no time for indirect probes.
    pub(crate) fn warning(&self) -> Option<String> {
        let duration = |name: &str| match self.values.iter().find(|(entry, _)| *entry == name) {
            Some((_, SettingValue::Duration(duration))) => Some(*duration),
            _ => None,
        };
        let timeout = duration("probe_timeout")?;
        let interval = duration("probe_interval")?;

        (timeout > interval).then(|| {
            format!(
                "`node.probe_timeout` ({timeout:?}) exceeds `node.probe_interval` ({interval:?}), which \
                 leaves no time for indirect probes, so one lost packet can cause a suspicion. Lower \
                 the timeout or raise the interval."
            )
        })
    }

    /// The explicit `[node]` settings as unquoted strings.
    pub fn explicit_strings(&self) -> Vec<(String, String)> {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        self.explicit.iter().map(|(name, value)| (name.clone(), text(value))).collect()
    }
}

impl PartialEq for ProtocolSettings {
    /// Compares effective values, whether they were set explicitly or not.
    fn eq(&self, other: &Self) -> bool {
        (self.preset, &self.values) == (other.preset, &other.values)
    }
}

impl ProtocolSettings {
    /// Converts to a protocol's typed settings. Missing or mistyped values fall back to their defaults.
    pub fn read<S: DeclaredSettings>(&self) -> S {
        S::from_values(&self.values)
    }

    /// Whether the protocol declares exactly the settings in `S`.
    pub fn is<S: DeclaredSettings>(&self) -> bool {
        self.values.iter().map(|(name, _)| *name).eq(S::SETTINGS.iter().map(|setting| setting.name))
    }

    /// Overwrites the values that also appear in `settings`.
    pub fn write<S: DeclaredSettings>(&mut self, settings: &S) {
        for (setting, value) in S::SETTINGS.iter().zip(settings.values()) {
            if let Some((_, entry)) = self.values.iter_mut().find(|(name, _)| *name == setting.name) {
                *entry = value;
            }
        }
    }

    /// All settings with their values.
    pub fn values(&self) -> &[(&'static str, SettingValue)] {
        &self.values
    }

    pub(crate) fn value(&self, name: &str) -> Option<Value> {
        self.values.iter().find(|(entry, _)| *entry == name).map(|(_, value)| values::to_toml_value(*value))
    }

    /// All keys with their values.
    pub(crate) fn keys(&self) -> impl Iterator<Item = (&str, Value)> {
        let preset = self.preset.map(|preset| (PRESET, preset.into()));
        preset
            .into_iter()
            .chain(self.values.iter().map(|(name, value)| (*name, values::to_toml_value(*value))))
    }
}

#[cfg(test)]
mod tests {
    use rumormill_models::{Coordinates, MemberlistSettings, Tags};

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
            assert_eq!(scenario.node.read::<MemberlistSettings>().tags, tags, "{settings:?}");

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
            let settings = builder.finish().expect("a valid scenario").node.read::<MemberlistSettings>();

            assert_eq!((settings.serf, settings.coordinates), (serf, coordinates), "{preset}");
            let intervals = [settings.push_pull_interval, settings.reconnect_interval];
            assert_eq!(intervals.map(|interval| interval.as_secs()), [push_pull, reconnect], "{preset}");
        }
    }
}
