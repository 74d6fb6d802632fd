//! Sessions. A client uses a session to hold locks on keys. The session ends if its node fails, or
//! if one of the session's health checks fails.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{SessionId, duration};

/// The longest TTL of a session, as in Consul.
pub const SESSION_TTL_MAX: Duration = Duration::from_hours(24);

/// A session, with the settings that it was created with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// The session's id.
    pub id: SessionId,
    /// The human-readable name; may be empty.
    pub name: String,
    /// The node that the session depends on.
    pub node: String,
    /// If a failure ends the session, the keys that the session held cannot be locked again for
    /// this long.
    pub lock_delay: Duration,
    /// What happens to the locked keys when the session ends.
    pub behavior: SessionBehavior,
    /// The session expires unless it is renewed within this time; `None` if it has no TTL.
    pub ttl: Option<Duration>,
    /// The TTL string as the client sent it.
    pub ttl_text: String,
    /// The ids of the node-level checks that the session depends on. The session ends if any of
    /// them becomes critical.
    pub node_checks: Vec<String>,
    /// The ids of service checks on the session's node. The session ends if any of these checks
    /// becomes critical.
    pub service_checks: Vec<String>,
}

impl Session {
    /// Checks the TTL against its limits. `min` is the setting `session_ttl_min`.
    pub fn check_ttl(&self, min: Duration) -> Result<(), String> {
        match self.ttl {
            Some(ttl) if ttl < min || ttl > SESSION_TTL_MAX => Err(format!(
                "Invalid Session TTL '{}', must be between [{}={}]",
                ttl.as_nanos(),
                duration::format(min),
                duration::format(SESSION_TTL_MAX)
            )),
            _ => Ok(()),
        }
    }
}

/// What becomes of locked keys when their session ends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionBehavior {
    /// The keys are unlocked but not deleted.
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
