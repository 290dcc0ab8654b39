//! The warning codes of any part of a result.

use rumormill_results::{LoadResult, Row, Run, RunEntry, Summary};

/// Lists exactly the codes that exist, which `the_reference_lists_every_warning_code` checks.
const REFERENCE: &str = include_str!("../../../../../docs/reference/verdicts.md");

pub(crate) trait Warnings {
    fn codes(&self) -> Vec<&str>;

    /// Whether there is a warning with this code. Panics if the program has no such code.
    #[track_caller]
    fn warns(&self, code: &str) -> bool {
        assert!(REFERENCE.contains(&format!("\n| `{code}`")), "`{code}` is not a warning code");
        self.codes().contains(&code)
    }
}

impl Warnings for Run {
    fn codes(&self) -> Vec<&str> {
        self.verdict.warnings.iter().map(|warning| warning.code.as_str()).collect()
    }
}

impl Warnings for RunEntry {
    fn codes(&self) -> Vec<&str> {
        self.warnings.iter().map(|warning| warning.code.as_str()).collect()
    }
}

impl Warnings for Summary {
    fn codes(&self) -> Vec<&str> {
        self.warnings.iter().map(|warning| warning.code.as_str()).collect()
    }
}

impl Warnings for Row {
    fn codes(&self) -> Vec<&str> {
        self.warnings.iter().map(String::as_str).collect()
    }
}

impl Warnings for LoadResult {
    fn codes(&self) -> Vec<&str> {
        self.warnings.iter().map(String::as_str).collect()
    }
}
