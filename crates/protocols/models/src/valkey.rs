use std::{sync::Arc, time::Duration};

use rumormill_protocol::{
    Channel, ClusterShape, Command, Contact, Dot, Event, Footprint, LinkConfig, LinkEvent, NodeId, NodeSet,
    Output, Protocol, ProtocolSpec, Random, Refusal, RngExt, Start, Status, Time, Transport, Unsupported,
    View, generator, mix,
};

use crate::{outbox::Outbox, writes::written_before};

mod config;
mod election;
mod gossip;
mod member;
mod message;
mod reports;
mod shards;

pub use config::{ValkeyConfig, ValkeySettings};
pub use message::BusMessage;
pub use shards::ShardLayout;

use election::FailoverElection;
use member::{Answered, Health, Link, Member, Millis};
use message::{BusBody, Sender};

/// Interval of the regular work of a node (`clusterCron`).
const CRON_INTERVAL: Duration = Duration::from_millis(100);
/// Number of cron runs between two pings to a random member.
const CRONS_PER_PING: u32 = 10;
/// Number of random members of which a node pings the one that has not answered for longest.
const PING_CANDIDATES: usize = 5;
/// How long a cluster was up before the run. This is longer than any interval between two pings.
const INITIAL_UPTIME: Millis = 1_000_000;
/// A restarted primary waits before it serves its slots (`CLUSTER_WRITABLE_DELAY`).
const SERVES_AFTER: Millis = 2_000;
/// A primary that was in a minority refuses queries for another `node_timeout`, within these limits
/// (`CLUSTER_MIN_REJOIN_DELAY` and `CLUSTER_MAX_REJOIN_DELAY`).
const REJOIN_MIN: Millis = 500;
const REJOIN_MAX: Millis = 5_000;

/// Simulates the cluster bus of Valkey 9.1 (`src/cluster_legacy.c`) and Redis 7.2 (`src/cluster.c`).
///
/// # Protocol
/// All nodes have TCP connections to each other. A node pings a random member each second. It also pings each member
/// whose last known pong is older than half of `node_timeout`. Pings and pongs have a gossip section with a tenth of
/// all members, so a node learns when others got a pong.
///
/// A member that does not answer for `node_timeout` is silent (`PFAIL`). If most primaries say so, it has failed
/// (`FAIL`), and all nodes learn of it immediately. Then its replicas ask the primaries for their votes, and the
/// winner serves the slots.
///
/// # Queries
/// A node refuses all queries while it knows a failed primary without a successor, or while it does not reach most primaries.
///
/// # Writes
/// A write is a text that a client sends with `PUBLISH`. The node sends it to all others.
///
/// # Restarts
/// A node keeps the list of members on disk, so it does not have to join again. A restarted primary believes that
/// it still serves its slots, until another node tells it the present primary.
///
/// # Differences
/// Slots never move to another shard, and replicas never move to a primary that has none. All replicas have
/// the same data. The connections between a primary and its replicas are missing, and so are manual failovers.
pub struct Valkey {
    start: Start,
    config: ValkeyConfig,
    random: Random,
    out: Outbox<BusMessage>,
    /// All nodes by number.
    members: Vec<Member>,
    /// The time of the next `maintain_link` for each member. It can be earlier than necessary.
    due: Vec<Millis>,
    /// When each node last answered.
    answered_at: Vec<Answered>,
    /// The number of nodes that this one knows, with itself.
    known: usize,
    /// The members that do not answer, but have not failed (`PFAIL`).
    silent: Vec<NodeId>,
    /// The nodes that are not chosen for the gossip section:
    /// unknown and silent ones, replicas without a connection, and this node.
    excluded_from_gossip: NodeSet,
    /// The nodes of `excluded_from_gossip`, and those that the present message already has.
    gossiped: NodeSet,
    /// The number of known nodes that have not failed.
    alive: usize,
    /// The primary of each shard.
    table: Vec<Shard>,
    /// The shard of this node. `None` if it joined later, and has no slots.
    shard: Option<u32>,
    /// `node_timeout` in ms.
    timeout: Millis,
    /// The highest epoch so far, and the last one in which this node gave its vote.
    epoch: u32,
    voted_in: u32,
    election: FailoverElection,
    /// When this node has saved the epoch of its election, and asks for votes.
    asks_at: Option<Time>,
    /// Whether something has happened that can begin or end an election.
    may_failover: bool,
    /// Whether all members must learn of a change at once.
    has_news: bool,
    /// Whether this node serves slots, and from when it may. `None` until it has started.
    serves: Option<bool>,
    serves_from: Millis,
    /// The numbers of primaries that do not answer, and of those that have failed.
    doubtful_primaries: usize,
    failed_primaries: usize,
    /// Whether this node refuses all queries, and when it last did not reach most primaries.
    refuses: bool,
    minority_at: Millis,
    cron_runs: u32,
    /// `None` before the start, and after the node has left.
    next_cron: Option<Time>,
    /// The counter of this node's last write.
    written: u64,
}

/// The primary of a shard, as a node knows it.
#[derive(Clone, Copy, Debug)]
struct Shard {
    primary: NodeId,
    epoch: u32,
}

/// The minimum number of primaries, as in `valkey-cli --cluster create`.
const PRIMARIES_MIN: usize = 3;

/// The maximum number of nodes. All know each other, and a run of twice as many nodes takes 8 times as long.
const NODES_MAX: usize = 4_000;

/// Fixed memory of a simulated node.
const BYTES_PER_NODE: f64 = 0.0;
/// Additional memory of a simulated node for each member of the cluster.
const BYTES_PER_MEMBER: f64 = 100.0;

impl ProtocolSpec for Valkey {
    const NAME: &'static str = "valkey";
    type Settings = ValkeySettings;

    fn config(settings: &ValkeySettings, cluster: &ClusterShape) -> ValkeyConfig {
        let mut zones = cluster.zones.clone();
        // Nodes that join later have no slots.
        zones.resize(cluster.nodes, 0);
        let shards = Arc::new(ShardLayout::new(&zones, settings.replicas));
        ValkeyConfig { settings: settings.clone(), shards, nodes: cluster.nodes_ever, seed: cluster.seed }
    }

    fn limits(settings: &ValkeySettings, cluster: &ClusterShape) -> Result<LinkConfig, Unsupported> {
        let size = cluster.how_many();
        let nodes_min = PRIMARIES_MIN * (settings.replicas + 1);
        if cluster.nodes < nodes_min {
            return Err(Unsupported(format!(
                "{size}, but Valkey needs a majority after a crash, so at least {PRIMARIES_MIN} primaries: \
                 use {nodes_min} nodes or more"
            )));
        }
        if cluster.nodes_ever > NODES_MAX {
            return Err(Unsupported(format!(
                "{size}, but all nodes of Valkey know each other, so at most {NODES_MAX} fit"
            )));
        }
        if let Err(problem) = cluster.require_virtual_time(Self::NAME) {
            return Err(Unsupported(format!("{problem}; --program redis-cluster runs real nodes")));
        }
        Ok(LinkConfig::default())
    }

    fn footprint(_: &ValkeySettings, _: &ClusterShape) -> Footprint {
        Footprint::new(BYTES_PER_NODE, BYTES_PER_MEMBER)
    }
}

impl Protocol for Valkey {
    type Config = ValkeyConfig;
    type Message = BusMessage;

    const TRANSPORT: Transport = Transport::Tcp;
    const TASK_OF_FIRST: Option<&'static str> = Some("a primary");

    fn new(config: &ValkeyConfig, start: &Start, _now: Time) -> Self {
        let shards = &config.shards;
        // Each primary begins with its own epoch, as after `valkey-cli --cluster create`.
        let table = (0..shards.count() as u32)
            .map(|shard| Shard { primary: shards.members(shard)[0], epoch: shard + 1 });
        Self {
            start: *start,
            config: config.clone(),
            random: generator(start.seed),
            out: Outbox::new(),
            members: Vec::new(),
            due: Vec::new(),
            answered_at: Vec::new(),
            known: 0,
            silent: Vec::new(),
            excluded_from_gossip: NodeSet::default(),
            gossiped: NodeSet::default(),
            alive: 0,
            table: table.collect(),
            shard: shards.shard(start.me),
            timeout: config.settings.node_timeout.as_millis() as Millis,
            epoch: shards.count() as u32,
            voted_in: 0,
            election: FailoverElection::default(),
            asks_at: None,
            may_failover: false,
            has_news: false,
            serves: None,
            serves_from: 0,
            doubtful_primaries: 0,
            failed_primaries: 0,
            refuses: false,
            minority_at: 0,
            cron_runs: 0,
            next_cron: None,
            written: written_before(start.generation),
        }
    }

    fn handle_message(&mut self, now: Time, from: NodeId, message: BusMessage) {
        if self.next_cron.is_none() || from.index() >= self.members.len() {
            return;
        }
        let now = millis(now);
        if !self.members[from.index()].is_known {
            match message.body {
                BusBody::Meet(_) => self.meet(now, from),
                BusBody::Ping(_) => {
                    let gossip = self.build_gossip(from);
                    return self.send(from, BusBody::Pong(gossip));
                }
                _ => return,
            }
        }
        let member = &mut self.members[from.index()];
        member.heard_at = now;
        if message.sender.generation > member.generation {
            member.generation = message.sender.generation;
            self.out.emit(Event::Alive(from));
        }
        self.epoch = self.epoch.max(message.sender.epoch);
        self.read_role(from, &message);
        match message.body {
            BusBody::Ping(entries) | BusBody::Meet(entries) => {
                let gossip = self.build_gossip(from);
                self.send(from, BusBody::Pong(gossip));
                self.read_gossip(now, from, &entries);
            }
            BusBody::Pong(entries) => {
                self.handle_pong(now, from);
                self.read_gossip(now, from, &entries);
            }
            BusBody::Notice(entries) => self.read_gossip(now, from, &entries),
            BusBody::Fail(node) if node != self.start.me && node.index() < self.members.len() => {
                self.fail(now, node);
            }
            BusBody::Fail(_) => {}
            BusBody::AskVote => self.handle_vote_request(from, message.sender),
            BusBody::Vote => self.count_vote(message.sender),
            BusBody::Update(primary, epoch) => {
                let shard = self.config.shards.shard(primary);
                if let Some(shard) = shard.filter(|shard| self.table[*shard as usize].epoch < epoch) {
                    self.change_primary(shard, primary, epoch);
                }
            }
            BusBody::Publish(dot, _) | BusBody::LightPublish(dot, _) => self.out.emit(Event::Received(dot)),
        }
        self.before_sleep(now);
    }

    fn handle_link(&mut self, now: Time, peer: NodeId, link: LinkEvent) {
        if self.next_cron.is_none() {
            return;
        }
        let Some(member) = self.members.get_mut(peer.index()) else { return };
        let now = millis(now);
        if link != LinkEvent::Up {
            member.link = Link::Down;
            member.link_since = now;
            self.due[peer.index()] = 0;
            return self.refresh_member(peer);
        }
        member.link = Link::Up;
        let waits_since = member.ping_sent;
        let is_new = member.is_new;
        member.is_new = false;
        let gossip = self.build_gossip(peer);
        self.send(peer, if is_new { BusBody::Meet(gossip) } else { BusBody::Ping(gossip) });
        // An earlier ping without an answer still counts.
        self.members[peer.index()].ping_sent = if waits_since > 0 { waits_since } else { now };
        self.refresh_member(peer);
    }

    fn handle_timeout(&mut self, now: Time) {
        if self.asks_at.take_if(|at| *at <= now).is_some() {
            self.ask_for_votes();
        }
        let Some(due) = self.next_cron.filter(|due| *due <= now) else { return };
        self.next_cron =
            Some(if due + CRON_INTERVAL > now { due + CRON_INTERVAL } else { now + CRON_INTERVAL });
        self.run_cron(millis(now));
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        match command {
            Command::Warm(warm) if self.next_cron.is_none() => {
                self.begin(now);
                let now = millis(now);
                for index in 0..warm.roster.len() {
                    self.add(NodeId(index as u32));
                    // Gossip has spread the time of each member's last pong, so all nodes ping most members
                    // at the same time. The seed decides when.
                    let half_timeout = u64::from(self.timeout / 2);
                    let age = ((mix(self.config.seed) % half_timeout + mix(index as u64) % half_timeout / 2)
                        % half_timeout) as Millis;
                    let is_me = index == self.start.me.index();
                    let member = &mut self.members[index];
                    member.link_since = now;
                    member.heard_at = now;
                    member.link = if is_me { Link::Down } else { Link::Up };
                    self.answered_at[index] = Answered::new(now.saturating_sub(age), true);
                    self.refresh_member(NodeId(index as u32));
                }
                self.before_sleep(now);
            }
            Command::Join { seeds } if self.next_cron.is_none() => self.join(now, &seeds),
            Command::Leave => {
                self.next_cron = None;
                self.asks_at = None;
            }
            Command::Put { number, key, value } if self.next_cron.is_some() => {
                self.written += 1;
                let dot = Dot { writer: self.start.me, counter: self.written };
                self.out.emit(Event::Wrote { number, dot });
                let bytes = (key.len() + value.len()) as u32;
                self.broadcast(&if self.config.settings.light_header {
                    BusBody::LightPublish(dot, bytes)
                } else {
                    BusBody::Publish(dot, bytes)
                });
            }
            Command::Delete { number, .. } if self.next_cron.is_some() => {
                self.out.emit(Event::Refused { number, refusal: Refusal::Unsupported });
            }
            Command::Warm(_)
            | Command::Join { .. }
            | Command::Put { .. }
            | Command::Delete { .. }
            | Command::Propose { .. } => {}
        }
    }

    fn poll_output(&mut self) -> Option<Output<BusMessage>> {
        self.out.pop()
    }

    fn poll_timeout(&self) -> Option<Time> {
        [self.next_cron, self.asks_at].into_iter().flatten().min()
    }

    fn view(&self) -> &dyn View {
        self
    }
}

impl Valkey {
    fn begin(&mut self, now: Time) {
        let nodes = self.config.nodes;
        self.next_cron = Some(now + CRON_INTERVAL.mul_f64(self.random.random()));
        self.members.resize_with(nodes, Member::default);
        self.due.resize(nodes, 0);
        self.answered_at.resize(nodes, Answered::new(0, false));
        for node in 0..nodes as u32 {
            self.excluded_from_gossip.insert(NodeId(node));
        }
    }

    /// Starts a node with the members that it has on disk, or with seed nodes.
    fn join(&mut self, now: Time, seeds: &[Contact]) {
        self.begin(now);
        self.serves_from = millis(now) + SERVES_AFTER;
        self.set_refuses(true);
        if self.shard.is_some() {
            for node in 0..self.config.shards.nodes() as u32 {
                self.add(NodeId(node));
            }
            // The seed nodes of a new cluster know only each other, and accept only a node that sends MEET.
            for seed in seeds {
                if let Some(member) = self.members.get_mut(seed.id.index()) {
                    member.is_new = self.start.generation == 0;
                }
            }
            return;
        }
        self.add(self.start.me);
        let me = self.start.me;
        let nodes = self.config.nodes;
        for seed in seeds.iter().filter(|seed| seed.id != me && seed.id.index() < nodes) {
            self.meet(millis(now), seed.id);
            self.members[seed.id.index()].is_new = true;
        }
    }

    fn add(&mut self, node: NodeId) {
        self.members[node.index()].is_known = true;
        self.known += 1;
        self.alive += 1;
        self.refresh_member(node);
    }

    /// Updates `answered_at` and `excluded_from_gossip` after a change of a member.
    fn refresh_member(&mut self, node: NodeId) {
        let member = &self.members[node.index()];
        let answered = &mut self.answered_at[node.index()];
        *answered = Answered::new(answered.time(), member.is_well() && node != self.start.me);
        let is_out = member.link == Link::Down && !self.is_shard_primary(node);
        let is_excluded =
            !member.is_known || member.health == Health::Silent || is_out || node == self.start.me;
        if is_excluded {
            self.excluded_from_gossip.insert(node);
        } else {
            self.excluded_from_gossip.remove(node);
        }
    }

    /// Whether a node is the primary of its shard.
    fn is_shard_primary(&self, node: NodeId) -> bool {
        self.config.shards.shard(node).is_some_and(|shard| self.table[shard as usize].primary == node)
    }

    /// Adds a node that this one did not know.
    fn meet(&mut self, now: Millis, node: NodeId) {
        self.add(node);
        self.members[node.index()].heard_at = now;
        self.due[node.index()] = 0;
        self.out.emit(Event::Alive(node));
    }

    /// Whether this node is the primary of its shard.
    fn is_primary(&self) -> bool {
        self.is_shard_primary(self.start.me)
    }

    /// The number of primaries that must agree.
    const fn quorum(&self) -> usize {
        self.table.len() / 2 + 1
    }

    fn send(&mut self, to: NodeId, body: BusBody) {
        let shard = self.shard.map(|shard| self.table[shard as usize]);
        let Shard { primary, epoch } = shard.unwrap_or(Shard { primary: self.start.me, epoch: 0 });
        // A request for votes names the epoch of this node's election,
        // even if another election has raised the current epoch since.
        let current = if body == BusBody::AskVote { self.election.epoch } else { self.epoch };
        let sender =
            Sender { generation: self.start.generation, epoch: current, config_epoch: epoch, primary };
        // No answer acknowledges a write, so the receiver sends a packet for that.
        let is_write = matches!(body, BusBody::Publish(..) | BusBody::LightPublish(..));
        let channel = if is_write { Channel::Connection } else { Channel::Stream };
        let message = BusMessage { sender, body };
        self.out.send(to, channel, message.cause(), message);
    }

    /// Sends a message to all members.
    fn broadcast(&mut self, body: &BusBody) {
        for node in self.linked_nodes() {
            self.send(node, body.clone());
        }
    }

    fn linked_nodes(&self) -> Vec<NodeId> {
        let members = (0..).map(NodeId).zip(&self.members);
        members.filter(|(_, member)| member.link == Link::Up).map(|(node, _)| node).collect()
    }

    fn ping(&mut self, now: Millis, node: NodeId) {
        let gossip = self.build_gossip(node);
        self.send(node, BusBody::Ping(gossip));
        self.members[node.index()].ping_sent = now;
        self.refresh_member(node);
    }

    /// The regular work of a node (`clusterCron`).
    fn run_cron(&mut self, now: Millis) {
        self.cron_runs += 1;
        if self.cron_runs.is_multiple_of(CRONS_PER_PING) {
            self.ping_oldest(now);
        }
        for index in 0..self.due.len() {
            if self.due[index] <= now {
                self.maintain_link(now, NodeId(index as u32));
            }
        }
        self.hold_election(now);
        self.before_sleep(now);
    }

    /// Pings one of some random members: the one that has not answered for longest.
    fn ping_oldest(&mut self, now: Millis) {
        let mut oldest = None;
        for _ in 0..PING_CANDIDATES {
            let node = NodeId(self.random.random_range(0..self.members.len() as u32));
            let Member { link, ping_sent, .. } = &self.members[node.index()];
            let answered = self.answered_at[node.index()].time();
            if *link == Link::Up && *ping_sent == 0 {
                oldest = Some(
                    oldest.map_or((answered, node), |oldest: (Millis, NodeId)| oldest.min((answered, node))),
                );
            }
        }
        if let Some((_, node)) = oldest {
            self.ping(now, node);
        }
    }

    /// Opens or closes the connection to a member, pings it, or notices its silence.
    fn maintain_link(&mut self, now: Millis, node: NodeId) {
        let timeout = self.timeout;
        let half_timeout = self.timeout / 2;
        let redial_delay = half_timeout / 10;
        let answered = self.answered_at[node.index()].time();
        let member = &mut self.members[node.index()];
        if !member.is_known || node == self.start.me {
            self.due[node.index()] = Millis::MAX;
            return;
        }
        if member.link == Link::Down && now >= member.link_since + redial_delay {
            member.link = Link::Opening;
            member.link_since = now;
            self.out.connect(node);
        }
        let ping_age = if member.ping_sent > 0 { now - member.ping_sent } else { 0 };
        let silent_for = ping_age.min(now - member.heard_at);
        if member.link != Link::Down && now - member.link_since > timeout && silent_for > half_timeout {
            // The next connection can begin at once.
            member.link = Link::Down;
            member.link_since = now - redial_delay;
            self.out.release(node);
        }
        if member.ping_sent == 0 && now.saturating_sub(answered) > half_timeout {
            match member.link {
                Link::Up => self.ping(now, node),
                // The ping leaves as soon as the connection is open.
                Link::Opening => member.ping_sent = now,
                Link::Down => {}
            }
        } else if silent_for > timeout && member.health == Health::Good {
            self.set_health(node, Health::Silent);
            self.silent.push(node);
            self.out.emit(Event::Suspected(node));
            if self.is_primary() {
                self.mark_failed_if_needed(now, node);
            }
        }
        self.refresh_member(node);
        self.due[node.index()] = self.next_due(now, node);
    }

    /// The next time at which a member can need attention.
    fn next_due(&self, now: Millis, node: NodeId) -> Millis {
        let timeout = self.timeout;
        let half_timeout = self.timeout / 2;
        let member = &self.members[node.index()];
        if member.link == Link::Down {
            return now;
        }
        if member.ping_sent == 0 {
            return self.answered_at[node.index()].time() + half_timeout + 1;
        }
        let heard = member.ping_sent.max(member.heard_at);
        let closes_at = (heard + half_timeout).max(member.link_since + timeout);
        let is_silent = member.health != Health::Good;
        if is_silent { closes_at + 1 } else { closes_at.min(heard + timeout) + 1 }
    }

    /// A member has answered a ping of this node.
    fn handle_pong(&mut self, now: Millis, node: NodeId) {
        let is_primary = self.is_shard_primary(node);
        let member = &mut self.members[node.index()];
        member.ping_sent = 0;
        let recovers = match member.health {
            Health::Good => false,
            Health::Silent => true,
            // A failed primary stays failed for two timeouts, so that a replica has time to take its place.
            Health::Failed => !is_primary || now - member.failed_at > 2 * self.timeout,
        };
        if recovers {
            if member.health == Health::Failed {
                self.alive += 1;
            }
            self.silent.retain(|silent| *silent != node);
            self.set_health(node, Health::Good);
            self.out.emit(Event::Alive(node));
        }
        self.answered_at[node.index()] = Answered::new(now, false);
        self.refresh_member(node);
    }

    /// Learns from a message whether its sender is a primary or a replica.
    fn read_role(&mut self, from: NodeId, message: &BusMessage) {
        let Some(shard) = self.config.shards.shard(from) else { return };
        let sender = message.sender;
        let known = self.table[shard as usize];
        if self.config.shards.shard(sender.primary) != Some(shard) {
            return;
        }
        if sender.config_epoch > known.epoch {
            // A replica can only repeat what its primary has said.
            self.change_primary(shard, sender.primary, sender.config_epoch);
            self.give_up_election(sender.config_epoch);
        } else if sender.primary == from
            && known.primary != from
            && matches!(message.body, BusBody::Ping(_) | BusBody::Pong(_))
        {
            self.send(from, BusBody::Update(known.primary, known.epoch));
        }
    }

    /// Continues an election, announces a new role, and updates the cluster state (`clusterBeforeSleep`).
    fn before_sleep(&mut self, now: Millis) {
        if std::mem::take(&mut self.may_failover) {
            self.hold_election(now);
        }
        if std::mem::take(&mut self.has_news) {
            for node in self.linked_nodes() {
                let gossip = self.build_gossip(node);
                self.send(node, BusBody::Notice(gossip));
            }
        }
        let serves = self.is_primary() && now >= self.serves_from;
        if let Some(shard) = self.shard
            && self.serves != Some(serves)
        {
            self.serves = Some(serves);
            self.out.emit(if serves { Event::Serves(shard) } else { Event::Yields(shard) });
        }
        self.update_cluster_state(now);
    }

    /// Decides whether this node answers queries (`clusterUpdateState`).
    fn update_cluster_state(&mut self, now: Millis) {
        let is_minority = self.table.len() - self.doubtful_primaries < self.quorum();
        if is_minority {
            self.minority_at = now;
        }
        let lacks_slots = self.config.settings.require_full_coverage && self.failed_primaries > 0;
        let returns_at = self.serves_from.max(self.minority_at + self.timeout.clamp(REJOIN_MIN, REJOIN_MAX));
        let has_to_wait = self.refuses && self.is_primary() && now < returns_at;
        self.set_refuses(is_minority || lacks_slots || has_to_wait);
    }

    fn set_refuses(&mut self, refuses: bool) {
        if self.refuses != refuses {
            self.refuses = refuses;
            self.out.emit(Event::Refuses(refuses));
        }
    }

    /// Changes the state of a member. A primary also counts among the doubtful or failed ones.
    fn set_health(&mut self, node: NodeId, health: Health) {
        let is_primary = self.is_shard_primary(node);
        let before = std::mem::replace(&mut self.members[node.index()].health, health);
        if is_primary {
            self.count_primary(before, -1);
            self.count_primary(health, 1);
        }
    }

    /// Adds a primary in this state to the doubtful or failed ones, or removes it.
    fn count_primary(&mut self, health: Health, change: isize) {
        let is = |wanted: bool| if wanted { change } else { 0 };
        self.doubtful_primaries = self.doubtful_primaries.wrapping_add_signed(is(health != Health::Good));
        self.failed_primaries = self.failed_primaries.wrapping_add_signed(is(health == Health::Failed));
    }
}

impl View for Valkey {
    fn status(&self, member: NodeId) -> Status {
        if member == self.start.me {
            return if self.next_cron.is_some() { Status::Alive } else { Status::Left };
        }
        match self.members.get(member.index()) {
            Some(known) if known.is_known => match known.health {
                Health::Good => Status::Alive,
                Health::Silent => Status::Suspect,
                Health::Failed => Status::Dead,
            },
            _ => Status::Unknown,
        }
    }

    fn life(&self, member: NodeId) -> u32 {
        if member == self.start.me {
            return self.start.generation;
        }
        self.members.get(member.index()).map_or(0, |known| known.generation)
    }

    fn alive(&self) -> usize {
        self.alive
    }

    fn version(&self, writer: NodeId) -> u64 {
        if writer == self.start.me { self.written } else { 0 }
    }
}

/// A time in ms. It is never 0, and the cluster was already up before the run.
const fn millis(now: Time) -> Millis {
    (now.nanos() / 1_000_000) as Millis + INITIAL_UPTIME
}

/// The opposite of [`millis`].
fn time(at: Millis) -> Time {
    Time::ZERO + Duration::from_millis((at - INITIAL_UPTIME).into())
}
