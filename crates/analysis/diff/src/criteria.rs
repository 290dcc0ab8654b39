//! The user's definition of a regression.

use rumormill_results::{Metric, Threshold};

use crate::ComparedPoint;

/// The user's definition of a regression.
#[derive(Clone, Debug, Default)]
pub struct Criteria {
    /// The tolerance, relative to the old value. The default is 0.05.
    pub min_effect: Option<f64>,
    /// Thresholds, each of which replaces the default regression rule for its metric.
    pub thresholds: Vec<Threshold>,
    /// The metrics to evaluate. If empty, the default set is used.
    pub only: Vec<Metric>,
}

impl Criteria {
    pub(crate) const fn is_explicit(&self) -> bool {
        !self.thresholds.is_empty() || !self.only.is_empty()
    }

    /// The thresholds that select a row.
    pub(crate) fn thresholds_of<'a>(
        &'a self,
        point: &ComparedPoint,
        variant: &str,
    ) -> impl Iterator<Item = &'a Threshold> {
        self.thresholds.iter().filter(move |threshold| point.point.is_selected(variant, threshold.selector()))
    }
}
