//! Servers of Hetzner Cloud by label, and Hetzner's dedicated servers by name.
//!
//! Cloud API v1, <https://docs.hetzner.cloud/reference/cloud>, accessed in 2026. Authentication: a
//! project's token with the permission "Read". Rate limit: 3,600 requests an hour, then status 429.
//! Pagination: 50 servers per page, by number. Addresses: one IPv4 in each private network, and a
//! public IPv4 if the server has one.
//!
//! Robot web service, <https://robot.hetzner.com/doc/webservice/en.html>, accessed in 2026.
//! Authentication: user and password of the web service. Rate limit: 200 requests an hour.
//! Addresses: public ones only.

mod cloud;
mod keys;
mod robot;
#[cfg(test)]
mod tests;

use crate::{
    ADDRESS_KEYS, About, AddressKind, Definition, HTTP_KEYS, Lookup, Pace, Query, ResolveError,
    Seen,
};

const NAME: &str = "hetzner";

const ABOUT: About = About {
    finds: "running servers of a Hetzner Cloud project with labels, or dedicated servers by name",
    credentials: "`api_token`, `api_token_file`, `HCLOUD_TOKEN`; for `role=robot` `robot_user` with `robot_password` or `robot_password_file`",
    permissions: "a token with `Read`; for `role=robot` a user of the web service",
    link: "https://docs.hetzner.cloud/reference/cloud",
};

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[keys::KEYS, ADDRESS_KEYS, HTTP_KEYS],
    check: keys::check,
    order: |_| &[AddressKind::PrivateV4, AddressKind::PublicV4],
    pace,
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

fn pace(query: &Query) -> Pace {
    if keys::is_robot(query) {
        robot::PACE
    } else {
        Pace::default()
    }
}

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    if keys::is_robot(lookup.query) {
        robot::read(lookup, seen).await
    } else {
        cloud::read(lookup, seen).await
    }
}
