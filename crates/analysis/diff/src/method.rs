//! What can be compared between results of different method versions.

use rumormill_results::{Better, Conditions, Metric, Run, Statistic, metric};

use crate::{ComparedPoint, Sides};

/// What to do about a baseline that an older method has measured.
pub(crate) const RENEWAL: &str =
    "To renew the baseline, run its command again on the old code, with this version of rumormill.";

/// The relative difference up to which two write rates count as the same.
const SAME_RATE: f64 = 0.01;

/// The metrics that the two sides define differently, apart from those that only describe a run.
pub(crate) fn redefined(sides: &Sides<Vec<ComparedPoint>>) -> Vec<Metric> {
    let runs = || sides.iter().flatten().flat_map(ComparedPoint::runs);
    let newest = runs().map(|run| run.method_version).max().unwrap_or_default();
    let is_redefined = |metric: &Metric| {
        let is_outdated = |run: &Run| {
            let defined_in = run
                .metrics
                .get(*metric)
                .map(|value| if has_partial_seconds(run, *metric) { 3 } else { metric.defined_in(value) });
            defined_in.is_some_and(|version| (run.method_version + 1..=newest).contains(&version))
        };
        runs().any(is_outdated)
    };
    Metric::all().filter(|metric| metric.better != Better::Neither).filter(is_redefined).collect()
}

/// Whether this is a percentile of bandwidth for which, before method 3, parts of seconds counted as whole ones.
fn has_partial_seconds(run: &Run, metric: Metric) -> bool {
    let Conditions { faults, measured_seconds, .. } = &run.conditions;
    let changes_size = ["join", "leave", "crash", "restart"].iter().any(|kind| faults.contains_key(*kind));
    metric.base_name == metric::BANDWIDTH.base_name
        && metric.statistic.and_then(Statistic::quantile).is_some_and(|quantile| quantile < 1.0)
        && (changes_size || measured_seconds.fract() != 0.0)
}

/// Makes a run of the baseline lack these metrics.
pub(crate) fn remove(metrics: &[Metric], run: &mut Run) {
    run.discard(|row| metrics.contains(&row));
    run.metrics = run.metrics.iter().filter(|(metric, _)| !metrics.contains(metric)).collect();
}

/// The changes to rumormill itself that make two runs incomparable, one line each.
pub(crate) fn changes(runs: Sides<&Run>) -> Vec<String> {
    let Sides { old, new } = runs;
    let [older, newer] = if old.method_version <= new.method_version { [old, new] } else { [new, old] };
    let models = newer.conditions.revisions.iter().filter(|(_, version)| **version > older.method_version);
    let mut lines: Vec<_> =
        models.map(|(name, version)| format!("the {name} changed in method {version}")).collect();

    if let Some((before, now)) = older.conditions.fidelity.as_ref().zip(newer.conditions.fidelity.as_ref())
        && before != now
        && newer.conditions.is_default_fidelity
        && older.method_version < newer.method_version
        && old.labels.protocol == new.labels.protocol
    {
        lines.push(format!("the default fidelity changed from {before} to {now}"));
    }

    // Method 1 rounded the writes of each stage on its own.
    let [before, now] = [older, newer].map(|run| run.metrics.or_zero(metric::OFFERED));
    let has_stages = newer.origin.public_settings().iter().any(|setting| setting.key.starts_with("stage "));
    if older.method_version == 1
        && newer.method_version > 1
        && has_stages
        && (before - now).abs() > SAME_RATE * now
    {
        lines.push("the number of writes in short stages changed in method 2".to_owned());
    }
    lines
}
