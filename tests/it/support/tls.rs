//! TLS for the servers of the tests: neither kubectl nor the plugin sends a token without it.

use std::sync::{Arc, LazyLock};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::PrivatePkcs8KeyDer;

/// The first byte of a client's greeting.
pub(crate) const HANDSHAKE: u8 = 0x16;

pub(crate) struct Tls {
    /// The certificate of the authority, as PEM.
    pub(crate) authority: String,
    pub(crate) server: Arc<ServerConfig>,
}

pub(crate) static TLS: LazyLock<Tls> = LazyLock::new(|| {
    let mut own = CertificateParams::default();
    own.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    own.distinguished_name.push(DnType::CommonName, "tests");
    let authority = CertifiedIssuer::self_signed(own, KeyPair::generate().unwrap()).unwrap();

    let key = KeyPair::generate().unwrap();
    let names = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let certificate = names.signed_by(&key, &authority).unwrap();
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    #[expect(
        deprecated,
        reason = "the provider of kube is the only one in this build"
    )]
    let server = ServerConfig::builder()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], key.into())
        .unwrap();
    Tls {
        authority: authority.pem(),
        server: Arc::new(server),
    }
});
