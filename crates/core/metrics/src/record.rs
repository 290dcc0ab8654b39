use crate::{Environment, EpidemicRun, Histograms, NodeTraffic, RunResult, Span, StatusChanges, Verdict};

/// The recorded data of one variant that exporters need. It comes from a run or from its files.
#[derive(Clone, Debug, Default)]
pub struct Record {
    /// The distributions behind the summaries. Empty if their files are missing.
    pub histograms: Histograms,
    /// The time series.
    pub spans: Vec<Span>,
    /// The opinions of nodes about each other. `None` if the record comes from files, because no other file needs it.
    pub status_changes: Option<StatusChanges>,
    /// The traffic of each node. Empty if the record comes from files.
    pub nodes: Vec<NodeTraffic>,
}

/// Everything that one run produced.
#[derive(Clone, Debug)]
pub enum Measurement {
    /// A cluster's result, which has one variant, and the data behind it.
    Cluster(Box<RunResult>, Record),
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

    /// The machine and the program.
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

    /// The scenario file that repeats this run alone.
    pub fn scenario_toml(&self) -> &str {
        match self {
            Self::Cluster(run, _) => run.scenario_toml.as_deref().unwrap_or_default(),
            Self::Epidemic(run) => &run.scenario_toml,
        }
    }

    /// The text of `result.json`.
    pub fn json(&self) -> String {
        let text = match self {
            Self::Cluster(run, _) => serde_json::to_string_pretty(run),
            Self::Epidemic(run) => serde_json::to_string_pretty(run),
        };
        text.expect("a result is plain data") + "\n"
    }
}
