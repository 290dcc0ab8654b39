//! The answer to a question: a table of libraries, the best one first.

use std::cmp::Reverse;

use rumormill_metrics::{Better, Metric};
use rumormill_protocol::{text::paragraph, units};
use rumormill_report::{Index, MARK, Table, estimates::cells, markup::escape};

use super::{
    NODES_QUICK,
    libraries::LeagueLibrary,
    place::{OwnPlace, Place, summary_row, winners},
    question::Question,
    runs::{BASELINE, Cell, case_of},
};

/// Shown if a library has no such metric, or no place.
pub(super) const NO_VALUE: &str = "–";

/// The answer to a question.
#[derive(Clone, Debug)]
pub struct Ranking {
    title: String,
    meaning: String,
    columns: Vec<Column>,
    /// The size of the clusters that decide the places.
    nodes: usize,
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
    /// Whether it gets no place, because it lacks what the question needs.
    is_unfit: bool,
    place: Option<Place>,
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
        Self { name: library.name.clone(), is_own: library.is_own, is_unfit, place: None, standings }
    }

    /// Whether this library is better by more than chance. The first of these columns with different values decides.
    /// A missing value loses.
    fn beats(&self, other: &Self, columns: &[usize]) -> bool {
        for &column in columns {
            match (&self.standings[column], &other.standings[column]) {
                (Some(own), Some(other)) if own.is_uncertain != other.is_uncertain => {
                    return other.is_uncertain;
                }
                (Some(own), Some(other)) if own.rank.total_cmp(&other.rank).is_ne() => {
                    return other.rank - own.rank >= own.error + other.error;
                }
                (own, other) if own.is_some() != other.is_some() => return own.is_some(),
                _ => {}
            }
        }
        false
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
    /// How far chance can move `rank`, such as half the width of its confidence interval.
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
    /// Gives the libraries their places, and orders those with the same place by name. A library without any value gets no row.
    pub(super) fn new(
        question: &Question,
        columns: Vec<Column>,
        mut entrants: Vec<Entrant>,
        left_out: Vec<String>,
    ) -> Self {
        entrants.retain(|entrant| entrant.standings.iter().any(Option::is_some));
        let mut deciding: Vec<_> = (0..columns.len()).filter(|&at| columns[at].priority.is_some()).collect();
        // The largest size that most libraries can run decides. Clusters that ran only once have no confidence interval.
        let decisive = deciding.iter().max_by_key(|&&at| {
            let values = entrants.iter().filter(|entrant| entrant.standings[at].is_some()).count();
            let Column { priority, nodes, .. } = columns[at];
            (Reverse(priority), nodes <= NODES_QUICK, values, nodes)
        });
        let nodes = decisive.map_or(0, |&at| columns[at].nodes);
        deciding.retain(|&at| columns[at].nodes == nodes);
        deciding.sort_by_key(|&at| columns[at].priority);
        let rivals: Vec<_> = entrants.iter().filter(|entrant| !entrant.is_unfit).cloned().collect();
        for entrant in entrants.iter_mut().filter(|entrant| !entrant.is_unfit) {
            entrant.place =
                Some(Place::among(&*entrant, &rivals, |left, right| left.beats(right, &deciding)));
        }
        entrants.sort_by_cached_key(|entrant| (entrant.is_unfit, entrant.place, entrant.name.to_lowercase()));
        let title = question.title.clone();
        let meaning = question.meaning.clone();
        Self { title, meaning, columns, nodes, entrants, left_out, chart: None }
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
        text += &paragraph("", &format!("{} {}", self.meaning, self.remark()));
        for reason in &self.left_out {
            text += &paragraph("Left out: ", reason);
        }
        text
    }

    /// The row in the table of all questions.
    pub(super) fn summary_row(&self) -> String {
        let best = self.entrants.iter().filter(|entrant| entrant.place.is_some_and(Place::can_be_first));
        let best: Vec<_> = best.map(|entrant| entrant.name.clone()).collect();
        summary_row(&self.title, self.nodes, &winners(&best), self.own_place().as_ref())
    }

    /// The answer as a section of a Markdown page. `chart_link` leads to the file with the chart.
    pub(super) fn section(&self, chart_link: Option<&str>) -> String {
        let mut text = format!("## {}\n\n{}\n\n", escape(&self.title), escape(&self.meaning));
        if let Some(link) = chart_link
            && self.chart.is_some()
        {
            text += &format!("![The values of the table as a chart]({link})\n\n");
        }
        text + &self.table().markdown("") + &below_table(&self.remark(), &self.left_out)
    }

    fn table(&self) -> Table {
        let mut titles = vec!["place".to_owned()];
        for column in &self.columns {
            titles.push(format!("{}, {} nodes", column.name, units::count(column.nodes as u64)));
        }
        let mut table = Table::new(titles);
        for entrant in &self.entrants {
            let cells = entrant.standings.iter().map(|standing| match standing {
                Some(standing) => standing.shown.clone(),
                None => NO_VALUE.to_owned(),
            });
            let place = entrant.place.map_or_else(|| NO_VALUE.to_owned(), |place| place.to_string());
            table.row(entrant.name.clone(), [place].into_iter().chain(cells).collect());
        }
        table
    }

    fn own_place(&self) -> Option<OwnPlace> {
        let own = self.entrants.iter().find(|entrant| entrant.is_own)?;
        let all = self.entrants.iter().filter(|entrant| entrant.place.is_some()).count();
        Some(OwnPlace { name: own.name.clone(), place: own.place?, all })
    }

    /// A sentence about the place of our own node. It can be empty.
    fn remark(&self) -> String {
        self.own_place().and_then(|place| place.sentence()).unwrap_or_default()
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
