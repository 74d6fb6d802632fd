//! Assuming a role, and credentials that expire during a lookup.

use std::sync::atomic::{AtomicU32, Ordering};

use super::cloud::{Cloud, FailureCase, Received, Response, good};
use super::contact_list;
use crate::{Kind, Retry};

const ROLE: &str = "region=eu-west-1,us-east-1 role_arn=arn:aws:iam::210987654321:role/discover \
                    external_id=tenant:7";
const ASSUMED: &str = include_str!("../testdata/assume_role.xml");
const DENIED: &str = include_str!("../testdata/denied_role.xml");
const EXPIRED: &str = include_str!("../testdata/expired.xml");
const PAGES: [&str; 3] = [
    include_str!("../testdata/instances_1.xml"),
    include_str!("../testdata/instances_2.xml"),
    include_str!("../testdata/instances_3.xml"),
];

/// Three pages, for any credentials.
fn pages(asked: &Received) -> Response {
    good(match asked.field("NextToken") {
        "token-1" => PAGES[1],
        "token-2" => PAGES[2],
        _ => PAGES[0],
    })
}

/// Returns new credentials for each call.
fn sts(times: &AtomicU32) -> Response {
    let number = times.fetch_add(1, Ordering::Relaxed) + 1;
    let body = ASSUMED.replace("ASIAROLE1", &format!("ASIAROLE{number}"));
    good(&body.replace("token-of-role-1", &format!("token-of-role-{number}")))
}

#[tokio::test(start_paused = true)]
async fn role_is_assumed_once_for_all_regions() {
    let times = AtomicU32::new(0);
    let cloud = Cloud::new(move |received| match received.action() {
        "AssumeRole" => sts(&times),
        _ => good(PAGES[2]),
    });
    cloud
        .ask(&format!("{ROLE} session_name=web-7"))
        .await
        .unwrap();
    let received = cloud.requests();
    let wanted = ["AssumeRole", "DescribeInstances", "DescribeInstances"];
    assert_eq!(cloud.actions(), wanted);
    let assume = &received[0];
    assert_eq!(assume.host(), "sts.eu-west-1.amazonaws.com");
    assert!(assume.scope().starts_with("AKIDENV/"), "{}", assume.scope());
    assert!(
        assume.scope().ends_with("/eu-west-1/sts"),
        "{}",
        assume.scope()
    );
    let arn = "arn%3Aaws%3Aiam%3A%3A210987654321%3Arole%2Fdiscover";
    assert_eq!(assume.field("RoleArn"), arn);
    assert_eq!(assume.field("ExternalId"), "tenant%3A7");
    assert_eq!(assume.field("RoleSessionName"), "web-7");
    for call in &received[1..] {
        assert!(call.scope().starts_with("ASIAROLE1/"), "{}", call.scope());
        assert_eq!(call.header("x-amz-security-token"), "token-of-role-1");
    }
}

#[tokio::test(start_paused = true)]
async fn role_session_has_default_name() {
    let cloud = Cloud::new(|received| match received.action() {
        "AssumeRole" => good(ASSUMED),
        _ => good(PAGES[2]),
    });
    let role = "region=eu-west-1 role_arn=arn:aws:iam::1:role/a";
    cloud.ask(role).await.unwrap();
    let received = cloud.requests();
    assert_eq!(received[0].field("RoleSessionName"), "quorate");
    assert!(
        !received[0].body.contains("ExternalId"),
        "{}",
        received[0].body
    );
}

#[tokio::test(start_paused = true)]
async fn denied_role_error_includes_vendor_message() {
    let cloud = Cloud::new(|_asked| Response::Status(403, DENIED.to_owned()));
    let error = cloud.ask(ROLE).await.unwrap_err();
    assert_eq!(
        (error.kind(), error.retry()),
        (Kind::Denied, Retry::Backoff)
    );
    assert_eq!(error.operation(), "AssumeRole");
    let text = error.to_string();
    for part in [
        "code: AccessDenied",
        "is not authorized",
        "role: arn:aws:iam::210987654321",
    ] {
        assert!(text.contains(part), "{text}");
    }
    assert_eq!(cloud.requests().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn sts_failures_map_to_kinds() {
    let rows: [FailureCase; 6] = [
        (|| Response::Hang, Kind::Timeout),
        (|| Response::Refuse, Kind::Unavailable),
        (|| Response::Status(503, String::new()), Kind::Unavailable),
        (
            || Response::Status(403, DENIED.replace("AccessDenied", "ExpiredToken")),
            Kind::Credentials,
        ),
        (
            || Response::Status(400, DENIED.replace("AccessDenied", "Throttling")),
            Kind::Throttled,
        ),
        (|| good("<html>Log in</html>"), Kind::Answer),
    ];
    for (play, kind) in rows {
        let cloud = Cloud::new(move |_asked| play());
        let error = cloud.ask(ROLE).await.unwrap_err();
        assert_eq!(error.kind(), kind, "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn truncated_sts_response_is_error() {
    for end in [
        "<SecretAccessKey>",
        "<SessionToken>",
        "</AssumeRoleResponse>",
    ] {
        let cloud = Cloud::new(move |_asked| good(ASSUMED.split_once(end).unwrap().0));
        let error = cloud.ask(ROLE).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Answer, "{error}");
        assert!(
            !format!("{error} {error:?}").contains("secret-of-role"),
            "{error:?}"
        );
        assert_eq!(cloud.requests().len(), 1);
    }
}

/// Three pages for credentials from this number on. Earlier ones expire after the first page.
fn expiring(good_from: u32) -> Cloud {
    let times = AtomicU32::new(0);
    Cloud::new(move |asked| {
        if asked.action() == "AssumeRole" {
            return sts(&times);
        }
        let number = asked.signer().strip_prefix("ASIAROLE").unwrap();
        let number: u32 = number.parse().unwrap();
        if number < good_from && !asked.field("NextToken").is_empty() {
            return Response::Status(400, EXPIRED.to_owned());
        }
        pages(asked)
    })
}

const ONE_REGION: &str = "region=eu-west-1 role_arn=arn:aws:iam::210987654321:role/discover";

#[tokio::test(start_paused = true)]
async fn expired_credentials_are_renewed_between_pages() {
    let cloud = expiring(2);
    let answer = cloud.ask(ONE_REGION).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1", "10.0.0.5"]);
    assert!(answer.is_complete());
    let calls: Vec<(String, String)> = cloud
        .requests()
        .iter()
        .map(|asked| {
            (
                asked.signer().to_owned(),
                asked.field("NextToken").to_owned(),
            )
        })
        .collect();
    let wanted = [
        ("AKIDENV", ""),
        ("ASIAROLE1", ""),
        ("ASIAROLE1", "token-1"),
        ("AKIDENV", ""),
        ("ASIAROLE2", "token-1"),
        ("ASIAROLE2", "token-2"),
    ];
    assert_eq!(
        calls,
        wanted.map(|(who, what)| (who.to_owned(), what.to_owned()))
    );
}

#[tokio::test(start_paused = true)]
async fn second_credential_rejection_gives_partial_result() {
    let cloud = expiring(9);
    let answer = cloud.ask(ONE_REGION).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1"]);
    let [gap] = answer.gaps.try_into().unwrap();
    assert_eq!(
        (gap.error.kind(), gap.error.retry()),
        (Kind::Credentials, Retry::Backoff)
    );
    assert!(
        gap.error.to_string().contains("Request has expired"),
        "{}",
        gap.error
    );
    assert_eq!(cloud.requests().len(), 5);
}

#[tokio::test(start_paused = true)]
async fn static_key_pair_is_not_retried() {
    let cloud = Cloud::new(|asked| match asked.field("NextToken") {
        "" => pages(asked),
        _ => Response::Status(400, EXPIRED.to_owned()),
    });
    let answer = cloud.ask("region=eu-west-1").await.unwrap();
    assert_eq!(answer.gaps.len(), 1);
    assert_eq!(cloud.requests().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn only_running_instances_are_kept_across_pages() {
    let cloud = Cloud::new(pages);
    let answer = cloud.ask("region=eu-west-1").await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1", "10.0.0.5"]);
    assert_eq!((answer.seen.len(), cloud.requests().len()), (6, 3));
    let answer = cloud
        .ask("region=eu-west-1 addr_type=public_v6")
        .await
        .unwrap();
    assert_eq!(contact_list(&answer), ["2001:db8::1", "2001:db8::5"]);
}
