//! Builds the variants to compare: sync strategies, built-in protocols, external programs such as Serf,
//! third-party gossip libraries, or backends.

mod strategies;

use std::{fmt::Display, path::Path};

use clap::Args;
use rumormill_harness::{Error, Registry, Variant};
use rumormill_node::SyncStrategy;
use rumormill_scenario::{Matrix, Scenario, ScenarioBuilder};

use crate::{
    backends::{BackendChoice, Backends, programs, select_programs},
    clock::{self, ClockPolicy},
    options::{BackendOptions, RunOptions},
    warm_up,
};

/// Selects the variants to run side by side. The singular flags of `run` are accepted as aliases.
#[derive(Debug, Default, Args)]
pub(crate) struct VariantOptions {
    /// Protocols to compare, such as rumormill,foca
    #[arg(long, alias = "protocol", value_name = "NAME,...", value_delimiter = ',')]
    pub(crate) protocols: Vec<String>,
    /// Unmodified programs to compare, such as serf,chitchat
    ///
    /// Accepts recipe files and the names of built-in recipes. Can be combined with --protocols. Linux only.
    #[arg(
        long,
        alias = "program",
        value_name = "NAME|FILE.toml,...",
        value_delimiter = ',',
        conflicts_with = "backends"
    )]
    pub(crate) programs: Vec<String>,
    /// Your own libraries to compare, such as ./my-library
    ///
    /// Each command hosts all nodes in virtual time. Can be combined with --protocols.
    #[arg(
        long,
        alias = "library",
        value_name = "COMMAND,...",
        value_delimiter = ',',
        conflicts_with_all = ["backends", "programs", "on"]
    )]
    pub(crate) libraries: Vec<String>,
    /// Compare one protocol across several backends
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

    /// Builds the scenario shared by all variants, and switches `options` to the backend they need.
    pub(crate) fn builder(
        &self,
        options: &mut RunOptions,
        registry: &Registry,
    ) -> Result<ScenarioBuilder, Error> {
        if let Some(name) = self
            .protocols
            .iter()
            .find(|name| registry.protocols().find(name).is_err() && SyncStrategy::named(name).is_some())
        {
            return Err(Error::BadInput(format!(
                "`{name}` is a sync strategy, not a protocol\nhint: use `--sync {name}`"
            )));
        }
        if options.sync.len() > 1 && !self.is_empty() {
            let problem = "cannot compare sync strategies together with protocols, programs, libraries or \
                backends\n\
                hint: pass a single strategy to `--sync`, or compare only strategies";
            return Err(Error::BadInput(problem.to_owned()));
        }

        // With `--backends`, this gives every backend the simulator's default latency.
        if !self.backends.is_empty() || !self.libraries.is_empty() {
            options.backend.on = Some(BackendChoice::Sim.name().to_owned());
        }

        let mut names = self.protocol_names(registry);
        if !self.programs.is_empty() {
            let on = options.backend.on.take();
            select_programs(options);
            if !names.is_empty() {
                // Programs have their own backend, so `--on` only applies to the protocols.
                options.backend.on = on;
            }
        }
        names.extend(self.programs.iter().map(|program| programs::protocol(program)));

        let mut builder = options.builder(&names, registry)?;
        if self.is_empty() {
            options.adopt_sync_list(&mut builder)?;
        }
        Ok(builder)
    }

    /// Sets the clock of a scenario from [`Self::builder`].
    pub(crate) fn choose_clock(
        &self,
        rule: ClockPolicy,
        builder: &mut ScenarioBuilder,
        options: &BackendOptions,
    ) -> Result<(), Error> {
        let rule =
            if self.programs.is_empty() { rule } else { ClockPolicy::RequireWallClock("`--programs`") };
        let has_unsimulated_variant =
            !self.programs.is_empty() || self.backends.contains(&BackendChoice::Local);
        clock::choose(rule, has_unsimulated_variant, builder, options)
    }

    /// Creates the selected variants of a scenario from [`Self::builder`], defaulting to a single variant
    /// with the scenario's protocol.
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

        backends.reject_unused_options(&variants)?;
        variants.iter_mut().for_each(warm_up::apply);
        Ok(variants)
    }

    /// Turns a list of `protocol` values into variants, as if `--protocols` had named them.
    pub(crate) fn adopt_protocol_list(&mut self, builder: &mut ScenarioBuilder) -> Result<(), Error> {
        self.protocols = builder.take_axis("protocol");
        Ok(builder.compare(&self.protocols)?)
    }

    /// Records the compared protocols in a matrix, so that its saved scenario repeats all of them. Programs
    /// and libraries can't be recorded, because a scenario never starts a command.
    pub(crate) fn save_protocol_list(&self, matrix: &mut Matrix) {
        if self.protocols.len() > 1 && self.programs.is_empty() && self.libraries.is_empty() {
            matrix.restore_axis("protocol", &self.protocols.iter().map(String::as_str).collect::<Vec<_>>());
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
            // A simulated protocol may have the same name as the program it imitates, such as `cassandra`.
            let is_simulated = variants[..protocol_count].iter().any(|other| other.name == variant.name);
            let name = if is_simulated { format!("{}-program", variant.name).leak() } else { variant.name };
            variants.push(Variant { name, ..variant });
        }
        reject_duplicates("--programs", variants.iter().map(|variant| variant.name))?;

        // Programs may need a longer warm-up. Give it to all variants to keep the comparison fair.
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
                    "`--backends` requires a single protocol, but {} were given\n\
                     hint: pass one name to `--protocols`",
                    several.len()
                )));
            }
        };
        if self.backends.len() < 2 {
            return Err(Error::BadInput(
                "`--backends` requires at least two backends\n\
                 hint: pass a list such as `sim,local`, or use `--on` for a single backend"
                    .into(),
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
    // The name is published with the result, so it must not come from an option's value, which may be a
    // secret.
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
            return Err(Error::BadInput(format!(
                "duplicate value `{name}` for `{option}`\nhint: list each one only once"
            )));
        }
        seen.push(name);
    }
    Ok(())
}
