use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use rand::RngExt;
use rumormill_protocol::{
    Channel, ClusterShape, Command, Dot, Event, Footprint, LinkConfig, LinkEvent, MAX_MESSAGE_BYTES, Meshes,
    NodeId, Output, Protocol, ProtocolSpec, Random, Refusal, Settings, Start, Status, StreamLimits, Time,
    TopicSet, Transport, Unsupported, View, generator,
};

use crate::{outbox::Outbox, writes::written_before};

mod cache;
mod config;
mod dials;
mod gossip;
mod mesh;
mod peer;
mod rpc;

pub use config::{GossipsubConfig, GossipsubSettings};
pub use rpc::{Post, Rpc};

use cache::Cache;
use config::MESSAGE_BYTES_MAX;
use dials::Dials;
use peer::Peer;
use rpc::DATA_BYTES_MIN;

/// Simulates gossipsub 1.1 and 1.2 as in rust-libp2p 0.57, or as in go-libp2p.
///
/// # Protocol
/// A node keeps long-lived connections to random members. Some of these peers form its mesh, one for each
/// of its topics. A node forwards each new message to the mesh of its topic. At each heartbeat, it announces
/// recent messages to some other peers (IHAVE), and these ask for the ones that they lack (IWANT).
/// With version 1.2, a node that receives a long message immediately tells its mesh that it does not want
/// another copy (IDONTWANT).
///
/// # Writes
/// A write is a message of one of the writer's topics ([`Topics`](rumormill_protocol::Topics)).
/// Each subscriber reports it when it receives the first copy ([`Event::Received`]).
/// Nodes do not store the content.
///
/// # Discovery
/// Real nodes find their peers with a discovery service. Here the backend plays this service: `Command::Join`
/// names random members, also to a node that already runs. A node dials `cluster.connections` of them.
/// They subscribe to its topics, each in turn.
///
/// # Differences
/// Peer scoring is missing, so a node trusts all peers equally.
pub struct Gossipsub {
    start: Start,
    config: GossipsubConfig,
    random: Random,
    out: Outbox<Rpc>,
    dials: Dials,
    peers: BTreeMap<NodeId, Peer>,
    /// Peers that cannot enter the mesh of a topic until these times.
    backoffs: BTreeMap<(NodeId, u8), Time>,
    cache: Cache,
    /// Messages that this node has asked for: the peer, and how long the node waits.
    promises: BTreeMap<Dot, (NodeId, Time)>,
    /// Messages that are validated until these times.
    validating: VecDeque<(Time, Dot)>,
    /// The time of the next heartbeat. `None` before the node starts, and after it has left.
    next_heartbeat: Option<Time>,
    /// The counter of this node's last write.
    written: u64,
    /// The end of the wait for a first peer. `None` if the node does not wait.
    waits_until: Option<Time>,
    /// The numbers and lengths of the writes that wait for the first peer.
    early_writes: Vec<(u64, usize)>,
}

/// The longest time that the writes of a starting node wait for its first peer. A message without a peer would reach nobody.
const FIRST_PEER_TIMEOUT: Duration = Duration::from_secs(3);

/// A message is longer than its write by at most this many bytes, for the topic and some lengths.
const OVERHEAD_BYTES_MAX: usize = 64;

/// Fixed memory of a simulated node.
const BYTES_PER_NODE: f64 = 78e3;
/// Additional memory of a simulated node for each member of the cluster.
const BYTES_PER_MEMBER: f64 = 0.0;

impl ProtocolSpec for Gossipsub {
    const NAME: &'static str = "gossipsub";
    type Settings = GossipsubSettings;

    fn config(settings: &GossipsubSettings, cluster: &ClusterShape) -> GossipsubConfig {
        GossipsubConfig {
            settings: settings.clone(),
            connections: cluster.connections,
            topics: cluster.topics.clone(),
        }
    }

    /// A member can be dialled by many others. rust-libp2p gives a dial 10 s, and does not limit their number.
    /// The nodes of the example libp2p-gossipsub repeat a failed dial after 1 s.
    fn limits(settings: &GossipsubSettings, cluster: &ClusterShape) -> Result<LinkConfig, Unsupported> {
        let connections = 8 * cluster.connections_max + LinkConfig::SPARE_CONNECTIONS;
        let longest = settings.traits().write_bytes_max.unwrap_or(MAX_MESSAGE_BYTES);
        let defaults = LinkConfig::default();
        Ok(LinkConfig {
            connections,
            dials_at_once: connections,
            dial_timeout: Duration::from_secs(10),
            back_off_max: defaults.back_off_min,
            unpinned: connections,
            message_bytes: longest + OVERHEAD_BYTES_MAX,
            ..defaults
        })
    }

    fn footprint(_: &GossipsubSettings, _: &ClusterShape) -> Footprint {
        Footprint::new(BYTES_PER_NODE, BYTES_PER_MEMBER)
    }
}

impl Protocol for Gossipsub {
    type Config = GossipsubConfig;
    type Message = Rpc;

    const TRANSPORT: Transport = Transport::Streams;

    fn new(config: &GossipsubConfig, start: &Start, _now: Time) -> Self {
        Self {
            start: *start,
            config: config.clone(),
            random: generator(start.seed),
            out: Outbox::new(),
            dials: Dials::new(config.connections, config.topics.clone()),
            peers: BTreeMap::new(),
            backoffs: BTreeMap::new(),
            cache: Cache::default(),
            promises: BTreeMap::new(),
            validating: VecDeque::new(),
            next_heartbeat: None,
            written: written_before(start.generation),
            waits_until: None,
            early_writes: Vec::new(),
        }
    }

    fn handle_message(&mut self, now: Time, from: NodeId, message: Rpc) {
        if self.next_heartbeat.is_none() || !self.peers.contains_key(&from) {
            return;
        }
        match message {
            Rpc::Subscribe(topic, true) => {
                self.handle_subscription(now, from, topic);
                self.publish_early_writes(now);
            }
            // A node keeps its topics until it leaves.
            Rpc::Subscribe(_, false) => self.forget(from),
            Rpc::Publish(post) => self.receive(now, from, post),
            Rpc::IHave(_, ids) => self.handle_ihave(now, from, ids),
            Rpc::IWant(ids) => self.handle_iwant(from, &ids),
            Rpc::IDontWant(ids) => {
                if let Some(peer) = self.peers.get_mut(&from) {
                    peer.refuse(now, ids);
                }
            }
            Rpc::Graft(topic) => self.handle_graft(now, from, topic),
            Rpc::Prune(topic, seconds) => self.handle_prune(now, from, topic, seconds),
        }
    }

    fn handle_link(&mut self, now: Time, peer: NodeId, link: LinkEvent) {
        if self.next_heartbeat.is_none() {
            return;
        }
        if link == LinkEvent::Up {
            let is_outbound = self.dials.includes(peer);
            self.peers.insert(peer, Peer::new(is_outbound));
            // Both ends keep the connection.
            self.out.connect(peer);
            self.send_subscriptions(peer, true);
            return;
        }
        self.peers.remove(&peer);
        if self.dials.includes(peer) {
            // The connection stays requested, so the backend dials the peer again.
            self.dials.record_disconnected(now, peer);
        } else {
            self.out.disconnect(peer);
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        while let Some(&(until, id)) = self.validating.front() {
            if until > now {
                break;
            }
            self.validating.pop_front();
            self.forward(id);
        }
        if let Some(due) = self.next_heartbeat.filter(|due| *due <= now) {
            let interval = self.config.settings.heartbeat_interval;
            // After a pause of the node, the heartbeats that it missed are left out.
            self.next_heartbeat = Some(if due + interval > now { due + interval } else { now + interval });
            self.run_heartbeat(now);
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        match command {
            Command::Warm(warm) if self.next_heartbeat.is_none() => {
                let me = self.start.me;
                self.dials.set_contacts(
                    warm.roster.iter().map(|contact| contact.id).filter(|id| *id != me).collect(),
                );
                self.begin(now);
            }
            Command::Join { seeds } => {
                let mut contacts = Vec::new();
                for seed in seeds {
                    if seed.id != self.start.me {
                        self.out.introduce(seed.id, seed.address);
                        contacts.push(seed.id);
                    }
                }
                self.dials.set_contacts(contacts);
                if self.next_heartbeat.is_none() {
                    self.begin(now);
                }
            }
            Command::Leave if self.next_heartbeat.is_some() => self.leave(),
            Command::Put { number, value, .. } if self.waits_until.is_some() => {
                self.early_writes.push((number, value.len()));
            }
            Command::Put { number, value, .. } if self.next_heartbeat.is_some() => {
                self.publish(now, number, value.len());
            }
            Command::Delete { number, .. } if self.next_heartbeat.is_some() => {
                self.out.emit(Event::Refused { number, refusal: Refusal::Unsupported });
            }
            Command::Warm(_)
            | Command::Leave
            | Command::Put { .. }
            | Command::Delete { .. }
            | Command::Propose { .. } => {}
        }
    }

    fn still_sends(&self, to: NodeId, message: &Rpc, waited: Duration) -> bool {
        let Rpc::Publish(post) = message else { return true };
        let settings = &self.config.settings;
        let is_own = post.id.writer == self.start.me;
        let queue_duration =
            if is_own { settings.publish_queue_duration } else { settings.forward_queue_duration };
        let is_refused = settings.idontwant_unqueues && !self.wants(to, post.id);
        !is_refused && (queue_duration.is_zero() || waited < queue_duration)
    }

    fn is_urgent(message: &Rpc) -> bool {
        matches!(message, Rpc::Subscribe(..) | Rpc::Graft(_) | Rpc::Prune(..) | Rpc::IDontWant(_))
    }

    fn stream_limits(&self) -> StreamLimits {
        let settings = &self.config.settings;
        StreamLimits { queue_length: settings.queue_length, answered_within: settings.connection_timeout }
    }

    fn poll_output(&mut self) -> Option<Output<Rpc>> {
        self.out.pop()
    }

    fn poll_timeout(&self) -> Option<Time> {
        let validated_at = self.validating.front().map(|(until, _)| *until);
        [self.next_heartbeat, validated_at].into_iter().flatten().min()
    }

    fn view(&self) -> &dyn View {
        self
    }
}

impl Gossipsub {
    fn begin(&mut self, now: Time) {
        let phase = self.config.settings.heartbeat_interval.mul_f64(self.random.random());
        self.next_heartbeat = Some(now + phase);
        self.waits_until = Some(now + FIRST_PEER_TIMEOUT);
        // Some draws find nobody. Each heartbeat draws another member if necessary.
        for _ in 0..2 * self.config.connections {
            self.dial(now);
        }
    }

    fn dial(&mut self, now: Time) {
        if let Some(peer) = self.dials.draw(now, self.start.me, &mut self.random) {
            self.out.connect(peer);
        }
    }

    fn leave(&mut self) {
        let peers: Vec<_> = self.peers.keys().copied().collect();
        for peer in peers {
            self.send_subscriptions(peer, false);
            self.out.disconnect(peer);
        }
        for peer in std::mem::take(&mut self.dials).into_dialled() {
            self.out.disconnect(peer);
        }
        self.next_heartbeat = None;
        self.validating.clear();
    }

    /// The topics to which this node subscribes.
    fn topics(&self) -> TopicSet {
        self.config.topics.node_topics(self.start.me)
    }

    fn send_subscriptions(&mut self, peer: NodeId, is_subscribed: bool) {
        for topic in self.topics().iter() {
            self.send(peer, Rpc::Subscribe(topic, is_subscribed));
        }
    }

    /// A peer has left.
    fn forget(&mut self, peer: NodeId) {
        self.peers.remove(&peer);
        self.dials.forget(peer);
        self.out.disconnect(peer);
    }

    fn run_heartbeat(&mut self, now: Time) {
        if self.waits_until.is_some_and(|until| until <= now) {
            self.publish_early_writes(now);
        }
        self.promises.retain(|_, (_, until)| *until > now);
        for peer in self.peers.values_mut() {
            peer.shift(now);
        }
        if let Some(peer) = self.dials.evict_one(now) {
            self.out.disconnect(peer);
            self.out.release(peer);
        }
        self.dial(now);
        self.backoffs.retain(|_, until| *until > now);
        for topic in self.topics().iter() {
            self.balance_mesh(now, topic);
            self.announce(topic);
        }
        self.cache.shift(now, &self.config.settings);
    }

    fn send(&mut self, to: NodeId, rpc: Rpc) {
        self.out.send(to, Channel::Stream, rpc.cause(), rpc);
    }

    fn wants(&self, peer: NodeId, id: Dot) -> bool {
        self.peers.get(&peer).is_some_and(|peer| peer.wants(id))
    }

    fn send_post(&mut self, to: NodeId, post: Post) {
        if self.wants(to, post.id) {
            self.send(to, Rpc::Publish(post));
        }
    }

    fn publish(&mut self, now: Time, number: u64, bytes: usize) {
        if bytes > MESSAGE_BYTES_MAX {
            self.out.emit(Event::Refused { number, refusal: Refusal::ValueLength });
            return;
        }
        self.written += 1;
        let id = Dot { writer: self.start.me, counter: self.written };
        self.out.emit(Event::Wrote { number, dot: id });
        let topic = self.config.topics.write_topic(id);
        let post = Post { id, topic, bytes: bytes.max(DATA_BYTES_MIN) as u32 };
        self.cache.insert(now, post, None);
        for peer in self.choose_receivers(topic) {
            self.send_post(peer, post);
        }
    }

    fn publish_early_writes(&mut self, now: Time) {
        self.waits_until = None;
        for (number, bytes) in std::mem::take(&mut self.early_writes) {
            self.publish(now, number, bytes);
        }
    }

    /// Chooses the peers that get a message of this node: its mesh, and others at random.
    fn choose_receivers(&mut self, topic: u8) -> Vec<NodeId> {
        let mut to = self.mesh(topic);
        let others = self.outside(topic);
        let missing = match self.config.settings.flood_publish {
            true => others.len(),
            false => self.config.settings.d.saturating_sub(to.len()),
        };
        to.extend(self.draw(others, missing));
        to
    }

    fn receive(&mut self, now: Time, from: NodeId, post: Post) {
        if self.cache.has_seen(post.id) {
            self.cache.record_duplicate(post.id, from);
            return;
        }
        let promised = self.promises.remove(&post.id);
        let threshold = self.config.settings.idontwant_threshold;
        if threshold > 0 && post.length() > threshold {
            let mut to = self.mesh(post.topic);
            to.extend(promised.map(|(peer, _)| peer).filter(|peer| !to.contains(peer)));
            for peer in to {
                if peer != from && self.peers.contains_key(&peer) {
                    self.send(peer, Rpc::IDontWant(vec![post.id]));
                }
            }
        }
        self.cache.insert(now, post, Some(from));
        self.out.emit(Event::Received(post.id));
        let delay = self.config.settings.validation_delay;
        if delay.is_zero() {
            self.forward(post.id);
        } else {
            self.validating.push_back((now + delay, post.id));
        }
    }

    /// Forwards a message after its validation.
    fn forward(&mut self, id: Dot) {
        if !self.config.settings.forwards {
            // The message stays in validation, so nobody gets it by IHAVE and IWANT either.
            return;
        }
        // Messages are anonymous, so they can return to their writer.
        let Some((post, senders)) = self.cache.finish_validation(id) else { return };
        for peer in self.mesh(post.topic) {
            if !senders.contains(&peer) {
                self.send_post(peer, post);
            }
        }
    }
}

impl View for Gossipsub {
    fn status(&self, member: NodeId) -> Status {
        let is_known = member == self.start.me || self.peers.contains_key(&member);
        if is_known { Status::Alive } else { Status::Unknown }
    }

    fn life(&self, _member: NodeId) -> u32 {
        0
    }

    fn alive(&self) -> usize {
        1 + self.peers.len()
    }

    fn version(&self, writer: NodeId) -> u64 {
        if writer == self.start.me { self.written } else { 0 }
    }

    fn meshes(&self) -> Option<Meshes> {
        let peers = self.peers.values().map(|peer| peer.mesh.len()).sum();
        // A node that has left has no mesh.
        if self.next_heartbeat.is_some() { Some(Meshes { count: self.topics().len(), peers }) } else { None }
    }
}
