//! A row of the table of settings.

use serde_json::Value;

use super::field::Field;
use super::needs::Need;
use super::reader::Reader;
use crate::Config;

/// The value of a port setting that stands for any free port.
pub(crate) const ANY_PORT: &str = "auto";

/// The type of a setting. A value of the wrong type is converted if possible. For example, `"8500"`
/// is accepted as a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A boolean. Numbers, and strings such as `"true"` or `"1"`, are also accepted.
    Switch,
    /// An integer. Strings such as `"8500"` or `"0x2134"` are also accepted.
    Integer,
    /// A string. A number is also accepted, and is converted to decimal text.
    Text,
    /// A duration as text with a unit, such as `30s` or `1h30m`.
    Duration,
    /// A list. If several files or flags provide the setting, their lists are concatenated. A
    /// single value counts as a one-element list. The elements are strings, except that `services`,
    /// `checks` and `watches` hold blocks.
    List,
    /// A map of strings. If several files or flags set the map, their entries are merged. A flag
    /// takes an entry as `name:value`.
    Map,
}

impl Kind {
    /// The name of the type in errors.
    pub(crate) const fn wanted(self) -> &'static str {
        match self {
            Self::Switch => "true or false",
            Self::Integer => "a whole number",
            Self::Text => "a string",
            Self::Duration => "a duration such as 30s or 1h30m",
            Self::List => "a list of strings",
            Self::Map => "a block of strings, such as { rack = \"r1\" }",
        }
    }
}

/// How this program handles a setting that Consul has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The setting works.
    Works,
    /// The setting is accepted, and ignored without a warning. The text says why that is harmless.
    Idle(&'static str),
    /// Quorate lacks the feature behind this setting, and accepts the setting with a warning. The
    /// string describes the missing feature.
    Missing(&'static str),
    /// The setting keeps the agent from starting. The text says why, and what to do instead.
    Refused(&'static str),
}

/// What an empty string or list means for a setting. Templates write one for an unset variable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Empty {
    /// Whatever the setting's parser makes of it.
    Harmless,
    /// It counts as absent, as in Consul, but with a warning, because the agent is then less
    /// protected. It must not replace a value.
    Weakens,
    /// It is an error.
    Refused,
}

type Show = fn(&Config) -> Value;

/// A setting: its names, type and meaning.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub struct Setting {
    /// The setting's path in configuration files, such as `dns_config.soa.retry`.
    pub key: &'static str,
    /// The setting's command-line flag, if any. The leading dash is omitted.
    pub flag: Option<&'static str>,
    /// Its type.
    pub kind: Kind,
    /// The default value, as it would be written in a file. `None` if the setting has no fixed
    /// default. A default that depends on other settings is described in `doc` instead.
    pub default: Option<&'static str>,
    /// Whether its value is never shown.
    pub is_secret: bool,
    /// Whether a change to this setting takes effect on reload. If false, the agent must be
    /// restarted.
    pub is_reloaded: bool,
    /// Its documentation in one or more sentences.
    pub doc: &'static str,
    /// Its heading in `--help` and in the documentation.
    pub heading: &'static str,
    pub(crate) verdict: Verdict,
    /// Deprecated top-level names for this setting. They still work, but cause a warning.
    pub(crate) former: &'static [&'static str],
    /// For an unsupported setting, the values that cause no warning or error. These values ask for
    /// what Quorate does anyway, such as `false` for `acl.enabled`.
    pub(crate) harmless: &'static [&'static str],
    /// The name of a boolean setting that switches this feature on. If that switch is false, this
    /// setting has no effect.
    pub(crate) enabled_by: Option<&'static str>,
    /// What else must be set for this setting to have an effect.
    pub(crate) needs: &'static [Need],
    /// The default with `-dev`, if it differs.
    pub(crate) dev: Option<&'static str>,
    /// Whether a value of zero selects the default, as in Consul. Generated configuration files
    /// often contain such zeros.
    pub(crate) zero_is_default: bool,
    pub(crate) empty: Empty,
    /// Whether the value may contain nested blocks. If true, a list setting such as `services`
    /// takes blocks as its elements, and a setting that is not a list accepts any value.
    ///
    /// This is a boolean rather than a [`Kind`] variant, because a new variant would break
    /// exhaustive matches in other crates.
    pub(crate) is_nested: bool,
    /// Formats the setting's value for display, with secrets masked. This field is `None` if the
    /// setting has no effect.
    pub(crate) show: Option<Show>,
    /// Returns whether the setting differs between two configurations. Comparing the displayed
    /// values is not enough, because secrets are masked for display.
    pub(crate) differs: fn(&Config, &Config) -> bool,
    /// Parses and checks the value, and stores it in the configuration.
    pub(super) store: fn(&mut Reader<'_>),
}

/// Declares a setting that is recognized but has no field in `Config`.
pub(super) const fn row(key: &'static str, kind: Kind, verdict: Verdict) -> Setting {
    Setting {
        key,
        flag: None,
        kind,
        default: None,
        is_secret: false,
        is_reloaded: false,
        doc: "",
        heading: "",
        verdict,
        former: &[],
        harmless: &[],
        enabled_by: None,
        needs: &[],
        dev: None,
        zero_is_default: false,
        empty: Empty::Harmless,
        is_nested: false,
        show: None,
        differs: |_, _| false,
        store: |_| {},
    }
}

/// Declares a setting that has no field in `Config`, and that accepts any value or block.
pub(super) const fn any(key: &'static str, verdict: Verdict) -> Setting {
    row(key, Kind::Map, verdict).nested()
}

impl Setting {
    /// Declares a supported setting, and infers its `Kind` from the type of its `Config` field.
    pub(super) const fn typed<T: Field>(key: &'static str, _field: fn(&Config) -> &T) -> Self {
        row(key, T::KIND, Verdict::Works)
    }

    pub(super) const fn flag(mut self, flag: &'static str) -> Self {
        self.flag = Some(flag);
        self
    }

    pub(super) const fn default(mut self, default: &'static str) -> Self {
        self.default = Some(default);
        self
    }

    pub(super) const fn dev(mut self, default: &'static str) -> Self {
        self.dev = Some(default);
        self
    }

    pub(super) const fn zero_is_default(mut self) -> Self {
        self.zero_is_default = true;
        self
    }

    pub(super) const fn never_empty(mut self) -> Self {
        self.empty = Empty::Refused;
        self
    }

    pub(super) const fn weaker_if_empty(mut self) -> Self {
        self.empty = Empty::Weakens;
        self
    }

    pub(super) const fn reloaded(mut self) -> Self {
        self.is_reloaded = true;
        self
    }

    pub(super) const fn secret(mut self) -> Self {
        self.is_secret = true;
        self
    }

    pub(super) const fn nested(mut self) -> Self {
        self.is_nested = true;
        self
    }

    /// Marks a setting that is a string in files but another type in `Config`. For example,
    /// `client_addr` is stored as a list of addresses.
    pub(super) const fn written_as_string(mut self) -> Self {
        self.kind = Kind::Text;
        self
    }

    /// Sets a custom function for displaying this setting. A configuration reload then detects
    /// changes by comparing displayed values. Do not use this for a secret: its displayed value is
    /// masked, so a reload would miss a change.
    pub(super) const fn show(mut self, show: Show) -> Self {
        self.show = Some(show);
        self.differs = |_, _| false;
        self
    }

    pub(super) const fn was(mut self, former: &'static [&'static str]) -> Self {
        self.former = former;
        self
    }

    pub(super) const fn needs(mut self, needs: &'static [Need]) -> Self {
        self.needs = needs;
        self
    }

    pub(super) const fn harmless(mut self, harmless: &'static [&'static str]) -> Self {
        self.harmless = harmless;
        self
    }

    pub(super) const fn under(mut self, enabled_by: &'static str) -> Self {
        self.enabled_by = Some(enabled_by);
        self
    }

    /// Whether this program uses the setting.
    pub(crate) const fn is_used(&self) -> bool {
        self.show.is_some()
    }

    /// Describes the expected type, for use in error messages.
    pub(crate) const fn wanted(&self) -> &'static str {
        if self.is_nested {
            "a block, or a list of blocks"
        } else {
            self.kind.wanted()
        }
    }
}
