//! The place of rumormill's own node in a table, and the row of the table in the summary.

use rumormill_protocol::units;
use rumormill_report::markup::{escape, line};

/// The place of our own node among the libraries of a table.
#[derive(Clone, Debug)]
pub(super) struct OwnPlace {
    /// The name of its row.
    pub(super) name: String,
    /// The number of libraries that are better.
    pub(super) better: usize,
    /// The number of libraries in the table, with our own.
    pub(super) all: usize,
}

impl OwnPlace {
    /// A sentence for the reader, unless our node is first.
    pub(super) fn sentence(&self) -> Option<String> {
        (self.better > 0).then(|| format!("{} is not first: it has {}.", self.name, self.in_short()))
    }

    fn in_short(&self) -> String {
        format!("place {} of {}", self.better + 1, self.all)
    }
}

/// The head of the table of all questions.
pub(super) const SUMMARY_HEAD: &str = "| question | nodes | best | rumormill's node |\n|---|--:|---|---|\n";

/// The row of a question in the table of all questions. It links to the section with this title.
pub(super) fn summary_row(title: &str, nodes: usize, best: &str, own: Option<&OwnPlace>) -> String {
    // GitHub makes the anchor of a heading in this way.
    let kept = title.chars().filter(|&c| c.is_alphanumeric() || " -_".contains(c));
    let anchor = kept.collect::<String>().to_lowercase().replace(' ', "-");
    let place = own.map_or_else(|| "not measured".to_owned(), OwnPlace::in_short);
    line(&format!("[{}](#{anchor})", escape(title)), vec![units::count(nodes as u64), escape(best), place])
}
