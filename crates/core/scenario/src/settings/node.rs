//! The `[node]` table, whose keys each protocol declares itself.

use std::{any::Any, sync::Arc};

use rumormill_protocol::{
    ClusterShape, Footprint, NodeSetup, Settings, Subject, SubjectKind, settings::Syntax,
};
use schemars::{Schema, json_schema};
use smart_default::SmartDefault;
use toml::{Table, Value};

use crate::settings::syntax::paths;

/// The name of our own protocol, which is the default.
pub const RUMORMILL: &str = "rumormill";

/// The `[node]` key that selects a named configuration.
pub(crate) const PRESET: &str = "preset";

/// The resolved `[node]` settings for one protocol.
#[derive(Clone, Debug, SmartDefault)]
pub struct ProtocolSettings {
    #[default(Arc::new(()))]
    pub(crate) typed: Arc<dyn Any + Send + Sync>,
    /// The effective value of every declared key.
    pub(crate) values: Table,
    /// The `[node]` table as written, including other protocols' keys.
    pub(crate) explicit: Table,
    /// See [`Declaration::footprint`](rumormill_protocol::Declaration::footprint).
    #[default(_code = "|setup| Footprint::typical(&setup.cluster)")]
    pub(crate) footprint: fn(&NodeSetup) -> Footprint,
    /// The code under test, with these settings.
    pub subject: Subject,
}

impl PartialEq for ProtocolSettings {
    /// Compares effective values, whether they were set explicitly or not.
    fn eq(&self, other: &Self) -> bool {
        self.values == other.values
    }
}

impl ProtocolSettings {
    /// The protocol's own struct, or `None` if that isn't an `S`.
    pub fn get<S: Settings>(&self) -> Option<&S> {
        self.typed.downcast_ref()
    }

    /// The value that the scenario gives a key, as text.
    pub fn explicit_text(&self, name: &str) -> Option<String> {
        self.explicit.get(name).map(paths::unquoted)
    }

    /// The keys that the scenario sets.
    pub fn explicit_names(&self) -> impl Iterator<Item = &String> {
        self.explicit.keys()
    }

    /// Whether the protocol has declared a key that the scenario sets. A library accepts others too.
    pub fn declares(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    /// What the protocol needs to configure a node of this cluster.
    pub fn setup(&self, cluster: ClusterShape) -> NodeSetup {
        let texts = self.explicit.iter().map(|(name, value)| (name.clone(), paths::unquoted(value)));
        NodeSetup { settings: Arc::clone(&self.typed), texts: texts.collect(), cluster }
    }
}

/// `[node]` stays a table until the builder hands it to the protocol.
impl Syntax for ProtocolSettings {
    type Parsed = Self;

    fn read(value: &Value) -> Option<Self> {
        Some(Self { explicit: value.as_table()?.clone(), ..Self::default() })
    }

    fn write(node: Self) -> Value {
        // A library's defaults are unknown.
        Value::Table(if node.subject.kind == SubjectKind::Library { node.explicit } else { node.values })
    }

    fn schema() -> Schema {
        json_schema!({ "type": "object" })
    }
}
