//! Reading zones one by one: with a pattern, and if the call for all zones takes too long.

use super::{FIELDS, QUERY, TWO_ZONES, list, machine, parts, shown};
use crate::Kind;
use crate::tests::mock::{Hostile, Take};

const BELOW: &str = "/compute/v1/projects/my-project-1/zones";

fn zones(names: &[&str]) -> Take {
    let items: Vec<String> = names
        .iter()
        .map(|name| format!(r#"{{"name":"{name}"}}"#))
        .collect();
    let target = format!("{BELOW}?maxResults=500&fields=items%2Fname%2CnextPageToken");
    Take::get(&target)
        .header("authorization", "Bearer of-md")
        .json(&format!(r#"{{"items":[{}]}}"#, items.join(",")))
}

fn zone(name: &str) -> Take {
    let (_, fields) = FIELDS.split_once("instances%28").unwrap();
    let target = format!(
        "{BELOW}/{name}/instances?maxResults=500&returnPartialSuccess=true&fields=kind%2CnextPageToken%2Cwarning%2Citems%28{fields}&filter=tags.items%3A%22consul%22"
    );
    Take::get(&target).header("authorization", "Bearer of-md")
}

/// The list of a zone with one instance or none.
fn page(ip: Option<&str>) -> String {
    let one = |ip| {
        format!(
            r#"{{"id":"1","name":"a","status":"RUNNING","tags":{{"items":["consul"]}},"networkInterfaces":[{{"networkIP":"{ip}"}}]}}"#
        )
    };
    let items = ip.map(one).unwrap_or_default();
    format!(r#"{{"kind":"compute#instanceList","items":[{items}]}}"#)
}

const FOUR: [&str; 4] = ["europe-west1-b", "us-east1-b", "us-east1-c", "asia-east1-a"];

#[tokio::test]
async fn only_the_zones_of_a_pattern_are_read() {
    let takes = [
        zones(&FOUR),
        zone("us-east1-b").json(&page(Some("10.0.0.1"))),
    ];
    let tape = machine(takes).await;
    let query = format!("{QUERY} zone_pattern=us-east1-b");
    let answer = tape.resolve(&query).await.unwrap();
    assert_eq!(shown(&answer), ["10.0.0.1"]);
    assert_eq!(answer.contacts[0].zone.as_deref(), Some("us-east1-b"));
    assert!(answer.is_complete());
    tape.finish();

    let tape = machine([zones(&FOUR), zone("us-east1-b").json(&page(None))]).await;
    let answer = tape.resolve(&query).await.unwrap();
    assert_eq!(
        answer.why_empty(&tape.notes).unwrap(),
        "nothing was found in project my-project-1 (from the machine), zones us-east1-b (by `zone_pattern`)"
    );
}

#[tokio::test]
async fn a_zone_that_cannot_be_read_is_a_gap_and_alone_an_error() {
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
        let tape = machine([zones(&FOUR), take]).await;
        let error = tape
            .resolve(&format!("{QUERY} zone_pattern=us-east1-b"))
            .await
            .unwrap_err();
        assert_eq!(error.kind(), kind, "{error}");
    }
}

#[tokio::test]
async fn a_pattern_that_matches_no_zone_is_told_the_nearest_ones() {
    let tape = machine([zones(&FOUR)]).await;
    let query = format!("{QUERY} zone_pattern=eu-west-*");
    let error = tape.resolve(&query).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Absent);
    let told = error.to_string();
    let is_named = told.contains("`zone_pattern` matches none of the 4 zones");
    assert!(is_named && told.contains("us-east1-b"), "{told}");
    tape.finish();
}

#[tokio::test]
async fn many_zones_or_no_right_to_list_them_take_one_call_and_tell_what_the_pattern_leaves_out() {
    let names: Vec<String> = (0..11).map(|n| format!("asia-east{n}-a")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    for first in [zones(&names), zones(&[]).status(403)] {
        let tape = machine([first, list().json(TWO_ZONES)]).await;
        let query = format!("{QUERY} zone_pattern=asia-.*");
        let answer = tape.resolve(&query).await.unwrap();
        let told = answer.why_empty(&tape.notes).unwrap();
        let why = "is in europe-west1-b, which does not match `zone_pattern` (and 1 other)";
        assert!(
            told.starts_with("3 found in project") && told.contains(why),
            "{told}"
        );
        tape.finish();
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_over_all_zones_that_takes_too_long_is_followed_by_one_for_each() {
    let slow = (0..3).map(|_| list().hostile(Hostile::Hang));
    let then = [
        zones(&["us-east1-b"]),
        zone("us-east1-b").json(&page(Some("10.0.0.1"))),
    ];
    let tape = machine(slow.chain(then)).await;
    let answer = tape.resolve_in_time(QUERY).await.unwrap();
    assert_eq!(shown(&answer), ["10.0.0.1"]);
    assert_eq!(parts(&answer), [""; 0]);
    tape.finish();
}
