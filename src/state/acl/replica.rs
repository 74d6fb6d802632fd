//! A secondary datacenter's copy of the primary's policies, roles and global tokens: what the
//! primary offers, and how the copy has to change to match it (ADR 46).
//!
//! Local tokens, auth methods and binding rules are never offered, replaced or deleted. Types with
//! `Serialize` are stored or sent between agents: never change a field.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use ecow::EcoString;
use quorate_base::acl::{Kind, Object, Secret};
use quorate_base::types::{ClusterId, encode_exact};
use serde::{Deserialize, Serialize};

use super::difference::{Comparison, measure};
use super::{Acls, BUILTINS, Change, Key, Lookup, alias, key};
use crate::State;

/// The size at which a batch ends. Chosen: that of the largest value of a key by default.
const BATCH_BYTES: usize = 512 << 10;

/// How many objects one batch deletes, at about 40 bytes each.
const DELETIONS_MAX: usize = 4_096;

/// The source of objects from a backup that names none, and of those of a former primary.
/// No cluster has this id.
const UNKNOWN_SOURCE: ClusterId = ClusterId::new(0);

/// How much of the primary's objects is copied. Each scope includes the one before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scope {
    /// The anonymous token and the tokens whose secrets are named, with their roles and policies.
    #[default]
    Named,
    /// All policies and roles.
    Policies,
    /// All global tokens.
    Tokens,
}

/// What a secondary asks of the primary.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Pull {
    pub scope: Scope,
    /// The token that allows the scope.
    pub token: Option<Secret>,
    pub secrets: Arc<[Secret]>,
    /// If set, the primary sends no objects, and waits while their fingerprint is this one.
    pub known: Option<u64>,
    pub wait: Duration,
}

/// The primary's response to a [`Pull`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Offer {
    pub cluster: ClusterId,
    /// The wanted scope, or as much of it as the token allows.
    pub scope: Scope,
    /// The index of the primary's last change of ACL objects.
    pub index: u64,
    /// Changes with the objects. Unlike the index, it ignores those that are not offered.
    pub fingerprint: u64,
    pub objects: Vec<Object>,
}

/// What a secondary asks its primary, apart from a [`Pull`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Question {
    Differences(Comparison),
    /// Which of the objects and ids with these digests did this cluster have when it became the primary?
    Inherited(ClusterId, Vec<u64>),
}

/// The datacenter that holds the policies, roles and global tokens.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Primary {
    /// This one, also after it is renamed.
    Own,
    Other {
        #[serde(deserialize_with = "crate::key::owned")]
        name: EcoString,
        /// For how long copied tokens work without it; `None` for no limit.
        copy_ttl: Option<Duration>,
    },
}

impl Primary {
    pub fn other(self) -> Option<EcoString> {
        match self {
            Self::Own => None,
            Self::Other { name, .. } => Some(name),
        }
    }

    pub const fn copy_ttl(&self) -> Option<Duration> {
        match self {
            Self::Own => None,
            Self::Other { copy_ttl, .. } => *copy_ttl,
        }
    }

    /// The words for an operator in `datacenter`.
    pub fn describe(&self, datacenter: &str) -> String {
        match self {
            Self::Own => datacenter.to_owned(),
            Self::Other {
                name,
                copy_ttl: None,
            } => name.to_string(),
            Self::Other {
                name,
                copy_ttl: Some(ttl),
            } => {
                format!("{name} with down_policy deny after {ttl:?}")
            }
        }
    }
}

/// What the ACL table remembers of its copy, besides the source. It is in no backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lineage {
    /// In a primary that was a secondary, the digests of the objects that it had copied, and of
    /// their ids.
    inherited: Arc<BTreeSet<u64>>,
    /// What a majority of the voters last had in their settings.
    primary: Option<Primary>,
}

/// One log entry that changes the copy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// The primary's cluster; `None` makes the copy this datacenter's own.
    source: Option<ClusterId>,
    delete: Vec<Key>,
    put: Vec<Object>,
}

/// The difference between a copy and an offer.
#[derive(Debug)]
pub struct Plan {
    source: ClusterId,
    /// Whether the copy is not from this cluster so far.
    pub is_new_source: bool,
    /// The stored objects that would be deleted or overwritten.
    pub lost: BTreeSet<Key>,
    /// For a new source, the digests of those that it is known to lack or to have changed.
    lost_digests: BTreeMap<Key, u64>,
    /// For a new source, the objects that it lists and that are not stored.
    added: Vec<Key>,
    /// For a new source, the digests of the stored ids, except those that every cluster has.
    stored_ids: Vec<u64>,
    scope: Scope,
    delete: Vec<Key>,
    put: Vec<Object>,
}

/// The differences to a new source that need an operator's consent.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Dispute {
    /// The stored objects that it would delete or overwrite, and that it never had in this version.
    pub lost: BTreeSet<Key>,
    /// The objects that it has from the former primary, which may have deleted them afterwards.
    pub revived: BTreeSet<Key>,
    /// Whether it was a secondary of this datacenter, or of the same primary.
    pub is_promoted: bool,
}

impl Dispute {
    pub fn count(&self) -> usize {
        self.lost.len() + self.revived.len()
    }
}

fn id_digest(key: &Key) -> u64 {
    measure(key).0
}

impl State {
    /// What this primary offers. `scope` is what the token of the pull allows.
    pub fn offer(&self, cluster: ClusterId, scope: Scope, pull: &Pull) -> Offer {
        let offered = self.acls.offered(scope, &pull.secrets);
        let sent = offered.iter().filter(|_| pull.known.is_none());
        Offer {
            objects: sent.map(|it| self.acls.resolved(it)).collect(),
            ..self.bare_offer(cluster, scope, pull, &offered)
        }
    }

    /// The offer of these objects, without them.
    pub(super) fn bare_offer(
        &self,
        cluster: ClusterId,
        scope: Scope,
        pull: &Pull,
        offered: &[&Object],
    ) -> Offer {
        let versions: Vec<_> = offered.iter().map(|it| (&it.id, it.modify_index)).collect();
        // A restore changes objects without raising their indexes, and a takeover may end a hold.
        let restored = self.index_floor(&Lookup::Rights.into());
        let history = (restored, self.acls.lineage.inherited.len());
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        Offer {
            cluster,
            scope,
            index: self.acls.index,
            fingerprint: hasher.hash_one((cluster, scope == pull.scope, history, versions)),
            objects: Vec::new(),
        }
    }
}

impl Acls {
    /// The cluster whose objects are copied here.
    pub const fn source(&self) -> Option<ClusterId> {
        self.source
    }

    /// Whether the global objects are a copy or may become one: there are none of this
    /// datacenter's own.
    pub const fn is_copy(&self) -> bool {
        self.source.is_some() || self.bootstrap_index == 0
    }

    /// The change that deletes this auth method, if a plain deletion would take copied tokens along.
    pub fn delete_sparing_copy(&self, method: &Object) -> Option<Change> {
        let is_copied = |it: &Object| it.is_global() && it.is_of_method(&method.id);
        let is_needed = method.kind() == Kind::AuthMethod
            && self.source.is_some()
            && self.all(Kind::Token).any(is_copied);
        is_needed.then(|| Change::DeleteLocalMethod(method.id.clone()))
    }

    pub fn global_secrets(&self) -> impl Iterator<Item = Secret> {
        let tokens = self.global_tokens().filter_map(Object::token);
        tokens.map(|it| it.secret.clone())
    }

    /// Whether a local token gets rules from a policy or role that can change.
    pub fn has_linked_local_token(&self) -> bool {
        let is_stored = |it: &Object| self.objects.contains_key(&key(it.kind(), &it.id));
        let local = self.all(Kind::Token).filter(|it| !it.is_global());
        local.filter_map(Object::links).any(|links| {
            let policies = self.linked(Kind::Policy, &links.policies);
            let mut all = policies.chain(self.linked(Kind::Role, &links.roles));
            all.any(is_stored)
        })
    }

    pub(super) fn offered(&self, scope: Scope, secrets: &[Secret]) -> Vec<&Object> {
        let mut found: Vec<&Object> = if scope == Scope::Tokens {
            self.global_tokens().collect()
        } else {
            // A secondary names the secrets of its callers, and those of its copy.
            let find = |it| self.by_stored_secret(it).or_else(|| self.by_secret(it));
            let named = secrets.iter().map(Secret::expose).filter_map(find);
            named.chain(self.anonymous()).collect()
        };
        found.retain(|it| it.is_global());
        // Roles come first, because they lead to further policies.
        for kind in [Kind::Role, Kind::Policy] {
            let more: Vec<&Object> = if scope == Scope::Named {
                let links = found.iter().copied().filter_map(Object::links);
                let lists = links.map(|it| match kind {
                    Kind::Role => &it.roles,
                    _ => &it.policies,
                });
                lists.flat_map(|list| self.linked(kind, list)).collect()
            } else {
                self.all(kind).collect()
            };
            found.extend(more);
        }
        // Tokens go last, so that no batch stores one before its policies.
        let by_order = found.into_iter().map(|it| {
            let kind = it.kind();
            ((kind == Kind::Token, kind, it.id.as_str()), it)
        });
        by_order.collect::<BTreeMap<_, _>>().into_values().collect()
    }

    /// Compares the copy with an offer. With `is_whole`, the pull has named all tokens of the copy,
    /// so that a missing one has been deleted.
    pub fn plan(&self, offer: Offer, is_whole: bool) -> Plan {
        let is_new_source = self.source != Some(offer.cluster);
        // A policy that no named token uses may still exist. A new source has to confirm each one.
        let lists_policies = offer.scope > Scope::Named || is_new_source;
        let offered = offer.objects.iter().map(|it| key(it.kind(), &it.id));
        let offered: BTreeSet<Key> = offered.collect();
        let mut delete = Vec::new();
        for (key, object) in self.objects.iter().filter(|_| is_whole) {
            let is_listed = lists_policies || key.0 == Kind::Token;
            if is_listed && object.is_global() && !offered.contains(key) {
                delete.push(key.clone());
            }
        }
        let mut put = offer.objects;
        put.retain(|it| self.may_copy(it) && self.differs(it));
        let replaced = put.iter().flat_map(|it| self.replaced_by(it));
        let replaced = replaced.map(|it| key(it.kind(), &it.id));
        let stored = replaced.filter(|it| self.objects.contains_key(it));
        let lost: BTreeSet<Key> = stored.chain(delete.iter().cloned()).collect();
        let listed = |it: &&Key| offer.scope > Scope::Named || it.0 == Kind::Token;
        let unlisted: BTreeSet<&Key> = delete.iter().filter(|it| !listed(it)).collect();
        let known = lost
            .iter()
            .filter(|it| is_new_source && !unlisted.contains(it));
        let digest = |key: &Key| Some((key.clone(), self.digest(self.objects.get(key)?)));
        let lost_digests = known.filter_map(digest).collect();
        // A copy that fetches tokens when they are used lacks the others without having deleted them.
        let is_added = |it: &&Object| {
            let needed = it.token().map_or(Scope::Policies, |_| Scope::Tokens);
            is_new_source && offer.scope >= needed && self.get(it.kind(), &it.id).is_none()
        };
        let added = put.iter().filter(is_added).map(|it| key(it.kind(), &it.id));
        let stored_ids = is_new_source.then(|| self.created_globals().map(id_digest).collect());
        Plan {
            added: added.collect(),
            stored_ids: stored_ids.unwrap_or_default(),
            source: offer.cluster,
            is_new_source,
            lost,
            lost_digests,
            scope: offer.scope,
            delete,
            put,
        }
    }

    /// The objects that have the id of this one, or its name or secret.
    fn replaced_by<'a>(&'a self, new: &Object) -> impl Iterator<Item = &'a Object> + use<'a> {
        let holder = alias(new).and_then(|alias| self.by_alias(&alias));
        self.get(new.kind(), &new.id).into_iter().chain(holder)
    }

    fn may_copy(&self, new: &Object) -> bool {
        new.is_global() && self.replaced_by(new).all(Object::is_global)
    }

    /// Indexes do not count: each datacenter has its own.
    pub fn differs(&self, new: &Object) -> bool {
        let old = self.get(new.kind(), &new.id).map(|it| self.resolved(it));
        old.is_none_or(|old| old.description != new.description || old.body != new.body)
    }

    fn digest(&self, object: &Object) -> u64 {
        measure(&self.content(object)).0
    }

    /// The global objects that are not built in.
    fn created_globals(&self) -> impl Iterator<Item = &Key> {
        let is_builtin = |id: &str| BUILTINS.iter().any(|it| it.id == id);
        let all = self.objects.iter();
        let created = all.filter(move |(_, it)| it.is_global() && !is_builtin(&it.id));
        created.map(|(key, _)| key)
    }

    /// The recorded primary; `None` in a datacenter that is alone, or not upgraded to 0.5.
    pub const fn primary(&self) -> Option<&Primary> {
        self.lineage.primary.as_ref()
    }

    pub(super) fn set_primary(&mut self, primary: &Primary) {
        self.lineage.primary = Some(primary.clone());
        if *primary == Primary::Own && self.source.take().is_some() {
            let copied = self.objects.iter().filter(|(_, it)| it.is_global());
            let digests = copied.flat_map(|(key, it)| [id_digest(key), self.digest(it)]);
            self.lineage.inherited = Arc::new(digests.collect());
        }
    }

    /// If this primary was a secondary, those of the digests whose objects it had then. If they are
    /// gone or different now, somebody has changed them here on purpose.
    pub fn inherited(&self, digests: &[u64]) -> Option<Vec<u64>> {
        let inherited = &self.lineage.inherited;
        let found = digests.iter().filter(|it| inherited.contains(it));
        (!inherited.is_empty()).then(|| found.copied().collect())
    }

    /// Decides about the global objects of this backup, which replaces `old`. A secondary keeps its
    /// copy if the backup is an earlier state of that, because the backup would undo revocations.
    /// Other objects keep their own source, so that the primary cannot delete them unasked.
    ///
    /// Every server runs this for a log entry, so its result must not change.
    pub(super) fn restore_copy(&mut self, old: &Self, index: u64, is_secondary: bool) {
        let saved = std::mem::replace(&mut self.source, old.source);
        self.lineage = Lineage {
            inherited: Arc::default(),
            primary: old.lineage.primary.clone(),
        };
        if !is_secondary {
            return;
        }
        let Some(cluster) = old.source else {
            self.source = saved;
            return;
        };
        let brought: Vec<&Key> = self.created_globals().collect();
        let is_earlier =
            saved == old.source || brought.iter().any(|it| old.objects.contains_key(*it));
        if !brought.is_empty() && (!is_earlier || cluster == UNKNOWN_SOURCE) {
            self.source = saved.or(Some(UNKNOWN_SOURCE));
            return;
        }
        self.apply_batch(index, &self.batch_to_match(old));
    }

    /// The batch that gives this table the global objects of `other`. It is part of applying a restore,
    /// and so does not share the code of [`Self::plan`], which may improve from release to release.
    fn batch_to_match(&self, other: &Self) -> Batch {
        let tokens = other.global_tokens().filter(|token| token.is_global());
        let mut wanted: Vec<&Object> = tokens
            .chain(other.all(Kind::Role))
            .chain(other.all(Kind::Policy))
            .collect();
        wanted.sort_by_key(|&object| (object.kind() == Kind::Token, object.kind(), &object.id));
        let keys: BTreeSet<Key> = wanted
            .iter()
            .map(|object| key(object.kind(), &object.id))
            .collect();
        let surplus = self
            .objects
            .iter()
            .filter(|(key, object)| object.is_global() && !keys.contains(*key));
        let resolved = wanted.into_iter().map(|object| other.resolved(object));
        Batch {
            source: other.source,
            delete: surplus.map(|(key, _)| key.clone()).collect(),
            put: resolved
                .filter(|object| self.may_copy(object) && self.differs(object))
                .collect(),
        }
    }

    pub(super) fn keeps_source(&self, batch: &Batch) -> bool {
        self.source == batch.source
    }

    /// The objects that a batch deletes, replaces or adds.
    pub(super) fn touched_by<'a>(&'a self, batch: &'a Batch) -> Vec<&'a Object> {
        let deleted = batch.delete.iter();
        let deleted = deleted.filter_map(|(kind, id)| self.get(*kind, id));
        let replaced = batch.put.iter().flat_map(|new| self.replaced_by(new));
        deleted.chain(replaced).chain(&batch.put).collect()
    }

    /// Applies a batch. Returns whether the rights of an existing token may have changed.
    pub(super) fn apply_batch(&mut self, index: u64, batch: &Batch) -> bool {
        let mut affects_rights = self.source != batch.source || !batch.delete.is_empty();
        self.source = batch.source;
        self.lineage.inherited = Arc::default();
        if self.bootstrap_index == 0 {
            // Otherwise anyone could bootstrap once this datacenter becomes a primary.
            self.close_bootstrap(index);
        }
        for (kind, id) in &batch.delete {
            if self.get(*kind, id).is_some_and(Object::is_global) {
                self.delete(index, *kind, id);
            }
        }
        for new in &batch.put {
            if !self.may_copy(new) {
                continue;
            }
            let kind = new.kind();
            let create_index = self.get(kind, &new.id).map_or(index, |it| it.create_index);
            let replaced: Vec<String> = self.replaced_by(new).map(|it| it.id.clone()).collect();
            affects_rights |= kind != Kind::Token || !replaced.is_empty();
            for id in replaced {
                if !id.eq_ignore_ascii_case(&new.id) {
                    self.delete(index, kind, &id);
                }
            }
            self.insert(Object {
                create_index,
                modify_index: index,
                ..new.clone()
            });
        }
        affects_rights
    }
}

impl Plan {
    /// Whether it may need an operator: another cluster would take something away, or might bring
    /// back what was deleted here.
    pub fn needs_consent(&self) -> bool {
        let may_revive = !self.added.is_empty() && !self.stored_ids.is_empty();
        self.is_new_source && (may_revive || !self.lost.is_empty())
    }

    /// The digests about which [`Self::dispute`] needs the new source's answer.
    pub fn digests(&self) -> Vec<u64> {
        let stored = self.lost_digests.values().chain(&self.stored_ids).copied();
        stored.chain(self.added.iter().map(id_digest)).collect()
    }

    /// Finds what needs consent, given the digests that the new source has inherited.
    pub fn dispute(&self, inherited: &BTreeSet<u64>) -> Dispute {
        let is_promoted = self.stored_ids.iter().any(|it| inherited.contains(it));
        // Without a digest, it is a policy or role that the offer does not cover.
        let is_lost = |key: &&Key| {
            let digest = self.lost_digests.get(*key);
            digest.map_or(!is_promoted, |it| !inherited.contains(it))
        };
        let is_revived = |key: &&Key| is_promoted && inherited.contains(&id_digest(key));
        Dispute {
            lost: self.lost.iter().filter(is_lost).cloned().collect(),
            revived: self.added.iter().filter(is_revived).cloned().collect(),
            is_promoted,
        }
    }

    /// Only records the new source.
    pub fn into_adoption(mut self) -> Self {
        self.delete.clear();
        self.put.clear();
        self
    }

    /// Only deletes and overwrites what is not disputed, and leaves the copy with its `source`. It
    /// adds nothing, because anyone may have bootstrapped a primary that came back empty.
    ///
    /// The objects of a former primary become a copy, so that its deletions go to the new one. An
    /// independent datacenter stays as it is.
    pub fn into_revocations(mut self, source: Option<ClusterId>, dispute: &Dispute) -> Self {
        let is_copy = source.is_some() || dispute.is_promoted;
        let is_revoked = |it: &Key| is_copy && self.lost.contains(it) && !dispute.lost.contains(it);
        let is_listed = |it: &Key| self.scope > Scope::Named || it.0 == Kind::Token;
        self.delete.retain(|it| is_revoked(it) && is_listed(it));
        self.put.retain(|it| is_revoked(&key(it.kind(), &it.id)));
        self.source = source.unwrap_or(UNKNOWN_SOURCE);
        self.is_new_source = is_copy && source.is_none();
        self
    }

    /// The log entries, in their order; none if the copy is up to date.
    pub fn into_changes(self) -> Vec<Change> {
        let batch = |delete: &[Key]| Batch {
            source: Some(self.source),
            delete: delete.to_vec(),
            put: Vec::new(),
        };
        let mut batches: Vec<Batch> = self.delete.chunks(DELETIONS_MAX).map(batch).collect();
        if batches.is_empty() && (self.is_new_source || !self.put.is_empty()) {
            batches.push(batch(&[]));
        }
        let mut bytes = 0;
        for object in self.put {
            if bytes >= BATCH_BYTES {
                batches.push(batch(&[]));
                bytes = 0;
            }
            bytes += encode_exact(&object).map_or(0, |it| it.len());
            if let Some(last) = batches.last_mut() {
                last.put.push(object);
            }
        }
        batches.into_iter().map(Change::Replicate).collect()
    }
}
