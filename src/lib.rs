//! Quorate joins machines into one cluster, and serves the cluster's nodes, services and keys over
//! Consul's API. To embed an agent, begin with [`agent`].

// This crate has the commands. Everything else is in the crates beside this file, and is re-exported
// by name, so that what they share with each other is no promise to users. The hidden modules stay
// for released programs, and get no new items (ADR 48). `as` keeps the name under which a type was
// released.

#![warn(
    missing_debug_implementations,
    missing_docs,
    unnameable_types,
    rustdoc::private_intra_doc_links,
    clippy::len_without_is_empty,
    clippy::missing_errors_doc,
    clippy::missing_panics_doc,
    clippy::new_without_default,
    clippy::return_self_not_must_use
)]

pub mod cli;
pub mod docs;

/// Starts an agent inside a program. This example takes all settings from a file:
///
/// ```no_run
/// # use std::sync::Arc;
/// # use quorate::{agent::Agent, config::{self, AgentConfig}, host::Real};
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let flags = config::command().try_get_matches_from(["agent", "--config-file=agent.hcl"])?;
/// let (config, _warnings) = AgentConfig::load(&flags, |_| Ok(()))?;
/// let agent = Agent::start_with(Arc::new(Real), quorate_providers::Io::real(), config).await?;
/// # Ok(())
/// # }
/// ```
pub mod agent {
    #[doc(hidden)]
    pub use quorate_agent::Internals;
    pub use quorate_agent::{Agent, AgentError, End, Reload, run};

    /// Recovers a cluster that has lost its quorum.
    pub mod recover {
        pub use quorate_agent::recover::{
            BrokenOff, Done, Left, Plan, RecoverError, Recovery, Step, apply, plan,
        };
    }
}

/// Decides which servers vote.
#[doc(hidden)]
pub mod autopilot {
    pub use quorate_autojoin::autopilot::{
        Absence, Cause, Duty, Missing, Peer, QuorumBreaks, QuorumLost, Server, ServerHealth,
        Stability, View, breaks_quorum, failure_tolerance, majorities_meet, may_go, quorum_lost,
    };
}

/// Decides whether a server creates a cluster.
#[doc(hidden)]
pub mod bootstrap {
    pub use quorate_autojoin::bootstrap::{
        Aborted, Admission, Answer, Ballot, BootstrapState as Standing, Change, Contact, Decision,
        Draft, Expectation, Ledger, LedgerState as Seat, MEMBERS_MAX, Message, No, Own, Peer,
        Proposal, ProposalStatus as Fate, Question, Raft, Safety, Says, SenderCluster as Speech,
        Server, Shut, Step, Tally, Verdict, View, Waiting, admit, answer, decide,
    };
}

/// Loads an agent's configuration from defaults, files and flags.
pub mod config {
    pub use quorate_config::{
        AgentConfig, ApiAddress, ApiPlace, ApiPort, BootstrapSafety, Config, ConfigError,
        ConfigErrors, Definitions, DnsConfig, Explained, GossipKey, Group, HttpConfig, Kind,
        Loaded, LogLevel, Mode, Ports, QueryCheck, RecursorStrategy, SETTINGS, ScriptChecks,
        Setting, Soa, TelemetryConfig, Texts, TlsBlock, TlsBlocks, TlsExtras, UiConfig,
        UnixSockets, WRITE_BYTES_MAX, command, explain, load, load_files, load_services, nearest,
        parse_duration, parse_switch,
    };
}

/// The data directory: what an agent keeps across restarts.
pub mod datadir {
    pub use quorate_base::datadir::{DataDir, DataDirError, PeerAddress as Home};
}

/// Parses and validates definitions of services, checks and watches.
pub mod definition {
    pub use quorate_base::definition::{
        CheckDefinition, DefinitionError, Handler, HttpProbe, Probe, ProbeTls, Question, RunLimits,
        Seen, ServiceDefinition, StoredCheck, WatchDefinition, Watched, encode_check,
        encode_service, read_check, read_service,
    };
}

/// The DNS server.
pub mod dns {
    pub use quorate_dns::{Catalog, DnsError, Found, Ports};
}

/// The member list.
#[doc(hidden)]
pub mod gossip {
    pub use quorate_gossip::{
        Conflict, ConflictKind, Counters, Fingerprint, Gossip, GossipConfig, GossipError,
        JoinReport, Key, KeyChange, KeyError, KeyUse, Keys, MemberKeys, PeerIdentity as Party,
        RefusedBy, SeenConflict, ShownKeys, Tuning,
    };
}

/// The agent's interface to its machine: network, wall clock and disk.
pub mod host {
    pub use quorate_base::host::{
        Datagrams, Duplex, Host, Listener, Real, Refused, Storage, Store, Stream, descriptor_share,
        open_regular, raise_descriptor_limit, why_not_bound,
    };
    #[doc(hidden)]
    pub use quorate_base::host::{FileSystem, OpenFile, Opening};
}

/// Consul's HTTP API, and a client for it.
pub mod http {
    pub use quorate_http::{
        Abandoned, AbandonedJson, Access, AccessError, Api, AutopilotConfigJson, AutopilotReport,
        AutopilotServer, AutopilotServerJson, AutopilotStateJson,
        BootstrapProgressJson as FoundingJson, Client, ClientError, Consistency, Found, FoundJson,
        GapJson, GoDuration, Got, KvJson, Listener, LockedKvJson, MemberJson, Node, NodeError,
        NodeJson, Own, PeerName, RaftConfiguration, RaftConfigurationJson, RaftPeer,
        RaftServerJson, Read, RefusedJson, SavedSnapshot, SelfConfigJson, SelfJson, ServerWhyJson,
        SnapshotDownload, SourceJson, Stats, Token, VALUE_BYTES_MAX, VersionJson, WhyJson,
        plain_http, serve,
    };
}

/// Decides when to look for peers.
#[doc(hidden)]
pub mod join {
    pub use quorate_autojoin::join::{
        Action, Actions, Activity, Cost, Ended, Engine, Event, Evidence, Failure, Found, Kind,
        Notice, Outcome, Phase, Policy, Reason, Retry, Source, SourceId, SourceOptions as Manner,
        Token, Waker, Window,
    };
}

/// What an agent has learned by probing the servers.
#[doc(hidden)]
pub mod peers {
    pub use quorate_autojoin::peers::{
        Answer, FRESH, Failure, LEADER_SILENT_AFTER, Leader, Position, Probe, Question, Round,
        Table, UNCALLED_AFTER, UNPROBED_ROUNDS,
    };
}

/// Consensus.
#[doc(hidden)]
pub mod raft {
    pub use quorate_raft::{
        ConfigError, Freshness, HandleError, LogError, MembershipError, Peer, PeerStatus, Raft,
        RaftConfig, RaftError, ReadError, ServerState, SnapshotError, Status, StatusWatch,
        TransferError, Transport, TransportError, WriteError,
    };

    /// Reads and changes the log of a stopped server.
    pub mod offline {
        pub use quorate_raft::offline::{
            OfflineError, Stored, StoredPeer, Upto, drop_covered, look, write_snapshot,
        };
    }
}

/// Connections on the server port.
#[doc(hidden)]
pub mod rpc {
    pub use quorate_server::rpc::{
        Caller, Conflict, Conflicts, HelloError, Identity, Limits, Listener, Outcome,
        PeerIdentity as Party, Pool, Refusal, Remote, RpcError, Service,
    };
}

/// An agent's own services and checks.
pub mod services {
    pub use quorate_services::{
        Catalogue, Counts, FileChange, FileStore as Keeper, NODE_MAINTENANCE, Origin, Rules,
        SERVICE_MAINTENANCE, Services, ServicesError, hand_over,
    };
}

/// The replicated state, its commands and its queries.
pub mod state {
    pub use quorate_state::{
        AclCommand, AclObjects, AclQuery, Answer, Applied, Autopilot, AutopilotEntry, CatalogNode,
        CheckEntry, ChecksOf, Command, Deregistration, EnrolmentCommand, Instance, KvEntry, KvVerb,
        LimitsCommand, LockedEntry, NodeEntry, NodeInfo, NodeItems, NodeRecord, PreparedAnswer,
        PreparedCommand, PreparedRequest, Query, Registration, Removal, RemovalEntry, Removals,
        RestoreStep, SERF_HEALTH, ServiceEntry, ServiceSummary, SessionEntry, SessionsOf, State,
        Tables, TxnDone, TxnOp, TxnResult, TxnVerb, UserEvent, Version,
    };
}

/// Logging in Consul's text or JSON format.
pub mod telemetry {
    pub use quorate_base::telemetry::{
        Dial, Facility, Format, Level, LevelError, LineWriter, LogError, LogFileError, Outputs,
        Rotation, init, init_to, rfc3339, subscriber,
    };
}

/// Loads, reloads and creates certificates and keys.
pub mod tls {
    pub use quorate_base::tls::{
        Accepted, Caller, ConnectionFailure as Trouble, Fault, MinVersion, Settings,
        TLS_FIRST_BYTE, Tls, TlsError, alert, is_alert, linger, server_name,
    };

    /// Creates certificate authorities and certificates.
    pub mod make {
        pub use quorate_base::tls::make::{Ca, CertificateParameters as Wish, Made};
    }
}

/// Ids, names, addresses and members.
pub mod types {
    pub use quorate_base::types::{
        Address, AddressError, Announcement, AutopilotConfig, CONSUL_VERSION, Check, ClusterId,
        Coordinate, Datacenter, EventId, Health, HealthError, IdError, Locality, Loose, LooseError,
        Member, MemberStatus, NameError, NodeId, NodeName, RaftId, Real, Reason, ReasonError, Role,
        ServerRole, Service, ServiceAddress, Session, SessionBehavior, SessionId, Stage, Weights,
        parse_switch, remedy,
    };
}

/// Explains why an agent is not ready.
pub mod why {
    pub use quorate_autojoin::why::{
        BootstrapProgress as Founding, Details, Doing, Facts, Gap, Listing, Readiness as Said,
        Refused, Report, ServerReport as Told, ServerWord, Source, Voter, decide,
    };
}
