//! The sender of a request, and the tokens that an agent uses for requests without one.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};

/// Begins a [digest](Secret::digest_of). No token's real secret does, because those are UUIDs.
const DIGEST_PREFIX: &str = "sha256:";

/// Text that never appears in `Debug` output, such as a token's secret.
#[derive(Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Secret(Arc<str>);

impl Secret {
    /// No digest sorts before this text.
    pub const LOWEST_DIGEST: &str = DIGEST_PREFIX;

    pub fn expose(&self) -> &str {
        &self.0
    }

    /// What is stored in place of a token's secret that nobody may read back.
    pub fn digest_of(secret: &str) -> Self {
        let hex = HEXLOWER.encode(digest(&SHA256, secret.as_bytes()).as_ref());
        Self(format!("{DIGEST_PREFIX}{hex}").into())
    }

    pub fn is_digest(&self) -> bool {
        self.0.starts_with(DIGEST_PREFIX)
    }
}

impl PartialEq<str> for Secret {
    /// Compares hashes, so that the time tells nothing about a common prefix.
    fn eq(&self, other: &str) -> bool {
        let hash = |text: &str| digest(&SHA256, text.as_bytes());
        hash(&self.0).as_ref() == hash(other).as_ref()
    }
}

impl From<&str> for Secret {
    fn from(text: &str) -> Self {
        Self(text.into())
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("****")
    }
}

/// The sender of a request. The default has no token.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct ApiCaller {
    pub token: Option<Secret>,
    /// Set by an agent that denies by default. A server that enforces no ACLs refuses such a
    /// request, so that the agent's API is never open by mistake.
    pub needs_acls: bool,
    /// Which of the agent's tokens applies if the caller has none.
    #[serde(skip)]
    pub setting: TokenSetting,
    /// Whether a server asks on its own behalf. It may read the status of the other servers. The
    /// receiver believes this only of a peer that may also send raft messages, or for a
    /// [`Pass`](super::Pass) of one that has a server's certificate.
    pub is_server: bool,
    /// The datacenter that the request is for, unless it is the own one. It travels as a prefix of
    /// its own, so whatever is keyed by the encoded caller must add it.
    #[serde(skip)]
    pub datacenter: Option<Arc<str>>,
    /// Whether a server that cannot reach that datacenter has passed the request on. It is not
    /// passed on again.
    #[serde(skip)]
    pub is_detour: bool,
    /// At a server, the node whose agent has sent the request, unless that is the server itself. It
    /// travels after the request, where a reader may skip it.
    #[serde(skip)]
    pub origin: Option<ecow::EcoString>,
    /// It travels after `origin`, and only the audit log reads it.
    #[serde(skip)]
    pub initiator: Initiator,
    /// For a write of an agent's catalog sync, the epoch that the leader has issued to that agent. It
    /// travels after `initiator`.
    #[serde(skip)]
    pub sync_epoch: Option<u64>,
    /// Set by a server that denies by default, so that a leader that allows by default does not open
    /// that server's API. It travels after `sync_epoch`.
    #[serde(skip)]
    pub forces_deny: bool,
    /// Whether the administrator's socket lets the caller pass this agent's own checks. It never travels.
    #[serde(skip)]
    pub is_administrator: bool,
}

/// What has made an agent send a request, according to that agent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Initiator {
    /// The agent's own work, or a client of a unix socket.
    #[default]
    Unknown,
    /// A client of the HTTP API at this address.
    Client(IpAddr),
    /// The agent copies its services to the catalog. It uses stored tokens, whoever made the change.
    CatalogSync,
    /// This user of the machine, through the administrator's socket.
    User(ecow::EcoString),
}

impl ApiCaller {
    /// The caller with this token; without one if it is empty.
    pub fn with_token(token: &str) -> Self {
        Self {
            token: (!token.is_empty()).then(|| token.into()),
            ..Self::default()
        }
    }

    /// The agent itself, with the token of this setting.
    pub fn of(setting: TokenSetting) -> Self {
        Self {
            setting,
            ..Self::default()
        }
    }

    /// A server that asks another server for its own purposes.
    pub fn server() -> Self {
        Self {
            is_server: true,
            ..Self::default()
        }
    }

    /// The same caller, with requests for this datacenter.
    pub fn in_datacenter(self, name: &str) -> Self {
        Self {
            datacenter: Some(name.into()),
            ..self
        }
    }

    /// A caller with another token, or none, to which the restrictions of this one still apply.
    pub fn with_other_token(&self, token: &str) -> Self {
        Self {
            forces_deny: self.forces_deny,
            ..Self::with_token(token)
        }
    }

    pub fn initiated_by(self, initiator: Initiator) -> Self {
        Self { initiator, ..self }
    }

    pub const fn is_anonymous(&self) -> bool {
        self.token.is_none()
    }

    /// Whether the caller shows a token other than the anonymous one, whose secret is public. Only
    /// such a caller learns that a result hides something, or anyone could spell out hidden names.
    pub fn has_secret(&self) -> bool {
        !matches!(self.secret(), "" | super::object::ANONYMOUS_SECRET)
    }

    /// Whether a server must be told more than that the caller is anonymous.
    pub const fn is_sent(&self) -> bool {
        self.token.is_some() || self.needs_acls || self.is_server
    }

    /// The token; empty if there is none.
    pub fn secret(&self) -> &str {
        self.token.as_ref().map_or("", Secret::expose)
    }
}

/// A setting in `acl.tokens`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum TokenSetting {
    #[default]
    Default,
    Agent,
    AgentRecovery,
    ConfigFile,
    /// Like `ConfigFile`, for a definition that the node's enrolment grants.
    Granted,
    Dns,
    /// Like `Dns`, for a machine that the agent does not answer with its issued token.
    RemoteDns,
    Replication,
}

impl TokenSetting {
    /// Parses the name in `PUT /v1/agent/token/NAME`, or one of its former spellings.
    pub fn parse(name: &str) -> Option<Self> {
        Some(match name {
            "default" | "acl_token" => Self::Default,
            "agent" | "acl_agent_token" => Self::Agent,
            "agent_recovery" | "agent_master" | "acl_agent_master_token" => Self::AgentRecovery,
            "config_file_service_registration" => Self::ConfigFile,
            "dns" => Self::Dns,
            "replication" | "acl_replication_token" => Self::Replication,
            _ => return None,
        })
    }

    pub const fn is_for_files(self) -> bool {
        matches!(self, Self::ConfigFile | Self::Granted)
    }

    pub const fn is_for_dns(self) -> bool {
        matches!(self, Self::Dns | Self::RemoteDns)
    }

    /// The name after `acl.tokens.`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::Agent => "agent",
            Self::AgentRecovery => "agent_recovery",
            Self::ConfigFile | Self::Granted => "config_file_service_registration",
            Self::Dns | Self::RemoteDns => "dns",
            Self::Replication => "replication",
        }
    }
}

/// The tokens of an agent.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AgentTokens {
    pub default: Option<Secret>,
    pub agent: Option<Secret>,
    pub agent_recovery: Option<Secret>,
    pub config_file: Option<Secret>,
    pub dns: Option<Secret>,
    pub replication: Option<Secret>,
    /// The token that an enrolment has issued.
    pub issued: Option<Secret>,
}

impl AgentTokens {
    /// Sets a token; an empty one removes it.
    pub fn set(&mut self, setting: TokenSetting, token: &str) {
        *match setting {
            TokenSetting::Default => &mut self.default,
            TokenSetting::Agent => &mut self.agent,
            TokenSetting::AgentRecovery => &mut self.agent_recovery,
            TokenSetting::ConfigFile | TokenSetting::Granted => &mut self.config_file,
            TokenSetting::Dns | TokenSetting::RemoteDns => &mut self.dns,
            TokenSetting::Replication => &mut self.replication,
        } = ApiCaller::with_token(token).token;
    }

    pub const fn get(&self, setting: TokenSetting) -> Option<&Secret> {
        match setting {
            TokenSetting::Default => self.default.as_ref(),
            TokenSetting::Agent => self.agent.as_ref(),
            TokenSetting::AgentRecovery => self.agent_recovery.as_ref(),
            TokenSetting::ConfigFile | TokenSetting::Granted => self.config_file.as_ref(),
            TokenSetting::Dns | TokenSetting::RemoteDns => self.dns.as_ref(),
            TokenSetting::Replication => self.replication.as_ref(),
        }
    }

    /// The caller's own token, or else that of its setting, or else the default token.
    pub fn token_of<'a>(&'a self, caller: &'a ApiCaller) -> Option<&'a Secret> {
        let configured = match caller.setting {
            TokenSetting::Agent => &self.agent,
            TokenSetting::Granted if self.config_file.is_none() => &self.issued,
            TokenSetting::ConfigFile | TokenSetting::Granted => &self.config_file,
            TokenSetting::RemoteDns if self.dns == self.issued => &None,
            TokenSetting::Dns | TokenSetting::RemoteDns => &self.dns,
            TokenSetting::Default | TokenSetting::AgentRecovery | TokenSetting::Replication => {
                &None
            }
        };
        let candidates = [&caller.token, configured, &self.default];
        candidates.into_iter().flatten().next()
    }

    /// The caller with the token of [`Self::token_of`].
    pub fn identify(&self, caller: &ApiCaller) -> ApiCaller {
        ApiCaller {
            token: self.token_of(caller).cloned(),
            datacenter: caller.datacenter.clone(),
            origin: caller.origin.clone(),
            initiator: caller.initiator.clone(),
            ..*caller
        }
    }
}
