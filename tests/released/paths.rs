//! Every public path of version 0.1. If this file does not compile, other programs do not either.

#![expect(unused_imports, reason = "that they exist is what is tested")]

use quorate::agent::recover::{
    BrokenOff as _, Done as _, Left as _, Plan as _, RecoverError as _, Recovery as _, Step as _,
    apply as _, plan as _,
};
use quorate::agent::{Agent as _, AgentError as _, End as _, Reload as _, run as _};
use quorate::autopilot::{
    Absence as _, Cause as _, Duty as _, Missing as _, Peer as _, QuorumBreaks as _,
    QuorumLost as _, Server as _, ServerHealth as _, Stability as _, View as _, breaks_quorum as _,
    failure_tolerance as _, majorities_meet as _, may_go as _, quorum_lost as _,
};
use quorate::bootstrap::{
    Aborted as _, Admission as _, Answer as _, Ballot as _, Change as _, Contact as _,
    Decision as _, Draft as _, Expectation as _, Fate as _, Ledger as _, MEMBERS_MAX as _,
    Message as _, No as _, Own as _, Peer as _, Proposal as _, Question as _, Raft as _,
    Safety as _, Says as _, Seat as _, Server as _, Shut as _, Speech as _, Standing as _,
    Step as _, Tally as _, Verdict as _, View as _, Waiting as _, admit as _, answer as _,
    decide as _,
};
use quorate::cli::{Out as _, World as _, run as _};
use quorate::config::ConfigError::NotHere as _;
use quorate::config::{
    BootstrapSafety as _, Config as _, ConfigError as _, ConfigErrors as _, GossipKey as _,
    Group as _, Kind as _, Loaded as _, LogLevel as _, Mode as _, Ports as _, QueryCheck as _,
    SETTINGS as _, Setting as _, Texts as _, TlsBlock as _, TlsBlocks as _, command as _,
    load as _, load_files as _, nearest as _, parse_duration as _, parse_switch as _,
};
use quorate::datadir::{DataDir as _, DataDirError as _, Home as _};
use quorate::gossip::{
    Conflict as _, ConflictKind as _, Counters as _, Fingerprint as _, Gossip as _,
    GossipConfig as _, GossipError as _, JoinReport as _, Key as _, KeyError as _, KeyUse as _,
    Keys as _, Party as _, RefusedBy as _, SeenConflict as _, ShownKeys as _, Tuning as _,
};
use quorate::host::{
    Datagrams as _, Duplex as _, Host as _, Listener as _, Real as _, Refused as _, Storage as _,
    Store as _, Stream as _, descriptor_share as _, open_regular as _, raise_descriptor_limit as _,
};
use quorate::http::{
    Abandoned as _, AbandonedJson as _, AutopilotConfigJson as _, AutopilotReport as _,
    AutopilotServer as _, AutopilotServerJson as _, AutopilotStateJson as _, Client as _,
    ClientError as _, Consistency as _, Found as _, GoDuration as _, Got as _, KvJson as _,
    MemberJson as _, Node as _, NodeError as _, NodeJson as _, Own as _, PeerName as _,
    RaftConfiguration as _, RaftConfigurationJson as _, RaftPeer as _, RaftServerJson as _,
    Read as _, RefusedJson as _, SelfConfigJson as _, SelfJson as _, SourceJson as _, Stats as _,
    Token as _, VALUE_BYTES_MAX as _, VersionJson as _, WhyJson as _, plain_http as _, serve as _,
};
use quorate::join::{
    Action as _, Actions as _, Activity as _, Cost as _, Ended as _, Engine as _, Event as _,
    Evidence as _, Failure as _, Found as _, Kind as _, Manner as _, Notice as _, Outcome as _,
    Phase as _, Policy as _, Reason as _, Retry as _, Source as _, SourceId as _, Token as _,
    Waker as _, Window as _,
};
use quorate::raft::offline::{
    OfflineError as _, Stored as _, StoredPeer as _, Upto as _, drop_covered as _, look as _,
    write_snapshot as _,
};
use quorate::raft::{
    ConfigError as _, Freshness as _, HandleError as _, LogError as _, MembershipError as _,
    Peer as _, PeerStatus as _, Raft as _, RaftConfig as _, RaftError as _, ReadError as _,
    ServerState as _, SnapshotError as _, Status as _, StatusWatch as _, TransferError as _,
    Transport as _, TransportError as _, WriteError as _,
};
use quorate::rpc::{
    Caller as _, Conflict as _, Conflicts as _, HelloError as _, Identity as _, Limits as _,
    Listener as _, Outcome as _, Party as _, Pool as _, Refusal as _, Remote as _, RpcError as _,
    Service as _,
};
use quorate::state::{
    Answer as _, Applied as _, Autopilot as _, AutopilotEntry as _, Command as _, KvEntry as _,
    NodeEntry as _, NodeRecord as _, Query as _, Removal as _, RemovalEntry as _, Removals as _,
    State as _,
};
use quorate::telemetry::{
    Dial as _, Format as _, Level as _, LevelError as _, LogError as _, init as _, rfc3339 as _,
    subscriber as _,
};
use quorate::tls::make::{Ca as _, Made as _, Wish as _};
use quorate::tls::{
    Accepted as _, Fault as _, MinVersion as _, Settings as _, TLS_FIRST_BYTE as _, Tls as _,
    TlsError as _, Trouble as _, alert as _, is_alert as _, linger as _, server_name as _,
};
use quorate::types::{
    Address as _, AddressError as _, Announcement as _, AutopilotConfig as _, ClusterId as _,
    Datacenter as _, IdError as _, Member as _, MemberStatus as _, NameError as _, NodeId as _,
    NodeName as _, RaftId as _, Reason as _, ReasonError as _, Role as _, ServerRole as _,
    Stage as _, remedy as _,
};
use quorate::why::{
    Doing as _, Facts as _, Refused as _, Report as _, Said as _, Source as _, Told as _,
    Voter as _, decide as _,
};
use quorate_providers::watch::{CacheError as _, Changes as _, Update as _, Watch as _};
use quorate_providers::{
    ADDRESS_KEYS as _, About as _, Address as _, AddressKind as _, AddressPolicy as _, Answer as _,
    BoxFuture as _, Broken as _, Call as _, Check as _, Clock as _, Command as _, Contact as _,
    Cost as _, Dns as _, DnsError as _, Environment as _, Exec as _, ExecError as _,
    FakeClock as _, FakeDns as _, FakeExec as _, FakeFiles as _, Fate as _, File as _,
    FileError as _, Files as _, Found as _, Gap as _, GrammarError as _, HTTP_KEYS as _, Host as _,
    Http as _, HttpError as _, Identity as _, Instance as _, Io as _, Judge as _, KEYS_MAX as _,
    Kept as _, Key as _, Keys as _, Kind as _, LOGIN_KEYS as _, Limits as _, Lookup as _,
    Mistake as _, Need as _, Output as _, PROVIDERS as _, Pages as _, Pairs as _, Picture as _,
    Provider as _, Query as _, QueryError as _, Question as _, RealHttp as _, Record as _,
    RecordData as _, RecordKind as _, Registry as _, Reply as _, Request as _, ResolveError as _,
    Rest as _, Retry as _, Route as _, Secret as _, Seen as _, SystemClock as _, SystemDns as _,
    SystemExec as _, SystemFiles as _, TEXT_BYTES_MAX as _, cost as _, escape as _, folders as _,
    is_plain as _, is_secret as _, judge_status as _, lookup as _, picture as _, read_pairs as _,
    redact as _, redact_as as _, redact_value as _, resolve as _, resolve_within as _,
};
