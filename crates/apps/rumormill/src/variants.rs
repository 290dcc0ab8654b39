//! The options that choose the variants of an experiment: sync strategies, protocols, programs, libraries or backends.

mod strategies;

use std::{fmt::Display, path::Path};

use clap::Args;
use rumormill_harness::{Error, Registry, Variant};
use rumormill_node::SyncStrategy;
use rumormill_scenario::{Matrix, Scenario, ScenarioBuilder};

use crate::{
    backends::{BackendChoice, Backends, programs},
    clock::{self, ClockRule},
    options::RunOptions,
    warm_up,
};

/// The variants that run side by side. The singular names of `run`, such as --protocol, work too.
#[derive(Debug, Default, Args)]
pub(crate) struct VariantOptions {
    /// Compares protocols
    #[arg(long, alias = "protocol", value_name = "NAME,...", value_delimiter = ',')]
    pub(crate) protocols: Vec<String>,
    /// Compares programs that run as nodes, also with --protocols. Takes recipe files, and built-in recipes
    #[arg(
        long,
        alias = "program",
        value_name = "NAME|FILE.toml,...",
        value_delimiter = ',',
        conflicts_with = "backends"
    )]
    pub(crate) programs: Vec<String>,
    /// Commands that start libraries as all nodes, such as ./my-library. Can be combined with --protocols, in virtual time
    #[arg(
        long,
        alias = "library",
        value_name = "COMMAND,...",
        value_delimiter = ',',
        conflicts_with_all = ["backends", "programs", "on"]
    )]
    pub(crate) libraries: Vec<String>,
    /// Compares one protocol in several backends
    #[arg(
        long,
        value_name = "BACKEND,...",
        value_delimiter = ',',
        conflicts_with = "on",
        hide_short_help = true
    )]
    pub(crate) backends: Vec<BackendChoice>,
}

impl VariantOptions {
    /// Whether the user chose no protocols, programs, libraries or backends.
    pub(crate) fn is_empty(&self) -> bool {
        self.protocols.is_empty()
            && self.programs.is_empty()
            && self.libraries.is_empty()
            && self.backends.is_empty()
    }

    /// The keys that all variants have in common. Changes `options` to the backend that the variants need.
    pub(crate) fn builder(
        &self,
        options: &mut RunOptions,
        clock_rule: ClockRule,
        registry: &Registry,
    ) -> Result<ScenarioBuilder, Error> {
        if let Some(name) = self
            .protocols
            .iter()
            .find(|name| registry.protocols().find(name).is_err() && SyncStrategy::named(name).is_some())
        {
            return Err(Error::BadInput(format!("{name} is a sync strategy, not a protocol: use --sync")));
        }
        if options.sync.len() > 1 && !self.is_empty() {
            let problem = "several --sync strategies can't be compared together with protocols, programs, \
                libraries or backends: name one strategy, or leave the others out";
            return Err(Error::BadInput(problem.to_owned()));
        }
        // With --backends, the scenario gets the default latency of virtual time, which then applies in all of them.
        if !self.backends.is_empty() || !self.libraries.is_empty() {
            options.backend.on = Some(BackendChoice::Sim.name().to_owned());
        }
        let mut names = self.protocol_names(registry);
        if !self.programs.is_empty() {
            let on = options.backend.on.take();
            programs::set_options(options);
            if !names.is_empty() {
                // Programs have their own backend, so the option --on applies to the protocols.
                options.backend.on = on;
            }
        }
        names.extend(self.programs.iter().map(|program| programs::protocol(program)));
        let mut builder = options.builder(&names, registry)?;
        if self.is_empty() {
            options.adopt_sync_list(&mut builder)?;
        }

        let clock_rule = if self.programs.is_empty() { clock_rule } else { ClockRule::Real("--programs") };
        let has_real_variant = !self.programs.is_empty() || self.backends.contains(&BackendChoice::Local);
        clock::choose(clock_rule, has_real_variant, &mut builder, &options.backend)?;
        Ok(builder)
    }

    /// Creates the chosen variants of a scenario from [`Self::builder`].
    /// Without a choice, this is one variant with the protocol of the scenario.
    pub(crate) fn create(
        &self,
        sync: &[SyncStrategy],
        scenario: &Scenario,
        backends: Backends<'_>,
        registry: &Registry,
    ) -> Result<Vec<Variant>, Error> {
        let mut variants = if !self.backends.is_empty() {
            self.for_backends(scenario, backends, registry)?
        } else if !self.is_empty() {
            self.for_protocols(scenario, backends, registry)?
        } else if sync.is_empty() {
            vec![backends.variant(scenario, registry)?]
        } else {
            reject_duplicates("--sync", sync.iter())?;
            strategies::variants(sync, scenario, &backends.backend(scenario)?, registry)?
        };
        backends.reject_stray_options(&variants)?;
        variants.iter_mut().for_each(warm_up::apply);
        Ok(variants)
    }

    /// Turns a list of `protocol` values into variants, as if `--protocols` had named them.
    pub(crate) fn adopt_protocol_list(&mut self, builder: &mut ScenarioBuilder) -> Result<(), Error> {
        self.protocols = builder.take_list("protocol");
        Ok(builder.compare(&self.protocols)?)
    }

    /// Records the compared protocols in a matrix, so that its saved scenario repeats all of them. Programs and
    /// libraries can't be recorded, because a scenario never starts a command.
    pub(crate) fn save_protocol_list(&self, matrix: &mut Matrix) {
        if self.protocols.len() > 1 && self.programs.is_empty() && self.libraries.is_empty() {
            matrix.restore_list("protocol", &self.protocols.iter().map(String::as_str).collect::<Vec<_>>());
        }
    }

    /// The names of the chosen protocols and libraries in the registry.
    fn protocol_names(&self, registry: &Registry) -> Vec<String> {
        let mut names = self.protocols.clone();
        if !self.libraries.is_empty() {
            names.extend(registry.libraries().map(str::to_owned));
        }
        names
    }

    /// Creates a variant for each protocol, library and program.
    fn for_protocols(
        &self,
        scenario: &Scenario,
        backends: Backends<'_>,
        registry: &Registry,
    ) -> Result<Vec<Variant>, Error> {
        let mut variants = Vec::new();
        for name in self.protocol_names(registry) {
            let factory = registry.named("--protocols", &name)?;
            let scenario = with_protocol(scenario, &name, registry)?;
            let backend = backends.backend(&scenario)?;
            let mut variant = Variant::new(scenario, factory, backend);
            if let Some(command) = factory.command() {
                variant.name = library_name(command).leak();
            }
            variants.push(variant);
        }
        reject_duplicates("--protocols", variants.iter().map(|variant| variant.name))?;
        let protocol_count = variants.len();
        for program in &self.programs {
            let recipe = programs::protocol(program);
            let variant = programs::variant(&with_protocol(scenario, &recipe, registry)?)?;
            // A protocol that simulates a program can have its name.
            let is_simulated = variants[..protocol_count].iter().any(|other| other.name == variant.name);
            let name = if is_simulated { format!("{}-program", variant.name).leak() } else { variant.name };
            variants.push(Variant { name, ..variant });
        }
        reject_duplicates("--programs", variants.iter().map(|variant| variant.name))?;
        // A program can need a longer warm-up. The other variants then wait as long.
        let warm_up =
            variants.iter().map(|variant| variant.scenario.phases.warm_up).max().unwrap_or_default();
        for variant in &mut variants {
            variant.scenario.phases.warm_up = warm_up;
        }
        Ok(variants)
    }

    /// Creates a variant of one protocol for each backend.
    fn for_backends(
        &self,
        scenario: &Scenario,
        backends: Backends<'_>,
        registry: &Registry,
    ) -> Result<Vec<Variant>, Error> {
        let factory = match &self.protocols[..] {
            [] => registry.named("protocol", &scenario.protocol)?,
            [only] => registry.named("--protocols", only)?,
            several => {
                return Err(Error::BadInput(format!(
                    "--backends takes one protocol to several backends, but --protocols names {}",
                    several.len()
                )));
            }
        };
        if self.backends.len() < 2 {
            return Err(Error::BadInput(
                "--backends names one backend, but takes two at least, such as sim,local".into(),
            ));
        }
        let mut variants = Vec::new();
        for choice in &self.backends {
            let mut scenario = scenario.clone();
            choice.apply(&mut scenario);
            let backend = backends.backend(&scenario)?;
            variants.push(Variant { name: choice.name(), ..Variant::new(scenario, factory, backend) });
        }
        reject_duplicates("--backends", variants.iter().map(|variant| variant.backend.to_string()))?;
        Ok(variants)
    }
}

/// A short name of a library: `gossip` for `python3 ./gossip.py --fast`.
fn library_name(command: &str) -> String {
    // The name is published with the result, so it must not come from an option's value, which may be a secret.
    let words: Vec<_> = command.split_whitespace().filter(|word| !word.contains('=')).collect();
    let is_operand = |&index: &usize| {
        let is_value = index > 0 && words[index - 1].starts_with('-') && !Path::new(words[index]).is_file();
        !words[index].starts_with('-') && !is_value
    };
    let file = (0..words.len()).rfind(is_operand).map_or(rumormill_protocol::LIBRARY, |index| words[index]);
    Path::new(file).file_stem().map_or_else(|| file.to_owned(), |stem| stem.to_string_lossy().into_owned())
}

fn with_protocol(scenario: &Scenario, name: &str, registry: &Registry) -> Result<Scenario, Error> {
    let scenario = scenario.with_protocol(name, registry.protocols());
    scenario.map_err(|error| Error::BadInput(format!("{name}: {error}")))
}

fn reject_duplicates<T: PartialEq + Display>(
    option: &str,
    names: impl Iterator<Item = T>,
) -> Result<(), Error> {
    let mut seen = Vec::new();
    for name in names {
        if seen.contains(&name) {
            return Err(Error::BadInput(format!("{option} names {name} twice")));
        }
        seen.push(name);
    }
    Ok(())
}
