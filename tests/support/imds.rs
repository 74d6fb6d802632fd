//! The metadata service of one EC2 instance, with session tokens, on a free port of loopback
//! (<https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/configuring-instance-metadata-service.html>).
//!
//! An example includes this file by its path.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use axum::http::{HeaderMap, Method, StatusCode, Uri};
use tokio::net::TcpListener;

const TOKEN: &str = "session";
const SPOT: &str = "/latest/meta-data/spot/instance-action";

/// A running service. It ends with the runtime.
#[derive(Debug)]
pub(crate) struct Imds {
    url: String,
    pages: Arc<Mutex<BTreeMap<&'static str, String>>>,
}

impl Imds {
    /// Starts the service of an instance in a zone, such as `eu-west-1a`.
    pub(crate) async fn start(id: &str, zone: &str) -> std::io::Result<Self> {
        let region = zone.trim_end_matches(char::is_alphabetic);
        let pages = [
            ("/latest/meta-data/instance-id", id),
            ("/latest/meta-data/placement/region", region),
            ("/latest/meta-data/placement/availability-zone", zone),
            (
                "/latest/dynamic/instance-identity/document",
                r#"{"accountId": "123456789012"}"#,
            ),
        ];
        let pages = Arc::new(Mutex::new(BTreeMap::from(
            pages.map(|(path, text)| (path, text.to_owned())),
        )));
        let (listener, served) = (TcpListener::bind("127.0.0.1:0").await?, Arc::clone(&pages));
        let url = format!("http://{}", listener.local_addr()?);
        let answer = move |method: Method, uri: Uri, headers: HeaderMap| async move {
            if (method, uri.path()) == (Method::PUT, "/latest/api/token") {
                return Ok(TOKEN.to_owned());
            }
            if headers
                .get("x-aws-ec2-metadata-token")
                .is_none_or(|it| it != TOKEN)
            {
                return Err(StatusCode::UNAUTHORIZED);
            }
            let pages = served.lock().unwrap_or_else(PoisonError::into_inner);
            pages.get(uri.path()).cloned().ok_or(StatusCode::NOT_FOUND)
        };
        // The SDK takes no token without its lifetime.
        let lifetime = [("x-aws-ec2-metadata-token-ttl-seconds", "21600")];
        let answer = move |method: Method, uri: Uri, headers: HeaderMap| async move {
            (lifetime, answer(method, uri, headers).await)
        };
        tokio::spawn(async { axum::serve(listener, axum::Router::new().fallback(answer)).await });
        Ok(Self { url, pages })
    }

    /// The variable that leads an agent to this service.
    pub(crate) fn variable(&self) -> (&'static str, &str) {
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &self.url)
    }

    /// Attaches a role to the instance, or detaches it.
    pub(crate) fn set_role(&self, is_attached: bool) {
        const ROLES: &str = "/latest/meta-data/iam/security-credentials/";
        const KEY: &str = r#"{"Code": "Success", "AccessKeyId": "id", "SecretAccessKey": "hush",
            "Token": "hush", "Expiration": "2100-01-01T00:00:00Z"}"#;
        let mut pages = self.pages.lock().unwrap_or_else(PoisonError::into_inner);
        pages.retain(|path, _| !path.starts_with(ROLES));
        if is_attached {
            pages.insert(ROLES, "agent".to_owned());
            pages.insert(
                "/latest/meta-data/iam/security-credentials/agent",
                KEY.to_owned(),
            );
        }
    }

    /// Sets the instance's private address.
    pub(crate) fn set_address(&self, address: std::net::Ipv4Addr) {
        let mut pages = self.pages.lock().unwrap_or_else(PoisonError::into_inner);
        pages.insert("/latest/meta-data/local-ipv4", address.to_string());
    }

    /// Sets the state that the instance's scaling group moves it to.
    pub(crate) fn set_target_state(&self, state: &str) {
        let mut pages = self.pages.lock().unwrap_or_else(PoisonError::into_inner);
        pages.insert(
            "/latest/meta-data/autoscaling/target-lifecycle-state",
            state.to_owned(),
        );
    }

    /// Announces that the instance is terminated after this time, or withdraws the notice.
    pub(crate) fn set_spot_notice(&self, lead: Option<Duration>) {
        let mut pages = self.pages.lock().unwrap_or_else(PoisonError::into_inner);
        match lead.map(time_after) {
            Some(time) => pages.insert(
                SPOT,
                format!(r#"{{"action": "terminate", "time": "{time}"}}"#),
            ),
            None => pages.remove(SPOT),
        };
    }
}

/// The time after `lead`, in RFC 3339.
pub(crate) fn time_after(lead: Duration) -> String {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default() + lead;
    quorate::telemetry::rfc3339(since.as_secs() * 1_000)
}
