//! The command `load`: finds the highest rate of writes that a cluster sustains.

use clap::{Arg, Args};
use rumormill_harness::{Error, Experiment, Progress, Registry, Variant};
use rumormill_load::{LoadOutcome, LoadTest, LoadThresholds, add_defaults, files::LoadDirectory};
use rumormill_node::NodeSettings;
use rumormill_protocol::{ParseNumberError, parse_number};
use rumormill_report::summary::Point;
use rumormill_scenario::{MatrixPoint, Scenario, ScenarioBuilder};
use rumormill_sweep::{SweepProgress, announcement};

use crate::{
    backends::{Backends, fleet::FleetOptions, programs},
    clock::ClockRule,
    exit_code::{self, DONE},
    invocation,
    monitor::Monitor,
    options::{RunOptions, reject_epidemic},
    sweep,
    terminal::output,
    variants::VariantOptions,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill load                                                 100 real nodes on this machine
  rumormill load --nodes 200 --on sim --set network.rate=20mbit  simulated nodes with these uplinks
  rumormill load --threshold 'convergence-p99 <= 200ms' --threshold 'sustained >= 200'
  rumormill load --on sim --protocols rumormill,memberlist --threshold 'convergence-p99 <= 5s'

The test raises the write rate in steps until one fails, and confirms its answer with a long step. It writes a
report with charts. rumormill help load lists all options.";

pub(crate) const MORE_EXAMPLES: &str = "\
Examples:
  rumormill load
  rumormill load --nodes 200 --on sim --set network.rate=20mbit
  rumormill load --on sim --nodes 10,30,100       a list gives a curve
  rumormill load --on sim --set cluster.cpu_per_packet=100us --value-size 256B
  rumormill load --on sim --values mine.jsonl --writers 1
  rumormill load --threshold 'convergence-p99 <= 200ms' --threshold 'sustained >= 200'
  rumormill load --on sim --protocols rumormill,memberlist --threshold 'convergence-p99 <= 5s'
  rumormill load --on sim --sync digest,delta-tree --threshold 'convergence-p99 <= 10s'
  rumormill load --hosts a,b,c                    real nodes on three hosts
  rumormill load --preset crash --on sim          the faults of a scenario happen in the long step
  rumormill diff runs/before runs/after           compares two load tests

The test raises the write rate in steps until one fails, and narrows the limit to 10%. Long steps confirm a rate
below this edge, with three seeds in virtual time. A step fails if it fails a threshold, or if its writes arrive more
slowly than they are offered. A delivery is one value that arrives at one receiver.
Without options, values are 1 kB of random bytes.
Simulated nodes have network.rate=10mbit and cluster.cpu_per_packet=25us, unless you limit a link or the CPU yourself.
The default protocol is rumormill, which is the gossip node of this program.

The answer names the bottleneck if the test can prove it: a link, a CPU, the protocol, your threshold, or the harness.
The directory of the result has the charts in report.html and load.svg, and all steps in load.json and steps.csv.

For a rate that you choose, such as a ramp, a spike or a soak test, give run a scenario with [[stage]] tables.
rumormill keys stage explains them.

Exit codes: 0 there is an answer, 1 no rate passes or 'sustained >= N' fails, 2 bad input, 3 interrupted,
5 the test failed. Ctrl-C keeps the finished steps.";

#[derive(Debug, Args)]
#[command(
    mut_arg("rate", |arg| arg.help("First rate, in writes per second in the whole cluster, or such as 0.1/node [default: 10]")),
    mut_arg("duration", |arg| arg.help("Least length of the long step that confirms the answer [default: 15s, simulated 30s]")),
    mut_arg("thresholds", |arg| arg.long_help(None).help(
        "Threshold that each step must meet, or a minimum rate such as 'sustained >= 200'; may be repeated \
         [default: 'convergence-p99 <= 1s']"
    )),
    mut_args(hide_unsupported)
)]
pub(crate) struct LoadArgs {
    /// Last rate, in writes per second [default: until a step fails]
    #[arg(long, value_name = "N", value_parser = writes_per_second, allow_negative_numbers = true)]
    max_rate: Option<f64>,
    #[command(flatten)]
    pub(crate) variants: VariantOptions,
    #[command(flatten)]
    options: RunOptions,
    #[command(flatten)]
    fleet: FleetOptions,
}

/// Carries out the command and returns its exit code. Checks all input before anything starts or is written.
pub(crate) fn run(mut args: LoadArgs, registry: &Registry) -> Result<u8, Error> {
    args.reject_unsupported()?;
    args.options.junit.check()?;
    args.fleet.imply_backend(&mut args.options.backend);
    let mut builder = args.variants.builder(&mut args.options, ClockRule::Real("load"), registry)?;
    if !args.options.source.is_given() {
        builder.set("name=load")?;
    }
    let thresholds = LoadThresholds::parse(&builder.thresholds())?;
    let mut matrix = builder.clone().into_matrix()?;
    args.options.save_sync_list(&mut matrix);
    args.variants.save_protocol_list(&mut matrix);
    if matrix.repetitions > Some(1) {
        let problem = "load tests each scenario once: remove repetitions, and repeat the command with --seed";
        return Err(Error::BadInput(problem.to_owned()));
    }
    // The defaults depend on the cell, so the file of a test with lists has none.
    let lists = matrix.lists_toml();
    let matrix_toml = (!lists.is_empty()).then(|| builder.to_toml() + &lists);
    let mut tests = Vec::new();
    for (matrix_point, point) in matrix.points.iter().zip(Point::all(&matrix)) {
        let builder = args.with_defaults(builder.clone(), matrix_point)?;
        // The default warm-up of a load test is only a minimum.
        let scenario =
            Scenario { has_fixed_warm_up: matrix_point.scenario.has_fixed_warm_up, ..builder.finish()? };
        if args.options.preview.print {
            return output::print(&matrix_toml.unwrap_or(scenario.to_toml())).map(|()| DONE);
        }
        if let Some(commands) = args.fleet.check_and_preview(&scenario)? {
            return output::print(&commands).map(|()| DONE);
        }
        let backends = Backends { options: &args.options.backend, fleet: &args.fleet };
        let variants = args.variants.create(&args.options.sync, &scenario, backends, registry)?;
        let test = LoadTest {
            experiment: Experiment::new(scenario, variants)?,
            point,
            thresholds: thresholds.clone(),
            max_rate: args.max_rate,
        };
        test.check()?;
        tests.push(test);
    }

    let rows = tests
        .iter()
        .flat_map(|test| test.experiment.variants.iter().map(|variant| (&test.point, variant.name)));
    thresholds.check_selectors(&rows.collect::<Vec<_>>())?;
    if tests.iter().flat_map(|test| &test.experiment.variants).any(Variant::has_programs)
        && let Some(code) = programs::enter_sandbox()?
    {
        return Ok(code);
    }
    let scenario_toml = matrix_toml.unwrap_or_else(|| tests[0].scenario_toml());
    measure_and_print(&tests, &scenario_toml, &args.options, registry)
}

/// Runs the load test of each point. There is at least one.
fn measure(tests: &[LoadTest], registry: &Registry, monitor: &mut Monitor) -> LoadOutcome {
    let first = &tests[0];
    let mut outcome = LoadOutcome::new(first, invocation::current(), registry);
    let total_seconds = tests.iter().map(LoadTest::wall_seconds).sum();
    monitor.notify(&announcement(
        &outcome.result.scenario,
        tests.len() * first.experiment.variants.len(),
        "load test",
        total_seconds,
    ));

    let mut done_seconds = 0.0;
    for test in tests {
        done_seconds += test.wall_seconds();
        monitor.plan_progress(done_seconds / total_seconds);
        if tests.len() > 1 && !monitor.interrupted() {
            monitor.notify(&test.point.to_string());
        }
        test.run(&mut outcome, registry, monitor);
    }
    outcome
}

fn measure_and_print(
    tests: &[LoadTest],
    scenario_toml: &str,
    options: &RunOptions,
    registry: &Registry,
) -> Result<u8, Error> {
    let mut monitor = Monitor::open(options.output.quiet)?;
    let directory = LoadDirectory::claim(options.output.out.as_deref(), options.existing_policy())?;
    monitor.log_into(directory.path());
    let outcome = measure(tests, registry, &mut monitor);
    monitor.clear();
    if outcome.result.variants.iter().all(|variant| variant.steps.is_empty()) {
        return Err(outcome.failure.unwrap_or(Error::Interrupted));
    }
    let saved = directory.save(scenario_toml, &outcome);
    let LoadOutcome { result, failure, .. } = outcome;

    let layout = result.layout();
    let location = sweep::location(saved.as_deref().ok());
    if options.output.json {
        output::print(&result.json())?;
        monitor.notify(&format!("{}  {location}", layout.status));
    } else {
        output::print_summary(&layout, Vec::new(), location)?;
    }
    options.junit.write(&layout)?;
    saved?;
    failure.map_or(Ok(exit_code::for_status(layout.status)), Err)
}

impl LoadArgs {
    /// The scenario of a cell with the defaults of a load test.
    fn with_defaults(
        &self,
        mut builder: ScenarioBuilder,
        matrix_point: &MatrixPoint,
    ) -> Result<ScenarioBuilder, Error> {
        reject_epidemic(&matrix_point.scenario, "load")?;
        for (key, value) in &matrix_point.values {
            builder.set(&format!("{key}={value}"))?;
        }
        let own = matrix_point.scenario.node.read::<NodeSettings>().sync;
        let has_full_state = self.options.sync.iter().chain([&own]).any(|sync| sync.sends_full_state());
        add_defaults(&mut builder, has_full_state)?;
        Ok(builder)
    }

    /// Refuses the shared options that a load test cannot use.
    fn reject_unsupported(&self) -> Result<(), Error> {
        let options = &self.options;
        let problem = if options.resume {
            "--resume: a load test cannot be continued. Give its highest kept rate to --rate, with --overwrite"
        } else if options.all_metrics {
            "--all-metrics: for all metrics at one rate, use run with --rate and --all-metrics"
        } else if options.watch.watch.is_some() {
            "--watch shows a single run: use run with --rate and --watch"
        } else if options.backend.parallel.jobs.is_some() {
            "--jobs: each step of a load test depends on the one before. For more threads, use --threads"
        } else if options.price_per_gb.is_some() {
            "--price-per-gb: for the cost at one rate, use run with --rate and --price-per-gb"
        } else {
            return Ok(());
        };
        Err(Error::BadInput(problem.to_owned()))
    }
}

fn hide_unsupported(arg: Arg) -> Arg {
    let is_unsupported = ["clock", "resume", "all_metrics", "watch", "jobs", "price_per_gb", "repetitions"]
        .contains(&arg.get_id().as_str());
    if is_unsupported { arg.hide(true) } else { arg }
}

fn writes_per_second(text: &str) -> Result<f64, ParseNumberError> {
    parse_number(text.trim_end_matches("/s"))
}
