//! Mutual authentication between nodes.
//!
//! [`real`] uses TLS 1.3 with a certificate per node, as a deployment would. [`null`] is a cheaper substitute
//! for the simulator that produces packets of the same size without encrypting them. Each provides
//! [`Credentials`](crate::Credentials) and a function that identifies a connection's peer.

mod certificate_checks;
mod name_reader;
pub mod null;
pub mod real;

pub use name_reader::{BadCertificate, NameReader};
