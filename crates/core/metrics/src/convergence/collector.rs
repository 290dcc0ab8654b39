use rumormill_protocol::{Cause, NodeId, Time};

use super::{Convergence, spread::WriteSpread};
use crate::{
    Anomaly, AnomalyKind,
    collector::{Collector, Details, End},
    time::micros_between,
    truth::{GroundTruth, Receivers, Writes},
};

/// The number of missing writes that a result names.
const MISSING_MAX: usize = 3;

/// Computes how fast writes reached the nodes. The ground truth has the arrivals, so this collector keeps nothing.
///
/// Latencies start at the *scheduled* time of a write. If a node never gets a write, the time until the end of the run counts as a lower
/// bound. A write is ignored if its writer crashed and no live node has the write.
#[derive(Debug)]
pub(crate) struct ConvergenceCollector;

impl Collector for ConvergenceCollector {
    type Block = Convergence;

    fn is_settled(&self, truth: &GroundTruth) -> bool {
        truth.catch_up.settled() && truth.writes.settled(&truth.lives.receivers())
    }

    fn finish(&self, end: &End<'_>, details: &mut Details) -> Convergence {
        let GroundTruth { writes, disappeared, lives, zones, measured, .. } = end.truth;
        let receivers = lives.receivers();
        details.anomalies.extend(anomalies(writes, measured.start, &receivers));
        details.anomalies.extend(disappeared.anomaly(measured.start, |write| writes.asked(write)));
        let spread = WriteSpread::from_writes(writes, end.at, &receivers, zones);
        // If all writes of the run share the same tree paths, the spread between writes underestimates the error.
        if !(end.scenario.node.traits.shares_paths && end.traffic.has(Cause::Announce)) {
            spread.add_errors(&mut details.standard_errors);
        }
        let reports_losses = end.capabilities.reports_losses;
        let mut convergence = Convergence {
            missed_by_new_nodes: missed_by_new(writes, &receivers),
            refused_writes: writes.count_refused(),
            unmade_writes: writes.count_unmade(),
            disappeared: reports_losses.then(|| disappeared.count()),
            disappeared_of_healthy: reports_losses.then(|| disappeared.count_of_healthy()),
            ..spread.into_report(&mut details.histograms)
        };
        end.traffic.add_messages(&mut convergence.over_time);
        convergence
    }
}

/// The number of pairs of a counted write and a node that started before it during the run, but lacked it at the end. `None` if no
/// node started during the run.
fn missed_by_new(writes: &Writes, receivers: &Receivers) -> Option<u64> {
    if !receivers.all().iter().any(|receiver| receiver.is_new() && !receiver.up.is_empty()) {
        return None;
    }
    let mut missed = 0;
    writes.all(receivers, |reach| {
        if reach.was_lost_with_writer() {
            return true;
        }
        let new = reach.others().filter(|(receiver, _)| receiver.is_new() && receiver.is_up_at_end());
        let due = new.filter(|(receiver, _)| receiver.up.start <= reach.intended);
        missed += due.filter(|(_, had)| had.is_none()).count() as u64;
        true
    });
    Some(missed)
}

/// The first writes that a live node lacked at the end, and the write that took longest. The measured phase began at `start`.
fn anomalies(writes: &Writes, start: Time, receivers: &Receivers) -> Vec<Anomaly> {
    let mut anomalies = Vec::new();
    let mut slowest = None;
    writes.all(receivers, |reach| {
        if reach.was_lost_with_writer() {
            return true;
        }
        let anomaly = |kind, first: NodeId, nodes| Anomaly {
            kind,
            at_us: micros_between(start, reach.intended),
            node: reach.dot.writer.0,
            first: first.0,
            nodes,
            write: Some(reach.number()),
        };
        let mut lacking = reach.awaited_nodes().filter(|(_, had)| had.is_none()).map(|(node, _)| node);
        if let Some(first) = lacking.next() {
            anomalies.push(anomaly(AnomalyKind::MissingWrite, first, 1 + lacking.count() as u64));
        } else if let Some((at, last)) =
            reach.awaited_nodes().filter_map(|(node, had)| Some((had?, node))).max()
        {
            let took = at.since(reach.intended);
            if slowest.as_ref().is_none_or(|(longest, _)| took > *longest) {
                slowest = Some((took, anomaly(AnomalyKind::SlowestWrite, last, 1)));
            }
        }
        true
    });
    anomalies.sort_by_key(|anomaly| anomaly.at_us);
    anomalies.truncate(MISSING_MAX);
    anomalies.extend(slowest.map(|(_, anomaly)| anomaly));
    anomalies
}
