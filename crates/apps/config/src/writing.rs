//! Writes the lines with which users of a product make a change.

use std::collections::BTreeMap;

use rumormill_protocol::{FileFormat, Notation, Product, ProductKey, SettingValue, text::paragraph};
use rumormill_scenario::{ProtocolSettings, Protocols, Scenario, ScenarioError};
use serde_json::{Map, Value as Json};

/// The keys that the user's files have. Lines for pasting keep their values.
#[derive(Clone, Debug, Default)]
pub struct UserConfig {
    /// The names of the settings that the files give a value of their own.
    settings: Vec<&'static str>,
    /// Whether one of them is an option. Options win over files, so new values must be options too.
    has_options: bool,
    /// The user's values of the keys in [`Product::required`].
    pub(crate) required: BTreeMap<&'static str, Json>,
    /// Whether a section for gossip has further keys, which the lines lack.
    pub(crate) has_other_keys: bool,
}

impl UserConfig {
    /// The settings of a scenario that differ from the defaults of its product, as text for the terminal. Empty
    /// without a product.
    ///
    /// # Errors
    /// If the product is not among `protocols`.
    pub fn changes(&self, scenario: &Scenario, protocols: &Protocols) -> Result<String, ScenarioError> {
        let Some(product) = scenario.node.product else { return Ok(String::new()) };
        let changes = protocols.find(product.name)?.changes(&scenario.node)?;
        let (lines, remarks) = lines(product, &scenario.node, &changes, self);
        let mut text = String::new();
        if !lines.is_empty() {
            text += &format!("\nLines for {}:\n{lines}", place(product, &lines));
        }
        if !remarks.is_empty() {
            text += &format!("\n{}", paragraph("", &remarks));
        }
        Ok(text)
    }

    pub(crate) fn add(&mut self, key: &ProductKey, is_option: bool) {
        if !matches!(key.notation, Notation::Secret | Notation::Name { .. } | Notation::Selects(..)) {
            self.settings.push(key.setting);
            self.has_options |= is_option;
        }
    }

    /// The changed settings, and the others of the user's files with their values in `node`.
    fn complete<'a>(
        &self,
        changed: &[(&'a str, SettingValue)],
        node: &ProtocolSettings,
    ) -> Vec<(&'a str, SettingValue)> {
        let preset = node.preset.map(|preset| ("preset", SettingValue::Name(preset)));
        let all = preset.into_iter().chain(node.values().iter().copied());
        let kept = all.filter(|(name, _)| {
            self.settings.contains(name) && changed.iter().all(|(other, _)| other != name)
        });
        let mut settings = changed.to_vec();
        for (name, value) in kept {
            settings.push((name, value));
        }
        settings
    }
}

/// The place where users of a product put these lines.
fn place(product: &Product, lines: &str) -> String {
    let target = match lines.bytes().next() {
        Some(b'-') => "command line",
        Some(b'A'..=b'Z') => "environment",
        _ => "configuration file",
    };
    format!("{}'s {target}", product.title)
}

fn unquoted(value: &Json) -> String {
    value.to_string().replace('"', "")
}

/// Returns the lines that apply these settings in the product's file, command line or environment. The second text
/// has remarks about the settings that no line can apply.
fn lines(
    product: &Product,
    node: &ProtocolSettings,
    changed: &[(&str, SettingValue)],
    user_config: &UserConfig,
) -> (String, String) {
    let mut tables = Map::new();
    let mut missing = Vec::new();
    let mut remarks = String::new();
    let mut options = String::new();
    for (name, value) in &user_config.complete(changed, node) {
        let selects = |key: &&ProductKey| match key.notation {
            Notation::Selects(selected, _) => {
                key.setting == *name && selected == unquoted(&to_json_value(*value))
            }
            _ => false,
        };
        let option = product
            .keys
            .iter()
            .find(|key| user_config.has_options && key.is_option() && key.setting == *name);
        match product.keys.iter().find(selects).or(option).or_else(|| product.key(name, node.preset)) {
            Some(key) if key.notation == Notation::Secret => {
                remarks = format!("Encryption also needs your key in {}. ", key.path);
            }
            // Write no line for the node name, because it differs between nodes.
            Some(key) if matches!(key.notation, Notation::Name { .. }) => {}
            Some(key) => match key.notation {
                Notation::Selects(selected, example) if selected == unquoted(&to_json_value(*value)) => {
                    let line = format!("{}={example}\n", key.path);
                    // One key can select several settings.
                    if !options.contains(&line) {
                        options += &line;
                    }
                }
                Notation::Selects(..) => missing.push(*name),
                _ if key.is_option() => {
                    options += &format!("{}={}\n", key.path, unquoted(&product_value(key, *value)));
                }
                _ => put(&mut tables, key, *value),
            },
            // The preset needs no key, because the name of the table selects it, as `gossip_wan` does.
            None if *name == "preset" => {}
            None => missing.push(*name),
        }
    }
    if !missing.is_empty() {
        remarks += &format!("{} has no setting for {}.", product.title, missing.join(", "));
    }
    if !product.required.is_empty() && !tables.is_empty() {
        for (name, value) in node.values() {
            let product_key = product.keys.iter().find(|key| key.setting == *name && !key.is_option());
            if let Some(key) = product_key {
                put(&mut tables, key, *value);
            }
        }
        for (path, value) in product.required {
            let own = user_config.required.get(path).cloned();
            put_json(&mut tables, path, own.unwrap_or_else(|| to_json_value(*value)));
        }
    }
    if user_config.has_other_keys && product.format != FileFormat::Lines && !tables.is_empty() {
        remarks = format!("Keep the other keys of your table. {remarks}");
    }
    let lines = match product.format {
        FileFormat::Hcl => hcl(&tables),
        FileFormat::Yaml => yaml(&tables),
        FileFormat::Json => json(&tables),
        FileFormat::Lines => plain_lines(&tables, if user_config.has_options { "--" } else { "" }),
    };
    (options + &lines, remarks.trim_end().to_owned())
}

/// Adds a value to the table of its key.
fn put(tables: &mut Map<String, Json>, key: &ProductKey, value: SettingValue) {
    put_json(tables, key.path, product_value(key, value));
}

fn put_json(tables: &mut Map<String, Json>, path: &str, value: Json) {
    let (table, name) = path.split_once('.').unwrap_or(("", path));
    let table = tables.entry(table).or_insert_with(|| Json::Object(Map::new()));
    table[name] = value;
}

fn yaml(tables: &Map<String, Json>) -> String {
    let mut text = String::new();
    for (name, table) in tables {
        // Keys at the top of the file have a table without a name.
        let outer_indent = if name.is_empty() { "" } else { "  " };
        if !name.is_empty() {
            text += &format!("{name}:\n");
        }
        let mut open_table = None;
        for (key, value) in table.as_object().into_iter().flatten() {
            // A dotted key becomes a nested YAML table.
            let (inner, key) =
                key.split_once('.').map_or((None, key.as_str()), |(inner, key)| (Some(inner), key));
            if inner != open_table
                && let Some(inner) = inner
            {
                text += &format!("  {inner}:\n");
            }
            open_table = inner;
            let indent = if inner.is_some() { "    " } else { outer_indent };
            text += &format!("{indent}{key}: {}\n", unquoted(value));
        }
    }
    text
}

fn json(tables: &Map<String, Json>) -> String {
    tables.get("").map_or_else(String::new, |table| format!("{table:#}\n"))
}

fn hcl(tables: &Map<String, Json>) -> String {
    let mut text = String::new();
    for (name, table) in tables {
        let indent = if name.is_empty() { "" } else { "  " };
        let mut lines = String::new();
        for (key, value) in table.as_object().into_iter().flatten() {
            lines += &format!("{indent}{key} = {value}\n");
        }
        text += &if name.is_empty() { lines } else { format!("{name} {{\n{lines}}}\n") };
    }
    text
}

fn plain_lines(tables: &Map<String, Json>, prefix: &str) -> String {
    let settings = tables.values().filter_map(Json::as_object).flatten();
    settings.map(|(key, value)| format!("{prefix}{key} {}\n", unquoted(value))).collect()
}

/// The value in the notation of the product.
fn product_value(key: &ProductKey, value: SettingValue) -> Json {
    match (key.notation, value) {
        (Notation::Flag(yes, _), SettingValue::Name(name)) => (name == yes).into(),
        (Notation::YesNo, SettingValue::Flag(flag)) => if flag { "yes" } else { "no" }.into(),
        (Notation::Milliseconds, SettingValue::Duration(duration)) => (duration.as_millis() as u64).into(),
        _ => to_json_value(value),
    }
}

/// The value as HCL, JSON and TOML write it. Durations have one number and unit, as in Go.
fn to_json_value(value: SettingValue) -> Json {
    match value {
        SettingValue::Duration(duration) => match duration.as_micros() {
            micros if micros % 1_000_000 == 0 => format!("{}s", micros / 1_000_000).into(),
            micros if micros % 1_000 == 0 => format!("{}ms", micros / 1_000).into(),
            micros => format!("{micros}us").into(),
        },
        SettingValue::Whole(number) => number.into(),
        SettingValue::Number(number) => number.into(),
        SettingValue::Flag(flag) => flag.into(),
        SettingValue::Rate(rate) => rate.into(),
        SettingValue::Name(name) => name.into(),
    }
}
