//! A protocol's settings: the keys of a scenario's `[node]` table.
//!
//! A key is one field of a struct that derives serde's traits and [`JsonSchema`]. Its doc comment is shown
//! to users, and `#[serde(with)]` names its syntax and range.
//!
//! ```
//! use std::time::Duration;
//! use rumormill_protocol::settings::{Integer, Interval, cluster_wide};
//!
//! #[derive(smart_default::SmartDefault, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
//! #[serde(default)]
//! struct SmallSettings {
//!     /// Interval between heartbeats.
//!     #[default(Duration::from_secs(1))]
//!     #[serde(with = "Interval")]
//!     heartbeat_interval: Duration,
//!     /// Number of peers that receive each heartbeat.
//!     #[default(3)]
//!     #[serde(with = "Integer::<1, 64>")]
//!     fanout: usize,
//!     /// Whether messages are encrypted.
//!     #[schemars(transform = cluster_wide)]
//!     encrypt: bool,
//! }
//!
//! let settings: SmallSettings = toml::from_str("heartbeat_interval = '2 min'").unwrap();
//! assert_eq!((settings.heartbeat_interval.as_secs(), settings.fanout), (120, 3));
//! assert!(toml::from_str::<SmallSettings>("fanout = 65").is_err());
//! ```

mod syntax;

use std::{any::Any, collections::BTreeMap, sync::Arc, time::Duration};

use schemars::{JsonSchema, Schema, generate::SchemaSettings};
use serde::{Serialize, de::DeserializeOwned};
pub use syntax::*;
pub use toml::{Table, Value};

use crate::{Error, Footprint, NodeSetup, Subject};

/// The schema keyword that [`cluster_wide`] sets.
pub const CLUSTER_WIDE: &str = "x-cluster-wide";

/// The key that `--sync` sets. Any subject may declare it, and its value then names the variant.
pub const SYNC: &str = "sync";
/// The key that `--interval` sets. Any subject may declare it, and a default measured phase then covers it.
pub const SYNC_INTERVAL: &str = "sync_interval";

/// A protocol's settings, together with their presets and cross-field validation.
pub trait Settings: Serialize + DeserializeOwned + JsonSchema + Send + Sync + 'static {
    /// The choices for `node.preset`. The first must match the defaults.
    const PRESETS: &'static [Preset] = &[];

    /// Adapts defaults to be consistent with the settings that the user set explicitly.
    fn adjust_defaults(&mut self, is_set: impl Fn(&str) -> bool) {
        let _ = is_set;
    }

    /// Validates constraints between settings.
    ///
    /// # Errors
    /// Returns a [conflict](Error::conflict) for the `node.` key that the user should change first.
    fn check(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Describes how the protocol behaves with these settings.
    fn subject(&self) -> Subject;
}

/// A named set of values, taken from a paper or an implementation.
#[derive(Clone, Copy, Debug)]
pub struct Preset {
    /// The `node.preset` value that selects it.
    pub name: &'static str,
    /// Where the values come from.
    pub description: &'static str,
    /// The settings that differ from the defaults, as TOML.
    pub values: &'static str,
}

/// Registers a subject: a type-erased [`Settings`] implementation, and what its type can't express.
#[derive(Clone, derive_more::Debug)]
#[debug("{name}")]
pub struct Declaration {
    /// The value of `protocol` that selects it.
    pub name: String,
    /// See [`Settings::PRESETS`].
    pub presets: &'static [Preset],
    /// See [`schema_of`].
    pub schema: fn() -> Schema,
    /// See [`round_trip`].
    pub round_trip: fn(Table) -> Option<Table>,
    /// Further `[node]` keys, which are passed on as text, each with its default if that is known.
    pub text_keys: BTreeMap<String, Option<String>>,
    /// See [`ProtocolSpec::footprint`](crate::ProtocolSpec::footprint). It decides whether packets are worth simulating.
    pub footprint: fn(&NodeSetup) -> Footprint,
    resolve: Arc<Resolve>,
}

type Resolve = dyn Fn(&Table, Table) -> Result<ResolvedSettings, Error> + Send + Sync;

/// A complete, validated set of settings.
#[derive(Clone, Debug)]
pub struct ResolvedSettings {
    /// The protocol's own struct.
    pub typed: Arc<dyn Any + Send + Sync>,
    /// The same settings as TOML.
    pub values: Table,
    /// See [`Settings::subject`].
    pub subject: Subject,
}

impl Declaration {
    /// Declares a subject with the settings `S`. `describe` completes [`Settings::subject`].
    pub fn new<S: Settings>(
        name: &str,
        describe: impl Fn(Subject) -> Subject + Send + Sync + 'static,
    ) -> Self {
        let own_name = name.to_owned();
        let resolve = move |explicit: &Table, mut values: Table| {
            values.extend(explicit.clone());
            let mut settings: S = values.try_into().expect("each setting is valid or has a default");
            settings.adjust_defaults(|name| explicit.contains_key(name));
            settings.check()?;

            Ok(ResolvedSettings {
                values: Table::try_from(&settings).expect("settings are a struct"),
                subject: describe(Subject { name: own_name.clone(), ..settings.subject() }),
                typed: Arc::new(settings),
            })
        };

        Self {
            name: name.to_owned(),
            presets: S::PRESETS,
            schema: schema_of::<S>,
            round_trip: round_trip::<S>,
            text_keys: BTreeMap::new(),
            footprint: |setup| Footprint::typical(&setup.cluster),
            resolve: Arc::new(resolve),
        }
    }

    /// Combines the user's values with those of a preset. Each value must be valid on its own.
    ///
    /// # Errors
    /// See [`Settings::check`].
    pub fn resolve(&self, explicit: &Table, preset: Table) -> Result<ResolvedSettings, Error> {
        (self.resolve)(explicit, preset)
    }
}

/// Returns `table` as `T` would write it, or `None` if `T` rejects it.
pub fn round_trip<T: Serialize + DeserializeOwned>(table: Table) -> Option<Table> {
    Table::try_from(&table.try_into::<T>().ok()?).ok()
}

/// The JSON Schema of `T`, without references. It follows draft 7, which TOML editors support.
pub fn schema_of<T: JsonSchema>() -> Schema {
    let settings = SchemaSettings::draft07().with(|settings| settings.inline_subschemas = true);
    settings.into_generator().into_root_schema_for::<T>()
}

/// Marks a setting on which all nodes must agree to interoperate, so that no `[[group]]` can override it.
pub fn cluster_wide(schema: &mut Schema) {
    schema.insert(CLUSTER_WIDE.to_owned(), true.into());
}

/// Checks that one timer is shorter than another. Each comes with its key.
#[doc(hidden)]
pub fn require_shorter((key, time): (&str, Duration), (other, limit): (&str, Duration)) -> Result<(), Error> {
    if time < limit {
        return Ok(());
    }
    let problem = format!("is {time:?}, but must be less than `{other}` ({limit:?})");
    Err(Error::conflict(key, problem, format!("lower `{key}` or raise `{other}`")))
}

/// Declares an enum whose variants have the same names in scenarios, schemas, results and messages.
#[macro_export]
macro_rules! choices {
    (
        $(#[$attribute:meta])+
        $visibility:vis enum $Name:ident { $($(#[$description:meta])+ $Variant:ident = $name:literal,)+ }
    ) => {
        $(#[$attribute])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        $visibility enum $Name {
            $($(#[$description])+ #[serde(rename = $name)] $Variant,)+
        }

        impl $Name {
            /// All values, in declaration order.
            $visibility const ALL: &'static [Self] = &[$(Self::$Variant,)+];

            /// The name that users see.
            $visibility const fn name(self) -> &'static str {
                match self {
                    $(Self::$Variant => $name,)+
                }
            }
        }

        impl std::fmt::Display for $Name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.name())
            }
        }
    };
}
