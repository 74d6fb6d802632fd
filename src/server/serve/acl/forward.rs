//! Forwards a secondary datacenter's edits of global objects to the primary, and waits until they are
//! in force in the copy.

use quorate_api::{Edit, NodeError};
use quorate_base::acl::{ApiCaller, Object};
use quorate_base::host::lock;
use quorate_state::State;
use quorate_state::acl::{Change, Key};

use super::replica::{Need, Replica};
use crate::protocol::call;
use crate::serve::reads::Rejection;

impl Replica {
    /// Sends an edit to the primary. Succeeds only once the edit is in force in this datacenter
    /// too.
    pub(super) async fn edit_at_primary(
        &self,
        caller: &ApiCaller,
        edit: Edit,
    ) -> Result<Option<Object>, Rejection> {
        // Two datacenters that name each other as primary must not pass an edit back and forth.
        let has_copied = || self.raft.shared_state().acls().source().is_some();
        if !has_copied() || self.hold().is_some() {
            self.catch_up().await;
        }
        let is_deletion = matches!(edit, Edit::Delete(..) | Edit::Logout);
        let hold = self.hold();
        if !has_copied() || (hold.is_some() && !is_deletion) {
            let why = hold.unwrap_or_else(|| self.status().last_error);
            return Err(self.failure(&why).into());
        }
        let named = match &edit {
            Edit::Delete(kind, id) => Some((*kind, id.clone())),
            _ => None,
        };
        let object = self.ask(caller.clone(), call::edit_acl(edit)).await;
        let object = object.map_err(|error| match (&error, hold) {
            (_, Some(hold)) => self.failure(&format!("{error}; {hold}")),
            (NodeError::NoLeader | NodeError::NoServers, _) => self.failure(&error.to_string()),
            _ => error,
        })?;
        let key = object
            .as_ref()
            .map(|object| (object.kind(), object.id.clone()));
        let enforced = match (key.or(named), &object) {
            (Some(key), _) if is_deletion => self.enforce_deletion(key).await,
            (_, Some(object)) => self.enforce_put(object).await.map(|()| None),
            _ => Ok(None),
        };
        let primary = self.primary().unwrap_or_default();
        let own = &self.guard.datacenter;
        let deleted = enforced.map_err(|why| {
            NodeError::Failed(format!(
                "the change was made in the primary datacenter {primary}, but is not in force in \
                 {own} yet: {why}"
            ))
        })?;
        Ok(object.or(deleted))
    }

    /// Removes an object that the primary has deleted from the local copy. Returns the object,
    /// unless the replication round has already removed it. A round leaves it in place if the round
    /// fails, is held, or lists no policies.
    async fn enforce_deletion(&self, (kind, id): Key) -> Result<Option<Object>, String> {
        let has_ended = self.wait_for(Need::Everything).await;
        let left = self.raft.shared_state().acls().get(kind, &id).cloned();
        let Some(left) = left.filter(Object::is_global) else {
            return Ok(None);
        };
        if !has_ended {
            // An older offer may still be on its way, and would bring the object back.
            return Err(self.delay());
        }
        let written = self.write(Change::Delete(kind, vec![id])).await;
        written.map_err(|error| error.to_string())?;
        self.catch_up_soon();
        Ok(Some(left))
    }

    /// Waits until the copy has no earlier version of an object.
    async fn enforce_put(&self, object: &Object) -> Result<(), String> {
        let is_stored = |state: &State| state.acls().get(object.kind(), &object.id).is_some();
        let new_token = object
            .token()
            .filter(|_| !is_stored(&self.raft.shared_state()));
        let need = new_token.map_or(Need::Everything, |token| Need::Token(token.secret.clone()));
        let has_ended = self.wait_for(need).await;
        self.hold().map_or(Ok(()), Err)?;
        let state = self.raft.shared_state();
        // After a good round, a difference is somebody else's later change.
        let is_good = has_ended && self.leads() && lock(&self.progress).failing_since.is_none();
        if !is_good && is_stored(&state) && state.acls().differs(object) {
            return Err(self.delay());
        }
        Ok(())
    }

    /// Why the copy is behind.
    fn delay(&self) -> String {
        let progress = lock(&self.progress);
        let error = progress.failing_since.map(|_| &progress.status.last_error);
        error.map_or_else(|| "it is still being copied".to_owned(), String::clone)
    }

    fn failure(&self, why: &str) -> NodeError {
        let primary = self.primary().unwrap_or_default();
        NodeError::Failed(format!(
            "policies, roles and global tokens are written in the primary datacenter {primary}, \
             which cannot be used: {why}"
        ))
    }
}
