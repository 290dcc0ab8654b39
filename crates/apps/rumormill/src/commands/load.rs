//! `rumormill load`: finds the highest write rate that a cluster sustains.

use clap::{Arg, Args};
use rumormill_harness::{Error, Registry, Variant};
use rumormill_load::{LoadTest, add_defaults};
use rumormill_node::NodeSettings;
use rumormill_protocol::{ParseNumberError, parse_number};
use rumormill_results::{Point, Summary, check_selector};
use rumormill_scenario::{MatrixPoint, Scenario, ScenarioBuilder};
use rumormill_sweep::{Destination, counted};

use crate::{
    backends::{Backends, fleet::FleetOptions, programs, reject_fleet_options},
    clock::ClockPolicy,
    dry_run::DryRun,
    exit_code::SUCCESS,
    invocation,
    monitor::Monitor,
    options::RunOptions,
    sweep,
    terminal::output,
    variants::VariantOptions,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill load
  rumormill load --nodes 200 --on sim --set network.rate=20mbit
  rumormill load --threshold 'convergence-p99 <= 200ms' --threshold 'sustained >= 200'";

pub(crate) const DETAILS: &str = "\
More examples:
  rumormill load --on sim --set cluster.cpu_per_packet=100us --value-size 256B
  rumormill load --on sim --values mine.jsonl --writers 1
  rumormill load --on sim --protocols rumormill,memberlist --threshold 'convergence-p99 <= 5s'
  rumormill load --on sim --sync digest,delta-tree
  rumormill load --on sim --nodes 10,30,100  Plot throughput vs. cluster size
  rumormill load --hosts a,b,c               Run real nodes on three hosts
  rumormill load --preset crash --on sim     Inject faults during the confirmation step
  rumormill diff runs/before runs/after      Compare two load tests

`load` raises the write rate in steps until one fails, finds the limit to within 10%, and confirms a
rate just below it with a longer step. When simulated, the limit itself must first pass with three
seeds. A step fails if it misses a threshold or delivers writes more slowly than they are offered.
A delivery is one value reaching one node.

By default, 100 real nodes run rumormill's own protocol with 1 kB random values. Simulated nodes get
network.rate=10mbit and cluster.cpu_per_packet=25us unless you set a link or CPU limit yourself.

Where possible, the result identifies the bottleneck: a link, a CPU, the protocol, your threshold or
the harness. Each step runs on a fresh cluster, and is a row of summary.json.

For a ramp, spike or soak test, use `run` with [[stage]] tables (see `rumormill keys stage`).

Exit codes:
  0  A sustainable rate was found
  1  No rate passed, or a 'sustained >= N' threshold failed
  2  Invalid input
  3  Interrupted (completed steps are saved)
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
    pub(crate) variants: VariantOptions,
    #[command(flatten)]
    options: RunOptions,
    #[command(flatten)]
    fleet: FleetOptions,
}

/// Runs the command and returns its exit code. All input is validated before any side effects.
pub(crate) fn run(mut args: LoadArgs, registry: &Registry) -> Result<u8, Error> {
    args.reject_unsupported()?;
    args.options.junit.check()?;

    args.fleet.imply_backend(&mut args.options.backend);
    let mut builder = args.variants.builder(&mut args.options, registry)?;
    args.variants.choose_clock(
        ClockPolicy::RequireWallClock("`load`"),
        &mut builder,
        &args.options.backend,
    )?;
    if !args.options.source.is_given() {
        builder.set("name=load")?;
    }
    let thresholds = crate::options::thresholds(&builder.thresholds(), false)?;

    let mut matrix = builder.clone().into_matrix()?;
    args.options.save_sync_list(&mut matrix);
    args.variants.save_protocol_list(&mut matrix);
    if matrix.repetitions > Some(1) {
        let problem = "`load` doesn't support `repetitions`\n\
            hint: remove it, and rerun the test with a different `--seed` instead";
        return Err(Error::BadInput(problem.to_owned()));
    }

    // Load-test defaults vary by sweep point, so a sweep's saved scenario omits them.
    let lists = matrix.axes_toml();
    let matrix_toml = (!lists.is_empty()).then(|| builder.to_toml() + &lists);

    let mut tests = Vec::new();
    for (matrix_point, point) in matrix.points.iter().zip(Point::all(&matrix)) {
        let mut builder = builder.clone();
        let defaulted_keys = args.apply_point(&mut builder, matrix_point)?;
        // The default warm-up of a load test is only a minimum.
        let scenario =
            Scenario { has_fixed_warm_up: matrix_point.scenario.has_fixed_warm_up, ..builder.finish()? };
        if args.options.preview.print {
            return output::print(&matrix_toml.unwrap_or(scenario.to_toml())).map(|()| SUCCESS);
        }
        reject_fleet_options(scenario.run.on, &args.fleet)?;

        let backends = Backends { options: &args.options.backend, fleet: &args.fleet };
        let variants = args.variants.create(&args.options.sync, &scenario, backends, registry)?;
        let test = LoadTest {
            experiment: args.options.experiment(scenario, variants)?,
            point,
            thresholds: thresholds.clone(),
            max_rate: args.max_rate,
            defaulted_keys,
        };
        test.check()?;
        tests.push(test);
    }

    let rows = tests
        .iter()
        .flat_map(|test| test.experiment.variants.iter().map(|variant| (&test.point, variant.name)));
    for threshold in &thresholds {
        check_selector(threshold, threshold.selector(), rows.clone()).map_err(Error::bad_input)?;
    }

    if args.options.dry_run {
        if let Some(out) = args.options.output.out.as_deref().filter(|out| out.exists()) {
            Destination::claim("load", Some(out), args.options.existing_policy())?
                .reserve(&Summary::default(), [])?;
        }
        return dry_run(&tests, registry).print(&args.fleet, registry);
    }
    if tests.iter().flat_map(|test| &test.experiment.variants).any(Variant::has_programs)
        && let Some(code) = programs::enter_sandbox()?
    {
        return Ok(code);
    }

    let scenario_toml = matrix_toml.unwrap_or_else(|| tests[0].scenario_toml());
    measure_and_print(&tests, &scenario_toml, &args.options, registry)
}

fn dry_run(tests: &[LoadTest], registry: &Registry) -> DryRun {
    let mut variants = Vec::new();
    let mut warnings = Vec::new();
    for test in tests {
        variants.extend(test.experiment.variants.iter().cloned());
        warnings.extend(test.experiment.unused_settings_warning(registry, &test.defaulted_keys));
    }

    let runs = counted(variants.len(), "load test")
        + "; the figures below are for the initial --rate, and grow with each step";
    DryRun { variants, runs, warnings }
}

fn measure_and_print(
    tests: &[LoadTest],
    scenario_toml: &str,
    options: &RunOptions,
    registry: &Registry,
) -> Result<u8, Error> {
    let mut monitor = Monitor::open(options.output.quiet)?;
    let destination = Destination::claim("load", options.output.out.as_deref(), options.existing_policy())?;

    if let Some(port) = options.watch.watch {
        let variants: Vec<_> = tests.iter().flat_map(|test| &test.experiment.variants).collect();
        monitor.watch(port, &tests[0].experiment.scenario, &variants)?;
    }

    let outcome = rumormill_load::measure_and_save(
        tests,
        scenario_toml,
        invocation::current(),
        &destination,
        registry,
        &mut monitor,
    )?;
    sweep::print(outcome, &destination, options, monitor)
}

impl LoadArgs {
    /// Applies a sweep point's values and the load-test defaults. Returns the keys from [`add_defaults`].
    fn apply_point(
        &self,
        builder: &mut ScenarioBuilder,
        matrix_point: &MatrixPoint,
    ) -> Result<Vec<&'static str>, Error> {
        for (key, value) in &matrix_point.values {
            builder.set(&format!("{key}={value}"))?;
        }

        let own = matrix_point.scenario.node.read::<NodeSettings>().sync;
        let has_full_state = self.options.sync.iter().chain([&own]).any(|sync| sync.sends_full_state());
        Ok(add_defaults(builder, has_full_state)?)
    }

    /// Rejects shared options that don't apply to load tests.
    fn reject_unsupported(&self) -> Result<(), Error> {
        let options = &self.options;
        let problem = if options.resume {
            "`load` doesn't support `--resume`\n\
             hint: pass `--overwrite`, and set `--rate` to the highest rate that passed"
        } else if options.all_metrics {
            "`load` doesn't support `--all-metrics`\n\
             hint: use `run --rate N --all-metrics` to inspect a single rate"
        } else if options.backend.parallel.jobs.is_some() {
            "`load` doesn't support `--jobs`, because its steps run sequentially\n\
             hint: use `--threads` to speed up a simulation"
        } else if options.price_per_gb.is_some() {
            "`load` doesn't support `--price-per-gb`\n\
             hint: use `run --rate N --price-per-gb PRICE` for the cost at a single rate"
        } else {
            return Ok(());
        };
        Err(Error::BadInput(problem.to_owned()))
    }
}

/// Overrides the help of a shared option that has a different meaning in a load test.
fn describe(summary: &'static str, details: &'static str) -> impl FnOnce(Arg) -> Arg {
    move |arg| arg.help(summary).long_help(format!("{summary}\n\n{details}"))
}

fn hide_unsupported(arg: Arg) -> Arg {
    let is_unsupported = ["clock", "resume", "all_metrics", "jobs", "price_per_gb", "repetitions"]
        .contains(&arg.get_id().as_str());
    if is_unsupported { arg.hide(true) } else { arg }
}

fn writes_per_second(text: &str) -> Result<f64, ParseNumberError> {
    parse_number(text.trim_end_matches("/s"))
}
