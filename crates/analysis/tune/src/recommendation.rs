//! The answer of a search, with its files.

use std::path::PathBuf;

use rumormill_harness::Error;
use rumormill_report::{PAGE, Tradeoff, tradeoff_page};
use rumormill_sweep::files::NewDirectory;

/// The answer of a search. Its files are removed unless [`save`](Self::save) is called.
pub struct Recommendation {
    /// The proposed settings with their metrics, as text for a terminal.
    pub text: String,
    /// Whether users of the product can choose settings that keep the limits.
    pub keeps_limits: bool,
    /// The tested settings with their metrics.
    pub page: Tradeoff,
    pub(crate) home: NewDirectory,
}

impl Recommendation {
    /// Writes a page with other settings, and moves all files to their place. Returns the path of the page.
    ///
    /// # Errors
    /// If a file cannot be written or moved.
    pub fn save(&self) -> Result<PathBuf, Error> {
        self.home.staging.write(PAGE, tradeoff_page(&self.page).as_bytes())?;
        self.home.finish()?;
        Ok(self.home.path().join(PAGE))
    }
}
