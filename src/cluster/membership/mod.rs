//! Uses gossip to determine which cluster this agent belongs to, and to report problems such as
//! conflicts with other agents.

pub(crate) mod adopt;
pub(crate) mod cluster_id;
pub(crate) mod conflicts;
pub(crate) mod evidence;
pub(crate) mod gossip_keys;
pub(crate) mod member_log;
