use super::*;
use crate::acl::{AuthMethod, Authorizer, BindingRule, Level, Policy, Resource, Role, Rule, Token};
use crate::state::{Command, RestoreStep, State};

fn apply(state: &mut State, change: Change) -> Applied {
    state.apply(state.last_index() + 1, &change.into())
}

fn id(number: u8) -> String {
    format!("11111111-0000-0000-0000-{number:012}")
}

fn policy(number: u8, name: &str) -> Object {
    let policy = Policy {
        name: name.to_owned(),
        rules: [Rule::new(Resource::Key, name, Level::Read)].into(),
        ..Policy::default()
    };
    Object::new(&id(number), "", Body::Policy(policy))
}

fn token(number: u8, policy: &str) -> Object {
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
    crate::formats::pin::<Acls>("acls");
}
