//! Tests the verifiers against servers on loopback.

pub(super) mod aws;
mod jwt;
mod kubernetes;

use std::sync::{Arc, Mutex};

use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode};
use serde_json::json;

use super::*;

/// A request that a mock server received: path, headers and body.
type Received = (String, HeaderMap, String);

struct Mock {
    url: String,
    received: Arc<Mutex<Vec<Received>>>,
}

impl Mock {
    /// `respond` gets the server's URL and the request.
    async fn start(
        respond: impl Fn(&str, &Received) -> (u16, String) + Clone + Send + Sync + 'static,
    ) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let received = Arc::new(Mutex::new(Vec::new()));
        let (own_url, log) = (url.clone(), Arc::clone(&received));
        let handler = move |request: Request| async move {
            let (parts, body) = request.into_parts();
            let body = axum::body::to_bytes(body, 1 << 20).await.unwrap();
            let body = String::from_utf8(body.to_vec()).unwrap();
            let request = (parts.uri.path().to_owned(), parts.headers, body);
            let (status, body) = respond(&own_url, &request);
            log.lock().unwrap().push(request);
            let location = [("location", format!("{own_url}/moved"))];
            (StatusCode::from_u16(status).unwrap(), location, body)
        };
        let router = axum::Router::new().fallback(handler);
        tokio::spawn(async { axum::serve(listener, router).await });
        Self { url, received }
    }

    fn count(&self) -> usize {
        self.received.lock().unwrap().len()
    }
}

/// Every caller learns that `server` throttles, which gets three requests, and then at most one a second.
async fn assert_spared(server: &Mock, verifier: &Verifier, bearer: &str) {
    let began = std::time::Instant::now();
    for _ in 0..200 {
        let result = verifier.verify(bearer, None).await;
        assert!(matches!(result, Err(Failure::Throttled(_))), "{result:?}");
    }
    let most = 3 + usize::try_from(began.elapsed().as_secs()).unwrap();
    assert!((1..=most).contains(&server.count()), "{}", server.count());
}

#[track_caller]
fn assert_refused(result: Result<Claims, Failure>, words: &str) {
    match result {
        Err(Failure::Refused(reason)) => assert!(reason.contains(words), "{reason}"),
        other => panic!("expected a refusal with {words:?}: {other:?}"),
    }
}

#[test]
fn invalid_configuration_is_refused_without_its_secrets() {
    let url = "http://127.0.0.1:1";
    let role = |arn: &str| json!({"BoundIAMPrincipalARNs": [arn], "EnableIAMEntityDetails": true});
    let cases = [
        ("oidc", json!({}), "type must be"),
        ("jwt", json!({}), "exactly one"),
        (
            "jwt",
            json!({"JWKSURL": url, "OIDCDiscoveryURL": url}),
            "exactly one",
        ),
        ("jwt", json!({"JWKSURL": "ftp://u:SECRET@h"}), "https URL"),
        (
            "jwt",
            json!({"JWKSURL": url, "BoundIsuer": "SECRET"}),
            "BoundIsuer",
        ),
        (
            "jwt",
            json!({"JWKSURL": url, "JWKSCACert": "SECRET"}),
            "PEM",
        ),
        (
            "jwt",
            json!({"JWKSURL": url, "JWTSupportedAlgs": ["HS256"]}),
            "HS256",
        ),
        (
            "jwt",
            json!({"JWKSURL": url, "ClaimMappings": {"a": "x", "b": "x"}}),
            "two claims",
        ),
        ("jwt", json!({"JWTValidationPubKeys": ["SECRET"]}), "PEM"),
        ("kubernetes", json!({"Host": url}), "CACert is required"),
        (
            "kubernetes",
            json!({"Host": url, "CACert": "x", "ServiceAccountJWT": "SECRET"}),
            "JWT",
        ),
        ("aws-iam", json!({}), "at least one"),
        ("aws-iam", role("arn:aws:iam::*"), "invalid principal"),
        (
            "aws-iam",
            role("arn:aws:iam::*:role/web"),
            "invalid principal",
        ),
        (
            "aws-iam",
            json!({"BoundIAMPrincipalARNs": "arn:aws:iam::1:*"}),
            "wildcards",
        ),
    ];
    for (kind, config, words) in cases {
        let error = Verifier::new(kind, &config).unwrap_err();
        assert!(
            error.contains(words) && !error.contains("SECRET"),
            "{error}"
        );
    }
}

#[test]
fn selectors_and_templates_accept_only_method_fields() {
    let mut claims = Claims::jwt();
    claims.set("value.name", "${value.name}");
    assert_eq!(claims.matches(""), Ok(true));
    assert_eq!(claims.matches("value.absent matches `^a`"), Ok(false));
    assert_eq!(claims.matches("list.absent is empty"), Ok(true));
    assert!(claims.matches("serviceaccount.name == a").is_err());
    assert!(claims.matches("list.groups == a").is_err());
    assert_eq!(
        claims.interpolate("A-${ value.name }!").unwrap(),
        "A-${value.name}!"
    );
    assert!(claims.interpolate("${value.absent}").is_err());
    assert!(claims.interpolate("${value.name").is_err());
    assert!(
        Claims::kubernetes()
            .matches("serviceaccount.nme == a")
            .is_err()
    );
}
