//! A row of the table of settings.

use serde_json::Value;

use crate::config::Config;

/// The type of a setting. Other types are converted if possible: a text with digits
/// is accepted as a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// `true` or `false`, also as text (`"true"`, `"1"`) or as a number.
    Switch,
    /// A whole number, also as text (`"8500"`, `"0x2134"`).
    Integer,
    /// A text, also a number, which is kept as it was written in decimal.
    Text,
    /// A duration as text with a unit, such as `30s` or `1h30m`.
    Duration,
    /// A list of texts, joined over all sources. A single text is accepted too.
    List,
    /// Texts by name, merged over all sources. On the command line: `name:value`.
    Map,
    /// A list of blocks, joined over all sources. A single block is accepted too.
    Blocks,
    /// Anything. The content is not checked.
    Any,
}

impl Kind {
    /// The name of the type in errors.
    pub(in crate::config) const fn wanted(self) -> &'static str {
        match self {
            Self::Switch => "true or false",
            Self::Integer => "a whole number",
            Self::Text => "a text",
            Self::Duration => "a duration such as 30s or 1h30m",
            Self::List => "a list of texts",
            Self::Map => "a block of texts, such as { rack = \"r1\" }",
            Self::Blocks => "a block, or a list of blocks",
            Self::Any => "anything",
        }
    }

    /// Whether a value is added to earlier ones instead of replacing them.
    pub(in crate::config) const fn is_list(self) -> bool {
        matches!(self, Self::List | Self::Blocks)
    }
}

/// What happens to a setting of Consul here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The setting works.
    Works,
    /// The setting is accepted, and has no effect for a harmless reason, which the text says.
    Idle(&'static str),
    /// The setting is accepted with a warning. The text says what is missing.
    Missing(&'static str),
    /// The setting keeps the agent from starting. The text says why, and what to do instead.
    Refused(&'static str),
}

/// The group of a setting in `--help` and in the documentation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    /// Name, ids and data directory.
    Identity,
    /// The bootstrap.
    Founding,
    /// Join sources and gossip keys.
    Joining,
    /// TLS.
    Trust,
    /// Listening addresses and ports.
    Addresses,
    /// The HTTP API.
    Http,
    /// DNS.
    Dns,
    /// Services and checks.
    Services,
    /// Raft and autopilot.
    Consensus,
    /// Leaving and stopping.
    Leaving,
    /// The log.
    Logging,
    /// Settings of Consul that have no effect here.
    Consul,
}

impl Group {
    /// The heading.
    pub const fn heading(self) -> &'static str {
        match self {
            Self::Identity => "Identity and data",
            Self::Founding => "Creating a cluster",
            Self::Joining => "Joining a cluster",
            Self::Trust => "TLS between agents",
            Self::Addresses => "Addresses and ports",
            Self::Http => "HTTP API and web page",
            Self::Dns => "DNS",
            Self::Services => "Services, checks and sessions",
            Self::Consensus => "Consensus",
            Self::Leaving => "Leaving",
            Self::Logging => "Logging and metrics",
            Self::Consul => "Settings of Consul that do nothing here",
        }
    }
}

/// Reads the value of a setting from a checked configuration.
type Show = fn(&Config) -> Value;

/// A setting: its names, type and meaning.
#[derive(Debug, Clone, Copy)]
pub struct Setting {
    /// Its name in files, with dots between blocks.
    pub key: &'static str,
    /// Its flag without the dash, if it has one.
    pub flag: Option<&'static str>,
    /// Its type.
    pub kind: Kind,
    /// Its default as it would be written in a file; `None` if there is none, or if it depends on
    /// other settings. The documentation then describes it.
    pub default: Option<&'static str>,
    /// Its group.
    pub group: Group,
    /// Whether its value is never shown.
    pub is_secret: bool,
    /// Whether a reload applies it. Otherwise it needs a restart.
    pub is_reloaded: bool,
    /// Its documentation in one or more sentences; empty for settings without effect.
    pub doc: &'static str,
    /// Whether the setting works, is ignored, causes a warning, or is refused.
    pub verdict: Verdict,
    /// Old names at the top level of a file, which are accepted with a warning.
    pub former: &'static [&'static str],
    /// Values that cause no warning or error, because they describe what this program does anyway.
    pub holds: &'static [&'static str],
    /// The name of a boolean setting that, when false, disables this setting.
    pub master: Option<&'static str>,
    /// Reads the setting's value from a checked configuration, if it is stored there.
    pub(in crate::config) show: Option<Show>,
}

impl Setting {
    /// A setting that has an effect.
    pub(super) const fn new(
        key: &'static str,
        kind: Kind,
        group: Group,
        show: Show,
        doc: &'static str,
    ) -> Self {
        Self {
            key,
            flag: None,
            kind,
            default: None,
            group,
            is_secret: false,
            is_reloaded: false,
            doc,
            verdict: Verdict::Works,
            former: &[],
            holds: &[],
            master: None,
            show: Some(show),
        }
    }

    /// A setting of Consul without effect here.
    pub(super) const fn of_consul(key: &'static str, kind: Kind, verdict: Verdict) -> Self {
        Self {
            key,
            flag: None,
            kind,
            default: None,
            group: Group::Consul,
            is_secret: false,
            is_reloaded: false,
            doc: "",
            verdict,
            former: &[],
            holds: &[],
            master: None,
            show: None,
        }
    }

    pub(super) const fn flag(self, flag: &'static str) -> Self {
        Self {
            flag: Some(flag),
            ..self
        }
    }

    pub(super) const fn default(self, default: &'static str) -> Self {
        Self {
            default: Some(default),
            ..self
        }
    }

    pub(super) const fn reloaded(self) -> Self {
        Self {
            is_reloaded: true,
            ..self
        }
    }

    pub(super) const fn secret(self) -> Self {
        Self {
            is_secret: true,
            ..self
        }
    }

    pub(super) const fn was(self, former: &'static [&'static str]) -> Self {
        Self { former, ..self }
    }

    pub(super) const fn holds(self, holds: &'static [&'static str]) -> Self {
        Self { holds, ..self }
    }

    pub(super) const fn under(self, master: &'static str) -> Self {
        Self {
            master: Some(master),
            ..self
        }
    }

    /// Whether this program uses the setting.
    pub const fn is_used(&self) -> bool {
        self.show.is_some()
    }
}
