//! The instances of a service in Nomad's own service registry.
//!
//! Uses Nomad's HTTP API, <https://developer.hashicorp.com/nomad/api-docs/services> (accessed in
//! 2026). Services registered with `provider = "nomad"` are looked up by name, in one namespace. By
//! default, the Nomad agent on this machine is queried. The response has the address and port that
//! the job advertises.

#[cfg(test)]
mod tests;

use serde::Deserialize;

use crate::common::options;
use crate::{
    ADDRESS_KEYS, About, Address, Definition, Instance, Key, Lookup, ResolveError, Rest, Seen,
    escape,
};

const NAME: &str = "nomad";

const HTTP_KEYS: &[Key] = &options::http_keys(
    [
        Some("NOMAD_CACERT"),
        Some("NOMAD_CLIENT_CERT"),
        Some("NOMAD_CLIENT_KEY"),
    ],
    options::ENDPOINT
        .variable("NOMAD_ADDR")
        .checked(check_address),
);

const ABOUT: About = About {
    finds: "the instances of a service that Nomad registers, with their ports",
    credentials: "`token`, `token_file`, `NOMAD_TOKEN`; none without access control",
    permissions: "`read-job` in the namespace",
    link: "https://developer.hashicorp.com/nomad/api-docs/services",
};

const KEYS: &[Key] = &[
    Key::optional("namespace", "namespace; default: `default`").variable("NOMAD_NAMESPACE"),
    Key::optional("region", "region; default: that of the agent").variable("NOMAD_REGION"),
    Key::filled("service", "name of the service"),
    Key::optional(
        "tag",
        "tag that the instances must have; default: every instance",
    ),
    Key::secret("token", "token").variable("NOMAD_TOKEN"),
    Key::token_file("token_file"),
];

/// The local Nomad agent, used if neither `endpoint` nor `NOMAD_ADDR` is set.
const AGENT: &str = "http://127.0.0.1:4646";

const OPERATION: &str = "read the service";

/// An instance of a service.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Registration {
    #[serde(rename = "ID")]
    id: String,
    datacenter: Option<String>,
    #[serde(rename = "JobID")]
    job_id: Option<String>,
    tags: Option<Vec<String>>,
    address: String,
    port: u16,
}

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS, HTTP_KEYS],
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let name = lookup.io.environment().value("NOMAD_TLS_SERVER_NAME");
    let mut rest = Rest::open(lookup, AGENT).await?.with_server_name(name);
    if let Some(token) = lookup.secret("token").await? {
        rest = rest.with_header("x-nomad-token", &token);
    }
    let service = lookup.query.value("service").unwrap_or_default();
    let path = format!("v1/service/{}", escape(service));
    let mut call = rest.get(OPERATION, &path);
    for key in ["namespace", "region"] {
        if let Some(value) = lookup.value(key) {
            crate::common::machine::searched(lookup, key, &value);
            call = call.query(key, &value);
        }
    }
    let registrations: Vec<Registration> = call.json().await?;
    let tag = lookup.query.value("tag");
    let registrations = registrations.into_iter();
    seen.instances
        .extend(registrations.map(|one| one.instance(tag)));
    Ok(())
}

fn check_address(text: &str) -> Result<(), String> {
    match options::socket_path(text) {
        Some(_path) => Ok(()),
        None => options::check_url(text),
    }
}

impl Registration {
    fn instance(self, tag: Option<&str>) -> Instance {
        let address = match self.address.parse() {
            Ok(ip) => Address::of(ip),
            Err(_name) => Address::name(&self.address),
        };
        Instance {
            id: Some(self.id),
            zone: self.datacenter,
            name: self.job_id,
            port: Some(self.port).filter(|port| *port > 0),
            addresses: vec![address],
            ..Instance::from_call(OPERATION)
        }
        .with_plain_tags(self.tags.unwrap_or_default(), tag)
    }
}
