//! Finds causes. The run is repeated with one change, and must then show the opposite of the anomaly, also in similar runs.

use std::{
    collections::BTreeMap,
    ops::Range,
    time::{Duration, Instant},
};

use rumormill_harness::{Change, Error, Interrupted, TimedEvent, Transfer, Variant};
use rumormill_metrics::{Anomaly, AnomalyKind, VariantResult};
use rumormill_protocol::{NodeId, Time};

use crate::{
    incident::Incident,
    members,
    trace::{Put, RecordedRun, departure_time, event_subject},
    trials::Trials,
};

/// The number of similar runs. In each, one other message is lost.
const SIMILAR_RUNS: usize = 6;
/// A change proves a cause only if it still prevents the anomaly when combined with up to this many harmless changes,
/// one at a time.
const HARMLESS_CHANGES: usize = 8;
/// The largest number of faults, nodes of a fault, pairs of nodes and writes that are tested one by one.
const SINGLES_MAX: usize = 20;
/// The largest number of lost messages that are tested.
const LOST_MAX: usize = 400;
/// The largest number of messages that are tested because they changed an opinion.
const UPDATES_MAX: usize = 40;
/// If more pairs of nodes prevent the anomaly, no single one is the cause.
const PAIRS_MAX: usize = 3;
/// If the loss of more than one in this number of news prevents the anomaly, it is chance.
const CHANCE_DIVISOR: usize = 3;
/// A faster write needs no cause.
const SLOW_WRITE: Duration = Duration::from_secs(1);
/// The time after which TCP has given up a message.
const TCP_TIMEOUT: Duration = Duration::from_secs(10);
/// How much later a write could be made.
const WRITE_DELAYS: [Duration; 3] =
    [Duration::from_secs(1), Duration::from_secs(10), Duration::from_secs(60)];

/// Something without which the anomaly does not happen.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ProvenCause {
    /// The fault with this index in the plan. Sparing any one of the listed nodes prevents the anomaly. The list is
    /// empty if no single node is proven to be enough.
    Fault(usize, Vec<NodeId>),
    /// Lost messages. It is enough if one of them arrives.
    Lost(Vec<Transfer>),
    /// In this time, two nodes lose their messages to each other.
    Partitioned(Range<Time>, [NodeId; 2]),
    /// A message that arrived, and changed this opinion. All messages between these nodes must be lost for this time.
    Update(TimedEvent, Duration),
    /// Another write, with its number in the scenario.
    Write(usize, Put),
    /// The moment of the lost write itself. It would arrive if it was made this much later.
    WriteTime(usize, Put, Duration),
}

/// How many of the tested runs have the anomaly.
#[derive(Clone, Copy, Default)]
pub(crate) struct Frequency {
    pub(crate) hits: usize,
    pub(crate) runs: usize,
}

/// The proven causes of a trouble.
#[derive(Default)]
pub(crate) struct Causes {
    pub(crate) all: Vec<ProvenCause>,
    /// How often similar runs have the anomaly too.
    pub(crate) similar: Frequency,
    /// The same for runs with other seeds.
    pub(crate) seeds: Frequency,
    /// Whether the time was too short for all tests.
    pub(crate) is_out_of_time: bool,
    /// Whether the same run differs each time, so that no test is possible.
    pub(crate) is_nondeterministic: bool,
}

/// Looks for the causes of an anomaly until a time. `recording` and `metrics` belong to the run with the anomaly.
///
/// # Errors
/// If a changed run fails.
pub(crate) fn causes(
    recording: &RecordedRun,
    metrics: &VariantResult,
    variant: &Variant,
    anomaly: &Anomaly,
    until: Instant,
    interrupted: Interrupted,
) -> Result<Causes, Error> {
    let incident = Incident::new(anomaly, recording, &variant.scenario);
    let is_fast = anomaly.kind == AnomalyKind::SlowestWrite && incident.duration() < SLOW_WRITE;
    if is_fast || incident.is_prevented(recording, metrics) {
        return Ok(Causes::default());
    }
    let death = recording.false_positive(anomaly);
    let first = recording.faults.first().map(|fault| recording.time_of(fault.at));
    let began = recording.measured + Duration::from_micros(anomaly.at_us.max(0) as u64);
    let begin = first.filter(|first| *first < began).unwrap_or(recording.measured);
    let span = begin..death.map_or(recording.end, |death| death.at);
    let trials = Trials::new(with_writers(variant, recording), anomaly, incident, until, interrupted);
    let holders = anomaly.write.map(|number| recording.write_holders(number));
    let mut search = CauseSearch { recording, anomaly, span, holders, trials };
    let others = search.unrelated_losses();
    let all = others.len();
    let hits = search.trials.find_similar_runs(others)?;
    // Runs that did not finish give no rate.
    let similar =
        if search.trials.is_out_of_time { Frequency::default() } else { Frequency { hits, runs: all } };
    let faults = search.prove_faults()?;
    let mut causes = search.prove_statistically(faults.clone())?;
    // If few similar runs have the anomaly, a single run without it proves nothing.
    let messages = if 2 * similar.hits > all { search.prove_messages(&faults)? } else { Vec::new() };
    causes.extend(messages);
    let writes = search.prove_writes(variant)?;
    causes.extend(search.prove_statistically(writes)?);
    let CauseSearch { trials, .. } = search;
    Ok(Causes {
        all: causes,
        similar,
        seeds: trials.seeds(),
        is_out_of_time: trials.is_out_of_time,
        is_nondeterministic: false,
    })
}

/// The variant with the nodes that made its writes. In a run without a fault, a random writer could be another node.
fn with_writers(variant: &Variant, recording: &RecordedRun) -> Variant {
    let mut variant = variant.clone();
    let puts = puts(&variant, recording);
    for (write, puts) in variant.scenario.writes.iter_mut().zip(puts) {
        write.node = puts.first().map_or(write.node, |put| Some(put.node));
    }
    variant
}

/// The writes that a run made for each `[[write]]` of the scenario. Those of the same time are in the order of the scenario.
fn puts(variant: &Variant, recording: &RecordedRun) -> Vec<Vec<Put>> {
    let mut all = Vec::new();
    let mut made = BTreeMap::<Duration, usize>::new();
    for write in &variant.scenario.writes {
        let earlier = made.entry(write.at).or_default();
        let puts = recording.puts.iter().filter(|put| put.at == recording.measured + write.at);
        all.push(puts.skip(*earlier).take(write.count).copied().collect());
        *earlier += write.count;
    }
    all
}

/// Changes one thing after the other.
struct CauseSearch<'a> {
    recording: &'a RecordedRun,
    anomaly: &'a Anomaly,
    /// From the first fault to the anomaly.
    span: Range<Time>,
    /// If the anomaly is about a write: the time since which each node has it.
    holders: Option<BTreeMap<NodeId, Time>>,
    trials: Trials<'a>,
}

impl CauseSearch<'_> {
    /// Faults that prevent the anomaly when they are left out.
    fn prove_faults(&mut self) -> Result<Vec<ProvenCause>, Error> {
        let earlier =
            |number: &usize| self.recording.time_of(self.recording.faults[*number].at) < self.span.end;
        let numbers: Vec<usize> =
            (0..self.recording.faults.len()).filter(earlier).take(SINGLES_MAX).collect();
        let mut found = Vec::new();
        for number in self.trials.find_preventing(numbers, |number| vec![omit_fault(*number, None)])? {
            let nodes = &self.recording.faults[number].nodes;
            let singles = if (2..=SINGLES_MAX).contains(&nodes.len()) { nodes.clone() } else { Vec::new() };
            let preventing =
                self.trials.find_preventing(singles, |node| vec![omit_fault(number, Some(*node))])?;
            found.push(ProvenCause::Fault(number, preventing));
        }
        Ok(found)
    }

    /// Messages that matter. If faults matter, these are only messages that they disturb.
    fn prove_messages(&mut self, faults: &[ProvenCause]) -> Result<Vec<ProvenCause>, Error> {
        let all = self
            .recording
            .transfers
            .iter()
            .filter(|transfer| transfer.arrives.is_none() && self.span.contains(&transfer.sent))
            .filter(|transfer| self.can_matter(transfer.from, transfer.to, transfer.sent));
        let (by_fault, by_chance): (Vec<Transfer>, Vec<Transfer>) =
            all.partition(|transfer| faults.iter().any(|fault| self.disturbs(fault, transfer)));
        let lost = if by_fault.is_empty() { by_chance } else { by_fault };
        let preventing = self.prove_single_losses(&lost)?;
        let mut found = match preventing.is_empty() {
            true => self.prove_pairs(&lost)?,
            false => vec![ProvenCause::Lost(preventing)],
        };
        found.extend(self.prove_updates()?);
        Ok(found)
    }

    /// The lost messages that prevent the anomaly if they arrive alone.
    fn prove_single_losses(&mut self, lost: &[Transfer]) -> Result<Vec<Transfer>, Error> {
        let arrive = |group: &Vec<Transfer>| group.iter().map(|transfer| packet(transfer, true)).collect();
        let all = if (1..=LOST_MAX).contains(&lost.len()) { vec![lost.to_vec()] } else { Vec::new() };
        let mut groups = self.trials.find_preventing(all, arrive)?;
        let mut single = Vec::new();
        while !groups.is_empty() {
            let mut halves = Vec::new();
            for group in groups {
                match group.split_at(group.len() / 2) {
                    ([], half) => single.push(half[0]),
                    (left, right) => halves.extend([left.to_vec(), right.to_vec()]),
                }
            }
            groups = self.trials.find_preventing(halves, arrive)?;
        }
        single.sort_by_key(|transfer| (transfer.sent, transfer.to));
        let found = single.len();
        // If the arrival of most lost messages prevents the anomaly, that is chance and proves no cause.
        if lost.len() > SINGLES_MAX && 2 * found > lost.len() {
            return Ok(Vec::new());
        }
        let confirmed = self.confirm_important(lost, single, |transfer| vec![packet(transfer, true)])?;
        // If most of them helped only by chance, the others may have done so too.
        Ok(if 2 * confirmed.len() > found { confirmed } else { Vec::new() })
    }

    /// Keeps the `important` candidates whose changes also prevent the anomaly together with harmless changes, and in
    /// similar runs.
    fn confirm_important<T: Clone + PartialEq>(
        &mut self,
        all: &[T],
        mut important: Vec<T>,
        change: impl Fn(&T) -> Vec<Change>,
    ) -> Result<Vec<T>, Error> {
        let harmless: Vec<_> = all.iter().filter(|candidate| !important.contains(candidate)).collect();
        for other in harmless.iter().step_by(harmless.len().div_ceil(HARMLESS_CHANGES).max(1)) {
            important = self
                .trials
                .find_preventing(important, |candidate| [change(candidate), change(other)].concat())?;
        }
        self.trials.confirm(important, change)
    }

    /// Pairs of nodes that prevent the anomaly if they reach each other. A single message is not enough if its answer is lost.
    fn prove_pairs(&mut self, lost: &[Transfer]) -> Result<Vec<ProvenCause>, Error> {
        let mut pairs = BTreeMap::new();
        for transfer in lost {
            pairs
                .entry([transfer.from.min(transfer.to), transfer.from.max(transfer.to)])
                .or_insert(transfer.sent);
        }
        let mut pairs: Vec<_> = pairs.into_iter().collect();
        pairs.sort_by_key(|(pair, _)| pair.iter().filter(|node| !self.is_named(**node)).count());
        pairs.truncate(SINGLES_MAX);
        let end = self.span.end;
        let open = |&([node, peer], since): &([NodeId; 2], Time)| {
            let open = [(node, peer), (peer, node)];
            open.map(|(from, to)| Change::Packets { from, to, sent: since..end, arrive: true }).into()
        };
        let preventing = self.trials.find_preventing(pairs.clone(), open)?;
        if preventing.len() > PAIRS_MAX {
            return Ok(Vec::new());
        }
        let confirmed = self.confirm_important(&pairs, preventing, open)?;
        Ok(confirmed.into_iter().map(|(pair, since)| ProvenCause::Partitioned(since..end, pair)).collect())
    }

    /// Messages that changed an opinion, and that prevent the anomaly if they are lost.
    fn prove_updates(&mut self) -> Result<Vec<ProvenCause>, Error> {
        let nodes = members::involved(self.recording, self.anomaly);
        let mut updates: Vec<TimedEvent> = Vec::new();
        for event in self.recording.events.iter().filter(|event| self.span.contains(&event.at)) {
            let Some(delivery) = event.delivery else { continue };
            if event_subject(event.event).is_none() {
                continue;
            }
            let is_known = updates.iter().any(|known| (known.at, known.node) == (event.at, event.node));
            let is_near = nodes.contains(&delivery.from) || nodes.contains(&event.node);
            if !is_known && is_near && self.can_matter(delivery.from, event.node, departure_time(event)) {
                updates.push(*event);
            }
        }
        updates.truncate(UPDATES_MAX);
        let mut found = Vec::new();
        // TCP sends a lost message again.
        for duration in [Duration::ZERO, TCP_TIMEOUT] {
            let lose = |event: &TimedEvent| {
                let from = event.delivery.map_or(event.node, |delivery| delivery.from);
                // Delivery times are rounded, so match a window of 5 µs on each side of the departure.
                let left = Time(departure_time(event).0.saturating_sub(5_000));
                let sent = left..left + Duration::from_micros(10) + duration;
                vec![Change::Packets { from, to: event.node, sent, arrive: false }]
            };
            let preventing = self.trials.find_preventing(updates.clone(), lose)?;
            // If many such changes prevent the anomaly, it is only chance.
            if CHANCE_DIVISOR * preventing.len() > updates.len() {
                continue;
            }
            let confirmed = self.confirm_important(&updates, preventing.clone(), lose)?;
            updates.retain(|event| !preventing.contains(event));
            found.extend(confirmed.into_iter().map(|event| ProvenCause::Update(event, duration)));
        }
        Ok(found)
    }

    /// Other writes that prevent the anomaly when they are left out, and the moment of the lost write itself.
    fn prove_writes(&mut self, variant: &Variant) -> Result<Vec<ProvenCause>, Error> {
        let mut own = Vec::new();
        let mut others = Vec::new();
        for (number, made) in puts(variant, self.recording).into_iter().enumerate().take(SINGLES_MAX) {
            match made.iter().find(|put| self.anomaly.write == Some(put.number)) {
                Some(put) => own.push((number, *put)),
                None => others.extend(made.first().map(|put| (number, *put))),
            }
        }
        let never = |(number, _): &(usize, Put)| vec![Change::Write { number: *number, later: None }];
        let others = self.trials.find_preventing(others, never)?;
        let mut found: Vec<ProvenCause> =
            others.into_iter().map(|(number, put)| ProvenCause::Write(number, put)).collect();
        if let [(number, put)] = own[..]
            && self.anomaly.kind == AnomalyKind::MissingWrite
        {
            let later = |later: &Duration| vec![Change::Write { number, later: Some(*later) }];
            let left = variant.scenario.phases.measure.saturating_sub(variant.scenario.writes[number].at);
            let possible = WRITE_DELAYS.into_iter().filter(|later| *later < left).collect();
            let preventing = self.trials.find_preventing(possible, later)?;
            found.extend(preventing.first().map(|later| ProvenCause::WriteTime(number, put, *later)));
        }
        Ok(found)
    }

    /// Keeps the faults and writes whose removal makes similar anomalies rarer with other seeds. One run is no proof,
    /// because each change also shifts the random numbers.
    fn prove_statistically(&mut self, causes: Vec<ProvenCause>) -> Result<Vec<ProvenCause>, Error> {
        let mut kept = Vec::new();
        for cause in causes {
            let change = match cause {
                // Omit the whole fault, because its other nodes could cause a similar anomaly.
                ProvenCause::Fault(number, _) => omit_fault(number, None),
                ProvenCause::Write(number, _) => Change::Write { number, later: None },
                ProvenCause::WriteTime(number, _, later) => Change::Write { number, later: Some(later) },
                _ => continue,
            };
            if self.trials.test_without(&change)? {
                kept.push(cause);
            }
        }
        Ok(kept)
    }

    /// Changes that each drop one message between the first fault and the anomaly. Prefers messages between nodes
    /// that the anomaly does not name.
    fn unrelated_losses(&self) -> Vec<Change> {
        let all = self
            .recording
            .transfers
            .iter()
            .filter(|transfer| transfer.arrives.is_some() && self.span.contains(&transfer.sent));
        let named = |transfer: &Transfer| {
            [transfer.from, transfer.to].iter().filter(|node| self.is_named(**node)).count()
        };
        let least = all.clone().map(named).min();
        let others: Vec<_> = all.filter(|transfer| Some(named(transfer)) == least).collect();
        // Spread the chosen losses over time, because simultaneous losses would change the run in the same way.
        let step = others.len().div_ceil(SIMILAR_RUNS).max(1);
        others.into_iter().step_by(step).map(|transfer| packet(transfer, false)).collect()
    }

    /// Whether a message can be a cause. Its receiver must be up. If the anomaly is about a write, the sender or the
    /// receiver must have the write. Other messages only shift later random choices.
    fn can_matter(&self, from: NodeId, to: NodeId, sent: Time) -> bool {
        if !self.recording.is_up(to, sent) {
            return false;
        }
        let Some(holders) = &self.holders else { return true };
        [from, to].iter().any(|node| holders.get(node).is_some_and(|since| *since <= sent))
    }

    fn is_named(&self, node: NodeId) -> bool {
        [self.anomaly.node, self.anomaly.first].contains(&node.0)
    }

    /// Whether a fault disturbs the network of a message.
    fn disturbs(&self, cause: &ProvenCause, transfer: &Transfer) -> bool {
        let ProvenCause::Fault(number, _) = cause else { return false };
        let fault = &self.recording.faults[*number];
        let begins = self.recording.time_of(fault.at);
        let is_hit = |node: &NodeId| fault.disturbs(*node, transfer.sent - begins, Duration::ZERO);
        fault.kind.divides() && transfer.sent >= begins && [transfer.from, transfer.to].iter().any(is_hit)
    }
}

/// Leaves out a fault, or only one of its nodes.
const fn omit_fault(number: usize, spares: Option<NodeId>) -> Change {
    Change::Fault { number, spares }
}

/// A message arrives, or it is lost.
fn packet(transfer: &Transfer, arrive: bool) -> Change {
    Change::Packets {
        from: transfer.from,
        to: transfer.to,
        sent: transfer.sent..Time(transfer.sent.0 + 1),
        arrive,
    }
}
