//! Checks whether two results can be compared.

use std::collections::BTreeSet;

use itertools::Itertools;
use rumormill_report::{
    Layout,
    layout::{Block, Fact},
};
use rumormill_results::{Conditions, Run, Setup, Status, Warning, code};
use rumormill_scenario::{KeyDifference, Protocols, differences, explicit_differences, key};

use crate::{Side, SideRow, Sides, method};

/// The error returned when invalid rows prevent a comparison, with one message per row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidResults(pub Vec<String>);

impl InvalidResults {
    /// Lays out the reasons with an `INVALID` status.
    pub fn layout(&self) -> Layout {
        let reasons = self.0.iter().map(|reason| Fact::new("not compared", reason)).collect();
        Layout {
            title: "Results that can't be compared".to_owned(),
            blocks: vec![Block::Facts(reasons)],
            status: Status::Invalid,
            ..Layout::default()
        }
    }
}

/// Checks that every row is valid. If `blames_nodes`, a new row may also be invalid through its nodes' own behavior,
/// because the baseline shows that the scenario can be measured.
pub(crate) fn check_validity(sides: &Sides<Side<'_>>, blames_nodes: bool) -> Result<(), InvalidResults> {
    let mut lines = Vec::new();
    for (name, side, blames_nodes) in [("OLD", &sides.old, false), ("NEW", &sides.new, blames_nodes)] {
        for SideRow { row, .. } in side.rows.iter().filter(|own| !own.row.status.is_valid()) {
            let reasons = Vec::from_iter(side.reasons().filter(|reason| reason.rows.contains(&row.name())));
            let is_defect = reasons.iter().all(|reason| code::NODE_DEFECTS.contains(&reason.code.as_str()));
            if !(blames_nodes && is_defect && !reasons.is_empty()) {
                let why = reasons.iter().map(|reason| format!(" {}: {}", reason.code, reason.text)).join("");
                let status = row.status.to_string().to_lowercase();
                lines.push(format!("{name} {} is {status}.{why}", row.name()));
            }
        }
    }
    if lines.is_empty() { Ok(()) } else { Err(InvalidResults(lines)) }
}

impl<'a> Side<'a> {
    /// The warnings that say why rows are invalid or incomplete.
    pub(crate) fn reasons(&self) -> impl Iterator<Item = &'a Warning> {
        let warnings = self.summary.warnings.iter();
        warnings.filter(|warning| warning.invalidates || warning.code == code::INTERRUPTED)
    }
}

/// The differences between the scenarios of two results, one line each.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettingDifferences {
    /// Differences in the variants, protocol or node settings, whose effect is what a comparison evaluates.
    pub node_settings: BTreeSet<String>,
    /// Differences in the cluster, network, workload or measurement method. Any of these makes the results
    /// incomparable.
    pub experiment_settings: BTreeSet<String>,
    /// Keys that differ only because the two rumormill builds have different defaults.
    pub default_settings: BTreeSet<String>,
    /// The experiment's differences that a new version of rumormill has caused.
    method_changes: BTreeSet<String>,
    /// Whether the length of the measured phase is among the experiment's differences.
    pub(crate) has_other_duration: bool,
}

/// The keys in which the scenarios of two rows differ. A summary only has those that aren't left to a default.
pub(crate) fn key_differences(rows: Sides<&SideRow<'_>>, protocols: &Protocols) -> Vec<KeyDifference> {
    let labels = ["in OLD", "in NEW"];
    if let Some((old, new)) = rows.old.origin.zip(rows.new.origin) {
        return differences(&old.scenario_toml, &new.scenario_toml, false, labels, protocols);
    }
    let settings = rows.map(|own| own.row.setup.as_ref().map_or(&[][..], |setup| &setup.settings));
    explicit_differences([settings.old, settings.new], labels)
}

impl SettingDifferences {
    /// One line for each difference.
    pub(crate) fn facts(&self) -> impl Iterator<Item = Fact> {
        let differing = self.experiment_settings.iter().chain(&self.node_settings);
        let defaults = self.default_settings.iter().map(|line| Fact::new("default", line));
        differing.map(|line| Fact::new("differs", line)).chain(defaults)
    }

    /// Whether only changes to rumormill itself keep the results from being compared.
    pub(crate) fn has_outdated_baseline(&self) -> bool {
        self.method_changes == self.experiment_settings
    }

    /// Records a difference that a new version of rumormill has caused.
    pub(crate) fn add_method_change(&mut self, line: String) {
        self.experiment_settings.insert(line.clone());
        self.method_changes.insert(line);
    }

    /// Records how the settings of two rows differ.
    pub(crate) fn add(&mut self, rows: Sides<&SideRow<'_>>, protocols: &Protocols) {
        let inputs = rows.map(|own| own.row.setup.as_ref().zip(own.row.cluster()));
        let Sides { old: Some((old, old_cluster)), new: Some((new, new_cluster)) } = inputs else {
            let line = format!("the settings of {} are unknown, so measure it again", rows.new.row.name());
            self.experiment_settings.insert(line);
            return;
        };
        let mut all = key_differences(rows, protocols);
        let has_other_protocol = all.iter().any(|difference| difference.path == "protocol");

        // Each sync strategy chooses a warm-up that suits its settings.
        let changes = method::changes(rows.map(|own| own.row)).unwrap_or_default();
        let has_own_warm_up = has_other_protocol
            || !changes.is_empty()
            || old.strategy.is_some() && all.iter().any(KeyDifference::is_node_setting);
        all.retain(|difference| {
            difference.path != "fidelity" && !(difference.path == "phases.warm_up" && has_own_warm_up)
        });

        let mut experiment = Vec::new();
        for difference in all {
            let is_default = rows.old.origin.zip(rows.new.origin).is_some_and(|(old, new)| {
                difference.is_changed_default([&old.changed_settings, &new.changed_settings])
            });
            match is_default {
                // Each protocol has its own keys.
                true if has_other_protocol && difference.is_node_setting() => {}
                true => self.default_settings.extend([difference.text]),
                false if difference.is_node_setting() => self.node_settings.extend([difference.text]),
                false => {
                    self.has_other_duration |= difference.path == key::MEASURE.path;
                    experiment.push(difference.text);
                }
            }
        }

        // Differences between the results usually follow from the scenarios, so don't list them twice.
        if experiment.is_empty() {
            // A load test chooses the duration of its steps, and a defect can end a run early.
            let has_duration = rows.new.row.step.is_none() && rows.new.row.status.is_valid();
            let both = conditions(old, old_cluster, has_duration).into_iter().zip(conditions(
                new,
                new_cluster,
                has_duration,
            ));
            experiment.extend(both.filter_map(|((what, old), (_, new))| Sides { old, new }.difference(what)));
        }
        self.experiment_settings.extend(experiment);

        if !changes.is_empty() {
            return changes.into_iter().for_each(|line| self.add_method_change(line));
        }

        // Only simulations have a fidelity, and it can differ between protocols because not all use QUIC.
        let lines = if old.protocol == new.protocol {
            &mut self.experiment_settings
        } else {
            &mut self.node_settings
        };
        let fidelities = old_cluster.fidelity.as_ref().zip(new_cluster.fidelity.as_ref());
        lines.extend(fidelities.and_then(|(old, new)| Sides { old, new }.difference("fidelity")));
    }
}

/// The experimental conditions that must match for metrics to be comparable.
fn conditions(setup: &Setup, cluster: &Conditions, has_duration: bool) -> [(&'static str, String); 5] {
    let Conditions { nodes, backend, clock, measured_seconds, .. } = cluster;
    [
        // What a later build has redefined is unknown.
        ("method_version", setup.method_version.max(Run::METHOD_VERSION).to_string()),
        ("the number of nodes", nodes.to_string()),
        ("the backend", backend.to_string()),
        ("the clock", clock.map_or("none".into(), |clock| clock.to_string())),
        (
            "the measured phase in seconds",
            format!("{:.0}", if has_duration { *measured_seconds } else { 0.0 }),
        ),
    ]
}
