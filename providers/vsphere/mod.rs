//! vSphere virtual machines with a tag.
//!
//! Uses the vSphere Automation API of vCenter 7.0 Update 2 and later,
//! <https://developer.broadcom.com/xapis/vsphere-automation-api/latest/> (accessed in 2026). Each
//! lookup logs in with a user name and password, and logs out at the end. The API lists categories
//! and tags only by id, so a search by name has to fetch each candidate. A machine's addresses come
//! from `VMware` Tools, and fetching them takes one more call.

mod keys;
mod reply;
mod session;
#[cfg(test)]
mod tests;

use std::time::Duration;

use serde_json::json;

use crate::common::rest::add_details;
use crate::{
    ADDRESS_KEYS, About, AddressKind, Definition, HTTP_KEYS, Instance, Kind, Lookup, Pace,
    ResolveError, Rest, Seen, escape,
};

const NAME: &str = "vsphere";

const ABOUT: About = About {
    finds: "running virtual machines of a vCenter with a tag, by the addresses that VMware Tools report",
    credentials: "`user` with `password` or `password_file`; `VSPHERE_USER` and `VSPHERE_PASSWORD`",
    permissions: "the role `Read-only` on the machines",
    link: "https://developer.broadcom.com/xapis/vsphere-automation-api/latest/",
};

const TAGGED: &str = "list tagged objects";

const MACHINES: &str = "list virtual machines";

const GUEST: &str = "list addresses of a guest";

/// Maximum number of machines per list request. Each id adds about ten characters to the URL.
const BATCH_SIZE: usize = 100;

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[keys::KEYS, ADDRESS_KEYS, HTTP_KEYS],
    order: |_| &AddressKind::ALL,
    // Wait a long time after rejected credentials: by default, vCenter locks a user after five
    // failed logins within three minutes.
    pace: |_| Pace {
        refused: Duration::from_mins(5),
        ..Pace::default()
    },
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let rest = session::open(lookup).await?;
    let outcome = read_tagged(&rest, seen).await;
    session::close(&rest).await;
    outcome
}

async fn read_tagged(rest: &Rest<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let tag = session::tag(rest).await?;
    let call = rest.post(TAGGED, "api/cis/tagging/tag-association");
    let call = call.query("action", "list-attached-objects-on-tags");
    let tagged: Vec<reply::Tagged> = call.body(&json!({"tag_ids": [tag]}))?.json().await?;
    let ids = reply::machines(tagged);
    let mut instances = Vec::new();
    for some in ids.chunks(BATCH_SIZE) {
        let mut call = rest.get(MACHINES, "api/vcenter/vm");
        for id in some {
            call = call.query("vms", id);
        }
        let machines: Vec<reply::Machine> = call.json().await?;
        instances.extend(machines);
    }
    for id in &ids {
        if !instances.iter().any(|machine| machine.vm == *id) {
            let error = rest.error(Kind::Denied, MACHINES);
            let reason = "the machine has the tag but is missing from the list of machines";
            seen.gap(format!("machine {id}"), error.with("cause", reason));
        }
    }
    let instances = instances
        .into_iter()
        .map(reply::Machine::instance)
        .collect();
    let complete = |machine| with_addresses(rest, machine);
    add_details(seen, "machine", instances, complete).await;
    Ok(())
}

/// Fetches the addresses that the guest reports for a machine.
async fn with_addresses(rest: &Rest<'_>, mut instance: Instance) -> Result<Instance, ResolveError> {
    let id = escape(instance.id.as_deref().unwrap_or_default());
    let rest = rest.clone().with_judge(reply::classify_guest);
    let path = format!("api/vcenter/vm/{id}/guest/networking/interfaces");
    let call = rest.get(GUEST, &path);
    let reply = call.send().await?;
    if reply.status != 200 {
        // VMware Tools is not running, so return the instance without addresses.
        return Ok(instance);
    }
    let interfaces: Vec<reply::Interface> = call.parse(&reply)?;
    let addresses = interfaces.into_iter().flat_map(reply::Interface::addresses);
    instance.addresses.extend(addresses);
    Ok(instance)
}
