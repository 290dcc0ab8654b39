//! Charts as SVG. The style sheet of the page sets their colours, and files get plain attributes.
//!
//! `sweep` chooses the charts of a summary. Each is a [`Drawing`], so that a page, a phone and a [`slide`] get their own size.

mod bytes;
mod colors;
mod convergence;
mod distribution;
mod frame;
mod lines;
mod pareto;
mod percentiles;
mod plain;
mod plot;
mod rounds;
mod rows;
mod slide;
mod svg;
mod sweep;
mod timeline;
mod trade_off;

use rumormill_metrics::{Record, VariantResult};

pub(crate) use bytes::{by_cause, by_layer};
pub(crate) use colors::{color, colors, variant_colors};
pub(crate) use convergence::convergence;
pub use lines::{Line, LineChart, Mark};
pub(crate) use percentiles::percentiles;
pub use plot::Plot;
pub(crate) use plot::histogram_charts;
pub use slide::slide;
pub(crate) use sweep::Sweep;

use crate::scale;
pub use crate::scale::Scale;
pub use svg::Svg;
pub(crate) use svg::escape;
pub(crate) use timeline::{causes_over_time, timelines};

/// The colors for light mode, dark mode and paper.
pub(crate) const COLORS: &str = include_str!("chart/colors.css");
/// The style sheet of charts.
pub(crate) const CHARTS: &str = include_str!("chart/charts.css");

/// Values that differ by less than this factor aren't worth a chart.
const FLAT_FACTOR: f64 = 1.05;
/// The maximum number of variants in a chart, which is the number of colours.
const VARIANTS_MAX: usize = 16;

/// The width of a small chart, in CSS pixels.
const WIDTH: f64 = 340.0;
/// Approximate number of labels that fit along the horizontal axis.
const TICKS: usize = 4;
/// Maximum number of points of a line.
const POINTS_MAX: usize = 140;

/// The room of a chart, in CSS pixels.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    pub(crate) width: f64,
    pub(crate) height: f64,
}

impl Size {
    /// Three small charts fit beside each other on a wide page, and one fits on a phone.
    pub(crate) const SMALL: Self = Self { width: WIDTH, height: 230.0 };
}

/// Draws a chart in a size. Returns `None` if it has no data.
pub type Drawing<'a> = Box<dyn Fn(Size) -> Option<Chart> + 'a>;

/// A chart with its texts.
#[derive(Clone, Debug)]
pub struct Chart {
    /// Name of the chart for scripts.
    pub kind: &'static str,
    /// The line above the chart.
    pub title: String,
    /// The sentences below the chart.
    pub captions: Vec<String>,
    /// CSS class of a colour, and its meaning.
    pub legend: Vec<(String, String)>,
    /// The drawing.
    pub svg: Svg,
}

/// A variant in a chart: its position, the variant, and the data to draw.
pub(crate) type Drawn<'a, T> = (usize, &'a VariantResult, T);

/// The variants of a chart: of the first [`VARIANTS_MAX`] variants, those with data to draw.
fn drawn_variants<'a, T>(
    variants: &'a [VariantResult],
    records: &'a [Record],
    select: impl Fn(&'a VariantResult, &'a Record) -> Option<T>,
) -> Vec<Drawn<'a, T>> {
    let all = variants.iter().zip(records).take(VARIANTS_MAX).enumerate();
    all.filter_map(|(index, (variant, record))| Some((index, variant, select(variant, record)?))).collect()
}

/// The colours of the variants.
fn legend<T>(variants: &[VariantResult], drawn: &[Drawn<'_, T>]) -> Vec<(String, String)> {
    let colors = variant_colors(variants);
    drawn.iter().map(|(index, variant, _)| (color(colors[*index]), variant.name.clone())).collect()
}

fn is_flat(values: impl Iterator<Item = f64> + Clone) -> bool {
    values.clone().fold(0.0, f64::max) <= FLAT_FACTOR * values.fold(f64::INFINITY, f64::min)
}

/// Groups items in the order in which their keys first appear.
fn group_by<T, K: PartialEq>(items: impl IntoIterator<Item = T>, key: impl Fn(&T) -> K) -> Vec<(K, Vec<T>)> {
    let mut groups: Vec<(K, Vec<T>)> = Vec::new();
    for item in items {
        let own = key(&item);
        match groups.iter_mut().find(|(known, _)| *known == own) {
            Some((_, group)) => group.push(item),
            None => groups.push((own, vec![item])),
        }
    }
    groups
}
