//! The public keys of a JWT issuer: from the configuration, or fetched and cached.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use jsonwebtoken::{AlgorithmFamily, DecodingKey};
use quorate_base::types::Loose;
use reqwest::{Method, Request, Url};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer};
use serde::Deserialize as _;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::Instant;
use x509_parser::oid_registry::{
    OID_KEY_TYPE_EC_PUBLIC_KEY, OID_PKCS1_RSAENCRYPTION, OID_SIG_ED25519,
};
use x509_parser::prelude::{FromDer as _, SubjectPublicKeyInfo, X509Certificate};

use crate::login::Failure;
use crate::login::fetch::{self, Fetcher, unavailable};

/// How long fetched keys are used. A key that the issuer withdraws works for this long.
const LIFETIME: Duration = Duration::from_mins(15);
/// Minimum time between two fetches, so that tokens with made-up key ids cannot flood the issuer.
const PAUSE: Duration = Duration::from_secs(10);
/// The same after a failed fetch. It is short because logins fail meanwhile.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(1);
/// Maximum number of keys. A token without a key id is tried with all of them.
const KEYS_MAX: usize = 100;

/// Public keys with their ids.
pub(super) struct KeySet {
    keys: Vec<(Option<String>, DecodingKey)>,
    /// The issuer that the discovery document names.
    pub(super) issuer: Option<String>,
}

impl KeySet {
    /// The keys that may have signed a token with this key id.
    pub(super) fn candidates(&self, id: Option<&str>) -> impl Iterator<Item = &DecodingKey> {
        let keys = self.keys.iter();
        keys.filter(move |(own, _)| own.is_none() || id.is_none() || own.as_deref() == id)
            .map(|(_, key)| key)
    }
}

/// Where the keys come from.
pub(super) enum Keys {
    Configured(Arc<KeySet>),
    Fetched(Box<Remote>),
}

pub(super) struct Remote {
    url: Url,
    is_discovery: bool,
    fetcher: Fetcher,
    cached: ArcSwapOption<(Instant, Arc<KeySet>)>,
    /// The last fetch: until when its result stands, and the result. Locked during a fetch.
    last: Mutex<Option<(Instant, Fetched)>>,
}

type Fetched = Result<Arc<KeySet>, Failure>;

impl Keys {
    pub(super) fn new(config: &mut Loose) -> Result<Self, String> {
        let pems = config.texts("JWTValidationPubKeys")?;
        let (jwks, discovery) = (config.text("JWKSURL")?, config.text("OIDCDiscoveryURL")?);
        let (name, url, ca) = match (pems.is_empty(), jwks.is_empty(), discovery.is_empty()) {
            (false, true, true) => return Self::configured(&pems),
            (true, false, true) => ("JWKSURL", &jwks, "JWKSCACert"),
            (true, true, false) => ("OIDCDiscoveryURL", &discovery, "OIDCDiscoveryCACert"),
            _ => {
                return Err("set exactly one of JWTValidationPubKeys, JWKSURL and \
                            OIDCDiscoveryURL"
                    .into());
            }
        };
        let url = fetch::url(name, url)?;
        Ok(Self::Fetched(Box::new(Remote {
            fetcher: Fetcher::new(&config.text(ca)?)?,
            url,
            is_discovery: !discovery.is_empty(),
            cached: ArcSwapOption::empty(),
            last: Mutex::default(),
        })))
    }

    fn configured(pems: &[String]) -> Result<Self, String> {
        let keys = pems.iter().map(|pem| Some((None, from_pem(pem)?)));
        let keys = keys.collect::<Option<_>>();
        let keys = keys.ok_or("JWTValidationPubKeys must hold public keys in PEM format")?;
        Ok(Self::Configured(Arc::new(KeySet { keys, issuer: None })))
    }

    /// Whether the keys are fetched from this issuer.
    pub(super) fn are_of(&self, issuer: &str) -> bool {
        let is_same =
            |url: &Url| url.as_str().trim_end_matches('/') == issuer.trim_end_matches('/');
        matches!(self, Self::Fetched(remote) if is_same(&remote.url))
    }

    /// Returns the current keys. Fetches them if they are old or lack the key `id`.
    pub(super) async fn get(&self, id: Option<&str>) -> Fetched {
        let remote = match self {
            Self::Configured(keys) => return Ok(Arc::clone(keys)),
            Self::Fetched(remote) => remote,
        };
        if let Some((fetched_at, keys)) = remote.cached.load().as_deref()
            && fetched_at.elapsed() < LIFETIME
            && keys.candidates(id).next().is_some()
        {
            return Ok(Arc::clone(keys));
        }
        let mut last = remote.last.lock().await;
        if let Some((until, result)) = &*last
            && Instant::now() < *until
        {
            return result.clone();
        }
        let result = remote.fetch().await.map(Arc::new);
        let mut pause = PAUSE_AFTER_FAILURE;
        if let Ok(keys) = &result {
            let entry = (Instant::now(), Arc::clone(keys));
            remote.cached.store(Some(Arc::new(entry)));
            pause = PAUSE;
        }
        *last = Some((Instant::now() + pause, result.clone()));
        result
    }
}

impl Remote {
    async fn fetch(&self) -> Result<KeySet, Failure> {
        let (url, issuer) = if self.is_discovery {
            self.discover().await?
        } else {
            (self.url.clone(), None)
        };
        let document = self.fetcher.json(Request::new(Method::GET, url)).await?;
        let listed = document.get("keys").and_then(Value::as_array);
        let listed = listed.ok_or_else(|| unavailable(&self.url, "the response has no keys"))?;
        // A set may hold keys of other types and for other uses.
        let keys = listed.iter().filter_map(|key| {
            let jwk = Jwk::deserialize(key).ok()?;
            let key = DecodingKey::from_jwk(&jwk).ok()?;
            let signs = matches!(
                jwk.common.public_key_use,
                None | Some(PublicKeyUse::Signature)
            );
            (signs && key.family() != AlgorithmFamily::Hmac).then_some((jwk.common.key_id, key))
        });
        let keys = keys.take(KEYS_MAX).collect();
        Ok(KeySet { keys, issuer })
    }

    /// Returns the URL of the keys and the issuer (`OpenID` Connect Discovery 1.0, section 4).
    async fn discover(&self) -> Result<(Url, Option<String>), Failure> {
        let base = self.url.as_str().trim_end_matches('/');
        let invalid = |reason| unavailable(&self.url, reason);
        let url = Url::parse(&format!("{base}/.well-known/openid-configuration"));
        let request = Request::new(Method::GET, url.map_err(|_url| invalid("invalid URL"))?);
        let document = self.fetcher.json(request).await?;
        let text = |name| document.get(name).and_then(Value::as_str);
        let is_same = |url: Url| url.as_str().trim_end_matches('/') == base;
        let issuer = text("issuer").filter(|issuer| Url::parse(issuer).is_ok_and(is_same));
        let issuer = issuer.ok_or_else(|| invalid("the document names another issuer"))?;
        let url = text("jwks_uri").and_then(|url| Url::parse(url).ok());
        let url = url.filter(|url| url.scheme() == "https" || url.scheme() == self.url.scheme());
        let url = url.ok_or_else(|| invalid("the document has no https jwks_uri"))?;
        Ok((url, Some(issuer.to_owned())))
    }
}

/// Reads a public key, or the key of a certificate.
fn from_pem(pem: &str) -> Option<DecodingKey> {
    let convert = |info: &SubjectPublicKeyInfo<'_>| {
        let (kind, key) = (&info.algorithm.algorithm, &info.subject_public_key.data);
        if *kind == OID_PKCS1_RSAENCRYPTION {
            Some(DecodingKey::from_rsa_der(key))
        } else if *kind == OID_KEY_TYPE_EC_PUBLIC_KEY {
            Some(DecodingKey::from_ec_der(key))
        } else {
            (*kind == OID_SIG_ED25519).then(|| DecodingKey::from_ed_der(key))
        }
    };
    if let Ok(der) = SubjectPublicKeyInfoDer::from_pem_slice(pem.as_bytes()) {
        return convert(&SubjectPublicKeyInfo::from_der(&der).ok()?.1);
    }
    let der = CertificateDer::from_pem_slice(pem.as_bytes()).ok()?;
    convert(X509Certificate::from_der(&der).ok()?.1.public_key())
}
