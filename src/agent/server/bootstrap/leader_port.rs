//! Checks whether other servers can connect to the leader's port.
//!
//! A leader with a closed port still leads, because it opens the connections to its followers. But
//! followers forward requests to the leader's port, so such a cluster serves only requests that are
//! sent to the leader itself. Therefore every other server sends the leader a small question once a
//! second. If the leader does not answer, the server reports that and is not ready. A leader that
//! gets no questions hands leadership over: a server that the others cannot reach should not lead.
//! With two voters it stays leader, because the other one cannot form a majority without it.

use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{Instant, MissedTickBehavior, interval};
use tracing::{info, warn};

use super::unheard::Leader;
use super::{Founding, messages};
use crate::agent::common::lock;
use crate::raft::Status;
use crate::why::Said;

/// How often a server asks the leader's port. Chosen: one small question per server and second.
const ASK_EVERY: Duration = Duration::from_secs(1);
/// How long the leader may not answer. Chosen: four questions in a row. Clients too must show the
/// correct reason within ten seconds.
const PATIENCE: Duration = Duration::from_secs(4);
/// After this many seconds without a question, a leader hands leadership over. The seconds are
/// counted and not measured, because a paused process gets no questions either. Chosen: by then the
/// other servers have reported the reason.
const UNASKED_MAX: u32 = 10;

/// A voter that answered the leader within this time is alive. Chosen: a few heartbeats.
const ANSWERED_WITHIN: Duration = Duration::from_secs(1);

/// What this server knows about the leader's port.
#[derive(Debug, Default)]
pub(super) struct LeaderPort {
    /// The leader that does not answer, and since when.
    silent: Mutex<Option<(Leader, Instant)>>,
    /// Whether another server has asked this one since the last check.
    is_asked: AtomicBool,
}

impl Founding {
    /// Records a question from another server.
    pub(crate) fn note_question(&self) {
        self.leader_port.is_asked.store(true, Ordering::Relaxed);
    }

    /// Why requests do not reach the leader, if they do not.
    pub(crate) fn leader_unreached(&self) -> Option<Said> {
        let silent = lock(&self.leader_port.silent).clone();
        let (leader, since) = silent?;
        (since.elapsed() >= PATIENCE).then(|| messages::leader_unreached(&leader, PATIENCE))
    }

    /// Asks the leader, or, on the leader, waits for questions. Runs until the agent stops.
    #[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
    pub(super) async fn watch_leader_port(&self) {
        let mut tick = interval(ASK_EVERY);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut unasked = 0;
        loop {
            tick.tick().await;
            let status = self.rooms.raft.status();
            let asked = self.leader_port.is_asked.swap(false, Ordering::Relaxed);
            let awaits = status.is_leader() && can_do_without(&status);
            unasked = if asked || !awaits { 0 } else { unasked + 1 };
            if unasked >= UNASKED_MAX {
                unasked = 0;
                self.hand_on().await;
            }
            self.ask_leader(&status).await;
        }
    }

    async fn ask_leader(&self, status: &Status) {
        let leader = status.leader.as_ref().filter(|_| !status.is_leader());
        let leader = leader.map(|(_, peer)| Leader {
            name: peer.name.clone(),
            addr: peer.rpc_addr,
        });
        let asked_at = Instant::now();
        let answers = match &leader {
            Some(leader) => self.configuration_of(leader.addr).await.is_some(),
            None => true,
        };
        let mut silent = lock(&self.leader_port.silent);
        *silent = match (leader, silent.take()) {
            (Some(leader), Some((before, since))) if !answers && before == leader => {
                Some((leader, since))
            }
            (Some(leader), _) if !answers => Some((leader, asked_at)),
            _ => None,
        };
    }

    async fn hand_on(&self) {
        let own: SocketAddr = self.terms.server.rpc_addr;
        warn!(target: "agent.server", addr = %own, seconds = UNASKED_MAX,
            "handing leadership over: no other server can connect to this server's port; open it for \
             them, or correct `advertise_addr`");
        match self.rooms.raft.transfer_leader(None).await {
            Ok(()) => info!(target: "agent.server", "leadership handed over"),
            Err(error) => warn!(target: "agent.server", %error, "cannot hand leadership over"),
        }
    }
}

/// Whether the other voters are a majority without this leader.
fn can_do_without(status: &Status) -> bool {
    let is_fresh = |ago: Duration| ago <= ANSWERED_WITHIN;
    let others = status
        .voters()
        .filter(|voter| voter.id != status.id && voter.last_answer.is_some_and(is_fresh));
    others.count() * 2 > status.voters().count()
}
