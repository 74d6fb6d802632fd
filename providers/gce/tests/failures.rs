//! Errors of the API and of the metadata server.

use std::time::Duration;

use super::{FIELDS, QUERY, at_home, contact_list, list, machine, metadata, project, token};
use crate::tests::mock::{BadResponse, Exchange, MockServer, dropped, fate};
use crate::{Kind, Retry};

#[tokio::test(start_paused = true)]
async fn bad_api_response_is_error() {
    for bad_response in BadResponse::ALL {
        let bad = || list().bad_response(bad_response);
        let renewed = (bad_response == BadResponse::Unknown).then(|| token("of-md"));
        let exchanges = std::iter::once(bad())
            .chain(renewed)
            .chain((0..8).map(|_| bad()));
        let mock = machine(exchanges).await;
        let error = mock.resolve(QUERY).await.unwrap_err();
        assert_eq!(
            error.kind(),
            bad_response.kind(),
            "{bad_response:?}: {error}"
        );
        assert!(!format!("{error} {error:?}").contains("of-md"), "{error:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn bad_metadata_response_is_error() {
    let of_project = "project/project-id";
    let of_token = "instance/service-accounts/default/token";
    for bad_response in BadResponse::ALL {
        for path in [of_project, of_token] {
            let bad = || metadata(path).bad_response(bad_response);
            let before = (path == of_token).then(project);
            let exchanges = before.into_iter().chain((0..8).map(|_| bad()));
            let mock = at_home(MockServer::expecting(exchanges).await);
            let error = mock.resolve(QUERY).await.unwrap_err();
            let is_known = match bad_response {
                BadResponse::Unknown | BadResponse::Forbidden => error.kind() == Kind::Credentials,
                _ => error.kind() == bad_response.kind(),
            };
            assert!(is_known, "{bad_response:?} {path}: {error}");
            let is_told = error.to_string().contains("metadata server");
            // The simulated clock advances during pauses but not while a reply hangs, so the lookup
            // may reach its time limit instead.
            assert!(is_told || error.kind() == Kind::Timeout, "{error}");
        }
    }
}

#[tokio::test]
async fn captive_portal_is_not_metadata_server() {
    let captive = |take: Exchange| take.reply_header("metadata-flavor", "None");
    // Everything except the identifying header is as expected.
    let exchanges = [captive(project()), captive(token("of-md")), list()];
    let mock = at_home(MockServer::expecting(exchanges).await);
    let error = mock.resolve(QUERY).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Answer);
    assert!(
        error.to_string().contains("not from a metadata server"),
        "{error}"
    );
    assert_eq!(mock.requests().len(), 1);
}

#[tokio::test]
async fn machine_without_a_service_account_has_no_credentials() {
    let absent = metadata("instance/service-accounts/default/token").status(404);
    let mock = at_home(MockServer::expecting([project(), absent.json("")]).await);
    let error = mock.resolve(QUERY).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials);
    assert!(
        error.to_string().contains("no default service account"),
        "{error}"
    );
}

#[tokio::test]
async fn error_outside_cloud_suggests_credentials_file() {
    let mock = MockServer::expecting([])
        .await
        .with_variables(&[("GCE_METADATA_HOST", "127.0.0.1:1")]);
    let error = mock.resolve(QUERY).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Unavailable);
    assert!(
        error.to_string().contains("set `credentials_file`"),
        "{error}"
    );
}

#[tokio::test]
async fn metadata_request_bypasses_proxy() {
    let mock = at_home(MockServer::expecting([project(), token("of-md")]).await);
    let query = format!("{QUERY} proxy=http://127.0.0.1:1");
    let error = mock.resolve(&query).await.unwrap_err();
    assert_eq!(error.operation(), "instances.aggregatedList");
    mock.finish();
}

fn failure(status: u16, reason: &str) -> String {
    format!(
        r#"{{"error":{{"code":{status},"message":"no","errors":[{{"message":"no","domain":"global","reason":"{reason}"}}]}}}}"#
    )
}

#[tokio::test]
async fn error_reason_determines_kind() {
    for (status, reason, wanted) in [
        (403, "rateLimitExceeded", Kind::Throttled),
        (403, "userRateLimitExceeded", Kind::Throttled),
        (403, "forbidden", Kind::Denied),
        (403, "accessNotConfigured", Kind::Denied),
        (400, "invalid", Kind::Query),
        (404, "notFound", Kind::Absent),
    ] {
        let bad = || list().status(status).json(&failure(status, reason));
        let mock = machine((0..8).map(|_| bad())).await;
        let error = mock.resolve(QUERY).await.unwrap_err();
        assert_eq!(error.kind(), wanted, "{reason}");
    }
}

#[tokio::test]
async fn rate_limit_is_retried() {
    let mock = machine([
        list().status(403).json(&failure(403, "rateLimitExceeded")),
        list().status(403).json(&failure(403, "rateLimitExceeded")),
        list().status(503),
        list().bad_response(BadResponse::Reset),
        list().json(super::TWO_ZONES),
    ])
    .await;
    assert_eq!(contact_list(&mock.resolve(QUERY).await.unwrap()).len(), 2);
    assert!(
        mock.waited() >= Duration::from_secs(1),
        "{:?}",
        mock.waited()
    );
    mock.finish();
}

#[tokio::test]
async fn long_retry_after_is_returned_to_caller() {
    let mock = machine([list().bad_response(BadResponse::Busy)]).await;
    let error = mock.resolve(QUERY).await.unwrap_err();
    assert_eq!(error.retry(), Retry::After(Duration::from_mins(30)));
}

#[tokio::test]
async fn pagination_loop_is_error() {
    let page = r#"{"kind":"compute#instanceAggregatedList","nextPageToken":"t"}"#;
    let target = format!(
        "/compute/v1/projects/my-project-1/aggregated/instances?maxResults=500&returnPartialSuccess=true&fields={FIELDS}&filter=tags.items%3A%22consul%22&pageToken=t"
    );
    let mock = machine([list().json(page), Exchange::get(&target).json(page)]).await;
    let error = mock.resolve(QUERY).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Answer);
    mock.finish();
}

#[tokio::test]
async fn null_values_and_wrong_kind_are_errors() {
    let machine_with = |fields: &str| {
        format!(
            r#"{{"kind":"compute#instanceAggregatedList","items":{{"zones/z":{{"instances":[{{{fields}}}]}}}}}}"#
        )
    };
    for reply in [
        "null".to_owned(),
        r#"{"kind":"compute#instanceList","items":{}}"#.to_owned(),
        r#"{"items":{}}"#.to_owned(),
        r#"{"kind":"compute#instanceAggregatedList","items":[]}"#.to_owned(),
        r#"{"kind":"compute#instanceAggregatedList","items":{"zones/z":null}}"#.to_owned(),
        machine_with(""),
        machine_with(r#""id":"1","name":"a","status":null"#),
        machine_with(r#""id":"1","name":"a","status":"RUNNING","networkInterfaces":[null]"#),
        machine_with(
            r#""id":"1","name":"a","status":"RUNNING","networkInterfaces":[{"networkIP":"x"}]"#,
        ),
    ] {
        let mock = machine([list().json(&reply)]).await;
        let error = mock.resolve(QUERY).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Answer, "{reply}");
    }
}

#[tokio::test]
async fn instance_without_address_is_dropped() {
    let page = r#"{"kind":"compute#instanceAggregatedList","items":{"zones/z":{"instances":[
        {"id":"1","name":"a","status":"RUNNING","tags":{"items":["consul"]},"networkInterfaces":[{"networkIP":""}]},
        {"id":"2","name":"b","status":"RUNNING","tags":{"items":["consul"]},"networkInterfaces":[{"networkIP":"10.0.0.2"}]}]}}}"#;
    let mock = machine([list().json(page)]).await;
    let answer = mock.resolve(QUERY).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.2"]);
    assert_eq!(fate(&answer, "a"), dropped("has no address"));
    assert!(answer.is_complete());
}
