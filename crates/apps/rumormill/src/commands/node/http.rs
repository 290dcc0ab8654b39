//! The node's HTTP API.

use std::{convert::Infallible, fmt::Display};

use axum::{
    Router,
    body::{Body, Bytes},
    extract::{DefaultBodyLimit, FromRequest, Path, Request, State},
    http::{StatusCode, header},
    middleware,
    response::{IntoResponse, Response},
    routing::get,
};
use base64::prelude::{BASE64_STANDARD, Engine};
use rumormill_protocol::MAX_VALUE_BYTES;
use rumormill_report::export::Exposition;
use rumormill_standalone::{KeyValue, Node, Status, WriteError};
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::connections::within_time;
use crate::server::guard;

/// Limits the responses to `GET /kv` in progress, each of which holds a list of all keys.
static LISTINGS: Semaphore = Semaphore::const_new(4);

/// An error status and its message.
type Rejection = (StatusCode, String);

pub(super) fn routes(node: Node) -> Router {
    Router::new()
        .route("/health", get(health))
        .route("/metrics", get(metrics))
        .route("/members", get(members))
        .route("/kv", get(entries))
        .route("/kv/{*path}", get(value).put(put).delete(delete))
        .layer(DefaultBodyLimit::max(MAX_VALUE_BYTES))
        .layer(middleware::from_fn(guard))
        .with_state(node)
}

async fn health(State(node): State<Node>) -> Result<&'static str, Rejection> {
    node.health().await.map(|()| "ready\n").map_err(unavailable)
}

async fn metrics(State(node): State<Node>) -> Result<Response, Rejection> {
    let members = node.members().await.map_err(unavailable)?;
    let stats = node.stats().await.map_err(unavailable)?;
    let mut metrics = Exposition::default();

    for status in [Status::Alive, Status::Suspect, Status::Dead, Status::Left] {
        let count = members.iter().filter(|member| member.status == status).count();
        let help = "Known members, including this node.";
        metrics.add("rumormill_node_members", help, &[("state", status.name())], count as f64);
    }
    metrics.add("rumormill_node_keys", "Keys in the local replica.", &[], stats.keys as f64);

    for (kind, bytes) in stats.message_bytes {
        let help = "Bytes of messages sent, after compression.";
        metrics.add_counter("rumormill_node_sent_bytes_total", help, &[("type", kind)], bytes);
    }
    let help = "Bytes sent, including QUIC, UDP and IP overhead.";
    metrics.add_counter("rumormill_node_wire_bytes_total", help, &[], stats.wire_bytes);

    Ok(([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], metrics.text()).into_response())
}

async fn members(State(node): State<Node>) -> Result<Response, Rejection> {
    let members = node.members().await.map_err(unavailable)?;
    Ok(json_array(
        members,
        |member| json!({ "id": member.id, "address": member.address, "state": member.status.name() }),
    ))
}

async fn entries(State(node): State<Node>) -> Result<Response, Rejection> {
    let permit = LISTINGS.acquire().await;
    let entries = node.entries().await.map_err(unavailable)?;
    Ok(json_array(entries, move |KeyValue { node, key, value }| {
        // The response owns this closure, and so holds the permit until it has been sent.
        let _held = &permit;
        match str::from_utf8(&value) {
            Ok(text) => json!({ "node": node, "key": key, "value": text }),
            Err(_) => json!({ "node": node, "key": key, "value_base64": BASE64_STANDARD.encode(&value) }),
        }
    }))
}

async fn value(State(node): State<Node>, Path(path): Path<String>) -> Result<Vec<u8>, Rejection> {
    let Some((Ok(owner), key)) = path.split_once('/').map(|(owner, key)| (owner.parse(), key)) else {
        return Err((
            StatusCode::NOT_FOUND,
            "expected /kv/ID/KEY, with the ID of the key's node\n".to_owned(),
        ));
    };
    match node.get(owner, key).await.map_err(unavailable)? {
        Some(value) => Ok(value.to_vec()),
        None => Err((StatusCode::NOT_FOUND, "no such key\n".to_owned())),
    }
}

async fn put(State(node): State<Node>, Path(key): Path<String>, request: Request) -> Response {
    match within_time(Bytes::from_request(request, &())).await {
        Ok(Ok(value)) => write_response(node.put(&key, &value).await),
        Ok(Err(rejection)) => rejection.into_response(),
        Err(timed_out) => timed_out.into_response(),
    }
}

async fn delete(State(node): State<Node>, Path(key): Path<String>) -> Response {
    write_response(node.delete(&key).await)
}

fn write_response(outcome: Result<(), WriteError>) -> Response {
    let Err(error) = outcome else { return StatusCode::NO_CONTENT.into_response() };
    let status = match error {
        WriteError::InvalidKey => StatusCode::BAD_REQUEST,
        WriteError::ValueTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        WriteError::NotFound => StatusCode::NOT_FOUND,
        WriteError::Full | WriteError::TooManyKeys | WriteError::Storage(_) => {
            StatusCode::INSUFFICIENT_STORAGE
        }
        WriteError::OutcomeUnknown => StatusCode::INTERNAL_SERVER_ERROR,
        WriteError::NotReady | WriteError::Stopped => StatusCode::SERVICE_UNAVAILABLE,
    };
    (status, format!("{error}\n")).into_response()
}

fn unavailable(error: impl Display) -> Rejection {
    (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n"))
}

/// Streams an array with one element per line, so that a slow client doesn't hold a copy of every value.
fn json_array<T: Send + 'static>(items: Vec<T>, to_json: impl Fn(T) -> Value + Send + 'static) -> Response {
    let elements = items.into_iter().enumerate().map(move |(index, item)| {
        let separator = if index == 0 { "" } else { "," };
        format!("{separator}\n  {}", to_json(item))
    });
    let chunks = ["[".to_owned()].into_iter().chain(elements).chain(["\n]\n".to_owned()]);

    let body = Body::from_stream(tokio_stream::iter(chunks.map(Ok::<_, Infallible>)));
    ([(header::CONTENT_TYPE, "application/json")], body).into_response()
}
