//! A table of records that is at its limit.

use super::*;
use crate::state::enrolment::{Basis, Change, Replacement};
use crate::state::{Applied, Command, EnrolmentCommand, State};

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

/// Decides about a record while only `n1` runs.
fn decide(state: &State, record: Record) -> Result<Replacement, &'static str> {
    let mut admission = Admission {
        record,
        basis: Basis::Verified,
        token: None,
        is_name_in_use: false,
    };
    let holder = |name: &NodeName| match name.as_str() {
        "n1" => Holder::Other,
        _ => Holder::Nobody,
    };
    let replaced = admit(state.enrolment(), &mut admission, Origin::Here, holder)?;
    Ok(Replacement {
        admission,
        replaced,
        server_cas: Vec::new(),
    })
}

fn apply(state: &mut State, replacement: Replacement) {
    let change = Box::new(Change::Replace(Box::new(replacement)));
    let command = Command::Enrolment(EnrolmentCommand { now_ms: 0, change });
    assert_eq!(state.apply(1, &command), Applied::Done);
}

#[test]
fn oldest_records_of_nodes_that_do_not_run_make_room() {
    let mut state = State::with_records((0..RECORDS_MAX).map(record));
    let full = decide(&state, record(RECORDS_MAX)).unwrap();
    assert_eq!(full.replaced, (2..503).map(record).collect::<Vec<_>>());
    apply(&mut state, full);
    assert_eq!(state.enrolment().len(), CROWDED);

    let weak = Record {
        method: Method::AutoEncrypt,
        ..record(60_000)
    };
    let at_once = [weak, record(60_001), record(60_002)].map(|it| decide(&state, it).unwrap());
    for replacement in at_once {
        assert_eq!(replacement.replaced, [record(503)]);
        apply(&mut state, replacement);
    }
    let weak = Record {
        method: Method::AutoEncrypt,
        ..record(60_003)
    };
    let evicted = decide(&state, weak).unwrap().replaced;
    assert_eq!(evicted, [505, 507, 509].map(record), "none of a join token");
    assert_eq!(decide(&state, record(600)).unwrap().replaced, []);
}
