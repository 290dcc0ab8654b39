//! The values that an answer quotes, and which of their differences are beyond the noise.

use rumormill_results::{Metric, MetricGroup, Row, Summary, Unit, Value, metric};

/// Fewer runs than this give no useful estimate of the noise.
const MIN_RUNS: u64 = 3;

/// The median of fewer samples than this is mostly luck.
const MIN_SAMPLES: u64 = 10;

/// The factor by which the bandwidth of a calm cluster varies between seeds. Nothing smaller is worth ranking.
pub(super) const STEADY_NOISE: f64 = 1.05;
/// The same for latencies, and for bandwidth under faults.
const USUAL_NOISE: f64 = 1.25;
/// The same for a latency with few samples.
const SPARSE_NOISE: f64 = 1.5;
/// The same for the time to recover from a fault. Its samples aren't independent, because they all hinge on the first
/// few exchanges after the fault.
const RECOVERY_NOISE: f64 = 4.0;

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
    pub fn of(row: &'a Row, metric: Metric) -> Option<Self> {
        Some(Self { row, metric, value: row.metrics.valid(metric)? })
    }

    /// Like [`of`](Self::of), if the value can be taken at face value.
    pub(crate) fn comparable(row: &'a Row, metric: Metric) -> Option<Self> {
        let figure = Self::of(row, metric)?;
        let is_distorted = figure.is_traffic() && !row.has_representative_traffic();
        (row.is_healthy() && !figure.value.is_lower_bound && !is_distorted).then_some(figure)
    }

    /// The lowest and the highest value of these rows.
    pub(crate) fn extremes(rows: impl IntoIterator<Item = &'a Row>, metric: Metric) -> Option<[Self; 2]> {
        let mut figures: Vec<_> = rows.into_iter().filter_map(|row| Self::of(row, metric)).collect();
        figures.sort_by(|left, right| left.value.number.total_cmp(&right.value.number));
        Some([*figures.first()?, *figures.last()?])
    }

    /// Whether this value is below `other` by more than twice their combined standard deviation, and by more than
    /// seeds usually differ.
    pub(super) fn is_clearly_below(&self, other: &Self) -> bool {
        let deviation = self.value.stddev.unwrap_or(0.0).hypot(other.value.stddev.unwrap_or(0.0));
        other.value.number > self.value.number * self.noise().max(other.noise())
            && other.value.number > self.value.number + 2.0 * deviation
    }

    /// Whether this value and `other` can both be taken at face value, and differ only by noise.
    pub fn is_tied_with(&self, other: &Self) -> bool {
        let are_comparable =
            [self, other].iter().all(|figure| Self::comparable(figure.row, figure.metric).is_some());
        let differs = self.is_clearly_below(other) || other.is_clearly_below(self);
        are_comparable && (!differs || self.shares_membership_with(other))
    }

    /// Our strategies share their membership code, so any difference there is luck.
    fn shares_membership_with(&self, other: &Self) -> bool {
        let is_membership = matches!(
            self.metric.group,
            MetricGroup::Detection | MetricGroup::Churn | MetricGroup::Election | MetricGroup::Boot
        );
        is_membership
            && self.row.strategy().zip(other.row.strategy()).is_some_and(|(own, other)| own != other)
    }

    /// The factor within which the value may vary, apart from what its standard deviation shows.
    fn noise(&self) -> f64 {
        let samples = &self.row.samples;
        let has_faults = self.row.cluster().is_some_and(|cluster| !cluster.faults.is_empty());
        let is_estimated = self.value.stddev.is_some() && samples.runs >= MIN_RUNS;
        let is_recovery = [metric::CATCH_UP, metric::RECOVERY].contains(&self.metric.base());
        let is_sparse = samples.of(self.metric).is_none_or(|count| count < MIN_SAMPLES)
            || samples.too_few_for(self.metric).is_some();

        match (self.is_traffic(), is_estimated) {
            (true, false) if has_faults => USUAL_NOISE,
            (true, _) => STEADY_NOISE,
            (false, false) if is_recovery => RECOVERY_NOISE,
            (false, false) if is_sparse => SPARSE_NOISE,
            (false, true) if !is_sparse => STEADY_NOISE,
            (false, _) => USUAL_NOISE,
        }
    }

    const fn is_traffic(&self) -> bool {
        matches!(self.metric.unit, Unit::Rate | Unit::Bytes)
    }
}

/// A difference between two healthy rows that is beyond the noise. An answer ranks rows only through this type.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Change<'a> {
    /// The reference.
    pub from: Figure<'a>,
    /// What it is compared with.
    pub to: Figure<'a>,
}

impl<'a> Change<'a> {
    /// Compares two rows. Returns `None` unless the difference is both real and fair, so that isn't yet
    /// [a tie](Figure::is_tied_with).
    pub fn between(from: &'a Row, to: &'a Row, metric: Metric) -> Option<Self> {
        let change = Self { from: Figure::comparable(from, metric)?, to: Figure::comparable(to, metric)? };
        let [low, high] = if change.is_rise() { [change.from, change.to] } else { [change.to, change.from] };

        // A protocol that only broadcasts events has less to do than one that replicates state.
        let has_less_work =
            low.is_traffic() && from.variant != to.variant && high.row.has_state() && !low.row.has_state();

        let is_unfair = low.shares_membership_with(&high) || has_less_work;
        (!is_unfair && low.value.number > 0.0 && low.is_clearly_below(&high)).then_some(change)
    }

    /// The change by the largest factor, or the first of those.
    pub fn largest(changes: impl IntoIterator<Item = Self>) -> Option<Self> {
        changes.into_iter().min_by(|left, right| right.factor().total_cmp(&left.factor()))
    }

    /// What changed.
    pub const fn metric(&self) -> Metric {
        self.from.metric
    }

    /// Whether the value went up.
    pub fn is_rise(&self) -> bool {
        self.ratio() > 1.0
    }

    /// The larger value divided by the smaller one.
    pub fn factor(&self) -> f64 {
        self.ratio().max(self.ratio().recip())
    }

    pub(super) fn ratio(&self) -> f64 {
        self.to.value.number / self.from.value.number
    }
}

/// Whether a row of a comparison has the lowest value, and clearly beats every other healthy row.
pub(crate) fn is_clear_winner(summary: &Summary, row: &Row, metric: Metric) -> bool {
    let others = summary.rows.iter().filter(|other| other.name() != row.name());
    let (healthy, unhealthy): (Vec<&Row>, _) = others.partition(|other| other.is_healthy());
    summary.status.is_valid()
        && !summary.is_sweep()
        && !healthy.is_empty()
        && healthy
            .iter()
            .all(|other| Change::between(row, other, metric).is_some_and(|change| change.is_rise()))
        && unhealthy.iter().all(|other| other.metrics.number(metric) > row.metrics.number(metric))
}
