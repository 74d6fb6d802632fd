//! Verifies the proof of a platform: at the leader, or at another server if the leader cannot reach
//! the platform. Otherwise one server without a route to the cloud would stop all enrolments and
//! renewals for as long as it leads.

use quorate_api::enrolment::Operation;
use quorate_api::login::Failure;
use quorate_base::host::lock;
use quorate_base::log::warn;
use quorate_config::Platform;
use tokio::time::Instant;

use super::Admissions;
use crate::Server;
use crate::decide::Admitted;
use crate::rules::{Denial, refused};

pub(crate) type Verdict = Result<Admitted, Denial>;

impl Admissions {
    /// Carries out `Operation::Verify`.
    pub(crate) async fn verify_here(&self, operation: &Operation) -> Verdict {
        let Operation::Verify {
            platform,
            bearer,
            challenge,
            name,
        } = operation
        else {
            return Err(refused("the request holds no proof"));
        };
        let proof = (Platform::parse(platform).map_err(refused)?, bearer.expose());
        let policy = self.policy.current();
        policy.rules.check_platform(proof, challenge, name).await
    }

    /// Asks one other server at most, and none if the platform throttles, because they share its quota.
    pub(super) async fn verify_anywhere(
        &self,
        server: &impl Server,
        operation: Operation,
    ) -> Verdict {
        let own = self.verify_here(&operation).await;
        if !is_unavailable(&own) {
            return own;
        }
        let theirs: Option<Verdict> = server.ask_another(operation).await;
        let Some(theirs) = theirs.filter(|it| !is_unavailable(it) && self.has_rule_of(it)) else {
            return own;
        };
        let error = own
            .err()
            .map_or_default(|denial| denial.failure.to_string());
        if lock(&self.log_limiter)
            .allow(error.clone(), Instant::now())
            .is_some()
        {
            warn!(target: "agent.server", error, "cannot reach the platform, so another server verifies proofs");
        }
        theirs
    }

    pub(super) fn with_time_to_return(&self, mut denial: Denial) -> Denial {
        if !denial.failure.is_refusal() {
            denial.retry_after = Some(lock(&self.returns).next_pause());
        }
        denial
    }

    /// A server with other rules must admit nobody whom this one would refuse.
    fn has_rule_of(&self, verdict: &Verdict) -> bool {
        let Ok(admitted) = verdict else { return true };
        let policy = self.policy.current();
        policy.rule_set.of(&admitted.method).is_some()
    }
}

const fn is_unavailable(verdict: &Verdict) -> bool {
    matches!(verdict, Err(denial) if matches!(denial.failure, Failure::Unavailable(_)))
}
