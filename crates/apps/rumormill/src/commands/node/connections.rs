//! Serves HTTP with limits, so that slow or idle clients can't exhaust memory or file descriptors.

use std::{io, net::SocketAddr, time::Duration};

use axum::{
    Router,
    extract::Request,
    http::{HeaderName, StatusCode, header},
    middleware::{self, Next},
    response::{IntoResponse, Response},
    serve::Listener,
};
use hyper::server::conn::http1;
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use tokio::{
    net::{TcpListener, TcpSocket},
    sync::Semaphore,
    time::timeout,
};
use tokio_io_timeout::TimeoutWriter;

/// One permit per connection, for half of the usual limit on file descriptors.
static SLOTS: Semaphore = Semaphore::const_new(512);

/// How many more connections may wait in the kernel.
const BACKLOG: u32 = 1024;

/// Limit on each connection's read and write buffers.
const BUFFER_BYTES: usize = 16 << 10;

/// How long a client may take to send its headers, to send its body, or to read more of a response.
const TIMEOUT: Duration = Duration::from_secs(5);

const CLOSE: [(HeaderName, &str); 1] = [(header::CONNECTION, "close")];

pub(super) fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

pub(super) async fn serve(mut listener: TcpListener, routes: Router) {
    let service = TowerToHyperService::new(routes.layer(middleware::from_fn(limit_time)));
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(TIMEOUT).max_buf_size(BUFFER_BYTES);

    while let Ok(slot) = SLOTS.acquire().await {
        let (stream, _) = Listener::accept(&mut listener).await;
        let mut stream = TimeoutWriter::new(stream);
        stream.set_timeout(Some(TIMEOUT));

        let connection = http.serve_connection(TokioIo::new(Box::pin(stream)), service.clone());
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%error, "closed an HTTP connection");
            }
            drop(slot);
        });
    }
}

/// A write only has to arrive in time. A slow disk may then take longer, because the write can't be called off.
async fn limit_time(request: Request, next: Next) -> Response {
    let response = if request.method().is_safe() {
        within_time(next.run(request)).await.into_response()
    } else {
        next.run(request).await
    };
    // Make room for the clients that are waiting.
    if SLOTS.available_permits() == 0 { (CLOSE, response).into_response() } else { response }
}

/// Returns the response to a request that timed out, unless `work` finishes in time.
pub(super) async fn within_time<T>(work: impl Future<Output = T>) -> Result<T, impl IntoResponse> {
    timeout(TIMEOUT, work).await.map_err(|_| (StatusCode::REQUEST_TIMEOUT, CLOSE, "the request timed out\n"))
}
