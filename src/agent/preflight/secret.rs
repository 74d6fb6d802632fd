//! Loads the secret file and the certificates, as a starting agent does.

use std::sync::Arc;

use quorate_base::tls::Tls;
use quorate_base::types::chain;
use quorate_config::Config;
use quorate_credentials::secret::{load as load_secret, load_tls};
use quorate_pki::ClusterSecret;

use super::{Check, CheckResult, Subject, patiently};

pub(super) struct Secrets {
    /// The settings, with the content of the secret file.
    pub(super) config: Config,
    pub(super) tls: Tls,
}

pub(super) async fn load(subject: &Subject) -> Result<Arc<Secrets>, CheckResult> {
    let loading = Box::pin(load_secret(subject.config.clone()));
    let loaded = patiently(Check::Secret, "secure_join.secret_command", loading).await?;
    let remedy = if subject.config.secret.file.is_some() {
        "Put the cluster's secret file there, readable by the agent's user."
    } else {
        "Make that command print the cluster's secret file. Its own message, if any, is on standard error."
    };
    let config = loaded.map_err(|error| Check::Secret.failed(chain(&error)).advising(remedy))?;
    let (tls, _https) = load_tls(&config, subject.host.now_ms())
        .map_err(|error| Check::Secret.failed(chain(&error)))?;
    Ok(Arc::new(Secrets { config, tls }))
}

pub(super) fn describe(
    subject: &Subject,
    loaded: Result<Arc<Secrets>, CheckResult>,
) -> Vec<CheckResult> {
    let secrets = match loaded {
        Ok(secrets) => secrets,
        Err(finding) => return vec![finding],
    };
    let Secrets { config, tls } = &*secrets;
    let mut findings = vec![match &config.secret.content {
        Some(secret) => Check::Secret.passed(format!("the CA's digest is {}", secret.ca_digest())),
        None if !tls.has_no_ca() || tls.takes_tls() => {
            Check::Secret.passed("the certificates are loaded")
        }
        None => Check::Secret.skipped("no secret file or certificate is set"),
    }];
    if let Some(path) = &config.secret.file
        && ClusterSecret::is_exposed(path)
    {
        let exposed = Check::Secret.warning(format!("{} is open to all users", path.display()));
        findings.push(exposed.advising("Run `chmod o-rw` on it."));
    }
    for expiry in [tls.expiry(), tls.ca_expiry()].into_iter().flatten() {
        let now_ms = subject.host.now_ms();
        match expiry.warning(now_ms) {
            Some(text) if expiry.left(now_ms).is_zero() => {
                findings.push(Check::Secret.failed(text));
            }
            Some(text) => findings.push(Check::Secret.warning(text)),
            None => {}
        }
    }
    findings
}
