//! The beginning of each report: in the terminal, on a page and on a slide.

use rumormill_protocol::text::paragraph;

/// The answer of a study, and the conditions under which it holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// One sentence with the main number.
    pub finding: String,
    /// The further sentences of the answer.
    pub remarks: String,
    /// Backend, clock, nodes and workload, as one line.
    pub conditions: String,
}

impl Header {
    /// The first sentence of `answer` becomes the finding.
    pub fn new(answer: &str, conditions: String) -> Self {
        let (finding, remarks) = answer.split_at(answer.find(". ").map_or(answer.len(), |stop| stop + 1));
        Self { finding: finding.to_owned(), remarks: remarks.trim().to_owned(), conditions }
    }

    /// The text for the terminal: the finding, the conditions, this table, and the remarks.
    pub fn around(&self, table: &str) -> String {
        let head = lines(&self.finding) + &lines(&self.conditions);
        blocks([head, table.to_owned(), lines(&self.remarks)])
    }

    /// The finding without its full stop.
    pub(crate) fn title(&self) -> &str {
        self.finding.trim_end_matches('.')
    }
}

/// A paragraph for the terminal. Empty for an empty text.
pub(crate) fn lines(text: &str) -> String {
    if text.trim().is_empty() { String::new() } else { paragraph("", text) }
}

/// Joins blocks of lines with an empty line between them.
pub(crate) fn blocks(all: impl IntoIterator<Item = String>) -> String {
    all.into_iter().filter(|block| !block.is_empty()).collect::<Vec<_>>().join("\n")
}

/// A text with a capital first letter.
pub(crate) fn capitalised(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}
