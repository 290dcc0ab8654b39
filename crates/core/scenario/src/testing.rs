//! Fixtures and error helpers for unit tests.

use std::fmt::Debug;

use itertools::Itertools;
use rumormill_alternatives::{BaselineTiming, FocaSettings, MemberlistSettings};
use rumormill_node::NodeSettings;
use rumormill_protocol::Error;

use crate::{Case, Protocols, RUMORMILL, ScenarioBuilder};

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

/// An idle cluster with overrides such as `cluster.nodes=10`.
pub(crate) fn case_with(settings: &[&str]) -> Result<Case, Error> {
    let mut builder = builder();
    settings.iter().try_for_each(|setting| builder.set(setting))?;
    builder.finish()
}

pub(crate) fn preset(name: &str) -> ScenarioBuilder {
    let mut builder = ScenarioBuilder::new(protocols());
    builder.apply_preset(name).expect("a preset");
    builder
}

/// Renders each input followed by its error, for a snapshot.
pub(crate) fn errors<T: Copy + Debug>(
    cases: impl IntoIterator<Item = T>,
    error: impl Fn(T) -> Error,
) -> String {
    let entries: Vec<_> = cases.into_iter().map(|case| format!("{case:?}\n{}\n", error(case))).collect();
    entries.join("\n")
}

/// Returns the key of a [conflict](Error::conflict), and panics on any other error.
#[track_caller]
pub(crate) fn conflict_key(error: &Error) -> &str {
    let key = error.key.as_deref().filter(|key| error.message.contains(&format!("`{key}` ")));
    key.unwrap_or_else(|| panic!("expected a conflict, got {error:?}"))
}

/// Returns an unknown key and the suggested one, and panics on any other error.
#[track_caller]
pub(crate) fn unknown_key(error: &Error) -> (&str, &str) {
    assert!(error.message.contains("unknown key"), "{error}");
    error.key.as_deref().zip(error.hints[0].split('`').nth(1)).expect("a key and a suggestion")
}

/// The point of a case, such as `cluster.nodes=100, node.fanout=3`.
pub(crate) fn name(point: &[(String, String)]) -> String {
    point.iter().map(|(key, value)| format!("{key}={value}")).join(", ")
}
