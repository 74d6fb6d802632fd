//! Managed instance groups by name.

use super::{contact_list, list_of, machine, parts};
use crate::Kind;
use crate::tests::mock::Exchange;

fn find() -> Exchange {
    let fields = "kind%2CnextPageToken%2Cunreachables%2Cwarning%2Citems%2F*%2Fwarning%2Citems%2F*%2FinstanceGroupManagers%28name%29";
    Exchange::get(&format!(
        "/compute/v1/projects/my-project-1/aggregated/instanceGroupManagers?maxResults=500&returnPartialSuccess=true&fields={fields}&filter=name%3D%22web%22"
    ))
    .header("authorization", "Bearer of-md")
}

fn managed(scope: &str, rest: &str) -> Exchange {
    Exchange::post(&format!(
        "/compute/v1/projects/my-project-1/{scope}/instanceGroupManagers/web/listManagedInstances?maxResults=500&fields=managedInstances%2Finstance%2CnextPageToken{rest}"
    ))
    .header("authorization", "Bearer of-md")
    .body("")
}

fn members(names: &[&str], next: &str) -> String {
    let url = |name: &&str| {
        format!(
            r#"{{"instance":"https://www.googleapis.com/compute/v1/projects/my-project-1/{name}"}}"#
        )
    };
    let list: Vec<String> = names.iter().map(url).collect();
    format!(r#"{{"managedInstances":[{}]{next}}}"#, list.join(","))
}

const FOUND: &str = r#"{"kind":"compute#instanceGroupManagerAggregatedList","items":{
    "regions/europe-west1":{"instanceGroupManagers":[{"name":"web"}]},
    "zones/us-central1-a":{"instanceGroupManagers":[{"name":"web"}]},
    "zones/us-central1-b":{"warning":{"code":"NO_RESULTS_ON_PAGE","message":"none"}}}}"#;

#[tokio::test]
async fn group_is_found_in_zones_and_regions() {
    let mock = machine([
        find().json(FOUND),
        managed("regions/europe-west1", "").json(&members(
            &["zones/europe-west1-b/instances/server-2"],
            r#","nextPageToken":"t""#,
        )),
        managed("regions/europe-west1", "&pageToken=t")
            .json(&members(&["zones/europe-west1-b/instances/server-1"], "")),
        // It has the name of an instance, but is in another zone.
        managed("zones/us-central1-a", "")
            .json(&members(&["zones/us-central1-b/instances/server-3"], "")),
        list_of("my-project-1", "").json(super::TWO_ZONES),
    ])
    .await;
    let answer = mock
        .resolve("provider=gce instance_group=web")
        .await
        .unwrap();
    assert_eq!(contact_list(&answer), ["10.132.0.2"]);
    let reason: Vec<Option<&str>> = answer
        .seen
        .iter()
        .map(|(instance, _)| instance.dropped.as_deref())
        .collect();
    assert_eq!(
        reason,
        [
            None,
            Some("is TERMINATED"),
            Some("is not in the instance group")
        ]
    );
    mock.finish();
}

#[tokio::test]
async fn uncreated_member_is_skipped() {
    let one = FOUND.replace(r#""regions/europe-west1""#, r#""zones/europe-west1-b""#);
    let one = one.replace(
        r#""zones/us-central1-a":{"instanceGroupManagers":[{"name":"web"}]},"#,
        "",
    );
    let member = members(&["zones/europe-west1-b/instances/server-1"], "");
    let member = member.replacen('[', "[{},", 1);
    let mock = machine([
        find().json(&one),
        managed("zones/europe-west1-b", "").json(&member),
        list_of("my-project-1", "").json(super::TWO_ZONES),
    ])
    .await;
    let answer = mock.resolve("provider=gce instance_group=web").await;
    let answer = answer.unwrap();
    assert_eq!(contact_list(&answer), ["10.132.0.2"]);
    assert!(answer.is_complete());
    mock.finish();
}

#[tokio::test]
async fn empty_group_is_empty_and_absent_group_is_error() {
    let one = r#"{"kind":"compute#instanceGroupManagerAggregatedList","items":{
        "zones/z-a":{"instanceGroupManagers":[{"name":"web"}]}}}"#;
    let mock = machine([find().json(one), managed("zones/z-a", "").json("{}")]).await;
    let answer = mock
        .resolve("provider=gce instance_group=web")
        .await
        .unwrap();
    assert!(answer.contacts.is_empty() && answer.is_complete());
    mock.finish();

    let none = r#"{"kind":"compute#instanceGroupManagerAggregatedList"}"#;
    let mock = machine([find().json(none)]).await;
    let error = mock
        .resolve("provider=gce instance_group=web")
        .await
        .unwrap_err();
    assert_eq!(error.kind(), Kind::Absent);
    assert!(
        error.to_string().contains("no managed instance group"),
        "{error}"
    );
}

#[tokio::test]
async fn unreachable_group_scope_is_gap_or_error() {
    let partly = r#"{"kind":"compute#instanceGroupManagerAggregatedList","items":{
        "regions/europe-west1":{"instanceGroupManagers":[{"name":"web"}]}},
        "unreachables":["regions/us-east1"]}"#;
    let member = members(&["zones/europe-west1-b/instances/server-1"], "");
    let mock = machine([
        find().json(partly),
        managed("regions/europe-west1", "").json(&member),
        list_of("my-project-1", "").json(super::TWO_ZONES),
    ])
    .await;
    let answer = mock
        .resolve("provider=gce instance_group=web")
        .await
        .unwrap();
    assert_eq!(
        (contact_list(&answer), parts(&answer)),
        (vec!["10.132.0.2".to_owned()], vec!["region us-east1"])
    );

    let nowhere = r#"{"kind":"compute#instanceGroupManagerAggregatedList","unreachables":["regions/us-east1"]}"#;
    let mock = machine([find().json(nowhere)]).await;
    let error = mock
        .resolve("provider=gce instance_group=web")
        .await
        .unwrap_err();
    assert_eq!(error.kind(), Kind::Unavailable);
}

#[tokio::test]
async fn malformed_group_response_is_error() {
    for (scope, reply) in [
        ("zones/z-a", r#"{"hello":"world"}"#),
        (
            "zones/z-a",
            r#"{"managedInstances":[{"instance":"server-1"}]}"#,
        ),
        ("global", ""),
    ] {
        let actual = format!(
            r#"{{"kind":"compute#instanceGroupManagerAggregatedList","items":{{"{scope}":{{"instanceGroupManagers":[{{"name":"web"}}]}}}}}}"#
        );
        let mock = machine([find().json(&actual), managed(scope, "").json(reply)]).await;
        let error = mock
            .resolve("provider=gce instance_group=web")
            .await
            .unwrap_err();
        assert_eq!(error.kind(), Kind::Answer, "{scope} {reply}: {error}");
    }
}
