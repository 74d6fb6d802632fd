//! A recorded request with its response.

use super::BadResponse;

/// An expected request and its response.
#[derive(Debug, Clone)]
pub(crate) struct Exchange {
    pub(super) method: &'static str,
    pub(super) target: String,
    pub(super) headers: Vec<(String, String)>,
    pub(super) body: Option<String>,
    pub(super) response: Response,
}

/// The kind of response.
#[derive(Debug, Clone)]
pub(super) enum Response {
    Reply {
        status: u16,
        headers: Vec<(String, String)>,
        body: String,
    },
    BadResponse(BadResponse),
}

impl Exchange {
    /// A GET of exactly this path and query. By default, the response is an empty JSON object.
    pub(crate) fn get(target: &str) -> Self {
        Self::new("GET", target)
    }

    /// A POST to exactly this path and query.
    pub(crate) fn post(target: &str) -> Self {
        Self::new("POST", target)
    }

    /// An expected request with the given method and target.
    pub(crate) fn new(method: &'static str, target: &str) -> Self {
        Self {
            method,
            target: target.to_owned(),
            headers: Vec::new(),
            body: None,
            response: Response::Reply {
                status: 200,
                headers: vec![("content-type".to_owned(), "application/json".to_owned())],
                body: "{}".to_owned(),
            },
        }
    }

    /// Expects the request to have this header. `name` must be lowercase.
    pub(crate) fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    /// The request must have this body.
    pub(crate) fn body(mut self, body: &str) -> Self {
        self.body = Some(body.to_owned());
        self
    }

    /// Replies with status 200 and this JSON.
    pub(crate) fn json(mut self, json: &str) -> Self {
        if let Response::Reply { body, .. } = &mut self.response {
            json.clone_into(body);
        }
        self
    }

    /// Replies with this status.
    pub(crate) fn status(mut self, code: u16) -> Self {
        if let Response::Reply { status, .. } = &mut self.response {
            *status = code;
        }
        self
    }

    /// Adds a header to the response.
    pub(crate) fn reply_header(mut self, name: &str, value: &str) -> Self {
        if let Response::Reply { headers, .. } = &mut self.response {
            headers.retain(|(known, _)| known != name);
            headers.push((name.to_owned(), value.to_owned()));
        }
        self
    }

    /// Replies with a bad response.
    pub(crate) fn bad_response(mut self, bad_response: BadResponse) -> Self {
        self.response = Response::BadResponse(bad_response);
        self
    }
}
