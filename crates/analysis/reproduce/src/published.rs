//! Compares measured values with those of a publication.

use std::collections::BTreeMap;

use anyhow::{Context, bail};
use rumormill_metrics::Metric;
use rumormill_protocol::{Unit, text::paragraph, units};
use rumormill_report::{
    Summary, Table,
    export::markdown::{self, escape, line},
    format::NO_VALUE,
    summary::{Point, last_key_segment},
    terminal,
};
use serde::Deserialize;
use serde_json::Value;

use crate::estimate::Estimate;

/// The default tolerance, relative to the published value.
const TOLERANCE: f64 = 0.1;

/// A scenario file's `[paper]` table, which describes what a publication reports for that scenario.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Paper {
    /// The finding of the publication, in one sentence.
    pub finding: String,
    /// Authors, title, venue and year.
    pub source: String,
    /// The table, figure or section with the values.
    pub section: String,
    /// The publication's URL.
    pub url: String,
    /// The Cargo feature that the protocol requires.
    pub feature: Option<String>,
    /// Our assumptions about settings that the publication doesn't specify.
    #[serde(default)]
    pub assumptions: Vec<String>,
    /// The published values.
    pub published: Vec<PublishedValue>,
}

/// A published value. Exactly one of `value`, `at_most` and `at_least` must be set.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PublishedValue {
    /// Short name of the metric, as in `--threshold`.
    metric: String,
    /// The sweep point to which the value applies.
    #[serde(default, rename = "cell")]
    point: BTreeMap<String, Value>,
    /// If set, the published value is a ratio to the same metric at this sweep point.
    relative_to: Option<BTreeMap<String, Value>>,
    value: Option<Value>,
    at_most: Option<Value>,
    at_least: Option<Value>,
    /// The accepted deviation, relative to the published value.
    tolerance: Option<f64>,
    /// The value we expect to measure, if it is outside the tolerance for a known reason.
    expected: Option<Value>,
    /// The justification for `expected`, or for a tolerance above 10%.
    deviation_reason: Option<String>,
}

/// A published value compared with our measurement.
#[derive(Clone, Debug)]
pub struct Comparison {
    /// The sweep point's label. Empty outside a sweep.
    point: String,
    label: String,
    published: String,
    measured: String,
    interval: String,
    verdict: String,
    deviation_reason: Option<String>,
    /// Whether the measured value agrees.
    pub agreement: Agreement,
}

/// How well a measurement agrees with the published value, ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Agreement {
    /// The difference is within the tolerance.
    Within,
    /// The difference exceeds the tolerance for a documented reason.
    Explained,
    /// The difference exceeds the tolerance without explanation, or there is no valid measurement.
    Outside,
}

impl Agreement {
    const fn name(self) -> &'static str {
        match self {
            Self::Within => "within",
            Self::Explained => "differs",
            Self::Outside => "OUTSIDE",
        }
    }
}

/// The target of a comparison.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Target {
    Near(f64),
    AtMost(f64),
    AtLeast(f64),
}

impl Target {
    /// Whether a measurement meets the target. A lower bound can only satisfy `AtLeast`.
    fn is_met_by(self, measured: &Estimate, tolerance: f64) -> bool {
        let mean = measured.interval.mean;
        match self {
            Self::Near(value) => !measured.is_bound && (mean - value).abs() <= tolerance * value.abs(),
            Self::AtMost(maximum) => !measured.is_bound && mean <= maximum,
            Self::AtLeast(minimum) => mean >= minimum,
        }
    }
}

impl PublishedValue {
    fn target(&self, unit: Unit) -> anyhow::Result<Target> {
        let (make, value): (fn(f64) -> Target, _) = match (&self.value, &self.at_most, &self.at_least) {
            (Some(value), None, None) => (Target::Near, value),
            (None, Some(value), None) => (Target::AtMost, value),
            (None, None, Some(value)) => (Target::AtLeast, value),
            _ => bail!("expected exactly one of `value`, `at_most` and `at_least`"),
        };
        parse(value, unit).map(make)
    }

    /// The metric at this value's sweep point, divided by that at `relative_to` if set.
    fn measured_estimate(&self, summary: &Summary, metric: &Metric) -> Option<Estimate> {
        let point_estimate = estimate(summary, &self.point, metric)?;
        match &self.relative_to {
            Some(base) => point_estimate.relative_to(&estimate(summary, base, metric)?),
            None => Some(point_estimate),
        }
    }

    fn compare(&self, summary: &Summary) -> anyhow::Result<Comparison> {
        let metric = Metric::find(&self.metric)
            .context("unknown metric\nhint: use a name that `--threshold` accepts")?;
        for wanted in [Some(&self.point), self.relative_to.as_ref()].into_iter().flatten() {
            if !summary.runs.iter().any(|run| matches_point(&run.point, wanted)) {
                bail!(
                    "no sweep point matches `{}`\nhint: use keys and values from `[matrix]`",
                    point_label(wanted)
                );
            }
        }

        let unit = if self.relative_to.is_some() { Unit::Fraction } else { metric.unit };
        let target = self.target(unit)?;
        let tolerance = self.tolerance.unwrap_or(TOLERANCE);
        let expected = self.expected.as_ref().map(|expected| parse(expected, unit)).transpose()?;
        if tolerance > TOLERANCE && self.deviation_reason.is_none() {
            bail!(
                "a tolerance of {} exceeds the default\nhint: justify it in `deviation_reason`",
                units::percent(tolerance)
            );
        }
        if expected.is_some() && self.deviation_reason.is_none() {
            bail!("`expected` is set without a reason\nhint: explain the difference in `deviation_reason`");
        }

        let measured = self.measured_estimate(summary, &metric);
        let meets = |target: Target| measured.is_some_and(|measured| target.is_met_by(&measured, tolerance));
        let agreement = if meets(target) {
            Agreement::Within
        } else if expected.is_some_and(|expected| meets(Target::Near(expected))) {
            Agreement::Explained
        } else {
            Agreement::Outside
        };

        let is_within_default_tolerance = agreement == Agreement::Within && tolerance <= TOLERANCE;
        let (published, within) = match target {
            Target::Near(value) => (unit.show(value), format!(" {}", units::percent(tolerance))),
            Target::AtMost(maximum) => (format!("≤ {}", unit.show(maximum)), String::new()),
            Target::AtLeast(minimum) => (format!("≥ {}", unit.show(minimum)), String::new()),
        };
        let mut point = point_label(&self.point);
        if let Some(base) = &self.relative_to {
            point += &format!(", relative to {}", point_label(base));
        }
        let verdict = match agreement {
            Agreement::Explained => agreement.name().to_owned(),
            Agreement::Within | Agreement::Outside => format!("{}{within}", agreement.name()),
        };

        Ok(Comparison {
            point,
            label: metric.label.clone(),
            published,
            measured: measured.map_or_else(|| NO_VALUE.to_owned(), |measured| measured.format_mean(unit)),
            interval: measured.and_then(|measured| measured.format_interval(unit)).unwrap_or_default(),
            verdict,
            deviation_reason: if is_within_default_tolerance { None } else { self.deviation_reason.clone() },
            agreement,
        })
    }
}

/// The mean of a metric over all matching sweep points. `None` if any of them has no valid measurement.
fn estimate(summary: &Summary, wanted: &BTreeMap<String, Value>, metric: &Metric) -> Option<Estimate> {
    let mut estimates = Vec::new();
    for row in summary.rows.iter().filter(|row| matches_point(&row.point, wanted)) {
        estimates.push(Estimate::new(summary.runs.iter().filter(|run| run.point == row.point), metric)?);
    }
    Estimate::mean(&estimates)
}

/// Whether a point has all the wanted values. Keys may be abbreviated to their last segment.
fn matches_point(point: &Point, wanted: &BTreeMap<String, Value>) -> bool {
    wanted.iter().all(|(name, value)| point.find(name, &text(value)).is_some())
}

fn point_label(point: &BTreeMap<String, Value>) -> String {
    let pairs: Vec<_> =
        point.iter().map(|(key, value)| format!("{} = {}", last_key_segment(key), text(value))).collect();
    pairs.join(", ")
}

fn parse(value: &Value, unit: Unit) -> anyhow::Result<f64> {
    unit.parse(&text(value)).map_err(anyhow::Error::msg)
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

impl Paper {
    /// The metrics that have published values, skipping unknown names.
    pub fn metrics(&self) -> Vec<Metric> {
        self.published.iter().filter_map(|published| Metric::find(&published.metric)).collect()
    }

    /// Compares all published values with the metrics of finished runs.
    ///
    /// # Errors
    /// If a published value is malformed, or names an unknown metric or sweep point. This can be checked
    /// before the runs have finished.
    pub fn compare(&self, summary: &Summary) -> anyhow::Result<Vec<Comparison>> {
        let mut comparisons = Vec::new();
        for published in &self.published {
            let compared = published.compare(summary);
            let compared = compared
                .with_context(|| format!("invalid `paper.published` entry for `{}`", published.metric))?;
            comparisons.push(compared);
        }
        Ok(comparisons)
    }
}

/// The outcome of reproducing one publication.
#[derive(Clone, Debug)]
pub struct Reproduction {
    /// Name of the result.
    pub name: String,
    /// Protocol of the nodes, or `epidemic` for the model without a cluster.
    pub protocol: String,
    /// The publication.
    pub paper: Paper,
    /// The published and measured values.
    pub comparisons: Vec<Comparison>,
}

const COLUMNS: [&str; 4] = ["published", "measured", "95% interval", "verdict"];

impl Reproduction {
    /// The worst agreement of all values.
    pub fn agreement(&self) -> Agreement {
        self.comparisons.iter().map(|comparison| comparison.agreement).max().unwrap_or(Agreement::Outside)
    }

    /// Renders the comparison for the terminal.
    pub fn text(&self, line_width: usize) -> String {
        let Self { name, paper, comparisons, .. } = self;
        let mut table = Table::new("", COLUMNS);
        let mut point = "";
        for comparison in comparisons {
            if comparison.point != point {
                table.heading(&comparison.point);
                point = &comparison.point;
            }
            table.row(&comparison.label, comparison.cells());
        }

        let mut text = paragraph(line_width, &format!("{name}: "), &paper.finding);
        text += &paragraph(line_width, "", &format!("{}, {}. {}", paper.source, paper.section, paper.url));
        text += &format!("\n{}\n", terminal::table(&table, line_width));

        for reason in reasons(comparisons) {
            text += &paragraph(line_width, "", &reason);
        }
        for assumption in &paper.assumptions {
            text += &paragraph(line_width, "Note: ", assumption);
        }
        text
    }

    /// Renders the comparison as a Markdown section.
    fn section(&self) -> String {
        let Self { name, paper, comparisons, .. } = self;
        let mut text = format!("## {}\n\n{}\n\n", escape(name), escape(&paper.finding));
        // Remove characters that would end the Markdown link. A valid URL has none of them.
        let url = paper.url.replace(|c: char| !c.is_ascii_graphic() || "<>()\"".contains(c), "");
        text += &format!("Source: [{}]({url}), {}.\n\n", escape(&paper.source), escape(&paper.section));

        let mut table = Table::new("", COLUMNS);
        for comparison in comparisons {
            table.row(&comparison.name(), comparison.cells());
        }
        text += &format!("{}\n", markdown::table(&table));

        for reason in reasons(comparisons) {
            text += &format!("- {}\n", escape(&reason));
        }
        for assumption in &paper.assumptions {
            text += &format!("- {}\n", escape(assumption));
        }
        text.trim_end().to_owned() + "\n"
    }
}

/// Summarizes how many results agree with their publications.
pub fn agreement_summary(results: &[Reproduction]) -> String {
    let [within, explained, outside] = [Agreement::Within, Agreement::Explained, Agreement::Outside]
        .map(|agreement| results.iter().filter(|result| result.agreement() == agreement).count());
    format!(
        "Experiments: {within} within tolerance, {explained} with an explained deviation, {outside} unexplained."
    )
}

/// A Markdown page with all results.
pub(crate) fn papers_page(introduction: &str, results: &[Reproduction]) -> String {
    let mut page = format!("# Published results\n\n{introduction}\n\n{}\n\n", agreement_summary(results));
    page += "| Result | Protocol | Source | Verdict |\n|---|---|---|---|\n";
    for result in results {
        let Reproduction { name, protocol, paper, .. } = result;
        let cells = vec![escape(protocol), escape(&paper.source), result.agreement().name().to_owned()];
        page += &line(&format!("[{name}](#{name})"), cells);
    }

    for result in results {
        page += &format!("\n{}", result.section());
    }
    page
}

impl Comparison {
    fn cells(&self) -> Vec<String> {
        [&self.published, &self.measured, &self.interval, &self.verdict].map(Clone::clone).into()
    }

    /// The metric's label, prefixed with the sweep point.
    fn name(&self) -> String {
        if self.point.is_empty() { self.label.clone() } else { format!("{}: {}", self.point, self.label) }
    }
}

/// The distinct reasons for deviations and wider tolerances, each labeled with which of the two it explains.
fn reasons(comparisons: &[Comparison]) -> Vec<String> {
    let mut texts = Vec::new();
    for comparison in comparisons {
        let Some(reason) = &comparison.deviation_reason else { continue };
        let label = if comparison.agreement == Agreement::Within { "Wider tolerance" } else { "Deviation" };
        let text = format!("{label}: {reason}");
        if !texts.contains(&text) {
            texts.push(text);
        }
    }
    texts
}
