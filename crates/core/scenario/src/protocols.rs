//! The protocols that a scenario can use, and their settings.

use std::time::Duration;

use rumormill_protocol::{
    AnySpec, Declaration, Declared, NodeKind, Preset, ProtocolTraits, Resolved, Setting, SettingConflict,
    SettingValue, Settings,
};
use toml::{Table, Value};

use crate::{ScenarioError, limits::WRITE_BYTES_MAX, shortened, values};

/// A name that differs from a known one in at most this many letters is a typing error.
const TYPO_LETTERS_MAX: usize = 2;

/// The protocol of this project.
pub const RUMORMILL: &str = "rumormill";

/// The key of `[node]` that selects a set of published values.
pub(crate) const PRESET: &str = "preset";

/// The protocols that a scenario can use.
#[derive(Clone, Debug, Default)]
pub struct Protocols {
    declared: Vec<DeclaredProtocol>,
    /// Names that are no protocols, and what to use for them.
    hint_by_name: Vec<(&'static str, String)>,
}

/// A protocol and its settings.
#[derive(Clone, Copy, Debug)]
pub struct DeclaredProtocol {
    /// Name of the protocol.
    pub name: &'static str,
    /// The settings, in the order of their declaration.
    pub settings: &'static [Setting],
    /// Named sets of published values.
    pub presets: &'static [Preset],
    /// The code that the nodes run. With a library, `[node]` can have any other keys too, and the nodes get them as text.
    pub kind: NodeKind,
    declaration: Declaration,
}

impl Protocols {
    /// Adds a protocol. It replaces an earlier one with the same name.
    pub fn add<S: Settings>(&mut self, name: &'static str) {
        self.declare(DeclaredProtocol::new(name, NodeKind::Protocol, Declaration::new::<S>()));
    }

    /// Like [`add`](Self::add), for a protocol whose type is not known.
    pub fn insert(&mut self, spec: &dyn AnySpec) {
        let kind = if spec.command().is_some() { NodeKind::Library } else { NodeKind::Protocol };
        self.declare(DeclaredProtocol::new(spec.name(), kind, spec.declaration()));
    }

    fn declare(&mut self, protocol: DeclaredProtocol) {
        self.declared.retain(|other| other.name != protocol.name);
        self.declared.push(protocol);
    }

    /// Explains a name that is no protocol, such as that of a program. `fix` says what to use, and errors about unknown protocols
    /// repeat it.
    pub fn explain(&mut self, name: &'static str, fix: String) {
        self.hint_by_name.push((name, fix));
    }

    /// The protocols in the order in which they were added.
    pub fn iter(&self) -> impl Iterator<Item = &DeclaredProtocol> {
        self.declared.iter()
    }

    /// Finds a protocol by its name. A name that ends with `.toml` is the recipe of an external program.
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
        let choices =
            format!("choose one of {}, or measure real code with --program or --library", names.join(", "));
        let fix = match self.suggestion(name) {
            Some(suggestion) => format!("{suggestion}. Otherwise, {choices}"),
            None => choices,
        };
        ScenarioError::conflict(
            "protocol",
            format!("is {:?}, which is not a built-in protocol", shortened(name)),
            &fix,
        )
    }

    /// What the user probably meant by an unknown protocol name.
    fn suggestion(&self, name: &str) -> Option<String> {
        if name.contains(',') {
            return Some("for several protocols, use compare --protocols".to_owned());
        }

        let name = name.to_lowercase();
        if let Some(meant) = self.iter().find(|protocol| protocol.name == name) {
            return Some(format!("write \"{}\"", meant.name));
        }

        // `redis` means `redis-cluster`, and `gossipsub` means `libp2p-gossipsub`.
        for (candidate, hint) in &self.hint_by_name {
            if *candidate == name || candidate.split('-').any(|part| part == name) {
                return Some(hint.clone());
            }
        }

        for protocol in self.iter() {
            if protocol.presets.iter().any(|preset| preset.name == name) {
                return Some(format!("use --protocol {} --set node.preset={name}", protocol.name));
            }
        }

        let meant =
            self.iter().find(|protocol| strsim::osa_distance(protocol.name, &name) <= TYPO_LETTERS_MAX)?;
        Some(format!("you may mean \"{}\"", meant.name))
    }

    /// Whether at least one protocol has this setting.
    pub(crate) fn declares(&self, name: &str) -> bool {
        self.iter().any(|protocol| protocol.kind == NodeKind::Library || protocol.takes(name).is_some())
    }

    /// Checks and normalises a value of `[node]`. `None` if no protocol accepts it.
    pub(crate) fn accept(&self, name: &str, value: &Value) -> Option<Value> {
        let mut takers = self.iter().filter_map(|protocol| protocol.takes(name)).peekable();
        if takers.peek().is_none() && self.iter().any(|protocol| protocol.kind == NodeKind::Library) {
            return (!value.is_table() && !value.is_array()).then(|| value.clone());
        }
        takers.find_map(|taken| taken.accept(value))
    }

    /// The values that the first protocol with this setting accepts, as text after "must be".
    pub(crate) fn expected_text(&self, name: &str) -> String {
        let taken = self.iter().find_map(|protocol| protocol.takes(name));
        taken.map_or_else(|| "a single value".to_owned(), |taken| taken.expected_text())
    }
}

/// The settings of an external program. It has its own configuration, and no settings in a scenario.
#[derive(Clone, Debug, Default, PartialEq)]
struct ProgramSettings;

static PROGRAM: DeclaredProtocol =
    DeclaredProtocol::new("program", NodeKind::Program, Declaration::new::<ProgramSettings>());

impl Declared for ProgramSettings {
    const SETTINGS: &'static [Setting] = &[];

    fn read(_: impl FnMut(&Setting) -> SettingValue) -> Self {
        Self
    }

    fn values(&self) -> Vec<SettingValue> {
        Vec::new()
    }
}

impl Settings for ProgramSettings {
    /// Assumes that a program checks a member every second, as most programs do. Its recipe limits the length of writes.
    fn traits(&self) -> ProtocolTraits {
        ProtocolTraits {
            period: Duration::from_secs(1),
            writes_are_events: true,
            leave_time: ProtocolTraits::ASSUMED_LEAVE_TIME,
            write_bytes_max: Some(WRITE_BYTES_MAX),
            ..ProtocolTraits::default()
        }
    }
}

/// The allowed values of a key of `[node]`.
pub enum NodeValueRange {
    /// The range of a setting.
    Setting(&'static Setting),
    /// The names of the presets.
    Preset(&'static [Preset]),
}

impl NodeValueRange {
    /// Checks a value. A text such as `"1kB"` becomes a number, because a library gets the values without their types.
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

    /// The allowed values, as text after "must be".
    pub fn expected_text(&self) -> String {
        match self {
            Self::Setting(setting) => values::expected_text(&setting.range),
            Self::Preset(presets) => {
                let names: Vec<_> = presets.iter().map(|preset| format!("\"{}\"", preset.name)).collect();
                names.join(" or ")
            }
        }
    }
}

impl DeclaredProtocol {
    const fn new(name: &'static str, kind: NodeKind, declaration: Declaration) -> Self {
        let Declaration { settings, presets, .. } = declaration;
        Self { name, settings, presets, kind, declaration }
    }

    /// The allowed values of a key of `[node]`. `None` if the protocol lacks the key.
    pub fn takes(&self, name: &str) -> Option<NodeValueRange> {
        if name == PRESET && !self.presets.is_empty() {
            return Some(NodeValueRange::Preset(self.presets));
        }
        self.settings.iter().find(|setting| setting.name == name).map(NodeValueRange::Setting)
    }

    /// The settings of this protocol with the values in `[node]`. Keys and presets of other protocols are ignored.
    ///
    /// # Errors
    /// If two settings contradict each other, or a value is allowed only for another protocol.
    pub fn settings(&self, node: &Table) -> Result<ProtocolSettings, ScenarioError> {
        let explicit = node.clone();
        for (name, value) in explicit.iter().filter(|(name, _)| *name != PRESET) {
            if let Some(taken) = self.takes(name)
                && taken.accept(value).is_none()
            {
                let key = format!("node.{name}");
                let found = value.to_string();
                return Err(ScenarioError::InvalidValue { key, found, wanted: taken.expected_text() });
            }
        }
        let preset = explicit.get(PRESET).and_then(Value::as_str);
        let preset =
            self.presets.iter().find(|candidate| Some(candidate.name) == preset).or(self.presets.first());
        let set = |setting: &Setting| values::read(&setting.range, explicit.get(setting.name)?);
        let resolved = self.declaration.resolve(&set, preset.map_or(&[], |preset| preset.values));
        let Resolved { values, traits } = resolved.map_err(|SettingConflict { setting, problem, fix }| {
            ScenarioError::Conflict { key: format!("node.{setting}"), problem, fix: fix.to_owned() }
        })?;
        let names = self.settings.iter().map(|setting| setting.name);
        Ok(ProtocolSettings {
            preset: preset.map(|preset| preset.name),
            values: names.zip(values).collect(),
            explicit,
            kind: self.kind,
            traits,
        })
    }
}

/// `[node]`: the settings of one protocol.
#[derive(Clone, Debug, Default)]
pub struct ProtocolSettings {
    /// The preset. `None` if the protocol has none.
    pub preset: Option<&'static str>,
    values: Vec<(&'static str, SettingValue)>,
    /// The values in `[node]` of the scenario, for all protocols.
    pub(crate) explicit: Table,
    /// The code that the nodes run.
    pub kind: NodeKind,
    /// Properties that the measurement needs.
    pub traits: ProtocolTraits,
}

impl ProtocolSettings {
    /// A warning if a probe has no time left for indirect probes.
    pub(crate) fn warning(&self) -> Option<String> {
        let duration = |name: &str| match self.values.iter().find(|(own, _)| *own == name) {
            Some((_, SettingValue::Duration(duration))) => Some(*duration),
            _ => None,
        };
        let timeout = duration("probe_timeout")?;
        let interval = duration("probe_interval")?;
        (timeout > interval).then(|| {
            format!(
                "probe_timeout is {timeout:?}, longer than probe_interval of {interval:?}. \
                 No time is left for indirect probes, so one lost packet can cause a suspicion."
            )
        })
    }

    /// All keys of `[node]`, as text without quotation marks.
    pub fn texts(&self) -> Vec<(String, String)> {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        self.explicit.iter().map(|(name, value)| (name.clone(), text(value))).collect()
    }
}

impl PartialEq for ProtocolSettings {
    /// Compares the behaviour of nodes.
    fn eq(&self, other: &Self) -> bool {
        (self.preset, &self.values) == (other.preset, &other.values)
    }
}

impl ProtocolSettings {
    /// Converts the settings to the type of a protocol. A setting that this protocol lacks, or that has
    /// another type, keeps its default.
    pub fn read<S: Declared>(&self) -> S {
        S::from_values(&self.values)
    }

    /// Whether the protocol has exactly the settings `S`. Code that understands these settings can then work with it.
    pub fn is<S: Declared>(&self) -> bool {
        self.values.iter().map(|(name, _)| *name).eq(S::SETTINGS.iter().map(|setting| setting.name))
    }

    /// Replaces the values of these settings.
    pub fn write<S: Declared>(&mut self, settings: &S) {
        for (setting, value) in S::SETTINGS.iter().zip(settings.values()) {
            if let Some((_, own)) = self.values.iter_mut().find(|(name, _)| *name == setting.name) {
                *own = value;
            }
        }
    }

    /// All settings with their values.
    pub fn values(&self) -> &[(&'static str, SettingValue)] {
        &self.values
    }

    /// The value of a setting.
    pub(crate) fn value(&self, name: &str) -> Option<Value> {
        self.values.iter().find(|(own, _)| *own == name).map(|(_, value)| values::to_toml_value(*value))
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
    fn an_unknown_protocol_gets_the_fix_for_its_name() {
        let mut protocols = testing::protocols();
        protocols.explain("redis-cluster", "use --program redis-cluster".to_owned());
        for (name, fix) in [
            ("redis", "--program redis-cluster"),
            ("Consul", "--protocol memberlist --set node.preset=consul"),
            ("corrosion", "--protocol foca --set node.preset=corrosion"),
            ("membrlist", "\"memberlist\""),
            ("loki", "rumormill, all-to-all"),
        ] {
            let message = protocols.find(name).expect_err("not a protocol").to_string();
            assert!(message.contains(fix), "{message}");
            assert!(message.contains("--program or --library"), "{message}");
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
            let mut again = testing::builder();
            again.overlay(&scenario.to_toml()).expect("printed by to_toml");
            assert_eq!(again.finish(), Ok(scenario));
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
