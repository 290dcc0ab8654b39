//! The command `compare`: runs ways to share state, protocols, programs or backends side by side.

use std::{fmt::Display, path::Path};

use clap::Args;
use rumormill_harness::{Error, Experiment, Registry, Variant};
use rumormill_metrics::Strategy;
use rumormill_scenario::{Matrix, Scenario};
use rumormill_sweep::Plan;

use crate::{
    backends::{self, Place, backend, programs},
    options::{Common, Source, refuse_epidemic, series},
    sweep,
};

mod strategies;

/// The default scenario.
const PRESET: &str = "compare";

/// In a smaller cluster only one node crashes, because the three crashes of the default scenario would leave no two nodes.
const NODES_FOR_ALL_CRASHES: usize = 5;

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill compare
  rumormill compare --variants full,delta
  rumormill compare --nodes 10000 --on sim
  rumormill compare --nodes 100 --on sim --protocols rumormill,foca

--help lists all options.";

pub(crate) const MORE_EXAMPLES: &str = "\
Examples:
  rumormill compare
  rumormill compare --variants full,delta
  rumormill compare --nodes 300 --seconds 60 --out compare-300
  rumormill compare --nodes 10000 --on sim
  rumormill compare --nodes 50 --set cluster.value_bytes=1024 --json > result.json
  rumormill compare --set network.latency=20ms --set network.loss=0.01
  rumormill compare --nodes 100 --on sim --protocols rumormill,all-to-all,central

All variants have the same partners, writes and crashes. Each differs from the one before in one thing:
  full        sends its whole state, once per second to one partner
  digest      sends its versions instead, and then both nodes send what differs
  delta       sends what this partner has not acknowledged instead
  delta-tree  sends each write immediately, along a tree

Bandwidth is the bytes that a node sends per second. Convergence is the time until all nodes have a write. Detection is
the time until all nodes know that a node is dead.

If this machine cannot keep up with the interval of one second, the first three variants all get a longer one. With --force
they keep it.";

#[derive(Debug, Args)]
pub(crate) struct CompareArgs {
    #[command(flatten)]
    pub(crate) source: Source,
    /// Ways to share state that are compared: full, digest, delta, delta-tree [default: all four]
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', conflicts_with_all = ["protocols", "programs", "libraries", "backends"])]
    pub(crate) variants: Vec<Strategy>,
    // `commands::name_protocols` writes the help.
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    pub(crate) protocols: Vec<String>,
    /// Compares programs that run as nodes: serf, nomad, alertmanager, redis-cluster, chitchat, libp2p-gossipsub, or your own recipes. Can be combined with --protocols
    #[arg(long, value_name = "NAME|FILE.toml,...", value_delimiter = ',', conflicts_with = "backends")]
    pub(crate) programs: Vec<String>,
    /// Commands that start libraries as all nodes, such as ./my-library. Can be combined with --protocols, in virtual time
    #[arg(long, value_name = "COMMAND,...", value_delimiter = ',', conflicts_with_all = ["backends", "programs", "on"])]
    pub(crate) libraries: Vec<String>,
    /// Compares one protocol in several backends: sim, sim-message, sim-quic, local
    #[arg(
        long,
        value_name = "BACKEND,...",
        value_delimiter = ',',
        conflicts_with = "on",
        hide_possible_values = true,
        alias = "worlds",
        hide_short_help = true
    )]
    pub(crate) backends: Vec<Place>,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Carries out the command and returns its exit code. Checks all input before anything starts or is written.
pub(crate) fn run(mut args: CompareArgs, registry: &Registry) -> Result<u8, Error> {
    let series = args.series(registry)?;
    let plan = Plan::new(&series, registry, |scenario| args.experiment(scenario, registry))?;
    sweep::execute(plan, &args.common, registry)
}

impl CompareArgs {
    /// Fills in the defaults of the command, and reads the scenario.
    fn series(&mut self, registry: &Registry) -> Result<Matrix, Error> {
        if self.source == Source::default() {
            self.source.preset = Some(PRESET.to_owned());
            let nodes = self.common.nodes.as_deref().and_then(|nodes| nodes.parse::<usize>().ok());
            if nodes.is_some_and(|nodes| nodes < NODES_FOR_ALL_CRASHES) {
                self.common.set.insert(0, "fault.nodes=1".to_owned());
            }
        }
        if !self.backends.is_empty() {
            // The scenario gets the default latency of virtual time, which then applies in all compared backends.
            self.common.on = Some(Place::Sim.name().to_owned());
        }
        if !self.libraries.is_empty() {
            self.common.on = Some(Place::Sim.name().to_owned());
            self.protocols.extend(registry.libraries().map(str::to_owned));
        }
        if !self.programs.is_empty() {
            let on = self.common.on.take();
            programs::set_options(&mut self.common);
            if !self.protocols.is_empty() {
                // Programs have their own backend, so the option --on applies to the protocols.
                self.common.on = on;
            }
        }
        for program in &mut self.programs {
            *program = programs::protocol(program);
        }
        let compared = [&self.protocols[..], &self.programs].concat();
        series(&self.source, &self.common, &compared, registry)
    }

    fn experiment(&self, scenario: Scenario, registry: &Registry) -> Result<Experiment, Error> {
        refuse_epidemic(&scenario, "compare")?;
        let variants = if !self.backends.is_empty() {
            self.in_backends(&scenario, registry)?
        } else if self.protocols.is_empty() && self.programs.is_empty() {
            self.strategy_variants(&scenario, registry)?
        } else {
            self.protocol_variants(&scenario, registry)?
        };
        backends::refuse_stray_options(&scenario, &variants, &self.common)?;
        Experiment::new(scenario, variants)
    }

    /// Creates a variant for each chosen way to share state.
    fn strategy_variants(&self, scenario: &Scenario, registry: &Registry) -> Result<Vec<Variant>, Error> {
        refuse_twins("--variants", self.variants.iter())?;
        let chosen = if self.variants.is_empty() { &Strategy::ALL[..] } else { &self.variants };
        strategies::variants(chosen, scenario, &backend(scenario, &self.common, None)?, registry)
    }

    /// Creates a variant for each protocol and each program.
    fn protocol_variants(&self, scenario: &Scenario, registry: &Registry) -> Result<Vec<Variant>, Error> {
        let mut variants = Vec::new();
        for asked in &self.protocols {
            let factory = registry.named("--protocols", asked)?;
            let scenario = with_protocol(scenario, asked, registry)?;
            let backend = backend(&scenario, &self.common, None)?;
            let mut variant = Variant::new(scenario, factory, backend);
            if let Some(command) = factory.command() {
                variant.name = title(command).leak();
            }
            variants.push(variant);
        }
        refuse_twins("--protocols", variants.iter().map(|variant| variant.name))?;
        for program in &self.programs {
            let variant = programs::variant(&with_protocol(scenario, program, registry)?)?;
            // A protocol that simulates a program can have its name.
            let is_simulated =
                variants[..self.protocols.len()].iter().any(|other| other.name == variant.name);
            let name = if is_simulated { format!("{}-program", variant.name).leak() } else { variant.name };
            variants.push(Variant { name, ..variant });
        }
        refuse_twins("--programs", variants.iter().map(|variant| variant.name))?;
        // A program can need a longer warm-up. All variants are measured after the same time.
        let warm_up =
            variants.iter().map(|variant| variant.scenario.phases.warm_up).max().unwrap_or_default();
        for variant in &mut variants {
            variant.scenario.phases.warm_up = warm_up;
        }
        Ok(variants)
    }

    /// Creates a variant of one protocol for each backend.
    fn in_backends(&self, scenario: &Scenario, registry: &Registry) -> Result<Vec<Variant>, Error> {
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
            let backend = backend(&scenario, &self.common, None)?;
            variants.push(Variant { name: choice.name(), ..Variant::new(scenario, factory, backend) });
        }
        refuse_twins("--backends", variants.iter().map(|variant| variant.backend.to_string()))?;
        Ok(variants)
    }
}

/// A short name of a library: `gossip` for `python3 ./gossip.py --fast`.
fn title(command: &str) -> String {
    let file = command.split_whitespace().rfind(|word| !word.starts_with('-')).unwrap_or(command);
    Path::new(file).file_stem().map_or_else(|| file.to_owned(), |stem| stem.to_string_lossy().into_owned())
}

fn with_protocol(scenario: &Scenario, name: &str, registry: &Registry) -> Result<Scenario, Error> {
    let scenario = scenario.with_protocol(name, registry.protocols());
    scenario.map_err(|error| Error::BadInput(format!("{name}: {error}")))
}

fn refuse_twins<T: PartialEq + Display>(option: &str, names: impl Iterator<Item = T>) -> Result<(), Error> {
    let mut seen = Vec::new();
    for name in names {
        if seen.contains(&name) {
            return Err(Error::BadInput(format!("{option} names {name} twice")));
        }
        seen.push(name);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rumormill_node::NodeSettings;

    use super::*;
    use crate::commands::{CliCommand, parse};

    fn experiment(options: &str) -> Experiment {
        let registry = crate::standard_registry();
        let CliCommand::Compare(mut args) = parse(options) else { panic!("another command") };
        let series = args.series(&registry).expect("a valid scenario");
        args.experiment(series.cells[0].scenario.clone(), &registry).expect("a valid experiment")
    }

    fn full_interval(variant: &Variant) -> Duration {
        variant.scenario.node.read::<NodeSettings>().full_interval
    }

    /// More traffic than any machine can handle.
    const TOO_MUCH: &str = "--nodes 10 --set cluster.keys_per_node=1024 --set cluster.value_bytes=65536 \
                            --set node.full_interval=1ms";

    #[test]
    fn all_periodic_variants_get_the_interval_that_full_state_needs() {
        let experiment = experiment(&format!("compare {TOO_MUCH}"));
        let [full, digest, delta, tree] = experiment.variants.as_slice() else { panic!("four variants") };
        let used = Duration::from_micros(full.reduction.expect("it does not fit").used_interval_us);
        assert!(used >= Duration::from_secs(1) && used.subsec_nanos() == 0, "{used:?}");
        assert_eq!([full, digest, delta].map(full_interval), [used; 3]);
        assert_eq!(tree.reduction, None);
        assert!(experiment.scenario_toml().contains("\"full\" was measured at a node.full_interval of "));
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
    fn small_or_forced_comparisons_keep_their_interval() {
        for options in ["compare --nodes 3".to_owned(), format!("compare --force {TOO_MUCH}")] {
            let experiment = experiment(&options);
            let args = experiment.scenario.node.read::<NodeSettings>().full_interval;
            for variant in &experiment.variants {
                assert_eq!((variant.reduction, full_interval(variant)), (None, args), "{options}");
            }
        }
    }
}
