//! Corrects a last result with what this agent knows about its own services. Their checks go on while
//! no server answers, so one of them may have failed or recovered since.

use std::borrow::Cow;

use quorate_api::{ReadResult, Reader};
use quorate_state::Instance;

use super::lookup::SERVERS;

/// The services of the agent on `node`, for a lookup through `reader`.
#[derive(Clone, Copy)]
pub(super) struct OwnChecks<'a> {
    pub(super) reader: &'a Reader,
    pub(super) node: &'a str,
}

impl OwnChecks<'_> {
    /// Calls `select` with the instances of a result, corrected unless a server has just sent them.
    pub(super) fn with_instances<R>(
        self,
        result: &ReadResult<Vec<Instance>>,
        select: impl FnOnce(Vec<&Instance>) -> R,
    ) -> R {
        let listed = result.value().into_iter().flatten();
        if !result.is_last {
            return select(listed.collect());
        }
        let corrected: Vec<_> = listed.filter_map(|listed| self.correct(listed)).collect();
        select(corrected.iter().map(Cow::as_ref).collect())
    }

    /// Whether a prepared query would still find an instance. Its result does not say which health the
    /// query accepts, so the instance must be at least as healthy as it was.
    pub(super) fn is_no_worse(self, instance: &Instance) -> bool {
        let now = self.correct(instance);
        now.is_some_and(|now| now.health() <= instance.health())
    }

    /// The instance with its present checks, if it is this agent's. `None` if it is deregistered.
    fn correct(self, instance: &Instance) -> Option<Cow<'_, Instance>> {
        let (node, service) = (instance.node.info.name.as_str(), &instance.service.service);
        // The leader registers the servers' own service, so the agent does not know it.
        let is_own = self.reader.sender().datacenter.is_none()
            && node.eq_ignore_ascii_case(self.node)
            && service.name != SERVERS;
        if !is_own {
            return Some(Cow::Borrowed(instance));
        }
        let services = self.reader.services();
        let checks = services.present_checks(&service.id, &instance.checks)?;
        Some(Cow::Owned(Instance {
            checks,
            ..instance.clone()
        }))
    }
}
