//! Sends requests as any HTTP client would.

use std::net::SocketAddr;

use reqwest::Method;
use reqwest::header::HeaderMap;

/// An HTTP response as the client receives it.
#[derive(Debug)]
pub struct Seen {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: String,
}

impl Seen {
    pub fn header(&self, name: &str) -> &str {
        self.headers
            .get(name)
            .map_or("", |value| value.to_str().unwrap())
    }
}

pub async fn send(served: &impl AsRef<SocketAddr>, request: &str, body: &str) -> Seen {
    let (method, target) = request.split_once(' ').unwrap();
    let method: Method = method.parse().unwrap();
    let url = format!("http://{}{target}", served.as_ref());
    let client = reqwest::Client::builder()
        .tls_backend_preconfigured(crate::plain_http().unwrap())
        .no_proxy()
        .build()
        .unwrap();
    let request = client.request(method, url).body(body.to_owned());
    let answer = request.send().await.unwrap();
    Seen {
        status: answer.status().as_u16(),
        headers: answer.headers().clone(),
        body: answer.text().await.unwrap(),
    }
}

pub async fn get(served: &impl AsRef<SocketAddr>, target: &str) -> Seen {
    send(served, &format!("GET {target}"), "").await
}

pub async fn assert_rows(served: &impl AsRef<SocketAddr>, rows: &[(&str, u16, &str)]) {
    for (request, status, body) in rows {
        let seen = send(served, request, "").await;
        assert_eq!(
            (seen.status, seen.body.as_str()),
            (*status, *body),
            "{request}"
        );
    }
}
