//! The table of routes, for tests that call each of them.

use axum::http::Method;

use crate::server::endpoints::ENDPOINTS;
use crate::server::path::route;

/// Every method and path of the API.
pub fn routes() -> impl Iterator<Item = (String, &'static str)> {
    ENDPOINTS.iter().flat_map(|it| {
        it.methods
            .iter()
            .map(|method| (method.to_string(), it.path))
    })
}

/// The path of the endpoint that serves a request.
pub fn route_of(path: &str) -> &'static str {
    route(&Method::GET, path).map_or("", |(endpoint, _)| endpoint.path)
}
