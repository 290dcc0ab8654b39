//! Renders a layout as text for a terminal.

mod histograms;
mod table;

use console::{Style, measure_text_width as width};
use rumormill_results::{printable, text::paragraph};

use crate::layout::{Block, Fact, Layout, Tone};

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

#[derive(Clone, Copy)]
struct Palette {
    has_color: bool,
}

impl Palette {
    const fn plain(self) -> Style {
        Style::new().force_styling(self.has_color)
    }

    const fn tone(self, tone: Option<Tone>) -> Style {
        match tone {
            Some(Tone::Good) => self.plain().green(),
            Some(Tone::Warning) => self.plain().yellow(),
            Some(Tone::Bad) => self.plain().red(),
            None => self.plain(),
        }
    }
}

/// The conditions and the blocks, followed by the warnings, the checks, the answer and the status.
pub fn render(layout: &Layout, options: &Options) -> String {
    let line_width = options.line_width.unwrap_or(WIDTH);
    let palette = Palette { has_color: options.has_color };

    let mut parts = vec![paint(&facts(line_width, &layout.conditions), &palette.plain().dim())];
    parts.extend(layout.blocks.iter().map(|block| match block {
        Block::Table(content) => table::render(content.clone(), line_width, palette),
        Block::Facts(content) => facts(line_width, content),
        Block::Histograms(content) => histograms::render(content, line_width, palette),
    }));
    parts.retain(|part| !part.is_empty());
    let mut text = parts.join("\n");
    text += &paint(paragraph(line_width, "", &layout.remark).trim_end(), &palette.plain().dim());
    text.push('\n');

    for notice in layout.notices() {
        let lines = paragraph(line_width, &format!("{} ", notice.marker), &notice.text);
        let marker = palette.tone(Some(notice.tone)).apply_to(&notice.marker);
        text += &lines.replacen(&notice.marker, &marker.to_string(), 1);
    }
    text.extend(options.hints.iter().map(|hint| format!("hint: {}\n", printable(hint))));
    text += &paint(&paragraph(line_width, "", &format!("{}.", layout.title)), &palette.plain().bold());

    let status = palette.tone(layout.tone()).bold().apply_to(layout.status_text());
    text + format!("{status}  {}", printable(&options.location)).trim_end() + "\n"
}

/// Labeled lines, aligned and wrapped.
pub fn facts(line_width: usize, facts: &[Fact]) -> String {
    let label_width = facts.iter().map(|fact| width(&printable(&fact.label))).max().unwrap_or(0);
    let lines = facts
        .iter()
        .map(|fact| paragraph(line_width, &pad(&printable(&fact.label), label_width + 2), &fact.text));
    lines.collect()
}

/// Unlike `format!`, this accepts any width, so a stranger's label can't cause a panic.
fn pad(text: &str, columns: usize) -> String {
    console::pad_str(text, columns, console::Alignment::Left, None).into_owned()
}

/// Styles each line separately, so that no color leaks if the output is truncated.
fn paint(text: &str, style: &Style) -> String {
    text.lines().map(|line| format!("{}\n", style.apply_to(line.trim_end()))).collect()
}
