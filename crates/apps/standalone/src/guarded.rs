//! The gossip protocol with the safeguards that only an operator needs: readiness, a check for duplicate
//! IDs, and bridges to other sync strategies. They wrap the protocol, so benchmarks don't pay for them.

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    sync::Arc,
};

use rumormill_node::{Body, Config, Hello, Message, Node, Update, generation_of};
use rumormill_protocol::{
    Channel, Command, ConnectionEvent, DecodeError, Event, MessageCategory, NodeId, Output, Protocol,
    RejectReason, StartParams, Status, Time, View,
};
use tokio::sync::watch;

use crate::{
    bridges::{Bridges, Fetch},
    readiness::{CatchUp, Ready},
    seeds::plain,
};

/// What the safeguards have concluded so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Health {
    pub(crate) has_connected: bool,
    pub(crate) has_caught_up: bool,
    /// Whether the driver has also restored the node's own keys.
    pub(crate) is_ready: bool,
    /// The address of another process with our ID and generation.
    pub(crate) duplicate: Option<SocketAddr>,
    /// Whether a peer believes that we have left in this generation. Once its keys have expired, that is the only
    /// trace of an earlier process.
    pub(crate) is_said_to_have_left: bool,
}

#[derive(Clone)]
pub(crate) struct GuardConfig {
    pub(crate) node: Arc<Config>,
    pub(crate) health: watch::Sender<Health>,
    /// Whether the node may become ready without a ready peer, because it has run before or founds the
    /// cluster.
    pub(crate) may_start_alone: bool,
}

pub(crate) struct GuardedNode {
    node: Node,
    me: NodeId,
    health: watch::Sender<Health>,
    /// `None` once the node is ready.
    catch_up: Option<CatchUp>,
    /// The last Hello to each connected peer that believes that we aren't ready.
    joining_hellos: BTreeMap<NodeId, Hello>,
    bridges: Bridges,
    outputs: VecDeque<Output<Message>>,
}

impl Protocol for GuardedNode {
    type Config = GuardConfig;
    type Message = Message;

    fn new(config: &GuardConfig, start: &StartParams, now: Time) -> Self {
        let mut guarded = Self {
            node: Node::new(&config.node, start, now),
            me: start.me,
            health: config.health.clone(),
            catch_up: Some(CatchUp::new(now, start.generation > 0, config.may_start_alone)),
            joining_hellos: BTreeMap::new(),
            bridges: Bridges::new(&config.node),
            outputs: VecDeque::new(),
        };
        // A new cluster has no state to catch up with.
        if config.may_start_alone && start.generation == 0 {
            guarded.become_ready();
        }
        guarded
    }

    fn decode(&self, bytes: &[u8]) -> Result<Message, DecodeError> {
        self.node.decode(bytes)
    }

    fn handle_message(&mut self, now: Time, from: NodeId, mut message: Message) {
        self.check_identity(from, &mut message.body);
        let catches_up =
            self.catch_up.as_mut().is_some_and(|catch_up| catch_up.handle_message(now, from, &message.body));
        let bridged = self.bridges.handle_message(now, from, &message.body);
        self.node.handle_message(now, from, message);

        // The node answers these with its inventory and its digest, which make the peer send what is missing.
        let fetch = if catches_up { Some(Fetch::AllWrites) } else { bridged };
        if fetch == Some(Fetch::AllWrites) {
            self.node.handle_message(now, from, plain(Body::GapSketch(Vec::new())));
        }
        if fetch.is_some() {
            self.node.handle_message(now, from, plain(Body::DigestRequest));
        }
        self.check_readiness(now);
    }

    fn handle_connection_event(&mut self, now: Time, peer: NodeId, event: ConnectionEvent) {
        if let Some(catch_up) = &mut self.catch_up
            && event != ConnectionEvent::DialFailed
        {
            catch_up.disconnect(now, peer);
            self.joining_hellos.remove(&peer);
        }
        match event {
            ConnectionEvent::Up => {
                self.health.send_modify(|health| health.has_connected = true);
                self.bridges.connect(now, peer);
            }
            ConnectionEvent::Down => self.bridges.disconnect(peer),
            _ => {}
        }
        self.node.handle_connection_event(now, peer, event);
    }

    fn handle_timeout(&mut self, now: Time) {
        self.node.handle_timeout(now);
        for peer in self.bridges.poll_round(now) {
            self.outputs.push_back(send(peer, MessageCategory::Digest, Body::DigestRequest));
        }
        self.check_readiness(now);
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        if let Command::Join { seeds } = &command
            && let Some(catch_up) = &mut self.catch_up
        {
            for seed in seeds {
                catch_up.add_seed(seed.id);
                // Any message opens a connection.
                self.outputs.push_back(send(seed.id, MessageCategory::Reconnect, Body::Updates([].into())));
            }
        }

        match command {
            // A restarted node would write a tombstone, in case it has yet to recover the key.
            Command::Delete { request_id, key } if !self.node.contains_key(self.me, &key) => {
                let rejected = Event::Rejected { request_id, rejection: RejectReason::Absent };
                self.outputs.push_back(Output::Event(rejected));
            }
            _ => self.node.handle_command(now, command),
        }
    }

    fn poll_output(&mut self) -> Option<Output<Message>> {
        let mut output = self.node.poll_output().or_else(|| self.outputs.pop_front())?;
        match (&mut output, &mut self.catch_up) {
            (Output::Send { to, message: Message { body: Body::Hello(hello), .. }, .. }, catch_up) => {
                hello.joining = catch_up.is_some();
                if hello.joining {
                    self.joining_hellos.insert(*to, *hello);
                }
            }
            (Output::Event(Event::Applied(dot)), Some(catch_up))
                if generation_of(*dot) < self.node.generation_of(dot.writer) =>
            {
                catch_up.record_old_write();
            }
            // The protocol is content with one seed, but we still need the others.
            (Output::Close(_), Some(_)) => return self.poll_output(),
            _ => {}
        }
        Some(output)
    }

    fn poll_timeout(&self) -> Option<Time> {
        let catch_up = self.catch_up.as_ref().and_then(CatchUp::deadline);
        [self.node.poll_timeout(), catch_up, self.bridges.deadline()].into_iter().flatten().min()
    }

    fn view(&self) -> &dyn View {
        &self.node
    }
}

impl GuardedNode {
    fn check_readiness(&mut self, now: Time) {
        match self.catch_up.as_mut().and_then(|catch_up| catch_up.poll(now)) {
            Some(Ready::CaughtUp) => tracing::info!("caught up and ready"),
            Some(Ready::Alone) => {
                tracing::warn!("ready without catching up, because no ready peer has answered");
            }
            None => return,
        }
        self.become_ready();
    }

    fn become_ready(&mut self) {
        self.catch_up = None;
        self.health.send_modify(|health| health.has_caught_up = true);

        for (peer, hello) in std::mem::take(&mut self.joining_hellos) {
            self.outputs.push_back(send(
                peer,
                MessageCategory::Hello,
                Body::Hello(Hello { is_reply: true, ..hello }),
            ));
        }
    }

    /// Tells each peer under which address we know it, and checks what peers report about identities.
    fn check_identity(&mut self, from: NodeId, body: &mut Body) {
        match body {
            Body::Hello(_) if self.node.status(from) == Status::Alive => {
                self.outputs.push_back(send(
                    from,
                    MessageCategory::Updates,
                    Body::Updates([self.node.member(from)].into()),
                ));
            }
            Body::Updates(list) | Body::Members { updates: list, .. } => {
                let mut updates = list.unpacked().into_owned();
                updates.iter_mut().for_each(|update| self.check_update(update));
                *list = updates.into();
            }
            Body::Ping { updates, .. } | Body::Ack { updates, .. } => {
                for update in updates {
                    self.check_update(update);
                }
            }
            _ => {}
        }
    }

    fn check_update(&self, update: &mut Update) {
        let known = self.node.member(update.member);
        if known.state.generation() != update.state.generation() {
            return;
        }
        if update.member == self.me && update.state.status() == Status::Left {
            self.health.send_modify(|health| health.is_said_to_have_left = true);
        }

        // An address can only change together with the generation, so a second one belongs to a duplicate.
        let (Some(first), Some(second)) = (known.address, update.address) else { return };
        // The scope of an IPv6 address isn't gossiped.
        let is_same = (first.ip(), first.port()) == (second.ip(), second.port());
        if is_same || known.state.status() != Status::Alive {
            return;
        }

        // Keeping the first address makes the newcomer the one that exits.
        update.address = known.address;
        if update.member == self.me && update.state.status() == Status::Alive {
            self.health.send_modify(|health| health.duplicate = Some(second));
        }
    }
}

const fn send(to: NodeId, category: MessageCategory, body: Body) -> Output<Message> {
    Output::Send { to, channel: Channel::Stream, category, message: plain(body) }
}
