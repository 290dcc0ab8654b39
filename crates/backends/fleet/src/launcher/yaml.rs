//! Converts a YAML document to JSON, resolving aliases and merge keys.

use std::collections::BTreeMap;

use anyhow::{Context, anyhow, bail, ensure};
use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};
use serde_json::{Map, Value};

/// Bounds the recursion, so that a hostile file can't overflow the stack.
const MAX_DEPTH: usize = 64;

/// Bounds the copies made for anchors and aliases, which can otherwise grow exponentially.
const MAX_COPIED_BYTES: usize = 64 << 20;

/// Parses exactly one YAML (or JSON) document.
pub(super) fn yaml_as_json(text: &str) -> anyhow::Result<Value> {
    let mut reader =
        YamlReader { parser: Parser::new_from_str(text), line: 1, anchors: BTreeMap::new(), copied_bytes: 0 };
    let mut documents = reader.documents().with_context(|| format!("line {}", reader.line))?;
    ensure!(documents.len() == 1, "expected one document, found {}", documents.len());
    Ok(documents.remove(0))
}

struct YamlReader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// The line of the latest event or syntax error.
    line: usize,
    anchors: BTreeMap<usize, Value>,
    copied_bytes: usize,
}

impl<'a> YamlReader<'a> {
    fn documents(&mut self) -> anyhow::Result<Vec<Value>> {
        let mut documents = Vec::new();
        loop {
            match self.next_event()? {
                Event::StreamEnd => return Ok(documents),
                Event::DocumentStart(_) => documents.extend(self.value(0)?),
                _ => {}
            }
        }
    }

    fn next_event(&mut self) -> anyhow::Result<Event<'a>> {
        match self.parser.next() {
            Some(Ok((event, span))) => {
                self.line = span.start.line();
                Ok(event)
            }
            Some(Err(error)) => {
                self.line = error.marker().line();
                Err(anyhow!("{}", error.info()))
            }
            None => Ok(Event::StreamEnd),
        }
    }

    /// Reads the next value, or returns `None` at the end of a mapping or sequence.
    fn value(&mut self, depth: usize) -> anyhow::Result<Option<Value>> {
        check_depth(depth)?;
        let (anchor, value) = match self.next_event()? {
            Event::Scalar(text, ScalarStyle::Plain, anchor, _) => (anchor, plain_scalar(&text)),
            Event::Scalar(text, _, anchor, _) => (anchor, text.into()),
            Event::MappingStart(anchor, _) => (anchor, self.mapping(depth)?),
            Event::SequenceStart(anchor, _) => (anchor, self.sequence(depth)?),
            Event::Alias(anchor) => {
                let value = self.anchors.get(&anchor).context("an alias refers to itself")?.clone();
                self.count_copy(&value, depth)?;
                return Ok(Some(value));
            }
            _ => return Ok(None),
        };

        if anchor != 0 {
            self.count_copy(&value, depth)?;
            self.anchors.insert(anchor, value.clone());
        }
        Ok(Some(value))
    }

    fn sequence(&mut self, depth: usize) -> anyhow::Result<Value> {
        let mut items = Vec::new();
        while let Some(item) = self.value(depth + 1)? {
            items.push(item);
        }
        Ok(items.into())
    }

    fn mapping(&mut self, depth: usize) -> anyhow::Result<Value> {
        let mut entries = Map::new();
        let mut merged = Vec::new();
        while let Some(key) = self.value(depth + 1)? {
            let key = match key {
                Value::String(key) => key,
                Value::Array(_) | Value::Object(_) => bail!("a key must be a scalar"),
                scalar => scalar.to_string(),
            };
            match self.value(depth + 1)?.unwrap_or_default() {
                Value::Array(mappings) if key == "<<" => merged.extend(mappings),
                mapping if key == "<<" => merged.push(mapping),
                value => drop(entries.insert(key, value)),
            }
        }

        // The mapping's own keys win, followed by those of earlier merges.
        for mapping in merged {
            let Value::Object(inherited) = mapping else { bail!("`<<` can only merge mappings") };
            for (key, value) in inherited {
                entries.entry(key).or_insert(value);
            }
        }
        Ok(entries.into())
    }

    /// Charges a copy of `value`, placed at `depth`, against both limits.
    fn count_copy(&mut self, value: &Value, depth: usize) -> anyhow::Result<()> {
        check_depth(depth)?;
        self.copied_bytes += size_of::<Value>() + value.as_str().map_or(0, str::len);
        ensure!(
            self.copied_bytes <= MAX_COPIED_BYTES,
            "aliases expand to more than {MAX_COPIED_BYTES} bytes"
        );

        for item in value.as_array().into_iter().flatten() {
            self.count_copy(item, depth + 1)?;
        }
        for (key, item) in value.as_object().into_iter().flatten() {
            self.copied_bytes += size_of::<String>() + key.len();
            self.count_copy(item, depth + 1)?;
        }
        Ok(())
    }
}

fn check_depth(depth: usize) -> anyhow::Result<()> {
    ensure!(depth <= MAX_DEPTH, "values are nested more than {MAX_DEPTH} levels deep");
    Ok(())
}

/// Infers the type of an unquoted scalar (YAML 1.2, section 10.3.2).
fn plain_scalar(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "true" | "True" | "TRUE" => true.into(),
        "false" | "False" | "FALSE" => false.into(),
        _ => text.parse().map_or_else(|_| text.into(), Value::Number),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// See yaml.org/type/merge.html.
    #[test]
    fn own_keys_win_over_merged_ones_and_earlier_merges_over_later_ones() {
        let text = "- &a {x: 1, y: 1}\n- &b {y: 2, z: 2}\n- <<: [*a, *b]\n  x: 3\n";
        assert_eq!(yaml_as_json(text).expect("valid YAML")[2], json!({"x": 3, "y": 1, "z": 2}));
    }

    #[test]
    fn only_unquoted_scalars_become_numbers_and_booleans() {
        let json = yaml_as_json("a: [1, 0.5, '1', 100m, true, \"true\", ~, '']\nb:\n").expect("valid YAML");
        assert_eq!(json, json!({"a": [1, 0.5, "1", "100m", true, "true", null, ""], "b": null}));
    }

    #[test]
    fn there_must_be_exactly_one_document() {
        assert!(yaml_as_json("").is_err());
        assert!(yaml_as_json("a: 1\n---\nb: 2").is_err());
    }

    #[test]
    fn alias_bombs_and_deep_nesting_are_rejected() {
        let mut wide = format!("a0: &a0 {}\n", "x".repeat(100_000));
        let mut deep = "a0: &a0 x\n".to_owned();
        for level in 1..100 {
            let alias = format!("*a{}", level - 1);
            wide += &format!("a{level}: &a{level} [{alias}, {alias}]\n");
            deep += &format!("a{level}: &a{level} [{alias}]\n");
        }

        for text in [&wide, &deep, &"- ".repeat(10_000), "&a [*a]"] {
            assert!(yaml_as_json(text).is_err());
        }
    }
}
