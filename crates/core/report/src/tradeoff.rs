//! The content of the page of the command `tune`.

/// The answer of `tune` as a page.
#[derive(Clone, Debug)]
pub struct Tradeoff {
    /// The title of the page.
    pub title: String,
    /// The answer in one or more sentences.
    pub headline: String,
    /// The lines of the configuration file. Empty without changes.
    pub lines: String,
    /// How to apply the lines, as a sentence. It can be empty.
    pub applied: String,
    /// A sentence that says what the model leaves out, if it simulates a product.
    pub leaves_out: Option<String>,
    /// The time for which false deaths are counted.
    pub per: Per,
    /// The settings with the best metrics, fastest detection first.
    pub tried: Vec<Candidate>,
}

/// The time for which false deaths are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Per {
    /// For conditions that do not change. Settings then differ most in their bytes.
    Hour,
    /// For a fault that happens once. Settings then differ most in their false deaths.
    Incident,
    /// For the time in which shards have no primary. Settings then differ most in their bytes.
    Failover,
}

/// One combination of settings.
#[derive(Clone, Debug)]
pub struct Candidate {
    /// The settings as text.
    pub settings: String,
    /// Time until all nodes know of a dead node, in seconds.
    pub detection_seconds: f64,
    /// Bytes sent per node and second.
    pub wire_bytes_per_second: f64,
    /// Live nodes that are declared dead, in the whole cluster.
    pub false_deaths: f64,
    /// Whether the metrics are estimates.
    pub is_estimate: bool,
    /// The role of the settings, which the chart shows beside their point.
    pub role: Option<Role>,
}

/// The settings that the page is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The current settings.
    Now,
    /// The recommended settings.
    Proposed,
}

impl Role {
    /// The role in texts.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Now => "now",
            Self::Proposed => "proposed",
        }
    }
}
