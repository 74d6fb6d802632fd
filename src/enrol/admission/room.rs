//! Makes room in a table of records that is near its limit.

use quorate_base::types::NodeName;
use quorate_state::enrolment::{Class, Enrolment, Method, RECORDS_MAX, Record};

use crate::decide::Holder;

/// From this number of records on, old ones make room. Enrolments that are decided at the same time
/// pick the same old records, so they need a margin below the limit.
const CROWDED: usize = RECORDS_MAX - 500;
/// Maximum number of records that make room for one enrolment, which bounds its log entry.
const EVICTED_MAX: usize = 1_000;

/// The oldest records of nodes that do not run, as many as the table would have too many with `new`.
pub(super) fn make_room(
    enrolment: &Enrolment,
    new: &Record,
    holder: impl Fn(&NodeName) -> Holder,
) -> Vec<Record> {
    let excess = (enrolment.len() + 1).saturating_sub(CROWDED);
    let excess = excess.min(EVICTED_MAX);
    // `auto_encrypt` may admit anyone, who must not cost a node its only way back in.
    let by_key = (new.method != Method::AutoEncrypt).then_some(Class::ByKey);
    let is_gone = |old: &&Record| holder(&old.name) == Holder::Nobody;
    let classes = by_key.into_iter().chain([Class::ByProof, Class::ByGroup]);
    let gone = classes.flat_map(|class| enrolment.oldest(class).filter(is_gone).take(excess));
    let mut gone: Vec<&Record> = gone.collect();
    gone.sort_by_key(|it| it.renewed_ms);
    gone.into_iter().take(excess).cloned().collect()
}

#[cfg(test)]
mod tests {
    use quorate_state::State;

    use super::*;

    /// The machine `n`, which has enrolled at the time `n`.
    fn record(n: usize) -> Record {
        Record {
            name: format!("n{n}").parse().unwrap(),
            public_key: n.to_le_bytes().to_vec(),
            method: match n % 2 {
                0 => Method::JoinToken,
                _ => Method::Platform(String::new()),
            },
            instance: format!("vm-{n}"),
            proofs: Vec::new(),
            accessor: None,
            renewed_ms: n.try_into().unwrap(),
            is_revoked: n == 0,
        }
    }

    #[test]
    fn oldest_records_of_nodes_that_do_not_run_make_room() {
        let holder = |name: &NodeName| match name.as_str() {
            "n1" => Holder::Other,
            _ => Holder::Nobody,
        };
        let full = State::with_records((0..RECORDS_MAX).map(record));
        let evicted = make_room(full.enrolment(), &record(RECORDS_MAX), holder);
        assert_eq!(evicted, (2..503).map(record).collect::<Vec<_>>());

        let rest = full.enrolment().without(&evicted[1..]);
        let weak = Record {
            method: Method::AutoEncrypt,
            ..record(RECORDS_MAX)
        };
        assert_eq!(
            make_room(&rest, &weak, holder),
            [record(503)],
            "none of a join token"
        );
        assert_eq!(make_room(&rest.without(&evicted), &weak, holder), []);
    }
}
