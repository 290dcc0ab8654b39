//! The command `keys`: explains all keys of a scenario, and lists the metrics of a result.

use clap::Args;
use rumormill_harness::Error;
use rumormill_metrics::{Metric, RESULT_SCHEMA, all_sections, metrics};
use rumormill_protocol::text::paragraph;
use rumormill_scenario::{Protocols, ScenarioKey, keys, search};
use serde_json::{Value, json};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill keys
  rumormill keys network
  rumormill keys loss
  rumormill keys metrics
  rumormill keys --schema

Set a key in a scenario file, or with --set KEY=VALUE. rumormill run --preset NAME --print shows a whole scenario.";

#[derive(Debug, Args)]
pub(crate) struct KeysArgs {
    /// Lists only keys that contain this word, or that mean the same, such as `bandwidth` or `firewall`.
    /// The word `metrics` lists the short names for --threshold
    #[arg(value_name = "WORD")]
    pub(crate) word: Option<String>,
    /// Prints the tables of docs/reference/scenario.md
    #[arg(long, conflicts_with_all = ["word", "json"])]
    pub(crate) markdown: bool,
    /// Prints the keys as JSON, for scripts
    #[arg(long)]
    pub(crate) json: bool,
    /// Prints the JSON Schema of result.json
    #[arg(long, conflicts_with_all = ["word", "markdown"])]
    pub(crate) schema: bool,
}

/// The explanation of the requested keys.
pub(crate) fn text(args: &KeysArgs, protocols: &Protocols) -> Result<String, Error> {
    if args.schema {
        return Ok(RESULT_SCHEMA.to_owned());
    }
    if args.markdown {
        return Ok(markdown(&keys(protocols)));
    }
    if args.word.as_deref() == Some("metrics") {
        return Ok(if args.json { metrics_json() } else { metric_list() });
    }
    let found = search(args.word.as_deref().unwrap_or_default(), protocols)
        .map_err(|error| Error::BadInput(error.to_string()))?;
    if args.json {
        return Ok(serde_json::to_string_pretty(&found.keys).expect("keys are plain data") + "\n");
    }
    let note = found.note.map_or_else(String::new, |note| paragraph("", &note) + "\n");
    Ok(note + &found.keys.iter().map(lines).collect::<Vec<_>>().join("\n"))
}

const METRICS_HEAD: &str = "\
Short names of metrics, as in --threshold 'convergence-p99 <= 1s'. Their paths in result.json work too.

  bandwidth    bytes that a node sends per second
  convergence  time until all nodes have a write
  detection    time until all nodes know that a node is dead
";

/// The short name and the meaning of each metric, by section.
fn metric_list() -> String {
    let width = metrics().iter().map(|metric| metric.name.len()).max().unwrap_or(0);
    let mut text = METRICS_HEAD.to_owned();
    for section in all_sections() {
        text += &format!("\n{}\n", section.title);
        for Metric { name, label, .. } in &section.metrics {
            text += &paragraph(&format!("  {name:width$}  "), label);
        }
    }
    text + "\nbandwidth-for-CAUSE is the part of the bandwidth with one cause, such as bandwidth-for-delta.\n"
}

fn metrics_json() -> String {
    let row =
        |metric: &Metric| json!({ "name": metric.name, "path": metric.path, "description": metric.label });
    format!("{:#}\n", metrics().iter().map(row).collect::<Value>())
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
        [] => text += &paragraph("    ", &format!("Takes {}.", key.takes)),
        values => {
            let width = values.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
            for (name, description) in values {
                text += &paragraph(&format!("      {name:width$}  "), description);
            }
        }
    }
    if !key.kinds.is_empty() {
        text += &paragraph("    ", &format!("For faults of kind {}.", kinds(key)));
    }
    text
}

/// The kinds of faults that accept a key.
fn kinds(key: &ScenarioKey) -> String {
    let mut kinds = Vec::new();
    for (kind, default) in &key.kinds {
        let default = default.as_ref().map(|default| format!(" (by default \"{default}\")"));
        kinds.push((*kind).to_owned() + &default.unwrap_or_default());
    }
    kinds.join(", ")
}

const HEAD: &str = "\
# Keys of a scenario

`rumormill keys --markdown` makes this page. \
A key stands in a scenario file, in the table that its path begins with. `--set KEY=VALUE`
sets it too, and `rumormill run --preset NAME --print` shows a whole file. \
`repetitions = 5` runs any scenario five times, each with another
seed.

Numbers can have the forms that rumormill prints: \
`10,000`, `10k`, `1.5 kB`, `5%`, `2.4 kB/s`, `10 Mbit/s`, `250 µs` and `2 min 5 s`. A file needs
quotation marks around them, as in `loss = \"5%\"`. \
A comma separates thousands only before exactly three digits, so `100,200` is one number.
In a list, each comma separates two items, so write `10k` there.

[method.md](../design/method.md) explains faults, networks and writes. \
[presets.md](presets.md) shows what the presets of `[node]` cost.
";

const GROUPS: &str = "
## `[[group]]`, one for each group of nodes with other settings

Groups run different settings in one cluster, as in the middle of an upgrade. All other nodes have the settings of `[node]`.
";

/// The Markdown tables of docs/reference/scenario.md.
fn markdown(all: &[ScenarioKey]) -> String {
    let mut text = HEAD.to_owned();
    for keys in all.chunk_by(|key, next| table(key) == table(next) && key.protocols == next.protocols) {
        text += &match table(&keys[0]) {
            "" if keys[0].path == "name" => "\n## The whole run\n".to_owned(),
            "" => "\n## Epidemics\n\nThe key `spread` makes a scenario one of an epidemic.\n".to_owned(),
            "fault" => "\n## `[[fault]]`, one for each fault\n".to_owned(),
            "zones" => "\n## `[[zones]]`, one for each zone\n".to_owned(),
            "stage" => "\n## `[[stage]]`, for a rate of writes that changes\n".to_owned(),
            "write" => "\n## `[[write]]`, for writes at fixed times\n".to_owned(),
            "group" => GROUPS.to_owned(),
            "network.between" => "\n## `[[network.between]]`, one for each pair of zones\n".to_owned(),
            "node" => format!("\n## `[node]` with the protocol {}\n", keys[0].protocols.join(" or ")),
            name => format!("\n## `[{name}]`\n"),
        };
        text += "\n| key | default | values | meaning |\n|---|---|---|---|\n";
        text.extend(keys.iter().map(row));
    }
    text
}

/// The path of the table that has the key.
fn table(key: &ScenarioKey) -> &str {
    key.path.rsplit_once('.').map_or("", |(table, _)| table)
}

fn row(key: &ScenarioKey) -> String {
    let name = key.path.rsplit('.').next().unwrap_or(&key.path);
    let default = key.default.as_ref().map(|default| format!("`{default}`")).unwrap_or_default();
    let values: Vec<_> =
        key.values.iter().map(|(name, description)| format!("`\"{name}\"`: {description}")).collect();
    let takes = if values.is_empty() { key.takes.clone() } else { values.join("<br>") };
    let kinds = if key.kinds.is_empty() { String::new() } else { format!(" For {}.", kinds(key)) };
    format!("| `{name}` | {default} | {takes} | {}{kinds} |\n", key.description)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn docs_scenario_md_is_up_to_date() {
        let documented = include_str!("../../../../../docs/reference/scenario.md");
        assert!(
            documented.replace('\r', "") == markdown(&keys(crate::standard_registry().protocols())),
            "docs/reference/scenario.md is out of date; remake it with: rumormill keys --markdown > docs/reference/scenario.md"
        );
    }

    #[test]
    fn a_word_finds_the_keys_that_mention_it() {
        let registry = crate::standard_registry();
        let search = |word: &str| {
            text(
                &KeysArgs { word: Some(word.to_owned()), markdown: false, json: false, schema: false },
                registry.protocols(),
            )
        };
        let loss = search("loss").expect("there are some");
        assert!(loss.contains("network.loss = 0.0\n") && loss.contains("fault.loss\n"), "{loss}");
        assert!(!loss.contains("phases."), "{loss}");
        assert!(search("xyzzy").is_err());
    }
}
