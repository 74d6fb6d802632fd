//! Decides when an agent whose machine is about to end drains and leaves (ADR 55), and names the
//! metadata in which an agent publishes its place.
//!
//! This module does no I/O. Times are readings of one monotonic clock.

mod ending;

pub use ending::{Announced, Ending, Stage};

/// The node metadata in which an agent publishes its place.
pub const META_CLOUD: &str = "quorate-cloud";
pub const META_REGION: &str = "quorate-region";
pub const META_ZONE: &str = "quorate-zone";
pub const META_INSTANCE: &str = "quorate-instance";
pub const META_SCOPE: &str = "quorate-instance-scope";
/// The node metadata that carries `advertise_reconnect_timeout`.
pub const META_RECONNECT: &str = "quorate-reconnect-timeout";

/// The providers whose regions have no zones. They list the region as the zone, and a private network ends
/// with it, so servers cannot spread further.
pub const REGION_IS_ZONE: [&str; 3] = ["digitalocean", "linode", "vultr"];
