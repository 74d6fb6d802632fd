//! Where a value came from, as it is shown to the operator.

use std::fmt;

use super::syntax::Spot;

/// The kind of source that is shown for values from flags.
pub(super) const FLAG: &str = "flag";

/// Where a value was set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Place {
    /// The default in the table of settings.
    Default,
    /// A default that `-dev` changes.
    Dev,
    /// A flag of the command line, without its dash.
    Flag(&'static str),
    /// A file.
    File {
        /// The given path, or that of a file in a given directory.
        path: String,
        /// Line, from 1.
        line: usize,
        /// Column in characters, from 1.
        column: usize,
    },
    /// The text of `-hcl`.
    Fragment {
        /// The number of the `-hcl` flag, from 1.
        number: usize,
        /// Line, from 1.
        line: usize,
        /// Column in characters, from 1.
        column: usize,
    },
}

impl Place {
    /// Another position in the same text. Flags and defaults have no positions.
    pub(super) fn at(&self, spot: Spot) -> Self {
        let Spot { line, column } = spot;
        match self {
            Self::File { path, .. } => Self::File {
                path: path.clone(),
                line,
                column,
            },
            Self::Fragment { number, .. } => Self::Fragment {
                number: *number,
                line,
                column,
            },
            Self::Default | Self::Dev | Self::Flag(_) => self.clone(),
        }
    }

    /// The kind of the source in one word.
    pub(super) const fn kind(&self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::Dev => "dev",
            Self::Flag(_) => FLAG,
            Self::File { .. } => "file",
            Self::Fragment { .. } => "fragment",
        }
    }

    /// The beginning of a file.
    pub(super) fn file(path: &str) -> Self {
        Self::File {
            path: path.to_owned(),
            line: 1,
            column: 1,
        }
    }

    /// The beginning of a text from `-hcl`.
    pub(super) const fn fragment(number: usize) -> Self {
        Self::Fragment {
            number,
            line: 1,
            column: 1,
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::Dev => f.write_str("-dev"),
            Self::Flag(flag) => write!(f, "-{flag}"),
            Self::File { path, line, column } => write!(f, "{path}:{line}:{column}"),
            Self::Fragment {
                number,
                line,
                column,
            } => write!(f, "-hcl#{number}:{line}:{column}"),
        }
    }
}
