//! TLS 1.3 with rustls and *ring*. Every node has a certificate, and presents it on dialled and accepted
//! connections.

use std::sync::Arc;

use super::certificate_checks::caching_verifier;
use crate::{Credentials, node_named, server_name};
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

/// ALPN name of the connections between nodes.
pub const ALPN: &[u8] = b"rumormill/1";

/// Name of the cryptography provider.
pub const CRYPTO_PROVIDER: &str = "rustls/ring";

/// The certificate authority of one run. It signs the certificates of all nodes, and nodes accept no others.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    provider: Arc<CryptoProvider>,
    servers: Arc<WebPkiServerVerifier>,
    clients: Arc<dyn ClientCertVerifier>,
    /// The base for the keys of tokens and stateless resets.
    secret: hkdf::Prk,
}

/// An [`Authority`] in a form that can be sent to other processes of the run.
#[derive(Clone, Serialize, Deserialize)]
pub struct SerializedAuthority {
    /// Secret from which the keys for tokens and stateless resets are derived.
    pub secret: [u8; 32],
    /// Private key of the authority in PKCS #8 format.
    pub key: Vec<u8>,
    /// Certificate of the authority.
    pub certificate: Vec<u8>,
}

/// The reason why credentials could not be created.
#[derive(Debug, Error)]
pub enum IdentityError {
    /// A key or a certificate could not be created.
    #[error("making a certificate: {0}")]
    Certificate(#[from] rcgen::Error),
    /// rustls rejected a certificate or a setting.
    #[error("setting up TLS: {0}")]
    Tls(#[from] rustls::Error),
    /// The certificate verifier could not be created.
    #[error("setting up the verification of certificates: {0}")]
    Verifier(#[from] VerifierBuilderError),
    /// The cryptography provider lacks the cipher suite for QUIC's initial packets.
    #[error("setting up QUIC: {0}")]
    Cipher(#[from] NoInitialCipherSuite),
}

impl Authority {
    /// Creates an authority with a new key.
    ///
    /// # Errors
    /// If the cryptography fails.
    pub fn new() -> Result<Self, IdentityError> {
        let mut secret = [0; 32];
        provider().secure_random.fill(&mut secret).map_err(rustls::Error::from)?;
        Self::with_secret(&secret)
    }

    /// Creates an authority for virtual time. The keys for tokens and stateless resets come from the seed, so
    /// they are repeatable but not secret.
    ///
    /// # Errors
    /// If the cryptography fails.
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

    /// Creates an authority for several processes. Whoever has it can create valid certificates for this run,
    /// so it must stay secret.
    ///
    /// # Errors
    /// If the cryptography fails.
    pub fn to_serialized() -> Result<SerializedAuthority, IdentityError> {
        let mut secret = [0; 32];
        provider().secure_random.fill(&mut secret).map_err(rustls::Error::from)?;
        let key = KeyPair::generate_for(&PKCS_ED25519)?;
        let certificate = Self::params().self_signed(&key)?.der().to_vec();
        Ok(SerializedAuthority { secret, key: key.serialize_der(), certificate })
    }

    /// The authority of a [`to_serialized`](Self::to_serialized).
    ///
    /// # Errors
    /// If the seal is not valid.
    pub fn from_serialized(seal: &SerializedAuthority) -> Result<Self, IdentityError> {
        let key = PrivatePkcs8KeyDer::from(seal.key.as_slice());
        let key = KeyPair::from_pkcs8_der_and_sign_algo(&key, &PKCS_ED25519)?;
        Self::assemble(&seal.secret, key, seal.certificate.clone().into())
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

    /// The settings of all endpoints. They share the key for stateless resets, so that a restarted node can
    /// reset connections of its previous generation.
    pub fn endpoint_config(&self) -> EndpointConfig {
        let info: [&[u8]; 1] = [b"stateless reset"];
        let key = self.secret.expand(&info, hmac::HMAC_SHA256).expect("the length is that of the hash");
        EndpointConfig::new(Arc::new(hmac::Key::from(key)))
    }

    /// Creates the key and the certificate of a node.
    ///
    /// # Errors
    /// If the cryptography fails.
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

/// The node in the verified certificate of the peer. `None` if the certificate has no node name or several
/// names.
pub fn identify(connection: &quinn_proto::Connection) -> Option<NodeId> {
    let chain = connection.crypto_session().peer_identity()?;
    let chain = chain.downcast::<Vec<CertificateDer<'static>>>().ok()?;
    let certificate = webpki::EndEntityCert::try_from(chain.first()?).ok()?;
    let mut names = certificate.valid_dns_names();
    let node = node_named(names.next()?)?;
    names.next().is_none().then_some(node)
}

/// A serial number with the same length in every certificate. A random number could be shorter, because
/// leading zeros are not encoded.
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
