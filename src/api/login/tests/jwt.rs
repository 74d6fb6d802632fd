//! The method `jwt`.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;

use super::*;

struct Issuer(rcgen::KeyPair);

impl Issuer {
    fn new() -> Self {
        Self(quorate_base::tls::new_key().unwrap())
    }

    fn sign(&self, header: &Value, payload: &Value) -> String {
        let (message, random) = (message(header, payload), SystemRandom::new());
        let algorithm = &ECDSA_P256_SHA256_FIXED_SIGNING;
        let key = EcdsaKeyPair::from_pkcs8(algorithm, self.0.serialized_der()).unwrap();
        let signature = key.sign(&random, message.as_bytes()).unwrap();
        format!("{message}.{}", BASE64.encode(signature))
    }

    /// Signs a valid payload with these changes. `null` removes a claim.
    fn token(&self, kid: &str, changes: &Value) -> String {
        self.sign(&json!({"alg": "ES256", "kid": kid}), &payload(changes))
    }

    fn jwk(&self, kid: &str) -> Value {
        let point = self.0.public_key_raw();
        let (x, y) = (BASE64.encode(&point[1..33]), BASE64.encode(&point[33..]));
        json!({"kty": "EC", "crv": "P-256", "kid": kid, "x": x, "y": y})
    }

    fn verifier(&self) -> Verifier {
        let config = json!({
            "JWTValidationPubKeys": [Self::new().0.public_key_pem(), self.0.public_key_pem()],
            "BoundIssuer": "issuer",
            "BoundAudiences": ["quorate"],
            "ClockSkewLeeway": 30e9,
            "ClaimMappings": {"sub": "name", "/pod/id": "id", "absent": "absent"},
            "ListClaimMappings": {"groups": "groups"},
        });
        Verifier::new("jwt", &config).unwrap()
    }
}

fn now() -> u64 {
    jsonwebtoken::get_current_timestamp()
}

fn message(header: &Value, payload: &Value) -> String {
    let parts = [header, payload].map(|part| BASE64.encode(part.to_string()));
    parts.join(".")
}

fn payload(changes: &Value) -> Value {
    let mut payload = json!({"iss": "issuer", "aud": "quorate", "iat": now(), "exp": now() + 600});
    let fields = payload.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    payload
}

#[tokio::test]
async fn valid_token_gives_the_mapped_claims() {
    let issuer = Issuer::new();
    let claims = json!({"sub": "Web", "pod": {"id": 7}, "groups": ["ops", "dev"]});
    let token = issuer.token("any", &claims);
    let claims = issuer.verifier().verify(&token, None).await.unwrap();
    let name = claims.interpolate("${value.name}-${value.id}${value.absent}");
    assert_eq!(name.unwrap(), "Web-7");
    assert_eq!(
        claims.matches("ops in list.groups and value.id == 7"),
        Ok(true)
    );
    assert_eq!(claims.matches("admin in list.groups"), Ok(false));
}

#[tokio::test]
async fn selector_tests_whether_the_token_has_a_claim() {
    let issuer = Issuer::new();
    let token = issuer.token("any", &json!({"sub": ""}));
    let claims = issuer.verifier().verify(&token, None).await.unwrap();
    for (selector, is_match) in [
        (r#""name" in value"#, true),
        (r#""name" not in value"#, false),
        (r#""absent" in value"#, false),
        (r#""absent" not in value"#, true),
        ("value is not empty", true),
        (r#""groups" in list"#, false),
    ] {
        assert_eq!(claims.matches(selector), Ok(is_match), "{selector}");
    }
}

#[tokio::test]
async fn token_with_a_wrong_claim_is_refused() {
    let issuer = Issuer::new();
    let verifier = issuer.verifier();
    for (changes, words) in [
        (json!({"iss": "other"}), "iss"),
        (json!({"iss": null}), "iss"),
        (json!({"aud": ["other"]}), "aud"),
        (json!({"aud": null}), "aud"),
        (json!({"exp": now() - 45}), "expired"),
        (json!({"exp": "never"}), "is not a"),
        (json!({"exp": null, "iat": now() - 600}), "expired"),
        (json!({"exp": null, "iat": null}), "no expiry"),
        (json!({"nbf": now() + 300}), "not valid yet"),
        (json!({"absent": {}}), "not a string"),
    ] {
        assert_refused(
            verifier.verify(&issuer.token("", &changes), None).await,
            words,
        );
    }
    assert_refused(verifier.verify(&"a".repeat(40_000), None).await, "longer");
}

#[tokio::test]
async fn fresh_token_without_exp_is_refused_for_enrolment() {
    let issuer = Issuer::new();
    let keys = [issuer.0.public_key_pem()];
    let config = json!({"JWTValidationPubKeys": keys, "BoundAudiences": ["quorate"]});
    let verifier = Verifier::for_enrolment("jwt", &config).unwrap();
    let [with, without] = [json!({}), json!({"exp": null})].map(|it| issuer.token("", &it));
    verifier.verify(&with, None).await.unwrap();
    assert_refused(verifier.verify(&without, None).await, "no expiry");
}

#[tokio::test]
async fn unconfigured_key_or_algorithm_is_rejected() {
    let (issuer, other) = (Issuer::new(), Issuer::new());
    let (verifier, payload) = (issuer.verifier(), payload(&json!({})));
    let unsigned = message(&json!({"alg": "none"}), &payload) + ".";
    assert_refused(verifier.verify(&unsigned, None).await, "not a signed JWT");

    let message = message(&json!({"alg": "HS256"}), &payload);
    let key = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, issuer.0.public_key_raw());
    let tag = BASE64.encode(aws_lc_rs::hmac::sign(&key, message.as_bytes()));
    assert_refused(
        verifier.verify(&format!("{message}.{tag}"), None).await,
        "HS256",
    );

    let keys = json!({"keys": [other.jwk("k")]}).to_string();
    let server = Mock::start(move |_, _| (200, keys.clone())).await;
    let header = json!({"alg": "ES256", "jku": server.url, "jwk": other.jwk("k")});
    assert_refused(
        verifier.verify(&other.sign(&header, &payload), None).await,
        "no known key",
    );
    assert_eq!(server.count(), 0);
}

#[tokio::test]
async fn challenge_must_be_in_the_audience() {
    let issuer = Issuer::new();
    let verifier = issuer.verifier();
    let token = issuer.token("", &json!({"aud": "quorate/one"}));
    verifier.verify(&token, Some("one")).await.unwrap();
    assert_refused(verifier.verify(&token, Some("two")).await, "aud");
    let plain = issuer.token("", &json!({}));
    assert_refused(verifier.verify(&plain, Some("one")).await, "aud");
}

async fn skip(seconds: u64) {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(seconds)).await;
    tokio::time::resume();
}

#[tokio::test]
async fn jwks_fetches_are_limited_and_keys_expire() {
    let (issuer, is_down) = (Issuer::new(), Arc::new(AtomicBool::new(false)));
    let keys = json!({"keys": [{"kty": "new"}, issuer.jwk("k")]}).to_string();
    let flag = Arc::clone(&is_down);
    let status = move || {
        if flag.load(Ordering::SeqCst) {
            503
        } else {
            200
        }
    };
    let server = Mock::start(move |_, _| (status(), keys.clone())).await;
    let config = json!({"JWKSURL": server.url, "BoundAudiences": "quorate"});
    let verifier = Verifier::new("jwt", &config).unwrap();
    let (known, unknown) = (issuer.token("k", &json!({})), issuer.token("x", &json!({})));
    for _ in 0..5 {
        verifier.verify(&known, None).await.unwrap();
        assert_refused(verifier.verify(&unknown, None).await, "no known key");
    }
    assert_eq!(server.count(), 1);
    skip(11).await;
    assert_refused(verifier.verify(&unknown, None).await, "no known key");
    assert_eq!(server.count(), 2);

    is_down.store(true, Ordering::SeqCst);
    verifier.verify(&known, None).await.unwrap();
    skip(3600).await;
    let result = verifier.verify(&known, None).await;
    assert!(matches!(result, Err(Failure::Unavailable(_))), "{result:?}");
}

#[tokio::test]
async fn token_must_match_discovered_issuer() {
    let issuer = Issuer::new();
    let keys = json!({"keys": [issuer.jwk("k")]});
    let server = Mock::start(move |url, (path, ..)| match path.as_str() {
        "/keys" => (200, keys.to_string()),
        _ => (
            200,
            json!({"issuer": url, "jwks_uri": format!("{url}/keys")}).to_string(),
        ),
    })
    .await;
    let verifier = |url: &str| Verifier::new("jwt", &json!({"OIDCDiscoveryURL": url})).unwrap();
    let (own, foreign) = (
        issuer.token("k", &json!({"iss": server.url})),
        issuer.token("k", &json!({})),
    );
    verifier(&server.url).verify(&own, None).await.unwrap();
    assert_refused(verifier(&server.url).verify(&foreign, None).await, "iss");
    let result = verifier(&format!("{}/tenant", server.url))
        .verify(&own, None)
        .await;
    assert!(result.unwrap_err().to_string().contains("another issuer"));
}

/// `rsa.json` holds a public key and two tokens, made with OpenSSL. They expire in 2100.
#[tokio::test]
async fn rsa_signatures_verify_with_pem_and_jwk() {
    let sample: Value = serde_json::from_str(include_str!("rsa.json")).unwrap();
    let keys = json!({"keys": [sample["jwk"]]}).to_string();
    let server = Mock::start(move |_, _| (200, keys.clone())).await;
    for config in [
        json!({"JWTValidationPubKeys": sample["pem"]}),
        json!({"JWKSURL": server.url}),
    ] {
        let verifier = Verifier::new("jwt", &config).unwrap();
        for algorithm in ["RS256", "PS384"] {
            let token = sample[algorithm].as_str().unwrap();
            verifier.verify(token, None).await.unwrap();
            let altered = token.replacen(".eyJp", ".eyJq", 1);
            assert_refused(verifier.verify(&altered, None).await, "no known key");
        }
    }
}

#[tokio::test]
async fn throttling_issuer_is_spared() {
    let server = Mock::start(|_, _| (429, String::new())).await;
    let config = json!({"JWKSURL": server.url, "BoundAudiences": "quorate"});
    let verifier = Verifier::new("jwt", &config).unwrap();
    assert_spared(&server, &verifier, &Issuer::new().token("k", &json!({}))).await;
}
