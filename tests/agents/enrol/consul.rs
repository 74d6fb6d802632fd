//! Consul's `auto_encrypt`, `auto_config` and `login`.

use super::*;

#[tokio::test]
async fn auto_encrypt_needs_a_token_for_the_node_and_serves_https() {
    let cluster = Secured::start(World::new(), 1, "auto_encrypt { allow_tls = true }").await;
    let identity = json!({"NodeIdentities": [{"NodeName": "n2", "Datacenter": "dc1"}]});
    let token = cluster.put("/v1/acl/token", &identity).await;
    let settings = format!(
        "-hcl=encrypt = \"{GOSSIP_KEY}\" ports {{ https = 8501 }} auto_encrypt {{ tls = true \
         ip_san = [\"{}\"] dns_san = [\"*.a.example\", \"server.example\"] }} acl {{ enabled = true tokens {{ agent = {} }} }}",
        cluster.world.addr(2),
        token["SecretID"]
    );
    let [mut client, other] =
        [2, 3].map(|n| cluster.client(n, &[&cluster.trust(), &settings], Env::new()));
    cluster.admits(&client, "n2").await;
    other.logged("lacks permission 'node:write'").await;
    assert_eq!(cluster.records().await.len(), 1);

    // A reload must keep the issued certificate.
    client.signal("HUP").await;
    client.logged("settings reloaded").await;
    serves_https_as(&cluster, &client, "n2.a.example").await;
    assert!(!client.log_text().contains("setting-without-effect"));

    client.kill().await;
    let flags = [&cluster.trust(), &settings, "-http-port=-1"];
    let without_http = cluster.client(2, &flags, Env::new());
    without_http.logged("agent running!").await;
    serves_https_as(&cluster, &without_http, "server.example").await;
}

/// Checks that the client's certificate is valid for its address and for a name.
async fn serves_https_as(cluster: &Secured, client: &Agent, name: &str) {
    let roots = cluster.get("/v1/agent/connect/ca/roots").await;
    let root = cluster
        .world
        .write("root.pem", roots["Roots"][0]["RootCert"].as_str().unwrap());
    let trust = format!("-ca-file={}", root.display());
    for name in [&client.addr().to_string(), name] {
        let name = format!("-tls-server-name={name}");
        let words = ["catalog", "datacenters", &trust, &name];
        let output = quorate(&words, Some(format!("https://{}:8501", client.addr()))).await;
        assert_eq!(output.stdout.trim(), "dc1", "{output:?}");
    }
}

#[tokio::test]
async fn auto_encrypt_client_works_with_servers_that_issue_nothing() {
    let world = World::new();
    let _pki = Pki::new(&world, "pki");
    let _servers = world.servers(1, &[]);
    let ca = world.path("pki/consul-agent-ca.pem");
    let settings = format!("-hcl=ca_file = {ca:?} auto_encrypt {{ tls = true }}");
    let client = world.agent(2, &[&settings, &world.list([1])[0]]);
    until_reported(&client, "ready", "cannot get a certificate").await;
}

#[tokio::test]
async fn auto_config_admits_the_node_that_the_jwt_names() {
    let signer = Signer::new();
    let settings = format!(
        "auto_config {{ authorization {{ enabled = true static {{ jwt_validation_pub_keys = [{:?}] \
         claim_mappings {{ sub = \"node\" }} claim_assertions = [\"value.node == \\\"${{node}}\\\"\"] \
         }} }} }}",
        signer.0.public_key_pem()
    );
    let cluster = Secured::start(World::new(), 1, &settings).await;
    let jwt = signer.sign(json!({"sub": "n2"}));
    let start = |n, name: &str| {
        let servers = format!("server_addresses = [\"{}:8300\"]", cluster.world.addr(1));
        let settings = format!("-hcl=auto_config {{ enabled = true {servers} }}");
        let flags = [&cluster.trust(), &settings, name, EAGER];
        cluster
            .world
            .agent_in(n, &flags, env("CONSUL_INTRO_TOKEN", &jwt))
    };
    let client = start(2, "-node=n2");
    cluster.admits(&client, "n2").await;
    until_reported(
        &start(3, "-node=n3"),
        "credentials",
        "fails a claim assertion",
    )
    .await;
    until_reported(&start(4, "-node=n2"), "credentials", "already used").await;
}

#[tokio::test]
async fn auto_config_takes_its_jwt_and_its_names_from_the_settings() {
    let signer = Signer::new();
    let settings = format!(
        "auto_config {{ authorization {{ enabled = true static {{ \
         jwt_validation_pub_keys = [{:?}] }} }} }}",
        signer.0.public_key_pem()
    );
    let cluster = Secured::start(World::new(), 1, &settings).await;
    let [jwt, other] = ["a", "b"].map(|sub| signer.sign(json!({"sub": sub})));
    let file = cluster.world.write("jwt", &other);
    for (n, source) in [
        (2, format!("intro_token = {jwt:?}")),
        (3, format!("intro_token_file = {file:?}")),
    ] {
        let settings = format!(
            "-hcl=ports {{ https = 8501 }} auto_config {{ enabled = true {source} \
             ip_sans = [\"{}\"] dns_sans = [\"web.example\"] }}",
            cluster.world.addr(n)
        );
        let client = cluster.client(n, &[&cluster.trust(), &settings], Env::new());
        cluster.admits(&client, &format!("n{n}")).await;
        serves_https_as(&cluster, &client, "web.example").await;
    }
}

#[tokio::test]
async fn admitted_and_refused_jwts_show_in_no_log() {
    let signer = Signer::new();
    let settings = format!(
        "log_level = \"trace\"\nauto_config {{ authorization {{ enabled = true static {{ \
         jwt_validation_pub_keys = [{:?}] }} }} }}",
        signer.0.public_key_pem()
    );
    let cluster = Secured::start(World::new(), 1, &settings).await;
    let jwts = [signer, Signer::new()].map(|signer| signer.sign(json!({"sub": "web"})));
    let trust = cluster.trust();
    let flags = [
        trust.as_str(),
        "-log-level=trace",
        "-hcl=auto_config { enabled = true }",
    ];
    let admitted = cluster.client(2, &flags, env("CONSUL_INTRO_TOKEN", &jwts[0]));
    let refused = cluster.client(3, &flags, env("CONSUL_INTRO_TOKEN", &jwts[1]));
    cluster.admits(&admitted, "n2").await;
    until_reported(&refused, "credentials", "no known key").await;
    cluster.servers[0].logged("node not enrolled").await;
    let agents = [&cluster.servers[0], &admitted, &refused];
    let logs = agents.map(Agent::log_text).concat();
    let signatures = jwts.iter().filter_map(|jwt| jwt.rsplit('.').next());
    for secret in signatures.chain([GOSSIP_KEY]) {
        assert_eq!(logs.lines().find(|line| line.contains(secret)), None);
    }
}

#[tokio::test]
async fn login_writes_a_token_that_logout_deletes() {
    let (cluster, signer) = (Secured::start(World::new(), 1, "").await, Signer::new());
    let config = json!({
        "JWTValidationPubKeys": [signer.0.public_key_pem()],
        "ClaimMappings": {"sub": "name"},
    });
    cluster.bind("jwt", config, "${value.name}").await;
    let bearer = cluster
        .world
        .write("jwt", &signer.sign(json!({"sub": "web"})));
    let flag = format!("-bearer-token-file={}", bearer.display());
    assert_eq!(cluster.login(&[&flag]).await.unwrap(), "web");

    let sink = format!("-token-file={}", cluster.world.path("sink").display());
    let addr = format!("{}:8500", cluster.servers[0].addr());
    for code in [0, 1] {
        let output = quorate(&["logout", &sink], Some(addr.clone())).await;
        assert_eq!(output.code, Some(code), "{output:?}");
    }
}

impl Secured {
    /// Creates an auth method that gives a service identity.
    pub(crate) async fn bind(&self, kind: &str, config: Value, name: &str) {
        let method = json!({"Name": "method", "Type": kind, "Config": config});
        self.put("/v1/acl/auth-method", &method).await;
        let rule = json!({"AuthMethod": "method", "BindType": "service", "BindName": name});
        self.put("/v1/acl/binding-rule", &rule).await;
    }

    /// Logs in, and returns the service of the token, or the error.
    pub(crate) async fn login(&self, more: &[&str]) -> Result<String, String> {
        let sink = self.world.path("sink");
        let words = [
            "login",
            "-method=method",
            &format!("-token-sink-file={}", sink.display()),
        ];
        let addr = format!("{}:8500", self.servers[0].addr());
        let output = quorate(&[&words, more].concat(), Some(addr)).await;
        if output.code != Some(0) {
            return Err(output.stderr);
        }
        let secret = std::fs::read_to_string(sink).unwrap();
        let token = self.servers[0]
            .get_json(&format!("/v1/acl/token/self?token={secret}"))
            .await;
        Ok(token["ServiceIdentities"][0]["ServiceName"]
            .as_str()
            .unwrap()
            .to_owned())
    }
}
