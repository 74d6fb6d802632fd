//! Where a setting's value came from (a default, flag or file), as shown to the operator.

use std::fmt;

use super::syntax::Position;

/// Where a value was set: by default, by a flag, or at a position in a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Place {
    /// The default in the table of settings.
    Default,
    /// A flag of the command line, without its dash.
    Flag(&'static str),
    /// A position in a configuration file or in the text of an `-hcl` flag. The string is the
    /// file's path, or `-hcl#N` for the Nth such flag.
    Document(String, Position),
}

impl Place {
    /// The beginning of a document.
    pub(super) const fn start_of(name: String) -> Self {
        Self::Document(name, Position::START)
    }

    /// Returns a `Place` that points to `pos` in the same file or `-hcl` text as `self`. If `self`
    /// is a flag or a default, it has no position and is returned unchanged.
    pub(super) fn at(&self, pos: Position) -> Self {
        match self {
            Self::Document(name, _) => Self::Document(name.clone(), pos),
            Self::Default | Self::Flag(_) => self.clone(),
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::Flag(flag) => write!(f, "-{flag}"),
            Self::Document(name, Position { line, column }) => write!(f, "{name}:{line}:{column}"),
        }
    }
}
