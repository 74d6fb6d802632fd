//! The parts of an enrolment that can be tried alone. No proof and no token is sent to anyone.

use futures_util::future::try_join_all;
use quorate_base::acl::Secret;
use quorate_base::host::Stream;
use quorate_base::tls::Fault;
use quorate_base::types::Warning;
use quorate_config::{Platform, ProofKind};
use quorate_directory::Directory;
use quorate_discovery::{AwsSource, Io, aws_region};

use super::exchange::{NO_IDENTITY, NO_TOKEN};
use super::message::Proof;
use super::{AgentToken, Client, JoinFailure, Rules, remedy};

/// The ACL token of a client that only rehearses.
pub struct NoToken;

impl AgentToken for NoToken {
    fn secret(&self) -> String {
        String::new()
    }

    fn set_issued(&self, _token: Option<Secret>) {}
}

impl Client {
    /// Fetches this machine's proof, and describes it. Returns `None` for the agent's ACL token,
    /// which may be set later through the API.
    pub async fn try_proof(&self) -> Result<Option<String>, JoinFailure> {
        let no_token = |error: &str| JoinFailure::local(error).with_remedy(NO_TOKEN);
        let token = self.join_token().await.map_err(|error| no_token(&error))?;
        if token.is_some() {
            return Ok(Some("a join token".to_owned()));
        }
        let proof = self.proof(&rand::random()).await;
        match proof.map_err(|error| JoinFailure::local(error).with_remedy(NO_IDENTITY))? {
            Proof::Platform { name, .. } => Ok(Some(format!("a proof from {name}"))),
            Proof::IntroToken(_) => Ok(Some("an intro token".to_owned())),
            Proof::AclToken(_) => Ok(None),
            _ if self.kind == ProofKind::JoinToken => Err(no_token(
                "secure_join.token_file is missing, or holds no join token",
            )),
            _ => Err(JoinFailure::local(
                "auto_config.intro_token_file cannot be read",
            )),
        }
    }

    /// Authenticates a server as an enrolment does, and closes the connection. Returns `None` if
    /// the join token, which names the CA, cannot be read.
    pub async fn try_handshake(&self, stream: Stream) -> Option<Result<(), Fault>> {
        let mut pins = self.config.enrolment.secure_join.ca_digests.0.clone();
        pins.extend(self.join_token().await.ok()?.map(|token| token.pin));
        Some(self.tls.dial_enrolment(stream, pins).await.map(drop))
    }
}

impl Rules {
    /// Reads the list of each rule with `machines`, and says what each group admits.
    pub async fn read_lists(&self, directory: &Directory) -> Result<Vec<String>, Warning> {
        let mut lines = Vec::new();
        for group in &self.token_groups {
            lines.push(group.rehearse(directory).await?);
        }
        Ok(lines)
    }

    /// Contacts each service that verifies proofs, and returns the names of their platforms.
    pub async fn reach_verifiers(&self, io: &Io) -> Result<Vec<&'static str>, Warning> {
        let mut calls = Vec::new();
        for group in &self.groups {
            calls.push(async move {
                // A client's proof goes to the STS of its region, which is usually the server's too.
                let region = match group.platform {
                    Platform::Aws => aws_region(io, AwsSource::Chain).await.ok(),
                    _ => None,
                };
                let reached = group.verifier.reach(region.as_deref()).await;
                reached.map_err(|failure| {
                    let denial = remedy::unverified(group.platform, failure);
                    Warning::new(
                        denial.failure.to_string(),
                        denial.remedy.unwrap_or_default(),
                    )
                })?;
                Ok::<_, Warning>(group.platform.as_str())
            });
        }
        let mut names = try_join_all(calls).await?;
        if let Some((verifier, _)) = &self.intro {
            let reached = verifier.reach(None).await;
            let advice =
                "Let the servers reach that issuer, or correct `auto_config.authorization`.";
            reached.map_err(|failure| Warning::new(failure.to_string(), advice))?;
            names.push("auto_config");
        }
        Ok(names)
    }
}
