//! Polls the notices for this machine, and withdraws the agent from the cluster before the end.

use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_autojoin::autopilot::{Candidate, Outlook};
use quorate_autojoin::cloud::{Announced, Ending, Stage};
use quorate_base::host::{Host, lock, sleep_to_tick};
use quorate_base::log::info;
use quorate_base::telemetry::rfc3339;
use quorate_base::types::duration::millis;
use quorate_base::types::{ENDING, FleetInterval, STANDBY, Warning, WarningCode};
use quorate_cluster::Cluster;
use quorate_discovery::OwnCloud;
use quorate_raft::Raft;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::{Placement, trouble};
use crate::shutdown::Departure;

/// How often the time of a notice is compared with the clock.
const TICK: Duration = Duration::from_secs(1);
/// The pause after a hand-over or a leave has failed.
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// How often a draining agent compares its entries with the catalog. A restore can undo the drain,
/// and the usual comparison would come only after the machine's end.
const COMPARE_EVERY: FleetInterval = FleetInterval {
    least: Duration::from_secs(5),
    per_second: 1_000,
};

struct Notices<'a> {
    cluster: &'a Cluster,
    departure: &'a Departure,
    host: &'a dyn Host,
    placement: &'a Placement,
    cloud: &'a OwnCloud,
    began: Instant,
    ending: Mutex<Ending>,
    read: Notify,
}

/// What the log, the warning and the check say.
#[derive(PartialEq, Eq)]
struct Shown {
    notice: Announced,
    stage: Stage,
    check_type: Option<&'static str>,
}

/// Runs until the agent stops, or returns at once if there is nothing to poll.
pub(super) async fn run(
    cluster: &Cluster,
    placement: &Placement,
    departure: &Departure,
    host: &dyn Host,
    cloud: &OwnCloud,
) {
    let is_allowed = cloud.name() != "azure" || placement.config.cloud.azure_scheduled_events;
    let Some(interval) = cloud.machines().notice_interval().filter(|_| is_allowed) else {
        return;
    };
    let notices = Notices {
        cluster,
        departure,
        host,
        placement,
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
        let (mut found, now) = (Vec::new(), self.began.elapsed());
        let own = self.placement.machine.location();
        let read = self.cloud.notices(&own.place, &mut found).await;
        let found = found.into_iter().map(|notice| Announced {
            at: now.saturating_add(notice.ends_in),
            is_final: notice.is_final,
            has_time: notice.has_time,
            is_standby: notice.is_standby,
            what: notice.what,
        });
        lock(&self.ending).observe(now, found.collect(), read.is_ok());
        self.read.notify_one();
        let warning = read.err().map(|error| {
            let effect = "The agent keeps trying. Until then it learns of no new notice, and a notice \
                          that it knows stays in force.";
            trouble("the notices for this machine cannot be read", &error, effect)
        });
        let warnings = &self.placement.warnings;
        warnings.set_from("notices", WarningCode::CloudMetadataUnread, warning);
    }

    async fn act(&self) {
        let placement = self.placement;
        let mut shown: Option<Shown> = None;
        let mut compare_at = Duration::ZERO;
        loop {
            tokio::select! {
                () = self.read.notified() => {}
                () = sleep_to_tick(TICK) => {}
            }
            if let Some(Shown { notice, stage, .. }) = &shown
                && *stage > Stage::Serve
                && !placement.services.has_cloud_notice()
            {
                lock(&self.ending).dismiss(notice);
            }
            let now = self.began.elapsed();
            let notice = lock(&self.ending).urgent(now).cloned();
            let stage = notice
                .as_ref()
                .map_or(Stage::Serve, |notice| self.stage(notice, now));
            let is_ending =
                stage > Stage::Serve && notice.as_ref().is_some_and(|notice| notice.is_final);
            let current = notice.map(|notice| Shown {
                check_type: self.check_type(&notice, now),
                notice,
                stage,
            });
            if shown != current {
                shown = current;
                self.show(shown.as_ref(), now);
            }
            if stage > Stage::Serve && now >= compare_at {
                compare_at = now + COMPARE_EVERY.at(self.cluster.peers.fleet());
                placement.services.look_again();
            }
            let may_leave = is_ending
                && self
                    .cluster
                    .raft()
                    .is_none_or(|it| is_replaceable(self.departure, it));
            placement
                .machine
                .is_ending
                .store(may_leave, Ordering::Relaxed);
            if stage > Stage::Serve && !self.withdraw(stage == Stage::Leave && may_leave).await {
                sleep(RETRY_DELAY).await;
            }
        }
    }

    /// A lifecycle hook may give a machine's programs many minutes, in which they need DNS and the
    /// API. So a client that is told no time leaves only at SIGTERM.
    fn leaves_by_itself(&self, notice: &Announced) -> bool {
        notice.is_final && (notice.has_time || self.cluster.is_server())
    }

    fn stage(&self, notice: &Announced, now: Duration) -> Stage {
        let last = if self.leaves_by_itself(notice) {
            Stage::Leave
        } else {
            Stage::Drain
        };
        notice.stage(now).min(last)
    }

    fn check_type(&self, notice: &Announced, now: Duration) -> Option<&'static str> {
        if notice.is_standby {
            return Some(STANDBY);
        }
        (self.leaves_by_itself(notice) && notice.is_imminent(now)).then_some(ENDING)
    }

    /// Brings the log, the warning and the check in line with a notice, or with the end of the last.
    fn show(&self, shown: Option<&Shown>, now: Duration) {
        let Placement {
            warnings, services, ..
        } = self.placement;
        let Some(Shown {
            notice,
            stage,
            check_type,
        }) = shown
        else {
            info!(target: "agent.cloud", "the notice is over, or was dismissed; serving again");
            warnings.set(WarningCode::CloudNotice, None);
            return services.set_cloud_notice(None, None);
        };
        let now_ms = self.host.now_ms();
        let at_ms = now_ms
            .saturating_add(millis(notice.at))
            .saturating_sub(millis(now));
        let event = if notice.is_standby {
            "is out of service".to_owned()
        } else if notice.has_time {
            format!("goes down at {}", rfc3339(at_ms / 1_000 * 1_000))
        } else {
            "goes down soon".to_owned()
        };
        let line = format!(
            "the cloud has announced that this machine {event}: {}",
            notice.what
        );
        let drains = *stage > Stage::Serve;
        let drain = if drains {
            "The agent has taken its services out of DNS."
        } else {
            "The agent takes its services out of DNS 150 s before that time."
        };
        let end = if self.leaves_by_itself(notice) {
            "It leaves the cluster shortly before the end, unless that would cost the quorum."
        } else if notice.is_final {
            "It leaves the cluster when the machine shuts down."
        } else {
            "It serves again once the event is over, or once you deregister the check `_cloud_notice`."
        };
        info!(target: "agent.cloud", notice = line, "{drain}");
        let warning = Warning::new(&line, format!("{drain} {end}"));
        warnings.set(WarningCode::CloudNotice, Some(warning));
        services.set_cloud_notice(drains.then_some(&line), *check_type);
    }

    /// Hands leadership over, and leaves if `leaves`. Returns `false` if a step has failed.
    async fn withdraw(&self, leaves: bool) -> bool {
        let has_stepped_down = self.departure.step_down(Outlook::Drains).await;
        if !leaves {
            return has_stepped_down;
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
        let _left_or_refused = Box::pin(self.departure.leave(false)).await;
        false
    }
}

/// Whether the cluster goes on without this server. If all voters have a notice, none leaves: each
/// one that returns may be needed for the quorum.
fn is_replaceable(departure: &Departure, raft: &Raft) -> bool {
    let status = raft.status();
    let stays = |voter: &Candidate| voter.outlook == Outlook::Stays;
    status.voters().all(|voter| voter.id != status.id) || departure.other_voters().iter().any(stays)
}
