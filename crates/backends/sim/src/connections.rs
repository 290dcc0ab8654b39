//! The owner of connections that stay open. It runs a protocol with the project's connection policy, and leaves the packets to a
//! [`ConnectionModel`].

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use rumormill_harness::TransitTimes;
use rumormill_net::{CloseReason, Directory, Generation, LinkAction, Links, NodeGeneration, TrafficCounters};
use rumormill_protocol::{
    AnyNode, BoxedMessage, Cause, Channel, Command, Event, LinkEvent, NodeId, Output, Sizes, Time, View,
};

use crate::{
    connection_id::ConnectionId,
    message::{QuicModel, Template},
    shortcut::Shortcut,
};

/// Models how messages travel over connections.
pub(crate) trait ConnectionModel: Sized + Send {
    /// One end of a connection.
    type End: ConnectionEnd + Send;
    /// A message that waits until it can leave.
    type Queued: Send;

    fn new(generation: Generation, port: u16) -> Self;

    /// The next time at which packets leave.
    fn poll_timeout(&self) -> Option<Time>;

    /// Prepares a message for its connection.
    fn queue(node: &mut ConnectedNode<Self>, now: Time, sent: OutgoingMessage) -> Self::Queued;

    /// Sends a message on a connection.
    fn hand_over(
        node: &mut ConnectedNode<Self>,
        now: Time,
        connection_id: ConnectionId,
        queued: Self::Queued,
    );

    /// Sends a packet that opens or closes a connection.
    fn control(
        node: &mut ConnectedNode<Self>,
        now: Time,
        to: NodeId,
        connection_id: ConnectionId,
        control: Control,
    );

    /// The client has confirmed a connection that this node accepted.
    fn handle_confirmed(_node: &mut ConnectedNode<Self>, _now: Time, _from: NodeId, _id: ConnectionId) {}

    /// A connection has ended.
    fn handle_ended(_node: &mut ConnectedNode<Self>, _now: Time, _end: &Self::End) {}

    /// Handles the expired timeouts of all connections.
    fn expire(node: &mut ConnectedNode<Self>, now: Time);

    /// Adds traffic that is not in the traffic counters yet.
    fn add_traffic_to(_node: &ConnectedNode<Self>, _now: Time, _sent: &mut TrafficCounters) {}
}

/// The part of an end that its owner needs.
pub(crate) trait ConnectionEnd {
    fn new(peer: NodeId, stage: Stage, now: Time) -> Self;

    fn peer(&self) -> NodeId;

    fn stage_mut(&mut self) -> &mut Stage;

    /// A packet came from the peer.
    fn record_activity(&mut self, _now: Time) {}
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The client waits for the server. The connection policy has a time limit.
    Dialling,
    /// The server waits for the client's answer until this time.
    Accepted(Time),
    /// Established.
    Up,
}

/// A packet that opens or closes a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Control {
    Hello,
    Welcome,
    Refusal,
    Confirm,
    Close,
    /// The sender does not know the connection.
    Unknown,
}

/// A message as the protocol sends it.
#[derive(Debug)]
pub(crate) struct OutgoingMessage {
    pub(crate) channel: Channel,
    pub(crate) cause: Cause,
    pub(crate) sizes: Sizes,
    pub(crate) message: BoxedMessage,
}

/// A node with its connections.
pub(crate) struct ConnectedNode<T: ConnectionModel> {
    pub(crate) me: NodeId,
    generation: u32,
    pub(crate) protocol: Box<dyn AnyNode>,
    /// Whether the node was started. Before that it refuses connections.
    started: bool,
    pub(crate) links: Links<ConnectionId, T::Queued>,
    pub(crate) directory: Directory,
    pub(crate) ends: BTreeMap<ConnectionId, T::End>,
    /// Requests of the protocol that are carried out after the current packet.
    requests: VecDeque<Output<BoxedMessage>>,
    /// Events, each with the delays of its message.
    events: VecDeque<(Event, Option<TransitTimes>)>,
    /// The delays of the message that the protocol handles, if the transport knows them.
    pub(crate) times: Option<TransitTimes>,
    pub(crate) traffic_counters: TrafficCounters,
    dials: u64,
    /// Messages that found no room in the queue for their connection.
    pub(crate) dropped: u64,
    /// The next timeout of any end, or an earlier time.
    pub(crate) wake: Option<Time>,
    pub(crate) model: Arc<QuicModel>,
    pub(crate) shortcut: Shortcut,
    pub(crate) transport: T,
}

impl<T: ConnectionModel> NodeGeneration for ConnectedNode<T> {
    type Template = Template;

    fn new(template: &Self::Template, generation: Generation, now: Time) -> Self {
        let me = generation.node;
        let start = generation.start(template.seed, &template.book);
        Self {
            me,
            generation: generation.number,
            protocol: template.make.node(&start, now),
            started: false,
            links: Links::new(me, Arc::clone(&template.model.links)),
            directory: Directory::new(template.book.clone()),
            ends: BTreeMap::new(),
            requests: VecDeque::new(),
            events: VecDeque::new(),
            times: None,
            traffic_counters: TrafficCounters::default(),
            dials: 0,
            dropped: 0,
            wake: None,
            model: Arc::clone(&template.model),
            shortcut: Shortcut::new(&template.model.shortcut_counters),
            transport: T::new(generation, start.address.port()),
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        if self.protocol.poll_timeout().is_some_and(|timeout| timeout <= now) {
            self.protocol.handle_timeout(now);
        }
        self.links.handle_timeout(now);
        if self.wake.take_if(|wake| *wake <= now).is_some() {
            T::expire(self, now);
            self.serve_links(now);
        }
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        self.started |= matches!(command, Command::Warm(_) | Command::Join { .. });
        self.directory.learn(&command);
        self.protocol.handle_command(now, command);
    }

    fn handle_blocked(&mut self, now: Time, blocked: bool) {
        self.protocol.handle_blocked(now, blocked);
    }

    fn poll_timeout(&self) -> Option<Time> {
        let timeouts = [
            self.protocol.poll_timeout(),
            self.links.poll_timeout(),
            self.transport.poll_timeout(),
            self.wake,
        ];
        timeouts.into_iter().flatten().min()
    }

    fn add_traffic_to(&self, now: Time, sent: &mut TrafficCounters) {
        sent.add(&self.traffic_counters);
        T::add_traffic_to(self, now, sent);
    }

    fn links_up(&self) -> usize {
        self.links.up()
    }

    fn links_pending(&self) -> usize {
        self.links.pending()
    }

    fn messages_dropped(&self) -> u64 {
        self.links.dropped() + self.dropped
    }

    fn view(&self) -> &dyn View {
        self.protocol.view()
    }
}

/// The requests of the protocol and of the connection policy.
impl<T: ConnectionModel> ConnectedNode<T> {
    /// Takes the requests and events of the protocol, before it handles another message.
    pub(crate) fn take_requests(&mut self) {
        while let Some(output) = self.protocol.poll_output() {
            match output {
                Output::Event(event) => self.events.push_back((event, self.times)),
                request => self.requests.push_back(request),
            }
        }
    }

    pub(crate) fn next_event(&mut self) -> Option<(Event, Option<TransitTimes>)> {
        self.events.pop_front()
    }

    /// Executes all requests of the protocol.
    pub(crate) fn serve_protocol(&mut self, now: Time) {
        while let Some(output) = self.requests.pop_front().or_else(|| self.protocol.poll_output()) {
            match output {
                Output::Connect(peer) => self.links.pin(now, peer),
                Output::Disconnect(peer) => self.links.unpin(now, peer),
                Output::Release(peer) => self.links.release(peer),
                Output::Introduce { id, address } => self.directory.introduce(id, address),
                Output::Send { to, channel, cause, message } => {
                    assert!(to != self.me, "a protocol must not send to itself");
                    if cause == Cause::Probe {
                        self.traffic_counters.checks += 1;
                    }
                    let sizes = message.sizes();
                    let queued = T::queue(self, now, OutgoingMessage { channel, cause, sizes, message });
                    match self.links.use_connection(now, to) {
                        Some(connection_id) => T::hand_over(self, now, connection_id, queued),
                        None => self.links.wait(now, to, sizes.compressed, queued),
                    }
                }
                Output::Event(event) => self.events.push_back((event, self.times)),
            }
        }
    }

    /// Executes the actions of the connection policy. Returns whether there were any.
    pub(crate) fn serve_links(&mut self, now: Time) -> bool {
        let mut any = false;
        while let Some(action) = self.links.poll_action() {
            any = true;
            match action {
                LinkAction::Dial(peer) => self.dial(now, peer),
                LinkAction::Close(connection_id, reason) => self.close(now, connection_id, reason),
                LinkAction::Tell(peer, link) => {
                    if link == LinkEvent::Up {
                        while let Some(connection_id) = self.links.use_connection(now, peer) {
                            let Some(queued) = self.links.pop_waiting(peer) else { break };
                            T::hand_over(self, now, connection_id, queued);
                        }
                    }
                    self.protocol.handle_link(now, peer, link);
                }
            }
        }
        any
    }

    pub(crate) fn wake_by(&mut self, time: Time) {
        self.wake = Some(self.wake.map_or(time, |wake| wake.min(time)));
    }
}

/// The life of a connection.
impl<T: ConnectionModel> ConnectedNode<T> {
    fn dial(&mut self, now: Time, peer: NodeId) {
        if self.directory.address(peer).is_none() || self.ends.len() >= self.model.links.connections {
            self.links.dial_failed(now, peer);
            return;
        }
        self.dials += 1;
        self.traffic_counters.dials += 1;
        let connection_id = ConnectionId::new(self.me, self.generation, self.dials);
        self.ends.insert(connection_id, T::End::new(peer, Stage::Dialling, now));
        self.links.dialling(peer, connection_id);
        T::control(self, now, peer, connection_id, Control::Hello);
    }

    pub(crate) fn accept(&mut self, now: Time, from: NodeId, connection_id: ConnectionId) {
        let answer = match self.ends.get_mut(&connection_id).map(|end| *end.stage_mut()) {
            Some(Stage::Accepted(_)) => Control::Welcome,
            // The connection is past its handshake, so this request is a duplicate.
            Some(_) => return,
            None if !self.started || self.ends.len() >= self.model.links.connections => Control::Refusal,
            None => {
                let deadline = now + self.model.links.dial_timeout;
                self.ends.insert(connection_id, T::End::new(from, Stage::Accepted(deadline), now));
                self.wake_by(deadline);
                Control::Welcome
            }
        };
        T::control(self, now, from, connection_id, answer);
    }

    /// The server has accepted a connection. Returns false for a duplicate of its answer.
    pub(crate) fn handle_welcome(&mut self, now: Time, connection_id: ConnectionId) -> bool {
        let Some(end) = self.ends.get_mut(&connection_id) else { return false };
        end.record_activity(now);
        if *end.stage_mut() != Stage::Dialling {
            return false;
        }
        *end.stage_mut() = Stage::Up;
        let peer = end.peer();
        T::control(self, now, peer, connection_id, Control::Confirm);
        self.links.connected(now, peer, connection_id, self.me);
        true
    }

    /// Handles data that requires an established connection. Returns whether the connection is established now.
    pub(crate) fn establish(&mut self, now: Time, from: NodeId, connection_id: ConnectionId) -> bool {
        let Some(end) = self.ends.get_mut(&connection_id) else {
            T::control(self, now, from, connection_id, Control::Unknown);
            return false;
        };
        end.record_activity(now);
        match end.stage_mut() {
            Stage::Up => return true,
            // This data has overtaken the server's answer.
            Stage::Dialling => return false,
            stage @ Stage::Accepted(_) => *stage = Stage::Up,
        }
        self.links.connected(now, from, connection_id, from);
        T::handle_confirmed(self, now, from, connection_id);
        // The protocol must learn about the connection before it receives messages on it.
        self.serve_links(now);
        self.ends.contains_key(&connection_id)
    }

    /// Handles a connection that the peer has closed or does not know.
    pub(crate) fn end_lost(&mut self, now: Time, connection_id: ConnectionId) {
        let Some(mut end) = self.forget(now, connection_id) else { return };
        match end.stage_mut() {
            Stage::Up => self.links.lost(now, end.peer(), connection_id),
            Stage::Dialling => {
                self.traffic_counters.handshakes_failed += 1;
                self.links.dial_failed(now, end.peer());
            }
            Stage::Accepted(_) => self.traffic_counters.handshakes_failed += 1,
        }
    }

    /// Closes a connection. The connection policy has removed it or will do so next.
    fn close(&mut self, now: Time, connection_id: ConnectionId, reason: CloseReason) {
        let Some(mut end) = self.forget(now, connection_id) else { return };
        if *end.stage_mut() != Stage::Up {
            self.traffic_counters.handshakes_failed += 1;
        }
        if reason == CloseReason::Overflow {
            self.traffic_counters.overflows += 1;
        }
        T::control(self, now, end.peer(), connection_id, Control::Close);
    }

    /// Closes an established connection that cannot go on, and tells the connection policy.
    pub(crate) fn abort(&mut self, now: Time, connection_id: ConnectionId, reason: CloseReason) {
        if let Some(peer) = self.ends.get(&connection_id).map(T::End::peer) {
            self.close(now, connection_id, reason);
            self.links.lost(now, peer, connection_id);
        }
    }

    fn forget(&mut self, now: Time, connection_id: ConnectionId) -> Option<T::End> {
        let end = self.ends.remove(&connection_id)?;
        T::handle_ended(self, now, &end);
        Some(end)
    }
}
