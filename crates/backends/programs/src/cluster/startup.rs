//! Cluster startup: creates all namespaces, then starts the programs at a staggered pace.
//!
//! A program is an unmodified third-party executable, such as Serf, that runs as a node.

use std::{
    collections::VecDeque,
    fs,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize},
        mpsc::{Sender, channel},
    },
    time::{Duration, Instant},
};

use rumormill_coordinator::{Resources, StallMonitor};
use rumormill_protocol::{Error, ErrorKind, NodeId};
use rumormill_results::Histogram;
use tracing::info;

use super::{Matches, ProgramCluster};
use crate::{
    host::VirtualHost,
    log::{LogLine, LogReader},
    node::{ProgramNode, RunContext},
    process::ProcessGroups,
    spec::{ProgramClusterSpec, UnexpectedExits},
    suspicions::Suspicions,
    switch::PacketSwitch,
    watchdog::Watchdog,
    work_dir::WorkDir,
};

/// Maximum number of nodes that are started but not yet ready during boot.
const MAX_STARTING: usize = 4;

/// Starts are spread over this time so that the nodes don't probe in lockstep. It is the longest probe
/// interval among memberlist's profiles.
const BOOT_SPREAD: Duration = Duration::from_secs(5);

/// The boot aborts when available memory falls below this fraction of its initial value, before the OOM
/// killer picks an arbitrary process.
const MIN_MEMORY_LEFT_FRACTION: f64 = 0.05;

/// Starts that are late by more than this delay the later ones.
const MAX_CATCH_UP: Duration = Duration::from_millis(100);

impl ProgramCluster {
    pub(crate) fn launch(spec: ProgramClusterSpec) -> Result<Self, Error> {
        let (hosts, devices) = VirtualHost::all(spec.nodes, spec.congestion_control, &spec.interrupted)
            .map_err(|error| error.with_kind(ErrorKind::Failed))?;
        if (spec.interrupted)() {
            return Err(Error::interrupted());
        }

        fs::create_dir_all(&spec.logs)
            .map_err(|error| Error::system("cannot create the log directory", error))?;
        let work_dir =
            WorkDir::new().map_err(|error| Error::system("cannot create the working directory", error))?;
        info!(logs = %spec.logs.display(), work_dir = %work_dir.path().display(), "created directories");

        let epoch = Instant::now();
        let groups = ProcessGroups::default();
        let network = Arc::new(spec.network);
        let switch = PacketSwitch::start(epoch, devices, &network, spec.seed)
            .map_err(|error| Error::system("cannot start the switch", error))?;
        let watchdog = Watchdog::start(spec.time_limit, groups.clone())
            .map_err(|error| Error::system("cannot start the watchdog", error))?;

        let (line_sender, lines): (Sender<LogLine>, _) = channel();
        let ids = (0..spec.nodes as u32).map(NodeId);
        let names = ids.clone().zip(&hosts);
        let names = names.flat_map(|(id, host)| [(host.name.clone(), id), (host.address.to_string(), id)]);
        let names = names.collect();

        let context = RunContext {
            epoch,
            reader: LogReader::new(epoch, &spec.recipe, &spec.logs, line_sender.clone()),
            recipe: spec.recipe,
            hosts,
            work_dir,
            lines: line_sender,
            groups,
            expected_nodes: AtomicUsize::new(spec.nodes),
            is_measuring: AtomicBool::new(false),
        };

        Ok(Self {
            context: Arc::new(context),
            nodes: ids.map(|id| ProgramNode::new(id, spec.nodes)).collect(),
            nodes_by_name: names,
            waiting: VecDeque::new(),
            next_start: epoch,
            switch,
            lines,
            events: Vec::new(),
            suspicions: Suspicions::default(),
            matches: Matches::new(),
            lag: Histogram::default(),
            stall_monitor: StallMonitor::default(),
            reaped_at: epoch,
            has_booted: false,
            unexpected_exits: UnexpectedExits::default(),
            meter: None,
            memory_at_start_bytes: Resources::current().memory_available_bytes,
            watchdog,
        })
    }

    /// Starts the programs of waiting nodes. During the boot, only a few start at the same time.
    pub(super) fn start_next(&mut self) -> Result<(), Error> {
        while let Some(&id) = self.waiting.front() {
            if !self.has_booted && !self.may_boot_next() {
                return Ok(());
            }
            if !self.has_booted && self.is_memory_full() {
                let started = self.running_nodes().count();
                return Err(Error::failed(format!("ran out of memory after starting {started} nodes"))
                    .hint("use fewer nodes"));
            }

            self.waiting.pop_front();
            // Catch up on small delays, but avoid a burst of starts after a long one.
            let planned = self.next_start.max(Instant::now() - MAX_CATCH_UP);
            self.next_start = planned + BOOT_SPREAD / self.nodes.len() as u32;

            self.switch.set_connected(id.index(), true);
            let node = &mut self.nodes[id.index()];
            node.start(&self.context).map_err(|error| Error::system("cannot start a program", error))?;
        }
        Ok(())
    }

    fn is_memory_full(&self) -> bool {
        let left_bytes = Resources::current().memory_available_bytes;
        left_bytes
            .zip(self.memory_at_start_bytes)
            .is_some_and(|(left, first)| (left as f64) < first as f64 * MIN_MEMORY_LEFT_FRACTION)
    }

    fn may_boot_next(&self) -> bool {
        let starting = self.running_nodes().filter(|node| !node.is_ready).count();
        // Other nodes can only join after the first one has started.
        let starting_max = if self.nodes.iter().any(|node| node.is_ready) { MAX_STARTING } else { 1 };
        starting < starting_max && Instant::now() >= self.next_start
    }
}
