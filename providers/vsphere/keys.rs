//! The keys of `provider=vsphere`.
//!
//! This module does no I/O.

use crate::Key;
use crate::common::keys::go_bool;
use crate::common::{options, time};

/// Provider-specific query keys, sorted by name.
pub(super) const KEYS: &[Key] = &[
    Key::filled("category_name", "name of the tag's category"),
    Key::optional("host", "vCenter, with an optional port, or its URL")
        .variable("VSPHERE_SERVER")
        .checked(options::check_host),
    Key::optional(
        "insecure_ssl",
        "only `false`: certificates are always checked; use `ca_file` for a private CA",
    )
    .checked(check_insecure),
    Key::secret("password", "password of the user").variable("VSPHERE_PASSWORD"),
    Key::optional(
        "password_file",
        "file with the password; read again for each lookup",
    ),
    Key::filled("tag_name", "name of the tag"),
    Key::optional(
        "timeout",
        "timeout for the whole lookup, such as `10s`; can only shorten the default",
    )
    .checked(|text| time::duration(text).map(drop)),
    Key::optional("user", "user, such as `reader@vsphere.local`").variable("VSPHERE_USER"),
];

fn check_insecure(text: &str) -> Result<(), String> {
    let reason = "is not supported: certificates are always checked; set `ca_file` to vCenter's CA";
    (go_bool(text) == Some(false)).ok_or_else(|| reason.to_owned())
}
