//! Obtains credentials by running the program named in a kubeconfig's `exec` section.
//!
//! Protocol: <https://kubernetes.io/docs/reference/access-authn-authz/authentication/>, section
//! "client-go credential plugins" (accessed in 2026). As with kubectl, the program gets this
//! process's environment, because vendors' programs find their profile there. The program cannot
//! ask the user for input. The credentials are used for one lookup and not stored.

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};

use super::credentials::{Login, failed};
use super::kubeconfig::{Cluster, Plugin};
use crate::{Command, Identity, Lookup, ResolveError, Secret};

/// Timeout for the credential plugin. If the lookup has a shorter timeout, that timeout applies.
const DEADLINE: Duration = Duration::from_secs(15);

/// Maximum size of the program's output. A token and a certificate are about 10 KiB.
const OUTPUT_BYTES_MAX: usize = 256 << 10;

const OPERATION: &str = "run the kubeconfig's credential plugin";

const VERSIONS: &[&str] = &[
    "client.authentication.k8s.io/v1",
    "client.authentication.k8s.io/v1beta1",
];

#[derive(Deserialize)]
struct Issued {
    status: Status,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
}

/// Runs a kubeconfig's credential plugin, and fills `login` with the credentials that the plugin
/// prints.
pub(super) async fn run(
    lookup: Lookup<'_>,
    plugin: &Plugin,
    cluster: &Cluster,
    login: &mut Login,
) -> Result<(), ResolveError> {
    let invalid = |cause: &str| {
        let error = failed(OPERATION).with("program", &plugin.command);
        let error = error.with("cause", cause);
        match &plugin.install_hint {
            Some(hint) => error.with("its install hint", hint),
            None => error,
        }
    };
    if !VERSIONS.contains(&plugin.api_version.as_str()) {
        return Err(invalid("its `apiVersion` is not supported"));
    }
    if plugin.interactive_mode.as_deref() == Some("Always") {
        return Err(invalid("it needs an interactive terminal"));
    }
    let about = plugin.provide_cluster_info;
    let about = about.then(|| cluster_info(cluster, login.roots_pem.as_deref()));
    let command = command(lookup, plugin, about);
    let output = lookup.io.exec().run(command, None, &mut Vec::new()).await;
    let output =
        output.map_err(|error| invalid("it failed to start or finish").with_source(error))?;
    if output.code != Some(0) {
        let code = output
            .code
            .map_or_else(|| "none".to_owned(), |code| code.to_string());
        let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        return Err(invalid(&stderr).with("exit code", &code));
    }
    // serde's error is dropped, because it may quote a secret.
    let Issued { status } = serde_json::from_slice(&output.stdout)
        .map_err(|_with_values| invalid("it wrote no ExecCredential with a status"))?;
    let identity = status.client_certificate_data.zip(status.client_key_data);
    if status.token.is_none() && identity.is_none() {
        return Err(invalid(
            "it issued neither a token nor a certificate with its key",
        ));
    }
    login.token = status.token.map(Secret::new);
    login.identity = identity.map(|(chain, key)| Identity {
        chain_pem: chain.into_bytes(),
        key_pem: key.into_bytes(),
    });
    Ok(())
}

/// The name of the kubeconfig extension that holds per-cluster settings for a credential plugin.
const CONFIG: &str = "client.authentication.k8s.io/exec";

/// Builds the cluster connection details that are passed to a credential plugin. Some plugins need
/// these details when they call the Kubernetes API. Root certificates are included inline, not as a
/// file path.
fn cluster_info(cluster: &Cluster, roots_pem: Option<&[u8]>) -> Value {
    let mut extensions = cluster.extensions.iter().flatten();
    let config = extensions.find(|one| one.name == CONFIG);
    let mut about = json!({
        "server": cluster.server,
        "tls-server-name": cluster.tls_server_name,
        "insecure-skip-tls-verify": cluster.insecure_skip_tls_verify,
        "certificate-authority-data": roots_pem.map(|pem| BASE64_STANDARD.encode(pem)),
        "proxy-url": cluster.proxy_url,
        "config": config.map(|one| &one.extension),
    });
    if let Some(about) = about.as_object_mut() {
        about.retain(|_, value| !value.is_null() && *value != Value::Bool(false));
    }
    about
}

fn command(lookup: Lookup<'_>, plugin: &Plugin, cluster_info: Option<Value>) -> Command {
    let program = plugin.command.clone();
    let arguments = plugin.args.iter().flatten().cloned();
    let mut environment = lookup.io.environment().all();
    let configured = plugin.env.iter().flatten();
    environment.extend(configured.map(|one| (one.name.clone(), one.value.clone())));
    let mut spec = json!({"interactive": false});
    if let (Some(spec), Some(about)) = (spec.as_object_mut(), cluster_info) {
        spec.insert("cluster".to_owned(), about);
    }
    let exec_info = json!({
        "apiVersion": plugin.api_version,
        "kind": "ExecCredential",
        "spec": spec,
    });
    environment.insert("KUBERNETES_EXEC_INFO".to_owned(), exec_info.to_string());
    Command {
        argv: std::iter::once(program).chain(arguments).collect(),
        environment,
        deadline: DEADLINE.min(lookup.limits.deadline),
        output_bytes_max: OUTPUT_BYTES_MAX,
    }
}
