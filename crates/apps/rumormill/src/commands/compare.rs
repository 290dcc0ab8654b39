//! `rumormill compare`: runs sync strategies, protocols, programs or backends side by side.

use clap::Args;
use rumormill_harness::{Error, Experiment, Registry};
use rumormill_node::{NodeSettings, SyncStrategy};
use rumormill_scenario::{Matrix, Scenario};
use rumormill_sweep::Plan;

use crate::{
    backends::{Backends, fleet::FleetOptions, large_clusters, reject_fleet_options},
    clock::ClockPolicy,
    default_experiment,
    exit_code::SUCCESS,
    options::RunOptions,
    sweep,
    terminal::output,
    variants::VariantOptions,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill compare --sync full,delta
  rumormill compare --nodes 10k
  rumormill compare --on sim --protocols rumormill,foca";

pub(crate) const DETAILS: &str = "\
More examples:
  rumormill compare --nodes 300 --duration 1m --out compare-300
  rumormill compare --on sim --nodes 10,100 --rate 1,100,1k
  rumormill compare --nodes 200 --hosts a,b,c
  rumormill compare --nodes 50 --values mine.jsonl --state-size 10kB --rate 2/min/node
  rumormill compare --workload heartbeats
  rumormill compare --values random --value-size 1kB --writers 10% --json > summary.json
  rumormill compare --set network.latency=20ms --set network.loss=0.01

The default scenario uses the `services` workload: eight 128 B JSON records per node and 10 writes/s
across the cluster. After a fault-free phase of --duration, 10% of the nodes (at most 30) crash.
Small clusters run with three seeds. Comma-separated values run a parameter sweep.

By default, `compare` runs full, digest, delta and delta-tree, plus the scenario's own strategy if
it differs. All four get the same neighbors, workload and crashes, and each changes one thing about
the previous one.

Bandwidth is bytes sent per node per second. Convergence latency is the time for a write to reach
every node, and detection latency is the time for every node to declare a crashed node dead.

Where `full` runs on more than 300 nodes, all strategies are simulated, unless you pass --on local.

Real nodes use the stepped clock, so background load doesn't distort the results.";

#[derive(Debug, Args)]
pub(crate) struct CompareArgs {
    #[command(flatten)]
    pub(crate) variants: VariantOptions,
    #[command(flatten)]
    pub(crate) options: RunOptions,
    #[command(flatten)]
    pub(crate) fleet: FleetOptions,
}

/// Runs the command and returns its exit code. All input is validated before any side effects.
pub(crate) fn run(mut args: CompareArgs, registry: &Registry) -> Result<u8, Error> {
    let matrix = args.prepare_matrix(registry)?;
    if args.options.preview.print {
        return output::print(&matrix.to_toml()).map(|()| SUCCESS);
    }
    reject_fleet_options(matrix.points[0].scenario.run.on, &args.fleet)?;

    let plan = Plan::new(&matrix, registry, |scenario| args.experiment(scenario, registry))?;
    sweep::measure_and_print(plan, &args.options, &args.fleet, registry)
}

impl CompareArgs {
    /// Loads the scenario and applies the command's defaults.
    fn prepare_matrix(&mut self, registry: &Registry) -> Result<Matrix, Error> {
        default_experiment::select("compare", &mut self.options, !self.variants.programs.is_empty());
        self.fleet.imply_backend(&mut self.options.backend);

        let mut builder = self.variants.builder(&mut self.options, registry)?;
        let is_backend_open = large_clusters::is_backend_open(&builder, &self.options.backend);
        self.variants.choose_clock(ClockPolicy::PreferStepped, &mut builder, &self.options.backend)?;
        if self.variants.is_empty() && self.options.sync.len() <= 1 {
            self.variants.adopt_protocol_list(&mut builder)?;
        }
        default_experiment::add_crash_round(&self.options, &mut builder)?;

        let mut matrix = builder.into_matrix()?;

        let has_chosen = !self.options.sync.is_empty() || self.options.scenario.sets("node.sync");
        if self.variants.is_empty() && !has_chosen {
            self.options.sync = default_strategies(&matrix);
        }
        self.options.backend.is_simulated_by_default = is_backend_open
            && large_clusters::simulate(&mut matrix, &self.options.sync, &self.variants.protocols);

        self.options.save_sync_list(&mut matrix);
        self.variants.save_protocol_list(&mut matrix);
        Ok(matrix)
    }

    fn experiment(&self, scenario: Scenario, registry: &Registry) -> Result<Experiment, Error> {
        let backends = Backends { options: &self.options.backend, fleet: &self.fleet };
        let variants = self.variants.create(&self.options.sync, &scenario, backends, registry)?;
        self.options.experiment(scenario, variants)
    }
}

/// The default strategies, followed by the scenario's own if it isn't among them.
fn default_strategies(matrix: &Matrix) -> Vec<SyncStrategy> {
    let mut strategies = SyncStrategy::COMPARED_BY_DEFAULT.to_vec();
    for point in &matrix.points {
        let own = point.scenario.node.read::<NodeSettings>().sync;
        if !strategies.contains(&own) {
            strategies.push(own);
        }
    }
    strategies
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::commands::{CliCommand, parse};

    fn experiment(options: &str) -> Experiment {
        let registry = crate::standard_registry();
        let CliCommand::Compare(mut args) = parse(options) else { panic!("another command") };
        let matrix = args.prepare_matrix(&registry).expect("a valid scenario");
        args.experiment(matrix.points[0].scenario.clone(), &registry).expect("a valid experiment")
    }

    #[test]
    fn the_saved_scenario_repeats_a_comparison_of_protocols() {
        let protocols = "--protocols rumormill,memberlist";
        let experiment = experiment(&format!("compare {protocols} --set node.probe_interval=5s --on sim"));
        let text = experiment.scenario_toml();
        assert!(text.contains(&format!("# rumormill compare scenario.toml {protocols}\n")), "{text}");
        assert!(text.contains("probe_interval = \"5s\"\n"), "{text}");
    }
}
