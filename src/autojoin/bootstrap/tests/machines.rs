//! Whose a listed address is. `tests/model/machines.rs` tries whole networks.

use super::super::machines::{Addresses, Census, Claims, may_claim};

fn addresses(hosts: &[u8]) -> Addresses {
    hosts
        .iter()
        .map(|host| ([10, 0, 0, *host], 8301).into())
        .collect()
}

#[test]
fn address_that_two_servers_claim_still_counts_as_a_silent_machine() {
    let census = Census {
        listed: &addresses(&[1, 2, 9]),
        known: &Addresses::new(),
        machines: &[].into(),
        claims: &Claims {
            own: Addresses::new(),
            of_others: vec![addresses(&[1, 9]), addresses(&[2, 9])],
        },
    };
    assert_eq!(census.silent_machines(), addresses(&[9]));
}

#[test]
fn server_claims_its_port_on_its_interfaces_and_on_an_unshared_loopback() {
    for (addr, own, is_claimed) in [
        ("10.0.1.1:8301", "10.0.0.1:8301", true),
        ("10.0.1.1:8311", "10.0.0.1:8301", false),
        ("10.0.1.2:8301", "10.0.0.1:8301", false),
        ("127.0.0.1:8301", "10.0.0.1:8301", true),
        ("127.0.0.1:8301", "127.0.0.2:8301", false),
    ] {
        let interfaces = [[10, 0, 1, 1].into()];
        let claims = may_claim(addr.parse().unwrap(), own.parse().unwrap(), &interfaces);
        assert_eq!(claims, is_claimed, "{addr} at {own}");
    }
}
