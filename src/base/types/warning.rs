//! Warnings: trouble that an agent knows of, whether or not it is ready.

use super::{WarningCode, short_list};

/// What was observed, and what to do about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// The observation, in lower case and without a full stop. A change wakes blocking requests, so
    /// it holds no running counter.
    pub line: String,
    /// Whole sentences that name the machine to fix.
    pub advice: String,
}

impl Warning {
    pub fn new(line: impl Into<String>, advice: impl Into<String>) -> Self {
        let (line, advice) = (line.into(), advice.into());
        Self { line, advice }
    }

    /// A warning whose line is `what`, followed by the first few `names`; `None` if there are none.
    pub fn naming(
        what: &str,
        names: impl IntoIterator<Item = impl ToString>,
        advice: impl Into<String>,
    ) -> Option<Self> {
        let names = short_list(names);
        (!names.is_empty()).then(|| Self::new(format!("{what} {names}"), advice))
    }

    /// One warning for all findings that share a code.
    pub fn joined(findings: impl IntoIterator<Item = Option<Self>>) -> Option<Self> {
        findings.into_iter().flatten().reduce(|mut all, next| {
            all.line = format!("{}; {}", all.line, next.line);
            if !all.advice.contains(&next.advice) {
                all.advice = format!("{} {}", all.advice, next.advice);
            }
            all
        })
    }
}

/// A warning as the API and other agents receive it. The code is text, because the receiver may be
/// too old to know it.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListedWarning {
    pub code: String,
    pub line: String,
    pub advice: String,
}

impl ListedWarning {
    /// Replaces the line for a caller that may not read the agent.
    pub const HIDDEN: &str = "details need a token with agent:read";
    /// Replaces the line of `state-filled-by` for a caller that may not read all that it names.
    pub const CALLERS_HIDDEN: &str =
        "the names need a token that may read ACLs, all nodes and all keys";

    pub fn new(code: WarningCode, warning: Warning) -> Self {
        Self {
            code: code.as_str().to_owned(),
            line: warning.line,
            advice: warning.advice,
        }
    }
}
