//! SVG charts, styled by CSS in the HTML report and by inline attributes in standalone files.
//!
//! The live page, the saved report and `--plot` share these charts. Each is a [`Drawing`], so it can be
//! rendered at different sizes for desktop, mobile and a [`slide`].

mod bytes;
mod colors;
mod distribution;
mod frame;
mod lines;
pub mod load;
mod pareto;
mod percentiles;
mod plain;
mod plot;
mod rows;
mod slide;
mod svg;
mod sweep;
mod timeline;
mod trade_off;

pub(crate) use bytes::by_category;
pub(crate) use colors::{color, colors};
pub use lines::{DataPoint, Line, LineChart};
pub(crate) use percentiles::percentiles;
pub use plot::Plot;
pub(crate) use plot::histogram_charts;
pub use slide::slide;
pub(crate) use sweep::Sweep;

use crate::scale;
pub use crate::scale::Scale;
pub use svg::Svg;
pub(crate) use svg::escape;
pub use timeline::{Timeline, Track};

/// The palettes for light and dark mode.
pub(crate) const COLORS: &str = include_str!("chart/colors.css");
pub(crate) const CHARTS: &str = include_str!("chart/charts.css");

/// Values that differ by less than this factor aren't worth a chart.
const FLAT_FACTOR: f64 = 1.05;
/// The maximum number of variants in a chart, which is the number of colors.
const VARIANTS_MAX: usize = 16;

/// The width of a small chart, in CSS pixels.
const WIDTH: f64 = 340.0;
/// Approximate number of labels that fit along the horizontal axis.
const TICKS: usize = 4;

/// A chart's dimensions, in CSS pixels.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    pub(crate) width: f64,
    pub(crate) height: f64,
}

impl Size {
    /// Fits three abreast on a desktop, or one on a phone.
    pub(crate) const SMALL: Self = Self { width: WIDTH, height: 230.0 };
}

/// Renders a chart at a given size. Returns `None` if it has no data.
pub type Drawing<'a> = Box<dyn Fn(Size) -> Option<Chart> + 'a>;

/// A rendered chart with its title, captions and legend.
#[derive(Clone, Debug)]
pub struct Chart {
    /// Identifies the chart in its `data-chart` attribute.
    pub kind: &'static str,
    /// The heading.
    pub title: String,
    /// Explanatory notes.
    pub captions: Vec<String>,
    /// Pairs of a CSS color class and its label.
    pub legend: Vec<(String, String)>,
    /// The drawing.
    pub svg: Svg,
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
