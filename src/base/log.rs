//! `tracing`'s macros, with targets that do not depend on how the code is divided into crates.
//!
//! Operators see a target as a logger's name, and programs that embed an agent filter by it, as in
//! `quorate::gossip=debug`. So the module `quorate_gossip::driver` logs as `quorate::gossip::driver`.

// For the macros. A crate that logs does not depend on `tracing`, so it cannot bypass them.
pub use tracing;

pub use crate::{debug, error, info, trace, warn};

/// The longest target, in bytes. A longer one does not compile.
const TARGET_BYTES_MAX: usize = 96;

/// The target of a module's events. It is computed at compile time, as `tracing` requires.
#[derive(Debug)]
pub struct Target {
    bytes: [u8; TARGET_BYTES_MAX],
    len: usize,
}

impl Target {
    /// The target for a result of `module_path!`.
    pub const fn of(module_path: &str) -> Self {
        // `base` and `server` only group modules, so their names are left out.
        let below_root = match after("quorate_base::", module_path) {
            Some(rest) => rest,
            None => match after("quorate_server::", module_path) {
                Some(rest) => rest,
                None => module_path.split_at("quorate_".len()).1,
            },
        };
        let mut bytes = [0; TARGET_BYTES_MAX];
        let (root, rest) = bytes.split_at_mut("quorate::".len());
        root.copy_from_slice(b"quorate::");
        let (rest, _) = rest.split_at_mut(below_root.len());
        rest.copy_from_slice(below_root.as_bytes());
        let len = root.len() + rest.len();
        Self { bytes, len }
    }

    /// The target as `tracing` takes it.
    pub const fn as_str(&self) -> &str {
        match str::from_utf8(self.bytes.split_at(self.len).0) {
            Ok(text) => text,
            Err(_) => "quorate",
        }
    }
}

/// `str::strip_prefix`, which constants cannot call.
const fn after<'a>(prefix: &str, text: &'a str) -> Option<&'a str> {
    match text.split_at_checked(prefix.len()) {
        Some((start, rest)) if start.eq_ignore_ascii_case(prefix) => Some(rest),
        _ => None,
    }
}

/// Logs an event of this level, with the given target or else with that of the calling module.
#[macro_export]
macro_rules! event {
    ($level:ident, target: $($event:tt)+) => { $crate::log::tracing::$level!(target: $($event)+) };
    ($level:ident, $($event:tt)+) => {{
        const TARGET: &str = $crate::log::Target::of(module_path!()).as_str();
        $crate::log::tracing::$level!(target: TARGET, $($event)+)
    }};
}

/// Like `tracing::error!`.
#[macro_export]
macro_rules! error {
    ($($event:tt)+) => { $crate::event!(error, $($event)+) };
}

/// Like `tracing::warn!`.
#[macro_export]
macro_rules! warn {
    ($($event:tt)+) => { $crate::event!(warn, $($event)+) };
}

/// Like `tracing::info!`.
#[macro_export]
macro_rules! info {
    ($($event:tt)+) => { $crate::event!(info, $($event)+) };
}

/// Like `tracing::debug!`.
#[macro_export]
macro_rules! debug {
    ($($event:tt)+) => { $crate::event!(debug, $($event)+) };
}

/// Like `tracing::trace!`.
#[macro_export]
macro_rules! trace {
    ($($event:tt)+) => { $crate::event!(trace, $($event)+) };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_is_the_path_below_quorate() {
        for (module_path, target) in [
            ("quorate_gossip", "quorate::gossip"),
            ("quorate_gossip::driver", "quorate::gossip::driver"),
            ("quorate_base::tls::node", "quorate::tls::node"),
            ("quorate_server::rpc", "quorate::rpc"),
            ("quorate_services::run", "quorate::services::run"),
        ] {
            assert_eq!(Target::of(module_path).as_str(), target);
        }
    }
}
