//! Oracle Cloud instances with a tag.
//!
//! Uses Core Services API 20160918,
//! <https://docs.oracle.com/en-us/iaas/api/#/en/iaas/20160918/Instance/ListInstances> (accessed in
//! 2026). Requests are signed with an RSA key: either the instance's own key, or a user's key from
//! the configuration file of Oracle's tools. The list of instances has no addresses. A second list
//! maps instances to network interfaces, and each interface is then fetched separately. Pagination:
//! by a header, with 100 entries per page.

mod login;
mod principal;
mod reply;
mod sign;
#[cfg(test)]
mod tests;

use serde::de::DeserializeOwned;

use crate::common::machine::group::INSTANCE_ID;
use crate::common::rest::add_details;
use crate::{
    ADDRESS_KEYS, About, AddressKind, Definition, HTTP_KEYS, Instance, Key, Lookup, Pages,
    ResolveError, Rest, Seen, escape,
};

const NAME: &str = "oci";

const ABOUT: About = About {
    finds: "running Oracle Cloud instances with a tag, in one compartment and region",
    credentials: "the profile of `config_file`, `OCI_CLI_CONFIG_FILE` or `~/.oci/config`; the instance's own, if it is in a dynamic group",
    permissions: "`read instances`, `inspect vnic-attachments` and `inspect vnics` in the compartment",
    link: "https://docs.oracle.com/en-us/iaas/api/#/en/iaas/20160918/Instance/ListInstances",
};

const KEYS: &[Key] = &[
    Key::optional(
        "compartment_id",
        "OCID of the compartment; default: this instance's compartment, else the root of the tenancy",
    ),
    Key::optional(
        "config_file",
        "OCI configuration file with a user's credentials; default: `~/.oci/config`",
    )
    .variable("OCI_CLI_CONFIG_FILE"),
    INSTANCE_ID,
    Key::optional("profile", "section of `config_file`; default: `DEFAULT`")
        .variable("OCI_CLI_PROFILE"),
    Key::optional(
        "region",
        "region, such as `eu-frankfurt-1`; default: this instance's region, else `OCI_CLI_REGION`, else the profile's region",
    )
    .variable("OCI_CLI_REGION"),
    Key::filled(
        "tag_key",
        "key of a free-form tag, or `namespace.key` of a defined one",
    ),
    Key::required("tag_value", "value of the tag to match; empty for any"),
];

const INSTANCES: &str = "ListInstances";

const ATTACHMENTS: &str = "ListVnicAttachments";

const VNIC: &str = "GetVnic";

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS, HTTP_KEYS],
    order: |_| &[AddressKind::PrivateV4],
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let (rest, compartment) = login::open(lookup).await?;
    let rest = rest.with_judge(reply::classify);
    let tag = ["tag_key", "tag_value"].map(|key| lookup.query.value(key).unwrap_or_default());
    let list = all::<reply::Machine>(&rest, INSTANCES, "instances", &compartment).await?;
    let mut instances: Vec<Instance> = list.into_iter().map(|one| one.instance(tag)).collect();
    if let Some(id) = lookup.query.value(INSTANCE_ID.name) {
        instances.retain(|instance| instance.id.as_deref() == Some(id));
    }
    if instances.iter().all(|instance| instance.dropped.is_some()) {
        seen.instances.extend(instances);
        return Ok(());
    }
    let path = "vnicAttachments";
    let attachments = all::<reply::Attachment>(&rest, ATTACHMENTS, path, &compartment).await?;
    let complete = |instance| with_addresses(&rest, instance, &attachments);
    add_details(seen, "instance", instances, complete).await;
    Ok(())
}

/// Fetches every page of a resource list, such as the instances, in an Oracle Cloud compartment.
async fn all<T: DeserializeOwned>(
    rest: &Rest<'_>,
    operation: &'static str,
    path: &str,
    compartment: &str,
) -> Result<Vec<T>, ResolveError> {
    let mut pages = Pages::new(rest, operation);
    let first = rest
        .get(operation, &format!("20160918/{path}"))
        .query("compartmentId", compartment)
        .query("limit", "100");
    let mut call = first.clone();
    let mut instances = Vec::new();
    loop {
        let reply = call.send().await?;
        instances.extend(call.parse::<Vec<T>>(&reply)?);
        let Some(next) = reply.header("opc-next-page") else {
            return Ok(instances);
        };
        pages.turn(next)?;
        call = first.clone().query("page", next);
    }
}

/// Fetches the addresses of an instance's interfaces.
async fn with_addresses(
    rest: &Rest<'_>,
    mut instance: Instance,
    attachments: &[reply::Attachment],
) -> Result<Instance, ResolveError> {
    let id = instance.id.clone().unwrap_or_default();
    for vnic in attachments.iter().filter_map(|vnic| vnic.of(&id)) {
        let path = format!("20160918/vnics/{}", escape(vnic));
        let vnic: reply::Vnic = rest.get(VNIC, &path).json().await?;
        instance.addresses.extend(vnic.addresses());
    }
    Ok(instance)
}
