//! Remembers the DNS lookups that were refused, so that a warning can say why.

use std::sync::Mutex;

use quorate_api::{Outcome, Selection};
use quorate_base::acl::{ApiCaller, TokenSetting};
use quorate_base::host::lock;
use quorate_base::types::WarningCode;
use tokio::time::Instant;

/// The token setting of a lookup, and what it asked for.
type Lookup = (TokenSetting, Selection);

/// The last DNS lookup that found nothing because of ACLs. A DNS response cannot say why.
#[derive(Debug, Default)]
pub struct DeniedLookup {
    by_acls: Mutex<Option<(Instant, Lookup)>>,
}

impl DeniedLookup {
    /// Whether ACLs have emptied a lookup since `then`.
    pub(crate) fn is_after(&self, then: Instant) -> bool {
        lock(&self.by_acls)
            .as_ref()
            .is_some_and(|(at, _)| *at > then)
    }

    /// Remembers a read, if it was a lookup that ACLs have emptied.
    pub fn note(&self, caller: &ApiCaller, selection: Selection, outcome: &Outcome) {
        if !caller.setting.is_for_dns() {
            return;
        }
        let is_denied = match outcome {
            Ok(reading) => reading
                .data
                .as_ref()
                .is_some_and(|answer| answer.is_filtered() && answer.is_empty()),
            Err(error) => error.is_refusal(),
        };
        if is_denied {
            *lock(&self.by_acls) = Some((Instant::now(), (caller.setting, selection)));
        }
    }

    /// The last lookup that ACLs have emptied, while it is still reported.
    pub(crate) fn recently_emptied(&self) -> Option<Lookup> {
        let (at, lookup) = lock(&self.by_acls).clone()?;
        (at.elapsed() <= WarningCode::AclDnsDenied.clear_after()).then_some(lookup)
    }
}
