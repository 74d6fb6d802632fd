//! How many servers a server waits for.

use quorate_autojoin::bootstrap::Expectation;
use quorate_base::types::ServerRole;

/// Returns how many servers must be present before a cluster is created. The number follows from
/// the `bootstrap` and `bootstrap_expect` settings in `role`.
pub(crate) const fn expectation(role: &ServerRole) -> Expectation {
    match (role.bootstrap, role.expect) {
        (true, _) => Expectation::Servers(1),
        (false, Some(expect)) => Expectation::Servers(expect),
        (false, None) => Expectation::Nothing,
    }
}
