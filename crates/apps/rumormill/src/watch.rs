//! `--watch`: serves the report while a command is running, and live metrics for Prometheus.

mod dashboard;
mod metrics;

use std::{
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use axum::{
    Router,
    extract::State,
    http::header,
    response::{Html, IntoResponse},
    routing::get,
};
use clap::Args;
use parking_lot::Mutex;
use rumormill_coordinator::Variant;
use rumormill_protocol::Error;
use tokio::{sync::watch, time::timeout};

pub(crate) use self::dashboard::Dashboard;
use crate::{option_values, server::Server, terminal::output};

const UPDATE_INTERVAL: Duration = Duration::from_secs(1);

/// A browser counts as gone this long after its last request.
const BROWSER_TIMEOUT: Duration = Duration::from_secs(5);

/// The page carries its own policy, but a `<meta>` element can't forbid framing.
const PAGE_POLICY: &str = "default-src 'self' 'unsafe-inline' data:; base-uri 'none'; frame-ancestors 'none'";

/// Options for live metrics.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct WatchOption {
    /// Serve a live dashboard on localhost
    ///
    /// The page becomes the final report when the command ends. Prometheus metrics are available at
    /// /metrics. Uses any free port by default.
    #[arg(
        long,
        value_name = "PORT",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "0",
        value_parser = option_values::port
    )]
    pub(crate) watch: Option<u16>,
}

/// The dashboard's server, which stops when dropped.
pub(crate) struct WatchServer {
    site: Arc<Site>,
    /// Signals that a browser has requested the final report.
    delivered: mpsc::Receiver<()>,
    _server: Server,
}

/// State shared with the request handlers.
struct Site {
    dashboard: Dashboard,
    final_report: watch::Sender<Option<String>>,
    requested_at: Mutex<Option<Instant>>,
    delivered: mpsc::SyncSender<()>,
}

impl WatchServer {
    /// Starts the server and prints its URL.
    pub(crate) fn open(port: u16, dashboard: Dashboard, variants: &[&Variant]) -> Result<Self, Error> {
        let (sender, delivered) = mpsc::sync_channel(1);
        let site = Arc::new(Site {
            dashboard,
            final_report: watch::Sender::new(None),
            requested_at: Mutex::default(),
            delivered: sender,
        });

        let routes =
            Router::new().route("/", get(page)).route("/update", get(update)).route("/metrics", get(metrics));
        let server = Server::open(port, routes.with_state(Arc::clone(&site)))?;
        output::print_note(&format!("watch this run at {}", server.url));

        // A browser launched inside the program sandbox would be killed with it, and a simulation may finish
        // before a browser starts.
        if variants.iter().all(|variant| !variant.has_programs())
            && variants.iter().any(|variant| !variant.case.mode().is_simulated())
        {
            server.show();
        }
        Ok(Self { site, delivered, _server: server })
    }

    pub(crate) fn dashboard(&self) -> &Dashboard {
        &self.site.dashboard
    }

    /// Sends the final report to the open tabs, and stops the server.
    pub(crate) fn finish(self, report: String) {
        self.site.final_report.send_replace(Some(report));

        // A tab may be between two requests, or briefly offline.
        let silence = self.site.requested_at.lock().map_or(BROWSER_TIMEOUT, |at| at.elapsed());
        let _ = self.delivered.recv_timeout(BROWSER_TIMEOUT.saturating_sub(silence));
    }
}

async fn page(State(site): State<Arc<Site>>) -> impl IntoResponse {
    *site.requested_at.lock() = Some(Instant::now());
    let final_report = site.final_report.borrow().clone();
    if final_report.is_some() {
        // The channel is only full if another tab came first.
        let _ = site.delivered.try_send(());
    }

    let headers = [(header::CONTENT_SECURITY_POLICY, PAGE_POLICY), (header::CACHE_CONTROL, "no-store")];
    (headers, Html(final_report.unwrap_or_else(|| site.dashboard.page())))
}

/// Responds with the page after a second, or as soon as the command ends.
async fn update(site: State<Arc<Site>>) -> impl IntoResponse {
    let _ = timeout(UPDATE_INTERVAL, site.final_report.subscribe().wait_for(Option::is_some)).await;
    page(site).await
}

async fn metrics(State(site): State<Arc<Site>>) -> impl IntoResponse {
    ([(header::CONTENT_TYPE, metrics::CONTENT_TYPE)], site.dashboard.metrics())
}
