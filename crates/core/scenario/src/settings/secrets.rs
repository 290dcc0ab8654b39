//! Keeps credentials out of the scenario files that rumormill saves or prints.

use rumormill_protocol::{
    Error,
    secret::{REDACTED, redact_value},
};
use toml::{Table, Value};

use crate::settings::syntax::paths;

/// Replaces the credentials in a scenario file with placeholders. Comments are lost if there are any.
pub fn without_secrets(scenario_toml: String) -> String {
    let original: Table = scenario_toml.parse().expect("rumormill printed the scenario");
    let mut file = original.clone();
    for (name, value) in &mut file {
        match (name.as_str(), value) {
            ("node", Value::Table(node)) => redact_node(node),
            ("group", Value::Array(groups)) => {
                groups
                    .iter_mut()
                    .filter_map(|group| group.get_mut("node")?.as_table_mut())
                    .for_each(redact_node);
            }
            ("matrix", Value::Table(matrix)) => redact_matrix(matrix),
            _ => {}
        }
    }
    if file == original { scenario_toml } else { file.to_string() }
}

fn redact_node(node: &mut Table) {
    for (name, value) in node {
        if has_secret(name, value) {
            *value = REDACTED.into();
        }
    }
}

/// The values of an axis must differ, so they are numbered.
fn redact_matrix(matrix: &mut Table) {
    for (key, values) in matrix.iter_mut().filter(|(key, _)| key.starts_with("node.")) {
        for (number, value) in (1..).zip(values.as_array_mut().into_iter().flatten()) {
            if has_secret(key, value) {
                *value = format!("{REDACTED} #{number}").into();
            }
        }
    }
}

fn has_secret(name: &str, value: &Value) -> bool {
    let text = paths::unquoted(value);
    redact_value(name, &text) != text
}

pub(crate) fn is_placeholder(value: &Value) -> bool {
    value.as_str().is_some_and(|text| text.starts_with(REDACTED))
}

/// Rejects a `[node]` table that still has a placeholder. `prefix` is `node` or `group.node`.
pub(crate) fn reject_placeholders(prefix: &str, node: &Table) -> Result<(), Error> {
    let Some((name, _)) = node.iter().find(|(_, value)| is_placeholder(value)) else { return Ok(()) };
    let key = format!("{prefix}.{name}");
    let hint = match prefix {
        "node" => format!("pass it with `--set {key}=VALUE`"),
        _ => "pass the groups with `--set group=[...]`, or fill it in".to_owned(),
    };
    Err(Error::conflict(&key, "is a secret, so it wasn't saved with the scenario".to_owned(), hint))
}
