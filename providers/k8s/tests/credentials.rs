//! The address of the API and the credentials: service accounts, kubeconfigs and their programs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use super::super::login::ACCOUNT;
use crate::{
    BoxFuture, Command, Environment, Exec, ExecError, FakeDns, FakeFiles, Http, HttpError, Io,
    Kind, Output, Query, Reply, Request, ResolveError, Secret, resolve,
};

const CONFIG: &str = include_str!("../testdata/kubeconfig.yaml");

/// Records requests, and answers with an empty list.
#[derive(Debug, Default, Clone)]
struct Recorder {
    asked: Arc<Mutex<Vec<Request>>>,
    ran: Arc<Mutex<Vec<Command>>>,
    output: Output,
}

impl Http for Recorder {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Reply, HttpError>> {
        self.asked.lock().unwrap().push(request);
        let reply = Reply {
            status: 200,
            headers: reqwest::header::HeaderMap::new(),
            body: br#"{"metadata":{},"items":[]}"#.to_vec(),
        };
        Box::pin(std::future::ready(Ok(reply)))
    }
}

impl Exec for Recorder {
    fn run<'a>(
        &'a self,
        command: Command,
        _input: Option<Vec<u8>>,
        _stderr: &'a mut Vec<u8>,
    ) -> BoxFuture<'a, Result<Output, ExecError>> {
        self.ran.lock().unwrap().push(command);
        Box::pin(std::future::ready(Ok(self.output.clone())))
    }
}

/// The server, credentials and TLS settings of a request.
#[derive(Debug, PartialEq, Eq)]
struct Received {
    url: String,
    authorization: Option<String>,
    roots: Option<String>,
    identity: Option<(String, String)>,
}

impl Recorder {
    async fn ask(
        &self,
        more: &str,
        variables: &[(&str, &str)],
        files: &FakeFiles,
    ) -> Result<Received, ResolveError> {
        let query = Query::parse(&format!("provider=k8s {more}")).unwrap();
        let io = Io::new(
            Environment::fixed(variables.iter().copied()),
            FakeDns::default(),
        )
        .with_http(self.clone())
        .with_exec(self.clone())
        .with_files(files.clone());
        resolve(&query, &io).await?;
        let request = self.asked.lock().unwrap().pop().unwrap();
        let text = |bytes: &Vec<u8>| String::from_utf8(bytes.clone()).unwrap();
        let authorization = request.headers.get("authorization");
        let identity = request.route.identity.as_ref();
        Ok(Received {
            url: request.url.to_string(),
            authorization: authorization.map(|value| value.to_str().unwrap().to_owned()),
            roots: request.route.roots_pem.as_ref().map(text),
            identity: identity.map(|both| (text(&both.chain_pem), text(&both.key_pem))),
        })
    }
}

fn account(token: &str) -> FakeFiles {
    FakeFiles::default()
        .with(&format!("{ACCOUNT}/token"), token)
        .with(&format!("{ACCOUNT}/ca.crt"), "roots")
        .with(&format!("{ACCOUNT}/namespace"), "consul")
}

const POD: &[(&str, &str)] = &[
    ("KUBERNETES_SERVICE_HOST", "10.96.0.1"),
    ("KUBERNETES_SERVICE_PORT", "443"),
    ("HOME", "/home/me"),
    ("SSL_CERT_FILE", "/not/for/the/cluster"),
];

fn config() -> FakeFiles {
    FakeFiles::default()
        .with("/home/me/.kube/config", CONFIG)
        .with("/home/me/.kube/pki/ca.crt", "roots of file")
        .with("/home/me/.kube/pki/client.crt", "chain of file")
        .with("/etc/pki/client.key", "key of file")
        .with("/home/me/.kube/token", "of-file\n")
}

const ME: &[(&str, &str)] = &[("HOME", "/home/me"), ("PATH", "/bin")];

#[tokio::test]
async fn service_account_token_is_reread() {
    let recorder = Recorder::default();
    let variables = &POD[..3];
    let wanted = |token: &str| Received {
        url: "https://10.96.0.1/api/v1/namespaces/consul/pods?limit=500".to_owned(),
        authorization: Some(format!("Bearer {token}")),
        roots: Some("roots".to_owned()),
        identity: None,
    };
    for token in ["first", "second"] {
        let received = recorder
            .ask("namespace=own", variables, &account(token))
            .await;
        assert_eq!(received.unwrap(), wanted(token));
    }
    let v6 = [
        ("KUBERNETES_SERVICE_HOST", "fd00::1"),
        ("KUBERNETES_SERVICE_PORT_HTTPS", "6443"),
    ];
    let received = recorder.ask("", &v6, &account("t")).await.unwrap();
    assert_eq!(
        received.url,
        "https://[fd00::1]:6443/api/v1/namespaces/default/pods?limit=500"
    );
}

#[tokio::test]
async fn ca_precedence_is_query_cluster_system() {
    let recorder = Recorder::default();
    let files = account("t")
        .with("/not/for/the/cluster", "roots of the system")
        .with("/mine", "my roots");
    let received = recorder.ask("", POD, &files).await.unwrap();
    assert_eq!(received.roots.as_deref(), Some("roots"));
    let received = recorder.ask("ca_file=/mine", POD, &files).await.unwrap();
    assert_eq!(received.roots.as_deref(), Some("my roots"));
}

#[tokio::test]
async fn kubeconfig_gives_server_namespace_token_and_ca() {
    let received = Recorder::default()
        .ask("namespace=own", ME, &config())
        .await;
    let wanted = Received {
        url: "https://192.168.10.190:6443/api/v1/namespaces/chisel-ns/pods?limit=500".to_owned(),
        authorization: Some("Bearer 0123".to_owned()),
        roots: Some("roots of file".to_owned()),
        identity: None,
    };
    assert_eq!(received.unwrap(), wanted);
}

#[tokio::test]
async fn client_certificates_come_inline_or_from_files() {
    let recorder = Recorder::default();
    let received = recorder
        .ask("context=federal", ME, &config())
        .await
        .unwrap();
    let wanted = Received {
        url: "https://horse.example:4443/path/api/v1/namespaces/default/pods?limit=500".to_owned(),
        authorization: None,
        roots: Some("-----roots-----".to_owned()),
        identity: Some(("-----chain-----".to_owned(), "-----key-----".to_owned())),
    };
    assert_eq!(received, wanted);
    let received = recorder
        .ask("context=of-file", ME, &config())
        .await
        .unwrap();
    let of_file = ("chain of file".to_owned(), "key of file".to_owned());
    assert_eq!(received.identity, Some(of_file));
    assert_eq!(received.authorization.as_deref(), Some("Bearer of-file"));
}

#[tokio::test]
async fn credential_plugin_gets_cluster_info() {
    let issued = r#"{"apiVersion":"client.authentication.k8s.io/v1","kind":"ExecCredential","status":{"token":"issued","expirationTimestamp":"2026-07-01T12:00:00Z"}}"#;
    let recorder = Recorder {
        output: Output {
            code: Some(0),
            stdout: issued.into(),
            ..Output::default()
        },
        ..Recorder::default()
    };
    let received = recorder
        .ask("context=of-program", ME, &config())
        .await
        .unwrap();
    assert_eq!(received.authorization.as_deref(), Some("Bearer issued"));
    let ran = recorder.ran.lock().unwrap().pop().unwrap();
    assert_eq!(
        ran.argv,
        ["/home/me/.kube/./get-token", "--cluster", "horse"]
    );
    let message = r#"{"apiVersion":"client.authentication.k8s.io/v1","kind":"ExecCredential","spec":{"cluster":{"certificate-authority-data":"LS0tLS1yb290cy0tLS0t","server":"https://horse.example:4443/path"},"interactive":false}}"#;
    let wanted = [
        ("HOME", "/home/me"),
        ("KUBERNETES_EXEC_INFO", message),
        ("PATH", "/bin"),
        ("PROFILE", "prod"),
    ];
    let own = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
    assert_eq!(ran.environment, BTreeMap::from(wanted.map(own)));
}

#[tokio::test]
async fn credential_plugin_gets_all_cluster_fields() {
    let config = "
        current-context: c
        contexts: [{name: c, context: {cluster: c, user: u}}]
        users:
        - name: u
          user: {exec: {apiVersion: client.authentication.k8s.io/v1, command: x, provideClusterInfo: true}}
        clusters:
        - name: c
          cluster:
            server: https://horse.example
            certificate-authority: ca.crt
            tls-server-name: api.example
            insecure-skip-tls-verify: true
            proxy-url: http://proxy.example
            extensions:
            - {name: other, extension: {}}
            - {name: client.authentication.k8s.io/exec, extension: {audience: a, port: 7}}
        ";
    let recorder = Recorder {
        output: Output {
            code: Some(0),
            stdout: r#"{"status":{"token":"issued"}}"#.into(),
            ..Output::default()
        },
        ..Recorder::default()
    };
    let files = FakeFiles::default()
        .with("/k/config", config)
        .with("/k/ca.crt", "roots");
    let more = "kubeconfig=/k/config proxy=http://proxy.example ca_file=/k/ca.crt";
    // An HTTP client that cannot verify the name must not get the token.
    let error = recorder.ask(more, ME, &files).await.unwrap_err();
    assert!(
        format!("{error:?}").contains("TLS server name"),
        "{error:?}"
    );
    assert!(recorder.asked.lock().unwrap().is_empty());
    let ran = recorder.ran.lock().unwrap().pop().unwrap();
    let message: Value = serde_json::from_str(&ran.environment["KUBERNETES_EXEC_INFO"]).unwrap();
    let wanted = json!({
        "server": "https://horse.example",
        "certificate-authority-data": "cm9vdHM=",
        "tls-server-name": "api.example",
        "insecure-skip-tls-verify": true,
        "proxy-url": "http://proxy.example",
        "config": {"audience": "a", "port": 7},
    });
    assert_eq!(message["spec"]["cluster"], wanted);
}

#[tokio::test]
async fn kubeconfig_list_merges_with_first_name_winning() {
    let files = FakeFiles::default()
        .with(
            "/a/config",
            "{current-context: c, users: [{name: u, user: {tokenFile: token}}]}",
        )
        .with("/a/token", "of-a")
        .with(
            "/b/config",
            "{current-context: d, users: [{name: u, user: {token: of-b}}], \
             contexts: [{name: c, context: {cluster: c, user: u}}], \
             clusters: [{name: c, cluster: {server: 'https://b.example', certificate-authority: ca}}]}",
        )
        .with("/b/ca", "roots of b");
    let recorder = Recorder::default();
    let list = [("KUBECONFIG", "/a/config:/gone::/b/config")];
    let received = recorder.ask("", &list, &files).await.unwrap();
    assert_eq!(received.authorization.as_deref(), Some("Bearer of-a"));
    assert_eq!(received.roots.as_deref(), Some("roots of b"));
    for (list, told) in [
        ("/gone:/lost", "/lost"),
        ("/a/config:/gone", "has no context `c`"),
    ] {
        let error = recorder.ask("", &[("KUBECONFIG", list)], &files).await;
        let error = error.unwrap_err().to_string();
        assert!(error.contains(told), "{error}");
    }
}

#[tokio::test]
async fn plugin_failure_is_reported_without_secrets() {
    let rows = [
        (Some(7), "", "log in first", "cause: log in first"),
        (Some(0), "hush", "", "no ExecCredential"),
        (Some(0), r#"{"status":{}}"#, "", "neither a token"),
        (
            Some(0),
            r#"{"status":{"token":["hush"]}}"#,
            "",
            "no ExecCredential",
        ),
    ];
    for (code, stdout, stderr, wanted) in rows {
        let output = Output {
            code,
            stdout: stdout.into(),
            stderr: stderr.into(),
        };
        let recorder = Recorder {
            output,
            ..Recorder::default()
        };
        let error = recorder.ask("context=of-program", ME, &config()).await;
        let error = error.unwrap_err();
        assert_eq!(error.kind(), Kind::Credentials);
        let text = error.to_string();
        assert!(
            text.contains(wanted) && text.contains("get it from the vendor"),
            "{text}"
        );
        assert!(!format!("{error:?}").contains("hush"), "{error:?}");
    }
    let always = CONFIG.replace("IfAvailable", "Always");
    let files = FakeFiles::default().with("/k", always);
    let recorder = Recorder::default();
    let error = recorder
        .ask("context=of-program kubeconfig=/k", ME, &files)
        .await;
    assert!(
        error
            .unwrap_err()
            .to_string()
            .contains("interactive terminal")
    );
    assert!(recorder.ran.lock().unwrap().is_empty());
}

#[tokio::test]
async fn broken_kubeconfig_does_not_fall_back_to_service_account() {
    let files = account("t")
        .with("/broken", "users: [hush")
        .with("/home/me/.kube/config", "hush");
    let absent = [POD, &[("KUBECONFIG", "/nowhere")]].concat();
    let rows = [
        ("kubeconfig=/nowhere", &POD[..2]),
        ("kubeconfig=/broken", &POD[..2]),
        ("", &absent[..]),
        ("", POD),
    ];
    for (more, variables) in rows {
        let recorder = Recorder::default();
        let error = recorder.ask(more, variables, &files).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Credentials, "{more}");
        assert!(!format!("{error} {error:?}").contains("hush"), "{error:?}");
    }
}

#[tokio::test]
async fn pod_needs_no_home_or_kubeconfig() {
    let recorder = Recorder::default();
    let received = recorder.ask("", &POD[..2], &account("t")).await.unwrap();
    assert_eq!(received.authorization.as_deref(), Some("Bearer t"));
    let error = recorder.ask("", &[], &account("t")).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials);
    assert!(
        error.to_string().contains("not running in a pod"),
        "{error}"
    );
}

#[tokio::test]
async fn certificate_check_cannot_be_disabled() {
    let recorder = Recorder::default();
    let files = config().with("/mine", "my roots");
    let error = recorder.ask("context=blind", ME, &files).await.unwrap_err();
    assert!(
        error
            .to_string()
            .contains("set `ca_file` to the server's CA"),
        "{error}"
    );
    let received = recorder
        .ask("context=blind ca_file=/mine", ME, &files)
        .await
        .unwrap();
    assert_eq!(received.roots.as_deref(), Some("my roots"));
}

#[tokio::test]
async fn query_token_overrides_kubeconfig() {
    let recorder = Recorder::default();
    let files = config().with("/run/token", "mine\n");
    for more in ["token=mine", "token_file=/run/token"] {
        let received = recorder
            .ask(&format!("context=of-file {more}"), ME, &files)
            .await;
        let received = received.unwrap();
        assert_eq!(received.authorization.as_deref(), Some("Bearer mine"));
        assert_eq!(received.identity, None);
    }
    let received = recorder.ask("context=plain", ME, &files).await.unwrap();
    assert_eq!(received.authorization, None);
    assert!(
        received.url.starts_with("http://127.0.0.1:8001/api"),
        "{}",
        received.url
    );
    assert_eq!(format!("{:?}", Secret::new("mine")), "****");
}
