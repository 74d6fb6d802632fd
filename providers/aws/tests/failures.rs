//! Errors that a lookup survives, and replies that it rejects.

use std::error::Error as _;
use std::time::Duration;

use tokio::task::JoinSet;

use super::cloud::{Cloud, Response};
use super::ec2::Fault;
use super::{THREE, ask, contact_list, io, query, three};
use crate::{Environment, FakeDns, Io, Kind, Limits, Retry, resolve, resolve_within};

const fn error(status: u16, code: &'static str) -> Fault {
    Fault::Error {
        status,
        code,
        retry_after: None,
    }
}

fn body(text: &str) -> Fault {
    Fault::Body {
        status: 200,
        body: text.as_bytes().to_vec(),
    }
}

#[tokio::test]
async fn lookup_retries_throttling_5xx_and_reset() {
    let ec2 = three().await;
    ec2.fail(2, error(503, "RequestLimitExceeded"));
    ec2.fail(1, error(500, "InternalError"));
    ec2.fail(1, Fault::Reset);
    let answer = ask(&ec2, "").await.unwrap();
    assert_eq!(contact_list(&answer), THREE);
    assert!(answer.is_complete());
    assert_eq!(ec2.requests().len(), 5);
}

#[tokio::test]
async fn plain_429_is_throttling() {
    let ec2 = three().await;
    let plain = Fault::Body {
        status: 429,
        body: b"slow down".to_vec(),
    };
    ec2.fail(2, plain.clone());
    assert_eq!(contact_list(&ask(&ec2, "").await.unwrap()), THREE);
    ec2.fail(usize::MAX, plain);
    assert_eq!(ask(&ec2, "").await.unwrap_err().kind(), Kind::Throttled);
}

#[tokio::test]
async fn retry_after_is_honoured() {
    let ec2 = three().await;
    ec2.fail(
        1,
        Fault::Error {
            status: 503,
            code: "RequestLimitExceeded",
            retry_after: Some(1),
        },
    );
    let io = io();
    let actual = resolve(&query(&ec2, ""), &io).await;
    assert_eq!(contact_list(&actual.unwrap()), THREE);
    assert!(io.clock().elapsed() >= Duration::from_secs(1));
}

#[tokio::test]
async fn retry_after_is_returned_with_final_error() {
    let ec2 = three().await;
    ec2.fail(
        1,
        Fault::Error {
            status: 403,
            code: "UnauthorizedOperation",
            retry_after: Some(7),
        },
    );
    let error = ask(&ec2, "").await.unwrap_err();
    assert_eq!(error.retry(), Retry::After(Duration::from_secs(7)));
}

#[tokio::test(start_paused = true)]
async fn hung_api_times_out() {
    let ec2 = three().await;
    ec2.fail(usize::MAX, Fault::Hang);
    let error = ask(&ec2, "").await.unwrap_err();
    assert_eq!(
        (error.kind(), error.retry()),
        (Kind::Timeout, Retry::Backoff)
    );
    assert!(ec2.requests().len() <= 6);
}

/// Runs in real time, because a paused clock would not wait for the kernel to reset a connection.
#[tokio::test]
async fn persistent_failure_reports_kind_and_retry() {
    let asked_for = |status, seconds| Fault::Error {
        status,
        code: "RequestLimitExceeded",
        retry_after: Some(seconds),
    };
    let after = |seconds| Retry::After(Duration::from_secs(seconds));
    let rows = [
        (Fault::Reset, Kind::Unavailable, Retry::Backoff),
        (
            error(403, "UnauthorizedOperation"),
            Kind::Denied,
            Retry::Backoff,
        ),
        (
            error(403, "RequestExpired"),
            Kind::Credentials,
            Retry::Backoff,
        ),
        (error(503, "Unavailable"), Kind::Unavailable, Retry::Backoff),
        (asked_for(503, 5), Kind::Throttled, after(5)),
        (asked_for(503, 3_600), Kind::Throttled, after(1_800)),
    ];
    for (fault, kind, retry) in rows {
        let ec2 = three().await;
        ec2.fail(usize::MAX, fault.clone());
        let actual = ask(&ec2, "").await.unwrap_err();
        assert_eq!(
            (actual.kind(), actual.retry()),
            (kind, retry),
            "{fault:?}: {actual}"
        );
        assert!(ec2.requests().len() <= 6, "{fault:?}");
    }
}

#[tokio::test]
async fn outage_does_not_exhaust_later_retries() {
    let ec2 = three().await;
    ec2.fail(usize::MAX, error(500, "InternalError"));
    let (query, limits) = (query(&ec2, ""), Limits::default());
    let mut outage = JoinSet::new();
    // The SDK's own retry budget holds 500 tokens for the whole process, and each of these errors
    // would take 25.
    for _lookup in 0..21 {
        let query = query.clone();
        outage.spawn(async move { resolve_within(&query, &io(), &limits).await });
    }
    for found in outage.join_all().await {
        assert_eq!(found.unwrap_err().kind(), Kind::Unavailable);
    }
    ec2.heal();
    ec2.fail(1, error(500, "InternalError"));
    assert_eq!(contact_list(&ask(&ec2, "").await.unwrap()), THREE);
}

#[tokio::test]
async fn rejection_reports_code_without_secret() {
    let rows = [
        (403, "UnauthorizedOperation", Kind::Denied, Retry::Backoff),
        (401, "AuthFailure", Kind::Credentials, Retry::Backoff),
        (400, "InvalidParameterValue", Kind::Query, Retry::Never),
    ];
    let ec2 = three().await;
    for (status, code, kind, retry) in rows {
        // The clocks of the lookup and of the simulated API differ, which may explain one such
        // refusal, so it is tried twice.
        let times = if kind == Kind::Credentials { 2 } else { 1 };
        ec2.fail(times, error(status, code));
        let actual = ask(&ec2, "secret_access_key=hush access_key_id=AKID")
            .await
            .unwrap_err();
        assert_eq!((actual.kind(), actual.retry()), (kind, retry), "{code}");
        let text = format!("{actual} {actual:?}");
        assert!(
            text.contains(code) && text.contains("a stand-in says no"),
            "{text}"
        );
        assert!(!text.contains("hush"), "{text}");
    }
}

#[tokio::test]
async fn malformed_response_is_error() {
    let ec2 = three().await;
    let rows = [
        body("<html><body>Please log in</body></html>"),
        body(""),
        body(r#"{"Reservations":[]}"#),
        body("<DescribeRegionsResponse></DescribeRegionsResponse>"),
        body("<DescribeInstancesResponse></DescribeInstancesResponse>"),
        body("<DescribeInstancesResponse/>"),
        body(
            "<DescribeInstancesResponse><reservationSet><item/></reservationSet>\
             </DescribeInstancesResponse>",
        ),
        Fault::Body {
            status: 404,
            body: b"no such page".to_vec(),
        },
        Fault::Half,
        Fault::Circle,
    ];
    for fault in rows {
        let name = format!("{fault:?}");
        let times = if matches!(fault, Fault::Circle) { 2 } else { 1 };
        ec2.fail(times, fault);
        let error = ask(&ec2, "").await.unwrap_err();
        assert_eq!(error.kind(), Kind::Answer, "{name}: {error}");
    }
    assert_eq!(contact_list(&ask(&ec2, "").await.unwrap()), THREE);
}

/// A good reply without instances, filled with spaces up to a size.
fn padded(bytes: usize) -> Fault {
    let mut body = b"<DescribeInstancesResponse><reservationSet/>".to_vec();
    let end = b"</DescribeInstancesResponse>";
    body.resize(bytes - end.len(), b' ');
    body.extend_from_slice(end);
    Fault::Body { status: 200, body }
}

#[tokio::test]
async fn oversized_response_is_not_retried() {
    let ec2 = three().await;
    ec2.fail(1, padded((32 << 20) + 1));
    let error = ask(&ec2, "").await.unwrap_err();
    assert_eq!(error.kind(), Kind::Answer, "{error}");
    assert_eq!(ec2.requests().len(), 1);
}

#[tokio::test]
async fn response_size_limit_is_exact() {
    let ec2 = three().await;
    let limits = Limits {
        body_bytes: 4_096,
        ..Limits::default()
    };
    ec2.fail(1, padded(4_096));
    let actual = resolve_within(&query(&ec2, ""), &io(), &limits).await;
    assert!(actual.unwrap().contacts.is_empty());
    ec2.fail(1, padded(4_097));
    let actual = resolve_within(&query(&ec2, ""), &io(), &limits).await;
    assert_eq!(actual.unwrap_err().kind(), Kind::Answer);
}

#[tokio::test]
async fn too_many_pages_is_error() {
    let ec2 = three().await;
    ec2.set_page_size(1);
    let limits = Limits {
        pages: 2,
        ..Limits::default()
    };
    let actual = resolve_within(&query(&ec2, ""), &io(), &limits).await;
    assert_eq!(actual.unwrap_err().kind(), Kind::Answer);
    let limits = Limits { pages: 3, ..limits };
    let actual = resolve_within(&query(&ec2, ""), &io(), &limits).await;
    assert_eq!(contact_list(&actual.unwrap()), THREE);
}

#[tokio::test]
async fn hung_attempt_is_retried_until_timeout() {
    let ec2 = three().await;
    let limits = Limits {
        deadline: Duration::from_millis(1_500),
        ..Limits::default()
    };
    ec2.fail(1, Fault::Hang);
    let actual = resolve_within(&query(&ec2, ""), &io(), &limits).await;
    assert_eq!(contact_list(&actual.unwrap()), THREE);
    ec2.fail(usize::MAX, Fault::Hang);
    let actual = resolve_within(&query(&ec2, ""), &io(), &limits).await;
    assert_eq!(actual.unwrap_err().kind(), Kind::Timeout);
}

#[tokio::test]
async fn failed_later_page_gives_partial_result() {
    let ec2 = three().await;
    ec2.set_page_size(2);
    // The first page succeeds, and no page after it.
    ec2.fail(1, Fault::Unfiltered);
    ec2.fail(1, error(403, "UnauthorizedOperation"));
    let answer = ask(&ec2, "").await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1", "10.0.0.2"]);
    let kinds: Vec<Kind> = answer.gaps.iter().map(|gap| gap.error.kind()).collect();
    assert_eq!(kinds, [Kind::Denied]);
}

#[tokio::test]
async fn closed_endpoint_is_unavailable() {
    let ec2 = three().await;
    let query = query(&ec2, "");
    drop(ec2);
    tokio::task::yield_now().await;
    let error = resolve(&query, &io()).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Unavailable, "{error}");
    let cause = error.source().map(ToString::to_string);
    assert!(
        cause.is_some_and(|cause| cause.contains("onnect")),
        "{error:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn unknown_host_is_retryable() {
    // The HTTP client reports an unknown host as a failed connection. Simulate that failure, so
    // that no query reaches the system's resolver.
    let cloud = Cloud::new(|_request| Response::Refuse);
    let keys = "region=eu-west-1 endpoint=http://ec2.invalid";
    let error = cloud.ask(keys).await.unwrap_err();
    assert_eq!(cloud.requests()[0].host(), "ec2.invalid");
    assert_eq!(
        (error.kind(), error.retry()),
        (Kind::Unavailable, Retry::Backoff),
        "{error}"
    );
}

#[tokio::test]
async fn missing_region_or_keys_fails_without_request() {
    let rows = [
        ("region=eu-west-1", Kind::Credentials),
        ("access_key_id=a secret_access_key=b", Kind::Unavailable),
    ];
    let ec2 = three().await;
    let io = Io::new(Environment::fixed([]), FakeDns::default());
    for (keys, kind) in rows {
        let error = resolve(&query(&ec2, keys), &io).await.unwrap_err();
        assert_eq!(error.kind(), kind, "{error}");
    }
    assert!(ec2.requests().is_empty());
}

#[tokio::test]
async fn pages_stop_at_the_limit_of_instances() {
    let ec2 = three().await;
    let item = "<item><instanceId>i</instanceId><instanceState><name>running</name></instanceState></item>";
    let page = format!(
        "<DescribeInstancesResponse><reservationSet><item><instancesSet>{}</instancesSet></item>\
         </reservationSet><nextToken>more</nextToken></DescribeInstancesResponse>",
        item.repeat(100_001)
    );
    ec2.fail(1, body(&page));
    let limits = Limits {
        // Without optimisation, a busy machine takes long to parse this page.
        deadline: Duration::from_mins(10),
        ..Limits::default()
    };
    let error = resolve_within(&query(&ec2, ""), &io(), &limits)
        .await
        .unwrap_err();
    assert!(error.to_string().contains("100000 instances"), "{error}");
    assert_eq!(ec2.requests().len(), 1);
}
