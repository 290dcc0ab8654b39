//! Mutual authentication between nodes.
//!
//! [`real`] uses TLS 1.3 with a certificate per node, as a deployment would. [`null`] is a cheaper substitute
//! for the simulator that produces packets of the same size without encrypting them. Each provides
//! [`Credentials`] and a function that identifies a connection's peer.

mod certificate_checks;
pub(crate) mod name;
mod name_reader;
pub mod null;
pub mod real;

use std::sync::Arc;

use quinn_proto::{ServerConfig, crypto};

pub use name_reader::{BadCertificate, NameReader};

/// A node's TLS configuration.
#[derive(Clone)]
pub struct Credentials {
    /// For incoming connections, including the token key. Its transport settings are overridden.
    pub server: ServerConfig,
    /// For outgoing connections.
    pub client: Arc<dyn crypto::ClientConfig>,
}
