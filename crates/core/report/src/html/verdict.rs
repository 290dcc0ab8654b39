use std::collections::BTreeSet;

use maud::{Markup, html};
use rumormill_metrics::{RunResult, VerdictStatus};
use rumormill_protocol::printable;

use crate::notes::merged_sentences;

/// The verdict with its reasons.
pub(super) fn verdict(result: &RunResult) -> Markup {
    let verdict = &result.verdict;
    let reasons = sentences("Reasons", "reason", &merged_sentences(&verdict.reasons, &result.variants));
    if verdict.only_times {
        let meaning = "The machine was busy. The bytes are valid, \
            but metrics marked ! describe the machine and not the protocol.";
        return section(verdict.status, "Times not valid: saturated", meaning, reasons);
    }
    status_section(verdict.status, reasons)
}

/// The sentences that say what the models leave out.
pub(super) fn omissions(sentences: BTreeSet<&str>) -> Markup {
    html! { @for sentence in sentences { p class="note" { (printable(sentence)) } } }
}

/// The warnings. Empty if there are none.
pub(super) fn warnings(result: &RunResult) -> Markup {
    let warnings = merged_sentences(&result.verdict.warnings, &result.variants);
    html! {
        @if !warnings.is_empty() {
            section id="warnings" { (sentences("Warnings", "warning", &warnings)) }
        }
    }
}

/// The explanation of a status, followed by `details`.
pub(super) fn status_section(status: VerdictStatus, details: Markup) -> Markup {
    let (heading, meaning) = match status {
        VerdictStatus::Valid => ("Valid", "The metrics describe the protocol."),
        VerdictStatus::Saturated => (
            "Not valid: saturated",
            "The machine was overloaded, so the metrics describe the machine and not the protocol.",
        ),
        VerdictStatus::Invalid => {
            ("Not valid: incomplete", "Data is missing, so the metrics say nothing about the protocol.")
        }
    };
    section(status, heading, meaning, details)
}

fn section(status: VerdictStatus, heading: &str, meaning: &str, details: Markup) -> Markup {
    html! {
        section id="verdict" class=(status) data-status=(status) {
            h2 { (heading) }
            p { (meaning) }
            (details)
        }
    }
}

fn sentences(title: &str, class: &str, texts: &[String]) -> Markup {
    html! {
        @if !texts.is_empty() {
            h3 { (title) }
            ul class=(class) {
                @for text in texts { (item(text)) }
            }
        }
    }
}

/// Highlights the last sentence, because it contains the advice.
fn item(text: &str) -> Markup {
    match text.trim_end().trim_end_matches('.').rsplit_once(". ") {
        Some((meaning, advice)) => html! { li { (meaning) ". " strong { (advice) "." } } },
        None => html! { li { (text) } },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_is_highlighted() {
        assert_eq!(
            item("delta: Nodes woke up 1.50 ms late. Run fewer nodes.").into_string(),
            "<li>delta: Nodes woke up 1.50 ms late. <strong>Run fewer nodes.</strong></li>"
        );
        assert_eq!(item("<b>").into_string(), "<li>&lt;b&gt;</li>");
    }
}
