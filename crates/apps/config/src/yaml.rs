//! Reads YAML with anchors and merge keys. `saphyr-parser` reads the syntax.

use std::collections::BTreeMap;

use saphyr_parser::{Event, Parser, ScalarStyle, Span, StrInput};
use serde_json::Value as Json;
use thiserror::Error;

use crate::tree::{DEPTH_MAX, Entry, SyntaxError, Text, Tree};

/// Limit for the memory of all copies that aliases make. Without it, a short file could fill the memory.
const COPIED_BYTES_MAX: usize = 64 << 20;

/// The messages of the parser about a line inside of brackets that begins too far left.
const INDENTATION_PROBLEMS: [&str; 2] = ["invalid indentation", "invalid indentation in flow construct"];

/// Limit for such lines. The parser starts again for each of them.
const INDENTED_LINES_MAX: usize = 256;

/// These characters replace the braces of `${NAME}` for the parser. Loki expands variables first, so they can be inside of `[ ]`.
const MASKED_OPEN: char = '\u{e000}';
const MASKED_CLOSE: char = '\u{e001}';

/// Returns the documents of a file. An error names the line.
pub(crate) fn parse(text: &str) -> Result<Vec<Tree>, SyntaxError> {
    let mut text = mask_variables(text);
    // The parsers of Go accept any indentation inside of `[ ]` and `{ }`, and Helm is written in Go.
    for _ in 0..INDENTED_LINES_MAX {
        match documents(&text) {
            Err(error) if INDENTATION_PROBLEMS.iter().any(|problem| error.problem.ends_with(problem)) => {
                let start = text.split_inclusive('\n').take(error.line - 1).map(str::len).sum();
                text.insert_str(start, &" ".repeat(DEPTH_MAX));
            }
            result => return result,
        }
    }
    documents(&text)
}

/// The reason why a text is not one document of YAML or JSON.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum YamlError {
    /// The text is damaged.
    #[error("line {line}: {problem}")]
    Syntax {
        /// Line number, from 1.
        line: usize,
        /// The problem and its fix.
        problem: String,
    },
    /// The text has this number of documents.
    #[error("it has {0} documents instead of one")]
    Documents(usize),
}

/// Reads one document of YAML or JSON.
///
/// # Errors
/// If the text is damaged, or has another number of documents.
pub fn yaml_as_json(text: &str) -> Result<Json, YamlError> {
    let documents =
        parse(text).map_err(|SyntaxError { line, problem }| YamlError::Syntax { line, problem })?;
    let count = documents.len();
    let [document] = documents.try_into().map_err(|_| YamlError::Documents(count))?;
    Ok(to_json(document))
}

fn to_json(tree: Tree) -> Json {
    match tree {
        Tree::Text(Text { content, is_plain: false, .. }) => content.into(),
        Tree::Text(Text { content, .. }) => match content.as_str() {
            "" => Json::Null,
            "true" | "True" | "TRUE" => true.into(),
            "false" | "False" | "FALSE" => false.into(),
            number => number.parse().map_or_else(|_| number.into(), Json::Number),
        },
        Tree::List(items) => items.into_iter().map(to_json).collect(),
        Tree::Table(entries) => entries.into_iter().map(|entry| (entry.name, to_json(entry.value))).collect(),
    }
}

fn documents(text: &str) -> Result<Vec<Tree>, SyntaxError> {
    let mut reader =
        YamlReader { parser: Parser::new_from_str(text), anchors: BTreeMap::new(), copied_bytes: 0 };
    let mut documents = Vec::new();
    loop {
        match reader.next()? {
            (Event::StreamEnd, _) => return Ok(documents),
            (Event::DocumentStart(_), _) => documents.extend(reader.tree(0)?),
            _ => {}
        }
    }
}

fn mask_variables(text: &str) -> String {
    let mut masked = String::new();
    let mut open = 0;
    for letter in text.chars() {
        match letter {
            '{' if open > 0 || masked.ends_with('$') => {
                open += 1;
                masked.push(MASKED_OPEN);
            }
            '}' if open > 0 => {
                open -= 1;
                masked.push(MASKED_CLOSE);
            }
            '\n' => {
                open = 0;
                masked.push(letter);
            }
            _ => masked.push(letter),
        }
    }
    masked
}

struct YamlReader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Tree>,
    copied_bytes: usize,
}

impl<'a> YamlReader<'a> {
    fn next(&mut self) -> Result<(Event<'a>, Span), SyntaxError> {
        let event = self.parser.next().unwrap_or(Ok((Event::StreamEnd, Span::default())));
        event.map_err(|error| {
            SyntaxError::new(
                error.marker().line(),
                format!("rumormill cannot read this YAML: {}", error.info()),
            )
        })
    }

    /// Reads the next value. `None` at the end of a table or list.
    fn tree(&mut self, depth: usize) -> Result<Option<Tree>, SyntaxError> {
        let (event, span) = self.next()?;
        let line = span.start.line();
        if depth > DEPTH_MAX {
            return Err(too_deep(line));
        }
        let (anchor, tree) = match event {
            Event::Scalar(content, style, anchor, _) => (anchor, Tree::Text(scalar(&content, style, span))),
            Event::MappingStart(anchor, _) => (anchor, self.table(line, depth)?),
            Event::SequenceStart(anchor, _) => {
                let mut items = Vec::new();
                while let Some(item) = self.tree(depth + 1)? {
                    items.push(item);
                }
                (anchor, Tree::List(items))
            }
            Event::Alias(anchor) => return self.copy(anchor, line, depth).map(Some),
            _ => return Ok(None),
        };
        if anchor != 0 {
            self.anchors.insert(anchor, tree.clone());
        }
        Ok(Some(tree))
    }

    fn table(&mut self, line: usize, depth: usize) -> Result<Tree, SyntaxError> {
        let mut entries = Vec::new();
        let mut merged = Vec::new();
        let mut is_placeholder = false;
        while let Some(key) = self.tree(depth + 1)? {
            let Some(value) = self.tree(depth + 1)? else { break };
            match (key, value) {
                (Tree::Text(key), Tree::List(tables)) if key.content == "<<" => merged.extend(tables),
                (Tree::Text(key), table) if key.content == "<<" => merged.push(table),
                (Tree::Text(key), value) => {
                    entries.push(Entry { line: key.line, name: key.content, value });
                }
                // To YAML, the `{{ name }}` of a template is a table whose key is a table.
                _ => is_placeholder = true,
            }
        }
        if is_placeholder && entries.is_empty() {
            return Ok(Tree::Text(Text::new(line, "{{ }}")));
        }
        // The table's own keys win, and then those of earlier merged tables.
        for table in merged {
            let Tree::Table(mut inherited) = table else { continue };
            inherited.retain(|entry| entries.iter().all(|own| own.name != entry.name));
            entries.extend(inherited);
        }
        Ok(Tree::Table(entries))
    }

    /// The value of an alias. It keeps the lines of its anchor.
    fn copy(&mut self, anchor: usize, line: usize, depth: usize) -> Result<Tree, SyntaxError> {
        let tree =
            self.anchors.get(&anchor).ok_or_else(|| SyntaxError::new(line, "an alias contains itself"))?;
        self.copied_bytes += bytes(tree, depth).ok_or_else(|| too_deep(line))?;
        if self.copied_bytes > COPIED_BYTES_MAX {
            return Err(SyntaxError::new(line, format!("aliases copy more than {COPIED_BYTES_MAX} bytes")));
        }
        Ok(tree.clone())
    }
}

fn too_deep(line: usize) -> SyntaxError {
    SyntaxError::new(line, format!("more than {DEPTH_MAX} tables and lists are inside each other"))
}

/// The memory of a tree. `None` if it is too deep for a place at this depth.
fn bytes(tree: &Tree, depth: usize) -> Option<usize> {
    if depth > DEPTH_MAX {
        return None;
    }
    let inner = match tree {
        Tree::Text(text) => Some(text.content.len()),
        Tree::List(items) => items.iter().map(|item| bytes(item, depth + 1)).sum(),
        Tree::Table(entries) => {
            entries.iter().map(|entry| Some(entry.name.len() + bytes(&entry.value, depth + 1)?)).sum()
        }
    };
    Some(size_of::<Entry>() + inner?)
}

fn scalar(content: &str, style: ScalarStyle, span: Span) -> Text {
    let content = content.replace(MASKED_OPEN, "{").replace(MASKED_CLOSE, "}");
    let line = span.start.line();
    let text = match style {
        ScalarStyle::Plain if matches!(content.as_str(), "~" | "null" | "Null" | "NULL") => {
            Text::new(line, "")
        }
        // The span of a block begins at its `|`.
        ScalarStyle::Literal => Text { keeps_lines: true, ..Text::new(line + 1, content) },
        _ => Text::new(line, content),
    };
    Text { is_plain: style == ScalarStyle::Plain, ..text }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rules are those of yaml.org/type/merge.html.
    #[test]
    fn own_keys_win_over_merged_ones_and_earlier_tables_over_later_ones() {
        let text = "- &a {x: 1, y: 1}\n- &b {y: 2, z: 2}\n- <<: [*a, *b]\n  x: 3\n";
        assert_eq!(parse(text).expect("YAML")[0].outline(), "[(x=1 y=1) (y=2 z=2) (x=3 y=1 z=2)]");
    }

    /// The types are those of YAML 1.2, section 10.3.2.
    #[test]
    fn only_scalars_without_quotation_marks_become_numbers_and_flags() {
        let json = yaml_as_json("a: [1, 0.5, '1', 100m, true, \"true\", ~, '']\nb:\n");
        assert_eq!(
            json,
            Ok(serde_json::json!({"a": [1, 0.5, "1", "100m", true, "true", null, ""], "b": null}))
        );
        assert!(yaml_as_json("a: 1\n---\nb: 2").is_err());
    }

    #[test]
    fn variables_can_be_inside_of_brackets() {
        assert_eq!(parse("a: [${B:-c}, d]").expect("YAML")[0].outline(), "(a=[${B:-c} d])");
    }

    #[test]
    fn a_short_file_fills_neither_the_memory_nor_the_stack() {
        let mut wide = format!("a0: &a0 {}\n", "x".repeat(100_000));
        let mut deep = "a0: &a0 x\n".to_owned();
        for level in 1..100 {
            let alias = format!("*a{}", level - 1);
            wide += &format!("a{level}: &a{level} [{alias}, {alias}]\n");
            deep += &format!("a{level}: &a{level} [{alias}]\n");
        }
        assert!(parse(&wide).expect_err("too large").problem.contains("aliases copy"));
        assert!(parse(&deep).expect_err("too deep").problem.contains("inside each other"));
        assert!(parse(&"- ".repeat(10_000)).is_err());
        assert!(parse("&a [*a]").is_err());
    }
}
