//! Keeps one program from taking the servers down, and shows the operator which one it is (ADR 54).

mod account;
mod callers;
mod fairness;
mod filling;
mod growth;
mod memory;
mod quota;
mod rates;
mod report;
mod watch;

pub(super) use callers::Callers;
pub(super) use fairness::{LinkQueues, Pace, Turns};
pub(super) use growth::{Additions, Standing};
pub(super) use quota::Quota;
pub(crate) use rates::Limiter;
pub(crate) use watch::watch;

/// Identifies who has sent a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sender<'a> {
    /// The accessor of the request's token.
    pub(super) accessor: &'a str,
    /// The node whose agent has sent the request.
    pub(super) node: &'a str,
}

impl<'a> Sender<'a> {
    pub(super) const fn new(accessor: &'a str, node: &'a str) -> Self {
        Self { accessor, node }
    }
}

/// Stands for the accessor of a token that only the enrolled node's own datacenter knows.
const ENROLLED_ELSEWHERE: &str = "enrolled";

/// Whether unrelated programs have this accessor, so that only their nodes tell them apart.
fn is_shared(accessor: &str) -> bool {
    matches!(
        accessor,
        "" | "server" | ENROLLED_ELSEWHERE | crate::acl::ANONYMOUS_ID
    )
}
