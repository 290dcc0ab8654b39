//! Charts as files, for slides and papers.

use rumormill_metrics::{Basis, Level, Metric, Record, RunResult, VerdictStatus};

use super::{
    BOUND, Chart, Lines, WIDTH as CHART, answer, distribution, interval_bars,
    matrix::ValueRange,
    plain::{FONTS, inline_styles},
    svg::{Anchor, Svg, text_width},
};
use crate::{
    Distribution, Index,
    answers::{Answer, answers, in_words, strong_colour_meaning, summarise_index},
    clock,
    comparison::facts,
    estimates::cells,
    story::story,
    strategies,
};

const MARGIN: f64 = 28.0;
const GAP: f64 = 40.0;

/// Width of the chart of a run, and of the column with the main values.
const WIDTH: f64 = 900.0;
const VALUES_WIDTH: f64 = WIDTH - 2.0 * MARGIN - GAP - answer::WIDTH;
/// Width of a single chart for a slide.
const SLIDE_WIDTH: f64 = 800.0;
/// Height of a line of words.
const WORDS: f64 = 18.0;

/// Room above each row of charts for their titles.
const TITLE: f64 = 32.0;
/// Room above the first row for the heading, and for each line of the legend.
const LINE: f64 = 20.0;

/// A question with its answer, and a chart beside it.
pub(super) struct ChartSection {
    pub(super) question: &'static str,
    /// The value in large letters, if one answers the question.
    pub(super) value: Option<String>,
    pub(super) meaning: String,
    pub(super) svg: Option<Svg>,
}

impl ChartSection {
    /// The distance from the top to the first line of the meaning.
    const fn meaning_top(&self) -> f64 {
        if self.value.is_some() { 73.0 } else { 45.0 }
    }

    fn height(&self) -> f64 {
        let text = self.meaning_top() - 11.0 + WORDS * lines(&self.meaning, VALUES_WIDTH).len() as f64;
        text.max(self.svg.as_ref().map_or(0.0, Svg::height) + 16.0) + 18.0
    }
}

/// A run as one SVG file, with the answer to each question of the scenario. `None` if the run measured nothing.
pub fn answers_chart(result: &RunResult, records: &[Record]) -> Option<String> {
    let mut sections = Vec::new();
    let answers = answers(result, records);
    let colour = strong_colour_meaning(&answers);
    for answer in answers {
        let svg = answer::answer(&answer, result, records);
        let value = answer.headline().map(str::to_owned);
        let Answer { question, meaning, .. } = answer;
        sections.push(ChartSection { question, value, meaning, svg });
    }
    let label = format!("{}: {}. {}", result.scenario, facts(result).join(", "), in_words(result));
    let introduction = strategies::answer(result).unwrap_or_else(|| story(result));
    (!sections.is_empty())
        .then(|| page(result, &introduction, validity_warning(result), &sections, colour, &label))
}

/// The warning about a result that is not valid.
fn validity_warning(result: &RunResult) -> Option<String> {
    let times = if result.verdict.machine_delay_us.is_some() { "short times" } else { "times" };
    let which = if result.verdict.trusts(Basis::Bytes) { times } else { "metrics" };
    match result.verdict.status {
        VerdictStatus::Valid => None,
        VerdictStatus::Saturated => Some(format!("The {which} are not valid: the run is saturated.")),
        VerdictStatus::Invalid => Some(format!("The {which} are not valid: the run is incomplete.")),
    }
}

/// One of the three histograms as an SVG file for a slide. `None` if the run has no samples of it.
pub fn distribution_chart(which: Distribution, result: &RunResult, records: &[Record]) -> Option<String> {
    let inner = SLIDE_WIDTH - 2.0 * MARGIN;
    let chart = distribution(which, &result.variants, records, inner)?;
    let mut above: Vec<_> = lines(&story(result), inner).into_iter().map(|line| ("words", line)).collect();
    above.extend(validity_warning(result).map(|doubt| ("doubt", doubt)));
    let below = lines(&format!("{} {}", chart.caption, source(result)), inner);
    let top = MARGIN + 34.0 + WORDS * above.len() as f64;
    let bottom = top + chart.svg.height();
    let mut svg = Svg::new(SLIDE_WIDTH, bottom + WORDS * below.len() as f64 + MARGIN);
    svg.background("card");
    svg.text("title", Anchor::Start, (MARGIN, MARGIN + 16.0), &chart.title);
    for (line, (class, text)) in above.iter().enumerate() {
        svg.text(class, Anchor::Start, (MARGIN, MARGIN + 40.0 + WORDS * line as f64), text);
    }
    svg.nest((MARGIN, top), &chart.svg);
    for (line, text) in below.iter().enumerate() {
        svg.text("small", Anchor::Start, (MARGIN, bottom + 22.0 + WORDS * line as f64), text);
    }
    Some(inline_styles(&svg.finish_alone(&chart.title, FONTS)))
}

/// A page about a result: its name, an introduction, sections below each other, the meaning of the colours, and the source.
pub(super) fn page(
    result: &RunResult,
    introduction: &str,
    doubt: Option<String>,
    sections: &[ChartSection],
    colour: &str,
    label: &str,
) -> String {
    let mut intro: Vec<_> =
        lines(introduction, WIDTH - 2.0 * MARGIN).into_iter().map(|line| ("words", line)).collect();
    intro.extend(doubt.map(|doubt| ("doubt", doubt)));
    let mut top = MARGIN + 34.0 + WORDS * intro.len() as f64;
    let height: f64 = sections.iter().map(ChartSection::height).sum();
    let source = lines(&format!("{colour} {}", source(result)), WIDTH - 2.0 * MARGIN);
    let mut svg = Svg::new(WIDTH, top + height + WORDS * source.len() as f64 + MARGIN / 2.0);
    svg.background("card");
    svg.text("title", Anchor::Start, (MARGIN, MARGIN + 16.0), &result.scenario);
    for (line, (class, text)) in intro.iter().enumerate() {
        svg.text(class, Anchor::Start, (MARGIN, MARGIN + 40.0 + WORDS * line as f64), text);
    }
    for section in sections {
        svg.line("grid", (MARGIN, top), (WIDTH - MARGIN, top));
        svg.text("question", Anchor::Start, (MARGIN, top + 24.0), section.question);
        if let Some(value) = &section.value {
            svg.text("metric", Anchor::Start, (MARGIN, top + 52.0), value);
        }
        for (line, text) in lines(&section.meaning, VALUES_WIDTH).iter().enumerate() {
            svg.text(
                "words",
                Anchor::Start,
                (MARGIN, top + section.meaning_top() + WORDS * line as f64),
                text,
            );
        }
        if let Some(chart) = &section.svg {
            svg.nest((MARGIN + VALUES_WIDTH + GAP, top + 16.0), chart);
        }
        top += section.height();
    }
    svg.line("grid", (MARGIN, top), (WIDTH - MARGIN, top));
    for (line, text) in source.iter().enumerate() {
        svg.text("small", Anchor::Start, (MARGIN, top + 20.0 + WORDS * line as f64), text);
    }
    inline_styles(&svg.finish_alone(label, FONTS))
}

/// The conditions of a result, for the lines below a chart.
fn source(result: &RunResult) -> String {
    let meaning = clock::of(result).map(|clock| format!(" {}", clock::meaning(clock))).unwrap_or_default();
    format!("{}, {}.{meaning}", result.tool, facts(result).join(", "))
}

/// Breaks a text into lines of this width.
fn lines(text: &str, width: f64) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    // A number stays with its unit.
    for word in text.replace(" %", "\u{a0}%").split(' ').filter(|word| !word.is_empty()) {
        match lines.last_mut().filter(|line| text_width(line) + text_width(word) < width) {
            Some(line) => *line += &format!(" {word}"),
            None => lines.push(word.to_owned()),
        }
    }
    lines
}

/// Metrics of a matrix as one SVG file. Without `wanted`, these are the main ones. `None` if no valid run has them.
pub fn matrix_chart(index: &Index, wanted: &[Metric]) -> Option<String> {
    let cells = cells(index);
    let mut metrics = wanted.to_vec();
    if metrics.is_empty() {
        metrics.extend(index.metrics(Level::Matrix).filter(|metric| metric.is_compared()).cloned());
    }
    let panels = Lines::panels(&cells);
    // The charts of each metric are one row.
    let mut rows: Vec<Vec<Chart>> = Vec::new();
    for metric in &metrics {
        let mut ranges = Vec::new();
        for (_, lines) in &panels {
            ranges.extend(lines.range(metric));
        }
        // All panels have the same axis, so that they can be compared.
        let mut row: Vec<Chart> = Vec::new();
        if let Some(range) = ranges.into_iter().reduce(ValueRange::union) {
            for (title, lines) in &panels {
                let mut chart = lines.chart_within(metric, range, title);
                if !row.is_empty() {
                    chart.title.clear();
                }
                row.push(chart);
            }
        }
        if panels.is_empty() {
            row.extend(interval_bars(&cells, metric));
        }
        if !row.is_empty() {
            rows.push(row);
        }
    }
    let legend = panels.first().map_or_else(Vec::new, |(_, lines)| lines.legend());
    let is_repeated = cells.iter().flatten().any(|row| row.runs.len() > 1);
    let kind = if is_repeated { ": means of the runs, with 95 % confidence intervals" } else { "" };
    let clock = index.clock().map(|clock| format!(", {}", clock::name(clock))).unwrap_or_default();
    let heading = format!("{}{clock}{kind}", index.scenario);
    if panels.len() < 2 {
        // Single charts fill two columns.
        rows = rows.concat().chunks(2).map(<[Chart]>::to_vec).collect();
    }
    let has_bounds = index.has_bounds(&metrics);
    (!rows.is_empty()).then(|| arrange(&heading, &summarise_index(index), &legend, has_bounds, &rows))
}

/// Rows of charts below a heading.
pub fn arrange(
    heading: &str,
    answer: &str,
    legend: &[(String, String)],
    has_bounds: bool,
    rows: &[Vec<Chart>],
) -> String {
    let head = MARGIN + LINE * (1 + legend.len() + usize::from(has_bounds)) as f64;
    let columns = rows.iter().map(Vec::len).max().unwrap_or(1).max(2) as f64;
    let width = 2.0 * MARGIN + columns * CHART + (columns - 1.0) * GAP;
    let mut heights = Vec::new();
    for charts in rows {
        heights.push(TITLE + charts.iter().map(|chart| chart.svg.height()).fold(0.0, f64::max));
    }
    let mut svg = Svg::new(width, head + heights.iter().sum::<f64>() + MARGIN);
    svg.background("card");
    svg.text("label", Anchor::Start, (MARGIN, MARGIN + 8.0), heading);
    for (line, (colour, name)) in legend.iter().enumerate() {
        let y = MARGIN + 8.0 + LINE * (line + 1) as f64;
        svg.line(&format!("line {colour}"), (MARGIN, y - 4.0), (MARGIN + 44.0, y - 4.0));
        svg.marker(line, false, (MARGIN + 22.0, y - 4.0), name, "");
        svg.text("name", Anchor::Start, (MARGIN + 52.0, y), name);
    }
    if has_bounds {
        let y = MARGIN + 8.0 + LINE * (legend.len() + 1) as f64;
        svg.arrow("interval", (MARGIN + 22.0, y + 2.0), (MARGIN + 22.0, y - 10.0));
        svg.text("name", Anchor::Start, (MARGIN + 52.0, y), &format!(">  {BOUND}"));
    }
    let mut top = head;
    for (charts, height) in rows.iter().zip(heights) {
        for (column, chart) in charts.iter().enumerate() {
            let left = MARGIN + (CHART + GAP) * column as f64;
            svg.text("label", Anchor::Start, (left, top + TITLE - 12.0), &chart.title);
            svg.nest((left, top + TITLE), &chart.svg);
        }
        top += height;
    }
    inline_styles(&svg.finish_alone(&format!("{heading}. {answer}"), FONTS))
}
