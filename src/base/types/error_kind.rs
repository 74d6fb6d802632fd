//! The kinds of errors that decide a status, a retry or advice.
//!
//! The released error types cannot gain variants, and agents of every version exchange them. So a
//! kind travels as fixed words in the message. Only [`ErrorKind::of_message`] looks for those words.

/// What kind of error a request met.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    NoLeader,
    NoServers,
    NotFound,
    Invalid,
    /// The request was not run, and may succeed later.
    Overloaded,
    /// The token lacks a permission.
    Denied,
    /// The token is unknown, deleted or expired.
    UnknownToken,
    /// No token exists yet.
    NotBootstrapped,
    /// The agent denies by default, but the server does not check tokens.
    Unenforced,
    AclsDisabled,
    /// A server runs a version that does not know the request.
    TooOld,
    /// The agent was asked to join itself.
    OwnAddress,
    /// The results of a transaction exceed their limit.
    ResultsTooLarge,
    /// The write would take the state beyond its quota.
    QuotaExceeded,
    /// The caller has sent more requests than its rate allows.
    RateLimited,
    Other,
}

impl ErrorKind {
    /// The kinds that a message starts with. Longer words come before their own beginning.
    const PREFIXED: [Self; 10] = [
        Self::Overloaded,
        Self::Unenforced,
        Self::Denied,
        Self::UnknownToken,
        Self::NotBootstrapped,
        Self::AclsDisabled,
        Self::TooOld,
        Self::ResultsTooLarge,
        Self::QuotaExceeded,
        Self::RateLimited,
    ];

    /// The words that mark a message; empty for kinds that need none. They must never change: other
    /// versions and Consul's clients look for them.
    pub(crate) const fn words(self) -> &'static str {
        match self {
            Self::NoLeader | Self::NoServers | Self::NotFound | Self::Invalid | Self::Other => "",
            Self::Overloaded => "the agent is overloaded",
            Self::QuotaExceeded => "state quota exceeded",
            Self::RateLimited => "rate limit exceeded",
            Self::Denied => "Permission denied",
            Self::UnknownToken => "ACL not found",
            Self::NotBootstrapped => {
                "ACL system must be bootstrapped before making any requests that require \
                 authorization: ACL not found"
            }
            Self::Unenforced => "Permission denied: this agent denies by default",
            Self::AclsDisabled => "ACL support disabled",
            Self::TooOld => "servers of an earlier version cannot read this yet",
            Self::OwnAddress => "is this agent's own address; specify the address of another agent",
            Self::ResultsTooLarge => {
                "the results of the transaction exceed 60 MiB; read large trees with /v1/kv/?recurse"
            }
        }
    }

    /// A message of this kind: its words, then `detail` with its own punctuation.
    pub fn message(self, detail: &str) -> String {
        match self {
            Self::OwnAddress => format!("{detail} {}", self.words()),
            _ => format!("{}{detail}", self.words()),
        }
    }

    /// The kind of an error that has arrived as text.
    pub fn of_message(message: &str) -> Self {
        let is_marked = |kind: &Self| {
            // The operating system also says "Permission denied", about files.
            let rest = message.strip_prefix(kind.words());
            rest.is_some_and(|rest| !rest.starts_with(" (os error"))
        };
        match Self::PREFIXED.into_iter().find(is_marked) {
            Some(kind) => kind,
            None if message.ends_with(Self::OwnAddress.words()) => Self::OwnAddress,
            None => Self::Other,
        }
    }

    /// Whether ACLs refuse the caller, so that a retry would not help.
    pub const fn is_refusal(self) -> bool {
        matches!(
            self,
            Self::Denied | Self::UnknownToken | Self::NotBootstrapped | Self::Unenforced
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kind_survives_its_message_whatever_the_detail_quotes() {
        let marked = [&ErrorKind::PREFIXED[..], &[ErrorKind::OwnAddress]].concat();
        for &kind in &marked {
            assert_eq!(ErrorKind::of_message(&kind.message("")), kind);
            for quoted in &marked {
                let message = kind.message(&format!(": key {:?}", quoted.words()));
                assert_eq!(ErrorKind::of_message(&message), kind, "{message}");
            }
        }
    }

    #[test]
    fn file_permission_error_is_no_refusal() {
        let error = std::io::Error::from_raw_os_error(13).to_string();
        assert_eq!(ErrorKind::of_message(&error), ErrorKind::Other);
    }
}
