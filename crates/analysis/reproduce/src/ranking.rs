//! The league table: the same scenarios with several libraries, one table per question.

use std::cmp::{Ordering, Reverse};

use anyhow::Context;
use rumormill_metrics::{Better, Metric, detection::FALSE_POSITIVES};
use rumormill_protocol::text::paragraph;
use rumormill_report::{
    Index, MARK, Table,
    estimates::{VariantRuns, cells},
    markup::{escape, line},
};
use serde::Deserialize;

/// The key of a cell that names the library.
pub(crate) const LIBRARY: &str = "library";

/// The key of a cell that names the number of nodes.
pub(crate) const NODES: &str = "nodes";

/// Shown if a library has no such metric.
const NO_VALUE: &str = "–";

/// The table `[question]` of a scenario file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Question {
    /// The question of a reader who looks for a library.
    pub(crate) title: String,
    /// Short names of the metrics that answer it. The first one decides the order, and the next one if it is equal.
    #[serde(rename = "figures")]
    pub(crate) metrics: Vec<String>,
    /// Whether libraries that do not notice dead nodes come last.
    #[serde(default)]
    pub(crate) needs_detection: bool,
    /// The numbers of nodes.
    pub(crate) sizes: Vec<usize>,
    /// A sentence that explains the metrics.
    pub(crate) meaning: String,
}

/// The answer to a question.
#[derive(Clone, Debug)]
pub struct Ranking {
    question: Question,
    metrics: Vec<Metric>,
    /// The numbers of nodes, in ascending order.
    sizes: Vec<String>,
    /// The libraries, the best one first, with a cell for each size and metric.
    lines: Vec<(String, Vec<String>)>,
    /// The reasons for missing cells.
    left_out: Vec<String>,
}

impl Ranking {
    /// Ranks the libraries of an index. Its cells have the keys [`LIBRARY`] and [`NODES`].
    ///
    /// # Errors
    /// If the question names an unknown metric.
    pub(crate) fn new(question: Question, index: &Index, left_out: Vec<String>) -> anyhow::Result<Self> {
        let find = |name: &String| Metric::find(name).with_context(|| format!("there is no metric {name}"));
        let metrics = question.metrics.iter().map(find).collect::<Result<Vec<_>, _>>()?;
        let cells = cells(index);
        let rows: Vec<&VariantRuns<'_>> = cells.iter().flatten().collect();
        let mut sizes = values(&rows, NODES);
        sizes.sort_by_key(|size| size.parse::<u64>().unwrap_or(u64::MAX));
        let mut entrants = Vec::new();
        for library in values(&rows, LIBRARY) {
            entrants.push(Entrant::new(library, &rows, &metrics, &sizes));
        }
        let order = by_weight(&entrants, metrics.len(), sizes.len());
        entrants.sort_by(|left, right| {
            let by_detection = left.is_blind.cmp(&right.is_blind);
            let by_metrics = left.compare(right, &order);
            if question.needs_detection { by_detection.then(by_metrics) } else { by_metrics }
        });
        let lines = entrants.into_iter().map(|entrant| (entrant.library, shown(entrant.places))).collect();
        Ok(Self { question, metrics, sizes, lines, left_out })
    }

    fn table(&self) -> Table {
        let mut columns = Vec::new();
        for metric in &self.metrics {
            for size in &self.sizes {
                columns.push(format!("{}, {size} nodes", metric.name));
            }
        }
        let mut table = Table::new(columns);
        for (library, cells) in &self.lines {
            table.row(library.clone(), cells.clone());
        }
        table
    }

    /// The question with the best library, as a line of a Markdown table.
    pub(crate) fn summary_row(&self) -> String {
        let best = self.lines.first().map_or(NO_VALUE, |(library, _)| library);
        line(&escape(&self.question.title), vec![escape(best)])
    }

    /// The answer for the terminal.
    pub fn text(&self) -> String {
        let mut text = format!("{}\n\n{}", self.question.title, self.table().render());
        text += &paragraph("", &self.question.meaning);
        for reason in &self.left_out {
            text += &paragraph("Left out: ", reason);
        }
        text
    }

    /// The answer as a section of a Markdown page.
    pub(crate) fn section(&self) -> String {
        let mut text =
            format!("## {}\n\n{}\n\n", escape(&self.question.title), escape(&self.question.meaning));
        text += &self.table().markdown("");
        for (index, reason) in self.left_out.iter().enumerate() {
            text += if index == 0 { "\nLeft out:\n\n" } else { "" };
            text += &format!("- {}\n", escape(reason));
        }
        text
    }
}

/// A library with its metrics.
#[derive(Debug)]
struct Entrant {
    library: String,
    /// Whether it does not notice dead nodes.
    is_blind: bool,
    /// All sizes of the first metric, then all sizes of the next one.
    places: Vec<Option<Standing>>,
}

impl Entrant {
    fn new(library: String, rows: &[&VariantRuns<'_>], metrics: &[Metric], sizes: &[String]) -> Self {
        let library_rows: Vec<_> = rows.iter().filter(|row| value(row, LIBRARY) == library).collect();
        let mut places = Vec::new();
        for metric in metrics {
            for size in sizes {
                let row = library_rows.iter().find(|row| value(row, NODES) == *size);
                places.push(row.and_then(|row| Standing::new(row, metric)));
            }
        }
        let is_blind = library_rows.iter().all(|row| row.estimate(&FALSE_POSITIVES.path()).is_none());
        Self { library, is_blind, places }
    }

    /// Compares the places in this order, until one differs.
    fn compare(&self, other: &Self, order: &[usize]) -> Ordering {
        let mut places =
            order.iter().map(|&at| Standing::compare(self.places[at].as_ref(), other.places[at].as_ref()));
        places.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
    }
}

/// The order in which places decide. The largest size that most libraries can run comes first for each metric.
fn by_weight(entrants: &[Entrant], metrics: usize, sizes: usize) -> Vec<usize> {
    let mut order: Vec<usize> = (0..sizes).collect();
    order.sort_by_key(|&size| {
        let runs = entrants.iter().filter(|entrant| entrant.places[size].is_some()).count();
        Reverse((runs, size))
    });
    (0..metrics).flat_map(|metric| order.iter().map(move |size| metric * sizes + size)).collect()
}

fn shown(places: Vec<Option<Standing>>) -> Vec<String> {
    places.into_iter().map(|place| place.map_or_else(|| NO_VALUE.to_owned(), |place| place.shown)).collect()
}

/// The metric of a library at one size.
#[derive(Debug)]
struct Standing {
    shown: String,
    /// Invalid runs and lower bounds rank behind others.
    is_uncertain: bool,
    /// Lower is better.
    rank: f64,
}

impl Standing {
    fn new(row: &VariantRuns<'_>, metric: &Metric) -> Option<Self> {
        let estimate = row.estimate(&metric.path)?;
        let margin = estimate.margin().map(|share| format!(" ±{:.0} %", (share * 100.0).ceil()));
        let mark = if row.is_valid() { "" } else { MARK };
        let mean = estimate.interval.mean;
        Some(Self {
            shown: estimate.shown(metric.unit) + mark + &margin.unwrap_or_default(),
            is_uncertain: estimate.is_bound || !row.is_valid(),
            rank: if metric.better == Better::Higher { -mean } else { mean },
        })
    }

    /// Missing metrics come last.
    fn compare(left: Option<&Self>, right: Option<&Self>) -> Ordering {
        match (left, right) {
            (Some(left), Some(right)) => {
                left.is_uncertain.cmp(&right.is_uncertain).then(left.rank.total_cmp(&right.rank))
            }
            _ => right.is_some().cmp(&left.is_some()),
        }
    }
}

fn value(row: &VariantRuns<'_>, key: &str) -> String {
    row.cell_settings().find(|(own, _)| *own == key).map_or_else(String::new, |(_, value)| value.to_owned())
}

/// The different values of a key, in the order of the rows.
fn values(rows: &[&VariantRuns<'_>], key: &str) -> Vec<String> {
    let mut values = Vec::new();
    for row in rows {
        let value = value(row, key);
        if !values.contains(&value) {
            values.push(value);
        }
    }
    values
}
