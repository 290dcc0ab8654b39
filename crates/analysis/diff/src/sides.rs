//! The two sides of a comparison, and their runs.

use std::{path::PathBuf, sync::Arc};

use itertools::Itertools;
use rumormill_results::{Metrics, Origin, Parameter, Point, Run};
use rumormill_scenario::Matrix;

/// A run without its histograms and time series, which take a hundred times its memory.
#[derive(Clone, Debug)]
pub struct SavedRun {
    /// The content of its `result.json`.
    pub run: Run,
    /// Where the rest is saved, if anywhere.
    pub directory: Option<PathBuf>,
    /// The metrics of its whole row, as the summary saved them.
    pub row_metrics: Arc<Metrics>,
}

impl SavedRun {
    /// Drops the scenario and the breakdowns, which a comparison only takes from the first run of a row.
    pub fn keep_only_as_repetition(&mut self) {
        let Run { origin, details, .. } = &mut self.run;
        *origin = Origin::default();
        details.faults = Vec::new();
        details.stages = Vec::new();
        details.anomalies = Vec::new();
        details.zones.clear();
        details.fleet = None;
    }
}

impl From<Run> for SavedRun {
    /// A run that makes up a row on its own.
    fn from(run: Run) -> Self {
        Self { row_metrics: Arc::new(run.metrics.clone()), run, directory: None }
    }
}

/// The runs at one sweep point, or all runs of a result without a sweep.
#[derive(Clone, Debug, Default)]
pub struct ComparedPoint {
    /// The name used to pair points across sides. Empty outside a sweep.
    pub name: String,
    /// The values of the swept parameters.
    pub point: Point,
    /// The runs of all variants and seeds.
    pub saved: Vec<SavedRun>,
    /// What its side is called, unless that is `old` or `new`.
    pub side_name: Option<String>,
}

/// Formats a variant name, prefixed with its sweep point if it has one.
pub(crate) fn row_name(point: &str, variant: &str) -> String {
    if point.is_empty() { variant.to_owned() } else { format!("{point}, {variant}") }
}

impl ComparedPoint {
    /// Groups runs by their point. A run that lacks a swept key is listed under each of its values.
    pub fn group(runs: Vec<SavedRun>) -> Vec<Self> {
        let parameters = Parameter::varied_by(runs.iter().map(|saved| &saved.run.labels.point));

        let mut points: Vec<Self> = Vec::new();
        for saved in runs {
            for point in completions(&saved.run.labels.point, &parameters) {
                match points.iter_mut().find(|group| group.point == point) {
                    Some(group) => group.saved.push(saved.clone()),
                    None => points.push(Self {
                        name: point.to_string(),
                        point,
                        saved: vec![saved.clone()],
                        side_name: None,
                    }),
                }
            }
        }
        points
    }

    /// The runs of all variants and seeds.
    pub fn runs(&self) -> impl Iterator<Item = &Run> {
        self.saved.iter().map(|saved| &saved.run)
    }

    /// The names of the variants.
    pub fn variant_names(&self) -> impl Iterator<Item = &str> {
        self.runs().map(|run| run.labels.variant.as_str()).unique()
    }

    /// The first run of a variant, which has its scenario.
    pub(crate) fn first_run_of(&self, variant: &str) -> Option<&Run> {
        self.runs().find(|run| run.labels.variant == variant)
    }

    /// The runs of a variant, ordered by seed.
    pub(crate) fn runs_of(&self, variant: &str) -> Vec<&Run> {
        let mut runs: Vec<_> = self.runs().filter(|run| run.labels.variant == variant).collect();
        runs.sort_by_key(|run| run.seed);
        runs
    }
}

/// Extends a point with every combination of the parameters that it lacks.
fn completions(point: &Point, parameters: &[Parameter]) -> Vec<Point> {
    let mut points = vec![point.clone()];
    for Parameter { key, values, .. } in parameters.iter().filter(|own| point.value(&own.key).is_empty()) {
        let extended = points.iter().flat_map(|point| {
            values.iter().map(|value| point.pairs().chain([(key.as_str(), value.clone())]).collect())
        });
        // Only a forged result can exceed the limit.
        points = extended.take(Matrix::MAX_CASES).collect();
    }
    points
}

/// A value for each side of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sides<T> {
    /// The value of the old result, or of the first setting.
    pub old: T,
    /// The value of the new result, or of the second setting.
    pub new: T,
}

impl<T> From<[T; 2]> for Sides<T> {
    fn from([old, new]: [T; 2]) -> Self {
        Self { old, new }
    }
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

impl<T: PartialEq + std::fmt::Display> Sides<T> {
    /// Says how the sides differ in `what`, if they do.
    pub(crate) fn difference(&self, what: &str) -> Option<String> {
        (self.old != self.new).then(|| format!("{what} is {} in OLD and {} in NEW", self.old, self.new))
    }
}
