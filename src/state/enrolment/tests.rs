//! Who gets a record, and what ends with it.

use quorate_base::acl::{Body, Kind, Token};

use super::*;
use crate::testing::{on_node, service, set};
use crate::{Applied, Command, RestoreStep, State, Version, acl};

fn apply(state: &mut State, now_ms: u64, change: Change) -> Result<(), String> {
    let change = Box::new(change);
    let command = Command::Enrolment(EnrolmentCommand { now_ms, change });
    match state.apply(state.last_index() + 1, &command) {
        Applied::Refused(reason) => Err(reason),
        _ => Ok(()),
    }
}

/// The machine `vm-KEY`, with the ACL token `token-KEY`, in the oldest form of the command.
pub(crate) fn admission(name: &str, key: u8) -> Admission {
    let token = Token {
        secret: format!("secret-{key}").as_str().into(),
        ..Token::default()
    };
    Admission {
        record: Record {
            name: name.parse().unwrap(),
            public_key: vec![key],
            method: Method::Platform("rule".to_owned()),
            instance: format!("vm-{key}"),
            proofs: vec![[key; 32]],
            accessor: None,
            renewed_ms: 0,
            is_revoked: false,
        },
        basis: Basis::Verified,
        token: Some(Object::new(&format!("token-{key}"), "", Body::Token(token))),
        is_name_in_use: false,
        replaced: Vec::new(),
        server_cas: None,
        node_id: None,
        contact: None,
    }
}

fn admit(
    state: &mut State,
    name: &str,
    key: u8,
    edit: impl FnOnce(&mut Admission),
) -> Result<(), String> {
    let mut admission = admission(name, key);
    edit(&mut admission);
    apply(state, admission.record.renewed_ms, admission.into())
}

fn has_token(state: &State, key: u8) -> bool {
    state
        .acls()
        .get(Kind::Token, &format!("token-{key}"))
        .is_some()
}

fn by_token(it: &mut Admission) {
    (it.basis, it.record.method) = (Basis::JoinToken([7; 32]), Method::JoinToken);
}

#[test]
fn successor_gets_the_join_tokens_with_their_rights() {
    let mut state = State::default();
    let token = JoinToken {
        expires_ms: 10,
        uses: 2,
        name: String::new(),
        is_prefix: true,
    };
    let granting = Change::AddGrantingToken([7; 32], token.clone(), NodeRights::default());
    apply(&mut state, 0, granting).unwrap();
    apply(&mut state, 0, Change::AddToken([8; 32], token)).unwrap();
    let successor = crate::testing::after(&state.commands_for_join_tokens().collect::<Vec<_>>());
    assert_eq!(successor.enrolment.tokens(0).count(), 2);
    assert_eq!(successor.enrolment, state.enrolment);
}

#[test]
fn join_token_is_single_use_and_retry_is_idempotent() {
    let mut state = State::default();
    let token = JoinToken {
        expires_ms: 10,
        uses: 1,
        name: String::new(),
        is_prefix: true,
    };
    apply(&mut state, 0, Change::AddToken([7; 32], token)).unwrap();
    let late = |it: &mut Admission| {
        by_token(it);
        it.record.renewed_ms = 10;
    };
    assert!(
        admit(&mut state.clone(), "a", 1, late)
            .unwrap_err()
            .contains("expired")
    );
    admit(&mut state, "a", 1, by_token).unwrap();
    assert!(
        admit(&mut state, "b", 2, by_token)
            .unwrap_err()
            .contains("spent")
    );
    let before = state.clone();
    admit(&mut state, "a", 1, by_token).unwrap();
    assert_eq!(state, before);
}

#[test]
fn new_key_replaces_only_dead_node_of_same_rule() {
    type Edit = fn(&mut Admission);
    let mut state = State::default();
    admit(&mut state, "web", 1, |_| {}).unwrap();
    let refusals: [(&str, Edit, &str); 6] = [
        ("WEB", |it| it.is_name_in_use = true, "another node"),
        ("web", |it| it.record.proofs = vec![[1; 32]], "already used"),
        (
            "web",
            |it| it.record.method = Method::AutoEncrypt,
            "another method",
        ),
        (
            "web",
            |it| it.record.method = Method::Platform("other".to_owned()),
            "another method",
        ),
        ("web", |it| it.basis = Basis::Record, "not enrolled"),
        (
            "db",
            |it| it.record.instance = "vm-1".to_owned(),
            "another name",
        ),
    ];
    for (name, edit, words) in refusals {
        let error = admit(&mut state, name, 2, edit).unwrap_err();
        assert!(error.contains(words), "{error}");
    }
    admit(&mut state, "web", 2, |_| {}).unwrap();
    assert_eq!([1, 2].map(|key| has_token(&state, key)), [false, true]);
}

#[test]
fn revocation_outlasts_a_restore_and_ends_when_the_node_is_forgotten() {
    let mut state = State::default();
    admit(&mut state, "web", 1, |_| {}).unwrap();
    let mut restored = state.clone();
    apply(&mut state, 0, Change::Revoke("Web".to_owned())).unwrap();
    restored.keep_enrolment(9, &state);
    for mut state in [state, restored] {
        assert!(!has_token(&state, 1));
        for (name, key) in [("web", 1), ("web", 2), ("other", 1)] {
            let renew = |it: &mut Admission| it.record.renewed_ms = 99 * DAY_MS;
            assert!(
                admit(&mut state, name, key, renew)
                    .unwrap_err()
                    .contains("revoked")
            );
        }
        apply(&mut state, 0, Change::Forget("web".to_owned())).unwrap();
        admit(&mut state, "web", 1, |_| {}).unwrap();
    }
}

#[test]
fn record_and_token_of_departed_node_are_deleted() {
    let mut state = State::default();
    admit(&mut state, "cloud", 1, |_| {}).unwrap();
    admit(&mut state, "jwt", 2, |it| {
        it.record.method = Method::AutoConfig;
    })
    .unwrap();
    for (days, kept) in [(4, [true, true]), (5, [false, true]), (31, [false, false])] {
        admit(&mut state, "other", 3, |it| {
            it.record.renewed_ms = days * DAY_MS;
        })
        .unwrap();
        assert_eq!(
            ["cloud", "jwt"].map(|it| state.enrolment().record(it).is_some()),
            kept
        );
        assert_eq!([1, 2].map(|key| has_token(&state, key)), kept);
    }
}

#[test]
fn record_that_renews_by_key_stays_once_all_servers_run_0_7() {
    let mut state = State::default().after(&Command::RaiseVersion(SINCE_0_7));
    admit(&mut state, "cloud", 1, |_| {}).unwrap();
    admit(&mut state, "jwt", 2, |new| {
        new.record.method = Method::AutoConfig;
    })
    .unwrap();
    assert_eq!(state.expired_enrolment(400 * DAY_MS).nodes, ["cloud"]);
}

#[test]
fn replaced_ca_is_trusted_for_three_days() {
    let mut state = State::default();
    for (created_ms, is_first) in [(0, true), (1, true), (DAY_MS, false)] {
        let ca = NodeCa {
            certificate: Vec::new(),
            key: Vec::new(),
            created_ms,
        };
        apply(&mut state, created_ms, Change::AddCa { ca, is_first }).unwrap();
    }
    let trusted = |now_ms| {
        state
            .enrolment()
            .cas(now_ms)
            .map(|ca| ca.created_ms)
            .collect::<Vec<_>>()
    };
    assert_eq!(trusted(4 * DAY_MS - 1), [DAY_MS, 0]);
    assert_eq!(trusted(4 * DAY_MS), [DAY_MS]);
}

#[test]
fn replacement_deletes_the_former_token_unless_the_record_has_changed() {
    let mut state = State::default();
    admit(&mut state, "old", 1, |_| {}).unwrap();
    let change = Change::from(Admission {
        replaced: state.enrolment().records().cloned().collect(),
        server_cas: Some(vec![[7; 32]]),
        ..admission("new", 2)
    });
    let mut revoked = state.clone();
    apply(&mut revoked, 0, Change::Revoke("old".to_owned())).unwrap();
    apply(&mut revoked, 0, change.clone()).unwrap_err();
    assert!(revoked.enrolment().is_revoked("old"));
    apply(&mut state, 0, change).unwrap();
    assert_eq!([1, 2].map(|key| has_token(&state, key)), [false, true]);
    assert_eq!(state.server_cas_of("NEW").unwrap(), [[7; 32]]);
    apply(&mut state, 0, Change::Forget("new".to_owned())).unwrap();
    assert_eq!(state.server_cas_of("new"), None);
}

#[test]
fn registration_after_a_revocation_lists_only_a_server() {
    let mut state = State::default();
    admit(&mut state, "web", 1, |_| {}).unwrap();
    apply(&mut state, 0, Change::Revoke("web".to_owned())).unwrap();
    let external = on_node("WEB", service("job", "job"), Vec::new());
    let mut client = external.clone();
    if let Command::Register(registrations) = &mut client {
        registrations[0].node.id = Some(NodeId::new(1));
    }
    let server = on_node("web", service("consul", "consul"), Vec::new());
    let lists = |state: &State, command: &Command| state.after(command).has_node("web");
    assert!(lists(&state, &client), "as on the servers of 0.5");

    state = state.after(&Command::RaiseVersion(Version::new(0, 6)));
    assert!(!lists(&state, &client));
    assert!(!lists(&state, &external));
    assert!(lists(&state, &server));
    assert_eq!(state.after(&server).dry_run(&client).0, Applied::Done);

    let freeing = Admission::freeing(state.enrolment().record("web").unwrap()).unwrap();
    apply(&mut state, 0, freeing.into()).unwrap();
    assert!(!lists(&state, &client));
    assert!(lists(&state, &external));
    admit(&mut state, "web", 2, |_| {}).unwrap();
    assert!(lists(&state, &client));
}

#[test]
fn restore_keeps_the_cas_of_both_states() {
    let [mut backup, current] = [0, 9 * DAY_MS].map(|created_ms| {
        let ca = NodeCa {
            certificate: Vec::new(),
            key: Vec::new(),
            created_ms,
        };
        let (mut state, is_first) = (State::default(), true);
        apply(&mut state, 0, Change::AddCa { ca, is_first }).unwrap();
        state
    });
    backup.keep_enrolment(9, &current);
    let trusted = backup.enrolment().cas(10 * DAY_MS).map(|ca| ca.created_ms);
    assert_eq!(trusted.collect::<Vec<_>>(), [9 * DAY_MS, 0]);
}

fn run(state: &mut State, command: impl Into<Command>) {
    let applied = state.apply(state.last_index() + 1, &command.into());
    assert_eq!(applied, Applied::Done);
}

fn restored(state: &State, saved: &State, takes_acls: bool) -> State {
    let (mut state, mut backup) = (state.clone(), Vec::new());
    saved.export(&mut backup).unwrap();
    let finish = RestoreStep::Finish {
        takes_acls,
        is_secondary: false,
    };
    for step in [
        RestoreStep::Begin,
        RestoreStep::Append(backup.into()),
        finish,
    ] {
        run(&mut state, Command::Restore { id: 1, step });
    }
    state
}

fn create_token(state: &mut State, key: u8) {
    run(
        state,
        acl::Change::Create(admission("any", key).token.unwrap()),
    );
}

fn delete_token(state: &mut State, key: u8) {
    let ids = vec![format!("token-{key}")];
    run(state, acl::Change::Delete(Kind::Token, ids));
}

/// A cluster with the tokens 10 and 11, a join token, and the node `web` that has a service.
fn cluster() -> State {
    let mut state = State::default();
    run(&mut state, on_node("server", None, Vec::new()));
    create_token(&mut state, 10);
    create_token(&mut state, 11);
    let token = JoinToken {
        expires_ms: 10,
        uses: 1,
        name: String::new(),
        is_prefix: true,
    };
    apply(&mut state, 0, Change::AddToken([7; 32], token)).unwrap();
    admit(&mut state, "web", 1, |_| {}).unwrap();
    run(&mut state, on_node("web", service("s", "s"), Vec::new()));
    state
}

#[test]
fn restore_of_an_own_backup_leaves_access_as_it_is() {
    let saved = cluster();
    let mut state = saved.clone();
    run(&mut state, set("later", "", None));
    delete_token(&mut state, 10);
    create_token(&mut state, 12);
    admit(&mut state, "db", 2, by_token).unwrap();
    apply(&mut state, 0, Change::Revoke("web".to_owned())).unwrap();
    apply(&mut state, 0, Change::Forget("web".to_owned())).unwrap();
    // Without this token, the two states have only a node in common.
    let mut replaced = state.clone();
    delete_token(&mut replaced, 11);
    for state in [state, replaced] {
        let once = restored(&state, &saved, false);
        let twice = restored(&once, &saved, false);
        for it in [&once, &twice, &restored(&twice, &once, false)] {
            assert_eq!((&it.acls, &it.enrolment), (&state.acls, &state.enrolment));
            assert!(it.kv.get("later").is_none() && !it.has_node("web"));
        }
    }
}

#[test]
fn revocation_in_a_backup_reaches_a_cluster_that_has_an_older_record() {
    let (monday, mut tuesday) = (cluster(), cluster());
    apply(&mut tuesday, 0, Change::Revoke("web".to_owned())).unwrap();
    let (successor, mut busy) = (restored(&State::default(), &monday, false), monday.clone());
    for _ in 0..20 {
        run(&mut busy, set("later", "", None));
    }
    for state in [monday, successor, busy] {
        for takes_acls in [false, true] {
            let it = restored(&state, &tuesday, takes_acls);
            assert!(it.enrolment.record("web").unwrap().is_revoked);
            assert!(!has_token(&it, 1) && !it.has_node("web"));
        }
    }
}

#[test]
fn other_cluster_takes_the_acls_of_a_backup_and_keeps_the_tokens_of_its_nodes() {
    let (mut saved, mut new) = (cluster(), State::default());
    for _ in 0..10 {
        create_token(&mut new, 12);
        delete_token(&mut new, 12);
    }
    create_token(&mut new, 12);
    admit(&mut new, "db", 2, |_| {}).unwrap();
    let tokens = |state: &State| [1, 2, 10, 11, 12].map(|key| has_token(state, key));
    let mut new = restored(&new, &saved, false);
    assert_eq!(tokens(&new), [true, true, true, true, false]);

    delete_token(&mut new, 10);
    let new = restored(&new, &saved, false);
    assert_eq!(tokens(&new), [true, true, false, true, false]);

    // The first cluster has gone on, so its next backup is not this cluster's past.
    let next = new.last_index();
    saved.apply(
        next,
        &acl::Change::Delete(Kind::Token, vec!["token-11".to_owned()]).into(),
    );
    let mut standby = new;
    run(&mut standby, set("own", "", None));
    assert!(!has_token(&restored(&standby, &saved, false), 11));
}

#[test]
fn acls_come_back_on_request_but_no_revoked_machine_or_spent_join_token() {
    let saved = cluster();
    let mut state = saved.clone();
    delete_token(&mut state, 10);
    admit(&mut state, "db", 2, by_token).unwrap();
    let mut revoked = state.clone();
    apply(&mut revoked, 0, Change::Revoke("web".to_owned())).unwrap();
    assert!(!restored(&revoked, &saved, true).has_node("web"));
    free(&mut state, "web");
    let state = restored(&state, &saved, true);
    assert_eq!(
        [1, 2, 10].map(|key| has_token(&state, key)),
        [false, true, true]
    );
    assert!(state.enrolment.record("web").is_none() && !state.has_node("web"));
    assert_eq!(state.enrolment.tokens(0).count(), 0);
}

/// Returns the new name of the record.
fn free(state: &mut State, name: &str) -> String {
    apply(state, 0, Change::Revoke(name.to_owned())).unwrap();
    let freeing = Admission::freeing(state.enrolment.record(name).unwrap()).unwrap();
    let renamed = freeing.record.name.to_string();
    apply(state, 0, freeing.into()).unwrap();
    renamed
}

#[test]
fn record_that_loses_its_name_keeps_its_key_but_not_its_token() {
    let mut state = State::default();
    admit(&mut state, "web", 1, |_| {}).unwrap();
    let freeing = Admission::freeing(state.enrolment.record("web").unwrap()).unwrap();
    apply(&mut state, 0, freeing.into()).unwrap();
    let kept = state.enrolment.record("web.former-4bf5122f").unwrap();
    assert!(kept.has_lost_name() && kept.public_key == [1]);
    assert!(!has_token(&state, 1) && !state.enrolment.is_revoked("web"));
    admit(&mut state, "web", 2, |_| {}).unwrap();
}

#[test]
fn freed_name_admits_every_machine_but_the_revoked_one() {
    for name in ["Web".to_owned(), "é".repeat(64)] {
        let mut state = State::default();
        admit(&mut state, &name, 1, |_| {}).unwrap();
        let renamed = free(&mut state, &name);
        assert!(
            state.enrolment.is_revoked(&name)
                && state
                    .enrolment
                    .with_key_or_instance(&[1], "")
                    .any(|old| old.is_revoked)
        );
        let new_key = |it: &mut Admission| it.record.public_key = vec![9];
        let refusal = admit(&mut state, &name, 1, new_key).unwrap_err();
        assert_eq!(refusal, "the node is revoked");
        admit(&mut state, &name, 2, |_| {}).unwrap();
        assert!(!state.enrolment.is_revoked(&name));
        apply(&mut state, 0, Change::Forget(renamed)).unwrap();
        admit(&mut state, "other", 1, |_| {}).unwrap();
        let mut rebuilt = Enrolment::default();
        for node in state.enrolment.nodes.values() {
            rebuilt.put(node.clone());
        }
        assert_eq!(rebuilt, state.enrolment, "the index is exact");
    }
}

#[test]
fn rights_end_with_their_join_token_and_record() {
    let mut state = State::default();
    for (digest, expires_ms) in [(7, 10), (8, 10), (9, 0)] {
        let token = JoinToken {
            expires_ms,
            uses: 1,
            name: String::new(),
            is_prefix: true,
        };
        let change = Change::AddGrantingToken([digest; 32], token, NodeRights::default());
        apply(&mut state, 0, change).unwrap();
    }
    let mut admission = admission("web", 1);
    by_token(&mut admission);
    admission.server_cas = Some(Vec::new());
    apply(&mut state, 0, admission.into()).unwrap();
    assert_eq!(state.enrolment.token_rights.len(), 1);
    assert!(state.granted("web").is_some());
    apply(&mut state, 31 * DAY_MS, Change::DeleteToken([0; 32])).unwrap();
    assert_eq!(state.enrolment, Enrolment::default());
}

#[test]
fn record_of_a_terminated_machine_goes_unless_it_is_revoked_or_a_successors() {
    let (mut state, id) = (State::default(), NodeId::new);
    let admission = Admission {
        server_cas: Some(Vec::new()),
        node_id: Some(id(2)),
        ..admission("web", 1)
    };
    apply(&mut state, 0, admission.into()).unwrap();
    let forget =
        |state: &mut State, n| apply(state, 0, Change::ForgetWithId("web".to_owned(), id(n)));
    assert!(forget(&mut state, 1).is_err() && has_token(&state, 1));
    let mut revoked = state.clone();
    apply(&mut revoked, 0, Change::Revoke("web".to_owned())).unwrap();
    assert!(forget(&mut revoked, 2).is_err());
    forget(&mut state, 2).unwrap();
    assert!(state.enrolment().record("web").is_none() && !has_token(&state, 1));
}

#[test]
fn text_of_a_group_member_is_pinned() {
    let listed = ListedMachine {
        provider: "pve".to_owned(),
        id: "vm 7".to_owned(),
        zone: "rack 1".to_owned(),
    };
    for (machine, serial, method, instance) in [
        (
            Some(&listed),
            None,
            "web zone=rack 1 rule-id=web",
            "pve web vm 7",
        ),
        (
            Some(&listed),
            Some("a1"),
            "web zone=rack 1 rule-id=web",
            "pve web vm 7 serial=a1",
        ),
        (None, None, "web rule-id=web", ""),
    ] {
        let member = GroupMember {
            group: "web".to_owned(),
            machine: machine.cloned(),
            serial: serial.map(str::to_owned),
        };
        let record = Record {
            method: Method::Platform(format!("lasting token group={method}")),
            instance: instance.to_owned(),
            ..Admission::revoking("n1".parse().unwrap(), 0).record
        };
        assert_eq!(
            (member.method(), member.instance()),
            (record.method.clone(), record.instance.clone())
        );
        assert_eq!(record.method.group(), Some("web"));
        assert_eq!(GroupMember::of(&record), Some(member));
    }
}
