//! Makes the measured phase as long as its `[[stage]]` entries.

use std::time::Duration;

use humantime::format_duration;
use rumormill_protocol::{Error, settings::DAY};

use crate::{Scenario, ScenarioBuilder, WriteStage, settings::stages::KEY};

const MAX_STAGES: usize = 1_000;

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

/// Sets the measured phase to the total duration of the stages, if there are any.
pub(super) fn resolve(scenario: &mut Scenario) -> Result<(), Error> {
    let Some((last, earlier)) = scenario.stages.split_last_mut() else { return Ok(()) };

    // Resizing an idle final stage doesn't change the writes, so `--duration` may do that.
    let sets_measure = !scenario.phases.measure.is_zero();
    let last_start: Duration = earlier.iter().map(|stage| stage.duration).sum();
    let remaining = scenario.phases.measure.saturating_sub(last_start);
    if sets_measure && last.is_idle() && remaining >= Duration::from_millis(1) {
        last.duration = remaining;
    }

    let total: Duration = scenario.stages.iter().map(|stage| stage.duration).sum();
    if scenario.stages.len() > MAX_STAGES || total > Duration::from_millis(DAY) {
        let problem = format!(
            "has {} entries lasting {} in total (the maximum is {MAX_STAGES} entries and one day)",
            scenario.stages.len(),
            format_duration(total)
        );
        return Err(Error::conflict(KEY, problem, "use fewer or shorter stages"));
    }

    if sets_measure && scenario.phases.measure != total {
        let problem = format!(
            "is {}, but the stages add up to {}",
            format_duration(scenario.phases.measure),
            format_duration(total)
        );
        let hint = "remove it, or change `stage.duration`; only a final stage without writes is resized";
        return Err(Error::conflict("phases.measure", problem, hint));
    }

    scenario.phases.measure = total;
    Ok(())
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
        let spike = scenario(&["phases = { warm_up = '5s', measure = '1m' }", SPIKE])
            .expect("stages replace the earlier duration");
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
