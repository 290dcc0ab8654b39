use rumormill_metrics::{RunResult, VerdictStatus};

use crate::{chart::escape, notes::said_once};

/// The verdict with its reasons.
pub(super) fn verdict(result: &RunResult) -> String {
    let verdict = &result.verdict;
    let reasons = sentences("Reasons", "reason", &said_once(&verdict.reasons, &result.variants));
    if verdict.only_times {
        let meaning = "The machine was busy. The bytes are valid, but metrics marked ! describe the machine and not the protocol.";
        return section(verdict.status, "Times not valid: saturated", meaning, &reasons);
    }
    stated(verdict.status, &reasons)
}

/// The warnings. Empty if there are none.
pub(super) fn warnings(result: &RunResult) -> String {
    let warnings = sentences("Warnings", "warning", &said_once(&result.verdict.warnings, &result.variants));
    if warnings.is_empty() { warnings } else { format!("<section id=\"warnings\">\n{warnings}</section>\n") }
}

/// The explanation of a status, followed by `more`.
pub(super) fn stated(status: VerdictStatus, more: &str) -> String {
    let (heading, meaning) = match status {
        VerdictStatus::Valid => ("Valid", "The metrics describe the protocol."),
        VerdictStatus::Saturated => (
            "Not valid: saturated",
            "The machine was overloaded, so the metrics describe the machine and not the protocol.",
        ),
        VerdictStatus::Invalid => {
            ("Not valid: invalid", "Data is missing, so the metrics say nothing about the protocol.")
        }
    };
    section(status, heading, meaning, more)
}

fn section(status: VerdictStatus, heading: &str, meaning: &str, more: &str) -> String {
    format!(
        "<section id=\"verdict\" class=\"{status}\" data-status=\"{status}\">\n<h2>{heading}</h2>\n<p>{meaning}</p>\n{more}</section>\n"
    )
}

fn sentences(title: &str, class: &str, all: &[String]) -> String {
    if all.is_empty() {
        return String::new();
    }
    let items: String = all.iter().map(|text| item(text)).collect();
    format!("<h3>{title}</h3>\n<ul class=\"{class}\">\n{items}</ul>\n")
}

/// Highlights the last sentence, because it contains the advice.
fn item(text: &str) -> String {
    match text.trim_end().trim_end_matches('.').rsplit_once(". ") {
        Some((meaning, advice)) => {
            format!("<li>{}. <strong>{}.</strong></li>\n", escape(meaning), escape(advice))
        }
        None => format!("<li>{}</li>\n", escape(text)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_is_highlighted() {
        assert_eq!(
            item("delta: Nodes woke up 1.50 ms late. Run fewer nodes."),
            "<li>delta: Nodes woke up 1.50 ms late. <strong>Run fewer nodes.</strong></li>\n"
        );
        assert_eq!(item("<b>"), "<li>&lt;b&gt;</li>\n");
    }
}
