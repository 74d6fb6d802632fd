//! Pins what each command does to the state.
//!
//! During an upgrade, servers of two builds apply the same log, and must reach the same state.
//! `tests/formats/applied.txt` has two digests for each log below: one of its entries, and one of the
//! states that they lead to. If only the second differs, a released command has changed its effect.
//! Undo that, and add a new command with a log of its own: `UPDATE=1 cargo test --lib pinned`.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::mem::discriminant;
use std::num::NonZeroU32;

use aws_lc_rs::digest::{Context, SHA256};
use quorate_base::acl::{AuthMethod, Body, DefaultPolicy, Kind, NodeRights, Object};
use quorate_base::types::{ClusterId, Coordinate, EventId, Health, Loose, NodeId, SessionId};
use quorate_formats::{pin_lines, samples};
use serde_json::json;

use crate::acl::tests::{id, policy, token};
use crate::acl::{Primary, Pull, Scope};
use crate::codec::Layout;
use crate::enrolment::tests::admission;
use crate::enrolment::{Admission, Basis, JoinToken, Method, NodeCa};
use crate::testing::{check, delete, delete_tree, lock, on_node, register, service, session, set};
use crate::*;

type WriteLog = fn(&mut Log);

const LOGS: &[(&str, WriteLog)] = &[
    ("keys", keys),
    ("tombstones", tombstones),
    ("catalog", catalog),
    ("sessions", sessions),
    ("transactions", transactions),
    ("events", events),
    ("acls", acls),
    ("enrolment", enrolled_nodes),
    ("prepared-queries", prepared_queries),
    ("operator", operator),
    ("restores", restores),
    ("secondary", secondary),
    ("cluster-version", cluster_version),
    ("revoked-nodes", revoked_nodes),
    ("reviewed-nodes", reviewed_nodes),
    ("groups", groups),
    ("skipped-indexes", skipped_indexes),
    ("losses", lost_writes),
];

#[test]
fn effect_of_every_command_is_pinned() {
    let mut lines = String::new();
    let mut missing: BTreeSet<String> = samples::<Command>().values().map(kind).collect();
    for (name, write) in LOGS {
        let log = Log::of(*write);
        missing.retain(|kind| !log.effective.contains(kind));
        let hex = |digest: Context| data_encoding::HEXLOWER.encode(digest.finish().as_ref());
        writeln!(lines, "{name}.entries {}", hex(log.entries)).unwrap();
        writeln!(lines, "{name}.states {}", hex(log.states)).unwrap();
    }
    assert!(
        missing.is_empty(),
        "no log changes the state with {missing:?}"
    );
    pin_lines("applied", &lines);
}

/// Identifies the variant of a command, and that of the change inside it.
fn kind(command: &Command) -> String {
    match command {
        Command::Acl(change) => format!("Acl {:?}", discriminant(&*change.0)),
        Command::Enrolment(command) => {
            // The stored variant, because one in memory has several.
            let stored = postcard::to_allocvec(&command.change).unwrap();
            format!("Enrolment {}", stored[0])
        }
        Command::Losses(change) => format!("Losses {:?}", discriminant(&change.0)),
        Command::Prepared(write) => format!("Prepared {:?}", discriminant(&write.0)),
        Command::Restore { step, .. } => format!("Restore {:?}", discriminant(step)),
        Command::SetLimits(change) => format!("SetLimits {:?}", discriminant(&*change.0)),
        Command::Txn(ops) => format!("Txn {:?}", discriminant(&ops[0])),
        other => format!("{:?}", discriminant(other)),
    }
}

/// A log that is applied while it is written.
struct Log {
    state: State,
    index: u64,
    entries: Context,
    states: Context,
    /// The kinds of command that have changed the state.
    effective: BTreeSet<String>,
}

impl Log {
    fn of(write: WriteLog) -> Self {
        let mut log = Self {
            state: State::default(),
            index: 0,
            entries: Context::new(&SHA256),
            states: Context::new(&SHA256),
            effective: BTreeSet::new(),
        };
        write(&mut log);
        log
    }

    fn apply(&mut self, command: impl Into<Command>) {
        self.apply_all([command.into()]);
    }

    /// Applies the commands, and adds only the last state to the digest.
    fn apply_all(&mut self, commands: impl IntoIterator<Item = Command>) {
        let before = self.state.clone();
        let mut kinds = BTreeSet::new();
        for command in commands {
            self.index += 1;
            self.entries
                .update(&postcard::to_allocvec(&command).unwrap());
            self.state.apply(self.index, &command);
            kinds.insert(kind(&command));
        }
        if self.state != before {
            self.effective.extend(kinds);
        }
        let mut snapshot = Vec::new();
        Layout::Tagged.write(&self.state, &mut snapshot).unwrap();
        self.states.update(&snapshot);
        // Go on as a server does that has loaded this snapshot.
        self.state = Layout::Tagged.read(&mut &snapshot[..]).unwrap();
    }

    fn put(&mut self, object: Object, is_new: bool) {
        self.apply(self.state.acls.check_put(object, is_new, 0).unwrap());
    }

    fn enrol(&mut self, change: impl Into<enrolment::Change>) {
        let change = Box::new(change.into());
        self.apply(Command::Enrolment(EnrolmentCommand { now_ms: 1, change }));
    }

    fn restore(&mut self, backup: &State, last: RestoreStep) {
        let mut bytes = Vec::new();
        backup.export(&mut bytes).unwrap();
        // The pinned entries have the first format wherever that holds the whole backup.
        let exported = State::import(&mut &bytes[..]).unwrap();
        let mut first = b"QRSTATE1".to_vec();
        Layout::BACKUPS[0].write(&exported, &mut first).unwrap();
        let upload = if State::import(&mut &first[..]).unwrap() == exported {
            RestoreStep::Chunk(first.into())
        } else {
            RestoreStep::Append(bytes.into())
        };
        for step in [RestoreStep::Begin, upload, last] {
            self.apply(Command::Restore { id: 1, step });
        }
    }

    /// Copies the ACL objects of a primary datacenter.
    fn replicate(&mut self, primary: &State) {
        let offer = primary.offer(ClusterId::new(7), Scope::Tokens, &Pull::default());
        for change in self.state.acls.plan(offer, true).into_changes() {
            self.apply(change);
        }
    }
}

fn keys(log: &mut Log) {
    for key in ["a", "b/1", "b/2", "a"] {
        log.apply(set(key, "1", None));
    }
    for cas in [Some(0), Some(2), Some(1), None] {
        log.apply(set("a", "2", cas));
        log.apply(delete("b/1", cas));
    }
    log.apply(delete_tree("b/"));
}

/// Exceeds the limit on the bytes of tombstones, and then that on their number.
fn tombstones(log: &mut Log) {
    let set_and_delete = |key: String| [set(&key, "", None), delete(&key, None)];
    let long_key = |n: usize| format!("{n}/{}", "x".repeat(4_000 + n % 17));
    log.apply_all((0..200).map(long_key).flat_map(set_and_delete));
    log.apply(set("1", "", None));
    log.apply(delete_tree("1"));
    log.apply_all((150..4_300).map(long_key).flat_map(set_and_delete));
    log.apply_all((0..6_200).map(|n| n.to_string()).flat_map(set_and_delete));
}

fn catalog(log: &mut Log) {
    for (id, name) in [(1, "a"), (2, "B"), (3, "c"), (3, "renamed"), (4, "b")] {
        log.apply(register(id, name, 1));
        let checks = vec![
            check("up", "", Health::Passing),
            check("http", "web", Health::Warning),
        ];
        log.apply(on_node(name, service("web", "web"), checks));
        log.apply(Command::SetCoordinates(vec![(
            name.to_owned(),
            Coordinate::initial(),
        )]));
    }
    for (service, check) in [(Some("web"), None), (None, Some("up")), (None, None)] {
        log.apply(Command::Deregister(Deregistration {
            node: "b".to_owned(),
            service_id: service.map(str::to_owned),
            check_id: check.map(str::to_owned),
        }));
    }
    log.apply(Command::DeregisterNode { id: NodeId::new(3) });
}

fn sessions(log: &mut Log) {
    log.apply(on_node("a", None, vec![check("up", "", Health::Passing)]));
    for id in 1..=3 {
        log.apply(session(id, "a", &["up"], id == 2));
        log.apply(lock("shared", id, false));
        log.apply(lock(&format!("own/{id}"), id, false));
    }
    log.apply(lock("shared", 1, true));
    log.apply(Command::EndSession(SessionId::new(1)));
    log.apply(on_node("a", None, vec![check("up", "", Health::Critical)]));
}

/// Tries every verb on a key, a node, a service and a check that exist.
fn transactions(log: &mut Log) {
    let session_id = SessionId::new(1);
    for mut op in samples::<TxnOp>().into_values() {
        log.apply(Command::DeregisterNode { id: NodeId::new(1) });
        log.apply(register(1, "a", 1));
        let node_index = log.index;
        log.apply(on_node(
            "a",
            service("web", "web"),
            vec![check("up", "", Health::Passing)],
        ));
        let service_index = log.index;
        log.apply(session(1, "a", &[], false));
        log.apply(lock("k", 1, false));
        match &mut op {
            TxnOp::Kv {
                key,
                index,
                session,
                ..
            } => {
                "k".clone_into(key);
                *index = log.index;
                *session = Some(session_id);
            }
            TxnOp::Node { node, index, .. } => {
                node.name = "a".parse().unwrap();
                node.id = Some(NodeId::new(1));
                *index = node_index;
            }
            TxnOp::Service {
                node,
                service,
                index,
                ..
            } => {
                "a".clone_into(node);
                "web".clone_into(&mut service.id);
                *index = service_index;
            }
            TxnOp::Check {
                node,
                check: changed,
                index,
                ..
            } => {
                "a".clone_into(node);
                *changed = check("up", "", Health::Warning);
                *index = service_index;
            }
            TxnOp::EndSession(id) => *id = session_id,
        }
        log.apply(Command::Txn(vec![op]));
    }
}

/// Fires more events than are kept, with ids and fields of many sizes.
fn events(log: &mut Log) {
    let event = |n: u16| UserEvent {
        id: EventId::new((1 << (108 + n % 8)) | u128::from(n % 5)),
        name: "n".repeat(usize::from(n % 3) * 16),
        payload: vec![0; usize::from(n % 150)].into(),
        node_filter: "x".repeat(usize::from(n % 2)),
        service_filter: "y".repeat(usize::from(n % 19)),
        tag_filter: "z".repeat(usize::from(n % 37)),
    };
    log.apply_all((0..260).map(event).map(Command::FireEvent));
    log.apply_all((260..700).map(event).map(Command::FireEventKeepingOlder));
}

fn acls(log: &mut Log) {
    log.apply(acl::Change::SetDefault(DefaultPolicy::Deny));
    log.apply(acl::Change::Bootstrap(token(1, "global-management"), 0));
    for (number, name) in [(10, "web"), (20, "db")] {
        log.put(policy(number, name), true);
        log.put(token(number + 1, name), true);
    }
    log.put(policy(10, "renamed"), false);
    log.apply(acl::Change::Delete(Kind::Policy, vec![id(20)]));
    log.put(
        Object::new("sso", "", Body::AuthMethod(AuthMethod::default())),
        true,
    );
    log.apply(acl::Change::DeleteLocalMethod("sso".to_owned()));
}

fn enrolled_nodes(log: &mut Log) {
    use enrolment::Change;
    let ca = NodeCa {
        certificate: vec![1],
        key: vec![2],
        created_ms: 0,
    };
    log.enrol(Change::AddCa { ca, is_first: true });
    let token = JoinToken {
        expires_ms: 10,
        uses: 2,
        name: String::new(),
        is_prefix: true,
    };
    let rights = NodeRights {
        services: vec!["web".to_owned()],
        policies: Vec::new(),
        dns: true,
    };
    log.enrol(Change::AddToken([1; 32], token.clone()));
    log.enrol(Change::AddGrantingToken([2; 32], token, rights));
    log.enrol(Change::DeleteToken([1; 32]));
    let with_cas = |name, key| Admission {
        server_cas: Some(vec![[3; 32]]),
        ..admission(name, key)
    };
    let mut by_token = with_cas("a", 1);
    by_token.basis = Basis::JoinToken([2; 32]);
    by_token.record.method = Method::JoinToken;
    log.enrol(by_token);
    log.enrol(admission("b", 2));
    log.enrol(admission("c", 3));
    log.enrol(Admission {
        node_id: Some(NodeId::new(4)),
        ..with_cas("d", 4)
    });
    log.enrol(Change::Revoke("b".to_owned()));
    log.enrol(Change::Forget("c".to_owned()));
    log.enrol(Change::ForgetWithId("d".to_owned(), NodeId::new(5)));
    log.enrol(Change::ForgetWithId("d".to_owned(), NodeId::new(4)));
}

fn reviewed_nodes(log: &mut Log) {
    use enrolment::{Change, Contact, ContactStatus, EnrolmentCommand};
    log.apply(Command::RaiseVersion(Version::new(0, 8)));
    let contact = Contact {
        address: [1; 4].into(),
        advertised: [2; 4].into(),
        token: Some([3; 32]),
        checked_ms: None,
        standing: ContactStatus::Unchecked,
    };
    for (name, key, method) in [("a", 1, "lasting token group=web"), ("b", 2, "aws")] {
        let mut admission = admission(name, key);
        admission.record.method = Method::of_rule(method, "id");
        log.enrol(Admission {
            server_cas: Some(Vec::new()),
            node_id: Some(NodeId::new(key.into())),
            contact: Some(contact.clone()),
            ..admission
        });
    }
    // A year later, the record of the lasting token is still there, and the first link has made room.
    for signer_created_ms in 0..9 {
        let change = Box::new(Change::LinkCa {
            signer_created_ms,
            certificate: vec![4],
        });
        log.apply(Command::Enrolment(EnrolmentCommand {
            now_ms: 365 * 86_400_000,
            change,
        }));
    }
    assert!(log.state.contact("a").is_some() && log.state.contact("b").is_none());
    assert_eq!(log.state.ca_links().last().unwrap().0, &1);
}

fn groups(log: &mut Log) {
    use enrolment::{Change, Group};
    let group = |secret| Group {
        secrets: vec![[secret; 32]],
        ..Group::default()
    };
    for (name, group) in [
        ("a", Some(group(1))),
        ("b", Some(group(2))),
        ("a", Some(group(3))),
        ("b", None),
    ] {
        log.enrol(Change::SetGroup(name.to_owned(), group));
    }
    assert!(log.state.groups().iter().eq([(&"a".to_owned(), &group(3))]));
    for certificates in [[2, 1], [3, 2]] {
        log.enrol(Change::ExtendServerChain(
            certificates.map(|byte| vec![byte]).into(),
        ));
    }
    assert_eq!(log.state.server_chain(), [[3], [2], [1]]);
    let reached = enrolment::Milestone::Completed;
    log.enrol(Change::NoteRotation(enrolment::RotationNote {
        ca: "a".to_owned(),
        is_after_theft: false,
        reached,
    }));
    assert_eq!(log.state.rotation_to("a"), Some(reached));

    let owner = admission("a", 1);
    let conflict = enrolment::NameConflict {
        owner: owner.record.public_key.clone(),
        newcomers: vec![NodeId::new(2)],
        at_ms: 3,
    };
    log.enrol(owner.clone());
    log.enrol(Change::NoteNameConflict("A".to_owned(), conflict.clone()));
    assert_eq!(log.state.name_conflict("a"), Some(&conflict));
    log.enrol(Change::Forget("a".to_owned()));
    log.enrol(owner);
    assert_eq!(log.state.name_conflict("a"), None);
}

fn prepared_queries(log: &mut Log) {
    let query = |service: &str| {
        let body = json!({"ID": "1", "Name": "nearest", "Service": {"Service": service}});
        PreparedQuery::parse(&mut Loose::new(body).unwrap())
            .unwrap()
            .into()
    };
    for write in [
        PreparedWrite::Create(query("web")),
        PreparedWrite::Update(query("db")),
        PreparedWrite::Delete("1".to_owned()),
    ] {
        log.apply(Command::Prepared(PreparedCommand(write)));
    }
}

fn operator(log: &mut Log) {
    use operator_limits::{Change, Rates, SmallServer, Subject};
    log.apply(Command::RemoveServer(samples().pop_first().unwrap().1));
    for cas in [Some(0), Some(0), None] {
        let config = samples().pop_first().unwrap().1;
        log.apply(Command::SetAutopilot { config, cas });
    }
    let rates = Rates {
        reads: NonZeroU32::new(5),
        writes: None,
    };
    let small = SmallServer {
        memory: 1 << 30,
        name: "s1".to_owned(),
    };
    for change in [
        Change::Quota(Some(1 << 20)),
        Change::Rates(Subject::Node, "a".to_owned(), rates),
        Change::Follow(Some(small)),
    ] {
        log.apply(Command::SetLimits(LimitsCommand(change.into())));
    }
}

/// Restores an earlier state of the cluster, a later one and that of a stranger, in each way. Each
/// history relates the cluster to its earlier state by something else: an ACL object, the CA, a node.
fn restores(log: &mut Log) {
    let finish = |takes_acls| RestoreStep::Finish {
        takes_acls,
        is_secondary: false,
    };
    let stranger = Log::of(keys).state;
    for history in [acls, enrolled_nodes, catalog] {
        log.state = State::default();
        history(log);
        let earlier = log.state.clone();
        log.put(policy(30, "later"), true);
        log.apply(acl::Change::Delete(Kind::Token, vec![id(11)]));
        log.enrol(enrolment::Change::Revoke("a".to_owned()));
        log.apply(set("a", "later", None));
        let later = log.state.clone();
        for (current, backup) in [(&later, &earlier), (&earlier, &later), (&later, &stranger)] {
            for last in [
                RestoreStep::Abort,
                RestoreStep::Commit,
                finish(false),
                finish(true),
            ] {
                log.state = current.clone();
                log.restore(backup, last);
                log.restore(&later, finish(false));
            }
        }
    }
}

/// A secondary datacenter copies the primary's objects, restores backups, and becomes the primary.
fn secondary(log: &mut Log) {
    let mut primary = Log::of(acls);
    log.apply(acl::Change::SetPrimary(Primary::Other {
        name: "dc1".into(),
        copy_ttl: None,
    }));
    log.replicate(&primary.state);
    let earlier = log.state.clone();
    primary.apply(acl::Change::Delete(Kind::Token, vec![id(11)]));
    primary.put(policy(10, "renamed-again"), false);
    primary.put(policy(30, "renamed"), true);
    primary.put(token(31, "renamed"), true);
    log.replicate(&primary.state);
    let unrelated = Log::of(|log| log.put(policy(40, "other"), true)).state;
    for backup in [earlier, State::default(), unrelated] {
        log.restore(
            &backup,
            RestoreStep::Finish {
                takes_acls: true,
                is_secondary: true,
            },
        );
    }
    log.apply(acl::Change::SetPrimary(Primary::Own));
}

fn skipped_indexes(log: &mut Log) {
    keys(log);
    let step = RestoreStep::Skip(2);
    log.apply(Command::Restore { id: 0, step });
    log.apply(set("after", "1", None));
}

/// More losses of each kind than the state keeps, and the restore of a backup that has some.
fn lost_writes(log: &mut Log) {
    use losses::{Change, Loss, LossCause};

    let record = |cause| Command::from(Change::Record(Loss::new(cause, 1)));
    log.apply(record(LossCause::SnapshotRestored));
    let backup = log.state.clone();
    let clusters = || (0..70).map(ClusterId::new);
    log.apply_all(clusters().map(|cluster| record(LossCause::GivenUp { cluster })));
    log.apply(Change::Acknowledge);
    log.apply_all(clusters().map(|from| record(LossCause::Empty { from })));
    log.restore(&backup, RestoreStep::Commit);
}

fn cluster_version(log: &mut Log) {
    for minor in [6, 8, 7] {
        log.apply(Command::RaiseVersion(Version::new(0, minor)));
    }
}

/// Only the first registration lists its node, because the cluster has recorded no version yet.
fn revoked_nodes(log: &mut Log) {
    for (key, name) in [(1, "early"), (2, "late")] {
        log.enrol(admission(name, key));
        log.enrol(enrolment::Change::Revoke(name.to_owned()));
        log.apply(on_node(name, None, Vec::new()));
        log.apply(Command::RaiseVersion(Version::new(0, 6)));
    }
}
