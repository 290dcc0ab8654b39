//! Repeats published results, and compares them with the publications.

use std::path::Path;

use anyhow::Context;
use rumormill_harness::{Error, Registry};
use rumormill_metrics::stem;
use rumormill_report::Summary;
use rumormill_scenario::{PAPERS, RUMORMILL};
use rumormill_sweep::{Plan, SweepProgress, files::read_scenario};
use serde::Deserialize;
use tracing::info;

use crate::{
    Store,
    published::{Paper, Reproduction, papers_page},
    store::save,
};

/// The text below the title of docs/results/papers.md.
const INTRODUCTION: &str = "\
`rumormill reproduce NAME` repeats one of these results in the simulator, in at most 3 minutes on 2 cores.
`scenarios/papers` has a file for each. \
The interval is that of the mean over repetitions with different seeds. `within` means that
the mean differs by at most the tolerance. `differs` means that it differs for the reason below the table.

`rumormill reproduce --all --kept bench-results/papers --markdown` makes this page from kept runs.";

/// A scenario file with a table `[paper]`.
struct PaperFile {
    name: String,
    text: String,
    head: PaperHead,
}

/// The part of the file that is not only for the scenario.
#[derive(Deserialize)]
struct PaperHead {
    protocol: Option<String>,
    paper: Paper,
}

impl PaperFile {
    fn new(name: &str, text: &str) -> Result<Self, Error> {
        let head = toml::from_str(text).map_err(|error| {
            let offset = error.span().map_or(0, |span| span.start);
            let why = error.message();
            let line = 1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count();
            Error::BadInput(format!("{name}, line {line}: {why}"))
        })?;
        Ok(Self { name: name.to_owned(), text: text.to_owned(), head })
    }

    fn find(name: &str) -> Result<Self, Error> {
        if let Some((_, text)) = PAPERS.iter().find(|(own, _)| *own == name) {
            return Self::new(name, text);
        }
        let path = Path::new(name);
        if path.extension().is_none_or(|extension| extension != "toml") {
            return Err(Error::BadInput(format!(
                "{name} is no published result: rumormill reproduce lists them"
            )));
        }
        let text = read_scenario(path).map_err(|why| Error::BadInput(format!("{name}: {why}")))?;
        let Some(stem) = stem(path) else {
            let problem = "the file name must not begin with a dot or contain control characters";
            return Err(Error::BadInput(format!("{}: {problem}", name.escape_debug())));
        };
        Self::new(stem, &text)
    }

    /// The feature that this program lacks.
    fn missing_feature(&self, registry: &Registry) -> Option<&str> {
        self.head.paper.feature.as_deref().filter(|feature| registry.protocols().find(feature).is_err())
    }

    fn measure(&self, registry: &Registry, progress: &mut dyn SweepProgress) -> Result<Summary, Error> {
        let mut builder = registry.builder();
        info!("repeating {}", self.name);
        builder.overlay(&self.text).with_context(|| self.name.clone()).map_err(Error::bad_input)?;
        let series = builder.into_matrix()?;
        let plan = Plan::new(&series, registry, rumormill_epidemic::simulate, |scenario| {
            rumormill_sim::simulated(scenario, registry)
        })?;
        // Check the metrics and cells first, because the runs take minutes.
        self.head
            .paper
            .compare(plan.collector().outline())
            .with_context(|| self.name.clone())
            .map_err(Error::bad_input)?;
        rumormill_sweep::measure(&plan, self.head.paper.metrics(), progress)
    }
}

/// A built-in result.
pub struct Listed {
    /// The name that [`reproduce`] takes.
    pub name: &'static str,
    /// The publication and its values.
    pub paper: Paper,
}

/// All built-in results.
///
/// # Errors
/// If one of their files is damaged.
pub fn list() -> Result<Vec<Listed>, Error> {
    let mut list = Vec::new();
    for (name, text) in PAPERS {
        list.push(Listed { name, paper: PaperFile::new(name, text)?.head.paper });
    }
    Ok(list)
}

/// Repeats the results with these names, or all that this program can measure if there are no names. A name can be a
/// scenario file of the user. `on_result` receives each result as soon as it exists.
///
/// # Errors
/// If a name is unknown, the store cannot be used, a run or `on_result` fails, or the user interrupts the runs.
pub fn reproduce(
    names: &[String],
    store: &Store,
    registry: &Registry,
    progress: &mut dyn SweepProgress,
    mut on_result: impl FnMut(&Reproduction) -> Result<(), Error>,
) -> Result<Vec<Reproduction>, Error> {
    let wants_all = names.is_empty();
    let mut sources = Vec::new();
    if wants_all {
        for (name, text) in PAPERS {
            sources.push(PaperFile::new(name, text)?);
        }
    }
    for name in names {
        sources.push(PaperFile::find(name)?);
    }
    let mut results = Vec::new();
    let names: Vec<_> = sources.iter().map(|source| source.name.clone()).collect();
    let directories = store.directories(&names)?;
    for (source, directory) in sources.into_iter().zip(directories) {
        let Some(summary) = metrics(&source, wants_all, store, registry, progress)? else { continue };
        let PaperFile { name, head: PaperHead { protocol, paper }, text } = source;
        let protocol = if summary.is_epidemic() {
            "epidemic".to_owned()
        } else {
            protocol.unwrap_or_else(|| RUMORMILL.to_owned())
        };
        let comparisons = paper.compare(&summary).map_err(Error::bad_input)?;
        let result = Reproduction { name, protocol, paper, comparisons };
        on_result(&result)?;
        if let Some(directory) = directory {
            save(&directory, &summary, &text)?;
        }
        results.push(result);
    }
    Ok(results)
}

/// The results as a Markdown page, such as docs/results/papers.md.
pub fn page(results: &[Reproduction]) -> String {
    papers_page(INTRODUCTION, results)
}

/// The metrics of a result: new ones, or kept ones. `None` if this program cannot measure it, and all are wanted.
fn metrics(
    source: &PaperFile,
    wants_all: bool,
    store: &Store,
    registry: &Registry,
    progress: &mut dyn SweepProgress,
) -> Result<Option<Summary>, Error> {
    let name = &source.name;
    if let Some(summary) = store.load_saved(name, &source.text)? {
        return Ok(Some(summary));
    }
    if let Some(feature) = source.missing_feature(registry) {
        let problem = format!("{name} needs a program that was built with --features {feature}");
        if !wants_all {
            return Err(Error::BadInput(problem));
        }
        progress.warn(&format!("left out: {problem}"));
        return Ok(None);
    }
    let summary = source.measure(registry, progress)?;
    progress.clear();
    Ok(Some(summary))
}
