//! Preflight warnings, and running a single variant of an experiment.

use rumormill_protocol::units;
use rumormill_results::{Problem, Run};
use rumormill_scenario::Clock;

use crate::{Error, Experiment, Progress, Registry, busy_fraction};

/// Warn if other processes use more than this fraction of the CPU before the run.
const BUSY_BEFORE_START_FRACTION: f64 = 0.25;

impl Experiment {
    /// Warns about unused settings and a busy machine, while the user can still cancel.
    pub fn warn(&self, registry: &Registry, progress: &mut dyn Progress) {
        let name = &self.scenario.name;
        if let Some(problem) = self.unused_settings_warning(registry, &[]) {
            progress.notify(&format!("{name}: {problem}"));
        }

        let mut scenarios = self.variants.iter().map(|variant| &variant.scenario);
        let needs_this_machine =
            scenarios.any(|scenario| scenario.clock() == Some(Clock::Real) && !scenario.run.on.has_hosts());
        if needs_this_machine
            && let Some(fraction) = busy_fraction().filter(|&fraction| fraction > BUSY_BEFORE_START_FRACTION)
        {
            progress.notify(&format!(
                "{name}: Other processes are using {} of this machine's CPU, which can invalidate \
                 latency measurements. Stop them if you can.",
                units::percent(fraction)
            ));
        }
    }

    /// Returns a warning if the user set any keys that affect none of the variants.
    /// Keys in `exempt` are left out, because the user didn't set them.
    pub fn unused_settings_warning(&self, registry: &Registry, exempt: &[&str]) -> Option<Problem> {
        let mut settings = self.unused_settings(registry);
        settings.retain(|key| !exempt.contains(&key.as_str()));
        (!settings.is_empty()).then_some(Problem::SettingsWithoutEffect { settings })
    }

    /// Measures the variant at `index`.
    ///
    /// # Errors
    /// If its cluster can't start or continue.
    pub fn measure(
        &self,
        index: usize,
        registry: &Registry,
        progress: &mut dyn Progress,
    ) -> Result<Run, Error> {
        let mut run = self.variants[index].measure_with_origin(registry, progress)?;
        if let Some(problem) = self.unused_settings_warning(registry, &[]) {
            run.verdict.add(problem);
        }
        Ok(run)
    }
}
