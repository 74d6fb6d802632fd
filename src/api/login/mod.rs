//! Verifies proofs of identity: a JWT, the token of a Kubernetes service account, a signed
//! request to AWS, or the token and attested document of an Azure VM.
//!
//! A [`Verifier`] turns a proof into [`Claims`]. What those claims may do is decided elsewhere. A
//! proof is a secret and never appears in an error. It never chooses a key or an arbitrary host.

mod aws;
mod azure;
mod claims;
mod fetch;
mod jwt;
mod kubernetes;
mod outages;
#[cfg(test)]
mod tests;

use std::fmt;

use serde_json::Value;

pub use aws::sign::Signer;
pub use aws_credential_types::Credentials;
pub use azure::AzureProof;
pub use claims::Claims;

use quorate_base::types::Loose;

/// Maximum size of a proof, in bytes. Azure's tokens with 200 groups have about 12 KiB.
const BEARER_BYTES_MAX: usize = 32 << 10;

/// Why a proof gave no claims.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize, thiserror::Error)]
pub enum Failure {
    /// The proof is invalid, or its identity is not trusted.
    #[error("{0}")]
    Refused(String),
    /// The service that verifies the proof gave no usable response. A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// That service asks its callers to slow down.
    #[error("{0}")]
    Throttled(String),
}

impl Failure {
    /// Whether the proof itself is the problem.
    pub const fn is_refusal(&self) -> bool {
        matches!(self, Self::Refused(_))
    }
}

fn refused(reason: impl Into<String>) -> Failure {
    Failure::Refused(reason.into())
}

/// The verifier of one auth method. Keep it between logins: it caches keys and connections.
pub struct Verifier(Method);

enum Method {
    Jwt(Box<jwt::Jwt>),
    Kubernetes(Box<kubernetes::Kubernetes>),
    Aws(Box<aws::Aws>),
    Azure(Box<azure::Azure>),
}

impl Verifier {
    /// Creates a verifier from the `Type` and `Config` of an auth method. Does no I/O.
    ///
    /// # Errors
    /// The type is unknown, or a field is missing, invalid or unknown.
    pub fn new(kind: &str, config: &Value) -> Result<Self, String> {
        Self::parse(kind, config, false)
    }

    /// Like [`Self::new`], for a rule in the server's own configuration. A JWT needs `exp`. AWS
    /// accepts every principal, so the caller must check the claims. Kubernetes takes `Audience`,
    /// reads the reviewer's token from `TokenFile`, and ignores annotations. The type `azure`
    /// exists only here.
    pub fn for_enrolment(kind: &str, config: &Value) -> Result<Self, String> {
        Self::parse(kind, config, true)
    }

    fn parse(kind: &str, config: &Value, is_enrolment: bool) -> Result<Self, String> {
        let mut config = Loose::new(config.clone())?;
        let method = match kind {
            "jwt" => Method::Jwt(jwt::Jwt::new(&mut config, is_enrolment)?.into()),
            "kubernetes" => {
                Method::Kubernetes(kubernetes::Kubernetes::new(&mut config, is_enrolment)?.into())
            }
            "aws-iam" => Method::Aws(aws::Aws::new(&mut config, is_enrolment)?.into()),
            "azure" if is_enrolment => Method::Azure(azure::Azure::new(&mut config)?.into()),
            _ => return Err("the type must be jwt, kubernetes or aws-iam".into()),
        };
        // A misspelt `BoundIssuer` would otherwise trust every issuer.
        let mut remaining = config.remaining();
        match remaining.find(|(_, value)| !quorate_base::types::is_blank(value)) {
            Some((name, _)) => Err(format!("{name:?} is not a setting of {kind}")),
            None => Ok(Self(method)),
        }
    }

    /// Verifies a proof.
    ///
    /// With a `challenge`, the proof must have been made for it. A JWT then has the audience
    /// `<bound audience>/<challenge>`, and a request to AWS has it in a signed header. Azure
    /// needs one. Kubernetes cannot make such a proof.
    ///
    /// # Errors
    /// See [`Failure`].
    pub async fn verify(&self, bearer: &str, challenge: Option<&str>) -> Result<Claims, Failure> {
        if bearer.len() > BEARER_BYTES_MAX {
            return Err(refused(format!(
                "the bearer token is longer than {BEARER_BYTES_MAX} bytes"
            )));
        }
        let (bearer, mut claims) = (bearer.trim(), self.blank_claims());
        match (&self.0, challenge) {
            (Method::Jwt(it), _) => Box::pin(it.verify(bearer, challenge, &mut claims)).await?,
            (Method::Aws(it), _) => Box::pin(it.verify(bearer, challenge, &mut claims)).await?,
            (Method::Azure(it), Some(challenge)) => {
                Box::pin(it.verify(bearer, challenge, &mut claims)).await?;
            }
            (Method::Azure(_), None) => return Err(refused("Azure's proof needs a challenge")),
            (Method::Kubernetes(it), None) => Box::pin(it.verify(bearer, &mut claims)).await?,
            (Method::Kubernetes(_), Some(_)) => {
                return Err(refused("a Kubernetes token cannot hold a challenge"));
            }
        }
        Ok(claims)
    }

    /// Contacts the service that verifies proofs, without a valid proof. `aws_region` chooses the
    /// endpoint of STS, unless one is configured.
    pub async fn reach(&self, aws_region: Option<&str>) -> Result<(), Failure> {
        match &self.0 {
            Method::Jwt(jwt) => jwt.fetch_keys().await,
            Method::Azure(azure) => azure.fetch_keys().await,
            Method::Aws(aws) => aws.reach(aws_region.unwrap_or("us-east-1")).await,
            // Only a review shows whether this server may ask for one.
            Method::Kubernetes(_) => match self.verify("not.a.token", None).await {
                Ok(_) | Err(Failure::Refused(_)) => Ok(()),
                Err(failure) => Err(failure),
            },
        }
    }

    /// Every field that this method can give, empty. For validating selectors and bind names.
    pub fn blank_claims(&self) -> Claims {
        match &self.0 {
            Method::Jwt(it) => it.blank_claims(),
            Method::Kubernetes(_) => Claims::kubernetes(),
            Method::Aws(it) => it.blank_claims(),
            Method::Azure(_) => azure::Azure::blank_claims(),
        }
    }
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").finish_non_exhaustive()
    }
}
