//! Finds the instances of a service on the local network, by multicast DNS.
//!
//! This is DNS-based service discovery (RFC 6763) over multicast DNS (RFC 6762). The lookup sends a
//! query every second. It asks for the service's instances, and for any ports and addresses still
//! missing. The lookup ends after two seconds without new information.
//!
//! Records of other services are ignored, because responders may announce them at any time.
//! Link-local IPv6 addresses are left out, because they are usable only with an interface name.

mod records;
#[cfg(test)]
mod tests;

use std::time::Duration;

use hickory_proto::rr::Name;

use crate::common::keys::{BOOLEANS, go_bool};
use crate::common::time;
use crate::{
    ADDRESS_KEYS, About, AddressKind, Cost, Definition, Key, Kind, Lookup, Query, QueryError,
    ResolveError, Seen,
};

use records::Records;

const NAME: &str = "mdns";

const ABOUT: About = About {
    finds: "the instances of a service that answer on this link, with their ports",
    credentials: "",
    permissions: "",
    link: "",
};

const KEYS: &[Key] = &[
    Key::optional(
        "announce",
        "`false` stops an agent that joins with this string from announcing itself as an instance",
    )
    .choices(BOOLEANS),
    Key::optional("domain", "domain; default: `local`").checked(check_name),
    Key::filled("service", "name of the service, such as `_consul._tcp`").checked(check_name),
    Key::optional(
        "timeout",
        "maximum time to wait for responses; default: `5s`",
    )
    .checked(|text| time::duration(text).map(drop)),
    Key::optional("v4", "`false` leaves IPv4 addresses out").choices(BOOLEANS),
    Key::optional("v6", "`false` leaves IPv6 addresses out").choices(BOOLEANS),
];

const OPERATION: &str = "query the local network";

/// Interval between queries. This is the minimum allowed (RFC 6762, section 5.2).
const ROUND: Duration = Duration::from_secs(1);

/// After an instance has been found, the lookup ends once this many one-second rounds bring no new
/// records. The wait leaves time for responders that delay their reply by half a second.
const QUIET_ROUNDS: u32 = 2;

/// The default timeout, as in go-discover.
const TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS],
    cost: Cost::Names,
    check,
    order,
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

fn check(query: &Query) -> Result<(), QueryError> {
    match (is_off(query, "v4"), is_off(query, "v6")) {
        (true, true) => Err(query.refusal("v6", "and `v4` cannot both be false")),
        _ => Ok(()),
    }
}

/// IPv6 first, as in go-discover.
fn order(query: &Query) -> &'static [AddressKind] {
    use AddressKind::{PrivateV4, PrivateV6, PublicV4, PublicV6};
    match (is_off(query, "v4"), is_off(query, "v6")) {
        (true, _) => &[PrivateV6, PublicV6],
        (_, true) => &[PrivateV4, PublicV4],
        _ => &[PrivateV6, PublicV6, PrivateV4, PublicV4],
    }
}

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let error = |kind| ResolveError::new(kind, NAME, OPERATION);
    let value = |key| lookup.query.value(key);
    let service = value("service").unwrap_or_default();
    let domain = value("domain").unwrap_or("local");
    let text = format!(
        "{}.{}.",
        service.trim_matches('.'),
        domain.trim_matches('.')
    );
    let name =
        Name::from_str_relaxed(&text).map_err(|cause| error(Kind::Query).with_source(cause))?;
    let time = value("timeout").and_then(|text| time::duration(text).ok());
    let mut left = time.unwrap_or(TIMEOUT);
    let mut records = Records::new(&name);
    let mut quiet = 0;
    while !left.is_zero() && (records.is_empty() || quiet < QUIET_ROUNDS) {
        let round = left.min(ROUND);
        left = left.saturating_sub(round);
        let question = records.question();
        let question = question.map_err(|cause| error(Kind::Internal).with_source(cause))?;
        let answers = lookup.io.multicast().ask(question, round).await;
        let answers = answers.map_err(|cause| error(Kind::Unavailable).with_source(cause))?;
        let before = records.len();
        for answer in &answers {
            records.take(answer);
        }
        quiet = if records.len() > before { 0 } else { quiet + 1 };
    }
    if records.is_empty() {
        lookup
            .io
            .searched(&format!("the local network (no host announces {text})"));
    }
    seen.instances.extend(records.instances());
    Ok(())
}

fn is_off(query: &Query, key: &str) -> bool {
    query.value(key).and_then(go_bool) == Some(false)
}

fn check_name(text: &str) -> Result<(), String> {
    let is_name = Name::from_str_relaxed(text).is_ok();
    is_name.ok_or_else(|| format!("must be a name such as `_consul._tcp`, not `{text}`"))
}
