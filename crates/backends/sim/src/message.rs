//! Message fidelity: messages to the same peer at the same time are one event. The packets of QUIC are
//! modelled.

pub(crate) mod congestion;
mod connection_state;
mod connections;
mod cost;
mod dedup;
mod flight;
mod node;
mod sending;

pub(crate) use node::MessageNode;
pub use node::Template;
