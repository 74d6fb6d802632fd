//! Vultr instances with a tag.
//!
//! Follows API v2, <https://www.vultr.com/api/#tag/instances/operation/list-instances>, and the
//! vendor's client govultr (accessed in 2026). Authentication: a token, which may be limited to
//! certain IP addresses. Rate limit: 30 requests a second. Pagination: by cursor, with 500
//! instances per page. Addresses: a public IPv4, and a private one in a VPC.

mod reply;
#[cfg(test)]
mod tests;

use crate::{
    ADDRESS_KEYS, About, AddressKind, BoxFuture, HTTP_KEYS, Key, Keys, Lookup, Pages, Provider,
    Query, ResolveError, Rest, Seen,
};

const NAME: &str = "vultr";

const ABOUT: About = About {
    finds: "running Vultr instances with a tag",
    credentials: "`api_key`, `api_key_file`, `VULTR_API_KEY`",
    permissions: "an API key whose access control allows the addresses of the machines",
    link: "https://www.vultr.com/api/#tag/instances/operation/list-instances",
};

const KEYS: &[Key] = &[
    Key::secret("api_key", "API key").variable("VULTR_API_KEY"),
    Key::optional(
        "api_key_file",
        "file with the key; read again for each lookup",
    ),
    Key::optional("region", "region, such as `ewr`; default: any"),
    Key::filled("tag", "tag of the instances"),
];

const ENDPOINT: &str = "https://api.vultr.com";

const OPERATION: &str = "list instances";

/// Page size, the maximum that the API allows.
const PAGE: &str = "500";

#[derive(Debug)]
pub(crate) struct Vultr;

impl Provider for Vultr {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static About {
        &ABOUT
    }

    fn keys(&self) -> Keys {
        &[KEYS, ADDRESS_KEYS, HTTP_KEYS]
    }

    fn order(&self, _query: &Query) -> &'static [AddressKind] {
        &[AddressKind::PrivateV4]
    }

    fn read<'a>(
        &'a self,
        lookup: Lookup<'a>,
        seen: &'a mut Seen,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(async move {
            let key = lookup.needed_secret("api_key").await?;
            let rest = Rest::open(lookup, ENDPOINT).await?.with_bearer(&key);
            let wanted = ["tag", "region"].map(|key| lookup.query.value(key));
            let mut pages = Pages::new(&rest, OPERATION);
            let mut first = rest.get(OPERATION, "v2/instances").query("per_page", PAGE);
            for (name, value) in ["tag", "region"].into_iter().zip(wanted) {
                if let Some(value) = value {
                    first = first.query(name, value);
                }
            }
            let mut page: reply::Page = first.json().await?;
            loop {
                let found = page.instances.into_iter();
                seen.instances.extend(found.map(|one| one.instance(wanted)));
                let next = page.meta.links.next;
                if next.is_empty() {
                    return Ok(());
                }
                pages.turn(&next)?;
                page = first.clone().query("cursor", &next).json().await?;
            }
        })
    }
}
