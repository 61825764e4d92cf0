//! TLS 1.3 with raw public keys (RFC 7250). There are no names, certificate authorities or dates: a
//! peer is accepted if it proves that it holds the private key for the public key in the request.

use std::sync::Arc;

use rustls::client::AlwaysResolvesClientRawPublicKeys;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring as provider, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{
    CertificateDer, PrivatePkcs8KeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{AlwaysResolvesServerRawPublicKeys, NoServerSessionStorage};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error,
    PeerIncompatible, ServerConfig, SignatureScheme,
};

use super::event::FaultKind;
use super::fault::Fault;
use super::key::{PrivateKey, PublicKey};

/// Accepts exactly one public key.
#[derive(Debug)]
struct PinnedKeyVerifier {
    spki: Vec<u8>,
    provider: Arc<CryptoProvider>,
}

impl PinnedKeyVerifier {
    fn verify_key(&self, presented: &CertificateDer<'_>) -> Result<(), Error> {
        if presented.as_ref() == self.spki {
            Ok(())
        } else {
            Err(CertificateError::ApplicationVerificationFailure.into())
        }
    }

    fn verify_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = SubjectPublicKeyInfoDer::from(key.as_ref());
        verify_tls13_signature_with_raw_key(
            message,
            &key,
            signature,
            &self.provider.signature_verification_algorithms,
        )
    }
}

/// Only TLS 1.3 is enabled, so no TLS 1.2 signature can be valid.
fn only_tls13() -> Result<HandshakeSignatureValid, Error> {
    Err(PeerIncompatible::Tls12NotOffered.into())
}

impl ServerCertVerifier for PinnedKeyVerifier {
    fn verify_server_cert(
        &self,
        presented: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify_key(presented)
            .map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        only_tls13()
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signature(message, key, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

impl ClientCertVerifier for PinnedKeyVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        presented: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify_key(presented)
            .map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        only_tls13()
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signature(message, key, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

fn invalid_keys(error: &Error) -> Fault {
    Fault::new(
        FaultKind::Request,
        format!("invalid keys in the request: {error}"),
    )
}

/// AES-128 first, the fastest with AES instructions: encryption must not be slower than the disk.
/// `ChaCha20` is for machines without them.
#[expect(
    deprecated,
    reason = "the post-quantum provider needs a second, large C library in every copy of the mover"
)]
fn crypto() -> Arc<CryptoProvider> {
    let suites = vec![
        provider::cipher_suite::TLS13_AES_128_GCM_SHA256,
        provider::cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
    ];
    Arc::new(CryptoProvider {
        cipher_suites: suites,
        ..provider::default_provider()
    })
}

fn certified_key(key: &PrivateKey) -> Result<Arc<CertifiedKey>, Fault> {
    let document = PrivatePkcs8KeyDer::from(key.pkcs8().to_vec());
    let signer = provider::sign::any_eddsa_type(&document).map_err(|error| invalid_keys(&error))?;
    let public = signer
        .public_key()
        .map(|spki| CertificateDer::from(spki.as_ref().to_vec()));
    let public = public.ok_or_else(|| {
        Fault::new(
            FaultKind::Request,
            "the key pair in the request has no public key",
        )
    })?;
    Ok(Arc::new(CertifiedKey::new(vec![public], signer)))
}

/// Returns the TLS configuration of the sender.
pub(super) fn client(key: &PrivateKey, peer: &PublicKey) -> Result<Arc<ClientConfig>, Fault> {
    let provider = crypto();
    let pinned = Arc::new(PinnedKeyVerifier {
        spki: peer.spki(),
        provider: Arc::clone(&provider),
    });
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])
        .map_err(|error| invalid_keys(&error))?
        .dangerous()
        .with_custom_certificate_verifier(pinned)
        .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(
            certified_key(key)?,
        )));
    config.resumption = rustls::client::Resumption::disabled();
    config.enable_sni = false;
    Ok(Arc::new(config))
}

/// Returns the TLS configuration of the receiver.
pub(super) fn server(key: &PrivateKey, peer: &PublicKey) -> Result<Arc<ServerConfig>, Fault> {
    let provider = crypto();
    let pinned = Arc::new(PinnedKeyVerifier {
        spki: peer.spki(),
        provider: Arc::clone(&provider),
    });
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])
        .map_err(|error| invalid_keys(&error))?
        .with_client_cert_verifier(pinned)
        .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(
            certified_key(key)?,
        )));
    config.session_storage = Arc::new(NoServerSessionStorage {});
    // A session ticket would be unrequested data, which the sender treats as a failure of the
    // receiver.
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}
