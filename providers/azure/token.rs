//! The response to a token request, which is the same for every kind of login.

use serde::Deserialize;

use crate::{Call, Kind, ResolveError, Secret};

#[derive(Deserialize)]
struct Token {
    access_token: String,
}

/// Sends a token request, and extracts the access token from the response.
pub(super) async fn read(operation: &'static str, call: &Call<'_>) -> Result<Secret, ResolveError> {
    let reply = call.send().await?;
    let error = call.rest().error(Kind::Answer, operation);
    // Discard the parse error, because it could quote the token.
    match serde_json::from_slice::<Token>(&reply.body) {
        Ok(token) if !token.access_token.is_empty() => Ok(Secret::new(token.access_token)),
        _ => Err(error.with("reply", "no token")),
    }
}
