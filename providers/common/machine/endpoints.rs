//! Where each cloud's metadata service is, and how requests to it are authenticated.
//!
//! This module sends no requests. It reads the variables that the vendors' libraries read.

use super::Cloud;
use crate::Io;

/// Overrides the URL of Amazon's service, as in Amazon's libraries.
pub(super) const AWS_VARIABLE: &str = "AWS_EC2_METADATA_SERVICE_ENDPOINT";

/// Overrides the URL of Azure's service, as in Microsoft's libraries.
pub const AZURE_VARIABLE: &str = "AZURE_POD_IDENTITY_AUTHORITY_HOST";

/// Overrides the host and port of Google's service, as in Google's libraries.
pub const GOOGLE_VARIABLE: &str = "GCE_METADATA_HOST";

/// The address that most clouds use.
const DEFAULT_ENDPOINT: &str = "http://169.254.169.254";

/// How requests to a metadata service are authenticated.
#[derive(Debug, Clone, Copy)]
pub(super) enum Auth {
    Nothing,
    /// Requests carry a header with this name and value. The metadata service requires the header
    /// to prevent server-side request forgery.
    Header(&'static str, &'static str),
    /// Requests carry a session token. The first field is the path that issues tokens. The second
    /// names the header that sets a new token's lifetime. The third names the header that carries
    /// the token.
    Token(&'static str, &'static str, &'static str),
}

pub(super) const fn service(cloud: Cloud) -> (&'static str, Auth) {
    match cloud {
        Cloud::Aws => (
            DEFAULT_ENDPOINT,
            Auth::Token(
                "latest/api/token",
                "x-aws-ec2-metadata-token-ttl-seconds",
                "x-aws-ec2-metadata-token",
            ),
        ),
        Cloud::Azure => (DEFAULT_ENDPOINT, Auth::Header("metadata", "true")),
        Cloud::Google => (DEFAULT_ENDPOINT, Auth::Header("metadata-flavor", "Google")),
        Cloud::Oracle => (
            DEFAULT_ENDPOINT,
            Auth::Header("authorization", "Bearer Oracle"),
        ),
        Cloud::Alibaba => (
            "http://100.100.100.200",
            Auth::Token(
                "latest/api/token",
                "x-aliyun-ecs-metadata-token-ttl-seconds",
                "x-aliyun-ecs-metadata-token",
            ),
        ),
        Cloud::Tencent => ("http://metadata.tencentyun.com", Auth::Nothing),
        Cloud::Linode => (
            DEFAULT_ENDPOINT,
            Auth::Token(
                "v1/token",
                "metadata-token-expiry-seconds",
                "metadata-token",
            ),
        ),
        Cloud::Scaleway => ("http://169.254.42.42", Auth::Nothing),
        _ => (DEFAULT_ENDPOINT, Auth::Nothing),
    }
}

pub(super) const fn ipv6_url(cloud: Cloud) -> Option<&'static str> {
    match cloud {
        Cloud::Aws => Some("http://[fd00:ec2::254]"),
        Cloud::Google => Some("http://[fd20:ce::254]"),
        Cloud::Linode => Some("http://[fd00:a9fe:a9fe::1]"),
        Cloud::Oracle => Some("http://[fd00:c1::a9fe:a9fe]"),
        Cloud::Scaleway => Some("http://[fd00:42::42]"),
        _ => None,
    }
}

/// The URL of the cloud's metadata service, after the variables that the vendor's libraries read.
pub fn metadata_url(io: &Io, cloud: Cloud) -> String {
    let variable = |name| io.environment().value(name);
    let configured = match cloud {
        Cloud::Aws => variable(AWS_VARIABLE).or_else(|| {
            let mode = variable("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE");
            let is_ipv6 = mode.is_some_and(|mode| mode.eq_ignore_ascii_case("ipv6"));
            ipv6_url(cloud).filter(|_| is_ipv6).map(str::to_owned)
        }),
        Cloud::Azure => variable(AZURE_VARIABLE),
        Cloud::Google => variable(GOOGLE_VARIABLE).map(|host| format!("http://{host}")),
        _ => None,
    };
    configured.unwrap_or_else(|| service(cloud).0.to_owned())
}

/// The variable that forbids requests to the cloud's metadata service, if it is set.
pub fn disabled_by(io: &Io, cloud: Cloud) -> Option<&'static str> {
    let variable = match cloud {
        Cloud::Aws => "AWS_EC2_METADATA_DISABLED",
        Cloud::Alibaba => "ALIBABA_CLOUD_ECS_METADATA_DISABLED",
        _ => return None,
    };
    io.environment().is_true(variable).then_some(variable)
}

/// Whether requests may go without a session token if the service issues none. In a container the
/// token is lost unless the machine's hop limit is 2.
pub(super) fn is_token_optional(io: &Io, cloud: Cloud) -> bool {
    match cloud {
        Cloud::Aws => !io.environment().is_true("AWS_EC2_METADATA_V1_DISABLED"),
        Cloud::Alibaba => !io.environment().is_true("ALIBABA_CLOUD_IMDSV1_DISABLED"),
        _ => false,
    }
}
