//! Markdown, for `summary.md` and comments on pull requests.

use itertools::Itertools;
use rumormill_results::is_hidden;

use crate::layout::{Block, Fact, Layout, Table, Tone};

/// The prefix that distinguishes our summaries from a user's files.
pub(crate) const BEGINNING: &str = "### rumormill ";

/// The answer and the status as a heading, followed by the tables, the checks and the conditions.
pub fn render(layout: &Layout) -> String {
    let mut parts = vec![format!("{BEGINNING}· {}: {}\n", escape(&layout.title), layout.status_text())];
    parts.push(escape(&layout.remark) + "\n");
    parts.extend(layout.blocks.iter().map(|block| match block {
        Block::Table(content) => table(content),
        Block::Facts(facts) => list(facts),
        Block::Histograms(_) => String::new(),
    }));
    parts.push(layout.notices().iter().map(|notice| item(&notice.marker, &notice.text)).collect());
    parts.push(list(&layout.conditions));

    parts.retain(|part| !part.trim().is_empty());
    parts.join("\n")
}

fn list(facts: &[Fact]) -> String {
    facts.iter().map(|fact| item(&fact.label, &fact.text)).collect()
}

fn item(label: &str, text: &str) -> String {
    format!("- **{}** {}\n", escape(label), escape(text))
}

/// A table with right-aligned values. Section headings and failing cells are bold.
pub fn table(table: &Table) -> String {
    let mut text = line(&escape(&table.title), table.columns.iter().map(|column| escape(&column.name())));
    text += &line("---", table.columns.iter().map(|_| "---:".to_owned()));
    for row in &table.rows {
        let label = words([row.tone.map_or("", Tone::symbol), &row.label], row.cells.is_empty());
        let cells =
            row.cells.iter().map(|cell| words([&cell.text, &cell.spread], cell.tone == Some(Tone::Bad)));
        text += &line(&label, cells);
    }
    text
}

fn words(parts: [&str; 2], is_bold: bool) -> String {
    let text = escape(parts.join(" ").trim());
    if is_bold { format!("**{text}**") } else { text }
}

fn line(first: &str, mut cells: impl Iterator<Item = String>) -> String {
    format!("| {first} | {} |\n", cells.join(" | "))
}

/// Escapes text so that it stays on one line and can't inject Markdown or @-mentions.
pub fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\\' | '|' | '*' | '_' | '`' | '[' | ']' | '#' | '~' => escaped.extend(['\\', c]),
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '&' => escaped += "&amp;",
            '@' => escaped += "&#64;",
            c if is_hidden(c) => escaped.push(' '),
            c => escaped.push(c),
        }
    }
    escaped
}
