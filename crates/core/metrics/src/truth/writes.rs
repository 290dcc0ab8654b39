use std::{collections::BTreeMap, ops::Range};

use rumormill_protocol::{Dot, Key, NodeId, NodeSet, Refusal, Time, TopicSet, Topics};

use super::receivers::{Receiver, Receivers};
use crate::{Delivery, bits::Bits};

/// Tracks writes and the nodes that apply them. Stores one entry for each pair of a write and a node that
/// applies it after the warm-up. The scenario limits the number of writes.
#[derive(Debug)]
pub(crate) struct Writes {
    /// Writes with a scheduled time in this range count.
    counted: Range<Time>,
    /// The last initial write of each writer in a warm boot. Initial writes do not count.
    booted: u64,
    /// The last initial write of each writer that made its own ones.
    initial: BTreeMap<NodeId, u64>,
    /// The number of the last requested write.
    requested: u64,
    /// By number, the requested writes that the nodes have not made yet.
    asked: BTreeMap<u64, Asked>,
    made: BTreeMap<Dot, Made>,
    /// Writes that count but were refused, by reason.
    refused: BTreeMap<Refusal, u64>,
    /// Writes that count but were never made, because the node went down first.
    unmade: u64,
    /// Whether latencies start when the origin has the write, instead of at the scheduled time.
    pub(crate) from_origin: bool,
    /// Whether the protocol spreads each write separately, so that a node can lack earlier writes.
    unordered: bool,
    /// Only subscribers of its topic receive a write.
    pub(crate) topics: Topics,
    /// Nodes whose writes do not count, and that need no writes.
    pub(crate) ignored: NodeSet,
    /// Whether the final inspection took place. It does not if the run is interrupted.
    inspected: bool,
}

/// A requested write.
#[derive(Debug)]
pub(crate) struct Asked {
    pub(crate) writer: NodeId,
    pub(crate) at: Time,
    /// The key, if it is a shared one.
    pub(crate) shared: Option<Key>,
}

/// A write. Reports from receivers can arrive before the report of the writer.
#[derive(Debug, Default)]
struct Made {
    /// The number of the request.
    number: u64,
    intended: Option<Time>,
    /// Number of nodes that applied it.
    count: usize,
    /// Numbers of the nodes that applied it during the warm-up.
    early: Bits,
    /// The arrivals after the warm-up. Excludes nodes that got a later write of the same writer first.
    arrivals: Vec<Arrival>,
    /// Whether a live node had it at the end.
    held: bool,
    /// Whether a live node lacked it at the end.
    lacked: bool,
}

/// A write arrives at a node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival {
    pub(crate) node: NodeId,
    pub(crate) at: Time,
    /// `None` if the backend does not know how it came.
    pub(crate) delivery: Option<Delivery>,
}

impl Writes {
    pub(crate) fn new(counted: Range<Time>, booted: u64) -> Self {
        Self {
            counted,
            booted,
            initial: BTreeMap::new(),
            requested: 0,
            asked: BTreeMap::new(),
            made: BTreeMap::new(),
            refused: BTreeMap::new(),
            unmade: 0,
            from_origin: false,
            unordered: false,
            topics: Topics::ONE,
            ignored: NodeSet::default(),
            inspected: false,
        }
    }

    /// Returns the number of the requested write.
    pub(crate) fn intend(&mut self, asked: Asked) -> u64 {
        self.requested += 1;
        self.asked.insert(self.requested, asked);
        self.requested
    }

    /// The last initial write of a node.
    pub(crate) fn last_initial(&self, writer: NodeId) -> u64 {
        self.initial.get(&writer).copied().unwrap_or(self.booted)
    }

    /// A node made one of its initial writes.
    pub(crate) fn began_with(&mut self, dot: Dot) {
        self.initial.insert(dot.writer, dot.counter);
    }

    /// The writer made a write. Returns the request that it belongs to.
    pub(crate) fn wrote(&mut self, at: Time, number: u64, dot: Dot) -> Option<Asked> {
        let asked = self.asked.remove(&number);
        let write = self.made.entry(dot).or_default();
        write.number = number;
        write.intended = asked.as_ref().map(|asked| if self.from_origin { at } else { asked.at });
        asked
    }

    /// The number and the scheduled time of a write. `None` for initial writes.
    pub(crate) fn asked(&self, write: Dot) -> Option<(u64, Time)> {
        let made = self.made.get(&write)?;
        made.intended.map(|intended| (made.number, intended))
    }

    /// A node refused a requested write.
    pub(crate) fn refused(&mut self, number: u64, why: Refusal) {
        let asked = self.asked.remove(&number);
        if asked.is_some_and(|asked| self.counts(asked.at)) {
            *self.refused.entry(why).or_default() += 1;
        }
    }

    /// The most frequent reason why nodes refused writes.
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        self.refused.iter().max_by_key(|(_, count)| **count).map(|(&why, _)| why)
    }

    /// The number of counted writes that nodes refused.
    pub(crate) fn count_refused(&self) -> u64 {
        self.refused.values().sum()
    }

    /// The number of counted writes that nodes have neither made nor refused.
    pub(crate) fn count_unmade(&self) -> u64 {
        self.unmade + self.asked.values().filter(|asked| self.counts(asked.at)).count() as u64
    }

    /// A node went down, so it will never make its pending writes.
    pub(crate) fn gone(&mut self, node: NodeId) {
        let pending = self.asked.values().filter(|asked| asked.writer == node);
        self.unmade += pending.filter(|asked| self.counts(asked.at)).count() as u64;
        self.asked.retain(|_, asked| asked.writer != node);
    }

    /// The time in which writes count.
    pub(crate) const fn counted(&self) -> &Range<Time> {
        &self.counted
    }

    /// Whether a write with this scheduled time belongs to the measured phase.
    pub(crate) fn counts(&self, at: Time) -> bool {
        self.counted.contains(&at)
    }

    /// A node applied a write. Returns how many nodes have applied it.
    pub(crate) fn applied(&mut self, dot: Dot, arrival: Arrival) -> usize {
        if dot.counter <= self.last_initial(dot.writer) {
            return 0;
        }
        let write = self.made.entry(dot).or_default();
        write.count += 1;
        if arrival.at < self.counted.start {
            write.early.insert(arrival.node.index());
        } else {
            write.arrivals.push(arrival);
        }
        write.count
    }

    /// A node received a write without earlier ones, so the protocol spreads each write separately.
    pub(crate) const fn spread_separately(&mut self) {
        self.unordered = true;
    }

    /// Whether a node that has a write also has all earlier writes of the same writer.
    pub(crate) const fn are_ordered(&self) -> bool {
        !self.unordered
    }

    /// A live node has the writes of `writer` up to `version` at the end.
    pub(crate) fn held(&mut self, writer: NodeId, version: u64) {
        if self.unordered {
            // The version does not tell which single writes the node has.
            return;
        }
        self.inspected = true;
        let all = Dot { writer, counter: 0 }..=Dot { writer, counter: u64::MAX };
        for (dot, write) in self.made.range_mut(all) {
            if dot.counter <= version {
                write.held = true;
            } else {
                write.lacked = true;
            }
        }
    }

    /// All nodes that made writes.
    pub(crate) fn writers(&self) -> Vec<NodeId> {
        let mut writers: Vec<_> = self.made.keys().map(|dot| dot.writer).collect();
        writers.dedup();
        writers
    }

    /// Whether every counted write was made and has reached all live nodes.
    pub(crate) fn settled(&self, receivers: &Receivers) -> bool {
        self.asked.is_empty()
            && self.all(receivers, |reach| {
                // If no live node has a write, it cannot spread.
                let cannot_spread = !receivers.is_throughout(reach.dot.writer) && reach.is_lost();
                reach.live().all(|had| had.is_some()) || cannot_spread
            })
    }

    /// The number of pairs of a counted write and a node that had it before its scheduled time.
    pub(crate) fn negative_latencies(&self, receivers: &Receivers) -> u64 {
        let mut negative = 0;
        self.all(receivers, |reach| {
            negative += reach.awaited().flatten().filter(|&at| at < reach.intended).count() as u64;
            true
        });
        negative
    }

    /// For each counted write that reached all nodes, the time from which it counts, and its last arrival.
    pub(crate) fn arrivals(&self, receivers: &Receivers) -> Vec<(Time, Time)> {
        let mut arrivals = Vec::new();
        self.all(receivers, |reach| {
            let times: Option<Vec<Time>> = reach.awaited().collect();
            let last = times.and_then(|times| times.into_iter().max());
            arrivals.extend(last.map(|last| (reach.intended, last.max(reach.intended))));
            true
        });
        arrivals
    }

    /// The time at which all nodes had all counted writes scheduled before `end`. `None` if that never
    /// happened. Writes that were lost with their writer are ignored.
    pub(crate) fn agreed(&self, end: Time, receivers: &Receivers) -> Option<Time> {
        let mut agreed = Time::ZERO;
        let all = self.all(receivers, |reach| {
            if reach.intended >= end || !receivers.is_throughout(reach.dot.writer) && reach.is_lost() {
                return true;
            }
            agreed = reach.awaited().flatten().fold(agreed, Time::max);
            reach.awaited().all(|had| had.is_some())
        });
        all.then_some(agreed)
    }

    /// Whether all counted writes pass `check`. Stops at the first write that fails.
    pub(crate) fn all(&self, receivers: &Receivers, check: impl FnMut(&Reach<'_>) -> bool) -> bool {
        self.all_since(self.counted.start, receivers, check)
    }

    /// Whether all writes from `start` to the end of the measured phase pass `check`.
    ///
    /// The order is by writer, and from the last write of each writer to the first. With an ordered log, a
    /// node that applied a write also has all earlier ones. This includes overwritten writes, which the node
    /// never receives separately.
    pub(crate) fn all_since(
        &self,
        start: Time,
        receivers: &Receivers,
        mut check: impl FnMut(&Reach<'_>) -> bool,
    ) -> bool {
        let mut had = vec![None; receivers.all().len()];
        let mut writer = None;
        let topics: Vec<_> =
            receivers.all().iter().map(|receiver| self.topics.node_topics(receiver.node)).collect();
        let writes = self.made.iter().rev();
        for (&dot, write) in writes.filter(|(_, write)| write.intended.is_none_or(|at| at >= start)) {
            if writer.replace(dot.writer) != Some(dot.writer) || self.unordered {
                had.fill(None);
            }
            // No node restarts during the warm-up, so each number is also the index of the receiver.
            write.early.iter().for_each(|index| had[index] = Some(Time::ZERO));
            // Ignore the writer, because a restarted writer can get its own writes back.
            for &Arrival { node, at, .. } in write.arrivals.iter().filter(|one| one.node != dot.writer) {
                let Some(index) = receivers.index(node, at) else { continue };
                had[index] = Some(had[index].map_or(at, |first: Time| first.min(at)));
            }
            let Some(intended) = write.intended.filter(|&at| at < self.counted.end) else { continue };
            if self.ignored.contains(dot.writer) {
                continue;
            }
            let topics = &topics[..];
            let topic = self.topics.write_topic(dot);
            let unordered = self.unordered;
            let inspected = self.inspected;
            let ignored = &self.ignored;
            let reach = Reach {
                dot,
                intended,
                write,
                had: &had,
                receivers,
                unordered,
                inspected,
                topics,
                topic,
                ignored,
            };
            if !check(&reach) {
                return false;
            }
        }
        true
    }
}

/// How far a write has spread.
pub(crate) struct Reach<'a> {
    pub(crate) dot: Dot,
    pub(crate) intended: Time,
    write: &'a Made,
    /// By receiver index, the time at which the receiver got the write.
    pub(crate) had: &'a [Option<Time>],
    receivers: &'a Receivers,
    unordered: bool,
    /// Whether the final inspection took place.
    inspected: bool,
    /// By receiver index, the topics to which the receiver subscribes.
    topics: &'a [TopicSet],
    topic: u8,
    /// Nodes that need no writes.
    ignored: &'a NodeSet,
}

impl Reach<'_> {
    /// The number of the request.
    pub(crate) const fn number(&self) -> u64 {
        self.write.number
    }

    /// The arrivals after the warm-up. Excludes nodes that got a later write of the same writer first.
    pub(crate) fn arrivals(&self) -> &[Arrival] {
        &self.write.arrivals
    }

    /// For each receiver that the write counts for, the time at which it got the write. Excludes receivers
    /// that went down without it.
    fn awaited(&self) -> impl Iterator<Item = Option<Time>> {
        self.awaited_nodes().map(|(_, had)| had)
    }

    /// The nodes that count for this write, with the time at which each got it.
    pub(crate) fn awaited_nodes(&self) -> impl Iterator<Item = (NodeId, Option<Time>)> {
        let counted = self.others().filter(|(receiver, _)| receiver.counts(self.intended));
        let awaited = counted.filter(|(receiver, had)| had.is_some() || receiver.is_up_at_end());
        awaited.map(|(receiver, had)| (receiver.node, had))
    }

    /// For each node that is up at the end, the time at which it got the write. Without an ordered log, new
    /// nodes do not get old writes and are excluded.
    fn live(&self) -> impl Iterator<Item = Option<Time>> {
        let live = self.others().filter(|(receiver, _)| receiver.is_up_at_end());
        live.filter(|(receiver, _)| !self.unordered || receiver.counts(self.intended)).map(|(_, had)| had)
    }

    /// Whether no live node has the write.
    fn is_lost(&self) -> bool {
        self.live().all(|had| had.is_none())
    }

    /// Whether a live node lacked the write at the end.
    pub(crate) fn was_lacked(&self) -> bool {
        if self.inspected { self.write.lacked } else { self.live().any(|had| had.is_none()) }
    }

    /// Whether the writer went down before another node had the write.
    pub(crate) fn was_lost_with_writer(&self) -> bool {
        let was_held = if self.inspected { self.write.held } else { !self.is_lost() };
        !self.receivers.is_throughout(self.dot.writer) && !was_held
    }

    /// The subscribers except the writer, with the time at which each got the write.
    pub(crate) fn others(&self) -> impl Iterator<Item = (&Receiver, Option<Time>)> {
        let subscribers = self.topics.iter().map(|topics| topics.contains(self.topic));
        let all = self.receivers.all().iter().zip(self.had).zip(subscribers);
        let others =
            all.filter(|((receiver, _), subscribes)| *subscribes && receiver.node != self.dot.writer);
        let others = others.filter(|((receiver, _), _)| !self.ignored.contains(receiver.node));
        others.map(|((receiver, had), _)| (receiver, *had))
    }
}
