use rumormill_harness::{CounterSnapshot, Interface, NodeProgress, NodeSnapshot, Stall};
use rumormill_metrics::Histogram;
use rumormill_net::TrafficCounters;
use serde::{Deserialize, Serialize};

/// The counters of an agent's nodes, as differences from the previous snapshot.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct EncodedSnapshot {
    nodes: Vec<EncodedNode>,
    lag: Vec<(u64, u64)>,
    stalls: Vec<Stall>,
    drops: u64,
    interface: Option<Interface>,
}

#[derive(Debug, Serialize, Deserialize)]
struct EncodedNode {
    /// Positions of counters, with their increase.
    more: Vec<(u8, u64)>,
    messages_dropped: u64,
    own_bytes: Option<usize>,
    sample: NodeProgress,
}

/// Converts each snapshot into a form. It remembers the previous one.
#[derive(Debug, Default)]
pub(crate) struct SnapshotWriter {
    counters_by_node: Vec<Vec<u64>>,
    lag: Histogram,
}

impl SnapshotWriter {
    pub(crate) fn write(&mut self, snapshot: CounterSnapshot) -> EncodedSnapshot {
        self.counters_by_node.resize(snapshot.nodes.len(), Vec::new());
        let mut nodes = Vec::new();
        for (node, last) in snapshot.nodes.into_iter().zip(&mut self.counters_by_node) {
            let counts = node.traffic_counters.counts();
            last.resize(counts.len(), 0);
            let more = counts.iter().zip(&*last).map(|(now, then)| now.saturating_sub(*then));
            let more = (0..).zip(more).filter(|&(_, more)| more > 0).collect();
            *last = counts;
            nodes.push(EncodedNode {
                more,
                messages_dropped: node.messages_dropped,
                own_bytes: node.own_bytes,
                sample: node.sample_progress(),
            });
        }
        let lag = snapshot.lag.since(&self.lag).entries();
        self.lag = snapshot.lag;
        let CounterSnapshot { stalls, kernel_drops: drops, interface, .. } = snapshot;
        EncodedSnapshot { nodes, lag, stalls, drops, interface }
    }
}

/// Adds up the forms. `last` is the current snapshot.
#[derive(Debug)]
pub(crate) struct SnapshotReader {
    pub(crate) last: CounterSnapshot,
}

impl SnapshotReader {
    pub(crate) fn new(nodes: usize) -> Self {
        let nodes = vec![NodeSnapshot::default(); nodes];
        Self { last: CounterSnapshot { nodes, ..CounterSnapshot::default() } }
    }

    /// Updates the last snapshot from a form. Returns whether the form is valid.
    pub(crate) fn apply(&mut self, encoding: EncodedSnapshot) -> bool {
        if encoding.nodes.len() != self.last.nodes.len() {
            return false;
        }
        for (node, EncodedNode { more, messages_dropped, own_bytes, sample }) in
            self.last.nodes.iter_mut().zip(encoding.nodes)
        {
            add(&mut node.traffic_counters, &more);
            let NodeProgress { links_up, links_pending, alive, crashed, queues } = sample;
            let traffic_counters = std::mem::take(&mut node.traffic_counters);
            *node = NodeSnapshot {
                traffic_counters,
                links_up,
                links_pending,
                alive,
                messages_dropped,
                crashed,
                queues,
                own_bytes,
            };
        }
        self.last.lag.add_entries(encoding.lag);
        self.last.stalls = encoding.stalls;
        self.last.kernel_drops = encoding.drops;
        self.last.interface = encoding.interface;
        true
    }
}

fn add(traffic_counters: &mut TrafficCounters, more: &[(u8, u64)]) {
    traffic_counters.add_counts(more.iter().map(|&(index, more)| (usize::from(index), more)));
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rumormill_protocol::{Cause, Sizes, Time};

    use super::*;

    #[test]
    fn snapshots_arrive_unchanged_and_the_second_is_small() {
        let mut writer = SnapshotWriter::default();
        let mut reader = SnapshotReader::new(100);
        let mut snapshot =
            CounterSnapshot { nodes: vec![NodeSnapshot::default(); 100], ..CounterSnapshot::default() };
        for second in 1..4_u64 {
            for node in &mut snapshot.nodes {
                node.traffic_counters.message(Cause::Probe, Sizes { payload: 17, compressed: 17 });
                node.traffic_counters.packets += 3;
                node.traffic_counters.quic_bytes += 200;
                node.traffic_counters.packets_received += 3;
                node.traffic_counters.wire_bytes_received += 190;
                node.links_up = 8;
                node.alive = 100;
            }
            snapshot.nodes[7].crashed = true;
            snapshot.lag.record(Duration::from_micros(77 * second));
            snapshot.kernel_drops = second;
            snapshot.stalls.push(Stall { began: Time(second), lasted: Duration::from_secs(second) });
            snapshot.interface = Some(Interface { wire_bytes: 5 * second, is_shared: true });
            let bytes = postcard::to_stdvec(&writer.write(snapshot.clone())).expect("plain data");
            assert!(bytes.len() < 100 * 30, "{}", bytes.len());
            assert!(reader.apply(postcard::from_bytes(&bytes).expect("written above")));
            let there = &reader.last;
            let here = &snapshot;
            assert!(there.nodes.iter().zip(&here.nodes).all(|(there, here)| {
                (&there.traffic_counters, there.links_up, there.alive, there.crashed)
                    == (&here.traffic_counters, here.links_up, here.alive, here.crashed)
            }));
            assert_eq!(there.lag.summary(), here.lag.summary());
            assert_eq!((there.kernel_drops, &there.interface), (here.kernel_drops, &here.interface));
            assert_eq!(there.stalls, here.stalls);
        }
        assert!(!SnapshotReader::new(99).apply(writer.write(snapshot)));
    }
}
