//! Declarative protocol settings.
//!
//! Each setting is declared once, with [`settings!`](crate::settings). Its key in a scenario's `[node]`
//! table, its validation and its user documentation are all derived from that declaration.

use std::{mem::discriminant, time::Duration};

use crate::{KeyExpiry, SyncStrategyInfo};

/// Metadata for one protocol setting.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// The key in `[node]`, which should follow the protocol's own terminology.
    pub name: &'static str,
    /// A user-facing description of one or two sentences.
    pub description: &'static str,
    /// The allowed values.
    pub range: Range,
    /// Returns the default value.
    pub default: fn() -> SettingValue,
    /// Whether nodes with different values can form one cluster.
    pub scope: Scope,
}

/// Whether a setting may differ between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Each node may have its own value.
    Node,
    /// All nodes need the same value to interoperate.
    Cluster,
}

/// The values that a setting accepts. Bounds are inclusive.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Range {
    /// A duration.
    Duration {
        /// Minimum.
        min: Duration,
        /// Maximum.
        max: Duration,
    },
    /// An integer.
    Integer {
        /// Minimum.
        min: u64,
        /// Maximum.
        max: u64,
    },
    /// A real number.
    Number {
        /// Minimum.
        min: f64,
        /// Maximum.
        max: f64,
    },
    /// A boolean.
    Flag,
    /// One of these numbers.
    Numbers(&'static [u64]),
    /// A data rate from 1 kbit/s to 1000 Gbit/s, or no limit.
    Rate,
    /// One of a list of names, given as `(name, description)` pairs.
    OneOf(&'static [(&'static str, &'static str)]),
    /// A non-empty string without spaces.
    Text {
        /// Maximum length in bytes.
        max: usize,
    },
}

/// The value of a setting.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum SettingValue {
    /// A duration.
    Duration(Duration),
    /// An integer.
    Integer(u64),
    /// A real number.
    Number(f64),
    /// A boolean.
    Flag(bool),
    /// Bits per second. `None` means no limit.
    Rate(Option<u64>),
    /// A [`Range::OneOf`] name or a [`Range::Text`] string.
    Name(&'static str),
}

impl Range {
    /// An interval between 1 ms and one day.
    pub const INTERVAL: Self =
        Self::Duration { min: Duration::from_millis(1), max: Duration::from_secs(24 * 60 * 60) };

    /// Integers in `min..=max`.
    pub const fn integer(min: u64, max: u64) -> Self {
        Self::Integer { min, max }
    }

    /// Real numbers in `min..=max`.
    pub const fn number(min: f64, max: f64) -> Self {
        Self::Number { min, max }
    }
}

/// A type that can be used as a setting. Use [`choices!`](crate::choices) to implement it for an enum.
pub trait SettingType: Copy {
    /// Converts to a dynamically typed value.
    fn to_value(self) -> SettingValue;

    /// Converts from a dynamically typed value, returning `None` on a type mismatch.
    fn from_value(value: SettingValue) -> Option<Self>;
}

macro_rules! setting_type {
    ($($Type:ty: $Variant:ident as $Held:ty),+) => {$(
        impl SettingType for $Type {
            fn to_value(self) -> SettingValue {
                SettingValue::$Variant(self as $Held)
            }

            fn from_value(value: SettingValue) -> Option<Self> {
                let SettingValue::$Variant(value) = value else { return None };
                Some(value as $Type)
            }
        }
    )+};
}

setting_type!(
    usize: Integer as u64,
    u32: Integer as u64,
    u64: Integer as u64,
    f64: Number as f64,
    bool: Flag as bool
);

impl SettingType for Duration {
    fn to_value(self) -> SettingValue {
        SettingValue::Duration(self)
    }

    fn from_value(value: SettingValue) -> Option<Self> {
        if let SettingValue::Duration(value) = value { Some(value) } else { None }
    }
}

impl SettingType for &'static str {
    fn to_value(self) -> SettingValue {
        SettingValue::Name(self)
    }

    fn from_value(value: SettingValue) -> Option<Self> {
        if let SettingValue::Name(value) = value { Some(value) } else { None }
    }
}

/// Reflection over a settings struct, implemented by [`settings!`](crate::settings).
pub trait DeclaredSettings: Clone + Default + PartialEq + Send + Sync + 'static {
    /// All settings, in declaration order.
    const SETTINGS: &'static [Setting];

    /// Builds the struct by calling `value` once per setting. Each result must be in that setting's range.
    fn read(value: impl FnMut(&Setting) -> SettingValue) -> Self;

    /// Returns all values, in declaration order.
    fn values(&self) -> Vec<SettingValue>;

    /// Builds the struct from named values, using the default wherever a value is missing or has the wrong
    /// type.
    fn from_values(values: &[(&str, SettingValue)]) -> Self {
        Self::read(|setting| {
            let default = (setting.default)();
            let own = values.iter().find(|(name, _)| *name == setting.name).map(|(_, value)| *value);
            own.filter(|own| discriminant(own) == discriminant(&default)).unwrap_or(default)
        })
    }
}

/// A protocol's settings, together with their presets and cross-field validation.
pub trait Settings: DeclaredSettings {
    /// The choices for `node.preset`. The first must match the defaults.
    const PRESETS: &'static [Preset] = &[];

    /// Adapts defaults to be consistent with the settings that the user set explicitly.
    fn adjust_defaults(&mut self, is_set: impl Fn(&str) -> bool) {
        let _ = is_set;
    }

    /// Validates constraints between settings.
    ///
    /// # Errors
    /// Returns the conflict, naming the setting that the user should change first.
    fn check(&self) -> Result<(), SettingConflict> {
        Ok(())
    }

    /// Describes how the protocol behaves with these settings.
    fn capabilities(&self) -> ProtocolCapabilities;
}

/// A type-erased [`Settings`] implementation.
#[derive(Clone, Copy, Debug)]
pub struct Declaration {
    /// See [`DeclaredSettings::SETTINGS`].
    pub settings: &'static [Setting],
    /// See [`Settings::PRESETS`].
    pub presets: &'static [Preset],
    resolve: Resolve,
}

/// [`Declaration::resolve`] for one type of settings.
type Resolve = fn(&SetValue<'_>, &[(&str, SettingValue)]) -> Result<ResolvedSettings, SettingConflict>;

/// Returns the value that the user has set for a setting, if any.
type SetValue<'a> = dyn Fn(&Setting) -> Option<SettingValue> + 'a;

/// A complete, validated set of settings.
#[derive(Clone, Debug)]
pub struct ResolvedSettings {
    /// All values, in declaration order.
    pub values: Vec<SettingValue>,
    /// See [`Settings::capabilities`].
    pub capabilities: ProtocolCapabilities,
}

impl Declaration {
    /// Returns the declaration for `S`.
    pub const fn new<S: Settings>() -> Self {
        Self { settings: S::SETTINGS, presets: S::PRESETS, resolve: resolve::<S> }
    }

    /// Resolves each setting from the user's explicit value, the preset or the default, in that order.
    ///
    /// # Errors
    /// Fails if two settings conflict.
    pub fn resolve(
        &self,
        set: &SetValue<'_>,
        preset: &[(&str, SettingValue)],
    ) -> Result<ResolvedSettings, SettingConflict> {
        (self.resolve)(set, preset)
    }
}

fn resolve<S: Settings>(
    set: &SetValue<'_>,
    preset: &[(&str, SettingValue)],
) -> Result<ResolvedSettings, SettingConflict> {
    let mut settings = S::read(|setting| {
        let from_preset = preset.iter().find(|(name, _)| *name == setting.name).map(|(_, value)| *value);
        set(setting).or(from_preset).unwrap_or_else(setting.default)
    });

    settings.adjust_defaults(|name| {
        S::SETTINGS.iter().any(|setting| setting.name == name && set(setting).is_some())
    });
    settings.check()?;
    Ok(ResolvedSettings { values: settings.values(), capabilities: settings.capabilities() })
}

/// A named set of values, taken from a paper or an implementation.
#[derive(Clone, Copy, Debug)]
pub struct Preset {
    /// The `node.preset` value that selects it.
    pub name: &'static str,
    /// Where the values come from.
    pub description: &'static str,
    /// The settings that differ from the defaults.
    pub values: &'static [(&'static str, SettingValue)],
}

/// Two settings that are valid individually but not together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingConflict {
    /// The setting that the user should correct first.
    pub setting: &'static str,
    /// What is wrong, phrased to follow the setting's name: `is 2s, but must be less than ...`.
    pub problem: String,
    /// A hint on how to resolve the conflict.
    pub fix: &'static str,
}

/// Protocol properties that the harness needs to plan a run and interpret its results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProtocolCapabilities {
    /// The protocol period: the interval between probes or heartbeats, or the gossip interval if there is no
    /// failure detector.
    pub period: Duration,
    /// The direct probe timeout, if the protocol uses probes.
    pub probe_timeout: Option<Duration>,
    /// The interval between gossip rounds.
    pub gossip_interval: Duration,
    /// The sync strategy, if the protocol offers a choice.
    pub sync: Option<SyncStrategyInfo>,
    /// How long a vote for a leader remains valid, if the protocol has elections.
    pub election_lease: Option<Duration>,
    /// How long an adaptive failure detector needs to learn typical arrival intervals, or zero with fixed
    /// timeouts. After a warm boot it must start out trained (see
    /// [`WarmBoot::is_long_running`](crate::WarmBoot::is_long_running)).
    pub detector_warm_up: Duration,
    /// Whether `detector_warm_up` is a guess, because a program's recipe doesn't set `fixed_detector`.
    pub detector_warm_up_is_assumed: bool,
    /// Whether nodes have a partial view, as in HyParView. Such protocols don't detect failures.
    pub has_partial_view: bool,
    /// Whether nodes dial random peers assigned by the scenario (`cluster.connections`) instead of
    /// discovering them.
    pub dials_random_members: bool,
    /// Whether members keep gossiping with the seed nodes after joining.
    pub gossips_with_seeds: bool,
    /// Whether the protocol supports consensus proposals.
    pub has_consensus: bool,
    /// Whether every [`Delta`](crate::MessageCategory::Delta) message carries exactly one write, which lets
    /// results report copies per write.
    pub sends_single_writes: bool,
    /// Whether writes are transient events rather than stored state. If so, the cluster starts without data.
    pub writes_are_events: bool,
    /// Whether a warm boot gives writers the versions they would have reached after `cluster.age`. Identical
    /// versions would compress unrealistically well.
    pub preloads_write_history: bool,
    /// Whether messages are compressed with zstd, with the savings reflected in their
    /// [`MessageSizes`](crate::MessageSizes).
    pub uses_zstd: bool,
    /// Whether nodes in one process share the memory for identical state.
    pub shares_state_memory: bool,
    /// Maximum value length in bytes, or `None` for [`MAX_VALUE_BYTES`](crate::MAX_VALUE_BYTES).
    pub write_bytes_max: Option<usize>,
    /// The reason for `write_bytes_max`, such as `in a user event of 512 bytes`. It follows the limit in
    /// error messages and may be empty.
    pub write_limit_reason: &'static str,
    /// Whether a node that misses a write might never receive it. True unless the protocol is known to have
    /// anti-entropy.
    pub may_lose_writes: bool,
    /// When nodes drop keys by design. The final consistency check ignores those keys.
    pub key_expiry: KeyExpiry,
    /// The longest a graceful leave can take, from [`Command::Leave`](crate::Command::Leave) to the last
    /// message. The node is stopped 5 s after that.
    pub leave_time: Duration,
    /// Whether nodes that use [`Transport::UdpAndTcp`](crate::Transport::UdpAndTcp) find a restarted node at
    /// its new address.
    pub handles_address_changes: bool,
    /// The name and version of the implementation that this protocol models, if any.
    pub model_of: Option<&'static str>,
    /// A notice, printed with every result, about what the model omits from that implementation.
    pub limitations: Option<&'static str>,
}

impl ProtocolCapabilities {
    /// The [`leave_time`](Self::leave_time) assumed for external programs and libraries. Serf needs up to 11
    /// s.
    pub const ASSUMED_LEAVE_TIME: Duration = Duration::from_secs(15);
}

/// Declares a settings struct with a default and a range for each field.
///
/// The fields' doc comments are shown to users. Add `Cluster` after the range if all nodes must use the same
/// value.
///
/// ```
/// use std::time::Duration;
/// use rumormill_protocol::{DeclaredSettings, Range, Scope, settings};
///
/// settings! {
///     /// Settings of a small protocol.
///     pub struct SmallSettings {
///         /// Interval between heartbeats.
///         heartbeat_interval: Duration = Duration::from_secs(1), Range::INTERVAL;
///         /// Number of peers that receive each heartbeat.
///         fanout: usize = 3, Range::integer(1, 64);
///         /// Whether messages are encrypted.
///         encrypt: bool = false, Range::Flag, Cluster;
///     }
/// }
///
/// assert_eq!(SmallSettings::default().fanout, 3);
/// assert_eq!(SmallSettings::SETTINGS[1].name, "fanout");
/// assert_eq!(SmallSettings::SETTINGS[2].scope, Scope::Cluster);
/// ```
#[macro_export]
macro_rules! settings {
    (
        $(#[doc = $about:literal])+
        pub struct $Name:ident {
            $(
                $(#[doc = $description:literal])+
                $field:ident: $Type:ty = $default:expr, $range:expr $(, $scope:ident)?;
            )+
        }
    ) => {
        $(#[doc = $about])+
        #[derive(Clone, Debug, PartialEq)]
        pub struct $Name {
            $($(#[doc = $description])+ pub $field: $Type,)+
        }

        impl Default for $Name {
            fn default() -> Self {
                Self { $($field: $default,)+ }
            }
        }

        impl $crate::DeclaredSettings for $Name {
            const SETTINGS: &'static [$crate::Setting] = &[$($crate::Setting {
                name: stringify!($field),
                description: concat!($($description),+),
                range: $range,
                default: || <$Type as $crate::SettingType>::to_value($default),
                // Takes the given scope, or `Scope::Node` if the setting declares none.
                scope: [$($crate::Scope::$scope,)? $crate::Scope::Node][0],
            },)+];

            fn read(mut value: impl FnMut(&$crate::Setting) -> $crate::SettingValue) -> Self {
                let mut settings = Self::SETTINGS.iter();
                let mut next = || settings.next().map(&mut value);
                // Fields are evaluated in the order written, which matches `SETTINGS`.
                Self {
                    $($field: next()
                        .and_then(<$Type as $crate::SettingType>::from_value)
                        .expect("the value has the type of its range"),)+
                }
            }

            fn values(&self) -> Vec<$crate::SettingValue> {
                vec![$($crate::SettingType::to_value(self.$field),)+]
            }
        }
    };
}

/// Declares an enum for a multiple-choice setting. The variants' doc comments are shown to users.
#[macro_export]
macro_rules! choices {
    (
        $(#[$attribute:meta])+
        pub enum $Name:ident {
            $($(#[doc = $description:literal])+ $Variant:ident = $name:literal,)+
        }
    ) => {
        $(#[$attribute])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $Name {
            $($(#[doc = $description])+ $Variant,)+
        }

        impl $Name {
            /// All values, in declaration order.
            pub const ALL: &'static [Self] = &[$(Self::$Variant,)+];

            /// The name used in scenarios.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$Variant => $name,)+
                }
            }

            /// The range to use when declaring a setting of this type.
            pub const RANGE: $crate::Range =
                $crate::Range::OneOf(&[$(($name, concat!($($description),+)),)+]);
        }

        impl std::fmt::Display for $Name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.name())
            }
        }

        impl $crate::SettingType for $Name {
            fn to_value(self) -> $crate::SettingValue {
                $crate::SettingValue::Name(self.name())
            }

            fn from_value(value: $crate::SettingValue) -> Option<Self> {
                match value {
                    $($crate::SettingValue::Name($name) => Some(Self::$Variant),)+
                    _ => None,
                }
            }
        }
    };
}
