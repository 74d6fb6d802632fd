//! The provider against recorded replies and a simulated metadata server.

mod credentials;
mod failures;
mod groups;
mod projects;
mod zones;

use crate::tests::mock::{Exchange, MockServer, contact_list, parts};

const TWO_ZONES: &str = include_str!("two_zones.json");

const KEY_FILE: &str = include_str!("service_account.json");

/// An empty list.
const NONE: &str = r#"{"kind":"compute#instanceAggregatedList"}"#;

const QUERY: &str = "provider=gce tag_value=consul";

/// The requested fields, escaped for a URL.
const FIELDS: &str = "kind%2CnextPageToken%2Cunreachables%2Cwarning%2Citems%2F*%2Fwarning%2Citems%2F*%2Finstances%28id%2Cname%2Cstatus%2Clabels%2Ctags%2Fitems%2CnetworkInterfaces%28network%2Csubnetwork%2CnetworkIP%2Cipv6Address%2CaccessConfigs%2FnatIP%2Cipv6AccessConfigs%2FexternalIpv6%29%29";

/// The list of a project with a filter. `rest` is the end of the URL.
fn list_of(project: &str, rest: &str) -> Exchange {
    let target = format!(
        "/compute/v1/projects/{project}/aggregated/instances?maxResults=500&returnPartialSuccess=true&fields={FIELDS}{rest}"
    );
    Exchange::get(&target)
}

fn list() -> Exchange {
    list_of("my-project-1", "&filter=tags.items%3A%22consul%22")
        .header("authorization", "Bearer of-md")
}

fn metadata(path: &str) -> Exchange {
    Exchange::get(&format!("/computeMetadata/v1/{path}"))
        .header("metadata-flavor", "Google")
        .reply_header("metadata-flavor", "Google")
}

fn project() -> Exchange {
    let project = metadata("project/project-id").reply_header("content-type", "application/text");
    project.json("my-project-1")
}

fn token(text: &str) -> Exchange {
    let json = format!(r#"{{"access_token":"{text}","expires_in":3599,"token_type":"Bearer"}}"#);
    metadata("instance/service-accounts/default/token").json(&json)
}

/// A lookup on a machine in the cloud, with its metadata server.
async fn machine(exchanges: impl IntoIterator<Item = Exchange>) -> MockServer {
    let mock =
        MockServer::expecting([project(), token("of-md")].into_iter().chain(exchanges)).await;
    at_home(mock)
}

/// Directs the metadata server's name to the test server.
fn at_home(mock: MockServer) -> MockServer {
    let url = mock.url();
    let host = url.trim_start_matches("http://").to_owned();
    mock.with_variables(&[("GCE_METADATA_HOST", &host)])
}

#[tokio::test]
async fn defaults_use_metadata_and_one_aggregated_call() {
    let mock = machine([list().json(TWO_ZONES)]).await;
    let answer = mock.resolve(QUERY).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.128.0.4", "10.132.0.2"]);
    assert!(answer.is_complete());
    let [_, contact] = answer.contacts.try_into().unwrap();
    assert_eq!(contact.instance.as_deref(), Some("4172895120034528871"));
    assert_eq!(contact.name.as_deref(), Some("server-1"));
    assert_eq!(contact.zone.as_deref(), Some("europe-west1-b"));
    assert_eq!(contact.tags["role"], "server");
    assert_eq!(contact.tags["tags.items"], "consul,ssh");
    mock.finish();
}

#[tokio::test]
async fn stopped_instance_is_dropped_by_default() {
    for (key, wanted) in [
        ("", vec!["10.128.0.4", "10.132.0.2"]),
        ("status=TERMINATED", vec!["10.132.0.3"]),
        ("status=any", vec!["10.128.0.4", "10.132.0.2", "10.132.0.3"]),
    ] {
        let mock = machine([list().json(TWO_ZONES)]).await;
        let answer = mock.resolve(&format!("{QUERY} {key}")).await.unwrap();
        assert_eq!(contact_list(&answer), wanted, "{key}");
        assert_eq!(answer.seen.len(), 3, "every instance is told of");
    }
}

#[tokio::test]
async fn every_interface_and_kind_of_address_can_be_chosen() {
    for (keys, wanted) in [
        ("addr=public_v4", "198.51.100.2"),
        ("addr=public_v6", "2001:db8:1::2"),
        ("addr=private_v6", "fd20:12:3456::"),
        ("network=storage", "10.200.0.2"),
        ("network=storage-eu", "10.200.0.2"),
        ("network=10.200.0.0/16", "10.200.0.2"),
        ("network=10.128.0.0/16 port=8301", "10.128.0.4:8301"),
    ] {
        let mock = machine([list().json(TWO_ZONES)]).await;
        let answer = mock.resolve(&format!("{QUERY} {keys}")).await.unwrap();
        assert_eq!(contact_list(&answer), [wanted], "{keys}");
        assert!(answer.is_complete(), "{keys}");
    }
}

#[tokio::test]
async fn ipv6_only_instance_is_found() {
    let one = r#"{"kind":"compute#instanceAggregatedList","items":{"zones/z-a":{"instances":[
        {"id":"1","name":"a","status":"RUNNING","tags":{"items":["consul"]},"networkInterfaces":[{"ipv6Address":"fd20::1"}]}]}}}"#;
    let mock = machine([list().json(one)]).await;
    assert_eq!(
        contact_list(&mock.resolve(QUERY).await.unwrap()),
        ["fd20::1"]
    );
}

#[tokio::test]
async fn every_page_is_read() {
    let page = |n: u8, next: &str| {
        format!(
            r#"{{"kind":"compute#instanceAggregatedList","items":{{"zones/z-{n}":{{"instances":[
            {{"id":"{n}","name":"a{n}","status":"RUNNING","tags":{{"items":["consul"]}},"networkInterfaces":[{{"networkIP":"10.0.0.{n}"}}]}}]}}}}{next}}}"#
        )
    };
    let after = |token: &str| {
        list_of(
            "my-project-1",
            &format!("&filter=tags.items%3A%22consul%22&pageToken={token}"),
        )
    };
    let mock = machine([
        list().json(&page(1, r#","nextPageToken":"ClQ+a=/b""#)),
        after("ClQ%2Ba%3D%2Fb").json(&page(2, r#","nextPageToken":"two""#)),
        after("two").json(&page(3, r#","nextPageToken":"""#)),
    ])
    .await;
    let answer = mock.resolve(QUERY).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
    mock.finish();
}

#[tokio::test]
async fn no_instances_is_complete_empty_result() {
    let mock = machine([list().json(NONE)]).await;
    let answer = mock.resolve(QUERY).await.unwrap();
    assert!(answer.contacts.is_empty() && answer.is_complete());
}

#[tokio::test]
async fn unreadable_zone_is_one_gap() {
    let text = include_str!("failing_zones.json");
    let mock = machine([list().json(text)]).await;
    let answer = mock.resolve(QUERY).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.132.0.2"]);
    assert_eq!(parts(&answer), ["zone us-east1-c", "zone us-west4-a"]);
    let message = answer.gaps[0].error.to_string();
    assert!(message.contains("is not reachable"), "{message}");
}

#[tokio::test]
async fn tag_prefix_does_not_match() {
    let old = TWO_ZONES.replacen(
        r#""items": ["consul", "ssh"]"#,
        r#""items": ["consul-old"]"#,
        1,
    );
    let mock = machine([list().json(&old)]).await;
    let answer = mock.resolve(QUERY).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.128.0.4"]);
    let reason = "does not have exactly the tag `consul`";
    assert_eq!(answer.seen[0].0.dropped.as_deref(), Some(reason));
}
