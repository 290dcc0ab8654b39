//! The answer of a study with one parameter: how each line grows, and where two lines cross.

use std::cmp::Ordering;

use rumormill_protocol::{Unit, units};

use super::{CONVERGENCE, DETECTION, Study, group_by, skipped_share};
use crate::{
    estimates::{BANDWIDTH_NOISE_SHARE, Estimate, TIME_NOISE_SHARE},
    header::capitalised,
    parameter::{Parameter, rounded},
    table::Table,
};

/// A line is constant if its values differ at most by this factor.
const CONSTANT_FACTOR: f64 = 1.15;
/// A line is proportional if the quotients of its values and their positions differ at most by this factor.
const PROPORTIONAL_FACTOR: f64 = 1.25;
/// On a short axis, both factors shrink to this power of its range. Otherwise a line could have both forms.
const EXPONENT_ERROR_MAX: f64 = 0.2;

/// The maximum number of crossings in an answer.
const CROSSINGS_MAX: usize = 6;

/// The values of a metric over a parameter.
#[derive(Clone, Debug)]
pub struct Line {
    /// The variant, with the values of other parameters.
    pub name: String,
    /// The points, in the order in which the line joins them.
    pub points: Vec<Point>,
}

/// One value of a line.
#[derive(Clone, Debug)]
pub struct Point {
    /// The position on the horizontal axis.
    pub x: f64,
    /// The value with its interval.
    pub estimate: Estimate,
    /// Whether the point breaks a limit. A chart then draws an open mark.
    pub is_broken: bool,
    /// HTML attributes that name the source of the value.
    pub(crate) data: String,
}

impl Point {
    /// A point that breaks no limit.
    pub const fn new(x: f64, estimate: Estimate) -> Self {
        Self { x, estimate, is_broken: false, data: String::new() }
    }

    pub(crate) const fn y(&self) -> f64 {
        self.estimate.interval.mean
    }
}

impl Line {
    /// Joins the points with the same name, from left to right.
    pub fn group(points: impl IntoIterator<Item = (String, Point)>) -> Vec<Self> {
        let mut lines = Vec::new();
        for (name, points) in group_by(points, |(name, _)| name.clone()) {
            let mut points: Vec<_> = points.into_iter().map(|(_, point)| point).collect();
            points.sort_by(|left, right| left.x.total_cmp(&right.x));
            lines.push(Self { name, points });
        }
        lines
    }

    /// The largest value as a multiple of the smallest one.
    pub(crate) fn spread(&self) -> f64 {
        spread(self.points.iter().map(Point::y))
    }
}

/// The largest value as a multiple of the smallest one. It is 1 if they are equal.
pub(crate) fn spread(values: impl Iterator<Item = f64> + Clone) -> f64 {
    let least = values.clone().fold(f64::INFINITY, f64::min);
    let most = values.fold(0.0, f64::max);
    if most > least { most / least } else { 1.0 }
}

/// The form of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Growth {
    Constant,
    Proportional,
    Grows,
    Falls,
    /// The line goes up and down.
    Varies,
    /// Chance and lower bounds explain all differences.
    Unclear,
}

/// The lines of one metric.
pub struct Curve<'a> {
    /// The horizontal axis.
    pub parameter: &'a Parameter,
    /// One line for each variant.
    pub lines: Vec<Line>,
    /// The metric as the subject of a sentence, such as `bandwidth`.
    pub subject: &'a str,
    /// Formats a value.
    pub show: &'a dyn Fn(&Estimate) -> String,
    /// The share by which the values of two single runs can differ by chance.
    pub noise_share: f64,
}

impl Curve<'_> {
    /// The growth of each line, and the crossings. `None` if no line has two points.
    pub fn answer(&self) -> Option<String> {
        let lines: Vec<_> = self.lines.iter().filter(|line| line.points.len() > 1).collect();
        let first = lines.first()?;
        let range = self.range(first);
        let mut text = format!("With {range}, {} ", self.subject);
        if self.lines.len() > 1 {
            text += &format!("of {} ", first.name);
        }
        text += &self.growth_in_words(first);
        for (position, line) in lines.iter().enumerate().skip(1) {
            let own_range = self.range(line);
            let range_note = if own_range == range { String::new() } else { format!(" with {own_range}") };
            let start = if position == 1 {
                ", and that".to_owned()
            } else {
                format!(". {}", capitalised(self.subject))
            };
            text += &format!("{start} of {} {}{range_note}", line.name, self.growth_in_words(line));
        }
        text.push('.');
        let pairs = lines
            .iter()
            .enumerate()
            .flat_map(|(at, one)| lines[at + 1..].iter().map(move |other| (one, other)));
        let crossings = pairs.flat_map(|(one, other)| {
            self.crossings(one, other, 1.0).into_iter().map(move |(place, order)| {
                let (lower, higher) = if order.is_lt() { (one, other) } else { (other, one) };
                format!(" {} crosses below {} near {place}.", lower.name, higher.name)
            })
        });
        text.extend(crossings.take(CROSSINGS_MAX));
        Some(text)
    }

    /// The ends of a line, such as `10 to 100 nodes`.
    fn range(&self, line: &Line) -> String {
        let [first, last] = ends(line).map(|point| self.parameter.label_at(point.x));
        self.parameter.named(&format!("{first} to {last}"))
    }

    fn growth(&self, line: &Line) -> Growth {
        let points = &line.points;
        let [first, last] = ends(line);
        let axis_factor = (last.x / first.x).powf(EXPONENT_ERROR_MAX);
        let has_pair = |order| {
            let mut pairs = points
                .iter()
                .enumerate()
                .flat_map(|(at, one)| points[at + 1..].iter().map(move |other| (one, other)));
            pairs.any(|(one, other)| {
                let lower = if order == Ordering::Less { one } else { other };
                !lower.estimate.is_bound && one.estimate.order(&other.estimate, self.noise_share) == order
            })
        };
        let is_exact = points.iter().all(|point| !point.estimate.is_bound);
        let is_proportional = is_exact
            && points.iter().all(|point| 1.0 + point.estimate.interval.margin() <= PROPORTIONAL_FACTOR)
            && first.x > 0.0
            && spread(points.iter().map(|point| point.y() / point.x)) <= PROPORTIONAL_FACTOR.min(axis_factor);
        match (has_pair(Ordering::Less), has_pair(Ordering::Greater)) {
            _ if is_exact && line.spread() <= CONSTANT_FACTOR.min(axis_factor) => Growth::Constant,
            (true, false) if is_proportional => Growth::Proportional,
            (true, false) if last.y() > first.y() => Growth::Grows,
            (false, true) if last.y() < first.y() => Growth::Falls,
            (false, false) => Growth::Unclear,
            _ => Growth::Varies,
        }
    }

    /// The words after the subject.
    fn growth_in_words(&self, line: &Line) -> String {
        let show = |point: &Point| (self.show)(&point.estimate);
        let [first, last] = ends(line).map(show);
        let mut by_value = line.clone();
        by_value.points.sort_by(|left, right| left.y().total_cmp(&right.y()));
        let [least, most] = ends(&by_value).map(show);
        match self.growth(line) {
            Growth::Constant if least == most => format!("is constant ({least})"),
            Growth::Constant => format!("is about constant ({least} to {most})"),
            Growth::Proportional => {
                format!("grows in proportion to the {} ({first} to {last})", self.parameter.noun())
            }
            Growth::Grows => format!("grows from {first} to {last}"),
            Growth::Falls => format!("falls from {first} to {last}"),
            Growth::Varies => format!("varies between {least} and {most}"),
            Growth::Unclear => format!("has no clear trend ({first} to {last})"),
        }
    }

    /// The positions at which `one` crosses `factor` times `other`, each with the order of the lines after the crossing.
    /// Points at which the lines tie do not count.
    fn crossings(&self, one: &Line, other: &Line, factor: f64) -> Vec<(String, Ordering)> {
        let mut gaps = Vec::new();
        for point in one.points.iter().filter(|point| point.y() > 0.0 && !point.estimate.is_bound) {
            let same = other
                .points
                .iter()
                .find(|same| same.x == point.x && same.y() > 0.0 && !same.estimate.is_bound);
            let Some(base) = same.map(|same| same.estimate.times(factor)) else { continue };
            let order = point.estimate.order(&base, self.noise_share);
            gaps.push(Gap { x: point.x, log_ratio: (point.y() / base.interval.mean).ln(), order });
        }
        let decided: Vec<_> = (0..gaps.len()).filter(|&at| gaps[at].order.is_ne()).collect();
        let changes = decided.windows(2).filter(|pair| gaps[pair[0]].order != gaps[pair[1]].order);
        changes
            .filter_map(|pair| {
                let x =
                    gaps[pair[0]..=pair[1]].windows(2).find_map(|near| near[0].crossing_before(&near[1]))?;
                Some((self.parameter.named(&self.parameter.label_at(x)), gaps[pair[1]].order))
            })
            .collect()
    }
}

/// The distance of two lines at one position.
struct Gap {
    x: f64,
    log_ratio: f64,
    order: Ordering,
}

impl Gap {
    /// The position at which the lines meet, if both are straight on logarithmic axes.
    fn crossing_before(&self, next: &Self) -> Option<f64> {
        let share = self.log_ratio / (self.log_ratio - next.log_ratio);
        if !(0.0..=1.0).contains(&share) {
            return None;
        }
        let x = if self.x > 0.0 { self.x * (next.x / self.x).powf(share) } else { next.x * share };
        Some(rounded(x, 2).max(self.x).min(next.x))
    }
}

/// The first and the last point of a line that has some.
fn ends(line: &Line) -> [&Point; 2] {
    [&line.points[0], &line.points[line.points.len() - 1]]
}

/// Tells where the baseline saves less than half of the subject, or else its smallest saving. Each sentence begins with a space.
fn savings(curve: &Curve<'_>, subject: &Line, baseline: &Line) -> String {
    let mut text = String::new();
    for (place, order) in curve.crossings(subject, baseline, 2.0) {
        let side = if order.is_lt() { "Above" } else { "Below" };
        text += &format!(" {side} about {place}, {} saves less than half.", baseline.name);
    }
    let shares = subject.points.iter().filter_map(|point| {
        Some(1.0 - baseline.points.iter().find(|same| same.x == point.x)?.y() / point.y())
    });
    match shares.reduce(f64::min).filter(|least| *least > 0.0 && text.is_empty()) {
        Some(least) => format!(
            " Compared with {}, {} saves at least {} % at each of these values.",
            subject.name,
            baseline.name,
            (least * 100.0).floor()
        ),
        None => text,
    }
}

/// The answer of a study over one parameter. A single variant also tells the growth of its times.
pub(crate) fn answer(study: &Study<'_>, parameter: &Parameter) -> Option<String> {
    let metric = &study.metric;
    let subject = format!("the {}{}", if metric.name == "rounds" { "number of " } else { "" }, metric.name);
    let pair = study.headline_pair();
    let mut lines = study.lines(metric, parameter, None);
    lines.sort_by_key(|line| !pair.is_some_and(|pair| pair.contains(&line.name.as_str())));
    let curve = Curve {
        parameter,
        lines,
        subject: &subject,
        show: &|estimate| estimate.shown(metric.unit),
        noise_share: BANDWIDTH_NOISE_SHARE,
    };
    let mut text = curve.answer()?;
    let line = |name| curve.lines.iter().find(|line| line.name == name);
    if let Some([Some(subject), Some(baseline)]) = pair.map(|pair| pair.map(line)) {
        text += &savings(&curve, subject, baseline);
    }
    if study.has_variants() {
        return Some(text);
    }
    for time in &[CONVERGENCE.metric(), DETECTION.metric()] {
        let lines = study.lines(time, parameter, None);
        let show = &|estimate: &Estimate| estimate.shown(Unit::Micros);
        let curve = Curve { parameter, lines, subject: &time.name, show, noise_share: TIME_NOISE_SHARE };
        if let Some(line) = curve.lines.first().filter(|line| line.points.len() == parameter.values.len()) {
            text += &format!(" {} {}.", capitalised(curve.subject), curve.growth_in_words(line));
        }
    }
    Some(text)
}

/// Bandwidth and convergence of each variant, with a column for each value of the parameter.
pub(crate) fn table(study: &Study<'_>, parameter: &Parameter) -> Table {
    let mut table = Table::new(parameter.values.iter().map(|value| parameter.phrase(value)).collect());
    let find = |variant: &str, value: &str| {
        study.rows().find(|row| row.variant == variant && parameter.value_in(row.cell()) == value)
    };
    let cells = |cell: &dyn Fn(&str) -> Option<String>| -> Vec<String> {
        parameter.values.iter().map(|value| cell(value).unwrap_or_else(|| "–".to_owned())).collect()
    };
    let variants = study.variants();
    let pair = study.headline_pair().or(variants.first_chunk().copied());
    for metric in [study.metric.clone(), CONVERGENCE.metric(), DETECTION.metric()]
        .iter()
        .filter(|metric| study.index.has(metric))
    {
        let is_main = *metric == study.metric;
        for (position, variant) in variants.iter().enumerate() {
            let value_at = |value: &str| {
                let row = find(variant, value)?;
                let skips = if is_main && skipped_share(row).is_some() { "*" } else { "" };
                Some(format!("{skips}{}", row.format_mean(metric)))
            };
            table.row(
                format!("{:11}  {variant}", if position == 0 { &metric.name } else { "" }),
                cells(&value_at),
            );
        }
        if is_main && let Some([one, other]) = pair {
            let ratio_at = |value: &str| {
                let ratio = find(one, value)?
                    .valid_estimate(metric)?
                    .relative_to(&find(other, value)?.valid_estimate(metric)?)?;
                Some(units::significant(ratio.interval.mean))
            };
            table.row(format!("{:11}  {one} / {other}", "ratio"), cells(&ratio_at));
        }
    }
    table
}

/// Explains the table.
pub(crate) fn legend(study: &Study<'_>) -> String {
    let skipped = study.rows().filter_map(skipped_share).reduce(f64::max);
    let skips = skipped.map(|share| {
        format!(
            " * skips up to {} of the deliveries, because newer values replace them.",
            units::percent(share)
        )
    });
    format!(
        "Bandwidth is sent per node, and times are medians. --full has the intervals.{}",
        skips.unwrap_or_default()
    )
}
