//! The command `reproduce`: repeats published results in the simulator.

use std::path::PathBuf;

use clap::Args;
use rumormill_harness::{Error, Registry};
use rumormill_protocol::text::paragraph;
use rumormill_reproduce::{Agreement, Store, agreeing, papers};

use crate::{
    exit_code::{CHECK_FAILED, DONE},
    monitor::Monitor,
    options::JobsOption,
    terminal::output,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill reproduce                  lists the published results
  rumormill reproduce demers-push      repeats one of them
  rumormill reproduce --all
  rumormill reproduce my-paper.toml    a scenario file with a table [paper]

Most results take at most 3 minutes on 2 cores. Exit code 1: a value is outside its tolerance, and the file gives no reason.";

#[derive(Debug, Args)]
pub(crate) struct ReproduceArgs {
    /// Names of results, or scenario files with a table [paper]. Without any, the command lists all results
    #[arg(value_name = "NAME|FILE.toml", conflicts_with = "all")]
    names: Vec<String>,
    /// Lists all results
    #[arg(long, conflicts_with_all = ["names", "all"])]
    list: bool,
    /// Repeats all results
    #[arg(long)]
    all: bool,
    /// Prints a Markdown page, such as docs/results/papers.md
    #[arg(long)]
    markdown: bool,
    /// Keeps the metrics of each result in DIR/NAME
    #[arg(short, long, alias = "output", value_name = "DIR")]
    out: Option<PathBuf>,
    /// Replaces earlier metrics in --out
    #[arg(long, requires = "out")]
    overwrite: bool,
    /// Measures nothing, and uses the metrics that --out wrote to this directory
    #[arg(long, value_name = "DIR", conflicts_with = "out")]
    kept: Option<PathBuf>,
    /// Shows no progress
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    parallel: JobsOption,
}

/// Repeats the results that are asked for, and returns the exit code.
pub(crate) fn run(args: &ReproduceArgs, registry: &Registry) -> Result<u8, Error> {
    args.parallel.apply();
    if args.list || (args.names.is_empty() && !args.all) {
        output::print(&list()?)?;
        return Ok(DONE);
    }
    let store = Store { out: args.out.clone(), overwrite: args.overwrite, saved: args.kept.clone() };
    let mut monitor = Monitor::open(args.quiet)?;
    let results = papers::reproduce(&args.names, &store, registry, &mut monitor, |result| {
        if args.markdown { Ok(()) } else { output::print(&format!("{}\n", result.text())) }
    })?;
    if args.markdown {
        output::print(&papers::page(&results))?;
    } else if results.len() > 1 {
        output::print(&paragraph("", &agreeing(&results)))?;
    }
    let is_fine = results.iter().all(|result| result.agreement() < Agreement::Outside);
    Ok(if is_fine { DONE } else { CHECK_FAILED })
}

/// The published results with their findings.
fn list() -> Result<String, Error> {
    let listed = papers::list()?;
    let width = listed.iter().map(|entry| entry.name.len()).max().unwrap_or(0);
    let mut list = String::new();
    for papers::Listed { name, paper } in listed {
        list += &paragraph(&format!("{name:width$}  "), &format!("{} ({})", paper.finding, paper.source));
    }
    Ok(list)
}
