//! The command `reproduce`: repeats published results in the simulator.

use std::path::{Path, PathBuf};

use clap::Args;
use rumormill_metrics::stem;
use rumormill_protocol::text::paragraph;
use rumormill_report::{Agreement, Index, Paper, Reproduction, agreeing, papers_page};
use rumormill_scenario::PAPERS;
use rumormill_session::{Experiment, Failure, Registry};
use serde::Deserialize;

use super::{found, league};
use crate::{
    campaign::Campaign,
    exit_code::{DONE, LIMIT_BROKEN},
    files::{Existing, RunDirectory, index, read_text, result::SCENARIO},
    monitor::Monitor,
    options::Common,
    terminal::output,
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill reproduce                  lists the published results
  rumormill reproduce demers-push      repeats one of them
  rumormill reproduce --all
  rumormill reproduce league --quick   compares gossip libraries in 5 minutes
  rumormill reproduce league my.toml   asks them your own question: a scenario file with a table [question]
  rumormill reproduce found foca       finds the smallest fault that breaks a library, with its own code
  rumormill reproduce my-paper.toml    a scenario file with a table [paper]

Most results take at most 3 minutes on 2 cores. Exit code 1: a value is outside its tolerance, and the file gives no reason.";

/// The text below the title of docs/PAPERS.md.
const INTRODUCTION: &str = "\
`rumormill reproduce NAME` repeats one of these results in the simulator, in at most 3 minutes on 2 cores. Only valkey-failover needs 8
minutes. `scenarios/papers` has a file for each. The interval is that of the mean over repetitions with different seeds. `within` means that
the mean differs by at most the tolerance. `differs` means that it differs for the reason below the table.

`rumormill reproduce --all --kept bench-results/papers --markdown` makes this page from kept runs.";

#[derive(Debug, Args)]
pub(crate) struct Reproduce {
    /// Names of results, or scenario files with a table [paper]. Without any, the command lists all results
    #[arg(value_name = "NAME|FILE.toml", conflicts_with = "all")]
    names: Vec<String>,
    /// Repeats all results
    #[arg(long)]
    all: bool,
    /// Prints a Markdown page, such as docs/PAPERS.md
    #[arg(long)]
    pub(super) markdown: bool,
    /// Keeps the figures of each result in DIR/NAME
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Replaces earlier figures in --out
    #[arg(long, requires = "out")]
    overwrite: bool,
    /// Measures nothing, and uses the figures that --out wrote to this directory
    #[arg(long, value_name = "DIR", conflicts_with = "out")]
    pub(super) kept: Option<PathBuf>,
    /// With league: only clusters of up to 1,000 nodes
    #[arg(long)]
    pub(super) quick: bool,
    /// Shows no progress
    #[arg(long)]
    pub(super) quiet: bool,
}

impl Reproduce {
    /// Claims the directory of each result below --out. An unusable one should not cost minutes.
    pub(super) fn directories(&self, names: &[String]) -> Result<Vec<Option<RunDirectory>>, Failure> {
        let existing = if self.overwrite { Existing::Overwrite } else { Existing::Refuse };
        let mut directories = Vec::new();
        for name in names {
            let place = self.out.as_ref().map(|home| home.join(name));
            let claim = |place: PathBuf| RunDirectory::claim(Some(&place), existing, name);
            directories.push(place.map(claim).transpose()?);
        }
        Ok(directories)
    }

    /// The figures of --kept for a result with this scenario file. `None` without --kept.
    pub(super) fn kept(&self, name: &str, scenario: &str) -> Result<Option<Index>, Failure> {
        let Some(home) = &self.kept else { return Ok(None) };
        let place = home.join(name);
        let shown = place.display();
        let index = index::read(&place).map_err(|why| Failure::BadInput(format!("{shown}: {why}")))?;
        let measured = read_text(&place.join(SCENARIO)).unwrap_or_default();
        let problem = match index {
            None => "no figures",
            Some(_) if settings(&measured) != settings(scenario) => {
                "the figures of another scenario: measure it again"
            }
            index => return Ok(index),
        };
        Err(Failure::BadInput(format!("--kept: {shown} has {problem}")))
    }

    /// Another file of --kept. `None` without --kept.
    pub(super) fn kept_text(&self, file: &str) -> Result<Option<String>, Failure> {
        let Some(home) = &self.kept else { return Ok(None) };
        let path = home.join(file);
        let text = read_text(&path);
        text.map(Some).map_err(|why| Failure::BadInput(format!("--kept: {}: {why}", path.display())))
    }
}

/// Writes the figures of a result, with its scenario file. [`Reproduce::kept`] reads them.
pub(super) fn keep(directory: &RunDirectory, index: &Index, scenario: &str) -> Result<(), Failure> {
    directory.write(Index::NAME, index.json().as_bytes())?;
    directory.write(SCENARIO, scenario.as_bytes())
}

/// The name and the text of one of these scenario files, or of a file of the user. `None` if there is none. The name is also that of the
/// directory with the figures.
pub(super) fn scenario_file(name: &str, known: &[(&str, &str)]) -> Result<Option<(String, String)>, Failure> {
    if let Some((_, text)) = known.iter().find(|(own, _)| *own == name) {
        return Ok(Some((name.to_owned(), (*text).to_owned())));
    }
    let path = Path::new(name);
    if path.extension().is_none_or(|extension| extension != "toml") {
        return Ok(None);
    }
    let text = read_text(path).map_err(|why| Failure::BadInput(format!("{name}: {why}")))?;
    let Some(stem) = stem(path) else {
        let problem = "the file name must not begin with a dot or contain control characters";
        return Err(Failure::BadInput(format!("{}: {problem}", name.escape_debug())));
    };
    Ok(Some((stem.to_owned(), text)))
}

/// A scenario file with a table `[paper]`.
struct Source {
    name: String,
    text: String,
    head: Head,
}

/// The part of the file that is not only for the scenario.
#[derive(Deserialize)]
struct Head {
    protocol: Option<String>,
    paper: Paper,
}

impl Source {
    fn new(name: &str, text: &str) -> Result<Self, Failure> {
        let head = toml::from_str(text).map_err(|error| {
            let (line, why) = (error.span().map_or(0, |span| span.start), error.message());
            let line = 1 + text.bytes().take(line).filter(|byte| *byte == b'\n').count();
            Failure::BadInput(format!("{name}, line {line}: {why}"))
        })?;
        Ok(Self { name: name.to_owned(), text: text.to_owned(), head })
    }

    fn find(name: &str) -> Result<Self, Failure> {
        let unknown =
            || Failure::BadInput(format!("{name} is no published result: rumormill reproduce lists them"));
        let (name, text) = scenario_file(name, &PAPERS)?.ok_or_else(unknown)?;
        Self::new(&name, &text)
    }

    /// The feature that this program lacks.
    fn missing_feature(&self, registry: &Registry) -> Option<&str> {
        self.head.paper.feature.as_deref().filter(|feature| registry.protocols().find(feature).is_err())
    }

    fn measure(&self, registry: &Registry, monitor: &mut Monitor) -> Result<Index, Failure> {
        let mut draft = registry.draft();
        let within = |why: String| Failure::BadInput(format!("{}: {why}", self.name));
        draft.overlay(&self.text).map_err(|error| within(error.to_string()))?;
        let series = draft.series()?;
        let options = Common::default();
        let campaign =
            Campaign::new(&series, &options, registry, |scenario| Experiment::simulated(scenario, registry))?;
        // An unknown figure should not cost minutes.
        self.head.paper.compare(&campaign.planned()).map_err(within)?;
        campaign.figures(&self.head.paper.figures(), monitor)
    }
}

/// Repeats the results that are asked for, and returns the exit code.
pub(crate) fn carry_out(asked: &Reproduce, registry: &Registry) -> Result<u8, Failure> {
    if asked.names.is_empty() && !asked.all {
        return output::print(&list()?).map(|()| DONE);
    }
    if let [first, questions @ ..] = &asked.names[..]
        && (first == league::NAME || first == found::NAME)
    {
        let carry_out = if first == league::NAME { league::carry_out } else { found::carry_out };
        return carry_out(questions, asked, registry);
    }
    if let Some(name) = asked.names.iter().find(|name| [league::NAME, found::NAME].contains(&name.as_str())) {
        let problem = "runs in a command of its own: rumormill reproduce";
        return Err(Failure::BadInput(format!("{name} {problem} {name}")));
    }
    if asked.quick {
        return Err(Failure::BadInput("--quick works only with league: leave it out".to_owned()));
    }
    let mut sources = Vec::new();
    if asked.all {
        for (name, text) in PAPERS {
            sources.push(Source::new(name, text)?);
        }
    }
    for name in &asked.names {
        sources.push(Source::find(name)?);
    }
    let mut monitor = Monitor::open(asked.quiet)?;
    let mut results = Vec::new();
    let names: Vec<_> = sources.iter().map(|source| source.name.clone()).collect();
    let directories = asked.directories(&names)?;
    for (source, directory) in sources.into_iter().zip(directories) {
        let Some(index) = figures(asked, &source, registry, &mut monitor)? else { continue };
        let Source { name, head: Head { protocol, paper }, text } = source;
        let is_epidemic = index.is_epidemic();
        let protocol = protocol.filter(|_| !is_epidemic);
        let protocol =
            protocol.unwrap_or_else(|| if is_epidemic { "epidemic" } else { "rumormill" }.to_owned());
        let comparisons = paper.compare(&index).map_err(Failure::BadInput)?;
        let result = Reproduction { name, protocol, paper, comparisons };
        if !asked.markdown {
            output::print(&format!("{}\n", result.text()))?;
        }
        if let Some(directory) = directory {
            keep(&directory, &index, &text)?;
        }
        results.push(result);
    }
    if asked.markdown {
        output::print(&papers_page(INTRODUCTION, &results))?;
    } else if results.len() > 1 {
        output::print(&paragraph("", &agreeing(&results)))?;
    }
    let is_fine = results.iter().all(|result| result.agreement() < Agreement::Outside);
    Ok(if is_fine { DONE } else { LIMIT_BROKEN })
}

/// The figures of a result: new ones, or those of `--kept`. `None` if this program cannot measure it, and all are wanted.
fn figures(
    asked: &Reproduce,
    source: &Source,
    registry: &Registry,
    monitor: &mut Monitor,
) -> Result<Option<Index>, Failure> {
    let name = &source.name;
    if let Some(index) = asked.kept(name, &source.text)? {
        return Ok(Some(index));
    }
    if let Some(feature) = source.missing_feature(registry) {
        let problem = format!("{name} needs a program that was built with --features {feature}");
        if !asked.all {
            return Err(Failure::BadInput(problem));
        }
        output::complain(&format!("left out: {problem}"));
        return Ok(None);
    }
    let index = source.measure(registry, monitor)?;
    monitor.clear();
    Ok(Some(index))
}

/// The settings of the runs in a file. `None` if it is no valid TOML.
fn settings(text: &str) -> Option<toml::Table> {
    let mut table: toml::Table = toml::from_str(text).ok()?;
    table.remove("paper");
    Some(table)
}

/// The published results with their findings.
fn list() -> Result<String, Failure> {
    let width = PAPERS.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    let mut list = String::new();
    for (name, text) in PAPERS {
        let Paper { finding, source, .. } = Source::new(name, text)?.head.paper;
        list += &paragraph(&format!("{name:width$}  "), &format!("{finding} ({source})"));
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
