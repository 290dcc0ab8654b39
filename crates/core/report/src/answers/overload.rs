//! The first sentence of a result whose cluster did not keep up with the writes.

use rumormill_metrics::{RunResult, VariantResult};
use rumormill_protocol::units::{count, seconds, significant};

/// A cluster has collapsed if less than this share of the deliveries arrived while a link or a CPU was full.
const COLLAPSED_SHARE: f64 = 0.9;
/// A link or a CPU is full above this utilization.
const FULL_SHARE: f64 = 0.95;

/// A smaller growth of the latency, in seconds per second, does not explain a backlog.
const GROWTH_SHOWN_MIN: f64 = 0.01;

/// A sentence for each variant that did not keep up. `None` if all did.
pub(super) fn overload(result: &RunResult) -> Option<String> {
    let mut sentences = Vec::new();
    for variant in &result.variants {
        let subject = if result.variants.len() > 1 { &variant.name } else { "The cluster" };
        sentences.extend(sentence(subject, variant));
    }
    (!sentences.is_empty()).then(|| sentences.join(" "))
}

fn sentence(subject: &str, variant: &VariantResult) -> Option<String> {
    let measured_seconds = variant.measured_seconds;
    let throughput = variant.throughput?;
    // A cluster that has collapsed delivers too few writes to show a trend.
    let utilization = &variant.utilization;
    let mut resources = [utilization.uplink, utilization.downlink, utilization.cpu].into_iter().flatten();
    // A cluster that catches up after the measured phase can hide the trend too,
    // because its last writes do not compete with new writes for the links.
    let is_behind = throughput.arrived_share < COLLAPSED_SHARE
        || throughput.delivered_per_second
            < COLLAPSED_SHARE * (1.0 - throughput.skipped_share) * throughput.offered_per_second;
    let has_collapsed = is_behind && resources.any(|busiest| busiest.share > FULL_SHARE);
    if throughput.has_kept_up(measured_seconds) && !has_collapsed {
        return None;
    }
    let symptom = if throughput.dropped_writes > 0 {
        format!("the generator gave up {} further writes", count(throughput.dropped_writes))
    } else if throughput.backlog_grows && throughput.backlog_growth < GROWTH_SHOWN_MIN {
        "the backlog grew".to_owned()
    } else if throughput.backlog_grows {
        format!("their latency grew by {} each second", seconds(throughput.backlog_growth))
    } else if has_collapsed {
        "a link or a CPU was full".to_owned()
    } else {
        format!("nodes took {} writes late", count(throughput.late_writes))
    };
    let offered = significant(throughput.offered_per_second);
    let delivered = significant(throughput.delivered_per_second);
    Some(format!(
        "{subject} did not keep up: it delivered {delivered} of {offered} writes per second, and {symptom}."
    ))
}
