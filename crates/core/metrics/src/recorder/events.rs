//! Interprets the events that nodes report.

use rumormill_protocol::{Dot, Event, NodeId, Time};

use super::Recorder;
use crate::{
    INITIAL_WRITE, TimedEvent,
    collector::Observation,
    truth::{Arrival, Pair},
};

impl Recorder<'_> {
    /// Records an event. Events of one node must be in order, and events of different nodes roughly in order. Events of a node that is down
    /// do not count.
    pub fn event(&mut self, TimedEvent { at, node, event, delivery }: TimedEvent) {
        self.applied += u64::from(matches!(event, Event::Applied(_) | Event::Received(_)));
        if !self.truth.lives.is_up(node, at) {
            return;
        }
        if !matches!(event, Event::Wrote { .. } | Event::Applied(_) | Event::Received(_)) {
            self.observe(at, Observation::Reported { node, event });
        }
        match event {
            Event::Wrote { number, dot } => self.wrote(at, node, number, dot),
            Event::Refused { number, refusal } => self.truth.writes.refused(number, refusal),
            Event::Applied(dot) => self.arrived(dot, Arrival { node, at, delivery }, true),
            Event::Received(dot) => self.arrived(dot, Arrival { node, at, delivery }, false),
            Event::Lost(dot) => self.lost_write(at, node, dot),
            Event::Suspected(member) => self.suspected(at, Pair { observer: node, member }),
            Event::DeclaredDead(member) => self.declared_dead(at, Pair { observer: node, member }),
            Event::Alive(member) => self.alive(at, Pair { observer: node, member }),
            Event::Left(member) => self.forgive(at, Pair { observer: node, member }),
            // These do not show that a node has caught up, or that a fault has healed.
            Event::Ignored(_) | Event::Dropped(_) => return,
            // These change no ground truth.
            Event::LeaderChosen { .. }
            | Event::LeaderLost
            | Event::Serves(_)
            | Event::Yields(_)
            | Event::Refuses(_) => {
                self.roles.add(TimedEvent { at, node, event, delivery });
            }
            Event::Conflict(..) | Event::Settled { .. } => {}
        }
        // A new node writes its own keys before it has contact with others.
        if !matches!(event, Event::Wrote { .. } | Event::Refused { .. })
            && self.truth.catch_up.has_caught_up(node)
        {
            self.truth.lives.caught_up(node, at);
        }
        self.check_recovery(at);
    }

    /// A node made the write with this number.
    fn wrote(&mut self, at: Time, node: NodeId, number: u64, dot: Dot) {
        if number == INITIAL_WRITE {
            self.truth.writes.began_with(dot);
        } else {
            let request = self.truth.writes.wrote(at, number, dot);
            self.observe(at, Observation::Wrote { node, dot, request: request.as_ref() });
            self.fold_if_due(at);
        }
        self.has_writes_until(node, dot);
    }

    /// A write arrived at a node. `has_earlier` tells whether the node has all earlier writes of the same writer.
    fn arrived(&mut self, dot: Dot, arrival: Arrival, has_earlier: bool) {
        let node = arrival.node;
        if self.truth.disappeared.is_back(node, dot) {
            return;
        }
        let progress = self.truth.writes.applied(dot, arrival);
        self.recent.arrived(arrival.at, dot, progress, &self.truth);
        self.observe(arrival.at, Observation::Applied { node, dot });
        if !has_earlier {
            return self.truth.writes.spread_separately();
        }
        if 2 * progress.count >= self.truth.lives.count_up() {
            self.truth.catch_up.spread(dot);
        }
        self.has_writes_until(node, dot);
    }

    /// A node has this write and all earlier writes of the same writer.
    fn has_writes_until(&mut self, node: NodeId, dot: Dot) {
        let has_initial = dot.counter >= self.truth.writes.last_initial(dot.writer);
        self.truth.catch_up.applied(node, dot, has_initial);
    }

    /// A node had a write, and does not have it any more.
    fn lost_write(&mut self, at: Time, node: NodeId, dot: Dot) {
        let truth = &mut self.truth;
        if at >= truth.measured.start {
            let is_hit = truth.faults.hit(node, dot.writer) || truth.faults.hit(dot.writer, node);
            truth.disappeared.lost(at, node, dot, !is_hit && truth.lives.is_up(dot.writer, at));
        }
    }

    /// An observer suspects a member.
    fn suspected(&mut self, at: Time, pair: Pair) {
        let Pair { observer, member } = pair;
        if self.truth.lives.is_up(member, at) && self.truth.lives.has_heard(observer, member) {
            self.give_up_death(at, pair);
            self.truth.suspicions.hold(at, observer, member);
        }
    }

    /// An observer declares a member dead. This is a detection, late news about an earlier life, or a false death.
    fn declared_dead(&mut self, at: Time, pair: Pair) {
        let Pair { observer, member } = pair;
        if !self.truth.lives.is_up(member, at) {
            self.observe(at, Observation::Detected(pair));
        } else if !self.truth.lives.has_heard(observer, member) {
            self.observe(at, Observation::DetectedLate(pair));
        } else {
            self.truth.suspicions.give_up(observer, member);
            if self.truth.deaths.hold(at, observer, member) {
                self.observe(at, Observation::WronglyDeclaredDead(pair));
            }
            if at >= self.truth.measured.start {
                self.observe(at, Observation::FalsePositive(pair));
            }
        }
    }

    /// An observer considers a member alive.
    fn alive(&mut self, at: Time, pair: Pair) {
        self.forgive(at, pair);
        let truth = &mut self.truth;
        if truth.lives.is_up(pair.member, at) {
            truth.lives.heard(at, pair.observer, pair.member);
            truth.joins.knows(at, pair.observer, pair.member, &truth.lives);
        }
    }

    /// An observer trusts a member again, or knows that it has left.
    fn forgive(&mut self, at: Time, pair: Pair) {
        self.truth.suspicions.give_up(pair.observer, pair.member);
        self.give_up_death(at, pair);
    }

    /// An observer gives up a false death, if it has one.
    pub(super) fn give_up_death(&mut self, at: Time, pair: Pair) {
        if self.truth.deaths.is_held(pair.observer, pair.member) {
            let began_in_phase = self.truth.deaths.give_up(pair.observer, pair.member);
            self.observe(at, Observation::FalseDeathEnded { pair, began_in_phase });
        }
    }
}
