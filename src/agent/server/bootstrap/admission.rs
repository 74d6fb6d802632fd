//! Decides which cluster's raft messages this server accepts.

use super::Founding;
use crate::agent::common::chain;
use crate::agent::membership::conflicts;
use crate::bootstrap::{self, Admission, Seat, Speech};

impl Founding {
    /// Accepts a raft message, or says why not.
    ///
    /// A message that cannot be parsed, or is for a raft id that had this address before, changes
    /// nothing. A blank server can be added only to a cluster of which it knows a member: the
    /// leader that adds it has seen it in gossip, so it must have seen the leader's cluster too.
    pub(crate) async fn admit(&self, speech: Speech, message: &[u8]) -> Result<(), String> {
        if *self.speech.borrow()
            == Some(Speech {
                has_committed: true,
                ..speech
            })
        {
            return Ok(());
        }
        self.rooms
            .raft
            .inspect(message)
            .map_err(|error| error.to_string())?;
        let mut book = self.book.lock().await;
        let is_blank = *book.ledger().seat() == Seat::Blank;
        if is_blank && let Some(why) = self.obstacle() {
            return Err(why);
        }
        if is_blank && !self.view(&book).clusters().contains_key(&speech.cluster) {
            return Err(format!(
                "no member of cluster {} is known here",
                speech.cluster
            ));
        }
        let own = self.terms.server.raft_id;
        match bootstrap::admit(book.ledger(), own, self.raft_state(), speech) {
            Admission::Open => Ok(()),
            Admission::Adopt(next) => self
                .write(&mut book, next)
                .await
                .map_err(|error| chain(&error)),
            Admission::Shut(why) => Err(why.to_string()),
        }
    }

    /// Why this blank server may not be added to any cluster yet.
    fn obstacle(&self) -> Option<String> {
        if !*self.sources_heard.borrow() {
            return Some("not all sources have been heard yet".to_owned());
        }
        conflicts::ambiguity(&self.rooms.gossip)
            .map(|torn| format!("{}: {}", torn.reason, torn.line))
    }
}
