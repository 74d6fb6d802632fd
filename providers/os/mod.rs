//! `OpenStack` servers with a given metadata entry, in one project. This includes OVH Public Cloud.
//!
//! Uses Identity API v3, <https://docs.openstack.org/api-ref/identity/v3/>, and Compute API v2.1,
//! <https://docs.openstack.org/api-ref/compute/> (both accessed in 2026). Logging in takes a
//! password, a token or an application credential, and returns a new token and the list of
//! services. Pagination: 1,000 servers per page, continuing after the last server's id. The API
//! cannot filter by metadata, so every server of the project is read. go-discover's term for a
//! metadata entry is "tag". The URL of the identity service must be configured, because the
//! machine's metadata do not contain it.

mod keys;
mod login;
mod reply;
#[cfg(test)]
mod tests;

use std::time::Duration;

use crate::common::machine::group;
use crate::common::options;
use crate::{
    ADDRESS_KEYS, About, AddressKind, Definition, Key, Lookup, Pace, ResolveError, Rest, Seen,
};

const NAME: &str = "os";

const HTTP_KEYS: &[Key] = &options::http_keys(
    [Some("OS_CACERT"), Some("OS_CERT"), Some("OS_KEY")],
    options::ENDPOINT,
);

const ABOUT: About = About {
    finds: "active servers of an OpenStack project, such as one of OVH Public Cloud, with a metadata pair",
    credentials: "`application_credential_id` with `application_credential_secret`; `user_name` with `password`; `token`; or the `OS_...` variables of an `openrc` file",
    permissions: "the role `reader` on the project",
    link: "https://docs.openstack.org/api-ref/compute/#list-servers-detailed",
};

const OPERATION: &str = "list servers";

/// Requested page size. A cloud may return fewer servers, with a link to the next page.
const PAGE: &str = "1000";

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[keys::KEYS, ADDRESS_KEYS, HTTP_KEYS],
    check: keys::check,
    // Fall back to public addresses, because some networks give a server a public address
    // directly. OVH's `Ext-Net` is an example.
    order: |_| &AddressKind::ALL,
    // Wait a long time after rejected credentials: many clouds lock a user after a few failed
    // logins.
    pace: |_| Pace {
        refused: Duration::from_mins(5),
        ..Pace::default()
    },
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let rest = login::compute(lookup).await?;
    let members = members(&rest).await?;
    let pair = ["tag_key", "tag_value"].map(|key| lookup.query.value(key).unwrap_or_default());
    let first = rest.get(OPERATION, "servers/detail").query("limit", PAGE);
    let add = |page: reply::Page| {
        // Paginate by the last server's id, because the next-page link may have an unreachable
        // scheme or host.
        let next = page.next();
        let instances = page.servers.into_iter();
        seen.instances.extend(
            instances.map(|server| group::restrict(members.as_deref(), server.instance(pair))),
        );
        next
    };
    first.each_page("marker", add).await
}

/// Resolves the option `group_of=<server id>` to the ids of all servers in that server's group.
/// Returns `None` if the option is not set.
async fn members(rest: &Rest<'_>) -> Result<Option<Vec<String>>, ResolveError> {
    let Some(id) = rest.lookup().value(group::KEY) else {
        return Ok(None);
    };
    let all: reply::Groups = rest
        .get("list server groups", "os-server-groups")
        .json()
        .await?;
    let mut all = all.server_groups.into_iter().map(|one| one.members);
    let own = all.find(|members| members.contains(&id));
    own.map(Some)
        .ok_or_else(|| group::absent(rest, &id, "server group"))
}
