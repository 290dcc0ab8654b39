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
    server::{Gone, Lines, Server},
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
    /// Shows the run in a web page as it happens. Only this machine reaches the page.
    /// PORT/metrics has live metrics for Prometheus [default: any free port]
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

/// The page of a run. It ends when this is dropped.
pub(crate) struct Live {
    watch: Watch,
    shown: Shown,
    spool: Option<Spool>,
    scenario: String,
    /// The last field, because the server waits for pages that still read the end of the run.
    server: Server,
}

/// The data for the server.
#[derive(Clone, Default)]
struct Shown(Arc<Mutex<WatchedVariant>>);

/// The variant that runs now.
#[derive(Default)]
struct WatchedVariant {
    name: String,
    /// Counts the variants of all runs. The page reloads when this changes.
    sequence_number: u32,
    is_over: bool,
    /// The file that its [`Spool`] writes to.
    changes: Option<Arc<File>>,
    /// Live metrics in the format of Prometheus.
    metrics: String,
}

/// Buffers a variant's changes in an unnamed temporary file, so that each browser can read them from the start and at
/// its own pace without adding to the memory usage we measure.
struct Spool {
    file: Arc<File>,
    /// The bytes that still fit.
    bytes_left: usize,
}

impl Live {
    /// Starts the server.
    pub(crate) fn open(port: u16, scenario: &str) -> Result<Self, Error> {
        let shown = Shown::default();
        let server = Server::open(port, shown.routes())?;
        Ok(Self { watch: Watch::default(), shown, spool: None, scenario: scenario.to_owned(), server })
    }

    /// The address of the page.
    pub(crate) const fn server(&self) -> &Server {
        &self.server
    }

    /// Shows the cluster of a variant on this page.
    pub(crate) fn follow(&self, variant: &mut Variant) {
        self.watch.follow(variant);
    }

    /// Switches the page to the next variant.
    pub(crate) fn begin(&mut self, variant: &str) {
        self.finish();
        match tempfile::tempfile() {
            Ok(file) => self.spool = Some(Spool { file: Arc::new(file), bytes_left: SPOOL_BYTES_MAX }),
            Err(error) => output::print_error(&format!(
                "--watch cannot show {variant}: failed to create a temporary file: {error}; check TMPDIR"
            )),
        }

        let mut shown = self.shown.lock();
        *shown = WatchedVariant {
            name: variant.to_owned(),
            sequence_number: shown.sequence_number + 1,
            changes: self.spool.as_ref().map(|spool| Arc::clone(&spool.file)),
            ..WatchedVariant::default()
        };
    }

    /// Sends the current variant's remaining changes and ends its stream.
    pub(crate) fn finish(&mut self) {
        let rest = self.watch.rest();
        self.publish(&rest);
        self.spool = None;
        self.shown.lock().is_over = true;
    }

    pub(crate) fn phase(&self, phase: Phase) {
        self.watch.phase(phase);
    }

    /// Shows what happened since the last call.
    pub(crate) fn tick(&mut self, snapshot: &LiveStatus) {
        let part = self.watch.tick(snapshot);
        self.publish(&part);
        let mut shown = self.shown.lock();
        shown.metrics = exposition(&self.scenario, &shown.name, snapshot);
    }

    fn publish(&mut self, part: &Part) {
        if let Some(spool) = &mut self.spool
            && let Err(why) = spool.add(part)
        {
            output::print_error(&format!("the page does not show the rest of this variant: {why}"));
            self.spool = None;
        }
    }
}

impl Spool {
    fn add(&mut self, part: &Part) -> anyhow::Result<()> {
        let line = serde_json::to_string(part)? + "\n";
        self.bytes_left = self.bytes_left.checked_sub(line.len()).context("it keeps at most 50 MB")?;
        Ok(self.file.write_all(line.as_bytes())?)
    }
}

impl Shown {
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

    /// Answers with the changes of this variant, until it ends.
    fn follow(&self) -> Response {
        let (lines, answer) = Lines::answer();
        let shown = self.clone();
        // The page asks for the next variant after the end of the answer.
        thread::spawn(move || shown.send(&lines));
        answer
    }

    fn send(&self, lines: &Lines) -> Result<(), Gone> {
        let (number, changes) = {
            let variant = self.lock();
            (variant.sequence_number, variant.changes.clone())
        };
        let Some(file) = changes else { return Ok(()) };
        let mut part = vec![0; READ_BUFFER_BYTES];
        let mut offset = 0;
        loop {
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
            "Longest remaining time of the run, in cluster time.",
            snapshot.left.map(|left| left.as_secs_f64()),
        ),
        ("rumormill_nodes_up", "Nodes that have not crashed.", Some(snapshot.nodes_up as f64)),
        (
            "rumormill_nodes_agreed",
            "Nodes that know exactly the live members.",
            Some(snapshot.nodes_agreed as f64),
        ),
        ("rumormill_links_up", "Established connections.", Some(snapshot.links_up as f64)),
        (
            "rumormill_live_wire_bytes_per_node_per_second",
            "Bytes on the wire that a live node sent per second, since the last update.",
            Some(snapshot.wire_bytes_per_node_per_second),
        ),
        (
            "rumormill_live_scheduler_lag_seconds",
            "How late nodes woke up since the last update, 99th percentile.",
            Some(snapshot.lag_p99_us as f64 / 1e6),
        ),
    ] {
        if let Some(value) = value {
            exposition.add(name, help, &labels, value);
        }
    }
    exposition.text()
}
