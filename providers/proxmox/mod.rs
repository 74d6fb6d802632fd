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

use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::common::options::{check_host, host_url};
use crate::common::rest::add_details;
use crate::{
    ADDRESS_KEYS, About, AddressKind, Call, Definition, HTTP_KEYS, Instance, Key, Kind, Lookup,
    Notes, ResolveError, Rest, Secret, Seen, escape,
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
    Key::token_file("api_token_file"),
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
    let instances = list.data.into_iter().map(|guest| guest.instance(tag));
    let complete = |guest| with_addresses(&rest, guest, serials);
    add_details(seen, "guest", instances.collect(), complete).await;
    Ok(())
}

/// Fetches the addresses of a virtual machine or container. Adds its serial number to `serials`, if
/// those are wanted.
async fn with_addresses(
    rest: &Rest<'_>,
    mut instance: Instance,
    serials: Option<&Notes>,
) -> Result<Instance, ResolveError> {
    let id = instance.id.clone().unwrap_or_default();
    let (kind, number) = id.split_once('/').unwrap_or_default();
    let node = instance.zone.as_deref().unwrap_or_default();
    let guest = format!(
        "api2/json/nodes/{}",
        [node, kind, number].map(escape).join("/")
    );
    if let Some(notes) = serials {
        let call = rest.get(CONFIG, &format!("{guest}/config"));
        let config: reply::Data<reply::Config> = call.json().await?;
        if let Some(serial) = config.data.serial() {
            notes.add_serial(&id, serial);
        }
    }
    let interfaces = if kind == "lxc" {
        let call = rest.get(ADDRESSES, &format!("{guest}/interfaces"));
        data(&call).await?.unwrap_or_default()
    } else if serials.is_some() {
        // The list of a group is read often, and one guest that hangs must not hold up the others.
        let answer = timeout(GUEST_AGENT_WAIT, ask_agent(rest, &guest)).await;
        answer.ok().transpose()?.unwrap_or_default()
    } else {
        ask_agent(rest, &guest).await?
    };
    let addresses = interfaces.into_iter().flat_map(reply::Interface::addresses);
    instance.addresses.extend(addresses);
    Ok(instance)
}

/// Asks the guest agent of a virtual machine for its interfaces. There are none if it is not running.
async fn ask_agent(rest: &Rest<'_>, guest: &str) -> Result<Vec<reply::Interface>, ResolveError> {
    let rest = rest.clone().with_judge(reply::classify_guest);
    let call = rest.get(ADDRESSES, &format!("{guest}/agent/network-get-interfaces"));
    let agent: Option<reply::Agent> = data(&call).await?;
    Ok(agent.map_or_default(|agent| agent.result))
}

/// The data of a response, unless its status is not 200.
async fn data<T: DeserializeOwned>(call: &Call<'_>) -> Result<Option<T>, ResolveError> {
    let reply = call.send().await?;
    let found = (reply.status == 200).then(|| call.parse::<reply::Data<T>>(&reply));
    Ok(found.transpose()?.map(|found| found.data))
}

fn check_token(text: &str) -> Result<(), String> {
    let is_token = text
        .split_once('!')
        .is_some_and(|(user, rest)| user.contains('@') && rest.contains('='));
    is_token.ok_or_else(|| "must have the form `USER@REALM!ID=SECRET`".to_owned())
}
