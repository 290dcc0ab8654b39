//! Filters out suspicions that a program logs but then discards.
//!
//! A program is an unmodified third-party executable, such as Serf, that runs as a node.

use std::{collections::BTreeMap, time::Duration};

use rumormill_coordinator::TimedEvent;
use rumormill_protocol::{Event, NodeId, Time};

/// A suspicion that is still unconfirmed after this long is assumed to have been discarded.
const MAX_SUSPICION_AGE: Duration = Duration::from_secs(60);

/// The latest unconfirmed suspicion of each running node.
///
/// memberlist logs a suspicion before comparing incarnations, and silently discards it if the suspect has
/// already refuted. A real suspicion always ends with the suspect refuting it or being declared dead, so we
/// count a suspicion, at its original time, only once one of those follows.
#[derive(Debug, Default)]
pub(crate) struct Suspicions(BTreeMap<NodeId, TimedEvent>);

impl Suspicions {
    pub(crate) fn begin(&mut self, at: Time, observer: NodeId, suspect: NodeId) {
        self.0.insert(suspect, TimedEvent { at, node: observer, event: Event::Suspected(suspect) });
    }

    /// Confirms a suspicion by its refutation and returns its start and end events.
    pub(crate) fn record_refutation(&mut self, at: Time, suspect: NodeId) -> Option<[TimedEvent; 2]> {
        let began = self.0.remove(&suspect)?;
        Some([began, TimedEvent { at, event: Event::Alive(suspect), ..began }])
    }

    /// Confirms a suspicion because `observer` declared the suspect dead, and returns its start event.
    pub(crate) fn record_declared_dead(&mut self, observer: NodeId, suspect: NodeId) -> Option<TimedEvent> {
        self.0.remove(&suspect).map(|began| TimedEvent { node: observer, ..began })
    }

    /// Returns a pending suspicion of a node that just crashed, dated to the crash, when it became true.
    pub(crate) fn record_crash(&mut self, at: Time, suspect: NodeId) -> Option<TimedEvent> {
        let began = self.0.remove(&suspect).filter(|began| at < began.at + MAX_SUSPICION_AGE)?;
        Some(TimedEvent { at, ..began })
    }

    /// Returns the nodes whose suspicions may still be confirmed.
    pub(crate) fn suspects(&self, now: Time) -> impl Iterator<Item = NodeId> {
        self.0
            .iter()
            .filter(move |(_, began)| now < began.at + MAX_SUSPICION_AGE)
            .map(|(suspect, _)| *suspect)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId(0);
    const B: NodeId = NodeId(1);
    const SUSPECT: NodeId = NodeId(2);

    #[test]
    fn an_unconfirmed_suspicion_never_counts() {
        let mut suspicions = Suspicions::default();
        suspicions.begin(Time(10), A, SUSPECT);
        // The suspect refutes a later suspicion.
        suspicions.begin(Time(90), B, SUSPECT);
        let event = |at, event| TimedEvent { at: Time(at), node: B, event };
        let both = [event(90, Event::Suspected(SUSPECT)), event(95, Event::Alive(SUSPECT))];
        assert_eq!(suspicions.record_refutation(Time(95), SUSPECT), Some(both));
        assert_eq!(suspicions.record_refutation(Time(96), SUSPECT), None);
    }

    #[test]
    fn a_confirmed_suspicion_counts_from_its_start() {
        let mut suspicions = Suspicions::default();
        suspicions.begin(Time(10), A, SUSPECT);
        let began = TimedEvent { at: Time(10), node: B, event: Event::Suspected(SUSPECT) };
        assert_eq!(suspicions.record_declared_dead(B, SUSPECT), Some(began));
        suspicions.begin(Time(20), A, SUSPECT);
        assert_eq!(suspicions.record_crash(Time(30), SUSPECT).map(|found| found.at), Some(Time(30)));
        assert_eq!(suspicions.suspects(Time(30)).count(), 0);
    }

    #[test]
    fn a_stale_suspicion_is_not_attributed_to_a_later_crash() {
        let mut suspicions = Suspicions::default();
        suspicions.begin(Time(0), A, SUSPECT);
        assert_eq!(suspicions.suspects(Time::ZERO + MAX_SUSPICION_AGE / 2).count(), 1);
        assert_eq!(suspicions.suspects(Time::ZERO + MAX_SUSPICION_AGE).count(), 0);
        assert_eq!(suspicions.record_crash(Time::ZERO + MAX_SUSPICION_AGE, SUSPECT), None);
    }
}
