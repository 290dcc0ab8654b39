//! Renders a layout as a self-contained HTML page, which is both the saved report and the live view.
//!
//! All text is escaped, and the content security policy allows only our own script. That script adds tooltips
//! and legend toggles, so the page is complete without it.

mod charts;
mod live;
mod report;

use base64::{Engine, prelude::BASE64_STANDARD};
use maud::{DOCTYPE, Markup, PreEscaped, html};
use ring::digest::{SHA256, digest};
use rumormill_protocol::is_hidden;
use rumormill_results::Status;

use crate::{
    chart::{CHARTS, COLORS},
    layout::{Block, Fact, Layout, Table, Tone, machine, threshold_line},
};

pub use self::{charts::chart_grid, live::live_page, report::report};

const STYLE: &str = include_str!("html/style.css");
const SCRIPT: &str = include_str!("html/page.js");
const LIVE_SCRIPT: &str = concat!(include_str!("html/page.js"), include_str!("html/live.js"));

/// A longer table of key figures is folded, so that the main chart starts on the first screen.
const KEY_ROWS_MAX: usize = 8;

/// The prefix that distinguishes our reports from a user's files.
pub(crate) const BEGINNING: &str = concat!(
    r#"<!DOCTYPE html><html lang="en"><head><meta charset="utf-8">"#,
    r#"<meta name="viewport" content="width=device-width, initial-scale=1">"#,
    r#"<meta name="color-scheme" content="light dark">"#,
);

/// The parts of a page that don't come from its [`Layout`].
#[derive(Default)]
pub struct Page {
    /// The charts that answer the question, above the key figures.
    pub lead_chart: Markup,
    /// The chart below the key figures and the conditions.
    pub main_chart: Markup,
    /// The charts below the remaining tables.
    pub other_charts: Markup,
    /// The [`collapsed`] sections at the end.
    pub details: Markup,
    /// The progress bar, if the command is still running.
    pub progress: Option<Markup>,
}

impl Page {
    /// Renders the complete document. The key figures are the layout's cards, or else its first table.
    pub fn render(&self, layout: &Layout) -> String {
        let (status, script, connections) = match self.progress {
            Some(_) => ("RUNNING".to_owned(), LIVE_SCRIPT, "; connect-src 'self'"),
            None => (layout.status.to_string(), SCRIPT, ""),
        };
        // Browsers normalize line endings before hashing, and a checkout may have CRLF.
        let script = script.replace('\r', "");
        let hash = BASE64_STANDARD.encode(digest(&SHA256, script.as_bytes()));

        let page = html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    meta name="color-scheme" content="light dark";
                    meta http-equiv="Content-Security-Policy" content={
                        "default-src 'none'; style-src 'unsafe-inline'; img-src data:; "
                        "script-src 'sha256-" (hash) "'" (connections)
                    };
                    link rel="icon" href="data:,";
                    title { (status) " " (without_hidden(&layout.title)) }
                    style { (PreEscaped(COLORS)) (PreEscaped(CHARTS)) (PreEscaped(STYLE)) }
                }
                body {
                    main { (PreEscaped(without_hidden(&self.content(layout, &status).into_string()))) }
                    div id="cursor" hidden {}
                    table id="tooltip" hidden {}
                    script { (PreEscaped(script)) }
                }
            }
        };
        page.into_string() + "\n"
    }

    fn content(&self, layout: &Layout, status: &str) -> Markup {
        let mut tables = layout.blocks.iter().filter_map(|block| match block {
            Block::Table(table) => Some(table),
            _ => None,
        });
        let key_table = if layout.cards.is_empty() { tables.next() } else { None };

        html! {
            (self.header(layout, status))
            div id="lead-chart" { (self.lead_chart) }
            div id="figures" { (key_figures(layout, key_table)) }
            div id="conditions" { (facts(&layout.conditions)) }
            ul id="warnings" { (warnings(layout, false)) }
            div id="main-chart" { (self.main_chart) }
            (section("Statistics", "statistics", html! { @for content in tables { (table(content)) } }))
            (self.other_charts)
            div id="details" {
                (self.details)
                (collapsed("Machine", html! { p { (machine(&layout.invocation.machine)) } }))
            }
        }
    }

    fn header(&self, layout: &Layout, status: &str) -> Markup {
        let status_color = if self.progress.is_some() { "s0" } else { color(layout.status < Status::Fail) };
        html! {
            header {
                h1 {
                    span id="status" class=(status_color) { (status) } " " (layout.title)
                    @if let Some(bar) = &self.progress { (bar) }
                }
                p.note { time { (layout.invocation.started_at) } " " code { (layout.invocation.command) } }
                @for line in layout.conclusion.iter().chain(&layout.headlines) { p.headline { (line) } }
                ul id="thresholds" {
                    @for result in &layout.thresholds {
                        (item(&threshold_line(result), color(result.passed)))
                    }
                }
                ul id="errors" { (warnings(layout, true)) }
            }
        }
    }
}

/// The warnings that make the result invalid, or the others.
fn warnings(layout: &Layout, invalidates: bool) -> Markup {
    let lines = layout.warning_lines().filter(|(warning, _)| warning.invalidates == invalidates);
    html! { @for (_, line) in lines { (item(&line, if invalidates { "bad" } else { "warn" })) } }
}

fn key_figures(layout: &Layout, key_table: Option<&Table>) -> Markup {
    let all_facts = html! {
        @for block in &layout.blocks { @if let Block::Facts(content) = block { (facts(content)) } }
    };
    html! {
        @if layout.leads_with_findings { (all_facts) }
        @if let Some(content) = key_table {
            (table(content))
            @if content.rows.len() > KEY_ROWS_MAX {
                details { summary { "Show all " (content.rows.len()) " rows" } }
            }
        } @else {
            div.cards {
                @for card in &layout.cards {
                    div.card { (card.label) " " strong { (card.value) } " " (card.detail) }
                }
            }
        }
        @if !layout.leads_with_findings { (all_facts) }
    }
}

const fn color(is_good: bool) -> &'static str {
    if is_good { "good" } else { "bad" }
}

const fn tone_class(tone: Tone) -> &'static str {
    match tone {
        Tone::Good => "good",
        Tone::Warning => "warn",
        Tone::Bad => "bad",
    }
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
        div.scroll { table {
            thead { tr {
                td { (table.title) }
                @for heading in table.headings() { th scope="col" { (heading) } }
            } }
            @for (index, (label, cells)) in table.rows.iter().enumerate() {
                @if cells.is_empty() {
                    tr { th scope="rowgroup" colspan=(table.columns.len() + 1) { (label) } }
                } @else {
                    tr class=[table.tones.get(&index).copied().map(tone_class)] {
                        th scope="row" { (label) } @for cell in cells { td { (cell) } }
                    }
                }
            }
        } }
    }
}

/// A titled section with `id` as its anchor, or nothing if it would be empty.
fn section(title: &str, id: &str, content: Markup) -> Markup {
    html! { @if !content.0.is_empty() { section id=(id) { h2 { (title) } (content) } } }
}

/// A section that opens on click, or nothing if it would be empty.
pub fn collapsed(title: &str, content: Markup) -> Markup {
    html! { @if !content.0.is_empty() { details { summary { (title) } (content) } } }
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
        let page = Page { details: html! { pre { "c\u{202e}d\n<e>" } }, ..Page::default() }.render(&layout);
        assert!(page.starts_with(BEGINNING), "{page}");
        assert!(page.contains("<title>OK a b</title>"), "{page}");
        assert!(page.contains("<pre>c d\n&lt;e&gt;</pre>"), "{page}");
    }
}
