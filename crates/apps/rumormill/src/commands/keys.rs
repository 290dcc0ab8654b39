//! `rumormill keys`: the reference for scenario keys and metrics.

mod metrics;

use clap::Args;
use itertools::Itertools;
use rumormill_protocol::Error;
use rumormill_results::{Metric, RESULT_SCHEMA};
use rumormill_scenario::{Protocols, RUMORMILL, ScenarioKey, json_schema, keys, search};

use crate::terminal::output::{line_width, paragraph};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill keys
  rumormill keys network
  rumormill keys loss
  rumormill keys node --protocol memberlist
  rumormill keys metrics
  rumormill keys --schema

Set keys in a scenario file or with `--set KEY=VALUE`. To see a complete scenario, use
`rumormill run --preset NAME --print`.";

#[derive(Debug, Args)]
pub(crate) struct KeysArgs {
    /// A key, table, metric or word to look up, or `metrics` to list the metrics
    #[arg(value_name = "WORD")]
    pub(crate) word: Option<String>,
    /// Show this protocol's node keys [default: rumormill, or all in a search]
    #[arg(long, value_name = "NAME", conflicts_with_all = ["all", "markdown", "schema"])]
    pub(crate) protocol: Option<String>,
    /// List all metrics rather than the most useful ones
    #[arg(long)]
    pub(crate) all: bool,
    /// Print the key reference as Markdown (docs/reference/scenario.md)
    #[arg(long, conflicts_with_all = ["word", "json"])]
    pub(crate) markdown: bool,
    /// Print the keys as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Print the JSON Schema of scenario files, or with `metrics`, of result.json
    #[arg(long, conflicts_with = "markdown")]
    pub(crate) schema: bool,
}

/// Renders the command's output.
pub(crate) fn text(args: &KeysArgs, protocols: &Protocols) -> Result<String, Error> {
    if args.schema {
        return match args.word.as_deref() {
            None => Ok(format!("{:#}\n", json_schema(protocols))),
            Some("metrics") => Ok(RESULT_SCHEMA.to_owned()),
            Some(word) => {
                Err(Error::input(format!("`{word}` has no schema of its own")).hint("use `keys --schema`"))
            }
        };
    }
    if args.word.as_deref() == Some("metrics") {
        return Ok(if args.json { metrics::json(args.all) } else { metrics::list(args.all) });
    }
    if args.all {
        return Err(
            Error::input("`--all` only applies to metrics").hint("use `rumormill keys metrics --all`")
        );
    }

    if args.markdown {
        return Ok(markdown(&keys(protocols)));
    }

    let word = args.word.as_deref().unwrap_or_default();
    let definition = Metric::find(word).map(metrics::definition);
    let mut found = match (search(word, protocols), &definition) {
        (Ok(found), _) => found,
        (Err(_), Some(definition)) if !args.json => return Ok(definition.clone()),
        (Err(error), _) => {
            return Err(
                error.hint("`rumormill keys` lists all keys, and `rumormill keys metrics` the metrics")
            );
        }
    };
    // A word that is also the name of a top-level key, such as `seed`, remains a search.
    let is_named = |key: &ScenarioKey| {
        !table(key).is_empty() && (key.path == word || key.path.starts_with(&format!("{word}.")))
    };
    if found.iter().any(is_named) {
        found.retain(is_named);
    }

    let is_search = !["", "node"].contains(&word);
    if let Some(name) = args.protocol.as_deref().or((!is_search).then_some(RUMORMILL)) {
        protocols.find(name)?;
        found.retain(|key| key.protocols.is_empty() || key.protocols.iter().any(|own| own == name));
        if found.is_empty() {
            return Err(Error::input(format!("no key of `{name}` matches `{word}`"))
                .hint(format!("`rumormill keys --protocol {name}` lists its keys")));
        }
    }

    if args.json {
        return Ok(serde_json::to_string_pretty(&found).expect("keys are plain data") + "\n");
    }

    if word.is_empty() {
        return Ok(overview(&found));
    }
    Ok(definition.into_iter().chain(found.iter().map(lines)).join("\n"))
}

/// One line per key, grouped by table.
fn overview(all: &[ScenarioKey]) -> String {
    let mut tables: Vec<(&str, Vec<&ScenarioKey>)> = Vec::new();
    for key in all {
        match tables.iter_mut().find(|(name, _)| *name == table(key)) {
            Some((_, keys)) => keys.push(key),
            None => tables.push((table(key), vec![key])),
        }
    }

    let mut text = String::new();
    for (name, keys) in tables {
        text += &format!("{}:\n", if name.is_empty() { "top level" } else { name });
        let width = keys.iter().map(|key| key.path.len()).max().unwrap_or(0);
        for key in keys {
            let line = format!("  {:width$}  {}", key.path, key.summary());
            text += &format!("{}\n", console::truncate_str(&line, line_width(), "…"));
        }
        text.push('\n');
    }
    text + "Use `rumormill keys KEY` or `rumormill keys TABLE` for defaults and details, and\n\
            `--protocol NAME` for the node keys of another protocol.\n"
}

fn lines(key: &ScenarioKey) -> String {
    let default = key.default.as_ref().map(|default| format!(" = {default}")).unwrap_or_default();
    let protocols = match key.protocols.as_slice() {
        [] => String::new(),
        protocols => format!(" ({})", protocols.join(", ")),
    };

    let mut text = format!("{}{default}{protocols}\n", key.path);
    text += &paragraph("    ", &key.description);
    match key.values.as_slice() {
        [] => text += &paragraph("    ", &format!("Type: {}.", key.takes)),
        values => {
            let width = values.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
            for (name, description) in values {
                text += &paragraph(&format!("      {name:width$}  "), description);
            }
        }
    }

    if !key.kinds.is_empty() {
        text += &paragraph("    ", &format!("Applies to: {}.", kinds(key)));
    }
    text
}

/// The fault kinds that accept `key`, with their defaults.
fn kinds(key: &ScenarioKey) -> String {
    let mut kinds = Vec::new();
    for (kind, default) in &key.kinds {
        let default = default.as_ref().map(|default| format!(" (default: \"{default}\")"));
        kinds.push((*kind).to_owned() + &default.unwrap_or_default());
    }
    kinds.join(", ")
}

const HEAD: &str = "\
# Scenario keys

This page is generated by `rumormill keys --markdown`. Set a key in the corresponding table of a
scenario file, or with `--set KEY=VALUE`. Stages and faults are numbered from 1, as in
`--set fault.2.at=10s`. To see a complete file, use `rumormill run --preset NAME --print`.

A file changes only the keys that it names, so an empty file is a bare `rumormill run`. For completion and
validation in an editor, save `rumormill keys --schema` as `scenario.schema.json`, and start the file with
`#:schema ./scenario.schema.json`.

Numbers can be written the way rumormill prints them: `10,000`, `10k`, `1.5 kB`, `5%`, `2.4 kB/s`,
`10 Mbit/s`, `250 µs` or `2 min 5 s`. Quote them in TOML, as in `loss = \"5%\"`. A comma followed by
exactly three digits is a thousands separator, so `100,200` is one number. In a list, every comma
separates items, so write `10k` instead.

See [How metrics are measured](../design/method.md) for the network and fault models, and
[Protocols and presets](protocols.md#presets) for the `[node]` presets.
";

/// The text of docs/reference/scenario.md.
fn markdown(all: &[ScenarioKey]) -> String {
    let mut text = HEAD.to_owned();
    for keys in all.chunk_by(|key, next| table(key) == table(next) && key.protocols == next.protocols) {
        text += &match (keys[0].table(), &keys[0].protocols[..]) {
            (None, _) => "\n## Top-level keys\n".to_owned(),
            (Some(table), []) => format!("\n## `{}`\n\n{}\n", table.header(), table.description),
            (Some(_), protocols) => format!("\n## `[node]`: {} settings\n", protocols.join(" and ")),
        };

        text.extend(keys.iter().map(section));
    }
    text
}

/// The path of the table that contains `key`.
fn table(key: &ScenarioKey) -> &str {
    key.path.rsplit_once('.').map_or("", |(table, _)| table)
}

/// A heading and a paragraph for `key`, followed by its choices if it has any.
fn section(key: &ScenarioKey) -> String {
    let mut text = format!("\n### `{}`\n\n{}", key.path, key.description);
    if key.values.is_empty() {
        text += &format!(" Takes {}.", key.takes);
    }
    if let Some(default) = &key.default {
        text += &format!(" Default: `{default}`.");
    }
    if !key.kinds.is_empty() {
        text += &format!(" Applies to: {}.", kinds(key));
    }
    text.push('\n');

    if !key.values.is_empty() {
        text.push('\n');
        text.extend(key.values.iter().map(|(name, description)| format!("- `\"{name}\"`: {description}\n")));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn docs_scenario_md_is_up_to_date() {
        let documented = include_str!("../../../../../docs/reference/scenario.md");
        assert!(
            documented.replace('\r', "") == markdown(&keys(crate::standard_registry().protocols())),
            "the key reference is out of date; run `rumormill keys --markdown > docs/reference/scenario.md`"
        );
    }

    #[test]
    fn no_built_in_key_is_redacted_as_a_secret() {
        for key in keys(crate::standard_registry().protocols()) {
            let value = key.default.as_deref().unwrap_or("1");
            assert_eq!(rumormill_protocol::secret::redact_value(&key.path, value), value, "{}", key.path);
        }
    }

    #[test]
    fn a_word_finds_the_keys_that_mention_it() {
        let registry = crate::standard_registry();
        let search = |word: &str| {
            text(
                &KeysArgs {
                    word: Some(word.to_owned()),
                    protocol: None,
                    all: false,
                    markdown: false,
                    json: false,
                    schema: false,
                },
                registry.protocols(),
            )
        };

        let loss = search("loss").expect("some keys match");
        assert!(loss.contains("network.loss = 0.0\n"), "{loss}");
        assert!(loss.contains("fault.loss\n"), "{loss}");
        assert!(!loss.contains("phases."), "{loss}");
        assert!(search("xyzzy").is_err());
        for name in ["delivery", "bandwidth"] {
            assert!(search(name).is_ok_and(|text| text.starts_with(&format!("{name} (metric)"))));
        }

        for (word, prefix) in [("network.loss", "network.loss ="), ("phases", "phases.")] {
            let details = search(word).expect("some keys match");
            let mut heads = details.lines().filter(|line| line.contains(" = ") && !line.starts_with(' '));
            assert!(heads.all(|line| line.starts_with(prefix)), "{details}");
        }
    }

    #[test]
    fn the_overview_has_one_line_per_key() {
        let mut all = keys(crate::standard_registry().protocols());
        all.retain(|key| key.protocols.iter().all(|name| *name == RUMORMILL));
        let text = overview(&all);
        for key in &all {
            assert_eq!(text.matches(&format!("\n  {} ", key.path)).count(), 1, "{}", key.path);
        }
    }
}
