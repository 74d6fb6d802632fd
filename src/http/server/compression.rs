//! Compresses responses with gzip if the client accepts that encoding. Go clients accept it by
//! default.

use std::io::Write as _;

use axum::body::{Body, HttpBody as _, to_bytes};
use axum::http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH};
use axum::http::{HeaderMap, HeaderValue, Response};
use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_api::{NodeError, Workers};

/// Minimum body size to compress, in bytes, as in Consul. A smaller body fits into one packet
/// anyway.
pub(crate) const BYTES_MIN: usize = 1_400;

/// Whether a client accepts gzip.
pub(crate) fn accepts_gzip(headers: &HeaderMap) -> bool {
    let texts = headers.get_all(ACCEPT_ENCODING).iter();
    let mut encodings = texts.flat_map(|text| text.to_str().unwrap_or_default().split(','));
    encodings.any(|encoding| {
        let (name, rest) = encoding.split_once(';').unwrap_or((encoding, ""));
        let weight = rest.trim().strip_prefix("q=").map(str::parse::<f32>);
        name.trim().eq_ignore_ascii_case("gzip") && weight != Some(Ok(0.0))
    })
}

/// Compresses a response, unless it is small, streamed or already encoded, or `workers` have no
/// room for a second copy.
pub(crate) async fn compress(response: Response<Body>, workers: Workers) -> Response<Body> {
    let is_long = response.body().size_hint().exact() >= u64::try_from(BYTES_MIN).ok();
    if !is_long || response.headers().contains_key(CONTENT_ENCODING) {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    // `to_bytes` completes immediately, because the whole body is already in memory.
    let Ok(whole) = to_bytes(body, usize::MAX).await else {
        return Response::from_parts(parts, Body::empty());
    };
    let plain = whole.clone();
    let Ok(compressed) = workers
        .optional()
        .encode(whole.len(), move || encode(&whole))
        .await
    else {
        return Response::from_parts(parts, Body::from(plain));
    };
    parts.headers.remove(CONTENT_LENGTH);
    let gzip = HeaderValue::from_static("gzip");
    parts.headers.insert(CONTENT_ENCODING, gzip);
    Response::from_parts(parts, Body::from(compressed))
}

/// Compresses at the fastest level, because the client is usually on the same host or network.
pub(crate) fn encode(whole: &[u8]) -> Result<Vec<u8>, NodeError> {
    let mut encoder = GzEncoder::new(Vec::with_capacity(whole.len() / 4), Compression::fast());
    let compressed = encoder.write_all(whole).and_then(|()| encoder.finish());
    compressed.map_err(|error| NodeError::Failed(format!("cannot compress the response: {error}")))
}

#[cfg(test)]
mod tests {
    use quorate_api::INLINE_BYTES_MAX;

    use super::*;

    #[tokio::test]
    async fn response_is_sent_uncompressed_while_there_is_no_room_for_a_copy() {
        let (workers, plain) = (Workers::default(), vec![b'x'; INLINE_BYTES_MAX + 1]);
        let send = || compress(Response::new(plain.clone().into()), workers.clone());
        let held: Vec<_> = std::iter::from_fn(|| workers.reserve(plain.len()).ok()).collect();
        let (parts, body) = send().await.into_parts();
        assert!(!parts.headers.contains_key(CONTENT_ENCODING));
        assert_eq!(to_bytes(body, usize::MAX).await.unwrap(), plain);
        drop(held);
        assert_eq!(send().await.headers()[CONTENT_ENCODING], "gzip");
    }
}
