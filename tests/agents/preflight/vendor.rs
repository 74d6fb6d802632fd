//! A cloud's API and its bucket on loopback, from which a test withholds one thing.

#[path = "../../support/store.rs"]
pub(super) mod store;

use std::sync::{Arc, Mutex};

use axum::http::StatusCode;
use quorate_discovery::Request;
use quorate_providers::Reply;

#[derive(Default)]
pub(super) struct Account {
    pub(super) withheld: String,
    pub(super) objects: store::Objects,
}

pub(super) struct Vendor {
    pub(super) url: String,
    account: Arc<Mutex<Account>>,
}

impl Vendor {
    pub(super) async fn start(
        answer: impl Fn(&mut Account, &Request) -> Reply + Clone + Send + Sync + 'static,
    ) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let account = Arc::<Mutex<Account>>::default();
        let shared = Arc::clone(&account);
        let handler = move |request: axum::extract::Request| async move {
            let (head, body) = request.into_parts();
            let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
            let request = Request {
                method: head.method,
                url: format!("http://localhost{}", head.uri).parse().unwrap(),
                headers: head.headers,
                body: body.into(),
                body_bytes_max: 0,
                route: Arc::default(),
            };
            let reply = answer(&mut shared.lock().unwrap(), &request);
            (
                StatusCode::from_u16(reply.status).unwrap(),
                reply.headers,
                reply.body,
            )
        };
        tokio::spawn(async { axum::serve(listener, axum::Router::new().fallback(handler)).await });
        Self { url, account }
    }

    /// Gives back what was withheld before. Also asserts that the last run has left no object.
    pub(super) fn withhold(&self, thing: &str) {
        let mut account = self.account.lock().unwrap();
        assert_eq!(
            account.objects.keys().next(),
            None,
            "without {}",
            account.withheld
        );
        thing.clone_into(&mut account.withheld);
    }
}

pub(super) fn reply(status: u16, body: impl Into<Vec<u8>>) -> Reply {
    store::reply(status, body.into(), None)
}

pub(super) fn with_header(mut reply: Reply, name: &'static str, value: &str) -> Reply {
    reply.headers.insert(name, value.parse().unwrap());
    reply
}

pub(super) fn env(variables: &[(&str, &str)]) -> super::Env {
    variables
        .iter()
        .map(|&(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

/// The permission that S3 demands for a request.
pub(super) fn s3_action(request: &Request) -> &'static str {
    let has = |name| request.url.query_pairs().any(|(key, _)| key == name);
    match request.method.as_str() {
        "GET" if has("list-type") => "s3:ListBucket",
        "GET" | "HEAD" => "s3:GetObject",
        "DELETE" if has("uploadId") => "s3:AbortMultipartUpload",
        "DELETE" => "s3:DeleteObject",
        _ => "s3:PutObject",
    }
}
