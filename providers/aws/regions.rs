//! Searches all regions at the same time.
//!
//! A region that cannot be read is reported by name as a [`crate::Gap`], and what was read of it
//! before the error is kept. If a response does not have the form of the API, nothing from that
//! region is used.

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use crate::{Kind, ResolveError, Seen};

use super::account::Account;
use super::settings::{Service, Settings};
use super::transport::Transport;
use super::{ec2, ecs};

/// The timeout for each region of a multi-region lookup, in tenths of the remaining time. A region
/// must time out before the whole lookup does, or its more specific error would be lost.
const TENTHS: u32 = 9;

/// One region of a lookup.
#[derive(Debug, Clone)]
pub(super) struct Part<'a> {
    pub(super) account: &'a Account,
    pub(super) settings: &'a Settings,
    pub(super) region: &'a str,
    pub(super) transport: Transport,
}

/// Adds the instances or tasks of each region.
pub(super) async fn read(
    account: &Account,
    settings: &Settings,
    seen: &mut Seen,
) -> Result<(), ResolveError> {
    let transport = &account.transport;
    let part = |region, transport| Part {
        account,
        settings,
        region,
        transport,
    };
    if let [only] = account.regions.as_slice() {
        return one(part(only, transport.clone()), seen).await;
    }
    let time = transport.left() / 10 * TENTHS;
    let of = |region| {
        let part = part(region, transport.within(time));
        async move {
            let mut found = Seen::default();
            let outcome = one(part, &mut found).await;
            (region, found, outcome)
        }
    };
    let mut all: FuturesUnordered<_> = account.regions.iter().map(|name| of(name)).collect();
    let mut absent = None;
    let mut is_there = false;
    while let Some((region, found, outcome)) = all.next().await {
        let error = outcome.err();
        let is_absent = error.as_ref().is_some_and(ecs::is_absent);
        if error.as_ref().map(ResolveError::kind) != Some(Kind::Answer) {
            seen.instances.extend(found.instances);
            seen.gaps.extend(found.gaps);
        }
        match error {
            Some(error) if is_absent => absent = Some(error),
            Some(error) => {
                is_there = true;
                seen.gap(format!("region {region}"), error);
            }
            None => is_there = true,
        }
    }
    match absent {
        // A missing ECS cluster is an error only if it is missing from every region.
        Some(error) if !is_there => Err(error),
        _ => Ok(()),
    }
}

async fn one(part: Part<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    match part.settings.service {
        Service::Ec2 => ec2::read(part, seen).await,
        Service::Ecs => ecs::read(part, seen).await,
    }
}
