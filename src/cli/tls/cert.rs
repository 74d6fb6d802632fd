//! `tls cert create`: makes a certificate for one agent.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use quorate_base::tls::make::CertificateParameters;

use super::{check_word, file_names, save};
use crate::cli::{Failure, World};

/// A placeholder in the default paths of the CA's certificate and key. It is replaced with the
/// value of `-domain`.
const DOMAIN: &str = "#DOMAIN#";
/// Certificate files are numbered, as in `dc1-server-consul-0.pem`. The search for an unused number
/// stops at this limit, which no real directory comes close to.
const NUMBERS: u32 = 100_000;

/// Create a certificate and its key: DC-server-DOMAIN-N.pem or DC-client-DOMAIN-N.pem, and -key.pem
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate tls cert create -server -dc=dc1")]
pub(in crate::cli) struct Create {
    /// Create a server certificate
    #[arg(long)]
    server: bool,

    /// Create a client agent certificate
    #[arg(long)]
    client: bool,

    /// Create a certificate for the CLI and other API clients
    #[arg(long)]
    cli: bool,

    /// Certificate of the CA
    #[arg(long, value_name = "FILE", default_value = "#DOMAIN#-agent-ca.pem")]
    ca: String,

    /// Key of the CA
    #[arg(long, value_name = "FILE", default_value = "#DOMAIN#-agent-ca-key.pem")]
    key: String,

    /// Datacenter
    #[arg(long = "dc", value_name = "DC", default_value = "dc1")]
    datacenter: String,

    /// Domain of the cluster, as in the setting `domain`
    #[arg(long, value_name = "DOMAIN", default_value = "consul")]
    domain: String,

    /// Validity period in days
    #[arg(long, value_name = "DAYS", default_value_t = 365)]
    days: u32,

    /// With -server: add the DNS name NODE.server.DC.DOMAIN
    #[arg(long, value_name = "NODE")]
    node: Option<String>,

    /// Additional DNS name; may be repeated
    #[arg(long = "additional-dnsname", value_name = "NAME")]
    dns_names: Vec<String>,

    /// Additional address; may be repeated
    #[arg(long = "additional-ipaddress", value_name = "IP")]
    addresses: Vec<IpAddr>,
}

impl Create {
    pub(super) fn run(self, world: &mut World) -> Result<(), Failure> {
        let role = match (self.server, self.client, self.cli) {
            (true, false, false) => "server",
            (false, true, false) => "client",
            (false, false, true) => "cli",
            _ => {
                return Err(Failure::misuse(
                    "Please provide either -server, -client, or -cli",
                ));
            }
        };
        check_word("domain", &self.domain)?;
        check_word("dc", &self.datacenter)?;
        if self.node.is_some() && !self.server {
            return Err(Failure::new("-node requires -server"));
        }
        let (dc, domain) = (&self.datacenter, &self.domain);
        let name = format!("{role}.{dc}.{domain}");
        let mut dns_names = self.dns_names;
        dns_names.extend(self.node.map(|node| format!("{node}.{name}")));
        let parameters = CertificateParameters {
            name,
            days: self.days,
            dns_names,
            addresses: self.addresses,
        };
        let file = |name: &str| PathBuf::from(name.replace(DOMAIN, domain));
        let (ca, ca_key) = (file(&self.ca), file(&self.key));
        if self.server {
            world.out.problem(
                "==> WARNING: anyone with the key of a server can become a server and read \
                 and change all state; copy it only to that server",
            );
        }
        world.out.line(format!(
            "==> Using {} and {}",
            ca.display(),
            ca_key.display()
        ));
        let made = parameters.make(&ca, &ca_key);
        let made = made.map_err(|error| Failure::new(error.to_string()))?;
        save(
            &made,
            &unused_stem(&format!("{dc}-{role}-{domain}"))?,
            world,
        )
    }
}

/// Picks an unused file name stem, `PREFIX-N`, for a new certificate and key. `N` is the lowest
/// number for which neither file exists.
fn unused_stem(prefix: &str) -> Result<String, Failure> {
    let is_free = |stem: &String| !file_names(stem).iter().any(|name| Path::new(name).exists());
    let found = (0..NUMBERS).map(|n| format!("{prefix}-{n}")).find(is_free);
    found.ok_or_else(|| Failure::new(format!("all names {prefix}-N.pem are taken")))
}
