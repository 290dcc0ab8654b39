//! Describes the node to the benchmark: its configuration, its connections, and estimates of its resources.
//! docs/design/method.md lists the constants.

use std::{sync::Arc, time::Duration};

use rumormill_protocol::{
    ClusterShape, Footprint, LinkConfig, NodeId, PacketRates, ProtocolSpec, StateExchange, Unsupported,
    connections_kept,
};

use crate::{
    Config, DisseminationMode, Node, NodeSettings, Peers, StateMode, membership::detector::PERIODS_PER_PROBE,
};

/// The longest time that partners delay an acknowledgement of QUIC. A lost packet waits for it, and so does each write behind it.
const ACK_DELAY: Duration = Duration::from_millis(2);

/// Packets per node for each probe.
const PACKETS_PER_PROBE: f64 = 3.1;
/// Packets per node for each write that follows a tree: one packet and its acknowledgement.
const PACKETS_PER_WRITE_ON_A_TREE: f64 = 2.0;
/// Packets per node for each batch interval, if each link of the tree has a batch.
const PACKETS_PER_BATCH_INTERVAL: f64 = 3.0;
/// Packets per node for each other write. It arrives over most connections.
const PACKETS_PER_WRITE: f64 = 7.0;

/// Bytes of an entry in addition to its value: key, writer and version.
const ENTRY_OVERHEAD_BYTES: usize = 24;
/// Bytes of a version in a digest.
const VERSION_BYTES: f64 = 2.0;
/// The packets of one digest exchange cost as much CPU time as this many bytes of full state.
const EXCHANGE_BYTES: f64 = 5_000.0;

impl ProtocolSpec for Node {
    const NAME: &'static str = "rumormill";
    type Settings = NodeSettings;

    fn config(node: &NodeSettings, cluster: &ClusterShape) -> Arc<Config> {
        let prefers_own_zone =
            node.zone_aware && node.kind_of_peers() == Peers::Sticky && !cluster.zones.is_empty();
        let zones = prefers_own_zone.then(|| cluster.zones.as_slice().into());
        // A scenario that stops each node at some time has no fixed seed nodes.
        let seed_nodes =
            if cluster.seed_nodes.is_empty() { vec![NodeId(0)] } else { cluster.seed_nodes.clone() };
        Arc::new(Config { pool: Some(Arc::default()), zones, seed_nodes, ..Config::from(node) })
    }

    fn limits(node: &NodeSettings, cluster: &ClusterShape) -> Result<LinkConfig, Unsupported> {
        Ok(match node.kind_of_peers() {
            // A node probes its partners in turn.
            Peers::Sticky => LinkConfig {
                ack_delay: ACK_DELAY,
                ..LinkConfig::with_pauses(node.partners as u32 * PERIODS_PER_PROBE * node.protocol_period)
            },
            Peers::Uniform => LinkConfig::to_anybody(cluster.nodes_ever),
        })
    }

    fn footprint(node: &NodeSettings, cluster: &ClusterShape) -> Footprint {
        Footprint {
            connections: match node.kind_of_peers() {
                Peers::Sticky => node.partners,
                Peers::Uniform => connections_kept(cluster.nodes_ever),
            },
            packet_rates: Some(packet_rates(node, cluster)),
            state_exchange: state_exchange(node, cluster),
            ..Footprint::typical(cluster)
        }
    }
}

fn packet_rates(node: &NodeSettings, cluster: &ClusterShape) -> PacketRates {
    let periods_per_probe = match node.kind_of_peers() {
        Peers::Sticky => PERIODS_PER_PROBE,
        Peers::Uniform => 1,
    };
    let probes_per_second = 1.0 / (node.protocol_period * periods_per_probe).as_secs_f64();
    let (packets_per_write, write_packets_per_second_max) = match node.state {
        StateMode::Delta if node.writes_share_a_tree() => {
            (PACKETS_PER_WRITE_ON_A_TREE, PACKETS_PER_BATCH_INTERVAL / node.batch_interval.as_secs_f64())
        }
        StateMode::Delta
            if matches!(
                node.dissemination,
                DisseminationMode::Periodic | DisseminationMode::PeriodicPush
            ) =>
        {
            (PACKETS_PER_WRITE, PACKETS_PER_WRITE / node.full_interval.as_secs_f64())
        }
        // Writes that are flushed together for a partner share packets.
        StateMode::Delta => (PACKETS_PER_WRITE, node.partners as f64 / node.gossip_interval.as_secs_f64()),
        StateMode::Full | StateMode::Digest => (0.0, 0.0),
    };
    let unconnected_share = match node.kind_of_peers() {
        Peers::Sticky => 0.0,
        Peers::Uniform => 1.0 - (connections_kept(cluster.nodes) as f64 / cluster.nodes as f64).min(1.0),
    };
    PacketRates {
        idle_packets_per_second: PACKETS_PER_PROBE * probes_per_second,
        packets_per_write,
        write_packets_per_second_max,
        handshakes_per_second: unconnected_share * probes_per_second,
    }
}

/// In each interval, each node begins an exchange in which both ends send the entries or the versions of all nodes.
fn state_exchange(node: &NodeSettings, cluster: &ClusterShape) -> Option<StateExchange> {
    let &ClusterShape { nodes, keys_per_node, state_bytes_per_node, .. } = cluster;
    let node_bytes = state_bytes_per_node + keys_per_node * ENTRY_OVERHEAD_BYTES as f64;
    let interval = node.full_interval;
    let interval_key = "node.full_interval";
    match node.state {
        StateMode::Delta => None,
        StateMode::Full => Some(StateExchange {
            name: "full state",
            interval,
            interval_key,
            bytes_per_interval: 2.0 * (nodes as f64).powi(2) * node_bytes,
            calculation: format!(
                "node.state is full, so each of {nodes} nodes exchanges the state of all with a peer, \
                 2 × {nodes} × {node_bytes:.0} bytes of keys and values"
            ),
        }),
        StateMode::Digest => Some(StateExchange {
            name: "digests",
            interval,
            interval_key,
            bytes_per_interval: nodes as f64 * (EXCHANGE_BYTES + 2.0 * nodes as f64 * VERSION_BYTES),
            calculation: format!(
                "node.state is digest, so each of {nodes} nodes exchanges the versions of all with a peer, \
                 2 × {nodes} × {VERSION_BYTES} bytes plus {EXCHANGE_BYTES} for the packets"
            ),
        }),
    }
}
