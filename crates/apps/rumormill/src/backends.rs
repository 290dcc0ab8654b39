//! The list of all backends. Turns the options of the command line into the backend of a variant.

pub(crate) mod fleet;
#[cfg(all(feature = "programs", target_os = "linux"))]
pub(crate) mod programs;
#[cfg(not(all(feature = "programs", target_os = "linux")))]
#[path = "backends/no_programs.rs"]
pub(crate) mod programs;

use std::sync::Arc;

use rumormill_fleet::Processes;
use rumormill_harness::{Backend, Error, Registry, Variant};
use rumormill_local::{Capacity, Local};
use rumormill_protocol::NodeKind;
use rumormill_scenario::{BackendKind, Fidelity, Scenario};
use rumormill_sim::Sim;

use crate::{
    options::BackendOptions,
    terminal::{log, output},
};
use fleet::{FleetOptions, VERSION};

/// The options that decide which real nodes fit on this machine.
pub(crate) fn capacity(options: &BackendOptions) -> Capacity {
    Capacity { processes: options.processes.unwrap_or(1), force: options.force }
}

/// Creates backends with the options of the command line.
#[derive(Clone, Copy)]
pub(crate) struct Backends<'a> {
    pub(crate) options: &'a BackendOptions,
    pub(crate) fleet: &'a FleetOptions,
}

impl Backends<'_> {
    /// Creates the variant of a scenario on the backend that the scenario names.
    pub(crate) fn variant(self, scenario: &Scenario, registry: &Registry) -> Result<Variant, Error> {
        if scenario.run.on == BackendKind::Programs {
            self.reject_foreign_recipe(scenario)?;
            return programs::variant(scenario);
        }
        let factory = registry.named("protocol", &scenario.protocol)?;
        Ok(Variant::new(scenario.clone(), factory, self.backend(scenario)?))
    }

    /// A recipe has shell commands, and users run scenarios of other people.
    /// So only the command line can choose a file as the recipe.
    fn reject_foreign_recipe(self, scenario: &Scenario) -> Result<(), Error> {
        let recipe = &scenario.protocol;
        let is_built_in = programs::built_in().any(|program| programs::protocol(program) == *recipe);
        if scenario.node.kind != NodeKind::Program
            || is_built_in
            || self.options.recipe.as_ref() == Some(recipe)
        {
            return Ok(());
        }
        Err(Error::BadInput(format!(
            "protocol is the recipe {recipe}, but a scenario cannot start commands: \
             read this file, and give it to run --program or to --programs"
        )))
    }

    /// The backend that a scenario names, for nodes of this program.
    pub(crate) fn backend(self, scenario: &Scenario) -> Result<Arc<dyn Backend>, Error> {
        let BackendOptions { threads, force, .. } = *self.options;
        Ok(match scenario.run.on {
            BackendKind::Sim => Arc::new(Sim { shards: threads, force, ..Sim::from_settings(&scenario.run) }),
            BackendKind::Local | BackendKind::Programs => match capacity(self.options) {
                Capacity { processes: 1, force } => Arc::new(Local { force, threads: None }),
                capacity => {
                    Arc::new(Processes::new(capacity, VERSION, output::print_error, log::active_filter()))
                }
            },
            BackendKind::Fleet => Arc::new(self.fleet.fleet(&scenario.name, force)?),
        })
    }

    /// Returns an error if an option belongs to a backend in which no variant runs.
    pub(crate) fn reject_stray_options(self, variants: &[Variant]) -> Result<(), Error> {
        let used: Vec<_> = variants.iter().map(|variant| variant.backend.name()).collect();
        if !used.contains(&BackendKind::Sim)
            && let Some(option) = self.options.first_sim_option()
        {
            return Err(Error::BadInput(format!("{option} is an option of the backend sim: add --on sim")));
        }
        if self.options.processes.is_some() && !used.contains(&BackendKind::Local) {
            let problem = "--processes is an option of the backend local: add --on local";
            return Err(Error::BadInput(problem.into()));
        }
        Ok(())
    }
}

/// Returns an error if an option of fleets is given for another backend.
fn reject_fleet_options(backend: BackendKind, fleet: &FleetOptions) -> Result<(), Error> {
    if backend != BackendKind::Fleet
        && let Some(option) = fleet.first_given()
    {
        return Err(Error::BadInput(format!(
            "{option} is an option of the backend fleet, but the backend is {backend}: \
             use --hosts or --engine, and no other backend"
        )));
    }
    Ok(())
}

/// A backend in the option `compare --backends`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum BackendChoice {
    /// Virtual time, with the fidelity of the scenario
    Sim,
    /// Virtual time, with --fidelity message
    SimMessage,
    /// Virtual time, with --fidelity quic
    SimQuic,
    /// Real nodes in this process
    Local,
}

impl BackendChoice {
    /// The name of the variant in this backend.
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
