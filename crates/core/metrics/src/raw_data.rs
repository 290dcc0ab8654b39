//! A run's result together with the data that exporters need.

use crate::{Histograms, NodeTraffic, RunResult, SeriesInterval, StatusChanges};

/// The recorded data of one variant that exporters need. It comes from a run or from its files.
#[derive(Clone, Debug, Default)]
pub struct RawData {
    /// The distributions behind the summaries. Empty if their files are missing.
    pub histograms: Histograms,
    /// The time series.
    pub time_series: Vec<SeriesInterval>,
    /// Membership status changes. `None` if the raw data was loaded from disk, since no other export depends
    /// on them.
    pub status_changes: Option<StatusChanges>,
    /// The traffic of each node. Empty if the raw data comes from files.
    pub nodes: Vec<NodeTraffic>,
}

/// Everything that one run produced.
#[derive(Clone, Debug)]
pub struct Measurement {
    /// The result, which has one variant.
    pub result: RunResult,
    /// The data behind it.
    pub raw_data: RawData,
}

impl Measurement {
    /// The name of the variant.
    pub fn variant(&self) -> &str {
        &self.result.variants[0].name
    }

    /// The scenario file that reproduces just this run.
    pub fn scenario_toml(&self) -> &str {
        self.result.scenario_toml.as_deref().unwrap_or_default()
    }

    /// Serializes the result as `result.json`.
    pub fn json(&self) -> String {
        serde_json::to_string_pretty(&self.result).expect("serialization cannot fail") + "\n"
    }
}
