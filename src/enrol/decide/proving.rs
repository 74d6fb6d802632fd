//! When a client sends a proof (ADR 40).

/// What a joiner has for the name under which it runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Credentials {
    /// Nothing. What it has for another name stays on disk until a server issues something new.
    Missing,
    /// They are due for renewal, a server has refused them, or the servers' CAs have changed.
    Doubtful,
    Good,
}

/// When a joiner considers sending a proof.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Occasion {
    BeforeJoin,
    /// The agents at its join addresses have other gossip keys.
    KeyMismatch,
    /// It looks at its credentials once a second.
    Routine,
    /// A cluster claims to replace its own, but refuses its certificate.
    Successor {
        own_has_leader: bool,
    },
}

/// Whether a joiner sends a proof. `has_server` means that a server of its cluster is alive.
///
/// What a successor issues replaces what the client has, so it asks none while it is served.
pub fn proves(credentials: Credentials, occasion: Occasion, has_server: bool) -> bool {
    match occasion {
        Occasion::BeforeJoin => credentials == Credentials::Missing,
        Occasion::KeyMismatch => !has_server,
        Occasion::Routine => has_server && credentials != Credentials::Good,
        Occasion::Successor { own_has_leader } => !own_has_leader,
    }
}
