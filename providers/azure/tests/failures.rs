//! Errors of the API, the login service and the metadata service.

use super::{
    MACHINES, NICS, NONE, SUBSCRIPTION, azure, get, machines, machines_path, nic, nics, nics_path,
    power, query, token,
};
use crate::tests::mock::{BadResponse, Exchange, MockServer, dropped, fate};
use crate::{Kind, Retry};

/// The same bad reply for every attempt, with the new login that follows a refused token.
fn over_and_over(bad_response: BadResponse, of: impl Fn() -> Exchange) -> Vec<Exchange> {
    let bad = || of().bad_response(bad_response);
    let renewed = (bad_response == BadResponse::Unknown).then(|| token("of-login"));
    let exchanges = std::iter::once(bad()).chain(renewed);
    exchanges.chain((0..8).map(|_| bad())).collect()
}

/// The lookup fails with the right kind of error, and shows no secret.
async fn fails_as(bad_response: BadResponse, mock: &MockServer) {
    let error = mock.resolve(&query("")).await.unwrap_err();
    assert_eq!(
        error.kind(),
        bad_response.kind(),
        "{bad_response:?}: {error}"
    );
    let message = format!("{error} {error:?}");
    let is_secret = message.contains("hush") || message.contains("of-login");
    assert!(!is_secret, "{message}");
}

#[tokio::test(start_paused = true)]
async fn bad_rest_response_is_error() {
    for bad_response in BadResponse::ALL {
        let mock = azure(over_and_over(bad_response, nics)).await;
        fails_as(bad_response, &mock).await;
    }
}

#[tokio::test(start_paused = true)]
async fn bad_sdk_response_is_error() {
    for bad_response in BadResponse::ALL {
        let exchanges = over_and_over(bad_response, machines);
        // The tag is only on a machine, so without the list of machines nothing is found.
        let mock = azure(std::iter::once(nics().json(NONE)).chain(exchanges)).await;
        fails_as(bad_response, &mock).await;
    }
}

#[tokio::test(start_paused = true)]
async fn bad_login_response_is_error() {
    for bad_response in BadResponse::ALL {
        let mock = MockServer::always(bad_response).await;
        let url = mock.url();
        let mock = mock.with_variables(&[
            ("AZURE_AUTHORITY_HOST", &url),
            ("AZURE_POD_IDENTITY_AUTHORITY_HOST", &url),
        ]);
        let by_machine =
            format!("provider=azure tag_name=role tag_value=server subscription_id={SUBSCRIPTION}");
        for query in [query(""), by_machine] {
            let error = mock.resolve(&query).await.unwrap_err();
            let is_known = match bad_response {
                BadResponse::Unknown | BadResponse::Forbidden => error.kind() == Kind::Credentials,
                _ => error.kind() == bad_response.kind(),
            };
            assert!(is_known, "{bad_response:?}: {error}");
            assert!(!format!("{error} {error:?}").contains("hush"), "{error:?}");
        }
    }
}

#[tokio::test]
async fn link_to_other_host_is_not_followed() {
    for link in [
        "http://127.0.0.2:9/next",
        "https://{addr}/next",
        "//evil.example/next",
    ] {
        let page = format!(r#"{{"value":[],"nextLink":"{link}"}}"#);
        let ours = azure([nics().json(&page)]).await;
        let theirs = azure([nics().json(NONE), machines().json(&page)]).await;
        for (mock, calls) in [(ours, 2), (theirs, 3)] {
            let error = mock.resolve(&query("")).await.unwrap_err();
            assert_eq!(error.kind(), Kind::Answer, "{link}: {error}");
            assert!(
                error.to_string().contains("another server"),
                "{link}: {error}"
            );
            assert_eq!(mock.requests().len(), calls, "{link}");
        }
    }
}

#[tokio::test]
async fn pagination_loop_is_error() {
    let page =
        |n: usize| format!(r#"{{"value":[],"nextLink":"http://{{addr}}/p?n={n}&api-version=x"}}"#);
    let at = |n: usize| get(&format!("/p?n={n}&api-version=x"));
    let circle = [at(1).json(&page(1))];
    let endless: Vec<Exchange> = (1..30).map(|n| at(n).json(&page(n + 1))).collect();
    for exchanges in [circle.to_vec(), endless] {
        let ours = std::iter::once(nics().json(&page(1)));
        let theirs = [nics().json(NONE), machines().json(&page(1))];
        let tapes = [
            azure(ours.chain(exchanges.clone())).await,
            azure(theirs.into_iter().chain(exchanges.clone())).await,
        ];
        for mock in tapes {
            let error = mock.resolve(&query("")).await.unwrap_err();
            let message = error.to_string();
            let is_noticed = message.contains("earlier page") || message.contains("than the limit");
            assert!(is_noticed, "{message}");
            assert!(mock.requests().len() <= mock.limits.pages + 2);
        }
    }
}

#[tokio::test]
async fn sdk_call_retries_throttling_5xx_and_reset() {
    let mock = azure([
        nics().json(NICS),
        machines().status(429).reply_header("retry-after", "2"),
        machines().status(503),
        machines().bad_response(BadResponse::Reset),
        machines().json(MACHINES),
        power().bad_response(BadResponse::Broken),
        power().json(NONE),
    ])
    .await;
    let answer = mock.resolve(&query("addr=private_v4")).await.unwrap();
    assert_eq!(super::contact_list(&answer), ["10.1.0.4", "10.1.0.5"]);
    mock.finish();
}

#[tokio::test]
async fn long_retry_after_is_returned_to_caller() {
    let mock = azure([
        nics().json(NONE),
        machines().bad_response(BadResponse::Busy),
    ])
    .await;
    let error = mock.resolve(&query("")).await.unwrap_err();
    assert!(matches!(error.retry(), Retry::After(_)), "{error}");
}

#[tokio::test]
async fn null_values_do_not_panic() {
    for list in [
        "null",
        r#"{"value":null}"#,
        r#"{"value":[null]}"#,
        r#"{"value":[{"properties":{}}]}"#,
        r#"{"value":[{"id":"/n","properties":{"ipConfigurations":[null]}}]}"#,
        r#"{"value":[{"id":"/n","properties":{"ipConfigurations":[{"properties":{"privateIPAddress":"x"}}]}}]}"#,
    ] {
        let mock = azure([nics().json(list), machines().json(NONE)]).await;
        let error = mock.resolve(&query("")).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Answer, "{list}");
    }
    for list in [
        "null",
        r#"{"value":null}"#,
        r#"{"value":[null]}"#,
        r#"{"value":[{}]}"#,
    ] {
        let mock = azure([nics().json(NONE), machines().json(list)]).await;
        let error = mock.resolve(&query("")).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Answer, "{list}");
    }
    let bare = r#"{"value":[{"id":"/n","tags":{"role":"server"},"properties":{"virtualMachine":{"id":"/m"},"primary":true,"ipConfigurations":[{}]}}]}"#;
    let mock = azure([
        nics().json(&with_last(bare, &nic(2))),
        machines().json(NONE),
    ])
    .await;
    let answer = mock.resolve(&query("")).await.unwrap();
    assert_eq!(super::contact_list(&answer), ["10.0.0.2"]);
    assert_eq!(fate(&answer, "m"), dropped("has no address"));
}

#[tokio::test]
async fn null_interface_properties_are_ignored() {
    let odd = r#"{"value":[{"id":"/n","properties":{"ipConfigurations":[{"properties":null}]}}]}"#;
    let mock = azure([nics().json(&with_last(odd, &nic(2))), machines().json(NONE)]).await;
    let answer = mock.resolve(&query("")).await.unwrap();
    assert_eq!(super::contact_list(&answer), ["10.0.0.2"]);
    assert!(answer.is_complete());
}

#[tokio::test]
async fn malformed_machine_costs_no_other_address() {
    let mut list: serde_json::Value = serde_json::from_str(MACHINES).unwrap();
    let all = list["value"].as_array_mut().unwrap();
    all[1]["properties"]["storageProfile"] = serde_json::json!({"osDisk": {"diskSizeGB": "big"}});
    all.push(serde_json::json!({"id": "/odd", "zones": 1, "properties": []}));
    all.push(serde_json::Value::Null);
    let mock = azure([
        nics().json(NICS),
        machines().json(&list.to_string()),
        power().json(super::POWER),
    ])
    .await;
    let answer = mock.resolve(&query("")).await.unwrap();
    assert_eq!(
        super::contact_list(&answer),
        ["10.1.0.4", "10.1.0.5", "fd00:1::4"]
    );
    assert!(answer.is_complete());
}

/// Adds an entry to a list.
fn with_last(list: &str, entry: &str) -> String {
    let open = list.strip_suffix("]}").unwrap();
    format!("{open},{entry}]}}")
}

#[tokio::test]
async fn endpoint_path_applies_to_sdk_and_rest_calls() {
    let below = |path: fn(&str) -> String| get(&format!("/arm{}", path(SUBSCRIPTION)));
    let next = r#"{"value":[],"nextLink":"http://{addr}/arm/next?api-version=x"}"#;
    let mock = azure([
        below(nics_path).json(NONE),
        below(machines_path).json(next),
        Exchange::get("/arm/next?api-version=x").json(NONE),
    ])
    .await;
    let endpoint = format!("{}/arm", mock.url());
    let query = crate::Query::parse(&format!("{} endpoint={endpoint}", query(""))).unwrap();
    crate::resolve_within(&query, &mock.io(), &mock.limits)
        .await
        .unwrap();
    mock.finish();
}
