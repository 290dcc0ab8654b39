//! Lease-based leader election, after `PaxosLease` (Trencséni, Gazsó and Reinhardt, 2012).
//!
//! A node that has had no leader for a lease period campaigns: it floods a vote request (a *wave*) and counts
//! the replies with an [`Echo`]. With votes from a majority of all members it becomes the leader, and renews
//! them with another wave every quarter lease. Nodes campaign in [`rank`] order, so there is usually only one
//! candidate at a time.
//!
//! A candidate that fails runs nonbinding pre-votes, as in Raft, and only campaigns again once a majority
//! would support it. No votes are tied up during a partition, so the first pre-vote after it heals succeeds.
//! Pre-votes also go to a few dead members, which reconnects the two sides.
//!
//! # Correctness
//!
//! A vote is a time-limited promise not to vote for anyone else. The leader measures that time from the start
//! of the wave, so it steps down before any promise expires. Because majorities intersect, there are never
//! two leaders, provided that membership is fixed and clocks run at the same rate. Nothing is persisted, so a
//! restarted node abstains until any promise it may have made has expired. Terms identify the most recent
//! leader, but safety doesn't depend on them.

use std::time::Duration;

use rand::RngExt;
use rumormill_protocol::{Channel, Event, MessageCategory, NodeId, Status, Time, rank};

use super::{
    echo::{Echo, Tally},
    electorate, receivers,
};
use crate::{
    context::{Context, NodeLifecycle, Subsystem},
    util::earliest,
    wire::{Body, Candidacy, ElectionBody, ElectionMessage, Votes},
};

/// Maximum jump beyond the highest known term, so that a forged message can't exhaust the term numbers.
const MAX_TERM_STEP: u64 = 1 << 32;

/// Maximum backoff exponent between attempts.
const MAX_DOUBLINGS: u32 = 2;

/// Expected number of dead members contacted per pre-vote, across the whole cluster.
const DEAD_MEMBERS_PER_PRE_VOTE: f64 = 8.0;
/// We wait `lease / ECHO_TIMEOUT_DIVISOR` for replies before reporting without them.
const ECHO_TIMEOUT_DIVISOR: u32 = 20;
/// Late replies are batched for `lease / REPORT_DELAY_DIVISOR`.
const REPORT_DELAY_DIVISOR: u32 = 80;

#[derive(Debug, Default)]
pub(super) struct ElectionState {
    lease: Duration,
    promise: Option<VotePromise>,
    /// We abstain until this time, in case we made a promise before restarting.
    votes_from: Time,
    /// The highest term in which this node voted.
    voted_term: u64,
    /// The highest term that this node has received.
    seen_term: u64,
    /// Term and epoch of the last lease renewal we granted.
    last_leader_wave: (u64, u64),
    leader: Option<(NodeId, u64)>,
    /// Skipped in the campaign order, since it has probably failed.
    previous_leader: Option<NodeId>,
    campaign_at: Option<Time>,
    /// Consecutive failed attempts.
    failures: u32,
    /// Number and candidate of the latest pre-vote.
    pre_vote: Option<(u64, NodeId)>,
    own_term: Option<OwnTerm>,
    wave: Option<(Candidacy, Echo<Votes>)>,
}

/// A promise not to vote for any other node.
#[derive(Clone, Copy, Debug)]
struct VotePromise {
    to: NodeId,
    until: Time,
}

/// Our own campaign (epoch 0) or leadership.
#[derive(Clone, Copy, Debug)]
struct OwnTerm {
    term: u64,
    epoch: u64,
    /// When we sent the latest wave.
    sent_at: Time,
    /// When the campaign or lease expires, unless more votes arrive.
    until: Time,
    next_wave: Time,
    /// The lowest term that all voters will accept for the next wave.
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
        earliest([own, promise, self.campaign_at, echo])
    }

    fn attempt_timeout(&self) -> Duration {
        self.lease / 2
    }

    /// Delay between successive candidates in the campaign order.
    fn turn_interval(&self) -> Duration {
        self.lease / 8
    }

    fn last_pre_vote(&self) -> u64 {
        self.pre_vote.map_or(0, |(number, _)| number)
    }

    fn is_free(&self, now: Time, candidate: NodeId) -> bool {
        self.promise.is_none_or(|promise| promise.until <= now || promise.to == candidate)
    }

    /// Makes or extends a promise, but never shortens one.
    fn promise(&mut self, to: NodeId, until: Time) {
        let longer = self.promise.filter(|promise| promise.to == to && promise.until > until);
        self.promise = Some(longer.unwrap_or(VotePromise { to, until }));
    }

    /// Builds a reply with no vote, carrying the term that a candidate must exceed or a leader must reach.
    ///
    /// If most nodes have restarted, a new leader may reuse an old term. Nodes that remember the earlier
    /// leader then demand a higher one.
    fn rejection(&self, candidacy: Candidacy) -> Votes {
        let is_candidate = candidacy.epoch == 0 || candidacy.is_pre_vote();
        let is_outdated = (candidacy.term, candidacy.epoch) < self.last_leader_wave;
        let term_min = self.last_leader_wave.0.saturating_add(u64::from(is_outdated));
        Votes { count: 0, term: if is_candidate { self.seen_term.max(self.voted_term) } else { term_min } }
    }

    /// Whether to vote for a wave and forward it.
    ///
    /// `electorate` and `known` are the sender's voter count and ours. A candidate that knows fewer voters is
    /// rejected, because it would underestimate the majority.
    fn grants(&self, now: Time, candidacy: Candidacy, electorate: usize, known: usize) -> bool {
        if candidacy.is_pre_vote() {
            let newer = Some((candidacy.epoch, candidacy.candidate)) > self.pre_vote;
            return newer
                && self.own_term.is_none()
                && self.is_free(now, candidacy.candidate)
                && electorate >= known;
        }

        if candidacy.epoch == 0 {
            return self.is_free(now, candidacy.candidate)
                && candidacy.term > self.voted_term
                && electorate >= known;
        }

        let newer = (candidacy.term, candidacy.epoch) > self.last_leader_wave;
        let outranks_own = self.own_term.is_some_and(|own| own.epoch == 0 || candidacy.term > own.term);
        newer && (self.is_free(now, candidacy.candidate) || outranks_own)
    }

    /// Schedules the first campaign.
    pub(super) fn begin(&mut self, cx: &mut Context) {
        let joins = cx.lifecycle == NodeLifecycle::Joining;
        let position = if joins { 0 } else { self.position(cx) };
        // A random phase separates the waves from all other periodic messages.
        let phase: f64 = cx.random.of(Subsystem::Quorum).random_range(0.0..1.0);
        if cx.start.generation > 0 {
            self.votes_from = cx.now + self.lease;
        }

        // A joining node will usually find an existing leader.
        let wait = if joins { self.lease } else { Duration::ZERO };
        self.campaign_at =
            Some(cx.now + wait + self.turn_interval() * (position + 1) + self.turn_interval().mul_f64(phase));
    }

    /// Returns our position in the campaign order. The previous leader moves back one place, and the others
    /// don't wait for it.
    fn position(&self, cx: &Context) -> u32 {
        let me = cx.start.me;
        let before = cx.members.known().filter(|(member, state)| {
            state.status() == Status::Alive
                && Some(*member) != self.previous_leader
                && rank(*member) < rank(me)
        });
        u32::try_from(before.count()).unwrap_or(u32::MAX / 2) + u32::from(self.previous_leader == Some(me))
    }

    /// Handles expired timers.
    pub(super) fn run(&mut self, cx: &mut Context) {
        let is_over = match (self.own_term, self.promise) {
            (Some(own), _) => own.until <= cx.now,
            (None, Some(promise)) => promise.until <= cx.now,
            (None, None) => false,
        };
        if is_over {
            // If the candidate we backed didn't get a majority, neither would we.
            if self.leader.is_none() {
                self.failures += 1;
            }
            self.promise = None;
            self.clear_leader(cx);
        } else if self.own_term.is_some_and(|own| own.epoch > 0 && own.next_wave <= cx.now) {
            self.renew(cx);
        }

        if self.campaign_at.is_some_and(|at| at <= cx.now) {
            if self.failures > 0 { self.start_pre_vote(cx) } else { self.campaign(cx) }
        }
        self.send_due_report(cx);
    }

    /// Releases our promise to a member that left or restarted.
    pub(super) fn release_vote_for(&mut self, cx: &mut Context, member: NodeId) {
        if self.promise.is_some_and(|promise| promise.to == member) {
            self.promise = None;
            self.clear_leader(cx);
        }
    }

    /// Steps down or forgets the leader, and waits for our turn to campaign.
    fn clear_leader(&mut self, cx: &mut Context) {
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
            let doublings = self.failures.min(MAX_DOUBLINGS);
            wait += self
                .turn_interval()
                .mul_f64(cx.random.of(Subsystem::Quorum).random_range(0.0..f64::from(1u32 << doublings)));
        }
        self.campaign_at = Some(cx.now + wait);
    }

    /// Asks who would vote for us, without binding them.
    fn start_pre_vote(&mut self, cx: &mut Context) {
        self.wait_for_turn(cx);
        if cx.lifecycle == NodeLifecycle::Running && cx.now >= self.votes_from {
            let number = self.last_pre_vote().saturating_add(1);
            self.pre_vote = Some((number, cx.start.me));
            self.begin_wave(cx, None, Candidacy::pre_vote(number, cx.start.me));
            self.tally_votes(cx);
        }
    }

    /// Starts a new term and requests votes.
    fn campaign(&mut self, cx: &mut Context) {
        let term = self.seen_term.max(self.voted_term).checked_add(1);
        let may_campaign = cx.lifecycle == NodeLifecycle::Running && cx.now >= self.votes_from;
        let Some(term) = term else {
            self.campaign_at = None;
            return;
        };
        if !may_campaign {
            self.campaign_at = Some(cx.now + self.lease);
            return;
        }

        self.campaign_at = None;
        let until = cx.now + self.attempt_timeout();
        self.voted_term = term;
        self.promise(cx.start.me, until);
        self.own_term =
            Some(OwnTerm { term, epoch: 0, sent_at: cx.now, until, next_wave: until, next_term: term });

        self.begin_wave(cx, None, Candidacy { term, epoch: 0, candidate: cx.start.me });
        self.tally_votes(cx);
    }

    /// Renews our lease as leader.
    fn renew(&mut self, cx: &mut Context) {
        let me = cx.start.me;
        let Some(own) = &mut self.own_term else { return };

        own.epoch += 1;
        own.sent_at = cx.now;
        own.next_wave = cx.now + self.lease / 2;
        let has_new_term = own.next_term > own.term;
        own.term = own.next_term;
        let candidacy = Candidacy { term: own.term, epoch: own.epoch, candidate: me };
        self.last_leader_wave = (candidacy.term, candidacy.epoch);
        self.voted_term = self.voted_term.max(candidacy.term);

        if has_new_term {
            self.leader = Some((me, candidacy.term));
            cx.emit(Event::LeaderChosen { leader: me, term: candidacy.term });
        }

        self.begin_wave(cx, None, candidacy);
        self.tally_votes(cx);
    }

    /// Starts or forwards a wave.
    fn begin_wave(&mut self, cx: &mut Context, parent: Option<NodeId>, candidacy: Candidacy) {
        let mut peers = receivers(cx, parent);
        if candidacy.is_pre_vote() {
            let fraction = DEAD_MEMBERS_PER_PRE_VOTE / cx.members.count().max(1) as f64;
            let count = fraction.floor() as usize
                + usize::from(cx.random.of(Subsystem::Quorum).random_bool(fraction.fract()));
            let dead = cx.reconnect.sample(count, cx.random.of(Subsystem::Quorum));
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
        // If we were paused, our lease may have expired. Step down before learning of another leader.
        self.run(cx);

        let ElectionMessage { candidacy, content } = election;
        match content {
            ElectionBody::Wave { .. } if candidacy.term > self.seen_term.saturating_add(MAX_TERM_STEP) => {}
            ElectionBody::Wave { .. }
                if candidacy.is_pre_vote()
                    && candidacy.epoch > self.last_pre_vote().saturating_add(MAX_TERM_STEP) => {}
            ElectionBody::Wave { electorate } => {
                let duplicate = match &mut self.wave {
                    Some((current, echo)) if *current == candidacy => Some(echo.record_duplicate(from)),
                    _ => None,
                };
                match duplicate {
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
                if let Some((current, echo)) = &mut self.wave
                    && *current == candidacy
                {
                    echo.record_reply(cx.now, from, votes, report_delay);
                    self.send_due_report(cx);
                    self.tally_votes(cx);
                }
            }
        }
    }

    /// Votes for a wave and forwards it.
    fn grant(&mut self, cx: &mut Context, from: NodeId, candidacy: Candidacy) {
        if candidacy.is_pre_vote() {
            self.pre_vote = Some((candidacy.epoch, candidacy.candidate));
            // Defer our own turn so that only one pre-vote runs at a time.
            let next = cx.now + self.turn_interval();
            self.campaign_at = self.campaign_at.map(|at| at.max(next));
        } else {
            self.own_term = None;
            self.campaign_at = None;
            self.seen_term = self.seen_term.max(candidacy.term);
            self.voted_term = self.voted_term.max(candidacy.term);
            let leads = candidacy.epoch > 0;
            self.promise(
                candidacy.candidate,
                cx.now + if leads { self.lease } else { self.attempt_timeout() },
            );

            if leads {
                self.last_leader_wave = (candidacy.term, candidacy.epoch);
                self.failures = 0;
                let leader = (candidacy.candidate, candidacy.term);
                if self.leader.replace(leader) != Some(leader) {
                    cx.emit(Event::LeaderChosen { leader: candidacy.candidate, term: candidacy.term });
                }
            }
        }

        self.begin_wave(cx, Some(from), candidacy);
        self.send_due_report(cx);
    }

    /// Reports the tally to our parent in the wave, if a report is due.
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
        let Some((candidacy, echo)) = self.wave.as_ref().filter(|(candidacy, _)| candidacy.candidate == me)
        else {
            return;
        };

        let candidacy = *candidacy;
        let votes = echo.total();
        let is_majority = votes.count as usize * 2 > electorate;
        // Ignore a term that may be forged, but still count the votes.
        let plausible = votes.term <= self.seen_term.saturating_add(MAX_TERM_STEP);
        if plausible {
            self.seen_term = self.seen_term.max(votes.term);
        }

        if candidacy.is_pre_vote() {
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
            // Some voters won't recognize us as the latest leader until we reach this term.
            own.next_term = votes.term;
        }

        // Votes that arrive after the end of the lease do not count.
        if own.until <= cx.now || !is_majority {
            return;
        }

        let elected = own.epoch == 0;
        // These durations must match the promises in `grant`. Each voter started its clock after `sent_at`, so our
        // lease ends before any of their promises do.
        let duration = if elected { self.lease / 2 } else { self.lease };
        own.until = own.until.max(own.sent_at + duration);
        // `renew` scheduled a retry after half a lease, which a majority brings forward to the regular renewal.
        let renew_at = (own.sent_at + self.lease / 4).max(cx.now);
        own.next_wave = if elected { cx.now } else { own.next_wave.min(renew_at) };
        let OwnTerm { term, until, .. } = *own;
        self.promise(me, until);

        if elected {
            self.leader = Some((me, term));
            self.failures = 0;
            cx.emit(Event::LeaderChosen { leader: me, term });
            // Voters only learn that we won from the first renewal, which also extends their promises.
            self.renew(cx);
        }
    }
}

fn send_content(cx: &mut Context, to: NodeId, candidacy: Candidacy, content: ElectionBody) {
    cx.send(
        to,
        Channel::Stream,
        MessageCategory::Election,
        Body::Election(ElectionMessage { candidacy, content }),
    );
}

impl Tally for Votes {
    fn add(&mut self, other: &Self) {
        self.count = self.count.saturating_add(other.count);
        self.term = self.term.max(other.term);
    }
}
