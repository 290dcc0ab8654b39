//! The command `run`: measures one scenario.

use clap::Args;
use rumormill_harness::{Error, Experiment, Registry};
use rumormill_protocol::LIBRARY;
use rumormill_scenario::{Scenario, import};
use rumormill_sweep::Plan;

use super::presets;
use crate::{
    backends::{self, fleet::FleetArguments, programs},
    exit_code::DONE,
    options::{Common, Source, series},
    sweep,
    terminal::output,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill run --preset idle --nodes 500
  rumormill run --preset crash --print > crash.toml
  rumormill run crash.toml --set network.loss=0.01
  rumormill run --preset crash --on sim --config /etc/consul.d/consul.hcl

--list shows the presets. --help lists all options.";

pub(crate) const MORE_EXAMPLES: &str = "\
Examples:
  rumormill run --preset idle --nodes 500
  rumormill run --preset crash --print > crash.toml
  rumormill run crash.toml --set node.protocol_period=500ms --set node.probe_timeout=200ms
  rumormill run --preset crash --on sim --config /etc/consul.d/consul.hcl
  rumormill run --preset join --nodes 300
  rumormill run --preset epidemic --nodes 1000000 --set spread=push-pull --set repetitions=10
  rumormill run --preset writes --set network.latency=20ms --set network.loss=0.01

Faults are lists in a scenario file. This example cuts off 5 nodes for 20 s, and restarts 1 % of the nodes:
  [[fault]]
  at = \"5s\"
  kind = \"partition\"
  nodes = 5
  for = \"20s\"
  [[fault]]
  at = \"10s\"
  kind = \"restart\"
  nodes = \"1%\"
  for = \"2s\"

rumormill keys fault.kind explains all kinds of faults.";

/// The value of --on for virtual time.
const SIM: &str = "sim";

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    #[command(flatten)]
    pub(crate) source: Source,
    /// Lists the presets and runs nothing
    #[arg(long, conflicts_with = "Source")]
    pub(crate) list: bool,
    /// Prints the whole scenario as a file and runs nothing
    #[arg(long, hide_short_help = true)]
    pub(crate) print: bool,
    // `commands::name_protocols` writes the help.
    #[arg(long, value_name = "NAME")]
    pub(crate) protocol: Option<String>,
    /// Program that runs as each node: serf, nomad, alertmanager, redis-cluster, chitchat, libp2p-gossipsub, or your own recipe
    #[arg(long, value_name = "NAME|FILE.toml", conflicts_with_all = ["protocol", "on", "processes"])]
    pub(crate) program: Option<String>,
    /// Command that starts your library as all nodes in virtual time, such as "python3 gossip.py". docs/guide/LIBRARY.md explains it
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["protocol", "program", "processes"])]
    pub(crate) library: Option<String>,
    #[command(flatten)]
    pub(crate) common: Common,
    #[command(flatten)]
    pub(crate) fleet: FleetArguments,
}

/// Carries out the command and returns its exit code. Checks all input before anything starts or is written.
pub(crate) fn run(mut run: RunArgs, registry: &Registry) -> Result<u8, Error> {
    if run.list {
        return output::print(&presets::list()).map(|()| DONE);
    }
    if let Some(program) = run.program.take() {
        run.protocol = Some(programs::protocol(&program));
        programs::set_options(&mut run.common);
    }
    if run.library.is_some() {
        run.protocol = Some(LIBRARY.to_owned());
        run.common.on.get_or_insert_with(|| SIM.to_owned());
    }
    let series = series(&run.source, &run.common, run.protocol.as_slice(), registry)?;
    if run.print {
        return output::print(&series.to_toml()).map(|()| DONE);
    }
    let first = &series.cells[0].scenario;
    backends::refuse_fleet_options(first.run.on, &run.fleet)?;
    if run.fleet.dry_run && first.epidemic.is_none() {
        return output::print(&run.fleet.fleet(&first.name)?.dry_run()).map(|()| DONE);
    }
    let plan = Plan::new(&series, registry, |scenario| experiment(scenario, &run, registry))?;
    let changes = import::changes(first, registry.protocols())?;
    let code = sweep::execute(plan, &run.common, registry)?;
    // Each cell of a matrix has its own settings.
    if !run.common.json && series.cells.len() == 1 {
        output::print(&changes)?;
    }
    Ok(code)
}

fn experiment(scenario: Scenario, run: &RunArgs, registry: &Registry) -> Result<Experiment, Error> {
    if scenario.epidemic.is_some() {
        refuse_options_of_clusters(&run.common)?;
        return backends::simulated(scenario, registry);
    }
    let variants = vec![backends::variant(&scenario, &run.common, Some(&run.fleet), registry)?];
    backends::refuse_stray_options(&scenario, &variants, &run.common)?;
    Experiment::new(scenario, variants)
}

/// Returns an error if an option only makes sense for clusters. An epidemic has none.
fn refuse_options_of_clusters(common: &Common) -> Result<(), Error> {
    let problem = if let Some(backend) = common.on.as_ref().filter(|backend| *backend != "sim") {
        format!("--on {backend}: epidemic scenarios only run in the backend sim")
    } else if let Some(option) = common.option_of_sim() {
        format!("{option} is an option for clusters, and an epidemic has none")
    } else if common.watch.watch.is_some() {
        "--watch shows the nodes of a cluster, and an epidemic has none".to_owned()
    } else {
        return Ok(());
    };
    Err(Error::BadInput(problem))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::{CliCommand, parse};

    fn experiment(options: &str) -> Result<Experiment, Error> {
        let registry = crate::standard_registry();
        let CliCommand::Run(run) = parse(options) else { panic!("another command") };
        let series = series(&run.source, &run.common, run.protocol.as_slice(), &registry)?;
        super::experiment(series.cells[0].scenario.clone(), &run, &registry)
    }

    #[test]
    fn run_refuses_too_much_state_without_force() {
        let much = "run --preset idle --nodes 10 --set cluster.keys_per_node=1024 --set cluster.value_bytes=65536 \
                    --set node.full_interval=1ms";
        let full = format!("{much} --set node.state=full");
        let refused = experiment(&full).err();
        assert!(matches!(&refused, Some(Error::BadInput(why)) if why.contains("--force")), "{refused:?}");
        assert!(experiment(&format!("{full} --force")).is_ok());
        assert!(experiment(much).is_ok(), "deltas are not estimated");
    }
}
