//! Loads and runs the scenarios that reproduce publications.

use std::path::Path;

use anyhow::Context;
use rumormill_harness::{Error, Registry};
use rumormill_metrics::stem;
use rumormill_report::Summary;
use rumormill_scenario::{Fidelity, PAPERS, RUMORMILL};
use rumormill_sweep::{Plan, SweepProgress, files::read_scenario};
use serde::Deserialize;
use tracing::info;

use crate::{
    ResultStore,
    published::{Paper, Reproduction, papers_page},
    store::save,
};

/// The text below the title of docs/results/papers.md.
const INTRODUCTION: &str = "\
Run `rumormill reproduce NAME` to repeat one of these experiments in the simulator. Each takes at most three
minutes on two cores. The scenarios are in `scenarios/papers`.

The tables show our mean across seeds, its 95% confidence interval and one of three verdicts:

- `within`: The mean is within the stated tolerance of the published value, or meets the published bound.
- `differs`: It isn't, for a reason given below the table.
- `OUTSIDE`: It isn't, and we don't know why.

This page is generated from saved results by
`rumormill reproduce --all --kept bench-results/papers --markdown`.";

/// A scenario file with a `[paper]` table.
struct PaperFile {
    name: String,
    text: String,
    header: PaperHeader,
}

/// The keys that this crate reads from the file itself.
#[derive(Deserialize)]
struct PaperHeader {
    protocol: Option<String>,
    paper: Paper,
}

impl PaperFile {
    fn new(name: &str, text: &str) -> Result<Self, Error> {
        let header = toml::from_str(text).map_err(|error| {
            let offset = error.span().map_or(0, |span| span.start);
            let reason = error.message();
            let line = 1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count();
            Error::BadInput(format!("{name}, line {line}: {reason}"))
        })?;
        Ok(Self { name: name.to_owned(), text: text.to_owned(), header })
    }

    fn find(name: &str) -> Result<Self, Error> {
        if let Some((_, text)) = PAPERS.iter().find(|(own, _)| *own == name) {
            return Self::new(name, text);
        }

        let path = Path::new(name);
        if path.extension().is_none_or(|extension| extension != "toml") {
            return Err(Error::BadInput(format!(
                "unknown published result `{name}`\nhint: run `rumormill reproduce` to list them"
            )));
        }

        let text = read_scenario(path).map_err(|reason| Error::BadInput(format!("{name}: {reason}")))?;
        let Some(stem) = stem(path) else {
            return Err(Error::BadInput(format!(
                "invalid file name `{}`\n\
                 hint: the name must not begin with a dot or contain control characters",
                name.escape_debug()
            )));
        };
        Self::new(stem, &text)
    }

    /// The Cargo feature that the paper needs, if this build doesn't have it.
    fn missing_feature(&self, registry: &Registry) -> Option<&str> {
        self.header.paper.feature.as_deref().filter(|feature| registry.protocols().find(feature).is_err())
    }

    fn measure(&self, registry: &Registry, progress: &mut dyn SweepProgress) -> Result<Summary, Error> {
        let mut builder = registry.builder();
        info!("reproducing {}", self.name);
        builder.overlay(&self.text).with_context(|| self.name.clone()).map_err(Error::bad_input)?;
        let matrix = builder.into_matrix()?;
        let plan = Plan::new(&matrix, registry, rumormill_epidemic::simulate, |mut scenario| {
            // A published curve shouldn't switch fidelity from one point to the next.
            if scenario.run.fidelity == Fidelity::Auto {
                scenario.run.fidelity = Fidelity::Message;
            }
            rumormill_sim::build_experiment(scenario, registry)
        })?;

        // Validate metric names and sweep points up front, because the runs take minutes.
        self.header
            .paper
            .compare(plan.collector().outline())
            .with_context(|| self.name.clone())
            .map_err(Error::bad_input)?;

        rumormill_sweep::measure(&plan, self.header.paper.metrics(), progress)
    }
}

/// A built-in published result.
pub struct BuiltInPaper {
    /// The name that [`reproduce`] takes.
    pub name: &'static str,
    /// The publication and its values.
    pub paper: Paper,
}

/// All built-in results.
///
/// # Errors
/// If one of the embedded files fails to parse.
pub fn list() -> Result<Vec<BuiltInPaper>, Error> {
    let mut list = Vec::new();
    for (name, text) in PAPERS {
        list.push(BuiltInPaper { name, paper: PaperFile::new(name, text)?.header.paper });
    }
    Ok(list)
}

/// Reproduces the named results or, if `names` is empty, all that this build supports. A name can also be the
/// path of a scenario file. `on_result` is called as soon as each result is ready.
///
/// # Errors
/// If a name is unknown, the store cannot be used, a run or `on_result` fails, or the user interrupts the
/// runs.
pub fn reproduce(
    names: &[String],
    store: &ResultStore,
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
        let PaperFile { name, header: PaperHeader { protocol, paper }, text } = source;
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

/// Loads or measures a paper's summary. If `wants_all` is set, a paper that this build doesn't support yields
/// `None` instead of an error.
fn metrics(
    source: &PaperFile,
    wants_all: bool,
    store: &ResultStore,
    registry: &Registry,
    progress: &mut dyn SweepProgress,
) -> Result<Option<Summary>, Error> {
    let name = &source.name;
    if let Some(summary) = store.load_saved(name, &source.text)? {
        return Ok(Some(summary));
    }

    if let Some(feature) = source.missing_feature(registry) {
        let problem =
            format!("`{name}` requires the `{feature}` feature\nhint: rebuild with `--features {feature}`");
        if !wants_all {
            return Err(Error::BadInput(problem));
        }
        progress.warn(&format!("skipping `{name}`, which requires a build with `--features {feature}`"));
        return Ok(None);
    }

    let summary = source.measure(registry, progress)?;
    progress.clear();
    Ok(Some(summary))
}
