//! Checks whether two results can be compared.

use std::collections::{BTreeMap, BTreeSet};

use rumormill_metrics::{ReplicationResult, RunResult, VariantResult, Verdict};
use rumormill_protocol::units;
use rumormill_report::{
    Layout, Status,
    layout::{Block, Fact},
    summary::is_secret,
};
use rumormill_scenario::{KeyDifference, Protocols, differences};

use crate::{ComparedPoint, Sides, sides::row_name};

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
            differences(only.scenario_toml(), point.scenario_toml(), false, [""; 2], protocols).len()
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
            point
                .runs
                .iter_mut()
                .for_each(|run| run.variants.retain_mut(|variant| rename(&mut variant.name, names)));
        }

        if let Some((old, new)) = old.runs.first().zip(new.runs.first()) {
            differing.add(old, new, protocols);
        }
    }

    for lines in
        [&mut differing.node_settings, &mut differing.experiment_settings, &mut differing.default_settings]
    {
        let mut seen = BTreeSet::new();
        lines.retain(|line| seen.insert(line.clone()));
    }
    differing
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
    /// Records how the settings of two runs differ.
    fn add(&mut self, old: &RunResult, new: &RunResult, protocols: &Protocols) {
        let scenarios = old.scenario_toml.as_ref().zip(new.scenario_toml.as_ref());
        let mut all = scenarios
            .map(|(old, new)| differences(old, new, false, ["in OLD", "in NEW"], protocols))
            .unwrap_or_default();
        let changed = old.changed_settings.as_deref().zip(new.changed_settings.as_deref());
        let has_other_protocol = all.iter().any(|difference| difference.path == "protocol");
        let count_before = self.experiment_settings.len();

        // Only the fidelity that a run actually used matters, and real nodes use none.
        all.retain(|difference| difference.path != "fidelity");

        // A variant's own strategy and warm-up override those in the shared scenario.
        let paired = paired_replication(old, new);
        let has_same_strategies = paired.iter().all(|sides| sides.old.strategy == sides.new.strategy);
        if !paired.is_empty() {
            all.retain(|difference| {
                difference.path != "phases.warm_up"
                    && !(difference.path == "node.sync" && has_same_strategies)
            });
        }
        if has_other_protocol {
            all.retain(|difference| difference.path != "phases.warm_up");
        }

        // Different node settings can require a different warm-up, so report it only if they match.
        if has_same_strategies
            && !all.iter().any(KeyDifference::is_node_setting)
            && let Some(sides) = paired.iter().find(|sides| sides.old.warm_up_us != sides.new.warm_up_us)
        {
            let [old, new] = [sides.old, sides.new].map(|side| units::duration_us(side.warm_up_us));
            self.experiment_settings.push(format!("phases.warm_up is {old} in OLD and {new} in NEW"));
        }

        for difference in all {
            let is_default = changed.is_some_and(|(old, new)| difference.is_changed_default([old, new]));
            let lines = match is_default {
                // Each protocol has its own keys.
                true if has_other_protocol && difference.is_node_setting() => continue,
                true => &mut self.default_settings,
                false if difference.is_node_setting() => &mut self.node_settings,
                false => &mut self.experiment_settings,
            };
            lines.push(if is_secret(&difference.path) { difference.path } else { difference.text });
        }

        // Differences between the results usually follow from the scenarios, so don't list them twice.
        if self.experiment_settings.len() == count_before {
            self.experiment_settings.extend(run_differences(old, new));
        }
        self.add_fidelities(old, new);
    }

    /// Records differences in fidelity. They are expected between protocols, because not all use QUIC.
    fn add_fidelities(&mut self, old: &RunResult, new: &RunResult) {
        for variant in &old.variants {
            if let Some(other) = new.variants.iter().find(|other| other.name == variant.name)
                && let (Some(old), Some(new)) = (&variant.fidelity, &other.fidelity)
                && old != new
            {
                let lines = if variant.protocol == other.protocol {
                    &mut self.experiment_settings
                } else {
                    &mut self.node_settings
                };
                lines.push(format!("fidelity is {old} in OLD and {new} in NEW"));
            }
        }
    }
}

/// Pairs the replication results of the variants present in both runs.
fn paired_replication<'a>(old: &'a RunResult, new: &'a RunResult) -> Vec<Sides<&'a ReplicationResult>> {
    let pair = |variant: &'a VariantResult| {
        let other = new.variants.iter().find(|other| other.name == variant.name)?;
        Some(Sides { old: variant.replication.as_ref()?, new: other.replication.as_ref()? })
    };
    old.variants.iter().filter_map(pair).collect()
}

/// Checks that all runs of both results are valid.
pub(crate) fn check_verdicts(old: &[ComparedPoint], new: &[ComparedPoint]) -> Result<(), InvalidResults> {
    let mut lines = Vec::new();
    for (side, points) in [("OLD", old), ("NEW", new)] {
        for point in points {
            let seeds = point.runs.iter().enumerate();
            let verdicts = seeds.flat_map(|(index, run)| {
                run.variants.iter().map(move |variant| (index, variant.name.as_str(), &variant.verdict))
            });

            for (index, variant, Verdict { status, reasons, .. }) in verdicts {
                if !status.is_valid() {
                    let why: String =
                        reasons.iter().map(|reason| format!(" {}: {}", reason.code, reason.text)).collect();
                    lines.push(format!("{side} {variant}{} is {status}.{why}", run_name(point, index)));
                }
            }
        }
    }

    if lines.is_empty() { Ok(()) } else { Err(InvalidResults(lines)) }
}

fn run_name(point: &ComparedPoint, index: usize) -> String {
    let name = if point.name.is_empty() { String::new() } else { format!(" {}", point.name) };
    if point.runs.len() > 1 { format!("{name} repetition {}", index + 1) } else { name }
}

fn run_differences(old: &RunResult, new: &RunResult) -> Vec<String> {
    let mut facts = vec![
        ("schema_version".to_owned(), Sides { old, new }.map(|run| run.schema_version.to_string())),
        ("method_version".to_owned(), Sides { old, new }.map(|run| run.method_version.to_string())),
        ("the backend".to_owned(), Sides { old, new }.map(|run| run.backend.to_string())),
    ];
    for variant in &old.variants {
        let Some(other) = new.variants.iter().find(|other| other.name == variant.name) else { continue };
        for ((what, old), (_, new)) in conditions(variant).into_iter().zip(conditions(other)) {
            facts.push((format!("{what} of \"{}\"", variant.name), Sides { old, new }));
        }
    }

    facts.retain(|(_, Sides { old, new })| old != new);
    facts
        .iter()
        .map(|(what, Sides { old, new })| format!("{what} is {old} in OLD and {new} in NEW"))
        .collect()
}

/// The experimental conditions that must match for metrics to be comparable.
fn conditions(variant: &VariantResult) -> [(&'static str, String); 5] {
    [
        ("the number of nodes", variant.nodes.to_string()),
        ("the backend", variant.backend.map_or("none".into(), |backend| backend.to_string())),
        ("the clock", variant.clock.map_or("none".into(), |clock| clock.to_string())),
        ("the IP version", u8::from(variant.ip).to_string()),
        ("the measured phase in seconds", format!("{:.0}", variant.measured_seconds)),
    ]
}
