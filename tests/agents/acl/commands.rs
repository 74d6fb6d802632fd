//! The `acl` commands, login, and that no secret shows.

use std::io::Read as _;

use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

use super::{ROOT, Token, acl, get, put, send, server};
use crate::support::{Agent, Output, World, quorate_with};

/// Runs a command whose arguments are separated by `|`.
pub(crate) async fn run(agent: &Agent, token: &str, line: &str) -> Output {
    let env = [
        ("CONSUL_HTTP_ADDR", agent.url("")),
        ("CONSUL_HTTP_TOKEN", token.to_owned()),
    ];
    let env = env.map(|(name, value)| (name.to_owned(), value));
    quorate_with(&line.split('|').collect::<Vec<_>>(), env.into()).await
}

pub(crate) async fn output(agent: &Agent, token: &str, line: &str) -> String {
    let output = run(agent, token, line).await;
    assert_eq!(output.code, Some(0), "{line}: {}", output.stderr);
    output.stdout
}

fn field(output: &str, label: &str) -> String {
    let value = output.lines().find_map(|line| line.strip_prefix(label));
    value
        .unwrap_or_else(|| panic!("{output}"))
        .trim()
        .to_owned()
}

#[tokio::test]
async fn bootstrap_works_once_and_again_after_a_reset() {
    let world = World::new();
    let settings = "-hcl=acl { enabled = true default_policy = \"deny\" }";
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", settings]);
    server.led().await;
    let first = field(&output(&server, "", "acl|bootstrap").await, "SecretID:");
    let refused = run(&server, "", "acl|bootstrap").await.stderr;
    let index = refused
        .split("reset index: ")
        .nth(1)
        .unwrap()
        .split(')')
        .next()
        .unwrap();
    world.write("data-1/acl-bootstrap-reset", &format!("{index}\n"));
    output(&server, "", "acl|bootstrap").await;
    assert_eq!(run(&server, "", "acl|bootstrap").await.code, Some(1));
    let tokens = output(&server, &first, "acl|token|list").await;
    assert_eq!(tokens.matches("Bootstrap Token").count(), 2, "{tokens}");
}

/// Starts a server with a policy, a role and a token. Returns what `acl token create` printed.
async fn with_objects(world: &World) -> (Agent, String) {
    let server = server(world, "deny").await;
    let admin = async |line: &str| output(&server, ROOT, line).await;
    admin(r#"acl|policy|create|-name=app|-rules=key_prefix "app/" { policy = "read" }"#).await;
    admin("acl|role|create|-name=ops|-policy-name=app").await;
    let role = admin("acl|role|update|-name=ops|-service-identity=web").await;
    assert!(
        role.contains(" - app\n") && role.contains("web (Datacenters: all)"),
        "{role}"
    );
    let token =
        admin("acl|token|create|-role-name=ops|-expires-ttl=1h|-node-identity=n.1:dc1").await;
    (server, token)
}

#[tokio::test]
async fn decisions_are_explained_and_filtered_lists_are_noted() {
    let world = World::new();
    let (server, token) = with_objects(&world).await;
    let (id, secret) = (field(&token, "AccessorID:"), field(&token, "SecretID:"));

    assert_eq!(
        output(&server, &secret, "acl|explain|key|read|app/a").await,
        "Allowed by policy \"app\" of role \"ops\": key_prefix \"app/\" { policy = \"read\" }\n"
    );
    let denied = run(
        &server,
        ROOT,
        &format!("acl|explain|-accessor-id={id}|key|write|app/a"),
    )
    .await;
    assert_eq!(denied.code, Some(2));
    assert!(
        denied
            .stdout
            .ends_with("add the rule key \"app/a\" { policy = \"write\" }\n"),
        "{denied:?}"
    );

    put(&server, "kv/hidden", json!(1)).await;
    assert!(
        run(&server, &secret, "kv|export")
            .await
            .stderr
            .contains("ACLs hide")
    );
}

#[tokio::test]
async fn commands_say_how_to_get_a_token_when_acls_may_hide_or_refuse() {
    let world = World::new();
    let (server, _token) = with_objects(&world).await;
    for line in [
        "members",
        "catalog|nodes",
        "catalog|services",
        "kv|export",
        "kv|get|-keys",
        "kv|put|a|b",
        "maint",
        "watch|-type=checks",
    ] {
        let without = run(&server, "", line).await.stderr;
        assert_eq!(
            without.matches("Pass a token").count(),
            1,
            "{line}: {without}"
        );
        let with = run(&server, ROOT, line).await.stderr;
        assert!(!with.contains("Pass a token"), "{line}: {with}");
    }
    for line in ["catalog|datacenters", "acl|bootstrap"] {
        let without = run(&server, "", line).await.stderr;
        assert!(!without.contains("Note:"), "{line}: {without}");
    }
}

#[tokio::test]
async fn objects_are_updated_listed_and_deleted() {
    let world = World::new();
    let (server, token) = with_objects(&world).await;
    let (id, secret) = (field(&token, "AccessorID:"), field(&token, "SecretID:"));
    let admin = async |line: &str| output(&server, ROOT, line).await;
    let short = id.split('-').next().unwrap();
    let reader = "-append-policy-name=builtin/global-read-only";
    let updated = admin(&format!("acl|token|update|-accessor-id={short}|{reader}")).await;
    assert!(
        updated.contains(" - ops\n") && updated.contains("read-only"),
        "{updated}"
    );
    let listed = output(&server, &secret, "acl|token|list").await;
    assert!(
        listed.contains("<hidden>") && !listed.contains(ROOT),
        "{listed}"
    );
    assert!(
        output(&server, &secret, "acl|token|read|-self")
            .await
            .contains(&secret)
    );
    assert!(
        admin(&format!("acl|token|read|-id={id}|-expanded"))
            .await
            .contains("key_prefix \"app/\"")
    );
    let copy = admin(&format!("acl|token|clone|-id={id}")).await;
    assert_eq!(
        field(&copy, "Expiration Time:"),
        field(&token, "Expiration Time:")
    );

    let policy = field(&admin("acl|policy|read|-name=app").await, "ID:");
    assert_eq!(
        get(&server, ROOT, &format!("acl/roles?policy={policy}"))
            .await
            .json()[0]["Name"],
        "ops"
    );
    admin("acl|policy|delete|-name=app").await;
    assert!(!admin("acl|role|list").await.contains("app"));
    assert!(
        admin("acl|templated-policy|preview|-name=builtin/node|-var=name:a")
            .await
            .contains("node \"a\"")
    );
}

/// Returns a public key, and a JWT for the subject that is signed with its private key.
pub(crate) fn sign(subject: &str) -> (String, String) {
    let key = quorate_base::tls::new_key().unwrap();
    let random = aws_lc_rs::rand::SystemRandom::new();
    let signer = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &key.serialize_der());
    let parts = [
        json!({"alg": "ES256"}),
        json!({"sub": subject, "nbf": 1, "exp": u32::MAX}),
    ];
    let content = parts
        .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    let signature = signer.unwrap().sign(&random, content.as_bytes()).unwrap();
    (
        key.public_key_pem(),
        format!("{content}.{}", URL_SAFE_NO_PAD.encode(signature)),
    )
}

#[tokio::test]
async fn login_token_follows_binding_rules_until_logout_or_method_delete() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let (key, jwt) = sign("Web");
    let config = json!({"JWTValidationPubKeys": [key], "JWTSupportedAlgs": ["ES256"], "ClaimMappings": {"sub": "name"}});
    output(
        &server,
        ROOT,
        &format!("acl|auth-method|create|-name=m|-type=jwt|-max-token-ttl=5m|-config={config}"),
    )
    .await;
    let login = async |jwt: &str| {
        send(
            &server,
            "",
            "POST",
            "acl/login",
            &json!({"AuthMethod": "m", "BearerToken": jwt}),
        )
        .await
    };
    assert_eq!(login(&jwt).await.status, 403, "nothing is bound");
    for rule in [
        "-bind-name=${value.name}",
        "-bind-type=role|-bind-name=absent",
        "-bind-type=policy|-bind-name=global-management|-selector=value.name == admin",
    ] {
        output(
            &server,
            ROOT,
            &format!("acl|binding-rule|create|-method=m|{rule}"),
        )
        .await;
    }
    assert_eq!(login(&sign("Web").1).await.status, 403, "another key");
    let tokens = [login(&jwt).await.json(), login(&jwt).await.json()];
    assert_eq!(
        tokens[0]["ServiceIdentities"],
        json!([{"ServiceName": "web"}])
    );
    assert!(tokens[0]["Policies"].is_null() && tokens[0]["ExpirationTime"].is_string());
    let [first, second] = tokens.map(|token| token["SecretID"].as_str().unwrap().to_owned());
    send(&server, &first, "POST", "acl/logout", &Value::Null)
        .await
        .json();
    assert_eq!(get(&server, &first, "acl/token/self").await.status, 403);
    assert_eq!(
        send(&server, ROOT, "POST", "acl/logout", &Value::Null)
            .await
            .status,
        403
    );
    get(&server, &second, "acl/token/self").await.json();
    output(&server, ROOT, "acl|auth-method|delete|-name=m").await;
    assert_eq!(get(&server, &second, "acl/token/self").await.status, 403);
}

#[tokio::test]
async fn secrets_show_in_no_log_metric_archive_explanation_or_error() {
    let world = World::new();
    let names = "default agent agent_recovery dns config_file_service_registration replication";
    let tokens = names
        .split(' ')
        .map(|name| format!("{name} = \"{name}-s3cret\" "));
    let tokens: String = tokens.collect();
    let watch = "watches { type = \"nodes\" token = \"w-s3cret\" args = [\"true\"] }";
    let flags = [
        "-server",
        "-bootstrap-expect=1",
        "-log-level=trace",
        &acl("deny", &format!("tokens {{ {tokens} }}")),
        &format!("-hcl=services {{ name = \"web\" token = \"web-s3cret\" }} {watch}"),
    ];
    let server = world.agent(1, &flags);
    server.led().await;
    let token = Token::create(&server, "").await;
    put(&server, "agent/token/dns", json!({"Token": "new-s3cret"})).await;
    let archive = world.path("debug");
    let debug = format!(
        "debug|-duration=1s|-interval=1s|-capture=agent|-capture=metrics|-capture=logs|-output={}",
        archive.display()
    );
    let mut seen = output(&server, ROOT, &debug).await;
    let (archive, mut bytes) = (
        std::fs::File::open(archive.with_extension("tar.gz")).unwrap(),
        Vec::new(),
    );
    flate2::read::GzDecoder::new(archive)
        .read_to_end(&mut bytes)
        .unwrap();
    seen += &String::from_utf8_lossy(&bytes);
    for (token, path) in [
        (ROOT, "agent/self"),
        (ROOT, "agent/services"),
        (ROOT, "agent/why"),
        (ROOT, "agent/metrics?format=prometheus"),
        (&token.secret, "kv/k"),
        ("", "kv/k?token=query-s3cret"),
    ] {
        seen += &get(&server, token, path).await.text;
    }
    let explain = format!(
        "config|explain|-data-dir=/d|-bind=127.0.0.1|{}",
        flags.join("|")
    );
    seen += &output(&server, "", &explain).await;
    seen += &server.log_text();
    assert!(seen.contains("acl.tokens.agent") && seen.contains("ACL not found"));
    for secret in ["s3cret", &token.secret] {
        assert_eq!(seen.lines().find(|line| line.contains(secret)), None);
    }
}
