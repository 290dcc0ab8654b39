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

use std::sync::Arc;

use crate::Credentials;
use quinn_proto::{
    EndpointConfig, ServerConfig,
    crypto::{AeadKey, CryptoError, HandshakeTokenKey, HmacKey},
};
use rumormill_protocol::NodeId;

use keys::{NullKey, digest};
use session::NullIdentity;

/// The output size of HMAC-SHA-256.
const SIGNATURE_BYTES: usize = 32;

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

/// Derives stateless reset tokens, which are distinct but not secret.
struct ResetKey;

impl HmacKey for ResetKey {
    fn sign(&self, data: &[u8], signature_out: &mut [u8]) {
        for (index, word) in signature_out.chunks_mut(8).enumerate() {
            let bytes = digest(index as u64, data).to_le_bytes();
            word.copy_from_slice(&bytes[..word.len()]);
        }
    }

    fn signature_len(&self) -> usize {
        SIGNATURE_BYTES
    }

    fn verify(&self, data: &[u8], signature: &[u8]) -> Result<(), CryptoError> {
        let mut expected = [0; SIGNATURE_BYTES];
        self.sign(data, &mut expected);
        if expected == signature { Ok(()) } else { Err(CryptoError) }
    }
}

/// The key for address validation tokens. None are issued, and received ones are rejected.
struct TokenKey;

impl HandshakeTokenKey for TokenKey {
    fn aead_from_hkdf(&self, random_bytes: &[u8]) -> Box<dyn AeadKey> {
        Box::new(NullKey(digest(0, random_bytes)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reset_tokens_of_different_ids_are_different() {
        let token = |id: u64| {
            let mut token = [0; SIGNATURE_BYTES];
            ResetKey.sign(&id.to_be_bytes(), &mut token);
            assert!(ResetKey.verify(&id.to_be_bytes(), &token).is_ok());
            assert!(ResetKey.verify(&(id + 1).to_be_bytes(), &token).is_err());
            token
        };

        let mut tokens: Vec<_> = (0..10_000).map(token).map(|token| token[..16].to_vec()).collect();
        tokens.sort_unstable();
        tokens.dedup();
        assert_eq!(tokens.len(), 10_000);
    }

    #[test]
    fn a_token_opens_only_with_its_own_key() {
        let key = TokenKey.aead_from_hkdf(b"nonce");
        let mut token = b"address".to_vec();
        key.seal(&mut token, b"more").expect("sealing never fails");
        assert!(TokenKey.aead_from_hkdf(b"other").open(&mut token.clone(), b"more").is_err());
        assert!(key.open(&mut token.clone(), b"less").is_err());
        assert_eq!(key.open(&mut token, b"more").expect("sealed above"), b"address");
        assert!(key.open(&mut [0; 3], b"more").is_err());
    }
}
