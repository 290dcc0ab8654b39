//! Measures the runs of `run` and `compare`, and prints their summary.

use std::path::Path;

use rumormill_harness::{Error, Progress, Variant};
use rumormill_load::LoadThresholds;
use rumormill_report::{HTML, Layout, Summary, summary::RatioVariants};
use rumormill_sweep::{Destination, Outcome, Plan};

use crate::{
    backends::programs, exit_code, invocation, monitor::Monitor, options::RunOptions, terminal::output,
    watch::WatchServer,
};

/// Ratios use delta gossip as their baseline, and the headline compares full-state gossip with it.
const REFERENCE: RatioVariants = RatioVariants { baseline: "delta", headline: ["full", "delta"] };

/// Runs everything that hasn't finished yet, prints the summary, and returns the exit code.
pub(crate) fn measure_and_print(mut plan: Plan<'_>, options: &RunOptions) -> Result<u8, Error> {
    // A load test's saved scenario also works with `run`, which has no sustained rate to check.
    crate::options::thresholds(&options.thresholds, false)?;
    let thresholds = LoadThresholds::parse(&plan.scenario().thresholds)?;
    plan.set_thresholds(thresholds.step)?;
    plan.invocation = invocation::current();
    plan.reference = Some(REFERENCE);
    // `--watch` can only follow one run at a time.
    plan.jobs = if options.watch.watch.is_some() { Some(1) } else { options.backend.parallel.jobs };

    options.junit.check()?;
    if plan.variants().any(Variant::has_programs)
        && let Some(code) = programs::enter_sandbox()?
    {
        return Ok(code);
    }
    tracing::debug!(jobs = ?plan.jobs, "the input is valid");
    for threshold in &thresholds.sustained {
        output::print_warning(&format!("ignoring threshold `{threshold}`, which only applies to `load`"));
    }

    let mut monitor = Monitor::open(options.output.quiet)?;
    let destination = Destination::claim(&plan, options.output.out.as_deref(), options.existing_policy())?;
    if let Some(port) = options.watch.watch {
        monitor.live = Some(open_page(&plan, port)?);
    }
    let Outcome { report, directory, failure } =
        rumormill_sweep::measure_and_save(&plan, &destination, &mut monitor)?;

    let layout = Layout::new(&report, options.detail());
    let location = location(directory.as_deref());
    if options.output.json {
        output::print(&report.summary.json())?;
        monitor.notify(&format!("{}  {location}", layout.status));
    } else {
        let hints = directory.map(|directory| hints(&report.summary, &directory, destination.path()));
        output::print_summary(&layout, hints.unwrap_or_default(), location)?;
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
    if !summary.is_diff && summary.rows.iter().any(|row| row.has_anomaly) {
        hints.push(format!("for the cause, run rumormill explain {}", directory.display()));
    }
    if directory != requested {
        hints.push(format!("this result is incomplete, so the earlier one stays in {}", requested.display()));
    }
    hints
}

/// Starts the `--watch` server.
fn open_page(plan: &Plan<'_>, port: u16) -> Result<WatchServer, Error> {
    let live = WatchServer::open(port, &plan.scenario().name)?;
    output::print_note(&format!("watch this run at {}", live.server().url));

    // A browser launched inside the program sandbox would be killed with it, and a simulation may finish
    // before a browser starts.
    let is_real = |variant: &Variant| !variant.backend.name().has_virtual_time();
    if !plan.variants().any(Variant::has_programs) && plan.variants().any(is_real) {
        live.server().show();
    }
    Ok(live)
}
