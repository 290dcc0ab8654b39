//! Finds an anomaly's causes through counterfactual reruns.
//!
//! A candidate is a cause if changing it alone prevents the anomaly. Any change also perturbs later random
//! choices, so the result must hold up with other seeds, or in *similar runs* that each drop one unrelated
//! message.

use std::{
    collections::BTreeMap,
    ops::Range,
    time::{Duration, Instant},
};

use rumormill_harness::{CapturedMessage, Change, Error, Interrupted, TimedEvent, Variant};
use rumormill_metrics::{Anomaly, AnomalyKind, VariantResult};
use rumormill_protocol::{NodeId, Time};

use crate::{
    incident::Incident,
    members,
    trace::{Put, RecordedRun, departure_time, event_subject},
    trials::RerunTester,
};

/// The number of similar runs to try.
const SIMILAR_RUNS: usize = 6;
/// A change proves a cause only if it still prevents the anomaly when combined with up to this many harmless
/// changes, one at a time.
const HARMLESS_CHANGES: usize = 8;
/// The maximum number of faults, fault targets, node pairs or writes to test individually.
const CANDIDATES_MAX: usize = 20;
/// The maximum number of lost messages to test.
const LOST_MAX: usize = 400;
/// The maximum number of membership updates to test.
const UPDATES_MAX: usize = 40;
/// If reconnecting more pairs than this prevents the anomaly, none of them is the cause.
const PAIRS_MAX: usize = 3;
/// If dropping an update prevents the anomaly for more than one in this many updates, the effect is noise.
const NOISE_DIVISOR: usize = 3;
/// Writes faster than this aren't investigated.
const SLOW_WRITE: Duration = Duration::from_secs(1);
/// How long TCP is assumed to retransmit a message before giving up.
const TCP_TIMEOUT: Duration = Duration::from_secs(10);
/// The delays to try for an undelivered write.
const WRITE_DELAYS: [Duration; 3] =
    [Duration::from_secs(1), Duration::from_secs(10), Duration::from_secs(60)];

/// Something without which the anomaly does not happen.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ProvenCause {
    /// The fault with this index in the plan. Sparing any one of the listed nodes prevents the anomaly. The
    /// list is empty if no single node is proven to be enough.
    Fault(usize, Vec<NodeId>),
    /// Lost messages, any one of which would have prevented the anomaly by arriving.
    Lost(Vec<CapturedMessage>),
    /// The loss of messages between two nodes during this period.
    Partitioned(Range<Time>, [NodeId; 2]),
    /// A delivered membership update. Preventing the anomaly takes dropping it, along with the sender's
    /// further messages to that node for this duration.
    Update(TimedEvent, Duration),
    /// Another write, with its index in the scenario.
    Write(usize, Put),
    /// The timing of the undelivered write, which would have arrived if issued this much later.
    WriteTime(usize, Put, Duration),
}

/// How many of the tested runs have the anomaly.
#[derive(Clone, Copy, Default)]
pub(crate) struct Frequency {
    pub(crate) hits: usize,
    pub(crate) runs: usize,
}

/// The outcome of the search for an anomaly's causes.
#[derive(Default)]
pub(crate) struct Causes {
    pub(crate) all: Vec<ProvenCause>,
    /// How often the anomaly recurs in similar runs.
    pub(crate) similar: Frequency,
    /// How often it recurs with other seeds.
    pub(crate) seeds: Frequency,
    /// Whether the deadline passed before all tests had finished.
    pub(crate) is_out_of_time: bool,
    /// Whether testing was skipped because the run is nondeterministic.
    pub(crate) is_nondeterministic: bool,
}

/// Searches for an anomaly's causes until the deadline `until`. `recording` and `metrics` come from the
/// original run.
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

    let declaration = recording.false_positive(anomaly);
    let first = recording.faults.first().map(|fault| recording.time_of(fault.at));
    let began = recording.measurement_start + Duration::from_micros(anomaly.at_us.max(0) as u64);
    let begin = first.filter(|first| *first < began).unwrap_or(recording.measurement_start);
    let span = begin..declaration.map_or(recording.end, |declaration| declaration.at);

    let trials = RerunTester::new(with_writers(variant, recording), anomaly, incident, until, interrupted);
    let holders = anomaly.write.map(|number| recording.first_receipt_times(number));
    let mut search = CauseSearch { recording, anomaly, span, holders, trials };

    let others = search.unrelated_losses();
    let all = others.len();
    let hits = search.trials.find_similar_runs(others)?;
    // Unfinished runs would distort the frequency.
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

/// Pins each scheduled write to its original writer, because omitting a fault could change the random choice.
fn with_writers(variant: &Variant, recording: &RecordedRun) -> Variant {
    let mut variant = variant.clone();
    let puts = puts(&variant, recording);
    for (write, puts) in variant.scenario.writes.iter_mut().zip(puts) {
        write.node = puts.first().map_or(write.node, |put| Some(put.node));
    }
    variant
}

/// The writes issued for each `[[write]]` table. Simultaneous ones are matched in scenario order.
fn puts(variant: &Variant, recording: &RecordedRun) -> Vec<Vec<Put>> {
    let mut all = Vec::new();
    let mut issued = BTreeMap::<Duration, usize>::new();
    for write in &variant.scenario.writes {
        let earlier = issued.entry(write.at).or_default();
        let puts = recording.puts.iter().filter(|put| put.at == recording.measurement_start + write.at);
        all.push(puts.skip(*earlier).take(write.count).copied().collect());
        *earlier += write.count;
    }
    all
}

/// Tests candidate causes one at a time.
struct CauseSearch<'a> {
    recording: &'a RecordedRun,
    anomaly: &'a Anomaly,
    /// From the first fault to the anomaly.
    span: Range<Time>,
    /// For an anomaly about a write, the time at which each node received it.
    holders: Option<BTreeMap<NodeId, Time>>,
    trials: RerunTester<'a>,
}

impl CauseSearch<'_> {
    /// Finds the faults whose omission prevents the anomaly.
    fn prove_faults(&mut self) -> Result<Vec<ProvenCause>, Error> {
        let earlier =
            |number: &usize| self.recording.time_of(self.recording.faults[*number].at) < self.span.end;
        let numbers: Vec<usize> =
            (0..self.recording.faults.len()).filter(earlier).take(CANDIDATES_MAX).collect();

        let mut found = Vec::new();
        for number in
            self.trials.find_preventing_changes(numbers, |number| vec![omit_fault(*number, None)])?
        {
            let nodes = &self.recording.faults[number].nodes;
            let singles =
                if (2..=CANDIDATES_MAX).contains(&nodes.len()) { nodes.clone() } else { Vec::new() };
            let preventing =
                self.trials.find_preventing_changes(singles, |node| vec![omit_fault(number, Some(*node))])?;
            found.push(ProvenCause::Fault(number, preventing));
        }
        Ok(found)
    }

    /// Finds the messages whose loss or delivery is a cause. If `faults` dropped any messages, random losses
    /// are not tested.
    fn prove_messages(&mut self, faults: &[ProvenCause]) -> Result<Vec<ProvenCause>, Error> {
        let all = self
            .recording
            .messages
            .iter()
            .filter(|transfer| transfer.arrives.is_none() && self.span.contains(&transfer.sent))
            .filter(|transfer| self.can_matter(transfer.from, transfer.to, transfer.sent));
        let (by_fault, by_random_loss): (Vec<CapturedMessage>, Vec<CapturedMessage>) =
            all.partition(|transfer| faults.iter().any(|fault| self.disturbs(fault, transfer)));
        let lost = if by_fault.is_empty() { by_random_loss } else { by_fault };

        let preventing = self.prove_single_losses(&lost)?;
        let mut found = match preventing.is_empty() {
            true => self.prove_pairs(&lost)?,
            false => vec![ProvenCause::Lost(preventing)],
        };
        found.extend(self.prove_updates()?);
        Ok(found)
    }

    /// Bisects `lost` to find the messages whose delivery alone prevents the anomaly.
    fn prove_single_losses(&mut self, lost: &[CapturedMessage]) -> Result<Vec<CapturedMessage>, Error> {
        let arrive =
            |group: &Vec<CapturedMessage>| group.iter().map(|transfer| packet(transfer, true)).collect();
        let all = if (1..=LOST_MAX).contains(&lost.len()) { vec![lost.to_vec()] } else { Vec::new() };
        let mut groups = self.trials.find_preventing_changes(all, arrive)?;

        let mut single = Vec::new();
        while !groups.is_empty() {
            let mut halves = Vec::new();
            for group in groups {
                match group.split_at(group.len() / 2) {
                    ([], half) => single.push(half[0]),
                    (left, right) => halves.extend([left.to_vec(), right.to_vec()]),
                }
            }
            groups = self.trials.find_preventing_changes(halves, arrive)?;
        }

        single.sort_by_key(|transfer| (transfer.sent, transfer.to));
        let found = single.len();
        // If delivering almost any message prevents the anomaly, the effect is noise.
        if lost.len() > CANDIDATES_MAX && 2 * found > lost.len() {
            return Ok(Vec::new());
        }

        let confirmed = self.confirm_preventing(lost, single, |transfer| vec![packet(transfer, true)])?;
        // If most candidates failed confirmation, the rest may have passed by luck.
        Ok(if 2 * confirmed.len() > found { confirmed } else { Vec::new() })
    }

    /// Retains the `preventing` candidates that still work when combined with harmless changes, and in
    /// similar runs.
    fn confirm_preventing<T: Clone + PartialEq>(
        &mut self,
        all: &[T],
        mut preventing: Vec<T>,
        change: impl Fn(&T) -> Vec<Change>,
    ) -> Result<Vec<T>, Error> {
        let harmless: Vec<_> = all.iter().filter(|candidate| !preventing.contains(candidate)).collect();
        for other in harmless.iter().step_by(harmless.len().div_ceil(HARMLESS_CHANGES).max(1)) {
            preventing = self.trials.find_preventing_changes(preventing, |candidate| {
                [change(candidate), change(other)].concat()
            })?;
        }
        self.trials.confirm(preventing, change)
    }

    /// Finds node pairs whose reconnection prevents the anomaly. This covers cases where one message isn't
    /// enough because its reply is lost too.
    fn prove_pairs(&mut self, lost: &[CapturedMessage]) -> Result<Vec<ProvenCause>, Error> {
        let mut pairs = BTreeMap::new();
        for transfer in lost {
            pairs
                .entry([transfer.from.min(transfer.to), transfer.from.max(transfer.to)])
                .or_insert(transfer.sent);
        }
        let mut pairs: Vec<_> = pairs.into_iter().collect();
        pairs.sort_by_key(|(pair, _)| pair.iter().filter(|node| !self.is_named(**node)).count());
        pairs.truncate(CANDIDATES_MAX);

        let end = self.span.end;
        let open = |&([node, peer], since): &([NodeId; 2], Time)| {
            let open = [(node, peer), (peer, node)];
            open.map(|(from, to)| Change::Packets { from, to, sent: since..end, arrive: true }).into()
        };
        let preventing = self.trials.find_preventing_changes(pairs.clone(), open)?;
        if preventing.len() > PAIRS_MAX {
            return Ok(Vec::new());
        }

        let confirmed = self.confirm_preventing(&pairs, preventing, open)?;
        Ok(confirmed.into_iter().map(|(pair, since)| ProvenCause::Partitioned(since..end, pair)).collect())
    }

    /// Finds the membership updates whose loss prevents the anomaly.
    fn prove_updates(&mut self) -> Result<Vec<ProvenCause>, Error> {
        let nodes = members::involved(self.recording, self.anomaly);
        let mut updates: Vec<TimedEvent> = Vec::new();
        for event in self.recording.events.iter().filter(|event| self.span.contains(&event.at)) {
            let Some(delivery) = event.delivery else { continue };
            if event_subject(event.event).is_none() {
                continue;
            }
            let is_known = updates.iter().any(|known| (known.at, known.node) == (event.at, event.node));
            let is_relevant = nodes.contains(&delivery.from) || nodes.contains(&event.node);
            if !is_known && is_relevant && self.can_matter(delivery.from, event.node, departure_time(event)) {
                updates.push(*event);
            }
        }
        updates.truncate(UPDATES_MAX);

        let mut found = Vec::new();
        // TCP retransmits a single lost message, so also try a longer outage.
        for duration in [Duration::ZERO, TCP_TIMEOUT] {
            let lose = |event: &TimedEvent| {
                let from = event.delivery.map_or(event.node, |delivery| delivery.from);
                // Delivery times are rounded, so match a window of 5 µs on each side of the departure.
                let start = Time(departure_time(event).0.saturating_sub(5_000));
                let sent = start..start + Duration::from_micros(10) + duration;
                vec![Change::Packets { from, to: event.node, sent, arrive: false }]
            };

            let preventing = self.trials.find_preventing_changes(updates.clone(), lose)?;
            // If too many of these changes prevent the anomaly, the effect is noise.
            if NOISE_DIVISOR * preventing.len() > updates.len() {
                continue;
            }

            let confirmed = self.confirm_preventing(&updates, preventing.clone(), lose)?;
            updates.retain(|event| !preventing.contains(event));
            found.extend(confirmed.into_iter().map(|event| ProvenCause::Update(event, duration)));
        }
        Ok(found)
    }

    /// Finds other writes whose omission prevents the anomaly, and tests whether delaying an undelivered
    /// write would get it through.
    fn prove_writes(&mut self, variant: &Variant) -> Result<Vec<ProvenCause>, Error> {
        let mut own = Vec::new();
        let mut others = Vec::new();
        for (number, issued) in puts(variant, self.recording).into_iter().enumerate().take(CANDIDATES_MAX) {
            match issued.iter().find(|put| self.anomaly.write == Some(put.number)) {
                Some(put) => own.push((number, *put)),
                None => others.extend(issued.first().map(|put| (number, *put))),
            }
        }

        let never = |(number, _): &(usize, Put)| vec![Change::Write { number: *number, later: None }];
        let others = self.trials.find_preventing_changes(others, never)?;
        let mut found: Vec<ProvenCause> =
            others.into_iter().map(|(number, put)| ProvenCause::Write(number, put)).collect();

        if let [(number, put)] = own[..]
            && self.anomaly.kind == AnomalyKind::MissingWrite
        {
            let later = |later: &Duration| vec![Change::Write { number, later: Some(*later) }];
            let remaining =
                variant.scenario.phases.measure.saturating_sub(variant.scenario.writes[number].at);
            let possible = WRITE_DELAYS.into_iter().filter(|later| *later < remaining).collect();
            let preventing = self.trials.find_preventing_changes(possible, later)?;
            found.extend(preventing.first().map(|later| ProvenCause::WriteTime(number, put, *later)));
        }
        Ok(found)
    }

    /// Keeps the faults and writes whose removal makes similar anomalies rarer with other seeds. One run is
    /// no proof, because each change also shifts the random numbers.
    fn prove_statistically(&mut self, causes: Vec<ProvenCause>) -> Result<Vec<ProvenCause>, Error> {
        let mut proven = Vec::new();
        for cause in causes {
            let change = match cause {
                // Omit the whole fault, because its other nodes could cause a similar anomaly.
                ProvenCause::Fault(number, _) => omit_fault(number, None),
                ProvenCause::Write(number, _) => Change::Write { number, later: None },
                ProvenCause::WriteTime(number, _, later) => Change::Write { number, later: Some(later) },
                _ => continue,
            };
            if self.trials.is_rarer_with_change(&change)? {
                proven.push(cause);
            }
        }
        Ok(proven)
    }

    /// Changes that each drop one message between the first fault and the anomaly. Prefers messages between
    /// nodes that the anomaly does not name.
    fn unrelated_losses(&self) -> Vec<Change> {
        let all = self
            .recording
            .messages
            .iter()
            .filter(|transfer| transfer.arrives.is_some() && self.span.contains(&transfer.sent));
        let named = |transfer: &CapturedMessage| {
            [transfer.from, transfer.to].iter().filter(|node| self.is_named(**node)).count()
        };
        let least = all.clone().map(named).min();
        let others: Vec<_> = all.filter(|transfer| Some(named(transfer)) == least).collect();

        // Spread the chosen losses over time, because simultaneous losses would change the run in the same
        // way.
        let step = others.len().div_ceil(SIMILAR_RUNS).max(1);
        others.into_iter().step_by(step).map(|transfer| packet(transfer, false)).collect()
    }

    /// Whether a message can be a cause. Its receiver must be up. If the anomaly is about a write, the sender
    /// or the receiver must have the write. Other messages only shift later random choices.
    fn can_matter(&self, from: NodeId, to: NodeId, sent: Time) -> bool {
        if !self.recording.is_up(to, sent) {
            return false;
        }
        let Some(holders) = &self.holders else { return true };
        [from, to].iter().any(|node| holders.get(node).is_some_and(|since| *since <= sent))
    }

    fn is_named(&self, node: NodeId) -> bool {
        [self.anomaly.node, self.anomaly.first_observer].contains(&node.0)
    }

    /// Whether `cause` is a network fault that affects this message.
    fn disturbs(&self, cause: &ProvenCause, transfer: &CapturedMessage) -> bool {
        let ProvenCause::Fault(number, _) = cause else { return false };
        let fault = &self.recording.faults[*number];
        let begins = self.recording.time_of(fault.at);
        let is_affected = |node: &NodeId| fault.is_active_on(*node, transfer.sent - begins, Duration::ZERO);
        fault.kind.may_split_cluster()
            && transfer.sent >= begins
            && [transfer.from, transfer.to].iter().any(is_affected)
    }
}

/// Omits a fault, or spares just one of its targets.
const fn omit_fault(number: usize, exempt_node: Option<NodeId>) -> Change {
    Change::Fault { number, exempt_node }
}

/// Forces one message to be delivered or lost.
fn packet(transfer: &CapturedMessage, arrive: bool) -> Change {
    Change::Packets {
        from: transfer.from,
        to: transfer.to,
        sent: transfer.sent..Time(transfer.sent.0 + 1),
        arrive,
    }
}
