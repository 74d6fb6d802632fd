//! Replies in the format of the vendor's client.

use crate::tests::mock::{
    Exchange, MockServer, Treated, assert_states, contact_list, dropped, fate,
};

#[tokio::test]
async fn only_matching_servers_are_fetched() {
    for (keys, address, why) in [
        ("tag_key=role tag_value=server", "10.0.0.1", "lacks the tag"),
        ("group_of=s-2", "10.0.0.1", "is not in the group"),
        (
            "group_of=s-1 network=utility",
            "10.6.3.95",
            "is not in the group",
        ),
    ] {
        let request = |target| Exchange::get(target).header("authorization", "Bearer hush");
        let mock = MockServer::expecting([
            request("/1.3/server").json(include_str!("testdata/servers.json")),
            request("/1.3/server/s-1").json(include_str!("testdata/server.json")),
        ])
        .await;
        let query = format!("provider=upcloud api_token=hush {keys}");
        let answer = mock.resolve(&query).await.unwrap();
        assert_eq!(contact_list(&answer), [address]);
        assert_eq!(fate(&answer, "vm-2"), dropped("is stopped"));
        assert_eq!(fate(&answer, "vm-3"), dropped(why));
        mock.finish();
    }
}

/// The constants `ServerState...` in upcloud-go-api.
#[test]
fn every_state_of_the_vendor_is_mapped() {
    assert_states(
        &super::reply::STATES,
        &[
            (Treated::Joined, "started"),
            (Treated::JoinedAndStarting, "maintenance"),
            (Treated::Stopped, "error, stopped"),
        ],
    );
}
