//! Charts as SVG. The style sheet of the page sets their colours, and files get plain attributes.
//!
//! Each chart is drawn once, for pages, phones and files. Three fit beside each other on a wide page, and one fits on a phone. Charts show only
//! the first [`VARIANTS_MAX`] variants.

mod answer;
mod bytes;
mod convergence;
mod distribution;
pub mod frame;
mod intervals;
mod matrix;
mod pauses;
mod percentiles;
mod plain;
mod rounds;
mod rows;
mod scale;
mod standalone;
mod svg;
mod timeline;
mod titles;

use rumormill_metrics::{Record, VariantResult};

pub(crate) use answer::answer;
pub(crate) use bytes::{by_cause, by_layer, totals};
pub(crate) use convergence::convergence;
pub(crate) use distribution::distribution;
pub(crate) use frame::time;
pub(crate) use intervals::interval_bars;
pub(crate) use matrix::{BOUND, Lines};
pub use pauses::{PauseGroup, PauseRow, pause_chart};
pub(crate) use percentiles::percentiles;
pub(crate) use rounds::rounds;
pub use scale::Scale;
pub use standalone::{answers_chart, arrange, distribution_chart, matrix_chart};
pub use svg::Svg;
pub(crate) use svg::escape;
pub(crate) use timeline::{causes_over_time, timelines};

/// The maximum number of variants in a chart, which is the number of colours.
pub const VARIANTS_MAX: usize = 8;

/// The size of a chart with axes, in CSS pixels. Charts with rows can be higher.
pub(crate) const WIDTH: f64 = 340.0;
const HEIGHT: f64 = 220.0;
/// Approximate number of labels that fit along the horizontal axis.
const TICKS: usize = 4;
/// Maximum number of points of a line.
const POINTS_MAX: usize = 140;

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
fn legend<T>(drawn: &[Drawn<'_, T>]) -> Vec<(String, String)> {
    drawn.iter().map(|(index, variant, _)| (colour(*index), variant.name.clone())).collect()
}

/// CSS class for the colour of a variant, by its position.
pub fn colour(index: usize) -> String {
    format!("s{}", index % VARIANTS_MAX)
}
