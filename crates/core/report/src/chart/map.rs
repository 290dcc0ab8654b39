//! The chart of a study with two parameters: a grid in which each cell has the colour of its cheapest variant.

use std::collections::BTreeMap;

use rumormill_metrics::bandwidth::WIRE;
use rumormill_protocol::units;

use super::{
    Chart, Size, colour, colours,
    rows::BOLD,
    svg::{Anchor, Svg, text_width, wrap},
};
use crate::{
    parameter::Parameter,
    study::{
        Study,
        map::{Cheapest, losers},
    },
};

const CAPTION: &str = "Below the name: bytes per node, median time until all nodes have a write, values that newer ones \
    replace on their way, and how many times as much the others send. A tie lies within the 95 % intervals, \
    or within 5 % for one seed.";

/// Height of the names of both parameters and of the column labels. All lengths are in CSS pixels.
const HEADER_HEIGHT: f64 = 38.0;
/// Distance from the top of the chart to the baseline of the parameter names.
const NAME_BASELINE: f64 = 12.0;
/// Distance from the baseline of the column labels to the grid.
const COLUMN_LABEL_GAP: f64 = 7.0;
/// Distance from the middle of a row to the baseline of its label.
const ROW_LABEL_BASELINE: f64 = 3.0;
const LINE_HEIGHT: f64 = 15.0;
/// Distance from the top of a line of text to its baseline.
const LINE_BASELINE: f64 = 11.0;
const PADDING: f64 = 5.0;
/// Height of the coloured stripe at the top of a cell.
const STRIPE_HEIGHT: f64 = 4.0;
const CELL_GAP: f64 = 4.0;
const CELL_WIDTH_MIN: f64 = 98.0;
/// Above this ratio of width to height, the parameter with more values gets the columns.
const WIDE_ASPECT_RATIO: f64 = 1.5;

struct GridCell<'a> {
    row: usize,
    column: usize,
    /// The names of the cheapest variants. A tie has several.
    winners: Vec<&'a str>,
    /// The lines of text, each with its CSS class.
    texts: Vec<(&'static str, String)>,
}

/// The grid. It is larger than `size` if its texts need more room.
pub(super) fn map(study: &Study<'_>, [long, short]: [&Parameter; 2], size: Size) -> Chart {
    let is_wide = size.width > WIDE_ASPECT_RATIO * size.height;
    let [across, down] = if is_wide { [long, short] } else { [short, long] };
    let label_width = down.values.iter().map(|value| text_width(&down.label(value))).fold(0.0, f64::max);
    let left = label_width + 2.0 * PADDING;
    let cell_width = ((size.width - left) / across.values.len() as f64).max(CELL_WIDTH_MIN);

    let mut cells = Vec::new();
    for (row, row_value) in down.values.iter().enumerate() {
        for (column, column_value) in across.values.iter().enumerate() {
            let cheapest = Cheapest::at(study, [(down, row_value), (across, column_value)]);
            let texts = texts(cheapest.as_ref(), cell_width - 2.0 * PADDING);
            let winners = cheapest.iter().flat_map(|cell| &cell.rows).map(|runs| runs.variant).collect();
            cells.push(GridCell { row, column, winners, texts });
        }
    }

    let lines_max = cells.iter().map(|cell| cell.texts.len()).max().unwrap_or(0);
    let cell_height_min = lines_max as f64 * LINE_HEIGHT + (STRIPE_HEIGHT + CELL_GAP) + PADDING;
    let cell_height = ((size.height - HEADER_HEIGHT) / down.values.len() as f64).max(cell_height_min);
    let mut svg = Svg::new(
        left + cell_width * across.values.len() as f64,
        HEADER_HEIGHT + cell_height * down.values.len() as f64,
    );

    svg.text("name", Anchor::Start, (0.0, NAME_BASELINE), &format!("↓ {}", down.title()));
    svg.text("name", Anchor::End, (svg.width(), NAME_BASELINE), &format!("{} →", across.title()));
    for (column, value) in across.values.iter().enumerate() {
        let phrase = across.phrase(value);
        let label = if text_width(&phrase) < cell_width { phrase } else { across.label(value) };
        let x = left + cell_width * (column as f64 + 0.5);
        svg.text("step", Anchor::Middle, (x, HEADER_HEIGHT - COLUMN_LABEL_GAP), &label);
    }
    for (row, value) in down.values.iter().enumerate() {
        let y = HEADER_HEIGHT + cell_height * (row as f64 + 0.5) + ROW_LABEL_BASELINE;
        svg.text("step", Anchor::End, (left - PADDING, y), &down.label(value));
    }

    let variants = study.variants();
    let palette: BTreeMap<&str, usize> =
        variants.iter().copied().zip(colours(variants.iter().copied())).collect();
    for GridCell { row, column, winners, texts } in cells {
        let x = left + cell_width * column as f64;
        let y = HEADER_HEIGHT + cell_height * row as f64;
        let winner_width = (cell_width - CELL_GAP) / winners.len() as f64;
        for (position, name) in winners.into_iter().enumerate() {
            let class = colour(palette[name]);
            let corner = (x + winner_width * position as f64, y);
            svg.rect(&format!("tint {class}"), corner, (winner_width, cell_height - CELL_GAP), "");
            svg.rect(&format!("fill {class}"), corner, (winner_width, STRIPE_HEIGHT), name);
        }
        let centre_x = x + (cell_width - CELL_GAP) / 2.0;
        let first_baseline = y + (cell_height - LINE_HEIGHT * texts.len() as f64) / 2.0 + LINE_BASELINE;
        for (line, (class, text)) in texts.iter().enumerate() {
            svg.text(class, Anchor::Middle, (centre_x, first_baseline + LINE_HEIGHT * line as f64), text);
        }
    }

    Chart {
        kind: "map",
        title: format!("Each cell names its cheapest variant.{}", losers(study)),
        caption: CAPTION.to_owned(),
        legend: Vec::new(),
        svg,
    }
}

/// The lines of a cell, each with its CSS class.
fn texts(cheapest: Option<&Cheapest<'_>>, width: f64) -> Vec<(&'static str, String)> {
    let Some(cheapest) = cheapest else { return vec![("tick", "no result".to_owned())] };
    let bandwidth = cheapest.rows[0].mean(WIRE).map(units::bytes_per_second);
    let lead = cheapest.others.iter().map(|(next, lead)| format!("{next}: {}×", units::significant(*lead)));
    let details = bandwidth.into_iter().chain([cheapest.delivery()]).chain(lead);

    let mut lines = Vec::new();
    for line in wrap(&cheapest.names(), width / BOLD) {
        lines.push(("label", line));
    }
    for line in details.flat_map(|text| wrap(&text, width)) {
        lines.push(("tick", line));
    }
    lines
}
