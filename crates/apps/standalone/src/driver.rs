//! The task that feeds packets, timers and requests to the sans-I/O node.

use std::{collections::BTreeMap, time::Duration};

use rumormill_net::{NodeGeneration, QuicNode};
use rumormill_node::{RECOVERY_TIMEOUT, generation_of};
use rumormill_protocol::{self as protocol, Command, Key, NodeId, RejectReason, Status, Time, Value};
use tokio::{
    select,
    sync::{broadcast, mpsc, oneshot, watch},
    task::yield_now,
};

use crate::{Error, Event, WriteError, host::Host, join::Discovery, state};

/// Limit on the total size of a node's own values, which every peer holds in memory too.
const OWN_VALUE_BYTES_MAX: usize = 8 << 20;

/// How long after its last write a node puts off leaving, so that the write gets a few rounds to spread.
const LEAVE_DRAIN: Duration = Duration::from_secs(3);

/// How long a leaving node keeps its connections open, so that the announcement can be retransmitted.
const LEAVE_LINGER: Duration = Duration::from_secs(1);

/// Datagrams handled per wakeup. The limit keeps a flood from starving timers and requests.
const RECEIVE_BATCH: usize = 64;

/// Other QUIC implementations fill an Ethernet frame until they have learned our lower limit.
const RECEIVE_BYTES: usize = 1500;

/// A request from a handle, which runs on the driver's task.
pub(crate) type Call = Box<dyn FnOnce(&mut Driver) + Send>;

type WriteReply = oneshot::Sender<Result<(), WriteError>>;

pub(crate) struct Driver {
    host: Host,
    /// Until the generation is known, a placeholder that only resets the previous generation's connections.
    pub(crate) node: QuicNode,
    pub(crate) generation: watch::Sender<Option<u32>>,
    pub(crate) is_alone: watch::Sender<bool>,
    events: broadcast::Sender<Event>,
    /// Writes that the node has queued during recovery, by request ID. The node bounds their number.
    pending_writes: BTreeMap<u64, PendingWrite>,
    next_request_id: u64,
    last_write_at: Time,
    /// Until this time, peers may have keys of ours that we haven't recovered yet.
    recovering_until: Time,
    /// The next step of a graceful leave, and when it is due.
    leaving: Option<(LeaveStep, Time)>,
}

struct PendingWrite {
    value_bytes: usize,
    reply: WriteReply,
}

#[derive(Clone, Copy)]
enum LeaveStep {
    Announce,
    Stop,
}

impl Driver {
    pub(crate) fn new(host: Host, events: broadcast::Sender<Event>) -> Self {
        Self {
            node: host.new_node(0),
            host,
            generation: watch::Sender::new(None),
            is_alone: watch::Sender::new(true),
            events,
            pending_writes: BTreeMap::new(),
            next_request_id: 0,
            last_write_at: Time::ZERO,
            recovering_until: Time::ZERO,
            leaving: None,
        }
    }

    /// Stores the generation that follows `last`, and then starts the node in it.
    pub(crate) fn begin_generation(&mut self, last: Option<u32>) -> Result<(), Error> {
        let generation = self.host.data_dir.begin_generation(last)?;
        self.node = self.host.new_node(generation);
        self.command(Command::Join { seeds: Vec::new() });
        self.recovering_until = self.host.clock.now() + RECOVERY_TIMEOUT;

        self.generation.send_replace(Some(generation));
        tracing::info!(id = self.host.me.0, generation, address = %self.node.address(), "started");
        Ok(())
    }

    /// Runs until the node has left or failed, or its last handle is dropped.
    pub(crate) async fn run(
        mut self,
        mut calls: mpsc::Receiver<Call>,
        mut discoveries: mpsc::Receiver<Discovery>,
    ) -> Result<(), Error> {
        let mut packet = Vec::new();
        loop {
            let wake_at = self.node.poll_timeout().into_iter().chain(self.leaving.map(|(_, at)| at)).min();
            select! {
                _ = self.host.socket.readable() => {}
                () = self.host.clock.sleep_until(wake_at.unwrap_or_default()), if wake_at.is_some() => {}
                call = calls.recv() => match call {
                    Some(call) => call(&mut self),
                    None => return Ok(()),
                },
                Some(discovery) = discoveries.recv(), if self.leaving.is_none() => match discovery {
                    Discovery::LastGeneration(last) => self.begin_generation(last)?,
                    Discovery::Seeds(seeds) => self.command(Command::Join { seeds }),
                },
            }

            let now = self.host.clock.now();
            match self.leaving {
                Some((LeaveStep::Announce, at)) if at <= now => {
                    self.node.handle_command(now, Command::Leave);
                    self.leaving = Some((LeaveStep::Stop, now + LEAVE_LINGER));
                }
                Some((LeaveStep::Stop, at)) if at <= now => return Ok(()),
                _ => {}
            }

            self.receive(now);
            if self.node.poll_timeout().is_some_and(|at| at <= now) {
                self.node.handle_timeout(now);
            }
            self.transmit(now, &mut packet).await?;
            while let Some(event) = self.node.poll_event() {
                self.handle_event(event)?;
            }

            let is_alone = self.node.view().alive() <= 1;
            self.is_alone.send_if_modified(|was_alone| std::mem::replace(was_alone, is_alone) != is_alone);
            yield_now().await;
        }
    }

    /// Writes a value, or deletes the key if there is none.
    pub(crate) fn write(&mut self, key: Key, value: Option<Value>, reply: WriteReply) {
        if let Err(error) = self.check_write(&key, value.as_deref()) {
            let _ = reply.send(Err(error));
            return;
        }

        let request_id = self.next_request_id;
        self.next_request_id += 1;
        let value_bytes = value.as_ref().map_or(0, |value| value.len());
        self.pending_writes.insert(request_id, PendingWrite { value_bytes, reply });

        self.command(match value {
            Some(value) => Command::Put { request_id, key, value },
            None => Command::Delete { request_id, key },
        });
    }

    fn check_write(&self, key: &str, value: Option<&[u8]>) -> Result<(), WriteError> {
        if self.leaving.is_some() {
            return Err(WriteError::Stopped);
        }
        if self.generation.borrow().is_none() {
            return Err(WriteError::NotReady);
        }

        let me = self.host.me;
        let Some(value) = value else {
            let may_exist =
                self.host.clock.now() < self.recovering_until || state::value(&self.node, me, key).is_some();
            return if may_exist { Ok(()) } else { Err(WriteError::NotFound) };
        };

        let pending_bytes: usize = self.pending_writes.values().map(|write| write.value_bytes).sum();
        let total_bytes = self.node.view().stored_bytes(me).unwrap_or(0) + pending_bytes + value.len();
        let bytes_to_free = total_bytes.saturating_sub(OWN_VALUE_BYTES_MAX).min(value.len());
        if bytes_to_free > 0 && state::value(&self.node, me, key).is_none_or(|old| old.len() < bytes_to_free)
        {
            return Err(WriteError::Full);
        }
        Ok(())
    }

    pub(crate) fn leave(&mut self) {
        self.leaving.get_or_insert((LeaveStep::Announce, self.last_write_at + LEAVE_DRAIN));
    }

    fn command(&mut self, command: Command) {
        self.node.handle_command(self.host.clock.now(), command);
    }

    fn receive(&mut self, now: Time) {
        let mut buffer = [0; RECEIVE_BYTES];
        for _ in 0..RECEIVE_BATCH {
            let Ok((length, from)) = self.host.socket.try_recv_from(&mut buffer) else { return };
            self.node.handle_datagram(now, from, None, buffer[..length].into());
        }
    }

    async fn transmit(&mut self, now: Time, packet: &mut Vec<u8>) -> Result<(), Error> {
        let generation = self.generation.borrow().unwrap_or(0);
        loop {
            let transmit = self.node.poll_transmit(now, packet);

            // SWIM refutes any claim about a node by outbidding it. If that took us into another generation,
            // the ID has a new owner, and the refutation must not be sent.
            if self.node.view().generation_of(self.host.me) > generation {
                return Err(Error::Superseded(generation));
            }

            // An unreachable peer is the failure detector's business, so a failed send is just a lost packet.
            let Some(transmit) = transmit else { return Ok(()) };
            if let Err(error) = self.host.socket.send_to(&packet[..transmit.size], transmit.destination).await
            {
                tracing::debug!(%error, to = %transmit.destination, "failed to send a packet");
            }
        }
    }

    fn handle_event(&mut self, event: protocol::Event) -> Result<(), Error> {
        match event {
            protocol::Event::Alive(id) => self.publish_member(id, Status::Alive),
            protocol::Event::Suspected(id) => self.publish_member(id, Status::Suspect),
            protocol::Event::DeclaredDead(id) => self.publish_member(id, Status::Dead),
            protocol::Event::Left(id) => self.publish_member(id, Status::Left),
            protocol::Event::Wrote { request_id, .. } => {
                self.last_write_at = self.host.clock.now();
                self.reply(request_id, Ok(()));
            }
            protocol::Event::Rejected { request_id, rejection } => {
                self.reply(request_id, Err(write_error(rejection)));
            }
            protocol::Event::Applied(dot) => {
                let generation = generation_of(dot);
                if dot.writer == self.host.me && Some(generation) >= *self.generation.borrow() {
                    return Err(Error::GenerationReused(generation));
                }
                if self.events.receiver_count() > 0
                    && let Some(change) = state::change(&self.node, dot)
                {
                    let _ = self.events.send(change);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn publish_member(&self, id: NodeId, status: Status) {
        let Some(member) = state::member(&self.node, id, status) else { return };
        let address = member.address.map(tracing::field::display);
        let verb = if status == Status::Left { "has" } else { "is" };
        tracing::info!(generation = member.generation, address, "node {} {verb} {}", id.0, status.name());
        let _ = self.events.send(Event::Member(member));
    }

    fn reply(&mut self, request_id: u64, outcome: Result<(), WriteError>) {
        if let Some(PendingWrite { reply, .. }) = self.pending_writes.remove(&request_id) {
            let _ = reply.send(outcome);
        }
    }
}

pub(crate) fn write_error(rejection: RejectReason) -> WriteError {
    match rejection {
        RejectReason::KeyLength => WriteError::InvalidKey,
        RejectReason::ValueLength => WriteError::ValueTooLarge,
        RejectReason::Absent => WriteError::NotFound,
        RejectReason::TooManyKeys => WriteError::Full,
        RejectReason::TooManyWaiting => WriteError::NotReady,
        RejectReason::Unsupported | RejectReason::CommandFailed => {
            unreachable!("only other protocols reject writes as {rejection:?}")
        }
    }
}
