//! Typed queries: a [`Typed<T>`] is a selection whose result is a `T`.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use quorate_base::acl::Object;
use quorate_base::types::Coordinate;
use quorate_state::acl::Lookup;
use quorate_state::{
    AclObjects, Answer, Applied, AutopilotEntry, CatalogNode, CheckEntry, ChecksOf, Instance,
    LockedEntry, NodeItems, PreparedAnswer, PreparedRead, PreparedRequest, Query, ServiceSummary,
    SessionEntry, SessionsOf, TxnOp, UserEvent,
};

use super::selection::{Data, Owners, Subject};
use super::{Criteria, Selection, Usage};

/// Extracts a typed result; `None` if a server sent the result of another query.
pub(super) type Pick<T> = fn(&Data) -> Option<&T>;

/// A selection whose result is a `T`.
pub struct Typed<T> {
    pub(super) selection: Selection,
    pub(super) pick: Pick<T>,
}

impl<T> Typed<T> {
    /// The selection without the type of its answer, for tests.
    pub fn into_selection(self) -> Selection {
        self.selection
    }

    /// Leaves out the outputs of the instances' checks. Call this before [`Self::with`].
    pub fn without_outputs(mut self) -> Self {
        self.selection = Selection::new(Subject::WithoutOutputs(self.selection.query()));
        self
    }

    /// Selects and orders the items.
    pub fn with(mut self, criteria: Criteria) -> Self {
        Arc::make_mut(&mut self.selection.0).criteria = criteria;
        self
    }
}

impl From<Query> for Subject {
    fn from(query: Query) -> Self {
        Self::Query(query)
    }
}

/// Generates one function per row. A row has the form
/// `name(arguments) -> Type { subject, pattern of the result => its value }`.
macro_rules! queries {
    ($($name:ident($($arg:ident: $type:ty),*) -> $result:ty {
        $subject:expr, $data:pat => $value:expr
    })*) => {$(
        pub fn $name($($arg: $type),*) -> Typed<$result> {
            Typed {
                selection: Selection::new($subject.into()),
                pick: |data| match data {
                    $data => Some($value),
                    _ => None,
                },
            }
        }
    )*};
}

queries! {
    key(key: String) -> Vec<LockedEntry> {
        Query::Key { key }, Data::Answer(Answer::Locked(it)) => it
    }
    tree(prefix: String) -> Vec<LockedEntry> {
        Query::Tree { prefix }, Data::Answer(Answer::Locked(it)) => it
    }
    keys(prefix: String, separator: Option<String>) -> Vec<String> {
        Query::KvKeys { prefix, separator }, Data::Answer(Answer::Keys(it)) => it
    }
    held_keys(prefix: String) -> Vec<String> {
        Query::HeldKeys { prefix }, Data::Answer(Answer::Keys(it)) => it
    }
    txn(ops: Vec<TxnOp>) -> Applied {
        Query::Txn(ops), Data::Answer(Answer::Txn(it)) => it
    }
    nodes() -> Vec<CatalogNode> {
        Query::CatalogNodes, Data::Answer(Answer::CatalogNodes(it)) => it
    }
    node(node: String) -> Option<NodeItems> {
        Query::NodeItems { node }, Data::Answer(Answer::NodeItems(it)) => it
    }
    node_services(node: String) -> Option<NodeItems> {
        Subject::NodeServices(node), Data::Answer(Answer::NodeItems(it)) => it
    }
    service_tags() -> BTreeMap<String, Vec<String>> {
        Subject::ServiceTags, Data::ServiceTags(it) => it
    }
    service_summaries(node_meta: Vec<(String, String)>) -> Vec<ServiceSummary> {
        Query::Services { node_meta }, Data::Answer(Answer::Services(it)) => it
    }
    registrations(service: String) -> Vec<Instance> {
        Subject::Registrations(service), Data::Answer(Answer::Instances(it)) => it
    }
    instances(service: String) -> Vec<Instance> {
        Query::Instances { service: Some(service) }, Data::Answer(Answer::Instances(it)) => it
    }
    checks(of: ChecksOf) -> Vec<CheckEntry> {
        Query::Checks(of), Data::Answer(Answer::Checks(it)) => it
    }
    owners(address: IpAddr) -> Owners {
        Subject::Owners(address), Data::Owners(it) => it
    }
    usage() -> Usage {
        Subject::Usage, Data::Usage(it) => it
    }
    sessions(of: SessionsOf) -> Vec<SessionEntry> {
        Query::Sessions(of), Data::Answer(Answer::Sessions(it)) => it
    }
    coordinates(node: Option<String>) -> Vec<(String, Coordinate)> {
        Query::Coordinates { node }, Data::Answer(Answer::Coordinates(it)) => it
    }
    prepared(read: PreparedRead) -> PreparedAnswer {
        Query::Prepared(PreparedRequest(read)), Data::Answer(Answer::Prepared(it)) => it
    }
    events(name: Option<String>) -> Vec<(u64, UserEvent)> {
        name.map_or(Query::Events, Query::EventsNamed), Data::Answer(Answer::Events(it)) => it
    }
    acl(lookup: Lookup) -> Vec<Object> {
        Query::from(lookup), Data::Answer(Answer::Acl(AclObjects(it))) => it
    }
    autopilot() -> Option<AutopilotEntry> {
        Query::Autopilot, Data::Answer(Answer::Autopilot(it)) => it
    }
}
