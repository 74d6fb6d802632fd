//! Warnings: trouble that an agent knows of, whether or not it is ready.
//!
//! A code also names the cause of a reason. The codes are stable, like reason codes, and are listed on the same page of the manual.

macro_rules! codes {
    ($($name:ident, $code:literal;)*) => {
        /// The kind of a warning. An agent has at most one warning of each kind.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum WarningCode {
            $($name,)*
        }

        impl WarningCode {
            /// All codes, in the order in which warnings are shown.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$name => $code,)* }
            }
        }
    };
}

codes! {
    ReplicationStalled, "replication-stalled";
    LargePacketsLost, "large-packets-lost";
    SameAddress, "same-advertised-address";
    AddressUnreachable, "address-unreachable";
    AddressGone, "address-gone";
    MemberUnreachable, "member-unreachable";
    UdpBlocked, "udp-blocked";
    OtherCluster, "other-cluster";
    SeveralBootstrap, "several-bootstrap";
    RaftIdConflict, "raft-id-conflict";
    DeadVoters, "dead-voters";
    FewVoters, "few-voters";
    VotersInOneZone, "voters-in-one-zone";
    ServerWithoutZone, "server-without-zone";
    CloudNotice, "cloud-notice";
    CloudPlaceUnknown, "cloud-place-unknown";
    CloudNoticesUnread, "cloud-notices-unread";
    CloudLookupFailed, "cloud-lookup-failed";
    ClientsWithoutCloud, "clients-without-cloud";
    WrongClock, "wrong-clock";
    DiskWriteFailed, "disk-write-failed";
    ServerPortClosed, "server-port-closed";
    GossipPortClosed, "gossip-port-closed";
    SourceAwaited, "source-awaited";
    JoinLookupFailed, "join-lookup-failed";
    ServerNotListed, "server-not-listed";
    NotQuorate, "not-a-quorate-agent";
    ListedClient, "listed-agent-is-client";
    ClusterGone, "cluster-gone";
    ServerLeft, "server-left";
    DiskSlow, "disk-slow";
    DiskNearlyFull, "disk-nearly-full";
    StateNearlyFull, "state-nearly-full";
    StateFilledBy, "state-filled-by";
    QuotaAboveMemory, "quota-above-memory";
    QuotaLowered, "quota-lowered";
    NodeNameHeld, "node-name-held";
    SyncRefused, "sync-refused";
    RequestsRefused, "requests-refused";
    CacheStale, "cache-stale";
    DnsRateLimited, "dns-rate-limited";
    RecursorsSilent, "recursors-silent";
    AuditLinesLost, "audit-lines-lost";
    Unencrypted, "unencrypted-connections";
    CertificateExpiring, "certificate-expiring";
    CaExpiring, "ca-expiring";
    ConnectionLimit, "connection-limit";
    WatchFailed, "watch-failed";
    FilesChanged, "files-changed";
    ReloadFailed, "reload-failed";
    RestartNeeded, "restart-needed";
    SettingWithoutEffect, "setting-without-effect";
    DatacenterUnreachable, "datacenter-unreachable";
    DatacenterRefused, "datacenter-refused";
    DatacenterConflict, "datacenter-conflict";
    DatacenterLookupFailed, "datacenter-lookup-failed";
    NotEnrolled, "not-enrolled";
    EnrolmentRefused, "enrolment-refused";
    MachinesCannotJoin, "machines-cannot-join";
    DuplicateAgents, "duplicate-agents";
    SecretFileUnusable, "secret-file-unusable";
    OtherSecretFile, "other-secret-file";
    NodesWithoutRule, "nodes-without-rule";
    NodesOutsideRule, "nodes-outside-rule";
    MachineListFailed, "machine-list-failed";
    NodesLackCa, "nodes-lack-ca";
    ManyEnrolled, "many-enrolled-nodes";
    SecureJoinDiffers, "secure-join-differs";
    ClientsHeld, "clients-held";
    BackupFailed, "backup-failed";
    BackupSettingIgnored, "backup-setting-ignored";
    BackupsNotPruned, "backups-not-pruned";
    BackupsForked, "backups-forked";
    BackupRestored, "backup-restored";
    SnapshotRestored, "snapshot-restored";
    ClientsOnConsul, "clients-on-consul";
    RestoreWaiting, "restore-waiting";
    RestoreNeedsOperator, "restore-needs-operator";
    ClusterReplaced, "cluster-replaced";
    ServerTooOld, "server-too-old";
    AclSyncDenied, "acl-sync-denied";
    AclDnsDenied, "acl-dns-denied";
    AclTokenUnknown, "acl-token-unknown";
    AclNotEnforced, "acl-not-enforced";
    AclPoliciesDiffer, "acl-policies-differ";
    AclPrimariesDiffer, "acl-primaries-differ";
    AclReplicationFailing, "acl-replication-failing";
    AclReplicationHeld, "acl-replication-held";
    AclApiOpen, "acl-api-open";
}

/// What was observed, and what to do about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// The observation, in lower case and without a full stop. A change wakes blocking requests, so
    /// it holds no running counter.
    pub line: String,
    /// Whole sentences that name the machine to fix.
    pub advice: String,
}

impl Warning {
    pub fn new(line: impl Into<String>, advice: impl Into<String>) -> Self {
        let (line, advice) = (line.into(), advice.into());
        Self { line, advice }
    }
}

/// A warning as the API and other agents receive it. The code is text, because the receiver may be
/// too old to know it.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListedWarning {
    pub code: String,
    pub line: String,
    pub advice: String,
}

impl ListedWarning {
    /// Replaces the line for a caller that may not read the agent.
    pub const HIDDEN: &str = "details need a token with agent:read";
    /// Replaces the line of `state-filled-by` for a caller that may not read all that it names.
    pub const CALLERS_HIDDEN: &str =
        "the names need a token that may read ACLs, all nodes and all keys";

    pub fn new(code: WarningCode, warning: Warning) -> Self {
        Self {
            code: code.as_str().to_owned(),
            line: warning.line,
            advice: warning.advice,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_is_in_the_manual() {
        let page = include_str!("../../../docs/codes.md");
        for code in WarningCode::ALL {
            let code = code.as_str();
            let is_listed = page.contains(&format!("\n- `{code}`: "));
            assert!(is_listed, "add {code} to tests/codes/after.md");
        }
    }
}
