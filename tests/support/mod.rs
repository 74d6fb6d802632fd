//! Support for tests with real agent processes, each on its own loopback address.

mod agent;
mod cli;
mod clock;
mod cluster;
mod disk;
#[expect(
    dead_code,
    reason = "the tests of the providers use more of the stand-in"
)]
pub(crate) mod ec2;
mod eventually;
mod gate;
#[cfg_attr(
    not(feature = "aws"),
    expect(dead_code, reason = "the tests of that provider use more of it")
)]
pub(crate) mod imds;
mod listing;
mod manager;
pub(crate) mod manual;
mod names;
mod netns;
mod preload;
mod recover;
pub(crate) mod scaling_group;
mod throughout;
mod timing;
mod world;
mod writer;

pub(crate) use agent::{Agent, from_to, our_program, time_of_day};
pub(crate) use cli::{Output, follow_reset, quorate, quorate_with};
pub(crate) use clock::Clock;
pub(crate) use cluster::{
    Cluster, SOON, all_vote, founding, lead, leader_and_others, make_leader, ready, vote,
};
pub(crate) use disk::{Errno, FaultyDisk};
pub(crate) use eventually::{PATIENCE, eventually, within};
pub(crate) use gate::{Door, Gate};
pub(crate) use listing::Listing;
pub(crate) use manager::Manager;
pub(crate) use names::{Data, NameServer};
pub(crate) use netns::Net;
pub(crate) use throughout::{Pulse, throughout};
pub(crate) use timing::{assert_time, assert_time_with_slack};
pub(crate) use world::{STEADY, World};
pub(crate) use writer::Writer;

/// The request by which an agent reports its warnings: for each the code, the line and the advice.
pub(crate) fn report(
    node_id: ::quorate_base::types::NodeId,
    name: &str,
    generation: u64,
    warnings: &[[&str; 3]],
) -> bytes::Bytes {
    /// The flag for the last hop, and the number of the request.
    const HEAD: [u8; 2] = [1, 37];
    postcard::to_allocvec(&(HEAD, node_id, name, generation, warnings))
        .unwrap()
        .into()
}
