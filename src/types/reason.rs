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
        "Wait; a lookup times out after 30 s.";
    WaitingForProposer, Well, "waiting-for-proposer",
        "enough servers are here, and another server is about to start the bootstrap",
        "Nothing; if it persists, check the status of the named server.";
    FoundingInProgress, Well, "founding-in-progress",
        "servers are bootstrapping a cluster right now",
        "Nothing; if it persists, check the status of the named server.";
    Joining, Well, "joining",
        "a cluster exists, and this agent is waiting to be added to it",
        "Nothing while the cluster has a leader; otherwise bring its servers back. If all are \
         lost with their data, run `quorate operator raft replace-cluster ID` on a new server.";
    Formed, Well, "formed",
        "the agent is in a cluster with a leader and is catching up",
        "Nothing; it is ready once it has applied what was committed and its node is in the \
         catalog.";
    Leaving, Well, "leaving",
        "the agent is leaving",
        "Nothing; start it again if that was not intended.";
    NoSources, Finding, "no-sources",
        "no join addresses are configured; waiting for others to join",
        "Set `retry_join` and restart the agent, or run `quorate join ADDRESS`. If it is set, its \
         file was not read: the file must be in `-config-dir`, and end in .hcl, .json or .toml.";
    DiscoveryEmpty, Finding, "discovery-empty",
        "a retry_join entry lists no address",
        "Check that the servers run, and have the entry's tag or name in the region that it \
         searches.";
    DiscoveryGaps, Finding, "discovery-gaps",
        "part of the lookup failed",
        "Try the entry with `quorate discover -explain`, as the agent's user.";
    OnlySelf, Finding, "only-self",
        "only this agent itself was found",
        "Start the other agents. If they run, give them the tag in `retry_join`, or add their \
         addresses to it.";
    Misconfigured, Finding, "source-misconfigured",
        "a retry_join entry is invalid",
        "Correct the named `retry_join` entry and restart the agent.";
    Credentials, Finding, "credentials",
        "credentials are missing, rejected or lack a permission",
        "Run `quorate preflight` with the agent's settings to try its credentials and \
         permissions. Check the clock too.";
    Throttled, Finding, "throttled",
        "the cloud's API is rate limiting lookups",
        "Nothing: the next attempt waits as long as the API asks.";
    DiscoveryTimeout, Finding, "discovery-timeout",
        "the lookup of a retry_join entry timed out",
        "Check that this machine reaches the cloud's API or its name servers: routes, proxy, \
         firewall.";
    DiscoveryFailed, Finding, "discovery-failed",
        "the lookup of a retry_join entry failed",
        "For a DNS name, check its spelling and its record. Try a provider with `quorate discover \
         -explain`, as the agent's user.";
    PeersUnreachable, Finding, "peers-unreachable",
        "no agent answered at any of the addresses",
        "Check that agents run there and port 8301 is open over TCP and UDP. That is the port to \
         join at, not 8300 or 8500.";
    KeyMismatch, Refused, "gossip-key-mismatch",
        "the others use another gossip key",
        "If the others are another cluster, give each cluster its own tag or list in \
         `retry_join`, because sharing credentials would merge them. Otherwise set the same \
         `encrypt` everywhere and restart this agent. An enrolled client fetches the key itself \
         from port 8300.";
    TlsMismatch, Refused, "tls-mismatch",
        "this agent and a server do not agree about TLS on the server port",
        "If the others are another cluster, give each cluster its own tag or list in \
         `retry_join`, because sharing credentials would merge them. Otherwise give every agent a \
         valid certificate from the same CA (for `server.<datacenter>.consul` on servers) and the \
         same `tls` block, and reload.";
    ClusterConflict, Refused, "cluster-conflict",
        "the others belong to another cluster",
        "Correct `retry_join`. Moving this agent to their cluster leaves its own cluster's data \
         behind: for that, move its data directory aside and restart it. All clients follow after \
         `quorate operator raft replace-cluster OLD_ID` on one of their servers.";
    AmbiguousCluster, Refused, "ambiguous-cluster",
        "the others belong to more than one cluster",
        "Make `retry_join` list one cluster only, with a tag for each cluster. On a new server, \
         also move the data directory aside, and restart it.";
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
        "Start the missing servers. If they run, give them the tag in `retry_join`, or add their \
         addresses to it. If no more are planned, lower `bootstrap_expect` on all servers and \
         restart them.";
    WaitingUnknownPeers, Founding, "waiting-unknown-peers",
        "some known or listed servers do not answer, and could already be in a cluster",
        "Start them, open their ports 8301 and 8300, or take addresses that are gone for good off \
         the list.";
    PortUnreached, Founding, "server-port-unreached",
        "gossip works, but requests or log entries do not get through between the servers' ports",
        "Open port 8300 of the named server in every firewall on the way, or correct its \
         `advertise_addr`; if only log entries are held up, check the MTU.";
    ExpectMismatch, Founding, "expect-mismatch",
        "servers disagree about `bootstrap_expect`",
        "Set the same number on every server and restart the servers that you changed.";
    FoundNotAsked, Founding, "found-not-asked",
        "this server was given no `bootstrap_expect` and waits for a cluster to add it",
        "Start the cluster's servers, or set `bootstrap_expect` on every server of a new one.";
    FoundingBlocked, Founding, "founding-blocked",
        "a bootstrap is stuck, because servers do not answer or cannot write, or a backup cannot \
         be restored",
        "Bring the servers back or repair their disks; only if they are lost for good, run \
         `quorate operator bootstrap abandon`. For a restore, `quorate status` names the obstacle.";
    LedgerLost, Founding, "ledger-lost",
        "the data directory holds raft data but no record of its cluster",
        "If the other servers have a leader, move this server's data directory aside and \
         restart the server. Otherwise put back a complete copy of that directory.";
    QuorumLost, Serving, "quorum-lost",
        "too many voters are missing to elect a leader",
        "Start the servers whose data is intact, and check whether running servers hang or have \
         port 8300 blocked. A recovery can lose the last writes, so see `quorate operator raft \
         recover --plan` only if their disks are lost for good.";
    NoLeader, Serving, "no-leader",
        "in a cluster, but no leader is known",
        "Wait a few seconds for an election. Then run `quorate status` on the servers, and check \
         that they reach each other's port 8300.";
    NoServers, Serving, "no-servers",
        "this client knows no server that is alive",
        "Start the servers. If they run, make `retry_join` list them, and open their port 8301.";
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
