//! What follows from this server's certificates and secret file: the CAs that nodes must trust, and the
//! keys of join tokens.

use quorate_api::NodeError;
use quorate_base::tls::{Tls, sha256};
use quorate_pki::HasSecret as _;
use quorate_state::State;
use quorate_state::enrolment::{Digest, Record};

use crate::admin::invalid;

/// The digests of the operator's CAs, starting with the one that signed this server.
pub(crate) fn server_cas(tls: &Tls) -> Vec<Digest> {
    tls.server_cas().iter().map(|ca| sha256(ca)).collect()
}

/// The digest by which a new client recognises the servers.
pub(crate) fn pin(tls: &Tls) -> Result<Digest, NodeError> {
    let own = server_cas(tls).first().copied();
    own.ok_or_else(|| invalid("the leader's ca_file has not signed its certificate"))
}

/// The keys under which a join token with this digest counts, starting with that for a new token.
pub(crate) fn token_keys(tls: &Tls, digest: Digest) -> Vec<Digest> {
    tls.secret()
        .map_or_else(|| vec![digest], |secret| secret.token_keys(digest))
}

/// Compares this server's CAs, `own`, with those that a node holds, and with those recorded for it.
pub(crate) fn has_other_cas(state: &State, name: &str, held: &[Digest], own: &[Digest]) -> bool {
    let is_own = |cas: &[Digest]| cas.len() == own.len() && own.iter().all(|it| cas.contains(it));
    !(is_own(held) && state.server_cas_of(name).is_some_and(is_own))
}

/// `own` are this server's CAs. A record from version 0.3 does not say what its node got, which then counts
/// as having only the first.
pub(crate) fn lacks_ca(state: &State, record: &Record, own: &[Digest]) -> bool {
    let given = state.server_cas_of(record.name.as_str());
    let given = given.or_else(|| own.get(..1)).unwrap_or_default();
    !record.is_revoked && !own.iter().all(|ca| given.contains(ca))
}
