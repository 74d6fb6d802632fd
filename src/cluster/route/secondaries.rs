//! Warns at the leader of a primary datacenter about secondaries that its revocations do not reach.
//!
//! The primary asks, because a secondary that is cut off or has no leader could not report that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::warnings::{PROBE_INTERVAL, Warnings};
use quorate_api::{ApiCaller, Replication, ReplicationStatus};
use quorate_base::host::every;
use quorate_base::types::{Datacenter, Warning, WarningCode, short_list};
use quorate_server::protocol::call;
use quorate_server::serve::local::Local;
use tokio::time::Instant;

use super::Router;

/// For how long a secondary may show no new success. An idle one has one every 30 s. With the
/// delay of the warning, this is a minute.
const LAG_MAX: Duration = Duration::from_secs(50);

/// A datacenter and its status; `None` if it has not answered.
type Answer = (Datacenter, Option<ReplicationStatus>);

#[derive(Debug)]
struct Seen {
    /// Its last answer.
    status: ReplicationStatus,
    /// When it last showed a new success. Clocks of two datacenters are never compared.
    advanced: Instant,
}

/// What the leader knows about the other datacenters.
#[derive(Debug)]
struct Secondaries {
    own: String,
    /// Whether a datacenter that has never answered counts as a secondary.
    is_presumed: bool,
    seen: BTreeMap<Datacenter, Seen>,
}

impl Secondaries {
    /// Takes the answers of all linked datacenters, and forgets the others.
    fn record(&mut self, answers: Vec<Answer>, now: Instant) {
        let mut before = std::mem::take(&mut self.seen);
        for (name, answer) in answers {
            let mut seen = before.remove(&name).unwrap_or_else(|| Seen {
                status: ReplicationStatus {
                    primary: self.is_presumed.then(|| self.own.clone()),
                    ..ReplicationStatus::default()
                },
                advanced: now,
            });
            if let Some(status) = answer {
                let success = status.last_success_ms;
                let is_new = success.is_some() && success != seen.status.last_success_ms;
                if is_new || status.primary != seen.status.primary {
                    seen.advanced = now;
                }
                seen.status = status;
            }
            self.seen.insert(name, seen);
        }
    }

    /// The secondaries that meet a condition; `None` if there are none.
    fn list(&self, is_meant: impl Fn(&Seen) -> bool) -> Option<String> {
        let follows = |seen: &Seen| seen.status.primary.as_ref() == Some(&self.own);
        let meant = self
            .seen
            .iter()
            .filter(|(_, seen)| follows(seen) && is_meant(seen));
        let names: Vec<String> = meant.map(|(name, _)| name.to_string()).collect();
        (!names.is_empty()).then(|| short_list(&names))
    }

    fn held(&self) -> Option<String> {
        self.list(|seen| seen.status.held.is_some())
    }

    fn lagging(&self, now: Instant) -> Option<String> {
        self.list(|seen| seen.status.held.is_none() && now.duration_since(seen.advanced) >= LAG_MAX)
    }
}

/// Runs on a server that has ACLs, until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(crate) async fn watch(router: Arc<Router>, warnings: Warnings) {
    let mut secondaries = Secondaries {
        own: router.own.to_string(),
        is_presumed: router
            .local()
            .is_some_and(|local| local.guard().config.primary.is_some()),
        seen: BTreeMap::new(),
    };
    let warning = |what: String| {
        Warning::new(
            format!("{what}: new tokens may not work there, and revoked ones may go on working"),
            "Run `quorate info -why` on the servers there. If that datacenter is gone for good, run \
             `quorate force-leave -wan '*.NAME'`.",
        )
    };
    let mut tick = every(PROBE_INTERVAL);
    loop {
        tick.tick().await;
        // In a secondary, the replication raises these warnings about itself.
        if router
            .local()
            .and_then(|local| local.replica().primary())
            .is_some()
        {
            continue;
        }
        secondaries.record(ask_all(&router).await, Instant::now());
        let held = secondaries.held();
        let held = held.map(|names| format!("ACL replication is held in {names}"));
        warnings.set(WarningCode::AclReplicationHeld, held.map(warning));
        let lagging = secondaries.lagging(Instant::now());
        let lagging = lagging.map(|names| format!("{names} has confirmed no ACLs for a minute"));
        warnings.set(WarningCode::AclReplicationFailing, lagging.map(warning));
    }
}

/// Asks each linked datacenter, if this server leads.
async fn ask_all(router: &Router) -> Vec<Answer> {
    if !router.local().is_some_and(Local::is_leader) {
        return Vec::new();
    }
    let asking = router.linked().into_iter().map(|link| async move {
        let caller = ApiCaller::default().in_datacenter(link.name.as_str());
        let status = router.ask_for(caller, call::replication(Replication::Status));
        (link.name, status.await.ok())
    });
    join_all(asking).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(name: &str, primary: Option<&str>, success_ms: u64) -> Answer {
        let status = ReplicationStatus {
            primary: primary.map(str::to_owned),
            last_success_ms: Some(success_ms),
            ..ReplicationStatus::default()
        };
        (name.parse().unwrap(), Some(status))
    }

    fn silence(name: &str) -> Answer {
        (name.parse().unwrap(), None)
    }

    fn of_dc1(is_presumed: bool) -> Secondaries {
        Secondaries {
            own: "dc1".to_owned(),
            is_presumed,
            seen: BTreeMap::new(),
        }
    }

    #[test]
    fn secondary_lags_while_it_is_silent_or_shows_no_new_success() {
        let mut all = of_dc1(false);
        let start = Instant::now();
        let own = Some("dc1");
        let first = ["cut", "fine", "stuck"].map(|name| answer(name, own, 1));
        all.record(
            [&first[..], &[answer("other", Some("dc9"), 1)]].concat(),
            start,
        );
        assert_eq!(all.lagging(start + LAG_MAX / 2), None);
        let later = start + LAG_MAX;
        let answers = vec![
            silence("cut"),
            answer("fine", own, 2),
            answer("stuck", own, 1),
            silence("other"),
        ];
        all.record(answers, later);
        assert_eq!(all.lagging(later), Some(short_list(["cut", "stuck"])));
        // One was removed, and the other has become independent.
        all.record(vec![answer("stuck", None, 1)], later);
        assert_eq!(all.lagging(later + LAG_MAX), None);
    }

    #[test]
    fn datacenter_that_never_answered_lags_if_this_one_is_named_as_the_primary() {
        for is_presumed in [false, true] {
            let mut all = of_dc1(is_presumed);
            let start = Instant::now();
            all.record(vec![silence("dc2")], start);
            assert_eq!(all.lagging(start + LAG_MAX).is_some(), is_presumed);
        }
    }
}
