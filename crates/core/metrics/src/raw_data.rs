//! A run's result together with the data that exporters need.

use crate::{
    Environment, EpidemicRun, Histograms, NodeTraffic, RunResult, SeriesInterval, StatusChanges, Verdict,
};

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
pub enum Measurement {
    /// A cluster's result, which has one variant, and the data behind it.
    Cluster(Box<RunResult>, RawData),
    /// An epidemic's result.
    Epidemic(Box<EpidemicRun>),
}

impl Measurement {
    /// The name of the variant.
    pub fn variant(&self) -> &str {
        match self {
            Self::Cluster(run, _) => &run.variants[0].name,
            Self::Epidemic(_) => EpidemicRun::VARIANT,
        }
    }

    /// The seed of the run.
    pub fn seed(&self) -> u64 {
        match self {
            Self::Cluster(run, _) => run.seed,
            Self::Epidemic(run) => run.seed,
        }
    }

    /// Whether the metrics can be trusted.
    pub fn verdict(&self) -> &Verdict {
        match self {
            Self::Cluster(run, _) => &run.verdict,
            Self::Epidemic(run) => &run.verdict,
        }
    }

    /// The machine and build that produced the result.
    pub fn environment(&self) -> &Environment {
        match self {
            Self::Cluster(run, _) => &run.environment,
            Self::Epidemic(run) => &run.environment,
        }
    }

    /// The scenario's name.
    pub fn scenario(&self) -> &str {
        match self {
            Self::Cluster(run, _) => &run.scenario,
            Self::Epidemic(run) => &run.scenario,
        }
    }

    /// The scenario file that reproduces just this run.
    pub fn scenario_toml(&self) -> &str {
        match self {
            Self::Cluster(run, _) => run.scenario_toml.as_deref().unwrap_or_default(),
            Self::Epidemic(run) => &run.scenario_toml,
        }
    }

    /// Serializes the result as `result.json`.
    pub fn json(&self) -> String {
        let text = match self {
            Self::Cluster(run, _) => serde_json::to_string_pretty(run),
            Self::Epidemic(run) => serde_json::to_string_pretty(run),
        };
        text.expect("serialization cannot fail") + "\n"
    }
}
