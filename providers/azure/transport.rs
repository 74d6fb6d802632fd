//! Makes the Azure SDK send its requests through this crate's HTTP client.
//!
//! By default, the SDK sends the access token to whichever server a next-page link points to. It
//! also reads responses of any size, and may log requests. This module therefore gives the SDK a
//! dummy token and routes all requests through [`super::session`], which adds the real token and
//! applies limits.

use std::sync::Arc;

use async_trait::async_trait;
use azure_core::auth::{AccessToken, TokenCredential};
use azure_core::error::{Error, ErrorKind};
use azure_core::headers::Headers;
use azure_core::{
    BytesStream, Continuable, HttpClient, Request, Response, RetryOptions, StatusCode,
    TransportOptions,
};
use azure_mgmt_compute::package_2024_07_01::Client;
use futures_util::{Stream, StreamExt as _};
use serde_json::{Value, json};

use crate::{Kind, Pages, ResolveError};

use super::NAME;
use super::session::Session;

/// Builds an SDK client that sends its requests through `session`.
pub(super) async fn client(
    session: &Session,
    operation: &'static str,
) -> Result<Client, ResolveError> {
    let endpoint = session.rest().await?.base().clone();
    let transport = Transport {
        session: session.clone(),
        operation,
    };
    let client = Client::builder(Arc::new(NoToken))
        .endpoint(endpoint)
        .retry(RetryOptions::none())
        .transport(TransportOptions::new(Arc::new(transport)))
        .build();
    client.map_err(|error| {
        ResolveError::new(Kind::Internal, NAME, operation).with("cause", &error.to_string())
    })
}

/// Passes every page of an SDK list operation to `each`.
pub(super) async fn pages<P: Continuable<Continuation = String>>(
    session: &Session,
    operation: &'static str,
    mut stream: impl Stream<Item = Result<P, Error>> + Unpin,
    mut each: impl FnMut(P),
) -> Result<(), ResolveError> {
    let rest = session.rest().await?;
    let mut pages = Pages::new(&rest, operation);
    while let Some(page) = stream.next().await {
        let page = page.map_err(|error| failure(operation, error))?;
        if let Some(next) = page.continuation() {
            pages.turn(&next)?;
        }
        each(page);
    }
    Ok(())
}

/// Converts an Azure SDK error to a `ResolveError`. If the request failed, the SDK error wraps a
/// `ResolveError`, and this function returns that inner error. Any other error means that the SDK
/// could not parse the response.
fn failure(operation: &'static str, error: Error) -> ResolveError {
    error
        .into_downcast::<ResolveError>()
        .unwrap_or_else(|error| {
            let what = format!("unexpected format: {error}");
            ResolveError::new(Kind::Answer, NAME, operation).with("reply", &what)
        })
}

#[derive(Debug)]
struct NoToken;

#[async_trait]
impl TokenCredential for NoToken {
    async fn get_token(&self, _scopes: &[&str]) -> azure_core::Result<AccessToken> {
        let end = azure_core::date::parse_rfc3339("2100-01-01T00:00:00Z")?;
        Ok(AccessToken::new("none", end))
    }

    async fn clear_cache(&self) -> azure_core::Result<()> {
        Ok(())
    }
}

#[derive(Debug)]
struct Transport {
    session: Session,
    operation: &'static str,
}

#[async_trait]
impl HttpClient for Transport {
    async fn execute_request(&self, request: &Request) -> azure_core::Result<Response> {
        let body = self.send(request).await;
        let body = body.map_err(|error| Error::new(ErrorKind::Io, error))?;
        let stream = Box::pin(BytesStream::new(body));
        Ok(Response::new(StatusCode::Ok, Headers::new(), stream))
    }
}

impl Transport {
    async fn send(&self, request: &Request) -> Result<Vec<u8>, ResolveError> {
        let rest = self.session.rest().await?;
        let mut url = request.url().clone();
        // If a custom endpoint has a path, as in `https://host/prefix/`, the SDK drops that path.
        // Restore the path if the URL lacks it. Next-page links already include it.
        let before = rest.base().path();
        if !url.path().starts_with(before) {
            let path = format!("{before}{}", url.path().trim_start_matches('/'));
            url.set_path(&path);
        }
        let reply = self.session.get(self.operation, &url).await?;
        let mut page: Value = rest.get(self.operation, "").parse(&reply)?;
        if let Some(Value::Array(machines)) = page.get_mut("value") {
            let reduced: Vec<Value> = machines.iter().filter_map(reduce).collect();
            // A page without any machine that has an id is an error, which the SDK reports.
            if !reduced.is_empty() {
                *machines = reduced;
            }
        }
        Ok(page.to_string().into_bytes())
    }
}

/// Keeps only what the provider reads of a machine, and only if it has the right type. The SDK
/// refuses a whole page if any of its hundreds of fields is odd in one machine.
fn reduce(machine: &Value) -> Option<Value> {
    let text = |pointer| machine.pointer(pointer).and_then(Value::as_str);
    let list = |pointer| {
        machine
            .pointer(pointer)
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
    };
    let zones: Vec<&str> = list("/zones").filter_map(Value::as_str).collect();
    let statuses = list("/properties/instanceView/statuses");
    let codes = statuses.filter_map(|status| Some(json!({"code": status.get("code")?.as_str()?})));
    Some(json!({
        "id": text("/id")?,
        "name": text("/name"),
        "location": text("/location").unwrap_or_default(),
        "zones": zones,
        "tags": machine.get("tags"),
        "properties": {
            "virtualMachineScaleSet": {"id": text("/properties/virtualMachineScaleSet/id")},
            "instanceView": {"statuses": codes.collect::<Vec<_>>()},
        },
    }))
}
