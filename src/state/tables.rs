//! The tables of services, checks, sessions, locks, coordinates and events. This struct's
//! encoding is released, so a new table is a field of `State` and a section in `codec` instead.

use serde::{Deserialize, Serialize};

use super::catalog::Catalog;
use super::catalog::coordinates::Coordinates;
use super::events::Events;
use super::restore::Restores;
use super::session::Sessions;
use super::session::locks::Locks;

/// Services, checks, sessions, locks, coordinates and events.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tables {
    pub(super) catalog: Catalog,
    pub(super) sessions: Sessions,
    pub(super) locks: Locks,
    pub(super) coordinates: Coordinates,
    pub(super) events: Events,
    pub(super) restores: Restores,
}
