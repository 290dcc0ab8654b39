//! Words the largest changes in the table of a comparison that doesn't fail.

use itertools::Itertools;
use rumormill_results::{Summary, metric, text::capitalize, units::short_percent};

use crate::{ComparedMetric, Comparison, Finding, Sides};

impl Comparison {
    /// Compares two settings. The table's bandwidth is a mean, so any hub gets a sentence of its own.
    pub(crate) fn contrast(&self, summary: &Summary) -> String {
        let rows = self.diff.rows.iter().filter(|row| row.metric == metric::BANDWIDTH_NODE_MAX);
        let hubs = rows.filter_map(|row| {
            let sides = self.summary_rows(summary, &row.point, &row.variant);
            sides.iter().any(|side| summary.hub(side).is_some()).then_some((row, sides))
        });
        let largest =
            hubs.max_by(|(left, _), (right, _)| left.old.max(left.new).total_cmp(&right.old.max(right.new)));

        let hub = largest.map(|(row, sides)| {
            let mut values = sides.iter().map(|side| row.metric.unit.show(side.metrics.or_zero(row.metric)));
            capitalize(&format!("{}the busiest node sends {}", self.place(row), values.join(" and ")))
        });
        [self.largest_changes(summary)].into_iter().chain(hub).join(". ")
    }

    /// The largest change, and the largest in the other direction.
    fn largest_changes(&self, summary: &Summary) -> String {
        let Sides { old, new } = self.side_names();
        let Some(largest) = self.largest(summary, |_| true) else {
            let mut judged = self.diff.rows.iter().filter(|row| row.is_judged);
            let is_quiet =
                |finding| matches!(finding, Finding::Same | Finding::Small | Finding::NotSignificant);
            return if judged.all(|row| is_quiet(row.finding)) {
                let tolerance = short_percent(self.diff.min_effect);
                format!(
                    "No checked metric changes significantly by more than {tolerance} from {old} to {new}"
                )
            } else {
                format!("Comparison of {old} and {new}")
            };
        };

        let opposite = self.largest(summary, |row| {
            (&row.point, &row.variant) == (&largest.point, &largest.variant)
                && row.direction() != largest.direction()
                && self.differs(summary, row)
        });
        let price =
            opposite.map(|row| format!(", while {}", self.movement(summary, row))).unwrap_or_default();
        let course = if self.differs(summary, largest) {
            format!("from {old} to {new}")
        } else {
            format!("with {old} and {new}")
        };
        capitalize(&format!("{}{course}, {}{price}", self.place(largest), self.movement(summary, largest)))
    }

    /// The largest improvement that the test shows.
    pub(crate) fn largest_gain(&self, summary: &Summary) -> Option<String> {
        let gain =
            self.largest(summary, |row| row.finding == Finding::Better && self.differs(summary, row))?;
        Some(self.place(gain) + &self.movement(summary, gain))
    }

    /// Prefers a change that the test shows. Errors are left out, because the title names them anyway.
    fn largest(
        &self,
        summary: &Summary,
        is_wanted: impl Fn(&ComparedMetric) -> bool,
    ) -> Option<&ComparedMetric> {
        let changed = self.diff.rows.iter().filter(|row| {
            matches!(row.finding, Finding::Worse | Finding::Better | Finding::TooFewRuns)
                && !row.metric.is_error_count()
                && is_wanted(row)
        });
        let weighed = changed.map(|row| (self.differs(summary, row), (row.new / row.old).ln().abs(), row));
        weighed
            .max_by(|left, right| left.0.cmp(&right.0).then(left.1.total_cmp(&right.1)))
            .map(|(.., row)| row)
    }

    /// A gate may also fail on a change that is worse in every run, but that is too weak to rank two settings.
    fn differs(&self, summary: &Summary, row: &ComparedMetric) -> bool {
        row.p_value.is_some_and(|p_value| p_value <= self.diff.significance)
            && matches!(self.summary_rows(summary, &row.point, &row.variant)[..],
                [old, new] if old.is_comparable_with(new, row.metric))
    }

    fn movement(&self, summary: &Summary, row: &ComparedMetric) -> String {
        let Sides { old, new } = row.means().map(|mean| mean.show(row.metric.unit));
        match self.differs(summary, row) {
            true if row.new > row.old => format!("{} rises from {old} to {new}", row.metric),
            true => format!("{} falls from {old} to {new}", row.metric),
            false => format!("{} is {old} and {new}", row.metric),
        }
    }

    /// Names the row's section of the table, by what sets it apart from the others.
    fn place(&self, row: &ComparedMetric) -> String {
        let Some(point) = self.sides.new.iter().find(|point| point.name == row.point) else {
            return String::new();
        };
        let variant = (point.variant_names().count() > 1).then(|| row.variant.clone());
        let settings = (self.sides.new.len() > 1).then(|| point.point.to_string());
        match variant.into_iter().chain(settings).join(" with ") {
            name if name.is_empty() => name,
            name => format!("for {name}, "),
        }
    }
}
