//! The two sides of a comparison, and their runs.

use rumormill_metrics::{EpidemicRun, Measurement, Record, RunResult};
use rumormill_report::summary::Point;

/// The runs of one cell of a matrix, or of a scenario without a matrix.
#[derive(Clone, Debug, Default)]
pub struct ComparedPoint {
    /// The name by which the cells of both sides are paired. Empty outside a sweep.
    pub name: String,
    /// The values of the swept parameters.
    pub point: Point,
    /// One entry per seed, which has the variants of all runs with that seed. Empty for an epidemic.
    pub runs: Vec<RunResult>,
    /// The histograms of the runs, as far as they were loaded.
    pub records: Vec<Record>,
    /// The only run of an epidemic.
    pub epidemic: Option<Box<EpidemicRun>>,
}

/// The name of a variant in a cell.
pub(crate) fn row_name(compared_point: &str, variant: &str) -> String {
    if compared_point.is_empty() { variant.to_owned() } else { format!("{compared_point}, {variant}") }
}

impl ComparedPoint {
    /// Groups runs by their point and their seed.
    pub fn group(runs: impl IntoIterator<Item = (Point, Measurement)>) -> Vec<Self> {
        let mut points: Vec<Self> = Vec::new();
        for (point, run) in runs {
            let position =
                points.iter().position(|compared_point| compared_point.point == point).unwrap_or_else(|| {
                    points.push(Self { name: point.to_string(), point, ..Self::default() });
                    points.len() - 1
                });
            let compared_point = &mut points[position];

            match run {
                Measurement::Epidemic(run) => compared_point.epidemic = Some(run),
                Measurement::Cluster(run, record) => {
                    compared_point.records.push(record);
                    match compared_point.runs.iter_mut().find(|other| other.seed == run.seed) {
                        Some(same_seed) => same_seed.variants.extend(run.variants),
                        None => compared_point.runs.push(*run),
                    }
                }
            }
        }
        points
    }

    /// The names of the variants.
    pub fn variant_names(&self) -> impl Iterator<Item = &str> {
        let clusters =
            self.runs.iter().take(1).flat_map(|run| &run.variants).map(|variant| variant.name.as_str());
        clusters.chain(self.epidemic.iter().map(|_| EpidemicRun::VARIANT))
    }

    /// The scenario of the first run.
    pub(crate) fn scenario_toml(&self) -> &str {
        let of_cluster = self.runs.first().and_then(|run| run.scenario_toml.as_deref());
        of_cluster.or(self.epidemic.as_ref().map(|run| run.scenario_toml.as_str())).unwrap_or_default()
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

impl<T> Sides<Option<T>> {
    /// `None` if a side has no value.
    pub(crate) fn transpose(self) -> Option<Sides<T>> {
        Some(Sides { old: self.old?, new: self.new? })
    }
}
