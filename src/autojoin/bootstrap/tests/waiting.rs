//! Reasons for waiting: codes are unique, and messages stay short however long a list is.

use super::super::*;

#[test]
fn long_name_list_is_truncated() {
    let names = |n: u32| (0..n).map(|i| format!("s{i}").parse().unwrap()).collect();
    let waiting = |n| Waiting::Servers {
        here: names(n),
        expect: 99,
    };
    assert_eq!(waiting(2).to_string(), "2 of 99 servers are here: s0, s1");
    let many = "20 of 99 servers are here: s0, s1, s2, s3, s4, s5, s6, s7, 12 more";
    assert_eq!(waiting(20).to_string(), many);
}

#[test]
fn unknown_peers_are_listed_by_kind() {
    let waiting = Waiting::UnknownPeers {
        silent: vec!["s3".parse().unwrap()],
        unreached: vec!["10.0.0.9:8301".parse().unwrap()],
        sources: Vec::new(),
    };
    assert_eq!(
        waiting.to_string(),
        "no answer from peers that may already be in a cluster: servers s3; addresses 10.0.0.9:8301"
    );
}

#[test]
fn mismatch_names_each_setting() {
    let waiting = Waiting::Mismatch {
        own: Expectation::Servers(3),
        others: vec![("s2".parse().unwrap(), Expectation::Servers(1))],
    };
    assert_eq!(waiting.reason().code(), "expect-mismatch");
    assert_eq!(
        waiting.to_string(),
        "this server has bootstrap_expect = 3, s2 has bootstrap_expect = 1"
    );
}
