//! Recorded replies in the format of the vendor's documentation, and bad ones.

use std::time::Duration;

use crate::tests::mock::{
    BadResponse, Exchange, MockServer, Treated, assert_states, contact_list, dropped, fate,
};
use crate::{Answer, FakeFiles, Kind, Query, Retry};

const SERVERS_1: &str = include_str!("testdata/servers_1.json");
const SERVERS_2: &str = include_str!("testdata/servers_2.json");
const NETWORKS: &str = include_str!("testdata/networks.json");
const ROBOT: &str = include_str!("testdata/robot.json");

const QUERY: &str = "provider=hetzner label_selector=\"role=server,env!=test\" api_token=hush";
const FIRST: &str = "/v1/servers?per_page=50&label_selector=role%3Dserver%2Cenv%21%3Dtest";

const DEDICATED: &str = "provider=hetzner role=robot robot_user=u robot_password=hush name=db-*";

fn get(target: &str) -> Exchange {
    Exchange::get(target).header("authorization", "Bearer hush")
}

fn both_pages() -> [Exchange; 2] {
    let second = format!("{FIRST}&page=2");
    [get(FIRST).json(SERVERS_1), get(&second).json(SERVERS_2)]
}

async fn two_pages(more: &str) -> Answer {
    let mock = MockServer::expecting(both_pages()).await;
    let answer = mock.resolve(&format!("{QUERY} {more}")).await.unwrap();
    mock.finish();
    answer
}

#[tokio::test]
async fn private_address_is_preferred_to_public() {
    let answer = two_pages("").await;
    assert_eq!(contact_list(&answer), ["10.0.0.2", "131.232.99.2"]);
    let first = &answer.contacts[0];
    assert_eq!(first.instance.as_deref(), Some("42"));
    assert_eq!(first.zone.as_deref(), Some("fsn1"));
    assert_eq!(first.tags["env"], "prod");
    assert_eq!(answer.contacts[1].zone.as_deref(), Some("nbg1"));
}

#[tokio::test]
async fn public_ipv6_network_is_not_address() {
    let answer = two_pages("").await;
    let (_, fate) = answer
        .seen
        .iter()
        .find(|(one, _)| one.label() == "45")
        .unwrap();
    assert_eq!(*fate, dropped("has no address"));
    assert!(answer.is_complete());
}

#[tokio::test]
async fn location_state_and_name_filters_drop_servers() {
    let answer = two_pages("").await;
    assert_eq!(fate(&answer, "server-off"), dropped("is off"));
    let answer = two_pages("location=fsn1 status=running,off").await;
    assert_eq!(contact_list(&answer), ["10.0.0.2", "10.0.0.3"]);
    assert_eq!(fate(&answer, "public-1"), dropped("is not in fsn1"));
    let answer = two_pages("name=server-*").await;
    assert_eq!(contact_list(&answer), ["10.0.0.2"]);
    assert_eq!(fate(&answer, "v6-only"), dropped("does not match `name`"));
}

#[tokio::test]
async fn network_is_chosen_by_name_id_or_range() {
    let by_name = get("/v1/networks?name=peers").json(NETWORKS);
    let mock = MockServer::expecting([by_name].into_iter().chain(both_pages())).await;
    let answer = mock.resolve(&format!("{QUERY} network=peers")).await;
    assert_eq!(contact_list(&answer.unwrap()), ["10.9.0.2"]);
    mock.finish();
    for network in ["4712", "10.9.0.0/16"] {
        let answer = two_pages(&format!("network={network} port=8301")).await;
        assert_eq!(contact_list(&answer), ["10.9.0.2:8301"], "{network}");
        assert_eq!(
            fate(&answer, "public-1"),
            dropped("has no address in the network")
        );
    }
}

#[tokio::test]
async fn unknown_network_is_error() {
    let none = r#"{"networks":[],"meta":{"pagination":{"page":1,"per_page":25,"previous_page":null,"next_page":null,"last_page":1,"total_entries":0}}}"#;
    let mock = MockServer::expecting([get("/v1/networks?name=pears").json(none)]).await;
    let error = mock.resolve(&format!("{QUERY} network=pears")).await;
    assert_eq!(
        error.unwrap_err().to_string(),
        "hetzner: find the network: invalid data (network: pears, reply: the project has no network with this name)"
    );
    mock.finish();
}

#[tokio::test]
async fn pagination_loop_is_error() {
    let circle = SERVERS_2.replace("\"next_page\": null", "\"next_page\": 2");
    let second = format!("{FIRST}&page=2");
    let mock =
        MockServer::expecting([get(FIRST).json(SERVERS_1), get(&second).json(&circle)]).await;
    let error = mock.resolve(QUERY).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Answer);
    mock.finish();
}

#[tokio::test]
async fn only_throttled_page_is_retried() {
    let json = r#"{"error":{"code":"rate_limit_exceeded","message":"limit of 3600 requests per hour reached"}}"#;
    let second = format!("{FIRST}&page=2");
    let exchanges = [
        get(FIRST).json(SERVERS_1),
        get(&second).status(429).json(json),
        get(&second).json(SERVERS_2),
    ];
    let mock = MockServer::expecting(exchanges).await;
    let answer = mock.resolve(QUERY).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.2", "131.232.99.2"]);
    mock.finish();
}

#[tokio::test]
async fn token_comes_from_file_or_environment() {
    let none = r#"{"servers":[],"meta":{"pagination":{"page":1,"per_page":50,"previous_page":null,"next_page":null,"last_page":1,"total_entries":0}}}"#;
    let with = |token: &str| {
        let all = Exchange::get("/v1/servers?per_page=50");
        all.header("authorization", token).json(none)
    };
    let mock = MockServer::expecting([with("Bearer of-file"), with("Bearer of-variable")]).await;
    let mock = mock
        .with_files(FakeFiles::default().with("/run/token", "of-file\n"))
        .with_variables(&[("HCLOUD_TOKEN", "of-variable")]);
    for more in ["api_token_file=/run/token", ""] {
        let answer = mock.resolve(&format!("provider=hetzner {more}")).await;
        let answer = answer.unwrap();
        assert!(answer.contacts.is_empty() && answer.is_complete());
    }
    let mock = mock.with_variables(&[]);
    let error = mock.resolve("provider=hetzner").await.unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials);
    mock.finish();
}

#[tokio::test]
async fn robot_finds_ready_servers_by_name() {
    let one = || Exchange::get("/server").header("authorization", "Basic dTpodXNo");
    let mock = MockServer::expecting([one().json(ROBOT), one().json(ROBOT)]).await;
    let answer = mock.resolve(DEDICATED).await.unwrap();
    assert_eq!(
        contact_list(&answer),
        ["123.123.123.123", "123.123.123.124"]
    );
    assert_eq!(answer.contacts[0].zone.as_deref(), Some("nbg1"));
    assert_eq!(fate(&answer, "db-3"), dropped("is in process"));
    assert_eq!(fate(&answer, "db-4"), dropped("is cancelled"));
    assert_eq!(fate(&answer, "mail"), dropped("does not match `name`"));
    assert!(answer.is_complete());
    let answer = mock.resolve(&format!("{DEDICATED} location=fsn1")).await;
    assert_eq!(contact_list(&answer.unwrap()), ["123.123.123.124"]);
    mock.finish();
}

#[tokio::test]
async fn robot_404_is_empty_result() {
    let none = r#"{"error":{"status":404,"code":"SERVER_NOT_FOUND","message":"No server found"}}"#;
    let one = |status, json| Exchange::get("/server").status(status).json(json);
    let mock = MockServer::expecting([one(404, none), one(404, "{}")]).await;
    let answer = mock.resolve(DEDICATED).await.unwrap();
    assert!(answer.contacts.is_empty() && answer.is_complete());
    let error = mock.resolve(DEDICATED).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Answer);
    mock.finish();
}

#[tokio::test]
async fn robot_is_paced_and_backs_off_after_failed_login() {
    let minutes = |minutes| Retry::After(Duration::from_mins(minutes));
    let busy = r#"{"error":{"status":403,"code":"RATE_LIMIT_EXCEEDED","message":"rate limit exceeded","max_request":200,"interval":1200}}"#;
    let wrong = r#"{"error":{"status":401,"code":"UNAUTHORIZED","message":"Unauthorized"}}"#;
    for (query, target, status, json, retry) in [
        (DEDICATED, "/server", 403, busy, minutes(20)),
        (DEDICATED, "/server", 401, wrong, minutes(15)),
        (QUERY, FIRST, 401, wrong, Retry::Backoff),
    ] {
        let mock = MockServer::expecting([Exchange::get(target).status(status).json(json)]).await;
        let error = mock.resolve(query).await.unwrap_err();
        assert_eq!(error.retry(), retry, "{query}: {error}");
        mock.finish();
    }
    let pace = |query| crate::pace(&Query::parse(query).unwrap()).interval;
    assert_eq!(pace(DEDICATED), Duration::from_mins(1));
    assert_eq!(pace(QUERY), Duration::ZERO);
    let missing = DEDICATED.replace("robot_password=hush", "robot_password_file=/gone");
    let mock = MockServer::expecting([]).await;
    let error = mock.resolve(&missing).await.unwrap_err();
    assert_eq!(
        (error.kind(), error.retry()),
        (Kind::Credentials, Retry::Backoff)
    );
}

#[test]
fn keys_of_the_other_role_are_refused() {
    for wrong in [
        "role=cloud",
        "status=ready",
        "robot_user=u",
        "role=robot robot_user=u",
        "role=robot name=* label_selector=a",
        "role=robot name=* api_token=t",
    ] {
        let text = format!("provider=hetzner {wrong}");
        assert!(Query::parse(&text).is_err(), "{wrong}");
    }
    for good in [QUERY, DEDICATED] {
        let rendered = Query::parse(good).unwrap().to_string();
        assert!(!rendered.contains("hush"), "{rendered}");
    }
}

#[tokio::test(start_paused = true)]
async fn bad_response_is_error() {
    for bad_response in BadResponse::ALL {
        for query in [QUERY, DEDICATED] {
            let mock = MockServer::always(bad_response).await;
            let error = mock.resolve(query).await.unwrap_err();
            assert_eq!(
                error.kind(),
                bad_response.kind(),
                "{bad_response:?}: {error}"
            );
            assert!(!format!("{error} {error:?}").contains("hush"), "{error:?}");
        }
    }
}

/// `ServerStatus` in hcloud-go.
#[test]
fn every_state_of_the_vendor_is_mapped() {
    assert_states(
        &super::keys::STATES,
        &[
            (Treated::Joined, "migrating, running, unknown"),
            (Treated::Starting, "initializing, rebuilding, starting"),
            (Treated::Stopped, "off, stopping"),
            (Treated::Gone, "deleting"),
        ],
    );
}

/// The values of `status` in the documentation of Robot's web service.
#[test]
fn every_state_of_robot_is_mapped() {
    assert_states(
        &super::robot::STATES,
        &[
            (Treated::Joined, "ready"),
            (Treated::Starting, "in process"),
        ],
    );
}
