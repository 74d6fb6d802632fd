//! The query keys of `provider=digitalocean`, and the settings parsed from them.
//!
//! This module does no I/O. `tag_name` or `group_of` is required, unlike in go-discover, which by
//! default lists every droplet of an account.

use crate::Key;
use crate::common::answer::States;

/// Provider-specific query keys, sorted by name.
pub(super) const KEYS: &[Key] = &[
    Key::secret(
        "api_token",
        "token; default: `DIGITALOCEAN_TOKEN`, `DIGITALOCEAN_ACCESS_TOKEN`",
    )
    .variable("DIGITALOCEAN_TOKEN"),
    Key::token_file("api_token_file"),
    Key::optional(
        "group_of",
        "droplet id: selects that droplet's autoscale pool, so no tag is needed",
    ),
    Key::optional("region", "slug of the region, such as `nyc3`; default: any"),
    Key::optional(
        "status",
        "states to include, separated by commas: `active` (default), `new`, `off`, `archive`",
    )
    .checked(|list| STATES.check(list, None)),
    Key::optional(
        "tag_name",
        "tag of the droplets; an empty value selects every droplet of the account",
    ),
];

/// The states that a droplet can be in (API documentation, Droplets, accessed in 2026).
pub(super) const STATES: States = States {
    running: &["active"],
    starting: &["new"],
    stopped: &["off", "archive"],
    ended: &[],
};
