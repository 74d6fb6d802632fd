//! The table of warnings: each code, when it is raised and cleared, and its entry in the manual
//! (ADR 75). Codes are stable, like reason codes. Those under "Causes" narrow a reason down.

use std::time::Duration;

use Timing::{After, For, Note, While};

/// When a warning is shown. Times are in seconds.
enum Timing {
    /// While its cause is observed.
    While,
    /// Once its cause has lasted this long: longer than a start, an election or a lost packet.
    After(u64),
    /// For this long after an event: longer than the pause after which its source tries again.
    For(u64),
    /// Like `While`, but the cause may be intended. So only the fleet's overview shows it, and no
    /// metric counts it.
    Note,
}

/// A restore may happen while nobody looks, as in a holiday.
const WEEK: u64 = 7 * 24 * 3_600;

macro_rules! codes {
    ($($subject:literal { $($name:ident, $code:literal, $timing:expr, $manual:literal;)* })*) => {
        /// The kind of a warning. An agent has at most one warning of each kind.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum WarningCode {
            $($($name,)*)*
        }

        impl WarningCode {
            /// All codes, in the order in which warnings are shown.
            pub const ALL: &[Self] = &[$($(Self::$name,)*)*];
            /// The manual's headings, each with its codes and their entries.
            pub const MANUAL: &[(&str, &[(Self, &str)])] =
                &[$(($subject, &[$((Self::$name, $manual),)*]),)*];

            pub const fn as_str(self) -> &'static str {
                match self { $($(Self::$name => $code,)*)* }
            }

            const fn timing(self) -> Timing {
                match self { $($(Self::$name => $timing,)*)* }
            }
        }
    };
}

impl WarningCode {
    /// How long the cause must last before the warning is raised.
    pub const fn raise_after(self) -> Duration {
        match self.timing() {
            After(seconds) => Duration::from_secs(seconds),
            While | For(_) | Note => Duration::ZERO,
        }
    }

    /// How long an event counts.
    pub const fn clear_after(self) -> Duration {
        match self.timing() {
            For(seconds) => Duration::from_secs(seconds),
            While | After(_) | Note => Duration::ZERO,
        }
    }

    pub const fn is_note(self) -> bool {
        matches!(self.timing(), Note)
    }
}

codes! {
    "Causes" {
        ReplicationStalled, "replication-stalled", While, "Heartbeats arrive, but log entries do not. Check the MTU.";
        DiskWriteFailed, "disk-write-failed", While, "A server cannot write its bootstrap state. Free or repair its disk.";
        ServerPortClosed, "server-port-closed", While, "Gossip reaches a server, but port 8300 does not answer. Open it.";
        AddressGone, "address-gone", While, "The machine has lost the agent's address. See [troubleshooting](troubleshooting.md#a-machines-address-has-changed).";
        NotQuorate, "not-a-quorate-agent", While, "Another program answers at a join address. Correct `retry_join`.";
        ServerLeft, "server-left", While, "This server has left its cluster. Stop it, or run `quorate join`.";
        ClusterGone, "cluster-gone", While, "Clients belong to a cluster without live servers. See [recovery](recovery.md).";
    }
    "Network and machine" {
        LargePacketsLost, "large-packets-lost", While, "Only small requests reach a server. Lower the MTU; test with `ping -M do -s 1472 ADDRESS`.";
        SameAddress, "same-advertised-address", While, "Another agent advertises this agent's address. Correct `advertise_addr` of both.";
        AddressUnreachable, "address-unreachable", While, "No server has reached this agent. Correct `advertise_addr`, or open the firewall.";
        MemberUnreachable, "member-unreachable", For(15), "This server cannot reach a member. Correct its `advertise_addr`, or open the firewall.";
        UdpBlocked, "udp-blocked", After(6), "No UDP packets arrive. Open port 8301 for UDP.";
        JoinLookupFailed, "join-lookup-failed", While, "The last lookup of an entry in `retry_join` or `retry_join_wan` failed. Try it with `quorate discover`, repair it, and reload.";
        ServerNotListed, "server-not-listed", After(15), "The provider in `retry_join` does not list this server, so new machines cannot find it. A server looks about once a minute. Tag its machine again.";
        RestartLoop, "restart-loop", While, "The named agents have restarted five times in two minutes. Read their logs.";
        WrongClock, "wrong-clock", While, "A clock is off by more than a minute. Run NTP.";
        DiskSlow, "disk-slow", For(20), "An fsync took 1 s, or several took 0.3 s. Repair the [disk](storage.md), or take load off it.";
        DiskNearlyFull, "disk-nearly-full", While, "The data directory lacks space or inodes. Free some, because a full disk stops a server.";
    }
    "Servers" {
        OtherCluster, "other-cluster", While, "This agent has met another cluster or datacenter. Give each its own tag in `retry_join`, or [replace](recovery.md) one with the other.";
        SeveralBootstrap, "several-bootstrap", While, "Several servers may each create a cluster. Set `bootstrap_expect` to the number of servers.";
        RaftIdConflict, "raft-id-conflict", While, "A server's data directory is a copy. Stop that server, run `quorate reset` there, and start it.";
        FewVoters, "few-voters", After(10), "A voter has failed, or fewer than `bootstrap_expect` servers vote. Start or replace the missing ones, and stop no other.";
        VotersInOneZone, "voters-in-one-zone", While, "One zone holds most voters. Move a server to another zone.";
        ServerWithoutZone, "server-without-zone", After(10), "A server has no zone. Set `cloud.enabled` there, or the `node_meta` entry that `autopilot.redundancy_zone_tag` names.";
        ServerNotAdmitted, "server-not-admitted", After(10), "A new server is [not named](acl.md#new-servers) by any server of the cluster. Run `quorate join` with its address on one, if it is yours.";
        AgentTooOld, "agent-too-old", While, "The named servers or clients are [too old](upgrades.md), so they are refused. Upgrade them and their machine image.";
        ServersDiffer, "servers-differ", While, "Servers differ in `secure_join.rules`, the secret file, or a setting for ACLs such as `acl.default_policy` or `primary_datacenter`. If all belong to one cluster, give them the same. If not, correct `retry_join`, or the clusters may merge.";
    }
    "Cloud" {
        CloudNotice, "cloud-notice", While, "This machine has a [termination notice](cloud.md). For a server, see that a replacement starts.";
        CloudMetadataUnread, "cloud-metadata-unread", While, "This machine's zone, instance or termination notices cannot be read. Let the agent reach the metadata service. Without one, [let a provider list the machine](cloud.md#other-providers), or set `locality.zone`.";
        CloudLookupFailed, "cloud-lookup-failed", While, "The leader cannot ask whether a failed member's machine exists. Grant the named permission.";
        ClientsWithoutCloud, "clients-without-cloud", While, "The leader cannot tell when some clients' machines are terminated. Set `cloud.enabled` or `advertise_reconnect_timeout` on them.";
    }
    "Limits" {
        StateNearlyFull, "state-nearly-full", While, "The state approaches its [quota](quota.md), or 40,000 of 50,000 possible nodes are enrolled. Delete what you no longer need, or raise the quota.";
        StateFilledBy, "state-filled-by", While, "The named callers or keys fill the state. Stop that program, or limit its rate.";
        ServerLacksMemory, "server-lacks-memory", While, "A server is too small for the [quota](quota.md), or has lowered the default one. Add memory, or set a lower quota.";
        RequestsRefused, "requests-refused", For(60), "A limit has refused requests, connections or DNS lookups. Stop the program that exceeds the quoted limit, or raise it.";
        RequestsFailing, "requests-failing", For(30), "HTTP requests, DNS lookups or the refresh of cached results have failed with the quoted error for 20 s or more.";
        NodeNameHeld, "node-name-held", While, "The catalog still lists an earlier node under this agent's name. The leader removes that node once its sessions have ended, or its machine is gone.";
        SyncRefused, "sync-refused", While, "The servers refuse a service or check of this agent. Remove the named cause.";
        RecursorsSilent, "recursors-silent", While, "No recursor has answered the last three queries. Correct `recursors`, or the firewall.";
        AuditLinesLost, "audit-lines-lost", For(60), "A server has dropped audit lines, or keeps no audit log. Check its disk and its `audit` block.";
    }
    "Settings" {
        WatchFailed, "watch-failed", While, "A watch's query or handler fails, or its token may not read its service.";
        FilesChanged, "files-changed", After(20), "The configuration files differ from what the agent has loaded. Reload it.";
        ReloadFailed, "reload-failed", While, "The last reload found a mistake, so a restart may fail. Correct it, and reload.";
        RestartNeeded, "restart-needed", While, "A changed setting cannot be reloaded. Restart the agent.";
        SettingWithoutEffect, "setting-without-effect", While, "A setting lacks what it needs, such as a certificate without `verify_outgoing` or `acl.enabled` without `quorate acl bootstrap`, or the agent skips its file. Add what is missing, or remove the setting.";
    }
    "Certificates and enrolment" {
        CertificateExpiring, "certificate-expiring", While, "A certificate or a CA has expired, or will soon. Renew the certificate, or [replace the CA](tls.md#replace-the-ca).";
        NotEnrolled, "not-enrolled", For(75), "This client's last [enrolment](secure-join.md) or renewal failed.";
        EnrolmentRefused, "enrolment-refused", For(75), "The leader has refused the named clients.";
        SecretFileUnusable, "secret-file-unusable", While, "The secret file is missing, damaged or outdated, so a restart would fail. Put the current one back.";
        RotationWaiting, "rotation-waiting", After(5), "A [rotation](secure-join.md#rotating-the-secret-file) waits for the named servers, or for your review of the members.";
        OtherSecretFile, "other-secret-file", While, "The cluster's data was used with an unrelated secret file, whose management token still works. Put that file back on all servers, or else delete the named token.";
        NodesLackCa, "nodes-lack-ca", While, "Some enrolled nodes do not trust the new CA yet. Do not use it until they do.";
        MachinesCannotJoin, "machines-cannot-join", For(45), "A machine rejects this server's certificate, has another `datacenter`, has no gossip key, has an address that is not admitted, or has the name or node id of a running member.";
        ServerTlsMismatch, "server-tls-mismatch", After(5), "TLS with another server fails. Give all servers the same secret file or CA.";
        NodesOutsideRule, "nodes-outside-rule", While, "Running nodes fail a rule's conditions or show an unknown token, and still serve. Or they match no rule, and lose their services and DNS. Correct the rule, or revoke them.";
        MachineListFailed, "machine-list-failed", While, "A server cannot read a rule's `machines`, so that group's new machines cannot enrol.";
    }
    "Backups" {
        BackupFailed, "backup-failed", While, "A [backup](backups.md) cannot be stored or verified. Repair the store, the permissions or the `backup` block.";
        BackupsNotPruned, "backups-not-pruned", While, "Old backups cannot be deleted. Allow that, or set `backup.retain` to 0.";
        BackupRestored, "backup-restored", For(WEEK), "The servers restored a backup, or somebody ran `snapshot restore`, so later writes may be lost. Repeat the later revocations of tokens and nodes. Every server warns, until you run `quorate operator raft acknowledge-loss`.";
        WritesLost, "writes-lost", For(WEEK), "The cluster has lost acknowledged writes after the [revert of a server](servers.md#revert-a-server), or may have lost some in a [recovery](recovery.md#after-a-recovery). Repeat the revocations of tokens and nodes that were made shortly before. Every server warns, until you run `quorate operator raft acknowledge-loss`.";
        BackupsForked, "backups-forked", While, "The servers' disks were reverted, or a copy or a recovery of this cluster has used the backup store beside it. [Choose the data to keep](backups.md#after-a-revert-or-a-copy).";
        ClientsOnConsul, "clients-on-consul", While, "Clients from Consul's snapshot have not joined yet. [Switch them](migration.md#clients-that-are-late) within 30 minutes of the restore.";
        RestoreWaiting, "restore-waiting", While, "A server waits to restore a backup or to check a recovery, or does not serve because its disk has moved or its cluster was replaced.";
        RestoreNeedsOperator, "restore-needs-operator", While, "If all servers were lost, their replacements could not restore a backup without your command.";
        ClusterReplaced, "cluster-replaced", While, "Another cluster has replaced this one. A server without a leader then does not vote, and with a leader both clusters may be accepting writes. [Choose the side to keep](recovery.md#both-sides-have-taken-writes).";
        ClientsHeld, "clients-held", While, "The old clients stay out until a snapshot file is restored. Finish the [recovery](recovery.md).";
    }
    "Datacenters" {
        DatacenterUnreachable, "datacenter-unreachable", While, "No server of a [linked datacenter](datacenters.md) answers. Open its server port, or correct `advertise_addr_wan`.";
        DatacenterRefused, "datacenter-refused", While, "Credentials, a version or a removal keep two datacenters apart. Remove the named cause.";
        DatacenterConflict, "datacenter-conflict", While, "Two clusters have the same `datacenter`. Rename the later one.";
    }
    "ACLs" {
        AclSyncDenied, "acl-sync-denied", While, "ACLs keep this node, a service or a check out of the catalog. Grant the named rule.";
        AclDnsDenied, "acl-dns-denied", For(60), "ACLs refused a DNS lookup. Set `acl.tokens.dns`, grant `dns` in the client's enrolment, or add the caller's network to `dns_config.trusted_cidrs`.";
        AclTokenUnknown, "acl-token-unknown", While, "The servers do not know `acl.tokens.default`, or the token of a service or check. Replace it.";
        AclReplicationFailing, "acl-replication-failing", After(10), "The primary's ACLs cannot be copied. See `quorate acl replication status`.";
        AclReplicationHeld, "acl-replication-held", While, "The primary datacenter is a new cluster, whose ACLs would overwrite the copies here. Restore its backup, or save a snapshot here and run `quorate acl replication accept`.";
        CatalogNotWritable, "catalog-not-writable", While, "The servers refuse this agent's tokens, so its services leave DNS after a minute. Give it valid tokens.";
    }
    "Notes" {
        ServiceUnreachable, "service-unreachable", Note, "Others may not reach a service: it has a loopback address, a dot in its name or a flapping check, or does not listen at its address and port. Or it was deregistered, which shows for an hour if it stayed critical.";
        RiskySetup, "risky-setup", Note, "The anonymous token may write, a server's data is on tmpfs, or more servers vote than `bootstrap_expect`.";
    }
}
