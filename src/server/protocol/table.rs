//! The table of requests: for each, the first version that understands it, its class, and the right
//! that it needs. The match has no wildcard, so a new request does not compile without its row.

use quorate_api::enrolment::Operation;
use quorate_api::{Edit, Replication};
use quorate_base::acl::Level::{self, Read, Write};
use quorate_base::acl::Resource::{self, Acl, Keyring, Operator};
use quorate_state::releases::{V0_9, V0_10, query_since};
use quorate_state::{Command, Version};

use super::Request;
use super::wan::{Part, WanRequest};

/// What the table says about one request.
#[derive(Debug, Clone, Copy)]
pub struct Row {
    /// The first version that understands the request.
    pub since: Version,
    pub class: Class,
    pub right: Right,
    /// For a change, how the caller finds out whether it was made. `None` if it is safe to repeat.
    pub how_to_verify: Option<&'static str>,
}

/// Which server answers a request, and from where it may come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// It is about the receiver itself, so it is never forwarded. Only its own cluster may ask.
    Direct,
    /// It is forwarded to the leader if necessary. Only the own cluster may ask.
    Internal,
    /// It may also come from a linked datacenter.
    Control,
    /// It may also come from a linked datacenter, and depends on what users have stored. A server
    /// whose state may be replaced by a restore does not answer it.
    Data,
}

/// Who may send a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Right {
    /// Every agent that may connect. This is an agent's own work, so no rate limit counts it.
    Agent,
    /// Like `Agent`, but only a server. Where certificates are verified, it needs a server's.
    Server,
    /// Like `Server`, or a node whose certificate comes from its enrolment.
    ServerOrEnrolled,
    /// Every caller, even one with an invalid token.
    Anyone,
    /// A token with this rule.
    Rule(Resource, Level),
    /// Another server, or a token with this rule.
    ServerOrRule(Resource, Level),
    /// Every valid token.
    Token,
    /// Another server, or every valid token.
    ServerOrToken,
    /// A token that may access the keys, nodes or other objects that the request names.
    Content,
}

impl Request {
    /// The request's row in the table.
    #[rustfmt::skip]
    #[expect(clippy::match_same_arms, reason = "each row has its own reason")]
    pub fn row(&self) -> Row {
        use Class::{Control, Data, Direct, Internal};
        use Right::{Agent, Anyone, Content, Rule, Server, ServerOrEnrolled, ServerOrRule, ServerOrToken, Token};

        const ACLS: Option<&str> = Some("list the tokens or other ACL objects that it concerns");
        const COPY: Option<&str> = Some("run `quorate acl replication status`");
        const GROUPS: Option<&str> = Some("list the groups with `quorate secure-join groups`");
        const JOINS: Option<&str> = Some("list the join tokens, nodes or CAs with `quorate secure-join`");
        const PARTIAL: Option<&str> = Some("discard the partial snapshot");
        const VOTERS: Option<&str> = Some("check the raft configuration");

        let (since, class, right, how_to_verify) = match self {
            Self::Raft(_)
            | Self::Founding(_)
            | Self::BackupView
            | Self::CheckStore
            | Self::OwnAddresses(_)
            | Self::Stopping(_)
            | Self::AdmittedServers
            | Self::Survivor
            | Self::SurvivorStep(..)      => (V0_9, Direct, Server, None),
            Self::RecordLoss(_)           => (V0_10, Direct, Server, None),
            Self::Summary
            | Self::Yield(_)              => (V0_10, Direct, Server, None),
            // The handlers of `Why` and `Report` decide how much each sender gets.
            Self::Why
            | Self::Report(_)
            | Self::Predecessors
            | Self::Time                  => (V0_9, Direct, Agent, None),
            Self::GossipKeys              => (V0_9, Direct, ServerOrEnrolled, None),
            Self::AdmitServers(_)         => (V0_9, Direct, Rule(Operator, Write), None),
            // It affects only the writes of the node that asks.
            Self::SyncEpoch               => (V0_9, Internal, Agent, None),
            // No limit or missing right may suppress a line of the audit log.
            Self::Audit(_)                => (V0_9, Control, Agent, None),

            // The leader checks the command's own version against the cluster version.
            Self::Write(command)          => (V0_9, Data, Content, Some(how_to_verify(command))),
            Self::Read(read)              => (query_since(&read.query), Data, Content, None),
            Self::Select(select)          => (select.selection.plain_query().map_or(V0_9, query_since), Data, Content, None),
            Self::StreamKeys(_)           => (V0_9, Data, Content, None),
            Self::RenewSession(_)         => (V0_9, Data, Content, None),
            // A snapshot holds all secrets.
            Self::SaveSnapshot(_)         => (V0_9, Data, Rule(Acl, Write), None),
            // Only the caller that was admitted knows the random id.
            Self::Chunk { .. }
            | Self::SnapshotChunk(_)      => (V0_9, Control, Anyone, None),

            Self::Leader | Self::Peers    => (V0_9, Control, Anyone, None),
            Self::Removal(_)              => (V0_9, Internal, Anyone, None),
            Self::RaftConfiguration { .. }
            | Self::Limits(_)             => (V0_9, Control, ServerOrRule(Operator, Read), None),
            Self::Autopilot
            | Self::Backups
            | Self::Warnings
            | Self::Fleet(_)              => (V0_9, Control, Rule(Operator, Read), None),
            Self::RemovePeer(_)
            | Self::RemoveServer { .. }
            | Self::TransferLeader(_)     => (V0_9, Control, Rule(Operator, Write), VOTERS),

            Self::Resolve(None)           => (V0_9, Control, ServerOrToken, None),
            Self::Resolve(Some(_))        => (V0_9, Control, Rule(Acl, Read), None),
            Self::Acl(Edit::Bootstrap(_) | Edit::Login { .. })
                                          => (V0_9, Data, Anyone, ACLS),
            Self::Acl(Edit::Logout)       => (V0_9, Data, Token, ACLS),
            Self::Acl(_)                  => (V0_9, Data, Rule(Acl, Write), ACLS),
            // It carries its own token, which decides how much it gets.
            Self::PullAcls(_)
            | Self::AskPrimary(_)         => (V0_9, Data, Anyone, None),
            Self::Replication(Replication::Status | Replication::Setting)
                                          => (V0_9, Control, Anyone, None),
            Self::Replication(Replication::Accept)
                                          => (V0_9, Control, Rule(Acl, Write), COPY),

            Self::Enrolment(operation) => match operation {
                Operation::Roots
                | Operation::Digests
                | Operation::HasOtherCas(..) => (V0_9, Internal, Anyone, None),
                Operation::Verify { .. }
                | Operation::Relay(_)     => (V0_9, Internal, ServerOrRule(Acl, Read), None),
                Operation::GettingKeys(_) => (V0_9, Internal, Rule(Keyring, Read), None),
                Operation::Nodes
                | Operation::Tokens       => (V0_9, Internal, Rule(Acl, Read), None),
                Operation::Stage          => (V0_9, Internal, ServerOrRule(Acl, Read), None),
                // Datacenters that share a secret file rotate it together.
                Operation::Status         => (V0_9, Control, Rule(Acl, Read), None),
                Operation::Stages         => (V0_9, Control, Anyone, None),
                Operation::ConfirmReview  => (V0_9, Internal, Rule(Acl, Write), None),
                Operation::Groups         => (V0_9, Internal, Rule(Acl, Read), None),
                Operation::Admit(..)
                | Operation::DeleteGroup(_) => (V0_9, Internal, Rule(Acl, Write), GROUPS),
                // Enrolment decides who gets a token.
                Operation::RotateCa
                | Operation::Revoke(_)
                | Operation::RevokeName(_)
                | Operation::FreeName(_)
                | Operation::FreeMachine(_)
                | Operation::Forget(_)
                | Operation::ForgetGone
                | Operation::CreateToken { .. }
                | Operation::CreateGrantingToken { .. }
                | Operation::DeleteToken(_) => (V0_9, Internal, Rule(Acl, Write), JOINS),
            },

            // Each request for a snapshot's chunk moves on to the next.
            Self::Wan(WanRequest::Relay(relay)) if matches!(relay.1, Part::Snapshot(_))
                                          => (V0_9, Control, Agent, PARTIAL),
            // These only route other requests, which are checked by their own rows.
            Self::Wan(_)
            | Self::To(_)
            | Self::From(_)               => (V0_9, Control, Agent, None),
        };
        Row { since, class, right, how_to_verify }
    }

    /// Whether the request changes something, so that repeating it may do harm.
    pub fn is_change(&self) -> bool {
        self.row().how_to_verify.is_some()
    }
}

impl Right {
    /// Whether the connection alone decides, so that no token is looked up.
    pub(crate) const fn is_of_connection(self) -> bool {
        matches!(self, Self::Agent | Self::Server | Self::ServerOrEnrolled)
    }

    /// Whether the sender needs no token. `is_server` says that it has been recognised as a server.
    pub(crate) const fn is_open(self, is_server: bool) -> bool {
        match self {
            Self::Agent | Self::Server | Self::ServerOrEnrolled | Self::Anyone => true,
            Self::ServerOrRule(..) | Self::ServerOrToken => is_server,
            Self::Rule(..) | Self::Token | Self::Content => false,
        }
    }
}

const fn how_to_verify(command: &Command) -> &'static str {
    match command {
        Command::KvSet { .. }
        | Command::KvDelete { .. }
        | Command::KvDeleteTree { .. }
        | Command::KvLock { .. } => "read the key",
        Command::Register(_) | Command::Deregister(_) => "read the node from the catalog",
        Command::BeginSession(_) | Command::EndSession(_) => "list the sessions",
        Command::Prepared(_) => "list the prepared queries",
        Command::FireEvent(_) => "list the events",
        _ => "read what it would have changed",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_that_skips_the_tokens_neither_reads_nor_changes_stored_data() {
        let all = quorate_formats::samples::<Request>();
        assert!(all.len() > 40);
        for (label, request) in all {
            let row = request.row();
            let is_agents_own = row.right.is_of_connection();
            let is_relay = request.is_relay();
            assert!(!is_agents_own || row.class != Class::Data, "{label}");
            assert!(
                !is_agents_own || !request.is_change() || is_relay,
                "{label}"
            );
            // Only the server port checks a certificate, and it sees no request of the own agent.
            assert!(
                !is_agents_own || row.right == Right::Agent || row.class == Class::Direct,
                "{label}"
            );
        }
    }
}
