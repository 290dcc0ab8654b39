//! Measures the runs of `run` and `compare`, and prints their outcome.

use std::path::Path;

use rumormill_harness::{Error, Progress, Variant};
use rumormill_metrics::VerdictStatus;
use rumormill_report::{Index, PAGE, comparison, junit::Suite, matrix, worst_anomaly_sentence};
use rumormill_sweep::{
    Destination, OneRun, Outcome, Plan, SweepSummary,
    files::result::{self, RESULT},
};

use crate::{
    backends::programs,
    exit_code::{DONE, LIMIT_BROKEN, NOT_VALID},
    monitor::Monitor,
    options::{RunOptions, limits},
    terminal::output,
    watch::Live,
};

/// The commit of this program.
pub(crate) const COMMIT: &str = env!("RUMORMILL_COMMIT");

/// Runs everything that is not finished yet, prints the results, and returns the exit code.
pub(crate) fn measure_and_print(mut plan: Plan<'_>, options: &RunOptions) -> Result<u8, Error> {
    plan.commit = COMMIT;
    plan.limits = limits(&options.require, false)?;
    options.junit.check()?;
    // The page of --watch shows one run.
    plan.jobs = if options.watch.watch.is_some() { Some(1) } else { options.backend.parallel.jobs };
    if plan.has_programs()
        && let Some(code) = programs::enter_sandbox()?
    {
        return Ok(code);
    }
    tracing::debug!(jobs = ?plan.jobs, limits = plan.limits.len(), "the input is valid");
    let mut monitor = Monitor::open(options.output.quiet)?;
    let destination = Destination::claim(&plan, options.output.out.as_deref(), options.existing_policy())?;
    if let Some(port) = options.watch.watch {
        monitor.live = Some(open_page(&plan, port)?);
    }
    match rumormill_sweep::measure_and_save(&plan, &destination, &mut monitor)? {
        Outcome::One(run) => show_one(*run, destination.path(), options, &mut monitor),
        Outcome::Several(summary) => show_several(*summary, destination.path(), options, &mut monitor),
    }
}

/// Starts the page of --watch.
fn open_page(plan: &Plan<'_>, port: u16) -> Result<Live, Error> {
    let live = Live::open(port, &plan.first().scenario.name)?;
    output::print_error(&format!("the page of this run is {}", live.server().url));
    // A new browser would end with the sandbox of the programs. A simulation can end before the browser shows it.
    let is_real = |variant: &Variant| !variant.backend.name().has_virtual_time();
    if !plan.has_programs() && plan.first().variants.iter().any(is_real) {
        live.server().show();
    }
    Ok(live)
}

/// Prints the metrics of a run, even if its result could not be saved. Returns the exit code.
fn show_one(run: OneRun, home: &Path, options: &RunOptions, monitor: &mut Monitor) -> Result<u8, Error> {
    let OneRun { result, records, saved, broken_limits } = run;
    let place = match &saved {
        Ok(saved) if saved.files.is_ok() => {
            place("Report with charts and all metrics", saved.directory.path(), PAGE, home)
        }
        Ok(saved) => place("Result", saved.directory.path(), RESULT, home),
        Err(_) => "The result could not be saved.".to_owned(),
    };
    if options.output.json {
        monitor.say(&place);
        output::print(&result::json(&result)?)?;
    } else {
        let text = comparison(&result, &records, options.detail());
        let why = match &saved {
            Ok(saved) if worst_anomaly_sentence(&result).is_some() => {
                format!("Why this went wrong: rumormill explain {}\n", saved.directory.path().display())
            }
            _ => String::new(),
        };
        output::print_answer(&format!("{}\n{place}\n{why}", text.trim_end()))?;
    }
    output::print_broken_limits(&broken_limits, options.output.json);
    options.junit.write(&Suite::from_result(&result, ""))?;
    saved?.files?;
    Ok(exit_code(result.verdict.status, broken_limits.is_empty()))
}

/// Prints the table of all runs, and where its files are. Returns the exit code.
fn show_several(
    summary: SweepSummary,
    home: &Path,
    options: &RunOptions,
    monitor: &mut Monitor,
) -> Result<u8, Error> {
    let place = place("Report of all runs", summary.directory.path(), Index::PAGE, home);
    if options.output.json {
        monitor.say(&place);
        output::print(&summary.index.answered_json())?;
    } else {
        output::print_answer(&format!(
            "{}{place}\n",
            matrix(&summary.index, &summary.merged, options.detail())
        ))?;
    }
    output::print_broken_limits(&summary.broken_limits, options.output.json);
    let mut suites = summary.suites;
    // The tests of runs that did not finish are missing, so the file must not look complete.
    if summary.status == VerdictStatus::Invalid && suites.iter().all(|suite| suite.error.is_none()) {
        let error = Some("Some runs did not finish.".to_owned());
        suites.push(Suite { name: summary.index.scenario.clone(), limits: Vec::new(), error });
    }
    options.junit.write(&suites)?;
    match summary.failure {
        Some(failure) => Err(failure),
        None => Ok(exit_code(summary.status, summary.broken_limits.is_empty())),
    }
}

const fn exit_code(status: VerdictStatus, keeps_limits: bool) -> u8 {
    match status {
        VerdictStatus::Valid if keeps_limits => DONE,
        VerdictStatus::Valid => LIMIT_BROKEN,
        VerdictStatus::Saturated | VerdictStatus::Invalid => NOT_VALID,
    }
}

/// The sentence that names the place of the results. It adds a note if results of an earlier run are still in `home`.
fn place(what: &str, directory: &Path, file: &str, home: &Path) -> String {
    let path = directory.join(file);
    if directory == home {
        return format!("{what}: {}", path.display());
    }
    format!(
        "{what}: {}\nThe earlier results in {} stay, because the new one is not complete.",
        path.display(),
        home.display()
    )
}
