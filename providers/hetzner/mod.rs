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
    ADDRESS_KEYS, About, AddressKind, BoxFuture, HTTP_KEYS, Keys, Lookup, Pace, Provider, Query,
    QueryError, ResolveError, Seen,
};

const NAME: &str = "hetzner";

const ABOUT: About = About {
    finds: "running servers of a Hetzner Cloud project with labels, or dedicated servers by name",
    credentials: "`api_token`, `api_token_file`, `HCLOUD_TOKEN`; for `role=robot` `robot_user` with `robot_password` or `robot_password_file`",
    permissions: "a token with `Read`; for `role=robot` a user of the web service",
    link: "https://docs.hetzner.cloud/reference/cloud",
};

#[derive(Debug)]
pub(crate) struct Hetzner;

impl Provider for Hetzner {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static About {
        &ABOUT
    }

    fn keys(&self) -> Keys {
        &[keys::KEYS, ADDRESS_KEYS, HTTP_KEYS]
    }

    fn check(&self, query: &Query) -> Result<(), QueryError> {
        keys::check(query)
    }

    fn order(&self, _query: &Query) -> &'static [AddressKind] {
        &[AddressKind::PrivateV4, AddressKind::PublicV4]
    }

    fn pace(&self, query: &Query) -> Pace {
        if keys::is_robot(query) {
            robot::PACE
        } else {
            Pace::default()
        }
    }

    fn read<'a>(
        &'a self,
        lookup: Lookup<'a>,
        seen: &'a mut Seen,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(async move {
            if keys::is_robot(lookup.query) {
                robot::read(lookup, seen).await
            } else {
                cloud::read(lookup, seen).await
            }
        })
    }
}
