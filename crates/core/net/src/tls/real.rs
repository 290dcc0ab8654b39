//! Mutual TLS 1.3 using rustls and *ring*, with one certificate per node.

use std::sync::Arc;

use ::ring::{hkdf, hmac};
use quinn_proto::{
    ConnectionError, EndpointConfig, ServerConfig, TransportErrorCode,
    crypto::rustls::{NoInitialCipherSuite, QuicClientConfig, QuicServerConfig},
};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ED25519, SerialNumber,
};
use rumormill_protocol::{NodeId, WIRE_ID_BYTES};
use rustls::{
    AlertDescription, ClientConfig, RootCertStore,
    client::{Resumption, WebPkiServerVerifier},
    crypto::{CryptoProvider, ring},
    pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer},
    server::{
        NoServerSessionStorage, VerifierBuilderError, WebPkiClientVerifier, danger::ClientCertVerifier,
    },
    version::TLS13,
};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::{
    certificate_checks::caching_verifier,
    name_reader::{NameReader, named_node},
};
use crate::{Credentials, server_name};

/// The ALPN protocol ID for connections between nodes.
pub const ALPN: &[u8] = b"rumormill/2";

/// The name of this crypto provider.
pub const CRYPTO_PROVIDER: &str = "rustls/ring";

/// OpenSSL considers a certificate self-signed if its issuer has the same name, so the CA needs its own.
const AUTHORITY_NAME: &str = "rumormill cluster root";

/// What precedes an Ed25519 private key in PKCS #8 (RFC 8410, section 10.3).
const PKCS8_PREFIX: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// A cluster's certificate authority (CA), which signs all node certificates and is their only trust anchor.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    provider: Arc<CryptoProvider>,
    servers: Arc<WebPkiServerVerifier>,
    clients: Arc<dyn ClientCertVerifier>,
    /// The secret from which token and stateless reset keys are derived.
    secret: hkdf::Prk,
    alpn: Vec<u8>,
}

/// The secret from which an [`Authority`] is derived. Whoever has it can act as any node of the cluster.
#[derive(Clone, Serialize, Deserialize)]
pub struct ClusterKey(pub [u8; 32]);

impl ClusterKey {
    /// Generates a key from the operating system's randomness.
    ///
    /// # Errors
    /// Fails if none is available.
    pub fn generate() -> Result<Self, IdentityError> {
        let mut secret = [0; 32];
        provider().secure_random.fill(&mut secret).map_err(rustls::Error::from)?;
        Ok(Self(secret))
    }
}

/// An error while creating TLS credentials.
#[derive(Debug, Error)]
pub enum IdentityError {
    /// A key or a certificate could not be created.
    #[error("failed to create a certificate: {0}")]
    Certificate(#[from] rcgen::Error),
    /// rustls rejected a certificate or a setting.
    #[error("failed to configure TLS: {0}")]
    Tls(#[from] rustls::Error),
    /// The certificate verifier could not be created.
    #[error("failed to configure certificate verification: {0}")]
    Verifier(#[from] VerifierBuilderError),
    /// The crypto provider doesn't support the cipher suite for QUIC's Initial packets.
    #[error("failed to configure QUIC: {0}")]
    Cipher(#[from] NoInitialCipherSuite),
}

impl Authority {
    /// Creates an authority with a new key.
    ///
    /// # Errors
    /// Fails if the key or certificate cannot be generated.
    pub fn new() -> Result<Self, IdentityError> {
        Self::from_key(&ClusterKey::generate()?)
    }

    /// Derives the authority that all holders of `key` share.
    ///
    /// # Errors
    /// Fails if the certificate cannot be generated.
    pub fn from_key(key: &ClusterKey) -> Result<Self, IdentityError> {
        let secret = hkdf::Salt::new(hkdf::HKDF_SHA256, b"rumormill").extract(&key.0);
        let pkcs8 = [PKCS8_PREFIX, &derive_key(&secret, &[b"certificate authority"])].concat();
        let key = KeyPair::from_pkcs8_der_and_sign_algo(&pkcs8.into(), &PKCS_ED25519)?;

        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, AUTHORITY_NAME);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];

        let mut roots = RootCertStore::empty();
        roots.add(params.self_signed(&key)?.der().clone())?;
        let roots = Arc::new(roots);
        let provider = Arc::new(provider());
        let servers = WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone()).build()?;
        let clients = WebPkiClientVerifier::builder_with_provider(roots, provider.clone()).build()?;

        Ok(Self { issuer: Issuer::new(params, key), provider, servers, clients, secret, alpn: ALPN.to_vec() })
    }

    /// Makes handshakes fail unless both nodes have the compression dictionary with this hash.
    pub fn require_dictionary(&mut self, hash: u64) {
        self.alpn = [ALPN, format!("+{hash:016x}").as_bytes()].concat();
    }

    /// Returns the base configuration for `node`'s endpoint.
    ///
    /// The stateless reset key survives restarts, so that a node can reset its previous generation's
    /// connections. It differs between nodes, or one would reveal another's tokens (RFC 9000, section 21.11).
    pub fn endpoint_config(&self, node: NodeId) -> EndpointConfig {
        let key = derive_key(&self.secret, &[b"stateless reset", &node.to_wire()]);
        EndpointConfig::new(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, &key)))
    }

    /// Returns the TLS configuration for a single handshake that only finds out who the server is.
    ///
    /// # Errors
    /// Fails if rustls rejects the configuration.
    pub fn name_reader(&self) -> Result<(Arc<QuicClientConfig>, Arc<NameReader>), IdentityError> {
        let reader = Arc::new(NameReader::new(self.servers.clone()));
        let mut config = ClientConfig::builder_with_provider(self.provider.clone())
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(reader.clone())
            .with_no_client_auth();
        config.alpn_protocols = vec![self.alpn.clone()];
        Ok((Arc::new(config.try_into()?), reader))
    }

    /// Issues a key and certificate for `node`.
    ///
    /// # Errors
    /// Fails if they cannot be generated or rustls rejects them.
    pub fn credentials(&self, node: NodeId) -> Result<Credentials, IdentityError> {
        let key = KeyPair::generate_for(&PKCS_ED25519)?;
        let mut params = CertificateParams::new([server_name(node)])?;
        params.serial_number = Some(serial_number(node));
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let chain = vec![params.signed_by(&key, &self.issuer)?.der().clone()];

        let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.serialize_der()));
        let server = self.server(chain.clone(), key.clone_key())?;
        let client = self.client(chain, key)?;

        Ok(Credentials {
            server: ServerConfig::new(
                Arc::new(QuicServerConfig::try_from(server)?),
                Arc::new(self.secret.clone()),
            ),
            client: Arc::new(QuicClientConfig::try_from(client)?),
        })
    }

    fn server(
        &self,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<rustls::ServerConfig, IdentityError> {
        let mut config = rustls::ServerConfig::builder_with_provider(self.provider.clone())
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(self.clients.clone())
            .with_single_cert(chain, key)?;

        // Session resumption would save no bytes, and its caches would take 42 KiB per node.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        config.alpn_protocols = vec![self.alpn.clone()];
        Ok(config)
    }

    fn client(
        &self,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<ClientConfig, IdentityError> {
        let mut config = ClientConfig::builder_with_provider(self.provider.clone())
            .with_protocol_versions(&[&TLS13])?
            .with_webpki_verifier(self.servers.clone())
            .with_client_auth_cert(chain, key)?;
        config.resumption = Resumption::disabled();
        config.alpn_protocols = vec![self.alpn.clone()];
        Ok(config)
    }
}

/// Whether a handshake failed because the nodes differ in their wire version or dictionary.
pub fn is_incompatible(error: &ConnectionError) -> bool {
    let code = match error {
        ConnectionError::TransportError(error) => error.code,
        ConnectionError::ConnectionClosed(close) => close.error_code,
        _ => return false,
    };
    code == TransportErrorCode::crypto(AlertDescription::NoApplicationProtocol.into())
}

/// Returns the node named in the peer's verified certificate, or `None` unless the certificate has exactly
/// one name and that name is a node's.
pub fn identify(connection: &quinn_proto::Connection) -> Option<NodeId> {
    let chain = connection.crypto_session().peer_identity()?;
    let chain = chain.downcast::<Vec<CertificateDer<'static>>>().ok()?;
    named_node(chain.first()?)
}

fn derive_key(secret: &hkdf::Prk, info: &[&[u8]]) -> [u8; 32] {
    let mut key = [0; 32];
    let expanded = secret.expand(info, hkdf::HKDF_SHA256).and_then(|output| output.fill(&mut key));
    expanded.expect("one hash length is within HKDF's limit");
    key
}

/// Returns a fixed-length serial number. Random ones vary in length because DER strips leading zeros.
fn serial_number(node: NodeId) -> SerialNumber {
    let mut bytes = [1; 1 + WIRE_ID_BYTES];
    bytes[1..].copy_from_slice(&node.to_wire());
    SerialNumber::from(bytes.to_vec())
}

/// Only one cipher suite and one key exchange, so that all handshakes have the same size.
fn provider() -> CryptoProvider {
    #[expect(deprecated, reason = "ring has no post-quantum key exchange, but we measure X25519")]
    let defaults = ring::default_provider();
    CryptoProvider {
        signature_verification_algorithms: caching_verifier(defaults.signature_verification_algorithms),
        cipher_suites: vec![ring::cipher_suite::TLS13_AES_128_GCM_SHA256],
        kx_groups: vec![ring::kx_group::X25519],
        ..defaults
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authority_key_matches_the_vector_in_the_wire_format() {
        let key = ClusterKey(std::array::from_fn(|index| index as u8));
        let pkcs8 = Authority::from_key(&key).expect("a valid key").issuer.key().serialize_der();
        let hex: String = pkcs8[PKCS8_PREFIX.len()..].iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "c5b5ed56f89fd301175c5498f83ad0e45557990e2f7c89976cc55e1503d71f07");
    }
}
