//! The life cycle of a node's credentials, as pure decisions (ADR 40).
//!
//! A machine with a valid proof, which a rule admits and nobody revoked, gets in whatever it or the
//! servers have stored. It never takes the name of another live node, and no cluster enrols the
//! client of another unless the operator has named it as the successor.

#[cfg(test)]
mod crowd;
#[cfg(test)]
mod search;

use crate::state::enrolment::{Admission, Class, Enrolment, Method, RECORDS_MAX, Record};
use crate::types::NodeName;

/// A successor's refusal while it waits for its backup.
pub(super) const CLIENTS_HELD: &str = "the clients of the replaced cluster are still held back";
/// Why a member of any other cluster is refused.
pub(super) const OTHER_CLUSTER: &str =
    "the node is a member of another cluster, which this one does not replace";

/// From this number of records on, old ones make room. Enrolments that are decided at the same time
/// pick the same old records, so they need a margin below the limit.
const CROWDED: usize = RECORDS_MAX - 500;
/// Maximum number of records that make room for one enrolment, which bounds its log entry.
const EVICTED_MAX: usize = 1_000;

/// Where a joiner comes from, as a server sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// This cluster, or none.
    Here,
    /// A cluster that this one replaces.
    Predecessor {
        may_follow: bool,
    },
    Elsewhere,
}

/// Who uses a node name at this moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Holder {
    Nobody,
    /// The process that asks. It has joined gossip with the keys that it had stored.
    Joiner,
    /// Another live agent, or an external node.
    Other,
}

/// Decides about a verified proof. Returns the records that make way for the new one, and notes in
/// `admission` whether the name is in use.
///
/// # Errors
/// The reason, which the joiner may see.
pub(super) fn admit(
    enrolment: &Enrolment,
    admission: &mut Admission,
    origin: Origin,
    holder: impl Fn(&NodeName) -> Holder,
) -> Result<Vec<Record>, &'static str> {
    match origin {
        Origin::Here | Origin::Predecessor { may_follow: true } => {}
        Origin::Predecessor { may_follow: false } => {
            return Err(CLIENTS_HELD);
        }
        Origin::Elsewhere => {
            return Err(OTHER_CLUSTER);
        }
    }
    admission.is_name_in_use = holder(&admission.record.name) == Holder::Other;
    let new = &admission.record;
    // A restore can leave two records of one machine. The one that it renews is the later one.
    let is_renewal = enrolment
        .record(new.name.as_str())
        .is_some_and(|it| it.public_key == new.public_key && it.instance == new.instance);
    // The check refuses the requested name if that is in use.
    let is_unused = |old: &Record| {
        is_renewal || old.name.is_same(&new.name) || holder(&old.name) != Holder::Other
    };
    let named = enrolment.record(new.name.as_str());
    let others = enrolment.of_machine(new).filter(|it| Some(*it) != named);
    let others = others.chain(named);
    let replaced = others.filter(|old| yields(old, new) && is_unused(old));
    let mut replaced: Vec<Record> = replaced.cloned().collect();
    if named.is_none() && replaced.is_empty() {
        replaced = make_room(enrolment, new, &holder);
    }
    enrolment.without(&replaced).check(admission)?;
    Ok(replaced)
}

/// The oldest records of nodes that do not run, as many as a crowded table has too many.
fn make_room(
    enrolment: &Enrolment,
    new: &Record,
    holder: &impl Fn(&NodeName) -> Holder,
) -> Vec<Record> {
    let excess = (enrolment.len() + 1).saturating_sub(CROWDED);
    let excess = excess.min(EVICTED_MAX);
    // `auto_encrypt` may admit anyone, who must not cost a node its only way back in.
    let by_key = (new.method != Method::AutoEncrypt).then_some(Class::ByKey);
    // The records of the same machine are the reason for a refusal, which has to stand.
    let is_gone = |old: &&Record| {
        holder(&old.name) == Holder::Nobody && enrolment.of_machine(new).all(|it| it != *old)
    };
    let classes = by_key.into_iter().chain([Class::ByProof]);
    let gone = classes.flat_map(|class| enrolment.oldest(class).filter(is_gone).take(excess));
    let mut gone: Vec<&Record> = gone.collect();
    gone.sort_by_key(|it| it.renewed_ms);
    gone.into_iter().take(excess).cloned().collect()
}

/// Whether a record that no live node uses is deleted for a new one.
fn yields(old: &Record, new: &Record) -> bool {
    let is_weaker = new.method == Method::AutoEncrypt && old.method != Method::AutoEncrypt;
    if old.is_revoked {
        return false;
    }
    if old.public_key == new.public_key {
        // Otherwise the record is renewed, and keeps its token.
        return is_weaker || !old.name.is_same(&new.name);
    }
    // Such a record remembers which proofs are spent, and its node has no other way back in, while
    // `auto_encrypt` may admit anyone.
    !(old.method.renews_by_key() && (is_weaker || old.method == new.method))
}

/// What a joiner has for the name under which it runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Credentials {
    /// Nothing. What it has for another name stays on disk until a server issues something new.
    Missing,
    /// They are due for renewal, a server has refused them, or the servers' CAs have changed.
    Doubtful,
    Good,
}

/// When a joiner considers sending a proof.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Occasion {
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
pub(super) fn proves(credentials: Credentials, occasion: Occasion, has_server: bool) -> bool {
    match occasion {
        Occasion::BeforeJoin => credentials == Credentials::Missing,
        Occasion::KeyMismatch => !has_server,
        Occasion::Routine => has_server && credentials != Credentials::Good,
        Occasion::Successor { own_has_leader } => !own_has_leader,
    }
}
