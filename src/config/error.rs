//! Errors found while loading a configuration. Each error prints as a single line.

use std::fmt;

use quorate_base::types::join_with;

/// A nonempty list of configuration errors, in the order in which they were found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigErrors(Vec<ConfigError>);

impl ConfigErrors {
    /// Wraps errors; `None` if there are none.
    pub(super) fn from_list(errors: Vec<ConfigError>) -> Option<Self> {
        (!errors.is_empty()).then_some(Self(errors))
    }

    /// Wraps one error.
    pub(super) fn one(error: ConfigError) -> Self {
        Self(vec![error])
    }

    /// The errors.
    pub fn iter(&self) -> impl Iterator<Item = &ConfigError> {
        self.0.iter()
    }
}

impl fmt::Display for ConfigErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&join_with(self.iter(), "\n"))
    }
}

impl std::error::Error for ConfigErrors {}

/// An error in the configuration. The one-line message gives the location, the problem and the fix.
/// Secrets and credentials are masked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// A file or directory could not be read. The message is Consul's.
    #[error("config: Open failed on {path}. {why}")]
    Open {
        /// The given path.
        path: String,
        /// The system's error.
        why: String,
    },
    /// A file has an unknown extension. The message is modelled on Consul's, but lists the formats
    /// that Quorate supports.
    #[error(
        "file {path} has unknown extension; must be .hcl, .json or .toml, or config format must be set"
    )]
    Extension {
        /// The given path.
        path: String,
    },
    /// A file that is too large.
    #[error("{path} is larger than {max_bytes} bytes, the limit for a configuration file")]
    Size {
        /// The given path.
        path: String,
        /// The limit.
        max_bytes: u64,
    },
    /// A syntax error in a file.
    #[error("failed to parse {place}: {why}")]
    Syntax {
        /// Where the syntax error is.
        place: String,
        /// What is wrong.
        why: String,
    },
    /// An unknown setting.
    #[error("{place}: invalid config key {key}{}", did_you_mean(key, *nearest))]
    UnknownKey {
        /// Where the setting was given.
        place: String,
        /// The name, with dots between blocks.
        key: String,
        /// The setting that may have been meant.
        nearest: Option<&'static str>,
    },
    /// A value of the wrong type.
    #[error("{place}: {key} takes {wanted}, not {found}")]
    Shape {
        /// Where the value was set.
        place: String,
        /// The setting.
        key: String,
        /// The expected type.
        wanted: &'static str,
        /// The given value, masked if it is a secret.
        found: String,
    },
    /// An invalid value.
    #[error("{place}: {key} = {value:?} {why}")]
    Value {
        /// Where the value was set.
        place: String,
        /// The setting.
        key: &'static str,
        /// The given value, masked if it is a secret.
        value: String,
        /// What is wrong and what to do.
        why: String,
    },
    /// A required setting is missing.
    #[error("{key} cannot be empty: {hint}")]
    Missing {
        /// The setting.
        key: &'static str,
        /// What to do.
        hint: String,
    },
    /// Settings that contradict each other. The message is Consul's.
    #[error("{text} ({from})")]
    Conflict {
        /// What is wrong.
        text: String,
        /// Where the conflicting settings were set, or how to resolve the conflict.
        from: String,
    },
    /// No IP address could be selected for the agent. The message starts with Consul's wording.
    #[error("{text}; {hint}")]
    Address {
        /// What is wrong.
        text: &'static str,
        /// What was found and what to do.
        hint: String,
    },
    /// Too many settings.
    #[error("{place}: more than {max} values are given; register some services through the API")]
    Many {
        /// The place where the limit was reached.
        place: String,
        /// The limit.
        max: usize,
    },
    /// Unexpected positional arguments, with a hint at the probable cause.
    #[error("Unexpected extra arguments: [{arguments}]{hint}")]
    Arguments {
        /// The words, separated by spaces.
        arguments: String,
        /// A suggested correction, if the user's intent can be guessed.
        hint: String,
    },
    /// `validate` was given no file or directory. The message matches Consul's.
    #[error("Must specify at least one config file or directory")]
    NoFiles,
    /// An unknown value of `-config-format`.
    #[error("-config-format must be either 'hcl', 'json' or 'toml', not {found:?}")]
    Format {
        /// The given value.
        found: String,
    },
    /// Defaults, files and flags could not be merged, which is a bug.
    #[error("{key} cannot be read; this is a bug in quorate, please report it")]
    Merge {
        /// The setting.
        key: String,
    },
}

impl ConfigError {
    /// Returns whether this error prevented some input, such as a file, from being read. The
    /// settings in that input then appear to be missing.
    pub(super) const fn hides_settings(&self) -> bool {
        matches!(
            self,
            Self::Open { .. }
                | Self::Extension { .. }
                | Self::Size { .. }
                | Self::Syntax { .. }
                | Self::Format { .. }
        )
    }

    /// If this error is about an unknown setting name, returns the name that the user probably
    /// meant.
    pub(super) const fn meant(&self) -> Option<&'static str> {
        match self {
            Self::UnknownKey { nearest, .. } => *nearest,
            _ => None,
        }
    }
}

fn did_you_mean(key: &str, nearest: Option<&str>) -> String {
    if let Some(entry) = super::nearest::replacing_join(key) {
        return format!("; write retry_join = [\"{entry}\"]");
    }
    nearest.map_or_default(|name| format!("; did you mean {name}?"))
}
