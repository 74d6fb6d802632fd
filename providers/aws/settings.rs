//! Parses and validates the settings of a `provider=aws` query.
//!
//! This module does no I/O. go-discover silently uses defaults for an unknown `addr_type` or
//! `service` and for an incomplete access key. Here these cases are errors, because the answer
//! would not be what the user asked for.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::{Address, Query, QueryError};

/// Maximum length of a region name. The longest existing one has 16 characters.
const REGION_CHARS_MAX: usize = 32;

/// Maximum number of regions in one query. Amazon has fewer than forty.
const REGIONS_MAX: usize = 64;

/// The default name of a role's session.
const SESSION_DEFAULT: &str = "quorate";

/// The AWS service to search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Service {
    Ec2,
    Ecs,
}

/// A role to assume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Role {
    pub(super) arn: String,
    pub(super) external_id: Option<String>,
    pub(super) session: String,
}

/// The validated settings of a `provider=aws` query. The access key is read separately, by
/// [`super::account`], because it may have to be loaded from files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Settings {
    pub(super) service: Service,
    /// The regions to search, without duplicates; empty if the query names none.
    pub(super) regions: Vec<String>,
    pub(super) endpoint: Option<String>,
    /// The tags that must all match. Empty if `ecs_service` alone selects the tasks.
    pub(super) tags: BTreeMap<String, String>,
    pub(super) cluster: Option<String>,
    pub(super) family: Option<String>,
    pub(super) ecs_service: Option<String>,
    pub(super) instance_id: Option<String>,
    /// If there are any, these instances are read in every state, and the tag does not count.
    pub(super) ids: Vec<String>,
    /// The states of the instances that are wanted.
    pub(super) states: &'static [&'static str],
    pub(super) role: Option<Role>,
    /// Whether all IPv6 addresses count as public. Set by `addr_type=public_v6`, as in go-discover.
    is_every_v6_public: bool,
}

impl Settings {
    /// Classifies an IPv6 address as private or public by its range. With `addr_type=public_v6`, it
    /// is always public.
    pub(super) const fn v6(&self, ip: IpAddr) -> Address {
        if self.is_every_v6_public {
            Address::public(ip)
        } else {
            Address::of(ip)
        }
    }

    /// The settings that reach `service` in `region` with the query's role, and select no machine.
    pub(super) fn of_machines(
        query: &Query,
        service: Service,
        region: Option<&str>,
    ) -> Result<Self, QueryError> {
        // The query's endpoint is that of the query's service.
        let is_same = self::service(query)? == service;
        let endpoint = query.value("endpoint").filter(|_| is_same);
        Ok(Self {
            service,
            regions: regions(query, region, endpoint.is_none())?,
            endpoint: endpoint.map(|url| url.trim_end_matches('/').to_owned()),
            tags: BTreeMap::new(),
            cluster: None,
            family: None,
            ecs_service: None,
            instance_id: None,
            ids: Vec::new(),
            states: &["running"],
            role: role(query)?,
            is_every_v6_public: false,
        })
    }

    /// Parses and validates the query without any I/O.
    pub(super) fn from_query(query: &Query) -> Result<Self, QueryError> {
        let service = service(query)?;
        check_pair(query)?;
        let text = |key| query.value(key).map(str::to_owned);
        Ok(Self {
            tags: tags(query)?,
            cluster: text("ecs_cluster"),
            family: text("ecs_family"),
            ecs_service: text("ecs_service"),
            instance_id: text("instance_id"),
            is_every_v6_public: query.value("addr").is_none()
                && query.value("addr_type") == Some("public_v6"),
            ..Self::of_machines(query, service, query.value("region"))?
        })
    }
}

fn tags(query: &Query) -> Result<BTreeMap<String, String>, QueryError> {
    let mut tags = BTreeMap::new();
    // An empty list is refused too: a template that leaves it so would find other clusters.
    let list = query
        .has("tags")
        .then(|| query.value("tags").unwrap_or_default());
    for pair in list.into_iter().flat_map(|list| list.split(',')) {
        let pair = pair
            .split_once('=')
            .filter(|(key, _)| !key.trim().is_empty());
        let (key, value) = pair.ok_or_else(|| {
            query.refusal(
                "tags",
                "must be a list such as `\"role=server,cluster=prod\"`",
            )
        })?;
        if tags
            .insert(key.trim().to_owned(), value.trim().to_owned())
            .is_some()
        {
            return Err(query.refusal("tags", "has a key twice"));
        }
    }
    let keys = ["tag_key", "tag_value"];
    let has_other_filter = !tags.is_empty() || query.value("ecs_service").is_some();
    if has_other_filter && !keys.iter().any(|key| query.has(key)) {
        return Ok(tags);
    }
    if let Some(key) = keys.into_iter().find(|key| !query.has(key)) {
        return Err(query.missing(key));
    }
    let key = query
        .value("tag_key")
        .ok_or_else(|| query.refusal("tag_key", "is empty"))?;
    let value = query.value("tag_value").unwrap_or_default();
    if tags.insert(key.to_owned(), value.to_owned()).is_some() {
        return Err(query.refusal("tags", "repeats the key in `tag_key`"));
    }
    Ok(tags)
}

fn service(query: &Query) -> Result<Service, QueryError> {
    let is_ecs = query.value("service") == Some("ecs");
    for key in ["ecs_cluster", "ecs_family", "ecs_service"] {
        if !is_ecs && query.value(key).is_some() {
            return Err(query.refusal(key, "needs `service=ecs`"));
        }
    }
    let has = |key| query.value(key).is_some();
    if has("ecs_service") && (has("ecs_family") || !has("ecs_cluster")) {
        return Err(query.refusal(
            "ecs_service",
            "needs `ecs_cluster`, and excludes `ecs_family`",
        ));
    }
    if is_ecs && has("instance_id") {
        return Err(query.refusal("instance_id", "needs `service=ec2`"));
    }
    if is_ecs && query.value("addr_type") == Some("public_v4") {
        let reason =
            "cannot be `public_v4` with `service=ecs`: ECS does not report public IPv4 addresses";
        return Err(query.refusal("addr_type", reason));
    }
    Ok(if is_ecs { Service::Ecs } else { Service::Ec2 })
}

/// Checks that the access key id and its secret are set together. A session token requires both.
fn check_pair(query: &Query) -> Result<(), QueryError> {
    let has = |key| query.value(key).is_some();
    let has_secret = has("secret_access_key") || has("secret_access_key_file");
    let has_token = has("session_token") || has("session_token_file");
    match (has("access_key_id"), has_secret) {
        (true, false) => {
            Err(query.refusal("secret_access_key", "is required with `access_key_id`"))
        }
        (false, true) => {
            Err(query.refusal("access_key_id", "is required with `secret_access_key`"))
        }
        (false, false) if has_token => Err(query.refusal(
            "session_token",
            "needs `access_key_id` and `secret_access_key`",
        )),
        _ => Ok(()),
    }
}

fn role(query: &Query) -> Result<Option<Role>, QueryError> {
    let Some(arn) = query.value("role_arn") else {
        let mut dependent = ["external_id", "session_name"].into_iter();
        return match dependent.find(|key| query.value(key).is_some()) {
            Some(key) => Err(query.refusal(key, "needs `role_arn`")),
            None => Ok(None),
        };
    };
    let session = query.value("session_name").unwrap_or(SESSION_DEFAULT);
    Ok(Some(Role {
        arn: arn.to_owned(),
        external_id: query.value("external_id").map(str::to_owned),
        session: session.to_owned(),
    }))
}

fn regions(query: &Query, list: Option<&str>, is_amazon: bool) -> Result<Vec<String>, QueryError> {
    let mut regions: Vec<String> = Vec::new();
    for region in list.into_iter().flat_map(|list| list.split(',')) {
        let region = region.trim().to_owned();
        check_region(&region, is_amazon).map_err(|why| query.refusal("region", why))?;
        if !regions.contains(&region) {
            regions.push(region);
        }
    }
    if regions.len() > REGIONS_MAX {
        return Err(query.refusal("region", format!("has more than {REGIONS_MAX} regions")));
    }
    Ok(regions)
}

/// Checks that a region name is safe to use in a host name.
///
/// If `is_amazon` is set, also rejects zone names such as `eu-west-1a` and `us-west-2-lax-1a`: a
/// region name has nothing after its first number. Other EC2-compatible clouds are exempt, because
/// they name regions freely.
fn check_region(region: &str, is_amazon: bool) -> Result<(), String> {
    let is_label = region.len() <= REGION_CHARS_MAX
        && region.starts_with(|c: char| c.is_ascii_alphabetic())
        && region
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || c == '-');
    if !is_label {
        let reason = "must contain only letters, digits and hyphens, such as `eu-west-1`; separate regions with commas";
        return Err(reason.to_owned());
    }
    if !is_amazon {
        return Ok(());
    }
    let is_digit = |c: char| c.is_ascii_digit();
    let number = region.find(is_digit);
    let parts = number.and_then(|at| region.split_at_checked(at));
    let Some((name, rest)) = parts.filter(|(name, _)| name.ends_with('-')) else {
        return Err(format!(
            "`{region}` does not end in a number as in `eu-west-1`"
        ));
    };
    let zone = rest.trim_start_matches(is_digit);
    if zone.is_empty() {
        return Ok(());
    }
    let number = rest.strip_suffix(zone).unwrap_or(rest);
    Err(format!(
        "`{region}` is a zone; its region is `{name}{number}`"
    ))
}

#[cfg(test)]
mod tests {
    use super::super::keys::KEYS;
    use super::*;

    /// Parses a tag query with the keys in `more` appended, and returns the error message, if any.
    fn parse_error(more: &str) -> Option<String> {
        let text = format!("provider=aws tag_key=role tag_value=server {more}");
        Query::parse(&text).err().map(|error| error.to_string())
    }

    #[test]
    fn valid_settings_are_accepted() {
        for more in [
            "",
            "service=ec2",
            "service=ecs",
            "service=ecs ecs_cluster=blue ecs_family=consul",
            "service=ecs ecs_cluster=arn:aws:ecs:eu-west-1:123456789012:cluster/blue",
            "service=ecs addr_type=public_v6",
            "service=\"\"",
            "region=eu-west-1",
            "region=us-gov-west-1",
            "region=us-isob-east-1",
            "region=eu-west-1,us-east-1",
            "region=\"eu-west-1, us-east-1\"",
            "role_arn=arn:aws-cn:iam::123456789012:role/path/discover",
            "role_arn=arn:aws:iam::1:role/a external_id=a:b session_name=web@host",
            "access_key_id=a secret_access_key_file=/run/secret session_token_file=/run/token",
            "addr_type=public_v6",
            "access_key_id=a secret_access_key=b",
            "access_key_id=a secret_access_key=b session_token=c",
            "endpoint=http://127.0.0.1:4566",
            "endpoint=https://compute.example.com:8773/services/compute/",
            "endpoint=http://[::1]:4566",
            "endpoint=http://h region=RegionOne",
        ] {
            assert_eq!(parse_error(more), None, "{more}");
        }
    }

    #[test]
    fn invalid_value_error_names_key() {
        let rows = [
            ("service=s3", "service"),
            ("ecs_cluster=a", "ecs_cluster"),
            ("ecs_family=a", "ecs_family"),
            ("service=ecs ecs_cluster=a/b", "ecs_cluster"),
            (
                "service=ecs ecs_cluster=arn:aws:ecs:x:1:cluster/",
                "ecs_cluster",
            ),
            ("service=ecs ecs_family=a.b", "ecs_family"),
            ("service=ecs addr_type=public_v4", "addr_type"),
            ("region=eu-west-1,", "region"),
            ("region=eu-west-1,eu-west-1a", "region"),
            ("role_arn=discover", "role_arn"),
            ("role_arn=arn:aws:iam::1:user/a", "role_arn"),
            ("external_id=abc", "external_id"),
            (
                "role_arn=arn:aws:iam::1:role/a external_id=a",
                "external_id",
            ),
            ("session_name=abc", "session_name"),
            (
                "role_arn=arn:aws:iam::1:role/a session_name=\"a b\"",
                "session_name",
            ),
            ("secret_access_key_file=/run/secret", "access_key_id"),
            ("region=eu-west-1a", "region"),
            ("region=europe", "region"),
            ("region=eu-west-", "region"),
            ("region=evil.example/-1", "region"),
            ("region=-1", "region"),
            ("addr_type=private_v6", "addr_type"),
            ("access_key_id=a", "secret_access_key"),
            ("secret_access_key=hush", "access_key_id"),
            ("session_token=hush", "session_token"),
            ("endpoint=ftp://h", "endpoint"),
            ("endpoint=h:1", "endpoint"),
            ("endpoint=http://", "endpoint"),
            ("endpoint=http://user@h", "endpoint"),
            ("endpoint=\"http://h/?q=1\"", "endpoint"),
            ("tag_nmae=a", "tag_nmae"),
            ("tags=\"\"", "tags"),
            ("tags=cluster", "tags"),
            ("tags=\"a=1,=2\"", "tags"),
            ("tags=\"a=1,a=2\"", "tags"),
            ("tags=\"role=web\"", "tags"),
        ];
        for (more, key) in rows {
            let found = parse_error(more).unwrap_or_default();
            assert!(found.contains(&format!("`{key}`")), "{more}: {found}");
            assert!(!found.contains("hush"), "{found}");
        }
    }

    #[test]
    fn tag_is_required() {
        for text in [
            "provider=aws",
            "provider=aws tag_value=server",
            "provider=aws tag_key=role",
            "provider=aws tag_key=\"\" tag_value=server",
        ] {
            assert!(Query::parse(text).is_err(), "{text}");
        }
        assert!(Query::parse("provider=aws tag_key=role tag_value=\"\"").is_ok());
    }

    #[test]
    fn duplicate_region_is_removed() {
        let text = "provider=aws tag_key=a tag_value=b region=eu-west-1,us-east-1,eu-west-1";
        let settings = Settings::from_query(&Query::parse(text).unwrap()).unwrap();
        assert_eq!(settings.regions, ["eu-west-1", "us-east-1"]);
    }

    #[test]
    fn zone_as_region_suggests_its_region() {
        for (zone, region) in [
            ("eu-west-1a", "eu-west-1"),
            ("us-west-2-lax-1a", "us-west-2"),
            ("us-west-2-lax-1", "us-west-2"),
            ("us-east-1-wl1-bos-wlz-1", "us-east-1"),
        ] {
            let found = parse_error(&format!("region={zone}")).unwrap_or_default();
            let wanted = format!("its region is `{region}`");
            assert!(found.contains(&wanted), "{found}");
        }
    }

    #[test]
    fn keys_are_sorted_and_secrets_redacted() {
        assert!(KEYS.is_sorted_by_key(|key| key.name));
        let text = "provider=aws access_key_id=AKID secret_access_key=hush session_token=hush";
        let rendered = crate::redact(text);
        assert_eq!(
            rendered,
            "provider=aws access_key_id=AKID secret_access_key=**** session_token=****"
        );
    }
}
