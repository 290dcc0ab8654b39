//! The command `load`: finds the highest rate of writes that a cluster sustains.

use std::ffi::OsString;

use clap::{Arg, Args};
use rumormill_harness::{Error, Experiment, Progress, Registry, Variant};
use rumormill_load::{
    LoadLimits, LoadOutcome, LoadResult, LoadTest, SustainedLimit, VariantLoad, add_defaults,
    files::LoadDirectory,
};
use rumormill_metrics::LimitResult;
use rumormill_node::NodeSettings;
use rumormill_protocol::{ParseNumberError, parse_number};
use rumormill_report::{Choice, PAGE, junit::Suite};
use rumormill_scenario::{MatrixCell, Scenario, ScenarioBuilder};
use rumormill_sweep::{SweepProgress, announcement};

use crate::{
    backends::{Backends, fleet::FleetOptions, programs},
    clock::ClockRule,
    exit_code::{DONE, LIMIT_BROKEN, NOT_VALID},
    monitor::Monitor,
    options::{RunOptions, refuse_epidemic},
    terminal::output,
    variants::VariantOptions,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill load                                                 100 real nodes on this machine
  rumormill load --nodes 200 --on sim --set network.rate=20mbit  simulated nodes with these uplinks
  rumormill load --require 'convergence-p99 <= 200ms' --require 'sustained >= 200'
  rumormill load --on sim --protocols rumormill,memberlist --require 'convergence-p99 <= 5s'

The test raises the rate of writes in steps until one is broken, and confirms its answer with a long step. It writes a
report with charts. rumormill help load lists all options.";

pub(crate) const MORE_EXAMPLES: &str = "\
Examples:
  rumormill load
  rumormill load --nodes 200 --on sim --set network.rate=20mbit
  rumormill load --on sim --nodes 10,30,100       a list gives a curve
  rumormill load --on sim --set cluster.cpu_per_packet=100us --value-size 256B
  rumormill load --on sim --values mine.jsonl --writers 1
  rumormill load --require 'convergence-p99 <= 200ms' --require 'sustained >= 200'
  rumormill load --on sim --protocols rumormill,memberlist --require 'convergence-p99 <= 5s'
  rumormill load --on sim --sync digest,delta-tree --require 'convergence-p99 <= 10s'
  rumormill load --hosts a,b,c                    real nodes on three hosts
  rumormill load --preset crash --on sim          the faults of a scenario happen in the long step
  rumormill diff runs/before runs/after           compares two load tests

The test raises the rate of writes in steps until one is broken, and narrows the limit to 10 %. Long steps confirm a rate
below this edge, with three seeds in virtual time. A step is broken if it breaks a limit, or if its writes arrive more
slowly than they are offered. A delivery is one value that arrives at one receiver.
Without options, values are 1 kB of random bytes.
Simulated nodes have network.rate=10mbit and cluster.cpu_per_packet=25us, unless you limit a link or the CPU yourself.
The default protocol is rumormill, which is the gossip node of this program.

The answer names the bottleneck if the test can prove it: a link, a CPU, the protocol, your own limit, or the harness.
The directory of the result has the charts in report.html and load.svg, and all steps in load.json and steps.csv.

For a rate that you choose, such as a ramp, a spike or a soak test, give run a scenario with [[stage]] tables.
rumormill keys stage explains them.

Exit codes: 0 there is an answer, 1 no rate keeps the limits or 'sustained >= N' is broken, 2 bad input, 3 interrupted,
5 the test failed. Ctrl-C keeps the finished steps.";

/// Options that the suggested command of an answer leaves out. Each has a value.
const NOT_REPEATED: [&str; 5] = ["--require", "--junit", "--out", "--output", "-o"];

#[derive(Debug, Args)]
#[command(
    mut_arg("rate", |arg| arg.help("First rate, in writes per second in the whole cluster, or such as 0.1/node [default: 10]")),
    mut_arg("duration", |arg| arg.help("Least length of the long step that confirms the answer [default: 15s, simulated 30s]")),
    mut_arg("require", |arg| arg.help(
        "Limit that each step must keep, or a limit of the answer such as 'sustained >= 200'; may be repeated \
         [default: 'convergence-p99 <= 1s']"
    )),
    mut_args(hide_unsupported)
)]
pub(crate) struct LoadArgs {
    /// Last rate, in writes per second [default: until a step is broken]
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
    args.refuse_unsupported()?;
    let limits = LoadLimits::parse(&args.options.require)?;
    args.options.junit.check()?;
    args.fleet.imply_backend(&mut args.options.backend);
    let mut builder = args.variants.builder(&mut args.options, ClockRule::Real("load"), registry)?;
    if !args.options.source.is_given() {
        builder.set("name=load")?;
    }
    let matrix = builder.clone().into_matrix()?;
    if matrix.repetitions > 1 {
        let problem = "load tests each scenario once: remove repetitions, and repeat the command with --seed";
        return Err(Error::BadInput(problem.to_owned()));
    }
    // The defaults depend on the cell, so the file of a test with lists has none.
    let lists = matrix.lists_toml();
    let matrix_toml = (!lists.is_empty()).then(|| builder.to_toml() + &lists);
    let mut tests = Vec::new();
    for cell in &matrix.cells {
        let (builder, notes) = args.with_defaults(builder.clone(), cell)?;
        // The default warm-up of a load test is only a minimum.
        let scenario = Scenario { has_fixed_warm_up: cell.scenario.has_fixed_warm_up, ..builder.finish()? };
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
            limits: limits.step.clone(),
            max_rate: args.max_rate,
            notes,
            command: repeated_command(std::env::args_os().skip(1)),
        };
        test.check()?;
        tests.push((cell.name(), test));
    }
    if tests.iter().flat_map(|(_, test)| &test.experiment.variants).any(Variant::has_programs)
        && let Some(code) = programs::enter_sandbox()?
    {
        return Ok(code);
    }
    let scenario_toml = matrix_toml.unwrap_or_else(|| tests[0].1.scenario_toml());
    measure_and_print(&tests, &scenario_toml, &limits.sustained, &args.options, registry)
}

/// Runs the load test of each cell. `tests` has at least one pair of a cell's name and its test.
fn measure(
    tests: &[(String, LoadTest)],
    limits: &[SustainedLimit],
    registry: &Registry,
    monitor: &mut Monitor,
) -> LoadOutcome {
    let total_seconds = tests.iter().map(|(_, test)| test.wall_seconds()).sum();
    if let [(_, first), _, ..] = tests {
        let cells = tests.iter().map(|(cell, _)| cell.as_str());
        monitor.say(&announcement(cells, 1, first.experiment.variants.len(), tests.len(), total_seconds));
    }
    let mut done_seconds = 0.0;
    let outcomes = tests.iter().map(|(cell, test)| {
        done_seconds += test.wall_seconds();
        monitor.plan_shares(&[done_seconds / total_seconds]);
        if !cell.is_empty() && !monitor.interrupted() {
            monitor.say(cell);
        }
        let mut outcome = test.run(registry, monitor);
        crate::sweep::COMMIT.clone_into(&mut outcome.result.environment.commit);
        for variant in &mut outcome.result.variants {
            let rate = variant.sustained_writes_per_second;
            let problem = |limit: &SustainedLimit| {
                (!limit.is_kept(rate, rate)).then(|| format!("It sustains {}.", variant.sustained()))
            };
            variant.limits = limits.iter().map(|limit| LimitResult::new(limit, problem(limit))).collect();
            variant.cell.clone_from(cell);
        }
        outcome
    });
    let join = |mut all: LoadOutcome, next| {
        all.append(next);
        all
    };
    outcomes.reduce(join).expect("a matrix has a cell")
}

fn measure_and_print(
    tests: &[(String, LoadTest)],
    scenario_toml: &str,
    limits: &[SustainedLimit],
    options: &RunOptions,
    registry: &Registry,
) -> Result<u8, Error> {
    let mut monitor = Monitor::open(options.output.quiet)?;
    let directory = LoadDirectory::claim(options.output.out.as_deref(), options.existing_policy())?;
    monitor.log_into(directory.path());
    let outcome = measure(tests, limits, registry, &mut monitor);
    monitor.clear();
    if outcome.result.variants.iter().all(|variant| variant.steps.is_empty()) {
        return Err(outcome.failure.unwrap_or(Error::Interrupted));
    }
    let saved = directory.save(scenario_toml, &outcome);
    let LoadOutcome { result, failure, .. } = outcome;
    let place = match &saved {
        Ok(path) => format!("Report with charts: {}", path.join(PAGE).display()),
        Err(_) => "The result could not be saved.".to_owned(),
    };
    if options.output.json {
        monitor.say(&place);
        output::print(&result.json())?;
    } else {
        output::print_answer(&format!("{}{place}\n", result.text()))?;
    }
    options.junit.write(&suites(&result))?;
    saved?;
    failure.map_or_else(|| Ok(exit_code(&result, options.output.json)), Err)
}

/// The tests of --junit. A limit of the steps is broken if no rate keeps the limits.
fn suites(result: &LoadResult) -> Vec<Suite> {
    let mut suites: Vec<_> = result.choices().iter().map(|choice| choice.suite(&result.scenario)).collect();
    if !suites.is_empty() {
        return suites;
    }
    for variant in &result.variants {
        let rate = variant.sustained_writes_per_second;
        let step_limits = result
            .limits
            .iter()
            .map(|limit| LimitResult::new(limit, (rate == 0.0).then(|| variant.answer.clone())));
        suites.push(Suite {
            name: format!("{}/{}", result.scenario, variant.label()),
            limits: step_limits.chain(variant.limits.clone()).collect(),
            error: (!result.finished).then(|| "The load test did not finish.".to_owned()),
        });
    }
    suites
}

/// Names each broken limit of the sustained rate, and returns the exit code.
fn exit_code(result: &LoadResult, is_json: bool) -> u8 {
    if !result.finished {
        return NOT_VALID;
    }
    let choices = result.choices();
    let mut broken: Vec<_> = choices.iter().filter_map(Choice::problem).collect();
    if choices.is_empty() {
        for variant in &result.variants {
            let limits = variant.limits.iter().filter(|limit| !limit.kept);
            broken.extend(limits.map(|limit| {
                format!(
                    "{}: {} is not kept: it sustains {}.",
                    variant.label(),
                    limit.limit,
                    variant.sustained()
                )
            }));
        }
    }
    output::print_broken_limits(&broken, is_json);
    let is_kept = if choices.is_empty() {
        result.variants.iter().all(VariantLoad::keeps_limits)
    } else {
        broken.is_empty()
    };
    if is_kept { DONE } else { LIMIT_BROKEN }
}

impl LoadArgs {
    /// The scenario of a cell with the defaults of a load test, and a sentence for each default that decides the answer.
    fn with_defaults(
        &self,
        mut builder: ScenarioBuilder,
        cell: &MatrixCell,
    ) -> Result<(ScenarioBuilder, Vec<String>), Error> {
        refuse_epidemic(&cell.scenario, "load")?;
        for (key, value) in &cell.values {
            builder.set(&format!("{key}={value}"))?;
        }
        let own = cell.scenario.node.read::<NodeSettings>().sync;
        let has_full_state = self.options.sync.iter().chain([&own]).any(|sync| sync.sends_full_state());
        let notes = add_defaults(&mut builder, has_full_state)?;
        Ok((builder, notes))
    }

    /// Refuses the shared options that a load test cannot use.
    fn refuse_unsupported(&self) -> Result<(), Error> {
        let options = &self.options;
        let problem = if options.resume {
            "--resume: a load test cannot be continued. Give its highest kept rate to --rate, with --overwrite"
        } else if options.full {
            "--full: for all metrics at one rate, use run with --rate and --full"
        } else if options.watch.watch.is_some() {
            "--watch shows a single run: use run with --rate and --watch"
        } else if options.backend.parallel.jobs.is_some() {
            "--jobs: each step of a load test depends on the one before. For more threads, use --shards"
        } else if options.price_per_gb.is_some() {
            "--price-per-gb: for the cost at one rate, use run with --rate and --price-per-gb"
        } else {
            return Ok(());
        };
        Err(Error::BadInput(problem.to_owned()))
    }
}

fn hide_unsupported(arg: Arg) -> Arg {
    let is_unsupported = ["clock", "resume", "full", "watch", "jobs", "price_per_gb", "repetitions"]
        .contains(&arg.get_id().as_str());
    if is_unsupported { arg.hide(true) } else { arg }
}

fn writes_per_second(text: &str) -> Result<f64, ParseNumberError> {
    parse_number(text.trim_end_matches("/s"))
}

/// The command with these arguments, but without its limits and its directory. A shell can run it.
fn repeated_command(mut arguments: impl Iterator<Item = OsString>) -> String {
    let mut command = "rumormill".to_owned();
    while let Some(argument) = arguments.next() {
        let argument = argument.to_string_lossy();
        let name = argument.split_once('=').map_or(&*argument, |(name, _)| name);
        if NOT_REPEATED.contains(&name) {
            if name == argument {
                arguments.next();
            }
        } else if argument.chars().all(|letter| letter.is_alphanumeric() || "-_.,/=:%".contains(letter)) {
            command += &format!(" {argument}");
        } else {
            command += &format!(" '{}'", argument.replace('\'', r"'\''"));
        }
    }
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_command_has_no_limit_and_no_directory() {
        let arguments =
            ["load", "--require", "bandwidth < 1kB/s", "--out=x", "--set", "name=it's", "-n", "5"];
        assert_eq!(
            repeated_command(arguments.into_iter().map(OsString::from)),
            r"rumormill load --set 'name=it'\''s' -n 5"
        );
    }
}
