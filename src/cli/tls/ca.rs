//! `tls ca create`: makes the CA that all agents of a cluster trust.

use quorate_base::tls::make::Ca;

use super::{check_word, save};
use crate::cli::{Failure, World};

/// Create a CA: DOMAIN-agent-ca.pem for every agent, and DOMAIN-agent-ca-key.pem, which must be
/// kept secret
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate tls ca create")]
pub(in crate::cli) struct Create {
    /// Validity period in days
    #[arg(long, value_name = "DAYS", default_value_t = 1825)]
    days: u32,

    /// Domain of the cluster, also used as the file name prefix
    #[arg(long, value_name = "DOMAIN", default_value = "consul")]
    domain: String,

    /// Common name of the CA [default: a unique name]
    #[arg(long = "common-name", value_name = "NAME")]
    common_name: Option<String>,

    /// Ignored; Consul uses this option to name the trust domain of its service mesh
    #[arg(long = "cluster-id", hide = true)]
    _cluster_id: Option<String>,

    /// Restrict the CA to names in the domain and localhost
    #[arg(long = "name-constraint")]
    name_constraint: bool,

    /// With -name-constraint: another domain to allow; may be repeated
    #[arg(long = "additional-name-constraint", value_name = "DOMAIN")]
    additional: Vec<String>,
}

impl Create {
    pub(super) fn run(self, world: &mut World) -> Result<(), Failure> {
        check_word("domain", &self.domain)?;
        let mut domains = self.additional;
        if self.name_constraint {
            domains.extend([self.domain.clone(), "localhost".to_owned()]);
        } else if !domains.is_empty() {
            return Err(Failure::new(
                "-additional-name-constraint requires -name-constraint",
            ));
        }
        let unique = || format!("Quorate Agent CA {:032x}", rand::random::<u128>());
        let ca = Ca {
            common_name: self.common_name.unwrap_or_else(unique),
            days: self.days,
            domains,
        };
        let made = ca.make().map_err(|error| Failure::new(error.to_string()))?;
        save(&made, &format!("{}-agent-ca", self.domain), world)
    }
}
