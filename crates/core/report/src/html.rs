//! Renders a layout as a self-contained HTML page, which is both the saved report and the live view.
//!
//! All text is escaped, and the content security policy allows only our own script. That script adds tooltips
//! and legend toggles, and unpacks what would make the file large. The overview needs none of that.

mod charts;
mod choices;
mod figures;
mod live;
mod packed;
mod report;
mod row_page;
mod table;

use base64::{Engine, prelude::BASE64_STANDARD};
use maud::{DOCTYPE, Html, html};
use ring::digest::{SHA256, digest};
use rumormill_results::{Invocation, is_hidden, text::unbreakable_words};

use crate::{
    chart::style::stylesheet,
    layout::{Block, Fact, Layout, Tone},
    link::RowLink,
};

pub use self::{live::live_page, report::report};

const STYLE: &str = include_str!("html/style.css");
const SCRIPT: &str = include_str!("html/page.js");
const LIVE_SCRIPT: &str = concat!(include_str!("html/page.js"), include_str!("html/live.js"));

/// The prefix that distinguishes our reports from a user's files.
pub(crate) const BEGINNING: &str = concat!(
    r#"<!DOCTYPE html><html lang="en"><head><meta charset="utf-8">"#,
    r#"<meta name="viewport" content="width=device-width, initial-scale=1">"#,
    r#"<meta name="color-scheme" content="light dark">"#,
);

/// The origin of a saved report, from the summary that it embeds for scripts.
pub fn embedded_invocation(page: &str) -> Option<Invocation> {
    let (_, rest) = page.split_once(r#"id="summary">"#)?;
    serde_json::from_str(rest.split_once("</script>")?.0).ok()
}

/// The parts of a page that don't come from its [`Layout`].
#[derive(Default)]
struct Page {
    /// The charts or tables that answer the question.
    lead: Html,
    /// What follows the warnings.
    body: Html,
    /// The [`folded`] sections at the end.
    folds: Html,
    /// The pages of single rows, which take the place of everything else while one is open.
    rows: Html,
    /// The progress bar, if the command is still running.
    progress: Option<Html>,
}

impl Page {
    fn render(&self, layout: &Layout) -> String {
        let (status, script, connections) = match self.progress {
            Some(_) => ("RUNNING".to_owned(), LIVE_SCRIPT, "; connect-src 'self'"),
            None => (layout.status_text(), SCRIPT, ""),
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
                    style { (Html::from_already_escaped(stylesheet())) (Html::from_already_escaped_const(STYLE)) }
                }
                body {
                    main { (Html::from_already_escaped(without_hidden(&self.content(layout, &status).into_string()))) }
                    div id="cursor" hidden {}
                    table id="tooltip" hidden {}
                    script { (Html::from_already_escaped(script)) }
                }
            }
        };
        page.into_string() + "\n"
    }

    fn content(&self, layout: &Layout, status: &str) -> Html {
        let Invocation { command, started_at, .. } = &layout.invocation;
        let passed: Vec<_> =
            layout.notices().into_iter().filter(|notice| notice.tone == Tone::Good).collect();
        html! {
            header {
                b { "rumormill" }
                code { (command.trim_start_matches("rumormill ")) }
                time datetime=(started_at) { (started_at.split('T').next().unwrap_or_default()) }
                @if let Some(bar) = &self.progress { (bar) }
                span #status.(tone_class(if self.progress.is_none() { layout.tone() } else { None })) { (status) }
            }
            h1 { (prose(&layout.title)) }
            p { (prose(&layout.setting)) " " (prose(&layout.remark)) }
            (notices(layout, Tone::Bad))
            div #lead { (self.lead) }
            (notices(layout, Tone::Warning))
            (self.body)
            dl.card #conditions {
                (facts(&layout.conditions))
                @if !passed.is_empty() {
                    div {
                        dt { "checks" }
                        @for line in passed { dd { span.good { (line.marker) } " " (prose(&line.text)) } }
                    }
                }
            }
            (self.folds)
            (self.rows)
        }
    }
}

fn notices(layout: &Layout, tone: Tone) -> Html {
    let lines: Vec<_> = layout.notices().into_iter().filter(|notice| notice.tone == tone).collect();
    html! {
        @if !lines.is_empty() {
            ul.card.notices.(tone_class(Some(tone))) {
                @for line in lines { li { (line.marker) " " span { (prose(&line.text)) } } }
            }
        }
    }
}

const fn tone_class(tone: Option<Tone>) -> &'static str {
    match tone {
        Some(Tone::Good) => "good",
        Some(Tone::Warning) => "warn",
        Some(Tone::Bad) => "bad",
        None => "",
    }
}

fn linked(text: &str, link: Option<&RowLink>) -> Html {
    html! { @if let Some(link) = link { a href={ "#" (link.id) } aria-label=(link.name) { (text) } } @else { (text) } }
}

/// A card with tables and facts, or nothing if it would be empty.
fn blocks_card(blocks: &[Block]) -> Html {
    let content = html! {
        @for block in blocks {
            @match block {
                Block::Table(content) if !content.is_empty() => (table::render(content)),
                Block::Facts(content) if !content.is_empty() => dl { (facts(content)) },
                _ => {},
            }
        }
    };
    unless_empty(content, |content| html! { section.card { (content) } })
}

fn facts(facts: &[Fact]) -> Html {
    html! { @for fact in facts { div { dt { (fact.label) } dd { (prose(&fact.text)) } } } }
}

/// Text that doesn't wrap between a number and its unit. Unlike no-break spaces, spans keep it searchable.
fn prose(text: &str) -> Html {
    html! {
        @for (index, words) in unbreakable_words(text).iter().enumerate() {
            @if index > 0 { " " }
            @if let [word] = words[..] { (word) } @else { span.nowrap { (words.join(" ")) } }
        }
    }
}

/// A section that opens on click, or nothing if it would be empty.
fn folded(title: &str, content: Html) -> Html {
    unless_empty(content, |content| html! { details { summary { (title) } (packed::if_large(content)) } })
}

fn unless_empty(content: Html, wrap: impl FnOnce(Html) -> Html) -> Html {
    let content = content.into_string();
    if content.is_empty() { Html::default() } else { wrap(Html::from_already_escaped(content)) }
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
        let page = Page { folds: html! { pre { "c\u{202e}d\n<e>" } }, ..Page::default() }.render(&layout);
        assert!(page.starts_with(BEGINNING), "{page}");
        assert!(page.contains("<title>OK a b</title>"), "{page}");
        assert!(page.contains("<pre>c d\n&lt;e&gt;</pre>"), "{page}");
    }

    #[test]
    fn a_number_stays_with_its_unit() {
        assert_eq!(prose("3 nodes < 5 ms").into_string(), r#"3 nodes &lt; <span class="nowrap">5 ms</span>"#);
    }
}
