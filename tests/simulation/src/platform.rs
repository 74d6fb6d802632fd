//! A simulated platform that gives its machines an identity, in the form of Google's tokens.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use rcgen::{KeyPair, PKCS_ED25519, SigningKey as _};
use serde_json::json;

use crate::clock;

/// The host name of the metadata service.
pub const HOST: &str = "metadata.example";
/// Machines get these service accounts in turn, so that names pass from one rule to another.
pub const ACCOUNTS: [&str; 2] = ["web@shop.example", "db@shop.example"];
/// Machines from this number on have a service account that no rule admits.
pub const STRANGERS: usize = 1_000_000;

/// The issuer of identity tokens.
#[derive(Debug)]
pub struct Platform(KeyPair);

impl Platform {
    /// An issuer with a new key.
    pub fn new() -> Self {
        Self(KeyPair::generate_for(&PKCS_ED25519).unwrap())
    }

    /// The key that verifies its tokens.
    pub fn public_key_pem(&self) -> String {
        self.0.public_key_pem()
    }

    /// The token of a machine. Its times are right, whatever the machine's clock shows.
    pub fn token(&self, instance: usize, audience: &str) -> String {
        let (now, id) = (clock::true_ms() / 1_000, instance.to_string());
        let engine = json!({"project_id": "shop", "instance_id": id, "instance_name": id});
        let account = match instance {
            STRANGERS.. => "stranger@shop.example",
            _ => ACCOUNTS[instance % ACCOUNTS.len()],
        };
        let claims = json!({
            "iss": "https://accounts.google.com",
            "aud": audience,
            "iat": now,
            "exp": now + 3_600,
            "email": account,
            "google": {"compute_engine": engine},
        });
        let parts = [json!({"alg": "EdDSA"}), claims].map(|it| BASE64.encode(it.to_string()));
        let message = parts.join(".");
        let signature = self.0.sign(message.as_bytes()).unwrap();
        format!("{message}.{}", BASE64.encode(signature))
    }
}
