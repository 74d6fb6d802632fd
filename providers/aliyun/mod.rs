//! Alibaba Cloud ECS instances with a tag.
//!
//! ECS API 2014-05-26, `DescribeInstances`,
//! <https://www.alibabacloud.com/help/en/ecs/developer-reference/api-ecs-2014-05-26-describeinstances>,
//! accessed in 2026. Requests are signed with ACS3-HMAC-SHA256. Pagination: 100 instances per page,
//! by token. If the credentials lack permission for this call, the API returns an empty list
//! without an error. An empty result is therefore followed by a dry run that checks the permission.
//! Each instance has one private address, in a VPC or in the old classic network, and optionally a
//! public or elastic address.

mod reply;
mod scaling;
mod sign;
#[cfg(test)]
mod tests;

use crate::common::machine::{Account, Cloud, group};
use crate::common::options;
use crate::{
    ADDRESS_KEYS, About, AddressKind, Call, Definition, Key, Lookup, ResolveError, Rest, Seen,
};
use sign::client;

const NAME: &str = "aliyun";

const HTTP_KEYS: &[Key] =
    &options::http_keys([None; 3], options::ENDPOINT.variable("ECS_ENDPOINT"));

const ABOUT: About = About {
    finds: "running Alibaba Cloud instances with a tag, in one region",
    credentials: "`access_key_id` and `access_key_secret`, or `ALIBABA_CLOUD_ACCESS_KEY_ID` and `ALIBABA_CLOUD_ACCESS_KEY_SECRET`; the role of the instance",
    permissions: "`ecs:DescribeInstances`; for a scaling group `ess:DescribeScalingInstances`, or else the whole region is listed",
    link: "https://www.alibabacloud.com/help/en/ecs/developer-reference/api-ecs-2014-05-26-describeinstances",
};

const KEYS: &[Key] = &[
    Key::optional("access_key_id", "access key id").variable("ALIBABA_CLOUD_ACCESS_KEY_ID"),
    Key::secret("access_key_secret", "access key secret")
        .variable("ALIBABA_CLOUD_ACCESS_KEY_SECRET"),
    Key::optional("access_key_secret_file", "file with the secret"),
    options::ENDPOINT_TYPE,
    group::INSTANCE_ID,
    Key::optional(
        "region",
        "region, such as `cn-hangzhou`; default: this instance's region",
    )
    .variable("ALIBABA_CLOUD_REGION_ID")
    .checked(check_region),
    Key::secret(
        "security_token",
        "security token for a temporary access key",
    )
    .variable("ALIBABA_CLOUD_SECURITY_TOKEN"),
    Key::filled("tag_key", "key of the tag to match"),
    Key::required("tag_value", "value of the tag to match; empty for any"),
];

const OPERATION: &str = "DescribeInstances";

/// Page size, the maximum that the API allows.
const PAGE: &str = "100";

/// The prefix that marks tags added by the vendor itself. The API cannot filter by these tags.
const SYSTEM_TAG_PREFIX: &str = "acs:";

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS, HTTP_KEYS],
    order: |_| &[AddressKind::PrivateV4],
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    // Start with a placeholder host. The real host name contains the region, and the region may
    // first have to be read from this machine's metadata.
    let rest = Rest::open(lookup, "https://ecs.aliyuncs.com").await?;
    let account = Account::find(&rest, Cloud::Alibaba).await?;
    let rest = rest
        .with_judge(reply::classify)
        .knowing(&account.pair.secret);
    let tag = ["tag_key", "tag_value"].map(|key| lookup.query.value(key).unwrap_or_default());
    let batches = match (lookup.query.value(group::INSTANCE_ID.name), tag) {
        (Some(id), _) => vec![vec![id.to_owned()]],
        (None, [scaling::TAG, id]) if !id.is_empty() => scaling::batches(&rest, &account, id).await,
        _ => Vec::new(),
    };
    let rest = client(&rest, &account, ["ecs", OPERATION, "2014-05-26"])?;
    let first = list(&rest, &account.region, tag);
    if batches.is_empty() {
        read_pages(&first, tag, seen).await?;
    }
    for ids in batches {
        let ids = serde_json::json!(ids).to_string();
        read_pages(&first.clone().query("InstanceIds", &ids), tag, seen).await?;
    }
    if seen.instances.is_empty() {
        check_permission(&first).await?;
    }
    Ok(())
}

async fn read_pages(first: &Call<'_>, tag: [&str; 2], seen: &mut Seen) -> Result<(), ResolveError> {
    let add = |page: reply::Page| {
        let instances = page.instances.instance.into_iter();
        seen.instances
            .extend(instances.map(|one| one.instance(tag)));
        page.next_token.filter(|next| !next.is_empty())
    };
    first.each_page("NextToken", add).await
}

fn list<'r>(rest: &'r Rest<'_>, region: &str, [key, value]: [&str; 2]) -> Call<'r> {
    let call = rest
        .get(OPERATION, "")
        .query("MaxResults", PAGE)
        .query("RegionId", region);
    if key.starts_with(SYSTEM_TAG_PREFIX) {
        return call;
    }
    let value = Some(value).filter(|value| !value.is_empty());
    call.query("Tag.1.Key", key)
        .optional_query("Tag.1.Value", value)
}

/// Sends `list` as a dry run, to check that the credentials have permission to list instances. The
/// API reports a successful dry run as an error with a special code.
async fn check_permission(list: &Call<'_>) -> Result<(), ResolveError> {
    let call = list.clone().query("DryRun", "true");
    let reply = call.exchange().await?;
    if reply::is_permitted(&reply) {
        return Ok(());
    }
    call.accept(reply).map(drop)
}

fn check_region(text: &str) -> Result<(), String> {
    let is_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_valid = text.chars().all(is_name);
    is_valid.ok_or_else(|| format!("must be a region such as `cn-hangzhou`, not `{text}`"))
}
