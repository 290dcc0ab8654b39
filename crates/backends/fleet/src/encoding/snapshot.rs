//! Delta encoding of counter snapshots.

use rumormill_coordinator::{CounterSnapshot, InterfaceCounter, NodeProgress, NodeSnapshot, Stall};
use rumormill_net::TrafficCounters;
use rumormill_results::Histogram;
use serde::{Deserialize, Serialize};

/// The counters of an agent's nodes, as differences from the previous snapshot.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct EncodedSnapshot {
    nodes: Vec<EncodedNode>,
    lag: Vec<(u64, u64)>,
    stalls: Vec<Stall>,
    drops: u64,
    interface: Option<InterfaceCounter>,
}

#[derive(Debug, Serialize, Deserialize)]
struct EncodedNode {
    /// The index and increase of each counter that changed.
    deltas: Vec<(u8, u64)>,
    messages_dropped: u64,
    own_bytes: Option<usize>,
    sample: NodeProgress,
}

/// Encodes each snapshot relative to the previous one.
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
            let deltas = counts.iter().zip(&*last).map(|(now, then)| now.saturating_sub(*then));
            let deltas = (0..).zip(deltas).filter(|&(_, delta)| delta > 0).collect();
            *last = counts;
            nodes.push(EncodedNode {
                deltas,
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

/// Accumulates deltas into `last`.
#[derive(Debug)]
pub(crate) struct SnapshotReader {
    pub(crate) last: CounterSnapshot,
}

impl SnapshotReader {
    pub(crate) fn new(nodes: usize) -> Self {
        let nodes = vec![NodeSnapshot::default(); nodes];
        Self { last: CounterSnapshot { nodes, ..CounterSnapshot::default() } }
    }

    /// Applies a delta, or returns `false` if it has the wrong number of nodes.
    pub(crate) fn apply(&mut self, encoding: EncodedSnapshot) -> bool {
        if encoding.nodes.len() != self.last.nodes.len() {
            return false;
        }

        for (node, EncodedNode { deltas, messages_dropped, own_bytes, sample }) in
            self.last.nodes.iter_mut().zip(encoding.nodes)
        {
            add(&mut node.traffic_counters, &deltas);
            let NodeProgress { open_connections, pending_connections, alive, crashed, queues } = sample;
            let traffic_counters = std::mem::take(&mut node.traffic_counters);
            *node = NodeSnapshot {
                traffic_counters,
                open_connections,
                pending_connections,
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

fn add(traffic_counters: &mut TrafficCounters, deltas: &[(u8, u64)]) {
    traffic_counters.add_counts(deltas.iter().map(|&(index, delta)| (usize::from(index), delta)));
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rumormill_protocol::{MessageCategory, MessageSizes, Time};

    use super::*;

    #[test]
    fn snapshots_arrive_unchanged_and_the_second_is_small() {
        let mut writer = SnapshotWriter::default();
        let mut reader = SnapshotReader::new(100);
        let mut snapshot =
            CounterSnapshot { nodes: vec![NodeSnapshot::default(); 100], ..CounterSnapshot::default() };

        for second in 1..4_u64 {
            for node in &mut snapshot.nodes {
                node.traffic_counters
                    .message(MessageCategory::Probe, MessageSizes { payload: 17, compressed: 17 });
                node.traffic_counters.packets += 3;
                node.traffic_counters.quic_bytes += 200;
                node.traffic_counters.packets_received += 3;
                node.traffic_counters.wire_bytes_received += 190;
                node.open_connections = 8;
                node.alive = 100;
            }
            snapshot.nodes[7].crashed = true;
            snapshot.lag.record(Duration::from_micros(77 * second));
            snapshot.kernel_drops = second;
            snapshot.stalls.push(Stall { began: Time(second), lasted: Duration::from_secs(second) });
            snapshot.interface = Some(InterfaceCounter { wire_bytes: 5 * second, is_shared: true });

            let bytes = postcard::to_vec(&writer.write(snapshot.clone())).expect("value should serialize");
            assert!(bytes.len() < 100 * 30, "{}", bytes.len());
            assert!(reader.apply(postcard::from_bytes(&bytes).expect("encoded data should decode")));

            let decoded = &reader.last;
            let original = &snapshot;
            assert!(decoded.nodes.iter().zip(&original.nodes).all(|(decoded, original)| {
                (&decoded.traffic_counters, decoded.open_connections, decoded.alive, decoded.crashed)
                    == (
                        &original.traffic_counters,
                        original.open_connections,
                        original.alive,
                        original.crashed,
                    )
            }));
            assert_eq!(decoded.lag.summary(), original.lag.summary());
            assert_eq!(
                (decoded.kernel_drops, &decoded.interface),
                (original.kernel_drops, &original.interface)
            );
            assert_eq!(decoded.stalls, original.stalls);
        }

        assert!(!SnapshotReader::new(99).apply(writer.write(snapshot)));
    }
}
