//! IBM Cloud VPC instances with a tag, or in an instance group.
//!
//! VPC API, version 2025-08-26, with one host for each region. An API key, or the trusted profile
//! of the instance, is exchanged for a token. Pagination: 100 entries per page, by link. Tags are
//! looked up with the Global Search API v3, because the instance list omits them. Address: the
//! private IPv4 of the primary interface; `network=` selects another interface.

mod reply;
#[cfg(test)]
mod tests;

use reqwest::Method;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::common::machine::{self, Cloud, group};
use crate::common::options;
use crate::{
    ADDRESS_KEYS, About, AddressKind, Definition, HTTP_KEYS, Key, Kind, Lookup, Pages,
    ResolveError, Rest, Secret, Seen, escape, judge_status,
};

const ABOUT: About = About {
    finds: "running IBM Cloud VPC instances with a tag, or in an instance group, in one region",
    credentials: "`api_key`, `api_key_file`, `IBMCLOUD_API_KEY`; the default trusted profile of the instance",
    permissions: "the role `Viewer` on VPC Infrastructure Services",
    link: "https://cloud.ibm.com/apidocs/vpc/latest",
};

const KEYS: &[Key] = &[
    Key::secret("api_key", "API key").variable("IBMCLOUD_API_KEY"),
    Key::optional("api_key_file", "file with the key"),
    options::ENDPOINT_TYPE,
    Key::optional(
        "group_of",
        "instance id: selects that instance's group, so no tag is needed",
    ),
    Key::optional(
        "region",
        "region, such as `eu-de`; default: this instance's region",
    )
    .variable("IBMCLOUD_REGION"),
    Key::optional(
        "tag_name",
        "user tag of the instances, such as `role:prod-server`",
    ),
];

const INSTANCES: &str = "list instances";

const TAGGED: &str = "search for the tag";

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS, HTTP_KEYS],
    check: |query| group::check(query, &["tag_name"]),
    order: |_| &[AddressKind::PrivateV4],
    ..Definition::new("ibm", &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let private = if options::is_private(lookup) {
        "private."
    } else {
        ""
    };
    let iam = Rest::open(lookup, &format!("https://{private}iam.cloud.ibm.com")).await?;
    let region = machine::region(&iam, Cloud::Ibm, "region").await?;
    let token = token(&iam).await?;
    let at = |host: String| {
        let rest = iam.at_endpoint(&format!("https://{host}.cloud.ibm.com"));
        rest.map(|rest| rest.with_bearer(&token))
    };
    let rest = at(format!("{region}.{private}iaas"))?;
    let machines: Vec<reply::Machine> = list(&rest, INSTANCES, "v1/instances").await?;
    if machines.is_empty() {
        return Err(rest.no_visible_machines(
            INSTANCES,
            &format!("it needs the role `Viewer` in {region}"),
        ));
    }
    let members = members(&rest).await?;
    let tagged = match lookup.query.value("tag_name") {
        Some(tag) => Some(tagged(&at(format!("api.{private}global-search-tagging"))?, tag).await?),
        None => None,
    };
    for machine in machines {
        seen.add(group::restrict(
            members.as_deref(),
            machine.instance(tagged.as_deref()),
        ));
    }
    Ok(())
}

/// Fetches an access token with the configured API key. If there is no key, authenticates as the
/// IAM trusted profile linked to this machine.
async fn token(iam: &Rest<'_>) -> Result<Secret, ResolveError> {
    let lookup = iam.lookup();
    if lookup.secret("api_key").await?.is_none()
        && let Some(metadata) = machine::inside(iam, Cloud::Ibm).await?
    {
        return metadata
            .ibm_token(Method::POST, "identity/v1/iam_tokens")
            .await;
    }
    let key = lookup.needed_secret("api_key").await?;
    let iam = iam
        .clone()
        .knowing(&key)
        .with_judge(|reply| match reply.status {
            400 => Some(Kind::Credentials),
            _ => judge_status(reply),
        });
    let form = [
        ("grant_type", "urn:ibm:params:oauth:grant-type:apikey"),
        ("apikey", key.reveal()),
    ];
    let call = iam.post("log in", "identity/token").form(&form);
    call.access_token().await
}

async fn list<T: DeserializeOwned>(
    rest: &Rest<'_>,
    operation: &'static str,
    path: &str,
) -> Result<Vec<T>, ResolveError> {
    let call = rest.get(operation, path).query("version", "2025-08-26");
    let call = call.query("generation", "2").query("limit", "100");
    call.all(reply::Page::split).await
}

/// Finds the instance group that contains the instance given by `group_of=`, and returns the ids of
/// the group's members. Returns `None` if `group_of` is not set.
async fn members(rest: &Rest<'_>) -> Result<Option<Vec<String>>, ResolveError> {
    let Some(id) = rest.lookup().value(group::KEY) else {
        return Ok(None);
    };
    for one in list::<reply::Id>(rest, "list instance groups", "v1/instance_groups").await? {
        let path = format!("v1/instance_groups/{}/memberships", escape(&one.id));
        let all: Vec<reply::Membership> = match list(rest, "list memberships", &path).await {
            // A group can be deleted after it was listed.
            Err(error) if error.is_not_found() => continue,
            outcome => outcome?,
        };
        let ids: Vec<String> = all
            .into_iter()
            .filter_map(|one| Some(one.instance?.id))
            .collect();
        if ids.contains(&id) {
            return Ok(Some(ids));
        }
    }
    Err(group::absent(rest, &id, "instance group"))
}

/// Lists the cloud resource names (CRNs) of the instances with `tag`, reading until an empty page.
async fn tagged(rest: &Rest<'_>, tag: &str) -> Result<Vec<String>, ResolveError> {
    let query = format!("family:is AND type:instance AND tags:{}", json!(tag));
    let mut body = json!({"fields": ["tags"], "query": query});
    let mut pages = Pages::new(rest, TAGGED);
    let mut all = Vec::new();
    loop {
        let call = rest
            .post(TAGGED, "v3/resources/search")
            .query("limit", "1000");
        let page: reply::SearchResult = call.body(&body)?.json().await?;
        let next = page.search_cursor.filter(|_| !page.items.is_empty());
        all.extend(page.items.into_iter().filter_map(|item| item.with_tag(tag)));
        let Some(next) = next else { return Ok(all) };
        pages.turn(&next)?;
        body = json!({"search_cursor": next, "fields": ["tags"]});
    }
}
