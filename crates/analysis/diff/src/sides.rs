//! The two sides of a comparison, and their runs.

use rumormill_metrics::{RunResult, VariantResult};

/// The runs of one cell of a matrix, or of a scenario without a matrix.
#[derive(Clone, Debug)]
pub struct ComparedCell {
    /// The settings that identify the cell. Empty without a matrix.
    pub name: String,
    /// The repetitions.
    pub runs: Vec<RunResult>,
}

impl ComparedCell {
    /// The variants of all runs that have this name.
    pub(crate) fn variants(&self, name: &str) -> Vec<VariantResult> {
        let all = self.runs.iter().flat_map(|run| &run.variants);
        all.filter(|variant| variant.name == name).cloned().collect()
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
