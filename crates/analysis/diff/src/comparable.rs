//! Checks whether two results can be compared.

use std::collections::{BTreeMap, BTreeSet};

use rumormill_report::{
    Layout,
    layout::{Block, Fact},
};
use rumormill_results::{Conditions, Run, Status, text::list};
use rumormill_scenario::{KeyDifference, Protocols, differences, explicit_differences, key};

use crate::{ComparedPoint, Sides, method, sides::row_name};

/// The error returned when invalid runs prevent a comparison, with one message per run.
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

/// The differences between the scenarios of two results, one line each.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettingDifferences {
    /// Differences in the variants, protocol or node settings, whose effect is what a comparison evaluates.
    pub node_settings: Vec<String>,
    /// Differences in the cluster, network, workload or measurement method. Any of these makes the results
    /// incomparable.
    pub experiment_settings: Vec<String>,
    /// Those of them that a new version of rumormill has caused.
    pub method_changes: Vec<String>,
    /// Whether the length of the measured phase is one of those.
    pub has_other_duration: bool,
    /// Keys that differ only because the two rumormill builds have different defaults.
    pub default_settings: Vec<String>,
    /// The variants that only the old side has, each with its sweep point.
    pub vanished_rows: Vec<String>,
}

/// Pairs sweep points and variants across the two sides, drops unmatched ones, and returns the settings that
/// differ.
pub(crate) fn pair(sides: &mut Sides<Vec<ComparedPoint>>, protocols: &Protocols) -> SettingDifferences {
    let mut differing = SettingDifferences::default();
    if let ([only], many) | (many, [only]) = (&mut sides.old[..], &mut sides.new[..]) {
        // When one side is a single point, pair it with the most similar point of the sweep.
        many.sort_by_cached_key(|point| {
            Some(key_differences(only.runs().next()?, point.runs().next()?, protocols).len())
        });
    }

    let points = sides.as_ref().map(|points| points.iter().map(|point| point.name.clone()).collect());
    let points = NamePairs::new(&points, "sweep point", &mut differing.experiment_settings);
    sides.old.retain_mut(|point| rename(&mut point.name, &points.old));
    sides.new.retain_mut(|point| rename(&mut point.name, &points.new));

    for old in &mut sides.old {
        let Some(new) = sides.new.iter_mut().find(|new| new.name == old.name) else { continue };
        let names =
            Sides { old: &*old, new: &*new }.map(|point| point.variant_names().map(str::to_owned).collect());
        let variants = NamePairs::new(&names, "variant", &mut differing.node_settings);
        let vanished = names.old.iter().filter(|name| !variants.old.contains_key(*name));
        differing.vanished_rows.extend(vanished.map(|name| row_name(&old.name, name)));

        for (point, names) in [(&mut *old, &variants.old), (&mut *new, &variants.new)] {
            point.saved.retain_mut(|saved| rename(&mut saved.run.labels.variant, names));
        }

        for name in variants.old.values() {
            if let Some((old, new)) = old.first_run_of(name).zip(new.first_run_of(name)) {
                differing.add(old, new, protocols);
            }
        }
    }

    differing.deduplicate();
    differing
}

/// The keys in which the scenarios of two runs differ. A summary only has those that aren't left to a default.
fn key_differences(old: &Run, new: &Run, protocols: &Protocols) -> Vec<KeyDifference> {
    let labels = ["in OLD", "in NEW"];
    if old.origin.is_complete() && new.origin.is_complete() {
        differences(&old.origin.scenario_toml, &new.origin.scenario_toml, false, labels, protocols)
    } else {
        explicit_differences([&old.origin.public_settings(), &new.origin.public_settings()], labels)
    }
}

/// Maps each side's names to the name shared by the pair.
pub(crate) type NamePairs = Sides<BTreeMap<String, String>>;

impl NamePairs {
    /// Pairs equal names, or all names by position if none are equal. Unmatched names are reported in `lines`.
    pub(crate) fn new(names: &Sides<Vec<String>>, noun: &str, lines: &mut Vec<String>) -> Self {
        let is_common = |name: &&String| names.iter().all(|side| side.contains(name));
        let mut name_pairs = names.as_ref().map(|side| {
            side.iter().filter(is_common).map(|name| (name.clone(), name.clone())).collect::<BTreeMap<_, _>>()
        });

        let is_by_position = name_pairs.old.is_empty();
        for (old, new) in names.old.iter().zip(&names.new).filter(|_| is_by_position) {
            let both = if old.is_empty() || new.is_empty() {
                format!("{old}{new}")
            } else {
                format!("{old} → {new}")
            };
            name_pairs.old.insert(old.clone(), both.clone());
            name_pairs.new.insert(new.clone(), both);
        }

        for (side, all, paired) in
            [("OLD", &names.old, &name_pairs.old), ("NEW", &names.new, &name_pairs.new)]
        {
            lines.extend(
                all.iter()
                    .filter(|name| !paired.contains_key(*name))
                    .map(|name| format!("only {side} has the {noun} {name}")),
            );
        }
        name_pairs
    }
}

/// Replaces `name` with its pair's name, or returns `false` if it is unmatched.
fn rename(name: &mut String, pairs: &BTreeMap<String, String>) -> bool {
    pairs.get(name).map(|pair| name.clone_from(pair)).is_some()
}

impl SettingDifferences {
    /// One line for each difference.
    pub(crate) fn facts(&self) -> impl Iterator<Item = Fact> {
        let differing = self.experiment_settings.iter().chain(&self.node_settings);
        let defaults = self.default_settings.iter().map(|line| Fact::new("default", line));
        differing.map(|line| Fact::new("differs", line)).chain(defaults)
    }

    /// The title and the remedy, if only changes to rumormill itself keep the results from being compared.
    pub(crate) fn outdated_baseline(&self) -> Option<(String, String)> {
        let changes = &self.method_changes;
        (!changes.is_empty() && *changes == self.experiment_settings)
            .then(|| (format!("Not comparable: {}", list(changes)), method::RENEWAL.to_owned()))
    }

    /// Records a difference that a new version of rumormill has caused.
    pub(crate) fn add_method_change(&mut self, line: String) {
        self.experiment_settings.push(line.clone());
        self.method_changes.push(line);
    }

    /// Removes the lines that several rows have in common.
    pub(crate) fn deduplicate(&mut self) {
        let Self { node_settings, experiment_settings, method_changes, default_settings, .. } = self;
        for lines in [node_settings, experiment_settings, method_changes, default_settings] {
            let mut seen = BTreeSet::new();
            lines.retain(|line| seen.insert(line.clone()));
        }
    }

    /// Records how the settings of two runs differ.
    pub(crate) fn add(&mut self, old: &Run, new: &Run, protocols: &Protocols) {
        let mut all = key_differences(old, new, protocols);
        let has_other_protocol = all.iter().any(|difference| difference.path == "protocol");

        // Each sync strategy chooses a warm-up that suits its settings.
        let changes = method::changes(Sides { old, new });
        let has_own_warm_up = has_other_protocol
            || !changes.is_empty()
            || old.details.strategy.is_some() && all.iter().any(KeyDifference::is_node_setting);
        all.retain(|difference| {
            difference.path != "fidelity" && !(difference.path == "phases.warm_up" && has_own_warm_up)
        });

        let count_before = self.experiment_settings.len();
        for difference in all {
            let is_default =
                difference.is_changed_default([&old.origin.changed_settings, &new.origin.changed_settings]);
            let lines = match is_default {
                // Each protocol has its own keys.
                true if has_other_protocol && difference.is_node_setting() => continue,
                true => &mut self.default_settings,
                false if difference.is_node_setting() => &mut self.node_settings,
                false => {
                    self.has_other_duration |= difference.path == key::MEASURE.path;
                    &mut self.experiment_settings
                }
            };
            lines.push(difference.text);
        }

        // Differences between the results usually follow from the scenarios, so don't list them twice.
        if self.experiment_settings.len() == count_before {
            for ((what, old), (_, new)) in conditions(old).into_iter().zip(conditions(new)) {
                self.experiment_settings.extend(Sides { old, new }.difference(what));
            }
        }

        if !changes.is_empty() {
            return changes.into_iter().for_each(|line| self.add_method_change(line));
        }

        // Only simulations have a fidelity, and it can differ between protocols because not all use QUIC.
        let lines = if old.labels.protocol == new.labels.protocol {
            &mut self.experiment_settings
        } else {
            &mut self.node_settings
        };
        let fidelities = old.conditions.fidelity.as_ref().zip(new.conditions.fidelity.as_ref());
        lines.extend(fidelities.and_then(|(old, new)| Sides { old, new }.difference("fidelity")));
    }
}

/// Checks that all runs of both results are valid.
pub(crate) fn check_verdicts(old: &[ComparedPoint], new: &[ComparedPoint]) -> Result<(), InvalidResults> {
    let mut lines = Vec::new();
    for (side, points) in [("OLD", old), ("NEW", new)] {
        for run in points.iter().flat_map(ComparedPoint::runs).filter(|run| !run.verdict.status.is_valid()) {
            let name = run.labels.point.row_name(&run.labels.variant);
            let why: String =
                run.verdict.reasons().map(|reason| format!(" {}: {}", reason.code, reason.text)).collect();
            lines.push(format!("{side} {name} with seed {} is {}.{why}", run.seed, run.verdict.status));
        }
    }

    if lines.is_empty() { Ok(()) } else { Err(InvalidResults(lines)) }
}

/// The experimental conditions that must match for metrics to be comparable.
fn conditions(run: &Run) -> [(&'static str, String); 5] {
    let Conditions { nodes, backend, clock, measured_seconds, .. } = &run.conditions;
    [
        // What a later build has redefined is unknown.
        ("method_version", run.method_version.max(Run::METHOD_VERSION).to_string()),
        ("the number of nodes", nodes.to_string()),
        ("the backend", backend.to_string()),
        ("the clock", clock.map_or("none".into(), |clock| clock.to_string())),
        ("the measured phase in seconds", format!("{measured_seconds:.0}")),
    ]
}
