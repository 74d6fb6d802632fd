//! Polls the notices for this machine, and withdraws the agent from the cluster before the end.

use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_providers::OwnCloud;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use super::{Parts, trouble};
use crate::agent::running::handed_over;
use crate::agent::server::leader::peers;
use crate::cloud::{Announced, Ending, Stage};
use crate::host::lock;
use crate::raft::Raft;
use crate::telemetry::rfc3339;
use crate::types::duration::millis;
use crate::types::{CLOUD_NOTICE, FleetInterval, Health, MemberStatus, RaftId, chain};
use crate::why::{Warning, WarningCode};

/// How often the time of a notice is compared with the clock.
const TICK: Duration = Duration::from_secs(1);
/// The pause after a hand-over or a leave has failed.
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// How often a draining agent compares its entries with the catalog. A restore or a late write can
/// undo the drain, and the usual comparison would come only after the machine's end.
const COMPARE_EVERY: FleetInterval = FleetInterval {
    least: Duration::from_secs(5),
    per_second: 1_000,
};

struct Notices<'a> {
    parts: &'a Parts,
    cloud: &'a OwnCloud,
    began: Instant,
    ending: Mutex<Ending>,
    read: Notify,
}

/// Runs until the agent stops, or returns at once if there is nothing to poll.
pub(super) async fn run(parts: &Parts, cloud: &OwnCloud) {
    let is_allowed = cloud.name() != "azure" || parts.config.cloud.azure_scheduled_events;
    let Some(interval) = cloud.machines().notice_interval().filter(|_| is_allowed) else {
        return;
    };
    let notices = Notices {
        parts,
        cloud,
        began: Instant::now(),
        ending: Mutex::default(),
        read: Notify::new(),
    };
    // Separate, so that a metadata service that hangs does not delay the leave.
    tokio::join!(notices.poll(interval), notices.act());
}

impl Notices<'_> {
    #[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
    async fn poll(&self, interval: Duration) {
        loop {
            self.read_once().await;
            sleep(interval).await;
        }
    }

    async fn read_once(&self) {
        let (mut found, now, own) = (
            Vec::new(),
            self.began.elapsed(),
            self.parts.machine.location(),
        );
        let read = self.cloud.notices(&own.place, &mut found).await;
        let found = found.into_iter().map(|it| Announced {
            at: now.saturating_add(it.ends_in),
            is_final: it.is_final,
            what: it.what,
        });
        lock(&self.ending).observe(found.collect(), read.is_ok());
        self.read.notify_one();
        let warning = read.err().map(|error| {
            let effect = "The agent keeps trying. Until then it learns of no new notice, and a notice \
                          that it knows stays in force.";
            trouble("the notices for this machine cannot be read", &error, self.cloud, effect)
        });
        self.parts
            .why
            .warnings
            .set(WarningCode::CloudNoticesUnread, warning);
    }

    #[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
    async fn act(&self) {
        let (parts, mut shown, mut line) = (self.parts, None, String::new());
        let mut compare_at = Duration::ZERO;
        loop {
            let _read_or_ticked = timeout(TICK, self.read.notified()).await;
            let now = self.began.elapsed();
            let notice = lock(&self.ending).urgent(now).cloned();
            let stage = notice.as_ref().map_or(Stage::Serve, |it| it.stage(now));
            let is_ending = stage > Stage::Serve && notice.as_ref().is_some_and(|it| it.is_final);
            let current = notice.clone().map(|it| (it, stage > Stage::Serve));
            if shown != current {
                (line, shown) = (self.report(notice.as_ref(), now), current);
            }
            parts
                .services
                .set_cloud_notice((stage > Stage::Serve).then_some(&line));
            if stage > Stage::Serve && now >= compare_at {
                compare_at = now + COMPARE_EVERY.at(parts.peers.fleet());
                parts.services.look_again();
            }
            let may_leave = is_ending
                && parts
                    .raft
                    .as_ref()
                    .is_none_or(|it| is_replaceable(parts, it));
            parts.machine.is_ending.store(may_leave, Ordering::Relaxed);
            if stage > Stage::Serve && !self.withdraw(stage == Stage::Leave && may_leave).await {
                sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Logs a new notice, or the withdrawal of the last one. Returns the line that describes it.
    fn report(&self, notice: Option<&Announced>, now: Duration) -> String {
        let warnings = &self.parts.why.warnings;
        let Some(notice) = notice else {
            info!(target: "agent.cloud", "the cloud has withdrawn its notice, serving again");
            warnings.set(WarningCode::CloudNotice, None);
            return String::new();
        };
        let left = millis(notice.at.saturating_sub(now));
        let at = rfc3339(self.parts.host.now_ms().saturating_add(left) / 1_000 * 1_000);
        let line = format!(
            "the cloud has announced that this machine goes down at {at}: {}",
            notice.what
        );
        let drain = match notice.stage(now) {
            Stage::Serve => "The agent takes its services out of DNS 150 s before that time.",
            Stage::Drain | Stage::Leave => "The agent has taken its services out of DNS.",
        };
        let end = if notice.is_final {
            "It leaves the cluster 15 s before the end, unless that would cost the quorum."
        } else {
            "It stays a member, and serves again once the event is over."
        };
        info!(target: "agent.cloud", notice = notice.what, %at, "{drain}");
        warnings.set(
            WarningCode::CloudNotice,
            Some(Warning::new(&line, format!("{drain} {end}"))),
        );
        line
    }

    /// Hands leadership over, and leaves if `leaves`. Returns `false` if a step has failed.
    async fn withdraw(&self, leaves: bool) -> bool {
        let parts = self.parts;
        if let Some(raft) = parts.raft.as_ref().filter(|it| it.status().is_leader())
            && let Some(successor) = staying_voter(parts, raft)
        {
            match raft.step_down(Some(successor)).await {
                Ok(is_settled) => handed_over(is_settled),
                Err(error) => {
                    warn!(target: "agent.server", error = %chain(&error), "cannot hand leadership over");
                    if !leaves {
                        return false;
                    }
                }
            }
        }
        if !leaves {
            return true;
        }
        // A leave cannot be undone, and the last reading may be seconds old.
        let _read_or_silent = timeout(TICK, self.read_once()).await;
        let now = self.began.elapsed();
        if lock(&self.ending)
            .urgent(now)
            .is_none_or(|it| it.stage(now) < Stage::Leave)
        {
            return true;
        }
        info!(target: "agent.cloud", "this machine is about to end, trying to leave");
        // `leave` has logged why it refused, and has ended the agent otherwise.
        let _left_or_refused = Box::pin(parts.leave(false)).await;
        false
    }
}

/// Whether the cluster goes on without this server. If all voters have a notice, none leaves: each
/// one that returns may be needed for the quorum.
fn is_replaceable(parts: &Parts, raft: &Raft) -> bool {
    let status = raft.status();
    status.voters().all(|it| it.id != status.id) || staying_voter(parts, raft).is_some()
}

/// The best of the other live voters whose machines have no notice.
fn staying_voter(parts: &Parts, raft: &Raft) -> Option<RaftId> {
    let (status, state) = (raft.status(), raft.shared_state());
    let stays = |name: &str| {
        parts
            .gossip
            .named(name)
            .iter()
            .any(|it| it.status == MemberStatus::Alive)
            && state.health(name, CLOUD_NOTICE) != Some(Health::Critical)
    };
    let voters = peers(&status)
        .into_iter()
        .filter(|it| it.is_voter && it.raft_id != status.id);
    let best = voters
        .filter(|it| stays(&it.name))
        .max_by_key(|it| (it.is_answering, it.matched));
    best.map(|it| it.raft_id)
}
