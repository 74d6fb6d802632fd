//! Recorded replies in the format of the vendor's documentation, and bad ones.

use crate::tests::mock::{BadResponse, Exchange, MockServer, Treated, assert_states, contact_list};
use crate::{Answer, FakeFiles, Fate, Kind, Query};

const PAGE_1: &str = include_str!("testdata/two_pages_1.json");
const PAGE_2: &str = include_str!("testdata/two_pages_2.json");

const QUERY: &str = "provider=digitalocean tag_name=\"a b&c\" api_token=hush";
const FIRST: &str = "/v2/droplets?per_page=200&tag_name=a+b%26c";
const SECOND: &str = "/v2/droplets?page=2&per_page=200&tag_name=a+b%26c";
const NONE: &str = r#"{"droplets":[],"links":{},"meta":{"total":0}}"#;

fn get(target: &str) -> Exchange {
    Exchange::get(target).header("authorization", "Bearer hush")
}

async fn two_pages(more: &str) -> Answer {
    let mock = MockServer::expecting([get(FIRST).json(PAGE_1), get(SECOND).json(PAGE_2)]).await;
    let answer = mock.resolve(&format!("{QUERY} {more}")).await.unwrap();
    mock.finish();
    answer
}

#[tokio::test]
async fn active_droplets_give_private_addresses() {
    let answer = two_pages("").await;
    assert_eq!(
        contact_list(&answer),
        ["10.128.192.124", "10.128.192.125", "10.128.192.126"]
    );
    let first = &answer.contacts[0];
    assert_eq!(first.instance.as_deref(), Some("3164444"));
    assert_eq!(first.name.as_deref(), Some("server-1"));
    assert_eq!(first.zone.as_deref(), Some("nyc3"));
    assert!(first.tags.contains_key("env:prod"), "{:?}", first.tags);
}

#[tokio::test]
async fn every_page_request_has_tag() {
    let page = PAGE_1.replace("&tag_name=a+b%26c", "");
    assert_ne!(page, PAGE_1);
    let mock = MockServer::expecting([get(FIRST).json(&page), get(SECOND).json(PAGE_2)]).await;
    assert_eq!(contact_list(&mock.resolve(QUERY).await.unwrap()).len(), 3);
    mock.finish();
}

#[tokio::test]
async fn stopped_droplet_is_dropped() {
    let answer = two_pages("").await;
    let fate = |answer: &Answer| {
        let mut all = answer.seen.iter();
        let actual = all.find(|(one, _)| one.name.as_deref() == Some("stopped-1"));
        actual.unwrap().1.clone()
    };
    assert_eq!(fate(&answer), Fate::Dropped("is off".to_owned()));
    let answer = two_pages("status=active,off").await;
    assert!(matches!(fate(&answer), Fate::Kept(_)));
}

#[tokio::test]
async fn droplet_without_network_is_dropped() {
    let answer = two_pages("").await;
    let (_, fate) = answer
        .seen
        .iter()
        .find(|(one, _)| one.label() == "3164461")
        .unwrap();
    assert_eq!(*fate, Fate::Dropped("has no address".to_owned()));
    assert!(answer.is_complete());
}

#[tokio::test]
async fn region_filter_drops_other_droplets() {
    let answer = two_pages("region=nyc3").await;
    assert_eq!(contact_list(&answer), ["10.128.192.124"]);
    let message = two_pages("region=nyc")
        .await
        .why_empty(&crate::Notes::default())
        .unwrap();
    assert!(message.contains("is in the region nyc3"), "{message}");
}

#[tokio::test]
async fn policy_selects_address_kind_and_vpc() {
    let answer = two_pages("addr=public_v6,public_v4").await;
    assert_eq!(
        contact_list(&answer),
        ["104.236.32.183", "2604:a880:800:10::2dd:4001"]
    );
    let answer = two_pages("network=953d698c-dc84-11e8-80bc-3cfdfea9fba1 port=8301").await;
    assert_eq!(contact_list(&answer), ["10.128.192.125:8301"]);
}

#[tokio::test]
async fn no_droplets_is_complete_empty_result() {
    let mock = MockServer::expecting([get(FIRST).json(NONE)]).await;
    let answer = mock.resolve(QUERY).await.unwrap();
    assert!(answer.contacts.is_empty() && answer.is_complete());
    mock.finish();
}

#[tokio::test]
async fn link_to_other_host_is_not_followed() {
    let page = PAGE_1.replace("http://{addr}/", "https://evil.example/");
    let mock = MockServer::expecting([get(FIRST).json(&page)]).await;
    let error = mock.resolve(QUERY).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Answer);
    assert!(error.to_string().contains("another server"), "{error}");
    mock.finish();
}

#[tokio::test]
async fn token_precedence_is_query_file_variable() {
    let all = "/v2/droplets?per_page=200";
    let with = |token: &str| Exchange::get(all).header("authorization", token).json(NONE);
    let files = FakeFiles::default().with("/run/token", "of-file\n");
    let query = "provider=digitalocean tag_name=\"\"";
    let both = [
        ("DIGITALOCEAN_TOKEN", "one"),
        ("DIGITALOCEAN_ACCESS_TOKEN", "two"),
    ];
    let mock = MockServer::expecting([
        with("Bearer of-query"),
        with("Bearer of-file"),
        with("Bearer one"),
        with("Bearer two"),
    ]);
    let mock = mock.await.with_files(files).with_variables(&both);
    for more in ["api_token=of-query", "api_token_file=/run/token", ""] {
        mock.resolve(&format!("{query} {more}")).await.unwrap();
    }
    let mock = mock.with_variables(&both[1..]);
    mock.resolve(query).await.unwrap();
    let mock = mock.with_variables(&[]);
    let error = mock.resolve(query).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials);
    mock.finish();
}

#[test]
fn query_without_tag_or_with_an_unknown_state_is_refused() {
    for wrong in ["", "tag_nmae=a", "tag_name=a status=running"] {
        let text = format!("provider=digitalocean {wrong}");
        assert!(Query::parse(&text).is_err(), "{wrong}");
    }
    let rendered = Query::parse(QUERY).unwrap().to_string();
    assert!(!rendered.contains("hush"), "{rendered}");
}

#[tokio::test]
async fn error_includes_vendor_message() {
    let json = r#"{"id":"forbidden","message":"You are not authorized to perform this operation"}"#;
    let mock = MockServer::expecting([get(FIRST).status(403).json(json)]).await;
    let error = mock.resolve(QUERY).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "digitalocean: list droplets: not permitted (status: 403, message: You are not authorized to perform this operation)"
    );
}

#[tokio::test(start_paused = true)]
async fn bad_response_is_error() {
    for bad_response in BadResponse::ALL {
        let mock = MockServer::always(bad_response).await;
        let error = mock.resolve(QUERY).await.unwrap_err();
        assert_eq!(
            error.kind(),
            bad_response.kind(),
            "{bad_response:?}: {error}"
        );
        assert!(!format!("{error} {error:?}").contains("hush"), "{error:?}");
    }
}

/// The values of a droplet's `status`.
#[test]
fn every_state_of_the_vendor_is_mapped() {
    assert_states(
        &super::keys::STATES,
        &[
            (Treated::Joined, "active"),
            (Treated::Starting, "new"),
            (Treated::Stopped, "archive, off"),
        ],
    );
}
