//! The task that feeds packets, timers and requests to the sans-I/O node.

use std::{mem::take, time::Duration};

use rumormill_net::{NodeGeneration, QuicNode};
use rumormill_node::{counter_floor, generation_of};
use rumormill_protocol::{self as protocol, Command, Dot, NodeId, RejectReason, Status, Time};
use tokio::{
    select,
    sync::{broadcast, mpsc, watch},
    task::yield_now,
};

use crate::{
    Error, Event, WriteError,
    files::KnownGenerations,
    host::Host,
    join::Discovery,
    own_keys::{OwnKeys, Request, Write},
    seeds::INCOMPATIBLE,
    state,
};

/// The log target through which the `rumormill-node` recipe follows writes.
const WRITES_LOG: &str = "rumormill_standalone::writes";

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
    /// Whether the generation has yet to be stored, which must precede our first message to a peer.
    is_provisional: bool,
    pub(crate) is_alone: watch::Sender<bool>,
    events: broadcast::Sender<Event>,
    keys: OwnKeys,
    /// Our version when the replica last agreed with `keys`, or `None` if it may not any more.
    reconciled_version: Option<u64>,
    last_write_at: Time,
    /// The next step of a graceful leave.
    leaving: Option<LeaveStep>,
}

#[derive(Clone, Copy)]
enum LeaveStep {
    Announce,
    StopAt(Time),
}

impl Driver {
    pub(crate) fn new(mut host: Host, events: broadcast::Sender<Event>) -> Self {
        Self {
            node: host.new_node(host.clock.now(), 0, false),
            host,
            generation: 0,
            is_provisional: false,
            is_alone: watch::Sender::new(true),
            events,
            keys: OwnKeys::default(),
            reconciled_version: None,
            last_write_at: Time::ZERO,
            leaving: None,
        }
    }

    /// Starts the node in its next generation.
    ///
    /// If no seed has confirmed the data directory, storing the generation waits until the node uses it. Otherwise a few
    /// starts that reach nobody would make a backup look current.
    pub(crate) fn begin_generation(
        &mut self,
        known: KnownGenerations,
        may_start_alone: bool,
    ) -> Result<(), Error> {
        let generation = self.host.data_dir.choose_generation(known)?;
        self.is_provisional = known.is_unanswered;
        if !self.is_provisional {
            self.keys = self.host.data_dir.store_generation(generation)?;
        }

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
        calls: mpsc::Receiver<Call>,
        discoveries: mpsc::Receiver<Discovery>,
    ) -> Result<(), Error> {
        let outcome = self.serve(calls, discoveries).await;
        let has_rival =
            matches!(outcome, Err(Error::Superseded(_) | Error::GenerationReused(_) | Error::DuplicateId(_)));
        self.keys.close(has_rival.then(|| self.node.view().generation_of(self.host.me))).await;
        outcome
    }

    async fn serve(
        &mut self,
        mut calls: mpsc::Receiver<Call>,
        mut discoveries: mpsc::Receiver<Discovery>,
    ) -> Result<(), Error> {
        let mut packet = Vec::new();
        let mut next_refusal_log = Time::ZERO;
        loop {
            let now = self.host.clock.now();
            if self.leave_step_at().is_some_and(|at| at <= now) {
                let Some(LeaveStep::Announce) = self.leaving else { return Ok(()) };
                self.node.handle_command(now, Command::Leave);
                self.leaving = Some(LeaveStep::StopAt(now + LEAVE_LINGER));
            }

            self.receive(now);
            if let Some(address) = self.node.take_incompatible_peer()
                && now >= next_refusal_log
            {
                tracing::warn!("refused a connection from {address}: {INCOMPATIBLE}");
                next_refusal_log = now + REFUSAL_LOG_INTERVAL;
            }
            if self.node.poll_timeout().is_some_and(|at| at <= now) {
                self.node.handle_timeout(now);
            }
            self.flush(now, &mut packet).await?;
            if self.store_keys(now) {
                self.flush(now, &mut packet).await?;
            }

            let is_alone = self.node.view().alive() <= 1;
            self.is_alone.send_if_modified(|was_alone| std::mem::replace(was_alone, is_alone) != is_alone);
            yield_now().await;

            let wake_at = [self.node.poll_timeout(), self.leave_step_at(), self.keys.retry_at()];
            let wake_at = wake_at.into_iter().flatten().min();
            select! {
                _ = self.host.socket.readable() => {}
                () = self.host.clock.sleep_until(wake_at.unwrap_or_default()), if wake_at.is_some() => {}
                committed = self.keys.committed() => {
                    let mut keys = take(&mut self.keys);
                    keys.finish_commit(self.host.clock.now(), committed, |write| self.publish(write).map(log_write));
                    self.keys = keys;
                }
                call = calls.recv() => {
                    let Some(call) = call else { return Ok(()) };
                    call(self);
                    // Writes that arrive together share a commit.
                    for _ in 0..calls.len() {
                        calls.try_recv().into_iter().for_each(|call| call(self));
                    }
                }
                Some(discovery) = discoveries.recv(), if self.leaving.is_none() => match discovery {
                    Discovery::Generation { known, may_start_alone } => self.begin_generation(known, may_start_alone)?,
                    Discovery::Seeds(seeds) => self.command(Command::Join { seeds }),
                },
            }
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

    /// Queues a user's write for the next commit.
    pub(crate) fn write(&mut self, request: Request) {
        match self.health() {
            Ok(()) => self.keys.enqueue(request),
            Err(error) => request.answer(Err(error)),
        }
    }

    /// Brings the replica and the stored keys in line, and starts the next commit. Returns whether it has written to the
    /// replica.
    fn store_keys(&mut self, now: Time) -> bool {
        // The protocol writes by itself when it learns that our keys have expired.
        let version = self.node.view().version(self.host.me);
        self.reconciled_version.take_if(|reconciled| *reconciled != version);

        let health = *self.host.guard.health.borrow();
        if !health.has_caught_up || self.keys.is_committing() {
            return false;
        }

        let has_left = matches!(self.leaving, Some(LeaveStep::StopAt(_)));
        let has_written = self.reconciled_version.is_none() && !has_left && self.reconcile();
        let version = self.node.view().version(self.host.me);
        self.keys.start_commit(now, version.max(counter_floor(self.generation)));

        // The keys that we have adopted are on disk by now, unless it has failed.
        if !health.is_ready && !self.keys.is_committing() {
            self.host.guard.health.send_modify(|health| health.is_ready = true);
            tracing::debug!(target: WRITES_LOG, "accepting writes");
        }
        has_written
    }

    /// Adopts our writes that only the replica has, and repeats those that it lacks. Returns whether it lacked any.
    fn reconcile(&mut self) -> bool {
        let lacking = self.keys.reconcile(state::writes_of(&self.node, self.host.me));
        self.reconciled_version = Some(self.node.view().version(self.host.me));
        if lacking.is_empty() {
            return false;
        }

        tracing::info!(writes = lacking.len(), "restoring keys from the data directory");
        let errors: Vec<WriteError> =
            lacking.into_iter().filter_map(|write| self.publish(write).err()).collect();
        if let Some(error) = errors.first() {
            tracing::warn!("{} keys are only in the data directory for now, because {error}", errors.len());
        }
        true
    }

    /// Hands a stored write to the protocol.
    fn publish(&mut self, (key, value): Write) -> Result<Dot, WriteError> {
        self.command(match value {
            Some(value) => Command::Put { request_id: 0, key, value },
            None => Command::Delete { request_id: 0, key },
        });
        self.last_write_at = self.host.clock.now();
        if let Some(version) = &mut self.reconciled_version {
            *version = self.node.view().version(self.host.me);
        }

        // A node that has caught up decides at once. `flush` has drained all earlier events.
        match self.node.poll_event() {
            Some(protocol::Event::Wrote { dot, .. }) => Ok(dot),
            Some(protocol::Event::Rejected { rejection, .. }) => Err(write_error(rejection)),
            other => unreachable!("a write has caused {other:?}"),
        }
    }

    pub(crate) fn leave(&mut self) {
        self.leaving.get_or_insert(LeaveStep::Announce);
    }

    /// When the next step of a leave is due. The writes that came before it finish first.
    fn leave_step_at(&self) -> Option<Time> {
        match self.leaving? {
            LeaveStep::Announce => self.keys.is_idle().then(|| self.last_write_at + LEAVE_DRAIN),
            LeaveStep::StopAt(at) => Some(at),
        }
    }

    /// Sends all packets, and handles all events.
    async fn flush(&mut self, now: Time, packet: &mut Vec<u8>) -> Result<(), Error> {
        self.transmit(now, packet).await?;
        if let Some(address) = self.host.guard.health.borrow().duplicate {
            return Err(Error::DuplicateId(address));
        }
        while let Some(event) = self.node.poll_event() {
            self.handle_event(event)?;
        }
        Ok(())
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
            let health = *self.host.guard.health.borrow();
            if self.is_provisional && (health.has_connected || health.has_caught_up) {
                self.keys = self.host.data_dir.store_generation(self.generation)?;
                self.is_provisional = false;
            }

            // SWIM refutes any claim about a node by outbidding it. If that took us into another generation,
            // the ID has a new owner, and the refutation must not be sent.
            if self.node.view().generation_of(self.host.me) > self.generation {
                return Err(Error::Superseded(self.generation));
            }
            if self.leaving.is_none() && health.is_said_to_have_left {
                return Err(Error::GenerationReused(self.generation));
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
                    self.reconciled_version = None;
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
