//! Experiments, which measure one or more variants of a scenario.

use rumormill_protocol::text::list;
use rumormill_scenario::{RUMORMILL, Scenario};

use crate::{Error, Registry, Variant};

mod run;

/// A scenario and the variants to compare in it, such as protocols or sync strategies. Each variant is run
/// separately.
#[derive(Clone)]
pub struct Experiment {
    /// The scenario that all variants have in common.
    pub scenario: Scenario,
    /// The variants in reporting order. Never empty.
    pub variants: Vec<Variant>,
}

impl Experiment {
    /// Creates an experiment, and checks that each variant can run on its backend.
    ///
    /// # Errors
    /// If a variant cannot run.
    pub fn new(scenario: Scenario, variants: Vec<Variant>) -> Result<Self, Error> {
        let experiment = Self::without_preflight(scenario, variants)?;
        for variant in &experiment.variants {
            variant.backend.check_installation()?;
            variant.backend.check_capacity(variant)?;
        }
        Ok(experiment)
    }

    /// Like [`new`](Self::new), but doesn't check whether this machine can run the variants.
    ///
    /// # Errors
    /// If a variant cannot run anywhere.
    pub fn without_preflight(scenario: Scenario, variants: Vec<Variant>) -> Result<Self, Error> {
        scenario.values.require_content()?;
        for variant in &variants {
            variant.scenario.check_clock()?;
            if let Some(factory) = &variant.factory {
                factory.check(&variant.scenario, variant.backend.name())?;
            }
        }

        let proposals = scenario.workload.proposals_per_second;
        if proposals > 0.0 && !variants.iter().any(|variant| variant.scenario.node.capabilities.has_consensus)
        {
            let protocols: Vec<_> = variants.iter().map(|variant| variant.protocol.to_owned()).collect();
            let problem = format!(
                "`workload.proposals_per_second` is {proposals}, but consensus is not supported by {}\n\
                 hint: use `--protocol {RUMORMILL}`, or remove the key",
                list(&protocols)
            );
            return Err(Error::BadInput(problem));
        }

        Ok(Self { scenario, variants })
    }

    /// Returns this experiment reseeded for repetition `number`, counting from 0.
    ///
    /// # Errors
    /// Fails if the new seed makes more nodes leave than the cluster has.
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
        // An external program may have the same name as a built-in protocol.
        self.variants.windows(2).all(|pair| {
            pair[0].protocol == pair[1].protocol && pair[0].has_programs() == pair[1].has_programs()
        })
    }

    /// Whether the variants run on different backends.
    pub fn has_multiple_backends(&self) -> bool {
        self.variants.windows(2).any(|pair| !pair[0].shares_backend(&pair[1]))
    }

    /// Keys that the user set but that affect no variant.
    fn unused_settings(&self, registry: &Registry) -> Vec<String> {
        let mut by_variant = self.variants.iter().map(|variant| variant.unused_settings(registry));
        let mut common = by_variant.next().unwrap_or_default();
        for others in by_variant {
            common.retain(|key| others.contains(key));
        }
        common
    }

    /// Renders a scenario file that reproduces this experiment.
    pub fn scenario_toml(&self) -> String {
        let scenario = match self.has_one_protocol() {
            true => self.scenario.to_toml(),
            false => self.scenario.to_common_toml(),
        };
        self.header() + &scenario
    }

    /// Renders the scenario file's header comment, which lists what else is needed to reproduce the run.
    pub fn header(&self) -> String {
        let mut header = String::new();
        if self.scenario.values.file().is_some() {
            header += "# The values come from a file. Pass it with --values to reproduce the run.\n";
        }

        let first = self.variants.first().expect("an experiment has a variant");
        if self.has_multiple_backends() {
            for variant in &self.variants {
                header += &format!("# \"{}\" was measured with {}.\n", variant.name, variant.backend);
            }
        } else if first.backend.needs_cli_options() {
            header += &format!("# Measured with {}.\n", first.backend);
        }

        if !self.has_one_protocol() {
            header += &format!(
                "# Settings shared by all variants. To rerun the comparison:\n\
                 # rumormill compare scenario.toml{}{}\n",
                self.option("--protocols", false),
                self.option("--programs", true)
            );
        }

        header
    }

    /// Formats the `compare` option that lists the variants' protocols or programs.
    fn option(&self, option: &str, programs: bool) -> String {
        let variants = self.variants.iter().filter(|variant| variant.has_programs() == programs);
        let mut names = Vec::new();
        for Variant { scenario, .. } in variants {
            names.push(scenario.protocol.trim_end_matches(rumormill_protocol::RECIPE_SUFFIX));
        }
        if names.is_empty() { String::new() } else { format!(" {option} {}", names.join(",")) }
    }
}
