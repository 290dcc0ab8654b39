//! The steps of a load test in progress, for the live page.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rumormill_metrics::Threshold;
use rumormill_report::chart::Drawing;

use crate::result::{LoadStep, step_charts};

/// A handle to the steps finished so far, which other threads can read.
#[derive(Clone, Default)]
pub struct LiveSteps(Arc<Mutex<Rows>>);

#[derive(Clone, Default)]
struct Rows {
    steps: Vec<(String, Vec<LoadStep>)>,
    /// The thresholds of the last row.
    thresholds: Vec<Threshold>,
}

impl LiveSteps {
    /// Charts latency and bandwidth against the offered rate.
    pub fn charts(&self) -> Vec<Drawing<'static>> {
        let rows = self.lock().clone();
        step_charts(&rows.steps, &rows.thresholds)
    }

    /// Whether a load test has begun.
    pub fn has_begun(&self) -> bool {
        !self.lock().steps.is_empty()
    }

    pub(crate) fn begin_row(&self, name: String, thresholds: &[Threshold]) {
        let mut rows = self.lock();
        rows.steps.push((name, Vec::new()));
        rows.thresholds = thresholds.to_vec();
    }

    pub(crate) fn add(&self, step: LoadStep) {
        if let Some((_, steps)) = self.lock().steps.last_mut() {
            steps.push(step);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Rows> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
