//! One bucket in memory, with the XML API that S3 and Google Cloud Storage share: put with a
//! condition, get with a range, head, delete and list
//! (<https://cloud.google.com/storage/docs/xml-api/overview>). The parts of an upload must arrive in
//! order. It checks no signature.
//!
//! The simulation and the tests of `bucket` and `preflight` include this file by its path.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use quorate_discovery::Request;
use quorate_providers::Reply;

/// The objects by name.
pub(crate) type Objects = BTreeMap<String, Vec<u8>>;

/// Carries out a request for the bucket `backups`.
pub(crate) fn answer(objects: &mut Objects, request: &Request) -> Reply {
    let path = request.url.path().replace("%2F", "/").replace("%2D", "-");
    let path = path.replace("%2E", ".");
    let Some(name) = path.strip_prefix("/backups") else {
        return refusal(404, "NoSuchBucket");
    };
    let name = name.trim_start_matches('/');
    if request
        .url
        .query_pairs()
        .any(|(key, _)| key == "uploads" || key == "uploadId")
    {
        return multipart(objects, name, request);
    }
    let header = |name| Some(request.headers.get(name)?.to_str().unwrap());
    let only_creates =
        header("if-none-match") == Some("*") || header("x-goog-if-generation-match") == Some("0");
    match (request.method.as_str(), objects.get(name)) {
        ("GET", _) if name.is_empty() => reply(200, list(objects, request).into(), None),
        ("PUT", Some(_)) if only_creates => refusal(412, "PreconditionFailed"),
        ("PUT", _) => {
            objects.insert(name.to_owned(), request.body.clone());
            reply(200, Vec::new(), None)
        }
        (_, None) => refusal(404, "NoSuchKey"),
        ("DELETE", Some(_)) => {
            objects.remove(name);
            reply(204, Vec::new(), None)
        }
        (_, Some(whole)) => {
            match header("range").and_then(|it| it.strip_prefix("bytes=")?.split_once('-')) {
                Some((first, last)) => {
                    let part = whole[first.parse().unwrap()..=last.parse().unwrap()].to_vec();
                    let range = format!("bytes {first}-{last}/{}", whole.len());
                    reply(206, part, Some(&range))
                }
                None => reply(200, whole.clone(), None),
            }
        }
    }
}

/// Keeps the parts of an unfinished upload in one object outside every datacenter.
fn multipart(objects: &mut Objects, name: &str, request: &Request) -> Reply {
    let upload = format!("uploads/{name}");
    let mut parts = objects.remove(&upload).unwrap_or_default();
    match request.method.as_str() {
        "PUT" => {
            parts.extend(&request.body);
            objects.insert(upload, parts);
        }
        "POST" if !parts.is_empty() => drop(objects.insert(name.to_owned(), parts)),
        _ => {}
    }
    reply(
        200,
        "<Result><UploadId>1</UploadId><ETag>1</ETag></Result>".into(),
        None,
    )
}

/// Lists in reverse, because the API promises no order.
fn list(objects: &Objects, request: &Request) -> String {
    let prefix = request.url.query_pairs().find(|it| it.0 == "prefix");
    let (prefix, mut xml) = (prefix.unwrap_or_default().1, String::new());
    for (name, bytes) in objects.iter().rev().filter(|it| it.0.starts_with(&*prefix)) {
        let (size, time) = (bytes.len(), "2026-01-01T00:00:00Z");
        let fields =
            format!("<Key>{name}</Key><Size>{size}</Size><LastModified>{time}</LastModified>");
        write!(xml, "<Contents>{fields}</Contents>").unwrap();
    }
    format!("<ListBucketResult>{xml}</ListBucketResult>")
}

/// An error that repeats the request's credentials, as S3 does when a signature is wrong.
pub(crate) fn refusal(status: u16, code: &str) -> Reply {
    let fields =
        format!("<Code>{code}</Code><Message>refused</Message><Request>token:hush</Request>");
    reply(status, format!("<Error>{fields}</Error>").into(), None)
}

pub(crate) fn reply(status: u16, body: Vec<u8>, range: Option<&str>) -> Reply {
    let length = body.len().to_string();
    let headers = [
        ("content-length", Some(length.as_str())),
        ("content-range", range),
        ("etag", Some("\"1\"")),
        ("last-modified", Some("Thu, 01 Jan 2026 00:00:00 GMT")),
    ];
    let headers = headers.map(|(name, it)| Some((name.parse().unwrap(), it?.parse().unwrap())));
    Reply {
        status,
        headers: headers.into_iter().flatten().collect(),
        body,
    }
}
