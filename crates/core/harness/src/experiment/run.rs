//! Measures the variants of an experiment.

use humantime::format_duration;
use rumormill_harness::{Equipment, busy_share, environment, run_variant};
use rumormill_metrics::{
    self as measure, Environment, METHOD_VERSION, Problem, Record, RunResult, SCHEMA_VERSION, Verdict,
    differences,
};
use rumormill_protocol::units;
use rumormill_scenario::changed;

use crate::{Experiment, Failure, Launched, Observer, Registry, Variant, epidemic};

/// Share of the CPU that other programs can use before the start without a warning.
const BUSY_BEFORE_START_SHARE: f64 = 0.25;

impl Experiment {
    /// Measures all variants. Returns the result, and the recorded data of each variant.
    ///
    /// If a variant fails, the result has the variants that finished before, and is not valid.
    ///
    /// # Errors
    /// If no variant finished.
    pub fn run(
        &self,
        registry: &Registry,
        observer: &mut dyn Observer,
    ) -> Result<(RunResult, Vec<Record>), Failure> {
        if let Some(settings) = &self.scenario.epidemic {
            let mut variant = epidemic::measure(&self.scenario, settings, observer);
            variant.world = Some(self.variants[0].world.name());
            let measured = Measured { variant, record: Record::default(), equipment: Equipment::default() };
            return Ok(self.result(registry, vec![measured]));
        }
        self.announce(registry, observer);
        let mut measured = Vec::new();
        // Run the variants in reverse order, because the last one uses the least memory. The allocator may keep
        // memory of one variant, which would count in the peak of the next one.
        for (at, variant) in self.variants.iter().rev().enumerate() {
            if observer.interrupted() {
                break;
            }
            observer.begin(variant.name, at + 1, self.variants.len());
            match variant.measure(registry, observer) {
                Ok(one) => measured.push(one),
                Err(failure) if measured.is_empty() => return Err(failure),
                // Keep the finished variants, which may have taken hours.
                Err(failure) => {
                    observer.failed(variant.name, &failure.to_string());
                    break;
                }
            }
        }
        measured.reverse();
        Ok(self.result(registry, measured))
    }

    /// Says what will run, which settings have no effect, and whether the machine is busy.
    pub fn announce(&self, registry: &Registry, observer: &mut dyn Observer) {
        let (name, nodes) = (&self.scenario.name, self.scenario.cluster.nodes);
        let index = match self.crosses_worlds() {
            true => "in several worlds".to_owned(),
            false => format!("on {}", self.variants[0].world.name()),
        };
        let most = format_duration(self.duration_max());
        observer.say(&format!("{name}: {nodes} nodes {index}, at most {most} besides booting and settling"));
        if let Some(Problem { text, .. }) = self.idle_settings(registry) {
            observer.say(&format!("{name}: {text}"));
        }
        let has_real_nodes = self.variants.iter().any(|variant| !variant.world.name().has_virtual_time());
        if has_real_nodes && let Some(share) = busy_share().filter(|&share| share > BUSY_BEFORE_START_SHARE) {
            observer.say(&format!(
                "{name}: other programs use {} of this machine's CPU, which can make the measured times invalid. Stop them, or use --on sim.",
                units::percent(share)
            ));
        }
    }

    /// Warns of settings that have no effect, if there are any.
    fn idle_settings(&self, registry: &Registry) -> Option<Problem> {
        let settings = self.settings_without_effect(registry);
        let [have, them] = if settings.len() == 1 { ["has", "it"] } else { ["have", "them"] };
        let text = format!("{} {have} no effect in this run. Remove {them}.", settings.join(" and "));
        (!settings.is_empty()).then_some(Problem::warning(text))
    }

    /// Puts the measured variants together, in the order of the experiment. Also returns the recorded data of each.
    pub fn result(&self, registry: &Registry, measured: Vec<Measured>) -> (RunResult, Vec<Record>) {
        let idle = self.idle_settings(registry).filter(|_| self.scenario.epidemic.is_none());
        let (mut variants, mut records, mut environment) = (Vec::new(), Vec::new(), environment());
        for Measured { mut variant, record, equipment } in measured {
            idle.iter().cloned().for_each(|problem| variant.verdict.add(problem));
            add_equipment(&mut environment, equipment);
            variants.push(variant);
            records.push(record);
        }
        let gossip_interval_us = self.scenario.node.traits.gossip_interval.as_micros() as u64;
        let differences = match self.crosses_worlds() && self.has_one_protocol() {
            true => differences(&variants, gossip_interval_us),
            false => Vec::new(),
        };
        let scenario_toml = self.scenario_toml();
        let result = RunResult {
            schema_version: SCHEMA_VERSION,
            method_version: METHOD_VERSION,
            tool: concat!("rumormill ", env!("CARGO_PKG_VERSION")).to_owned(),
            seed: self.scenario.run.seed,
            world: self.variants[0].world.name(),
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
    fn verdict(&self, variants: &[measure::Variant]) -> Verdict {
        if variants.is_empty() {
            return Verdict::from_iter([Problem::interrupted()]);
        }
        let mut verdict = Verdict::of_run(variants);
        for missing in &self.variants {
            if variants.iter().all(|variant| variant.name != missing.name) {
                verdict.add(Problem::missing(missing.name));
            }
        }
        verdict
    }
}

/// A measured variant.
pub struct Measured {
    /// The figures.
    pub variant: measure::Variant,
    /// The recorded data behind them.
    pub record: Record,
    equipment: Equipment,
}

impl Variant {
    /// Measures this variant.
    ///
    /// # Errors
    /// If its cluster cannot start or continue.
    pub fn measure(&self, registry: &Registry, observer: &mut dyn Observer) -> Result<Measured, Failure> {
        for Problem { text, .. } in &self.warnings {
            observer.say(&format!("{}: {text}", self.name));
        }
        let Launched { cluster, finish } = self.world.launch(self, registry, observer)?;
        let equipment = cluster.equipment();
        let mut measured =
            run_variant(&self.scenario, self.name, self.protocol, cluster, &self.taps, observer);
        if let Ok((variant, _)) = &mut measured {
            variant.world = Some(self.world.name());
            variant.follows = registry.command(self.protocol).map(str::to_owned).or(variant.follows.take());
            variant.fidelity = self.world.fidelity().map(|fidelity| fidelity.name().to_owned());
            variant.bandwidth.reduction = self.reduction;
            variant.replication = self.replication;
            self.warnings.iter().cloned().for_each(|problem| variant.verdict.add(problem));
        }
        if let Some(finish) = finish {
            finish(measured.as_mut().ok().map(|(variant, _)| variant));
        }
        let (variant, recording) = measured?;
        let record = Record {
            histograms: recording.histograms,
            spans: recording.series.spans(),
            opinions: Some(recording.opinions),
            nodes: recording.nodes,
        };
        Ok(Measured { variant, record, equipment })
    }
}

/// Adds the properties of a variant's cluster. Simulated clusters have none.
fn add_equipment(environment: &mut Environment, equipment: Equipment) {
    let Equipment { socket_receive_buffer_bytes, socket_send_buffer_bytes, crypto_provider, .. } = equipment;
    let of = environment;
    of.socket_receive_buffer_bytes = socket_receive_buffer_bytes.or(of.socket_receive_buffer_bytes);
    of.socket_send_buffer_bytes = socket_send_buffer_bytes.or(of.socket_send_buffer_bytes);
    of.crypto_provider = crypto_provider.or(of.crypto_provider.take());
}

#[cfg(test)]
mod tests {
    use std::{fmt, sync::Arc};

    use rumormill_scenario::WorldKind as Name;

    use super::*;
    use crate::{Silent, Sim, World};

    /// A world in which no cluster starts.
    struct Broken;

    impl fmt::Display for Broken {
        fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
            out.write_str("--on broken")
        }
    }

    impl World for Broken {
        fn name(&self) -> Name {
            Name::Sim
        }

        fn launch(&self, _: &Variant, _: &Registry, _: &mut dyn Observer) -> Result<Launched, Failure> {
            Err(Failure::Undone("no cluster".to_owned()))
        }
    }

    /// Runs one variant for each protocol. Those in `broken` cannot start.
    fn run(protocols: &[&'static str], broken: &[&str]) -> Result<(RunResult, Vec<Record>), Failure> {
        let registry = Registry::standard();
        let mut draft = registry.draft();
        for setting in ["on=sim", "cluster.nodes=5", "phases.measure=3s"] {
            draft.set(setting).expect("a valid setting");
        }
        let scenario = draft.finish().expect("a valid scenario");
        let mut variants = Vec::new();
        for &protocol in protocols {
            let scenario = scenario.with_protocol(protocol, registry.protocols()).expect("a protocol");
            let world: Arc<dyn World> = match broken.contains(&protocol) {
                true => Arc::new(Broken),
                false => Arc::new(Sim::of(&scenario.run)),
            };
            variants.push(Variant { name: protocol, ..Variant::new(scenario, protocol, world) });
        }
        Experiment::new(scenario, variants, &registry)?.run(&registry, &mut Silent)
    }

    /// The last variant in the list runs first.
    #[test]
    fn finished_variants_survive_the_failure_of_a_later_one() {
        let protocols = ["all-to-all", "central", "foca", "rumormill"];
        let (result, records) = run(&protocols, &["central"]).expect("two finish");
        let names: Vec<_> = result.variants.iter().map(|variant| variant.name.as_str()).collect();
        assert_eq!((names, records.len()), (vec!["foca", "rumormill"], 2));
        assert!(!result.is_finished());
        for name in ["all-to-all", "central"] {
            let missing = format!("{name}: The run ended before this variant was measured.");
            let reasons = &result.verdict.reasons;
            assert!(reasons.iter().any(|reason| reason.starts_with(&missing)), "{reasons:?}");
        }
        let nothing = run(&["foca", "central"], &["central"]);
        assert_eq!(nothing.err(), Some(Failure::Undone("no cluster".to_owned())));
    }
}
