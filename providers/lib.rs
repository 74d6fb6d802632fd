//! Resolves `provider=... key=value` strings to addresses, as go-discover does in Go.
//!
//! ```
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use quorate_providers::{Io, Query, resolve};
//!
//! let query = Query::parse("provider=aws tag_key=role tag_value=prod-server")?;
//! let answer = resolve(&query, &Io::real()).await?;
//! for contact in &answer.contacts {
//!     println!("{contact}");
//! }
//! # Ok(())
//! # }
//! ```
//!
//! This file has the list of providers. The crate knows nothing of any agent. Every folder is one
//! provider, except `common`, `conformance`, `tests`, `examples` and `benches`. `common` is the
//! package `quorate-discovery`: the code that the providers share, whose documented part this crate
//! re-exports. Depend on this crate, because that one promises nothing.
//!
//! # How to add a provider
//!
//! 1. Create `providers/<name>/mod.rs`, named as in `provider=<name>`, and mention it twice below:
//!    `mod <name>;` and `&<name>::PROVIDER,` in [`PROVIDERS`]. That constant is a `Definition`, which
//!    has a field for each method of [`Provider`]. Nothing else outside the directory changes.
//! 2. Declare the keys as data: `const KEYS: &[Key]`, sorted by name. [`Key::secret`] masks the
//!    value, and [`Lookup::secret`] also reads the file of a key `<key>_file`. [`Key::variable`]
//!    names an environment variable, and [`Key::choices`] and [`Key::checked`] refuse wrong values
//!    without a call. [`Provider::keys`] is `&[KEYS, ADDRESS_KEYS, HTTP_KEYS]`; add [`LOGIN_KEYS`]
//!    only if the vendor has no keys of its own for credentials. Check combinations of keys in
//!    [`Provider::check`].
//! 3. Write [`Provider::about`]: what it finds, credentials, permissions, and a link. Help and
//!    `keys.md` are generated from this and the tables.
//! 4. In [`Provider::read`], create one [`Rest`] for the lookup, give it the credentials, and send
//!    requests with [`Rest::get`] ... [`Call::json`]. Walk through pages with [`Pages`]. These
//!    handle retries, time limits, proxies, TLS, redirects, sizes and status codes. Map the
//!    vendor's error codes in a [`Judge`]. [`escape`] everything that becomes part of a path.
//!    Deserialize only the fields that you need, and make the list itself required: with
//!    `#[serde(default)]`, any other object would look like an empty list.
//! 5. Report each instance with [`Seen::add`]: id, zone, name, tags, state, and every address as
//!    [`Address::private`], [`Address::public`], [`Address::name`] or, if the kind is unknown,
//!    [`Address::of`], with [`Address::in_network`] for each name and id of its network. Mark the
//!    addresses of further interfaces with [`Address::spare`]. Report stopped instances too, with
//!    [`Instance::drop_because`] and the reason `is STATE`, from which [`Answer::starting`] tells
//!    those that are still starting. The caller chooses by `addr`, `addr_type`, `network`, `port` and
//!    [`Provider::order`], sorts, removes duplicates, and leaves out instances without a suitable
//!    address. If the provider itself chose a region or project, name it with [`Io::searched`], so
//!    that an empty answer can name what was searched.
//! 6. If a part cannot be read, such as a zone or region, add a [`Seen::gap`] and continue with the
//!    next one. Give each part its share of the time with [`Rest::within`], so that one that hangs
//!    does not use all of it. Return `Err` for an error that ends the lookup, and never an empty
//!    list instead. If the vendor says how long a part stays valid, pass it on with
//!    [`Seen::fresh_for`]. A provider that reads files lists their directories in
//!    [`Provider::folders`].
//! 7. Do not log, start tasks, sleep or retry. Do all input and output through [`Io`].
//! 8. Test with recorded answers in their real form (`tests/mock`), and check each request. The
//!    provider `http` is an example.
//! 9. Add a line to `conformance/tests/samples.rs` with a query and a good answer. The
//!    conformance suite plays it, and then every kind of bad answer.
//!
//! Providers in other crates do the same and are added to a [`Registry`]. The suite is the module
//! `conformance`, behind the feature of that name.

#![warn(
    missing_debug_implementations,
    missing_docs,
    unnameable_types,
    rustdoc::private_intra_doc_links,
    clippy::len_without_is_empty,
    clippy::missing_errors_doc,
    clippy::missing_panics_doc,
    clippy::new_without_default,
    clippy::return_self_not_must_use
)]

#[cfg(any(test, feature = "conformance"))]
pub mod conformance;
#[cfg(test)]
mod tests;

mod aliyun;
mod auto;
#[cfg(feature = "aws")]
mod aws;
#[cfg(feature = "azure")]
mod azure;
mod consul;
mod digitalocean;
mod dns;
mod exec;
mod exoscale;
mod file;
#[cfg(feature = "gce")]
mod gce;
mod hetzner;
mod http;
mod ibm;
mod k8s;
mod linode;
mod mdns;
mod nomad;
mod oci;
mod os;
mod proxmox;
mod scaleway;
mod srv;
mod r#static;
mod tencentcloud;
mod upcloud;
mod vsphere;
mod vultr;

use common::definition::Definition;
#[cfg(any(feature = "aws", feature = "azure"))]
use common::rest::code;
#[cfg_attr(
    not(test),
    expect(
        clippy::wildcard_imports,
        reason = "providers import all from the root"
    )
)]
use common::*;
// The crate in the folder `common`.
use quorate_discovery as common;

#[doc(inline)]
pub use quorate_discovery::{
    ADDRESS_KEYS, About, Address, AddressKind, Answer, BoxFuture, Call, Contact, Cost, Environment,
    Fate, Gap, GrammarError, HTTP_KEYS, Host, Instance, Io, Judge, Key, Keys, Kind, LOGIN_KEYS,
    Limits, Lookup, MachineAnswer, MachineId, MachineState, Machines, Notes, Notice, OwnCloud,
    Pace, Pages, Picture, Place, Provider, Query, QueryError, RealHttp, Registry, Reply,
    ResolveError, Rest, Retry, Secret, Seen, Starting, SystemDns, escape, folders, pace, picture,
    resolve, watch,
};

/// The providers of this build, sorted by name.
pub const PROVIDERS: &[&dyn Provider] = &[
    &aliyun::PROVIDER,
    &auto::PROVIDER,
    #[cfg(feature = "aws")]
    &aws::PROVIDER,
    #[cfg(feature = "azure")]
    &azure::PROVIDER,
    &consul::PROVIDER,
    &digitalocean::PROVIDER,
    &dns::PROVIDER,
    &exec::PROVIDER,
    &exoscale::PROVIDER,
    &file::PROVIDER,
    #[cfg(feature = "gce")]
    &gce::PROVIDER,
    &hetzner::PROVIDER,
    &http::PROVIDER,
    &ibm::PROVIDER,
    &k8s::PROVIDER,
    &linode::PROVIDER,
    &mdns::PROVIDER,
    &nomad::PROVIDER,
    &oci::PROVIDER,
    &os::PROVIDER,
    &proxmox::PROVIDER,
    &scaleway::PROVIDER,
    &srv::PROVIDER,
    &r#static::PROVIDER,
    &tencentcloud::PROVIDER,
    &upcloud::PROVIDER,
    &vsphere::PROVIDER,
    &vultr::PROVIDER,
];

/// What `quorate-discovery` needs from this crate, on which it cannot depend.
const BUILT_IN: BuiltIn = BuiltIn {
    providers: PROVIDERS,
    aws: cfg_select! {
        feature = "aws" => Some(aws::own::SDK),
        _ => None,
    },
    azure_storage_token: cfg_select! {
        feature = "azure" => Some(azure::STORAGE_TOKEN),
        _ => None,
    },
    gce_storage_token: cfg_select! {
        feature = "gce" => Some(gce::STORAGE_TOKEN),
        _ => None,
    },
};

inventory::submit!(BUILT_IN);
