//! SVG charts, styled by CSS in the HTML report and by inline attributes in standalone files.
//!
//! The live page, the saved report and `--plot` share these charts. Each is a [`Drawing`], so it can be
//! rendered at different sizes for desktop, mobile and a slide.

mod axis;
mod colors;
pub(crate) mod cumulative;
mod lines;
pub mod load;
mod plain;
mod plot;
pub(crate) mod scoreboard;
mod slide;
mod svg;
pub(crate) mod sweep;
mod timeline;
pub(crate) mod trade_off;

pub(crate) use colors::{color, colors};
pub use plot::Plot;
use rumormill_results::Metric;
use svg::Svg;
pub use timeline::{Timeline, Track};

use crate::layout::featured::card_heading;

pub(crate) const STYLESHEET: &str = include_str!("chart/charts.css");

/// The maximum number of lines in a chart, which is the number of colors that any name can have.
const MAX_VARIANTS: usize = 16;

/// A chart's dimensions, in CSS pixels.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    pub(crate) width: f64,
    pub(crate) height: f64,
}

impl Size {
    /// Fits on a phone.
    pub(crate) const SMALL: Self = Self { width: 330.0, height: 230.0 };

    pub(crate) const fn narrow(self) -> Self {
        Self { width: Self::SMALL.width, ..self }
    }
}

/// Renders a chart at a given size. Returns `None` if it has no data.
pub type Drawing<'a> = Box<dyn Fn(Size) -> Option<Chart> + 'a>;

/// A rendered chart with its title, captions and legend.
#[derive(Clone, Debug, Default)]
pub struct Chart {
    /// Identifies the chart in its `data-chart` attribute.
    pub(crate) kind: &'static str,
    pub(crate) title: String,
    pub(crate) subtitle: String,
    pub(crate) captions: Vec<String>,
    /// Pairs of a color and its label.
    pub(crate) legend: Vec<(usize, String)>,
    pub(crate) svg: Svg,
}

impl Chart {
    /// A chart that has yet to be drawn.
    fn new(kind: &'static str, title: &str, subtitle: &str) -> Self {
        Self { kind, title: title.to_owned(), subtitle: subtitle.to_owned(), ..Self::default() }
    }

    /// Like [`new`](Self::new), with the heading of a metric.
    pub(crate) fn of(kind: &'static str, metric: Metric) -> Self {
        let [title, subtitle] = card_heading(metric);
        Self::new(kind, &title, &subtitle)
    }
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
