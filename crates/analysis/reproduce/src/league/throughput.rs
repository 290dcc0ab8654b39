//! The question of the league table that needs a load test: which library sustains the most writes?

use rumormill_harness::{Error, Experiment, Registry};
use rumormill_load::{Bottleneck, LoadResult, VariantLoad};
use rumormill_load::{LoadLimits, LoadTest, add_defaults};
use rumormill_protocol::{text::paragraph, units};
use rumormill_report::Table;
use rumormill_scenario::Scenario;
use rumormill_sweep::{SweepProgress, files::result::SCENARIO};

use super::{
    Selection,
    left_out::left_out,
    libraries::{LeagueLibrary, libraries},
    place::{OwnPlace, Place, summary_row, winners},
    question::Question,
    ranking::{NO_VALUE, below_table},
    runs::Cell,
};
use crate::{
    Store,
    shipped::{LIBRARIES, THROUGHPUT},
};

/// The name of the question.
pub const NAME: &str = "throughput";

/// The directory of the result in a store.
const PLACE: &str = "league/throughput";

const TITLE: &str = "Which one sustains the most writes?";

/// The limit of each step.
const LIMIT: &str = "convergence-p99 <= 5s";

/// The share by which another seed or another step of the search can change a rate.
const PRECISION: f64 = 0.1;

/// Protocols without gossip, which show what gossip gains or costs.
const BASELINES: [&str; 2] = ["all-to-all", "central"];

const MEANING: &str = "\
`rumormill load` with 100 nodes, values of 256 B, uplinks of 2 Mbit/s and 25 µs of CPU for each packet. A rate is \
kept if 99 % of the writes reach all nodes within 5 s, and the backlog does not grow. Each library ran with one \
seed, and the search has a precision of 10 %. A rate that a link limits grows with the uplink. Libraries for \
membership carry writes only as a side job, and their default settings limit them. In Serf and Consul, a write is a \
user event. Consul stores its data with Raft, which is not measured here. A library keeps no rate if more than 1 % \
of its writes miss a node for good. all-to-all and central do not gossip, so they have no place in the order.";

/// The sustained rates of all libraries.
#[derive(Clone, Debug)]
pub struct ThroughputRanking {
    /// The variants are in the order of their rates, the highest first.
    result: LoadResult,
    /// The name of our own node.
    own: Option<String>,
    /// The reasons for missing rows.
    left_out: Vec<String>,
}

/// Tests each selected library, or reads the result that the store has kept.
///
/// # Errors
/// If a protocol is unknown, the store cannot be used, a test fails, or the user interrupts it.
pub fn rank(
    selection: &Selection,
    store: &Store,
    registry: &Registry,
    progress: &mut dyn SweepProgress,
) -> Result<ThroughputRanking, Error> {
    selection.check(registry)?;
    let directory = store.directories(&[PLACE.to_owned()])?.remove(0);
    let source = format!("{THROUGHPUT}\n{LIBRARIES}");
    let mut builder = registry.builder();
    builder.overlay(THROUGHPUT)?;
    add_defaults(&mut builder, false)?;
    let question = Question { scenario: builder.to_toml(), ..Question::default() };
    let scenario = builder.finish()?;
    let nodes = scenario.cluster.nodes;
    let entrants = entrants()?;
    let mut result = if let Some(result) = store.kept_load_test(PLACE, &source)? {
        result
    } else {
        let earlier = store.earlier_load_tests(PLACE, &source, &selection.protocols)?;
        let (selected, others): (Vec<_>, Vec<_>) =
            entrants.iter().partition(|library| selection.includes(library));
        let mut result = measure(&load_test(&question, scenario, &selected, registry)?, registry, progress)?;
        let kept =
            earlier.into_iter().filter(|variant| others.iter().any(|library| library.name == variant.name));
        result.variants.extend(kept);
        result
            .variants
            .sort_by_key(|variant| entrants.iter().position(|library| library.name == variant.name));
        result
    };
    if let Some(directory) = directory {
        directory.write(LoadResult::NAME, result.json().as_bytes())?;
        directory.write(SCENARIO, source.as_bytes())?;
    }
    result.variants.sort_by(|left, right| {
        right.sustained_writes_per_second.total_cmp(&left.sustained_writes_per_second)
    });
    let left_out = left_out(&question, &entrants, &[nodes], registry, |library, _| {
        result.variants.iter().any(|variant| variant.name == library.name)
    })?;
    let own = entrants.into_iter().find(|library| library.is_own).map(|library| library.name);
    Ok(ThroughputRanking { result, own, left_out })
}

/// The libraries, and the protocols without gossip.
pub(super) fn entrants() -> Result<Vec<LeagueLibrary>, Error> {
    Ok(libraries()?.into_iter().chain(BASELINES.map(LeagueLibrary::with_defaults)).collect())
}

/// A test with a variant for each library that can run.
fn load_test(
    question: &Question,
    scenario: Scenario,
    libraries: &[&LeagueLibrary],
    registry: &Registry,
) -> Result<LoadTest, Error> {
    let mut variants = Vec::new();
    for library in libraries {
        if let Ok(own) = Cell::new(library, scenario.cluster.nodes).scenario(question, registry) {
            let mut variant = rumormill_sim::simulated(own, registry)?.variants.remove(0);
            variant.name = library.name.clone().leak();
            variants.push(variant);
        }
    }
    let experiment = Experiment::new(scenario, variants)?;
    let limits = LoadLimits::parse(&[LIMIT.to_owned()])?.step;
    let command = "rumormill load scenarios/league/throughput.toml".to_owned();
    Ok(LoadTest { experiment, limits, max_rate: None, notes: Vec::new(), command })
}

fn measure(
    test: &LoadTest,
    registry: &Registry,
    progress: &mut dyn SweepProgress,
) -> Result<LoadResult, Error> {
    let outcome = test.run(registry, progress);
    progress.clear();
    match outcome.failure {
        Some(failure) => Err(failure),
        None if !outcome.result.finished => Err(Error::Interrupted),
        None => Ok(outcome.result),
    }
}

impl ThroughputRanking {
    /// The question and its table, for the terminal.
    pub fn text(&self) -> String {
        let mut text = format!("{TITLE}\n{}", self.table().render());
        text.extend(self.remark().map(|remark| paragraph("", &remark)));
        text.extend(self.left_out.iter().map(|reason| paragraph("Left out: ", reason)));
        text
    }

    /// The row in the table of all questions. It names the best libraries that gossip.
    pub(super) fn summary_row(&self) -> String {
        let best = self.gossiping().filter(|variant| self.place(variant).is_some_and(Place::can_be_first));
        let best: Vec<_> =
            best.map(|variant| format!("{} ({})", variant.name, variant.sustained())).collect();
        summary_row(TITLE, self.result.nodes as usize, &winners(&best), self.own_place().as_ref())
    }

    /// The section of the Markdown page.
    pub(super) fn section(&self) -> String {
        let below = below_table(&self.remark().unwrap_or_default(), &self.left_out);
        format!("## {TITLE}\n\n{MEANING}\n\n{}{below}", self.table().markdown("library"))
    }

    fn gossiping(&self) -> impl Iterator<Item = &VariantLoad> {
        self.result.variants.iter().filter(|variant| !BASELINES.contains(&variant.name.as_str()))
    }

    fn own_place(&self) -> Option<OwnPlace> {
        let own = self.gossiping().find(|variant| Some(&variant.name) == self.own.as_ref())?;
        Some(OwnPlace { name: own.name.clone(), place: self.place(own)?, all: self.gossiping().count() })
    }

    /// `None` for a protocol without gossip.
    fn place(&self, variant: &VariantLoad) -> Option<Place> {
        let rates: Vec<_> = self.gossiping().map(|variant| variant.sustained_writes_per_second).collect();
        let beats = |left: &f64, right: &f64| left * (1.0 - PRECISION) > right * (1.0 + PRECISION);
        let is_ranked = !BASELINES.contains(&variant.name.as_str());
        is_ranked.then(|| Place::among(&variant.sustained_writes_per_second, &rates, beats))
    }

    fn remark(&self) -> Option<String> {
        self.own_place()?.sentence()
    }

    fn table(&self) -> Table {
        let mut table = Table::new(
            ["place", "sustained", "limited by", "p99", "sent per node", "skipped"]
                .map(str::to_owned)
                .to_vec(),
        );
        for variant in &self.result.variants {
            let place = self.place(variant).map_or_else(|| NO_VALUE.to_owned(), |place| place.to_string());
            table.row(variant.name.clone(), [vec![place], cells(variant)].concat());
        }
        table
    }
}

/// The answer of a variant, with the values of the step that has its rate. Without a kept step, these are the values
/// of the lowest one.
fn cells(variant: &VariantLoad) -> Vec<String> {
    let steps = variant.steps_by_rate();
    let rate = variant.sustained_writes_per_second;
    let step = steps.iter().find(|step| step.offered_per_second >= rate);
    let limited_by = match variant.limited_by {
        Bottleneck::Link => "a link",
        Bottleneck::Cpu => "a node's CPU",
        Bottleneck::Protocol => "the protocol",
        Bottleneck::Unknown => "unknown",
        Bottleneck::Limit
        | Bottleneck::Coordinator
        | Bottleneck::Machine
        | Bottleneck::Generator
        | Bottleneck::None => "-",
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
