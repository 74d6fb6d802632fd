//! When an agent's own certificate, or a CA that it trusts, expires.

use std::path::Path;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use time::UtcDateTime;
use time::format_description::well_known::Rfc3339;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::node::BACKDATED;
use super::{Issued, Settings, files};

/// How long before its end a certificate is due for renewal. One that lives less than ten times as
/// long is due in the last tenth of its life, so that routine renewals raise no warning.
const NOTICE: Duration = Duration::from_hours(30 * 24);

/// The end of a certificate chain's validity.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Expiry {
    /// Since 1970.
    end: Duration,
    notice: Duration,
    /// Names the certificate in messages.
    origin: String,
}

impl Expiry {
    /// The expiry of the first certificate of `chain` to end. A chain that is not from a `file` was
    /// issued by the cluster.
    pub(super) fn of(chain: &[CertificateDer<'_>], file: Option<&Path>) -> Option<Self> {
        let origin = file.map_or_else(
            || "the certificate that the cluster issued".to_owned(),
            |file| format!("the certificate in {}", file.display()),
        );
        let backdated = file.map_or(BACKDATED, |_| Duration::ZERO);
        let expiries = chain.iter().filter_map(|der| {
            let (_, certificate) = X509Certificate::from_der(der).ok()?;
            let validity = certificate.validity();
            let [start, end] = [validity.not_before, validity.not_after]
                .map(|time| Duration::from_secs(time.timestamp().try_into().unwrap_or(0)));
            Some(Self {
                end,
                notice: NOTICE.min(end.saturating_sub(start + backdated) / 10),
                origin: origin.clone(),
            })
        });
        expiries.min()
    }

    /// The expiry of the first of the CAs from `ca_file` to end.
    pub(super) fn of_cas(cas: &[CertificateDer<'_>], settings: &Settings) -> Option<Self> {
        let origin = format!("a CA in {}", settings.ca_file.as_deref()?.display());
        Self::of(cas, None).map(|first| Self { origin, ..first })
    }

    /// The expiry of the first of the secret file's CAs to end.
    pub(super) fn of_secret_file(signed: &Issued) -> Option<Self> {
        let cas: Vec<_> = signed
            .server_cas
            .iter()
            .map(|der| der.as_slice().into())
            .collect();
        let origin = "the secret file's CA".to_owned();
        Self::of(&cas, None).map(|first| Self { origin, ..first })
    }

    /// The expiries of `cert_file` and `ca_file`, as far as the files can be read.
    pub fn of_files(settings: &Settings) -> Vec<Self> {
        let own = |file| Self::of(&files::certificates("cert_file", file).ok()?, Some(file));
        let cas = |file| Self::of_cas(&files::trusted(file).ok()?, settings);
        let own = settings.cert_file.as_deref().and_then(own);
        let cas = settings.ca_file.as_deref().and_then(cas);
        own.into_iter().chain(cas).collect()
    }

    /// The remaining validity; zero once the certificate has expired.
    pub const fn left(&self, now_ms: u64) -> Duration {
        self.end.saturating_sub(Duration::from_millis(now_ms))
    }

    /// Describes a certificate that has expired or is due for renewal.
    pub fn warning(&self, now_ms: u64) -> Option<String> {
        let left = self.left(now_ms);
        let verb = if left.is_zero() { "expired" } else { "expires" };
        let end = UtcDateTime::UNIX_EPOCH.checked_add(self.end.try_into().ok()?)?;
        let end = end.format(&Rfc3339).ok()?;
        (left <= self.notice).then(|| format!("{} {verb} at {end}", self.origin))
    }
}

#[cfg(test)]
mod tests {
    use time::OffsetDateTime;

    use super::*;

    const DAY_MS: u64 = 86_400_000;

    /// A certificate that is valid from 1970 for this many days.
    fn lasting(days: i64) -> CertificateDer<'static> {
        let mut params = rcgen::CertificateParams::default();
        params.not_before = OffsetDateTime::UNIX_EPOCH;
        params.not_after = OffsetDateTime::UNIX_EPOCH + time::Duration::days(days);
        let key = crate::tls::new_key().unwrap();
        params.self_signed(&key).unwrap().into()
    }

    #[test]
    fn ca_of_the_secret_file_is_announced_before_it_expires() {
        let signed = Issued {
            certificate: Vec::new(),
            key: Vec::new(),
            server_cas: vec![lasting(3_650).to_vec()],
        };
        let expiry = Expiry::of_secret_file(&signed).unwrap();
        assert_eq!(expiry.warning(3_600 * DAY_MS), None);
        let line = expiry.warning(3_640 * DAY_MS).unwrap();
        assert!(line.starts_with("the secret file's CA expires"), "{line}");
    }

    #[test]
    fn backdating_does_not_count_as_life() {
        let params = crate::tls::certificate_params("web", DAY_MS, Duration::from_secs(10));
        let key = crate::tls::new_key().unwrap();
        let expiry = Expiry::of(&[params.self_signed(&key).unwrap().into()], None).unwrap();
        assert_eq!(expiry.warning(DAY_MS + 8_000), None);
        assert!(expiry.warning(DAY_MS + 9_000).is_some());
    }

    #[test]
    fn warning_starts_30_days_or_a_tenth_of_the_life_before_the_first_end() {
        for (lives, first_day) in [(&[365][..], 335), (&[10], 9), (&[365, 100], 90)] {
            let chain: Vec<_> = lives.iter().copied().map(lasting).collect();
            let expiry = Expiry::of(&chain, Some(Path::new("a"))).unwrap();
            assert_eq!(expiry.warning(first_day * DAY_MS - 1), None, "{lives:?}");
            let warning = expiry.warning(first_day * DAY_MS).unwrap();
            assert!(warning.contains("expires at 197"), "{warning}");
            assert!(expiry.warning(365 * DAY_MS).unwrap().contains("expired"));
        }
    }
}
