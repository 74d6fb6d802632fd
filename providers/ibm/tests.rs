//! Replies with the fields of the vendor's API that are read.

use crate::tests::mock::{
    Exchange, MockServer, Treated, assert_states, contact_list, dropped, fate,
};

#[tokio::test]
async fn api_key_login_and_tag_search_select_instances() {
    let list = |start| {
        let target = format!("/v1/instances?{start}version=2025-08-26&generation=2&limit=100");
        Exchange::get(&target).header("authorization", "Bearer t0k")
    };
    let login = "grant_type=urn%3Aibm%3Aparams%3Aoauth%3Agrant-type%3Aapikey&apikey=hush";
    let search =
        r#"{"fields":["tags"],"query":"family:is AND type:instance AND tags:\"role:server\""}"#;
    let mock = MockServer::expecting([
        Exchange::post("/identity/token")
            .body(login)
            .json(r#"{"access_token":"t0k"}"#),
        list("").json(include_str!("testdata/instances_1.json")),
        list("start=p2&").json(include_str!("testdata/instances_2.json")),
        Exchange::post("/v3/resources/search?limit=1000")
            .body(search)
            .json(include_str!("testdata/search.json")),
    ])
    .await;
    let query = "provider=ibm region=eu-de tag_name=role:server api_key=hush";
    let answer = mock.resolve(query).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1"]);
    assert_eq!(fate(&answer, "vm-2"), dropped("lacks the tag"));
    assert_eq!(fate(&answer, "vm-3"), dropped("is stopped"));
    mock.finish();
}

#[tokio::test]
async fn private_hosts_are_used_and_network_selects_the_second_interface() {
    let list = r#"{"instances":[{"id":"i-1","crn":"c","name":"a","status":"running",
        "primary_network_interface":{"primary_ip":{"address":"10.0.0.1"}},
        "network_interfaces":[{"primary_ip":{"address":"10.0.0.1"}},{"primary_ip":{"address":"10.9.0.1"}}]}]}"#;
    let network = crate::common::machine::testing::Network::default()
        .with("POST https://private.iam.cloud.ibm.com/identity/token", 200, r#"{"access_token":"t"}"#)
        .with("GET https://eu-de.private.iaas.cloud.ibm.com/v1/instances?version=2025-08-26&generation=2&limit=100", 200, list)
        .with("POST https://api.private.global-search-tagging.cloud.ibm.com/v3/resources/search?limit=1000", 200, r#"{"items":[{"crn":"c","tags":["a"]}]}"#);
    for (keys, wanted) in [("", "10.0.0.1"), ("network=10.9.0.0/24", "10.9.0.1")] {
        let query =
            format!("provider=ibm region=eu-de tag_name=a api_key=k endpoint_type=private {keys}");
        assert_eq!(
            contact_list(&network.resolve(&query, &[]).await.unwrap()),
            [wanted]
        );
    }
}

/// The constants `InstanceStatus...` in vpc-go-sdk.
#[test]
fn every_state_of_the_vendor_is_mapped() {
    assert_states(
        &super::reply::STATES,
        &[
            (Treated::Joined, "running"),
            (Treated::Starting, "pending, restarting, starting"),
            (Treated::Stopped, "failed, stopped, stopping"),
            (Treated::Gone, "deleting"),
        ],
    );
}
