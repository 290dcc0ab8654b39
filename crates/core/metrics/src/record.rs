use crate::{Histograms, NodeTraffic, Opinions, Span};

/// The recorded data of one variant that exporters need. It comes from a run or from its files.
#[derive(Clone, Debug, Default)]
pub struct Record {
    /// The distributions behind the summaries. Empty if their files are missing.
    pub histograms: Histograms,
    /// The time series.
    pub spans: Vec<Span>,
    /// The opinions of nodes about each other. `None` if the record comes from files, because no other file needs it.
    pub opinions: Option<Opinions>,
    /// The traffic of each node. Empty if the record comes from files.
    pub nodes: Vec<NodeTraffic>,
}
