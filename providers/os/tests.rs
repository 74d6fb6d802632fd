//! Recorded replies in the format of `OpenStack`'s API documentation.

use crate::tests::mock::{
    Exchange, MockServer, Treated, assert_states, contact_list, dropped, fate,
};
use crate::{Answer, Kind, Query, ResolveError};

const TOKEN: &str = include_str!("testdata/token.json");
const SERVERS_1: &str = include_str!("testdata/servers_1.json");
const SERVERS_2: &str = include_str!("testdata/servers_2.json");

const QUERY: &str = "provider=os tag_key=role tag_value=server";
const USER: &str = "user_name=u password=hush project_id=p";
const LAST: &str = "9e5476bd-a4ec-4653-93d6-72c93aa682ba";

fn login(body: &str) -> Exchange {
    let take = Exchange::post("/v3/auth/tokens").body(body).status(201);
    take.reply_header("x-subject-token", "t0k").json(TOKEN)
}

fn by_password() -> Exchange {
    login(
        r#"{"auth":{"identity":{"methods":["password"],"password":{"user":{"domain":{"id":"default"},"name":"u","password":"hush"}}},"scope":{"project":{"id":"p"}}}}"#,
    )
}

fn list(below: &str) -> [Exchange; 2] {
    let take = |target: &str| Exchange::get(target).header("x-auth-token", "t0k");
    let first = format!("/{below}/v2.1/servers/detail?limit=1000");
    let second = format!("{first}&marker={LAST}");
    [take(&first).json(SERVERS_1), take(&second).json(SERVERS_2)]
}

async fn answer(keys: &str, login: Exchange, below: &str) -> Result<Answer, ResolveError> {
    let mock = MockServer::expecting([login].into_iter().chain(list(below))).await;
    let outcome = mock.resolve(&format!("{QUERY} {keys}")).await;
    if outcome.is_ok() {
        mock.finish();
    }
    outcome
}

#[tokio::test]
async fn password_login_lists_servers_of_region() {
    let keys = format!("{USER} region=RegionOne");
    let actual = answer(&keys, by_password(), "compute").await.unwrap();
    assert_eq!(contact_list(&actual), ["10.0.0.32", "51.75.0.4"]);
    assert_eq!(fate(&actual, "herp2"), dropped("is ERROR"));
    assert_eq!(fate(&actual, "derp"), dropped("lacks the metadata pair"));
    let keys = format!("{USER} region=RegionTwo network=Ext-Net addr=public_v6");
    let actual = answer(&keys, by_password(), "two").await.unwrap();
    assert_eq!(contact_list(&actual), ["2001:41d0:303::4"]);
}

#[tokio::test]
async fn application_credential_needs_no_project() {
    let body = r#"{"auth":{"identity":{"application_credential":{"id":"a","secret":"hush"},"methods":["application_credential"]}}}"#;
    let keys = "application_credential_id=a application_credential_secret=hush region=RegionOne";
    let actual = answer(keys, login(body), "compute").await.unwrap();
    assert_eq!(actual.contacts.len(), 2);
}

#[tokio::test]
async fn unknown_region_is_retried_and_names_the_known_ones() {
    let keys = format!("{USER} region=RegionThree");
    let error = answer(&keys, by_password(), "compute").await.unwrap_err();
    assert_eq!(error.kind(), Kind::Absent, "{error}");
    assert!(
        error.to_string().contains("RegionOne, RegionTwo"),
        "{error}"
    );
    let empty = by_password().json(r#"{"token":{"catalog":[]}}"#);
    assert_eq!(
        answer(USER, empty, "compute").await.unwrap_err().kind(),
        Kind::Absent
    );
}

#[tokio::test]
async fn default_is_the_first_endpoint_of_region_one() {
    for token in [TOKEN.to_owned(), TOKEN.replace("RegionTwo", "RegionOne")] {
        let actual = answer(USER, by_password().json(&token), "compute").await;
        assert_eq!(actual.unwrap().contacts.len(), 2);
    }
}

/// The body of the login request with these keys and variables.
async fn login_body(keys: &str, variables: &str) -> String {
    let variables: Vec<_> = variables
        .split(' ')
        .filter_map(|one| one.split_once('='))
        .collect();
    let mock = MockServer::expecting([Exchange::post("/v3/auth/tokens").status(401)]).await;
    let mock = mock.with_variables(&variables);
    mock.resolve(&format!("{QUERY} {keys}")).await.unwrap_err();
    mock.requests()
        .into_iter()
        .map(|asked| asked.body)
        .collect()
}

#[tokio::test]
async fn query_overrides_variables_of_alternative_keys() {
    let variables = "OS_PROJECT_ID=other OS_DOMAIN_ID=other OS_USERNAME=other OS_PASSWORD=other \
                     OS_APPLICATION_CREDENTIAL_ID=other OS_APPLICATION_CREDENTIAL_SECRET=other";
    for keys in ["user_name=u password=p", "username=u password=p", "token=t"] {
        let body = login_body(
            &format!("{keys} project_name=prod domain_name=d"),
            variables,
        )
        .await;
        assert!(body.contains("prod") && !body.contains("other"), "{body}");
    }
    // Another user's password is not tried.
    assert_eq!(login_body("user_name=u", variables).await, "");
    assert!(
        login_body("user_name=u", "OS_PASSWORD=hush")
            .await
            .contains("hush")
    );
}

#[tokio::test]
async fn variables_of_an_openrc_file_are_read() {
    let rows = [
        (
            "OS_TOKEN=t OS_TENANT_ID=prod",
            r#""scope":{"project":{"id":"prod"}}"#,
        ),
        (
            "OS_TOKEN=t OS_TENANT_NAME=prod OS_PROJECT_DOMAIN_ID=d",
            r#"{"domain":{"id":"d"},"name":"prod"}"#,
        ),
        (
            "OS_USER_ID=7 OS_PASSWORD=p",
            r#""user":{"id":"7","password":"p"}"#,
        ),
        (
            "OS_USERNAME=u OS_PASSWORD=p OS_USER_DOMAIN_ID=d",
            r#"{"domain":{"id":"d"},"name":"u""#,
        ),
        (
            "OS_USER_ID=7 OS_APPLICATION_CREDENTIAL_NAME=n OS_APPLICATION_CREDENTIAL_SECRET=s",
            r#"{"name":"n","secret":"s","user":{"id":"7"}}"#,
        ),
    ];
    for (variables, wanted) in rows {
        let body = login_body("", variables).await;
        assert!(body.contains(wanted), "{variables}: {body}");
    }
}

#[tokio::test]
async fn credential_of_another_project_is_refused() {
    let token = r#"{"token":{"project":{"id":"1","name":"staging"}}}"#;
    let login = Exchange::post("/v3/auth/tokens").reply_header("x-subject-token", "t0k");
    let keys = "application_credential_id=a application_credential_secret=hush project_name=prod";
    let error = answer(keys, login.json(token), "").await.unwrap_err();
    assert!(
        error.to_string().contains("project staging, not prod"),
        "{error}"
    );
}

#[tokio::test]
async fn error_includes_compute_fault_message() {
    let list = Exchange::get("/compute/v2.1/servers/detail?limit=1000").status(403);
    let mock = MockServer::expecting([
        by_password(),
        list.json(r#"{"forbidden":{"message":"policy"}}"#),
    ])
    .await;
    let error = mock.resolve(&format!("{QUERY} {USER}")).await.unwrap_err();
    assert!(error.to_string().contains("message: policy"), "{error}");
}

#[test]
fn insecure_and_invalid_keys_are_rejected() {
    let parse = |keys: &str| Query::parse(&format!("{QUERY} {keys}"));
    assert!(parse("insecure=false").is_ok());
    for wrong in [
        "insecure=true",
        "auth_url=https://a/v2.0",
        "user_name=a username=b",
    ] {
        assert!(parse(wrong).is_err(), "{wrong}");
    }
}

#[tokio::test]
async fn wrong_password_delays_retry() {
    let error = answer(USER, by_password().status(401), "compute")
        .await
        .unwrap_err();
    let pause = std::time::Duration::from_mins(5);
    assert_eq!(error.retry(), crate::Retry::After(pause));
}

#[tokio::test]
async fn server_group_is_found_by_one_of_its_members() {
    let groups = format!(r#"{{"server_groups":[{{"members":["x"]}},{{"members":["{LAST}"]}}]}}"#);
    let groups = Exchange::get("/compute/v2.1/os-server-groups").json(&groups);
    let mock =
        MockServer::expecting([by_password(), groups].into_iter().chain(list("compute"))).await;
    let query = format!("provider=os {USER} region=RegionOne group_of={LAST}");
    let actual = mock.resolve(&query).await.unwrap();
    let outside = crate::Fate::Dropped("is not in the group".to_owned());
    let inside = actual.seen.iter().filter(|(_, fate)| *fate != outside);
    assert_eq!(
        inside.map(|(one, _)| one.label()).collect::<Vec<_>>(),
        [LAST]
    );
    mock.finish();
}

/// The server statuses in Nova's API reference.
#[test]
fn every_state_of_the_vendor_is_mapped() {
    assert_states(
        &super::reply::STATES,
        &[
            (
                Treated::Joined,
                "ACTIVE, MIGRATING, PASSWORD, UNKNOWN, VERIFY_RESIZE",
            ),
            (
                Treated::Starting,
                "BUILD, HARD_REBOOT, REBOOT, REBUILD, RESIZE, REVERT_RESIZE",
            ),
            (
                Treated::Stopped,
                "ERROR, PAUSED, RESCUE, SHELVED, SHELVED_OFFLOADED, SHUTOFF, SOFT_DELETED, \
                 SUSPENDED",
            ),
            (Treated::Gone, "DELETED"),
        ],
    );
}
