//! Limits how many checks run at once, without letting those that hang keep the others waiting.
//!
//! A run holds its turn to start only briefly, so a check that begins to hang soon gives it up. A
//! check that has timed out takes no turn at all, and such checks share half of the file descriptors.

use std::pin::pin;
use std::time::Duration;

use quorate_base::host::descriptor_share;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// How many checks may open a connection at once. After the agent stalls, all checks may be due
/// together, and starting them all could overload the machine. The value is a rough choice.
const SOCKETS_STARTING: usize = 256;
/// The same for checks that run a program.
const PROGRAMS_STARTING: usize = 32;
/// A run that takes longer is taken to wait for its service, and no longer to load this machine.
const TURN: Duration = Duration::from_millis(100);
/// The file descriptors of a program: its two pipes, and one for its end.
const PROGRAM_DESCRIPTORS: u32 = 3;

/// What a run needs.
#[derive(Debug, Clone, Copy)]
pub(super) enum Need {
    Socket,
    Program,
}

/// The room that all checks of an agent share.
pub(super) struct Room {
    starting_sockets: Semaphore,
    starting_programs: Semaphore,
    descriptors: Semaphore,
    /// The part of `descriptors` that checks may hold if they have hung before.
    hung_descriptors: Semaphore,
}

impl Default for Room {
    /// Checks get a twelfth of the process's file descriptors.
    fn default() -> Self {
        Self::new((descriptor_share() / 4).clamp(SOCKETS_STARTING, Semaphore::MAX_PERMITS))
    }
}

impl Room {
    fn new(descriptors: usize) -> Self {
        Self {
            starting_sockets: Semaphore::new(SOCKETS_STARTING),
            starting_programs: Semaphore::new(PROGRAMS_STARTING),
            descriptors: Semaphore::new(descriptors),
            hung_descriptors: Semaphore::new(descriptors / 2),
        }
    }

    /// Awaits `run` once there is room. `has_hung` says that the check is critical because its last
    /// run timed out, so that a wait delays only its recovery.
    pub(super) async fn run<F: Future>(&self, need: Need, has_hung: bool, run: F) -> F::Output {
        let (starting, count) = match need {
            Need::Socket => (&self.starting_sockets, 1),
            Need::Program => (&self.starting_programs, PROGRAM_DESCRIPTORS),
        };
        if has_hung {
            let _share = self.hung_descriptors.acquire_many(count).await;
            let _descriptors = self.descriptors.acquire_many(count).await;
            return run.await;
        }
        let turn = starting.acquire().await;
        let _descriptors = self.descriptors.acquire_many(count).await;
        let mut run = pin!(run);
        if let Ok(outcome) = timeout(TURN, &mut run).await {
            return outcome;
        }
        drop(turn);
        run.await
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures_util::future::join_all;
    use tokio::time::Instant;

    use super::*;

    /// How long a quick run takes if `count` others hang before it.
    async fn wait_behind(room: &Room, need: Need, has_hung: bool, count: usize) -> Duration {
        let hung = (0..count).map(|_| room.run(need, has_hung, pending::<()>()));
        let began = Instant::now();
        let quick = async {
            // Paused time advances only when all others wait.
            tokio::time::sleep(Duration::from_millis(1)).await;
            room.run(need, false, ready(())).await;
        };
        tokio::select! {
            _ = join_all(hung) => {}
            _ = timeout(Duration::from_mins(1), quick) => {}
        }
        began.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn quick_check_does_not_wait_for_any_number_that_have_timed_out() {
        for need in [Need::Socket, Need::Program] {
            let waited = wait_behind(&Room::new(256), need, true, 5_000).await;
            assert!(waited < TURN, "{need:?} {waited:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn checks_that_begin_to_hang_give_up_their_turns() {
        for (need, count) in [(Need::Socket, 1_000), (Need::Program, 100)] {
            let waited = wait_behind(&Room::new(5_000), need, false, count).await;
            assert!((TURN..TURN * 4).contains(&waited), "{need:?} {waited:?}");
        }
    }
}
