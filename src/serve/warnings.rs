//! Lists the leader's warnings for any agent, because only the leader knows of some trouble.

use super::local::Local;
use crate::acl::{Authorizer, Level, Resource};
use crate::protocol::Response;
use crate::warnings::Warnings;
use crate::why::{ListedWarning, Warning, WarningCode};

impl Local {
    pub(crate) fn with_warnings(mut self, warnings: Warnings) -> Self {
        self.warnings = warnings;
        self
    }

    /// Shows a caller no more than this server's `/v1/agent/why` would.
    pub(super) fn list_warnings(&self, rights: &Authorizer) -> Response {
        if !self.is_leader() {
            return Response::NotLeader;
        }
        let reads_agent = rights.allows(
            Resource::Agent,
            Level::Read,
            self.gossip.own().name.as_str(),
        );
        let reads_callers = rights.allows(Resource::Acl, Level::Read, "")
            && rights.reads_all(Resource::Node)
            && rights.reads_all(Resource::Key);
        let listed = self.warnings.now().into_iter().map(|(code, warning)| {
            let shown = if !reads_agent {
                Warning::new(ListedWarning::HIDDEN, "")
            } else if code == WarningCode::StateFilledBy && !reads_callers {
                Warning::new(ListedWarning::CALLERS_HIDDEN, warning.advice)
            } else {
                warning
            };
            ListedWarning::new(code, shown)
        });
        Response::Warnings(listed.collect())
    }
}
