//! Measures the runs of `run` and `compare`, and prints the summary of any measurement.

use std::path::{self, Path};

use rumormill_coordinator::{Progress, Registry, Variant, comparison};
use rumormill_protocol::Error;
use rumormill_report::{Detail, HTML, Layout, export, html};
use rumormill_results::{
    MetricGroup, RatioVariants, Summary, SummaryKind, Threshold, code, units::pluralize,
};
use rumormill_scenario::{Case, ScenarioBuilder};
use rumormill_sweep::{Destination, Outcome, Plan};

use crate::{
    backends::{self, programs},
    cases::{self, CaseOptions},
    dry_run::DryRun,
    exit_code, invocation,
    monitor::Monitor,
    options::{RunOptions, thresholds},
    terminal::output,
};

/// Ratios use delta gossip as their baseline, and the headline compares full-state gossip with it.
const REFERENCE: RatioVariants = RatioVariants { baseline: "delta", headline: ["full", "delta"] };

/// Runs all cases of a scenario, and returns the exit code. All input is validated before any side effects.
pub(crate) fn run(builder: ScenarioBuilder, mut args: CaseOptions, registry: &Registry) -> Result<u8, Error> {
    let options = &mut args.options;
    let is_backend_open = options.backend.processes.is_none()
        && ["on", "clock"].iter().all(|key| builder.values_of(key).is_empty());
    let matrix = builder
        .into_matrix(|case| if is_backend_open { backends::simulate_if_large(case) } else { Ok(()) })?;
    let is_simulated_by_default =
        is_backend_open && matrix.cases.iter().any(|case| case.mode().is_simulated());
    if options.preview.print {
        return output::print(&matrix.to_toml()).map(|()| exit_code::SUCCESS);
    }

    options.backend.force |= matrix.cases.iter().all(|case| was_sustained(options, case));
    let variants = args.variants(&matrix, &[], registry)?;
    let mut plan = Plan::new(&variants, comparison::header(&variants) + &matrix.to_toml(), registry);
    plan.is_simulated_by_default = is_simulated_by_default;
    measure_and_print(plan, &variants, &args, registry)
}

/// Runs everything that hasn't finished yet, and prints the summary.
fn measure_and_print(
    mut plan: Plan<'_>,
    variants: &[Variant],
    args: &CaseOptions,
    registry: &Registry,
) -> Result<u8, Error> {
    let CaseOptions { options, fleet, .. } = args;
    // A load test's saved scenario also works with `run`, which has no sustained rate to check.
    let is_for_load = |threshold: &Threshold| threshold.metric().group == MetricGroup::Load;
    if let Some(threshold) = thresholds(&options.thresholds, false)?.into_iter().find(is_for_load) {
        return Err(Error::input(format!("threshold `{threshold}` only applies to `load`"))
            .hint("remove it, or use `rumormill load`"));
    }
    let (ignored, own): (Vec<_>, _) = cases::thresholds(variants)?.into_iter().partition(is_for_load);
    plan.thresholds = own;
    plan.invocation = invocation::current();
    plan.reference = Some(REFERENCE);

    plan.jobs = options.backend.parallel.jobs;

    options.junit.check()?;
    if options.dry_run {
        if let Some(out) = options.output.out.as_deref().filter(|out| out.exists()) {
            plan.claim(Some(out), options.existing_policy())?;
        }
        let dry_run = DryRun { variants, runs: pluralize(plan.run_count() as u64, "run", "runs") };
        return dry_run.print(fleet, registry);
    }

    if variants.iter().any(Variant::has_programs)
        && let Some(code) = programs::enter_sandbox()?
    {
        return Ok(code);
    }
    tracing::debug!(jobs = ?plan.jobs, "the input is valid");
    for threshold in ignored {
        output::print_warning(&format!("ignoring threshold `{threshold}`, which only applies to `load`"));
    }

    let mut monitor = Monitor::open(options.output.quiet)?;
    monitor.estimate_time_left();
    let destination = plan.claim(options.output.out.as_deref(), options.existing_policy())?;
    if let Some(port) = options.watch.watch {
        monitor.watch(port, plan.case(), &Vec::from_iter(variants))?;
    }
    options.junit.remove()?;
    let outcome = rumormill_sweep::measure_and_save(&plan, &destination, &mut monitor)?;
    print(outcome, &destination, options, monitor)
}

/// Prints a result, even if it couldn't be saved, and returns the exit code.
pub(crate) fn print(
    outcome: Outcome,
    destination: &Destination,
    options: &RunOptions,
    mut monitor: Monitor,
) -> Result<u8, Error> {
    let Outcome { report, directory, failure } = outcome;

    let layout = Layout::new(&report, Detail::new(options.all_metrics));
    let location = location(directory.as_deref());
    if options.output.json {
        output::print(&export::json(&report.summary))?;
        if let Some(hint) = directory.as_ref().and_then(|directory| resume_hint(&report.summary, directory)) {
            monitor.notify(&format!("hint: {hint}"));
        }
        monitor.notify(&format!("{}  {location}", layout.status_text()));
    } else {
        let hints = directory.as_ref().map(|directory| hints(&report.summary, directory, destination.path()));
        output::print_summary(&layout, hints.unwrap_or_default(), location)?;
    }

    if let Some(live) = monitor.live {
        // The server is about to stop, so a reload would lose the page.
        let mut layout = Layout::new(&report, Detail::Summary);
        layout.remark += &match directory.map(|directory| path::absolute(&directory).unwrap_or(directory)) {
            Some(directory) => format!(" This page is saved as {}.", directory.join(HTML).display()),
            None => " The result could not be saved.".to_owned(),
        };
        live.finish(html::report(&report, &layout));
    }
    options.junit.write(&layout)?;
    failure.map_or(Ok(exit_code::for_status(layout.status)), Err)
}

/// The report path that is printed after the status.
pub(crate) fn location(directory: Option<&Path>) -> String {
    directory.map_or_else(
        || "(the result could not be saved)".to_owned(),
        |directory| directory.join(HTML).display().to_string(),
    )
}

/// The next steps for a result in `directory`, which was meant to go to `requested`.
pub(crate) fn hints(summary: &Summary, directory: &Path, requested: &Path) -> Vec<String> {
    let mut hints = Vec::new();
    if directory != requested {
        hints.push(format!("this result is incomplete, so the earlier one stays in {}", requested.display()));
    }
    hints.extend(resume_hint(summary, directory));
    hints
}

/// How to finish an interrupted result. The warning itself can't say, because `load` shares it and has no
/// `--resume`.
fn resume_hint(summary: &Summary, directory: &Path) -> Option<String> {
    let is_interrupted = summary.warnings.iter().any(|warning| warning.code == code::INTERRUPTED);
    (is_interrupted && summary.kind == SummaryKind::Runs).then(|| {
        format!("to skip finished runs, repeat run or compare with --resume --out {}", directory.display())
    })
}

/// Whether the scenario was saved by a real-time load test that sustained its write rate. If so, that
/// measurement overrides the CPU estimate.
fn was_sustained(options: &RunOptions, case: &Case) -> bool {
    let directory = options.source.file.as_deref().and_then(|file| file.parent());
    let Some(Ok(Some(summary))) = directory.map(crate::results::read_summary) else { return false };

    let rate = case.peak_writes_per_second();
    case.mode().is_real_time()
        && options.scenario.nodes.is_none()
        && summary.conditions().iter().all(|cluster| cluster.backend == case.mode().backend())
        && summary.load_tests().iter().any(|test| rate <= test.sustained)
}
