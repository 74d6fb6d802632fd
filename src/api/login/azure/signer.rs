//! Decides whether a certificate is that of Azure's metadata service.
//!
//! Microsoft changes the CAs of that certificate without notice, so it is checked like that of a web
//! server: by its name and by the roots of the operating system. An attested document has no
//! intermediate CAs. They are downloaded, and trusted only as links of a valid chain.

use std::sync::Mutex;

use quorate_base::host::lock;
use quorate_base::tls::verify_chain;
use reqwest::{Method, Request, Url};
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, UnixTime};
use tokio::sync::OnceCell;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::oid_registry::OID_PKIX_ACCESS_DESCRIPTOR_CA_ISSUERS;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::login::fetch::{self, Fetcher, unavailable};
use crate::login::{Failure, refused};

/// The service's domains in the public cloud, in Azure Government and in China.
const SERVICES: [&str; 3] = [
    "metadata.azure.com",
    "metadata.azure.us",
    "metadata.azure.cn",
];
/// The domains that publish the intermediate CAs.
const PUBLISHERS: [&str; 3] = ["microsoft.com", "digicert.com", "digicert.cn"];
/// Maximum number of downloads for one chain. A cross-signed root makes two.
const DOWNLOADS_MAX: usize = 3;
/// Maximum number of intermediate CAs that are kept. Regions have different ones.
const KEPT_MAX: usize = 32;

pub(super) struct Trust {
    fetcher: Fetcher,
    roots: OnceCell<RootCertStore>,
    /// The issuers of tokens, which may publish CAs too. The operator has named them.
    issuers: Vec<Url>,
    /// The intermediate CAs of valid chains, the latest first.
    kept: Mutex<Vec<CertificateDer<'static>>>,
}

impl Trust {
    /// Trusts the CAs in `pem`, or those of the operating system if it is empty.
    pub(super) fn new(issuers: &[String], pem: &str) -> Result<Self, String> {
        let issuers = issuers.iter().map(|it| fetch::url("issuer", it));
        let issuers: Vec<Url> = issuers.collect::<Result<_, _>>()?;
        Ok(Self {
            fetcher: Fetcher::new(pem)?,
            roots: OnceCell::new(),
            issuers,
            kept: Mutex::default(),
        })
    }

    pub(super) async fn check(&self, signer: &CertificateDer<'static>) -> Result<(), Failure> {
        if !is_of_service(signer) {
            return Err(refused(
                "the attested document is not signed by Azure's metadata service",
            ));
        }
        let roots = self.roots.get_or_init(|| self.fetcher.roots()).await;
        let kept = lock(&self.kept).clone();
        let mut verdict = verify_chain(signer, &kept, roots, UnixTime::now());
        let mut chain: Vec<CertificateDer<'static>> = Vec::new();
        while verdict.is_err() && chain.len() < DOWNLOADS_MAX {
            let Some(url) = self.issuer_url(chain.last().unwrap_or(signer)) else {
                break;
            };
            chain.push(self.download(url).await?);
            verdict = verify_chain(signer, &chain, roots, UnixTime::now());
        }
        verdict.map_err(|error| {
            refused(format!(
                "the certificate of the attested document is not trusted: {error}"
            ))
        })?;
        let mut kept = lock(&self.kept);
        kept.retain(|it| !chain.contains(it));
        chain.append(&mut kept);
        chain.truncate(KEPT_MAX);
        *kept = chain;
        Ok(())
    }

    /// Where the certificate says that its issuer's is, if that is a known host.
    fn issuer_url(&self, der: &[u8]) -> Option<Url> {
        let (_, certificate) = X509Certificate::from_der(der).ok()?;
        let mut extensions = certificate.extensions().iter();
        let access = extensions.find_map(|it| match it.parsed_extension() {
            ParsedExtension::AuthorityInfoAccess(access) => Some(access),
            _ => None,
        })?;
        let mut urls = access.iter().filter_map(|it| match it.access_location {
            GeneralName::URI(url) if it.access_method == OID_PKIX_ACCESS_DESCRIPTOR_CA_ISSUERS => {
                Url::parse(url).ok()
            }
            _ => None,
        });
        urls.find(|url| {
            let host = url.host_str().unwrap_or_default();
            url.port().is_none() && is_in(host, &PUBLISHERS)
                || self.issuers.iter().any(|it| it.origin() == url.origin())
        })
    }

    async fn download(&self, url: Url) -> Result<CertificateDer<'static>, Failure> {
        let request = Request::new(Method::GET, url.clone());
        let read = |status, body: Vec<u8>| {
            if X509Certificate::from_der(&body).is_err() {
                let reason = format!("status {status}, and no certificate of an intermediate CA");
                return Err(unavailable(&url, reason));
            }
            Ok(CertificateDer::from(body))
        };
        self.fetcher.send(request, read).await
    }
}

fn is_of_service(der: &[u8]) -> bool {
    let Ok((_, certificate)) = X509Certificate::from_der(der) else {
        return false;
    };
    let Ok(Some(names)) = certificate.subject_alternative_name() else {
        return false;
    };
    let mut names = names.value.general_names.iter();
    names.any(|it| matches!(it, GeneralName::DNSName(name) if is_in(name, &SERVICES)))
}

/// Whether `name` is one of the domains, or below one.
fn is_in(name: &str, domains: &[&str]) -> bool {
    let mut rests = domains.iter().filter_map(|it| name.strip_suffix(it));
    rests.any(|rest| rest.is_empty() || rest.ends_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_labels_match_a_domain() {
        for name in ["metadata.azure.com", "eastus.metadata.azure.com"] {
            assert!(is_in(name, &SERVICES), "{name}");
        }
        for name in ["mymetadata.azure.com", "metadata.azure.com.test", ""] {
            assert!(!is_in(name, &SERVICES), "{name}");
        }
    }
}
