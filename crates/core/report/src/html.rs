//! Renders a layout as a self-contained HTML page, without scripts or network access. All text is escaped.

mod charts;
mod report;

use maud::{DOCTYPE, Markup, PreEscaped, html};
use rumormill_protocol::is_hidden;

pub use self::charts::large_charts;
pub use self::report::report;
use crate::{
    chart::{CHARTS, COLORS},
    layout::{Block, Fact, Layout, Table, threshold_line},
    summary::Status,
};

const STYLE: &str = include_str!("html/style.css");

/// The prefix that distinguishes our reports from a user's files.
pub(crate) const BEGINNING: &str = concat!(
    r#"<!DOCTYPE html><html lang="en"><head><meta charset="utf-8">"#,
    r#"<meta name="viewport" content="width=device-width, initial-scale=1">"#,
    r#"<meta name="color-scheme" content="light dark">"#,
);

/// A complete page: the summary, followed by `details`.
pub fn page(layout: &Layout, details: Markup) -> String {
    let body = html! { (summary(layout)) (details) };
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                meta http-equiv="Content-Security-Policy"
                    content="default-src 'none'; style-src 'unsafe-inline'; img-src data:";
                link rel="icon" href="data:,";
                title { (layout.status) " " (without_hidden(&layout.title)) }
                style { (PreEscaped(COLORS)) (PreEscaped(CHARTS)) (PreEscaped(STYLE)) }
            }
            body { main { (PreEscaped(without_hidden(&body.into_string()))) } }
        }
    };
    page.into_string() + "\n"
}

fn summary(layout: &Layout) -> Markup {
    html! {
        header {
            h1 {
                span id="status" class=(color(layout.status < Status::Fail)) { (layout.status) }
                " " (layout.title)
            }
            p.note { code { (layout.invocation.command) } " " (layout.invocation.started_at) }
        }
        div id="conditions" { (facts(&layout.conditions)) }
        div id="figures" { @for content in &layout.blocks { (block(content)) } }
        @for headline in &layout.headlines { p.headline { (headline) } }
        ul id="thresholds" {
            @for result in &layout.thresholds { (item(&threshold_line(result), color(result.passed))) }
        }
        ul id="warnings" {
            @for (warning, line) in layout.warning_lines() {
                (item(&line, if warning.invalidates { "bad" } else { "warn" }))
            }
        }
    }
}

const fn color(is_good: bool) -> &'static str {
    if is_good { "good" } else { "bad" }
}

fn item(line: &Fact, class: &str) -> Markup {
    html! { li { span class=(class) { (line.label) } " " (line.text) } }
}

fn block(block: &Block) -> Markup {
    match block {
        Block::Table(content) => table(content),
        Block::Facts(content) => facts(content),
        Block::Histogram(..) => Markup::default(),
    }
}

fn facts(facts: &[Fact]) -> Markup {
    html! { dl { @for fact in facts { dt { (fact.label) } dd { (fact.text) } } } }
}

/// A table that scrolls sideways if it is too wide.
pub fn table(table: &Table) -> Markup {
    html! {
        div.scroll { table.cells {
            thead { tr {
                td.text { (table.title) }
                @for heading in table.headings() { th scope="col" { (heading) } }
            } }
            @for (label, cells) in &table.rows {
                @if cells.is_empty() {
                    tr { th scope="rowgroup" colspan=(table.columns.len() + 1) { (label) } }
                } @else {
                    tr { th scope="row" { (label) } @for cell in cells { td { (cell) } } }
                }
            }
        } }
    }
}

/// A titled section with `id` as its anchor.
pub fn section(title: &str, id: &str, content: Markup) -> Markup {
    html! {
        section id=(id) {
            h2 { (title) }
            (content)
        }
    }
}

/// Replaces control and invisible characters, except newlines, with spaces.
fn without_hidden(text: &str) -> String {
    text.replace(|c: char| c != '\n' && is_hidden(c), " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_has_the_expected_prefix_and_no_control_characters() {
        let layout = Layout { title: "a\u{1b}b".to_owned(), ..Layout::default() };
        let page = page(&layout, html! { pre { "c\u{202e}d\n<e>" } });
        assert!(page.starts_with(BEGINNING), "{page}");
        assert!(page.contains("<title>OK a b</title>"), "{page}");
        assert!(page.contains("<pre>c d\n&lt;e&gt;</pre>"), "{page}");
    }
}
