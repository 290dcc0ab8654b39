use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use rand::{
    RngExt,
    seq::{IndexedRandom, SliceRandom},
};
use rumormill_protocol::{
    Channel, ClusterPast, ClusterShape, Command, Contact, Counter, Entry, Event, Footprint, IpVersion, Key,
    LinkConfig, LinkEvent, NodeId, Output, Protocol, ProtocolSpec, Random, Refusal, Start, Status,
    StoredContent, Time, Transport, Unsupported, Value, View, WarmBoot, Wire, generator,
};

use crate::{
    arrivals::Arrivals, outbox::Outbox, past_gossip::PastGossip, writes::Writes, writes::written_before,
};

mod config;
mod delta;
mod digest;
mod identity;
mod members;
mod packet;
mod stream;
mod text;

pub use config::ChitchatConfig;
pub use packet::ChitchatPacket;

use delta::{Delta, DeltaWriter};
use digest::{ChitchatDigest, NodeDigest};
use identity::ChitchatId;
use members::{Member, Members};
use packet::{Content, PACKET_BYTES_MAX};

/// Simulates [chitchat](https://github.com/quickwit-oss/chitchat) 0.13, the library with which Quickwit's nodes find each other.
///
/// # Protocol
/// Once per `gossip_interval`, a node sends a digest to three random live members. The digest has the heartbeat
/// and the version of all members. The receiver answers with its own digest and the writes that the
/// sender lacks, and gets the writes that it lacks itself (scuttlebutt reconciliation).
/// From time to time, a node also contacts a dead member and a seed node.
///
/// A node learns the mean interval between a member's heartbeats, and declares the member dead after 8 times this interval (phi
/// accrual). There are no suspicions. A leaving node just stops, so other nodes declare it dead. After a warm boot, a node has
/// the intervals of each member that a long time without faults would give.
///
/// # Wire format
/// Messages have the same length as those of the library, with the protocol version 0. Digests are not compressed. A message is a
/// single UDP datagram, which limits the cluster ([`Chitchat::nodes_max`]).
///
/// # Writes
/// A write sets a key of its node. The library's values are text, so a value that is not UTF-8 travels as Base64.
/// Deletes are missing.
///
/// # Differences
/// After a warm boot, nodes have no seed nodes. When a detector has all `sampling_window_size` intervals,
/// a new one replaces an average one instead of the oldest one.
pub struct Chitchat {
    start: Start,
    config: ChitchatConfig,
    random: Random,
    out: Outbox<ChitchatPacket>,
    /// The next round of gossip. `None` before the node starts, and after it has left.
    next_gossip: Option<Time>,
    seeds: Vec<NodeId>,
    members: Members,
    /// The writes by the generation of their writers.
    writes: BTreeMap<u32, Writes>,
    writes_received: u64,
    /// Number of live nodes, this one included.
    alive: usize,
}

/// Number of live members that a node contacts in each round (`GOSSIP_COUNT`).
const FANOUT: usize = 3;

/// The shortest room for a delta. With less, the library panics (`DeltaSerializer::with_mtu`).
const DELTA_BYTES_MIN: usize = 100;

/// The longest write. It must fit into a datagram, with its key and its writer.
const WRITE_BYTES_MAX: usize = 65_000;

/// The data in a fragment of a long datagram (RFC 791).
const FRAGMENT_BYTES: usize = 1_480;

/// Fixed memory of a simulated node.
const BYTES_PER_NODE: f64 = 0.0;
/// Additional memory of a simulated node for each member of the cluster.
const BYTES_PER_MEMBER: f64 = 135.0;

impl ProtocolSpec for Chitchat {
    const NAME: &'static str = "chitchat";
    type Settings = ChitchatConfig;

    fn config(settings: &ChitchatConfig, _: &ClusterShape) -> ChitchatConfig {
        settings.clone()
    }

    /// A digest of all members must fit into a datagram.
    fn limits(_: &ChitchatConfig, cluster: &ClusterShape) -> Result<LinkConfig, Unsupported> {
        cluster.require_virtual_time(Self::NAME)?;
        let nodes_max = Self::nodes_max(cluster.ip == IpVersion::V6);
        if cluster.nodes_ever > nodes_max {
            let size = cluster.how_many();
            return Err(Unsupported(format!(
                "{size}, but chitchat lists all members in one UDP datagram, so at most {nodes_max} nodes fit"
            )));
        }
        let restarts = cluster.restarts;
        if cluster.nodes_ever + restarts > nodes_max {
            return Err(Unsupported(format!(
                "the scenario has {restarts} restarts, and chitchat lists each node once more after a restart. \
                 At most {nodes_max} fit into a UDP datagram: lower cluster.nodes"
            )));
        }
        Ok(LinkConfig::default())
    }

    fn footprint(_: &ChitchatConfig, _: &ClusterShape) -> Footprint {
        Footprint::new(BYTES_PER_NODE, BYTES_PER_MEMBER)
    }
}

impl Protocol for Chitchat {
    type Config = ChitchatConfig;
    type Message = ChitchatPacket;

    const TRANSPORT: Transport = Transport::Sockets;

    fn new(config: &ChitchatConfig, start: &Start, _now: Time) -> Self {
        Self {
            start: *start,
            config: config.clone(),
            random: generator(start.seed),
            out: Outbox::new(),
            next_gossip: None,
            seeds: Vec::new(),
            members: Members::default(),
            writes: BTreeMap::new(),
            writes_received: 0,
            alive: 1,
        }
    }

    fn handle_message(&mut self, now: Time, from: NodeId, packet: ChitchatPacket) {
        if self.next_gossip.is_none() {
            return;
        }
        self.increment_heartbeat();
        match packet.content {
            Content::Syn(digest) => {
                self.handle_digest(now, &digest);
                let own_digest = self.digest(now);
                let room = ChitchatPacket::room_for_delta(own_digest.bytes);
                if room >= DELTA_BYTES_MIN {
                    let delta = self.build_delta(now, &digest, room);
                    self.send(from, Content::SynAck(own_digest, delta));
                }
            }
            Content::SynAck(digest, delta) => {
                self.handle_digest(now, &digest);
                self.apply(delta);
                let delta = self.build_delta(now, &digest, ChitchatPacket::room_for_delta(0));
                self.send(from, Content::Ack(delta));
            }
            Content::Ack(delta) => self.apply(delta),
        }
    }

    /// chitchat has no connections.
    fn handle_link(&mut self, _now: Time, _peer: NodeId, _link: LinkEvent) {}

    fn handle_timeout(&mut self, now: Time) {
        // A node that was paused makes up for all rounds that it missed.
        while let Some(due) = self.next_gossip.filter(|due| *due <= now) {
            self.next_gossip = Some(due + self.config.gossip_interval);
            self.gossip(now);
            self.check_members(now);
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        match command {
            Command::Warm(warm) if self.next_gossip.is_none() => self.begin_warm(now, &warm),
            Command::Join { seeds } if self.next_gossip.is_none() => {
                let others = seeds.iter().map(|seed| seed.id).filter(|&id| id != self.start.me);
                self.seeds = others.collect();
                self.members.add(Member::live(self.identity(), 0, Arrivals::default()));
                self.begin(now);
            }
            Command::Leave => self.next_gossip = None,
            Command::Put { number, key, value } if self.next_gossip.is_some() => {
                self.put(number, key, value);
            }
            Command::Delete { number, .. } if self.next_gossip.is_some() => {
                self.out.emit(Event::Refused { number, refusal: Refusal::Unsupported });
            }
            Command::Warm(_)
            | Command::Join { .. }
            | Command::Put { .. }
            | Command::Delete { .. }
            | Command::Propose { .. } => {}
        }
    }

    fn poll_output(&mut self) -> Option<Output<ChitchatPacket>> {
        self.out.pop()
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.next_gossip
    }

    fn view(&self) -> &dyn View {
        self
    }
}

/// The time of a node's rounds, as a share of their interval. It is the first random number of the node.
fn phase(random: &mut Random) -> f64 {
    random.random()
}

impl Chitchat {
    /// The largest cluster whose digest leaves room for writes in a datagram.
    pub fn nodes_max(ipv6: bool) -> usize {
        let mut digest = ChitchatDigest::new(Vec::new(), ipv6).bytes;
        let mut nodes = 0;
        loop {
            digest += digest::entry_bytes(ChitchatId { node: NodeId(nodes), generation: 0 }, ipv6);
            if ChitchatPacket::room_for_delta(digest) < DELTA_BYTES_MIN {
                return nodes as usize;
            }
            nodes += 1;
        }
    }

    const fn identity(&self) -> ChitchatId {
        ChitchatId { node: self.start.me, generation: self.start.generation }
    }

    fn begin_warm(&mut self, now: Time, warm: &Arc<WarmBoot>) {
        let arrivals = Arrivals::begin(now, self.config.gossip_interval);
        for contact in &warm.roster {
            let id = ChitchatId { node: contact.id, generation: 0 };
            self.members.add(Member::live(id, warm.version(contact.id), arrivals));
        }
        if let Some(past) = warm.past {
            self.fill_windows(now, &warm.roster, past);
        }
        self.writes.entry(0).or_default().load(warm);
        self.alive = warm.roster.len();
        self.begin(now);
    }

    /// Gives each member the window that it has in a cluster that has run for a long time.
    /// Rounds keep their order for ever, so each pair of nodes has its own mean interval.
    fn fill_windows(&mut self, now: Time, roster: &[Contact], past: ClusterPast) {
        // One lost fragment loses the digest.
        let fragments = self.digest(now).bytes.div_ceil(FRAGMENT_BYTES);
        let gossip = PastGossip {
            nodes: roster.len(),
            period: self.config.gossip_interval,
            fanout: FANOUT as f64,
            messages_increase_heartbeat: true,
            delivered_share: (0..fragments).map(|_| 1.0 - past.packet_loss).product(),
        };
        let sampling = self.config.sampling();
        let intervals = gossip.intervals(sampling.max_interval, self.start.seed);
        let own_phase = phase(&mut past.generator(self.start.me));
        let mut others = Vec::new();
        for contact in roster.iter().filter(|contact| contact.id != self.start.me) {
            let lead = (own_phase - phase(&mut past.generator(contact.id))).rem_euclid(1.0);
            others.push((lead, contact.id));
        }
        others.sort_by(|(left, _), (right, _)| left.total_cmp(right));
        for (index, &(_, node)) in others.iter().enumerate() {
            let mean = intervals.mean_at((index as f64 + 0.5) / others.len() as f64);
            if let Some(member) = self.members.get_mut(ChitchatId { node, generation: 0 }) {
                member.heartbeats = Arrivals::full(now, mean, sampling);
            }
        }
    }

    /// Nodes that start together gossip at different times.
    fn begin(&mut self, now: Time) {
        self.next_gossip = Some(now + self.config.gossip_interval.mul_f64(phase(&mut self.random)));
    }

    /// Increases this node's heartbeat. Each round and each message do so.
    fn increment_heartbeat(&mut self) {
        let me = self.identity();
        if let Some(myself) = self.members.get_mut(me) {
            myself.heartbeat += 1;
        }
    }

    fn handle_digest(&mut self, now: Time, digest: &ChitchatDigest) {
        self.members.record_heartbeats(now, self.identity(), digest, &self.config);
    }

    fn digest(&self, now: Time) -> ChitchatDigest {
        self.members.digest(now, &self.config, self.start.address.is_ipv6())
    }

    fn send(&mut self, to: NodeId, content: Content) {
        let packet = ChitchatPacket { ipv6: self.start.address.is_ipv6(), content };
        // The kernel refuses longer datagrams.
        if packet.sizes().compressed <= PACKET_BYTES_MAX {
            self.out.send(to, Channel::Datagram, packet.cause(), packet);
        }
    }

    fn gossip(&mut self, now: Time) {
        let targets = self.choose_targets();
        self.increment_heartbeat();
        let digest = self.digest(now);
        for target in targets {
            // After a restart, the node's address is also that of a dead member.
            if target != self.start.me {
                self.send(target, Content::Syn(digest.clone()));
            }
        }
    }

    /// Draws three live members, and sometimes also a dead member and a seed node.
    fn choose_targets(&mut self) -> Vec<NodeId> {
        let me = self.start.me;
        let mut live = Vec::new();
        let mut dead = Vec::new();
        let mut known = Vec::new();
        for member in self.members.iter() {
            let node = member.id.node;
            if node != me {
                known.push(node);
            }
            if member.is_live() && node != me {
                live.push(node);
            } else if member.is_dead() {
                dead.push(node);
            }
        }
        // A node can have several generations.
        live.dedup();
        dead.dedup();
        known.dedup();
        let candidates = if live.is_empty() { &known } else { &live };
        let mut targets: Vec<_> = candidates.sample(&mut self.random, FANOUT).copied().collect();
        let has_seed = targets.iter().any(|target| self.seeds.contains(target));
        if dead.len() as f64 / (live.len() + 1) as f64 > self.random.random() {
            targets.extend(dead.choose(&mut self.random));
        }
        if !has_seed || live.len() < self.seeds.len() {
            let share = self.seeds.len() as f64 / (live.len() + dead.len()) as f64;
            if live.is_empty() || self.random.random::<f64>() <= share {
                targets.extend(self.seeds.choose(&mut self.random));
            }
        }
        targets
    }

    fn check_members(&mut self, now: Time) {
        let me = self.identity();
        let changed = self.members.update_liveness(now, me, &self.config);
        for &ChitchatId { node, generation } in &changed {
            if node == me.node {
                continue;
            }
            let latest = self.members.generations(node).iter().rfind(|member| member.is_live());
            match latest.map(|latest| latest.id.generation) {
                None => self.out.emit(Event::DeclaredDead(node)),
                Some(latest) if latest == generation => self.out.emit(Event::Alive(node)),
                // Another generation of the node is alive, so this change needs no event.
                Some(_) => {}
            }
        }
        if !changed.is_empty() {
            let mut live: Vec<_> =
                self.members.iter().filter(|member| member.is_live()).map(|member| member.id.node).collect();
            live.dedup();
            self.alive = live.len();
        }
        for ChitchatId { node, generation } in self.members.remove_expired(now, &self.config) {
            if let Some(writes) = self.writes.get_mut(&generation) {
                writes.forget(node);
            }
        }
    }

    fn put(&mut self, number: u64, key: Key, value: Value) {
        let refusal = if text::to_text(&value).len() > WRITE_BYTES_MAX {
            Some(Refusal::ValueLength)
        } else {
            Refusal::check(&key, &value)
        };
        if let Some(refusal) = refusal {
            self.out.emit(Event::Refused { number, refusal });
            return;
        }
        let me = self.identity();
        let writes = self.writes.entry(me.generation).or_default();
        let Some(entry) = writes.write(me.node, me.generation, key, value) else {
            self.out.emit(Event::Refused { number, refusal: Refusal::TooManyKeys });
            return;
        };
        self.out.emit(Event::Wrote { number, dot: entry.dot });
        if let Some(myself) = self.members.get_mut(me) {
            myself.version = entry.dot.counter - written_before(me.generation);
        }
    }

    /// The writes that the sender of a digest lacks, up to this length.
    fn build_delta(&mut self, now: Time, digest: &ChitchatDigest, limit: usize) -> Delta {
        let mut ahead = self.members.ahead_of(now, digest, &self.config);
        if ahead.len() > 1 {
            ahead.shuffle(&mut self.random);
            ahead.sort_by_cached_key(|node| self.rank(node));
        }
        let mut delta = DeltaWriter::new(limit, self.start.address.is_ipv6());
        'nodes: for NodeDigest { id, version: known, .. } in ahead {
            if !delta.add_node(id, known) {
                break;
            }
            for write in self.writes_after(id, known) {
                if !delta.add_write(write) {
                    break 'nodes;
                }
            }
        }
        delta.finish()
    }

    /// The place of a node in a delta. Nodes without known writes come first, and among them those
    /// with few writes. Of the others, those with many missing writes come first.
    fn rank(&self, node: &NodeDigest) -> (bool, u64, Reverse<usize>) {
        if node.version > 0 {
            return (true, 0, Reverse(self.writes_after(node.id, node.version).count()));
        }
        let generations = self.members.generations(node.id.node);
        let same_generation = generations.iter().find(|member| member.id == node.id);
        (false, same_generation.map_or(0, |member| member.version), Reverse(0))
    }

    fn writes_after(&self, id: ChitchatId, version: u64) -> impl Iterator<Item = &Entry> {
        let writes = self.writes.get(&id.generation).into_iter();
        writes.flat_map(move |writes| writes.writes_after(id.node, written_before(id.generation) + version))
    }

    fn apply(&mut self, delta: Delta) {
        let me = self.identity();
        for node in delta.nodes {
            self.writes_received += node.writes.len() as u64;
            let Some(member) = self.members.get_mut(node.id).filter(|member| member.id != me) else {
                continue;
            };
            // This node may have forgotten the member since it sent its digest.
            if node.after > member.version {
                continue;
            }
            let writes = self.writes.entry(node.id.generation).or_default();
            let known = member.version;
            let before = written_before(node.id.generation);
            // Several peers answer the same digest, and the last answer can end earlier than another one.
            for write in node.writes.into_iter().filter(|write| write.dot.counter > before + known) {
                // A member that returns can have writes that this node kept.
                member.version = write.dot.counter - before;
                if writes.apply(&write) {
                    self.out.emit(Event::Applied(write.dot));
                }
            }
        }
    }
}

impl View for Chitchat {
    fn status(&self, member: NodeId) -> Status {
        let generations = self.members.generations(member);
        if member == self.start.me || generations.iter().any(Member::is_live) {
            Status::Alive
        } else if generations.iter().any(Member::was_live) {
            Status::Dead
        } else {
            Status::Unknown
        }
    }

    fn life(&self, member: NodeId) -> u32 {
        let generations = self.members.generations(member);
        let latest = generations.iter().rfind(|known| known.is_live()).or(generations.last());
        latest.map_or(0, |known| known.id.generation)
    }

    fn alive(&self) -> usize {
        self.alive
    }

    fn stored_bytes(&self, writer: NodeId) -> Option<usize> {
        Some(self.writes.values().map(|writes| writes.value_bytes(writer)).sum())
    }

    fn version(&self, writer: NodeId) -> u64 {
        let latest = self.members.generations(writer).iter().rfind(|known| known.version > 0);
        latest.map_or(0, |known| written_before(known.id.generation) + known.version)
    }

    /// Shows the latest generation of each writer that has any writes. For the library, earlier generations are other members.
    fn content(&self) -> Option<StoredContent<'_>> {
        let mut latest = BTreeMap::new();
        for member in self.members.iter().filter(|member| member.version > 0) {
            latest.insert(member.id.node, member.id);
        }
        let logs =
            latest.into_iter().map(|(writer, id)| (writer, self.writes_after(id, 0).cloned().collect()));
        Some(StoredContent { boot: None, logs: logs.collect() })
    }

    fn counter(&self, counter: Counter) -> u64 {
        match counter {
            Counter::WritesReceived => self.writes_received,
            _ => 0,
        }
    }
}
