//! The answer to a question: a table of libraries, the best one first.

use std::cmp::{Ordering, Reverse};

use rumormill_metrics::{Better, Metric};
use rumormill_protocol::{
    text::{list, paragraph},
    units,
};
use rumormill_report::{Index, MARK, Table, estimates::cells, markup::escape};

use super::{
    libraries::LeagueLibrary,
    place::{OwnPlace, summary_row},
    question::Question,
    runs::{BASELINE, Cell, case_of},
};

/// Shown if a library has no such metric.
const NO_VALUE: &str = "–";

/// The answer to a question.
#[derive(Clone, Debug)]
pub struct Ranking {
    title: String,
    meaning: String,
    columns: Vec<Column>,
    /// The columns that decide the order, the most important one first.
    deciding: Vec<usize>,
    /// The best library comes first.
    entrants: Vec<Entrant>,
    /// The reasons for missing cells.
    left_out: Vec<String>,
    pub(super) chart: Option<String>,
}

/// One quantity at one size.
#[derive(Clone, Debug)]
pub(super) struct Column {
    name: String,
    nodes: usize,
    /// Quantities with a lower number decide the order first. `None` if the quantity does not decide it.
    priority: Option<usize>,
}

impl Column {
    /// The columns of a quantity.
    pub(super) fn for_sizes(name: &str, priority: Option<usize>, sizes: &[usize]) -> Vec<Self> {
        sizes.iter().map(|&nodes| Self { name: name.to_owned(), nodes, priority }).collect()
    }
}

/// A library with its values.
#[derive(Clone, Debug)]
pub(super) struct Entrant {
    name: String,
    is_own: bool,
    /// Whether it comes last with any values, because it lacks what the question needs.
    is_unfit: bool,
    /// One for each column.
    standings: Vec<Option<Standing>>,
}

impl Entrant {
    pub(super) fn new(
        question: &Question,
        library: &LeagueLibrary,
        standings: Vec<Option<Standing>>,
    ) -> Self {
        let is_unfit = question.needs_detection && !library.detects_crashes;
        Self { name: library.name.clone(), is_own: library.is_own, is_unfit, standings }
    }

    /// The first of these columns in which two libraries differ.
    fn difference(&self, other: &Self, columns: &[usize]) -> Option<usize> {
        columns.iter().copied().find(|&column| self.compare_in(other, column).is_ne())
    }

    /// The better library is the lesser one.
    fn compare(&self, other: &Self, columns: &[usize]) -> Ordering {
        let by_values =
            self.difference(other, columns).map_or(Ordering::Equal, |column| self.compare_in(other, column));
        self.is_unfit.cmp(&other.is_unfit).then(by_values)
    }

    /// Missing values come last.
    fn compare_in(&self, other: &Self, column: usize) -> Ordering {
        match (&self.standings[column], &other.standings[column]) {
            (Some(left), Some(right)) => {
                left.is_uncertain.cmp(&right.is_uncertain).then(left.rank.total_cmp(&right.rank))
            }
            (left, right) => right.is_some().cmp(&left.is_some()),
        }
    }
}

/// The value of a library in one column.
#[derive(Clone, Debug)]
pub(super) struct Standing {
    pub(super) shown: String,
    /// Invalid runs and lower bounds rank behind others.
    pub(super) is_uncertain: bool,
    /// Lower is better.
    pub(super) rank: f64,
    /// Half the width of the confidence interval, in the unit of `rank`. 0 without one.
    pub(super) error: f64,
}

impl Standing {
    /// The mean of a metric over the runs of a cluster in one case.
    pub(super) fn of_metric(
        index: &Index,
        cluster: &Cell<'_>,
        case: Option<&str>,
        metric: &Metric,
    ) -> Option<Self> {
        let runs = index.runs.iter().filter(|run| cluster.has(run) && case_of(run) == case);
        let index = Index { runs: runs.cloned().collect(), ..Index::default() };
        let row = cells(&index).into_iter().flatten().next()?;
        let estimate = row.estimate(&metric.path)?;
        let margin = estimate.margin().map(|share| format!(" ±{:.0} %", (share * 100.0).ceil()));
        let mark = if row.is_valid() { "" } else { MARK };
        let mean = estimate.interval.mean;
        Some(Self {
            shown: estimate.shown(metric.unit) + mark + &margin.unwrap_or_default(),
            is_uncertain: estimate.is_bound || !row.is_valid(),
            rank: if metric.better == Better::Higher { -mean } else { mean },
            error: estimate.margin().unwrap_or(0.0) * mean,
        })
    }
}

impl Ranking {
    /// Orders the libraries. A library without any value gets no row.
    pub(super) fn new(
        question: &Question,
        columns: Vec<Column>,
        mut entrants: Vec<Entrant>,
        left_out: Vec<String>,
    ) -> Self {
        entrants.retain(|entrant| entrant.standings.iter().any(Option::is_some));
        let mut deciding: Vec<_> = (0..columns.len()).filter(|&at| columns[at].priority.is_some()).collect();
        // For each quantity, the largest size that most libraries can run comes first.
        deciding.sort_by_key(|&at| {
            let values = entrants.iter().filter(|entrant| entrant.standings[at].is_some()).count();
            (columns[at].priority, Reverse(values), Reverse(columns[at].nodes))
        });
        entrants.sort_by(|left, right| left.compare(right, &deciding));
        let title = question.title.clone();
        let meaning = question.meaning.clone();
        Self { title, meaning, columns, deciding, entrants, left_out, chart: None }
    }

    /// Orders the libraries by the metrics of the question.
    pub(super) fn of_metrics(
        question: &Question,
        libraries: &[LeagueLibrary],
        sizes: &[usize],
        index: &Index,
        left_out: Vec<String>,
    ) -> Self {
        let mut columns = Vec::new();
        let mut standings = vec![Vec::new(); libraries.len()];
        for (priority, metric) in question.metrics.iter().enumerate() {
            columns.extend(Column::for_sizes(&metric.name, Some(priority), sizes));
            let mut cases = vec![None];
            if let Some(baseline) = question.baseline.as_ref().filter(|base| base.metric.path == metric.path)
            {
                columns.extend(Column::for_sizes(
                    &format!("{} {}", metric.name, baseline.label),
                    None,
                    sizes,
                ));
                cases.push(Some(BASELINE));
            }
            for (library, standings) in libraries.iter().zip(&mut standings) {
                for &case in &cases {
                    let clusters = sizes.iter().map(|&nodes| Cell::new(library, nodes));
                    standings
                        .extend(clusters.map(|cluster| Standing::of_metric(index, &cluster, case, metric)));
                }
            }
        }
        let rows = libraries.iter().zip(standings);
        let entrants = rows.map(|(library, standings)| Entrant::new(question, library, standings)).collect();
        Self::new(question, columns, entrants, left_out)
    }

    /// The answer as an SVG file. Only a question about pauses has one.
    pub fn chart(&self) -> Option<&str> {
        self.chart.as_deref()
    }

    /// The answer for the terminal.
    pub fn text(&self) -> String {
        let mut text = format!("{}\n\n{}", self.title, self.table().render());
        text += &paragraph("", &format!("{} {}", self.meaning, self.remarks()));
        for reason in &self.left_out {
            text += &paragraph("Left out: ", reason);
        }
        text
    }

    /// The row in the table of all questions.
    pub(super) fn summary_row(&self) -> String {
        let mut best = Vec::new();
        for entrant in self.entrants.iter().filter(|entrant| self.better_than(entrant) == 0) {
            best.push(entrant.name.clone());
        }
        let nodes = self.deciding.first().map_or(0, |&column| self.columns[column].nodes);
        summary_row(&self.title, nodes, &list(&best), self.own_place().as_ref())
    }

    /// The answer as a section of a Markdown page. `chart_link` leads to the file with the chart.
    pub(super) fn section(&self, chart_link: Option<&str>) -> String {
        let mut text = format!("## {}\n\n{}\n\n", escape(&self.title), escape(&self.meaning));
        if let Some(link) = chart_link.filter(|_| self.chart.is_some()) {
            text += &format!("![The values of the table as a chart]({link})\n\n");
        }
        text + &self.table().markdown("") + &below_table(&self.remarks(), &self.left_out)
    }

    fn table(&self) -> Table {
        let mut titles = Vec::new();
        for column in &self.columns {
            titles.push(format!("{}, {} nodes", column.name, units::count(column.nodes as u64)));
        }
        let mut table = Table::new(titles);
        for entrant in &self.entrants {
            let cells = entrant.standings.iter().map(|standing| match standing {
                Some(standing) => standing.shown.clone(),
                None => NO_VALUE.to_owned(),
            });
            table.row(entrant.name.clone(), cells.collect());
        }
        table
    }

    /// The number of libraries that are better than this one.
    fn better_than(&self, entrant: &Entrant) -> usize {
        self.entrants.iter().filter(|other| other.compare(entrant, &self.deciding).is_lt()).count()
    }

    fn own_place(&self) -> Option<OwnPlace> {
        let own = self.entrants.iter().find(|entrant| entrant.is_own)?;
        Some(OwnPlace { name: own.name.clone(), better: self.better_than(own), all: self.entrants.len() })
    }

    /// Sentences about the order. They can be empty.
    fn remarks(&self) -> String {
        let own = self.own_place().and_then(|place| place.sentence());
        own.into_iter().chain(self.doubt()).collect::<Vec<_>>().join(" ")
    }

    /// A sentence if chance can have decided the first place.
    fn doubt(&self) -> Option<String> {
        let [first, second, ..] = &self.entrants[..] else { return None };
        let column = first.difference(second, &self.deciding)?;
        let better = first.standings[column].as_ref()?;
        let worse = second.standings[column].as_ref()?;
        let overlap = (better.rank - worse.rank).abs() <= better.error + worse.error;
        overlap.then(|| {
            let names = format!("{} and {}", first.name, second.name);
            format!("The confidence intervals of {names} overlap, so other seeds can change the first place.")
        })
    }
}

/// The remarks about a table and the list of missing libraries, in Markdown. Both can be empty.
pub(super) fn below_table(remarks: &str, left_out: &[String]) -> String {
    let mut text = String::new();
    if !remarks.is_empty() {
        text += &format!("\n{}\n", escape(remarks));
    }
    if !left_out.is_empty() {
        text += "\nLeft out:\n\n";
        text.extend(left_out.iter().map(|reason| format!("- {}\n", escape(reason))));
    }
    text
}
