//! What logins and stores both need to know about AWS.

/// The prefix of a partition's regions, the domain of its usual endpoints, and that of the endpoints
/// that also have IPv6. From the table of partitions of Amazon's SDKs.
const PARTITIONS: [(&str, &str, &str); 6] = [
    ("cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"),
    ("eusc-", "amazonaws.eu", "api.amazonwebservices.eu"),
    ("us-iso-", "c2s.ic.gov", "api.aws.ic.gov"),
    ("us-isob-", "sc2s.sgov.gov", "api.aws.scloud"),
    ("us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"),
    ("eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"),
];

/// The domain of a region's usual endpoints.
pub fn aws_domain(region: &str) -> &'static str {
    let own = PARTITIONS
        .iter()
        .find(|(prefix, ..)| region.starts_with(prefix));
    own.map_or("amazonaws.com", |(_, domain, _)| domain)
}

/// The domain of a region's endpoints that also have IPv6. S3 names those in another way.
pub fn aws_dual_stack_domain(region: &str) -> &'static str {
    let own = PARTITIONS
        .iter()
        .find(|(prefix, ..)| region.starts_with(prefix));
    own.map_or("api.aws", |(.., domain)| domain)
}
