//! Azure virtual machines, by tag or scale set.
//!
//! APIs: Resource Manager, `Microsoft.Compute` 2024-07-01 through Microsoft's generated crate
//! (<https://learn.microsoft.com/rest/api/compute/virtual-machines/list-all>). Network interfaces
//! are read by REST, because that crate does not cover them: `Microsoft.Network` 2024-03-01
//! (<https://learn.microsoft.com/rest/api/virtualnetwork/network-interfaces/list-all>) and, for
//! uniform scale sets, 2018-10-01. All links were accessed in 2026. The keys are go-discover's.
//!
//! - Credentials: a client secret in the query or in `ARM_...` and `AZURE_...` variables, a
//!   workload identity's token file, or the machine's managed identity.
//! - Permissions: the role Reader, or `Microsoft.Network/networkInterfaces/read` and, for tags of
//!   machines, `Microsoft.Compute/virtualMachines/read`; for scale sets also theirs.
//! - Rate limits: a token bucket per subscription, with 300 lists of machines a minute, and one
//!   per scale set, with 12 reads of the set itself; a lookup retries within its timeout.
//! - Address kinds: private IPv4 and IPv6 of each interface; public ones if requested.

mod identity;
mod join;
mod keys;
mod login;
mod machines;
mod nics;
mod own;
mod session;
mod sets;
mod subscriptions;
#[cfg(test)]
mod tests;
mod transport;

use std::collections::HashSet;
use std::sync::Arc;

use crate::{ADDRESS_KEYS, About, Definition, HTTP_KEYS, Kind, Lookup, Pace, ResolveError, Seen};

use keys::{Settings, Wanted};
use machines::ScaleSet;
use session::Session;

const NAME: &str = "azure";

const ABOUT: About = About {
    finds: "running virtual machines by a tag of the machine, its interface or its scale set, or by their scale set, uniform or flexible",
    credentials: "`tenant_id`, `client_id` and `secret_access_key`, or their `ARM_...` and `AZURE_...` variables; the workload identity of `AZURE_FEDERATED_TOKEN_FILE`; the managed identity of the machine, the service, or the server under Azure Arc",
    permissions: "`Microsoft.Network/networkInterfaces/read`; for tags of machines, and to leave out stopped ones, `Microsoft.Compute/virtualMachines/read`; for scale sets `Microsoft.Compute/virtualMachineScaleSets/read`, `.../virtualMachines/read` and `.../networkInterfaces/read`; for public addresses `Microsoft.Network/publicIPAddresses/read`, and in uniform sets `Microsoft.Compute/virtualMachineScaleSets/publicIPAddresses/read`",
    link: "https://learn.microsoft.com/rest/api/compute/virtual-machines/list-all",
};

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[keys::KEYS, ADDRESS_KEYS, HTTP_KEYS],
    check: |query| Settings::from_query(query).map(drop),
    // A lookup lists the machines up to twice, which makes 120 of the 300 lists a minute.
    pace: |_| Pace::every(3),
    machines: || Some(Arc::new(own::VirtualMachines)),
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let mut settings =
        Settings::from_query(lookup.query).map_err(|error| ResolveError::query(NAME, error))?;
    if lookup.io.keeps_stopped {
        settings.states.clear();
    }
    let session = Session::open(lookup, settings.cloud);
    let ids = subscriptions::find(&session.rest().await?).await?;
    // Log in first, so that bad credentials give one error and not one per subscription.
    session.log_in().await?;
    if let [only] = ids.as_slice() {
        return subscription(&session, &settings, only, seen).await;
    }
    let mut left = u32::try_from(ids.len()).unwrap_or(u32::MAX);
    let mut is_absent = !ids.is_empty();
    for name in &ids {
        let part = session.share(left);
        left = left.saturating_sub(1);
        match subscription(&part, &settings, name, seen).await {
            Ok(()) => is_absent = false,
            Err(error) if machines::is_absent(&error) => {}
            Err(error) => {
                is_absent = false;
                seen.gap(format!("subscription {name}"), error);
            }
        }
    }
    if is_absent {
        return Err(machines::absent(&settings));
    }
    Ok(())
}

async fn subscription(
    session: &Session,
    settings: &Settings,
    name: &str,
    seen: &mut Seen,
) -> Result<(), ResolveError> {
    match &settings.wanted {
        Wanted::Tag { .. } => {
            let resources = tagged(session, settings, name, seen).await?;
            add(session, settings, name, resources, seen).await;
            tagged_sets(&session.with_margin(), settings, name, seen).await;
        }
        Wanted::Set { group, set } => {
            let set = ScaleSet {
                group: group.clone(),
                name: set.clone(),
                mode: None,
            };
            let resources = machines::in_scale_set(session, name, &set, seen).await?;
            add(session, settings, name, resources, seen).await;
        }
    }
    Ok(())
}

/// Adds the members of the scale sets that have the tag. The members of a uniform scale set are in
/// none of the subscription's lists.
async fn tagged_sets(session: &Session, settings: &Settings, name: &str, seen: &mut Seen) {
    let sets = match sets::tagged(session, &settings.scope(name), &settings.wanted).await {
        Ok(sets) => sets,
        // Credentials made for go-discover may read only interfaces, and must still get a complete
        // answer.
        Err(error) if error.kind() == Kind::Denied || error.is_not_found() => {
            if let Some(remedy) = error.remedy() {
                session.advise(&format!("Check the tag. If it is on a scale set: {remedy}"));
            }
            return session.searched(&format!(
                "subscription {name} without its scale sets ({})",
                error.kind().as_str()
            ));
        }
        Err(error) => return seen.gap(format!("scale sets of subscription {name}"), error),
    };
    for set in sets {
        let mut members = Seen::default();
        match machines::in_scale_set(session, name, &set, &mut members).await {
            Ok(resources) => {
                let mut settings = settings.clone();
                settings.wanted = Wanted::Set {
                    group: set.group,
                    set: set.name,
                };
                add(session, &settings, name, resources, &mut members).await;
            }
            Err(error) if machines::is_absent(&error) => {}
            Err(error) => members.gap(format!("scale set {}", set.name), error),
        }
        // The members of a flexible scale set were already listed as ordinary machines.
        let ids: HashSet<_> = members.instances.iter().map(|one| &one.id).collect();
        seen.instances.retain(|one| !ids.contains(&one.id));
        seen.instances.extend(members.instances);
        seen.gaps.extend(members.gaps);
    }
}

/// Adds the machines in `found`, with their public addresses if the query wants those.
async fn add(
    session: &Session,
    settings: &Settings,
    name: &str,
    mut resources: join::Resources,
    seen: &mut Seen,
) {
    if settings.wants_public {
        let part = format!("public addresses of subscription {name}");
        match nics::public_addresses(&session.share(2), &resources.public_path).await {
            Ok(public) => resources.public = public,
            Err(error) => seen.gap(part, error),
        }
    }
    let missing = join::add(resources, settings, seen);
    // A list that has failed lacks entries for another reason.
    if let Some(permission) = missing.filter(|_| seen.gaps.is_empty()) {
        session.advise(&format!(
            "If the servers match the join string, assign the agent's identity a role with `{permission}`, such as Reader. Azure leaves out what an identity may not read."
        ));
    }
}

/// Fetches network interfaces and VMs, since the queried tag can be on either. Listing the VMs may
/// use only half of the remaining time. If that times out, the lookup can still return the tagged
/// interfaces.
async fn tagged(
    session: &Session,
    settings: &Settings,
    name: &str,
    seen: &mut Seen,
) -> Result<join::Resources, ResolveError> {
    let below = settings.scope(name);
    let path = format!("{below}/providers/Microsoft.Network/networkInterfaces");
    let nics = nics::list(session, &path, nics::VERSION, seen).await?;
    let public_path = format!("{below}/providers/Microsoft.Network/publicIPAddresses");
    let mut resources = join::Resources::new(nics, public_path);
    let compute = session.share(2);
    let wanted = &settings.wanted;
    let outcome = match machines::all(&compute, name).await {
        Ok(machines) => {
            resources.machines = machines;
            // Fetch power states only when needed: all clients of a subscription share a quota of
            // 300 machine list requests a minute.
            if settings.wants_power() && resources.has_match(wanted) {
                machines::add_power(&compute, name, &mut resources.machines).await
            } else {
                Ok(())
            }
        }
        Err(error) => Err(error),
    };
    if let Err(error) = outcome {
        let part = format!("virtual machines of subscription {name}");
        machines::record_error(part, error, resources.has_tagged_nic(wanted), seen);
    }
    Ok(resources)
}

pub(crate) const STORAGE_TOKEN: crate::StorageToken = |lookup| Box::pin(storage_token(lookup));

/// Fetches a token for Azure Storage, whose resource has the same name in all of Azure's clouds.
async fn storage_token(lookup: Lookup<'_>) -> Result<crate::Secret, ResolveError> {
    let cloud = keys::Cloud {
        manager: "https://storage.azure.com",
        ..keys::cloud(lookup.query.value("environment").unwrap_or_default())
    };
    login::token(&crate::Rest::open(lookup, cloud.manager).await?, cloud).await
}
