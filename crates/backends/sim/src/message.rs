//! Message fidelity: messages to the same peer at the same time are one event. The packets of QUIC are
//! modelled.

pub(crate) mod congestion;
mod cost;
mod dedup;
mod end;
mod flight;
mod node;
mod sending;

pub use node::Template;
pub(crate) use node::{MessageNode, QuicModel};
