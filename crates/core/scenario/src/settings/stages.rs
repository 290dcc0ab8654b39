//! Load stages (`[[stage]]`), which vary the write rate over time for ramps, spikes and soak tests.

use std::time::Duration;

use rumormill_protocol::settings::{Interval, Number};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

use crate::MAX_WRITES_PER_SECOND;

pub(crate) const KEY: &str = "stage";

/// `[[stage]]`: a segment of the measured phase with its own write rate.
#[derive(Clone, Debug, PartialEq, SmartDefault, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["duration", "writes_per_second"]))]
pub struct WriteStage {
    /// Duration of the stage. Stages run in order and together make up the measured phase. The warm-up
    /// runs at `workload.writes_per_second`. A final stage without writes stretches or shrinks to fit
    /// `phases.measure`.
    #[serde(with = "Interval")]
    pub duration: Duration,
    /// Cluster-wide write rate. With `ramp`, this is the target rate at the end of the stage.
    #[serde(with = "Number::<0, { MAX_WRITES_PER_SECOND as u32 }>")]
    pub writes_per_second: f64,
    /// Ramp linearly from the previous rate instead of switching immediately.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ramp: bool,
}

impl WriteStage {
    /// A stage with a constant rate.
    pub const fn constant(duration: Duration, writes_per_second: f64) -> Self {
        Self { duration, writes_per_second, ramp: false }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.writes_per_second == 0.0 && !self.ramp
    }
}
