//! The list of all reason codes. A code says whether an agent is ready and, if not, why.
//!
//! Codes are stable, because operators, scripts, tests and metric labels rely on them. Their
//! descriptions may change, and are never parsed. The manual page "What the codes mean" is
//! generated from this list.

use std::fmt;
use std::str::FromStr;

/// A group of related reasons why an agent is or is not ready. The manual page "What the codes
/// mean" has one section per group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stage {
    /// Nothing is wrong, or the condition is transient.
    Well,
    /// No other agent was found.
    Finding,
    /// Other agents were found, but they reject this agent or it rejects them.
    Refused,
    /// Servers were found, but the cluster has not been bootstrapped yet.
    Founding,
    /// A cluster exists, but requests cannot be served.
    Serving,
}

impl Stage {
    /// The heading of this category's section in the manual.
    pub const fn heading(self) -> &'static str {
        match self {
            Self::Well => "Normal or temporary states",
            Self::Finding => "No other agent was found",
            Self::Refused => "Others were found, and one side refuses the other",
            Self::Founding => "Servers were found, and there is no cluster yet",
            Self::Serving => "A cluster exists, but cannot serve requests",
        }
    }
}

/// The error returned when parsing an unknown reason code.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not a reason code in this version")]
pub struct ReasonError {
    /// The rejected input.
    pub text: String,
}

macro_rules! reasons {
    ($($name:ident, $stage:ident, $code:literal, $meaning:literal, $advice:literal;)*) => {
        /// Why an agent is or is not ready. See the page "What the codes mean".
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Reason {
            $(#[doc = concat!("`", $code, "`: ", $meaning)] $name,)*
        }

        impl Reason {
            /// All reasons, in the order in which the manual lists them.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// The stable code.
            pub const fn code(self) -> &'static str {
                match self { $(Self::$name => $code,)* }
            }

            /// A one-sentence description, without a trailing full stop.
            pub const fn prose(self) -> &'static str {
                match self { $(Self::$name => $meaning,)* }
            }

            /// What the operator can do.
            pub const fn advice(self) -> &'static str {
                match self { $(Self::$name => $advice,)* }
            }

            /// The reason's category.
            pub const fn stage(self) -> Stage {
                match self { $(Self::$name => Stage::$stage,)* }
            }
        }
    };
}

reasons! {
    Ready, Well, "ready",
        "the agent serves requests",
        "Nothing.";
    Starting, Well, "starting",
        "the agent has just started and has not looked for others yet",
        "Nothing; this lasts less than a second.";
    Looking, Well, "looking",
        "looking up join addresses",
        "Wait a few seconds. If the message names a source that gives no answer, check that this \
         machine can reach it. After 30 s the lookup times out and the code changes.";
    WaitingForProposer, Well, "waiting-for-proposer",
        "enough servers are here, and another server is about to start the bootstrap",
        "Nothing; if it persists, check the status of the named server.";
    FoundingInProgress, Well, "founding-in-progress",
        "servers are bootstrapping a cluster right now",
        "Nothing; if the proposing server is lost, the others abandon its proposal by themselves. If this lasts, run `quorate info -why` on the server that is named.";
    Joining, Well, "joining",
        "a cluster exists, and this agent is waiting to be added to it",
        "Nothing while the cluster has a leader; otherwise bring its servers back. If all are \
         lost for good, run `quorate operator raft replace-cluster` with its id on a new server.";
    Formed, Well, "formed",
        "the agent is in a cluster with a leader and is catching up",
        "Nothing; it is ready once it has applied what was committed and its node is in the \
         catalog.";
    Leaving, Well, "leaving",
        "the agent is leaving",
        "Nothing; start it again if that was not intended.";
    NoSources, Finding, "no-sources",
        "no join addresses are configured; waiting for others to join",
        "Set `retry_join`, or run `quorate join` on this agent, or on another agent with this \
         agent's address.";
    DiscoveryEmpty, Finding, "discovery-empty",
        "the source answered, but listed no address",
        "See the error of the source: it says what was searched and why nothing matched. Check \
         that the other agents are running and have the tag or name in the query.";
    DiscoveryGaps, Finding, "discovery-gaps",
        "part of the lookup failed",
        "See the error of the source for the part that could not be read.";
    OnlySelf, Finding, "only-self",
        "only this agent itself was found",
        "Start the other agents. If they are running, make `retry_join` list them: add their addresses, or tag them and add `tag_key` and `tag_value` to `provider=auto`.";
    Misconfigured, Finding, "source-misconfigured",
        "the source is misconfigured",
        "Correct the named `retry_join` entry and restart the agent.";
    Credentials, Finding, "credentials",
        "the credentials for the source are missing or were rejected",
        "Give the agent valid credentials with permission to list instances. A cloud also refuses \
         credentials if the clock is wrong by minutes. For secure join, use a new join token, or \
         let a rule on the servers admit the identity.";
    Throttled, Finding, "throttled",
        "the source is rate limiting requests",
        "Nothing for now: the next attempt waits as long as the source asks.";
    DiscoveryTimeout, Finding, "discovery-timeout",
        "the source did not answer in time",
        "Check that this machine can reach the source: routes, proxy, firewall.";
    DiscoveryFailed, Finding, "discovery-failed",
        "the source could not be queried, or its answer could not be read",
        "See the error of the source; for a DNS name, whether it resolves on this machine.";
    PeersUnreachable, Finding, "peers-unreachable",
        "no agent answered at any of the addresses",
        "Check that agents run there and port 8301 is open over TCP and UDP. That is the port to \
         join at, not 8300 or 8500.";
    KeyMismatch, Refused, "gossip-key-mismatch",
        "the others use another gossip key",
        "If the others are another cluster, give each cluster its own tag or list in `retry_join`, \
         because sharing credentials would merge them. If they are this cluster: \
         with a secret file or enrolment, agents fetch the key by themselves, so let this one reach \
         port 8300 of the servers; a revoked node gets no key. Otherwise set the same `encrypt` on \
         every agent. A reload changes the key, but an agent that had none must be restarted. \
         The fingerprint identifies this agent's key.";
    TlsMismatch, Refused, "tls-mismatch",
        "this agent and a server do not agree about TLS on the server port",
        "If the others are another cluster, give each cluster its own tag or list in `retry_join`, \
         because sharing credentials would merge them. If they are this cluster: \
         with a secret file, give all servers the same one, and clients its `ca_digest`. Otherwise \
         give every agent a certificate from the same CA (for `server.<datacenter>.consul` on \
         servers) and the same settings in the `tls` block. `quorate tls` creates the files, and \
         a reload applies them. An enrolled node may have been revoked; see `quorate secure-join \
         list`.";
    ClusterConflict, Refused, "cluster-conflict",
        "the others belong to another cluster",
        "Correct the addresses. If their cluster replaces this agent's, run `quorate operator raft \
         replace-cluster` with this agent's cluster id on one of their servers: a client then \
         follows, and a server joins once its data directory is moved aside.";
    AmbiguousCluster, Refused, "ambiguous-cluster",
        "the others belong to more than one cluster",
        "Make the sources list one cluster only, for example with a tag for each cluster. A client \
         then joins that cluster by itself. On a new server, also move the data directory aside, and \
         restart the agent.";
    NodeIdConflict, Refused, "node-id-conflict",
        "two live agents have the same node id, and the one that came later is refused",
        "Stop the agent that came later, or give it another node id; if its data directory is a \
         copy of the other's, move that aside.";
    NameConflict, Refused, "name-conflict",
        "two live agents have the same name, and the one that came later is refused",
        "Give the agent that came later another `node_name`, or stop one of the two.";
    WrongDatacenter, Refused, "wrong-datacenter",
        "an agent tries to join agents of another datacenter, and they refuse it",
        "If that agent belongs to their datacenter, correct its `datacenter`. Otherwise take their \
         addresses out of its `retry_join`: servers link datacenters with `retry_join_wan`. Then \
         restart it.";
    WaitingForServers, Founding, "waiting-for-servers",
        "fewer servers were found than `bootstrap_expect` requires",
        "Start the missing servers, and join each to one of the listed servers.";
    WaitingUnknownPeers, Founding, "waiting-unknown-peers",
        "some known or listed servers do not answer, and could already be in a cluster",
        "Start them, open their ports 8301 and 8300, or take addresses that are gone for good off \
         the list.";
    PortUnreached, Founding, "server-port-unreached",
        "gossip works, but requests or log entries do not get through between the servers' ports",
        "Open port 8300 of the named server in every firewall on the way, or correct its \
         `advertise_addr`; if only log entries are held up, check the MTU. Before the bootstrap the others wait for this server; in a cluster \
         only this server is affected. A leader that no server can reach transfers leadership \
         after ten seconds.";
    ExpectMismatch, Founding, "expect-mismatch",
        "servers disagree about `bootstrap_expect`",
        "Set the same number on every server and restart the servers that you changed.";
    FoundNotAsked, Founding, "found-not-asked",
        "this server was given no `bootstrap_expect` and waits for a cluster to add it",
        "Start the cluster's servers, or set `bootstrap_expect` on every server of a new one.";
    FoundingBlocked, Founding, "founding-blocked",
        "a bootstrap can be neither completed nor abandoned, because some of its servers do not \
         answer or cannot write; or it must restore a backup first, and cannot",
        "With a token, such as that in the file agent-recovery-token, `quorate info -why` says which \
         it is, and what a restore waits for. Otherwise bring the servers back or repair their \
         disks; if they are lost for good, run `quorate operator bootstrap abandon`.";
    LedgerLost, Founding, "ledger-lost",
        "the data directory holds raft data but no record of its cluster",
        "Restore the complete directory; or, if other servers have the data, move it aside.";
    QuorumLost, Serving, "quorum-lost",
        "too many voters are missing to elect a leader",
        "Start the servers whose data is intact, and check whether running servers hang or have \
         port 8300 blocked; if disks are lost for good, see `quorate operator raft recover \
         --plan`.";
    NoLeader, Serving, "no-leader",
        "in a cluster, but no leader is known",
        "Wait a few seconds for an election. Then run `quorate info -why` on a server, where new \
         servers say what they wait for. Unless that or a slow disk is the cause, check that the \
         servers can reach each other's port 8300.";
    NoServers, Serving, "no-servers",
        "this client knows no server that is alive",
        "Start a server. If servers are running, make `retry_join` list them: add their addresses, or tag them and add `tag_key` and `tag_value` to `provider=auto`.";
    ServersSilent, Serving, "servers-silent",
        "servers are alive in gossip, but none answers this client on its server port",
        "Open the servers' port 8300 for this client. If it is full, raise their limit of open files.";
    Removed, Serving, "removed",
        "this server was removed from its cluster",
        "To bring it back, move its data directory aside and start it. It stops by itself, and does \
         not start with the old directory.";
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.code())
    }
}

impl FromStr for Reason {
    type Err = ReasonError;

    fn from_str(text: &str) -> Result<Self, ReasonError> {
        let found = Self::ALL.iter().find(|reason| reason.code() == text);
        found.copied().ok_or_else(|| ReasonError {
            text: text.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn codes_are_unique_and_round_trip() {
        let codes: BTreeSet<&str> = Reason::ALL.iter().map(|reason| reason.code()).collect();
        assert_eq!(codes.len(), Reason::ALL.len());
        for reason in Reason::ALL {
            assert_eq!(reason.code().parse(), Ok(*reason));
        }
        assert!("Ready".parse::<Reason>().is_err());
    }

    #[test]
    fn no_advice_deletes_a_data_directory() {
        for reason in Reason::ALL {
            let deletes = |verb: &&str| reason.advice().to_lowercase().contains(verb);
            assert_eq!(["empty", "delete", "wipe"].into_iter().find(deletes), None);
        }
    }

    #[test]
    fn codes_are_label_safe_and_have_advice() {
        for reason in Reason::ALL {
            let is_fit = |c: char| c.is_ascii_lowercase() || c == '-';
            assert!(reason.code().chars().all(is_fit), "{reason}");
            assert!(!reason.prose().ends_with('.'), "{reason}");
            assert!(reason.advice().ends_with('.'), "{reason}");
        }
    }
}
