//! Groups of clients that enrol with a lasting token.

use std::os::unix::fs::PermissionsExt as _;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::secret::init;
use super::*;
use crate::support::{Clock, quorate_with, within};

pub(crate) const CLOUD: &str = "-hcl=cloud { enabled = true }";
const API_TOKEN: &str = "never-shown";

/// A secret file and the rules of its groups. Its agents run a year after the tokens were created.
pub(crate) struct Site {
    server: Option<Agent>,
    pub(crate) world: World,
    secret: String,
    pub(crate) root: String,
    /// The environment of the agents, with their clock.
    pub(crate) env: Env,
}

impl Site {
    pub(crate) async fn new() -> Self {
        let world = World::new();
        let (secret, _) = init(&world, "cluster.secret").await;
        std::fs::create_dir(world.path("rules")).unwrap();
        Self {
            server: None,
            root: String::new(),
            env: Clock::new(&world).env(366 * 86_400),
            secret,
            world,
        }
    }

    /// Creates or replaces a group's token and rule, and returns the flag for its clients.
    pub(crate) async fn group(&self, name: &str, condition: &str) -> String {
        let path = self.world.path(&format!("{name}.token"));
        let words = [
            "secure-join",
            "lasting-token",
            "-group",
            name,
            "-service",
            name,
            condition,
            "-out",
            path.to_str().unwrap(),
            &self.secret,
        ];
        let output = quorate(&words, None).await;
        assert_eq!(output.code, Some(0), "{output:?}");
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        self.world
            .write(&format!("rules/{name}.hcl"), &output.stdout);
        let token = std::fs::read_to_string(&path).unwrap();
        std::fs::remove_file(path).unwrap();
        format!("-join-token={}", token.trim())
    }

    /// The condition that admits all of this test's addresses.
    pub(crate) fn network(&self) -> String {
        format!("-network={}/24", self.world.addr(1))
    }

    pub(crate) async fn start(&mut self, more: &[&str]) {
        let show = ["secure-join", "show", "management-token", &self.secret];
        self.root = quorate(&show, None).await.stdout.trim().into();
        let rules = self.world.path("rules");
        let flags = [
            "-server",
            "-bootstrap-expect=1",
            "-secret-file",
            &self.secret,
            "-config-dir",
            rules.to_str().unwrap(),
        ];
        self.server = Some(self.agent(1, &[&flags, more].concat()));
        until_reported(self.server(), "ready", "").await;
    }

    /// Restarts the server with a clock that has gone on for some days, as have those of later agents.
    pub(crate) async fn skip_days(&mut self, days: i64) {
        self.server.take().unwrap().kill().await;
        // Otherwise the server would doubt the jump for a day.
        std::fs::remove_file(self.world.path("data-1/last-seen.record")).unwrap();
        self.env = Clock::new(&self.world).env((366 + days) * 86_400);
        self.start(&[]).await;
    }

    pub(crate) async fn restart_server(&mut self) {
        self.restart_server_with(&[]).await;
    }

    pub(crate) async fn restart_server_with(&mut self, more: &[&str]) {
        self.server.take().unwrap().kill().await;
        self.start(more).await;
    }

    pub(crate) async fn lose_server(&mut self) {
        self.server.take().unwrap().kill().await;
        std::fs::remove_dir_all(self.world.path("data-1")).unwrap();
    }

    pub(crate) const fn server(&self) -> &Agent {
        self.server.as_ref().unwrap()
    }

    pub(crate) fn agent(&self, n: u8, flags: &[&str]) -> Agent {
        self.world.agent_in(n, flags, self.env.clone())
    }

    pub(crate) fn client(&self, n: u8, more: &[&str]) -> Agent {
        let join = self.world.list([1]).concat();
        self.agent(n, &[&[join.as_str()], more].concat())
    }

    pub(crate) async fn get(&self, path: &str) -> Value {
        self.server()
            .get_json(&format!("/v1/{path}?token={}", self.root))
            .await
    }

    pub(crate) async fn try_run(&self, words: &[&str]) -> Output {
        let variables = [
            env("CONSUL_HTTP_ADDR", &self.server().url("")),
            env("CONSUL_HTTP_TOKEN", &self.root),
        ];
        quorate_with(words, variables.concat()).await
    }

    pub(crate) async fn run(&self, words: &[&str]) -> Output {
        let output = self.try_run(words).await;
        assert_eq!(output.code, Some(0), "{output:?}");
        output
    }

    /// Waits until the server has a warning, or no longer has it.
    pub(crate) async fn warns(&self, code: &str, is_raised: bool) {
        eventually(&format!("{code} is raised: {is_raised}"), || async {
            let warnings = self.get("agent/why").await["Warnings"].to_string();
            (warnings.contains(code) == is_raised).then_some(())
        })
        .await;
    }

    /// Waits until the server has a warning with this code and these words, and returns it.
    pub(crate) async fn warning(&self, code: &str, words: &str) -> String {
        eventually(&format!("{code} says {words:?}"), || async {
            let why = self.get("agent/why").await;
            let mut warnings = why["Warnings"].as_array()?.iter();
            let warning = warnings
                .find(|warning| warning["Code"] == code)?
                .to_string();
            warning.contains(words).then_some(warning)
        })
        .await
    }

    /// Starts a client, and waits until the server gives this cause for refusing it.
    pub(crate) async fn refuses(&self, n: u8, flags: &[&str], cause: &str) -> Agent {
        let client = self.client(n, flags);
        eventually(&format!("the server says {cause:?}"), || async {
            let why = self.get("agent/why").await.to_string();
            (why.contains("enrolment-refused") && why.contains(cause)).then_some(())
        })
        .await;
        client
    }

    pub(crate) async fn places(&self, node: &str, instance: &str, zone: &str) {
        eventually(&format!("{node} is {instance} in {zone}"), || async {
            let node = self.get(&format!("catalog/node/{node}")).await;
            let meta = &node["Node"]["Meta"];
            (meta["quorate-instance"] == instance && meta["quorate-zone"] == zone).then_some(())
        })
        .await;
    }

    /// Checks that the client `n2`, which was just listed, gets in and learns its place.
    pub(crate) async fn admits(&self, client: &Agent, instance: &str, zone: &str) {
        let enrolled =
            tokio::time::timeout(Duration::from_secs(10), client.logged("agent: enrolled"));
        enrolled.await.expect("an enrolment within 10 s");
        self.places("n2", instance, zone).await;
    }

    /// Checks that the client `n2`, which was just terminated, leaves the catalog.
    pub(crate) async fn removes(&self) {
        within(Duration::from_secs(90), "n2 is removed", || async {
            self.get("catalog/node/n2").await.is_null().then_some(())
        })
        .await;
    }
}

/// A stand-in for Hetzner's API.
#[derive(Default)]
pub(crate) struct Hetzner {
    /// By their label.
    pub(crate) servers: Vec<(&'static str, Value)>,
    calls: usize,
    pub(crate) is_down: bool,
}

impl Hetzner {
    /// Also returns its provider string, which ends before the label.
    pub(crate) async fn start() -> (Arc<Mutex<Self>>, String) {
        let shared = Arc::new(Mutex::new(Self::default()));
        let api = Arc::clone(&shared);
        let addr = mock(move |_, _, query| api.lock().unwrap().list(query)).await;
        (
            shared,
            format!(
                "provider=hetzner endpoint=http://{addr} api_token={API_TOKEN} label_selector="
            ),
        )
    }

    fn list(&mut self, query: &Value) -> Option<String> {
        self.calls += 1;
        let labelled = self
            .servers
            .iter()
            .filter(|(label, _)| query["label_selector"] == *label);
        let servers: Vec<_> = labelled.map(|(_, server)| server).collect();
        let page = json!({"servers": servers, "meta": {"pagination": {"next_page": null}}});
        (!self.is_down).then(|| page.to_string())
    }

    /// Lists the machine with the id and address `n`, in place of an earlier entry.
    pub(crate) fn set(&mut self, world: &World, n: u8, label: &'static str, status: &str) {
        self.servers.retain(|(_, server)| server["id"] != n);
        let server = json!({
            "id": n, "name": format!("vm-{n}"), "status": status, "location": {"name": format!("fsn{n}")},
            "private_net": [{"network": 1, "ip": world.addr(n)}],
        });
        self.servers.push((label, server));
    }
}

#[tokio::test]
#[ignore = "waits for several lists"]
async fn hetzner_admits_places_and_removes_a_client_but_keeps_a_stopped_one() {
    let mut site = Site::new().await;
    let (api, query) = Hetzner::start().await;
    api.lock().unwrap().set(&site.world, 1, "server", "running");
    api.lock().unwrap().set(&site.world, 3, "web", "running");
    let token = site.group("web", &format!("-machines={query}web")).await;
    site.start(&[CLOUD, &format!("-retry-join={query}server")])
        .await;
    site.places("n1", "1", "fsn1").await;
    let mut stopped = site.client(3, &[&token, CLOUD]);
    let mut client = site
        .refuses(2, &[&token, CLOUD], "no running machine")
        .await;
    api.lock().unwrap().set(&site.world, 2, "web", "running");
    site.admits(&client, "2", "fsn2").await;
    site.places("n3", "3", "fsn3").await;

    stopped.kill().await;
    client.kill().await;
    api.lock().unwrap().set(&site.world, 3, "web", "off");
    api.lock().unwrap().set(&site.world, 2, "other", "off");
    site.removes().await;
    assert!(site.get("catalog/node/n3").await.is_object());

    // The list may have been filtered, so the removed client can return without it.
    api.lock().unwrap().is_down = true;
    client.restart();
    site.places("n2", "2", "fsn2").await;
}

#[tokio::test]
#[ignore = "waits for several lists"]
async fn plug_in_admits_places_and_removes_a_client() {
    let mut site = Site::new().await;
    let list = |world: &World, instances: Value| {
        let answer = json!({"protocol": 1, "status": "complete", "instances": instances});
        std::fs::rename(world.write("next", &answer.to_string()), world.path("list")).unwrap();
    };
    list(&site.world, json!([]));
    let script = format!(
        "#!/bin/sh\n[ \"$1\" = describe ] || exec /bin/cat {}\necho '{}'\n",
        site.world.path("list").display(),
        json!({"protocol": 1, "finds": "machines", "keys": []})
    );
    let program = site.world.write("quorate-provider-rack", &script);
    std::fs::set_permissions(program, std::fs::Permissions::from_mode(0o755)).unwrap();
    let token = site.group("web", "-machines=provider=rack").await;
    let folder = format!("-hcl=provider_dir = \"{}\"", site.world.path("").display());
    site.start(&[CLOUD, &folder]).await;
    let mut client = site
        .refuses(2, &[&token, CLOUD], "no running machine")
        .await;
    list(
        &site.world,
        json!([{"address": site.world.addr(2), "id": "u7", "zone": "rack-1"}]),
    );
    site.admits(&client, "u7", "rack-1").await;
    client.kill().await;
    list(&site.world, json!([]));
    site.removes().await;
}

#[tokio::test]
#[ignore = "waits for several lists"]
async fn each_refusal_has_its_cause_on_the_server() {
    let mut site = Site::new().await;
    let (api, query) = Hetzner::start().await;
    api.lock().unwrap().set(&site.world, 2, "web", "running");
    api.lock().unwrap().set(&site.world, 3, "web", "off");
    let unknown = site.group("web", &site.network()).await;
    let web = site.group("web", &format!("-machines={query}web")).await;
    let db = site.group("db", "-network=192.0.2.0/24").await;
    site.start(&[]).await;
    for (token, cause) in [
        ("-join-token-file=absent", "has no token"),
        (&unknown, "no rule has its digest"),
        (&db, "outside the networks of the group db"),
    ] {
        site.refuses(2, &[token], cause).await.kill().await;
    }
    assert_eq!(api.lock().unwrap().calls, 0);

    // The address that a caller states counts for nothing.
    let claim = format!("-advertise={}", site.world.addr(2));
    let cause = format!(
        "no running machine of the group web has {}",
        site.world.addr(3)
    );
    site.refuses(3, &[&web, &claim], &cause).await.kill().await;

    let mut client = site.client(2, &[&web]);
    until_reported(&client, "ready", "").await;
    site.run(&["secure-join", "revoke", "n2"]).await;
    client.kill().await;
    site.world.wipe(2);
    let mut client = site.refuses(2, &[&web, "-node=other"], "revoked").await;
    client.logged("revoked").await;
    client.kill().await;

    api.lock().unwrap().is_down = true;
    let waiting = site.refuses(4, &[&web], "cannot list the machines").await;
    let own = site.get("agent/self").await.to_string();
    for text in [own, site.server().log_text(), waiting.log_text()] {
        assert!(!text.contains(API_TOKEN));
    }
}

#[tokio::test]
async fn token_outlasts_a_rotation_and_its_replacement_shuts_no_client_out() {
    let mut site = Site::new().await;
    let old = site.group("web", &site.network()).await;
    let output = quorate(&["secure-join", "rotate", &site.secret], None).await;
    assert_eq!(output.code, Some(0));
    site.start(&[]).await;
    let mut client = site.client(2, &[&old]);
    until_reported(&client, "ready", "").await;

    let new = site.group("web", &site.network()).await;
    site.run(&["reload"]).await;
    site.refuses(3, &[&old], "no rule has its digest").await;
    until_reported(&site.client(4, &[&new]), "ready", "").await;
    client.kill().await;
    // Another join source makes the client renew at once.
    client = site.client(2, &[&old, &site.world.list([9]).concat()]);
    client.logged("certificate renewed").await;
    assert_eq!(
        site.get("secure-join/nodes").await[0]["Services"],
        json!(["web"])
    );

    site.run(&["secure-join", "revoke", "n2"]).await;
    client.kill().await;
    site.refuses(2, &[&new, "-node=renamed"], "revoked")
        .await
        .logged("revoked")
        .await;
}

#[tokio::test]
#[ignore = "waits for several lists"]
async fn record_follows_a_disk_to_another_machine_and_an_unknown_new_token_is_reported() {
    let mut site = Site::new().await;
    let (api, query) = Hetzner::start().await;
    for n in [2, 3] {
        api.lock().unwrap().set(&site.world, n, "web", "running");
    }
    let unknown = site.group("web", &site.network()).await;
    let token = site.group("web", &format!("-machines={query}web")).await;
    site.start(&[]).await;
    let mut client = site.client(2, &[&token, CLOUD]);
    site.places("n2", "2", "fsn2").await;
    client.kill().await;

    let moved = format!("-bind={}", site.world.addr(3));
    client = site.client(2, &[&token, CLOUD, &moved]);
    site.places("n2", "3", "fsn3").await;
    assert_eq!(
        site.get("secure-join/nodes").await[0]["Instance"],
        "hetzner web 3"
    );
    client.kill().await;

    client = site.client(2, &[&unknown, &moved]);
    site.warning("nodes-outside-rule", "no rule has its digest")
        .await;
    until_reported(&client, "ready", "").await;
}

#[tokio::test]
#[ignore = "waits for several lists"]
async fn records_follow_two_disks_that_swap_their_machines() {
    let mut site = Site::new().await;
    let (api, query) = Hetzner::start().await;
    for n in [2, 3] {
        api.lock().unwrap().set(&site.world, n, "web", "running");
    }
    let token = site.group("web", &format!("-machines={query}web")).await;
    site.start(&[]).await;
    let clients = [2, 3].map(|n| site.client(n, &[&token, CLOUD]));
    site.places("n2", "2", "fsn2").await;
    site.places("n3", "3", "fsn3").await;
    for mut client in clients {
        client.kill().await;
    }
    let _swapped = [(2, 3), (3, 2)].map(|(disk, machine)| {
        site.client(
            disk,
            &[
                &token,
                CLOUD,
                &format!("-bind={}", site.world.addr(machine)),
            ],
        )
    });
    site.places("n2", "3", "fsn3").await;
    site.places("n3", "2", "fsn2").await;
}

#[tokio::test]
async fn reload_and_leader_warn_of_running_nodes_that_lose_their_rule() {
    let mut site = Site::new().await;
    let token = site.group("web", &site.network()).await;
    site.start(&[]).await;
    let client = site.client(2, &[&token]);
    until_reported(&client, "ready", "").await;
    let rule = std::fs::read_to_string(site.world.path("rules/web.hcl")).unwrap();

    site.world
        .write("rules/web.hcl", "secure_join { allow_tokens = true }");
    let output = site.run(&["reload"]).await;
    assert!(
        output
            .stderr
            .contains("1 of the running nodes will lose rights"),
        "{output:?}"
    );
    site.warns("match no rule", true).await;

    site.world.write("rules/web.hcl", &rule);
    assert_eq!(site.run(&["reload"]).await.stderr, "");
    site.warns("match no rule", false).await;
}

#[tokio::test]
#[ignore = "waits for several lists"]
async fn warnings_of_a_lost_label_and_a_failed_lookup_end_without_a_reload() {
    let mut site = Site::new().await;
    let (api, query) = Hetzner::start().await;
    api.lock().unwrap().set(&site.world, 1, "server", "running");
    let token = site.group("web", &site.network()).await;
    site.start(&[&format!("-retry-join={query}server")]).await;
    // A server that is alone keeps looking anyway.
    let client = site.client(2, &[&token]);
    until_reported(&client, "ready", "").await;

    api.lock().unwrap().set(&site.world, 1, "other", "running");
    site.run(&["reload"]).await;
    site.warns("server-not-listed", true).await;
    api.lock().unwrap().set(&site.world, 1, "server", "running");
    site.warns("server-not-listed", false).await;

    api.lock().unwrap().is_down = true;
    site.run(&["reload"]).await;
    site.warns("join-lookup-failed", true).await;
    api.lock().unwrap().is_down = false;
    site.warns("join-lookup-failed", false).await;
}

#[tokio::test]
async fn server_warns_of_machines_that_fail_before_they_can_enrol() {
    let mut site = Site::new().await;
    let token = site.group("web", &site.network()).await;
    site.start(&[]).await;
    for (n, flags, cause) in [
        (2, &[token.as_str(), "-datacenter=other"][..], "wrong name"),
        (3, &[], "no gossip key"),
    ] {
        let _client = site.client(n, flags);
        eventually(cause, || async {
            let why = site.get("agent/why").await.to_string();
            (why.contains("machines-cannot-join") && why.contains(cause)).then_some(())
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "waits until the client has been without gossip for 10 s"]
async fn client_that_enrols_but_tries_the_wrong_port_tells_the_leader() {
    let mut site = Site::new().await;
    let token = site.group("web", &site.network()).await;
    site.start(&[]).await;
    let join = format!("-retry-join={}", site.world.addr(1));
    let mut client = site.agent(2, &[&token, &join, "-serf-lan-port=9301"]);
    let group = eventually("the leader has the client's reason", || async {
        let fleet = site.get("operator/fleet").await;
        let mut groups = fleet["Warnings"].as_array()?.iter();
        groups.find(|group| group["Nodes"][0] == "n2").cloned()
    })
    .await;
    assert_eq!(group["Code"], "peers-unreachable");
    assert!(group["Hint"].to_string().contains("add `:8301`"), "{group}");
    assert_eq!(site.get("operator/fleet").await["Agents"], 1);

    client.kill().await;
    let _repaired = site.agent(2, &[&token, &format!("{join}:8301"), "-serf-lan-port=9301"]);
    eventually("the reason ends", || async {
        let fleet = site.get("operator/fleet").await;
        (fleet["Agents"] == 2 && !fleet.to_string().contains("peers-unreachable")).then_some(())
    })
    .await;
}

#[tokio::test]
async fn client_that_waits_for_its_enrolment_keeps_its_list_of_the_servers() {
    let mut site = Site::new().await;
    let (api, query) = Hetzner::start().await;
    api.lock().unwrap().set(&site.world, 1, "server", "running");
    let token = site.group("web", "-network=192.0.2.0/24").await;
    site.start(&[]).await;
    let join = format!("-retry-join={query}server");
    let began = std::time::Instant::now();
    let client = site.agent(
        2,
        &[&token, &join, "-retry-interval=250ms", "-log-level=debug"],
    );
    eventually("the client was refused forty times", || async {
        let log = client.log_text();
        (log.matches("Join cluster failed").count() >= 40).then_some(())
    })
    .await;
    let calls = u64::try_from(api.lock().unwrap().calls).unwrap();
    assert!(calls <= 1 + began.elapsed().as_secs() / 30, "{calls}");
}
