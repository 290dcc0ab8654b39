//! Selects and configures each variant's backend from the command-line options.

pub(crate) mod fleet;
pub(crate) mod large_clusters;
#[cfg(all(feature = "programs", target_os = "linux"))]
pub(crate) mod programs;
#[cfg(not(all(feature = "programs", target_os = "linux")))]
#[path = "backends/no_programs.rs"]
pub(crate) mod programs;

use std::sync::Arc;

use rumormill_fleet::Processes;
use rumormill_harness::{Backend, Error, Registry, Variant, cores};
use rumormill_local::{Capacity, Local};
use rumormill_scenario::{BackendKind, Fidelity, Scenario};
use rumormill_sim::Sim;

use crate::{
    options::{BackendOptions, RunOptions},
    terminal::{log, output},
};
use fleet::{FleetOptions, VERSION};

/// The options that affect how many real nodes fit on this machine.
fn capacity(options: &BackendOptions) -> Capacity {
    Capacity { processes: options.processes.unwrap_or(1), force: options.force }
}

/// Selects the `programs` backend and applies its scenario defaults.
pub(crate) fn select_programs(options: &mut RunOptions) {
    options.backend.on = Some(BackendKind::Programs.to_string());
    // A program joins through one seed node, unless the user sets others.
    options.scenario.set_defaults(&["cluster.boot=join", "cluster.seeds=1"]);
}

/// Creates backends from the command-line options.
#[derive(Clone, Copy)]
pub(crate) struct Backends<'a> {
    pub(crate) options: &'a BackendOptions,
    pub(crate) fleet: &'a FleetOptions,
}

impl Backends<'_> {
    /// Creates a variant that runs `scenario` on its configured backend.
    pub(crate) fn variant(self, scenario: &Scenario, registry: &Registry) -> Result<Variant, Error> {
        if scenario.run.on == BackendKind::Programs {
            self.reject_untrusted_recipe(scenario)?;
            return programs::variant(scenario);
        }
        let factory = registry.named("protocol", &scenario.protocol)?;
        Ok(Variant::new(scenario.clone(), factory, self.backend(scenario)?))
    }

    /// Rejects a recipe that wasn't named on the command line, because recipes contain shell commands
    /// and scenarios may be untrusted.
    fn reject_untrusted_recipe(self, scenario: &Scenario) -> Result<(), Error> {
        let recipe = &scenario.protocol;
        if self.options.recipe.as_ref() == Some(recipe) {
            return Ok(());
        }

        Err(Error::BadInput(format!(
            "a scenario cannot run the recipe `{recipe}`\n\
             hint: recipes contain shell commands, so name one that you trust with `run --program` \
             or `compare --programs`"
        )))
    }

    /// Creates the scenario's backend, for any protocol other than an external program.
    pub(crate) fn backend(self, scenario: &Scenario) -> Result<Arc<dyn Backend>, Error> {
        let BackendOptions { threads, force, .. } = *self.options;
        // Simulator threads spin while they wait for each other, so each one needs its own core.
        let shards = threads.map(|threads| threads.min(cores()));
        Ok(match scenario.run.on {
            BackendKind::Sim => Arc::new(Sim { shards, force, ..Sim::from_settings(&scenario.run) }),
            BackendKind::Local | BackendKind::Programs => match capacity(self.options) {
                Capacity { processes: 1, force } => Arc::new(Local { force, threads: None }),
                capacity => {
                    Arc::new(Processes::new(capacity, VERSION, output::print_note, log::active_filter()))
                }
            },
            BackendKind::Fleet => Arc::new(self.fleet.fleet(&scenario.name, force)?),
        })
    }

    /// Rejects options for a backend that none of the variants use.
    pub(crate) fn reject_unused_options(self, variants: &[Variant]) -> Result<(), Error> {
        let used: Vec<_> = variants.iter().map(|variant| variant.backend.name()).collect();
        if !used.contains(&BackendKind::Sim)
            && let Some(option) = self.options.first_sim_option()
        {
            return Err(Error::BadInput(format!(
                "`{option}` only applies to simulations\nhint: add `--on sim`"
            )));
        }

        if self.options.processes.is_some() && !used.contains(&BackendKind::Local) {
            let problem = "`--processes` only applies to the `local` backend\nhint: use `--on local`";
            return Err(Error::BadInput(problem.into()));
        }
        Ok(())
    }
}

/// Rejects fleet options unless the backend is `fleet`.
pub(crate) fn reject_fleet_options(backend: BackendKind, fleet: &FleetOptions) -> Result<(), Error> {
    if backend != BackendKind::Fleet
        && let Some(option) = fleet.first_given()
    {
        return Err(Error::BadInput(format!(
            "`{option}` only applies to the `fleet` backend, not to `{backend}`\n\
             hint: remove `{option}`, or use `--on fleet` with `--hosts` or `--engine`"
        )));
    }
    Ok(())
}

/// A value of `compare --backends`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum BackendChoice {
    /// Simulator, at the scenario's fidelity
    Sim,
    /// Simulator, with --fidelity message
    SimMessage,
    /// Simulator, with --fidelity quic
    SimQuic,
    /// Real nodes in this process
    Local,
}

impl BackendChoice {
    /// The label of the variant that runs on this backend.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Sim => "sim",
            Self::SimMessage => "sim-message",
            Self::SimQuic => "sim-quic",
            Self::Local => "local",
        }
    }

    /// Moves a scenario to this backend.
    pub(crate) const fn apply(self, scenario: &mut Scenario) {
        scenario.run.on = if matches!(self, Self::Local) { BackendKind::Local } else { BackendKind::Sim };
        match self {
            Self::SimMessage => scenario.run.fidelity = Fidelity::Message,
            Self::SimQuic => scenario.run.fidelity = Fidelity::Quic,
            Self::Sim | Self::Local => {}
        }
    }
}
