//! Temporary errors that a call survives, and pages that are rejected.

use std::time::Duration;

use serde::Deserialize;

use crate::tests::mock::{BadResponse, Exchange, MockServer};
use crate::{FakeFiles, Kind, Lookup, Pages, Query, ResolveError, Rest, Retry, Secret, escape};

#[derive(Debug, Deserialize)]
struct Page {
    items: Vec<String>,
    next: Option<String>,
}

/// Reads all pages, as a provider does.
async fn items(mock: &MockServer) -> Result<Vec<String>, ResolveError> {
    let query = Query::parse("provider=http url=http://unused").unwrap();
    let (io, limits) = (mock.io(), mock.limits);
    let lookup = Lookup {
        query: &query,
        io: &io,
        limits: &limits,
    };
    let token = Secret::new("hush");
    let rest = Rest::open(lookup, &format!("{}/prefix", mock.url())).await?;
    let rest = rest.with_bearer(&token);
    let mut pages = Pages::new(&rest, "list");
    let mut call = rest.get("list", "/items").query("q", "a b&c");
    let mut actual = Vec::new();
    loop {
        let page: Page = call.json().await?;
        actual.extend(page.items);
        let Some(next) = page.next else {
            return Ok(actual);
        };
        call = pages.follow(&next)?;
    }
}

fn first() -> Exchange {
    Exchange::get("/prefix/items?q=a+b%26c").header("authorization", "Bearer hush")
}

const LAST: &str = r#"{"items":["z"]}"#;

#[tokio::test]
async fn call_retries_throttling_5xx_and_reset() {
    let mock = MockServer::expecting([
        first().status(503).reply_header("retry-after", "3"),
        first()
            .status(429)
            .reply_header("retry-after", "Thu, 01 Jan 2026 00:00:10 GMT"),
        first().bad_response(BadResponse::Broken),
        first().bad_response(BadResponse::Reset),
        first().bad_response(BadResponse::HalfBody),
        first().json(LAST),
    ])
    .await;
    assert_eq!(items(&mock).await.unwrap(), ["z"]);
    assert!(
        mock.waited() >= Duration::from_secs(10),
        "{:?}",
        mock.waited()
    );
    mock.finish();
}

#[tokio::test]
async fn only_failed_page_is_retried() {
    let second = || Exchange::get("/prefix/items?page=2").header("authorization", "Bearer hush");
    let mock = MockServer::expecting([
        first().json(r#"{"items":["a"],"next":"items?page=2"}"#),
        second().status(502),
        second().json(r#"{"items":["b"],"next":"http://{addr}/other?page=3"}"#),
        Exchange::get("/other?page=3").json(LAST),
    ])
    .await;
    assert_eq!(items(&mock).await.unwrap(), ["a", "b", "z"]);
    mock.finish();
}

#[tokio::test]
async fn long_retry_after_is_returned_to_caller() {
    let mock = MockServer::always(BadResponse::Busy).await;
    let error = items(&mock).await.unwrap_err();
    assert_eq!(error.retry(), Retry::After(Duration::from_mins(30)));
    assert_eq!(mock.requests().len(), 1);
}

#[tokio::test]
async fn millisecond_retry_headers_take_precedence() {
    for name in ["retry-after-ms", "x-ms-retry-after-ms", "x-amz-retry-after"] {
        let busy = first().status(503).reply_header("retry-after", "1");
        let mock = MockServer::expecting([busy.reply_header(name, "1200000")]).await;
        let error = items(&mock).await.unwrap_err();
        assert_eq!(
            error.retry(),
            Retry::After(Duration::from_mins(20)),
            "{name}"
        );
    }
}

#[tokio::test]
async fn throttled_call_is_not_retried_just_before_the_deadline() {
    let busy = first().status(429).reply_header("retry-after-ms", "29600");
    let mock = MockServer::expecting([busy]).await;
    let error = items(&mock).await.unwrap_err();
    assert_eq!(mock.waited(), Duration::ZERO);
    assert_eq!(error.kind(), Kind::Throttled);
}

#[tokio::test]
async fn throttled_retries_have_jitter() {
    let throttled = |seconds| first().status(429).reply_header("retry-after", seconds);
    // The random number of the fake clock is always one: the requested pause, and the longest
    // random part.
    for (seconds, least, most) in [("3", 3, 13), ("28", 28, 29)] {
        let mock = MockServer::expecting([throttled(seconds), first().json(LAST)]).await;
        assert_eq!(items(&mock).await.unwrap(), ["z"], "{seconds}");
        let waited = mock.waited();
        assert!(waited > Duration::from_secs(least), "{waited:?}");
        assert!(waited <= Duration::from_secs(most), "{waited:?}");
        mock.finish();
    }
}

#[tokio::test]
async fn link_to_same_page_or_other_host_is_error() {
    for next in [
        "http://{addr}/prefix/items?page=2",
        "http://127.0.0.2:9/prefix/items?page=2",
        "https://{addr}/prefix/items?page=2",
        "http://user@{addr}/prefix/items?page=2",
        "//evil.example/items",
    ] {
        let page = format!(r#"{{"items":["a"],"next":"{next}"}}"#);
        let mock = MockServer::expecting([
            first().json(&page),
            Exchange::get("/prefix/items?page=2").json(&page),
        ]);
        let mock = mock.await;
        let error = items(&mock).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Answer, "{next}");
        let of_self = usize::from(next.starts_with("http://{addr}"));
        assert_eq!(mock.requests().len(), 1 + of_self, "{next}");
    }
}

#[tokio::test]
async fn endless_pages_stop_at_limit() {
    let page = |n: usize| {
        let json = format!(r#"{{"items":[],"next":"/p?n={n}"}}"#);
        let target = format!("/p?n={}", n.wrapping_sub(1));
        if n == 0 {
            first().json(&json)
        } else {
            Exchange::get(&target).json(&json)
        }
    };
    let mock = MockServer::expecting((0..30).map(page)).await;
    let error = items(&mock).await.unwrap_err();
    assert!(
        error.to_string().contains("more pages than the limit"),
        "{error}"
    );
    assert_eq!(mock.requests().len(), mock.limits.pages);
}

#[tokio::test]
async fn only_same_host_redirect_is_followed() {
    let moved = |to: &str| first().status(307).reply_header("location", to);
    let mock = MockServer::expecting([
        moved("/there?x=1"),
        Exchange::get("/there?x=1")
            .header("authorization", "Bearer hush")
            .json(LAST),
    ]);
    let mock = mock.await;
    assert_eq!(items(&mock).await.unwrap(), ["z"]);
    mock.finish();
    let mock = MockServer::expecting([moved("https://{addr}/there")]).await;
    let error = items(&mock).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Answer);
    assert!(error.to_string().contains("another server"), "{error}");
    mock.finish();
}

#[tokio::test]
async fn vendor_message_is_redacted() {
    let json = r#"{"error":{"message":"token hush may not do this","code":"x"}}"#;
    let mock = MockServer::expecting([first().status(403).json(json)]).await;
    let error = items(&mock).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "http: list: not permitted (status: 403, code: x, message: token **** may not do this)"
    );
}

#[test]
fn path_segment_is_escaped() {
    assert_eq!(escape("a/b c.é-_~"), "a%2Fb%20c%2E%C3%A9-_~");
}

#[tokio::test]
async fn form_to_login_server_omits_token() {
    let form = "grant_type=client_credentials&scope=a+b";
    let login = Exchange::post("/token").body(form).json(LAST);
    let mock =
        MockServer::expecting([login.header("content-type", "application/x-www-form-urlencoded")])
            .await;
    let query = Query::parse("provider=http url=http://unused").unwrap();
    let (io, limits) = (mock.io(), mock.limits);
    let lookup = Lookup {
        query: &query,
        io: &io,
        limits: &limits,
    };
    let rest = Rest::open(lookup, "https://api.example").await.unwrap();
    let rest = rest.with_bearer(&Secret::new("hush"));
    let issuer = rest.at(&mock.url()).unwrap();
    let pairs = [("grant_type", "client_credentials"), ("scope", "a b")];
    let page: Page = issuer
        .post("log in", "token")
        .form(&pairs)
        .json()
        .await
        .unwrap();
    assert_eq!(page.items, ["z"]);
    assert!(!mock.requests()[0].headers.contains_key("authorization"));
    mock.finish();
}

#[tokio::test]
async fn proxy_variable_applies_unless_overridden() {
    let mock = MockServer::expecting([first().json(LAST)]).await;
    let mock = mock.with_variables(&[("http_proxy", "http://127.0.0.1:1")]);
    assert_eq!(items(&mock).await.unwrap_err().kind(), Kind::Unavailable);
    let both = [
        ("HTTP_PROXY", "http://127.0.0.1:1"),
        ("NO_PROXY", "127.0.0.0/8"),
    ];
    let mock = mock.with_variables(&both);
    assert_eq!(items(&mock).await.unwrap(), ["z"]);
    mock.finish();
}

#[tokio::test]
async fn failure_names_the_proxy_but_not_its_password() {
    let proxy = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let refusing = proxy.local_addr().unwrap().to_string();
    let page = async || (reqwest::StatusCode::FORBIDDEN, axum::response::Html("No"));
    tokio::spawn(axum::serve(proxy, axum::Router::new().fallback(page)).into_future());
    for (address, wanted) in [("127.0.0.1:1", "refused"), (&refusing, "status 403")] {
        let url = format!("http://user:hush@{address}");
        let mock = MockServer::expecting([]).await;
        let mock = mock.with_variables(&[("HTTP_PROXY", &url)]);
        let error = items(&mock).await.unwrap_err();
        let text = crate::common::error::chain(&error);
        let named = format!("through the proxy {address} (from HTTP_PROXY");
        assert!(text.contains(&named) && text.contains(wanted), "{text}");
        assert!(!text.contains("hush"), "{text}");
        assert_eq!(error.kind(), Kind::Unavailable);
    }
}

#[tokio::test]
async fn invalid_ca_file_is_reported() {
    for (keys, wanted) in [
        (
            "ca_file=/ca",
            "the CA file cannot be used: there is no certificate in it",
        ),
        ("ca_file=/none", "no file /none"),
        (
            "client_cert_file=/ca client_key_file=/ca",
            "the client certificate cannot be used",
        ),
    ] {
        let mock = MockServer::expecting([]).await;
        let mock = mock.with_files(FakeFiles::default().with("/ca", "no PEM"));
        let error = mock
            .resolve(&format!("provider=http url=http://h {keys}"))
            .await
            .unwrap_err();
        let source = std::error::Error::source(&error).unwrap().to_string();
        assert!(source.starts_with(wanted), "{keys}: {source}");
        assert!(mock.requests().is_empty());
    }
    let mock = MockServer::expecting([])
        .await
        .with_variables(&[("SSL_CERT_FILE", "/none")]);
    let error = mock
        .resolve("provider=http url=http://h")
        .await
        .unwrap_err();
    assert!(error.to_string().contains("file: /none"), "{error}");
}
