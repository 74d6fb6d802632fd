//! The table of ACL objects, and what they allow in the other tables.

mod difference;
mod edit;
mod permission;
mod replica;
#[cfg(test)]
pub(super) mod tests;
mod visible;

use std::sync::{Arc, LazyLock};

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::map::{changed_keys, reindex_on_load};
use super::{Applied, Changes, Command, Query, Topic};
use crate::counted::CountedMap;
pub use difference::{Comparison, Piece};
use quorate_base::acl::{
    ANONYMOUS_ID, Body, DefaultPolicy, Grant, HIDDEN, Holder, Kind, Link, Links, Object, Secret,
    Source,
};
use quorate_base::types::ClusterId;
pub(crate) use replica::Lineage;
pub use replica::{Batch, Dispute, Offer, Plan, Primary, Pull, Question, Scope};
pub use visible::View;

/// A change of ACL objects. Only the leader creates one, after checking it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclCommand(pub Box<Change>);

/// A read of ACL objects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclQuery(pub(crate) Box<Lookup>);

/// The result of an [`AclQuery`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclObjects(pub Vec<Object>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Create(Object),
    Update(Object),
    /// Deletes the objects with these ids.
    Delete(Kind, Vec<String>),
    /// Creates a management token, if the last bootstrap had this index.
    Bootstrap(Object, u64),
    /// Records the leader's default policy.
    SetDefault(DefaultPolicy),
    /// Changes the copy of the primary datacenter's objects.
    Replicate(Batch),
    /// Deletes an auth method, but not the copied tokens of the primary's method of the same name.
    DeleteLocalMethod(String),
    /// Records the primary datacenter. If that is this one, a copy becomes its own.
    SetPrimary(Primary),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Lookup {
    Id(Kind, String),
    /// A policy or role by name.
    Name(Kind, String),
    /// The token with this secret. It needs no permission.
    Secret(Secret),
    /// The token with this accessor, followed by its roles and policies.
    Expanded(String),
    List(Kind, ListFilter),
    /// Has no result. Watching it tells that the rights of a caller without a token may have changed.
    Rights,
}

impl Lookup {
    pub(super) fn topics(&self) -> Vec<Topic> {
        match self {
            Self::Rights => vec![Topic::Rights],
            Self::Secret(secret) => vec![Topic::Rights, Topic::Token(secret.clone())],
            _ => vec![Topic::Acls],
        }
    }
}

impl From<Change> for Command {
    fn from(change: Change) -> Self {
        Self::Acl(AclCommand(Box::new(change)))
    }
}

impl From<Lookup> for Query {
    fn from(lookup: Lookup) -> Self {
        Self::Acl(AclQuery(Box::new(lookup)))
    }
}

/// Selects objects by what they refer to. An empty field selects all.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListFilter {
    pub policy: String,
    pub role: String,
    pub auth_method: String,
    pub service: String,
}

impl ListFilter {
    fn accepts(&self, object: &Object) -> bool {
        let none = Links::default();
        let links = object.links().unwrap_or(&none);
        let has = |links: &[Link], id: &str| {
            id.is_empty() || links.iter().any(|link| link.id.eq_ignore_ascii_case(id))
        };
        let method = object.auth_method().unwrap_or_default();
        has(&links.policies, &self.policy)
            && has(&links.roles, &self.role)
            && (self.auth_method.is_empty() || method.eq_ignore_ascii_case(&self.auth_method))
            && (self.service.is_empty() || links.services.iter().any(|it| it.name == self.service))
    }
}

pub type Key = (Kind, String);

fn key(kind: Kind, id: &str) -> Key {
    (kind, id.to_lowercase())
}

fn is_global_token(object: &Object) -> bool {
    object.token().is_some_and(|it| !it.is_local)
}

/// What else identifies an object: its name in lower case, or a token's secret.
fn alias(object: &Object) -> Option<Alias> {
    let secret = || object.token().map(|token| token.secret.expose().to_owned());
    let text = object.name().map(str::to_lowercase).or_else(secret)?;
    Some(Alias((object.kind(), text)))
}

/// A key that may be a secret.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Alias(Key);

impl std::fmt::Debug for Alias {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(HIDDEN)
    }
}

/// The built-in objects. They are stored only once they are edited, so a cluster that uses no ACLs
/// keeps the formats of earlier releases.
static BUILTINS: LazyLock<[Object; 3]> = LazyLock::new(Object::builtins);

/// The ACL objects.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Acls {
    objects: CountedMap<Key, Arc<Object>>,
    #[serde(skip)]
    aliases: OrdMap<Alias, Arc<Object>>,
    /// Lets replication skip the local tokens, of which each enrolled node has one.
    #[serde(skip)]
    global_tokens: OrdSet<Key>,
    /// The default policy of the last leader; `None` if ACLs have never been enforced.
    default: Option<DefaultPolicy>,
    /// The index of the last bootstrap; 0 while it is still allowed.
    bootstrap_index: u64,
    /// The index of the last change.
    index: u64,
    /// The index of the last change that could affect an existing token.
    rights_index: u64,
    /// The index of the last change of rights that left no trace in a token's objects: a new default
    /// policy, or the deletion of a policy or role.
    floor: u64,
    /// The cluster of the primary datacenter whose objects are copied here. It has a section of its
    /// own in a snapshot.
    #[serde(skip)]
    pub(super) source: Option<ClusterId>,
    /// It has a section of its own too.
    #[serde(skip)]
    pub(super) lineage: Lineage,
}

reindex_on_load!(Acls);

impl Acls {
    pub(crate) const fn bytes(&self) -> usize {
        self.objects.bytes()
    }

    fn reindexed(mut self) -> Self {
        let entry = |object: &Arc<Object>| Some((alias(object)?, Arc::clone(object)));
        self.aliases = self.objects.values().filter_map(entry).collect();
        let global = self.objects.iter().filter(|(_, it)| is_global_token(it));
        self.global_tokens = global.map(|(key, _)| key.clone()).collect();
        self
    }

    pub const fn default_policy(&self) -> Option<DefaultPolicy> {
        self.default
    }

    pub const fn bootstrap_index(&self) -> u64 {
        self.bootstrap_index
    }

    pub(super) fn close_bootstrap(&mut self, index: u64) {
        self.bootstrap_index = self.bootstrap_index.max(index).max(1);
    }

    pub(crate) const fn index(&self) -> u64 {
        self.index
    }

    /// Changes whenever the rights of an existing token may have changed.
    pub const fn rights_index(&self) -> u64 {
        self.rights_index
    }

    pub fn len(&self) -> usize {
        self.objects.len()
    }

    pub fn get(&self, kind: Kind, id: &str) -> Option<&Object> {
        let builtin = || BUILTINS.iter().find(|it| it.kind() == kind && it.id == id);
        let stored = self.objects.get(&key(kind, id));
        stored.map(Arc::as_ref).or_else(builtin)
    }

    fn by_alias(&self, wanted: &Alias) -> Option<&Object> {
        let builtin = || {
            let mut unedited = self.unedited(wanted.0.0);
            unedited.find(|it| alias(it).as_ref() == Some(wanted))
        };
        self.aliases.get(wanted).map(Arc::as_ref).or_else(builtin)
    }

    /// Finds a policy or role.
    pub fn by_name(&self, kind: Kind, name: &str) -> Option<&Object> {
        let found = self.by_alias(&Alias(key(kind, name)));
        found.filter(|_| kind != Kind::Token)
    }

    /// The token of a caller with this secret. A stored digest does not work as a secret.
    pub fn by_secret(&self, secret: &str) -> Option<&Object> {
        let is_plain = |it: &&Object| it.token().is_some_and(|it| !it.secret.is_digest());
        let plain = self.by_stored_secret(secret).filter(is_plain);
        plain.or_else(|| self.by_stored_secret(Secret::digest_of(secret).expose()))
    }

    /// The management tokens of secret files. Only these are stored as digests.
    pub fn tokens_of_secret_files(&self) -> impl Iterator<Item = &Object> {
        let first = Alias(key(Kind::Token, Secret::LOWEST_DIGEST));
        let objects = self.aliases.range(first..).map(|(_, object)| &**object);
        objects.take_while(|object| object.token().is_some_and(|token| token.secret.is_digest()))
    }

    fn by_stored_secret(&self, secret: &str) -> Option<&Object> {
        self.by_alias(&Alias((Kind::Token, secret.to_owned())))
    }

    fn unedited(&self, kind: Kind) -> impl Iterator<Item = &Object> {
        BUILTINS
            .iter()
            .filter(move |it| it.kind() == kind && !self.objects.contains_key(&key(kind, &it.id)))
    }

    /// All objects of a kind.
    pub fn all(&self, kind: Kind) -> impl Iterator<Item = &Object> {
        let stored = self.objects.range(key(kind, "")..);
        let stored = stored.take_while(move |((own, _), _)| *own == kind);
        self.unedited(kind).chain(stored.map(|(_, it)| &**it))
    }

    fn global_tokens(&self) -> impl Iterator<Item = &Object> {
        let stored = self.global_tokens.iter();
        let stored = stored.filter_map(|key| self.objects.get(key));
        self.unedited(Kind::Token).chain(stored.map(Arc::as_ref))
    }

    /// The ids in lower case of the objects that differ from `earlier`. What both share is skipped.
    pub fn changed_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = &'a Key> {
        changed_keys(&earlier.objects, &self.objects)
    }

    /// Whether both tables have an object from the same log entry. Copies do not count, and neither
    /// do ids that every cluster may have.
    pub(super) fn shares_object_with(&self, other: &Self) -> bool {
        let has_copies = self.source.or(other.source).is_some();
        let birth = |it: &Object| (it.create_index, it.token().map(|it| it.created));
        self.objects.iter().any(|(key, own)| {
            let is_common = key.0 == Kind::AuthMethod || BUILTINS.iter().any(|it| it.id == own.id);
            let theirs = other.objects.get(key);
            !(is_common || has_copies && own.is_global())
                && theirs.is_some_and(|it| birth(it) == birth(own))
        })
    }

    /// The objects that these links lead to. A link to a deleted object leads nowhere.
    fn linked<'a>(&'a self, kind: Kind, links: &'a [Link]) -> impl Iterator<Item = &'a Object> {
        links
            .iter()
            .filter_map(move |link| self.get(kind, &link.id))
    }

    /// The policies of a token or role, including those that its identities stand for.
    fn policies<'a>(&'a self, links: &'a Links) -> impl Iterator<Item = Object> {
        let stored = self.linked(Kind::Policy, &links.policies).cloned();
        stored.chain(
            links
                .identities()
                .filter_map(quorate_base::acl::Identity::policy),
        )
    }

    /// Collects the rules of a token that apply in a datacenter.
    pub fn grant(&self, token: &Object, datacenter: &str, default: DefaultPolicy) -> Grant {
        let mut grant = Grant::new(Holder::Token(token.id.as_str().into()), Some(default));
        let Some(own) = token.token() else {
            return grant;
        };
        (grant.expires, grant.index) = (own.expires, self.floor);
        for owner in std::iter::once(token).chain(self.linked(Kind::Role, &own.links.roles)) {
            grant.index = grant.index.max(owner.modify_index);
            grant.has_roles |= owner.kind() == Kind::Role;
            let role = owner.name().map(|name| format!(" of role {name:?}"));
            for object in owner.links().into_iter().flat_map(|it| self.policies(it)) {
                grant.index = grant.index.max(object.modify_index);
                let Body::Policy(policy) = object.body else {
                    continue;
                };
                let mut origin = match object.modify_index {
                    0 => format!("template {}", object.id),
                    _ => format!("policy {:?}", policy.name),
                };
                origin.extend(role.clone());
                let (places, rules) = (policy.datacenters, policy.rules);
                if places.is_empty() || places.iter().any(|it| it == datacenter) {
                    grant.sources.push(Source { origin, rules });
                }
            }
        }
        grant
    }

    /// An object as the API shows it: its links have current names, and none leads nowhere.
    pub fn resolved(&self, object: &Object) -> Object {
        let mut object = object.clone();
        if let Some(links) = object.links_mut() {
            let lists = [
                (Kind::Policy, &mut links.policies),
                (Kind::Role, &mut links.roles),
            ];
            for (kind, list) in lists {
                *list = self.linked(kind, list).map(link_to).collect();
            }
        }
        object
    }

    pub(super) fn look_up(&self, lookup: &Lookup) -> Vec<Object> {
        let found: Vec<&Object> = match lookup {
            Lookup::Id(kind, id) => self.get(*kind, id).into_iter().collect(),
            Lookup::Name(kind, name) => self.by_name(*kind, name).into_iter().collect(),
            Lookup::Secret(secret) => self.by_secret(secret.expose()).into_iter().collect(),
            Lookup::List(kind, filter) => self.all(*kind).filter(|it| filter.accepts(it)).collect(),
            Lookup::Expanded(accessor) => return self.expand(accessor).unwrap_or_default(),
            Lookup::Rights => Vec::new(),
        };
        found.into_iter().map(|it| self.resolved(it)).collect()
    }

    fn expand(&self, accessor: &str) -> Option<Vec<Object>> {
        let token = self.get(Kind::Token, accessor)?;
        let owners = std::iter::once(token).chain(self.linked(Kind::Role, &token.links()?.roles));
        let mut all: Vec<Object> = owners.map(|it| self.resolved(it)).collect();
        let links = all.iter().filter_map(Object::links);
        let mut policies: Vec<Object> = links.flat_map(|it| self.policies(it)).collect();
        policies.sort_by(|a, b| a.id.cmp(&b.id));
        policies.dedup();
        all.extend(policies);
        Some(all)
    }

    /// Applies a change. The leader has checked it, but other changes may have come between. So
    /// this checks again what such a race could break.
    pub(crate) fn apply(&mut self, index: u64, change: &Change, changes: &mut Changes) -> Applied {
        let mut affects_rights = !matches!(change, Change::Create(_));
        let concerned = self.concerned(change);
        let done = match change {
            Change::Create(object) => self.put(index, object, true),
            Change::Update(object) => self.put(index, object, false),
            Change::Delete(kind, ids) => {
                for id in ids {
                    self.delete(index, *kind, id);
                }
                Ok(())
            }
            Change::DeleteLocalMethod(name) => {
                self.delete_method(name, |it| !it.is_global());
                Ok(())
            }
            Change::Bootstrap(_, last) if *last != self.bootstrap_index => {
                Err(self.bootstrap_closed())
            }
            Change::Bootstrap(token, _) => self.put(index, token, true).map(|()| {
                self.bootstrap_index = index;
                self.default.get_or_insert_default();
            }),
            Change::SetDefault(policy) => {
                (self.default, self.floor) = (Some(*policy), index);
                Ok(())
            }
            Change::SetPrimary(primary) => {
                self.set_primary(primary);
                Ok(())
            }
            Change::Replicate(_) if self.primary() == Some(&Primary::Own) => {
                Err("this datacenter has become a primary".to_owned())
            }
            Change::Replicate(batch) => {
                affects_rights = self.apply_batch(index, batch);
                Ok(())
            }
        };
        if let Err(text) = done {
            return Applied::Refused(text);
        }
        self.index = index;
        changes.note(Topic::Acls);
        if affects_rights {
            self.rights_index = index;
        }
        changes.topics.extend(concerned);
        Applied::Done
    }

    /// Whose rights a change concerns. Vault and Nomad create and delete tokens all the time, which
    /// must not wake the callers of other tokens.
    fn concerned(&self, change: &Change) -> Vec<Topic> {
        let topic = |object: &Object| match object.token() {
            Some(token) if object.id != ANONYMOUS_ID && !token.secret.is_digest() => {
                Topic::Token(token.secret.clone())
            }
            _ => Topic::Rights,
        };
        match change {
            Change::Create(new) => new.token().map(|_| topic(new)).into_iter().collect(),
            Change::Update(new) => {
                let old = self.get(new.kind(), &new.id);
                old.into_iter().chain([new]).map(topic).collect()
            }
            Change::Delete(Kind::Token, ids) => {
                let old = ids.iter().filter_map(|id| self.get(Kind::Token, id));
                old.map(topic).collect()
            }
            Change::Replicate(batch) if self.keeps_source(batch) => {
                self.touched_by(batch).into_iter().map(topic).collect()
            }
            _ => vec![Topic::Rights],
        }
    }

    /// The error for a second bootstrap.
    pub fn bootstrap_closed(&self) -> String {
        let index = self.bootstrap_index;
        format!("Permission denied: ACL bootstrap no longer allowed (reset index: {index})")
    }

    fn put(&mut self, index: u64, object: &Object, is_new: bool) -> Result<(), String> {
        let (kind, id) = (object.kind(), &object.id);
        let old = self.get(kind, id);
        match (old, kind) {
            (Some(_), Kind::Token) if is_new => {
                return Err("Invalid Token: AccessorID is already in use".to_owned());
            }
            (Some(_), _) if is_new => return Err(format!("{} {id} exists", kind.as_str())),
            (None, _) if !is_new => return Err(format!("cannot find {} {id}", kind.as_str())),
            _ => {}
        }
        let holder = alias(object).and_then(|alias| self.by_alias(&alias));
        if holder.is_some_and(|holder| !holder.id.eq_ignore_ascii_case(id)) {
            let kind = edit::title(kind);
            return Err(object.name().map_or_else(
                || "Invalid Token: SecretID is already in use".to_owned(),
                |name| format!("Invalid {kind}: A {kind} with Name {name:?} already exists"),
            ));
        }
        if let Some(method) = object.auth_method()
            && self.get(Kind::AuthMethod, method).is_none()
        {
            return Err(format!("cannot find auth method with name {method:?}"));
        }
        let create_index = old.map_or(index, |old| old.create_index);
        self.insert(Object {
            create_index,
            modify_index: index,
            ..object.clone()
        });
        Ok(())
    }

    /// Stores an object as it is, with its indexes.
    pub(crate) fn insert(&mut self, object: Object) {
        self.remove(object.kind(), &object.id);
        self.index = self.index.max(object.modify_index);
        let object = Arc::new(object);
        if let Some(alias) = alias(&object) {
            self.aliases.insert(alias, Arc::clone(&object));
        }
        let key = key(object.kind(), &object.id);
        if is_global_token(&object) {
            self.global_tokens.insert(key.clone());
        }
        self.objects.insert(key, object);
    }

    pub(super) fn remove(&mut self, kind: Kind, id: &str) {
        self.global_tokens.remove(&key(kind, id));
        let removed = self.objects.remove(&key(kind, id));
        if let Some(alias) = removed.and_then(|object| alias(&object)) {
            self.aliases.remove(&alias);
        }
    }

    fn delete(&mut self, index: u64, kind: Kind, id: &str) {
        self.remove(kind, id);
        match kind {
            Kind::Policy | Kind::Role => self.floor = index,
            Kind::AuthMethod => self.delete_method(id, |_| true),
            Kind::Token | Kind::BindingRule => {}
        }
    }

    /// Deletes an auth method, and those of its binding rules and tokens for which `goes` holds.
    fn delete_method(&mut self, name: &str, goes: fn(&Object) -> bool) {
        self.remove(Kind::AuthMethod, name);
        for object in self.objects.clone().values() {
            if object.is_of_method(name) && goes(object) {
                self.remove(object.kind(), &object.id);
            }
        }
    }

    /// The accessors of the tokens that have expired.
    pub fn expired(&self, now_ms: u64) -> impl Iterator<Item = String> {
        let expired = self
            .all(Kind::Token)
            .filter(move |it| it.is_expired(now_ms));
        expired.map(|token| token.id.clone())
    }

    /// The token for requests without one.
    pub fn anonymous(&self) -> Option<&Object> {
        self.get(Kind::Token, ANONYMOUS_ID)
    }

    /// Prepares a table from a backup to replace `old` at `index`. A restore never switches
    /// enforcement off, and a backup with ACL objects switches it on.
    pub(super) fn prepare_to_replace(&mut self, old: &Self, index: u64, is_secondary: bool) {
        let has_objects = !self.objects.is_empty();
        self.restore_copy(old, index, is_secondary);
        self.default = old
            .default
            .or_else(|| has_objects.then(DefaultPolicy::default));
        if self.default.is_some() {
            (self.index, self.rights_index, self.floor) = (index, index, index);
        }
    }
}

impl super::State {
    /// Adds a cluster's ACL objects to a backup from before ACLs, whose restore would otherwise let
    /// anyone bootstrap them again. Returns whether it was such a backup.
    pub fn keep_acls(&mut self, current: Vec<Object>) -> bool {
        let acls = &mut self.acls;
        let is_blank = acls.all(Kind::Token).all(|it| it.id == ANONYMOUS_ID);
        if current.is_empty() || !is_blank {
            return false;
        }
        for object in current.into_iter().filter(|it| it.modify_index > 0) {
            acls.insert(object);
        }
        acls.close_bootstrap(acls.index);
        true
    }
}

fn link_to(object: &Object) -> Link {
    Link {
        id: object.id.clone(),
        name: object.name().unwrap_or_default().to_owned(),
    }
}
