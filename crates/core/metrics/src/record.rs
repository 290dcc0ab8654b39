use rumormill_metrics::{Histograms, NodeTraffic, Opinions, RunResult, Span};

use crate::csv::field;

/// The recorded data of one variant that exporters need. It comes from a run or from its files.
#[derive(Clone, Debug, Default)]
pub struct Record {
    /// The distributions behind the summaries. Empty for old results.
    pub histograms: Histograms,
    /// The time series.
    pub spans: Vec<Span>,
    /// What nodes believed about each other. `None` if the record comes from files, because no other file needs it.
    pub opinions: Option<Opinions>,
    /// The traffic of each node. Empty if the record comes from files.
    pub nodes: Vec<NodeTraffic>,
}

impl Record {
    /// The record of the variant with this name. The name can also have the apostrophe that [`field`] adds.
    pub(crate) fn of<'a>(name: &str, result: &RunResult, records: &'a mut [Self]) -> Option<&'a mut Self> {
        let mut names = result.variants.iter().map(|variant| &variant.name);
        records.get_mut(names.position(|other| other == name || field(other) == field(name))?)
    }
}
