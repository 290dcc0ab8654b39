//! The values that an answer quotes, and what the runs show about two of them.

use rumormill_results::{
    Metric, Row, Summary, Value,
    significance::{Outcome, RowTests, TOLERANCE},
};

/// A valid value of one row.
#[derive(Clone, Copy, Debug)]
pub struct Figure<'a> {
    /// The row.
    pub row: &'a Row,
    /// What was measured.
    pub metric: Metric,
    /// The value, in the metric's unit.
    pub value: Value,
}

impl<'a> Figure<'a> {
    /// `None` if the row lacks the metric, or its value is invalid.
    pub(crate) fn of(row: &'a Row, metric: Metric) -> Option<Self> {
        Some(Self { row, metric, value: row.metrics.valid(metric)? })
    }

    /// The values of these rows, starting with the lowest.
    pub(crate) fn ascending(rows: impl IntoIterator<Item = &'a Row>, metric: Metric) -> Vec<Self> {
        let mut figures: Vec<_> = rows.into_iter().filter_map(|row| Self::of(row, metric)).collect();
        figures.sort_by(|left, right| left.value.number.total_cmp(&right.value.number));
        figures
    }
}

/// One metric of two rows. An answer ranks rows only through its outcome.
#[derive(Clone, Copy, Debug)]
pub struct Change<'a> {
    /// The reference.
    pub from: Figure<'a>,
    /// What it is compared with.
    pub to: Figure<'a>,
    /// Whether they differ.
    pub outcome: Outcome,
}

impl<'a> Change<'a> {
    /// Tests two rows, which are one of this many `choices`. `None` unless both have a valid value.
    pub(crate) fn between(
        summary: &'a Summary,
        rows: [&'a Row; 2],
        metric: Metric,
        choices: usize,
    ) -> Option<Self> {
        Self::all(&RowTests::new(summary, &[rows], choices), metric)?.pop()
    }

    /// The change of each tested pair. `None` unless every row has a valid value.
    pub(super) fn all(tests: &RowTests<'a>, metric: Metric) -> Option<Vec<Self>> {
        let changes = tests.outcomes(metric).map(|([from, to], outcome)| {
            Some(Self { from: Figure::of(from, metric)?, to: Figure::of(to, metric)?, outcome })
        });
        changes.collect()
    }

    /// What changed.
    pub const fn metric(&self) -> Metric {
        self.from.metric
    }

    /// Whether the runs show a difference.
    pub fn differs(&self) -> bool {
        self.outcome == Outcome::Differs
    }

    /// Whether the second value is the higher one.
    pub fn is_rise(&self) -> bool {
        self.to.value.number > self.from.value.number
    }

    /// The larger value divided by the smaller one.
    pub(super) fn factor(&self) -> f64 {
        let [from, to] = [self.from.value.number, self.to.value.number];
        if from == to { 1.0 } else { from.max(to) / from.min(to) }
    }

    /// Whether all rows along a parameter bear out what the outcome claims, give or take the tolerance. Each must lie
    /// between the two values, and a rise or a fall must never turn back.
    pub(super) fn is_followed_by(&self, rows: impl Iterator<Item = &'a Row>) -> bool {
        let [from, to] = [self.from.value.number, self.to.value.number];
        let mut lowest = from.min(to);
        let mut highest = from.max(to);
        for value in rows.map(|row| row.metrics.or_zero(self.metric())) {
            let is_between = (lowest * (1.0 - TOLERANCE)..=highest * (1.0 + TOLERANCE)).contains(&value);
            match self.outcome {
                Outcome::Unknown => {}
                _ if !is_between => return false,
                Outcome::Equal => {}
                Outcome::Differs if self.is_rise() => lowest = lowest.max(value),
                Outcome::Differs => highest = highest.min(value),
            }
        }
        true
    }

    pub(super) const fn reversed(self) -> Self {
        Self { from: self.to, to: self.from, ..self }
    }
}

/// Whether a row of a comparison has the lowest value, and differs from every other healthy row.
pub(crate) fn is_clear_winner(summary: &Summary, row: &Row, metric: Metric) -> bool {
    let others: Vec<_> = summary.rows.iter().filter(|other| other.name() != row.name()).collect();
    let differs = |other| {
        Change::between(summary, [row, other], metric, others.len()).is_some_and(|change| change.differs())
    };
    summary.status.is_valid()
        && !summary.is_sweep()
        && others.iter().any(|other| other.is_healthy())
        && others.iter().all(|other| other.metrics.number(metric) > row.metrics.number(metric))
        && others.iter().all(|other| !other.is_healthy() || differs(other))
}
