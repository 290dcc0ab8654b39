//! Single-decree Paxos, with one instance per slot (Lamport, "Paxos Made Simple", 2001).
//!
//! Requests are flooded as *waves*, and an [`Echo`] aggregates the replies into a count and the most recently
//! accepted value. A ballot's cost is therefore proportional to the number of connections, and each node only
//! hears from its own peers, however large the cluster.
//!
//! A decision needs a majority of all members, including dead ones, so with fixed membership no amount of
//! message loss can lead to two decisions. Nothing is persisted: a restarted node learns from a majority
//! which slots exist, and only votes in later ones (see [`recovery`](super::recovery)).
//!
//! A proposer that fails retries with randomized exponential backoff. If it crashes, nodes that accepted its
//! value take over. Timeouts adapt to how long waves take. Decided values are resent to any peer whose Hello
//! or probe checksum differs from ours.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use rand::RngExt;
use rumormill_protocol::{Channel, Event, MAX_PROPOSAL_BYTES, MessageCategory, NodeId, Time, Value};

use super::{
    echo::{Echo, Tally},
    electorate, receivers,
    recovery::{FULL_RECOVERY, RECOVERY, is_recovery, recovery_value},
};
use crate::{
    context::{Context, NodeLifecycle, Subsystem},
    util::{earliest, mix_bytes, mix2},
    wire::{Ballot, Body, Promises, Proposal, ProposalBody},
};

/// Maximum number of slots retained. When full, we evict all slots up to the first decided one and ignore
/// them from then on. If none is decided, new slots are ignored instead.
const MAX_SLOTS: usize = 512;

/// Maximum jump beyond the highest known ballot, so that a forged message can't exhaust the ballot numbers.
const MAX_BALLOT_STEP: u64 = 1 << 32;

/// An attempt fails after this many gossip intervals without a new reply.
const WAVE_INTERVALS: u32 = 10;
/// Minimum backoff after a failed attempt, in gossip intervals.
const BACKOFF_INTERVALS: u32 = 5;
/// Minimum delay before taking over another proposer's value, in gossip intervals.
const TAKEOVER_INTERVALS: u32 = 25;

/// Maximum backoff exponent between attempts.
const MAX_BACKOFF_DOUBLINGS: u32 = 4;
/// Maximum backoff exponent for the reply timeout.
const MAX_TIMEOUT_DOUBLINGS: u32 = 8;

/// Number of recent decisions covered by the checksum, few enough that every node still retains them.
const SLOTS_COMPARED: usize = MAX_SLOTS / 2;

/// Paxos state for all known slots.
#[derive(Debug, Default)]
pub(super) struct Consensus {
    slots: BTreeMap<u64, Slot>,
    /// The slots without a chosen value.
    open: BTreeSet<u64>,
    /// Slots below this have been evicted and are ignored.
    floor: u64,
    /// The highest slot seen.
    latest: u64,
    /// The first slot we may vote in, or `None` until recovery finishes after a restart.
    votes_from: Option<u64>,
}

#[derive(Debug, Default)]
struct Slot {
    /// The highest ballot we have promised.
    promised: Ballot,
    promised_at: Time,
    highest_ballot_seen: u64,
    accepted: Option<(Ballot, Value)>,
    chosen: Option<Chosen>,
    proposer: Option<Proposer>,
    wave: Option<(PaxosPhase, Echo<Promises>)>,
}

/// A decided value and its contribution to the checksum.
#[derive(Debug)]
struct Chosen {
    value: Value,
    hash: u64,
}

/// Identifies the wave for one phase of a ballot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PaxosPhase {
    ballot: Ballot,
    /// `true` for Accept, `false` for Prepare.
    accept: bool,
}

/// How to treat an incoming wave.
#[derive(Clone, Copy, Debug)]
enum WaveArrival {
    /// We haven't joined this wave yet.
    First,
    /// A duplicate that crossed with our own copy, so we can stop waiting for its sender.
    CountsAsReply,
    /// Any other duplicate, whose sender is waiting for our reply.
    NeedsReply,
}

/// Hash of every member's generation at the start of a ballot.
///
/// Nodes with a different hash reject the ballot. This ensures that a vote cast before a restart is never
/// counted together with that of a node that has since helped the voter recover.
type Generations = u32;

/// This node's own attempts to get a value chosen in a slot.
#[derive(Debug)]
struct Proposer {
    value: Value,
    /// The phase in progress, or `None` while backing off.
    wave: Option<PaxosPhase>,
    generations: Generations,
    /// When the phase times out or the backoff ends.
    until: Time,
    attempts: u32,
    /// Consecutive waves with no replies at all, which suggest that our timeout is too short.
    unanswered: u32,
}

impl Proposer {
    const fn new(value: Value, until: Time) -> Self {
        Self { value, wave: None, generations: 0, until, attempts: 0, unanswered: 0 }
    }

    /// How long to wait for the next reply.
    fn reply_timeout(&self, gossip_interval: Duration) -> Duration {
        gossip_interval * (WAVE_INTERVALS << self.unanswered.min(MAX_TIMEOUT_DOUBLINGS))
    }
}

impl Slot {
    fn deadline(&self) -> Option<Time> {
        let echo = self.wave.as_ref().and_then(|(_, echo)| echo.deadline());
        earliest([self.proposer.as_ref().map(|proposer| proposer.until), echo])
    }
}

impl Consensus {
    /// Creates empty state. A restarted node can't vote until it has recovered.
    pub(super) fn new(generation: u32) -> Self {
        Self { votes_from: (generation == 0).then_some(0), ..Self::default() }
    }

    const fn is_recovering(&self) -> bool {
        self.votes_from.is_none()
    }

    fn votes_in(&self, slot_id: u64) -> bool {
        self.votes_from.is_some_and(|from| slot_id >= from)
    }

    /// Gets or creates a slot, evicting old ones if necessary. Returns `None` if the slot must be ignored.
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

    // Inlining this would slow down every timer check, even without consensus.
    #[inline(never)]
    pub(super) fn deadline(&self) -> Option<Time> {
        self.open.iter().filter_map(|slot_id| self.slots.get(slot_id)?.deadline()).min()
    }

    /// Handles expired timers.
    pub(super) fn run(&mut self, cx: &mut Context) {
        let due = self.open.iter().copied().filter(|slot_id| {
            self.slots.get(slot_id).and_then(Slot::deadline).is_some_and(|deadline| deadline <= cx.now)
        });
        for slot_id in due.collect::<Vec<_>>() {
            self.send_due_report(cx, slot_id);
            self.advance(cx, slot_id);
        }
    }

    pub(super) fn propose(&mut self, cx: &mut Context, slot_id: u64, value: Value) {
        if !is_recovery(slot_id) {
            self.start_recovery(cx);
        }
        let Some(slot) = self.get_or_insert_slot(slot_id) else { return };
        if slot.chosen.is_none() && slot.proposer.is_none() && value.len() <= MAX_PROPOSAL_BYTES {
            slot.proposer = Some(Proposer::new(value, cx.now));
            self.advance(cx, slot_id);
        }
    }

    /// Starts recovery, unless it is unnecessary or already running.
    fn start_recovery(&mut self, cx: &mut Context) {
        if self.is_recovering() {
            for slot in [RECOVERY, FULL_RECOVERY] {
                self.propose(cx, slot, Arc::from([]));
            }
        }
    }

    /// Completes recovery with the highest slot known to a quorum. We may vote in all later slots.
    fn finish_recovery(&mut self, latest: &Value) {
        if let Ok(latest) = <[u8; 8]>::try_from(&latest[..]) {
            let latest = u64::from_le_bytes(latest);
            self.latest = self.latest.max(latest);
            self.votes_from.get_or_insert(latest.saturating_add(1));
        }
    }

    /// Handles the proposer's timer: backs off after a failed ballot, or starts the next one.
    fn advance(&mut self, cx: &mut Context, slot_id: u64) {
        let interval = cx.config.gossip_interval;
        let has_recovered = is_recovery(slot_id) && self.votes_in(slot_id);
        let Some(slot) = self.open_slot_mut(slot_id) else { return };

        // Only needed for a backoff, but drawing it lazily would shift the RNG stream and change the results
        // for existing seeds.
        let backoff_factor = match slot.proposer.as_ref().map_or(0, |proposer| proposer.attempts) {
            0 => 0.0,
            attempts => cx
                .random
                .of(Subsystem::Quorum)
                .random_range(0.0..f64::from(1u32 << attempts.min(MAX_BACKOFF_DOUBLINGS))),
        };

        if has_recovered {
            slot.proposer = None;
        }
        let Some(proposer) = slot.proposer.as_mut().filter(|proposer| proposer.until <= cx.now) else {
            return;
        };

        if let Some(wave) = proposer.wave {
            let replies = slot.wave.as_ref().filter(|(current, _)| *current == wave);
            let any_replied = replies.is_some_and(|(_, echo)| echo.any_replied());
            proposer.unanswered = if any_replied { 0 } else { proposer.unanswered + 1 };
        }

        // A node that hasn't joined yet must not propose, because it would be a majority by itself.
        if proposer.wave.take().is_some() || cx.lifecycle != NodeLifecycle::Running {
            proposer.until = cx.now + (interval * BACKOFF_INTERVALS).mul_f64(1.0 + backoff_factor);
            return;
        }

        let Some(ballot_number) = slot.highest_ballot_seen.max(slot.promised.number).checked_add(1) else {
            slot.proposer = None;
            return;
        };
        let wave =
            PaxosPhase { ballot: Ballot { number: ballot_number, proposer: cx.start.me }, accept: false };
        let electorate = electorate(cx);
        let generations = cx.members.generations_hash();

        proposer.wave = Some(wave);
        proposer.generations = generations;
        proposer.attempts += 1;
        proposer.until = cx.now + proposer.reply_timeout(interval);
        slot.promised = wave.ballot;

        self.begin_wave(cx, None, slot_id, wave, &ProposalBody::Prepare { electorate, generations });
        self.tally_promises(cx, slot_id);
    }

    /// Starts or forwards a wave.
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
        let latest_slot = is_recovery(slot_id).then(|| recovery_value(self.latest));
        let Some(slot) = self.open_slot_mut(slot_id) else { return };

        let own_promise = Promises {
            count: u32::from(votes),
            number: slot.promised.number,
            accepted: if wave.accept { None } else { latest_slot.or_else(|| slot.accepted.clone()) },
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
            self.start_recovery(cx);
        }
        let Some(slot) = self.get_or_insert_slot(slot_id) else { return };
        if ballot.number > slot.highest_ballot_seen.saturating_add(MAX_BALLOT_STEP) {
            return;
        }

        if let ProposalBody::Decided(value) = content {
            if !is_recovery(slot_id) {
                self.mark_chosen(cx, slot_id, Some(from), &value);
            }
            return;
        }
        if let Some(Chosen { value, .. }) = &slot.chosen {
            // We must not vote again, because `mark_chosen` has discarded our accepted value.
            return send_content(cx, from, slot_id, ballot, ProposalBody::Decided(value.clone()));
        }

        let wave = PaxosPhase { ballot, accept: matches!(content, ProposalBody::Accept { .. }) };
        slot.highest_ballot_seen = slot.highest_ballot_seen.max(ballot.number);
        let arrival = match &mut slot.wave {
            Some((current, echo)) if *current == wave => {
                if echo.record_duplicate(from) {
                    WaveArrival::CountsAsReply
                } else {
                    WaveArrival::NeedsReply
                }
            }
            _ => WaveArrival::First,
        };

        match (arrival, &content) {
            (WaveArrival::CountsAsReply, _) => self.send_due_report(cx, slot_id),
            // A proposer that knows fewer members would underestimate the majority.
            (WaveArrival::First, ProposalBody::Prepare { electorate, generations })
                if ballot > slot.promised
                    && *electorate as usize >= cx.members.electorate()
                    && *generations == cx.members.generations_hash() =>
            {
                slot.promised = ballot;
                slot.promised_at = cx.now;
                yield_to_ballot(cx, slot, Duration::ZERO);
                self.participate(cx, from, slot_id, wave, &content);
            }
            // Unlike a Prepare, an Accept may match our promise. It may also exceed it, because the proposer only
            // needed promises from a majority, which need not include us.
            (WaveArrival::First, ProposalBody::Accept { generations, value })
                if ballot >= slot.promised && *generations == cx.members.generations_hash() =>
            {
                // Expect the decision to take about as long as it took to get from Prepare to Accept.
                let round = if ballot == slot.promised { cx.now - slot.promised_at } else { Duration::ZERO };
                slot.promised = ballot;
                if is_recovery(slot_id) {
                    // We can use another node's query. The generations match, so it began after our restart.
                    self.finish_recovery(value);
                } else {
                    slot.accepted = Some((ballot, value.clone()));
                    yield_to_ballot(cx, slot, round);
                }
                self.participate(cx, from, slot_id, wave, &content);
            }
            _ => {
                // Either we reject the wave, or our vote already goes to our parent and must not count twice. Reply
                // anyway, so that the sender stops waiting and learns which ballot it has to beat.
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
        if tally.number <= slot.highest_ballot_seen.saturating_add(MAX_BALLOT_STEP) {
            slot.highest_ballot_seen = slot.highest_ballot_seen.max(tally.number);
        }

        if let Some((current, echo)) = &mut slot.wave
            && *current == wave
        {
            let before = echo.total().count;
            // Late replies are batched for a quarter of the interval.
            echo.record_reply(cx.now, from, tally, interval / 4);
            if let Some(proposer) = slot.proposer.as_mut().filter(|proposer| proposer.wave == Some(wave))
                && echo.total().count > before
            {
                proposer.until = proposer.until.max(cx.now + proposer.reply_timeout(interval));
            }

            self.send_due_report(cx, slot_id);
            self.tally_promises(cx, slot_id);
        }
    }

    /// Reports the tally to our parent in the wave, if a report is due.
    fn send_due_report(&mut self, cx: &mut Context, slot_id: u64) {
        if let Some(slot) = self.open_slot_mut(slot_id)
            && let Some((wave, echo)) = &mut slot.wave
            && let Some((parent, tally)) = echo.poll_report(cx.now)
        {
            send_content(cx, parent, slot_id, wave.ballot, ProposalBody::Echo { accept: wave.accept, tally });
        }
    }

    /// Counts the replies to our own ballot. A quorum of promises starts the accept phase, and a quorum of
    /// accepts decides the value.
    fn tally_promises(&mut self, cx: &mut Context, slot_id: u64) {
        let electorate = cx.members.electorate();
        let generations = cx.members.generations_hash();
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
            // A member restarted during the ballot, which invalidates its votes.
            return;
        }

        // An accepted value may already have been chosen, so it takes precedence over ours.
        let value = promises.accepted.map_or_else(|| proposer.value.clone(), |(_, value)| value);
        let wave = PaxosPhase { accept: true, ..wave };
        proposer.wave = Some(wave);
        proposer.until = cx.now + proposer.reply_timeout(cx.config.gossip_interval);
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

    /// Sends all decided values to a peer.
    pub(super) fn send_decisions(&self, cx: &mut Context, peer: NodeId) {
        for (slot_id, slot) in &self.slots {
            if let Some(Chosen { value, .. }) = &slot.chosen {
                send_content(cx, peer, *slot_id, Ballot::default(), ProposalBody::Decided(value.clone()));
            }
        }
    }
}

/// Defers to another node's ballot, and schedules a takeover in case its proposer fails. `round` is the
/// duration of one phase, or zero if unknown.
fn yield_to_ballot(cx: &mut Context, slot: &mut Slot, round: Duration) {
    let timeout = (cx.config.gossip_interval * TAKEOVER_INTERVALS).max(2 * round);
    let until = cx.now + timeout + timeout.mul_f64(cx.random.of(Subsystem::Quorum).random_range(0.0..1.0));
    if let Some(proposer) = &mut slot.proposer {
        proposer.wave = None;
        proposer.until = until;
    } else if let Some((_, value)) = &slot.accepted {
        slot.proposer = Some(Proposer::new(value.clone(), until));
    }
}

fn send_content(cx: &mut Context, to: NodeId, slot: u64, ballot: Ballot, content: ProposalBody) {
    cx.send(
        to,
        Channel::Stream,
        MessageCategory::Consensus,
        Body::Proposal(Proposal { slot, ballot, content }),
    );
}

impl Tally for Promises {
    fn add(&mut self, other: &Self) {
        self.count = self.count.saturating_add(other.count);
        self.number = self.number.max(other.number);
        let accepted = [&*self, other].map(|promises| promises.accepted.as_ref().map(|(ballot, _)| *ballot));
        if accepted[1] > accepted[0] {
            self.accepted.clone_from(&other.accepted);
        }
    }
}
