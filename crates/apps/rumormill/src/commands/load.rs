//! `rumormill load`: finds the highest write rate that a cluster sustains.

use std::cell::Cell;

use clap::{Arg, Args};
use rumormill_coordinator::{Registry, Variant, comparison};
use rumormill_load::{LoadTest, STATE_KEYS, add_defaults};
use rumormill_node::SyncStrategy;
use rumormill_protocol::{Error, ParseNumberError, parse_number};
use rumormill_results::{Summary, units::pluralize};
use rumormill_scenario::{Matrix, RUMORMILL, ScenarioBuilder, Trace, key};
use rumormill_sweep::Destination;

use crate::{
    backends::programs,
    cases::{self, CaseOptions},
    dry_run::DryRun,
    exit_code::SUCCESS,
    invocation,
    monitor::Monitor,
    options::RunOptions,
    sweep,
    terminal::output,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill load
  rumormill load --nodes 10 --on sim --sync full,delta
  rumormill load --threshold 'convergence-p99 <= 200ms' --threshold 'sustained >= 200'";

pub(crate) const DETAILS: &str = "\
More examples:
  rumormill load --on sim --set cluster.cpu_per_packet=100us --value-size 256B
  rumormill load --on sim --values mine.jsonl --writers 1
  rumormill load --on sim --protocol rumormill,memberlist --threshold 'convergence-p99 <= 5s'
  rumormill load --on sim --preset crash --threshold 'convergence-p99 <= 10s'
  rumormill load --on sim --nodes 200 --set network.rate=20mbit
  rumormill load --on sim --nodes 10,30,100  Plot throughput vs. cluster size
  rumormill load --hosts a,b,c               Run real nodes on three hosts
  rumormill diff runs/before runs/after      Compare two load tests

`load` raises the write rate in steps until one fails, finds the limit to within 10%, and confirms a
rate just below it with a longer step. When simulated, the limit itself must first pass with three
seeds. A step fails if it is invalid, misses a threshold or delivers writes more slowly than they are
offered. A delivery is one value reaching one node. Faults and churn happen in the confirmation step,
and need a threshold on convergence.

By default, 100 real nodes run delta-tree with 1 kB random values. Simulated nodes get
network.rate=10mbit and cluster.cpu_per_packet=25us unless you set a link or CPU limit yourself.
Unless you set the size of the state, it grows with the rate, so that each key is rewritten about
every two minutes.

Where possible, the result identifies the bottleneck: a link, a CPU, the protocol, your threshold or
the harness. Each step runs on a fresh cluster, and is a row of summary.json.

For a ramp, spike or soak test, use `run` with [[stage]] tables (see `rumormill keys stage`).

Exit codes:
  0  A sustainable rate was found
  1  No rate passed, or a 'sustained >= N' threshold failed
  2  Invalid input
  3  Invalid or interrupted (completed steps are saved)
  5  The test failed to run";

#[derive(Debug, Args)]
#[command(
    mut_arg(
        "rate",
        describe(
            "Initial write rate, in writes/s [default: 10]",
            "The rate is cluster-wide. For a per-writer rate, use a value such as 0.1/node.",
        )
    ),
    mut_arg(
        "sync",
        describe(
            "Sync strategies to test [default: delta-tree]",
            "Unlike `run`, a load test defaults to the broadcast tree, whose low latency keeps the steps short.",
        )
    ),
    mut_arg(
        "duration",
        describe("Minimum duration of the confirmation step", "[default: 15s, or 30s when simulated]")
    ),
    mut_arg(
        "thresholds",
        describe(
            "Pass criterion for each step [default: a limit on convergence-p99]",
            "The default limit is 1 s, or twice the p99 at a light load if that is more. Use \
             'sustained >= 200' to require a minimum rate. May be repeated.",
        )
    ),
    mut_args(hide_unsupported)
)]
pub(crate) struct LoadArgs {
    /// Highest write rate to try [default: until a step fails]
    #[arg(long, value_name = "N", value_parser = writes_per_second, allow_negative_numbers = true)]
    max_rate: Option<f64>,
    #[command(flatten)]
    pub(crate) cases: CaseOptions,
}

/// Runs the command and returns its exit code. All input is validated before any side effects.
pub(crate) fn run(args: &LoadArgs, registry: &Registry) -> Result<u8, Error> {
    let CaseOptions { options, fleet, .. } = &args.cases;
    args.reject_unsupported()?;
    options.junit.check()?;

    let mut builder = args.cases.builder("load", registry)?;
    if builder.trace().is_some_and(Trace::is_workload) {
        return Err(Error::input("`load` chooses its own rates and cannot replay the writes of a trace")
            .hint("keep only the membership events, or use `rumormill run`"));
    }
    // A preset's repetitions are meant for `run`, and the user can't remove them.
    if options.source.preset.is_some() && !options.sets_repetitions() {
        builder.remove("repetitions");
    }
    cases::require_real_time("`load`", &mut builder)?;
    let defaulted_keys: Vec<_> = STATE_KEYS
        .into_iter()
        .filter(|key| !builder.has_state_size() && builder.values_of(key).is_empty())
        .collect();
    let (matrix, has_fixed_state) = matrix(builder)?;
    if options.preview.print {
        return output::print(&matrix.to_toml()).map(|()| SUCCESS);
    }

    let variants = &args.cases.variants(&matrix, &defaulted_keys, registry)?;
    let thresholds = cases::thresholds(variants)?;
    let test = LoadTest { variants, thresholds, max_rate: args.max_rate, has_fixed_state };
    test.check()?;

    if options.dry_run {
        if let Some(out) = options.output.out.as_deref().filter(|out| out.exists()) {
            Destination::claim("load", Some(out), options.existing_policy())?
                .reserve(&Summary::default(), [])?;
        }
        let runs = pluralize(variants.len() as u64, "load test", "load tests")
            + "; the figures below are for the initial --rate, and grow with each step";
        return DryRun { variants: &test.first_steps()?, runs }.print(fleet, registry);
    }
    if variants.iter().any(Variant::has_programs)
        && let Some(code) = programs::enter_sandbox()?
    {
        return Ok(code);
    }

    let note =
        "# A scenario for `rumormill load`. To repeat one step with `run`, use the file in its directory.\n";
    measure_and_print(&test, &(comparison::header(variants) + note + &matrix.to_toml()), options, registry)
}

/// Runs our node with the broadcast tree, unless the user or a node preset chose a strategy.
fn default_to_tree(builder: &mut ScenarioBuilder) -> Result<(), Error> {
    let protocol = builder.get("protocol").and_then(|name| name.as_str()).unwrap_or(RUMORMILL);
    let is_ours = protocol == RUMORMILL || protocol == programs::protocol("rumormill-node");
    let mut strategies = builder.subjects().into_iter().filter_map(|node| node.gossip.sync);
    if is_ours && strategies.all(|sync| sync.strategy == SyncStrategy::DEFAULT.name()) {
        builder.default_to(key::SYNC, SyncStrategy::DELTA_TREE.name())?;
    }
    Ok(())
}

/// The cases with their defaults, and whether any of them sets the size of its state.
fn matrix(mut builder: ScenarioBuilder) -> Result<(Matrix, bool), Error> {
    // If all cases share the default, the saved scenario should name it, so that `run` uses it too.
    if !builder.is_swept("protocol") && !builder.is_swept("node.preset") {
        default_to_tree(&mut builder)?;
    }

    let has_fixed_state = Cell::new(false);
    let mut matrix = builder.into_matrix(|case| {
        has_fixed_state.update(|earlier| earlier || case.has_state_size());
        default_to_tree(case)?;
        add_defaults(case)
    })?;
    if !has_fixed_state.get() {
        matrix.omit_default(key::KEYS_PER_NODE.path);
    }

    if matrix.cases[0].repetitions > Some(1) {
        return Err(Error::input("`load` doesn't support `repetitions`")
            .hint("remove it, and rerun the test with a different `--seed` instead"));
    }
    Ok((matrix, has_fixed_state.get()))
}

fn measure_and_print(
    test: &LoadTest<'_>,
    scenario_toml: &str,
    options: &RunOptions,
    registry: &Registry,
) -> Result<u8, Error> {
    let mut monitor = Monitor::open(options.output.quiet)?;
    let destination = Destination::claim("load", options.output.out.as_deref(), options.existing_policy())?;

    if let Some(port) = options.watch.watch {
        monitor.watch(port, &test.variants[0].case, &Vec::from_iter(test.variants))?;
    }

    options.junit.remove()?;
    let outcome = rumormill_load::measure_and_save(
        test,
        scenario_toml,
        invocation::current(),
        &destination,
        registry,
        &mut monitor,
    )?;
    sweep::print(outcome, &destination, options, monitor)
}

impl LoadArgs {
    /// Rejects shared options that don't apply to load tests.
    fn reject_unsupported(&self) -> Result<(), Error> {
        let options = &self.cases.options;
        Err(if options.resume {
            Error::input("`load` doesn't support `--resume`")
                .hint("pass `--overwrite`, and set `--rate` to the highest rate that passed")
        } else if options.all_metrics {
            Error::input("`load` doesn't support `--all-metrics`")
                .hint("use `run --rate N --all-metrics` to inspect a single rate")
        } else if options.backend.parallel.jobs.is_some() {
            Error::input("`load` doesn't support `--jobs`, because its steps run sequentially")
                .hint("use `--threads` to speed up a simulation")
        } else {
            return Ok(());
        })
    }
}

/// Overrides the help of a shared option that has a different meaning in a load test.
fn describe(summary: &'static str, details: &'static str) -> impl FnOnce(Arg) -> Arg {
    move |arg| arg.help(summary).long_help(format!("{summary}\n\n{details}"))
}

fn hide_unsupported(arg: Arg) -> Arg {
    let is_unsupported =
        ["clock", "resume", "all_metrics", "jobs", "repetitions"].contains(&arg.get_id().as_str());
    if is_unsupported { arg.hide(true) } else { arg }
}

fn writes_per_second(text: &str) -> Result<f64, ParseNumberError> {
    parse_number(text.trim_end_matches("/s"))
}
