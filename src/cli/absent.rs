//! Lists the Consul commands that Quorate does not support. Each entry explains why, and what to do
//! instead.

use std::ffi::OsString;

/// The Consul commands that Quorate does not support, such as `config read`. Each entry pairs a
/// list of commands with the explanation to print for them.
pub(super) const ABSENT: &[(&[&str], &str)] = &[
    (
        &["exec"],
        "it would let one token run any program on all nodes; use ssh, or send \
         `event -name=NAME` to a watch of type event that runs a fixed program",
    ),
    (
        &["connect", "intention", "troubleshoot", "resource"],
        "there is no service mesh; services find each other by DNS or /v1/health/service",
    ),
    (
        &[
            "config read",
            "config write",
            "config list",
            "config delete",
        ],
        "config entries are part of the service mesh, which is not supported; `config explain` \
         shows the settings of an agent",
    ),
    (
        &[
            "peering",
            "services export",
            "services exported-services",
            "services imported-services",
        ],
        "there is no cluster peering; query the other cluster's DNS or API directly",
    ),
    (
        &[
            "license",
            "namespace",
            "partition",
            "operator area",
            "operator utilization",
        ],
        "it is a Consul Enterprise feature",
    ),
    (&["operator feature"], "there are no feature gates"),
    (
        &["snapshot agent"],
        "the leader takes the backups itself; set backup.url, or keep the block snapshot_agent",
    ),
    (
        &["snapshot decode"],
        "its output would be Consul's internal records; use `snapshot inspect`, or restore into \
         `agent -dev` and read the API",
    ),
];

/// Returns the error message if the command line names an unsupported Consul command. `words`
/// starts with the program name.
pub(super) fn explain(words: &[OsString]) -> Option<String> {
    let is_meant = |name: &&&str| {
        let mut parts = (1..).zip(name.split(' '));
        parts.all(|(at, part): (usize, _)| words.get(at).is_some_and(|word| word == part))
    };
    ABSENT.iter().find_map(|(names, why)| {
        let name = names.iter().find(is_meant)?;
        Some(format!("Quorate has no command `{name}`: {why}"))
    })
}
