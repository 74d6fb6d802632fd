//! The method `kubernetes`: has the API server review the token of a service account.

use quorate_base::types::Loose;
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use reqwest::{Method, Request, Url};
use serde_json::{Value, json};

use super::fetch::{self, Fetcher};
use super::{Claims, Failure, refused};

/// The annotation of a service account that replaces its name, as in Consul.
const NAME_ANNOTATION: &str = "/metadata/annotations/consul.hashicorp.com~1service-name";

pub(super) struct Kubernetes {
    host: Url,
    fetcher: Fetcher,
    reviewer: Reviewer,
}

/// The token with which the API server is called.
enum Reviewer {
    Login(String),
    /// The file is read each time, because Kubernetes replaces the token in it.
    Enrolment {
        file: String,
        audience: String,
    },
}

impl Kubernetes {
    pub(super) fn new(config: &mut Loose, is_enrolment: bool) -> Result<Self, String> {
        let mut required = |name: &str| match config.text(name)? {
            text if text.is_empty() => Err(format!("Config.{name} is required")),
            text => Ok(text),
        };
        let (mut host, ca) = (required("Host")?, required("CACert")?);
        let reviewer = if is_enrolment {
            let (file, audience) = (required("TokenFile")?, required("Audience")?);
            Reviewer::Enrolment { file, audience }
        } else {
            Reviewer::Login(required("ServiceAccountJWT")?)
        };
        if matches!(&reviewer, Reviewer::Login(token) if !is_jwt(token.trim())) {
            return Err("Config.ServiceAccountJWT is not a valid JWT".into());
        }
        if !host.contains("://") {
            host.insert_str(0, "https://");
        }
        let host = fetch::url("Config.Host", &host)?;
        Ok(Self {
            fetcher: Fetcher::new(&ca)?,
            host,
            reviewer,
        })
    }

    pub(super) async fn verify(&self, token: &str, claims: &mut Claims) -> Result<(), Failure> {
        // The API server would also accept the static tokens of users.
        if !is_jwt(token) {
            return Err(refused("the bearer token is not a signed JWT"));
        }
        let audiences = match &self.reviewer {
            Reviewer::Enrolment { audience, .. } => json!([audience]),
            Reviewer::Login(_) => Value::Null,
        };
        let review = json!({
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenReview",
            "spec": { "token": token, "audiences": audiences },
        });
        let path = ["apis", "authentication.k8s.io", "v1", "tokenreviews"];
        let review = self.call(&path, Some(&review)).await?;
        // A refusal has the status 201 too.
        if review.pointer("/status/authenticated") != Some(&Value::Bool(true)) {
            return Err(refused("Kubernetes does not accept the token"));
        }
        // An authenticator that ignores audiences answers with those of the API server.
        if !audiences.is_null() && review.pointer("/status/audiences") != Some(&audiences) {
            return Err(refused("the token is for another audience"));
        }
        let user = |path: &str| {
            let value = review.pointer(&format!("/status/user/{path}"));
            value.and_then(Value::as_str).unwrap_or_default()
        };
        let parts: Vec<&str> = user("username").split(':').collect();
        let ["system", "serviceaccount", namespace, name] = parts[..] else {
            return Err(refused("the token is not that of a service account"));
        };
        let path = [
            "api",
            "v1",
            "namespaces",
            namespace,
            "serviceaccounts",
            name,
        ];
        let account = match self.reviewer {
            Reviewer::Login(_) => self.call(&path, None).await?,
            Reviewer::Enrolment { .. } => Value::Null,
        };
        let alias = account.pointer(NAME_ANNOTATION).and_then(Value::as_str);
        claims.subject = format!("{namespace}/{name}");
        claims.set("serviceaccount.namespace", namespace);
        claims.set("serviceaccount.name", alias.unwrap_or(name));
        claims.set("serviceaccount.uid", user("uid"));
        let extra = |name| user(&format!("extra/authentication.kubernetes.io~1{name}/0"));
        claims.set("pod.name", extra("pod-name"));
        claims.set("pod.uid", extra("pod-uid"));
        claims.set("pod.node", extra("node-name"));
        Ok(())
    }

    async fn call(&self, path: &[&str], body: Option<&Value>) -> Result<Value, Failure> {
        let mut url = self.host.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        let method = body.map_or(Method::GET, |_| Method::POST);
        let mut request = Request::new(method, url);
        *request.body_mut() = body.map(|body| body.to_string().into());
        let token = match &self.reviewer {
            Reviewer::Login(token) => token.clone(),
            Reviewer::Enrolment { file, .. } => {
                tokio::fs::read_to_string(file).await.map_err(|error| {
                    fetch::unavailable(
                        &self.host,
                        format_args!("read the reviewer's token: {error}"),
                    )
                })?
            }
        };
        let mut bearer =
            HeaderValue::try_from(format!("Bearer {}", token.trim())).map_err(|_invalid| {
                fetch::unavailable(&self.host, "the reviewer's token is invalid")
            })?;
        bearer.set_sensitive(true);
        let headers = request.headers_mut();
        headers.insert(AUTHORIZATION, bearer);
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        self.fetcher.json(request).await
    }
}

/// Whether the text has the form of a JWT. The algorithm is the API server's concern.
fn is_jwt(text: &str) -> bool {
    let is_base64 = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    let is_part = |part: &str| !part.is_empty() && part.bytes().all(is_base64);
    text.split('.').count() == 3 && text.split('.').all(is_part)
}
