//! The async handle to a running node.

use std::{net::SocketAddr, sync::Arc};

use rumormill_net::NodeGeneration;
use rumormill_protocol::{Key, NodeId, RejectReason, Value, is_multi_writer};
use tokio::{
    sync::{Semaphore, broadcast, mpsc, oneshot, watch},
    task::JoinSet,
};

use crate::{
    Error, Event, KeyValue, Member, Options, Stats, WriteError,
    driver::{Call, Driver, write_error},
    files::KnownGenerations,
    guarded::Health,
    host::Host,
    join::Joiner,
    own_keys::Request,
    state,
};

const MAX_QUEUED_CALLS: usize = 64;
const MAX_QUEUED_WRITES: usize = 1024;
const MAX_QUEUED_EVENTS: usize = 1024;

/// A handle to a running node, which is cheap to clone.
///
/// Dropping the last handle stops the node as if it had crashed. Once it has stopped, reads fail with
/// [`Error::Stopped`].
#[derive(Clone, Debug)]
pub struct Node {
    address: SocketAddr,
    calls: mpsc::Sender<Call>,
    write_slots: Arc<Semaphore>,
    events: broadcast::WeakSender<Event>,
    health: watch::Receiver<Health>,
    outcome: watch::Receiver<Option<Result<(), Error>>>,
}

impl Node {
    /// Starts a node on the current tokio runtime. It joins the cluster in the background and retries for as
    /// long as it takes, logging its progress through `tracing`.
    ///
    /// # Errors
    /// Fails if the options are invalid, or if the address, key file or data directory can't be used. If only the seeds
    /// know that the directory is [out of date](Error::OutOfDate), [`stopped`](Self::stopped) returns that error.
    pub async fn start(options: Options) -> Result<Self, Error> {
        Self::launch(Host::open(&options, false).await?, options)
    }

    /// Like [`start`](Self::start), but accepts a data directory that is [out of date](Error::OutOfDate). Its values
    /// and deletes then replace any later ones.
    pub async fn start_trusting_data_dir(options: Options) -> Result<Self, Error> {
        Self::launch(Host::open(&options, true).await?, options)
    }

    fn launch(host: Host, options: Options) -> Result<Self, Error> {
        let has_generation = host.data_dir.has_generation();
        if !has_generation && options.join.is_empty() && !options.new_cluster {
            return Err(Error::UnknownGeneration);
        }

        let seeds = host.seeds.clone();
        let events = broadcast::Sender::new(MAX_QUEUED_EVENTS);
        let mut driver = Driver::new(host, events.clone());
        if options.join.is_empty() {
            driver.begin_generation(KnownGenerations::default(), true)?;
        }

        let (discoveries, discovery_queue) = mpsc::channel(1);
        let joiner = Joiner {
            seeds,
            names: options.join.into_iter().collect(),
            has_generation,
            may_found: options.new_cluster,
            discoveries,
            is_alone: driver.is_alone.subscribe(),
        };

        let (calls, call_queue) = mpsc::channel(MAX_QUEUED_CALLS);
        let (report_outcome, outcome) = watch::channel(None);
        let address = driver.node.address();
        let health = driver.host.guard.health.subscribe();
        tokio::spawn(async move {
            // Dropping the set cancels the task.
            let _joining = JoinSet::from_iter([joiner.run()]);
            report_outcome.send_replace(Some(driver.run(call_queue, discovery_queue).await));
        });

        let write_slots = Arc::new(Semaphore::new(MAX_QUEUED_WRITES));
        Ok(Self { address, calls, write_slots, events: events.downgrade(), health, outcome })
    }

    /// The address that this node advertises to its peers.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Waits until the node has copied the state of its ready seeds and restored its own keys, after which it accepts
    /// writes.
    ///
    /// So that a whole cluster can restart, a node that has its data directory also becomes ready if no ready
    /// peer answers for 10 s.
    pub async fn ready(&self) -> Result<(), Error> {
        let _ = self.health.clone().wait_for(|health| health.is_ready).await;
        self.health().await.map_err(|_| Error::Stopped)
    }

    /// Checks that the node is [ready](Self::ready) and isn't leaving.
    ///
    /// # Errors
    /// Returns [`WriteError::NotReady`] or [`WriteError::Stopped`], as a write would.
    pub async fn health(&self) -> Result<(), WriteError> {
        self.call(|driver| driver.health()).await.unwrap_or(Err(WriteError::Stopped))
    }

    /// Sets one of this node's keys.
    ///
    /// Success means that the write is in the data directory, and on its way to the other nodes. Concurrent writes share
    /// one commit. A write may take effect even if its future is dropped.
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn put(&self, key: &str, value: &[u8]) -> Result<(), WriteError> {
        self.write(key.into(), Some(value.into())).await
    }

    /// Deletes one of this node's keys, with the same guarantees as [`put`](Self::put).
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn delete(&self, key: &str) -> Result<(), WriteError> {
        self.write(key.into(), None).await
    }

    /// Reads a key of any node from the local replica.
    pub async fn get(&self, node: u16, key: &str) -> Result<Option<Value>, Error> {
        let key = Key::from(key);
        self.call(move |driver| driver.node.view().value(NodeId(node.into()), &key)).await
    }

    /// Returns the whole local replica, sorted by node and then from oldest write to newest.
    pub async fn entries(&self) -> Result<Vec<KeyValue>, Error> {
        self.call(|driver| state::entries(&driver.node)).await
    }

    /// Returns all known members including this node, sorted by ID. The list is empty while the node is
    /// asking its seeds for its last generation.
    pub async fn members(&self) -> Result<Vec<Member>, Error> {
        self.call(|driver| state::members(&driver.node)).await
    }

    /// Returns the size of the replica and the traffic so far.
    pub async fn stats(&self) -> Result<Stats, Error> {
        self.call(|driver| state::stats(&driver.node)).await
    }

    /// Returns the events from now until the node stops. A receiver that falls 1,024 events behind is told
    /// that it has lagged, and skips ahead.
    pub fn subscribe(&self) -> broadcast::Receiver<Event> {
        self.events.upgrade().unwrap_or_else(|| broadcast::Sender::new(1)).subscribe()
    }

    /// Tells the cluster that this node is leaving and stops it. That takes a second, plus up to three if
    /// there are recent writes to spread. Peers drop the node's keys after `node.expire_after`, until it returns.
    ///
    /// # Errors
    /// Returns the reason if the node had already failed.
    pub async fn leave(&self) -> Result<(), Error> {
        let _ = self.calls.send(Box::new(Driver::leave)).await;
        self.stopped().await
    }

    /// Waits until the node has stopped and released its socket and data directory.
    ///
    /// # Errors
    /// Returns the reason unless the node left gracefully, for example [`Error::Superseded`].
    pub async fn stopped(&self) -> Result<(), Error> {
        let mut outcome = self.outcome.clone();
        let _ = outcome.wait_for(Option::is_some).await;
        outcome.borrow().clone().unwrap_or(Err(Error::Stopped))
    }

    async fn write(&self, key: Key, value: Option<Value>) -> Result<(), WriteError> {
        if let Some(rejection) = RejectReason::check(&key, value.as_deref().unwrap_or_default()) {
            return Err(write_error(rejection));
        }
        // Shared keys can have concurrent values, which this API has no way to return.
        if is_multi_writer(&key) {
            return Err(WriteError::InvalidKey);
        }

        let slot = Arc::clone(&self.write_slots).acquire_owned().await.map_err(|_| WriteError::Stopped)?;
        let (reply, response) = oneshot::channel();
        let request = Request { write: (key, value), reply, _slot: slot };
        let _ = self.calls.send(Box::new(|driver| driver.write(request))).await;
        response.await.unwrap_or(Err(WriteError::Stopped))
    }

    /// Runs `call` on the driver's task, unless the caller has given up by then.
    async fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut Driver) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let (reply, response) = oneshot::channel();
        let call = |driver: &mut Driver| {
            if !reply.is_closed() {
                let _ = reply.send(call(driver));
            }
        };
        let _ = self.calls.send(Box::new(call)).await;
        response.await.map_err(|_| Error::Stopped)
    }
}
