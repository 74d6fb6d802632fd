//! The restore at bootstrap, over every order of events. The product's own code makes the decisions.

mod claims;
#[path = "../../../src/backup/decide.rs"]
mod decide;
#[expect(dead_code, reason = "the model does not prune or choose")]
#[path = "../../../src/backup/history.rs"]
mod history;
mod survivors;

use std::collections::BTreeSet;

use decide::{Cause, Observed, Own, Stage, decide};
use history::{Claim, History, Records, Server};
use quorate::types::{ClusterId, RaftId};

/// What a server sees in a store that works, before it has asked the cloud.
fn observed(own: Own, history: &History, records: impl Fn(ClusterId) -> Records) -> Observed {
    let latest = history.latest().into_iter();
    Observed {
        own,
        history: history.clone(),
        records: latest
            .map(|cluster| (cluster, Ok(records(cluster))))
            .collect(),
        is_exclusive: true,
        replaced: BTreeSet::new(),
        sources: Vec::new(),
        has_enough_servers: true,
        confirmed: Vec::new(),
    }
}

#[test]
fn neither_a_drill_nor_a_copy_takes_over_by_itself() {
    let [production, drill] = [1, 2].map(ClusterId::new);
    let servers = vec![Server {
        raft_id: RaftId::new(1),
        name: "s".into(),
        machine: None,
    }];
    let stage = |history: &History, source: &str| {
        let mut seen = observed(Own::Blank(BTreeSet::new()), history, |_| Records {
            gone: servers.clone(),
            servers: Some(servers.clone()),
            sources: vec!["production".to_owned()],
        });
        seen.sources.push(source.to_owned());
        decide(&seen)
    };
    let mut history = History::default();
    history.backups.push(history.next_name(production, 5, 0));
    assert!(matches!(stage(&history, "production"), Stage::Ready { .. }));
    assert!(matches!(
        stage(&history, "staging"),
        Stage::Blocked(Cause::OtherSources { .. })
    ));

    let claim = Claim {
        successor: drill,
        servers: Vec::new(),
        restores: history.newest(production),
        index: history.next_index(),
    };
    history.claims.insert(production, claim);
    assert!(matches!(stage(&history, "production"), Stage::Ready { old, .. } if old == drill));
    history.backups.push(history.next_name(production, 6, 0));
    assert_eq!(
        stage(&history, "production"),
        Stage::Blocked(Cause::Contested(production))
    );
}
