//! The task that feeds packets, timers and requests to the sans-I/O node.

use std::time::Duration;

use rumormill_net::{NodeGeneration, QuicNode};
use rumormill_node::generation_of;
use rumormill_protocol::{self as protocol, Command, Dot, Key, NodeId, RejectReason, Status, Time, Value};
use tokio::{
    select,
    sync::{broadcast, mpsc, watch},
    task::yield_now,
};

use crate::{
    Error, Event, WriteError, guarded::WRITES_LOG, host::Host, join::Discovery, seeds::INCOMPATIBLE, state,
};

/// Limit on the total size of a node's own values, which every peer holds in memory too.
const MAX_OWN_VALUE_BYTES: usize = 8 << 20;

/// How long after its last write a node puts off leaving, so that the write gets a few rounds to spread.
const LEAVE_DRAIN: Duration = Duration::from_secs(3);

/// How long a leaving node keeps its connections open, so that the announcement can be retransmitted.
const LEAVE_LINGER: Duration = Duration::from_secs(1);

/// Anyone can cause a refusal, so they must not flood the log.
const REFUSAL_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Datagrams handled per wakeup. The limit keeps a flood from starving timers and requests.
const RECEIVE_BATCH: usize = 64;

/// Other QUIC implementations fill an Ethernet frame until they have learned our lower limit.
const RECEIVE_BYTES: usize = 1500;

/// A request from a handle, which runs on the driver's task.
pub(crate) type Call = Box<dyn FnOnce(&mut Driver) + Send>;

pub(crate) struct Driver {
    pub(crate) host: Host,
    /// Until the generation is known, a placeholder that only resets the previous generation's connections.
    pub(crate) node: QuicNode,
    generation: u32,
    pub(crate) is_alone: watch::Sender<bool>,
    events: broadcast::Sender<Event>,
    /// An upper bound on the size of our own values, which saves adding them up for every write.
    own_bytes_bound: usize,
    last_write_at: Time,
    /// The next step of a graceful leave, and when it is due.
    leaving: Option<(LeaveStep, Time)>,
}

#[derive(Clone, Copy)]
enum LeaveStep {
    Announce,
    Stop,
}

impl Driver {
    pub(crate) fn new(mut host: Host, events: broadcast::Sender<Event>) -> Self {
        Self {
            node: host.new_node(host.clock.now(), 0, false),
            host,
            generation: 0,
            is_alone: watch::Sender::new(true),
            events,
            own_bytes_bound: 0,
            last_write_at: Time::ZERO,
            leaving: None,
        }
    }

    /// Stores the generation that follows `last`, and then starts the node in it.
    pub(crate) fn begin_generation(&mut self, last: Option<u32>, may_start_alone: bool) -> Result<(), Error> {
        let generation = self.host.data_dir.begin_generation(last)?;
        let now = self.host.clock.now();
        self.generation = generation;
        self.node = self.host.new_node(now, generation, may_start_alone);
        self.node.handle_command(now, Command::Join { seeds: Vec::new() });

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
        let mut next_refusal_log = Time::ZERO;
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
                    Discovery::Generation { last, is_founder } => self.begin_generation(last, is_founder)?,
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
            if let Some(address) = self.node.take_incompatible_peer()
                && now >= next_refusal_log
            {
                tracing::warn!("refused a connection from {address}: {INCOMPATIBLE}");
                next_refusal_log = now + REFUSAL_LOG_INTERVAL;
            }
            if let Some(address) = self.host.guard.health.borrow().duplicate {
                return Err(Error::DuplicateId(address));
            }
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

    /// Checks that the node accepts writes.
    pub(crate) fn health(&self) -> Result<(), WriteError> {
        if self.leaving.is_some() {
            Err(WriteError::Stopped)
        } else if self.host.guard.health.borrow().is_ready {
            Ok(())
        } else {
            Err(WriteError::NotReady)
        }
    }

    /// Writes a value, or deletes the key if there is none.
    pub(crate) fn write(&mut self, key: Key, value: Option<Value>) -> Result<(), WriteError> {
        self.health()?;
        if let Some(value) = &value {
            self.reserve(&key, value.len())?;
        }
        self.command(match value {
            Some(value) => Command::Put { request_id: 0, key, value },
            None => Command::Delete { request_id: 0, key },
        });

        // A ready node has finished recovering, so it decides at once. `run` has drained all earlier events.
        match self.node.poll_event() {
            Some(protocol::Event::Rejected { rejection, .. }) => return Err(write_error(rejection)),
            Some(protocol::Event::Wrote { dot, .. }) => log_write(dot),
            _ => {}
        }
        self.last_write_at = self.host.clock.now();
        Ok(())
    }

    /// Checks that a new value for `key` fits the quota, or is no larger than the old one.
    fn reserve(&mut self, key: &str, value_bytes: usize) -> Result<(), WriteError> {
        let me = self.host.me;
        if self.own_bytes_bound + value_bytes > MAX_OWN_VALUE_BYTES {
            self.own_bytes_bound = self.node.view().stored_bytes(me).unwrap_or(0);
        }
        self.own_bytes_bound += value_bytes;

        let bytes_to_free = self.own_bytes_bound.saturating_sub(MAX_OWN_VALUE_BYTES).min(value_bytes);
        if bytes_to_free > 0 && self.node.view().value(me, key).is_none_or(|old| old.len() < bytes_to_free) {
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
        loop {
            let transmit = self.node.poll_transmit(now, packet);

            // SWIM refutes any claim about a node by outbidding it. If that took us into another generation,
            // the ID has a new owner, and the refutation must not be sent.
            if self.node.view().generation_of(self.host.me) > self.generation {
                return Err(Error::Superseded(self.generation));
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
            protocol::Event::Applied(dot) => {
                if dot.writer == self.host.me {
                    let generation = generation_of(dot);
                    if generation >= self.generation {
                        return Err(Error::GenerationReused(generation));
                    }
                    // Make the next write count the recovered values.
                    self.own_bytes_bound = MAX_OWN_VALUE_BYTES;
                }
                log_write(dot);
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
}

fn log_write(dot: Dot) {
    tracing::debug!(target: WRITES_LOG, "stored w{}x{}", dot.writer.0, dot.counter);
}

pub(crate) fn write_error(rejection: RejectReason) -> WriteError {
    match rejection {
        RejectReason::KeyLength => WriteError::InvalidKey,
        RejectReason::ValueLength => WriteError::ValueTooLarge,
        RejectReason::Absent => WriteError::NotFound,
        RejectReason::TooManyKeys => WriteError::TooManyKeys,
        RejectReason::TooManyWaiting => WriteError::NotReady,
        _ => unreachable!("only other protocols reject writes as {rejection:?}"),
    }
}
