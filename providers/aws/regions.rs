//! Searches all regions at the same time.
//!
//! If a region fails, the result is marked as incomplete with a [`crate::Gap`]. The pages read
//! before the failure are normally kept. After a malformed response, all of the region's pages are
//! discarded.

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use crate::{Kind, ResolveError, Seen};

use super::account::Account;
use super::search::RegionSearch;
use super::settings::{Service, Settings};
use super::{ec2, ecs};

/// Limits each region of a multi-region lookup to 90% of the remaining time. A slow region then
/// reports a specific error before the whole lookup times out.
const TIMEOUT_TENTHS: u32 = 9;

/// Adds the instances or tasks of each region.
pub(super) async fn read(
    account: &Account,
    settings: &Settings,
    seen: &mut Seen,
) -> Result<(), ResolveError> {
    let transport = &account.transport;
    let search = |region, transport| RegionSearch {
        account,
        settings,
        region,
        transport,
    };
    if let [only] = account.regions.as_slice() {
        return one(search(only, transport.clone()), seen).await;
    }
    let time = transport.left() / 10 * TIMEOUT_TENTHS;
    let make = |region| {
        let search = search(region, transport.within(time));
        async move {
            let mut partial = Seen::default();
            let outcome = one(search, &mut partial).await;
            (region, partial, outcome)
        }
    };
    let mut all: FuturesUnordered<_> = account.regions.iter().map(|name| make(name)).collect();
    let mut absent = None;
    let mut may_exist = false;
    while let Some((region, partial, outcome)) = all.next().await {
        let error = outcome.err();
        let is_absent = error.as_ref().is_some_and(ecs::is_absent);
        if error.as_ref().map(ResolveError::kind) != Some(Kind::Answer) {
            seen.instances.extend(partial.instances);
            seen.gaps.extend(partial.gaps);
        }
        match error {
            Some(error) if is_absent => absent = Some(error),
            Some(error) => {
                may_exist = true;
                seen.gap(format!("region {region}"), error);
            }
            None => may_exist = true,
        }
    }
    match absent {
        // A missing ECS cluster is an error only if it is missing from every region.
        Some(error) if !may_exist => Err(error),
        _ => Ok(()),
    }
}

async fn one(search: RegionSearch<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    match search.settings.service {
        Service::Ec2 => ec2::read(search, seen).await,
        Service::Ecs => ecs::read(search, seen).await,
    }
}
