//! Clients that use quinn's own driver instead of ours.

use std::{net::UdpSocket, sync::Arc};

use quinn::crypto::{ClientConfig, rustls::QuicClientConfig};
use rcgen::{CertificateParams, KeyPair};
use rumormill_net::{server_name, tls::real::ALPN};
use rumormill_protocol::NodeId;
use rustls::{
    DigitallySignedStruct, Error, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{CryptoProvider, ring, verify_tls13_signature},
    pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, UnixTime},
    version::TLS13,
};

pub(crate) fn endpoint(socket: UdpSocket, crypto: Arc<dyn ClientConfig>) -> quinn::Endpoint {
    let runtime = Arc::new(quinn::TokioRuntime);
    let mut endpoint = quinn::Endpoint::new(quinn::EndpointConfig::default(), None, socket, runtime)
        .expect("a bound socket");
    endpoint.set_default_client_config(quinn::ClientConfig::new(crypto));
    endpoint
}

/// The configuration of a client without a certificate.
pub(crate) fn without_certificate() -> Arc<dyn ClientConfig> {
    client(Builder::with_no_client_auth)
}

/// The configuration of a client with a self-signed certificate.
pub(crate) fn self_signed(node: NodeId) -> Arc<dyn ClientConfig> {
    let key = KeyPair::generate().expect("ring can create keys");
    let params = CertificateParams::new([server_name(node)]).expect("a valid name");
    let chain = vec![params.self_signed(&key).expect("valid parameters").der().clone()];
    let secret = PrivatePkcs8KeyDer::from(key.serialize_der()).into();
    client(|config| config.with_client_auth_cert(chain, secret).expect("key should match the certificate"))
}

type Builder = rustls::ConfigBuilder<rustls::ClientConfig, rustls::client::WantsClientCert>;

fn client(finish: impl FnOnce(Builder) -> rustls::ClientConfig) -> Arc<dyn ClientConfig> {
    #[expect(deprecated, reason = "the nodes use the same provider")]
    let provider = Arc::new(ring::default_provider());
    let builder = rustls::ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])
        .expect("ring supports TLS 1.3")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyCertificate(provider)));
    let mut config = finish(builder);
    config.alpn_protocols = vec![ALPN.to_vec()];
    Arc::new(QuicClientConfig::try_from(config).expect("ring supports AES-128-GCM"))
}

/// Accepts every server certificate.
#[derive(Debug)]
struct AnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("QUIC has TLS 1.3 only".into()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.0.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
