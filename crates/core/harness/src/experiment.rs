//! A scenario with its variants.

use std::time::Duration;

use humantime::format_duration;
use rumormill_protocol::text::list;
use rumormill_scenario::{RUMORMILL, Scenario};

use crate::{Error, Registry, Variant};

mod run;

/// A scenario with one or more variants, such as protocols. Each variant is a run of its own.
#[derive(Clone)]
pub struct Experiment {
    /// The scenario that all variants have in common.
    pub scenario: Scenario,
    /// In the order of the result. Never empty.
    pub variants: Vec<Variant>,
}

impl Experiment {
    /// Creates an experiment, and checks that each variant can run on its backend.
    ///
    /// # Errors
    /// If a variant cannot run.
    pub fn new(scenario: Scenario, variants: Vec<Variant>) -> Result<Self, Error> {
        scenario.values.require_content()?;
        for variant in &variants {
            variant.scenario.check_clock()?;
            variant.backend.check(variant)?;
            if let Some(factory) = &variant.factory {
                factory.check(&variant.scenario, variant.backend.name())?;
            }
        }
        let proposals = scenario.workload.proposals_per_second;
        if proposals > 0.0 && !variants.iter().any(|variant| variant.scenario.node.traits.has_consensus) {
            let protocols: Vec<_> = variants.iter().map(|variant| variant.protocol.to_owned()).collect();
            let problem = format!(
                "workload.proposals_per_second is {proposals}, but nodes cannot propose values with {}: \
                 use --protocol {RUMORMILL}, or leave it out",
                list(&protocols)
            );
            return Err(Error::BadInput(problem));
        }
        Ok(Self { scenario, variants })
    }

    /// The same experiment with the random numbers of another repetition, counted from 0.
    ///
    /// # Errors
    /// If the new random numbers make more nodes leave than are available.
    pub fn repetition(&self, number: u64) -> Result<Self, Error> {
        let mut repeated = self.clone();
        repeated.scenario = repeated.scenario.repetition(number)?;
        for variant in &mut repeated.variants {
            variant.scenario = variant.scenario.repetition(number)?;
        }
        Ok(repeated)
    }

    /// Whether all variants use the same protocol.
    pub fn has_one_protocol(&self) -> bool {
        let first = &self.variants[0];
        // A program can have the name of a protocol.
        self.variants.iter().all(|variant| {
            variant.protocol == first.protocol && variant.has_programs() == first.has_programs()
        })
    }

    /// Whether the variants are several sync strategies of one protocol.
    fn compares_strategies(&self) -> bool {
        let first = self.variants[0].scenario.node.traits.sync;
        self.has_one_protocol()
            && self.variants.iter().any(|variant| variant.scenario.node.traits.sync != first)
    }

    /// Whether the variants run in different backends.
    pub fn crosses_backends(&self) -> bool {
        self.variants.iter().any(|variant| !variant.shares_backend(&self.variants[0]))
    }

    /// The estimated time of each variant on the wall clock, in seconds. It is never 0.
    pub fn wall_seconds(&self) -> Vec<f64> {
        self.variants
            .iter()
            .map(|variant| variant.backend.wall_time(variant).as_secs_f64().max(0.01))
            .collect()
    }

    /// Keys that the user set but that affect no variant.
    fn settings_without_effect(&self, registry: &Registry) -> Vec<String> {
        let mut by_variant = self.variants.iter().map(|variant| variant.settings_without_effect(registry));
        let mut common = by_variant.next().unwrap_or_default();
        for others in by_variant {
            common.retain(|key| others.contains(key));
        }
        common
    }

    /// The scenario file that repeats this run or one of its variants.
    pub fn scenario_toml(&self) -> String {
        let scenario = match self.has_one_protocol() {
            true => self.scenario.to_toml(),
            false => self.scenario.to_common_toml(),
        };
        self.head() + &scenario
    }

    /// The comment at the start of the scenario file. It tells how the run was measured.
    pub fn head(&self) -> String {
        let mut head = String::new();
        if self.scenario.values.file().is_some() {
            head += "# The values come from a file. Give it with --values to repeat the run.\n";
        }
        let first = &self.variants[0];
        if self.crosses_backends() {
            for variant in &self.variants {
                head += &format!("# \"{}\" was measured with {}.\n", variant.name, variant.backend);
            }
        } else if first.backend.has_own_options() {
            head += &format!("# Measured with {}.\n", first.backend);
        }
        if !self.has_one_protocol() {
            head += &format!(
                "# What the variants have in common. This command measures them all again:\n\
                 # rumormill compare scenario.toml{}{}\n",
                self.option("--protocols", false),
                self.option("--programs", true)
            );
        }
        for Variant { name, interval_adjustment, .. } in &self.variants {
            let Some(interval_adjustment) = interval_adjustment else { continue };
            let used = format_duration(Duration::from_micros(interval_adjustment.used_interval_us));
            head += &format!(
                "# \"{name}\" was measured at a node.sync_interval of {used}, which this machine can keep up with.\n"
            );
        }
        head
    }

    /// The option of `compare` that names the protocols or the programs of the variants.
    fn option(&self, option: &str, programs: bool) -> String {
        let variants = self.variants.iter().filter(|variant| variant.has_programs() == programs);
        let mut names = Vec::new();
        for Variant { scenario, .. } in variants {
            names.push(scenario.protocol.trim_end_matches(rumormill_protocol::RECIPE_SUFFIX));
        }
        if names.is_empty() { String::new() } else { format!(" {option} {}", names.join(",")) }
    }
}
