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
#[error("`{0}` is not a reason code in this version")]
pub struct ReasonError(String);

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
        "Wait. If this state persists, run `quorate status` on that other server.";
    FoundingInProgress, Well, "founding-in-progress",
        "servers are bootstrapping a cluster right now",
        "Wait. If this state persists, run `quorate status` on the server that the message names.";
    Joining, Well, "joining",
        "a cluster exists, and this agent is waiting to be added to it",
        "If the cluster has a leader, just wait. If it has none, bring its servers back. If all \
         servers are lost with their data, run `quorate operator raft recover` on a new \
         server. Only a backup can then bring the data back.";
    Formed, Well, "formed",
        "the agent is in a cluster with a leader and is catching up",
        "Wait until it has applied the committed writes, is in the catalog and, if it is meant to, \
         votes.";
    Leaving, Well, "leaving",
        "the agent is leaving",
        "Nothing; start it again if that was not intended.";
    NoSources, Finding, "no-sources",
        "no join addresses are configured; waiting for others to join",
        "Set `retry_join` and reload the agent, or run `quorate join ADDRESS`. If a file already \
         sets `retry_join`, the agent did not read that file: it must be in `-config-dir`, and end \
         in .hcl, .json or .toml.";
    DiscoveryEmpty, Finding, "discovery-empty",
        "a retry_join entry lists no address",
        "Check that the servers are running, that they have the tag or name given in the entry, \
         and that the entry searches their region.";
    DiscoveryGaps, Finding, "discovery-gaps",
        "part of the lookup failed",
        "Try the entry with `quorate discover -explain`, as the agent's user.";
    OnlySelf, Finding, "only-self",
        "only this agent itself was found",
        "Start the other agents. If they are already running, give their machines the tag that \
         `retry_join` searches for, or add their addresses to `retry_join`.";
    Misconfigured, Finding, "source-misconfigured",
        "a retry_join entry is invalid",
        "Correct the named `retry_join` entry and reload the agent.";
    Credentials, Finding, "credentials",
        "credentials are missing, rejected or lack a permission",
        "Run `quorate preflight` with the agent's settings to try its credentials and \
         permissions. Check the clock too.";
    Throttled, Finding, "throttled",
        "the cloud's API is rate limiting lookups",
        "No action is needed: the agent retries after the delay that the API asks for.";
    DiscoveryTimeout, Finding, "discovery-timeout",
        "the lookup of a retry_join entry timed out",
        "Check that this machine reaches the cloud's API or its name servers: routes, proxy, \
         firewall.";
    DiscoveryFailed, Finding, "discovery-failed",
        "the lookup of a retry_join entry failed",
        "If the entry is a DNS name, check its spelling and its record. If it names a provider, \
         run `quorate discover -explain 'ENTRY'` as the agent's user.";
    PeersUnreachable, Finding, "peers-unreachable",
        "no agent answered at any of the addresses",
        "Check that agents run at those addresses, and that port 8301 is open over TCP and UDP. A \
         join address must use this gossip port, not 8300 or 8500.";
    KeyMismatch, Refused, "gossip-key-mismatch",
        "the others use another gossip key",
        "If those agents belong to another cluster, change `retry_join` so that it no longer finds \
         them; copying their key would merge the clusters. If they belong to this cluster, set the \
         same `encrypt` key as theirs and restart this agent. A client that uses secure join \
         fetches the key itself, so check that it reaches the servers' port 8300.";
    NotAllowed, Refused, "address-not-allowed",
        "this agent's address, or that of the others, is not admitted",
        "If those agents belong to another cluster, correct `retry_join`. Otherwise two agents at public \
         addresses must each name the other: list the servers in `retry_join` on all agents and reload \
         them, and run `quorate join` with a client's address on a server. If `serf_lan_allowed_cidrs` is set, it has \
         to list all of the cluster's networks, on every agent. Across the internet, use a secret file.";
    TlsMismatch, Refused, "tls-mismatch",
        "this agent and a server do not agree about TLS on the server port",
        "If that server belongs to another cluster, change `retry_join` so that it no longer finds \
         the server; copying its credentials would merge the clusters. Otherwise give every agent \
         the same `tls` block and a valid certificate from the same CA, and reload. A server's \
         certificate must be for `server.<datacenter>.consul`.";
    ClusterConflict, Refused, "cluster-conflict",
        "the others belong to another cluster",
        "If this agent found them by mistake, correct `retry_join`. If one cluster has replaced the other, \
         run `quorate operator raft recover` on a server: a returning server then joins the successor, \
         and a server of the successor lets the old clients in. If this agent should join them for another \
         reason, stop it, run `quorate reset`, and start it; none of its old data is carried over.";
    AmbiguousCluster, Refused, "ambiguous-cluster",
        "the others belong to more than one cluster",
        "Give each cluster its own tag, so that `retry_join` finds only one cluster. If this agent \
         is a new server, also stop it, run `quorate reset`, and start it.";
    NodeIdConflict, Refused, "node-id-conflict",
        "two live agents have the same node id, and the one that came later is refused",
        "Stop the refused agent, or give it another `node_id`. If its data directory was copied \
         from the other agent, run `quorate reset` on the copy, which gives it a new id. An agent \
         that has only changed its address gets in by itself.";
    NameConflict, Refused, "name-conflict",
        "two live agents have the same name, and the one that came later is refused",
        "Give the agent that came later another `node_name`, or stop one of the two.";
    WrongDatacenter, Refused, "wrong-datacenter",
        "an agent tries to join agents of another datacenter, and they refuse it",
        "If the refused agent belongs in their datacenter, correct its `datacenter` and restart \
         it. Otherwise remove their addresses from its `retry_join` and reload it. To link two \
         datacenters, use `retry_join_wan` on the servers.";
    WaitingForServers, Founding, "waiting-for-servers",
        "fewer servers were found than `bootstrap_expect` requires",
        "Start the missing servers. If they are already running, make sure that `retry_join` finds \
         them, by tag or by address. If you want fewer servers, lower `bootstrap_expect` on all \
         servers and restart them.";
    WaitingUnknownPeers, Founding, "waiting-unknown-peers",
        "some known or listed servers do not answer, and could already be in a cluster",
        "If those servers are stopped, start them. If they are running, open their ports 8301 and \
         8300. If they are gone for good, make sure that `retry_join` no longer lists them.";
    PortUnreached, Founding, "server-port-unreached",
        "gossip works, but requests or log entries do not get through between the servers' ports",
        "Open port 8300 of the affected server in every firewall on the way, and check its \
         `advertise_addr`. If heartbeats arrive but log entries do not, the network may drop large \
         packets, so check the MTU.";
    ExpectMismatch, Founding, "expect-mismatch",
        "servers disagree about `bootstrap_expect`",
        "Set the same number on every server and restart the servers that you changed.";
    FoundNotAsked, Founding, "found-not-asked",
        "this server was given no `bootstrap_expect` and waits for a cluster to add it",
        "To join an existing cluster, start that cluster's servers. To create a new cluster, set \
         `bootstrap_expect` on every server.";
    FoundingBlocked, Founding, "founding-blocked",
        "a bootstrap is stuck, because servers do not answer or cannot write, or a backup cannot \
         be restored",
        "If a server does not answer, bring it back; only if it is lost for good, run `quorate \
         operator bootstrap abandon`. If a server cannot write, free or repair its disk. If a \
         backup cannot be restored, `quorate status` says why.";
    LedgerLost, Founding, "ledger-lost",
        "the data directory holds raft data but no record of its cluster",
        "If the other servers have a leader, stop this server, run `quorate reset`, and start \
         it. It then gets the data from the leader. Otherwise keep the directory, \
         because it may hold the only copy of the data, and put back the complete directory from a \
         disk backup.";
    QuorumLost, Serving, "quorum-lost",
        "too many voters are missing to elect a leader",
        "Start the stopped servers whose data is intact. Check whether running servers hang or \
         have port 8300 blocked. Only if the missing servers' disks are lost for good, plan a \
         recovery with `quorate operator raft recover`. A recovery can lose the last \
         writes.";
    NoLeader, Serving, "no-leader",
        "in a cluster, but no leader is known",
        "Wait a few seconds for an election. Then run `quorate status` on the servers, and check \
         that they reach each other's port 8300.";
    NoServers, Serving, "no-servers",
        "this client knows no server that is alive",
        "Start the servers. If they run, make `retry_join` list them, and open their port 8301.";
    ServersSilent, Serving, "servers-silent",
        "servers are alive in gossip, but none answers this client on its server port",
        "Open the servers' port 8300 for this client. If the servers have too many connections to \
         accept another, raise their limit of open files.";
    Removed, Serving, "removed",
        "this server was removed from its cluster",
        "The server stops by itself, and does not start again with its old data. To add it back as \
         a new server, run `quorate reset`, and start it.";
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
        found.copied().ok_or_else(|| ReasonError(text.to_owned()))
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
