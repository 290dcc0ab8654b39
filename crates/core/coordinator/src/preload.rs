//! Gives a library or program its initial state.
//!
//! Our own node can start with its state, but other code only accepts writes. We issue them in small waves and
//! let each reach all nodes before the next, so the protocol sets the pace.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rumormill_protocol::{Command, Dot, Entry, Event, Key, NodeId};
use rumormill_recorder::INITIAL_WRITE;
use rumormill_results::{Problem, Severity::Invalid, code, units};
use rumormill_scenario::Case;

use crate::{
    Action, Cluster, TimedEvent, progress::ticker::Ticker, steady::run_idle, stop::Abort, workload::entries,
};

/// A whole wave fits in one datagram, even with a protocol's overhead.
const WAVE_BYTES: usize = 32_768;
const WAVE_WRITES: usize = 256;

/// With more waves, preloading takes longer than a typical run.
const MAX_QUICK_WAVES: usize = 16;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Writes the initial values, and returns a problem if they stop spreading.
pub(crate) fn preload(
    case: &Case,
    cluster: &mut dyn Cluster,
    ticker: &mut Ticker<'_>,
    record: &mut dyn FnMut(TimedEvent),
) -> Result<Option<Problem>, Abort> {
    let waves = waves(case);
    let total = waves.iter().map(Vec::len).sum::<usize>() as u64;
    if waves.len() > MAX_QUICK_WAVES {
        ticker
            .progress()
            .notify(&format!("Writing {total} initial values. A smaller --state-size starts sooner."));
    }

    let mut spread = 0;
    for writes in waves {
        let count = writes.len();
        let mut wave = Wave::default();
        let mut run = |cluster: &mut dyn Cluster, wave: &mut Wave, time| {
            run_idle(cluster, ticker, time, &mut |event| {
                wave.record(event);
                record(event);
            })
        };

        for Entry { dot, key, value, .. } in writes {
            cluster
                .act(dot.writer, Action::Command(Command::Put { request_id: INITIAL_WRITE, key, value }))?;
            run(cluster, &mut wave, case.subject().period / count as u32)?;
        }

        let mut stalled = Duration::ZERO;
        while wave.count_spread(case.cluster.nodes) < count && stalled < stall_timeout(case) {
            let waited = run(cluster, &mut wave, POLL_INTERVAL)?;
            stalled = if std::mem::take(&mut wave.has_advanced) { Duration::ZERO } else { stalled + waited };
        }

        let arrived = wave.count_spread(case.cluster.nodes);
        spread += arrived as u64;
        if arrived < count {
            let [spread, total] = [spread, total].map(units::count);
            let text = format!(
                "Only {spread} of {total} initial values reached all nodes before deliveries stopped. \
                 Check that the nodes report every value and can sync this much state, or lower \
                 --state-size."
            );
            return Ok(Some(Problem::new(Invalid, code::INCOMPLETE_STATE, text)));
        }
    }
    Ok(None)
}

/// A generous estimate of how long [`preload`] takes.
pub(crate) fn duration_max(case: &Case) -> Duration {
    stall_timeout(case) * waves(case).len() as u32
}

/// Long enough for a rare full sync to repair what gossip has missed.
fn stall_timeout(case: &Case) -> Duration {
    120 * case.subject().period.max(Duration::from_secs(1))
}

/// The keys that each node writes, in order.
pub(crate) fn keys(case: &Case) -> Vec<Vec<Key>> {
    entries_by_node(case).map(|entries| entries.into_iter().map(|entry| entry.key).collect()).collect()
}

fn entries_by_node(case: &Case) -> impl Iterator<Item = Vec<Entry>> {
    let nodes = if case.subject().is_external_store() { case.cluster.nodes as u32 } else { 0 };
    (0..nodes).map(|id| entries(case, NodeId(id)))
}

/// Groups the initial values, taking turns among their writers.
fn waves(case: &Case) -> Vec<Vec<Entry>> {
    let mut all: Vec<Entry> = entries_by_node(case).flatten().collect();
    all.sort_by_key(|entry| entry.dot.counter);

    let mut waves: Vec<Vec<Entry>> = Vec::new();
    let mut bytes = 0;
    for entry in all {
        bytes += entry.value.len();
        match waves.last_mut() {
            Some(wave) if bytes <= WAVE_BYTES && wave.len() < WAVE_WRITES => wave.push(entry),
            _ => {
                bytes = entry.value.len();
                waves.push(vec![entry]);
            }
        }
    }
    waves
}

/// The deliveries of one wave. A program's receivers may report a write before its writer does.
#[derive(Default)]
struct Wave {
    written: BTreeSet<Dot>,
    received: BTreeSet<(NodeId, Dot)>,
    /// By node and writer, for nodes that apply writes in order.
    versions: BTreeMap<(NodeId, NodeId), u64>,
    has_advanced: bool,
}

impl Wave {
    fn record(&mut self, TimedEvent { node, event, .. }: TimedEvent) {
        match event {
            Event::Wrote { dot, .. } => self.has_advanced |= self.written.insert(dot),
            Event::Received(dot) | Event::Applied(dot) => {
                self.has_advanced |= self.received.insert((node, dot)) && self.written.contains(&dot);
            }
            _ => {}
        }
        if let Event::Applied(dot) = event {
            let version = self.versions.entry((node, dot.writer)).or_default();
            *version = dot.counter.max(*version);
        }
    }

    /// The number of writes that all nodes have.
    fn count_spread(&self, nodes: usize) -> usize {
        self.written.iter().filter(|dot| (0..nodes as u32).all(|id| self.has(NodeId(id), **dot))).count()
    }

    fn has(&self, node: NodeId, dot: Dot) -> bool {
        node == dot.writer
            || self.received.contains(&(node, dot))
            || self.versions.get(&(node, dot.writer)) >= Some(&dot.counter)
    }
}
