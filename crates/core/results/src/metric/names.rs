//! What sentences, columns and cards call a metric.

use super::{Metric, Statistic};
use crate::units::pluralize;

/// The wording in a metric's row. Whatever a row leaves out follows from its name or description.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Names {
    /// The singular and the plural, which are the same for a quantity.
    nouns: Option<[&'static str; 2]>,
    heading: Option<[&'static str; 2]>,
    card: Option<[&'static str; 2]>,
    unit_suffix: &'static str,
    is_featured: bool,
}

impl Names {
    pub(super) const NONE: Self =
        Self { nouns: None, heading: None, card: None, unit_suffix: "", is_featured: false };

    pub(super) const fn noun(self, noun: &'static str) -> Self {
        self.counts(noun, noun)
    }

    pub(super) const fn counts(self, singular: &'static str, plural: &'static str) -> Self {
        Self { nouns: Some([singular, plural]), ..self }
    }

    pub(super) const fn heading(self, upper: &'static str, lower: &'static str) -> Self {
        Self { heading: Some([upper, lower]), ..self }
    }

    pub(super) const fn featured(self, upper: &'static str, lower: &'static str) -> Self {
        Self { is_featured: true, ..self.heading(upper, lower) }
    }

    pub(super) const fn unit_suffix(self, unit_suffix: &'static str) -> Self {
        Self { unit_suffix, ..self }
    }

    pub(super) const fn card(self, title: &'static str, meaning: &'static str) -> Self {
        Self { card: Some([title, meaning]), ..self }
    }
}

impl Metric {
    /// Its name in a sentence, such as `median detection` or `convergence p99`.
    pub fn noun(self) -> String {
        let noun = self.bare_noun();
        match (self.statistic, self.suffix()) {
            (Some(Statistic::Mean), _) if self == self.base() => noun.to_owned(),
            (Some(Statistic::Mean | Statistic::P50), _) => format!("{} {noun}", self.statistic_noun()),
            (_, Some(suffix)) => format!("{noun} {suffix}"),
            (_, None) => noun.to_owned(),
        }
    }

    /// Like [`noun`](Self::noun), without the statistic.
    pub fn bare_noun(self) -> &'static str {
        self.names.nouns.map_or(self.base_name, |[_, plural]| plural)
    }

    /// The statistic in a sentence, or an empty string if there is none.
    pub fn statistic_noun(self) -> &'static str {
        if self.statistic == Some(Statistic::P50) { "median" } else { self.suffix().unwrap_or_default() }
    }

    /// A count with its noun, such as `1 undetected crash`.
    pub fn counted(self, count: u64) -> String {
        let [singular, plural] = self.names.nouns.unwrap_or([self.base_name; 2]);
        pluralize(count, singular, plural)
    }

    /// What follows a value in a sentence, if its [`Unit`](crate::Unit) prints a bare number.
    pub const fn unit_suffix(self) -> &'static str {
        self.names.unit_suffix
    }

    /// The two lines above its column.
    pub fn heading(self) -> [&'static str; 2] {
        match (self.names.heading, self.suffix()) {
            (Some(heading), _) if self == self.base() => heading,
            (_, Some(suffix)) => [self.base_name, suffix],
            (_, None) => ["", self.base_name],
        }
    }

    /// The title of its card or chart, and the line below it.
    pub fn card_heading(self) -> [String; 2] {
        match self.names.card {
            Some(heading) if self.statistic.is_none() => heading.map(str::to_owned),
            Some([title, meaning]) => [title.to_owned(), format!("{meaning}, {}", self.statistic_noun())],
            None => [self.description.to_owned(), self.statistic_noun().to_owned()],
        }
    }

    /// Whether a summary shows it whenever it isn't zero.
    pub const fn is_featured(self) -> bool {
        self.names.is_featured
    }
}
