//! Parses and validates definitions of services, checks and watches, and fills in defaults. The
//! definitions come from API requests and configuration files.
//!
//! Pure functions. Fields, defaults and error messages are the same as Consul's. Field names may be
//! written in any case and with or without underscores: `ServiceID`, `service_id`. An unknown field
//! is an error, because ignoring it would hide a typing mistake.
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod check;
mod persisted;
mod ports;
mod probe;
mod service;
#[cfg(test)]
mod tests;
mod watch;

pub use check::{CheckDefinition, RunLimits};
pub use persisted::{StoredCheck, encode_check, encode_service, read_check, read_service};
pub use ports::read_ports;
pub use probe::{HttpProbe, Probe, ProbeTls};
pub use service::ServiceDefinition;
pub use watch::{Handler, Question, Seen, WatchDefinition, Watched};

use quorate_base::types::{Loose, LooseError};

/// Why a definition is rejected. Where Consul has an equivalent error, the messages match.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DefinitionError {
    /// A field has a value of the wrong type, or is unknown.
    #[error("{0}")]
    Shape(String),
    /// All fields could be read, but a value or a combination of values isn't allowed.
    #[error("{0}")]
    Invalid(String),
}

impl From<LooseError> for DefinitionError {
    fn from(error: LooseError) -> Self {
        Self::Shape(error.to_string())
    }
}

impl DefinitionError {
    fn invalid(text: impl Into<String>) -> Self {
        Self::Invalid(text.into())
    }
}

/// Fails if the object still has a field that the parser did not consume, i.e. an unknown field.
fn reject_unknown_fields(object: &Loose) -> Result<(), DefinitionError> {
    match object.left().next() {
        None => Ok(()),
        Some(field) => Err(DefinitionError::Shape(format!(
            "json: unknown field {field:?}"
        ))),
    }
}
