//! Delays a caller that sends many requests, so that other callers are not delayed. This needs no
//! configuration.

mod link;
mod pace;
mod queues;
mod turns;

pub(crate) use link::LinkQueues;
pub(crate) use pace::Pace;
pub(super) use turns::Turn;
pub(crate) use turns::Turns;
