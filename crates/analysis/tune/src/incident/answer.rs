//! The answer of the search for settings that prevent an incident.

use std::path::Path;

use rumormill_metrics::RunResult;
use rumormill_protocol::{Product, text::paragraph, units};
use rumormill_report::{IncidentOutcome, before_after, deaths};
use rumormill_scenario::import::{SettingsChange, nothing_in};

use super::{NOW, PROPOSED};
use crate::options::Limits;

/// The answer of a search.
pub(super) struct IncidentAnswer {
    /// The index of the proposed settings among the candidates.
    pub(super) proposed_index: usize,
    pub(super) current_results: Vec<RunResult>,
    pub(super) proposed: Vec<RunResult>,
    /// If no settings keep both limits: the nearest ones that can be kept, as options. Each entry is one possibility.
    pub(super) nearest: Vec<String>,
    /// The product, if only its authors can change the suspicion, and a sentence about the settings that users have.
    pub(super) fixed: Option<(&'static Product, String)>,
}

impl IncidentAnswer {
    /// The answer in one or more sentences.
    pub(super) fn headline(&self, change: &SettingsChange) -> String {
        let settings = match change.values.is_empty() {
            true => "Keep your settings.".to_owned(),
            false => format!("Change one setting: {}.", change.settings()),
        };
        let nearest = self.nearest.join(", or ");
        match &self.fixed {
            None if nearest.is_empty() => settings,
            Some((product, help)) if nearest.is_empty() => {
                let old = &change.values[0].old;
                let new = &change.values[0].new;
                let title = product.title;
                format!(
                    "{} keeps these limits. A suspicion multiplier of {new} instead of {old} would, but only the authors of {title} can change it.{help}",
                    nothing_in(product)
                )
            }
            _ => format!("No settings keep both limits. These limits can be kept: {nearest}. {settings}"),
        }
    }

    /// The answer as text. The results are below `home`.
    pub(super) fn text(&self, limits: Limits, change: &SettingsChange, home: &Path) -> String {
        let mut text = paragraph("", &self.headline(change)) + "\n";
        text += &paragraph("", &before_after(&self.current_results, &self.proposed, change));
        text += &self.table(limits);
        if !change.lines.is_empty() {
            text += &format!("\nLines for {}:\n{}", change.place, change.lines);
        }
        let current_path = home.join(NOW).display().to_string();
        let proposed = home.join(PROPOSED).display().to_string();
        text + &format!(
            "\nOne page with both results:\nrumormill report {current_path} {proposed} --picture page.pdf\n"
        )
    }

    /// The metrics of both results, and the limits.
    fn table(&self, limits: Limits) -> String {
        let current_outcome = IncidentOutcome::from_results(&self.current_results);
        let proposed = IncidentOutcome::from_results(&self.proposed);
        let mut text = row("", "now", "proposed", "limit");
        text += &row(
            "live nodes declared dead per incident",
            &deaths(current_outcome.deaths_per_run()),
            &deaths(proposed.deaths_per_run()),
            &deaths(limits.false_deaths),
        );
        text += &row(
            "all nodes know of a dead node, median",
            &units::seconds(current_outcome.detection_seconds),
            &units::seconds(proposed.detection_seconds),
            "",
        );
        text += &row(
            "the slowest detection",
            &units::seconds(current_outcome.slowest_detection),
            &units::seconds(proposed.slowest_detection),
            &units::seconds(limits.detection_seconds),
        );
        text +=
            &row("sent per node without faults", &current_outcome.quiet_rate(), &proposed.quiet_rate(), "");
        text + "\n"
    }
}

/// A row of the table, after a line break.
fn row(name: &str, now: &str, proposed: &str, limit: &str) -> String {
    format!("\n{name:<42}{now:>14}{proposed:>14}{limit:>10}").trim_end().to_owned()
}
