//! Declares the settings of protocols. A protocol declares each setting once, in the type that contains it.
//!
//! The `[node]` table of a scenario has the same names. Validation, the list of keys and the documentation
//! come from the declaration.

use std::{mem::discriminant, time::Duration};

use crate::{KeyExpiry, SyncTraits};

/// One setting of a protocol.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// The name in `[node]`. It is the usual term of the protocol.
    pub name: &'static str,
    /// The meaning in one or two sentences.
    pub description: &'static str,
    /// The allowed values.
    pub range: Range,
    /// The default.
    pub default: fn() -> SettingValue,
    /// Whether nodes with different values can form one cluster.
    pub scope: Scope,
}

/// The nodes to which one value of a setting applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// One node. Nodes of one cluster can have different values.
    Node,
    /// The whole cluster. Nodes with different values do not understand each other.
    Cluster,
}

/// The allowed values of a setting. Both limits are included.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Range {
    /// A duration.
    Duration {
        /// Minimum.
        least: Duration,
        /// Maximum.
        most: Duration,
    },
    /// A whole number.
    Integer {
        /// Minimum.
        least: u64,
        /// Maximum.
        most: u64,
    },
    /// A real number.
    Number {
        /// Minimum.
        least: f64,
        /// Maximum.
        most: f64,
    },
    /// True or false.
    Flag,
    /// One of these numbers.
    Numbers(&'static [u64]),
    /// A data rate from 1 kbit/s to 1000 Gbit/s, or no limit.
    Rate,
    /// One of these names. Each has its meaning.
    OneOf(&'static [(&'static str, &'static str)]),
    /// A text without spaces. It has at least one character.
    Text {
        /// Maximum length in bytes.
        most: usize,
    },
}

/// The value of a setting.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum SettingValue {
    /// A duration.
    Duration(Duration),
    /// A whole number.
    Integer(u64),
    /// A real number.
    Number(f64),
    /// Yes or no.
    Flag(bool),
    /// Bits per second. `None` means no limit.
    Rate(Option<u64>),
    /// One of the names of [`Range::OneOf`], or a [`Range::Text`].
    Name(&'static str),
}

impl Range {
    /// An interval between 1 ms and one day.
    pub const INTERVAL: Self =
        Self::Duration { least: Duration::from_millis(1), most: Duration::from_secs(24 * 60 * 60) };

    /// Whole numbers from `least` to `most`.
    pub const fn integer(least: u64, most: u64) -> Self {
        Self::Integer { least, most }
    }

    /// Numbers from `least` to `most`.
    pub const fn number(least: f64, most: f64) -> Self {
        Self::Number { least, most }
    }
}

/// A type that a setting can have. [`choices!`](crate::choices) declares further ones.
pub trait SettingType: Copy {
    /// Converts to the value in a scenario.
    fn to_value(self) -> SettingValue;

    /// Converts from the value in a scenario. `None` if it has another type.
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

setting_type!(usize: Integer as u64, u32: Integer as u64, u64: Integer as u64, f64: Number as f64, bool: Flag as bool);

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

/// The trait that [`settings!`](crate::settings) implements.
pub trait Declared: Clone + Default + PartialEq + Send + Sync + 'static {
    /// All settings, in the order of the documentation.
    const SETTINGS: &'static [Setting];

    /// Creates the settings. `value` is called once per setting, and must return a value within its range.
    fn read(value: impl FnMut(&Setting) -> SettingValue) -> Self;

    /// The values of all settings, in their order.
    fn values(&self) -> Vec<SettingValue>;

    /// Creates the settings from named values. A setting keeps its default if its value is missing or has another type.
    fn from_values(values: &[(&str, SettingValue)]) -> Self {
        Self::read(|setting| {
            let default = (setting.default)();
            let own = values.iter().find(|(name, _)| *name == setting.name).map(|(_, value)| *value);
            own.filter(|own| discriminant(own) == discriminant(&default)).unwrap_or(default)
        })
    }
}

/// The settings of a protocol and the rules between them.
pub trait Settings: Declared {
    /// Named sets of published values for `node.preset`. The first one has the defaults.
    const PRESETS: &'static [Preset] = &[];

    /// Adjusts the settings that the user has not set, so that they fit those that the user has set.
    fn fit(&mut self, is_set: impl Fn(&str) -> bool) {
        let _ = is_set;
    }

    /// Checks whether the settings contradict each other.
    ///
    /// # Errors
    /// The contradiction, with the setting that the user should correct first.
    fn check(&self) -> Result<(), SettingConflict> {
        Ok(())
    }

    /// Properties that the measurement needs.
    fn traits(&self) -> ProtocolTraits;
}

/// The content of [`Settings`] without their type.
#[derive(Clone, Copy, Debug)]
pub struct Declaration {
    /// See [`Declared::SETTINGS`].
    pub settings: &'static [Setting],
    /// See [`Settings::PRESETS`].
    pub presets: &'static [Preset],
    resolve: Resolve,
}

/// [`Declaration::resolve`] for one type of settings.
type Resolve = fn(&SetValue<'_>, &[(&str, SettingValue)]) -> Result<Resolved, SettingConflict>;

/// Returns the value that the user has set for a setting, if any.
type SetValue<'a> = dyn Fn(&Setting) -> Option<SettingValue> + 'a;

/// Settings that are complete and do not contradict each other.
#[derive(Clone, Debug)]
pub struct Resolved {
    /// The values of all settings, in their order.
    pub values: Vec<SettingValue>,
    /// See [`Settings::traits`].
    pub traits: ProtocolTraits,
}

impl Declaration {
    /// Creates the declaration of the settings `S`.
    pub const fn new<S: Settings>() -> Self {
        Self { settings: S::SETTINGS, presets: S::PRESETS, resolve: resolve::<S> }
    }

    /// Determines the value of each setting. The value that the user has `set` has priority, then the preset, then the default.
    ///
    /// # Errors
    /// If two settings contradict each other.
    pub fn resolve(
        &self,
        set: &SetValue<'_>,
        preset: &[(&str, SettingValue)],
    ) -> Result<Resolved, SettingConflict> {
        (self.resolve)(set, preset)
    }
}

fn resolve<S: Settings>(
    set: &SetValue<'_>,
    preset: &[(&str, SettingValue)],
) -> Result<Resolved, SettingConflict> {
    let mut settings = S::read(|setting| {
        let from_preset = preset.iter().find(|(name, _)| *name == setting.name).map(|(_, value)| *value);
        set(setting).or(from_preset).unwrap_or_else(setting.default)
    });
    settings.fit(|name| S::SETTINGS.iter().any(|setting| setting.name == name && set(setting).is_some()));
    settings.check()?;
    Ok(Resolved { values: settings.values(), traits: settings.traits() })
}

/// A named set of published values.
#[derive(Clone, Copy, Debug)]
pub struct Preset {
    /// Name of the preset.
    pub name: &'static str,
    /// Source of the values.
    pub description: &'static str,
    /// The settings that differ from the defaults.
    pub values: &'static [(&'static str, SettingValue)],
}

/// Two valid settings that contradict each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingConflict {
    /// The setting that the user should correct first.
    pub setting: &'static str,
    /// The problem, as text after the name of the setting, such as `is 2s, not below probe_interval of 1s`.
    pub problem: String,
    /// The fix.
    pub fix: &'static str,
}

/// Properties of a protocol that the measurement needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProtocolTraits {
    /// Interval between two liveness checks of a node, such as probes or heartbeats.
    /// Without such checks, the interval of its gossip.
    pub period: Duration,
    /// Timeout of a direct probe. `None` without probes.
    pub probe_timeout: Option<Duration>,
    /// Interval between two rounds of gossip.
    pub gossip_interval: Duration,
    /// The sync strategy, if the protocol offers a choice.
    pub sync: Option<SyncTraits>,
    /// How long a vote for a leader is valid. `None` without elections.
    pub election_lease: Option<Duration>,
    /// How long a new cluster has to run until its failure detector has learned the usual intervals.
    /// Zero for a detector with fixed timeouts. After a warm boot, the detector must know them
    /// from the start ([`WarmBoot::is_long_running`](crate::WarmBoot::is_long_running)).
    pub detector_warm_up: Duration,
    /// Whether `detector_warm_up` is only assumed, because the recipe of a program does not state `fixed_detector`.
    pub detector_warm_up_is_assumed: bool,
    /// Whether a node knows only some members, as in HyParView. Such a protocol does not detect failures.
    pub has_partial_view: bool,
    /// Whether a node dials random members that the scenario gives it (`cluster.connections`), instead of finding members itself.
    pub dials_random_members: bool,
    /// Whether members contact the seed nodes all the time, and not only when they join.
    pub gossips_with_seeds: bool,
    /// Whether nodes agree on one of several proposed values.
    pub has_consensus: bool,
    /// Whether each message with the cause [`Delta`](crate::Cause::Delta) carries exactly one write. The result then has the
    /// copies per write.
    pub sends_single_writes: bool,
    /// Whether writes are events, which nodes do not store as state. A new cluster then has no writes.
    pub writes_are_events: bool,
    /// Whether the writers of a warm boot have the versions of a cluster that has written for `cluster.age`. Equal versions would
    /// compress too well.
    pub boots_with_history: bool,
    /// Whether zstd compresses messages, and their [`Sizes`](crate::Sizes) show how much it saves.
    pub uses_zstd: bool,
    /// Whether the nodes of one process keep one copy of equal state.
    pub shares_stores: bool,
    /// Maximum length of a written value, in bytes. `None` if it is [`MAX_VALUE_BYTES`](crate::MAX_VALUE_BYTES).
    pub write_bytes_max: Option<usize>,
    /// The cause of this limit. It can be empty.
    /// It ends a sentence such as `memberlist accepts at most 440 in a user event of 512 bytes`.
    pub write_limit: &'static str,
    /// Whether a node that missed a write may never get it. True without anti-entropy, and if the behaviour is unknown.
    pub may_lose_writes: bool,
    /// The keys that nodes drop on purpose. The comparison of their content leaves these out.
    pub key_expiry: KeyExpiry,
    /// The longest time from [`Command::Leave`](crate::Command::Leave) to the last message of the goodbye.
    /// The node ends 5 s later.
    pub leave_time: Duration,
    /// Whether nodes that use [`Transport::Sockets`](crate::Transport::Sockets) find a restarted node at its new address.
    pub handles_address_changes: bool,
    /// Name and version of the implementation that the protocol follows, if it simulates one.
    pub model_of: Option<&'static str>,
    /// A notice, printed with every result, about what the model omits from that implementation.
    pub limitations: Option<&'static str>,
}

impl ProtocolTraits {
    /// The [`leave_time`](Self::leave_time) of programs and libraries, which do not state theirs. Serf needs up to 11 s.
    pub const ASSUMED_LEAVE_TIME: Duration = Duration::from_secs(15);
}

/// Declares the settings of a protocol as a struct with a default and a range for each field. The comments of
/// the fields appear in the user documentation. A setting that must be equal on all nodes has the mark `Cluster` after its range.
///
/// ```
/// use std::time::Duration;
/// use rumormill_protocol::{Declared, Range, Scope, settings};
///
/// settings! {
///     /// Settings of a small protocol.
///     pub struct SmallSettings {
///         /// Time between two heartbeats of a node.
///         heartbeat_interval: Duration = Duration::from_secs(1), Range::INTERVAL;
///         /// Number of members that one heartbeat goes to.
///         fanout: usize = 3, Range::whole(1, 64);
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
            $($(#[doc = $description:literal])+ $field:ident: $Type:ty = $default:expr, $range:expr $(, $scope:ident)?;)+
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

        impl $crate::Declared for $Name {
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
                // The fields are initialised in the order of their declaration.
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

/// Declares an enum whose variants are the values of a setting. The comments of the variants appear in the
/// user documentation.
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
            /// All values, in the order of the documentation.
            pub const ALL: &'static [Self] = &[$(Self::$Variant,)+];

            /// The name in a scenario.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$Variant => $name,)+
                }
            }

            /// The allowed names of the setting.
            pub const RANGE: $crate::Range = $crate::Range::OneOf(&[$(($name, concat!($($description),+)),)+]);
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
