//! Measures the variants of an experiment.

use std::time::Duration;

use humantime::format_duration;
use rumormill_metrics::{
    Environment, METHOD_VERSION, Problem, Record, RunResult, SCHEMA_VERSION, VariantResult, Verdict,
    differences,
};
use rumormill_protocol::{text::list, units};
use rumormill_scenario::{Clock, changed};

use crate::{Capabilities, Error, Experiment, MeasuredVariant, Progress, Registry, busy_share, environment};

/// Share of the CPU that other programs can use before the start without a warning.
const BUSY_BEFORE_START_SHARE: f64 = 0.25;

/// A comparison names faster ways if a variant takes longer than this.
const LONG_VARIANT: Duration = Duration::from_secs(600);

impl Experiment {
    /// Measures all variants. Returns the result, and the recorded data of each variant.
    ///
    /// If a variant fails, the result has the variants that finished before, and is not valid.
    ///
    /// # Errors
    /// If no variant finished.
    pub fn measure_variants(
        &self,
        registry: &Registry,
        progress: &mut dyn Progress,
    ) -> Result<(RunResult, Vec<Record>), Error> {
        self.announce(registry, progress);
        let mut measured = Vec::<MeasuredVariant>::new();
        let mut problem = None;
        // Run the variants in reverse order, because the last one uses the least memory. The allocator may keep
        // memory of one variant, which would count in the peak of the next one.
        for (index, variant) in self.variants.iter().rev().enumerate() {
            if progress.interrupted() || measured.last().is_some_and(|last| last.variant.has_lost_host()) {
                break;
            }
            progress.begin(variant.name, index + 1, self.variants.len());
            match variant.measure(progress) {
                Ok(variant) => measured.push(variant),
                Err(failure) if measured.is_empty() => return Err(failure),
                // Keep the finished variants, which may have taken hours.
                Err(failure) => {
                    progress.failed(variant.name, &failure.to_string());
                    problem = Some(Problem::FailedVariant {
                        name: variant.name.to_owned(),
                        why: failure.to_string(),
                    });
                    break;
                }
            }
        }
        measured.reverse();
        let (mut result, records) = self.result(registry, measured);
        if let Some(problem) = problem
            && !progress.interrupted()
        {
            result.verdict.add(problem);
        }
        Ok((result, records))
    }

    /// Says what will run, which settings have no effect, and whether the machine is busy.
    pub fn announce(&self, registry: &Registry, progress: &mut dyn Progress) {
        let name = &self.scenario.name;
        let nodes = self.scenario.cluster.nodes;
        if let Some(epidemic) = &self.scenario.epidemic {
            return progress
                .say(&format!("{name}: {} repetitions among {nodes} nodes", epidemic.repetitions));
        }
        let place = match self.crosses_backends() {
            true => "in several backends".to_owned(),
            false => format!("on {}", self.variants[0].backend.name()),
        };
        let duration_max = format_duration(self.duration_max());
        let clock_note =
            if self.scenario.clock() == Some(Clock::Stepped) { " of the stepped clock" } else { "" };
        progress.say(&format!(
            "{name}: {nodes} nodes {place}, at most {duration_max}{clock_note} besides booting and settling"
        ));
        self.warn(registry, progress);
    }

    /// The warnings of [`announce`](Self::announce).
    pub fn warn(&self, registry: &Registry, progress: &mut dyn Progress) {
        let name = &self.scenario.name;
        if let Some(problem) = self.no_effect_warning(registry) {
            progress.say(&format!("{name}: {problem}"));
        }
        if let Some(sentence) = self.long_variants_warning() {
            progress.say(&format!("{name}: {sentence}"));
        }
        let mut scenarios = self.variants.iter().map(|variant| &variant.scenario);
        let needs_this_machine =
            scenarios.any(|scenario| scenario.clock() == Some(Clock::Real) && !scenario.run.on.has_hosts());
        if needs_this_machine
            && let Some(share) = busy_share().filter(|&share| share > BUSY_BEFORE_START_SHARE)
        {
            progress.say(&format!(
                "{name}: other programs use {} of this machine's CPU, which can make the measured times invalid. \
                 Stop them, or use --clock stepped or --on sim.",
                units::percent(share)
            ));
        }
    }

    /// The sentences about the variants of a comparison that take long with real nodes.
    fn long_variants_warning(&self) -> Option<String> {
        if !self.compares_strategies() {
            return None;
        }

        let mut long = Vec::new();
        let mut others = Vec::new();
        for variant in &self.variants {
            if variant.scenario.clock() != Some(Clock::Stepped) {
                others.push(variant.name);
                continue;
            }
            let duration = variant.backend.wall_time(variant);
            if duration > LONG_VARIANT {
                let whole_minutes = Duration::from_secs(duration.as_secs() / 60 * 60);
                long.push(format!("{} takes about {}", variant.name, format_duration(whole_minutes)));
            } else {
                others.push(variant.name);
            }
        }
        let fewer = if others.is_empty() {
            "choose fewer with --sync".to_owned()
        } else {
            format!("run only --sync {}", others.join(","))
        };
        (!long.is_empty())
            .then(|| format!("With real nodes, {}. Simulate all with --on sim, or {fewer}.", list(&long)))
    }

    /// The warning about settings without an effect. `None` if there are none, and for an epidemic.
    pub fn no_effect_warning(&self, registry: &Registry) -> Option<Problem> {
        if self.scenario.epidemic.is_some() {
            return None;
        }
        let settings = self.settings_without_effect(registry);
        (!settings.is_empty()).then_some(Problem::SettingsWithoutEffect { settings })
    }

    /// Puts the measured variants together, in the order of the experiment. Also returns the recorded data of each.
    pub fn result(&self, registry: &Registry, measured: Vec<MeasuredVariant>) -> (RunResult, Vec<Record>) {
        let warning = self.no_effect_warning(registry);
        let mut variants = Vec::new();
        let mut records = Vec::new();
        let mut environment = environment();
        for MeasuredVariant { mut variant, record, capabilities } in measured {
            for problem in warning.iter().cloned() {
                variant.verdict.add(problem);
            }
            add_capabilities(&mut environment, capabilities);
            variants.push(variant);
            records.push(record);
        }
        let gossip_interval_us = self.scenario.node.traits.gossip_interval.as_micros() as u64;
        let differences = match self.crosses_backends() && self.has_one_protocol() {
            true => differences(&variants, gossip_interval_us),
            false => Vec::new(),
        };
        let scenario_toml = self.scenario_toml();
        let result = RunResult {
            schema_version: SCHEMA_VERSION,
            method_version: METHOD_VERSION,
            tool: concat!("rumormill ", env!("CARGO_PKG_VERSION")).to_owned(),
            seed: self.scenario.run.seed,
            backend: self.variants[0].backend.name(),
            scenario: self.scenario.name.clone(),
            changed_settings: Some(changed(&scenario_toml, registry.protocols())),
            scenario_toml: Some(scenario_toml),
            environment,
            verdict: self.verdict(&variants),
            variants,
            differences,
        };
        (result, records)
    }

    /// The verdict of a run. It names missing variants.
    fn verdict(&self, variants: &[VariantResult]) -> Verdict {
        if variants.is_empty() {
            return Verdict::from_iter([Problem::Interrupted]);
        }
        let mut verdict = Verdict::from_variants(variants);
        for missing in &self.variants {
            if variants.iter().all(|variant| variant.name != missing.name) {
                verdict.add(Problem::MissingVariant { name: missing.name.to_owned() });
            }
        }
        verdict
    }
}

/// Adds the properties of a variant's cluster. Simulated clusters have none.
fn add_capabilities(environment: &mut Environment, capabilities: Capabilities) {
    let Capabilities { socket_receive_buffer_bytes, socket_send_buffer_bytes, crypto_provider, .. } =
        capabilities;
    environment.socket_receive_buffer_bytes =
        socket_receive_buffer_bytes.or(environment.socket_receive_buffer_bytes);
    environment.socket_send_buffer_bytes = socket_send_buffer_bytes.or(environment.socket_send_buffer_bytes);
    environment.crypto_provider = crypto_provider.or(environment.crypto_provider.take());
}
