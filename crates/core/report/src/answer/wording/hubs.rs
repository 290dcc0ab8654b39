//! Sentences about nodes that send far more than the mean.

use itertools::Itertools;
use rumormill_results::{Hub, SummaryKind, metric, text::list, units::pluralize};

use super::phrases::{MAX_NAMED_ROWS, amount, subject};
use crate::{
    answer::{Answer, Figure},
    evidence::busiest_node,
    format::{ratio, row_name},
};

impl<'a> Answer<'a> {
    /// The hub that the title names: one that is outsized, or that the finding's figures would hide.
    fn title_hub(&self) -> Option<Hub<'a>> {
        let named = self.named_metrics();
        let is_hidden = named.contains(&metric::BANDWIDTH) && !named.contains(&metric::BANDWIDTH_NODE_MAX);
        // The title of a diff or a load test has no room for a sentence about one row.
        self.hub.filter(|hub| self.summary.kind == SummaryKind::Runs && (is_hidden || hub.is_outsized()))
    }

    pub(super) fn named_hub(&self) -> Option<String> {
        let hub = self.title_hub()?;
        let mut who = "The busiest node".to_owned();
        if self.summary.rows.len() > 1 {
            who += &format!(" of {}", subject(self.summary, hub.row));
        }
        if let Some(name) = busiest_node(hub.run) {
            who += &format!(", {name},");
        }
        let bandwidth = amount(&Figure::of(hub.row, metric::BANDWIDTH_NODE_MAX)?);
        Some(format!("{who} sends {bandwidth}, which is {} the mean", ratio(hub.factor)))
    }

    /// The outsized hubs of the rows that the title leaves out, starting with the worst. Empty if there are none.
    pub(crate) fn other_hubs(&self) -> String {
        let summary = self.summary;
        let named = self.title_hub().map(|hub| hub.row.name());
        let rows =
            summary.reported_rows().into_iter().map(|(_, row)| row).filter(|row| Some(row.name()) != named);
        let mut hubs = rows.filter_map(|row| summary.hub(row)).filter(Hub::is_outsized).collect_vec();
        hubs.sort_by(|left, right| right.factor.total_cmp(&left.factor));

        let parameters = summary.parameters();
        let mut phrases = Vec::new();
        for hub in hubs.iter().take(MAX_NAMED_ROWS) {
            let mut phrase = format!(
                "{} sends {} the mean",
                busiest_node(hub.run).unwrap_or("a node".to_owned()),
                ratio(hub.factor)
            );
            if summary.rows.len() > 1 {
                phrase += &format!(" ({})", row_name(summary, hub.row, &parameters));
            }
            phrases.push(phrase);
        }
        if hubs.len() > phrases.len() {
            let rows = pluralize((hubs.len() - phrases.len()) as u64, "more row has", "more rows have");
            phrases.push(format!("{rows} such a node"));
        }
        list(&phrases)
    }
}
