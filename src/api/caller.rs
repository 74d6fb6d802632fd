//! Who sent a request.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The sender of a request, known by its token. The default is the anonymous caller.
///
/// Nothing checks the token yet. It already travels to the servers, and results are cached and
/// shared at an agent only between requests of the same caller.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Caller {
    token: Option<std::sync::Arc<str>>,
}

impl Caller {
    /// The caller with this token; anonymous if it is empty.
    pub(crate) fn with_token(token: &str) -> Self {
        Self {
            token: (!token.is_empty()).then(|| token.into()),
        }
    }

    pub(crate) const fn is_anonymous(&self) -> bool {
        self.token.is_none()
    }
}

impl fmt::Debug for Caller {
    /// Never shows the token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_anonymous() {
            "anonymous"
        } else {
            "****"
        })
    }
}
