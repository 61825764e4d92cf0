//! One-time keys: each mover has its own key pair and trusts only the public key of the other one.
//!
//! The plugin generates both pairs for one session and passes them over exec stdin. They are never
//! written anywhere.

use std::fmt;

use ring::rand::SystemRandom;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// DER prefix of the 32 bytes of an Ed25519 key in a `SubjectPublicKeyInfo` (RFC 8410).
const SPKI_HEAD: [u8; 12] = [
    0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00,
];

/// An Ed25519 public key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PublicKey([u8; 32]);

/// An Ed25519 private key as PKCS #8. `{:?}` does not print it.
#[derive(Clone, PartialEq, Eq)]
pub struct PrivateKey(Vec<u8>);

/// The system's random number generator failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot generate a key: the system's random number generator failed")]
pub struct NoRandomness;

/// The key pair of one mover for one session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyPair {
    /// The private key, for this mover only.
    pub private: PrivateKey,
    /// The public key, for the other mover.
    pub public: PublicKey,
}

impl KeyPair {
    /// Generates a new pair.
    pub fn generate() -> Result<Self, NoRandomness> {
        let document =
            Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).map_err(|_| NoRandomness)?;
        let private = PrivateKey(document.as_ref().to_vec());
        let public = private.public().ok_or(NoRandomness)?;
        Ok(Self { private, public })
    }
}

impl PrivateKey {
    /// Returns the PKCS #8 document.
    pub fn pkcs8(&self) -> &[u8] {
        &self.0
    }

    fn public(&self) -> Option<PublicKey> {
        let pair = Ed25519KeyPair::from_pkcs8(&self.0).ok()?;
        Some(PublicKey(pair.public_key().as_ref().try_into().ok()?))
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PrivateKey(hidden)")
    }
}

impl PublicKey {
    /// Returns the key as a `SubjectPublicKeyInfo`, the form in which TLS carries raw public keys
    /// (RFC 7250).
    pub fn spki(&self) -> Vec<u8> {
        [SPKI_HEAD.as_slice(), &self.0].concat()
    }
}

impl Serialize for PublicKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&hex::encode(self.0))
    }
}

impl<'de> Deserialize<'de> for PublicKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let bytes = hex::decode(text)
            .ok()
            .and_then(|bytes| bytes.try_into().ok());
        bytes
            .map(Self)
            .ok_or_else(|| de::Error::custom("a public key must have 64 hexadecimal digits"))
    }
}

impl Serialize for PrivateKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&hex::encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for PrivateKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The error must not contain the key: it may end up in a log.
        let key = hex::decode(String::deserialize(deserializer)?)
            .ok()
            .map(Self);
        key.filter(|key| key.public().is_some())
            .ok_or_else(|| de::Error::custom("the private key is not an Ed25519 key as PKCS #8"))
    }
}

#[cfg(test)]
mod tests {
    use super::{KeyPair, PrivateKey, PublicKey};

    #[test]
    fn a_key_pair_survives_json_and_debug_output_hides_it() {
        let pair = KeyPair::generate().unwrap();
        let private = serde_json::to_string(&pair.private).unwrap();
        assert_eq!(
            serde_json::from_str::<PrivateKey>(&private).unwrap(),
            pair.private
        );
        let public = serde_json::to_string(&pair.public).unwrap();
        assert_eq!(
            serde_json::from_str::<PublicKey>(&public).unwrap(),
            pair.public
        );
        assert!(!format!("{pair:?}").contains(&private[1..20]));
        assert_ne!(KeyPair::generate().unwrap().public, pair.public);
        assert_eq!(pair.public.spki().len(), 44);
    }

    #[test]
    fn an_invalid_key_is_refused_and_not_repeated_in_the_error() {
        let error = serde_json::from_str::<PrivateKey>("\"5ec2e7\"")
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("Ed25519") && !error.contains("5ec2e7"),
            "{error}"
        );
        assert!(serde_json::from_str::<PublicKey>("\"00\"").is_err());
    }
}
