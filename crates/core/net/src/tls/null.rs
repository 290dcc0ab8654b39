//! A null crypto provider for simulations. It **does not encrypt**, but produces handshakes and packets of
//! exactly the same size as [`real`](super::real) for much less CPU time and memory.
//!
//! QUIC's behavior depends only on the size of TLS messages, so ours carry just the node ID and transport
//! parameters, padded to the real length. The AEAD tag is replaced by a checksum, which still detects wrong
//! keys and corrupted packets. The output is fully deterministic.
//!
//! As with [`real`](super::real), session resumption and Retry packets are not used.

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

/// The name of this crypto provider.
pub const CRYPTO_PROVIDER: &str = "null";

/// Returns the credentials for `node`.
pub fn credentials(node: NodeId) -> Credentials {
    let identity = Arc::new(NullIdentity(node));
    Credentials { server: ServerConfig::new(identity.clone(), Arc::new(TokenKey)), client: identity }
}

/// Returns the base endpoint configuration. All endpoints share a stateless reset key, so a restarted node
/// can reset its previous generation's connections.
pub fn endpoint_config() -> EndpointConfig {
    EndpointConfig::new(Arc::new(ResetKey))
}

/// Returns the node ID that the peer claims, or `None` if the handshake hasn't gotten that far.
pub fn identify(connection: &quinn_proto::Connection) -> Option<NodeId> {
    let identity = connection.crypto_session().peer_identity()?;
    identity.downcast::<NodeId>().ok().map(|node| *node)
}
