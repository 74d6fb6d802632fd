//! What becomes of a node of a lasting token after its enrolment.

use std::os::unix::fs::PermissionsExt as _;

use super::lasting::{CLOUD, Hetzner, Site};
use super::*;

const OUTSIDE: &str = "nodes-outside-rule";

impl Site {
    /// Lists these machines in a file without ids, and returns the condition that names it.
    fn list(&self, group: &str, numbers: &[u8]) -> String {
        let addresses: Vec<_> = numbers
            .iter()
            .map(|n| self.world.addr(*n).to_string())
            .collect();
        let path = self.world.path(&format!("{group}.json"));
        std::fs::rename(
            self.world.write("next", &json!(addresses).to_string()),
            &path,
        )
        .unwrap();
        format!("-machines=provider=file path={}", path.display())
    }

    /// Puts the token of a `-join-token` flag into the clients' file, and returns the flag for that.
    fn token_file(&self, flag: &str) -> String {
        let path = self
            .world
            .write("join.token", flag.trim_start_matches("-join-token="));
        format!("-join-token-file={}", path.display())
    }

    async fn record(&self, name: &str) -> Value {
        let records = self.get("secure-join/nodes").await;
        let mut records = records.as_array().unwrap().iter();
        records
            .find(|record| record["Node"] == name)
            .cloned()
            .unwrap_or_default()
    }

    async fn has(&self, name: &str, field: &str, value: Value) {
        eventually(&format!("{field} of {name} is {value}"), || async {
            (self.record(name).await[field] == value).then_some(())
        })
        .await;
    }

    async fn serving(&self, n: u8, flags: &[&str]) -> Agent {
        let client = self.client(n, flags);
        until_reported(&client, "ready", "").await;
        client
    }

    fn bind(&self, n: u8) -> String {
        format!("-bind={}", self.world.addr(n))
    }
}

#[tokio::test]
#[ignore = "waits for several lists"]
async fn client_with_the_token_of_another_group_renews_and_moves_once_it_is_listed() {
    let mut site = Site::new().await;
    let web = site.group("web", &site.network()).await;
    let db = site.group("db", &site.list("db", &[9])).await;
    site.start(&["-hcl=secure_join { certificate_ttl = \"6s\" }"])
        .await;
    let client = site.serving(2, &[&site.token_file(&web)]).await;

    site.token_file(&db);
    let warning = site
        .warning(OUTSIDE, "no running machine of the group db")
        .await;
    assert!(
        warning.contains("still serve") && warning.contains("revoke n2"),
        "{warning}"
    );
    let renewals = || client.log_text().matches("certificate renewed").count();
    let before = renewals();
    eventually("the client has outlived a certificate", || async {
        (renewals() >= before + 2).then_some(())
    })
    .await;
    assert_eq!(site.record("n2").await["Services"], json!(["web"]));
    assert!(!client.log_text().contains("cannot get a certificate"));

    site.list("db", &[2]);
    site.has("n2", "Services", json!(["db"])).await;
    site.warns(OUTSIDE, false).await;
}

#[tokio::test]
#[ignore = "waits for several lists"]
async fn disk_at_an_unlisted_address_is_reported_without_its_token_and_stays_out_once_revoked() {
    let mut site = Site::new().await;
    let token = site.group("web", &site.list("web", &[2, 4])).await;
    site.start(&[]).await;
    let file = site.token_file(&token);
    let mut client = site.serving(2, &[&file]).await;
    client.kill().await;

    std::fs::remove_file(site.world.path("join.token")).unwrap();
    client = site.serving(2, &[&file, &site.bind(3)]).await;
    site.warning(OUTSIDE, &format!("has {}", site.world.addr(3)))
        .await;
    site.warns("enrolment-refused", false).await;
    let table = site.run(&["secure-join", "list", "-detailed"]).await.stdout;
    assert!(table.contains("no running machine"), "{table}");

    let revoked = site.try_run(&["secure-join", "revoke", "n2"]).await;
    let barred = format!("the machine {} are barred", site.world.addr(2));
    let spared = format!("n2 was last at {}", site.world.addr(3));
    assert_eq!(revoked.code, Some(1), "{revoked:?}");
    assert!(
        revoked.stdout.contains(&barred) && revoked.stderr.contains(&spared),
        "{revoked:?}"
    );
    site.warns(OUTSIDE, false).await;
    client.kill().await;

    let earlier_machine = site
        .refuses(5, &[&token, &site.bind(2), EAGER], "-free-machine n2")
        .await;
    site.run(&["secure-join", "revoke", "-free-machine", "n2"])
        .await;
    until_reported(&earlier_machine, "ready", "").await;
    site.refuses(
        2,
        &[&token, "-node=other", &site.bind(4)],
        "by the record n2",
    )
    .await
    .logged("by the record n2")
    .await;
}

#[tokio::test]
#[ignore = "waits for several lists"]
async fn running_client_gets_its_machine_from_a_tightened_rule_and_serves_while_the_list_is_down() {
    let mut site = Site::new().await;
    let (api, query) = Hetzner::start().await;
    api.lock().unwrap().set(&site.world, 2, "web", "running");
    let token = site.group("web", &site.network()).await;
    site.start(&[]).await;
    let mut client = site.serving(2, &[&token, CLOUD]).await;

    let rule = std::fs::read_to_string(site.world.path("rules/web.hcl")).unwrap();
    let machines = format!("machines = \"{query}web\"\nservices");
    site.world
        .write("rules/web.hcl", &rule.replace("services", &machines));
    site.run(&["reload"]).await;
    site.places("n2", "2", "fsn2").await;

    api.lock().unwrap().is_down = true;
    client.kill().await;
    client = site.serving(2, &[&token, CLOUD, &site.bind(3)]).await;
    site.warning("machine-list-failed", "keep serving").await;
    let warnings = site.get("agent/why").await["Warnings"].to_string();
    assert!(
        !warnings.contains("refuse") && !warnings.contains(OUTSIDE),
        "{warnings}"
    );
    assert!(!client.log_text().contains("cannot get a certificate"));
}

#[tokio::test]
#[ignore = "waits for several lists"]
async fn record_of_a_machine_that_is_off_stays_until_the_list_lacks_it() {
    let mut site = Site::new().await;
    let web = site.group("web", &site.list("web", &[2, 3, 5])).await;
    let db = site.group("db", &site.network()).await;
    site.start(&[]).await;
    for (n, token) in [(2, &web), (3, &web), (4, &db)] {
        let mut client = site.serving(n, &[token]).await;
        client.signal("TERM").await;
        client.ended().await;
    }
    eventually("the clients have left the catalog", || async {
        (site.get("catalog/nodes").await.as_array()?.len() == 1).then_some(())
    })
    .await;
    site.list("web", &[2, 5]);
    site.skip_days(100).await;
    site.has("n3", "Node", Value::Null).await;
    site.run(&["secure-join", "revoke", "n2"]).await;
    // No list names the machine of this one, so its token would admit it with an empty disk.
    let unlisted = site.try_run(&["secure-join", "revoke", "n4"]).await;
    assert!(unlisted.stderr.contains("lasting-token"), "{unlisted:?}");
    site.refuses(4, &[&db], "by the record n4").await;

    let output = site.try_run(&["secure-join", "revoke", "n3"]).await;
    assert!(
        output.code == Some(1) && output.stderr.contains("-force"),
        "{output:?}"
    );
    site.run(&["secure-join", "revoke", "-force", "n3"]).await;
    site.refuses(3, &[&web, "-node=other", &site.bind(5)], "by the record n3")
        .await;
}

#[tokio::test]
#[ignore = "waits for several lists"]
async fn name_passes_to_a_newcomer_or_a_copy_only_once_its_owner_no_longer_runs() {
    let mut site = Site::new().await;
    let (api, query) = Hetzner::start().await;
    for n in 2..=4 {
        api.lock().unwrap().set(&site.world, n, "web", "running");
    }
    let token = site.group("web", &format!("-machines={query}web")).await;
    site.start(&[]).await;
    let mut owner = site.serving(2, &[&token]).await;
    let copied = std::process::Command::new("cp")
        .arg("-a")
        .args([site.world.path("data-2"), site.world.path("data-4")])
        .status();
    assert!(copied.unwrap().success());
    let mut newcomer = site.client(3, &[&token, "-node=n2", EAGER]);
    let copy = site.client(4, &[&token, "-node=n2", EAGER]);
    for n in [3, 4] {
        site.warning(
            "enrolment-refused",
            &format!("(from {})", site.world.addr(n)),
        )
        .await;
    }

    owner.signal("TERM").await;
    owner.ended().await;
    for waiting in [&newcomer, &copy] {
        waiting
            .logged("the group web still lists its machine 2 as running")
            .await;
    }
    owner.restart();
    until_reported(&owner, "ready", "").await;

    newcomer.kill().await;
    api.lock().unwrap().set(&site.world, 3, "web", "off");
    owner.signal("TERM").await;
    owner.ended().await;
    api.lock().unwrap().set(&site.world, 2, "web", "off");
    until_reported(&copy, "ready", "").await;
    assert_eq!(site.record("n2").await["Machine"], "4");

    // The earlier machine can still be revoked, and its successor stays.
    let former = site.get("secure-join/nodes").await[1].clone();
    assert_eq!(former["Machine"], "2");
    site.run(&["secure-join", "revoke", former["Node"].as_str().unwrap()])
        .await;
    api.lock().unwrap().set(&site.world, 2, "web", "running");
    site.refuses(2, &[&token, "-node=other"], "by the record n2.former-")
        .await;
    assert_eq!(site.record("n2").await["Revoked"], false);
}

#[tokio::test]
async fn server_names_an_agent_that_gossip_keeps_out() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap"]);
    let join = world.list([1]).concat();
    let owner = world.agent(2, &[&join]);
    until_reported(&owner, "ready", "").await;
    let _newcomer = world.agent(3, &[&join, "-node=n2", EAGER]);
    let wanted = format!(
        "keeps these agents out: n2 ({}:8301) by its name",
        world.addr(3)
    );
    eventually("the server names the newcomer", || async {
        server
            .get("/v1/agent/why")
            .await
            .1
            .contains(&wanted)
            .then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "waits for several lists"]
async fn plug_in_of_a_rule_is_loaded_once_it_is_installed() {
    let mut site = Site::new().await;
    let token = site.group("web", "-machines=provider=rack").await;
    site.start(&[&format!(
        "-hcl=provider_dir = \"{}\"",
        site.world.path("").display()
    )])
    .await;
    site.warning("machine-list-failed", "Install or repair that plug-in")
        .await;
    let client = site.refuses(2, &[&token], "unknown provider").await;
    let script = format!(
        "#!/bin/sh\nif [ \"$1\" = describe ]; then echo '{}'; else echo '{}'; fi\n",
        json!({"protocol": 1, "finds": "machines", "keys": []}),
        json!({"protocol": 1, "status": "complete", "instances": [{"address": site.world.addr(2)}]}),
    );
    let program = site.world.write("next", &script);
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
    std::fs::rename(program, site.world.path("quorate-provider-rack")).unwrap();
    site.warns("machine-list-failed", false).await;
    until_reported(&client, "ready", "").await;
}

#[tokio::test]
async fn rule_with_an_empty_filter_admits_nobody_and_says_so() {
    let mut site = Site::new().await;
    let (api, query) = Hetzner::start().await;
    api.lock().unwrap().set(&site.world, 2, "", "running");
    let token = site.group("web", &format!("-machines={query}web")).await;
    let rule = std::fs::read_to_string(site.world.path("rules/web.hcl")).unwrap();
    let file = site.world.write(
        "rules/web.hcl",
        &rule.replace("selector=web", r#"selector=\"\""#),
    );
    site.start(&[]).await;
    site.warning("setting-without-effect", "admits no new machine")
        .await;
    site.refuses(2, &[&token], "`label_selector` in its `machines` is empty")
        .await;

    let server = site.world.write(
        "server.hcl",
        r#"server = true data_dir = "/none" secure_join { secret_file = "/none" }"#,
    );
    let output = quorate(
        &["validate", server.to_str().unwrap(), file.to_str().unwrap()],
        None,
    )
    .await;
    assert!(
        output.code == Some(1) && output.stderr.contains("admits no new machine"),
        "{output:?}"
    );
}

#[tokio::test]
#[ignore = "waits for several lists"]
async fn list_shows_who_still_has_the_old_token() {
    let mut site = Site::new().await;
    let condition = site.list("web", &[2, 3]);
    let digest = |rule: &str| {
        rule.split('"')
            .find(|text| text.starts_with("sha256:"))
            .unwrap()
            .to_owned()
    };
    let rule = |site: &Site| std::fs::read_to_string(site.world.path("rules/web.hcl")).unwrap();
    let old = site.group("web", &condition).await;
    let old_digest = digest(&rule(&site));
    let new = site.group("web", &condition).await;
    let new_digest = digest(&rule(&site));
    site.world.write(
        "rules/web.hcl",
        &rule(&site).replace(&new_digest, &format!("{old_digest},{new_digest}")),
    );
    site.start(&[]).await;
    let _clients = [
        site.serving(2, &[&site.token_file(&old)]).await,
        site.serving(3, &[&old]).await,
    ];

    site.token_file(&new);
    site.has("n2", "TokenDigest", json!(new_digest)).await;
    let table = site.run(&["secure-join", "list", "-detailed"]).await.stdout;
    let row: Vec<_> = table.lines().last().unwrap().split_whitespace().collect();
    let address = site.world.addr(3).to_string();
    assert_eq!(
        [&row[..4], &row[5..6]].concat(),
        ["n3", "running", &address, &address, &old_digest[..15]]
    );
    assert!(row[4].ends_with('Z'), "{table}");
    let json = site
        .run(&["secure-join", "list", "-format=json"])
        .await
        .stdout;
    assert_eq!(
        serde_json::from_str::<Value>(&json).unwrap()[1]["TokenDigest"],
        old_digest
    );
    let plain = site.run(&["secure-join", "list"]).await.stdout;
    let header: Vec<_> = plain.lines().next().unwrap().split_whitespace().collect();
    assert_eq!(
        header,
        [
            "Node",
            "Method",
            "RenewTime",
            "LacksCA",
            "Revoked",
            "Running",
            "Grants"
        ]
    );
}

#[tokio::test]
async fn remedy_fits_the_token_that_a_client_has() {
    let mut site = Site::new().await;
    let unknown = site.group("web", &site.network()).await;
    site.group("web", &site.network()).await;
    site.start(&[]).await;
    let spent = site.run(&["secure-join", "token", "create"]).await.stdout;
    let spent = format!("-join-token={}", spent.trim());
    let _first = site.serving(3, &[&spent]).await;
    for (flag, cause, remedy, other) in [
        (
            unknown,
            "no rule has its digest",
            "give all servers its rule",
            "join token",
        ),
        (
            spent,
            "unknown, expired or spent",
            "token create",
            "lasting",
        ),
        (
            site.token_file(ROOT),
            "such as an ACL token",
            "lasting token of its group",
            "token create",
        ),
    ] {
        let mut client = site.client(2, &[&flag]);
        let warning = site.warning("enrolment-refused", cause).await;
        assert!(
            warning.contains(remedy) && !warning.contains(other),
            "{warning}"
        );
        client.kill().await;
    }
}
