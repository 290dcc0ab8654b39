//! The comparison of two versions of a program, for the terminal and for a comment on a pull request.

use rumormill_metrics::{Growth, MetricValue, VersionAnswer};
use rumormill_protocol::{
    Unit,
    text::{list, paragraph},
    units,
};

use crate::{chart::growths_chart, markup, metrics::LOWER_BOUND_MARK, table::Table};

const COLUMNS: [&str; 6] = ["old", "new", "change", "chance", "limit", "answer"];

/// The comparison of two versions.
#[derive(Clone, Debug)]
pub struct Versions<'a> {
    /// All metrics that count.
    pub growths: &'a [Growth],
    /// Explains the limits for values that the new version exceeds.
    pub broken: &'a [String],
    /// The number of runs of each version.
    pub runs: usize,
    /// The command that shows why a metric became worse.
    pub command: &'a str,
    /// If the runs cannot answer, the reason and what helps.
    pub obstacle: Option<&'a str>,
}

impl Versions<'_> {
    /// Formats the comparison for the terminal.
    pub fn text(&self) -> String {
        let table = self.table().render();
        let chart = chart(self.growths);
        let chart = if chart.is_empty() { chart } else { chart + "\n" };
        let see = if self.has_grown() { format!("See why: {}\n", self.command) } else { String::new() };
        format!(
            "Runs of each version: {}\n\n{table}\n{chart}{}{see}",
            self.runs,
            paragraph("", &self.verdict())
        )
    }

    /// Formats the comparison as Markdown. GitHub removes charts that are part of a comment, so the chart is text.
    pub fn markdown(&self) -> String {
        let table = self.table().markdown("");
        let chart = chart(self.growths);
        let chart = if chart.is_empty() { chart } else { format!("\n```\n{chart}```\n") };
        let see = if self.has_grown() { format!(" See why: `{}`", self.command) } else { String::new() };
        format!(
            "**rumormill:** {}{see}\n\n{table}{chart}\nRuns of each version: {}. A change up to \"chance\" can be random.\n",
            markup::escape(&self.verdict()),
            self.runs
        )
    }

    fn table(&self) -> Table {
        let mut table = Table::new(COLUMNS.map(str::to_owned).to_vec());
        for growth in self.growths {
            table.row(growth.metric.label.clone(), cells(growth).to_vec());
        }
        table
    }

    /// The chart as an SVG file.
    pub fn svg(&self) -> String {
        let title = match (self.is_worse(), self.obstacle) {
            (true, _) => "The new version is worse",
            (false, Some(_)) => "Not measured",
            (false, None) => "No regression",
        };
        growths_chart(self.growths, title)
    }

    /// Whether the new version is worse, or exceeds a limit.
    pub fn is_worse(&self) -> bool {
        !self.broken.is_empty() || self.has_grown()
    }

    fn has_grown(&self) -> bool {
        self.growths.iter().any(|growth| growth.answer == VersionAnswer::Worse)
    }

    fn verdict(&self) -> String {
        let worse = labels(self.growths, VersionAnswer::Worse);
        let mut sentences = self.broken.to_vec();
        if !worse.is_empty() {
            sentences.insert(0, format!("the new version is worse in {}.", list(&worse)));
        }
        if !sentences.is_empty() {
            return format!("REGRESSION: {}", sentences.join(" "));
        }
        if let Some(obstacle) = self.obstacle {
            return format!("NOT MEASURED: {obstacle}");
        }
        let mut open = labels(self.growths, VersionAnswer::Open);
        open.extend(labels(self.growths, VersionAnswer::NotMeasured));
        if !open.is_empty() {
            return format!(
                "No regression was found. These runs cannot tell about {}. More time (`--budget`) or a quieter machine helps.",
                list(&open)
            );
        }
        "No regression.".to_owned()
    }
}

pub(crate) fn labels(growths: &[Growth], answer: VersionAnswer) -> Vec<String> {
    let mut labels = Vec::new();
    for growth in growths.iter().filter(|growth| growth.answer == answer) {
        let change = if matches!(answer, VersionAnswer::Worse | VersionAnswer::Better) {
            format!(" ({})", format_change(growth))
        } else {
            String::new()
        };
        labels.push(format!("\"{}\"{change}", growth.metric.label));
    }
    labels
}

/// The change in percent. For counts, or if the old value is 0 or a time is a lower bound, both values say more.
fn format_change(growth: &Growth) -> String {
    let is_bound = growth.values.iter().flatten().any(|value| value.is_bound);
    let is_count = growth.metric.unit == Unit::Count;
    match growth.growth.filter(|_| !is_bound && !is_count) {
        Some(change) => units::change(change),
        None => {
            format!("{} → {}", format_value(growth, growth.values[0]), format_value(growth, growth.values[1]))
        }
    }
}

fn cells(growth: &Growth) -> [String; COLUMNS.len()] {
    let is_count = growth.metric.unit == Unit::Count;
    [
        format_value(growth, growth.values[0]),
        format_value(growth, growth.values[1]),
        growth.growth.map_or_else(String::new, units::change),
        growth.noise.map_or_else(String::new, units::percent),
        if is_count { String::new() } else { limit(growth.limit) },
        match growth.answer {
            VersionAnswer::Worse => "WORSE",
            VersionAnswer::Fine => "ok",
            VersionAnswer::Better => "better",
            VersionAnswer::Open => "cannot tell",
            VersionAnswer::NotMeasured => "not measured",
        }
        .to_owned(),
    ]
}

/// A limit without trailing zeros, such as `+5 %`.
fn limit(share: f64) -> String {
    format!("{:+} %", (share * 1e4).round() / 100.0)
}

/// The value of one version as text.
fn format_value(growth: &Growth, value: Option<MetricValue>) -> String {
    match value {
        Some(MetricValue { value, is_bound, .. }) => {
            format!("{}{}", if is_bound { LOWER_BOUND_MARK } else { "" }, growth.metric.unit.show(value))
        }
        None => "?".to_owned(),
    }
}

/// Half the width of the chart, in columns.
const HALF_WIDTH: f64 = 24.0;

/// A line for each metric: its change as a dot, and the range that chance can explain.
fn chart(growths: &[Growth]) -> String {
    let mut drawn = Vec::new();
    let mut largest: f64 = 0.1;
    for growth in growths {
        if let Some(change) = growth.growth
            && let Some(noise) = growth.noise
        {
            drawn.push((&growth.metric.name, change, noise));
            largest = largest.max(change.abs() + noise);
        }
    }
    if drawn.is_empty() {
        return String::new();
    }
    // Larger changes are drawn at the edge.
    let largest = largest.min(2.0);
    let mut text = format!("{:12}{:<24}0{:>24}\n", "", units::change(-largest), units::change(largest));
    for (name, change, noise) in drawn {
        let low = column((change - noise) / largest);
        let middle = column(change / largest);
        let high = column((change + noise) / largest);
        let mut line = String::new();
        for at in 0..=column(1.0) {
            line.push(match at {
                _ if at == middle => '●',
                _ if (low..=high).contains(&at) => '─',
                _ if at == column(0.0) => '│',
                _ => ' ',
            });
        }
        text += &format!("{name:12}{}\n", line.trim_end());
    }
    text
}

fn column(share: f64) -> usize {
    (HALF_WIDTH + HALF_WIDTH * share.clamp(-1.0, 1.0)).round() as usize
}
