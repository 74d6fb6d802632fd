//! Defines all settings in one table.
//!
//! The table drives the parsing of files and flags, the defaults, and the detection of unknown
//! names. It also generates `--help`, the output of `describe`, and the documentation on settings
//! and compatibility.
//!
//! Settings that Consul also has keep its names, flags and defaults. The table lists every setting
//! that Consul 2.1 accepts, and records how Quorate handles each.

/// Declares `ROWS`, a part of the table. Each row has this form:
///
/// ```text
/// /// The text for `--help` and the documentation.
/// "name.in.files" => field.of.config = read, flag("name"), default("1s"), reloaded;
/// ```
///
/// `read` receives the [`Reader`] and returns the value to store. If it returns `None`, the field
/// keeps its value from [`Config::unset`]. Without `= read`, [`field::Plain`] reads the value. The
/// remaining options, such as `flag`, are methods of [`Setting`]. Rows are read in order, so a row
/// can use the fields of earlier rows.
macro_rules! settings {
    (@read $it:ident) => { super::field::Plain::read($it) };
    (@read $it:ident $read:expr) => {{
        let read: fn(&mut super::Reader<'_>) -> Option<_> = $read;
        read($it).map(Into::into)
    }};
    ($(
        $(#[doc = $doc:literal])+
        $key:literal => $($field:ident).+ $(= $read:expr)? $(, $option:ident $(($arg:expr))?)*;
    )+) => {
        pub(super) const ROWS: &[super::Setting] = &[$(
            super::Setting {
                doc: concat!($($doc),+).trim_ascii_start(),
                show: Some(|config| super::field::Field::show(&config.$($field).+)),
                differs: |a, b| a.$($field).+ != b.$($field).+,
                store: |it| {
                    if let Some(value) = settings!(@read it $($read)?) {
                        it.config.$($field).+ = value;
                    }
                },
                ..super::Setting::typed($key, |config| &config.$($field).+)
            }
            $(.$option($($arg)?))*
        ),+];
    };
}

mod acl;
mod addresses;
mod backup;
mod bootstrap;
mod cloud;
mod consensus;
mod consul;
mod consul_access;
mod consul_mesh;
mod dns;
mod enrolment;
mod field;
mod gossip;
mod http;
mod identity;
mod joining;
mod leaving;
mod limits;
mod logging;
mod needs;
mod reader;
mod secret;
mod services;
mod setting;
mod telemetry;
mod tls;
mod unsupported;
mod wan;
mod without_effect;

pub(crate) use setting::{ANY_PORT, Empty, Verdict};
pub use setting::{Kind, Setting};
pub(super) use without_effect::unmet_need;

use std::sync::LazyLock;

use super::machine::Machine;
use super::merged::Merged;
use super::report::Report;
use super::{Config, QueryCheck};
use reader::Reader;

/// The sections of the settings table with their headings, in the order in which `--help` lists them.
const PARTS: &[(&[Setting], &str)] = &[
    (identity::ROWS, "Identity and data"),
    (bootstrap::ROWS, "Creating a cluster"),
    (cloud::ROWS, "The cloud and its providers"),
    (joining::ROWS, "Joining a cluster"),
    (gossip::ROWS, "Timing of gossip"),
    (wan::ROWS, "Other datacenters"),
    (tls::ROWS, "TLS between agents"),
    (acl::ROWS, "Access control"),
    (secret::ROWS, "Secure join"),
    (enrolment::ROWS, "Secure join"),
    (addresses::ROWS, "Addresses and ports"),
    (http::ROWS, "HTTP API and web page"),
    (dns::ROWS, "DNS"),
    (services::ROWS, "Services, checks and sessions"),
    (consensus::ROWS, "Consensus"),
    (backup::ROWS, "Backups"),
    (leaving::ROWS, "Leaving"),
    (logging::ROWS, "Logging"),
    (limits::ROWS, "Rate limits and the audit log"),
    (telemetry::ROWS, "Metrics"),
];

/// Every setting that has an effect, in the order of `--help`.
pub static SETTINGS: LazyLock<Vec<Setting>> = LazyLock::new(|| {
    let parts = PARTS.iter();
    let rows =
        parts.flat_map(|&(rows, heading)| rows.iter().map(move |row| Setting { heading, ..*row }));
    rows.collect()
});

/// Returns every recognized setting: first [`SETTINGS`], then the Consul settings that have no
/// effect in Quorate.
pub fn all() -> impl Iterator<Item = &'static Setting> {
    let unsupported = [consul::ROWS, consul_access::ROWS, consul_mesh::ROWS];
    SETTINGS.iter().chain(unsupported.into_iter().flatten())
}

/// Builds the configuration by reading every setting and checking for conflicts between settings.
///
/// Errors are added to `report`. If there are any, the caller must discard the result. Returns
/// `None` only if there is a bug.
pub(super) fn read(
    merged: &Merged,
    machine: &Machine,
    check_query: QueryCheck,
    dev: bool,
    report: &mut Report,
) -> Option<Config> {
    let mut reader = Reader {
        setting: SETTINGS.first()?,
        config: Config::unset()?,
        merged,
        machine,
        check_query,
        report,
    };
    reader.config.dev = dev;
    unsupported::check(&mut reader);
    bootstrap::check(&mut reader);
    for setting in SETTINGS.iter() {
        reader.setting = setting;
        (setting.store)(&mut reader);
    }
    tls::check(&mut reader);
    secret::check(&mut reader);
    backup::check(&mut reader);
    acl::check(&mut reader);
    enrolment::check(&mut reader);
    acl::check_empty_secrets(&mut reader);
    addresses::check(&mut reader);
    without_effect::check(&mut reader);
    reader.config.without_effect = std::mem::take(&mut reader.report.without_effect);
    Some(reader.config)
}

/// The setting with this name in files.
pub(super) fn by_key(key: &str) -> Option<&'static Setting> {
    all().find(|setting| setting.key == key)
}

/// The setting that formerly had this name.
pub(super) fn by_former(name: &str) -> Option<&'static Setting> {
    all().find(|setting| setting.former.contains(&name))
}

/// Returns whether `key` names a block of settings. For example, `dns_config` is such a block.
pub(super) fn is_block(key: &str) -> bool {
    all().any(|setting| {
        let rest = setting.key.strip_prefix(key);
        rest.is_some_and(|rest| rest.starts_with('.'))
    })
}
