//! Zone-by-zone tables of traffic, delivery latency and false positives.

use rumormill_results::{Run, Unit, metric};

use super::{Priority, Table};

/// The tables of a run, which are empty without zones.
pub(super) fn tables(run: &Run) -> [Table; 4] {
    let zones = &run.details.zones;
    let mut arrivals =
        Table::with_labels(&format!("{}, first seed", run.labels.variant), zones.keys().cloned());
    let medians = zones.values().map(|zone| Some(zone.metrics.get(metric::CONVERGENCE)?.show(Unit::Seconds)));
    arrivals.column(["convergence", "p50"], medians);

    [
        arrivals,
        matrix(run, ["traffic from", "to"], bytes),
        matrix(run, ["delivery p50 from", "to"], delay),
        matrix(run, ["false positives in", "about"], false_positives),
    ]
}

/// A table with a `cell` for each pair of zones. The two `headings` introduce the rows and the columns.
fn matrix(run: &Run, headings: [&str; 2], cell: fn(&Run, &str, &str) -> Option<String>) -> Table {
    let zones = run.details.zones.keys();
    let mut table =
        Table::with_labels(&format!("{}: {}", run.labels.variant, headings[0]), zones.clone().cloned());
    for column in zones.clone() {
        table.ranked_column(
            Priority::High,
            [headings[1], column],
            zones.clone().map(|row| cell(run, row, column)),
        );
    }
    table
}

fn bytes(run: &Run, from: &str, to: &str) -> Option<String> {
    let bytes = *run.details.zones.get(from)?.sent_bytes.get(to)?;
    Some(Unit::Rate.show(bytes as f64 / run.conditions.measured_seconds))
}

fn delay(run: &Run, from: &str, to: &str) -> Option<String> {
    Some(Unit::Seconds.show(*run.details.zones.get(to)?.delivery_seconds.get(from)?))
}

/// The false positives as a fraction of all pairs of nodes.
fn false_positives(run: &Run, observer: &str, member: &str) -> Option<String> {
    let observers = &run.details.zones;
    let zone = observers.get(observer)?;
    // A node does not observe itself, so there are fewer pairs inside a zone.
    let all = zone.nodes * observers.get(member)?.nodes.saturating_sub(u64::from(observer == member));
    Some(Unit::Fraction.show(*zone.false_positives.get(member)? as f64 / all.max(1) as f64))
}
