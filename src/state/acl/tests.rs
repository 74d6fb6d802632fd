use quorate_base::acl::{
    AuthMethod, Authorizer, BindingRule, Level, Policy, Resource, Role, Rule, Token,
};

use super::*;
use crate::{Command, RestoreStep, State};

fn apply(state: &mut State, change: Change) -> Applied {
    state.apply(state.last_index() + 1, &change.into())
}

pub(crate) fn id(number: u8) -> String {
    format!("11111111-0000-0000-0000-{number:012}")
}

pub(crate) fn policy(number: u8, name: &str) -> Object {
    let policy = Policy {
        name: name.to_owned(),
        rules: [Rule::new(Resource::Key, name, Level::Read)].into(),
        ..Policy::default()
    };
    Object::new(&id(number), "", Body::Policy(policy))
}

pub(crate) fn token(number: u8, policy: &str) -> Object {
    let mut token = Token {
        secret: id(number + 100).as_str().into(),
        ..Token::default()
    };
    token.links.policies.push(Link {
        id: String::new(),
        name: policy.to_owned(),
    });
    Object::new(&id(number), "", Body::Token(token))
}

fn put(state: &mut State, object: Object, is_new: bool) {
    let change = state.acls.check_put(object, is_new, 0).unwrap();
    assert_eq!(apply(state, change), Applied::Done);
}

fn authorizer(state: &State, number: u8) -> Authorizer {
    let token = state.acls.by_secret(&id(number + 100)).unwrap();
    Authorizer::new(&state.acls.grant(token, "dc1", DefaultPolicy::Deny))
}

#[test]
fn folder_is_listed_if_any_of_its_keys_is_visible() {
    use crate::testing::{after, set};
    let keys = ["a/1", "a/2", "b/1", "b/2", "b/3", "c"];
    let mut state = after(&keys.map(|key| set(key, "", None)));
    let mut object = policy(1, "second");
    if let Body::Policy(policy) = &mut object.body {
        policy.rules = [Rule::new(Resource::Key, "b/2", Level::Read)].into();
    }
    put(&mut state, object, true);
    put(&mut state, token(2, "second"), true);
    let authorizer = authorizer(&state, 2);
    let view = View::new(Some(&authorizer));
    assert_eq!(state.kv.keys("", Some("/"), &view), ["b/"]);
    assert!(view.is_filtered());
    assert!(view.treats_keys_alike("a/") && !view.treats_keys_alike("b/"));
}

#[test]
fn policy_link_follows_id_not_name() {
    let mut state = State::default();
    put(&mut state, policy(1, "a"), true);
    put(&mut state, token(2, "a"), true);
    put(&mut state, policy(1, "b"), false);
    let before = authorizer(&state, 2);
    assert!(before.allows(Resource::Key, Level::Read, "b"));
    apply(&mut state, Change::Delete(Kind::Policy, vec![id(1)]));
    put(&mut state, policy(3, "b"), true);
    let after = authorizer(&state, 2);
    assert!(!after.allows(Resource::Key, Level::Read, "b"));
    assert!(after.index() > before.index(), "waiting lists must wake");
}

#[test]
fn stale_update_does_not_recreate_deleted_token() {
    let mut state = State::default();
    put(&mut state, token(2, "global-management"), true);
    let update = state
        .acls
        .check_put(token(2, "global-management"), false, 0);
    apply(&mut state, Change::Delete(Kind::Token, vec![id(2)]));
    assert_ne!(apply(&mut state, update.unwrap()), Applied::Done);
    assert_eq!(state.acls.by_secret(&id(102)), None);
}

#[test]
fn hidden_placeholder_is_never_accepted_as_a_secret() {
    let mut state = State::default();
    put(&mut state, token(2, "global-management"), true);
    for (number, is_new) in [(2, false), (3, true)] {
        let secret = HIDDEN.into();
        let body = Body::Token(Token {
            secret,
            ..Token::default()
        });
        let object = Object::new(&id(number), "", body);
        state.acls.check_put(object, is_new, 0).unwrap_err();
    }
}

#[test]
fn backup_keeps_all_objects_and_auth_method_delete_cascades() {
    let mut state = State::default();
    for n in [10, 20] {
        let name = format!("n{n}");
        let method = Body::AuthMethod(AuthMethod::default());
        let binding = Body::BindingRule(BindingRule {
            auth_method: name.clone(),
            ..BindingRule::default()
        });
        let role = Body::Role(Role {
            name: name.clone(),
            ..Role::default()
        });
        put(&mut state, policy(n, &name), true);
        put(&mut state, token(n + 1, &name), true);
        for (id, body) in [(name, method), (id(n + 2), binding), (id(n + 3), role)] {
            put(&mut state, Object::new(&id, "", body), true);
        }
    }
    let (mut backup, mut restored) = (Vec::new(), State::default());
    state.export(&mut backup).unwrap();
    let steps = [
        RestoreStep::Begin,
        RestoreStep::Append(backup.into()),
        RestoreStep::Commit,
    ];
    for (index, step) in (1..).zip(steps) {
        restored.apply(index, &Command::Restore { id: 1, step });
    }
    assert_eq!(restored.acls.objects, state.acls.objects);
    assert_eq!(restored.acls.len(), 10);
    assert!(authorizer(&restored, 21).allows(Resource::Key, Level::Read, "n20"));
    apply(
        &mut restored,
        Change::Delete(Kind::AuthMethod, vec!["N10".into()]),
    );
    assert_eq!(restored.acls.len(), 8);
}

#[test]
fn bytes_of_the_table_are_pinned() {
    quorate_formats::pin::<Acls>("acls");
    quorate_formats::pin::<Lineage>("acl-lineage");
}

/// Fetches an offer in pieces. Also returns the size of each in bytes.
fn fetch(to: &State, from: &State, cluster: u128, pull: &Pull) -> (Offer, Vec<usize>) {
    let (mut draft, mut sizes) = (to.acls.draft(pull.clone()), Vec::new());
    loop {
        let piece = from.piece(ClusterId::new(cluster), pull.scope, &draft.next);
        sizes.push(difference::measure(&piece).1);
        if let Some(offer) = draft.add(piece).unwrap() {
            return (offer, sizes);
        }
    }
}

/// Copies from a primary with this cluster id. Returns `false` if that needs consent and has none.
fn replicate(to: &mut State, from: &State, cluster: u128, scope: Scope, consents: bool) -> bool {
    let plan = plan_for(to, from, cluster, scope);
    if plan.needs_consent() && !consents {
        return false;
    }
    for change in plan.into_changes() {
        assert_eq!(apply(to, change), Applied::Done);
    }
    true
}

fn plan_for(to: &State, from: &State, cluster: u128, scope: Scope) -> Plan {
    let pull = Pull {
        scope,
        secrets: to.acls.global_secrets().collect(),
        ..Pull::default()
    };
    let (offer, _) = fetch(to, from, cluster, &pull);
    // Version 0.4 sends this instead.
    let whole = from.offer(ClusterId::new(cluster), scope, &pull);
    assert_eq!(offer.fingerprint, whole.fingerprint);
    assert_eq!(offer.objects.len(), whole.objects.len());
    assert!(offer.objects.iter().all(|it| !from.acls.differs(it)));
    assert!(offer.objects.is_sorted_by_key(|it| it.token().is_some()));
    to.acls.plan(offer, true)
}

fn local_token(number: u8, policy: &str) -> Object {
    let mut object = token(number, policy);
    if let Body::Token(token) = &mut object.body {
        token.is_local = true;
    }
    object
}

/// A primary with the policy 1, the global token 2 and the local token 3, and its full copy.
fn primary_and_copy() -> (State, State) {
    let (mut primary, mut copy) = (State::default(), State::default());
    for object in [policy(1, "a"), token(2, "a"), local_token(3, "a")] {
        put(&mut primary, object, true);
    }
    assert!(replicate(&mut copy, &primary, 1, Scope::Tokens, false));
    (primary, copy)
}

#[test]
fn copy_follows_the_primary_and_keeps_local_tokens() {
    let (mut primary, mut copy) = primary_and_copy();
    assert_eq!(copy.acls.by_secret(&id(103)), None);
    assert_ne!(copy.acls.bootstrap_index(), 0);
    put(&mut copy, local_token(4, "a"), true);
    let unchanged = copy.clone();
    replicate(&mut copy, &primary, 1, Scope::Tokens, false);
    assert_eq!(copy, unchanged);
    // A policy with a lower id takes over the name.
    put(&mut primary, policy(1, "b"), false);
    put(&mut primary, policy(0, "a"), true);
    apply(&mut primary, Change::Delete(Kind::Token, vec![id(2)]));
    assert!(replicate(&mut copy, &primary, 1, Scope::Tokens, false));
    assert_eq!(copy.acls.by_secret(&id(102)), None);
    assert!(authorizer(&copy, 4).allows(Resource::Key, Level::Read, "b"));
    assert_eq!(copy.acls.clone().reindexed(), copy.acls);
    assert_eq!(copy.acls.by_name(Kind::Policy, "a").unwrap().id, id(0));
}

#[test]
fn deleting_an_auth_method_in_a_secondary_spares_copied_tokens() {
    let (mut primary, mut copy) = primary_and_copy();
    let method = Object::new("jwt", "", Body::AuthMethod(AuthMethod::default()));
    for (state, mut object) in [
        (&mut primary, token(4, "a")),
        (&mut copy, local_token(5, "a")),
    ] {
        if let Body::Token(token) = &mut object.body {
            token.auth_method = "jwt".to_owned();
        }
        put(state, method.clone(), true);
        assert_eq!(apply(state, Change::Create(object)), Applied::Done);
    }
    replicate(&mut copy, &primary, 1, Scope::Tokens, false);
    assert_eq!(primary.acls.delete_sparing_copy(&method), None);
    let change = copy.acls.delete_sparing_copy(&method).unwrap();
    apply(&mut copy, change);
    let tokens = [4, 5].map(|number| copy.acls.get(Kind::Token, &id(number)).is_some());
    assert_eq!(tokens, [true, false]);
    assert_eq!(copy.acls.get(Kind::AuthMethod, "jwt"), None);
}

#[test]
fn new_primary_takes_nothing_away_without_consent() {
    let (primary, copy) = primary_and_copy();
    let mut edited = primary.clone();
    put(&mut edited, policy(1, "b"), false);
    for scope in [Scope::Named, Scope::Policies, Scope::Tokens] {
        let mut copy = copy.clone();
        assert!(!replicate(&mut copy, &State::default(), 2, scope, false));
        assert!(!replicate(&mut copy, &edited, 2, scope, false));
        assert!(replicate(&mut copy, &primary, 3, scope, false), "restored");
        assert!(replicate(&mut copy, &State::default(), 2, scope, true));
        assert_eq!(copy.acls.len(), 0);
    }
}

#[test]
fn narrow_scope_deletes_tokens_but_keeps_the_policies_of_local_tokens() {
    let (mut primary, mut copy) = primary_and_copy();
    put(&mut copy, local_token(4, "a"), true);
    apply(&mut primary, Change::Delete(Kind::Token, vec![id(2)]));
    assert!(replicate(&mut copy, &primary, 1, Scope::Named, false));
    assert_eq!(copy.acls.by_secret(&id(102)), None);
    assert!(authorizer(&copy, 4).allows(Resource::Key, Level::Read, "a"));
    assert!(!replicate(
        &mut copy,
        &State::default(),
        2,
        Scope::Named,
        false
    ));
}

#[test]
fn fingerprint_ignores_local_tokens() {
    let (mut primary, _) = primary_and_copy();
    let fingerprint = |state: &State| {
        let offer = state.offer(ClusterId::new(1), Scope::Tokens, &Pull::default());
        offer.fingerprint
    };
    let before = fingerprint(&primary);
    put(&mut primary, local_token(4, "a"), true);
    assert_eq!(fingerprint(&primary), before);
    put(&mut primary, policy(1, "b"), false);
    assert_ne!(fingerprint(&primary), before);
}

#[test]
fn only_differences_travel_and_in_bounded_pieces() {
    let (mut primary, mut copy) = primary_and_copy();
    for number in 10..210 {
        let mut large = policy(number, &format!("p{number}"));
        large.description = "x".repeat(5_000);
        apply(&mut primary, Change::Create(large));
    }
    let all = Pull {
        scope: Scope::Tokens,
        ..Pull::default()
    };
    let (_, sizes) = fetch(&copy, &primary, 1, &all);
    assert!(sizes.len() > 3 && sizes.iter().all(|it| *it < 300_000));
    replicate(&mut copy, &primary, 1, Scope::Tokens, false);
    apply(&mut primary, Change::Delete(Kind::Token, vec![id(2)]));
    let (_, sizes) = fetch(&copy, &primary, 1, &all);
    assert!(sizes.iter().sum::<usize>() < 100, "{sizes:?}");
    assert!(difference::measure(&copy.acls.draft(all).next).1 < 3_000);
    replicate(&mut copy, &primary, 1, Scope::Tokens, false);
    assert_eq!(
        (copy.acls.len(), copy.acls.by_secret(&id(102))),
        (201, None)
    );
}

#[test]
fn groups_and_digests_are_pinned() {
    let pull = Pull {
        scope: Scope::Tokens,
        ..Pull::default()
    };
    quorate_formats::pin_as("acl-digests", |(): ()| {
        let draft = primary_and_copy().1.acls.draft(pull.clone());
        postcard::to_allocvec(&draft.next).unwrap()
    });
}

fn dispute(plan: &Plan, primary: &State) -> Dispute {
    let inherited = primary.acls.inherited(&plan.digests());
    plan.dispute(&inherited.into_iter().flatten().collect())
}

#[test]
fn deletion_that_a_promoted_secondary_has_missed_is_disputed_although_it_edits_the_object() {
    let (mut old, mut new) = primary_and_copy();
    let (mut third, mut independent) = (new.clone(), State::default());
    apply(&mut new, Change::SetPrimary(Primary::Own));
    apply(&mut old, Change::Delete(Kind::Token, vec![id(2)]));
    assert!(replicate(&mut third, &old, 1, Scope::Tokens, false));
    put(&mut new, token(2, "global-management"), false);
    put(&mut new, token(4, "a"), true);
    let revived = |to: &State| dispute(&plan_for(to, &new, 2, Scope::Tokens), &new).revived;
    for state in [&old, &third] {
        assert_eq!(revived(state), [(Kind::Token, id(2))].into());
    }
    put(&mut independent, policy(5, "own"), true);
    assert!(revived(&independent).is_empty());
}

#[test]
fn promoted_secondary_refuses_a_batch_that_was_still_on_its_way() {
    let (mut old, mut new) = primary_and_copy();
    put(&mut old, token(4, "a"), true);
    let late = plan_for(&new, &old, 1, Scope::Tokens)
        .into_changes()
        .remove(0);
    apply(&mut new, Change::SetPrimary(Primary::Own));
    assert_ne!(apply(&mut new, late), Applied::Done);
    assert_eq!(new.acls.source, None);
}

#[test]
fn promoted_secondary_vouches_only_for_what_it_has_copied() {
    let (mut old, mut new) = primary_and_copy();
    let other = new.clone();
    let is_vouched = |to: &State, new: &State, scope| {
        let plan = plan_for(to, new, 2, scope);
        assert!(plan.needs_consent());
        dispute(&plan, new).count() == 0
    };
    assert!(!is_vouched(&other, &State::default(), Scope::Named));
    apply(&mut new, Change::SetPrimary(Primary::Own));
    apply(&mut new, Change::Delete(Kind::Token, vec![id(2)]));
    put(&mut new, policy(1, "b"), false);
    for scope in [Scope::Named, Scope::Policies, Scope::Tokens] {
        assert!(is_vouched(&other, &new, scope) && is_vouched(&old, &new, scope));
    }
    put(&mut old, token(4, "a"), true);
    assert!(!is_vouched(&old, &new, Scope::Tokens), "it never had that");
}

#[test]
fn held_copy_takes_revocations_but_nothing_new() {
    for scope in [Scope::Named, Scope::Tokens] {
        let (mut recovered, mut copy) = primary_and_copy();
        put(&mut copy, token(4, "global-management"), true);
        let disputed = dispute(&plan_for(&copy, &recovered, 2, scope), &recovered);
        apply(&mut recovered, Change::Delete(Kind::Token, vec![id(2)]));
        put(&mut recovered, token(5, "a"), true);
        let plan = plan_for(&copy, &recovered, 2, scope);
        for change in plan
            .into_revocations(copy.acls.source, &disputed)
            .into_changes()
        {
            apply(&mut copy, change);
        }
        let ids: Vec<String> = copy.acls.objects.keys().map(|it| it.1.clone()).collect();
        assert_eq!(ids, [id(1), id(4)]);
        assert_eq!(copy.acls.source(), Some(ClusterId::new(1)));
    }
}

/// Restores the backup of `saved`, as the leader of a secondary does if all servers are upgraded.
fn restored(mut state: State, saved: &State, is_upgraded: bool) -> State {
    let mut backup = Vec::new();
    saved.export(&mut backup).unwrap();
    let finish = RestoreStep::Finish {
        takes_acls: false,
        is_secondary: true,
    };
    let last = if is_upgraded {
        finish
    } else {
        RestoreStep::Commit
    };
    let append = RestoreStep::Append(backup.into());
    for step in [RestoreStep::Begin, append, last] {
        let index = state.last_index() + 1;
        let applied = state.apply(index, &Command::Restore { id: 1, step });
        assert_eq!(applied, Applied::Done);
    }
    state
}

#[test]
fn restore_in_a_secondary_revives_nothing_and_is_held_against_an_empty_primary() {
    let (mut primary, mut saved) = primary_and_copy();
    let mut copy = saved.clone();
    put(&mut saved, local_token(4, "a"), true);
    apply(&mut primary, Change::Delete(Kind::Token, vec![id(2)]));
    replicate(&mut copy, &primary, 1, Scope::Tokens, false);
    let (empty, mut rebuilt) = (State::default(), State::default());
    replicate(&mut rebuilt, &empty, 2, Scope::Tokens, false);
    // Backups of version 0.4 and of Consul name no source.
    for source in [saved.acls.source, None] {
        saved.acls.source = source;
        let mut live = restored(copy.clone(), &saved, true);
        assert_eq!(live.acls.by_secret(&id(102)), None);
        assert!(authorizer(&live, 4).allows(Resource::Key, Level::Read, "a"));
        assert!(replicate(&mut live, &primary, 1, Scope::Tokens, false));
        let mut first = restored(rebuilt.clone(), &saved, true);
        assert!(!replicate(&mut first, &empty, 2, Scope::Tokens, false));
        assert!(first.acls.is_copy() && first.acls.by_secret(&id(102)).is_some());
        assert_eq!(restored(empty.clone(), &saved, true).acls.source, source);
        // A server of version 0.4 may apply the same entries.
        let mixed = restored(rebuilt.clone(), &saved, false).acls;
        assert_eq!(mixed.objects, saved.acls.objects);
        assert_eq!(mixed.source, rebuilt.acls.source);
    }
}

#[test]
fn lineage_is_kept_in_snapshots_but_not_in_backups() {
    use crate::codec::Layout;
    let (_, mut copy) = primary_and_copy();
    let primary = Primary::Other {
        name: "dc1".into(),
        copy_ttl: Some(std::time::Duration::from_secs(3)),
    };
    apply(&mut copy, Change::SetPrimary(primary));
    let mut promoted = copy.clone();
    apply(&mut promoted, Change::SetPrimary(Primary::Own));
    for state in [copy, promoted] {
        let (mut snapshot, mut backup) = (Vec::new(), Vec::new());
        Layout::Tagged.write(&state, &mut snapshot).unwrap();
        assert_eq!(Layout::Tagged.read(&mut &snapshot[..]).unwrap(), state);
        state.export(&mut backup).unwrap();
        let imported = State::import(&mut &backup[..]).unwrap().acls;
        assert_eq!(imported.source, state.acls.source);
        assert_eq!(imported.lineage, Lineage::default());
    }
}

#[test]
fn change_of_a_token_wakes_only_its_callers() {
    let mut state = State::default();
    put(&mut state, policy(1, "a"), true);
    put(&mut state, token(2, "a"), true);
    put(&mut state, token(3, "a"), true);
    let of_token = |number: u8| Lookup::Secret(id(number + 100).as_str().into());
    let watched = [of_token(2), of_token(3), Lookup::Rights].map(|it| it.topics());
    let anonymous = state.acls.anonymous().unwrap().clone();
    let update = state.acls.check_put(token(3, "a"), false, 0).unwrap();
    for (change, woken) in [
        (update, [false, true, false]),
        (
            Change::Delete(Kind::Token, vec![id(2)]),
            [true, false, false],
        ),
        (Change::Update(anonymous), [true; 3]),
        (Change::Delete(Kind::Policy, vec![id(1)]), [true; 3]),
    ] {
        let mut changes = Changes::default();
        state.acls.apply(9, &change, &mut changes);
        let wakes = |topics: &Vec<Topic>| topics.iter().any(|it| changes.topics.contains(it));
        assert_eq!(watched.each_ref().map(wakes), woken, "{change:?}");
    }
}
