//! The election of a leader by majority, for a lease at a time.
//!
//! A node without a leader for a lease stands for election. It sends a wave that asks all others for their votes,
//! and the echo counts them ([`Echo`]). A node with the votes of a majority of all members leads, and renews
//! the votes by another wave at each quarter of the lease. A voter promises to vote for nobody else for
//! some time. The leader counts this time from the start of the wave. So it stops leading before any
//! voter may vote for another node (leases as in PaxosLease: Trencséni, Gazsó, Reinhardt, 2012).
//! Any two majorities have a member in common. So there are never two leaders, as long as the clocks of
//! the nodes run equally fast, and for a fixed set of members. Nothing is written to disk.
//! A restarted node votes only after all promises that it may have given have run out.
//!
//! A candidate without a majority polls next: it asks who would vote for it, which binds nobody. It stands again
//! as soon as a majority would. So no votes are blocked while the cluster is cut in two, and the first poll after
//! the cut succeeds. Nodes also send each poll to some dead members, which connects both sides again.
//!
//! All nodes know the order in which they stand ([`rank`]), so usually one stands at a time.
//! Terms show other nodes which leader is the latest. Safety does not depend on them.

use std::time::Duration;

use rand::RngExt;
use rumormill_protocol::{Cause, Channel, Event, NodeId, Status, Time, rank};

use super::{
    echo::Echo,
    electorate,
    messages::{Candidacy, ElectionBody, ElectionMessage, Votes},
    receivers,
};
use crate::{
    node::{Context, NodePart, Stage},
    util::earliest,
    wire::Body,
};

/// The most by which a term may exceed all known ones. A forged term could otherwise use up the numbers.
const TERM_STEP_MAX: u64 = 1 << 32;

/// How often the time between two attempts doubles at most.
const DOUBLINGS_MAX: u32 = 2;

/// The average number of dead members that all nodes together poll.
const DEAD_MEMBERS_POLLED: f64 = 8.0;
/// A node waits for silent peers for the lease divided by this number.
const ECHO_TIMEOUT_DIVISOR: u32 = 20;
/// Late answers within the lease divided by this number are reported together.
const REPORT_DELAY_DIVISOR: u32 = 80;

/// The state of one node in the elections.
#[derive(Debug, Default)]
pub(super) struct ElectionState {
    lease: Duration,
    promise: Option<VotePromise>,
    /// The node does not vote before this time, because it may have given a promise before its restart.
    votes_from: Time,
    /// The greatest term in which this node voted.
    voted_term: u64,
    /// The greatest term that this node has received.
    seen_term: u64,
    /// Term and epoch of the latest wave of a leader that this node granted.
    last_leader_wave: (u64, u64),
    leader: Option<(NodeId, u64)>,
    /// The previous leader. Other nodes do not wait for its turn to stand for election.
    previous_leader: Option<NodeId>,
    /// The time to stand for election.
    stand_at: Option<Time>,
    /// Failed attempts in a row.
    failures: u32,
    /// Number and candidate of the latest poll.
    poll: Option<(u64, NodeId)>,
    own_term: Option<OwnTerm>,
    wave: Option<(Candidacy, Echo<Votes>)>,
}

/// A promise to vote for nobody else.
#[derive(Clone, Copy, Debug)]
struct VotePromise {
    to: NodeId,
    until: Time,
}

/// This node's own attempt to become leader (epoch 0), or its time as leader.
#[derive(Clone, Copy, Debug)]
struct OwnTerm {
    term: u64,
    epoch: u64,
    /// The start of the latest wave.
    sent_at: Time,
    /// The end of the attempt or of the time as leader, if no further votes arrive.
    until: Time,
    next_wave: Time,
    /// The least term with which all voters accept the next wave as the latest.
    next_term: u64,
}

impl ElectionState {
    pub(super) fn new(lease: Duration) -> Self {
        Self { lease, ..Self::default() }
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        let own =
            self.own_term.map(|own| if own.epoch > 0 { own.until.min(own.next_wave) } else { own.until });
        let promise = if own.is_some() { None } else { self.promise.map(|promise| promise.until) };
        let echo = self.wave.as_ref().and_then(|(_, echo)| echo.deadline());
        earliest([own, promise, self.stand_at, echo])
    }

    /// The longest time of an attempt.
    fn attempt_timeout(&self) -> Duration {
        self.lease / 2
    }

    /// The time between the turns of two successive nodes to stand for election.
    fn turn_interval(&self) -> Duration {
        self.lease / 8
    }

    /// The number of the latest poll.
    fn polls(&self) -> u64 {
        self.poll.map_or(0, |(number, _)| number)
    }

    fn is_free(&self, now: Time, candidate: NodeId) -> bool {
        self.promise.is_none_or(|promise| promise.until <= now || promise.to == candidate)
    }

    /// Gives a promise. It never shortens one.
    fn promise(&mut self, to: NodeId, until: Time) {
        let longer = self.promise.filter(|promise| promise.to == to && promise.until > until);
        self.promise = Some(longer.unwrap_or(VotePromise { to, until }));
    }

    /// An answer without a vote, but with the term that a candidate must exceed or a leader must reach.
    /// If most nodes have restarted, a new leader can have the term of an earlier one.
    /// Nodes that remember the earlier leader then demand a later term.
    fn rejection(&self, candidacy: Candidacy) -> Votes {
        let is_candidate = candidacy.epoch == 0 || candidacy.is_poll();
        let is_outdated = (candidacy.term, candidacy.epoch) < self.last_leader_wave;
        let term_min = self.last_leader_wave.0.saturating_add(u64::from(is_outdated));
        Votes { count: 0, term: if is_candidate { self.seen_term.max(self.voted_term) } else { term_min } }
    }

    /// Whether this node votes for a wave and passes it on.
    /// `electorate` is the number of voters that its sender knows, and `known` the number that this node knows.
    /// A candidate that does not know all members would take too few votes for a majority.
    fn grants(&self, now: Time, candidacy: Candidacy, electorate: usize, known: usize) -> bool {
        if candidacy.is_poll() {
            let newer = Some((candidacy.epoch, candidacy.by)) > self.poll;
            return newer
                && self.own_term.is_none()
                && self.is_free(now, candidacy.by)
                && electorate >= known;
        }
        if candidacy.epoch == 0 {
            return self.is_free(now, candidacy.by)
                && candidacy.term > self.voted_term
                && electorate >= known;
        }
        let newer = (candidacy.term, candidacy.epoch) > self.last_leader_wave;
        let outranks_own = self.own_term.is_some_and(|own| own.epoch == 0 || candidacy.term > own.term);
        newer && (self.is_free(now, candidacy.by) || outranks_own)
    }

    /// Plans the first attempt.
    pub(super) fn begin(&mut self, cx: &mut Context) {
        let joins = cx.stage == Stage::Joining;
        let position = if joins { 0 } else { self.position(cx) };
        // A random phase separates the waves from all other periodic messages.
        let phase: f64 = cx.random[NodePart::Quorum].random_range(0.0..1.0);
        if cx.start.generation > 0 {
            self.votes_from = cx.now + self.lease;
        }
        // A node that joins usually finds a leader.
        let wait = if joins { self.lease } else { Duration::ZERO };
        self.stand_at =
            Some(cx.now + wait + self.turn_interval() * (position + 1) + self.turn_interval().mul_f64(phase));
    }

    /// The number of members that stand before this node.
    /// The previous leader stands one place later, and the others do not wait for it.
    fn position(&self, cx: &Context) -> u32 {
        let me = cx.start.me;
        let before = cx.members.known().filter(|(member, state)| {
            state.status() == Status::Alive
                && Some(*member) != self.previous_leader
                && rank(*member) < rank(me)
        });
        u32::try_from(before.count()).unwrap_or(u32::MAX / 2) + u32::from(self.previous_leader == Some(me))
    }

    /// Does what is due.
    pub(super) fn run(&mut self, cx: &mut Context) {
        let is_over = match (self.own_term, self.promise) {
            (Some(own), _) => own.until <= cx.now,
            (None, Some(promise)) => promise.until <= cx.now,
            (None, None) => false,
        };
        if is_over {
            // If this node's candidate has no majority, this node would not get one either.
            if self.leader.is_none() {
                self.failures += 1;
            }
            self.promise = None;
            self.follow_nobody(cx);
        } else if self.own_term.is_some_and(|own| own.epoch > 0 && own.next_wave <= cx.now) {
            self.renew(cx);
        }
        if self.stand_at.is_some_and(|at| at <= cx.now) {
            if self.failures > 0 { self.take_poll(cx) } else { self.campaign(cx) }
        }
        self.send_due_report(cx);
    }

    /// Ends this node's promise to a member that left or restarted.
    pub(super) fn lose(&mut self, cx: &mut Context, member: NodeId) {
        if self.promise.is_some_and(|promise| promise.to == member) {
            self.promise = None;
            self.follow_nobody(cx);
        }
    }

    /// This node neither leads nor follows anyone. It waits for its turn to stand.
    fn follow_nobody(&mut self, cx: &mut Context) {
        self.own_term = None;
        self.wave = None;
        let lost = self.leader.take();
        if let Some((leader, _)) = lost {
            self.previous_leader = Some(leader);
            self.failures = 0;
        }
        self.wait_for_turn(cx);
        if lost.is_some() {
            cx.emit(Event::LeaderLost);
        }
    }

    fn wait_for_turn(&mut self, cx: &mut Context) {
        let mut wait = self.turn_interval() * (self.position(cx) + 1);
        if self.failures > 0 {
            let doublings = self.failures.min(DOUBLINGS_MAX);
            wait += self
                .turn_interval()
                .mul_f64(cx.random[NodePart::Quorum].random_range(0.0..f64::from(1u32 << doublings)));
        }
        self.stand_at = Some(cx.now + wait);
    }

    /// Asks who would vote for this node.
    fn take_poll(&mut self, cx: &mut Context) {
        self.wait_for_turn(cx);
        if cx.stage == Stage::Running && cx.now >= self.votes_from {
            let number = self.polls().saturating_add(1);
            self.poll = Some((number, cx.start.me));
            self.begin_wave(cx, None, Candidacy::poll(number, cx.start.me));
            self.tally_votes(cx);
        }
    }

    /// Asks for votes.
    fn campaign(&mut self, cx: &mut Context) {
        let term = self.seen_term.max(self.voted_term).checked_add(1);
        let may_stand = cx.stage == Stage::Running && cx.now >= self.votes_from;
        let Some(term) = term else {
            self.stand_at = None;
            return;
        };
        if !may_stand {
            self.stand_at = Some(cx.now + self.lease);
            return;
        }
        self.stand_at = None;
        let until = cx.now + self.attempt_timeout();
        self.voted_term = term;
        self.promise(cx.start.me, until);
        self.own_term =
            Some(OwnTerm { term, epoch: 0, sent_at: cx.now, until, next_wave: until, next_term: term });
        self.begin_wave(cx, None, Candidacy { term, epoch: 0, by: cx.start.me });
        self.tally_votes(cx);
    }

    /// Renews the votes for this node as leader.
    fn renew(&mut self, cx: &mut Context) {
        let me = cx.start.me;
        let Some(own) = &mut self.own_term else { return };
        own.epoch += 1;
        own.sent_at = cx.now;
        own.next_wave = cx.now + self.lease / 2;
        let has_new_term = own.next_term > own.term;
        own.term = own.next_term;
        let candidacy = Candidacy { term: own.term, epoch: own.epoch, by: me };
        self.last_leader_wave = (candidacy.term, candidacy.epoch);
        self.voted_term = self.voted_term.max(candidacy.term);
        if has_new_term {
            self.leader = Some((me, candidacy.term));
            cx.emit(Event::LeaderChosen { leader: me, term: candidacy.term });
        }
        self.begin_wave(cx, None, candidacy);
        self.tally_votes(cx);
    }

    /// Starts a wave, or passes it on.
    fn begin_wave(&mut self, cx: &mut Context, parent: Option<NodeId>, candidacy: Candidacy) {
        let mut peers = receivers(cx, parent);
        if candidacy.is_poll() {
            let fraction = DEAD_MEMBERS_POLLED / cx.members.count().max(1) as f64;
            let count = fraction.floor() as usize
                + usize::from(cx.random[NodePart::Quorum].random_bool(fraction.fract()));
            let dead = cx.reconnect.sample(count, &mut cx.random[NodePart::Quorum]);
            peers.extend(
                dead.into_iter().filter(|member| !cx.links.is_up(*member)).map(|member| (member, false)),
            );
        }
        let own_vote = Votes { count: u32::from(cx.now >= self.votes_from), ..self.rejection(candidacy) };
        let report_at = cx.now + self.lease / ECHO_TIMEOUT_DIVISOR;
        self.wave = Some((candidacy, Echo::new(parent, own_vote, &peers, report_at)));
        let electorate = electorate(cx);
        for (peer, _) in peers {
            send_content(cx, peer, candidacy, ElectionBody::Wave { electorate });
        }
    }

    pub(super) fn handle(&mut self, cx: &mut Context, from: NodeId, election: ElectionMessage) {
        // If this node is a leader that was paused, its lease may have ended.
        // It must stop leading before it learns of another leader.
        self.run(cx);
        let ElectionMessage { candidacy, content } = election;
        match content {
            ElectionBody::Wave { .. } if candidacy.term > self.seen_term.saturating_add(TERM_STEP_MAX) => {}
            ElectionBody::Wave { .. }
                if candidacy.is_poll() && candidacy.epoch > self.polls().saturating_add(TERM_STEP_MAX) => {}
            ElectionBody::Wave { electorate } => {
                let has_it = match &mut self.wave {
                    Some((present, echo)) if *present == candidacy => Some(echo.record_duplicate(from)),
                    _ => None,
                };
                match has_it {
                    Some(true) => self.send_due_report(cx),
                    Some(false) => send_content(cx, from, candidacy, ElectionBody::Echo(Votes::default())),
                    None if self.grants(cx.now, candidacy, electorate as usize, cx.members.electorate()) => {
                        self.grant(cx, from, candidacy);
                    }
                    None => send_content(cx, from, candidacy, ElectionBody::Echo(self.rejection(candidacy))),
                }
            }
            ElectionBody::Echo(votes) => {
                let report_delay = self.lease / REPORT_DELAY_DIVISOR;
                if let Some((present, echo)) = &mut self.wave
                    && *present == candidacy
                {
                    echo.record_answer(cx.now, from, votes, report_delay);
                    self.send_due_report(cx);
                    self.tally_votes(cx);
                }
            }
        }
    }

    /// Votes for a wave and passes it on.
    fn grant(&mut self, cx: &mut Context, from: NodeId, candidacy: Candidacy) {
        if candidacy.is_poll() {
            self.poll = Some((candidacy.epoch, candidacy.by));
            // This node waits, so that there is one poll at a time.
            let next = cx.now + self.turn_interval();
            self.stand_at = self.stand_at.map(|at| at.max(next));
        } else {
            self.own_term = None;
            self.stand_at = None;
            self.seen_term = self.seen_term.max(candidacy.term);
            self.voted_term = self.voted_term.max(candidacy.term);
            let leads = candidacy.epoch > 0;
            self.promise(candidacy.by, cx.now + if leads { self.lease } else { self.attempt_timeout() });
            if leads {
                self.last_leader_wave = (candidacy.term, candidacy.epoch);
                self.failures = 0;
                let leader = (candidacy.by, candidacy.term);
                if self.leader.replace(leader) != Some(leader) {
                    cx.emit(Event::LeaderChosen { leader: candidacy.by, term: candidacy.term });
                }
            }
        }
        self.begin_wave(cx, Some(from), candidacy);
        self.send_due_report(cx);
    }

    /// Reports the votes to the node from which the wave came, if it is time.
    fn send_due_report(&mut self, cx: &mut Context) {
        if let Some((candidacy, echo)) = &mut self.wave
            && let Some((parent, votes)) = echo.poll_report(cx.now)
        {
            send_content(cx, parent, *candidacy, ElectionBody::Echo(votes));
        }
    }

    /// Counts the votes for this node's own wave.
    fn tally_votes(&mut self, cx: &mut Context) {
        let me = cx.start.me;
        let electorate = cx.members.electorate();
        let Some((candidacy, echo)) = self.wave.as_ref().filter(|(candidacy, _)| candidacy.by == me) else {
            return;
        };
        let candidacy = *candidacy;
        let votes = echo.total();
        let is_majority = votes.count as usize * 2 > electorate;
        let plausible = votes.term <= self.seen_term.saturating_add(TERM_STEP_MAX);
        if plausible {
            self.seen_term = self.seen_term.max(votes.term);
        }
        if candidacy.is_poll() {
            if is_majority && self.is_free(cx.now, me) {
                self.campaign(cx);
            }
            return;
        }
        let Some(own) =
            self.own_term.as_mut().filter(|own| (candidacy.term, candidacy.epoch) == (own.term, own.epoch))
        else {
            return;
        };
        if plausible && own.epoch > 0 && votes.term > own.term {
            // Some voters consider another leader the latest as long as this one's term is lower.
            own.next_term = votes.term;
        }
        // Votes that arrive after the end of the lease do not count.
        if own.until <= cx.now || !is_majority {
            return;
        }
        let elected = own.epoch == 0;
        let duration = if elected { self.lease / 2 } else { self.lease };
        own.until = own.until.max(own.sent_at + duration);
        let renew_at = (own.sent_at + self.lease / 4).max(cx.now);
        own.next_wave = if elected { cx.now } else { own.next_wave.min(renew_at) };
        let OwnTerm { term, until, .. } = *own;
        self.promise(me, until);
        if elected {
            self.leader = Some((me, term));
            self.failures = 0;
            cx.emit(Event::LeaderChosen { leader: me, term });
            self.renew(cx);
        }
    }
}

fn send_content(cx: &mut Context, to: NodeId, candidacy: Candidacy, content: ElectionBody) {
    cx.send(to, Channel::Stream, Cause::Election, Body::Election(ElectionMessage { candidacy, content }));
}
