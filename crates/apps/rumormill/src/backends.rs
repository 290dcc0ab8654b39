//! The list of all backends. Turns the options of the command line into the backend of a variant.

pub(crate) mod fleet;
#[cfg(all(feature = "programs", target_os = "linux"))]
pub(crate) mod programs;
#[cfg(not(all(feature = "programs", target_os = "linux")))]
#[path = "backends/no_programs.rs"]
pub(crate) mod programs;

use std::sync::Arc;

use rumormill_fleet::Processes;
use rumormill_harness::{Backend, Error, Experiment, Registry, Variant};
use rumormill_local::{Capacity, Local};
use rumormill_scenario::{BackendKind as Name, Crypto, Fidelity, Scenario};
use rumormill_sim::Sim;

use crate::{options::Common, terminal::output};
use fleet::{FleetArguments, VERSION};

/// Creates the experiment of a scenario in virtual time: an epidemic, or one simulated cluster.
pub(crate) fn simulated(scenario: Scenario, registry: &Registry) -> Result<Experiment, Error> {
    rumormill_epidemic::experiment(&scenario).unwrap_or_else(|| rumormill_sim::simulated(scenario, registry))
}

/// The options that decide which real nodes fit on this machine.
pub(crate) fn capacity(common: &Common) -> Capacity {
    Capacity { processes: common.processes.map_or(1, usize::from), force: common.force }
}

/// Creates the variant of a scenario on the backend that the scenario names.
pub(crate) fn variant(
    scenario: &Scenario,
    common: &Common,
    fleet: Option<&FleetArguments>,
    registry: &Registry,
) -> Result<Variant, Error> {
    if scenario.run.on == Name::Programs {
        return programs::variant(scenario);
    }
    let factory = registry.named("protocol", &scenario.protocol)?;
    Ok(Variant::new(scenario.clone(), factory, backend(scenario, common, fleet)?))
}

/// The backend that a scenario names, for nodes of this program.
pub(crate) fn backend(
    scenario: &Scenario,
    common: &Common,
    fleet: Option<&FleetArguments>,
) -> Result<Arc<dyn Backend>, Error> {
    Ok(match scenario.run.on {
        Name::Sim => {
            let shards = common.shards.map(usize::from);
            Arc::new(Sim { shards, force: common.force, ..Sim::from_settings(&scenario.run) })
        }
        Name::Local | Name::Programs => match capacity(common) {
            Capacity { processes: 1, force } => Arc::new(Local { force }),
            capacity => Arc::new(Processes::new(capacity, VERSION, output::complain)),
        },
        Name::Fleet => match fleet {
            Some(arguments) => Arc::new(arguments.fleet(&scenario.name)?),
            None => {
                let problem =
                    "compare runs on local, with --processes if need be, or on sim: use run for a fleet";
                return Err(Error::BadInput(problem.into()));
            }
        },
    })
}

/// Returns an error if an option belongs to a backend in which no variant runs.
pub(crate) fn refuse_stray_options(
    scenario: &Scenario,
    variants: &[Variant],
    common: &Common,
) -> Result<(), Error> {
    let backends: Vec<_> = variants.iter().map(|variant| variant.backend.name()).collect();
    if let Some(option) = common.option_of_sim().filter(|_| !backends.contains(&Name::Sim)) {
        return Err(Error::BadInput(format!("{option} is an option of the backend sim: add --on sim")));
    }
    let has_packets = variants.iter().any(|variant| variant.backend.fidelity() == Some(Fidelity::Quic));
    if scenario.run.crypto == Crypto::Real && !has_packets {
        let problem = "--crypto real needs --fidelity quic: messages alone are not encrypted";
        return Err(Error::BadInput(problem.into()));
    }
    if common.processes.is_some() && !backends.contains(&Name::Local) {
        let problem = "--processes is an option of the backend local: add --on local";
        return Err(Error::BadInput(problem.into()));
    }
    Ok(())
}

/// Returns an error if an option of fleets is given for another backend.
pub(crate) fn refuse_fleet_options(backend: Name, fleet: &FleetArguments) -> Result<(), Error> {
    match fleet.given().filter(|_| backend != Name::Fleet) {
        Some(option) => {
            Err(Error::BadInput(format!("{option} is an option of the backend fleet: add --on fleet")))
        }
        None => Ok(()),
    }
}

/// A backend in the option `compare --backends`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Place {
    /// Virtual time, with the fidelity of the scenario
    Sim,
    /// Virtual time, with --fidelity message
    SimMessage,
    /// Virtual time, with --fidelity quic
    SimQuic,
    /// Real nodes in this process
    Local,
}

impl Place {
    /// The name of the variant in this place.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Sim => "sim",
            Self::SimMessage => "sim-message",
            Self::SimQuic => "sim-quic",
            Self::Local => "local",
        }
    }

    /// Moves a scenario to this place.
    pub(crate) const fn apply(self, scenario: &mut Scenario) {
        scenario.run.on = if matches!(self, Self::Local) { Name::Local } else { Name::Sim };
        match self {
            Self::SimMessage => scenario.run.fidelity = Fidelity::Message,
            Self::SimQuic => scenario.run.fidelity = Fidelity::Quic,
            Self::Sim | Self::Local => {}
        }
    }
}
