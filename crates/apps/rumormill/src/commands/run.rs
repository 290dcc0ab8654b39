//! `rumormill run`: measures one scenario.

use clap::Args;
use rumormill_harness::{Error, Experiment, Registry};
use rumormill_protocol::LIBRARY;
use rumormill_scenario::{Clock, Matrix, Scenario};
use rumormill_sweep::Plan;

use super::presets;
use crate::{
    backends::{
        BackendChoice, Backends, fleet::FleetOptions, large_clusters, programs, reject_fleet_options,
        select_programs,
    },
    clock::{self, ClockPolicy},
    default_experiment,
    exit_code::SUCCESS,
    options::RunOptions,
    sweep,
    terminal::output,
    variants::VariantOptions,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill run --nodes 100 --duration 30s --rate 100
  rumormill run crash.toml --on sim --set network.loss=1%";

pub(crate) const DETAILS: &str = "\
More examples:
  rumormill run --nodes 50 --values mine.jsonl --state-size 10kB --rate 2/min/node
  rumormill run --preset idle --on sim --nodes 100,1k,10k
  rumormill run --preset crash --set node.protocol_period=1s,2s,4s --threshold 'detection <= 20s'
  rumormill run --preset crash --print > crash.toml
  rumormill run crash.toml --set node.protocol_period=500ms --set node.probe_timeout=200ms
  rumormill run --preset crash --on sim --protocol memberlist --set node.preset=consul
  rumormill run --preset join --nodes 300
  rumormill run --preset writes --clock real
  rumormill run --preset writes --set network.latency=20ms --set network.loss=0.01

Without a scenario, `run` is `compare` with a single strategy: the `services` workload, followed by
a crash round. Comma-separated values run a parameter sweep.

Declare faults in a scenario file. This one isolates 5 nodes for 20 s and restarts 1% of the nodes:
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

See `rumormill keys fault.kind` for all fault kinds.";

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    /// List the presets and exit
    #[arg(long, conflicts_with = "Source")]
    pub(crate) list: bool,
    /// Protocol to run [default: rumormill]
    #[arg(long, value_name = "NAME")]
    pub(crate) protocol: Option<String>,
    /// Run an unmodified program, such as serf, as each node
    ///
    /// Accepts a recipe file or the name of a built-in recipe. Linux only.
    #[arg(long, value_name = "NAME|FILE.toml", conflicts_with_all = ["protocol", "on", "processes"])]
    pub(crate) program: Option<String>,
    /// Simulate your own library, such as 'python3 gossip.py'
    ///
    /// The command hosts all nodes in virtual time. See docs/guide/library.md.
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["protocol", "program", "processes"])]
    pub(crate) library: Option<String>,
    #[command(flatten)]
    pub(crate) options: RunOptions,
    #[command(flatten)]
    pub(crate) fleet: FleetOptions,
}

/// Runs the command and returns its exit code. All input is validated before any side effects.
pub(crate) fn run(mut args: RunArgs, registry: &Registry) -> Result<u8, Error> {
    if args.list {
        return output::print(&presets::list()).map(|()| SUCCESS);
    }

    let matrix = args.prepare_matrix(registry)?;
    if args.options.preview.print {
        return output::print(&matrix.to_toml()).map(|()| SUCCESS);
    }
    reject_fleet_options(matrix.points[0].scenario.run.on, &args.fleet)?;

    args.options.backend.force |=
        matrix.points.iter().all(|point| was_sustained(&args.options, &point.scenario));

    let plan = Plan::new(&matrix, registry, |scenario| args.experiment(scenario, registry))?;
    sweep::measure_and_print(plan, &args.options, &args.fleet, registry)
}

impl RunArgs {
    /// Loads the scenario and applies the command's defaults.
    fn prepare_matrix(&mut self, registry: &Registry) -> Result<Matrix, Error> {
        if let Some(program) = &self.program {
            self.protocol = Some(programs::protocol(program));
            self.options.backend.recipe.clone_from(&self.protocol);
            select_programs(&mut self.options);
        }
        if self.library.is_some() {
            self.protocol = Some(LIBRARY.to_owned());
            self.options.backend.on.get_or_insert_with(|| BackendChoice::Sim.name().to_owned());
        }
        self.fleet.imply_backend(&mut self.options.backend);
        default_experiment::select("run", &mut self.options, self.program.is_some());

        let mut builder = self.options.builder(self.protocol.as_slice(), registry)?;
        self.options.adopt_sync_list(&mut builder)?;
        let is_backend_open = large_clusters::is_backend_open(&builder, &self.options.backend);
        clock::choose(ClockPolicy::PreferStepped, false, &mut builder, &self.options.backend)?;
        default_experiment::add_crash_round(&self.options, &mut builder)?;

        let mut matrix = builder.into_matrix()?;
        self.options.backend.is_simulated_by_default =
            is_backend_open && large_clusters::simulate(&mut matrix, &self.options.sync, &[]);
        self.options.save_sync_list(&mut matrix);
        Ok(matrix)
    }

    fn experiment(&self, scenario: Scenario, registry: &Registry) -> Result<Experiment, Error> {
        let backends = Backends { options: &self.options.backend, fleet: &self.fleet };
        // A single strategy is already part of the scenario.
        let compared = if self.options.sync.len() > 1 { &self.options.sync[..] } else { &[] };
        let variants = VariantOptions::default().create(compared, &scenario, backends, registry)?;
        self.options.experiment(scenario, variants)
    }
}

/// Whether the scenario was saved by a real-time load test that sustained its write rate. If so, that
/// measurement overrides the CPU estimate.
fn was_sustained(options: &RunOptions, scenario: &Scenario) -> bool {
    let directory = options.source.file.as_deref().and_then(|file| file.parent());
    let Some(Ok(Some(summary))) = directory.map(crate::results::read_summary) else { return false };

    let rate = scenario.peak_writes_per_second();
    scenario.clock() == Some(Clock::Real)
        && options.scenario.nodes.is_none()
        && summary.conditions().iter().all(|cluster| cluster.backend == scenario.run.on)
        && summary.load.iter().any(|test| rate <= test.sustained)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::{CliCommand, parse};

    fn experiment(options: &str) -> Result<Experiment, Error> {
        let registry = crate::standard_registry();
        let CliCommand::Run(mut args) = parse(options) else { panic!("another command") };
        let matrix = args.prepare_matrix(&registry)?;
        args.experiment(matrix.points[0].scenario.clone(), &registry)
    }

    #[test]
    fn too_much_state_for_real_time_needs_force() {
        let much = "run --preset idle --nodes 10 --set cluster.keys_per_node=1024 \
                    --set cluster.value_bytes=65536 --set node.sync_interval=1ms";
        let full = format!("{much} --set node.sync=full");
        assert_eq!(experiment(&full).expect("it fits").scenario.clock(), Some(Clock::Stepped));
        let rejected = experiment(&format!("{full} --clock real")).err();
        assert!(matches!(&rejected, Some(Error::BadInput(why)) if why.contains("--force")), "{rejected:?}");
        assert!(experiment(&format!("{full} --clock real --force")).is_ok());
        assert!(experiment(&format!("{much} --clock real")).is_ok(), "deltas are not estimated");
    }
}
