//! The keys of `provider=linode`.
//!
//! This module does no I/O.

use crate::common::answer::States;
use crate::{AddressKind, Instance, Key, Query};

/// Provider-specific query keys, sorted by name.
pub(super) const KEYS: &[Key] = &[
    Key::optional(
        "address_type",
        "`private_v4` (default; falls back to the VPC address), `vpc_v4`, `public_v4` or `public_v6`",
    )
    .checked(check_kind),
    Key::secret("api_token", "token").variable("LINODE_TOKEN"),
    Key::token_file("api_token_file"),
    Key::optional("region", "region, such as `eu-central`; default: any"),
    Key::optional(
        "status",
        "states to include, separated by commas; default: `running,cloning,migrating`",
    )
    .checked(|list| STATES.check(list, None)),
    Key::optional(
        "tag_name",
        "tag of the Linodes; default: every Linode of the account",
    ),
];

/// The states of a Linode. The source of a copy is `cloning` too, and a new member of a placement
/// group is `busy` while it boots.
pub(super) const STATES: States = States {
    running: &["running", "cloning", "migrating"],
    starting: &[
        "provisioning",
        "booting",
        "busy",
        "rebooting",
        "rebuilding",
        "resizing",
        "restoring",
    ],
    stopped: &["shutting_down", "offline", "stopped", "billing_suspension"],
    ended: &["deleting"],
};

/// Selects a Linode's private IPv4 address by default. A standard option such as
/// `address_type=public_v4` overrides this default, and is handled outside this provider.
pub(super) const ORDER: &[AddressKind] = &[AddressKind::PrivateV4];

/// Whether the query wants only addresses in a VPC.
pub(super) fn wants_vpc(query: &Query) -> bool {
    query.value("address_type") == Some("vpc_v4")
}

/// Returns `true` if joining this Linode requires a private IPv4 address that it does not have. For
/// example, `addr=public_v4,private_v4` requires one only if the Linode has no public IPv4 address.
pub(super) fn lacks_private(query: &Query, linode: &Instance) -> bool {
    let private = AddressKind::PrivateV4.as_str();
    let order = query.value("addr").or_else(|| query.value("address_type"));
    for wanted in order.unwrap_or(private).split(',').map(str::trim) {
        let mut kinds = linode.addresses.iter().filter_map(|address| address.kind);
        if kinds.any(|kind| kind.as_str() == wanted) {
            return false;
        }
        if wanted == private {
            return true;
        }
    }
    false
}

fn check_kind(text: &str) -> Result<(), String> {
    match text {
        "private_v4" | "public_v4" | "public_v6" | "vpc_v4" => Ok(()),
        "private_v6" => Err(
            "cannot be `private_v6`: that is a link-local address, which is unreachable without an interface name"
                .to_owned(),
        ),
        _ => Err(format!(
            "must be one of private_v4, public_v4, public_v6, vpc_v4, not `{text}`"
        )),
    }
}
