//! Sentences about one row.

use rumormill_results::{Row, Statistic, Summary, Unit, metric};
use rumormill_scenario::FaultKind;

use super::phrases::{action, amount, circumstances, gossip, is_cluster_size, nodes, settings};
use crate::answer::Figure;

pub(super) fn statement(summary: &Summary, figure: &Figure<'_>) -> String {
    let Figure { row, metric, .. } = *figure;
    let value = amount(figure);
    let has_only_crashes =
        row.cluster().is_some_and(|cluster| cluster.faults.keys().eq([FaultKind::Crash.name()]));
    if metric == metric::ELECTION_LATENCY && has_only_crashes && summary.rows.len() == 1 {
        return format!("After the leader crashes, {} elect a new one in a median of {value}", nodes(row));
    }

    let name = long_name(summary, row);
    let claim = match (metric, action(metric)) {
        (metric::BANDWIDTH, _) => format!("{name} sends an average of {value} per node"),
        (_, Some(action)) if metric.statistic == Some(Statistic::P50) => {
            format!("{name} {action} in a median of {value}")
        }
        (_, Some(action)) => format!("{name} {action} in {value}"),
        (_, None) => format!("{} is {value} for {name}", metric.noun()),
    };
    let cost = match metric {
        metric::CATCH_UP => {
            Figure::of(row, metric::CATCH_UP_BYTES).map(|own| format!(", for {} per node", amount(&own)))
        }
        metric::CONVERGENCE_P99 => spike_recovery(row).map(|recovery| format!(", which {recovery}")),
        _ => None,
    };
    format!("{}, {claim}{}", circumstances(row), cost.unwrap_or_default())
}

/// The slowest recovery from a spike of writes. Only the first run has stages.
fn spike_recovery(row: &Row) -> Option<String> {
    let spikes = row.stages.iter().filter(|stage| stage.is_spike && stage.metrics.count(metric::WRITES) > 0);
    let times: Option<Vec<_>> = spikes.map(|stage| stage.metrics.exact(metric::BACKLOG_RECOVERY)).collect();
    let outcome = match times {
        Some(times) => format!("recovers in {}", Unit::Seconds.show(times.into_iter().reduce(f64::max)?)),
        None => "never recovers".to_owned(),
    };
    Some(if row.samples.runs > 1 { format!("{outcome} in the first run") } else { outcome })
}

fn long_name(summary: &Summary, row: &Row) -> String {
    let name = if row.strategy() == Some(&row.variant) { gossip(&row.variant) } else { row.variant.clone() };
    let mut parameters = summary.parameters();
    parameters.retain(|axis| !is_cluster_size(axis));
    name + &settings(row, &parameters)
}
