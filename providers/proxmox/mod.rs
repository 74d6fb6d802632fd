//! Finds tagged virtual machines and containers in a Proxmox cluster.
//!
//! Uses Proxmox VE's API, <https://pve.proxmox.com/pve-docs/api-viewer/> (accessed in 2026). One
//! call lists all guests, and one more call per guest fetches its addresses. A virtual machine's
//! addresses come from its guest agent, and a container's from the Proxmox host. Authentication: an
//! API token. If the token has no permission to read a guest, the list silently omits that guest.

mod reply;
#[cfg(test)]
mod tests;

use std::time::Duration;

use tokio::time::timeout;

use crate::common::options::{check_host, host_url};
use crate::common::rest::add_details;
use crate::{
    ADDRESS_KEYS, About, AddressKind, Definition, HTTP_KEYS, Instance, Key, Kind, Lookup, Notes,
    ResolveError, Rest, Secret, Seen,
};

const NAME: &str = "proxmox";

const ABOUT: About = About {
    finds: "running virtual machines and containers of a Proxmox cluster with a tag",
    credentials: "`api_token`, `api_token_file`, `PROXMOX_VE_API_TOKEN`",
    permissions: "an API token with `VM.Audit` and, for virtual machines, `VM.GuestAgent.Audit` (before version 9 `VM.Monitor`)",
    link: "https://pve.proxmox.com/pve-docs/api-viewer/",
};

const KEYS: &[Key] = &[
    Key::secret("api_token", "API token, `USER@REALM!ID=SECRET`")
        .variable("PROXMOX_VE_API_TOKEN")
        .checked(check_token),
    Key::optional(
        "api_token_file",
        "file with the token; read again for each lookup",
    ),
    Key::optional(
        "host",
        "any node of the cluster, with port 8006 if none is given, or its URL",
    )
    .checked(check_host),
    Key::filled("tag_name", "tag of the guests"),
];

const GUESTS: &str = "list guests";

const ADDRESSES: &str = "list addresses of a guest";

const CONFIG: &str = "read the configuration of a guest";

/// Proxmox gives up on a guest agent after three seconds.
const GUEST_AGENT_WAIT: Duration = Duration::from_secs(4);

/// The port of the API.
const PORT: u16 = 8006;

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS, HTTP_KEYS],
    order: |_| &AddressKind::ALL,
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let host = match lookup.query.value("host") {
        Some(host) => host_url(host, PORT),
        // Fall back to the environment variable that other Proxmox tools use for the API's URL.
        None => match lookup.io.environment().value("PROXMOX_VE_ENDPOINT") {
            Some(url) => host_url(&url, PORT),
            None if lookup.query.value("endpoint").is_some() => String::new(),
            None => {
                let error = ResolveError::new(Kind::Query, NAME, GUESTS);
                return Err(error.with("cause", "neither `host` nor PROXMOX_VE_ENDPOINT is set"));
            }
        },
    };
    let token = lookup.needed_secret("api_token").await?;
    let rest = Rest::open(lookup, &host).await?.knowing(&token);
    let auth_header = Secret::new(format!("PVEAPIToken={}", token.reveal()));
    let rest = rest.with_header("authorization", &auth_header);
    let call = rest.get(GUESTS, "api2/json/cluster/resources");
    let list: reply::Data<Vec<reply::Guest>> = call.query("type", "vm").json().await?;
    if list.data.is_empty() {
        let hint = "give `VM.Audit` to the token itself, not only to its user";
        return Err(rest.no_visible_machines(GUESTS, hint));
    }
    let tag = lookup.query.value("tag_name").unwrap_or_default();
    let serials = lookup.io.notes.as_ref().filter(|_| lookup.io.reads_serials);
    let each = list
        .data
        .into_iter()
        .map(|guest| with_addresses(&rest, guest, tag, serials));
    add_details(seen, "guest", each.collect()).await;
    Ok(())
}

/// Fetches the addresses of a virtual machine or container, unless it was filtered out. Also
/// returns its id, even on failure. Adds its serial number to `serials`, if those are wanted.
async fn with_addresses(
    rest: &Rest<'_>,
    guest: reply::Guest,
    tag: &str,
    serials: Option<&Notes>,
) -> (String, Result<Instance, ResolveError>) {
    let (id, path, is_container) = (guest.id.clone(), guest.path(), guest.is_container());
    let config_path = guest.path_of("config");
    let mut instance = guest.instance(tag);
    if instance.dropped.is_some() {
        return (id, Ok(instance));
    }
    if let Some(notes) = serials {
        let call = rest.get(CONFIG, &config_path);
        match call.json::<reply::Data<reply::Config>>().await {
            Ok(ref config) if let Some(serial) = config.data.serial() => {
                notes.add_serial(&id, serial);
            }
            Ok(_) => {}
            Err(error) => return (id, Err(error)),
        }
    }
    let rest = if is_container {
        rest.clone()
    } else {
        rest.clone().with_judge(reply::classify_guest)
    };
    let call = rest.get(ADDRESSES, &path);
    let without_addresses = instance.clone();
    let outcome = async {
        let reply = call.send().await?;
        if reply.status != 200 {
            // The guest agent is not running, so return the instance without addresses.
            return Ok(instance);
        }
        let interfaces = if is_container {
            let found: reply::Data<Vec<reply::Interface>> = call.parse(&reply)?;
            found.data
        } else {
            let found: reply::Data<reply::Agent> = call.parse(&reply)?;
            found.data.result
        };
        let addresses = interfaces.into_iter().flat_map(reply::Interface::addresses);
        instance.addresses.extend(addresses);
        Ok(instance)
    };
    if serials.is_none() || is_container {
        return (id, outcome.await);
    }
    // The list of a group is read often, and one guest that hangs must not hold up the others.
    let outcome = timeout(GUEST_AGENT_WAIT, outcome).await;
    (id, outcome.unwrap_or(Ok(without_addresses)))
}

fn check_token(text: &str) -> Result<(), String> {
    let is_token = text
        .split_once('!')
        .is_some_and(|(user, rest)| user.contains('@') && rest.contains('='));
    if is_token {
        return Ok(());
    }
    Err("must have the form `USER@REALM!ID=SECRET`".to_owned())
}
