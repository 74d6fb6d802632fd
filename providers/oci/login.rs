//! Finds the Oracle Cloud credentials, region and compartment. They come from the configuration
//! file of Oracle's own tools, or else from the instance that this program runs on.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;

use ini::{Ini, Properties};

use super::sign::{self, Rsa};
use super::{NAME, principal};
use crate::common::machine::{self, Cloud};
use crate::{FileError, Kind, Lookup, ResolveError, Rest, decode_text};

const LOG_IN: &str = "find the credentials";

/// Maximum size of a configuration or key file. A profile is about 500 bytes.
const FILE_BYTES_MAX: usize = 1 << 20;

/// The API domain of Oracle's commercial cloud. Oracle's other clouds ("realms") have their own
/// domains.
const DOMAIN: &str = "oraclecloud.com";

/// The domains of the other realms, from Oracle's client for Go.
const REALMS: &[(&str, &str)] = &[
    ("oc2", "oraclegovcloud.com"),
    ("oc3", "oraclegovcloud.com"),
    ("oc4", "oraclegovcloud.uk"),
    ("oc19", "oraclecloud.eu"),
    ("oc22", "psn-pco.it"),
    ("oc25", "nricloud.jp"),
    ("oc31", "sovereigncloud.nz"),
];

/// The realms `oc<n>` whose domain is `oraclecloud<n>.com`. For an unknown realm the domain is not
/// guessed, because it could belong to anyone.
const NUMBERED_REALMS: &[u8] = &[
    5, 8, 9, 10, 14, 15, 16, 17, 20, 21, 23, 24, 26, 27, 28, 29, 35, 42, 51, 52,
];

/// What the metadata service reports about this machine.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct InstanceMetadata {
    canonical_region_name: String,
    compartment_id: String,
    region_info: Option<Realm>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Realm {
    realm_domain_component: Option<String>,
}

/// Creates an Oracle Cloud API client that signs its requests. Also returns the id of the
/// compartment (Oracle's resource group) in which to look for instances.
pub(super) async fn open(lookup: Lookup<'_>) -> Result<(Rest<'_>, String), ResolveError> {
    let rest = Rest::open(lookup, &format!("https://iaas.{DOMAIN}")).await?;
    let missing = |cause: &str| lookup.no_credentials(cause);
    let profile = profile(lookup).await?;
    let of_profile = |key: &str| profile.as_ref().and_then(|all| all.get(key).cloned());
    let mut region = lookup.query.value("region").map(str::to_owned);
    let mut compartment = lookup.value("compartment_id");
    let mut domain = None;
    let is_known = profile.is_some() && region.is_some() && compartment.is_some();
    let metadata = if is_known {
        None
    } else {
        machine::inside(&rest, Cloud::Oracle).await?
    };
    if let Some(metadata) = &metadata {
        let own: InstanceMetadata = metadata.json("opc/v2/instance/").await?;
        region.get_or_insert(own.canonical_region_name);
        compartment.get_or_insert(own.compartment_id);
        domain = own.region_info.and_then(|of| of.realm_domain_component);
    }
    let ids = compartment.clone().into_iter().chain(of_profile("tenancy"));
    let domain = domain
        .or_else(|| ids.into_iter().find_map(|id| realm_domain(&id)))
        .or_else(|| lookup.io.environment().value("OCI_DEFAULT_REALM"))
        .unwrap_or_else(|| DOMAIN.to_owned());
    let region = region
        .or_else(|| lookup.value("region"))
        .or_else(|| of_profile("region"));
    let region = region.ok_or_else(|| missing("no `region`, and no default was found"))?;
    machine::check_region(&rest, "region", &region)?;
    let signer = match (&profile, &metadata) {
        (Some(profile), _) => user(lookup, profile).await?,
        (None, Some(metadata)) => {
            let server = rest.at(&format!("https://auth.{region}.{domain}"))?;
            principal::log_in(&server, metadata).await?
        }
        (None, None) => {
            let cause = "no `~/.oci/config`, and this machine is not in Oracle Cloud";
            return Err(missing(cause));
        }
    };
    let compartment = compartment.or_else(|| of_profile("tenancy"));
    let compartment = compartment.ok_or_else(|| missing("no `compartment_id`"))?;
    let is_configured = ["compartment_id", "region"].map(|key| lookup.query.value(key).is_some());
    if is_configured != [true, true] {
        let origin = if metadata.is_some() {
            "the instance"
        } else {
            "the login"
        };
        lookup.io.searched(&format!(
            "compartment {compartment} of {region} (from {origin})"
        ));
    }
    let rest = rest.at_endpoint(&format!("https://iaas.{region}.{domain}"))?;
    Ok((rest.signed_by(signer), compartment))
}

/// The domain of the realm that an OCID such as `ocid1.compartment.oc19..a` names, if it is known.
fn realm_domain(id: &str) -> Option<String> {
    let realm = id.split('.').nth(2)?;
    if let Some((_, domain)) = REALMS.iter().find(|(known, _)| *known == realm) {
        return Some((*domain).to_owned());
    }
    match realm.strip_prefix("oc")?.parse().ok()? {
        1 => Some(DOMAIN.to_owned()),
        number => NUMBERED_REALMS
            .contains(&number)
            .then(|| format!("oraclecloud{number}.com")),
    }
}

/// Reads the selected profile from the configuration file; `None` if no file is configured and the
/// default file does not exist.
async fn profile(lookup: Lookup<'_>) -> Result<Option<BTreeMap<String, String>>, ResolveError> {
    let given = lookup.value("config_file");
    let path = expand_home(lookup, given.as_deref().unwrap_or("~/.oci/config"));
    let failed = || ResolveError::new(Kind::Credentials, NAME, LOG_IN).with("file", &path);
    let files = lookup.io.files();
    let file = match files.read(Path::new(&path), FILE_BYTES_MAX).await {
        // Treat a missing or unreadable `~/.oci/config` as no configuration. Services often run
        // with `HOME` set to another user's directory.
        Err(FileError::Absent { .. } | FileError::Failed { .. }) if given.is_none() => {
            return Ok(None);
        }
        outcome => outcome.map_err(|error| failed().with_source(error))?,
    };
    let text =
        decode_text(&file.bytes).map_err(|why| failed().with("cause", &format!("it {why}")))?;
    let wanted = lookup.value("profile");
    let wanted = wanted.as_deref().unwrap_or("DEFAULT");
    // A backslash belongs to a path on Windows.
    let file = Ini::load_from_str_noescape(&text).map_err(|error| {
        failed().with("cause", &format!("line {} is not valid INI", error.line))
    })?;
    section(&file, wanted)
        .map(Some)
        .ok_or_else(|| failed().with("no section", wanted))
}

/// Returns the section named `wanted`, which inherits any missing keys from `[DEFAULT]`.
fn section(file: &Ini, wanted: &str) -> Option<BTreeMap<String, String>> {
    file.section(Some(wanted))?;
    let sections = file
        .section_all(Some("DEFAULT"))
        .chain(file.section_all(Some(wanted)));
    let pairs = sections.flat_map(Properties::iter);
    Some(
        pairs
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect(),
    )
}

/// Creates a request signer for an Oracle Cloud user. `profile` is a section of Oracle's
/// configuration file, and points to the user's private key.
async fn user(lookup: Lookup<'_>, profile: &BTreeMap<String, String>) -> Result<Rsa, ResolveError> {
    let failed = |cause| lookup.no_credentials(cause);
    let value = |key| profile.get(key).filter(|value| !value.is_empty());
    let parts = ["tenancy", "user", "fingerprint", "key_file"].map(value);
    let [Some(tenancy), Some(user), Some(fingerprint), Some(path)] = parts else {
        return Err(failed(
            "the profile lacks `tenancy`, `user`, `fingerprint` or `key_file`",
        ));
    };
    let path = expand_home(lookup, path);
    let files = lookup.io.files();
    let file = files.read(Path::new(&path), FILE_BYTES_MAX).await;
    let file = file.map_err(|error| failed("the key cannot be read").with_source(error))?;
    let key = sign::key(&file.bytes);
    let key = key.ok_or_else(|| failed("`key_file` is not an unencrypted RSA key in PEM"))?;
    let id = format!("{tenancy}/{user}/{fingerprint}");
    Ok(Rsa { id, key })
}

/// Replaces `~` at the beginning of a path by the home directory.
fn expand_home(lookup: Lookup<'_>, path: &str) -> String {
    match path.strip_prefix('~') {
        Some(rest) => {
            let home = lookup.io.environment().value("HOME").unwrap_or_default();
            format!("{home}{rest}")
        }
        None => path.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn section_inherits_default_keys() {
        let text = "[DEFAULT]\nregion = a\nuser=u\n# region=c\n[OTHER]\nregion=b\n";
        let file = Ini::load_from_str_noescape(text).unwrap();
        let found = section(&file, "OTHER").unwrap();
        assert_eq!((&*found["region"], &*found["user"]), ("b", "u"));
        assert_eq!(section(&file, "NONE"), None);
    }
}
