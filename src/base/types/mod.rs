//! Types that all modules share: ids, names, addresses and member announcements.
//!
//! This module uses no I/O, clock or randomness. Callers supply the random bits for new ids.

/// The Consul version whose API and configuration Quorate implements. Consul's clients check this
/// version.
///
/// It stays when Quorate follows a later Consul, because tools such as Ansible's role install Consul
/// if the version differs from the one in their settings.
pub const CONSUL_VERSION: &str = "1.21.4";

/// How far a successor's indexes start above all that its backup or its disk shows. The lost cluster has
/// issued further ones; to reach this, it needs 100,000 writes a second for a week. A JavaScript number
/// still holds the index after 100,000 recoveries.
pub const INDEX_GAP: u64 = 1 << 36;

mod address;
mod autopilot;
mod aws;
mod backoff;
pub mod bytes;
mod catalog;
mod coordinate;
pub mod decode;
pub mod duration;
mod error_kind;
mod fleet;
mod id;
mod join_token;
mod list;
mod loose;
mod member;
mod name;
mod named;
mod reason;
mod remedy;
mod secrets;
mod session;
mod size;
mod switch;
pub mod testing;
mod warning;
mod warning_code;

pub use address::{Address, AddressError};
pub use autopilot::AutopilotConfig;
pub use aws::{aws_domain, aws_dual_stack_domain};
pub use backoff::ExponentialBackoff;
pub use catalog::{
    ADDRESS_FAULT, CLOUD_NOTICE, Check, ENDING, Health, HealthError, Locality, META_ON_CONSUL,
    NODE_MAINTENANCE, NOT_A_MEMBER, SERVICE_MAINTENANCE, STANDBY, Service, ServiceAddress,
    ServicePort, Weights,
};
pub use coordinate::{Coordinate, Real};
pub use error_kind::ErrorKind;
pub use fleet::FleetInterval;
pub use id::{ClusterId, EventId, IdError, NodeId, RaftId, SessionId};
pub use join_token::JoinTokenText;
pub use list::{join_with, short_list};
pub use loose::{Loose, LooseError, is_blank, is_same as is_same_field};
pub use member::{Announcement, Member, MemberStatus, Role, ServerRole};
pub use name::{Datacenter, NameError, NodeName};
pub use named::Named;
pub use quorate_discovery::{chain, is_private, root_cause, sources};
pub use reason::{Reason, ReasonError, Stage};
pub use remedy::remedy;
pub use secrets::{hide_secrets, holds_cluster_secret, is_secret};
pub use session::{SESSION_TTL_MAX, Session, SessionBehavior};
pub use size::{encode_exact, encoded_len};
pub use switch::parse_switch;
pub use warning::{ListedWarning, Warning};
pub use warning_code::WarningCode;
