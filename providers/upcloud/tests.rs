//! Replies in the format of the vendor's client.

use crate::tests::mock::{Take, Tape, dropped, fate, shown};

#[tokio::test]
async fn only_servers_of_the_label_or_group_are_asked_for_their_addresses() {
    for (keys, address, why) in [
        ("tag_key=role tag_value=server", "10.0.0.1", "lacks the tag"),
        ("group_of=s-2", "10.0.0.1", "is not in the group"),
        (
            "group_of=s-1 network=utility",
            "10.6.3.95",
            "is not in the group",
        ),
    ] {
        let request = |target| Take::get(target).header("authorization", "Bearer hush");
        let tape = Tape::play([
            request("/1.3/server").json(include_str!("testdata/servers.json")),
            request("/1.3/server/s-1").json(include_str!("testdata/server.json")),
        ])
        .await;
        let query = format!("provider=upcloud api_token=hush {keys}");
        let answer = tape.resolve(&query).await.unwrap();
        assert_eq!(shown(&answer), [address]);
        assert_eq!(fate(&answer, "vm-2"), dropped("is stopped"));
        assert_eq!(fate(&answer, "vm-3"), dropped(why));
        tape.finish();
    }
}
