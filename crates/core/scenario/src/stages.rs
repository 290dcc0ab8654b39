//! Load stages (`[[stage]]`), which vary the write rate over time for ramps, spikes and soak tests.

use std::time::Duration;

use humantime::format_duration;
use rumormill_protocol::{
    Error,
    settings::{DAY, Interval, Number},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

use crate::{MAX_WRITES_PER_SECOND, Scenario, ScenarioBuilder};

pub(crate) const KEY: &str = "stage";

const MAX_STAGES: usize = 1_000;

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

impl ScenarioBuilder {
    /// The key for the write rate of the only stage that has writes, unless it is a ramp.
    pub fn single_stage_rate_key(&self) -> Option<String> {
        let stages: Vec<WriteStage> = self.get(KEY)?.clone().try_into().ok()?;
        match &(1..).zip(stages).filter(|(_, stage)| !stage.is_idle()).collect::<Vec<_>>()[..] {
            [(number, stage)] if !stage.ramp => Some(format!("{KEY}.{number}.writes_per_second")),
            _ => None,
        }
    }
}

impl Scenario {
    /// Sets the measured phase to the total duration of the stages, if there are any.
    pub(crate) fn resolve_stages(&mut self) -> Result<(), Error> {
        let Some((last, earlier)) = self.stages.split_last_mut() else { return Ok(()) };

        // Resizing an idle final stage doesn't change the writes, so `--duration` may do that.
        let sets_measure = !self.phases.measure.is_zero();
        let last_start: Duration = earlier.iter().map(|stage| stage.duration).sum();
        let remaining = self.phases.measure.saturating_sub(last_start);
        if sets_measure && last.is_idle() && remaining >= Duration::from_millis(1) {
            last.duration = remaining;
        }

        let total: Duration = self.stages.iter().map(|stage| stage.duration).sum();
        if self.stages.len() > MAX_STAGES || total > Duration::from_millis(DAY) {
            let problem = format!(
                "has {} entries lasting {} in total (the maximum is {MAX_STAGES} entries and one day)",
                self.stages.len(),
                format_duration(total)
            );
            return Err(Error::conflict(KEY, problem, "use fewer or shorter stages"));
        }

        if sets_measure && self.phases.measure != total {
            let problem = format!(
                "is {}, but the stages add up to {}",
                format_duration(self.phases.measure),
                format_duration(total)
            );
            let hint = "remove it, or change `stage.duration`; only a final stage without writes is resized";
            return Err(Error::conflict("phases.measure", problem, hint));
        }

        self.phases.measure = total;
        Ok(())
    }

    /// The peak write rate across all stages and the warm-up, excluding `[[write]]` entries.
    pub fn peak_writes_per_second(&self) -> f64 {
        if let Some(trace) = self.traced_workload() {
            return trace.outline.peak_writes_per_second as f64;
        }
        let rates = self.stages.iter().map(|stage| stage.writes_per_second);
        rates.fold(self.workload.writes_per_second, f64::max)
    }

    /// The lowest and the highest write rate of the measured phase, if stages vary it.
    pub fn staged_rate_range(&self) -> Option<[f64; 2]> {
        let ramp_start = self.stages.first()?.ramp.then_some(self.workload.writes_per_second);
        let rates = self.stages.iter().map(|stage| stage.writes_per_second).chain(ramp_start);
        let lowest = rates.clone().reduce(f64::min)?;
        let highest = rates.reduce(f64::max)?;
        (lowest < highest).then_some([lowest, highest])
    }

    /// The number of random writes in the warm-up and the measured phase, before rounding.
    pub fn random_write_count(&self) -> f64 {
        let mut rate = self.workload.writes_per_second;
        if self.stages.is_empty() {
            return rate * (self.phases.warm_up + self.phases.measure).as_secs_f64();
        }

        let mut writes = rate * self.phases.warm_up.as_secs_f64();
        for stage in &self.stages {
            let first_rate = if stage.ramp { rate } else { stage.writes_per_second };
            rate = stage.writes_per_second;
            writes += f64::midpoint(first_rate, rate) * stage.duration.as_secs_f64();
        }
        writes
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;

    use super::*;
    use crate::{
        Case, ScenarioBuilder,
        testing::{self, protocols},
    };

    const SPIKE: &str = r#"
        workload.writes_per_second = 10
        stage = [
            { duration = "10s", writes_per_second = 110, ramp = true },
            { duration = "2s", writes_per_second = 500 },
        ]"#;

    fn scenario(layers: &[&str]) -> Result<Case, Error> {
        let mut builder = ScenarioBuilder::new(protocols());
        for layer in layers {
            builder.overlay(layer)?;
        }
        builder.finish()
    }

    #[test]
    fn stages_are_the_measured_phase_and_round_trip() {
        let spike = scenario(&["phases.measure = '1m'", SPIKE]).expect("stages replace the earlier duration");
        assert_eq!(spike.phases.measure, Duration::from_secs(12));
        assert_eq!(spike.peak_writes_per_second(), 500.0);
        assert_eq!(spike.random_write_count(), 5.0 * 10.0 + 10.0 * 60.0 + 2.0 * 500.0);
        assert_eq!(scenario(&[&spike.to_toml()]).expect("the file is valid").stages, spike.stages);
    }

    #[test]
    fn the_duration_resizes_an_idle_final_stage() {
        for (measure, expected) in [(120, Some([10, 110])), (25, Some([10, 15])), (10, None)] {
            let mut builder = testing::preset("outage");
            builder.set(&format!("phases.measure={measure}s")).expect("a valid setting");
            builder.set("stage.1.writes_per_second=5").expect("a valid setting");

            let stages = builder.finish().ok().map(|scenario| scenario.stages.clone());
            assert_eq!(stages.map(|stages| [0, 1].map(|index| stages[index].duration.as_secs())), expected);
        }
    }

    #[test]
    fn mistakes_name_the_key() {
        let cases = [
            &[SPIKE, "phases.measure = '1m'"][..],
            &["stage = [{ duration = '1s' }]"],
            &["stage = [{ duration = '1s', target = 5 }]"],
            &["stage = [{ duration = '25h', writes_per_second = 5 }]"],
        ];

        let errors = testing::errors(cases, |layers| scenario(layers).expect_err("invalid stages"));
        expect_file!["snapshots/stages.txt"].assert_eq(&errors);
    }
}
