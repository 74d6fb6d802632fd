//! What logins and stores both need to know about AWS.

/// The domain of a region's endpoints, as in the table of partitions of Amazon's SDKs.
pub fn aws_domain(region: &str) -> &'static str {
    let partitions = [
        ("cn-", "amazonaws.com.cn"),
        ("eusc-", "amazonaws.eu"),
        ("us-iso-", "c2s.ic.gov"),
        ("us-isob-", "sc2s.sgov.gov"),
        ("us-isof-", "csp.hci.ic.gov"),
        ("eu-isoe-", "cloud.adc-e.uk"),
    ];
    let own = partitions
        .into_iter()
        .find(|(prefix, _)| region.starts_with(prefix));
    own.map_or("amazonaws.com", |(_, domain)| domain)
}
