//! `UpCloud` servers with a label, or in a server group.
//!
//! Uses API 1.3, following the vendor's client upcloud-go-api as of 2026. Requests are
//! authenticated with a token. One call lists all servers that the account may see. Fetching the
//! addresses takes one more call per server. An address is either public, or in a private network,
//! or in the "utility" network that spans all zones.

mod reply;
#[cfg(test)]
mod tests;

use crate::common::machine::group;
use crate::common::rest::add_details;
use crate::{
    ADDRESS_KEYS, About, AddressKind, Definition, HTTP_KEYS, Instance, Key, Lookup, ResolveError,
    Rest, Seen, escape,
};

const ABOUT: About = About {
    finds: "started UpCloud servers with a label, or in a server group",
    credentials: "`api_token`, `api_token_file`, `UPCLOUD_TOKEN`",
    permissions: "a token of an account with access to the servers",
    link: "https://developers.upcloud.com/1.3/8-servers/",
};

const KEYS: &[Key] = &[
    Key::secret("api_token", "API token").variable("UPCLOUD_TOKEN"),
    Key::optional("api_token_file", "file with the token"),
    Key::optional(
        "group_of",
        "server id: selects that server's group, so no tag is needed",
    ),
    Key::optional("tag_key", "key of the label to match"),
    Key::optional("tag_value", "value of the label to match"),
    Key::optional("zone", "zone, such as `fi-hel2`; default: any"),
];

const ENDPOINT: &str = "https://api.upcloud.com";

const OPERATION: &str = "list servers";

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS, HTTP_KEYS],
    check: |query| group::check(query, &["tag_key", "tag_value"]),
    order: |_| &[AddressKind::PrivateV4, AddressKind::PublicV4],
    ..Definition::new("upcloud", &ABOUT, |lookup, seen| {
        Box::pin(read(lookup, seen))
    })
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let token = lookup.needed_secret("api_token").await?;
    let rest = Rest::open(lookup, ENDPOINT).await?.with_bearer(&token);
    let list: reply::List = rest.get(OPERATION, "1.3/server").json().await?;
    let servers = list.servers.server;
    if servers.is_empty() {
        return Err(rest.no_visible_machines(OPERATION, "give its account access to the servers"));
    }
    let members = group::members(
        &rest,
        "server group",
        servers.iter().map(reply::Server::group),
    )?;
    let instances = servers.into_iter().map(|server| {
        let instance = group::tagged(lookup.query, server.instance(lookup.query.value("zone")));
        group::restrict(members.as_deref(), instance)
    });
    let complete = |server| with_addresses(&rest, server);
    add_details(seen, "server", instances.collect(), complete).await;
    Ok(())
}

/// Fetches the addresses of a server.
async fn with_addresses(rest: &Rest<'_>, mut instance: Instance) -> Result<Instance, ResolveError> {
    let path = format!("1.3/server/{}", escape(&instance.label()));
    let details: reply::Details = rest.get("get server details", &path).json().await?;
    instance.addresses = details.addresses();
    Ok(instance)
}
