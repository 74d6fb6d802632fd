//! Keeps one program from taking the servers down, and shows the operator which one it is (ADR 54).

mod account;
mod callers;
mod quota;
mod rates;
mod report;
mod turns;
mod watch;

pub(super) use callers::Callers;
pub(super) use quota::Quota;
pub(crate) use rates::Limiter;
pub(super) use turns::Turns;
pub(crate) use watch::watch;

/// The accessor of a request's token, and the node whose agent has sent it.
pub(super) type Sender<'a> = [&'a str; 2];
