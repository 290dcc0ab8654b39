//! Reads a node's ID from its certificate, for clients that only know its address.

use std::sync::{Arc, OnceLock};

use rumormill_protocol::NodeId;
use rustls::{
    CertificateError, DigitallySignedStruct, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
};

use crate::{parse_server_name, server_name};

/// A certificate verifier that records which node the certificate names and then aborts the handshake.
///
/// The server never gets to prove that it owns the certificate, so the ID is only a hint.
#[derive(Debug)]
pub struct NameReader {
    verifier: Arc<WebPkiServerVerifier>,
    outcome: OnceLock<Result<NodeId, BadCertificate>>,
}

/// Why the server's certificate was rejected.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub enum BadCertificate {
    /// Another authority issued it.
    #[error("wrong cluster key: its certificate was issued with a different key file")]
    WrongKey,
    /// It isn't valid now. Our certificates span centuries, so the local clock must be wrong.
    #[error("this host's clock is too far off to verify certificates; set the date and time")]
    WrongClock,
}

const ABORT: rustls::Error =
    rustls::Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure);

impl NameReader {
    pub(super) const fn new(verifier: Arc<WebPkiServerVerifier>) -> Self {
        Self { verifier, outcome: OnceLock::new() }
    }

    /// Returns the server's ID, or `None` if no certificate has arrived.
    pub fn outcome(&self) -> Option<Result<NodeId, BadCertificate>> {
        self.outcome.get().copied()
    }

    fn read(&self, certificate: &CertificateDer<'_>, now: UnixTime) -> Result<NodeId, BadCertificate> {
        let node = named_node(certificate).ok_or(BadCertificate::WrongKey)?;
        let name = ServerName::try_from(server_name(node)).map_err(|_| BadCertificate::WrongKey)?;
        match self.verifier.verify_server_cert(certificate, &[], &name, &[], now) {
            Ok(_) => Ok(node),
            Err(rustls::Error::InvalidCertificate(
                CertificateError::NotValidYetContext { .. } | CertificateError::ExpiredContext { .. },
            )) => Err(BadCertificate::WrongClock),
            Err(_) => Err(BadCertificate::WrongKey),
        }
    }
}

impl ServerCertVerifier for NameReader {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.outcome.get_or_init(|| self.read(certificate, now));
        Err(ABORT)
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(ABORT)
    }

    fn verify_tls13_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(ABORT)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}

/// Returns `None` unless the certificate has exactly one name and that name is a node's.
pub(super) fn named_node(certificate: &CertificateDer<'_>) -> Option<NodeId> {
    let certificate = webpki::EndEntityCert::try_from(certificate).ok()?;
    let mut names = certificate.valid_dns_names();
    let node = parse_server_name(names.next()?)?;
    names.next().is_none().then_some(node)
}
