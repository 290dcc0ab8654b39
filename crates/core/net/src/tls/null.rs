//! Replaces [`real`](super::real) in virtual time. Handshakes and packets have exactly the same sizes, but
//! need much less CPU time and memory. Nothing is encrypted.
//!
//! QUIC's behaviour depends on the sizes of TLS messages and not on their content. So a handshake message
//! here contains only the node and its transport parameters, and is padded to the size of the TLS message.
//! Packets are not encrypted. Their tag is a checksum, so packets with a wrong key or changed content are
//! still detected. Nothing is random, so equal inputs give equal bytes.
//!
//! There is no session resumption and no retry, as in [`real`](super::real).

mod flight;
mod keys;
mod session;
mod tokens;

use std::sync::Arc;

use crate::Credentials;
use quinn_proto::{EndpointConfig, ServerConfig};
use rumormill_protocol::NodeId;

use session::NullIdentity;
use tokens::{ResetKey, TokenKey};

/// Name of the cryptography provider.
pub const CRYPTO_PROVIDER: &str = "null";

/// The credentials of a node.
pub fn credentials(node: NodeId) -> Credentials {
    let identity = Arc::new(NullIdentity(node));
    Credentials { server: ServerConfig::new(identity.clone(), Arc::new(TokenKey)), client: identity }
}

/// The settings of all endpoints. They share the key for stateless resets, so that a restarted node can reset
/// connections of its previous generation.
pub fn endpoint_config() -> EndpointConfig {
    EndpointConfig::new(Arc::new(ResetKey))
}

/// The node number that the peer of a connection claims. `None` before the handshake has reached that point.
pub fn identify(connection: &quinn_proto::Connection) -> Option<NodeId> {
    let identity = connection.crypto_session().peer_identity()?;
    identity.downcast::<NodeId>().ok().map(|node| *node)
}
