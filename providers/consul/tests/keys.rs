//! Which agent is asked, with which token, and which queries are refused.

use crate::tests::mock::{Exchange, MockServer};
use crate::{Answer, FakeDns, FakeFiles, Io, Kind, Query, RealHttp, ResolveError, resolve_within};

/// Resolves a query without `endpoint=`, as users write it.
async fn ask(mock: &MockServer, keys: &str) -> Result<Answer, ResolveError> {
    let query = Query::parse(&format!("provider=consul {keys}")).unwrap();
    let io = Io::new(mock.environment.clone(), FakeDns::default());
    let io = io
        .with_http(RealHttp::default())
        .with_files(mock.files.clone());
    resolve_within(&query, &io, &mock.limits).await
}

#[tokio::test]
async fn address_and_token_come_from_query_or_variables() {
    let with = |token: &str| {
        Exchange::get("/v1/catalog/nodes?stale=")
            .header("x-consul-token", token)
            .json("[]")
    };
    let tokens = ["of-query", "of-file", "of-variable", "of-file"];
    let mock = MockServer::expecting(tokens.map(with)).await;
    let mock = mock.with_files(FakeFiles::default().with("/run/token", "of-file\n"));
    let addr = mock.url().replace("http://", "");
    let mock = mock.with_variables(&[
        ("CONSUL_HTTP_ADDR", &addr),
        ("CONSUL_HTTP_TOKEN", "of-variable"),
    ]);
    for keys in ["token=of-query", "token_file=/run/token", ""] {
        ask(&mock, keys).await.unwrap();
    }
    let url = mock.url();
    let mock = mock.with_variables(&[
        ("CONSUL_HTTP_ADDR", &url),
        ("CONSUL_HTTP_TOKEN_FILE", "/run/token"),
    ]);
    ask(&mock, "").await.unwrap();
    mock.finish();
}

#[tokio::test(start_paused = true)]
async fn tls_settings_come_from_variables() {
    let mock = MockServer::expecting([]).await;
    let addr = mock.url().replace("http://", "");
    for (variables, keys) in [
        (vec![("CONSUL_HTTP_SSL", "true")], ""),
        (vec![("CONSUL_HTTP_SSL", "1")], ""),
        (vec![], "scheme=https"),
    ] {
        let mock = MockServer::expecting([]).await.with_variables(&variables);
        // The test server does not support TLS, and a plain request would be one that was not
        // recorded.
        let error = ask(&mock, &format!("server={addr} {keys}"))
            .await
            .unwrap_err();
        assert_eq!(error.kind(), Kind::Timeout, "{variables:?} {keys}");
        assert!(mock.requests().is_empty());
    }
    let mock = MockServer::expecting([]).await;
    for variable in ["CONSUL_CACERT", "CONSUL_CLIENT_CERT"] {
        let both = [
            (variable, "/run/absent.pem"),
            ("CONSUL_CLIENT_KEY", "/run/absent.pem"),
        ];
        let mock = MockServer::expecting([]).await.with_variables(&both);
        let error = ask(&mock, &format!("server={addr}")).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Credentials, "{variable}");
        assert!(error.to_string().contains("/run/absent.pem"), "{error}");
    }
    mock.finish();
}

#[tokio::test]
async fn socket_in_the_environment_is_used() {
    let network = crate::common::machine::testing::Network::default();
    let variables = [("CONSUL_HTTP_ADDR", "unix:///agent.sock")];
    let error = network
        .resolve("provider=consul service=a", &variables)
        .await
        .unwrap_err();
    // The in-memory network has no sockets, and says so.
    assert!(
        crate::common::error::chain(&error).contains("a Unix socket"),
        "{error}"
    );
}

#[test]
fn query_secrets_are_redacted() {
    let query = "provider=consul token=hush proxy=http://u:hush@h:1 server=h";
    let rendered = Query::parse(query).unwrap().to_string();
    assert_eq!(rendered, "provider=consul proxy=**** server=h token=****");
}

#[test]
fn invalid_query_is_rejected() {
    for keys in [
        "source=health",
        "source=catalog",
        "service=\",\"",
        "service=a source=nodes",
        "tags=a",
        "service=a source=catalog passing_only=true",
        "source=peers filter=a",
        "source=peers node_meta=a:b",
        "node_meta=a",
        "server=\"a b\"",
        "server=unix://",
        "server=http://h/?q",
        "server=http://u:p@h",
        "allow_stale=yes",
        "scheme=ftp",
        "endpoint=h:8500",
    ] {
        assert!(
            Query::parse(&format!("provider=consul {keys}")).is_err(),
            "{keys}"
        );
    }
}
