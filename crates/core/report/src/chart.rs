//! SVG charts, styled by CSS in the HTML report and by inline attributes in standalone files.
//!
//! The live page, the saved report and `--plot` share these charts. Each is a [`Drawing`], so it can be
//! rendered at different sizes for desktop, mobile and a slide.

pub(crate) mod cumulative;
mod lines;
pub mod load;
mod plot;
pub(crate) mod scoreboard;
mod slide;
pub(crate) mod style;
mod svg;
pub(crate) mod sweep;
mod timeline;
pub(crate) mod trade_off;

use itertools::Itertools;
pub use plot::{DistributionChart, Plot};
use rumormill_results::{Metric, Parameter, Summary, Unit, metric::AcrossSeeds};
use svg::Svg;
pub use timeline::{Timeline, Track};

use crate::scale::Scale;

/// The maximum number of lines in a chart, which is the number of colors that any name can have.
const MAX_VARIANTS: usize = 16;

/// The approximate number of labels on an axis.
const TICKS: usize = 6;
/// With at most this many values, each value of a parameter gets its own tick.
const MAX_PARAMETER_TICKS: usize = 8;

/// The owners of the first colors, which nothing else uses.
const STRATEGIES: [&str; 8] =
    ["delta", "full", "digest", "delta-tree", "delta-push", "rumor", "merkle", "iblt"];

/// The entries of the league, which have first choice of the next colors so that its charts agree.
const PROTOCOLS: [&str; 7] =
    ["rumormill", "memberlist", "foca", "serf", "chitchat", "iroh-gossip", "js-libp2p"];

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
        Self { width: Self::SMALL.width.min(self.width), ..self }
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
    pub(crate) legend: Vec<LegendEntry>,
    pub(crate) svg: Svg,
}

/// What a legend says about one line.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct LegendEntry {
    pub(crate) color: usize,
    /// The CSS class of the line.
    style: &'static str,
    pub(crate) name: String,
}

impl Chart {
    /// A chart that has yet to be drawn.
    fn new(kind: &'static str, title: &str, subtitle: &str) -> Self {
        Self { kind, title: title.to_owned(), subtitle: subtitle.to_owned(), ..Self::default() }
    }

    /// Like [`new`](Self::new), with the heading of a metric in a summary.
    pub(crate) fn of(kind: &'static str, metric: Metric, summary: &Summary) -> Self {
        let [title, mut subtitle] = metric.card_heading();
        if metric.across_seeds == AcrossSeeds::Max && summary.rows.iter().any(|row| row.samples.runs > 1) {
            subtitle += if subtitle.is_empty() { "worst run" } else { ", worst run" };
        }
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

/// The axes of a line chart.
#[derive(Clone, Debug)]
struct Axis {
    /// The title, which mentions a log scale.
    name: String,
    scale: Scale,
    ticks: Vec<(f64, String)>,
}

impl Axis {
    fn new(name: &str, unit: Unit, scale: Scale) -> Self {
        let ticks = scale.ticks(TICKS).into_iter().map(|tick| (tick, unit.show_short(tick))).collect();
        let name = match (name, scale) {
            ("", Scale::Log(..)) => "log scale".to_owned(),
            _ => format!("{name}{}", scale.note()),
        };
        Self { name, scale, ticks }
    }

    /// An axis for the values of a parameter, which must be numbers.
    fn over(parameter: &Parameter) -> Self {
        let positions: Vec<_> = parameter.values.iter().filter_map(|value| parameter.number(value)).collect();
        let scale = Scale::through(&positions, parameter.is_size());
        let ticks = if positions.len() > MAX_PARAMETER_TICKS { scale.ticks(TICKS) } else { positions };
        let ticks = ticks.into_iter().map(|tick| (tick, parameter.label_at(tick))).collect();
        Self { name: parameter.title() + scale.note(), scale, ticks }
    }
}

/// The color of each name. Up to [`MAX_VARIANTS`] different names get different colors.
pub(crate) fn colors<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<usize> {
    let names: Vec<_> = names.into_iter().collect();
    let own_color = |name: &&str| STRATEGIES.iter().chain(&PROTOCOLS).position(|owner| owner == name);
    let others = names.iter().filter(|name| own_color(name).is_none()).unique().collect_vec();

    let mut free: Vec<_> = (STRATEGIES.len()..).take(MAX_VARIANTS).collect();
    free.retain(|&color| names.iter().all(|name| own_color(name) != Some(color)));
    let free_color = |name| free[others.iter().position(|other| *other == name).unwrap_or(0) % free.len()];
    names.iter().map(|name| own_color(name).unwrap_or_else(|| free_color(name))).collect()
}

/// The CSS class of a color.
pub(crate) fn color(number: usize) -> String {
    format!("s{number}")
}
