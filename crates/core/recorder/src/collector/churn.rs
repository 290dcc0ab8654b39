//! Measures how quickly joins, leaves and restarts propagate.

mod restarts;

use std::collections::BTreeMap;

use rumormill_protocol::{Event, NodeId, Time};
use rumormill_results::{CensoredHistogram, Run, metric};

use self::restarts::Restarts;
use crate::{
    collector::{Collector, Departure, DepartureKind, End, Observation},
    truth::{Generations, GroundTruth, Pair, Pending},
};

/// Tracks joins, leaves and restarts until all nodes know about them.
/// Stores one bit for each pair of a leaving node and another node.
#[derive(Debug, Default)]
pub(crate) struct ChurnCollector {
    leaves: BTreeMap<NodeId, PendingLeave>,
    restarts: Restarts,
}

#[derive(Debug)]
struct PendingLeave {
    at: Time,
    /// The observers that consider the node dead or left.
    informed_observers: Pending,
}

impl Collector for ChurnCollector {
    #[inline]
    fn observe(&mut self, at: Time, observation: &Observation<'_>, truth: &GroundTruth) {
        match *observation {
            Observation::Reported { node, event: Event::Alive(member) } => {
                self.restarts.record_alive(at, node, member);
            }
            Observation::Reported { node, event: Event::Left(member) } => {
                self.record_departure_seen(at, Pair { observer: node, member }, &truth.generations);
                self.restarts.record_seen_down(at, node, member);
            }
            Observation::Detected(pair) => {
                self.record_departure_seen(at, pair, &truth.generations);
                self.restarts.record_seen_down(at, pair.observer, pair.member);
            }
            Observation::DetectedLate(pair) => {
                self.restarts.record_seen_down(at, pair.observer, pair.member);
            }
            Observation::Up(node) => self.restarts.record_return(at, node),
            Observation::Down(departure) => self.record_departure(at, departure, &truth.generations),
            _ => {}
        }
    }

    /// Whether all joins and leaves have become known.
    fn is_settled(&self, truth: &GroundTruth) -> bool {
        truth.has_partial_views
            || truth.joins.all().keys().all(|&node| truth.joins.is_integrated(node, &truth.generations))
                && self.leaves.values().all(|leave| leave.informed_observers.completed_at().is_some())
    }

    fn finish(&self, end: &End<'_>, run: &mut Run) {
        let GroundTruth { joins, generations, .. } = end.truth;
        run.details.joined_nodes = joins.all().len() as u64;
        run.details.departed_nodes = self.leaves.len() as u64;
        if end.truth.has_partial_views {
            return;
        }

        let mut propagation = CensoredHistogram::default();
        let mut discovery = CensoredHistogram::default();
        for (&node, join) in joins.all() {
            for (times, at) in [
                (&mut propagation, generations.join_known_at(node)),
                (&mut discovery, join.knows.completed_at()),
            ] {
                match at {
                    Some(at) => times.record_observed(at - join.at),
                    None if !join.gone => times.record_censored(end.at - join.at),
                    None => {}
                }
            }
        }

        let mut informed = CensoredHistogram::default();
        for leave in self.leaves.values() {
            match leave.informed_observers.completed_at() {
                Some(at) => informed.record_observed(at - leave.at),
                None => informed.record_censored(end.at - leave.at),
            }
        }

        run.set_distribution(metric::JOIN_PROPAGATION, propagation);
        run.set_distribution(metric::JOIN_DISCOVERY, discovery);
        run.set_distribution(metric::LEAVE_PROPAGATION, informed);
        run.set_distribution(metric::RESTART_MISSING, self.restarts.downtimes(end.at));
    }
}

impl ChurnCollector {
    fn record_departure(&mut self, at: Time, departure: &Departure, generations: &Generations) {
        let node = departure.node;
        if departure.was_always_up {
            for leave in self.leaves.values_mut() {
                leave.informed_observers.stop_awaiting(at, node);
            }
        }
        self.restarts.remove_observer(at, node);
        if matches!(departure.kind, DepartureKind::Crash | DepartureKind::Leave) {
            self.restarts.retire(at, node);
        }

        match departure.kind {
            DepartureKind::Leave => {
                let mut informed = Pending::new(at, generations.count_always_up());
                // An observer that never heard of a new node does not report its leave.
                for observer in generations.unaware_observers(node) {
                    informed.mark_seen(at, observer, true);
                }
                self.leaves.insert(node, PendingLeave { at, informed_observers: informed });
                for &observer in &departure.declared_dead_by {
                    self.record_departure_seen(at, Pair { observer, member: node }, generations);
                }
            }
            DepartureKind::LongRestart | DepartureKind::ShortRestart | DepartureKind::GracefulRestart => {
                self.restarts.record_stop(at, node, &departure.declared_dead_by);
            }
            DepartureKind::Crash => {}
        }
    }

    /// Records that an observer considers a member dead or left.
    fn record_departure_seen(
        &mut self,
        at: Time,
        Pair { observer, member }: Pair,
        generations: &Generations,
    ) {
        if let Some(leave) = self.leaves.get_mut(&member) {
            leave.informed_observers.mark_seen(at, observer, generations.is_always_up(observer));
        }
    }
}
