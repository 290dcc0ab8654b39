//! Agreement on one of several proposed values, for each slot: Paxos (Lamport, "Paxos made simple", 2001).
//!
//! Requests are waves, and the echo sums up the answers ([`Echo`]): how many nodes promise or accept,
//! and the latest value that any of them accepted. So a ballot takes as many messages as there are connections,
//! and each node hears only from its peers, whatever the size of the cluster.
//!
//! Two values are never agreed on, whatever messages are lost. Each takes a majority of all members, including
//! dead ones, and any two majorities have a member in common. That holds for a fixed set of members.
//! Nothing is written to disk, so a restarted node does not know its promises.
//! It learns from a majority which slots there were, and votes in later ones only ([`recovery`](super::recovery)).
//!
//! A proposer without a majority tries again after a random backoff, which grows with each attempt. If the proposer
//! dies, nodes that accepted its value continue with this value. All timeouts follow from the time that waves take.
//! Agreed values go over every new connection, and to peers whose checksum differs.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use rand::RngExt;
use rumormill_protocol::{Cause, Channel, Event, MAX_PROPOSAL_BYTES, NodeId, Time, Value};

use super::{
    echo::Echo,
    electorate,
    messages::{Ballot, Promises, Proposal, ProposalBody},
    receivers,
    recovery::{FULL_RECOVERY, RECOVERY, is_recovery, recovery_value},
};
use crate::{
    node::{Context, NodePart, Stage},
    util::{earliest, mix_bytes, mix2},
    wire::Body,
};

/// The number of slots that a node remembers. Beyond it, the node forgets all slots up to the first one with a chosen
/// value, and ignores them from then on. If no slot has a chosen value, the node ignores new slots.
const MAX_SLOTS: usize = 512;

/// The most by which the number of a ballot may exceed all known ones. A forged number could otherwise use up the numbers.
const BALLOT_STEP_MAX: u64 = 1 << 32;

/// The number of gossip intervals without a further answer after which an attempt has failed.
const WAVE_INTERVALS: u32 = 10;
/// The shortest backoff after a failed attempt, in gossip intervals.
const BACKOFF_INTERVALS: u32 = 5;
/// The shortest wait before a node proposes a value that it has accepted, in gossip intervals.
const TAKEOVER_INTERVALS: u32 = 25;

/// The maximum number of times that the backoff between two attempts doubles.
const BACKOFF_DOUBLINGS_MAX: u32 = 4;
/// The maximum number of times that the wait for an answer doubles.
const TIMEOUT_DOUBLINGS_MAX: u32 = 8;

/// The latest slots with a chosen value, which nodes compare. All nodes still remember them.
const SLOTS_COMPARED: usize = MAX_SLOTS / 2;

/// All slots that this node knows.
#[derive(Debug, Default)]
pub(super) struct Consensus {
    slots: BTreeMap<u64, Slot>,
    /// The slots without a chosen value.
    open: BTreeSet<u64>,
    /// This node ignores earlier slots.
    floor: u64,
    /// The greatest slot that this node heard of.
    latest: u64,
    /// The first slot in which this node votes. `None` while a restarted node does not know it.
    votes_from: Option<u64>,
}

#[derive(Debug, Default)]
struct Slot {
    /// The latest ballot in which this node takes part, and the time of its promise.
    promised: Ballot,
    promised_at: Time,
    /// The greatest number of a ballot that it heard of.
    highest_ballot_seen: u64,
    accepted: Option<(Ballot, Value)>,
    chosen: Option<Chosen>,
    proposer: Option<Proposer>,
    wave: Option<(PaxosPhase, Echo<Promises>)>,
}

/// An agreed value, and the number that it adds to the hash of all agreed values.
#[derive(Debug)]
struct Chosen {
    value: Value,
    hash: u64,
}

/// A message for a ballot of a slot, which each node passes on to all others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PaxosPhase {
    ballot: Ballot,
    /// Whether it asks nodes to accept a value. Otherwise it asks them for a promise.
    accept: bool,
}

/// The meaning of a wave from a peer for this node.
#[derive(Clone, Copy, Debug)]
enum WaveArrival {
    /// This node does not take part in the wave yet.
    First,
    /// A duplicate from a peer to which this node sent the wave too. This node stops waiting for that peer.
    CountsAsAnswer,
    /// Any other duplicate. Its sender waits for an answer.
    NeedsAnswer,
}

/// A hash of the generations of all members at the start of a ballot.
/// Nodes with another hash take no part in the ballot. So a vote from before a restart never counts beside
/// the vote of a node that helped the restarted one to recall.
type Generations = u32;

/// This node's own attempts to get a value chosen in a slot.
#[derive(Debug)]
struct Proposer {
    value: Value,
    /// The present wave. `None` during a backoff.
    wave: Option<PaxosPhase>,
    generations: Generations,
    /// The end of the wave or of the backoff.
    until: Time,
    attempts: u32,
    /// Waves in a row without any answer. The network may be slower than the node assumed.
    unanswered: u32,
}

impl Proposer {
    const fn new(value: Value, until: Time) -> Self {
        Self { value, wave: None, generations: 0, until, attempts: 0, unanswered: 0 }
    }

    /// How long the proposer waits for a further answer.
    fn answer_timeout(&self, gossip_interval: Duration) -> Duration {
        gossip_interval * (WAVE_INTERVALS << self.unanswered.min(TIMEOUT_DOUBLINGS_MAX))
    }
}

impl Slot {
    fn deadline(&self) -> Option<Time> {
        let echo = self.wave.as_ref().and_then(|(_, echo)| echo.deadline());
        earliest([self.proposer.as_ref().map(|proposer| proposer.until), echo])
    }
}

impl Consensus {
    /// Without any slots. A restarted node does not vote yet.
    pub(super) fn new(generation: u32) -> Self {
        Self { votes_from: (generation == 0).then_some(0), ..Self::default() }
    }

    /// Whether this node has restarted, and does not know yet from which slot on it may vote.
    const fn is_recovering(&self) -> bool {
        self.votes_from.is_none()
    }

    /// Whether this node votes in a slot.
    fn votes_in(&self, slot_id: u64) -> bool {
        self.votes_from.is_some_and(|from| slot_id >= from)
    }

    /// Returns a slot, and creates it if it is new. That can evict the oldest slots. `None` if this node ignores the slot.
    fn get_or_insert_slot(&mut self, slot_id: u64) -> Option<&mut Slot> {
        if slot_id < self.floor {
            return None;
        }
        if !is_recovery(slot_id) {
            self.latest = self.latest.max(slot_id);
        }
        if !self.slots.contains_key(&slot_id) && self.slots.len() >= MAX_SLOTS {
            let (&chosen, _) = self.slots.iter().find(|(_, slot)| slot.chosen.is_some())?;
            self.floor = chosen + 1;
            self.slots = self.slots.split_off(&self.floor);
            self.open = self.open.split_off(&self.floor);
            if slot_id < self.floor {
                return None;
            }
        }
        let open = &mut self.open;
        Some(self.slots.entry(slot_id).or_insert_with(|| {
            open.insert(slot_id);
            Slot::default()
        }))
    }

    fn open_slot_mut(&mut self, slot_id: u64) -> Option<&mut Slot> {
        self.slots.get_mut(&slot_id).filter(|slot| slot.chosen.is_none())
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        self.open.iter().filter_map(|slot_id| self.slots.get(slot_id)?.deadline()).min()
    }

    /// Does what is due.
    pub(super) fn run(&mut self, cx: &mut Context) {
        let due = self.open.iter().copied().filter(|slot_id| {
            self.slots.get(slot_id).and_then(Slot::deadline).is_some_and(|deadline| deadline <= cx.now)
        });
        for slot_id in due.collect::<Vec<_>>() {
            self.send_due_report(cx, slot_id);
            self.advance(cx, slot_id);
        }
    }

    /// Proposes a value.
    pub(super) fn propose(&mut self, cx: &mut Context, slot_id: u64, value: Value) {
        if !is_recovery(slot_id) {
            self.recovery(cx);
        }
        let Some(slot) = self.get_or_insert_slot(slot_id) else { return };
        if slot.chosen.is_none() && slot.proposer.is_none() && value.len() <= MAX_PROPOSAL_BYTES {
            slot.proposer = Some(Proposer::new(value, cx.now));
            self.advance(cx, slot_id);
        }
    }

    /// Asks for the greatest slot, if this node needs to know it and has not asked yet.
    fn recovery(&mut self, cx: &mut Context) {
        if self.is_recovering() {
            for slot in [RECOVERY, FULL_RECOVERY] {
                self.propose(cx, slot, Arc::from([]));
            }
        }
    }

    /// Enough others named the greatest slot. This node votes in all later ones.
    fn finish_recovery(&mut self, latest: &Value) {
        if let Ok(latest) = <[u8; 8]>::try_from(&latest[..]) {
            let latest = u64::from_le_bytes(latest);
            self.latest = self.latest.max(latest);
            self.votes_from.get_or_insert(latest.saturating_add(1));
        }
    }

    /// The proposer's time is over. After a failed ballot comes a backoff, and after a backoff the next ballot.
    fn advance(&mut self, cx: &mut Context, slot_id: u64) {
        let interval = cx.config.gossip_interval;
        let has_recalled = is_recovery(slot_id) && self.votes_in(slot_id);
        let Some(slot) = self.open_slot_mut(slot_id) else { return };
        // Only a backoff uses this factor.
        // Drawing it later would shift all further random numbers, and change the results of a seed.
        let backoff_factor = match slot.proposer.as_ref().map_or(0, |proposer| proposer.attempts) {
            0 => 0.0,
            attempts => cx.random[NodePart::Quorum]
                .random_range(0.0..f64::from(1u32 << attempts.min(BACKOFF_DOUBLINGS_MAX))),
        };
        if has_recalled {
            slot.proposer = None;
        }
        let Some(proposer) = slot.proposer.as_mut().filter(|proposer| proposer.until <= cx.now) else {
            return;
        };
        if let Some(wave) = proposer.wave {
            let answers = slot.wave.as_ref().filter(|(present, _)| *present == wave);
            let any_answered = answers.is_some_and(|(_, echo)| echo.any_answered());
            proposer.unanswered = if any_answered { 0 } else { proposer.unanswered + 1 };
        }
        // A node that has not joined yet would be a majority of its own.
        if proposer.wave.take().is_some() || cx.stage != Stage::Running {
            proposer.until = cx.now + (interval * BACKOFF_INTERVALS).mul_f64(1.0 + backoff_factor);
            return;
        }
        let Some(ballot_number) = slot.highest_ballot_seen.max(slot.promised.number).checked_add(1) else {
            slot.proposer = None;
            return;
        };
        let wave = PaxosPhase { ballot: Ballot { number: ballot_number, by: cx.start.me }, accept: false };
        let electorate = electorate(cx);
        let generations = cx.members.generations();
        proposer.wave = Some(wave);
        proposer.generations = generations;
        proposer.attempts += 1;
        proposer.until = cx.now + proposer.answer_timeout(interval);
        slot.promised = wave.ballot;
        self.begin_wave(cx, None, slot_id, wave, &ProposalBody::Prepare { electorate, generations });
        self.tally_promises(cx, slot_id);
    }

    /// Starts a wave, or passes it on.
    fn begin_wave(
        &mut self,
        cx: &mut Context,
        parent: Option<NodeId>,
        slot_id: u64,
        wave: PaxosPhase,
        content: &ProposalBody,
    ) {
        let peers = receivers(cx, parent);
        let votes = self.votes_in(slot_id) || slot_id == FULL_RECOVERY;
        let recalled = is_recovery(slot_id).then(|| recovery_value(self.latest));
        let Some(slot) = self.open_slot_mut(slot_id) else { return };
        let own_promise = Promises {
            count: u32::from(votes),
            number: slot.promised.number,
            accepted: if wave.accept { None } else { recalled.or_else(|| slot.accepted.clone()) },
        };
        let report_at = cx.now + cx.config.gossip_interval;
        slot.wave = Some((wave, Echo::new(parent, own_promise, &peers, report_at)));
        for (peer, _) in peers {
            send_content(cx, peer, slot_id, wave.ballot, content.clone());
        }
    }

    pub(super) fn handle(&mut self, cx: &mut Context, from: NodeId, proposal: Proposal) {
        let Proposal { slot: slot_id, ballot, content } = proposal;
        if let ProposalBody::Echo { accept, tally } = content {
            return self.handle_echo(cx, from, slot_id, PaxosPhase { ballot, accept }, tally);
        }
        if !is_recovery(slot_id) {
            self.recovery(cx);
        }
        let Some(slot) = self.get_or_insert_slot(slot_id) else { return };
        if ballot.number > slot.highest_ballot_seen.saturating_add(BALLOT_STEP_MAX) {
            return;
        }
        if let ProposalBody::Decided(value) = content {
            if !is_recovery(slot_id) {
                self.mark_chosen(cx, slot_id, Some(from), &value);
            }
            return;
        }
        if let Some(Chosen { value, .. }) = &slot.chosen {
            return send_content(cx, from, slot_id, ballot, ProposalBody::Decided(value.clone()));
        }
        let wave = PaxosPhase { ballot, accept: matches!(content, ProposalBody::Accept { .. }) };
        slot.highest_ballot_seen = slot.highest_ballot_seen.max(ballot.number);
        let arrival = match &mut slot.wave {
            Some((present, echo)) if *present == wave => {
                if echo.record_duplicate(from) {
                    WaveArrival::CountsAsAnswer
                } else {
                    WaveArrival::NeedsAnswer
                }
            }
            _ => WaveArrival::First,
        };
        match (arrival, &content) {
            (WaveArrival::CountsAsAnswer, _) => self.send_due_report(cx, slot_id),
            // A proposer that does not know all members would take too few for a majority.
            (WaveArrival::First, ProposalBody::Prepare { electorate, generations })
                if ballot > slot.promised
                    && *electorate as usize >= cx.members.electorate()
                    && *generations == cx.members.generations() =>
            {
                slot.promised = ballot;
                slot.promised_at = cx.now;
                yield_to_ballot(cx, slot, Duration::ZERO);
                self.participate(cx, from, slot_id, wave, &content);
            }
            (WaveArrival::First, ProposalBody::Accept { generations, value })
                if ballot >= slot.promised && *generations == cx.members.generations() =>
            {
                // The time from one wave to the next. The answers and the agreed value will take as long.
                let round = if ballot == slot.promised { cx.now - slot.promised_at } else { Duration::ZERO };
                slot.promised = ballot;
                if is_recovery(slot_id) {
                    self.finish_recovery(value);
                } else {
                    slot.accepted = Some((ballot, value.clone()));
                    yield_to_ballot(cx, slot, round);
                }
                self.participate(cx, from, slot_id, wave, &content);
            }
            _ => {
                let tally = Promises { count: 0, number: slot.promised.number, accepted: None };
                send_content(cx, from, slot_id, ballot, ProposalBody::Echo { accept: wave.accept, tally });
            }
        }
    }

    fn participate(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        slot_id: u64,
        wave: PaxosPhase,
        content: &ProposalBody,
    ) {
        self.begin_wave(cx, Some(from), slot_id, wave, content);
        self.send_due_report(cx, slot_id);
    }

    fn handle_echo(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        slot_id: u64,
        wave: PaxosPhase,
        tally: Promises,
    ) {
        let interval = cx.config.gossip_interval;
        let Some(slot) = self.open_slot_mut(slot_id) else { return };
        if tally.number <= slot.highest_ballot_seen.saturating_add(BALLOT_STEP_MAX) {
            slot.highest_ballot_seen = slot.highest_ballot_seen.max(tally.number);
        }
        if let Some((present, echo)) = &mut slot.wave
            && *present == wave
        {
            let before = echo.total().count;
            // Late answers within this time are reported together.
            echo.record_answer(cx.now, from, tally, interval / 4);
            if let Some(proposer) = slot.proposer.as_mut().filter(|proposer| proposer.wave == Some(wave))
                && echo.total().count > before
            {
                proposer.until = proposer.until.max(cx.now + proposer.answer_timeout(interval));
            }
            self.send_due_report(cx, slot_id);
            self.tally_promises(cx, slot_id);
        }
    }

    /// Reports the promises to the node from which the wave came, if it is time.
    fn send_due_report(&mut self, cx: &mut Context, slot_id: u64) {
        if let Some(slot) = self.open_slot_mut(slot_id)
            && let Some((wave, echo)) = &mut slot.wave
            && let Some((parent, tally)) = echo.poll_report(cx.now)
        {
            send_content(cx, parent, slot_id, wave.ballot, ProposalBody::Echo { accept: wave.accept, tally });
        }
    }

    /// Counts the answers to this node's own ballot. After the promises of a majority, the node asks all to accept
    /// a value. A value that a majority has accepted is chosen.
    fn tally_promises(&mut self, cx: &mut Context, slot_id: u64) {
        let electorate = cx.members.electorate();
        let generations = cx.members.generations();
        let Some(slot) = self.open_slot_mut(slot_id) else { return };
        let Some(proposer) = &mut slot.proposer else { return };
        let Some((wave, echo)) = &slot.wave else { return };
        let wave = *wave;
        let promises = echo.total();
        let quorum = if slot_id == FULL_RECOVERY { electorate } else { electorate / 2 + 1 };
        if proposer.wave != Some(wave) || (promises.count as usize) < quorum {
            return;
        }
        if wave.accept {
            if let Some((_, value)) = slot.accepted.clone() {
                self.mark_chosen(cx, slot_id, None, &value);
            }
            return;
        }
        if proposer.generations != generations {
            // A member has restarted since the ballot began.
            // Votes count only for the generations of that time, so the ballot must fail.
            return;
        }
        // A value that any node accepted may be chosen already.
        let value = promises.accepted.map_or_else(|| proposer.value.clone(), |(_, value)| value);
        let wave = PaxosPhase { accept: true, ..wave };
        proposer.wave = Some(wave);
        proposer.until = cx.now + proposer.answer_timeout(cx.config.gossip_interval);
        if is_recovery(slot_id) {
            self.finish_recovery(&value);
        } else {
            slot.accepted = Some((wave.ballot, value.clone()));
        }
        self.begin_wave(cx, None, slot_id, wave, &ProposalBody::Accept { generations, value });
        self.tally_promises(cx, slot_id);
    }

    fn mark_chosen(&mut self, cx: &mut Context, slot_id: u64, from: Option<NodeId>, value: &Value) {
        let Some(slot) = self.open_slot_mut(slot_id) else { return };
        let ballot = slot.promised;
        slot.proposer = None;
        slot.wave = None;
        slot.accepted = None;
        let value_hash = mix_bytes(value);
        slot.chosen = Some(Chosen { value: value.clone(), hash: mix2(slot_id, value_hash) });
        self.open.remove(&slot_id);
        let latest = self.slots.values().rev().filter_map(|slot| slot.chosen.as_ref()).take(SLOTS_COMPARED);
        cx.summary.decided = latest.fold(0, |sum, chosen| sum.wrapping_add(chosen.hash));
        cx.emit(Event::Decided { slot: slot_id, value: value_hash });
        cx.state_divergence.record_change(cx.now);
        for (peer, _) in receivers(cx, from) {
            send_content(cx, peer, slot_id, ballot, ProposalBody::Decided(value.clone()));
        }
    }

    /// Sends all agreed values to a peer.
    pub(super) fn send_chosen(&self, cx: &mut Context, peer: NodeId) {
        for (slot_id, slot) in &self.slots {
            if let Some(Chosen { value, .. }) = &slot.chosen {
                send_content(cx, peer, *slot_id, Ballot::default(), ProposalBody::Decided(value.clone()));
            }
        }
    }
}

/// Another node's ballot is under way, so this node waits for its end. If the proposer dies, this node continues
/// with the value that it accepted. `round` is the time of a wave and its echo, if it is known.
fn yield_to_ballot(cx: &mut Context, slot: &mut Slot, round: Duration) {
    let timeout = (cx.config.gossip_interval * TAKEOVER_INTERVALS).max(2 * round);
    let until = cx.now + timeout + timeout.mul_f64(cx.random[NodePart::Quorum].random_range(0.0..1.0));
    if let Some(proposer) = &mut slot.proposer {
        proposer.wave = None;
        proposer.until = until;
    } else if let Some((_, value)) = &slot.accepted {
        slot.proposer = Some(Proposer::new(value.clone(), until));
    }
}

fn send_content(cx: &mut Context, to: NodeId, slot: u64, ballot: Ballot, content: ProposalBody) {
    cx.send(to, Channel::Stream, Cause::Consensus, Body::Proposal(Proposal { slot, ballot, content }));
}
