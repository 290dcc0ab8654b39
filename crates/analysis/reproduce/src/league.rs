//! Ranks several libraries in the same scenarios.

use anyhow::Context;
use rumormill_harness::{Error, Registry};
use rumormill_report::Index;
use rumormill_scenario::{LEAGUE, LIBRARIES, Matrix, MatrixCell, REAL_NODES};
use rumormill_sweep::SweepProgress;
use serde::Deserialize;
use tracing::info;

use crate::{
    Store, found,
    libraries::{LeagueLibrary, libraries, settings},
    ranking::{LIBRARY, NODES, Question, Ranking},
    scenario_file::{self, ScenarioFile},
    store::keep,
    throughput::{self, ThroughputRanking},
};

/// The name of the league table among the published results.
pub const NAME: &str = "league";

/// The largest clusters of `--quick`. Larger ones run once, and all others several times.
const NODES_QUICK: usize = 1_000;
const REPETITIONS: u64 = 3;

/// The reasons why some libraries did not run, beside the kept metrics. One per line.
const LEFT_OUT: &str = "left-out.txt";

/// The text below the title of docs/results/COMPARISON.md.
const INTRODUCTION: &str = "\
Each section answers one question. The best library comes first, by the clusters of 1,000 nodes. All libraries run in the same scenarios in
virtual time. Values are means of three runs with 95 % confidence intervals. Clusters of 10,000 nodes ran once. A `>` marks a lower bound,
because the run ended first. The page [PROTOCOLS.md](../reference/PROTOCOLS.md) says how the libraries are simulated. The end of this page
compares some of them with real nodes.

**Rules.** rumormill compares its own node with the libraries of others, and all follow the same rules. A library has its default settings. A
row with \"tuned\" has other settings, which the table near the end names. Authors can correct the settings of their library in
`scenarios/league/libraries.toml`.

`rumormill reproduce league` measures everything again in 20 minutes. `--quick` leaves out the load test and clusters of 10,000 nodes, and
`rumormill reproduce league crash` answers a single question: quiet, crash, loss, zones, large or throughput.";

/// The part of a scenario file that is not only for the scenario.
#[derive(Deserialize)]
struct QuestionFile {
    question: Question,
}

/// The runs that answer a question.
struct LeaguePlan {
    /// With repetitions, and without.
    series: Vec<Matrix>,
    /// The reasons why some libraries do not run.
    left_out: Vec<String>,
}

/// Answers these questions, or all if there are none. A question can be a scenario file of the user. `quick` leaves out clusters of more
/// than 1,000 nodes. `each` receives each ranking as soon as it exists.
///
/// # Errors
/// If a question is unknown, the store cannot be used, a run or `each` fails, or the user interrupts the runs.
pub fn rank(
    questions: &[String],
    quick: bool,
    store: &Store,
    registry: &Registry,
    progress: &mut dyn SweepProgress,
    mut each: impl FnMut(&Ranking) -> Result<(), Error>,
) -> Result<Vec<Ranking>, Error> {
    let known = LEAGUE.map(|(name, _)| name.to_owned()).to_vec();
    let wanted = if questions.is_empty() { &known } else { questions };
    let mut chosen = Vec::new();
    for name in wanted {
        let unknown = || {
            Error::BadInput(format!(
                "league has no question {name}: use {}, or {}",
                known.join(", "),
                throughput::NAME
            ))
        };
        chosen.push(scenario_file::find(name, &LEAGUE)?.ok_or_else(unknown)?);
    }
    let libraries = libraries()?;
    let places: Vec<_> = chosen.iter().map(|file| format!("{NAME}/{}", file.name)).collect();
    let directories = store.directories(&places)?;
    let mut rankings = Vec::new();
    for ((ScenarioFile { name, text }, place), directory) in chosen.into_iter().zip(&places).zip(directories)
    {
        let QuestionFile { question } =
            toml::from_str(&text).map_err(|error| Error::BadInput(format!("{name}: {}", error.message())))?;
        let source = format!("{text}\n{LIBRARIES}");
        let kept_reasons = store.kept_text(&format!("{place}/{LEFT_OUT}"))?;
        let (index, left_out) = match (store.load_kept(place, &source)?, kept_reasons) {
            (Some(index), Some(left_out)) => (index, left_out.lines().map(str::to_owned).collect()),
            _ => {
                let sizes = question.sizes.iter().copied();
                let sizes: Vec<_> = sizes.filter(|size| !quick || *size <= NODES_QUICK).collect();
                info!(?sizes, "measuring the question {name}");
                let plan = plan(&text, &libraries, &sizes, registry)?;
                (measure(&plan.series, registry, progress)?, plan.left_out)
            }
        };
        if let Some(directory) = directory {
            keep(&directory, &index, &source)?;
            directory.write(LEFT_OUT, left_out.join("\n").as_bytes())?;
        }
        let ranking = Ranking::new(question, &index, left_out).context(name).map_err(Error::bad_input)?;
        each(&ranking)?;
        rankings.push(ranking);
    }
    Ok(rankings)
}

/// The rankings as a Markdown page, such as docs/results/COMPARISON.md. It also shows the smallest faults that the store has kept.
///
/// # Errors
/// If the kept faults cannot be read.
pub fn page(
    rankings: &[Ranking],
    throughput: Option<&ThroughputRanking>,
    store: &Store,
    registry: &Registry,
) -> Result<String, Error> {
    let mut in_short = String::new();
    let mut sections = String::new();
    for ranking in rankings {
        in_short += &ranking.summary_row();
        sections += &format!("\n{}", ranking.section());
    }
    if let Some(throughput) = throughput {
        in_short += &throughput.summary_row();
        sections += &format!("\n{}", throughput.section());
    }
    let findings = found::load_findings(store)?;
    if !findings.is_empty() {
        in_short += &found::summary_row(&findings);
        sections += &format!("\n{}", found::section(&findings));
    }
    let head =
        format!("# Which gossip library?\n\n| question | best with 1,000 nodes |\n|---|---|\n{in_short}");
    let end = format!("{}\n{REAL_NODES}", settings(&libraries()?, registry));
    Ok(format!("{head}\n{INTRODUCTION}\n{sections}\n{end}"))
}

/// One run for each library and number of nodes. Libraries that cannot run this scenario are left out.
fn plan(
    text: &str,
    libraries: &[LeagueLibrary],
    sizes: &[usize],
    registry: &Registry,
) -> Result<LeaguePlan, Error> {
    // The clusters that run several times, and those that run once.
    let mut repeated = Vec::new();
    let mut single = Vec::new();
    let mut left_out = Vec::new();
    for library in libraries {
        let mut refusals: Vec<(usize, String)> = Vec::new();
        for &nodes in sizes {
            match library.scenario(text, nodes, registry) {
                Ok(scenario) => {
                    let values = [(LIBRARY, library.name.clone()), (NODES, nodes.to_string())];
                    let values = values.map(|(key, value)| (key.to_owned(), value)).into();
                    let cells = if nodes > NODES_QUICK { &mut single } else { &mut repeated };
                    cells.push(MatrixCell { values, scenario });
                }
                Err(why) => refusals.push((nodes, why.to_string())),
            }
        }
        if let Some((nodes, why)) = refusals.first() {
            let size =
                if refusals.len() == sizes.len() { String::new() } else { format!(" with {nodes} nodes") };
            left_out.push(format!("{}{size}: {why}", library.name));
        }
    }
    let mut series = Vec::new();
    for (cells, repetitions) in [(repeated, REPETITIONS), (single, 1)] {
        let mut builder = registry.builder();
        builder.overlay(text)?;
        let mut all = builder.into_matrix()?;
        all.cells = cells;
        all.repetitions = repetitions;
        if !all.cells.is_empty() {
            series.push(all);
        }
    }
    Ok(LeaguePlan { series, left_out })
}

fn measure(all: &[Matrix], registry: &Registry, progress: &mut dyn SweepProgress) -> Result<Index, Error> {
    let mut index = Index { scenario: NAME.to_owned(), repetitions: REPETITIONS, ..Index::default() };
    for series in all {
        let simulated = |scenario| rumormill_sim::simulated(scenario, registry);
        let plan = rumormill_sweep::Plan::new(series, registry, simulated)?;
        let metrics = rumormill_sweep::metrics(&plan, &[], progress);
        progress.clear();
        index.runs.extend(metrics?.runs);
    }
    Ok(index)
}
