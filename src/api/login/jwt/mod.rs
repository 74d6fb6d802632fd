//! The method `jwt`: checks signature, issuer, audience and times, and maps the claims.

mod crypto;
mod keys;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, AlgorithmFamily, Validation};
use quorate_base::types::{Loose, duration};
use serde_json::Value;

use super::{Claims, Failure, refused};
use keys::{KeySet, Keys};

/// Consul's default for `ClockSkewLeeway`.
const CLOCK_SKEW: Duration = Duration::from_mins(1);
/// Consul's default for `ExpirationLeeway` and `NotBeforeLeeway`.
const IMPLIED_LIFETIME: Duration = Duration::from_secs(150);

pub(super) struct Jwt {
    keys: Keys,
    /// Empty allows every algorithm with a public key.
    algorithms: Vec<Algorithm>,
    issuer: String,
    audiences: Vec<String>,
    /// From a claim's name or JSON pointer to the name of the field.
    values: BTreeMap<String, String>,
    lists: BTreeMap<String, String>,
    clock_skew: Duration,
    needs_expiry: bool,
    /// How long a token without `exp` is valid.
    implied_lifetime: Duration,
    /// How long before `exp` a token without `nbf` and `iat` is valid.
    implied_start: Duration,
}

impl Jwt {
    pub(super) fn new(config: &mut Loose, needs_expiry: bool) -> Result<Self, String> {
        crypto::install();
        let algorithms = config.texts("JWTSupportedAlgs")?;
        let algorithms = algorithms.iter().map(|name| {
            let algorithm = name.parse().ok().filter(|it| has_public_key(*it));
            algorithm.ok_or_else(|| format!("unsupported algorithm {name:?}"))
        });
        Ok(Self {
            keys: Keys::new(config)?,
            algorithms: algorithms.collect::<Result<_, _>>()?,
            issuer: config.text("BoundIssuer")?,
            audiences: config.texts("BoundAudiences")?,
            values: mappings(config, "ClaimMappings", "value")?,
            lists: mappings(config, "ListClaimMappings", "list")?,
            needs_expiry,
            clock_skew: leeway(config, "ClockSkewLeeway", CLOCK_SKEW)?,
            implied_lifetime: leeway(config, "ExpirationLeeway", IMPLIED_LIFETIME)?,
            implied_start: leeway(config, "NotBeforeLeeway", IMPLIED_LIFETIME)?,
        })
    }

    /// Picks the verifier of the issuer that a token claims to be from, or else the first.
    pub(super) fn for_issuer_of<'a>(all: &'a [Self], token: &str) -> Option<&'a Self> {
        let payload = URL_SAFE_NO_PAD.decode(token.split('.').nth(1).unwrap_or_default());
        let payload: Value =
            serde_json::from_slice(&payload.unwrap_or_default()).unwrap_or_default();
        let issuer = payload.get("iss").and_then(Value::as_str);
        let issuer = issuer.unwrap_or_default();
        let named = all.iter().find(|it| it.keys.are_of(issuer));
        named.or_else(|| all.first())
    }

    pub(super) fn blank_claims(&self) -> Claims {
        let mut claims = Claims::jwt();
        for name in self.values.values() {
            claims.declare(name);
        }
        claims
    }

    pub(super) async fn fetch_keys(&self) -> Result<(), Failure> {
        self.keys.get(None).await.map(drop)
    }

    pub(super) async fn verify(
        &self,
        token: &str,
        challenge: Option<&str>,
        claims: &mut Claims,
    ) -> Result<(), Failure> {
        let header = jsonwebtoken::decode_header(token)
            .map_err(|_quotes_it| refused("the bearer token is not a signed JWT"))?;
        let is_listed = self.algorithms.is_empty() || self.algorithms.contains(&header.alg);
        if !is_listed || !has_public_key(header.alg) {
            let algorithm = header.alg;
            return Err(refused(format!(
                "the algorithm {algorithm:?} is not allowed"
            )));
        }
        let keys = self.keys.get(header.kid.as_deref()).await?;
        let validation = self.validation(header.alg, &keys, challenge);
        let payload = decode(token, &keys, header.kid.as_deref(), &validation)?;
        self.check_times(&payload)?;
        if let Some(subject) = payload.get("sub").and_then(Value::as_str) {
            subject.clone_into(&mut claims.subject);
        }
        self.map(&payload, claims)
    }

    fn validation(&self, alg: Algorithm, keys: &KeySet, challenge: Option<&str>) -> Validation {
        let mut validation = Validation::new(alg);
        // `check_times` knows the rules for absent times.
        validation.validate_exp = false;
        let mut required = Vec::new();
        let bound = Some(&self.issuer).filter(|issuer| !issuer.is_empty());
        if let Some(issuer) = bound.or(keys.issuer.as_ref()) {
            validation.set_issuer(&[issuer]);
            required.push("iss");
        }
        if !self.audiences.is_empty() || challenge.is_some() {
            let suffix = challenge.map_or_default(|challenge| format!("/{challenge}"));
            let audiences = self.audiences.iter().map(|it| format!("{it}{suffix}"));
            validation.aud = Some(audiences.collect());
            required.push("aud");
        } else {
            // As in Consul, only a method with discovery accepts an audience that is not bound.
            validation.validate_aud = keys.issuer.is_none();
        }
        validation.set_required_spec_claims(&required);
        validation
    }

    fn check_times(&self, payload: &Value) -> Result<(), Failure> {
        let time = |name| {
            let seconds = payload.get(name).map(Value::as_f64);
            let invalid = || refused(format!("the claim {name} is not a number"));
            seconds.map(|it| it.ok_or_else(invalid)).transpose()
        };
        let (issued, not_before) = (time("iat")?, time("nbf")?);
        let start = issued.into_iter().chain(not_before).reduce(f64::max);
        let implied_end = start.map(|start| start + self.implied_lifetime.as_secs_f64());
        let end = time("exp")?.or_else(|| implied_end.filter(|_| !self.needs_expiry));
        let end = end.ok_or_else(|| refused("the token has no expiry"))?;
        let start = start.unwrap_or(end - self.implied_start.as_secs_f64());
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let now = now.unwrap_or_default().as_secs_f64();
        let skew = self.clock_skew.as_secs_f64();
        if now - skew > end {
            return Err(refused("the token is expired"));
        }
        if now + skew < start {
            return Err(refused("the token is not valid yet"));
        }
        Ok(())
    }

    fn map(&self, payload: &Value, claims: &mut Claims) -> Result<(), Failure> {
        let find = |name: &str| {
            let value = if name.starts_with('/') {
                payload.pointer(name)
            } else {
                payload.get(name)
            };
            value.filter(|value| !value.is_null())
        };
        for (source, target) in &self.values {
            if let Some(value) = find(source) {
                claims.set(target, &scalar(source, value)?);
            }
        }
        for (source, target) in &self.lists {
            let items = match find(source) {
                Some(Value::Array(items)) => items.as_slice(),
                Some(one) => std::slice::from_ref(one),
                None => continue,
            };
            let items = items.iter().filter(|item| *item != "");
            let items = items.map(|item| scalar(source, item));
            claims.set_list(target, items.collect::<Result<_, _>>()?);
        }
        Ok(())
    }
}

/// Returns the payload, if one of the keys signed the token and it passes `validation`.
fn decode(
    token: &str,
    keys: &KeySet,
    id: Option<&str>,
    validation: &Validation,
) -> Result<Value, Failure> {
    for key in keys.candidates(id) {
        let error = match jsonwebtoken::decode(token, key, validation) {
            Ok(data) => return Ok(data.claims),
            Err(error) => error,
        };
        return Err(match error.kind() {
            ErrorKind::InvalidSignature | ErrorKind::InvalidKeyFormat => continue,
            ErrorKind::InvalidIssuer => refused("the claim iss is not the bound issuer"),
            ErrorKind::InvalidAudience => refused("the claim aud matches no bound audience"),
            ErrorKind::MissingRequiredClaim(name) => {
                refused(format!("the claim {name} is missing"))
            }
            _ => refused("the bearer token is not a valid JWT"),
        });
    }
    Err(refused("no known key has signed the token"))
}

fn has_public_key(algorithm: Algorithm) -> bool {
    algorithm.family() != AlgorithmFamily::Hmac
}

fn scalar(name: &str, value: &Value) -> Result<String, Failure> {
    match value {
        Value::String(text) => Ok(text.clone()),
        Value::Bool(_) | Value::Number(_) => Ok(value.to_string()),
        _ => Err(refused(format!("the claim {name:?} is not a string"))),
    }
}

fn mappings(
    config: &mut Loose,
    setting: &str,
    prefix: &str,
) -> Result<BTreeMap<String, String>, String> {
    let mut mappings = config.map(setting)?;
    if mappings.values().collect::<BTreeSet<_>>().len() < mappings.len() {
        return Err(format!("{setting} maps two claims to one name"));
    }
    for target in mappings.values_mut() {
        *target = format!("{prefix}.{target}");
    }
    Ok(mappings)
}

/// Reads a duration for which zero means the default, and a negative value means zero.
fn leeway(config: &mut Loose, setting: &str, default: Duration) -> Result<Duration, String> {
    let value = config.take(setting).filter(|value| value != "");
    let value = value.unwrap_or_else(|| 0.into());
    if value.to_string().trim_start_matches('"').starts_with('-') {
        return Ok(Duration::ZERO);
    }
    let leeway = duration::from_json(&value);
    let leeway = leeway.ok_or_else(|| format!("{setting} is an invalid duration"))?;
    Ok(if leeway.is_zero() { default } else { leeway })
}
