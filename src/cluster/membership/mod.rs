//! Uses gossip to determine which cluster this agent belongs to, and to report problems such as
//! conflicts with other agents.

pub(crate) mod adopt;
pub mod cluster_id;
pub mod conflicts;
pub mod evidence;
pub mod gossip_keys;
pub(crate) mod member_log;
