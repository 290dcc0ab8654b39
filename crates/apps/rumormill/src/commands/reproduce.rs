//! The command `reproduce`: repeats published results in the simulator.

use std::path::PathBuf;

use clap::Args;
use rumormill_harness::{Error, Registry};
use rumormill_protocol::text::paragraph;
use rumormill_reproduce::{
    Agreement, Store, agreeing, found,
    league::{self, Ranking, Selection, throughput},
    papers,
};

use crate::{
    exit_code::{DONE, LIMIT_BROKEN},
    monitor::Monitor,
    options::JobsOption,
    picture::{check_chart_name, save_chart},
    terminal::output,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill reproduce                  lists the published results
  rumormill reproduce demers-push      repeats one of them
  rumormill reproduce --all
  rumormill reproduce league --quick   compares gossip libraries in 5 minutes
  rumormill reproduce league my.toml   asks them your own question: a scenario file with a table [question]
  rumormill reproduce league pause --picture pause.svg
  rumormill reproduce league --protocols foca --out kept --overwrite
  rumormill reproduce found foca       finds the smallest fault that breaks a library, with its own code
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
    /// With league: only clusters of up to 1,000 nodes
    #[arg(long)]
    quick: bool,
    /// With league: measures only the libraries with these protocols. The others keep the metrics that --out has
    #[arg(long, value_name = "NAMES", value_delimiter = ',', conflicts_with = "kept")]
    protocols: Vec<String>,
    /// With league: writes the chart of the question pause to this file (.svg, .pdf or .png). A Markdown page links to it
    #[arg(long, value_name = "FILE")]
    picture: Option<PathBuf>,
    /// Shows no progress
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    parallel: JobsOption,
}

/// Repeats the results that are asked for, and returns the exit code.
pub(crate) fn run(args: &ReproduceArgs, registry: &Registry) -> Result<u8, Error> {
    args.parallel.apply();
    if args.names.first().is_none_or(|first| first != league::NAME) {
        refuse_league_options(args)?;
    }
    let store = Store { out: args.out.clone(), overwrite: args.overwrite, kept: args.kept.clone() };
    match &args.names[..] {
        [] if args.list || !args.all => output::print(&list()?)?,
        [first, questions @ ..] if first == league::NAME => show_league(questions, args, &store, registry)?,
        [first, libraries @ ..] if first == found::NAME => show_found(libraries, args, &store, registry)?,
        _ => return show_papers(args, &store, registry),
    }
    Ok(DONE)
}

fn refuse_league_options(args: &ReproduceArgs) -> Result<(), Error> {
    let options = [
        ("--quick", args.quick),
        ("--protocols", !args.protocols.is_empty()),
        ("--picture", args.picture.is_some()),
    ];
    match options.iter().find(|(_, is_given)| *is_given) {
        Some((option, _)) => Err(Error::BadInput(format!("{option} works only with league: leave it out"))),
        None => Ok(()),
    }
}

/// Repeats published results, and returns the exit code.
fn show_papers(args: &ReproduceArgs, store: &Store, registry: &Registry) -> Result<u8, Error> {
    if let Some(name) = args.names.iter().find(|name| [league::NAME, found::NAME].contains(&name.as_str())) {
        let problem = "runs in a command of its own: rumormill reproduce";
        return Err(Error::BadInput(format!("{name} {problem} {name}")));
    }
    let mut monitor = Monitor::open(args.quiet)?;
    let results = papers::reproduce(&args.names, store, registry, &mut monitor, |result| {
        print_early(args, &format!("{}\n", result.text()))
    })?;
    if args.markdown {
        output::print(&papers::page(&results))?;
    } else if results.len() > 1 {
        output::print(&paragraph("", &agreeing(&results)))?;
    }
    let is_fine = results.iter().all(|result| result.agreement() < Agreement::Outside);
    Ok(if is_fine { DONE } else { LIMIT_BROKEN })
}

fn show_league(
    questions: &[String],
    args: &ReproduceArgs,
    store: &Store,
    registry: &Registry,
) -> Result<(), Error> {
    args.picture.as_deref().map(check_chart_name).transpose()?;
    let selection = Selection { quick: args.quick, protocols: args.protocols.clone() };
    let mut monitor = Monitor::open(args.quiet)?;
    let others: Vec<_> = questions.iter().filter(|question| *question != throughput::NAME).cloned().collect();
    let mut rankings = Vec::new();
    if questions.is_empty() || !others.is_empty() {
        rankings = league::rank(&others, &selection, store, registry, &mut monitor, |ranking| {
            print_early(args, &format!("{}\n", ranking.text()))
        })?;
    }
    let has_load_test = others.len() < questions.len() || (questions.is_empty() && !args.quick);
    let sustained =
        if has_load_test { Some(throughput::rank(&selection, store, registry, &mut monitor)?) } else { None };
    if args.markdown {
        let link = args.picture.as_ref().map(|file| file.to_string_lossy());
        output::print(&league::page(&rankings, sustained.as_ref(), link.as_deref(), store, registry)?)?;
    } else if let Some(sustained) = sustained {
        output::print(&sustained.text())?;
    }
    let Some(file) = &args.picture else { return Ok(()) };
    let Some(chart) = rankings.iter().find_map(Ranking::chart) else {
        return Err(Error::BadInput("--picture: no answer has a chart: add the question pause".to_owned()));
    };
    save_chart(file, chart)
}

fn show_found(
    libraries: &[String],
    args: &ReproduceArgs,
    store: &Store,
    registry: &Registry,
) -> Result<(), Error> {
    let mut monitor = Monitor::open(args.quiet)?;
    let findings = found::search(libraries, store, registry, &mut monitor, |finding| {
        print_early(args, &finding.text())
    })?;
    if args.markdown {
        output::print(&found::section(&findings))?;
    }
    Ok(())
}

/// Prints one answer before the others are measured, unless a Markdown page has them all at the end.
fn print_early(args: &ReproduceArgs, text: &str) -> Result<(), Error> {
    if args.markdown { Ok(()) } else { output::print(text) }
}

/// The published results with their findings.
fn list() -> Result<String, Error> {
    let listed = papers::list()?;
    let width = listed.iter().map(|entry| entry.name.len()).max().unwrap_or(0);
    let mut list = String::new();
    for papers::Listed { name, paper } in listed {
        list += &paragraph(&format!("{name:width$}  "), &format!("{} ({})", paper.finding, paper.source));
    }
    list += &paragraph(
        &format!("{:width$}  ", league::NAME),
        "The same scenarios with several gossip libraries.",
    );
    list += &paragraph(
        &format!("{:width$}  ", found::NAME),
        "The smallest fault that breaks each library, with its own code.",
    );
    Ok(list)
}
