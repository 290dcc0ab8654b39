use std::{collections::BTreeMap, time::Duration};

use rumormill_harness::TimedEvent;
use rumormill_protocol::{Event, NodeId, Time};

/// A suspicion without a consequence after this time was ignored.
const OPEN_MAX: Duration = Duration::from_secs(60);

/// Suspicions of running nodes that no later line has confirmed. Only the latest one of each suspect is kept.
///
/// memberlist logs a suspicion before it compares incarnations. If the suspect has refuted in the meantime,
/// memberlist ignores the suspicion, and logs nothing more. A real suspicion of a running node always has a
/// consequence: the suspect refutes it, or another node declares the suspect dead. So a suspicion counts
/// from its own time, but only if one of these lines follows.
#[derive(Debug, Default)]
pub(crate) struct Suspicions(BTreeMap<NodeId, TimedEvent>);

impl Suspicions {
    pub(crate) fn begin(&mut self, at: Time, observer: NodeId, suspect: NodeId) {
        self.0.insert(
            suspect,
            TimedEvent { at, node: observer, event: Event::Suspected(suspect), delivery: None },
        );
    }

    /// The suspect refutes. Returns the beginning and the end of the suspicion.
    pub(crate) fn record_refutation(&mut self, at: Time, suspect: NodeId) -> Option<[TimedEvent; 2]> {
        let began = self.0.remove(&suspect)?;
        Some([began, TimedEvent { at, event: Event::Alive(suspect), ..began }])
    }

    /// A node declares the suspect dead. Returns the beginning of its suspicion.
    pub(crate) fn record_death(&mut self, observer: NodeId, suspect: NodeId) -> Option<TimedEvent> {
        self.0.remove(&suspect).map(|began| TimedEvent { node: observer, ..began })
    }

    /// The suspect goes down. Returns the suspicion, which is right from now on.
    pub(crate) fn record_crash(&mut self, at: Time, suspect: NodeId) -> Option<TimedEvent> {
        let began = self.0.remove(&suspect).filter(|began| at < began.at + OPEN_MAX)?;
        Some(TimedEvent { at, ..began })
    }

    /// The suspects whose suspicion can still have a consequence.
    pub(crate) fn suspects(&self, now: Time) -> impl Iterator<Item = NodeId> {
        self.0.iter().filter(move |(_, began)| now < began.at + OPEN_MAX).map(|(suspect, _)| *suspect)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId(0);
    const B: NodeId = NodeId(1);
    const SUSPECT: NodeId = NodeId(2);

    #[test]
    fn a_suspicion_without_consequence_never_counts() {
        let mut suspicions = Suspicions::default();
        suspicions.begin(Time(10), A, SUSPECT);
        // The suspect refutes a later one.
        suspicions.begin(Time(90), B, SUSPECT);
        let event = |at, event| TimedEvent { at: Time(at), node: B, event, delivery: None };
        let both = [event(90, Event::Suspected(SUSPECT)), event(95, Event::Alive(SUSPECT))];
        assert_eq!(suspicions.record_refutation(Time(95), SUSPECT), Some(both));
        assert_eq!(suspicions.record_refutation(Time(96), SUSPECT), None);
    }

    #[test]
    fn a_suspicion_that_ends_with_a_death_counts_from_its_beginning() {
        let mut suspicions = Suspicions::default();
        suspicions.begin(Time(10), A, SUSPECT);
        let began = TimedEvent { at: Time(10), node: B, event: Event::Suspected(SUSPECT), delivery: None };
        assert_eq!(suspicions.record_death(B, SUSPECT), Some(began));
        suspicions.begin(Time(20), A, SUSPECT);
        assert_eq!(suspicions.record_crash(Time(30), SUSPECT).map(|found| found.at), Some(Time(30)));
        assert_eq!(suspicions.suspects(Time(30)).count(), 0);
    }

    #[test]
    fn an_old_suspicion_says_nothing_about_a_later_crash() {
        let mut suspicions = Suspicions::default();
        suspicions.begin(Time(0), A, SUSPECT);
        assert_eq!(suspicions.suspects(Time::ZERO + OPEN_MAX / 2).count(), 1);
        assert_eq!(suspicions.suspects(Time::ZERO + OPEN_MAX).count(), 0);
        assert_eq!(suspicions.record_crash(Time::ZERO + OPEN_MAX, SUSPECT), None);
    }
}
