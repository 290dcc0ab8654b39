//! The question of the league table that needs a load test: which library sustains the most writes?

use rumormill_harness::{Error, Experiment, Registry};
use rumormill_load::{LoadLimits, LoadTest, add_defaults};
use rumormill_protocol::units;
use rumormill_report::{
    Table,
    load_test::{Bottleneck, LoadResult, VariantLoad},
};
use rumormill_scenario::{LIBRARIES, THROUGHPUT};
use rumormill_sweep::{SweepProgress, files::result::SCENARIO};

use crate::{
    Store,
    libraries::{LeagueLibrary, libraries},
};

/// The name of the question.
pub const NAME: &str = "throughput";

/// The directory of the result in a store.
const PLACE: &str = "league/throughput";

const TITLE: &str = "Which one sustains the most writes?";

/// The limit of each step.
const LIMIT: &str = "convergence-p99 <= 5s";

/// Protocols without gossip, which show what gossip gains or costs.
const BASELINES: [&str; 2] = ["all-to-all", "central"];

const MEANING: &str = "\
`rumormill load` with 100 nodes, values of 256 B, uplinks of 2 Mbit/s and 25 µs of CPU for each packet. A rate is kept if 99 % of the \
writes reach all nodes within 5 s, and the backlog does not grow. Each library ran with one seed, and the search has a precision of 10 %. \
A rate that a link limits grows with the uplink. Libraries for membership carry writes only as a side job, and their default settings limit them. A library keeps no rate if more than 1 % of its writes miss a node for good. all-to-all and central do not gossip.";

/// The sustained rates of all libraries.
#[derive(Clone, Debug)]
pub struct ThroughputRanking {
    /// The variants are in the order of their rates, the highest first.
    result: LoadResult,
}

/// Tests each library, or reads the result that the store has kept.
///
/// # Errors
/// If the store cannot be used, a test fails, or the user interrupts it.
pub fn rank(
    store: &Store,
    registry: &Registry,
    progress: &mut dyn SweepProgress,
) -> Result<ThroughputRanking, Error> {
    let directory = store.directories(&[PLACE.to_owned()])?.remove(0);
    let source = format!("{THROUGHPUT}\n{LIBRARIES}");
    let mut result = match store.kept_load_test(PLACE, &source)? {
        Some(result) => result,
        None => {
            let outcome = load_test(registry)?.run(registry, progress);
            progress.clear();
            match outcome.failure {
                Some(failure) => return Err(failure),
                None if !outcome.result.finished => return Err(Error::Interrupted),
                None => outcome.result,
            }
        }
    };
    if let Some(directory) = directory {
        directory.write(LoadResult::NAME, result.json().as_bytes())?;
        directory.write(SCENARIO, source.as_bytes())?;
    }
    result.variants.sort_by(|left, right| {
        right.sustained_writes_per_second.total_cmp(&left.sustained_writes_per_second)
    });
    Ok(ThroughputRanking { result })
}

/// A test with a variant for each library. Its notes name the libraries that cannot run.
fn load_test(registry: &Registry) -> Result<LoadTest, Error> {
    let mut builder = registry.builder();
    builder.overlay(THROUGHPUT)?;
    add_defaults(&mut builder, false)?;
    let text = builder.to_toml();
    let scenario = builder.finish()?;
    let mut variants = Vec::new();
    let mut notes = Vec::new();
    for library in libraries()?.into_iter().chain(BASELINES.map(LeagueLibrary::with_defaults)) {
        match library.scenario(&text, scenario.cluster.nodes, registry) {
            Ok(scenario) => {
                let mut variant = rumormill_sim::simulated(scenario, registry)?.variants.remove(0);
                variant.name = library.name.leak();
                variants.push(variant);
            }
            Err(why) => notes.push(format!("{} did not run: {why}.", library.name)),
        }
    }
    let limits = LoadLimits::parse(&[LIMIT.to_owned()])?.step;
    let command = "rumormill load scenarios/league/throughput.toml".to_owned();
    Ok(LoadTest { experiment: Experiment::new(scenario, variants)?, limits, max_rate: None, notes, command })
}

impl ThroughputRanking {
    /// The question and its table, for the terminal.
    pub fn text(&self) -> String {
        let notes: String = self.result.notes.iter().map(|note| format!("{note}\n")).collect();
        format!("{TITLE}\n{}{notes}", self.table().render())
    }

    /// The row in the table of all questions. It names the best library that gossips.
    pub(crate) fn summary_row(&self) -> String {
        let best = self.result.variants.iter().find(|variant| !BASELINES.contains(&variant.name.as_str()));
        let best = best.map(|variant| {
            format!("{}: {} with {} nodes", variant.name, variant.sustained(), self.result.nodes)
        });
        format!("| [{TITLE}](#which-one-sustains-the-most-writes) | {} |\n", best.unwrap_or_default())
    }

    /// The section of the Markdown page.
    pub(crate) fn section(&self) -> String {
        let notes: String = self.result.notes.iter().map(|note| format!("\n{note}\n")).collect();
        format!("## {TITLE}\n\n{MEANING}\n\n{}{notes}", self.table().markdown("library"))
    }

    fn table(&self) -> Table {
        let mut table = Table::new(
            ["sustained", "limited by", "p99", "sent per node", "skipped"].map(str::to_owned).to_vec(),
        );
        for variant in &self.result.variants {
            table.row(variant.name.clone(), cells(variant));
        }
        table
    }
}

/// The answer of a variant, with the values of the step that has its rate. Without a kept step, these are the values of the lowest one.
fn cells(variant: &VariantLoad) -> Vec<String> {
    let steps = variant.steps_by_rate();
    let rate = variant.sustained_writes_per_second;
    let step = steps.iter().find(|step| step.offered_per_second >= rate);
    let limited_by = match variant.limited_by {
        Bottleneck::Link => "a link",
        Bottleneck::Cpu => "a node's CPU",
        Bottleneck::Protocol => "the protocol",
        Bottleneck::Machine | Bottleneck::Generator | Bottleneck::None => "-",
    };
    let values = [
        Some(if rate > 0.0 { variant.sustained() } else { "below 1 write/s".to_owned() }),
        Some(limited_by.to_owned()),
        step.and_then(|step| step.convergence_p99).map(|p99| p99.to_string()),
        step.map(|step| units::bytes_per_second(step.bandwidth_bytes_per_second)),
        step.map(|step| format!("{:.0} %", step.skipped_share * 100.0)),
    ];
    values.map(Option::unwrap_or_default).to_vec()
}
