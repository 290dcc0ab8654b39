//! Runs a protocol over QUIC, without I/O. Start at `node`, which owns an endpoint and its connections.

pub(crate) mod accounting;
pub(crate) mod clock;
pub(crate) mod connection;
pub(crate) mod frame;
pub(crate) mod node;
pub(crate) mod table;
pub(crate) mod transport;
pub(crate) mod unsent;
