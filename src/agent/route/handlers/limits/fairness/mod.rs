//! Makes a greedy caller wait, without any setting, so that the others need not.

mod link;
mod pace;
mod queues;
mod turns;

pub(in crate::agent::route) use link::LinkQueues;
pub(in crate::agent::route) use pace::Pace;
pub(super) use turns::Turn;
pub(in crate::agent::route) use turns::Turns;
