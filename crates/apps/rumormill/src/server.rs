//! The loopback-only HTTP server behind `--watch`.

use std::{
    io::{self, IsTerminal},
    net::{IpAddr, Ipv4Addr, TcpListener},
    thread::{self, JoinHandle},
    time::Duration,
};

use axum::{
    Router,
    extract::Request,
    http::{HeaderMap, HeaderValue, StatusCode, header, uri::Authority},
    middleware::{self, Next},
    response::{IntoResponse, Response},
};
use rumormill_protocol::Error;
use tokio::{runtime, select, sync::watch, time::sleep};

use crate::terminal::output;

/// How long browsers get to finish reading at shutdown.
const FINAL_READ_TIMEOUT: Duration = Duration::from_secs(1);

/// The content security policy of responses that don't set their own.
const POLICY: &str = "default-src 'self'; img-src 'self' data:; \
    base-uri 'none'; frame-ancestors 'none'";

/// A running server, which shuts down when dropped.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) url: String,
    stop: Option<watch::Sender<()>>,
    thread: Option<JoinHandle<io::Result<()>>>,
}

impl Server {
    /// Serves `routes`. Port 0 means any free port.
    pub(crate) fn open(port: u16, routes: Router) -> Result<Self, Error> {
        Self::start(port, routes).map_err(|error| {
            Error::input(format!("failed to listen on port {port}: {error}"))
                .hint("choose another port, or pass `--watch` without one to use any free port")
        })
    }

    fn start(port: u16, routes: Router) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
        listener.set_nonblocking(true)?;
        let url = format!("http://{}/", listener.local_addr()?);
        tracing::info!(url, "listening");

        let routes = routes.layer(middleware::from_fn(guard));
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = watch::channel(());
        let thread = thread::Builder::new().name("server".to_owned()).spawn(move || {
            runtime.block_on(async {
                let listener = tokio::net::TcpListener::from_std(listener)?;
                let served = axum::serve(listener, routes).with_graceful_shutdown(dropped(stopped.clone()));
                select! {
                    ended = served.into_future() => ended,
                    () = async { dropped(stopped).await; sleep(FINAL_READ_TIMEOUT).await } => Ok(()),
                }
            })
        });

        Ok(Self { url, stop: Some(stop), thread: Some(thread?) })
    }

    /// Opens the page in a browser if the session is interactive.
    pub(crate) fn show(&self) {
        if io::stderr().is_terminal() {
            // The URL has been printed, so a failure is harmless.
            let _ = open::that_detached(&self.url);
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop.take();
        if let Some(Ok(Err(error))) = self.thread.take().map(JoinHandle::join) {
            output::print_warning(&format!("the `--watch` server failed: {error}"));
        }
    }
}

/// Waits until the sender is dropped.
async fn dropped(mut sender: watch::Receiver<()>) {
    while sender.changed().await.is_ok() {}
}

/// Rejects cross-origin requests and forbids framing.
pub(crate) async fn guard(request: Request, next: Next) -> Response {
    let mut response = if is_local_origin(request.headers()) {
        next.run(request).await
    } else {
        tracing::info!(path = request.uri().path(), "rejected a request from another origin");
        (StatusCode::FORBIDDEN, "only same-origin requests from localhost are allowed\n").into_response()
    };

    for (name, value) in [(header::CONTENT_SECURITY_POLICY, POLICY), (header::X_FRAME_OPTIONS, "DENY")] {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// Checks `Origin` to block cross-site requests, and `Host` to block DNS rebinding.
fn is_local_origin(headers: &HeaderMap) -> bool {
    let text = |name| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    let host = text(header::HOST).unwrap_or_default();
    let Ok(authority) = host.parse::<Authority>() else { return false };
    let name = authority.host().trim_matches(['[', ']']);

    let is_loopback = name == "localhost" || name.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let is_same_origin = text(header::ORIGIN).is_none_or(|origin| origin == format!("http://{host}"));
    is_loopback && is_same_origin
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_allowed(all: &[(header::HeaderName, &'static str)]) -> bool {
        let mut headers = HeaderMap::new();
        for (name, value) in all {
            headers.insert(name, HeaderValue::from_static(value));
        }
        is_local_origin(&headers)
    }

    #[test]
    fn cross_origin_requests_are_rejected() {
        assert!(is_allowed(&[(header::HOST, "127.0.0.1:9464")]));
        assert!(is_allowed(&[(header::HOST, "localhost:80"), (header::ORIGIN, "http://localhost:80")]));
        assert!(!is_allowed(&[(header::HOST, "localhost:80"), (header::ORIGIN, "https://example.com")]));
        assert!(!is_allowed(&[(header::HOST, "localhost:80"), (header::ORIGIN, "http://localhost:81")]));
        assert!(!is_allowed(&[(header::HOST, "example.com:9464")]));
        assert!(is_allowed(&[(header::HOST, "[::1]:9464")]));
        assert!(!is_allowed(&[(header::HOST, "127.0.0.1.example.com")]));
        assert!(!is_allowed(&[]));
    }
}
