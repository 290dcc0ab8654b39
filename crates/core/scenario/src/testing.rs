//! Fixtures and error helpers for unit tests.

use std::fmt::Debug;

use rumormill_models::{BaselineTiming, FocaSettings, MemberlistSettings};
use rumormill_node::NodeSettings;

use crate::{Protocols, RUMORMILL, ScenarioBuilder, ScenarioError};

pub(crate) fn protocols() -> Protocols {
    let mut protocols = Protocols::default();
    protocols.add::<NodeSettings>(RUMORMILL);
    protocols.add::<BaselineTiming>("all-to-all");
    protocols.add::<BaselineTiming>("central");
    protocols.add::<FocaSettings>("foca");
    protocols.add::<MemberlistSettings>("memberlist");
    protocols
}

/// An idle cluster.
pub(crate) fn builder() -> ScenarioBuilder {
    preset("idle")
}

pub(crate) fn preset(name: &str) -> ScenarioBuilder {
    let mut builder = ScenarioBuilder::new(protocols());
    builder.apply_preset(name).expect("a preset");
    builder
}

/// Renders each input followed by its error, for a snapshot.
pub(crate) fn errors<T: Copy + Debug>(
    cases: impl IntoIterator<Item = T>,
    error: impl Fn(T) -> ScenarioError,
) -> String {
    let entries: Vec<_> = cases.into_iter().map(|case| format!("{case:?}\n{}\n", error(case))).collect();
    entries.join("\n")
}

/// Returns the key in a `Conflict`, and panics on any other error.
#[track_caller]
pub(crate) fn conflict_key(error: &ScenarioError) -> &str {
    match error {
        ScenarioError::AtLine { error, .. } | ScenarioError::AtPoint { error, .. } => conflict_key(error),
        ScenarioError::Conflict { key, .. } => key,
        other => panic!("expected a conflict, got {other:?}"),
    }
}

/// Returns the key and suggestion in an `UnknownKey`, and panics on any other error.
#[track_caller]
pub(crate) fn unknown_key(error: &ScenarioError) -> (&str, &str) {
    match error {
        ScenarioError::AtLine { error, .. } => unknown_key(error),
        ScenarioError::UnknownKey { key, nearest, .. } => (key, nearest),
        other => panic!("expected an unknown key, got {other:?}"),
    }
}

/// The point of a case, such as `cluster.nodes=100, node.fanout=3`.
pub(crate) fn name(case: &crate::Case) -> String {
    Vec::from_iter(case.point.iter().map(|(key, value)| format!("{key}={value}"))).join(", ")
}
