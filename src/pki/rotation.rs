//! The steps that each server takes by itself once it has read a rotated secret file (ADR 78).
//!
//! | step | signs with | sends the tokens of | accepts |
//! |---|---|---|---|
//! | `Received` | the new CA | the old file | both |
//! | `Switched` | the new CA | the new file | both |
//! | `Done` | the new CA | the new file | the new file |
//!
//! The old CA has signed the new one, so a server with the old file accepts a server at `Received`.
//! A server takes the next step once all servers have reached its own. `tests/model` checks that.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Step {
    #[default]
    #[serde(rename = "")]
    NoFile,
    /// The file comes from `rotate add` of version 0.8. The next `rotate` continues it.
    #[serde(rename = "add")]
    Added,
    #[serde(rename = "received")]
    Received,
    #[serde(rename = "switch")]
    Switched,
    /// Also that of a file that was never rotated.
    #[serde(rename = "none")]
    Done,
}

impl Step {
    /// `None` if the server has nothing to do.
    pub const fn next(self) -> Option<Self> {
        match self {
            Self::Received => Some(Self::Switched),
            Self::Switched => Some(Self::Done),
            Self::NoFile | Self::Added | Self::Done => None,
        }
    }
}

/// Which secret file a server has, and how far it has come with it. It is public.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stage {
    #[serde(rename = "Step")]
    pub step: Step,
    /// The digests of the trusted CAs, starting with the one that signs.
    #[serde(rename = "CAs")]
    pub cas: Vec<String>,
    /// Tells apart files that have the same CA, but another token or gossip key.
    #[serde(rename = "Checksum")]
    pub checksum: String,
}

impl Stage {
    pub fn has_same_file(&self, other: &Self) -> bool {
        self.cas.first() == other.cas.first() && self.checksum == other.checksum
    }

    /// Whether a server at this stage has to wait for one at the stage `other`.
    pub fn waits_for(&self, other: &Self) -> bool {
        !self.has_same_file(other) || other.step < self.step
    }
}
