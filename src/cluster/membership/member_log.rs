//! One log line for each member that joins, leaves or fails, using Consul's wording. Members that
//! were down before this agent heard of them share one line, because alerts count the others.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use quorate_api::fleet::LEFT_SHOWN_FOR;
use quorate_base::host::lock;
use quorate_base::log::info;
use quorate_base::types::{Member, MemberStatus, short_list};
use quorate_gossip::Roster;
use tokio::sync::watch;
use tokio::time::Instant;

/// A member as it was last logged, and as it is now.
type Change<'a> = (Option<&'a Member>, &'a Member);

/// When members were seen to leave, by name. A restart that fails leaves no other trace.
#[derive(Debug, Clone, Default)]
pub struct Departures(Arc<Mutex<BTreeMap<String, Instant>>>);

impl Departures {
    pub fn recent(&self) -> Vec<String> {
        let mut left = lock(&self.0);
        left.retain(|_, at| at.elapsed() < LEFT_SHOWN_FOR);
        left.keys().cloned().collect()
    }

    fn note(&self, member: &Member) {
        let mut left = lock(&self.0);
        let name = member.info.name.as_str();
        if member.status == MemberStatus::Left {
            left.retain(|_, at| at.elapsed() < LEFT_SHOWN_FOR);
            left.entry(name.to_owned()).or_insert_with(Instant::now);
        } else {
            left.remove(name);
        }
    }
}

/// Logs the changes of the member list until gossip shuts down.
pub(crate) async fn run(mut members: watch::Receiver<Roster>, left: Departures) {
    let mut logged = Roster::default();
    members.mark_changed();
    while members.changed().await.is_ok() {
        let now = members.borrow_and_update().clone();
        let (down, changes) = compare(&logged, &now);
        for (before, member) in changes {
            log_change(before, member);
            left.note(member);
        }
        if !down.is_empty() {
            let names = short_list(down.iter().map(|(_, member)| &member.info.name));
            info!(target: "agent.serf.lan", count = down.len(), member = names,
                "learned of members that had already failed or left");
        }
        logged = now;
    }
}

/// The members that are new and already down, and then all other changes.
fn compare<'a>(logged: &'a Roster, now: &'a Roster) -> (Vec<Change<'a>>, Vec<Change<'a>>) {
    now.changes_since(logged)
        .filter_map(|(old, new)| Some((old, new?)))
        .partition(|(before, member)| {
            before.is_none() && matches!(member.status, MemberStatus::Failed | MemberStatus::Left)
        })
}

fn log_change(before: Option<&Member>, now: &Member) {
    let info = &now.info;
    let has_restarted = before.is_none_or(|old| old.info.generation < info.generation);
    if before.map(|old| old.status) == Some(now.status) && !has_restarted {
        return;
    }
    let name = &info.name;
    let ip = info.gossip_addr.ip();
    match now.status {
        MemberStatus::Alive => {
            info!(target: "agent.serf.lan", "serf: EventMemberJoin: {name} {ip}");
        }
        MemberStatus::Leaving => return,
        MemberStatus::Left => {
            info!(target: "agent.serf.lan", "serf: EventMemberLeave: {name} {ip}");
        }
        MemberStatus::Failed => {
            info!(target: "agent.serf.lan", "serf: EventMemberFailed: {name} {ip}");
        }
    }
    let Some(server) = info.server() else { return };
    let verb = if now.status == MemberStatus::Alive {
        "adding"
    } else {
        "removing"
    };
    info!(
        target: "agent.server",
        "{verb} server {name} (Addr: {}) (DC: {})",
        server.rpc_addr,
        info.datacenter
    );
}

#[cfg(test)]
mod tests {
    use quorate_base::types::testing::server;

    use super::*;

    #[test]
    fn members_that_arrive_as_down_are_no_events() {
        use MemberStatus::{Alive, Failed, Left};
        let logged = Roster::of(&[server(1, "s1", Alive)]);
        let members = [(1, Failed), (2, Failed), (3, Left), (4, Alive)];
        let now = Roster::of(&members.map(|(n, status)| server(n, &format!("s{n}"), status)));
        let (down, changes) = compare(&logged, &now);
        let names =
            [down, changes].map(|all| short_list(all.iter().map(|change| &change.1.info.name)));
        assert_eq!(names, ["s2, s3", "s1, s4"]);
    }
}
