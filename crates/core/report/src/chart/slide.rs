//! Lays out charts as a standalone SVG, for a slide or a paper's column.

use itertools::Itertools;
use rumormill_results::{Status, Warning};

use super::{
    Chart, Drawing, Size, color,
    svg::{Anchor, BOLD, Svg, text_width, truncate, wrap},
};
use crate::layout::Layout;

/// Slide size limits, in multiples of 16 × 9 CSS pixels. Text looks smaller on a larger slide.
const MIN_UNITS: u32 = 56;
const MAX_UNITS: u32 = 400;
/// A slide grows up to this size to keep its conditions on one line.
const MAX_UNITS_FOR_CONDITIONS: u32 = 72;
/// A slide grows in steps of this size until its charts fit.
const UNITS_STEP: usize = 4;

const FONTS: &str = "Inter, Helvetica, Arial, 'Liberation Sans', 'DejaVu Sans', sans-serif";
const MARGIN: f64 = 24.0;
const GAP: f64 = 28.0;
const TITLE_LINE_HEIGHT: f64 = 24.0;
/// Title character width relative to other labels.
const TITLE_WIDTH_FACTOR: f64 = 1.5;
const LINE_HEIGHT: f64 = 16.0;
const MIN_CHART_SIZE: Size = Size { width: 260.0, height: 280.0 };

/// 8.5 cm, the usual column of a two-column paper. At that size, labels have 8.6 pt.
const COLUMN_WIDTH: f64 = 8.5 / 2.54 * 96.0;
const FIGURE_MARGIN: f64 = 4.0;
const FIGURE_CHART_HEIGHT: f64 = 215.0;
/// The length of a line in a legend, which shows two periods of its dashes.
const LEGEND_LINE_WIDTH: f64 = 36.0;

/// Charts below a title and the conditions, as a 16:9 SVG file. Returns `None` if no chart has data.
pub(super) fn slide(layout: &Layout, title: &str, drawings: &[Drawing<'_>]) -> Option<String> {
    let (drawings, drafts): (Vec<_>, Vec<_>) =
        drawings.iter().filter_map(|draw| Some((draw, draw(Size::SMALL)?))).unzip();
    if drafts.is_empty() {
        return None;
    }

    let mut conditions = vec![layout.brief.clone()];
    conditions.extend(caveats(layout));

    let caption =
        drafts.iter().flat_map(|chart| chart.captions.iter().map(String::as_str)).unique().join(" ");
    let slide = Slide { title, conditions: conditions.join(" · "), caption, drawings, drafts: &drafts };
    let svg = (MIN_UNITS..=MAX_UNITS).step_by(UNITS_STEP).find_map(|units| slide.draw(units))?;
    Some(svg.finish_standalone(title, FONTS))
}

/// One chart as an SVG file that is as wide as a paper's column. Without a title, it also leaves the conditions to the
/// paper's caption. Returns `None` if the chart has no data.
pub(super) fn figure(layout: &Layout, title: &str, draw: &Drawing<'_>) -> Option<String> {
    let width = COLUMN_WIDTH - 2.0 * FIGURE_MARGIN;
    let chart = draw(Size { width, height: FIGURE_CHART_HEIGHT })?;
    let mut notes = chart.captions.clone();
    notes.extend((!title.is_empty()).then(|| layout.brief.clone()));
    notes.push(caveats(layout).join(" · "));

    let text_block = |class: &str, text: &str, room: f64| {
        let lines = wrap(text, room);
        let padding = if lines.is_empty() { 0.0 } else { 8.0 };
        let mut svg = Svg::new(width, LINE_HEIGHT * lines.len() as f64 + padding);
        write(&mut svg, class, (0.0, -2.0), LINE_HEIGHT, &lines);
        svg
    };
    let content = Svg::stack(&[
        text_block("label", title, width),
        chart.svg.clone(),
        legend(&chart, width),
        text_block("tick", notes.join(" ").trim(), width * 1.15),
    ]);

    let mut svg = Svg::new(COLUMN_WIDTH, content.height() + 2.0 * FIGURE_MARGIN);
    svg.rect("background", (0.0, 0.0), (svg.width(), svg.height()), "");
    svg.nest((FIGURE_MARGIN, FIGURE_MARGIN), &content);
    Some(svg.finish_standalone(title, FONTS))
}

/// The warnings and a bad status, which no plot may hide.
fn caveats(layout: &Layout) -> Vec<String> {
    let mut caveats = Vec::new();
    if !layout.warnings.is_empty() {
        let problems =
            layout.warnings.iter().map(|warning| Warning::phrase(&warning.code)).unique().join(", ");
        caveats.push(format!("Warning: {problems}"));
    }
    if layout.status >= Status::Fail {
        caveats.push(layout.status.to_string());
    }
    caveats
}

struct Slide<'a> {
    title: &'a str,
    conditions: String,
    caption: String,
    drawings: Vec<&'a Drawing<'a>>,
    /// The charts rendered at an arbitrary size, to get their titles.
    drafts: &'a [Chart],
}

impl Slide<'_> {
    /// `None` if the charts or the conditions need a larger slide.
    fn draw(&self, units: u32) -> Option<Svg> {
        let mut svg = Svg::new(f64::from(16 * units), f64::from(9 * units));
        svg.rect("background", (0.0, 0.0), (svg.width(), svg.height()), "");
        let inner_width = svg.width() - 2.0 * MARGIN;

        let title = wrap(self.title, inner_width / TITLE_WIDTH_FACTOR);
        let below_title = write(&mut svg, "title", (MARGIN, MARGIN / 2.0), TITLE_LINE_HEIGHT, &title);
        let conditions = wrap(&self.conditions, inner_width * 1.15);
        if conditions.len() > 1 && units < MAX_UNITS_FOR_CONDITIONS {
            return None;
        }
        let top = write(&mut svg, "tick", (MARGIN, below_title + 5.0), LINE_HEIGHT, &conditions) + 8.0;

        let caption = wrap(&self.caption, inner_width * 1.15);
        let bottom = svg.height() - MARGIN / 2.0 - LINE_HEIGHT * caption.len() as f64;
        write(&mut svg, "tick", (MARGIN, bottom), LINE_HEIGHT, &caption);

        let rows = (self.drawings.len() as f64 / 3.0).sqrt().ceil() as usize;
        let columns = self.drawings.len().div_ceil(rows);
        let width = (inner_width + GAP) / columns as f64 - GAP;
        let row_height = (bottom - top) / rows as f64;
        let titles: Vec<_> = self.drafts.iter().map(|chart| wrap(&heading(chart), width / BOLD)).collect();
        let title_height = LINE_HEIGHT * titles.iter().map(Vec::len).max()? as f64 + 6.0;
        let size = Size { width, height: row_height - title_height - 2.0 };

        let mut fits = size.width >= MIN_CHART_SIZE.width && size.height >= MIN_CHART_SIZE.height;
        for (position, (draw, title)) in self.drawings.iter().zip(&titles).enumerate() {
            let legend = legend(&draw(size)?, width);
            let chart = draw(Size { height: size.height - legend.height(), ..size })?;
            let drawn = Svg::stack(&[chart.svg, legend]);
            fits &= drawn.height() <= size.height + 0.5;

            let x = MARGIN + (width + GAP) * (position % columns) as f64;
            let y = top + row_height * (position / columns) as f64;
            write(&mut svg, "label", (x, y), LINE_HEIGHT, title);
            svg.nest((x, y + title_height), &drawn);
        }

        (fits || units == MAX_UNITS).then_some(svg)
    }
}

fn heading(chart: &Chart) -> String {
    if chart.subtitle.is_empty() {
        chart.title.clone()
    } else {
        format!("{} · {}", chart.title, chart.subtitle)
    }
}

/// Draws a chart's legend, wrapped to `width`.
fn legend(chart: &Chart, width: f64) -> Svg {
    let name_at = LEGEND_LINE_WIDTH + 5.0;
    let step = chart.legend.iter().map(|entry| name_at + text_width(&entry.name)).fold(1.0, f64::max);
    let abreast = ((width / step) as usize).max(1);
    let mut svg = Svg::new(width, LINE_HEIGHT * chart.legend.len().div_ceil(abreast) as f64);
    for (index, entry) in chart.legend.iter().enumerate() {
        let x = step * (index % abreast) as f64;
        let y = LINE_HEIGHT * ((index / abreast) as f64 + 0.5);
        svg.line(&format!("{} {}", entry.style, color(entry.color)), (x, y), (x + LEGEND_LINE_WIDTH, y));
        svg.marker("spot", entry.color, (x + LEGEND_LINE_WIDTH / 2.0, y), "");
        svg.text_at(
            "tick",
            Anchor::Start,
            (x + name_at, y + 4.0),
            &truncate(&entry.name, (width - name_at) * 1.15),
        );
    }
    svg
}

/// Writes lines of text below a point, and returns the last baseline.
fn write(svg: &mut Svg, class: &str, (x, mut y): (f64, f64), line_height: f64, lines: &[String]) -> f64 {
    for line in lines {
        y += line_height;
        svg.text_at(class, Anchor::Start, (x, y), line);
    }
    y
}
