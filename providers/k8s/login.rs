//! Finds the address of the API and the credentials: from a kubeconfig, or else from the pod's
//! service account.
//!
//! The order is: `kubeconfig`, `KUBECONFIG` (a list of files), `~/.kube/config`, the pod's service
//! account. If none of them exists, `endpoint` is used without credentials, which suits
//! `kubectl proxy`. If a configured file is invalid, that is an error, and the next source is not
//! tried. All files are read for each lookup, because the tokens in them are replaced every hour.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use super::credentials::{Login, failed};
use super::kubeconfig::{self, Chosen, Cluster, File, User};
use super::plugin;
use crate::{FileError, Identity, Kind, Lookup, Reply, ResolveError, Rest, Secret, judge_status};

/// The directory with the credentials of a pod's service account.
pub(super) const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Maximum file size. A kubeconfig with a hundred clusters is about 600 KiB.
const FILE_BYTES_MAX: usize = 4 << 20;

/// Creates a Kubernetes API client. Also returns the login's default namespace, which a query
/// selects with `namespace=own`.
pub(super) async fn open<'a>(
    lookup: Lookup<'a>,
    login: &'a mut Login,
) -> Result<(Rest<'a>, &'a str), ResolveError> {
    if let Some(token) = lookup.secret("token").await? {
        (login.token, login.identity, login.password) = (Some(token), None, None);
    }
    let mut rest = Rest::open(lookup, &login.server)
        .await?
        .with_judge(classify);
    rest = rest.with_server_name(login.server_name.take());
    // Certificates set in the query override those in the kubeconfig. `Rest::open` has already
    // applied the query's certificates.
    if let Some(pem) = login.roots_pem.take_if(|_| !is_given(lookup, "ca_file")) {
        rest = rest.trusting(pem);
    }
    let is_used = !is_given(lookup, "client_cert_file");
    if let Some(identity) = login.identity.take_if(|_| is_used) {
        rest = rest.showing(identity);
    }
    rest = match (&login.token, &login.password) {
        (Some(token), _) => rest.with_bearer(token),
        (None, Some((user, password))) => rest.with_basic(user, password),
        (None, None) => rest,
    };
    let namespace = login.namespace.as_deref().unwrap_or("default");
    Ok((rest, namespace))
}

/// Maps a response to an error kind. Kubernetes reports an invalid selector with status 400 and the
/// reason `BadRequest`. A 400 without that reason comes from some other server.
fn classify(reply: &Reply) -> Option<Kind> {
    match reply.status {
        400 if reply.field("/reason").as_deref() == Some("BadRequest") => Some(Kind::Query),
        _ => judge_status(reply),
    }
}

/// Finds the API server's address and the credentials, from a kubeconfig or else the pod's service
/// account. The module documentation gives the full order.
pub(super) async fn find(lookup: Lookup<'_>) -> Result<Login, ResolveError> {
    let environment = lookup.io.environment();
    if let Some(path) = lookup.query.value("kubeconfig") {
        return from_kubeconfig(lookup, &[PathBuf::from(path)]).await;
    }
    if let Some(list) = environment.value("KUBECONFIG") {
        let paths = std::env::split_paths(&list);
        let paths: Vec<PathBuf> = paths.filter(|path| !path.as_os_str().is_empty()).collect();
        return from_kubeconfig(lookup, &paths).await;
    }
    if let Some(home) = environment.value("HOME") {
        let path = PathBuf::from(home).join(".kube").join("config");
        let found = lookup.io.files().read(&path, 0).await;
        let is_absent = match found {
            Err(FileError::Absent { .. }) => true,
            // In a pod, ignore an unreadable `~/.kube/config`, because `HOME` often points to
            // another user's directory.
            Err(FileError::Failed { .. }) => environment.value("KUBERNETES_SERVICE_HOST").is_some(),
            _ => false,
        };
        if !is_absent {
            return from_kubeconfig(lookup, &[path]).await;
        }
    }
    if let Some(host) = environment.value("KUBERNETES_SERVICE_HOST") {
        return from_pod(lookup, &host).await;
    }
    match lookup.query.value("endpoint") {
        Some(server) => Ok(Login {
            server: server.to_owned(),
            ..Login::default()
        }),
        None => Err(failed("find the cluster").with(
            "cause",
            "no kubeconfig (`kubeconfig`, KUBECONFIG, ~/.kube/config), and not running in a pod",
        )),
    }
}

/// Logs in with the service account of the pod that this program runs in.
async fn from_pod(lookup: Lookup<'_>, host: &str) -> Result<Login, ResolveError> {
    let environment = lookup.io.environment();
    let port = environment
        .value("KUBERNETES_SERVICE_PORT_HTTPS")
        .or_else(|| environment.value("KUBERNETES_SERVICE_PORT"))
        .unwrap_or_else(|| "443".to_owned());
    let is_v6 = host.contains(':');
    let server = if is_v6 {
        format!("https://[{host}]:{port}")
    } else {
        format!("https://{host}:{port}")
    };
    let account = Path::new(ACCOUNT);
    let token = read_text(lookup, &account.join("token")).await?;
    let namespace = if lookup.query.value("namespace") == Some("own") {
        Some(read_text(lookup, &account.join("namespace")).await?)
    } else {
        None
    };
    Ok(Login {
        server,
        roots_pem: Some(read(lookup, &account.join("ca.crt")).await?),
        token: Some(Secret::new(token)),
        namespace,
        ..Login::default()
    })
}

/// Reads the API address and credentials from the kubeconfig files in `paths`. Merges the files as
/// kubectl does, and skips missing files. Fails if all are missing.
async fn from_kubeconfig(lookup: Lookup<'_>, paths: &[PathBuf]) -> Result<Login, ResolveError> {
    let invalid_in = |path: &dyn Display, why: &str| {
        let error = failed("read the kubeconfig");
        error
            .with("file", &path.to_string())
            .with("cause", &format!("it {why}"))
    };
    let (mut all, mut names, mut absent) = (File::default(), Vec::new(), None);
    for path in paths {
        let bytes = match lookup.io.files().read(path, FILE_BYTES_MAX).await {
            Ok(file) => file.bytes,
            Err(error @ FileError::Absent { .. }) => {
                absent = Some(read_error(path, error));
                continue;
            }
            Err(error) => return Err(read_error(path, error)),
        };
        let folder = path.parent().unwrap_or_else(|| Path::new(""));
        let file = kubeconfig::read(&bytes, folder);
        let file = file.map_err(|why| invalid_in(&path.display(), &why))?;
        all = all.merge(file);
        names.push(path.display().to_string());
    }
    if let (Some(error), true) = (absent, names.is_empty()) {
        return Err(error);
    }
    let names = names.join(", ");
    let invalid = |why: &str| invalid_in(&names, why);
    let context = lookup.query.value("context");
    let Chosen {
        cluster,
        user,
        namespace,
    } = kubeconfig::choose(all, context).map_err(|why| invalid(&why))?;
    check_cluster(lookup, &cluster).map_err(invalid)?;
    let mut login = login_of(lookup, &user, &invalid).await?;
    let data = cluster.certificate_authority_data.as_deref();
    let path = cluster.certificate_authority.as_deref();
    login.roots_pem = pem(lookup, data, path, &invalid).await?;
    login.server.clone_from(&cluster.server);
    login.namespace = namespace;
    if let Some(exec) = &user.exec {
        plugin::run(lookup, exec, &cluster, &mut login).await?;
    }
    login.server_name = cluster.tls_server_name;
    Ok(login)
}

/// Rejects the unsupported kubeconfig settings `insecure-skip-tls-verify` and `proxy-url`, unless
/// the query overrides them with `ca_file` and `proxy` respectively.
fn check_cluster(lookup: Lookup<'_>, cluster: &Cluster) -> Result<(), &'static str> {
    let skips_verify = cluster.insecure_skip_tls_verify && !is_given(lookup, "ca_file");
    if skips_verify && cluster.server.starts_with("https") {
        return Err(
            "has `insecure-skip-tls-verify`, which is not supported; set `ca_file` to the server's CA",
        );
    }
    if cluster.proxy_url.is_some() && !is_given(lookup, "proxy") {
        return Err("has `proxy-url`, which is not supported; set `proxy` instead");
    }
    Ok(())
}

async fn login_of(
    lookup: Lookup<'_>,
    user: &User,
    wrong: &impl Fn(&str) -> ResolveError,
) -> Result<Login, ResolveError> {
    // If both a file and an inline value are given, kubectl prefers the file for tokens, and the
    // inline value for certificates.
    let token = match (&user.token_file, &user.token) {
        (Some(path), _) => Some(read_text(lookup, Path::new(path)).await?),
        (None, token) => token.clone(),
    };
    let make = |data, path| pem(lookup, data, path, wrong);
    let (data, path) = (&user.client_certificate_data, &user.client_certificate);
    let chain = make(data.as_deref(), path.as_deref()).await?;
    let (data, path) = (&user.client_key_data, &user.client_key);
    let key = make(data.as_deref(), path.as_deref()).await?;
    let identity = match (chain, key) {
        (Some(chain_pem), Some(key_pem)) => Some(Identity { chain_pem, key_pem }),
        (None, None) => None,
        _ => {
            return Err(wrong(
                "must have both a client certificate and its key, or neither",
            ));
        }
    };
    let password = user.username.clone().zip(user.password.clone());
    Ok(Login {
        identity,
        token: token.map(Secret::new),
        password: password.map(|(name, word)| (name, Secret::new(word))),
        ..Login::default()
    })
}

async fn pem(
    lookup: Lookup<'_>,
    data: Option<&str>,
    path: Option<&str>,
    wrong: &impl Fn(&str) -> ResolveError,
) -> Result<Option<Vec<u8>>, ResolveError> {
    match (data.filter(|data| !data.is_empty()), path) {
        (Some(data), _) => match BASE64_STANDARD.decode(data.trim()) {
            Ok(pem) => Ok(Some(pem)),
            // The decoder's error is dropped, because it may quote a secret.
            Err(_with_values) => Err(wrong(
                "has certificate or key data that is not valid base64",
            )),
        },
        (None, Some(path)) => read(lookup, Path::new(path)).await.map(Some),
        (None, None) => Ok(None),
    }
}

/// Reads this pod's namespace from `POD_NAMESPACE` or the service account's files.
pub(super) async fn pod_namespace(lookup: Lookup<'_>) -> Result<String, ResolveError> {
    match lookup.io.environment().value("POD_NAMESPACE") {
        Some(name) => Ok(name),
        None => read_text(lookup, &Path::new(ACCOUNT).join("namespace")).await,
    }
}

fn is_given(lookup: Lookup<'_>, key: &str) -> bool {
    lookup.query.value(key).is_some()
}

async fn read(lookup: Lookup<'_>, path: &Path) -> Result<Vec<u8>, ResolveError> {
    let file = lookup.io.files().read(path, FILE_BYTES_MAX).await;
    Ok(file.map_err(|error| read_error(path, error))?.bytes)
}

fn read_error(path: &Path, error: FileError) -> ResolveError {
    let failed = failed("read the credentials");
    let failed = failed.with("file", &path.display().to_string());
    failed.with_source(error)
}

/// Reads a text file and trims surrounding white space. Returns an empty string if the content is
/// not valid text. For a token file, the API server then rejects the empty token.
pub(super) async fn read_text(lookup: Lookup<'_>, path: &Path) -> Result<String, ResolveError> {
    let text = crate::decode_text(&read(lookup, path).await?).unwrap_or_default();
    Ok(text.trim().to_owned())
}
