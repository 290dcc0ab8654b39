//! Selects and configures each variant's backend from the command-line options.

pub(crate) mod fleet;
pub(crate) mod options;

#[cfg(all(feature = "programs", target_os = "linux"))]
pub(crate) mod programs;
#[cfg(not(all(feature = "programs", target_os = "linux")))]
#[path = "backends/no_programs.rs"]
pub(crate) mod programs;

use std::sync::Arc;

use fleet::{FleetOptions, VERSION};
use rumormill_coordinator::{Backend, Variant, cores};
use rumormill_fleet::Processes;
use rumormill_local::{Capacity, Local};
use rumormill_node::SyncStrategy;
use rumormill_protocol::Error;
use rumormill_scenario::{BackendKind, Case, MAX_REAL_FULL_STATE_NODES, ScenarioBuilder, key};
use rumormill_sim::Sim;

use self::options::BackendOptions;
use crate::terminal::{log, output};

/// Creates the scenario's backend, for any protocol other than an external program.
pub(crate) fn create(
    case: &Case,
    options: &BackendOptions,
    fleet: &FleetOptions,
) -> Result<Arc<dyn Backend>, Error> {
    let BackendOptions { threads, force, processes, .. } = *options;
    // Simulator threads spin while they wait for each other, so each one needs its own core.
    let shards = threads.map(|threads| threads.min(cores()));

    Ok(match (case.mode().backend(), processes.unwrap_or(1)) {
        (BackendKind::Sim, _) => Arc::new(Sim { shards, force }),
        (BackendKind::Local, 1) => Arc::new(Local { force, threads: None }),
        (BackendKind::Local, processes) => Arc::new(Processes::new(
            Capacity { processes, force },
            VERSION,
            output::print_note,
            log::active_filter(),
        )),
        (BackendKind::Fleet, _) => Arc::new(fleet.fleet(&case.name, force)?),
        (BackendKind::Programs, _) => {
            let problem = format!("`{}` cannot run on the `programs` backend", case.protocol);
            return Err(
                Error::input(problem).hint("choose another with `--on`, or name a recipe with `--program`")
            );
        }
    })
}

/// Moves a case to the simulator if `full` would run on too many real nodes at its point. The rule is a fixed cluster
/// size, so that a command measures the same thing on every machine.
pub(crate) fn simulate_if_large(case: &mut ScenarioBuilder) -> Result<(), Error> {
    let own =
        case.subjects().into_iter().filter_map(|subject| Some(subject.gossip.sync?.strategy.to_owned()));
    let mut strategies =
        own.chain(case.values_of(key::SYNC.path)).filter_map(|name| SyncStrategy::named(&name));
    if strategies.any(SyncStrategy::sends_full_state)
        && case.clone().finish()?.total_nodes() > MAX_REAL_FULL_STATE_NODES
    {
        case.assign(key::ON, BackendKind::Sim)?;
    }
    Ok(())
}

/// Rejects options for a backend that none of the variants use.
pub(crate) fn reject_unused_options(
    variants: &[Variant],
    options: &BackendOptions,
    fleet: &FleetOptions,
) -> Result<(), Error> {
    let used: Vec<_> = variants.iter().map(|variant| variant.case.mode().backend()).collect();
    let unless_used = |backend, option: Option<&'static str>| option.filter(|_| !used.contains(&backend));

    Err(if let Some(option) = unless_used(BackendKind::Fleet, fleet.first_given()) {
        Error::input(format!("`{option}` only applies to the `fleet` backend, not to `{}`", used[0]))
            .hint(format!("remove `{option}`, or use `--on fleet` with `--hosts` or `--engine`"))
    } else if let Some(option) = unless_used(BackendKind::Sim, options.first_sim_option()) {
        Error::input(format!("`{option}` only applies to simulations")).hint("add `--on sim`")
    } else if options.processes.is_some() && !used.contains(&BackendKind::Local) {
        Error::input("`--processes` only applies to the `local` backend").hint("use `--on local`")
    } else if options.clock.is_some() && used.iter().all(|backend| *backend == BackendKind::Sim) {
        Error::input("`--clock` only applies to real nodes, not to simulations")
            .hint("remove `--clock`, or use `--on local`")
    } else {
        return Ok(());
    })
}
