//! Reads what must have been measured, so that no assertion passes because both of its sides are missing.

use rumormill_results::{Metric, Metrics, Row, Run, RunEntry, StageResult, Value, ZoneResult};

/// A part of a result that has metrics. Each getter panics if the metric wasn't measured.
pub(crate) trait Measured {
    fn metrics(&self) -> &Metrics;

    #[track_caller]
    fn value(&self, metric: Metric) -> Value {
        let metrics = self.metrics();
        let Some(value) = metrics.get(metric) else { panic!("no {metric} in {metrics:?}") };
        value
    }

    #[track_caller]
    fn number(&self, metric: Metric) -> f64 {
        self.value(metric).number
    }

    #[track_caller]
    fn count(&self, metric: Metric) -> u64 {
        let number = self.number(metric);
        assert!(number.fract() == 0.0, "{metric} is not a count: {number}");
        number as u64
    }

    /// Converts a metric in seconds.
    #[track_caller]
    fn micros(&self, metric: Metric) -> u64 {
        (self.number(metric) * 1e6).round() as u64
    }
}

macro_rules! impl_measured {
    ($($part:ty),+) => {$(
        impl Measured for $part {
            fn metrics(&self) -> &Metrics {
                &self.metrics
            }
        }
    )+};
}

impl_measured!(Run, RunEntry, Row, StageResult, ZoneResult);

/// A run that must have been simulated.
pub(crate) trait Simulated {
    fn event_hash(&self) -> &str;
}

impl Simulated for Run {
    #[track_caller]
    fn event_hash(&self) -> &str {
        self.event_hash.as_deref().expect("a simulation has an event hash")
    }
}

impl Simulated for RunEntry {
    #[track_caller]
    fn event_hash(&self) -> &str {
        self.event_hash.as_deref().expect("a simulation has an event hash")
    }
}
