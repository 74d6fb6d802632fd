//! Recorded replies in the format of the vendor's documentation.

use crate::tests::mock::{
    Exchange, MockServer, Treated, assert_states, contact_list, dropped, fate,
};

const PAGE_1: &str = include_str!("testdata/page_1.json");
const PAGE_2: &str = include_str!("testdata/page_2.json");

#[tokio::test]
async fn tagged_running_instances_give_private_addresses() {
    let request = |target: &str| Exchange::get(target).header("authorization", "Bearer hush");
    let first = "/v2/instances?per_page=500&tag=role%3Aserver&region=ewr";
    let second = format!("{first}&cursor=bmV4dF9fMTIzNA%3D%3D");
    let mock = MockServer::expecting([
        request(first).json(PAGE_1),
        request(&second).json(PAGE_2),
        request(&first.replace("instances", "bare-metals")).status(403),
    ])
    .await;
    let query = "provider=vultr tag=role:server region=ewr api_key=hush";
    let answer = mock.resolve(query).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.1.96.5", "10.1.96.7"]);
    assert_eq!(fate(&answer, "server-off"), dropped("is stopped"));
    assert_eq!(fate(&answer, "web-1"), dropped("lacks the tag"));
    assert_eq!(fate(&answer, "server-ams"), dropped("is in the region ams"));
    assert_eq!(answer.contacts[0].zone.as_deref(), Some("ewr"));
    mock.finish();
}

#[tokio::test]
async fn instance_without_a_public_address_is_no_gap() {
    let page = r#"{"instances":[{"id":"a","region":"ewr","power_status":"running","tags":["a"],"main_ip":"0.0.0.0"}],"meta":{"links":{"next":""}}}"#;
    let mock = MockServer::expecting([
        Exchange::get("/v2/instances?per_page=500&tag=a").json(page),
        Exchange::get("/v2/bare-metals?per_page=500&tag=a").status(404),
    ])
    .await;
    let answer = mock
        .resolve("provider=vultr tag=a api_key=hush")
        .await
        .unwrap();
    assert!(answer.contacts.is_empty() && answer.is_complete());
}

#[tokio::test]
async fn tagged_bare_metal_is_found_at_its_vpc_address() {
    let page = |list: &str| format!(r#"{{{list},"meta":{{"links":{{"next":""}}}}}}"#);
    let metal = r#""bare_metals":[{"id":"m","region":"ewr","status":"active","tags":["a"]}]"#;
    let mock = MockServer::expecting([
        Exchange::get("/v2/instances?per_page=500&tag=a").json(&page(r#""instances":[]"#)),
        Exchange::get("/v2/bare-metals?per_page=500&tag=a").json(&page(metal)),
        Exchange::get("/v2/bare-metals/m/vpcs")
            .json(r#"{"vpcs":[{"id":"v","ip_address":"10.1.0.9"}]}"#),
    ])
    .await;
    let answer = mock.resolve("provider=vultr tag=a api_key=hush").await;
    assert_eq!(contact_list(&answer.unwrap()), ["10.1.0.9"]);
}

/// The values of `power_status` and `status` in Vultr's API reference.
#[test]
fn every_state_of_the_vendor_is_mapped() {
    assert_states(
        &super::reply::STATES,
        &[
            (Treated::Joined, "active, running"),
            (Treated::Starting, "pending, resizing"),
            (Treated::Stopped, "stopped, suspended"),
        ],
    );
}
