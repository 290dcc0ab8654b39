//! A model of Apache Cassandra's gossip and phi accrual failure detector.

use std::{collections::BTreeMap, time::Duration};

use rand::{RngExt, seq::IndexedRandom};
use rumormill_protocol::{
    ClusterShape, Command, ConnectionEvent, Counter, Error, Event, Footprint, Key, NodeId, Output,
    PoolConfig, Protocol, ProtocolSpec, Random, RejectReason, StartParams, Status, StoredState, Time,
    Transport, Value, View, WarmBoot, seeded_rng,
};

use crate::common::{KeyWrite, WriteStore};

mod arrival_window;
mod config;
mod detector;
mod exchange;
mod links;
mod member;
mod message;
mod past_gossip;

pub use config::{CassandraConfig, CassandraSettings};
pub use message::CassandraMessage;

use arrival_window::ArrivalWindow;
use links::ConnectionPool;
use member::{Liveness, Member, Version};
use message::Verb;

/// Delay between gossip rounds (`Gossiper.intervalInMillis`).
const GOSSIP_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum processing time of a round. It matters because it pushes two rounds just past the default
/// `fd_max_interval` of 2 s.
const MAX_ROUND_TIME: Duration = Duration::from_millis(2);

/// Maximum cluster size. Every SYN lists all members, so simulation time grows quadratically.
const MAX_NODES: usize = 4_000;

/// Estimated fixed memory per simulated node.
const BYTES_PER_NODE: f64 = 0.0;
/// Estimated additional memory per simulated node for each cluster member.
const BYTES_PER_MEMBER: f64 = 100.0;

/// A model of gossip in Apache Cassandra 5.0 (`org.apache.cassandra.gms`).
///
/// # Protocol
/// Once per second, a node increments its heartbeat and sends a SYN with a digest of all members to a
/// random live peer, and sometimes also to an unreachable peer and a seed. The ACK carries the states
/// that the initiator is missing and requests those that the peer is missing, which follow in the ACK2.
/// A node always sends its own state in full, including its tokens.
///
/// Each node tracks the mean interval between a member's heartbeats, and independently convicts it
/// after 2.3 × `phi_convict_threshold` intervals of silence. There is no suspect state. A new or dead
/// member is marked up once it responds to an echo. A warm boot prefills each 1,000-sample arrival
/// window as if the cluster had been running for a long time.
///
/// # Writes
/// A write sets an application state, such as the schema version. A restart replaces all of a node's
/// states. After a warm boot, a node already has those that it would have set in `cluster.age`.
///
/// # Differences from Cassandra
/// There is no shadow round or streaming, and `LOAD` never changes. A leaving node only announces its
/// shutdown, so members are never removed. Connections have no handshake beyond TCP's, and only close
/// when the peer is convicted or restarts.
pub struct Cassandra {
    start: StartParams,
    config: CassandraConfig,
    random: Random,
    links: ConnectionPool,
    /// The next round of gossip. `None` before the node starts, and after it has left.
    next_round: Option<Time>,
    /// The seed nodes, excluding this one.
    seeds: Vec<NodeId>,
    /// All nodes by ID, this one included. Empty before the node starts.
    members: Vec<Member>,
    /// Number of live nodes, this one included.
    alive: usize,
    /// Expiry times of outstanding echo requests.
    echoes: BTreeMap<NodeId, Time>,
    /// When the last status check ran.
    checked_at: Option<Time>,
    /// The end of the grace period after a local pause.
    convicts_from: Time,
    /// The writes of each member's latest generation.
    writes: WriteStore,
    /// The node's own writes from before the boot that it hasn't replaced yet.
    past_writes: Vec<KeyWrite>,
    writes_received: u64,
}

impl ProtocolSpec for Cassandra {
    const NAME: &'static str = "cassandra";
    type Settings = CassandraSettings;

    fn config(settings: &CassandraSettings, cluster: &ClusterShape) -> CassandraConfig {
        CassandraConfig {
            settings: settings.clone(),
            seeds: cluster.seed_nodes.clone(),
            initial_nodes: cluster.nodes,
            nodes: cluster.total_nodes,
        }
    }

    fn limits(_: &CassandraSettings, cluster: &ClusterShape) -> Result<PoolConfig, Error> {
        cluster
            .require_virtual_time(Self::NAME)
            .map_err(|error| error.hint("for real nodes, use `--program cassandra`"))?;

        if cluster.total_nodes > MAX_NODES {
            let size = cluster.describe_size();
            return Err(Error::input(format!(
                "{size}, but the cassandra model supports at most {MAX_NODES} nodes"
            ))
            .hint("lower `cluster.nodes`"));
        }
        Ok(PoolConfig::default())
    }

    fn footprint(_: &CassandraSettings, _: &ClusterShape) -> Footprint {
        Footprint::new(BYTES_PER_NODE, BYTES_PER_MEMBER)
    }
}

impl Protocol for Cassandra {
    type Config = CassandraConfig;
    type Message = CassandraMessage;

    const TRANSPORT: Transport = Transport::Tcp;

    fn new(config: &CassandraConfig, start: &StartParams, _now: Time) -> Self {
        Self {
            start: *start,
            config: config.clone(),
            random: seeded_rng(start.seed),
            links: ConnectionPool::new(start.address.is_ipv6()),
            next_round: None,
            seeds: Vec::new(),
            members: Vec::new(),
            alive: 1,
            echoes: BTreeMap::new(),
            checked_at: None,
            convicts_from: Time::ZERO,
            writes: WriteStore::default(),
            past_writes: Vec::new(),
            writes_received: 0,
        }
    }

    fn handle_message(&mut self, now: Time, from: NodeId, message: CassandraMessage) {
        if self.next_round.is_none() || from.index() >= self.members.len() {
            return;
        }

        match message.0.verb {
            Verb::Syn(digests) => self.handle_syn(now, from, &digests),
            Verb::Ack(wanted, newer) => self.handle_ack(now, from, &wanted, newer),
            Verb::Ack2(newer) => self.apply_all(now, newer),
            Verb::EchoRequest => self.links.send(now, from, Verb::EchoResponse),
            Verb::EchoResponse => self.handle_echo_response(now, from),
            Verb::Shutdown(state) => {
                self.apply_all(now, vec![state]);
                if self.members[from.index()].version.is_shut_down() {
                    self.mark_down(from);
                }
            }
        }
    }

    fn handle_connection_event(&mut self, now: Time, peer: NodeId, link: ConnectionEvent) {
        self.links.handle(now, peer, link);
    }

    fn handle_timeout(&mut self, now: Time) {
        // A node that was paused does not make up for the rounds that it missed.
        if self.next_round.is_some_and(|due| due <= now) {
            self.next_round = Some(now + MAX_ROUND_TIME.mul_f64(self.random.random()) + GOSSIP_INTERVAL);
            self.links.redial(now);
            self.gossip(now);
            self.check_members(now);
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        let is_running = self.next_round.is_some();
        match command {
            Command::WarmBoot(warm) if !is_running => self.begin_warm(now, &warm),
            Command::Join { seeds } if !is_running => {
                self.join(now, seeds.iter().map(|seed| seed.id).collect());
            }
            Command::Leave if is_running => self.shut_down(now),
            Command::Put { request_id, key, value } if is_running => self.put(request_id, key, value),
            Command::Delete { request_id, .. } if is_running => {
                self.links.out.emit(Event::Rejected { request_id, rejection: RejectReason::Unsupported });
            }
            _ => {}
        }
    }

    fn poll_output(&mut self) -> Option<Output<CassandraMessage>> {
        self.links.out.pop()
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.next_round
    }

    fn view(&self) -> &dyn View {
        self
    }
}

impl Cassandra {
    /// Starts with only the node's own state.
    fn begin(&mut self, now: Time, mut seeds: Vec<NodeId>) {
        seeds.retain(|seed| *seed != self.start.me && seed.index() < self.config.nodes);
        self.seeds = seeds;
        self.members.resize_with(self.config.nodes, Member::default);
        self.members[self.start.me.index()] = self.live_member(now, self.start.generation);
        // Stagger nodes that start at the same time.
        self.next_round = Some(now + GOSSIP_INTERVAL.mul_f64(self.random.random()));
    }

    fn live_member(&self, now: Time, restarts: u32) -> Member {
        Member {
            version: Version { generation: restarts + 1, ..Version::default() },
            tokens: self.config.settings.num_tokens as u16,
            liveness: Liveness::Up,
            arrivals: ArrivalWindow::new(now, GOSSIP_INTERVAL),
        }
    }

    fn begin_warm(&mut self, now: Time, warm: &WarmBoot) {
        self.begin(now, self.config.seeds.clone());
        let mut member = self.live_member(now, 0);
        if warm.is_long_running {
            member.arrivals = self.steady_state_arrivals(now, warm.members.len());
        }

        for contact in &warm.members {
            self.members[contact.id.index()] = member;
            self.links.add_open(contact.id);
        }
        self.alive = warm.members.len();

        let own = warm.past_writes.iter().filter(|write| write.dot.writer == self.start.me);
        self.past_writes = own.map(KeyWrite::from_entry).collect();
    }

    fn join(&mut self, now: Time, seeds: Vec<NodeId>) {
        self.begin(now, seeds);
        if self.start.generation > 0 {
            let saved = self.members.iter_mut().take(self.config.initial_nodes);
            for member in saved.filter(|member| member.liveness == Liveness::Unknown) {
                member.liveness = Liveness::Saved;
            }
        }
    }

    /// The other members whose liveness matches `predicate`.
    fn others(&self, predicate: impl Fn(Liveness) -> bool) -> Vec<NodeId> {
        let matching = (0..).zip(&self.members).filter(|(_, member)| predicate(member.liveness));
        matching.map(|(node, _)| NodeId(node)).filter(|node| *node != self.start.me).collect()
    }

    fn own_version(&mut self) -> &mut Version {
        &mut self.members[self.start.me.index()].version
    }

    fn gossip(&mut self, now: Time) {
        self.own_version().heartbeat += 1;
        let syn = Verb::Syn(self.digests());
        for target in self.choose_targets() {
            self.links.send(now, target, syn.clone());
        }
    }

    /// Picks one live member, and sometimes also an unreachable member and a seed node (`GossipTask`).
    fn choose_targets(&mut self) -> Vec<NodeId> {
        let live = self.others(Liveness::is_live);
        let unreachable = self.others(Liveness::is_unreachable);
        let mut targets = Vec::from_iter(live.choose(&mut self.random).copied());
        let has_seed = targets.iter().any(|target| self.seeds.contains(target));

        if self.random.random::<f64>() < unreachable.len() as f64 / (live.len() + 1) as f64 {
            targets.extend(unreachable.choose(&mut self.random));
        }

        if !has_seed || live.len() < self.seeds.len() {
            let fraction = self.seeds.len() as f64 / (live.len() + unreachable.len()) as f64;
            if live.is_empty() || self.random.random::<f64>() <= fraction {
                targets.extend(self.seeds.choose(&mut self.random));
            }
        }

        targets
    }

    /// Announces the shutdown to all live members, and stops.
    fn shut_down(&mut self, now: Time) {
        self.own_version().heartbeat = Version::SHUT_DOWN;
        let state = self.state_after(self.start.me, Version::default());
        for member in self.others(Liveness::is_live) {
            self.links.send(now, member, Verb::Shutdown(state.clone()));
        }
        self.members[self.start.me.index()].liveness = Liveness::ShutDown;
        self.next_round = None;
    }

    fn put(&mut self, request_id: u64, key: Key, value: Value) {
        let written = match RejectReason::check(&key, &value) {
            Some(rejection) => Err(rejection),
            None => self
                .writes
                .write(self.start.me, self.start.generation, key, value)
                .ok_or(RejectReason::TooManyKeys),
        };

        let event = match written {
            Ok(entry) => {
                self.own_version().writes += 1;
                self.past_writes.retain(|past| past.key != entry.key);
                Event::Wrote { request_id, dot: entry.dot }
            }
            Err(rejection) => Event::Rejected { request_id, rejection },
        };
        self.links.out.emit(event);
    }
}

impl View for Cassandra {
    fn status(&self, member: NodeId) -> Status {
        match self.members.get(member.index()) {
            Some(known) => known.liveness.status(),
            None if member == self.start.me => Status::Alive,
            None => Status::Unknown,
        }
    }

    fn generation_of(&self, member: NodeId) -> u32 {
        self.members.get(member.index()).map_or(0, |known| known.version.restarts())
    }

    fn alive(&self) -> usize {
        self.alive
    }

    fn version(&self, writer: NodeId) -> u64 {
        self.writes.version(writer)
    }

    fn stored_bytes(&self, writer: NodeId) -> Option<usize> {
        let past = self.past_writes.iter().filter(|_| writer == self.start.me);
        Some(self.writes.value_bytes(writer) + past.map(|write| write.value.len()).sum::<usize>())
    }

    fn stored_state(&self) -> Option<StoredState<'_>> {
        Some(self.writes.stored_state())
    }

    fn counter(&self, counter: Counter) -> u64 {
        match counter {
            Counter::WritesReceived => self.writes_received,
            _ => 0,
        }
    }
}
