//! Tencent Cloud CVM instances with a tag.
//!
//! Uses `DescribeInstances` of CVM API 2017-03-12,
//! <https://www.tencentcloud.com/document/api/213/33258> (accessed in 2026). Requests are signed
//! with TC3-HMAC-SHA256. Pagination: by offset, with 100 instances per page. Rate limit: 40
//! requests a second. Even error responses have HTTP status 200. Lighthouse instances have a
//! separate API and are not supported.

mod reply;
mod scaling;
mod sign;
#[cfg(test)]
mod tests;

use serde_json::{Value, json};

use crate::common::machine::{Account, Cloud, group};
use crate::common::options;
use crate::{
    ADDRESS_KEYS, About, AddressKind, Definition, HTTP_KEYS, Key, Lookup, Pages, ResolveError,
    Rest, Seen,
};

const NAME: &str = "tencentcloud";

const ABOUT: About = About {
    finds: "running Tencent Cloud instances with a tag, in one region",
    credentials: "`access_key_id` and `access_key_secret`, or `TENCENTCLOUD_SECRET_ID` and `TENCENTCLOUD_SECRET_KEY`; the role of the instance",
    permissions: "`cvm:DescribeInstances`; for a scaling group also `as:DescribeAutoScalingInstances`",
    link: "https://www.tencentcloud.com/document/api/213/33258",
};

const KEYS: &[Key] = &[
    Key::optional("access_key_id", "access key id").variable("TENCENTCLOUD_SECRET_ID"),
    Key::secret("access_key_secret", "access key secret").variable("TENCENTCLOUD_SECRET_KEY"),
    Key::optional("access_key_secret_file", "file with the secret"),
    Key::optional("address_type", "`private_v4` (default) or `public_v4`")
        .choices(&["private_v4", "public_v4"]),
    options::ENDPOINT_TYPE,
    Key::optional(
        "group_of",
        "instance id: selects that instance's scaling group, so no tag is needed",
    ),
    Key::optional(
        "region",
        "region, such as `ap-guangzhou`; default: this instance's region",
    )
    .variable("TENCENTCLOUD_REGION"),
    Key::secret(
        "security_token",
        "security token for a temporary access key",
    )
    .variable("TENCENTCLOUD_TOKEN"),
    Key::optional("tag_key", "key of the tag to match"),
    Key::optional("tag_value", "value of the tag to match"),
];

const ENDPOINT: &str = "https://cvm.tencentcloudapi.com";

const OPERATION: &str = "DescribeInstances";

const ACTION: sign::Action = sign::Action {
    service: "cvm",
    version: "2017-03-12",
    name: OPERATION,
};

/// Page size, the maximum that the API allows.
const PAGE: usize = 100;

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS, HTTP_KEYS],
    check: |query| group::check(query, &["tag_key", "tag_value"]),
    order: |_| &[AddressKind::PrivateV4],
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let rest = Rest::open(lookup, ENDPOINT).await?;
    let account = Account::find(&rest, Cloud::Tencent).await?;
    let rest = rest
        .with_judge(reply::classify)
        .knowing(&account.pair.secret);
    let machines = client(&rest, "cvm", &account)?.signed_by(sign::Tc3(account.clone(), ACTION));
    if let Some(id) = lookup.query.value(group::KEY) {
        for ids in scaling::members(&rest, account, id).await?.chunks(PAGE) {
            list(&machines, ("InstanceIds", json!(ids)), seen).await?;
        }
        return Ok(());
    }
    let tag = format!("tag:{}", lookup.query.value("tag_key").unwrap_or_default());
    let value = lookup.query.value("tag_value").unwrap_or_default();
    let filters = json!([{"Name": tag, "Values": [value]}]);
    list(&machines, ("Filters", filters), seen).await
}

/// A client for one service of the account's region.
fn client<'a>(rest: &Rest<'a>, service: &str, account: &Account) -> Result<Rest<'a>, ResolveError> {
    // The finance regions are not served by the common host.
    let place = if account.region.ends_with("-fsi") {
        format!("{}.", account.region)
    } else if options::is_private(rest.lookup()) {
        "internal.".to_owned()
    } else {
        String::new()
    };
    rest.at_endpoint(&format!("https://{service}.{place}tencentcloudapi.com"))
}

/// Fetches all matching instances and adds them to `seen`. `field` is the request parameter to
/// select by, either `InstanceIds` or `Filters`, and `wanted` is its value.
async fn list(
    rest: &Rest<'_>,
    (field, wanted): (&str, Value),
    seen: &mut Seen,
) -> Result<(), ResolveError> {
    let mut pages = Pages::new(rest, OPERATION);
    let mut offset = 0;
    loop {
        let body = json!({field: wanted, "Limit": PAGE, "Offset": offset});
        let call = rest.post(OPERATION, "").body(&body)?;
        let page = call.json::<reply::Envelope<reply::Page>>().await?.response;
        offset += page.instance_set.len();
        // Identify each page by its last instance id, to detect an API that keeps returning the
        // same page. The offset would not work for this, because we advance it ourselves.
        let last = page.instance_set.last();
        let last = last.map_or_else(String::new, |one| one.instance_id.clone());
        let instances = page.instance_set.into_iter();
        seen.instances
            .extend(instances.map(|one| group::tagged(rest.lookup().query, one.instance())));
        let is_over = offset >= page.total_count;
        if !is_over || !last.is_empty() {
            pages.turn(&last)?;
        }
        if is_over {
            return Ok(());
        }
    }
}
