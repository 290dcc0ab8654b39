//! Renders a layout as text for a terminal.

mod bars;
mod histograms;
mod table;

use console::Style;
use rumormill_protocol::{
    printable,
    text::{paragraph, width},
};
use rumormill_results::Status;

use crate::layout::{Block, Fact, Layout, threshold_line};

pub use self::table::table;

/// The line width, in columns, if the output is not a terminal.
pub const WIDTH: usize = 80;

/// What the terminal shows besides the result.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Whether to use ANSI colors. They are the only control characters in the output.
    pub has_color: bool,
    /// The terminal's width in columns, if there is one.
    pub line_width: Option<usize>,
    /// Lines before the status. They aren't wrapped, so that commands can be copied.
    pub hints: Vec<String>,
    /// The text after the status, usually the path of the HTML report.
    pub location: String,
}

/// Conditions, tables, headlines, thresholds, warnings and status, separated by blank lines.
pub fn render(layout: &Layout, options: &Options) -> String {
    let line_width = options.line_width.unwrap_or(WIDTH);
    let plain = || Style::new().force_styling(options.has_color);

    let mut parts = Vec::new();
    parts.extend(layout.blocks.iter().map(|block| match block {
        Block::Table(content) => table::render(content, line_width, options.has_color),
        Block::Facts(content) => facts(line_width, content),
        Block::Histogram(distribution, histogram) => histograms::render(*distribution, histogram, line_width),
    }));
    parts.push(
        layout
            .headlines
            .iter()
            .map(|line| paint(&paragraph(line_width, "", line), &plain().bold()))
            .collect(),
    );

    let thresholds = layout.thresholds.iter().map(|result| {
        item(
            line_width,
            &threshold_line(result),
            &if result.passed { plain().green() } else { plain().red() },
        )
    });
    parts.push(thresholds.collect());
    let position = if layout.leads_with_findings { parts.len() } else { 0 };
    parts.insert(position, paint(&facts(line_width, &layout.conditions), &plain().dim()));

    let warnings = layout.warning_lines().map(|(warning, line)| {
        item(line_width, &line, &if warning.invalidates { plain().red() } else { plain().yellow() })
    });
    parts.push(warnings.collect());
    parts.extend(layout.conclusion.iter().map(|line| paint(&printable(line), &plain().bold())));

    let style = if layout.status >= Status::Fail { plain().red() } else { plain().green() };
    let status = format!("{}  {}", style.bold().apply_to(layout.status), printable(&options.location));
    let hints: String = options.hints.iter().map(|hint| format!("hint: {}\n", printable(hint))).collect();
    parts.push(format!("{hints}{}\n", status.trim_end()));

    parts.retain(|part| !part.is_empty());
    parts.join("\n")
}

/// Labeled lines, aligned and wrapped.
pub fn facts(line_width: usize, facts: &[Fact]) -> String {
    let label_width = facts.iter().map(|fact| width(&printable(&fact.label))).max().unwrap_or(0);
    let lines = facts
        .iter()
        .map(|fact| paragraph(line_width, &format!("{:label_width$}  ", printable(&fact.label)), &fact.text));
    lines.collect()
}

fn item(line_width: usize, line: &Fact, style: &Style) -> String {
    paint(&paragraph(line_width, &format!("{} ", line.label), &line.text), style)
}

/// Styles each line separately, so that no color leaks if the output is truncated.
fn paint(text: &str, style: &Style) -> String {
    text.lines().map(|line| format!("{}\n", style.apply_to(line))).collect()
}
