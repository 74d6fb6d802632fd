//! Finds the autoscale pool that a droplet belongs to. The API does not report a droplet's pool, so
//! this module lists the members of each pool. Response fields follow godo, the vendor's Go client,
//! accessed in 2026.

use serde::Deserialize;

use super::PAGE;
use super::response::Links;
use crate::common::machine::group;
use crate::{ResolveError, Rest, escape};

const PATH: &str = "v2/droplets/autoscale";

#[derive(Debug, Deserialize)]
struct Page<T> {
    #[serde(alias = "autoscale_pools")]
    droplets: Vec<T>,
    links: Option<Links>,
}

#[derive(Debug, Deserialize)]
struct Pool {
    id: String,
}

#[derive(Debug, Deserialize)]
struct Member {
    droplet_id: u64,
}

impl<T> Page<T> {
    fn split(self) -> (Vec<T>, Option<String>) {
        (self.droplets, self.links.and_then(Links::next))
    }
}

/// Finds the autoscale pool that contains the droplet given by `group_of=`, and returns the ids of
/// the pool's members. Returns `None` if `group_of` is not set.
pub(super) async fn members(rest: &Rest<'_>) -> Result<Option<Vec<String>>, ResolveError> {
    let Some(id) = rest.lookup().value(group::KEY) else {
        return Ok(None);
    };
    let call = rest
        .get("list autoscale pools", PATH)
        .query("per_page", PAGE);
    for pool in call.all(Page::<Pool>::split).await? {
        let path = format!("{PATH}/{}/members", escape(&pool.id));
        let call = rest
            .get("list members of a pool", &path)
            .query("per_page", PAGE);
        let members = match call.all(Page::<Member>::split).await {
            // A pool can be deleted after it was listed.
            Err(error) if error.is_not_found() => continue,
            outcome => outcome?,
        };
        let ids: Vec<String> = members
            .iter()
            .map(|one| one.droplet_id.to_string())
            .collect();
        if ids.contains(&id) {
            return Ok(Some(ids));
        }
    }
    Err(group::absent(rest, &id, "autoscale pool"))
}
