//! Converts Amazon's error codes and the SDK's errors.
//!
//! Codes: <https://docs.aws.amazon.com/AWSEC2/latest/APIReference/errors-overview.html> and
//! <https://docs.aws.amazon.com/AmazonECS/latest/APIReference/CommonErrors.html>, accessed in 2026.
//! The SDK's own error is not kept as the source, because its text may contain whole requests and
//! responses.

use std::error::Error;

use aws_sdk_ec2::config::http::HttpResponse;
use aws_sdk_ec2::error::SdkError;

use crate::common::error::{chain, sources};
use crate::{HttpError, Kind, Reply, ResolveError, code, judge_status};

use super::NAME;

/// The header with the request's id, for Amazon's support.
pub(super) const REQUEST_ID_HEADER: &str = "x-amzn-requestid";

/// The operation named in errors from loading credentials.
pub(super) const LOAD: &str = "load credentials";

/// The error for a response that parses but does not have the structure that the API documents.
pub(super) fn malformed(operation: &'static str, what: &str) -> ResolveError {
    ResolveError::new(Kind::Answer, NAME, operation).with("reply", what)
}

/// Converts an AWS SDK error to a `ResolveError`. If the SDK merely wrapped a `ResolveError` from
/// this crate, returns that inner error.
pub(super) fn call<E: Error + Send + Sync + 'static>(
    operation: &'static str,
    error: &SdkError<E, HttpResponse>,
) -> ResolveError {
    if let Some(own) = sources(error).find_map(|link| link.downcast_ref::<ResolveError>()) {
        return own.clone();
    }
    let kind = match error {
        SdkError::ConstructionFailure(_) => Kind::Internal,
        SdkError::TimeoutError(_) => Kind::Timeout,
        _ => Kind::Answer,
    };
    ResolveError::new(kind, NAME, operation).with("cause", &chain(error))
}

/// Converts an error from the AWS SDK's search for credentials. Distinguishes missing credentials
/// from a timeout or an outage.
pub(super) fn credentials(error: &(dyn Error + 'static), has_timed_out: bool) -> ResolveError {
    let failed = |kind| ResolveError::new(kind, NAME, LOAD).with("cause", &chain(error));
    if has_timed_out {
        return failed(Kind::Timeout).with("hint", HOP_LIMIT_HINT);
    }
    // Loading credentials can require a request to AWS, for a web identity or a profile's role. If
    // that request could not be completed, report an outage instead of missing credentials.
    if sources(error).any(<dyn Error>::is::<HttpError>) {
        return failed(Kind::Unavailable);
    }
    failed(Kind::Credentials).with_remedy(
        "Attach an IAM role to this machine (an instance profile), or give the agent an access key.",
    )
}

/// The hint added to an error when the instance's metadata service does not answer.
pub(super) const HOP_LIMIT_HINT: &str = "in a container the instance's metadata needs a hop limit of 2: \
     aws ec2 modify-instance-metadata-options --instance-id ID --http-put-response-hop-limit 2";

/// Classifies a response. The AWS error code takes precedence over the status.
pub(super) fn judge(reply: &Reply) -> Option<Kind> {
    let by_status = judge_status(reply)?;
    let by_code = code(&reply.body).and_then(|code| classify_code(&code));
    Some(by_code.unwrap_or(by_status))
}

/// Classifies an EC2, ECS, STS or signature error code by what the operator has to do about it.
fn classify_code(code: &str) -> Option<Kind> {
    match code {
        "UnauthorizedOperation"
        | "AccessDenied"
        | "AccessDeniedException"
        | "OptInRequired"
        | "Blocked"
        | "PendingVerification"
        | "NotAuthorized"
        | "RegionDisabledException"
        | "DryRunOperation" => Some(Kind::Denied),
        // Expired requests also count as credential errors, because the signature covers the time.
        "AuthFailure"
        | "InvalidClientTokenId"
        | "SignatureDoesNotMatch"
        | "InvalidSignatureException"
        | "ExpiredToken"
        | "ExpiredTokenException"
        | "MissingAuthenticationToken"
        | "MissingAuthenticationTokenException"
        | "IncompleteSignature"
        | "IncompleteSignatureException"
        | "UnrecognizedClientException"
        | "RequestExpired"
        | "RequestTimeTooSkewed"
        | "RequestInTheFuture"
        | "InvalidAccessKeyId" => Some(Kind::Credentials),
        "ClusterNotFoundException" => Some(Kind::Absent),
        // All codes that Amazon's libraries treat as throttling.
        "Throttling"
        | "ThrottlingException"
        | "ThrottledException"
        | "RequestThrottledException"
        | "TooManyRequestsException"
        | "ProvisionedThroughputExceededException"
        | "TransactionInProgressException"
        | "RequestLimitExceeded"
        | "BandwidthLimitExceeded"
        | "LimitExceededException"
        | "RequestThrottled"
        | "SlowDown"
        | "PriorRequestNotComplete"
        | "EC2ThrottledException" => Some(Kind::Throttled),
        "InvalidParameterValue"
        | "InvalidParameter"
        | "InvalidParameterException"
        | "InvalidParameterCombination"
        | "MissingParameter"
        | "UnknownParameter"
        | "InvalidFilter"
        | "FilterLimitExceeded"
        | "ValidationError"
        | "MalformedQueryString" => Some(Kind::Query),
        "InternalError"
        | "InternalFailure"
        | "ServerException"
        | "ServiceUnavailable"
        | "Unavailable"
        | "RequestTimeout"
        | "RequestTimeoutException" => Some(Kind::Unavailable),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(status: u16, body: &str) -> Option<Kind> {
        judge(&Reply {
            status,
            headers: reqwest::header::HeaderMap::new(),
            body: body.as_bytes().to_vec(),
        })
    }

    #[test]
    fn error_code_determines_kind() {
        let rows = [
            ("UnauthorizedOperation", 403, Kind::Denied),
            ("AuthFailure", 401, Kind::Credentials),
            ("RequestExpired", 400, Kind::Credentials),
            ("RequestInTheFuture", 400, Kind::Credentials),
            ("ExpiredToken", 403, Kind::Credentials),
            ("RequestLimitExceeded", 503, Kind::Throttled),
            ("ThrottlingException", 400, Kind::Throttled),
            ("ThrottledException", 400, Kind::Throttled),
            ("RequestThrottledException", 400, Kind::Throttled),
            (
                "ProvisionedThroughputExceededException",
                400,
                Kind::Throttled,
            ),
            ("BandwidthLimitExceeded", 400, Kind::Throttled),
            ("LimitExceededException", 400, Kind::Throttled),
            ("PriorRequestNotComplete", 400, Kind::Throttled),
            ("TransactionInProgressException", 400, Kind::Throttled),
            ("RequestTimeout", 400, Kind::Unavailable),
            ("InvalidParameterValue", 400, Kind::Query),
            ("InternalError", 500, Kind::Unavailable),
            ("Unavailable", 503, Kind::Unavailable),
            ("NeverHeardOf", 400, Kind::Answer),
            ("NeverHeardOf", 403, Kind::Denied),
            ("NeverHeardOf", 503, Kind::Unavailable),
        ];
        for (code, status, wanted) in rows {
            let xml =
                format!("<Response><Errors><Error><Code>{code}</Code></Error></Errors></Response>");
            assert_eq!(judged(status, &xml), Some(wanted), "{xml}");
            let json = format!(r#"{{"__type":"com.amazonaws.ecs#{code}","message":"no"}}"#);
            assert_eq!(judged(status, &json), Some(wanted), "{json}");
        }
    }

    #[test]
    fn status_determines_kind_without_code() {
        let rows = [
            (200, None),
            (302, Some(Kind::Answer)),
            (404, Some(Kind::Answer)),
            (407, Some(Kind::Unavailable)),
            (429, Some(Kind::Throttled)),
            (502, Some(Kind::Unavailable)),
        ];
        for (status, wanted) in rows {
            assert_eq!(judged(status, "no"), wanted, "{status}");
        }
    }
}
