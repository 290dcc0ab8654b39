//! Two QUIC nodes connected in memory.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::BytesMut;
use rumormill_net::{
    Generation, NodeGeneration, QuicNode, QuicTemplate,
    tls::real::{Authority, identify},
    transport,
};
use rumormill_node::{Config, Node, SyncStrategy};
use rumormill_protocol::{Command, Entry, Event, NodeId, PoolConfig, Time, WarmBoot, make_nodes};

use crate::messages::{contact, random_entry};

const NODES: [u32; 2] = [0, 1];
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Long enough for each write to be sent in its own packet.
const WRITE_INTERVAL: Duration = Duration::from_millis(50);

/// The certificates and settings of two nodes.
pub(crate) struct PairTemplate {
    quic: QuicTemplate,
    warm: Arc<WarmBoot>,
}

impl Default for PairTemplate {
    fn default() -> Self {
        let authority = Authority::new().expect("ring can make keys");
        let credentials = NODES.map(|node| authority.credentials(NodeId(node)).expect("ring can make keys"));
        let roster = NODES.map(contact);
        let links = PoolConfig::default();

        let quic = QuicTemplate {
            seed: 1,
            make: make_nodes::<Node>(Arc::new(Config::from(SyncStrategy::DELTA_TREE))),
            transport: transport(IDLE_TIMEOUT, &links),
            links,
            epoch: Instant::now(),
            endpoint: authority.endpoint_config(NodeId(0)),
            credentials: Box::new(move |node| credentials[node.index()].clone()),
            identify,
            address_book: roster.map(|contact| contact.address).into(),
            is_exposed: false,
        };
        Self { quic, warm: Arc::new(WarmBoot::new(roster.to_vec(), Vec::new())) }
    }
}

/// Two nodes with real QUIC and TLS, in virtual time. Their packets arrive immediately, without the kernel.
pub(crate) struct NodePair {
    nodes: [QuicNode; 2],
    now: Time,
    packet: Vec<u8>,
    written: u64,
    applied: u64,
}

impl NodePair {
    /// Starts both nodes, and runs them until their handshake is complete.
    pub(crate) fn connect(template: &PairTemplate) -> Self {
        let nodes =
            NODES.map(|node| QuicNode::new(&template.quic, Generation::first(NodeId(node)), Time::ZERO));
        let mut pair = Self { nodes, now: Time::ZERO, packet: Vec::new(), written: 0, applied: 0 };
        for node in &mut pair.nodes {
            node.handle_command(Time::ZERO, Command::WarmBoot(template.warm.clone()));
        }

        pair.exchange();
        while pair.nodes.iter().any(|node| node.pool_counts().up == 0) {
            assert!(pair.now < Time::ZERO + IDLE_TIMEOUT, "the nodes connect");
            pair.run_for(WRITE_INTERVAL);
        }
        pair
    }

    /// Writes a 128-byte value on the first node and runs until the second has applied and acknowledged it.
    ///
    /// # Panics
    /// Panics if the write doesn't arrive.
    pub(crate) fn write(&mut self) {
        self.written += 1;
        let Entry { key, value, .. } = random_entry(0, self.written);
        self.nodes[0].handle_command(self.now, Command::Put { request_id: 1, key, value });
        self.run_for(WRITE_INTERVAL);
        assert_eq!(self.applied, self.written, "each write arrives");
    }

    /// The packets that both nodes have sent.
    pub(crate) fn sent_packets(&self) -> u64 {
        self.nodes.iter().map(|node| node.traffic_counters().packets).sum()
    }

    fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        self.exchange();

        while let Some(due) =
            self.nodes.iter().filter_map(QuicNode::poll_timeout).min().filter(|&due| due <= end)
        {
            self.now = self.now.max(due);
            for node in self.nodes.iter_mut().filter(|node| node.poll_timeout() == Some(due)) {
                node.handle_timeout(self.now);
            }
            self.exchange();
        }

        self.now = end;
    }

    /// Exchanges packets until both nodes are idle.
    fn exchange(&mut self) {
        let [first, second] = &mut self.nodes;
        while transfer(first, second, self.now, &mut self.packet)
            + transfer(second, first, self.now, &mut self.packet)
            > 0
        {}

        while first.poll_event().is_some() {}
        while let Some(event) = second.poll_event() {
            self.applied += u64::from(matches!(event, Event::Applied(_)));
        }
    }
}

/// Delivers all of `from`'s pending packets and returns how many there were.
fn transfer(from: &mut QuicNode, to: &mut QuicNode, now: Time, packet: &mut Vec<u8>) -> usize {
    let mut packets = 0;
    while let Some(transmit) = from.poll_transmit(now, packet) {
        to.handle_datagram(now, from.address(), None, BytesMut::from(&packet[..transmit.size]));
        packets += 1;
    }
    packets
}
