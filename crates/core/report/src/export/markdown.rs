//! Markdown, for `summary.md` and comments on pull requests.

use rumormill_protocol::is_hidden;

use crate::layout::{Block, Fact, Layout, Table, threshold_line};

/// The prefix that distinguishes our summaries from a user's files.
pub(crate) const BEGINNING: &str = "### rumormill ";

/// The status as a heading, followed by conditions, tables, headlines, thresholds and warnings.
pub fn render(layout: &Layout) -> String {
    let mut parts = vec![format!("{BEGINNING}· {}: {}\n", escape(&layout.title), layout.status)];
    parts.extend(layout.blocks.iter().map(|block| match block {
        Block::Table(content) => table(content),
        Block::Facts(facts) => list(facts.iter().cloned()),
        Block::Histogram(..) => String::new(),
    }));
    let position = if layout.leads_with_findings { parts.len() } else { 1 };
    parts.insert(position, list(layout.conditions.iter().cloned()));

    parts.extend(layout.headlines.iter().map(|headline| format!("**{}**\n", escape(headline))));
    parts.push(list(
        layout.thresholds.iter().map(threshold_line).chain(layout.warning_lines().map(|(_, line)| line)),
    ));
    parts.extend(layout.conclusion.iter().map(|line| format!("**{}**\n", escape(line))));

    parts.retain(|part| !part.is_empty());
    parts.join("\n")
}

fn list(facts: impl Iterator<Item = Fact>) -> String {
    facts.map(|fact| format!("- **{}** {}\n", escape(&fact.label), escape(&fact.text))).collect()
}

/// A table with right-aligned values.
pub fn table(table: &Table) -> String {
    let mut text = line(&escape(&table.title), table.headings().map(|heading| escape(&heading)).collect());
    text += &line("---", vec!["---:".to_owned(); table.columns.len()]);
    for (label, cells) in &table.rows {
        let label = if cells.is_empty() { format!("**{}**", escape(label)) } else { escape(label) };
        text += &line(&label, cells.iter().map(|cell| escape(cell)).collect());
    }
    text
}

/// Formats one table row.
pub fn line(first: &str, cells: Vec<String>) -> String {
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
