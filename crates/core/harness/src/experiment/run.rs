//! Preflight warnings, and running a single variant of an experiment.

use rumormill_metrics::{Environment, METHOD_VERSION, Problem, RawData, RunResult, SCHEMA_VERSION};
use rumormill_protocol::units;
use rumormill_scenario::{Clock, Scenario, changed_settings};

use crate::{Error, Experiment, MeasuredVariant, Progress, Registry, busy_fraction, environment};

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

    /// Measures the variant at `index`, returning its result and the raw data behind it.
    ///
    /// # Errors
    /// If its cluster can't start or continue.
    pub fn measure(
        &self,
        index: usize,
        registry: &Registry,
        progress: &mut dyn Progress,
    ) -> Result<(RunResult, RawData), Error> {
        let subject = &self.variants[index];
        let MeasuredVariant { mut variant, raw_data, capabilities } = subject.measure(progress)?;
        if let Some(problem) = self.unused_settings_warning(registry, &[]) {
            variant.verdict.add(problem);
        }

        let environment = Environment {
            socket_receive_buffer_bytes: capabilities.socket_receive_buffer_bytes,
            socket_send_buffer_bytes: capabilities.socket_send_buffer_bytes,
            crypto_provider: capabilities.crypto_provider,
            ..environment()
        };

        // Thresholds apply to the aggregate of all runs, so they stay out of a single run's scenario.
        let scenario = Scenario { thresholds: Vec::new(), ..subject.scenario.clone() };
        let scenario_toml = Self { scenario, variants: vec![subject.clone()] }.scenario_toml();

        let result = RunResult {
            schema_version: SCHEMA_VERSION,
            method_version: METHOD_VERSION,
            tool: concat!("rumormill ", env!("CARGO_PKG_VERSION")).to_owned(),
            seed: self.scenario.run.seed,
            backend: subject.backend.name(),
            scenario: self.scenario.name.clone(),
            changed_settings: Some(changed_settings(&scenario_toml, registry.protocols())),
            scenario_toml: Some(scenario_toml),
            environment,
            verdict: variant.verdict.clone(),
            variants: vec![variant],
        };
        Ok((result, raw_data))
    }
}
