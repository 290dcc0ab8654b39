//! What can be compared between results of different method versions.

use rumormill_results::{Conditions, Metric, Row, Statistic, metric};

use crate::Sides;

/// The relative difference up to which two write rates count as the same.
const SAME_RATE: f64 = 0.01;

/// Whether two rows define a metric differently.
pub(crate) fn is_redefined(rows: Sides<&Row>, metric: Metric) -> bool {
    let [older, newer] = by_age(rows);
    older.metrics.get(metric).is_some_and(|value| {
        let is_partial = older.cluster().is_some_and(|cluster| has_partial_seconds(cluster, metric));
        let defined_in = if is_partial { 3 } else { metric.defined_in(value) };
        version(older) < defined_in && defined_in <= version(newer)
    })
}

/// Whether this is a percentile of bandwidth for which, before method 3, parts of seconds counted as whole ones.
fn has_partial_seconds(Conditions { faults, measured_seconds, .. }: &Conditions, metric: Metric) -> bool {
    let changes_size = ["join", "leave", "crash", "restart"].iter().any(|kind| faults.contains_key(*kind));
    metric.base_name == metric::BANDWIDTH.base_name
        && metric.statistic.and_then(Statistic::quantile).is_some_and(|quantile| quantile < 1.0)
        && (changes_size || measured_seconds.fract() != 0.0)
}

/// The changes to rumormill itself that make two rows incomparable, one line each. `None` if a row has no result.
pub(crate) fn changes(rows: Sides<&Row>) -> Option<Vec<String>> {
    let [older, newer] = by_age(rows);
    let (setup, cluster) = newer.setup.as_ref().zip(newer.cluster())?;
    let models = cluster.revisions.iter().filter(|(_, revised_in)| **revised_in > version(older));
    let mut lines: Vec<_> =
        models.map(|(name, version)| format!("the {name} changed in method {version}")).collect();

    if let Some((before, now)) = older.cluster()?.fidelity.as_ref().zip(cluster.fidelity.as_ref())
        && before != now
        && cluster.is_default_fidelity
        && version(older) < version(newer)
        && older.setup.as_ref()?.protocol == setup.protocol
    {
        lines.push(format!("the default fidelity changed from {before} to {now}"));
    }

    // Method 1 rounded the writes of each stage on its own.
    let [before, now] = [older, newer].map(|row| row.metrics.or_zero(metric::OFFERED));
    let has_stages = setup.settings.iter().any(|setting| setting.key.starts_with("stage "));
    if version(older) == 1 && version(newer) > 1 && has_stages && (before - now).abs() > SAME_RATE * now {
        lines.push("the number of writes in short stages changed in method 2".to_owned());
    }
    Some(lines)
}

fn version(row: &Row) -> u32 {
    row.setup.as_ref().map_or(0, |setup| setup.method_version)
}

fn by_age(Sides { old, new }: Sides<&Row>) -> [&Row; 2] {
    if version(old) <= version(new) { [old, new] } else { [new, old] }
}
