//! Values that a script or template gets wrong give no access and reveal no secret.

use super::secret::init;
use super::*;

#[tokio::test]
async fn empty_value_or_file_keeps_a_server_from_starting() {
    let world = World::new();
    let (path, _) = init(&world, "cluster.secret").await;
    let empty = world.write("empty", "").display().to_string();
    let id = "6f1c2b3a-9d4e-4f50-8a61-7b2c3d4e5f60";
    let azure = format!(
        "secret_file = {path:?} rules {{ platform = \"azure\" tenant = \"{id}\" object_id = \"{id}\" \
         subscription = \"{id}\" audience = \"api://{id}\" ca_file = {empty:?} }}"
    );
    for setting in [
        &azure,
        "secret_file = \"\"",
        "secret = \"\"",
        "secret_command = []",
    ] {
        let setting = format!("-hcl=secure_join {{ {setting} }}");
        let mut server = world.agent(1, &["-server", "-bootstrap", &setting]);
        assert_eq!(server.ended().await, Some(1));
        assert!(server.log_text().contains("is empty"));
    }
}

#[tokio::test]
async fn empty_name_creates_no_join_token_for_all_names() {
    let cluster = Secured::start(World::new(), 1, "secure_join { allow_tokens = true }").await;
    for flag in ["-node=", "-node-prefix="] {
        let output = cluster
            .try_run(&["secure-join", "token", "create", flag])
            .await;
        assert_eq!(output.code, Some(1), "{flag}");
    }
}

#[tokio::test]
async fn no_command_quotes_a_secret_that_stands_for_a_path() {
    let world = World::new();
    let (path, _) = init(&world, "cluster.secret").await;
    let file = std::fs::read_to_string(path).unwrap();
    let parts: Value = serde_json::from_str(&file).unwrap();
    let part = |name: &str| parts["active"][name].as_str().unwrap();
    let ca_key = part("ca_key").lines().nth(2).unwrap();
    let token = format!(
        "quorate-join-1.{}.{}",
        BASE64.encode([7; 32]),
        BASE64.encode([8; 32])
    );
    let short_keys = [GOSSIP_KEY, "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3"];
    let long = [
        ca_key,
        part("gossip_key"),
        part("management_token"),
        part("server_token"),
        &token[15..40],
    ];
    let hidden = [long.as_slice(), &short_keys].concat();
    let addr = env(
        "CONSUL_HTTP_ADDR",
        &format!("https://{}:8501", world.addr(1)),
    );
    let agent = world.flags(1).join(" ");
    let secrets = [&file, &token, part("gossip_key")];
    let mut quoting = Vec::new();
    for line in [
        "%",
        "secure-join show ca %",
        "secure-join show % -",
        "secure-join rotate add %",
        "validate %",
        "members -token-file=%",
        "members -ca-file=%",
        "members",
        "snapshot inspect %",
        "kv put a @%",
        "agent %",
        "agent -config-file=%",
        &format!("{agent} -server -secret-file=%"),
        "config explain -dev -join-token-file=%",
    ] {
        for secret in secrets.iter().chain(&short_keys) {
            let words: Vec<_> = line
                .split_whitespace()
                .map(|it| it.replace('%', secret))
                .collect();
            let words: Vec<_> = words.iter().map(String::as_str).collect();
            let variables = [addr.clone(), env("CONSUL_HTTP_TOKEN_FILE", secret)];
            let variables = variables[..=usize::from(line == "members")].concat();
            let output = crate::support::quorate_with(&words, variables).await;
            let said = output.stdout + &output.stderr;
            if hidden.iter().any(|it| said.contains(it)) {
                quoting.push(line.to_owned());
            }
        }
    }
    assert_eq!(quoting, [""; 0]);
}
