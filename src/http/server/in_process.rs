//! In-process requests to the HTTP API from other parts of the agent, or from a program that
//! embeds it.

use axum::body::{Body, to_bytes};
use axum::http::{Request, Response, StatusCode};
use bytes::Bytes;
use quorate_definitions::Question;
use serde_json::Value;

use crate::client::encode_path;
use crate::server::Api;

impl Api {
    /// Answers a request without a connection. The types are those of the crate `http`.
    ///
    /// # Errors
    /// A streamed response, such as a snapshot, broke off.
    pub async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, String> {
        let (parts, body) = self.answer(request.map(Body::from)).await.into_parts();
        let body = to_bytes(body, usize::MAX).await;
        let body = body.map_err(|error| error.to_string())?;
        Ok(Response::from_parts(parts, body))
    }

    /// Performs a GET request, with a token unless it is empty. If `index` is not 0, this is a blocking
    /// query. Returns the new index and the JSON body, which is null if nothing was found.
    ///
    /// # Errors
    /// Returns the body of the error response.
    pub async fn ask(
        &self,
        token: &str,
        question: &Question,
        index: u64,
    ) -> Result<(u64, Value), String> {
        let params = question.params.iter();
        let mut params: Vec<String> = params
            .map(|(name, value)| format!("{name}={}", encode_path(value)))
            .collect();
        params.extend((index > 0).then(|| format!("index={index}")));
        let (path, rest) = (question.path, encode_path(&question.rest));
        let uri = format!("{path}{rest}?{}", params.join("&"));
        let request = Request::get(uri)
            .header("x-consul-token", token)
            .body(Bytes::new());
        let request = request.map_err(|error| error.to_string())?;
        let (parts, body) = self.send(request).await?.into_parts();
        let is_nothing = parts.status == StatusCode::NOT_FOUND && body.is_empty();
        if parts.status != StatusCode::OK && !is_nothing {
            return Err(String::from_utf8_lossy(&body).into_owned());
        }
        let index = parts.headers.get("x-consul-index");
        let index = index.and_then(|index| index.to_str().ok()?.parse().ok());
        let answer = if is_nothing {
            Value::Null
        } else {
            serde_json::from_slice(&body).map_err(|error| error.to_string())?
        };
        Ok((index.unwrap_or_default(), answer))
    }
}
