//! Reading zones one by one: with a pattern, and if the call for all zones takes too long.

use super::{FIELDS, QUERY, TWO_ZONES, contact_list, list, machine, parts};
use crate::Kind;
use crate::tests::mock::{BadResponse, Exchange};

const BELOW: &str = "/compute/v1/projects/my-project-1/zones";

fn zones(names: &[&str]) -> Exchange {
    let items: Vec<String> = names
        .iter()
        .map(|name| format!(r#"{{"name":"{name}"}}"#))
        .collect();
    let target = format!("{BELOW}?maxResults=500&fields=items%2Fname%2CnextPageToken");
    Exchange::get(&target)
        .header("authorization", "Bearer of-md")
        .json(&format!(r#"{{"items":[{}]}}"#, items.join(",")))
}

fn zone(name: &str) -> Exchange {
    let (_, fields) = FIELDS.split_once("instances%28").unwrap();
    let target = format!(
        "{BELOW}/{name}/instances?maxResults=500&returnPartialSuccess=true&fields=kind%2CnextPageToken%2Cwarning%2Citems%28{fields}&filter=tags.items%3A%22consul%22"
    );
    Exchange::get(&target).header("authorization", "Bearer of-md")
}

/// The list of a zone with one instance or none.
fn page(ip: Option<&str>) -> String {
    let one = |ip| {
        format!(
            r#"{{"id":"1","name":"a","status":"RUNNING","tags":{{"items":["consul"]}},"networkInterfaces":[{{"networkIP":"{ip}"}}]}}"#
        )
    };
    let items = ip.map_or_default(one);
    format!(r#"{{"kind":"compute#instanceList","items":[{items}]}}"#)
}

const FOUR: [&str; 4] = ["europe-west1-b", "us-east1-b", "us-east1-c", "asia-east1-a"];

#[tokio::test]
async fn only_matching_zones_are_read() {
    let exchanges = [
        zones(&FOUR),
        zone("us-east1-b").json(&page(Some("10.0.0.1"))),
    ];
    let mock = machine(exchanges).await;
    let query = format!("{QUERY} zone_pattern=us-east1-b");
    let answer = mock.resolve(&query).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1"]);
    assert_eq!(answer.contacts[0].zone.as_deref(), Some("us-east1-b"));
    assert!(answer.is_complete());
    mock.finish();

    let mock = machine([zones(&FOUR), zone("us-east1-b").json(&page(None))]).await;
    let answer = mock.resolve(&query).await.unwrap();
    assert_eq!(
        answer.why_empty(&mock.notes).unwrap(),
        "nothing was found in project my-project-1 (from the machine), zones us-east1-b (by `zone_pattern`)"
    );
}

#[tokio::test]
async fn unreadable_zone_is_gap_or_error() {
    let unreachable = r#"{"kind":"compute#instanceList","warning":{"code":"UNREACHABLE","message":"it is down"}}"#;
    let denied = r#"{"error":{"code":403,"message":"no","errors":[{"reason":"forbidden"}]}}"#;
    for (take, kind) in [
        (zone("us-east1-b").json(unreachable), Kind::Unavailable),
        (zone("us-east1-b").status(403).json(denied), Kind::Denied),
        (zone("us-east1-b").json(r#"{"items":[]}"#), Kind::Answer),
        (
            zone("us-east1-b").json(r#"{"kind":"compute#zoneList"}"#),
            Kind::Answer,
        ),
    ] {
        let mock = machine([zones(&FOUR), take]).await;
        let error = mock
            .resolve(&format!("{QUERY} zone_pattern=us-east1-b"))
            .await
            .unwrap_err();
        assert_eq!(error.kind(), kind, "{error}");
    }
}

#[tokio::test]
async fn unmatched_zone_pattern_suggests_similar_zones() {
    let mock = machine([zones(&FOUR)]).await;
    let query = format!("{QUERY} zone_pattern=eu-west-*");
    let error = mock.resolve(&query).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Absent);
    let message = error.to_string();
    let is_named = message.contains("`zone_pattern` matches none of the 4 zones");
    assert!(is_named && message.contains("us-east1-b"), "{message}");
    mock.finish();
}

#[tokio::test]
async fn many_zones_or_denied_list_use_aggregated_call() {
    let names: Vec<String> = (0..11).map(|n| format!("asia-east{n}-a")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    for first in [zones(&names), zones(&[]).status(403)] {
        let mock = machine([first, list().json(TWO_ZONES)]).await;
        let query = format!("{QUERY} zone_pattern=asia-.*");
        let answer = mock.resolve(&query).await.unwrap();
        let message = answer.why_empty(&mock.notes).unwrap();
        let reason = "is in europe-west1-b, which does not match `zone_pattern` (and 1 other)";
        assert!(
            message.starts_with("3 found in project") && message.contains(reason),
            "{message}"
        );
        mock.finish();
    }
}

#[tokio::test(start_paused = true)]
async fn aggregated_timeout_falls_back_to_single_zones() {
    let slow = (0..3).map(|_| list().bad_response(BadResponse::Hang));
    let then = [
        zones(&["us-east1-b"]),
        zone("us-east1-b").json(&page(Some("10.0.0.1"))),
    ];
    let mock = machine(slow.chain(then)).await;
    let answer = mock.resolve_in_time(QUERY).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1"]);
    assert_eq!(parts(&answer), [""; 0]);
    mock.finish();
}
