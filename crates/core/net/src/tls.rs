//! Authentication of nodes in QUIC: keys, certificates and handshakes.
//!
//! [`real`] uses TLS 1.3 with a certificate for every node, like deployed nodes. [`null`] replaces it in the
//! simulator. It produces packets of the same size without encryption. Both create [`Credentials`](crate::Credentials) and have a
//! function that identifies the peer of a connection.

mod certificate_checks;
pub mod null;
pub mod real;
