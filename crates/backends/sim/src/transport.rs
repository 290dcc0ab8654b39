//! The three ways of carrying a protocol's messages: a model of QUIC (`message`), real QUIC (`quic`), and a model
//! of UDP and TCP (`sockets`).

pub(crate) mod connection_id;
pub(crate) mod message;
pub(crate) mod quic;
pub(crate) mod sockets;
