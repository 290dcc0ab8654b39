//! Stories about a shard without a primary.

use std::time::Duration;

use rumormill_harness::TimedEvent;
use rumormill_metrics::{Anomaly, VariantResult};
use rumormill_protocol::{Event, NodeId, units};

use crate::{members, story::Steps, trace::RecordedRun};

/// The result rounds its times to this precision.
const PRECISION: Duration = Duration::from_micros(2);

/// A shard loses its primary, and waits for the next one.
pub(crate) fn outage(steps: &mut Steps, recording: &RecordedRun, anomaly: &Anomaly) {
    let primary = NodeId(anomaly.node);
    let next = NodeId(anomaly.first);
    let lost = recording.measured + Duration::from_micros(anomaly.at_us.max(0) as u64);
    let served = lost + Duration::from_micros(anomaly.lasts_us.unwrap_or_default());
    let span = lost..served + PRECISION;
    for start in recording.starts.iter().filter(|start| span.contains(&start.at)) {
        if [primary, next].contains(&start.node) {
            members::narrate_start(steps, recording, start);
        }
    }
    steps.add(lost, primary, format!("{primary} serves no clients from now on, so its shard has no primary"));
    let events: Vec<&TimedEvent> = recording.events.iter().filter(|event| span.contains(&event.at)).collect();
    let first = |wanted: Event| events.iter().copied().find(|event| event.event == wanted);
    if let Some(suspicion) = first(Event::Suspected(primary)) {
        steps.add_opinion(recording, suspicion);
    }
    if let Some(refusal) = first(Event::Refuses(true)) {
        steps.add_event(refusal, "refuses all queries");
    }
    if let Some(death) = first(Event::DeclaredDead(primary)) {
        steps.add_opinion(recording, death);
    }
    let text = if span.end > recording.end {
        format!("{primary} has no successor at the end")
    } else if next == primary {
        format!("{primary} serves its shard again")
    } else {
        format!("{next} serves the shard of {primary} from now on")
    };
    steps.add(served, next, text);
}

/// For how long the cluster refused all queries, as a sentence. `None` if it never did.
pub(crate) fn refusal(metrics: &VariantResult) -> Option<String> {
    let refused_us = metrics.shards.as_ref()?.refused_us.including_missing().max;
    (refused_us > 0)
        .then(|| format!("In this run, all queries were refused for {}.", units::duration_us(refused_us)))
}
