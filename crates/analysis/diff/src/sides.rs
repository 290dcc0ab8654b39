//! The two sides of a comparison, and their runs.
//!
//! The two sides are the old and the new result.

use rumormill_metrics::{Measurement, RawData, RunResult};
use rumormill_report::summary::Point;

/// The runs at one sweep point, or all runs of a result without a sweep.
#[derive(Clone, Debug, Default)]
pub struct ComparedPoint {
    /// The name used to pair points across sides. Empty outside a sweep.
    pub name: String,
    /// The values of the swept parameters.
    pub point: Point,
    /// One entry per seed, holding every variant that ran with that seed.
    pub runs: Vec<RunResult>,
    /// The runs' histograms, if they were loaded.
    pub raw_data: Vec<RawData>,
}

/// Formats a variant name, prefixed with its sweep point if it has one.
pub(crate) fn row_name(point: &str, variant: &str) -> String {
    if point.is_empty() { variant.to_owned() } else { format!("{point}, {variant}") }
}

impl ComparedPoint {
    /// Groups runs by their point and their seed.
    pub fn group(runs: impl IntoIterator<Item = (Point, Measurement)>) -> Vec<Self> {
        let mut points: Vec<Self> = Vec::new();
        for (point, run) in runs {
            let position = points.iter().position(|group| group.point == point).unwrap_or_else(|| {
                points.push(Self { name: point.to_string(), point, ..Self::default() });
                points.len() - 1
            });
            let group = &mut points[position];

            let Measurement { result: run, raw_data } = run;
            group.raw_data.push(raw_data);
            match group.runs.iter_mut().find(|other| other.seed == run.seed) {
                Some(same_seed) => same_seed.variants.extend(run.variants),
                None => group.runs.push(run),
            }
        }
        points
    }

    /// The names of the variants.
    pub fn variant_names(&self) -> impl Iterator<Item = &str> {
        self.runs.iter().take(1).flat_map(|run| &run.variants).map(|variant| variant.name.as_str())
    }

    /// The scenario of the first run.
    pub(crate) fn scenario_toml(&self) -> &str {
        self.runs.first().and_then(|run| run.scenario_toml.as_deref()).unwrap_or_default()
    }
}

/// A value for each side of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sides<T> {
    /// The value of the old result, or of the first setting.
    pub old: T,
    /// The value of the new result, or of the second setting.
    pub new: T,
}

impl<T> Sides<T> {
    pub(crate) fn map<U>(self, mut convert: impl FnMut(T) -> U) -> Sides<U> {
        Sides { old: convert(self.old), new: convert(self.new) }
    }

    pub(crate) const fn as_ref(&self) -> Sides<&T> {
        Sides { old: &self.old, new: &self.new }
    }

    /// The old value, then the new one.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        [&self.old, &self.new].into_iter()
    }
}
