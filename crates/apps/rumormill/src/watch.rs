//! `--watch`: a page that shows a run as it happens, and live metrics for Prometheus.

use std::{
    fs::File,
    io::Write,
    os::unix::fs::FileExt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
    time::Duration,
};

use anyhow::Context;
use axum::{Router, http::header, response::Response, routing::get};
use clap::Args;
use rumormill_harness::{Error, LiveStatus, Phase, Variant};
use rumormill_report::export::Exposition;
use rumormill_web::{Part, Watch};

use crate::{
    options::values,
    server::{Disconnected, JsonLinesSender, Server},
    terminal::output,
};

/// Size limit for a variant's spool file.
const SPOOL_BYTES_MAX: usize = 50_000_000;

/// The media type of Prometheus's text format.
const METRICS_CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Interval between two polls for new changes.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const READ_BUFFER_BYTES: usize = 1 << 16;

/// Options for live metrics.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct WatchOption {
    /// Serve a live view of the run on localhost
    ///
    /// Prometheus metrics are available at /metrics. Uses any free port by default.
    #[arg(
        long,
        value_name = "PORT",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "0",
        value_parser = values::port
    )]
    pub(crate) watch: Option<u16>,
}

/// The live view of a run. Dropping it stops the server.
pub(crate) struct WatchServer {
    watch: Watch,
    state: SharedState,
    spool: Option<Spool>,
    scenario: String,
    /// Declared last so that it is dropped last, because it waits for browsers to finish reading.
    server: Server,
}

/// State shared with the server's request handlers.
#[derive(Clone, Default)]
struct SharedState(Arc<Mutex<WatchedVariant>>);

/// The currently running variant.
#[derive(Default)]
struct WatchedVariant {
    name: String,
    /// Counts the variants of all runs. The page reloads when this changes.
    sequence_number: u32,
    is_over: bool,
    /// The file that its [`Spool`] writes to.
    changes: Option<Arc<File>>,
    /// Live metrics in the Prometheus text format.
    metrics: String,
}

/// Buffers a variant's changes in an unnamed temporary file, so that each browser can read them from the
/// start and at its own pace without adding to the memory usage we measure.
struct Spool {
    file: Arc<File>,
    bytes_left: usize,
}

impl WatchServer {
    /// Starts the server.
    pub(crate) fn open(port: u16, scenario: &str) -> Result<Self, Error> {
        let state = SharedState::default();
        let server = Server::open(port, state.routes())?;
        Ok(Self { watch: Watch::default(), state, spool: None, scenario: scenario.to_owned(), server })
    }

    pub(crate) const fn server(&self) -> &Server {
        &self.server
    }

    /// Attaches the view to a variant's cluster.
    pub(crate) fn follow(&self, variant: &mut Variant) {
        self.watch.follow(variant);
    }

    /// Switches the page to the next variant.
    pub(crate) fn begin(&mut self, variant: &str) {
        self.finish();
        match tempfile::tempfile() {
            Ok(file) => self.spool = Some(Spool { file: Arc::new(file), bytes_left: SPOOL_BYTES_MAX }),
            Err(error) => output::print_warning(&format!(
                "`--watch` cannot show {variant}: failed to create a temporary file: {error}\n\
                 hint: check that `TMPDIR` is writable"
            )),
        }

        let mut state = self.state.lock();
        *state = WatchedVariant {
            name: variant.to_owned(),
            sequence_number: state.sequence_number + 1,
            changes: self.spool.as_ref().map(|spool| Arc::clone(&spool.file)),
            ..WatchedVariant::default()
        };
    }

    /// Sends the current variant's remaining changes and ends its stream.
    pub(crate) fn finish(&mut self) {
        let rest = self.watch.rest();
        self.publish(&rest);
        self.spool = None;
        self.state.lock().is_over = true;
    }

    pub(crate) fn phase(&self, phase: Phase) {
        self.watch.phase(phase);
    }

    /// Shows what happened since the last call.
    pub(crate) fn tick(&mut self, snapshot: &LiveStatus) {
        let part = self.watch.tick(snapshot);
        self.publish(&part);
        let mut state = self.state.lock();
        state.metrics = exposition(&self.scenario, &state.name, snapshot);
    }

    fn publish(&mut self, part: &Part) {
        if let Some(spool) = &mut self.spool
            && let Err(why) = spool.add(part)
        {
            output::print_warning(&format!("`--watch` stopped updating for this variant: {why}"));
            self.spool = None;
        }
    }
}

impl Spool {
    fn add(&mut self, part: &Part) -> anyhow::Result<()> {
        let line = serde_json::to_string(part)? + "\n";
        self.bytes_left = self.bytes_left.checked_sub(line.len()).context("the 50 MB buffer is full")?;
        Ok(self.file.write_all(line.as_bytes())?)
    }
}

impl SharedState {
    fn lock(&self) -> MutexGuard<'_, WatchedVariant> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn routes(&self) -> Router {
        let variant = self.clone();
        let run = self.clone();
        let metrics = self.clone();
        Router::new()
            .route("/variant", get(async move || variant.lock().sequence_number.to_string()))
            .route("/changes", get(async move || run.follow()))
            .route(
                "/metrics",
                get(async move || {
                    ([(header::CONTENT_TYPE, METRICS_CONTENT_TYPE)], metrics.lock().metrics.clone())
                }),
            )
    }

    /// Streams the current variant's changes until it finishes.
    fn follow(&self) -> Response {
        let (lines, response) = JsonLinesSender::channel();
        let state = self.clone();
        // The page requests the next variant once this response ends.
        thread::spawn(move || state.send(&lines));
        response
    }

    fn send(&self, lines: &JsonLinesSender) -> Result<(), Disconnected> {
        let (number, changes) = {
            let variant = self.lock();
            (variant.sequence_number, variant.changes.clone())
        };
        let Some(file) = changes else { return Ok(()) };

        let mut part = vec![0; READ_BUFFER_BYTES];
        let mut offset = 0;
        loop {
            // Check before reading, so that data written just before the end isn't missed.
            let is_over = {
                let variant = self.lock();
                variant.is_over || variant.sequence_number != number
            };
            match file.read_at(&mut part, offset) {
                Ok(0) if is_over => return Ok(()),
                Ok(0) => thread::sleep(POLL_INTERVAL),
                Ok(read) => {
                    lines.send_bytes(&part[..read])?;
                    offset += read as u64;
                }
                Err(_) => return Ok(()),
            }
        }
    }
}

fn exposition(scenario: &str, variant: &str, snapshot: &LiveStatus) -> String {
    let mut exposition = Exposition::default();
    let labels = [("scenario", scenario), ("variant", variant)];
    for phase in [Phase::Boot, Phase::Settle, Phase::WarmUp, Phase::Measure, Phase::CoolDown, Phase::Crashes]
    {
        let labels = [labels[0], labels[1], ("phase", phase.name())];
        let is_current = f64::from(u8::from(snapshot.phase == phase));
        exposition.add("rumormill_phase", "1 for the current phase, 0 for others.", &labels, is_current);
    }

    for (name, help, value) in [
        (
            "rumormill_phase_seconds",
            "Time since the start of the current phase.",
            Some(snapshot.elapsed.as_secs_f64()),
        ),
        (
            "rumormill_left_seconds",
            "Upper bound on the remaining run time, in cluster time.",
            snapshot.left.map(|left| left.as_secs_f64()),
        ),
        ("rumormill_nodes_up", "Nodes that have not crashed.", Some(snapshot.nodes_up as f64)),
        (
            "rumormill_nodes_agreed",
            "Nodes whose membership view matches the set of live nodes.",
            Some(snapshot.nodes_with_full_membership as f64),
        ),
        ("rumormill_links_up", "Established connections.", Some(snapshot.open_connections as f64)),
        (
            "rumormill_live_wire_bytes_per_node_per_second",
            "Wire bytes sent per live node per second since the last update.",
            Some(snapshot.wire_bytes_per_node_per_second),
        ),
        (
            "rumormill_live_scheduler_lag_seconds",
            "99th percentile of scheduler lag since the last update.",
            Some(snapshot.lag_p99_us as f64 / 1e6),
        ),
    ] {
        if let Some(value) = value {
            exposition.add(name, help, &labels, value);
        }
    }
    exposition.text()
}
