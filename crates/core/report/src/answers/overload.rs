//! The first sentence of a result whose cluster did not keep up with the writes.

use rumormill_metrics::{RunResult, VariantResult};
use rumormill_protocol::units::{count, seconds, significant};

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
    let throughput = variant.throughput.filter(|throughput| !throughput.has_kept_up(measured_seconds))?;
    let sign = if throughput.dropped_writes > 0 {
        format!("the generator gave up {} further writes", count(throughput.dropped_writes))
    } else if throughput.backlog_grows {
        format!("their latency grew by {} each second", seconds(throughput.backlog_growth))
    } else {
        format!("nodes took {} writes late", count(throughput.late_writes))
    };
    let offered = significant(throughput.offered_per_second);
    let delivered = significant(throughput.delivered_per_second);
    Some(format!(
        "{subject} did not keep up: it delivered {delivered} of {offered} writes per second, and {sign}."
    ))
}
