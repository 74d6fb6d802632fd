//! Makes a greedy caller wait, without any setting, so that the others need not.

mod link;
mod pace;
mod queues;
mod turns;

pub(crate) use link::LinkQueues;
pub(crate) use pace::Pace;
pub(super) use turns::Turn;
pub(crate) use turns::Turns;
