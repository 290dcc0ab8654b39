//! Message fidelity, which models QUIC instead of running it.
//!
//! Messages sent to the same peer at the same time travel as a single event, called a flight.

mod connection_state;
mod connections;
mod cost;
mod flight;
mod node;
mod sending;

pub(crate) use node::MessageNode;
pub use node::Template;
