//! Ranks several libraries in the same scenarios. [`rank`] answers the questions, and [`page`] shows the answers.

mod left_out;
mod libraries;
mod page;
mod pauses;
mod place;
mod question;
mod ranking;
mod runs;
pub mod throughput;

use rumormill_harness::{Error, Registry};
use rumormill_report::{Index, IndexEntry};
use rumormill_sweep::SweepProgress;
use tracing::info;

use self::{
    left_out::left_out,
    libraries::{LeagueLibrary, libraries},
    question::Question,
    runs::{Cell, REPETITIONS, Runner, library_of, nodes_of},
};
pub use self::{page::page, ranking::Ranking};
use crate::{
    Store, scenario_file,
    shipped::{LIBRARIES, QUESTIONS},
    store::keep,
};

/// The name of the league table among the published results.
pub const NAME: &str = "league";

/// The largest clusters of [`Selection::quick`]. Larger ones run once, and all others several times.
const NODES_QUICK: usize = 1_000;

/// The part of the comparison that is measured. The default is all of it.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// Leaves out clusters of more than 1,000 nodes.
    pub quick: bool,
    /// Measures only the libraries with these protocols, unless there are none. The other libraries keep the metrics that
    /// [`Store::out`] has.
    pub protocols: Vec<String>,
}

impl Selection {
    fn includes(&self, library: &LeagueLibrary) -> bool {
        self.protocols.is_empty() || self.protocols.contains(&library.protocol)
    }

    /// Checks that each protocol is a part of the comparison, and that this program can measure it.
    fn check(&self, registry: &Registry) -> Result<(), Error> {
        let mut known: Vec<_> = throughput::entrants()?.into_iter().map(|library| library.protocol).collect();
        known.retain(|protocol| registry.protocols().find(protocol).is_ok());
        known.dedup();
        match self.protocols.iter().find(|protocol| !known.contains(protocol)) {
            None => Ok(()),
            Some(protocol) => Err(Error::BadInput(format!(
                "--protocols: this program compares no library with the protocol {protocol}: use {}",
                known.join(", ")
            ))),
        }
    }
}

/// Answers these questions, or all if there are none. A question can be a scenario file of the user. `each` receives
/// each ranking as soon as it exists.
///
/// # Errors
/// If a question or a protocol is unknown, the store cannot be used, a run or `each` fails, or the user interrupts the runs.
pub fn rank(
    names: &[String],
    selection: &Selection,
    store: &Store,
    registry: &Registry,
    progress: &mut dyn SweepProgress,
    mut each: impl FnMut(&Ranking) -> Result<(), Error>,
) -> Result<Vec<Ranking>, Error> {
    selection.check(registry)?;
    let questions = questions(names)?;
    let places: Vec<_> = questions.iter().map(place).collect();
    let directories = store.directories(&places)?;
    // Earlier metrics of another scenario should not cost minutes.
    let mut all_earlier = Vec::new();
    for question in &questions {
        all_earlier.push(store.earlier_runs(&place(question), &source(question), &selection.protocols)?);
    }
    let mut rankings = Vec::new();
    for ((question, directory), earlier) in questions.iter().zip(directories).zip(all_earlier) {
        let mut entrants = libraries()?;
        entrants.retain(|library| library.detects_crashes || !question.is_about_crashes());
        let index = match store.load_kept(&place(question), &source(question))? {
            Some(index) => index,
            None => {
                let mut runner = Runner { question, registry, progress: &mut *progress };
                measure(&mut runner, &entrants, selection, &earlier)?
            }
        };
        if let Some(directory) = directory {
            keep(&directory, &index, &source(question))?;
        }
        let ranking = ranking(question, &entrants, &index, registry)?;
        each(&ranking)?;
        rankings.push(ranking);
    }
    Ok(rankings)
}

/// The questions with these names, or all built-in ones.
fn questions(names: &[String]) -> Result<Vec<Question>, Error> {
    let known = QUESTIONS.map(|(name, _)| name.to_owned());
    let mut questions = Vec::new();
    for name in if names.is_empty() { &known[..] } else { names } {
        let Some(file) = scenario_file::find(name, &QUESTIONS)? else {
            let known = known.join(", ");
            let problem = format!("league has no question {name}: use {known}, or {}", throughput::NAME);
            return Err(Error::BadInput(problem));
        };
        questions.push(Question::parse(file)?);
    }
    Ok(questions)
}

/// The directory of the metrics in a store.
fn place(question: &Question) -> String {
    format!("{NAME}/{}", question.name)
}

/// The file that a store keeps beside the metrics.
fn source(question: &Question) -> String {
    format!("{}\n{LIBRARIES}", question.scenario)
}

/// Measures the selected libraries. The others keep their `earlier` runs.
fn measure(
    runner: &mut Runner<'_>,
    libraries: &[LeagueLibrary],
    selection: &Selection,
    earlier: &[IndexEntry],
) -> Result<Index, Error> {
    let question = runner.question;
    let mut sizes = question.sizes.clone();
    sizes.retain(|&nodes| !selection.quick || nodes <= NODES_QUICK);
    info!(?sizes, "measuring the question {}", question.name);
    let mut clusters = Vec::new();
    for library in libraries.iter().filter(|library| selection.includes(library)) {
        clusters.extend(sizes.iter().map(|&nodes| Cell::new(library, nodes)));
    }
    clusters.retain(|cluster| cluster.scenario(question, runner.registry).is_ok());
    let measured = match &question.pauses {
        Some(pauses) => pauses.search(runner, &clusters)?,
        None => runner.repeat(&clusters)?,
    };
    let mut index = Index { scenario: NAME.to_owned(), repetitions: REPETITIONS, ..Index::default() };
    for library in libraries {
        let runs = if selection.includes(library) { &measured[..] } else { earlier };
        index.runs.extend(runs.iter().filter(|run| library_of(run) == library.name).cloned());
    }
    Ok(index)
}

fn ranking(
    question: &Question,
    libraries: &[LeagueLibrary],
    index: &Index,
    registry: &Registry,
) -> Result<Ranking, Error> {
    let mut sizes = question.sizes.clone();
    // With --quick, no library has the large clusters.
    sizes.retain(|&nodes| nodes <= NODES_QUICK || index.runs.iter().any(|run| nodes_of(run) == nodes));
    let reasons = left_out(question, libraries, &sizes, registry, |library, nodes| {
        index.runs.iter().any(|run| library_of(run) == library.name && nodes_of(run) == nodes)
    })?;
    Ok(match &question.pauses {
        Some(pauses) => pauses.ranking(question, libraries, &sizes, index, reasons),
        None => Ranking::of_metrics(question, libraries, &sizes, index, reasons),
    })
}
