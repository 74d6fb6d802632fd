//! One enrolment, as the client sees it: finds a server, authenticates it, and only then sends a
//! proof.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use data_encoding::HEXLOWER;
use futures_util::{StreamExt as _, stream};
use quorate_autojoin::why::CHECK_CLOCKS;
use quorate_base::acl::Secret;
use quorate_base::host::{Host, Stream};
use quorate_base::tls::{Channel, Tls};
use quorate_base::types::{Address, Announcement, JoinTokenText, NodeName, Reason};
use quorate_config::{Config, ProofKind};
use quorate_discovery::Io;
use quorate_state::enrolment::ListedMachine;
use rand::seq::SliceRandom as _;
use rcgen::{KeyPair, SigningKey as _};
use tokio::time::{Instant, timeout};

use super::admission::TIMEOUT;
use super::message::{self, Proof, Request, TokenFault};
use super::proof::{self, read_token};
use super::response::{self, Details, Grant, Reply, Response};

/// Timeout for a TCP connection, and for the handshake on it. It allows one lost packet.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The handshake has the first packets that fill a frame.
const STALLED: &str = "the port accepts connections, but this one stalled; if that lasts, large \
    packets may be lost, so compare the MTU (`ping -M do -s 1472 ADDRESS`)";
pub(super) const NO_TOKEN: &str = "Write the group's lasting token, or one from `quorate secure-join token \
    create`, into that file, and let the agent's user read it. The agent keeps trying.";
pub(super) const NO_IDENTITY: &str = "This machine has no cloud identity to show. Attach its instance profile, \
    managed identity or service account, and let the agent reach the metadata service; in Kubernetes, \
    mount the projected token. Outside a cloud, use a join token.";
/// How many addresses are dialled at once. A join source may list many clients, too.
const DIALS_AT_ONCE: usize = 16;

/// Why an enrolment failed.
#[derive(Debug)]
pub struct JoinFailure {
    pub reason: Reason,
    pub error: String,
    /// The server that responded.
    pub server: Option<SocketAddr>,
    /// The addresses that accepted no connection.
    pub silent: Box<[SocketAddr]>,
    /// Whether the leader has decided against this machine.
    pub is_refusal: bool,
    /// What heals it, if this machine or the leader knows the cause.
    pub remedy: Option<Box<str>>,
    /// The name under which a rule would admit this machine.
    pub(super) offered_name: Option<Box<NodeName>>,
    /// When the leader wants this machine to come back.
    pub retry_after: Option<Duration>,
}

impl JoinFailure {
    fn new(reason: Reason, error: impl Display) -> Self {
        Self {
            reason,
            error: error.to_string(),
            server: None,
            silent: Box::default(),
            is_refusal: false,
            remedy: None,
            offered_name: None,
            retry_after: None,
        }
    }

    /// This machine has no proof or key to send.
    pub(super) fn local(error: impl Display) -> Self {
        Self::new(Reason::Credentials, error)
    }

    pub(super) fn with_remedy(mut self, remedy: &str) -> Self {
        self.remedy = Some(remedy.into());
        self
    }
}

/// Who asks to enrol.
pub(super) struct Applicant {
    pub(super) own: Announcement,
    pub(super) key: KeyPair,
    /// The public key and the name of the credentials that it has for another name.
    pub(super) former: Option<(Vec<u8>, NodeName)>,
    /// See [`message::Caller::wants_review`].
    pub(super) wants_review: bool,
    /// As [`Client::join_token`] returns it.
    pub(super) token: Result<Option<JoinTokenText>, String>,
}

/// What an admitted node receives.
pub(super) struct Enrolled {
    pub(super) grant: Grant,
    pub(super) machine: Option<ListedMachine>,
    pub(super) details: Details,
}

/// How a request gets to the leader.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Route {
    Direct,
    Relayed,
}

/// The agent's own ACL token.
pub trait AgentToken: Send + Sync {
    /// Its secret; empty if there is none.
    fn secret(&self) -> String;

    /// Takes the token that the servers issued.
    fn set_issued(&self, token: Option<Secret>);
}

/// What an enrolment needs.
pub struct Client {
    pub kind: ProofKind,
    pub config: Config,
    pub host: Arc<dyn Host>,
    pub io: Io,
    pub tls: Tls,
    pub tokens: Arc<dyn AgentToken>,
    /// The node name in the settings, or else the host name. No rule changes it.
    pub machine: NodeName,
}

impl Client {
    /// The addresses at which the hosts of these gossip addresses may have a server port.
    pub(super) fn server_ports(&self, targets: &[SocketAddr]) -> Vec<SocketAddr> {
        let listed = self.config.enrolment.auto_config.server_addresses.iter();
        let ports = listed.filter_map(|text| text.parse::<Address>().ok()?.port());
        let ports: BTreeSet<u16> = ports.chain([self.config.ports.server]).collect();
        let at = |port| targets.iter().map(move |it| SocketAddr::new(it.ip(), port));
        let unique: BTreeSet<SocketAddr> = ports.into_iter().flat_map(at).collect();
        unique.into_iter().collect()
    }

    /// Tries the servers in the order in which they accept a connection.
    pub(super) async fn enrol(
        &self,
        applicant: &Applicant,
        mut servers: Vec<SocketAddr>,
    ) -> Result<Enrolled, JoinFailure> {
        servers.shuffle(&mut rand::rng());
        let dial = |addr| async move { (addr, Instant::now(), self.connect(addr).await) };
        let dials = stream::iter(servers).map(dial);
        let mut dials = dials.buffer_unordered(DIALS_AT_ONCE);
        let (mut silent, mut worst) = (Vec::new(), None::<JoinFailure>);
        while let Some((addr, dialled_at, mut stream)) = dials.next().await {
            // A server closes a connection that stays idle while another server is asked.
            if stream.is_some() && dialled_at.elapsed() > CONNECT_TIMEOUT {
                stream = self.connect(addr).await;
            }
            let Some(stream) = stream else {
                silent.push(addr);
                continue;
            };
            let mut failure = match self.ask_leader((addr, stream), applicant).await {
                Ok(enrolled) => return Ok(enrolled),
                Err(failure) => failure,
            };
            failure.error = format!("enrol at {addr}: {}", failure.error);
            failure.server = Some(addr);
            // Another server would lead to the same leader. But each must learn of a client without a token.
            if applicant.token.is_ok()
                && matches!(
                    failure.reason,
                    Reason::Credentials | Reason::DiscoveryFailed | Reason::Throttled
                )
            {
                return Err(failure);
            }
            worst.take_if(|it| it.reason == Reason::PeersUnreachable);
            worst.get_or_insert(failure);
        }
        let mut failure = worst.unwrap_or_else(|| {
            let listed: Vec<String> = silent.iter().take(3).map(ToString::to_string).collect();
            let error = format!(
                "enrol: no server port answers, such as {}",
                listed.join(", ")
            );
            JoinFailure::new(Reason::PeersUnreachable, error)
        });
        failure.silent = silent.into();
        Err(failure)
    }

    async fn connect(&self, addr: SocketAddr) -> Option<Stream> {
        timeout(CONNECT_TIMEOUT, self.host.connect(addr))
            .await
            .ok()?
            .ok()
    }

    /// Follows a server's redirect, or else lets that server relay the request.
    async fn ask_leader(
        &self,
        (server, stream): (SocketAddr, Stream),
        applicant: &Applicant,
    ) -> Result<Enrolled, JoinFailure> {
        let mut reply = self.ask(stream, applicant, Route::Direct).await?;
        if let Response::Redirect(leader) = reply.response {
            let silent =
                || JoinFailure::new(Reason::NoLeader, format!("the leader {leader} is silent"));
            let (stream, route) = match self.connect(leader).await {
                Some(stream) => (stream, Route::Direct),
                None => (
                    self.connect(server).await.ok_or_else(silent)?,
                    Route::Relayed,
                ),
            };
            reply = self.ask(stream, applicant, route).await?;
            if route == Route::Relayed && matches!(reply.response, Response::Redirect(_)) {
                return Err(silent());
            }
        }
        let failure = match reply.response {
            Response::Granted(grant) => {
                return Ok(Enrolled {
                    grant: *grant,
                    machine: reply.machine,
                    details: reply.details.unwrap_or_default(),
                });
            }
            Response::Redirect(_) | Response::NoLeader | Response::Pending => {
                JoinFailure::new(Reason::NoLeader, "the servers have no leader")
            }
            Response::Unavailable(reason) if reply.is_throttled => {
                JoinFailure::new(Reason::Throttled, reason)
            }
            Response::Unavailable(reason) => JoinFailure::new(Reason::DiscoveryFailed, reason),
            Response::OtherName(name, reason) => {
                let is_former = applicant.former.is_some() && self.kind == ProofKind::JoinToken;
                let offer = if is_former {
                    "it can go on"
                } else {
                    "a rule admits it"
                };
                let error = format!("refused: {reason}; {offer} as {name}");
                JoinFailure {
                    offered_name: Some(Box::new(name)),
                    ..JoinFailure::new(Reason::Credentials, error)
                }
            }
            Response::Refused(reason) => JoinFailure {
                is_refusal: true,
                ..JoinFailure::new(Reason::Credentials, format!("refused: {reason}"))
            },
        };
        Err(JoinFailure {
            remedy: reply.remedy.map(Box::from),
            retry_after: reply.retry_after,
            ..failure
        })
    }

    async fn ask(
        &self,
        stream: Stream,
        applicant: &Applicant,
        route: Route,
    ) -> Result<Reply, JoinFailure> {
        let broken =
            |error: &dyn ToString| JoinFailure::new(Reason::PeersUnreachable, error.to_string());
        let stalled = |_| broken(&STALLED);
        let token = match &applicant.token {
            Ok(token) => token,
            Err(error) => {
                let introduction = Box::pin(self.introduce(stream, applicant));
                let _repeated_at_the_next_attempt = timeout(HANDSHAKE_TIMEOUT, introduction).await;
                return Err(JoinFailure::local(error).with_remedy(NO_TOKEN));
            }
        };
        let mut pins = self.config.enrolment.secure_join.ca_digests.0.clone();
        pins.extend(token.as_ref().map(|it| it.pin));
        let dial = self.tls.dial_enrolment(stream, pins);
        let channel = timeout(HANDSHAKE_TIMEOUT, dial).await.map_err(stalled)?;
        let mut channel = channel.map_err(|fault| match fault {
            quorate_base::tls::Fault::Interrupted => broken(&fault),
            _ if fault.is_about_dates() => {
                JoinFailure::new(Reason::TlsMismatch, fault).with_remedy(CHECK_CLOCKS)
            }
            _ => JoinFailure::new(Reason::TlsMismatch, fault),
        })?;
        let proof = match token {
            Some(token) => Proof::JoinToken(token.secret),
            None => self
                .proof(&channel.challenge)
                .await
                .map_err(|error| JoinFailure::local(error).with_remedy(NO_IDENTITY))?,
        };
        let exchange = timeout(TIMEOUT, async {
            self.send(&mut channel, applicant, proof, route).await?;
            response::receive(&mut channel.stream).await
        });
        exchange.await.map_err(stalled)?.map_err(|it| broken(&it))
    }

    /// Tells a server that this host is a client, which the bootstrap need not wait for. Without a token
    /// the server cannot be authenticated, so the request has no proof, and the answer is ignored.
    async fn introduce(&self, stream: Stream, applicant: &Applicant) -> Option<()> {
        let mut channel = self.tls.dial_unverified(stream).await.ok()?;
        let sent = self.send(&mut channel, applicant, Proof::Key, Route::Direct);
        sent.await.ok()?;
        // Closing sooner could reset the connection before the server has read the request.
        message::receive_body(&mut channel.stream)
            .await
            .ok()
            .map(drop)
    }

    async fn send(
        &self,
        channel: &mut Channel,
        applicant: &Applicant,
        proof: Proof,
        route: Route,
    ) -> io::Result<()> {
        let Applicant { own, key, .. } = applicant;
        let signature = key.sign(&message::signed_text(&channel.challenge));
        let encrypt = &self.config.enrolment.auto_encrypt;
        let config = &self.config.enrolment.auto_config;
        let request = Request {
            name: own.name.clone(),
            node_id: own.node_id,
            cluster: own.cluster,
            public_key: key.public_key_raw().to_vec(),
            signature: signature.map_err(io::Error::other)?,
            dns_names: [&*encrypt.dns_san, &config.dns_sans].concat(),
            addresses: [&*encrypt.ip_san, &config.ip_sans].concat(),
            proof,
        };
        let (former_key, former_name) = applicant.former.clone().unzip();
        let message = (
            &request,
            own.generation,
            own.gossip_addr.ip(),
            route == Route::Relayed,
            former_key,
            applicant.wants_review,
            former_name,
            self.token_fault().await,
        );
        message::send(&mut channel.stream, &message).await
    }

    /// `None` also if the token's file is gone: a node that is enrolled needs only its key.
    pub(super) async fn join_token(&self) -> Result<Option<JoinTokenText>, String> {
        let settings = &self.config.enrolment.secure_join;
        let (None, Some(path)) = (&settings.token, &settings.token_file) else {
            return Ok(settings.token.clone());
        };
        let text = read_token(path).await;
        let token = text.and_then(|it| {
            it.parse()
                .map_err(|reason| format!("{} {reason}", path.display()))
        });
        match token {
            Err(error) if self.tls.has_no_ca() => Err(error),
            token => Ok(token.ok()),
        }
    }

    /// Tells the servers what is wrong with the token file, because nobody logs in to a client.
    async fn token_fault(&self) -> Option<TokenFault> {
        let path = self.config.enrolment.secure_join.token_file.as_ref()?;
        match (read_token(path).await, tokio::fs::try_exists(path).await) {
            (Ok(text), _) => text
                .parse::<JoinTokenText>()
                .err()
                .map(|_| TokenFault::OtherContent),
            (Err(_), Ok(false)) => Some(TokenFault::Missing),
            (Err(_), _) => Some(TokenFault::Unreadable),
        }
    }

    pub(super) async fn proof(&self, challenge: &[u8; 32]) -> Result<Proof, String> {
        let settings = &self.config.enrolment;
        match self.kind {
            ProofKind::AclToken => Ok(Proof::AclToken(self.tokens.secret())),
            ProofKind::JoinToken => Ok(Proof::Key),
            ProofKind::IntroToken => {
                let it = &settings.auto_config;
                let mut token = self.io.environment().value("CONSUL_INTRO_TOKEN");
                token = token.or_else(|| Some(it.intro_token.as_ref()?.expose().to_owned()));
                if let (None, Some(path)) = (&token, &it.intro_token_file) {
                    token = read_token(path).await.ok();
                }
                Ok(token.map_or(Proof::Key, Proof::IntroToken))
            }
            ProofKind::Platform => {
                let (challenge, now_ms) = (HEXLOWER.encode(challenge), self.host.now_ms());
                let session = proof::aws_session_name(self.machine.as_str());
                Box::pin(proof::of_platform(
                    &settings.secure_join,
                    &self.io.clone().with_aws_session_name(session),
                    &challenge,
                    now_ms,
                ))
                .await
            }
        }
    }
}
