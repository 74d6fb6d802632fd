//! Warns of a DNS lookup that the servers refuse for its rate.

use quorate_api::warnings::Warnings;
use quorate_api::{ErrorKind, NodeError, Refusals};
use quorate_base::acl::ApiCaller;
use quorate_base::types::{Warning, WarningCode};
use quorate_state::limits::Rule;

/// Warns of a request, if it was a lookup that exceeded a rate in any datacenter.
pub fn warn_of_rate<T>(warnings: &Warnings, caller: &ApiCaller, outcome: &Result<T, NodeError>) {
    if let Err(error) = outcome
        && caller.setting.is_for_dns()
        && error.kind() == ErrorKind::RateLimited
    {
        let line = format!("a DNS lookup failed: {error}");
        let warning = Warning::new(line, Refusals::advice(Rule::Rate));
        warnings.note(WarningCode::RequestsRefused, warning);
    }
}
