//! Applies the rules of [`quorate_state::limits`] to requests, and shows the operator who meets them.

mod account;
mod filling;
mod links;
mod quota;
mod rates;
mod report;
mod watch;

pub use account::write_turn;
pub use links::{LinkId, Links};
pub(super) use quota::Quota;
pub use rates::Limiter;
pub use watch::watch;

use quorate_api::Edit;
use quorate_state::State;
use quorate_state::limits::Class;

use crate::protocol::Request;

/// Stands for the accessor of a token that only the enrolled node's own datacenter knows.
const ENROLLED_ELSEWHERE: &str = "enrolled";

/// Whether unrelated programs have this accessor, so that only their nodes tell them apart.
fn is_shared(accessor: &str) -> bool {
    matches!(
        accessor,
        "" | "server" | ENROLLED_ELSEWHERE | quorate_base::acl::ANONYMOUS_ID
    )
}

/// The class of a request. A client has no `state`.
fn class_of(request: &Request, state: Option<&State>) -> Class {
    match request {
        Request::Write(command) => Class::of_command(command, state),
        Request::Read(read) | Request::StreamKeys(read) => Class::of_query(&read.query),
        Request::Select(select) => select
            .selection
            .plain_query()
            .map_or(Class::Data, Class::of_query),
        Request::Acl(Edit::Put { is_new: true, .. } | Edit::Clone { .. } | Edit::Login { .. }) => {
            Class::Record
        }
        // The rest are renewals, revocations, the operator's commands and the agents' own work.
        _ => Class::Vital,
    }
}
