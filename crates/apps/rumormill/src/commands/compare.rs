//! The command `compare`: runs sync strategies, protocols, programs or backends side by side.

use clap::Args;
use rumormill_harness::{Error, Experiment, Registry};
use rumormill_node::{NodeSettings, SyncStrategy};
use rumormill_scenario::{Matrix, Scenario};
use rumormill_sweep::Plan;

use crate::{
    backends::{Backends, fleet::FleetOptions},
    clock::ClockRule,
    default_experiment,
    exit_code::DONE,
    options::{RunOptions, reject_epidemic},
    sweep,
    terminal::output,
    variants::VariantOptions,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill compare
  rumormill compare --sync full,delta
  rumormill compare --on sim --nodes 100,1k,10k             a parameter sweep
  rumormill compare --on sim --nodes 10,100 --rate 1,100,1k a sweep over two parameters
  rumormill compare --nodes 50 --values mine.jsonl --state-size 10kB --rate 2/min/node
  rumormill compare --workload heartbeats
  rumormill compare --nodes 100 --on sim --protocols rumormill,foca

--help lists all options.";

pub(crate) const MORE_EXAMPLES: &str = "\
Examples:
  rumormill compare
  rumormill compare --sync full,delta
  rumormill compare --nodes 300 --duration 1m --out compare-300
  rumormill compare --on sim --nodes 100,1k,10k             a parameter sweep
  rumormill compare --on sim --nodes 10,100 --rate 1,100,1k a sweep over two parameters
  rumormill compare --nodes 200 --hosts a,b,c
  rumormill compare --nodes 50 --values mine.jsonl --state-size 10kB --rate 2/min/node
  rumormill compare --workload heartbeats
  rumormill compare --values random --value-size 1kB --writers 10% --json > summary.json
  rumormill compare --set network.latency=20ms --set network.loss=0.01
  rumormill compare --nodes 100 --on sim --protocols rumormill,all-to-all,central

Without a scenario, the workload is services: each node has 8 JSON records of 128 B, and the cluster makes 10 writes per
second. rumormill keys workload.name describes all workloads. The first phase has writes and no faults, and --duration
sets its length. In the second phase, a tenth of the nodes crash, at most 30. Small clusters run with three seeds.

Without --sync, the rows are full, digest, delta and delta-tree, plus the scenario's own strategy if it has another.
The four share their neighbors, workload and crashes, and each differs from the one before it in a single respect.

Bandwidth is the bytes that a node sends per second. Convergence is the time until all nodes have a write. Detection is
the time until all nodes know that a node is dead.

Real nodes have the stepped clock, so other programs do not change the answer. With --clock real, this machine may be too
slow for the interval of one second. The first three variants then all get a longer one, unless you add --force.";

#[derive(Debug, Args)]
pub(crate) struct CompareArgs {
    #[command(flatten)]
    pub(crate) variants: VariantOptions,
    #[command(flatten)]
    pub(crate) options: RunOptions,
    #[command(flatten)]
    pub(crate) fleet: FleetOptions,
}

/// Carries out the command and returns its exit code. Checks all input before anything starts or is written.
pub(crate) fn run(mut args: CompareArgs, registry: &Registry) -> Result<u8, Error> {
    let matrix = args.prepare_matrix(registry)?;
    if args.options.preview.print {
        return output::print(&matrix.to_toml()).map(|()| DONE);
    }
    if let Some(commands) = args.fleet.check_and_preview(&matrix.points[0].scenario)? {
        return output::print(&commands).map(|()| DONE);
    }
    let plan = Plan::new(&matrix, registry, rumormill_epidemic::simulate, |scenario| {
        args.experiment(scenario, registry)
    })?;
    sweep::measure_and_print(plan, &args.options)
}

impl CompareArgs {
    /// Fills in the defaults of the command, and reads the scenario.
    fn prepare_matrix(&mut self, registry: &Registry) -> Result<Matrix, Error> {
        default_experiment::select("compare", &mut self.options, !self.variants.programs.is_empty());
        self.fleet.imply_backend(&mut self.options.backend);
        let mut builder = self.variants.builder(&mut self.options, ClockRule::Stepped, registry)?;
        if self.variants.is_empty() && self.options.sync.len() <= 1 {
            self.variants.adopt_protocol_list(&mut builder)?;
        }
        default_experiment::add_crash_round(&self.options, &mut builder)?;

        let mut matrix = builder.into_matrix()?;
        reject_epidemic(&matrix.points[0].scenario, "compare")?;
        let has_chosen = !self.options.sync.is_empty() || self.options.scenario.sets("node.sync");
        if self.variants.is_empty() && !has_chosen {
            self.options.sync = default_strategies(&matrix);
        }
        self.options.save_sync_list(&mut matrix);
        self.variants.save_protocol_list(&mut matrix);
        Ok(matrix)
    }

    fn experiment(&self, scenario: Scenario, registry: &Registry) -> Result<Experiment, Error> {
        let backends = Backends { options: &self.options.backend, fleet: &self.fleet };
        let variants = self.variants.create(&self.options.sync, &scenario, backends, registry)?;
        Experiment::new(scenario, variants)
    }
}

/// The usual strategies, followed by the scenario's own if it isn't among them.
fn default_strategies(matrix: &Matrix) -> Vec<SyncStrategy> {
    let mut strategies = SyncStrategy::COMPARED.to_vec();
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
    use std::time::Duration;

    use rumormill_harness::Variant;

    use super::*;
    use crate::commands::{CliCommand, parse};

    fn experiment(options: &str) -> Experiment {
        let registry = crate::standard_registry();
        let CliCommand::Compare(mut args) = parse(options) else { panic!("another command") };
        let matrix = args.prepare_matrix(&registry).expect("a valid scenario");
        args.experiment(matrix.points[0].scenario.clone(), &registry).expect("a valid experiment")
    }

    fn sync_interval(variant: &Variant) -> Duration {
        variant.scenario.node.read::<NodeSettings>().sync_interval
    }

    /// More traffic than any machine can handle.
    const TOO_MUCH: &str = "--nodes 10 --set cluster.keys_per_node=1024 --set cluster.value_bytes=65536 \
                            --set node.sync_interval=1ms";

    #[test]
    fn all_periodic_variants_get_the_interval_that_full_state_needs() {
        let experiment = experiment(&format!("compare --clock real {TOO_MUCH}"));
        let [full, digest, delta, tree] = experiment.variants.as_slice() else { panic!("four variants") };
        let used = Duration::from_micros(full.interval_adjustment.expect("it does not fit").used_interval_us);
        assert!(used >= Duration::from_secs(1) && used.subsec_nanos() == 0, "{used:?}");
        assert_eq!([full, digest, delta].map(sync_interval), [used; 3]);
        assert_eq!(tree.interval_adjustment, None);
        assert!(experiment.scenario_toml().contains("\"full\" was measured at a node.sync_interval of "));
    }

    #[test]
    fn the_saved_scenario_repeats_a_comparison_of_protocols() {
        let protocols = "--protocols rumormill,memberlist";
        let experiment = experiment(&format!("compare {protocols} --set node.probe_interval=5s --on sim"));
        let text = experiment.scenario_toml();
        assert!(text.contains(&format!("# rumormill compare scenario.toml {protocols}\n")), "{text}");
        assert!(text.contains("probe_interval = \"5s\"\n"), "{text}");
    }

    #[test]
    fn small_forced_or_stepped_comparisons_keep_their_interval() {
        for options in [
            "compare --clock real --nodes 3".to_owned(),
            format!("compare --clock real --force {TOO_MUCH}"),
            format!("compare {TOO_MUCH}"),
        ] {
            let experiment = experiment(&options);
            let interval = experiment.scenario.node.read::<NodeSettings>().sync_interval;
            for variant in &experiment.variants {
                assert_eq!(
                    (variant.interval_adjustment, sync_interval(variant)),
                    (None, interval),
                    "{options}"
                );
            }
        }
    }
}
