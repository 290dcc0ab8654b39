//! Mutual TLS 1.3 using rustls and *ring*, with one certificate per node.

use std::sync::Arc;

use super::certificate_checks::caching_verifier;
use crate::{Credentials, parse_server_name, server_name};
use ::ring::{hkdf, hmac};
use quinn_proto::{
    EndpointConfig, ServerConfig,
    crypto::rustls::{NoInitialCipherSuite, QuicClientConfig, QuicServerConfig},
};
use rcgen::{
    BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    PKCS_ED25519, SerialNumber,
};
use rumormill_protocol::{NodeId, WIRE_ID_BYTES};
use rustls::{
    ClientConfig, RootCertStore,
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

/// The ALPN protocol ID for connections between nodes.
pub const ALPN: &[u8] = b"rumormill/1";

/// The name of this crypto provider.
pub const CRYPTO_PROVIDER: &str = "rustls/ring";

/// A run's certificate authority (CA), which signs every node's certificate and is their only trust anchor.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    provider: Arc<CryptoProvider>,
    servers: Arc<WebPkiServerVerifier>,
    clients: Arc<dyn ClientCertVerifier>,
    /// The secret from which token and stateless reset keys are derived.
    secret: hkdf::Prk,
}

/// An [`Authority`] that can be sent to the run's other processes.
#[derive(Clone, Serialize, Deserialize)]
pub struct SerializedAuthority {
    /// The secret from which token and stateless reset keys are derived.
    pub secret: [u8; 32],
    /// The CA's private key, in PKCS #8 format.
    pub key: Vec<u8>,
    /// The CA's DER-encoded certificate.
    pub certificate: Vec<u8>,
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
        let mut secret = [0; 32];
        provider().secure_random.fill(&mut secret).map_err(rustls::Error::from)?;
        Self::with_secret(&secret)
    }

    /// Creates an authority for simulations. Token and stateless reset keys are derived from `seed`, which
    /// makes them reproducible but not secret.
    ///
    /// # Errors
    /// Fails if the key or certificate cannot be generated.
    pub fn seeded(seed: u64) -> Result<Self, IdentityError> {
        Self::with_secret(&seed.to_be_bytes())
    }

    fn with_secret(secret: &[u8]) -> Result<Self, IdentityError> {
        let key = KeyPair::generate_for(&PKCS_ED25519)?;
        let params = Self::params();
        let certificate = params.self_signed(&key)?.der().clone();
        Self::assemble(secret, key, certificate)
    }

    fn params() -> CertificateParams {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        params
    }

    /// Generates an authority to share between processes. It can issue valid certificates for the run, so it
    /// must be kept secret.
    ///
    /// # Errors
    /// Fails if the key or certificate cannot be generated.
    pub fn generate_serialized() -> Result<SerializedAuthority, IdentityError> {
        let mut secret = [0; 32];
        provider().secure_random.fill(&mut secret).map_err(rustls::Error::from)?;
        let key = KeyPair::generate_for(&PKCS_ED25519)?;
        let certificate = Self::params().self_signed(&key)?.der().to_vec();
        Ok(SerializedAuthority { secret, key: key.serialize_der(), certificate })
    }

    /// Loads an authority created by [`generate_serialized`](Self::generate_serialized).
    ///
    /// # Errors
    /// Fails if the key or certificate is invalid.
    pub fn from_serialized(serialized: &SerializedAuthority) -> Result<Self, IdentityError> {
        let key = PrivatePkcs8KeyDer::from(serialized.key.as_slice());
        let key = KeyPair::from_pkcs8_der_and_sign_algo(&key, &PKCS_ED25519)?;
        Self::assemble(&serialized.secret, key, serialized.certificate.clone().into())
    }

    fn assemble(
        secret: &[u8],
        key: KeyPair,
        certificate: CertificateDer<'static>,
    ) -> Result<Self, IdentityError> {
        let mut roots = RootCertStore::empty();
        roots.add(certificate)?;
        let roots = Arc::new(roots);
        let provider = Arc::new(provider());
        let servers = WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone()).build()?;
        let clients = WebPkiClientVerifier::builder_with_provider(roots, provider.clone()).build()?;

        let secret = hkdf::Salt::new(hkdf::HKDF_SHA256, b"rumormill").extract(secret);
        Ok(Self { issuer: Issuer::new(Self::params(), key), provider, servers, clients, secret })
    }

    /// Returns the base endpoint configuration. All endpoints share a stateless reset key, so a restarted
    /// node can reset its previous generation's connections.
    pub fn endpoint_config(&self) -> EndpointConfig {
        let info: [&[u8]; 1] = [b"stateless reset"];
        let key =
            self.secret.expand(&info, hmac::HMAC_SHA256).expect("one hash length is within HKDF's limit");
        EndpointConfig::new(Arc::new(hmac::Key::from(key)))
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
        config.alpn_protocols = vec![ALPN.to_vec()];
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
        config.alpn_protocols = vec![ALPN.to_vec()];
        Ok(config)
    }
}

/// Returns the node named in the peer's verified certificate, or `None` unless the certificate has exactly
/// one name and that name is a node's.
pub fn identify(connection: &quinn_proto::Connection) -> Option<NodeId> {
    let chain = connection.crypto_session().peer_identity()?;
    let chain = chain.downcast::<Vec<CertificateDer<'static>>>().ok()?;
    let certificate = webpki::EndEntityCert::try_from(chain.first()?).ok()?;
    let mut names = certificate.valid_dns_names();
    let node = parse_server_name(names.next()?)?;
    names.next().is_none().then_some(node)
}

/// Returns a fixed-length serial number. Random ones vary in length because DER strips leading zeros.
fn serial_number(node: NodeId) -> SerialNumber {
    let mut bytes = [1; 1 + WIRE_ID_BYTES];
    bytes[1..].copy_from_slice(&node.to_wire());
    SerialNumber::from(bytes.to_vec())
}

/// Only one cipher suite and one key exchange, so that all handshakes have the same size.
fn provider() -> CryptoProvider {
    let defaults = ring::default_provider();
    CryptoProvider {
        signature_verification_algorithms: caching_verifier(defaults.signature_verification_algorithms),
        cipher_suites: vec![ring::cipher_suite::TLS13_AES_128_GCM_SHA256],
        kx_groups: vec![ring::kx_group::X25519],
        ..defaults
    }
}
