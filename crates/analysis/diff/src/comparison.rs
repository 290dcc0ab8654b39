//! A comparison from its pairs to its verdict, and the summary that it saves.

use std::collections::BTreeMap;

use itertools::Itertools;
use rumormill_report::answer::{MAX_CONTRASTED_VARIANTS, contrast};
use rumormill_results::{
    Invocation, Metric, Row, Status, Summary, SummaryKind, ThresholdResult, Unit, Value, metric,
};

use crate::{
    ComparedMetric, Conclusion, Criteria, Diff, Finding, InvalidResults, Judgment, Pairing, SideRow, Sides,
    comparable, diff::Place, load, pairing::Pair,
};

/// The number of message types that explain a failed bandwidth.
const NAMED_TYPES: usize = 2;

/// A comparison of two results, or of two settings in one.
#[derive(Clone, Debug)]
pub struct Comparison<'a> {
    /// The compared rows.
    pub pairing: Pairing<'a>,
    /// The per-metric changes.
    pub diff: Diff,
    /// The verdict.
    pub judgment: Judgment,
    /// The metrics that failed in each pair.
    pub(crate) failures: Vec<Vec<Metric>>,
}

impl<'a> Comparison<'a> {
    /// Judges the pairs. Two settings of one result only pass or fail if `criteria` has thresholds or selects metrics.
    ///
    /// # Errors
    /// If a row is invalid, unless it is a new one whose own nodes are to blame, or if a disturbance may have
    /// hidden a regression of a load test.
    pub fn new(mut pairing: Pairing<'a>, criteria: &Criteria) -> Result<Self, InvalidResults> {
        let (mut diff, remarks) = match pairing.sides.new.summary.is_load_test() {
            true => load::compare(&mut pairing, criteria.min_effect)?,
            false => (Diff::new(&pairing.pairs, criteria), Vec::new()),
        };
        let is_gate = pairing.across.is_none() || criteria.is_explicit();
        comparable::check_validity(&pairing.sides, is_gate && pairing.is_comparable())?;
        let mut judgment = if is_gate { Judgment::new(&pairing, &diff, criteria) } else { Judgment::none() };
        judgment.remarks.extend(remarks);

        let mut by_name = BTreeMap::<_, Vec<_>>::new();
        for result in &judgment.answer.results {
            for check in result.checks.iter().filter(|check| check.has_failed()) {
                by_name.entry(&check.row).or_default().extend(result.metric());
            }
        }
        let mut failures = Vec::new();
        for pair in &pairing.pairs {
            failures
                .push(pair.names().filter_map(|name| by_name.get(&name)).flatten().copied().collect_vec());
        }

        for (index, (pair, failed)) in pairing.pairs.iter().zip(&failures).enumerate() {
            if pairing.is_comparable() && failed.iter().any(|metric| metric.unit == Unit::Rate) {
                diff.grew_most.extend(grew_most(&Place::new(index, pair), pair));
            }
        }
        Ok(Self { pairing, diff, judgment, failures })
    }

    /// The rows of each side. [`summary`](Self::summary) lists them in this order.
    pub fn rows(&self) -> Sides<&[SideRow<'a>]> {
        self.pairing.sides.as_ref().map(|side| &side.rows[..])
    }

    /// The rows of both sides, named after their side, with the outcome of the comparison.
    pub fn summary(&self, invocation: Invocation) -> Summary {
        let Self { pairing, judgment, .. } = self;
        let statuses = ThresholdResult::statuses(&judgment.answer.results);
        let mut rows = Vec::new();
        for (side, name) in pairing.sides.iter().zip(pairing.names.iter()) {
            let is_new = *name == pairing.names.new;
            let has_variants = side.only_variant().is_none();
            for SideRow { row, runs, .. } in &side.rows {
                let row = Row {
                    variant: if has_variants { format!("{name} {}", row.variant) } else { name.clone() },
                    point: row.point.without(pairing.across.as_deref().unwrap_or_default()),
                    status: statuses.get(&row.name()).copied().filter(|_| is_new).unwrap_or_default(),
                    relative: None,
                    differences: Vec::new(),
                    ..side.with_all_losses(row)
                };
                rows.push((row, runs.clone()));
            }
        }

        let mut summary = Summary::of_rows(rows);
        // The remedies of these warnings are for a scenario that can't be measured, but the baseline has measured it.
        summary.warnings.retain(|warning| !warning.invalidates);
        Summary {
            invocation,
            scenario: "diff".to_owned(),
            kind: SummaryKind::Diff,
            status: judgment.status,
            thresholds: judgment.answer.results.clone(),
            conclusion: Some(self.title()),
            ..summary
        }
    }

    fn title(&self) -> String {
        let source = self.pairing.sides.new.summary;
        if self.judgment.conclusion != Conclusion::NotEvaluated {
            return self.judgment.answer.title(source);
        }

        // The title is about the point with the largest change.
        let Pairing { pairs, across, .. } = &self.pairing;
        let size = |index| {
            let changed = self.diff.of_pair(index).iter();
            let changed = changed.filter(|row| matches!(row.finding, Finding::Worse | Finding::Better));
            changed.filter_map(|row| Some(row.change?.ln_1p().abs())).fold(0.0, f64::max)
        };
        let order = (0..pairs.len()).sorted_by(|&left, &right| size(right).total_cmp(&size(left)));
        let ranked = order.map(|index| &pairs[index]).collect_vec();
        let label = &ranked[0].point_label;

        let compared = ranked.iter().filter(|pair| pair.point_label == *label).take(MAX_CONTRASTED_VARIANTS);
        let compared = compared.flat_map(|pair| pair.rows.iter());
        let rows = compared.unique_by(|own| own.index).map(|SideRow { row, runs, .. }| {
            let point = row.point.pairs().filter(|(key, _)| across.as_deref() == Some(key)).collect();
            (Row { point, status: Status::Ok, ..(*row).clone() }, runs.clone())
        });
        let summary = Summary { ratio_metric: source.ratio_metric, ..Summary::of_rows(rows) };
        contrast(&Summary { scenario: source.scenario.clone(), ..summary }, label)
    }
}

/// The kinds of traffic that gained the most bytes. Even a summary without its runs has these figures.
fn grew_most(place: &Place, pair: &Pair<'_>) -> Vec<ComparedMetric> {
    let all = metric::BANDWIDTH_FOR.parts().into_iter().map(|metric| {
        ComparedMetric::new(place, metric, pair.rows().map(|row| Value::exact(row.metrics.or_zero(metric))))
    });
    let mut grown = all.filter(ComparedMetric::has_risen).collect_vec();
    grown.sort_by(|left, right| right.rise().total_cmp(&left.rise()));

    // Headers only show that there are more packets, so the list also has the first of the protocol's messages.
    let is_overhead = |row: &ComparedMetric| {
        metric::OVERHEAD_TYPES.iter().any(|name| row.metric.message_type == Some(name))
    };
    let first_message = grown.iter().position(|row| !is_overhead(row));
    let kept =
        grown.into_iter().enumerate().filter(|&(rank, _)| rank < NAMED_TYPES || Some(rank) == first_message);
    kept.map(|(_, row)| row).collect()
}
