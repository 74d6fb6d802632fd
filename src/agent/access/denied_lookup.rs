//! Remembers the DNS lookups that were refused, so that a warning can say why.

use std::sync::Mutex;

use std::time::Duration;

use quorate_api::{ErrorKind, NodeError, Outcome, Selection};
use quorate_base::acl::{ApiCaller, TokenSetting};
use quorate_base::host::lock;
use quorate_base::types::{Warning, WarningCode};
use tokio::time::Instant;

/// The token setting of a lookup, and what it asked for.
type Lookup = (TokenSetting, Selection);

/// The last DNS lookups that were refused. A DNS response cannot say why.
#[derive(Debug, Default)]
pub(crate) struct DeniedLookup {
    /// One that found nothing because of ACLs.
    by_acls: Mutex<Option<(Instant, Lookup)>>,
    /// One that exceeded a rate, with its error.
    by_rate: Mutex<Option<(Instant, String)>>,
}

impl DeniedLookup {
    /// Whether ACLs have emptied a lookup since `then`.
    pub(crate) fn is_after(&self, then: Instant) -> bool {
        lock(&self.by_acls)
            .as_ref()
            .is_some_and(|(at, _)| *at > then)
    }

    /// Remembers a request, if it was a lookup that exceeded a rate in any datacenter.
    pub(crate) fn note_rate<T>(&self, caller: &ApiCaller, outcome: &Result<T, NodeError>) {
        if let Err(error) = outcome
            && caller.setting.is_for_dns()
            && error.kind() == ErrorKind::RateLimited
        {
            *lock(&self.by_rate) = Some((Instant::now(), error.to_string()));
        }
    }

    /// Remembers a read, if it was a lookup that ACLs have emptied.
    pub(crate) fn note(&self, caller: &ApiCaller, selection: Selection, outcome: &Outcome) {
        if !caller.setting.is_for_dns() {
            return;
        }
        let is_denied = match outcome {
            Ok(reading) => reading
                .data
                .as_ref()
                .is_some_and(|it| it.is_filtered() && it.is_empty()),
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

    pub(crate) fn rate_warning(&self) -> Option<Warning> {
        let counts_for = Duration::from_mins(1);
        let last = lock(&self.by_rate).clone();
        let (_, error) = last.filter(|(at, _)| at.elapsed() <= counts_for)?;
        Some(Warning::new(
            format!("a DNS lookup failed: {error}"),
            "Raise or remove that limit. `quorate operator limits set -node=NAME` removes the \
             rates of a node, and -accessor-id=ID those of a token.",
        ))
    }
}
