//! Verifies the proof of an Azure VM, for enrolment only (ADR 42).
//!
//! The proof has two parts. The token of a managed identity says who the VM is, but names no
//! machine and takes no challenge. The attested document names the VM and holds the challenge.

mod document;
mod signer;

use quorate_base::types::Loose;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::jwt::Jwt;
use super::{Claims, Failure, refused};
use document::Signed;
use signer::Trust;

/// The longest nonce that the metadata service takes, in characters.
const NONCE_CHARS: usize = 32;

/// What a VM sends, as JSON.
#[derive(Serialize, Deserialize)]
pub struct AzureProof {
    pub token: String,
    /// The field `signature` of the attested document.
    pub document: String,
}

impl AzureProof {
    /// The part of a challenge that goes into the attested document.
    pub fn nonce(challenge: &str) -> &str {
        challenge.get(..NONCE_CHARS).unwrap_or(challenge)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Attested {
    nonce: String,
    subscription_id: String,
    vm_id: String,
}

pub(super) struct Azure {
    /// One for each version of tokens, because each version has an issuer of its own.
    tokens: Vec<Jwt>,
    trust: Trust,
}

impl Azure {
    pub(super) fn new(config: &mut Loose) -> Result<Self, String> {
        let (issuers, audiences) = (config.texts("Issuers")?, config.texts("Audiences")?);
        let tokens = issuers.iter().map(|issuer| {
            let config = json!({
                "OIDCDiscoveryURL": issuer,
                "BoundAudiences": audiences,
                "ClaimMappings": { "tid": "tenant", "oid": "object_id" },
            });
            Jwt::new(&mut Loose::new(config)?, true)
        });
        Ok(Self {
            tokens: tokens.collect::<Result<_, String>>()?,
            trust: Trust::new(&issuers, &config.text("CACert")?)?,
        })
    }

    pub(super) fn blank_claims() -> Claims {
        let mut claims = Claims::jwt();
        for name in ["tenant", "object_id", "subscription", "id"] {
            claims.declare(&format!("value.{name}"));
        }
        claims
    }

    pub(super) async fn fetch_keys(&self) -> Result<(), Failure> {
        for tokens in &self.tokens {
            tokens.fetch_keys().await?;
        }
        Ok(())
    }

    pub(super) async fn verify(
        &self,
        bearer: &str,
        challenge: &str,
        claims: &mut Claims,
    ) -> Result<(), Failure> {
        let proof: AzureProof = serde_json::from_str(bearer)
            .map_err(|_quotes_it| refused("the proof has no attested document"))?;
        // First, so that only an identity of the tenant can cause a download of certificates.
        let jwt = Jwt::for_issuer_of(&self.tokens, &proof.token);
        let jwt = jwt.ok_or_else(|| refused("no issuer is configured"))?;
        jwt.verify(&proof.token, None, claims).await?;
        let signed = Signed::open(&proof.document)?;
        let attested: Attested = serde_json::from_slice(&signed.content)
            .map_err(|_quotes_it| refused("the attested document names no VM or subscription"))?;
        if attested.nonce != AzureProof::nonce(challenge) {
            return Err(refused(
                "the attested document was not made for this connection",
            ));
        }
        self.trust.check(&signed.certificate).await?;
        claims.set("value.subscription", &attested.subscription_id);
        claims.set("value.id", &attested.vm_id);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;

    #[test]
    fn each_version_of_a_token_gets_the_keys_of_its_issuer() {
        let issuers = ["http://127.0.0.1:1/t/", "http://127.0.0.1:1/t/v2.0"];
        let mut config = Loose::new(json!({ "Issuers": issuers })).unwrap();
        let tokens = Azure::new(&mut config).ok().unwrap().tokens;
        for (issuer, wanted) in [(issuers[0], 0), (issuers[1], 1), ("other", 0)] {
            let payload = URL_SAFE_NO_PAD.encode(json!({ "iss": issuer }).to_string());
            let chosen = Jwt::for_issuer_of(&tokens, &format!("a.{payload}.b")).unwrap();
            let place = tokens.iter().position(|it| std::ptr::eq(it, chosen));
            assert_eq!(place, Some(wanted), "{issuer}");
        }
    }
}
