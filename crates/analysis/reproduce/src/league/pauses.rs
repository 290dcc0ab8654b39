//! Searches for the longest pause that the nodes of a library survive, and compares it with the detection of a crash.
//!
//! A pause looks like a crash until it ends. So a shorter timeout improves one of both values, and harms the other one.

use std::{
    collections::BTreeMap,
    num::{NonZeroU16, NonZeroU32},
};

use rumormill_harness::Error;
use rumormill_metrics::{Metric, Statistic, detection::ALL_DEAD};
use rumormill_protocol::units;
use rumormill_report::{Index, IndexEntry, PauseGroup, PauseRow, pause_chart};
use serde::Deserialize;

use super::{
    libraries::LeagueLibrary,
    question::Question,
    ranking::{Column, Entrant, Ranking, Standing},
    runs::{Cell, Runner, case_of},
};

/// The case of the run in which the nodes crash. The case of any other run is its pause in milliseconds.
const CRASH: &str = "crash";

/// The longest pause that the search tries.
const PAUSE_MAX_MS: u64 = 120_000;

/// The time that a run continues after the last pause. A declaration can still spread in it.
const AFTER_PAUSES_MS: u64 = 5_000;

/// The table `[question.pauses]`. Each run pauses the same nodes for the same time, one node after the other.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Pauses {
    /// The number of paused nodes.
    count: NonZeroU16,
    /// The time from the start of one pause to the start of the next one.
    interval_ms: u32,
    /// The precision of the search.
    step_ms: NonZeroU32,
}

/// The runs of one cluster.
struct Trials {
    /// The median time until all nodes know of a crash.
    detection_ms: f64,
    /// The number of nodes that were declared dead, by the length of the pauses in milliseconds.
    deaths: BTreeMap<u64, u64>,
}

/// The pauses between which a cluster begins to lose too many nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Bracket {
    /// The longest tried pause below `fatal_ms`, or 0.
    survived_ms: u64,
    /// The shortest tried pause with too many deaths.
    fatal_ms: Option<u64>,
}

impl Pauses {
    pub(super) fn count(&self) -> usize {
        usize::from(self.count.get())
    }

    /// The deaths that are allowed if all nodes survive, and if half of them do.
    fn deaths_allowed(&self) -> [u64; 2] {
        [0, u64::from(self.count.get() / 2)]
    }

    /// Crashes the nodes of each cluster in one run, and then bisects the length of the pauses. All clusters advance
    /// together, so that their runs share the cores.
    pub(super) fn search(
        &self,
        runner: &mut Runner<'_>,
        clusters: &[Cell<'_>],
    ) -> Result<Vec<IndexEntry>, Error> {
        let step_ms = u64::from(self.step_ms.get());
        let mut runs = Vec::new();
        let mut round: Vec<_> = clusters.iter().map(|cluster| self.crashes(cluster)).collect();
        while !round.is_empty() {
            runs.extend(runner.measure(&round, 1, &[deaths_metric()])?);
            round.clear();
            for cluster in clusters {
                let Some(trials) = Trials::of(cluster, &runs) else { continue };
                let mut brackets = self.deaths_allowed().into_iter().map(|allowed| trials.bracket(allowed));
                let next = brackets.find_map(|bracket| bracket.next(trials.detection_ms as u64, step_ms));
                round.extend(next.map(|pause_ms| self.pauses(cluster, pause_ms)));
            }
        }
        Ok(runs)
    }

    fn crashes<'a>(&self, cluster: &Cell<'a>) -> Cell<'a> {
        cluster.with_case(CRASH, self.faults(cluster.nodes, "kind = \"crash\"", 0))
    }

    fn pauses<'a>(&self, cluster: &Cell<'a>, pause_ms: u64) -> Cell<'a> {
        let mut settings =
            self.faults(cluster.nodes, &format!("kind = \"pause\", for = \"{pause_ms}ms\""), pause_ms);
        settings.push("phases.cool_down=0s".to_owned());
        cluster.with_case(&pause_ms.to_string(), settings)
    }

    /// The settings for a fault of each chosen node, and for a measured phase that contains all faults. `keys`
    /// describes a fault in TOML.
    fn faults(&self, nodes: usize, keys: &str, lasts_ms: u64) -> Vec<String> {
        let mut faults = Vec::new();
        let mut at_ms = 0;
        for number in 1..=self.count() {
            let node = number * (nodes / self.count()) - 1;
            faults.push(format!("{{ at = \"{at_ms}ms\", nodes = [{node}], {keys} }}"));
            at_ms += u64::from(self.interval_ms);
        }
        let measure_ms = at_ms + lasts_ms + AFTER_PAUSES_MS;
        vec![format!("phases.measure={measure_ms}ms"), format!("fault=[{}]", faults.join(", "))]
    }

    /// Orders the libraries by the longest pause that all nodes survive, and draws the chart.
    pub(super) fn ranking(
        &self,
        question: &Question,
        libraries: &[LeagueLibrary],
        sizes: &[usize],
        index: &Index,
        left_out: Vec<String>,
    ) -> Ranking {
        let columns = [
            Column::for_sizes("all survive", Some(0), sizes),
            Column::for_sizes("half survive", Some(1), sizes),
            Column::for_sizes("detection", None, sizes),
            Column::for_sizes("gap", None, sizes),
        ];
        let mut groups = Vec::new();
        for &nodes in sizes {
            groups.push(PauseGroup {
                title: format!("{} nodes", units::count(nodes as u64)),
                rows: Vec::new(),
            });
        }
        let mut entrants = Vec::new();
        for library in libraries {
            let mut standings = vec![None; columns.len() * sizes.len()];
            for (size, &nodes) in sizes.iter().enumerate() {
                let cluster = Cell::new(library, nodes);
                let Some(trials) = Trials::of(&cluster, &index.runs) else { continue };
                let [all, half] = self.deaths_allowed().map(|allowed| trials.bracket(allowed));
                let row = PauseRow {
                    name: library.name.clone(),
                    all_survive_seconds: all.survived_seconds(),
                    half_survive_seconds: half.survived_seconds(),
                    detection_seconds: trials.detection_ms / 1e3,
                };
                let detection = Standing::of_metric(index, &cluster, Some(CRASH), &detection_metric());
                let gap = gap(row.detection_seconds - row.half_survive_seconds);
                let [all, half] = [all, half].map(|bracket| Some(bracket.standing(self.step_ms)));
                let values = [all, half, detection, Some(gap)];
                for (quantity, value) in values.into_iter().enumerate() {
                    standings[quantity * sizes.len() + size] = value;
                }
                groups[size].rows.push(row);
            }
            entrants.push(Entrant::new(question, library, standings));
        }
        let mut ranking = Ranking::new(question, columns.concat(), entrants, left_out);
        ranking.chart = pause_chart(&groups);
        ranking
    }
}

impl Trials {
    /// The runs of a cluster. `None` if it has no time of detection.
    fn of(cluster: &Cell<'_>, runs: &[IndexEntry]) -> Option<Self> {
        let mut detection_us = None;
        let mut deaths = BTreeMap::new();
        for run in runs.iter().filter(|run| cluster.has(run)) {
            let metrics = &run.variants.first()?.metrics;
            match case_of(run)? {
                CRASH => detection_us = metrics.get(&detection_metric().path)?.as_f64(),
                pause_ms => {
                    deaths.insert(pause_ms.parse().ok()?, metrics.get(&deaths_metric().path)?.as_u64()?);
                }
            }
        }
        Some(Self { detection_ms: detection_us? / 1e3, deaths })
    }

    fn bracket(&self, deaths_allowed: u64) -> Bracket {
        let mut survived_ms = 0;
        for (&pause_ms, &deaths) in &self.deaths {
            if deaths > deaths_allowed {
                return Bracket { survived_ms, fatal_ms: Some(pause_ms) };
            }
            survived_ms = pause_ms;
        }
        Bracket { survived_ms, fatal_ms: None }
    }
}

impl Bracket {
    /// The next pause to try, which is a multiple of the step. `None` if the search has ended.
    fn next(self, detection_ms: u64, step_ms: u64) -> Option<u64> {
        // The answer is usually a little shorter than the detection, so the search begins there.
        let guess_ms = match self.fatal_ms {
            None => (self.survived_ms * 5 / 4).max(detection_ms).min(PAUSE_MAX_MS),
            Some(fatal_ms) if self.survived_ms == 0 => fatal_ms * 3 / 4,
            Some(fatal_ms) => self.survived_ms.midpoint(fatal_ms),
        };
        let pause_ms = (guess_ms / step_ms * step_ms).max(self.survived_ms + step_ms);
        let is_new = self.fatal_ms.map_or(pause_ms <= PAUSE_MAX_MS, |fatal_ms| pause_ms < fatal_ms);
        is_new.then_some(pause_ms)
    }

    fn survived_seconds(self) -> f64 {
        self.survived_ms as f64 / 1e3
    }

    /// The search has one seed, so another one can move the answer by a step.
    fn standing(self, step_ms: NonZeroU32) -> Standing {
        let seconds = self.survived_seconds();
        let bound = if self.fatal_ms.is_none() { "> " } else { "" };
        let error = f64::from(step_ms.get()) / 1e3;
        Standing { shown: format!("{bound}{seconds:.2} s"), is_uncertain: false, rank: -seconds, error }
    }
}

fn gap(seconds: f64) -> Standing {
    // Adding 0 turns -0 into 0.
    let rounded = (seconds * 10.0).round() / 10.0 + 0.0;
    Standing { shown: format!("{rounded:.1} s"), is_uncertain: false, rank: seconds, error: 0.0 }
}

fn detection_metric() -> Metric {
    ALL_DEAD.at(Statistic::P50).metric()
}

/// A node that wakes up can declare another paused node dead by itself. So a death counts only if two nodes believe it.
fn deaths_metric() -> Metric {
    Metric::find("false-dead-several").expect("the catalogue has this metric")
}
