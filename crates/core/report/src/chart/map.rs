//! The chart of a study with two lists: a grid in the colours of the cheapest variants.

use rumormill_metrics::bandwidth::WIRE;
use rumormill_protocol::units;

use super::{
    Chart, Size, colour, colours,
    rows::BOLD,
    svg::{Anchor, Svg, text_width, wrap},
};
use crate::{
    parameter::Parameter,
    strategies::glossary,
    study::{
        Study,
        map::{Cheapest, losers},
    },
};

const CAPTION: &str = "Below the name: bytes per node, median time until all nodes have a write, values that newer ones replace on their way, and how \
                       many times as much the others send. A tie lies within the 95 % intervals, or within 5 % for one seed.";

/// Room for the name and the labels of the columns.
const HEAD: f64 = 38.0;
const LINE: f64 = 15.0;
const PADDING: f64 = 5.0;
/// Height of the stripe with the colours of a cell, and the distance of two cells.
const STRIPE: f64 = 4.0;
const CELL_WIDTH_MIN: f64 = 98.0;

/// The grid. It is larger than `size` if its texts need it. A wide chart has a column for each value of the longer list.
pub(super) fn map(study: &Study<'_>, [long, short]: [&Parameter; 2], size: Size) -> Chart {
    let [across, down] = if size.width > 1.5 * size.height { [long, short] } else { [short, long] };
    let left =
        down.values.iter().map(|value| text_width(&down.label(value))).fold(0.0, f64::max) + 2.0 * PADDING;
    let width = ((size.width - left) / across.values.len() as f64).max(CELL_WIDTH_MIN);
    let mut cells = Vec::new();
    for (row, value) in down.values.iter().enumerate() {
        for (column, other) in across.values.iter().enumerate() {
            let cheapest = Cheapest::at(study, [(down, value), (across, other)]);
            let texts = texts(cheapest.as_ref(), width - 2.0 * PADDING);
            cells.push((
                row as f64,
                column as f64,
                cheapest.map(|cell| cell.rows).unwrap_or_default(),
                texts,
            ));
        }
    }
    let needed =
        cells.iter().map(|(.., texts)| texts.len()).max().unwrap_or(0) as f64 * LINE + 2.0 * STRIPE + PADDING;
    let height = ((size.height - HEAD) / down.values.len() as f64).max(needed);
    let mut svg =
        Svg::new(left + width * across.values.len() as f64, HEAD + height * down.values.len() as f64);
    svg.text("name", Anchor::Start, (0.0, 12.0), &format!("↓ {}", down.title()));
    svg.text("name", Anchor::End, (svg.width(), 12.0), &format!("{} →", across.title()));
    for (column, value) in across.values.iter().enumerate() {
        svg.text(
            "step",
            Anchor::Middle,
            (left + width * (column as f64 + 0.5), HEAD - 7.0),
            &Some(across.phrase(value))
                .filter(|words| text_width(words) < width)
                .unwrap_or_else(|| across.label(value)),
        );
    }
    for (row, value) in down.values.iter().enumerate() {
        svg.text(
            "step",
            Anchor::End,
            (left - PADDING, HEAD + height * (row as f64 + 0.5) + 3.0),
            &down.label(value),
        );
    }
    let variants = study.variants();
    let palette: Vec<_> = variants.iter().zip(colours(variants.iter().copied())).collect();
    for (row, column, cheapest, texts) in cells {
        let x = left + width * column;
        let y = HEAD + height * row;
        let part = (width - STRIPE) / cheapest.len() as f64;
        let shown = cheapest.iter().filter_map(|row| palette.iter().find(|(name, _)| row.variant == **name));
        for (position, (name, number)) in shown.enumerate() {
            let at = (x + part * position as f64, y);
            svg.rect(&format!("tint {}", colour(*number)), at, (part, height - STRIPE), "");
            svg.rect(&format!("fill {}", colour(*number)), at, (part, STRIPE), name);
        }
        let top = y + (height - LINE * texts.len() as f64) / 2.0 + 11.0;
        for (line, (class, text)) in texts.iter().enumerate() {
            svg.text(class, Anchor::Middle, (x + (width - STRIPE) / 2.0, top + LINE * line as f64), text);
        }
    }
    Chart {
        kind: "map",
        title: format!("Each cell names its cheapest variant.{}", losers(study)),
        caption: CAPTION.to_owned() + &glossary(&variants),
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
    let names = wrap(&cheapest.names(), width / BOLD).into_iter().map(|line| ("label", line));
    names.chain(details.flat_map(|text| wrap(&text, width)).map(|line| ("tick", line))).collect()
}
