//! Certificates, a gossip key and a management token that the operator has made by hand.

use std::sync::Arc;

use quorate_base::tls::make::{Ca, CertificateParameters};

use super::Security;
use crate::clock::{Clock, DAY_MS};

const MANAGEMENT: &str = "00000000-1111-4111-8111-000000000001";
const GOSSIP_KEY: &str = "c2ltdWxhdGVkLWdvc3NpcC1rZXktb2YtMzItYnl0ZXM=";

impl Security {
    /// Creates the CA and the servers' certificate.
    pub fn by_hand(join_tokens: usize) -> Arc<Self> {
        let security = Self::without_credentials(join_tokens, true);
        security.create_ca("");
        std::fs::copy(security.file("ca"), security.file("first-ca")).unwrap();
        MANAGEMENT.clone_into(&mut security.files.management_token.lock().unwrap());
        security
    }

    /// Creates a CA and a certificate for the servers, in files whose names have this prefix.
    fn create_ca(&self, prefix: &str) {
        let months_ago = Clock::default();
        months_ago.set_error(-60 * DAY_MS);
        months_ago.enter();
        let ca = Ca {
            common_name: format!("{prefix}simulated"),
            days: 365,
            domains: Vec::new(),
        };
        let server = CertificateParameters {
            name: "server.dc1.consul".to_owned(),
            days: 300,
            dns_names: Vec::new(),
            addresses: Vec::new(),
        };
        let file = |name: &str| self.file(&format!("{prefix}{name}"));
        let ca = ca.make().unwrap();
        std::fs::write(file("ca"), ca.certificate).unwrap();
        std::fs::write(file("ca-key"), ca.key).unwrap();
        let server = server.make(&file("ca"), &file("ca-key")).unwrap();
        std::fs::write(file("server"), server.certificate).unwrap();
        std::fs::write(file("server-key"), server.key).unwrap();
    }

    /// Adds a second CA to the servers' `ca_file`.
    pub fn add_ca(&self) {
        self.create_ca("next-");
        let both = ["ca", "next-ca"].map(|name| std::fs::read_to_string(self.file(name)).unwrap());
        std::fs::write(self.file("ca"), both.concat()).unwrap();
    }

    /// Gives the servers a certificate from the second CA, and takes the first away.
    pub fn switch_ca(&self) {
        for name in ["ca", "server", "server-key"] {
            std::fs::copy(self.file(&format!("next-{name}")), self.file(name)).unwrap();
        }
    }

    pub(super) fn settings_by_hand(&self, rules: &str) -> String {
        let [ca, cert, key] = ["ca", "server", "server-key"].map(|name| self.file(name));
        format!(
            r#"--hcl=encrypt = "{GOSSIP_KEY}"
            secure_join {{ allow_tokens = true
                           {rules} }}
            acl {{ enabled = true, default_policy = "deny"
                   tokens {{ initial_management = "{MANAGEMENT}"
                             agent = "{MANAGEMENT}", dns = "{MANAGEMENT}" }} }}
            tls {{ defaults {{ ca_file = {ca:?}, cert_file = {cert:?}, key_file = {key:?} }}
                   internal_rpc {{ verify_incoming = true, verify_server_hostname = true }} }}"#
        )
    }

    pub(super) fn client_settings_by_hand(&self) -> String {
        let ca = self.file("first-ca");
        format!(
            r#"--hcl=secure_join {{ enabled = true, platform = "gce" }}
            tls {{ defaults {{ ca_file = {ca:?} }} }}"#
        )
    }
}
