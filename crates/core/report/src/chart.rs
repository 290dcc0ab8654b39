//! Charts as SVG. The style sheet of the page sets their colours, and files get plain attributes.
//!
//! `study` chooses the charts of a study. Each is a [`Drawing`], so that a page, a phone and a [`slide`] get their own size.

mod answer;
mod bytes;
mod colours;
mod convergence;
mod distribution;
pub(crate) mod frame;
mod lines;
mod map;
mod percentiles;
mod plain;
mod rounds;
mod rows;
mod scale;
mod slide;
mod study;
mod svg;
mod timeline;
mod trade_off;

use rumormill_metrics::{Record, VariantResult};

pub(crate) use answer::answer;
pub(crate) use bytes::{by_cause, by_layer};
pub use colours::own_colour;
pub(crate) use colours::{colour, colours, variant_colours};
pub(crate) use convergence::convergence;
pub(crate) use distribution::distribution;
pub(crate) use frame::time;
pub use lines::LineChart;
pub(crate) use percentiles::percentiles;
pub(crate) use rounds::rounds;
pub use scale::Scale;
pub use slide::slide;
pub(crate) use study::{histogram_charts, is_informative, main_charts, metric_charts};
pub use svg::Svg;
pub(crate) use svg::escape;
pub(crate) use timeline::{causes_over_time, timelines};
pub(crate) use trade_off::trade_off_charts;

/// The maximum number of variants in a chart, which is the number of colours.
pub const VARIANTS_MAX: usize = 16;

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
    pub caption: String,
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
    let colours = variant_colours(variants);
    drawn.iter().map(|(index, variant, _)| (colour(colours[*index]), variant.name.clone())).collect()
}
