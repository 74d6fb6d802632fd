//! Kubernetes, against a real API server.

use reqwest::Method;

use super::*;

struct Kubernetes {
    _programs: [Child; 2],
    url: String,
    client: reqwest::Client,
}

impl Kubernetes {
    async fn start(world: &World) -> Self {
        let (ip, folder) = (
            world.addr(50),
            world.path("kubernetes").display().to_string(),
        );
        let words = format!(
            "--data-dir={folder}/store --listen-client-urls=http://{ip}:2379 \
             --advertise-client-urls=http://{ip}:2379 --listen-peer-urls=http://{ip}:2380"
        );
        let store = spawn("etcd", &words, Env::new());
        reach(&format!("http://{ip}:2379/health")).await;
        let users = world.write("users.csv", "admin,admin,1,system:masters\n");
        let key = program("kube-apiserver.key").display().to_string();
        let words = format!(
            "--etcd-servers=http://{ip}:2379 --bind-address={ip} --advertise-address={ip} \
             --endpoint-reconciler-type=none --cert-dir={folder} --token-auth-file={} \
             --authorization-mode=RBAC --disable-admission-plugins=ServiceAccount \
             --service-account-key-file={key} --service-account-signing-key-file={key} \
             --service-account-issuer=https://kubernetes.default.svc \
             --service-cluster-ip-range=10.96.0.0/16",
            users.display()
        );
        let (api, url) = (
            spawn("kube-apiserver", &words, Env::new()),
            format!("https://{ip}:6443"),
        );
        let client = reach(&format!("{url}/readyz")).await;
        Self {
            _programs: [api, store],
            url,
            client,
        }
    }

    async fn call(&self, method: Method, path: &str, body: Value) -> Value {
        let request = self.client.request(method, format!("{}/{path}", self.url));
        let response = request
            .bearer_auth("admin")
            .json(&body)
            .send()
            .await
            .unwrap();
        response.error_for_status().unwrap().json().await.unwrap()
    }

    /// Creates a namespace with the service account `agent`.
    async fn namespace(&self, name: &str) {
        let named = |name| json!({"metadata": {"name": name}});
        self.call(Method::POST, "api/v1/namespaces", named(name))
            .await;
        let path = format!("api/v1/namespaces/{name}/serviceaccounts");
        self.call(Method::POST, &path, named("agent")).await;
    }

    /// Returns a token of `agent`, which is bound to a new pod if one is named.
    async fn token(&self, namespace: &str, pod: Option<&str>, audiences: &[&str]) -> String {
        let base = format!("api/v1/namespaces/{namespace}");
        if let Some(name) = pod {
            let containers = json!([{"name": "agent", "image": "agent"}]);
            let spec = json!({"serviceAccountName": "agent", "containers": containers});
            let pod = json!({"metadata": {"name": name}, "spec": spec});
            self.call(Method::POST, &format!("{base}/pods"), pod).await;
        }
        let bound = pod.map(|name| json!({"apiVersion": "v1", "kind": "Pod", "name": name}));
        let request = json!({"spec": {"audiences": audiences, "boundObjectRef": bound}});
        let path = format!("{base}/serviceaccounts/agent/token");
        let issued = self.call(Method::POST, &path, request).await;
        issued["status"]["token"].as_str().unwrap().to_owned()
    }
}

#[tokio::test]
#[ignore = "needs etcd and kube-apiserver"]
async fn kubernetes_pod_enrols_and_logs_in() {
    let world = World::new();
    let api = Kubernetes::start(&world).await;
    api.namespace("shop").await;
    api.namespace("servers").await;
    let binding = json!({
        "metadata": {"name": "reviewer"},
        "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "name": "agent", "namespace": "servers"}],
    });
    api.call(
        Method::POST,
        "apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
        binding,
    )
    .await;
    let (reviewer, ca) = (
        api.token("servers", None, &[]).await,
        world.path("kubernetes/apiserver.crt"),
    );
    let rule = format!(
        "secure_join {{ rules {{ platform = \"k8s\" namespace = \"shop\" service_account = \"agent\" \
         audience = \"dc1\" name = \"${{instance_name}}\" host = {:?} ca_file = {ca:?} token_file = {:?} }} }}",
        api.url,
        world.write("reviewer", &reviewer)
    );
    let deleted = api.token("shop", Some("n6"), &["dc1"]).await;
    api.call(
        Method::DELETE,
        "api/v1/namespaces/shop/pods/n6",
        json!({"gracePeriodSeconds": 0}),
    )
    .await;
    let cluster = Secured::start(world, 1, &rule).await;
    let start = |n: u8, token: &str| {
        let file = cluster.world.write(&format!("token-{n}"), token);
        let settings = format!("-hcl=secure_join {{ kubernetes_token_file = {file:?} }}");
        let in_pod = env(
            "KUBERNETES_SERVICE_HOST",
            &cluster.world.addr(50).to_string(),
        );
        cluster.client(n, &[&cluster.trust(), "-secure-join", &settings], in_pod)
    };
    cluster
        .admits(
            &start(2, &api.token("shop", Some("n2"), &["dc1"]).await),
            "n2",
        )
        .await;
    let refusals = [
        (api.token("shop", Some("n3"), &[]).await, "does not accept"),
        (
            api.token("servers", Some("n4"), &["dc1"]).await,
            "namespace=servers",
        ),
        (api.token("shop", None, &["dc1"]).await, "names no instance"),
        (deleted, "does not accept"),
    ];
    for (n, (token, words)) in (3..).zip(refusals) {
        until_reported(&start(n, &token), "credentials", words).await;
    }

    let ca = std::fs::read_to_string(ca).unwrap();
    let config = json!({"Host": api.url, "CACert": ca, "ServiceAccountJWT": reviewer});
    cluster
        .bind(
            "kubernetes",
            config,
            "${serviceaccount.namespace}-${serviceaccount.name}",
        )
        .await;
    let bearer = cluster
        .world
        .write("bearer", &api.token("shop", None, &[]).await);
    let flag = format!("-bearer-token-file={}", bearer.display());
    assert_eq!(cluster.login(&[&flag]).await.unwrap(), "shop-agent");
}
