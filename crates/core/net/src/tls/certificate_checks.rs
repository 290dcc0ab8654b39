//! A process-wide cache of verified certificate signatures.
//!
//! Each node presents its certificate to about 8 neighbors, and verifying the CA's signature accounts for a
//! fifth of a handshake's cost. Names, validity periods and handshake signatures are still checked every
//! time.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use rustls::{
    crypto::WebPkiSupportedAlgorithms,
    pki_types::{AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm},
};
use webpki::ring::ED25519;

/// The cache is cleared when it reaches this size.
const MAX_CACHED: usize = 1 << 18;

type Fingerprint = [u8; SHA256_OUTPUT_LEN];

static CACHING_ED25519: CachingVerifier = CachingVerifier { valid: Mutex::new(BTreeSet::new()) };

/// Swaps in the caching verifier for certificates, without changing the schemes offered in a handshake.
pub(super) fn caching_verifier(algorithms: WebPkiSupportedAlgorithms) -> WebPkiSupportedAlgorithms {
    static FOR_CERTIFICATES: [&dyn SignatureVerificationAlgorithm; 1] = [&CACHING_ED25519];
    WebPkiSupportedAlgorithms { all: &FOR_CERTIFICATES, ..algorithms }
}

/// An Ed25519 verifier that caches valid signatures.
#[derive(Debug)]
struct CachingVerifier {
    valid: Mutex<BTreeSet<Fingerprint>>,
}

impl SignatureVerificationAlgorithm for CachingVerifier {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let fingerprint = fingerprint([public_key, message, signature]);
        if self.valid.lock().contains(&fingerprint) {
            return Ok(());
        }
        ED25519.verify_signature(public_key, message, signature)?;

        let mut valid = self.valid.lock();
        if valid.len() >= MAX_CACHED {
            valid.clear();
        }
        valid.insert(fingerprint);
        Ok(())
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        ED25519.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        ED25519.signature_alg_id()
    }
}

fn fingerprint(parts: [&[u8]; 3]) -> Fingerprint {
    let mut hash = Context::new(&SHA256);
    for part in parts {
        hash.update(&(part.len() as u64).to_le_bytes());
        hash.update(part);
    }
    hash.finish().as_ref().try_into().expect("SHA-256 has a fixed output length")
}

#[cfg(test)]
mod tests {
    use ring::signature::{Ed25519KeyPair, KeyPair};

    use super::*;

    #[test]
    fn cached_signature_is_bound_to_its_key_and_message() {
        let [signer, other] =
            [1, 2].map(|seed| Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).expect("32 bytes"));
        let signature = signer.sign(b"n1");
        let is_valid = |key: &Ed25519KeyPair, message: &[u8]| {
            CACHING_ED25519.verify_signature(key.public_key().as_ref(), message, signature.as_ref()).is_ok()
        };

        for _ in 0..2 {
            assert!(is_valid(&signer, b"n1"));
            assert!(!is_valid(&signer, b"n2"));
            assert!(!is_valid(&other, b"n1"));
        }
    }
}
