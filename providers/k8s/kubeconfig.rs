//! Parses a kubeconfig to find the Kubernetes API server's address and the credentials for it. This
//! module does no I/O.
//!
//! A setting that we do not support is an error if it would change which user we act as or which
//! certificates we trust. Other unsupported settings are ignored.
//!
//! Error messages may give the name of a context, cluster or user. They never quote other values,
//! which may be secret.
//!
//! Format: <https://kubernetes.io/docs/reference/config-api/kubeconfig.v1/>, accessed in 2026.

use std::path::Path;

use serde::Deserialize;
use serde_json::Value;

use crate::common::yaml;
use crate::decode_text;

/// The cluster, user and namespace of the selected kubeconfig context.
pub(super) struct Chosen {
    pub(super) cluster: Cluster,
    pub(super) user: User,
    pub(super) namespace: Option<String>,
}

/// A parsed kubeconfig, possibly merged from several files.
#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct File {
    current_context: Option<String>,
    clusters: Option<Vec<NamedCluster>>,
    contexts: Option<Vec<NamedContext>>,
    users: Option<Vec<NamedUser>>,
}

#[derive(Deserialize)]
struct NamedCluster {
    name: String,
    cluster: Cluster,
}

/// An API server.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Cluster {
    pub(super) server: String,
    pub(super) certificate_authority: Option<String>,
    pub(super) certificate_authority_data: Option<String>,
    #[serde(default)]
    pub(super) insecure_skip_tls_verify: bool,
    pub(super) tls_server_name: Option<String>,
    pub(super) proxy_url: Option<String>,
    pub(super) extensions: Option<Vec<Extension>>,
}

/// Extra cluster configuration for other programs, such as credential plugins.
#[derive(Deserialize)]
pub(super) struct Extension {
    pub(super) name: String,
    pub(super) extension: Value,
}

#[derive(Deserialize)]
struct NamedContext {
    name: String,
    context: Context,
}

#[derive(Deserialize)]
struct Context {
    cluster: String,
    user: Option<String>,
    namespace: Option<String>,
}

#[derive(Deserialize)]
struct NamedUser {
    name: String,
    user: Option<User>,
}

/// Credentials.
#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct User {
    pub(super) token: Option<String>,
    #[serde(rename = "tokenFile")]
    pub(super) token_file: Option<String>,
    pub(super) client_certificate: Option<String>,
    pub(super) client_certificate_data: Option<String>,
    pub(super) client_key: Option<String>,
    pub(super) client_key_data: Option<String>,
    pub(super) username: Option<String>,
    pub(super) password: Option<String>,
    pub(super) exec: Option<Plugin>,
    auth_provider: Option<Value>,
    #[serde(rename = "as")]
    impersonated: Option<String>,
}

/// A program that issues credentials.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Plugin {
    pub(super) api_version: String,
    pub(super) command: String,
    pub(super) args: Option<Vec<String>>,
    pub(super) env: Option<Vec<Variable>>,
    pub(super) install_hint: Option<String>,
    pub(super) interactive_mode: Option<String>,
    #[serde(default)]
    pub(super) provide_cluster_info: bool,
}

#[derive(Deserialize)]
pub(super) struct Variable {
    pub(super) name: String,
    pub(super) value: String,
}

/// Parses a kubeconfig, resolving its relative paths against `directory`. The error is a sentence
/// fragment about the file, such as `is empty`.
pub(super) fn read(bytes: &[u8], directory: &Path) -> Result<File, String> {
    let text = decode_text(bytes).map_err(|error| error.to_string())?;
    let mut file: File = yaml::parse(&text)?;
    file.resolve_paths(directory);
    Ok(file)
}

impl File {
    /// Merges the kubeconfig `later` into `self`. If both define the same name, `self` wins.
    pub(super) fn merge(mut self, later: Self) -> Self {
        let current = self.current_context.filter(|name| !name.is_empty());
        self.current_context = current.or(later.current_context);
        self.clusters = Some(joined(self.clusters, later.clusters));
        self.contexts = Some(joined(self.contexts, later.contexts));
        self.users = Some(joined(self.users, later.users));
        self
    }

    /// Makes relative paths absolute.
    fn resolve_paths(&mut self, directory: &Path) {
        let resolve_paths = |path: &mut Option<String>| {
            if let Some(path) = path {
                *path = directory.join(&*path).display().to_string();
            }
        };
        for one in self.clusters.iter_mut().flatten() {
            resolve_paths(&mut one.cluster.certificate_authority);
        }
        let users = self.users.iter_mut().flatten();
        for user in users.filter_map(|one| one.user.as_mut()) {
            resolve_paths(&mut user.token_file);
            resolve_paths(&mut user.client_certificate);
            resolve_paths(&mut user.client_key);
            // Resolve a credential plugin's command against the kubeconfig's directory only if the
            // command contains a slash. A bare name is looked up in `PATH`.
            let plugin = user.exec.as_mut();
            if let Some(plugin) = plugin.filter(|plugin| plugin.command.contains('/')) {
                plugin.command = directory.join(&plugin.command).display().to_string();
            }
        }
    }
}

fn joined<T>(first: Option<Vec<T>>, later: Option<Vec<T>>) -> Vec<T> {
    first.into_iter().chain(later).flatten().collect()
}

/// Selects the kubeconfig context named `wanted`, or `current-context` by default. An error is a
/// phrase about the file, such as `has no context`.
pub(super) fn choose(file: File, wanted: Option<&str>) -> Result<Chosen, String> {
    let name = wanted.map(str::to_owned).or(file.current_context);
    let name = name
        .filter(|name| !name.is_empty())
        .ok_or("has no `current-context`; select one with `context`")?;
    let mut contexts = file.contexts.into_iter().flatten();
    let context = contexts.find(|one| one.name == name);
    let Some(NamedContext { context, .. }) = context else {
        return Err(format!("has no context `{name}`"));
    };
    let mut clusters = file.clusters.into_iter().flatten();
    let cluster = clusters.find(|one| one.name == context.cluster);
    let Some(NamedCluster { mut cluster, .. }) = cluster else {
        return Err(format!("has no cluster `{}`", context.cluster));
    };
    let user = match context.user.filter(|user| !user.is_empty()) {
        None => User::default(),
        Some(name) => {
            let mut users = file.users.into_iter().flatten();
            let user = users.find(|one| one.name == name);
            let user = user.ok_or_else(|| format!("has no user `{name}`"))?;
            user.user.unwrap_or_default()
        }
    };
    if user.auth_provider.is_some() {
        return Err("has `auth-provider`, which is not supported".to_owned());
    }
    if user.impersonated.is_some() {
        return Err("has `as`, which is not supported".to_owned());
    }
    cluster.tls_server_name.take_if(|name| name.is_empty());
    Ok(Chosen {
        cluster,
        user,
        namespace: context.namespace.filter(|name| !name.is_empty()),
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn arbitrary_kubeconfig_does_not_panic(
            text in "([a-c0:?&*!|>'\"%@`,#~ \t\n\\[\\]{}\\\\-]|users:|exec:){0,40}|.*"
        ) {
            let _either = chosen(text.as_bytes(), Some("a"));
        }
    }

    fn chosen(bytes: &[u8], wanted: Option<&str>) -> Result<Chosen, String> {
        choose(read(bytes, Path::new("/etc/kube"))?, wanted)
    }

    const FILE: &str = include_str!("testdata/kubeconfig.yaml");

    fn why(text: &str, context: Option<&str>) -> String {
        chosen(text.as_bytes(), context).err().unwrap_or_default()
    }

    #[test]
    fn current_context_is_default() {
        let found = chosen(FILE.as_bytes(), None).ok().unwrap();
        assert_eq!(found.cluster.server, "https://192.168.10.190:6443");
        assert_eq!(found.namespace.as_deref(), Some("chisel-ns"));
        assert_eq!(found.user.token.as_deref(), Some("0123"));
        let found = chosen(FILE.as_bytes(), Some("federal")).ok().unwrap();
        assert_eq!(found.cluster.server, "https://horse.example:4443/path");
        assert_eq!(found.namespace, None);
    }

    #[test]
    fn numeric_token_is_string() {
        let text = FILE.replace("token: 0123", "token: 4711");
        assert_ne!(text, FILE);
        let found = chosen(text.as_bytes(), None).ok().unwrap();
        assert_eq!(found.user.token.as_deref(), Some("4711"));
    }

    #[test]
    fn dangling_reference_is_named() {
        let rows = [
            (FILE, Some("nobody"), "has no context `nobody`"),
            (FILE, Some("astray"), "has no cluster `gone`"),
            (FILE, Some("orphan"), "has no user `gone`"),
            (FILE, Some("another"), "has `as`, which is not supported"),
            (
                FILE,
                Some("legacy"),
                "has `auth-provider`, which is not supported",
            ),
            (
                "{}",
                None,
                "has no `current-context`; select one with `context`",
            ),
            (
                "- hush",
                None,
                "has a missing or unexpected value in line 1",
            ),
            (
                "users: hush",
                None,
                "has a missing or unexpected value in line 1",
            ),
            (
                "a: 1\n---\nhush: 2",
                None,
                "has a second document in line 3",
            ),
            ("{hush: 1, hush: 2}", None, "has a duplicate key in line 1"),
        ];
        for (text, context, wanted) in rows {
            assert_eq!(why(text, context), wanted, "{context:?}");
        }
        let reason = chosen(b"\xff", None).err().unwrap();
        assert!(reason.starts_with("is not UTF-8"), "{reason}");
    }
}
