//! What a caller may see of the state.
//!
//! A read of one thing needs a permission. A list needs none: hidden entries are dropped, before
//! anything is grouped, counted or filtered by an expression.

use std::cell::{Cell, OnceCell};

use quorate_base::acl::Level::{List, Read, Write};
use quorate_base::acl::Resource::{Acl, Event, Key, Node, Operator, Service, Session};
use quorate_base::acl::{Authorizer, Body, Denial, HIDDEN, Resource, Rule};

use super::{AclObjects, Lookup};
use crate::txn::absence;
use crate::{
    Answer, Applied, Changes, CheckEntry, ChecksOf, Instance, KvVerb, NodeItems, Query, SessionsOf,
    State, TxnDone, TxnOp, TxnResult,
};

/// A resource, with the name that a query asks for.
type Filter<'a> = (Resource, Option<&'a str>);

impl Query {
    /// Checks that `authorizer` may run this query. `guards_lists` is `acl.enable_key_list_policy`.
    pub fn permit(&self, authorizer: &Authorizer, guards_lists: bool) -> Result<(), Denial> {
        match self {
            Self::KvGet { key } | Self::Key { key } => authorizer.require(Key, Read, key),
            Self::KvList { prefix }
            | Self::KvKeys { prefix, .. }
            | Self::HeldKeys { prefix }
            | Self::Tree { prefix }
                if guards_lists =>
            {
                authorizer.require(Key, List, prefix)
            }
            Self::Autopilot => authorizer.require(Operator, Read, ""),
            Self::Coordinates { node: Some(node) } => authorizer.require(Node, Read, node),
            Self::Acl(query) if !matches!(*query.0, Lookup::Secret(_)) => {
                authorizer.require(Acl, Read, "")
            }
            _ => Ok(()),
        }
    }

    /// The resources whose rules filter the result.
    pub fn filters(&self) -> [Option<Filter<'_>>; 2] {
        let any = |resource| Some((resource, None));
        match self {
            // `permit` decides about the first three alone. For the others, see `is_filtered_for`.
            Self::KvGet { .. }
            | Self::Key { .. }
            | Self::Autopilot
            | Self::Txn(_)
            | Self::Acl(_)
            | Self::Prepared(_) => [None, None],
            Self::KvList { .. }
            | Self::KvKeys { .. }
            | Self::HeldKeys { .. }
            | Self::Tree { .. } => [any(Key), None],
            Self::Nodes | Self::CatalogNodes | Self::Coordinates { .. } => [any(Node), None],
            Self::Node { name } => [Some((Node, Some(name))), None],
            Self::NodeItems { node } | Self::Checks(ChecksOf::Node(node)) => {
                [Some((Node, Some(node))), any(Service)]
            }
            Self::Instances {
                service: Some(name),
            }
            | Self::Checks(ChecksOf::Service(name)) => [Some((Service, Some(name))), any(Node)],
            Self::Services { .. }
            | Self::ServiceNames
            | Self::Instances { service: None }
            | Self::Checks(ChecksOf::State(_)) => [any(Service), any(Node)],
            Self::Sessions(SessionsOf::Node(node)) => [Some((Session, Some(node))), None],
            Self::Sessions(_) => [any(Session), None],
            Self::Events | Self::EventsNamed(_) => [any(Event), None],
        }
    }

    /// Whether the result for `authorizer` can differ from that without ACLs.
    pub fn is_filtered_for(&self, authorizer: &Authorizer) -> bool {
        match self {
            Self::Txn(_) => authorizer.is_enforced(),
            Self::Prepared(read) => read.0.is_filtered_for(authorizer),
            Self::Acl(query) => {
                !matches!(*query.0, Lookup::Secret(_)) && !authorizer.allows(Acl, Write, "")
            }
            _ => {
                let mut filters = self.filters().into_iter().flatten();
                filters.any(|(resource, _)| !authorizer.reads_all(resource))
            }
        }
    }
}

/// Where the operations that [`View::shorten`] has kept were in the transaction.
#[derive(Debug)]
pub struct Positions(Vec<u64>);

impl Positions {
    /// Makes the errors name the operations by those positions.
    pub fn restore(&self, applied: &mut Applied) {
        let Applied::Txn(done) = applied else { return };
        for (at, _) in &mut done.errors {
            let before = usize::try_from(*at).ok().and_then(|at| self.0.get(at));
            *at = before.copied().unwrap_or(*at);
        }
    }
}

/// The state as one caller sees it. Remembers whether it has hidden something.
#[derive(Debug, Default)]
pub struct View<'a> {
    /// `None` hides nothing.
    authorizer: Option<&'a Authorizer>,
    is_filtered: Cell<bool>,
    /// The rule that would have shown the first hidden entry.
    missing: OnceCell<Rule>,
}

impl<'a> View<'a> {
    pub const fn new(authorizer: Option<&'a Authorizer>) -> Self {
        Self {
            authorizer,
            is_filtered: Cell::new(false),
            missing: OnceCell::new(),
        }
    }

    pub const fn is_filtered(&self) -> bool {
        self.is_filtered.get()
    }

    pub fn missing(&self) -> Option<Rule> {
        self.missing.get().cloned()
    }

    pub fn shows_all(&self, resource: Resource) -> bool {
        self.authorizer
            .is_none_or(|authorizer| authorizer.reads_all(resource))
    }

    pub fn shows(&self, resource: Resource, name: &str) -> bool {
        let shows = self
            .authorizer
            .is_none_or(|authorizer| authorizer.allows(resource, Read, name));
        if !shows {
            self.is_filtered.set(true);
            self.missing.get_or_init(|| Rule::new(resource, name, Read));
        }
        shows
    }

    /// Whether [`Self::shows`] says the same about every key that begins with `prefix`.
    pub(crate) fn treats_keys_alike(&self, prefix: &str) -> bool {
        self.authorizer
            .is_none_or(|authorizer| authorizer.treats_keys_alike(prefix))
    }

    pub fn shows_instance(&self, it: &Instance) -> bool {
        self.shows(Service, &it.service.service.name)
            && self.shows(Node, it.node.info.name.as_str())
    }

    pub fn shows_check(&self, it: &CheckEntry) -> bool {
        self.shows(Node, &it.node) && self.shows_service_of(it)
    }

    fn shows_service_of(&self, it: &CheckEntry) -> bool {
        let service = it.service.as_ref();
        service.is_none_or(|service| self.shows(Service, &service.name))
    }

    fn shows_result(&self, result: &TxnResult) -> bool {
        match result {
            TxnResult::Key(it) => self.shows(Key, &it.entry.key),
            TxnResult::Node(it) => self.shows(Node, it.info.name.as_str()),
            TxnResult::Service(it) => self.shows(Service, &it.service.name),
            TxnResult::Check(it) if it.service.is_some() => self.shows_service_of(it),
            TxnResult::Check(it) => self.shows(Node, &it.node),
        }
    }

    /// Takes out the reads of a transaction that can return only hidden keys. They would count towards
    /// the limit on its results, from which a caller could tell whether those keys exist.
    pub fn shorten(&self, ops: &[TxnOp]) -> Option<(Vec<TxnOp>, Positions)> {
        let is_hidden = |op: &TxnOp| match op {
            TxnOp::Kv { verb, key, .. } => match verb {
                KvVerb::GetOrEmpty => !self.shows(Key, key),
                KvVerb::GetTree => self.treats_keys_alike(key) && !self.shows(Key, key),
                _ => false,
            },
            _ => false,
        };
        ops.iter().any(is_hidden).then(|| {
            let kept = ops
                .iter()
                .cloned()
                .zip(0..)
                .filter(|(op, _)| !is_hidden(op));
            let (ops, positions) = kept.unzip();
            (ops, Positions(positions))
        })
    }

    /// Drops the hidden results of a transaction.
    pub fn filter_results(&self, applied: &mut Applied) {
        if let Applied::Txn(done) = applied {
            done.results.retain(|result| self.shows_result(result));
        }
    }

    /// Checks that [`Self::filter_results`] would drop nothing for `authorizer`.
    pub fn check_results(authorizer: &Authorizer, applied: &Applied) -> Result<(), Denial> {
        let view = View::new(Some(authorizer));
        if let Applied::Txn(done) = applied
            && !done.results.iter().all(|result| view.shows_result(result))
            && let Some(missing) = view.missing()
        {
            return Err(authorizer.denial(missing));
        }
        Ok(())
    }

    fn filter_node(&self, items: &mut Option<NodeItems>) {
        items.take_if(|it| !self.shows(Node, it.node.info.name.as_str()));
        if let Some(it) = items {
            it.services
                .retain(|it| self.shows(Service, &it.service.name));
            it.checks.retain(|it| self.shows_check(it));
        }
    }

    fn filter(&self, answer: &mut Answer) {
        match answer {
            Answer::Entry(entry) => drop(entry.take_if(|it| !self.shows(Key, &it.key))),
            Answer::Entries(all) => all.retain(|it| self.shows(Key, &it.key)),
            Answer::Locked(all) => all.retain(|it| self.shows(Key, &it.entry.key)),
            Answer::Nodes(all) => all.retain(|it| self.shows(Node, it.record.name.as_str())),
            Answer::CatalogNodes(all) => all.retain(|it| self.shows(Node, it.info.name.as_str())),
            Answer::Instances(all) => all.retain(|it| self.shows_instance(it)),
            Answer::NodeItems(items) => self.filter_node(items),
            Answer::Checks(all) => all.retain(|it| self.shows_check(it)),
            Answer::Sessions(all) => all.retain(|it| self.shows(Session, &it.session.node)),
            Answer::Coordinates(all) => all.retain(|(node, _)| self.shows(Node, node)),
            Answer::Events(all) => all.retain(|(_, it)| self.shows(Event, &it.name)),
            Answer::Txn(applied) => self.filter_results(applied),
            Answer::Acl(AclObjects(all)) => {
                for object in all {
                    match &mut object.body {
                        Body::Token(token) => {
                            token.secret = HIDDEN.into();
                            self.is_filtered.set(true);
                        }
                        Body::AuthMethod(method) => method.hide_credentials(),
                        _ => {}
                    }
                }
            }
            // `State::answer_for` builds these from visible entries, and the last has none.
            Answer::Keys(_) | Answer::Services(_) | Answer::Prepared(_) | Answer::Autopilot(_) => {}
        }
    }
}

impl State {
    /// Runs a query for one caller.
    pub fn answer_for(&self, query: &Query, view: &View<'_>) -> Answer {
        let Some(authorizer) = view.authorizer else {
            return self.answer(query);
        };
        let mut answer = match query {
            // These hold no hidden keys, so a second pass would be wasted.
            Query::Tree { .. } | Query::KvList { .. } => return self.answer_in(query, view),
            Query::Prepared(read) => Answer::Prepared(self.read_prepared_for(&read.0, view)),
            Query::Txn(ops) => {
                // A hidden key gives no result, whether it exists or not.
                let mut ops = ops.clone();
                for op in &mut ops {
                    if let TxnOp::Kv { verb, key, .. } = op
                        && *verb == KvVerb::Get
                        && !view.shows(Key, key)
                    {
                        *verb = KvVerb::GetOrEmpty;
                    }
                }
                let refused = self.refuse_txn(&ops, authorizer);
                Answer::Txn(refused.unwrap_or_else(|| self.read_txn(&ops, view)))
            }
            _ => self.answer_in(query, view),
        };
        view.filter(&mut answer);
        answer
    }

    fn read_txn(&self, ops: &[TxnOp], view: &View<'_>) -> Applied {
        let (index, changes) = (self.last_index(), &mut Changes::default());
        let mut run = |ops| self.clone().transact(index, ops, true, changes);
        let shortened = view.shorten(ops);
        let Some((ops, positions)) = &shortened else {
            return run(ops);
        };
        let mut applied = run(ops);
        positions.restore(&mut applied);
        applied
    }

    /// The result of a transaction that `authorizer` may not run. Getting a hidden node, service or check
    /// fails as if there were none.
    pub fn refuse_txn(&self, ops: &[TxnOp], authorizer: &Authorizer) -> Option<Applied> {
        let denials = self.denials(ops, authorizer).into_iter();
        let mut errors: Vec<_> = denials.map(|(at, why)| (at, why.to_string())).collect();
        let (view, is_permitted) = (View::new(Some(authorizer)), errors.is_empty());
        for (at, op) in (0..).zip(ops).filter(|_| is_permitted) {
            if let Some(text) = absence(op)
                && let Answer::Txn(Applied::Txn(done)) = self.answer(&Query::Txn(vec![op.clone()]))
                && !done.results.iter().all(|result| view.shows_result(result))
            {
                errors.push((at, text));
            }
        }
        if is_permitted && !errors.is_empty() {
            // If the entry were absent, the other operations would report their errors too.
            let (index, changes) = (self.last_index() + 1, &mut Changes::default());
            if let Applied::Txn(done) = self.clone().transact(index, ops, false, changes) {
                errors.extend(done.errors);
            }
        }
        errors.sort();
        errors.dedup_by_key(|(at, _)| *at);
        let results = Vec::new();
        (!errors.is_empty()).then_some(Applied::Txn(TxnDone { results, errors }))
    }
}
