//! `rumormill reproduce`: reruns published experiments in the simulator.

use std::path::PathBuf;

use clap::Args;
use rumormill_harness::{Error, Registry};
use rumormill_reproduce::{Agreement, ResultStore, agreement_summary, papers};

use crate::{
    exit_code::{CHECK_FAILED, SUCCESS},
    monitor::Monitor,
    options::JobsOption,
    terminal::output,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill reproduce                List the published results
  rumormill reproduce demers-push    Reproduce one of them
  rumormill reproduce --all          Reproduce all of them
  rumormill reproduce my-paper.toml  Use a scenario file with a [paper] table

Most take under three minutes on two cores. Exits with code 1 if a value is outside its tolerance
and the file doesn't explain why.";

#[derive(Debug, Args)]
pub(crate) struct ReproduceArgs {
    /// Published results, or scenario files with a `[paper]` table
    #[arg(value_name = "NAME|FILE.toml", conflicts_with = "all")]
    names: Vec<String>,
    /// List the published results
    #[arg(long, conflicts_with_all = ["names", "all"])]
    list: bool,
    /// Reproduce all published results
    #[arg(long)]
    all: bool,
    /// Print the results as Markdown (docs/results/papers.md)
    #[arg(long)]
    markdown: bool,
    /// Save each result's metrics in DIR/NAME
    #[arg(short, long, alias = "output", value_name = "DIR")]
    out: Option<PathBuf>,
    /// Replace existing metrics in --out
    #[arg(long, requires = "out")]
    overwrite: bool,
    /// Load metrics saved with --out instead of running anything
    #[arg(long, value_name = "DIR", conflicts_with = "out")]
    kept: Option<PathBuf>,
    /// Don't show progress
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    parallel: JobsOption,
}

/// Reproduces the selected results and returns the exit code.
pub(crate) fn run(args: &ReproduceArgs, registry: &Registry) -> Result<u8, Error> {
    args.parallel.apply();
    if args.list || (args.names.is_empty() && !args.all) {
        output::print(&list()?)?;
        return Ok(SUCCESS);
    }

    let store = ResultStore { out: args.out.clone(), overwrite: args.overwrite, saved: args.kept.clone() };
    let mut monitor = Monitor::open(args.quiet)?;
    let results = papers::reproduce(&args.names, &store, registry, &mut monitor, |result| {
        if args.markdown {
            Ok(())
        } else {
            output::print(&format!("{}\n", result.text(output::line_width())))
        }
    })?;

    if args.markdown {
        output::print(&papers::page(&results))?;
    } else if results.len() > 1 {
        output::print(&output::paragraph("", &agreement_summary(&results)))?;
    }

    let is_fine = results.iter().all(|result| result.agreement() < Agreement::Outside);
    Ok(if is_fine { SUCCESS } else { CHECK_FAILED })
}

/// The published results with their findings.
fn list() -> Result<String, Error> {
    let listed = papers::list()?;
    let width = listed.iter().map(|entry| entry.name.len()).max().unwrap_or(0);
    let mut list = String::new();
    for papers::BuiltInPaper { name, paper } in listed {
        list +=
            &output::paragraph(&format!("{name:width$}  "), &format!("{} ({})", paper.finding, paper.source));
    }
    Ok(list)
}
