//! A built-in provider as a constant. It states only what differs from the defaults of [`Provider`].

use std::path::PathBuf;
use std::sync::Arc;

use crate::{
    About, AddressKind, BoxFuture, Cost, Keys, Lookup, Machines, Pace, Provider, Query, QueryError,
    ResolveError, Seen,
};

type Check = fn(&Query) -> Result<(), QueryError>;
type MakeMachines = fn() -> Option<Arc<dyn Machines>>;
type Read = for<'a> fn(Lookup<'a>, &'a mut Seen) -> BoxFuture<'a, Result<(), ResolveError>>;

/// Each field is the method of [`Provider`] with the same name.
#[derive(Debug)]
pub struct Definition {
    pub name: &'static str,
    pub about: &'static About,
    pub keys: Keys,
    pub check: Check,
    pub order: fn(&Query) -> &'static [AddressKind],
    pub folders: fn(&Query) -> Vec<PathBuf>,
    pub cost: Cost,
    pub pace: fn(&Query) -> Pace,
    pub machines: MakeMachines,
    pub read: Read,
}

impl Definition {
    /// A provider without keys, and with the defaults of [`Provider`].
    pub const fn new(name: &'static str, about: &'static About, read: Read) -> Self {
        Self {
            name,
            about,
            keys: &[],
            check: |_| Ok(()),
            order: |_| &[],
            folders: |_| Vec::new(),
            cost: Cost::Calls,
            pace: |_| Pace::default(),
            machines: || None,
            read,
        }
    }
}

impl Provider for Definition {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static About {
        self.about
    }

    fn keys(&self) -> Keys {
        self.keys
    }

    fn check(&self, query: &Query) -> Result<(), QueryError> {
        (self.check)(query)
    }

    fn order(&self, query: &Query) -> &'static [AddressKind] {
        (self.order)(query)
    }

    fn folders(&self, query: &Query) -> Vec<PathBuf> {
        (self.folders)(query)
    }

    fn cost(&self) -> Cost {
        self.cost
    }

    fn pace(&self, query: &Query) -> Pace {
        (self.pace)(query)
    }

    fn machines(&self) -> Option<Arc<dyn Machines>> {
        (self.machines)()
    }

    fn read<'a>(
        &'a self,
        lookup: Lookup<'a>,
        seen: &'a mut Seen,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        (self.read)(lookup, seen)
    }
}
