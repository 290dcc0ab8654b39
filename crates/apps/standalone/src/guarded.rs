//! The gossip protocol with the safeguards that only an operator needs: readiness and a check for duplicate
//! IDs. They wrap the protocol, so benchmarks don't pay for them.

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    sync::Arc,
};

use rumormill_node::{Body, Compression, Config, Hello, IdEncoding, Message, Node};
use rumormill_protocol::{
    Channel, Command, ConnectionEvent, Event, MessageCategory, NodeId, Output, Protocol, RejectReason,
    StartParams, Status, Time, View,
};
use tokio::sync::watch;

use crate::readiness::{CatchUp, Step};

/// What the safeguards have concluded so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Health {
    pub(crate) is_ready: bool,
    /// The address of another process with our ID and generation.
    pub(crate) duplicate: Option<SocketAddr>,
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
    start: StartParams,
    health: watch::Sender<Health>,
    /// `None` once the node is ready.
    catch_up: Option<CatchUp>,
    /// The last Hello to each connected peer that believes that we aren't ready.
    joining_hellos: BTreeMap<NodeId, Hello>,
    outputs: VecDeque<Output<Message>>,
}

impl Protocol for GuardedNode {
    type Config = GuardConfig;
    type Message = Message;

    fn new(config: &GuardConfig, start: &StartParams, now: Time) -> Self {
        let mut guarded = Self {
            node: Node::new(&config.node, start, now),
            start: *start,
            health: config.health.clone(),
            catch_up: Some(CatchUp::new(now, config.may_start_alone)),
            joining_hellos: BTreeMap::new(),
            outputs: VecDeque::new(),
        };
        // A new cluster has no state to catch up with.
        if config.may_start_alone && start.generation == 0 {
            guarded.become_ready();
        }
        guarded
    }

    fn handle_message(&mut self, now: Time, from: NodeId, message: Message) {
        self.check_identity(from, &message.body);
        let step = self.catch_up.as_mut().map(|catch_up| catch_up.handle_message(now, from, &message.body));
        self.node.handle_message(now, from, message);

        match step {
            // The node answers with its digest, which makes the peer send what is missing.
            Some(Step::Fetch) => self.node.handle_message(now, from, plain(Body::DigestRequest)),
            Some(Step::Done) => {
                tracing::info!("ready after catching up with node {}", from.0);
                self.become_ready();
            }
            Some(Step::Wait) | None => {}
        }
    }

    fn handle_connection_event(&mut self, now: Time, peer: NodeId, event: ConnectionEvent) {
        if let Some(catch_up) = &mut self.catch_up
            && event != ConnectionEvent::DialFailed
        {
            catch_up.forget(peer);
            self.joining_hellos.remove(&peer);
        }
        self.node.handle_connection_event(now, peer, event);
    }

    fn handle_timeout(&mut self, now: Time) {
        self.node.handle_timeout(now);
        if self.give_up_at().is_some_and(|at| at <= now) {
            tracing::warn!("ready without catching up, because no ready peer has answered");
            self.become_ready();
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        match command {
            // A restarted node would write a tombstone, in case it has yet to recover the key.
            Command::Delete { request_id, key } if !self.node.contains_key(self.start.me, &key) => {
                let rejected = Event::Rejected { request_id, rejection: RejectReason::Absent };
                self.outputs.push_back(Output::Event(rejected));
            }
            _ => self.node.handle_command(now, command),
        }
    }

    fn poll_output(&mut self) -> Option<Output<Message>> {
        let mut output = self.node.poll_output().or_else(|| self.outputs.pop_front())?;
        if let Output::Send { to, message: Message { body: Body::Hello(hello), .. }, .. } = &mut output {
            hello.joining = self.catch_up.is_some();
            if hello.joining {
                self.joining_hellos.insert(*to, *hello);
            }
        }
        Some(output)
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.node.poll_timeout().into_iter().chain(self.give_up_at()).min()
    }

    fn view(&self) -> &dyn View {
        &self.node
    }
}

impl GuardedNode {
    fn give_up_at(&self) -> Option<Time> {
        self.catch_up.as_ref()?.give_up_at
    }

    fn become_ready(&mut self) {
        self.catch_up = None;
        self.health.send_modify(|health| health.is_ready = true);

        for (peer, hello) in std::mem::take(&mut self.joining_hellos) {
            self.send(peer, MessageCategory::Hello, Body::Hello(Hello { is_reply: true, ..hello }));
        }
    }

    /// Tells each peer under which address we know it, and checks what peers say about ours. An address can
    /// only change together with the generation.
    fn check_identity(&mut self, from: NodeId, body: &Body) {
        match body {
            Body::Hello(_) if self.node.status(from) == Status::Alive => {
                self.send(from, MessageCategory::Updates, Body::Updates(vec![self.node.member(from)]));
            }
            Body::Updates(updates) | Body::Members { updates, .. } => {
                for update in updates.iter().filter(|update| update.member == self.start.me) {
                    let is_current = update.state.generation() == self.start.generation
                        && update.state.status() == Status::Alive;
                    if is_current && update.address.is_some_and(|address| !self.has_address(address)) {
                        self.health.send_modify(|health| health.duplicate = update.address);
                    }
                }
            }
            _ => {}
        }
    }

    /// Ignores the scope of an IPv6 address, which isn't gossiped.
    fn has_address(&self, address: SocketAddr) -> bool {
        address.ip() == self.start.address.ip() && address.port() == self.start.address.port()
    }

    fn send(&mut self, to: NodeId, category: MessageCategory, body: Body) {
        self.outputs.push_back(Output::Send { to, channel: Channel::Stream, category, message: plain(body) });
    }
}

/// Wraps a body in the encoding that every peer understands.
pub(crate) const fn plain(body: Body) -> Message {
    Message { id_encoding: IdEncoding::FullId, compression: Compression::None, body }
}
