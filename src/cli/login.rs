//! `login` and `logout`: exchange a proof of identity for an ACL token, and delete that token.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use quorate_api::login::{Credentials, Signer};
use quorate_base::acl::Secret;
use quorate_discovery::{AwsSource, Io, aws_region, detect_cloud};
use quorate_enrol::proof::aws_credentials;
use reqwest::{Method, Url};
use serde_json::{Value, json};

use super::connect::ServerOptions;
use super::values::{as_source, read_secret};
use super::{Failure, World};

/// Exchange a JWT or a cloud identity for an ACL token
///
/// The token is written to a file. Delete it with `logout` when it is no longer needed.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example:\n  quorate login -method=k8s -bearer-token-file=jwt -token-sink-file=token"
)]
pub(super) struct Login {
    /// Name of the auth method
    #[arg(long, value_name = "NAME")]
    method: Option<String>,

    /// Type of the auth method; has no effect
    #[arg(long = "type", value_name = "TYPE")]
    _kind: Option<String>,

    /// File with the bearer token, such as a JWT; - is standard input
    #[arg(long, value_name = "PATH")]
    bearer_token_file: Option<String>,

    /// File to write the token's secret to
    #[arg(long, value_name = "PATH")]
    token_sink_file: Option<PathBuf>,

    /// Metadata for the token's description; may be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    meta: Vec<String>,

    #[command(flatten)]
    aws: Aws,

    #[command(flatten)]
    server: ServerOptions,
}

#[derive(Debug, clap::Args)]
struct Aws {
    /// Log in with an AWS identity, with credentials from the flags, the environment, the
    /// ECS task or the instance's role
    #[arg(long = "aws-auto-bearer-token")]
    is_used: bool,

    /// Let the servers read the IAM user or role, for EnableIAMEntityDetails
    #[arg(long = "aws-include-entity")]
    #[expect(clippy::doc_markdown, reason = "this is the text of -help")]
    includes_entity: bool,

    /// URL of STS
    #[arg(long = "aws-sts-endpoint", value_name = "URL")]
    sts_endpoint: Option<Url>,

    /// URL of IAM, for -aws-include-entity
    #[arg(long = "aws-iam-endpoint", value_name = "URL")]
    iam_endpoint: Option<Url>,

    /// Region of STS; by default from the environment or the instance
    #[arg(long = "aws-region", value_name = "REGION")]
    region: Option<String>,

    /// The value that the auth method demands in the signed request
    #[arg(long = "aws-server-id-header-value", value_name = "VALUE")]
    server_id: Option<String>,

    /// ID of the access key
    #[arg(long = "aws-access-key-id", value_name = "ID")]
    key_id: Option<String>,

    /// Secret of the access key, @FILE, or - for standard input
    #[arg(long = "aws-secret-access-key", value_name = "KEY")]
    key: Option<Secret>,

    /// Session token of the access key, @FILE, or - for standard input
    #[arg(long = "aws-session-token", value_name = "TOKEN")]
    session_token: Option<Secret>,
}

/// Delete the token that `login` created
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate logout -token-file=token")]
pub(super) struct Logout {
    /// Has no effect, because there is no OIDC login
    #[arg(long = "open-browser")]
    _opens_browser: bool,

    #[command(flatten)]
    server: ServerOptions,
}

impl Login {
    pub(super) async fn run(mut self, world: &mut World) -> Result<(), Failure> {
        let missing = |flag| Failure::new(format!("Missing required '{flag}' flag"));
        let method = self.method.as_ref().ok_or_else(|| missing("-method"))?;
        let sink = self.token_sink_file.as_ref();
        let sink = sink.ok_or_else(|| missing("-token-sink-file"))?;
        self.aws.check()?;
        let bearer = match (&self.bearer_token_file, self.aws.is_used) {
            (None, false) => return Err(missing("-bearer-token-file")),
            (Some(_), true) => {
                let text = "Cannot use '-bearer-token-file' flag with '-aws-auto-bearer-token'";
                return Err(Failure::new(text));
            }
            (Some(path), false) => read_secret(&as_source(path), world)?,
            (None, true) => {
                for given in self.aws.key.iter_mut().chain(&mut self.aws.session_token) {
                    *given = read_secret(given.expose(), world)?.as_str().into();
                }
                let bearer = Box::pin(self.aws.bearer()).await;
                bearer.map_err(Failure::context("Error with aws-iam auth method"))?
            }
        };
        let meta = self.meta.iter().map(|pair| pair.split_once('='));
        let meta = meta.collect::<Option<BTreeMap<_, _>>>();
        let meta = meta.ok_or_else(|| Failure::misuse("-meta takes KEY=VALUE"))?;
        let body = json!({ "AuthMethod": method, "BearerToken": bearer, "Meta": meta });
        let (client, params) = (self.server.agent.client(&world.env)?, self.server.params());
        let sent = client.request(
            Method::POST,
            "/v1/acl/login",
            "",
            &params,
            body.to_string().into(),
        );
        let token = sent.await.and_then(|got| got.json::<Value>());
        let token = token.map_err(Failure::context("Error logging in"))?;
        let secret = token.get("SecretID").and_then(Value::as_str);
        let secret =
            secret.ok_or_else(|| Failure::new("Error logging in: no token was returned"))?;
        write_private(sink, secret).map_err(Failure::context("Error writing token to file sink"))
    }
}

/// Replaces the file at once with one that only its owner can read.
fn write_private(path: &Path, text: &str) -> std::io::Result<()> {
    let path = std::path::absolute(path)?;
    let folder = path.parent().unwrap_or(&path);
    std::fs::create_dir_all(folder)?;
    quorate_base::host::replace_file(&path, text.as_bytes(), |_| Ok(()))
}

impl Aws {
    fn check(&self) -> Result<(), Failure> {
        let (has_id, has_key) = (self.key_id.is_some(), self.key.is_some());
        let has_token = self.session_token.is_some();
        let has_target = self.sts_endpoint.is_some() || self.region.is_some();
        let has_extras = self.includes_entity || self.server_id.is_some();
        let has_any = has_id || has_key || has_token || has_target || has_extras;
        let missing = match () {
            () if has_any && !self.is_used => "-aws-auto-bearer-token",
            () if has_id && !has_key => "-aws-secret-access-key",
            () if (has_key || has_token) && !has_id => "-aws-access-key-id",
            () => return Ok(()),
        };
        Err(Failure::new(format!("Missing '{missing}' flag")))
    }

    async fn bearer(&self) -> Result<String, String> {
        let io = Io::real();
        let signs = [
            "AWS_EC2_METADATA_SERVICE_ENDPOINT",
            "AWS_CONTAINER_CREDENTIALS_FULL_URI",
            "AWS_WEB_IDENTITY_TOKEN_FILE",
        ];
        let has_sign = signs.iter().any(|it| io.environment().value(it).is_some());
        let source = if has_sign || matches!(detect_cloud(&io).await, Some("aws" | "ecs")) {
            AwsSource::Chain
        } else {
            AwsSource::Variables
        };
        let region = match &self.region {
            Some(region) => region.clone(),
            None => aws_region(&io, source).await.map_err(|it| it.to_string())?,
        };
        let credentials = match (&self.key_id, &self.key) {
            (Some(id), Some(key)) => {
                let token = self.session_token.as_ref();
                let token = token.map(|token| token.expose().to_owned());
                Credentials::new(id, key.expose(), token, None, "flags")
            }
            _ => aws_credentials(&io, source, &region).await?,
        };
        let signer = Signer {
            credentials,
            region,
            sts_endpoint: self.sts_endpoint.clone(),
            server_id: self.server_id.clone(),
            now_ms: quorate_base::host::Host::now_ms(&quorate_base::host::Real),
        };
        let bearer = if self.includes_entity {
            signer.bearer_with_entity(self.iam_endpoint.as_ref()).await
        } else {
            signer.bearer(None)
        };
        bearer.map_err(|error| error.to_string())
    }
}

impl Logout {
    pub(super) async fn run(self, world: &World) -> Result<(), Failure> {
        let (client, params) = (self.server.agent.client(&world.env)?, self.server.params());
        let sent = client.request(Method::POST, "/v1/acl/logout", "", &params, Bytes::new());
        sent.await
            .map_err(Failure::context("Error destroying token"))?;
        Ok(())
    }
}
