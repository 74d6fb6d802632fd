//! Sessions: what holds locks on keys, and ends when its node or one of its checks fails.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::SessionId;

/// A session as it was asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// The session's id.
    pub id: SessionId,
    /// Name for people; may be empty.
    pub name: String,
    /// The node that the session depends on.
    pub node: String,
    /// How long nobody may take its locks after it was ended by a failure.
    pub lock_delay: Duration,
    /// What becomes of the keys that the session locked.
    pub behavior: SessionBehavior,
    /// The session ends unless it is renewed within this time; `None` if it does not expire.
    pub ttl: Option<Duration>,
    /// The TTL as it was written.
    pub ttl_text: String,
    /// Checks of its node that end it when they are critical.
    pub node_checks: Vec<String>,
    /// Service checks on the session's node that end the session when they are critical.
    pub service_checks: Vec<String>,
}

/// What becomes of locked keys when their session ends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionBehavior {
    /// The keys are unlocked and stay.
    #[default]
    Release,
    /// The keys are deleted.
    Delete,
}

impl SessionBehavior {
    /// The name in Consul's API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Release => "release",
            Self::Delete => "delete",
        }
    }
}
