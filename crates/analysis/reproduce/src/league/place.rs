//! The places of libraries in a table, and the row of the table in the summary.

use std::fmt;

use rumormill_protocol::{text::list, units};
use rumormill_report::markup::{escape, line};

/// The places that a library can have, counted from 1. Chance can explain any order within this range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    best: usize,
    worst: usize,
}

impl Place {
    /// The place of one of `all`. `beats` tells whether the first library is better than the second one by more than chance.
    pub(super) fn among<T>(one: &T, all: &[T], beats: impl Fn(&T, &T) -> bool) -> Self {
        let better = all.iter().filter(|other| beats(other, one)).count();
        let worse = all.iter().filter(|other| beats(one, other)).count();
        Self { best: better + 1, worst: all.len() - worse }
    }

    /// Whether no library is clearly better.
    pub(super) const fn can_be_first(self) -> bool {
        self.best == 1
    }
}

impl fmt::Display for Place {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { best, worst } = self;
        if best == worst { write!(out, "{best}") } else { write!(out, "{best} to {worst}") }
    }
}

/// The place of our own node among the libraries of a table.
#[derive(Clone, Debug)]
pub(super) struct OwnPlace {
    /// The name of its row.
    pub(super) name: String,
    pub(super) place: Place,
    /// The number of libraries with a place, including our own.
    pub(super) all: usize,
}

impl OwnPlace {
    /// A sentence for the reader, if another library is clearly better.
    pub(super) fn sentence(&self) -> Option<String> {
        (!self.place.can_be_first())
            .then(|| format!("{} is not first: it has {}.", self.name, self.in_short()))
    }

    fn in_short(&self) -> String {
        format!("place {} of {}", self.place, self.all)
    }
}

/// The libraries that can be first, for the summary.
pub(super) fn winners(names: &[String]) -> String {
    match names {
        [] => "no ranking".to_owned(),
        [only] => only.clone(),
        _ => format!("a tie of {}", list(names)),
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
