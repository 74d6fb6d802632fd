//! Programs that write or read in a loop, against secured servers with 1.5 GB of memory and no settings for
//! limits. `QUORATE_RUNAWAY_SECONDS` shortens each loop.
//! Name a release build, because a debug build takes very long to reach the quota.

use std::cell::Cell;
use std::time::{Duration, Instant};

use futures_util::future::{join, join_all};
use serde_json::{Value, json};

use crate::agents::acl::commands::sign;
use crate::agents::serving::dns;
use crate::support::{Agent, World, eventually, our_program, quorate, ready};

const KINDS: &str = "keys transactions sessions services queries tokens";
const CONNECTIONS: usize = 8;
/// So many writes of any kind exceed the quota.
const WRITES_TO_FILL: u64 = 10_000;
/// A node without an agent. Removing it removes the services, sessions and queries of the loops.
const EXTERNAL: &str = "external";
const RULES: &str = r#"key_prefix "app/" { policy = "write" } node "external" { policy = "write" }
    service_prefix "" { policy = "write" } session_prefix "" { policy = "write" }
    query_prefix "" { policy = "write" } acl = "write""#;

struct Cluster {
    world: World,
    file: String,
    root: String,
}

impl Cluster {
    fn server(&self, n: u8) -> Agent {
        let mut flags = [self.world.flags(n), self.world.list(1..=3)].concat();
        flags.extend([
            "-server".into(),
            "-bootstrap-expect=3".into(),
            format!("-secret-file={}", self.file),
        ]);
        let words = ["prlimit", "--data=1500000000", our_program()].map(str::to_owned);
        Agent::launch(words.into(), self.world.addr(n), flags, Vec::new())
    }

    /// Enrols a client with this much memory, and waits until DNS has its service.
    async fn client(&self, n: u8, mib: u64, at: &Agent) -> Agent {
        let grants = json!({"Services": [format!("web{n}")], "DNS": true});
        let token = self.put(at, "secure-join/tokens", &grants).await;
        let flags = [
            &format!("-join-token={}", token["Token"].as_str().unwrap()),
            &format!("-hcl=services {{ name = \"web{n}\" }}"),
            self.world.list([1])[0].as_str(),
        ]
        .map(str::to_owned);
        let flags = [self.world.flags(n), flags.into()].concat();
        let words = ["prlimit", &format!("--data={}", mib << 20), our_program()].map(str::to_owned);
        let client = Agent::launch(words.into(), self.world.addr(n), flags, Vec::new());
        eventually("the new machine is in DNS", || resolves(&client, n)).await;
        client
    }

    async fn put(&self, at: &Agent, path: &str, body: &Value) -> Value {
        let (status, text) = send(at, &self.root, &format!("PUT {path}"), body.to_string()).await;
        assert_eq!(status, 200, "{path}: {text}");
        serde_json::from_str(&text).unwrap()
    }

    /// Creates the loops' node, and returns a session on it.
    async fn external_session(&self, at: &Agent) -> Value {
        self.put(
            at,
            "catalog/register",
            &json!({"Node": EXTERNAL, "Address": "192.0.2.1"}),
        )
        .await;
        let session = json!({"Node": EXTERNAL, "NodeChecks": []});
        self.put(at, "session/create", &session).await["ID"].take()
    }
}

async fn resolves(at: &Agent, n: u8) -> Option<()> {
    let answer = dns::ask(at.addr(), &format!("web{n}.service.consul.")).await?;
    answer.answers.first().map(drop)
}

async fn send(at: &Agent, token: &str, request: &str, body: String) -> (u16, String) {
    let (method, path) = request.split_once(' ').unwrap();
    let request = at
        .http()
        .request(method.parse().unwrap(), at.url(&format!("/v1/{path}")));
    let response = request
        .header("x-consul-token", token)
        .body(body)
        .send()
        .await
        .unwrap();
    (response.status().as_u16(), response.text().await.unwrap())
}

/// The n-th request of a loop. The entries are large, so that the state fills in time.
fn request(kind: &str, n: u64, session: &Value) -> (String, String) {
    let text = |kib: usize| "x".repeat(kib << 10);
    let (request, body) = match kind {
        "keys" => return (format!("PUT kv/app/k/{n}"), text(480)),
        "transactions" => {
            let set = |at| json!({"KV": {"Verb": "set", "Key": format!("app/k/{n}/{at}"), "Value": text(4)}});
            ("PUT txn", (0..64).map(set).collect())
        }
        "sessions" => (
            "PUT session/create",
            json!({"Node": EXTERNAL, "NodeChecks": [], "Name": text(200)}),
        ),
        "services" => {
            let service =
                json!({"ID": n.to_string(), "Service": "job", "Tags": [text(100), text(101)]});
            (
                "PUT catalog/register",
                json!({"Node": EXTERNAL, "Address": "192.0.2.1", "Service": service}),
            )
        }
        "queries" => (
            "POST query",
            json!({"Session": session, "Service": {"Service": "job", "Tags": [text(60)]}}),
        ),
        _ => ("PUT acl/token", json!({"Description": text(200)})),
    };
    (request.to_owned(), body.to_string())
}

/// Runs a loop, and returns how many of its writes the quota has refused. `sent` numbers the writes.
async fn run_loop(
    at: &Agent,
    secret: &str,
    kind: &str,
    session: &Value,
    sent: &Cell<u64>,
    until: Instant,
) -> u64 {
    let refused = Cell::new(0);
    let connection = async |_| {
        while Instant::now() < until {
            let (request, body) = request(kind, sent.replace(sent.get() + 1), session);
            let (status, text) = send(at, secret, &request, body).await;
            assert!(matches!(status, 200 | 507), "{kind}: {status} {text:.300}");
            refused.set(refused.get() + u64::from(status == 507));
        }
    };
    join_all((0..CONNECTIONS).map(connection)).await;
    refused.get()
}

/// Reads all keys of a full state under different prefixes, so that no two reads share a response.
async fn read_all(agents: &[&Agent], secret: &str, until: Instant) {
    let served = Cell::new(0);
    let connection = async |n: usize| {
        let (at, prefix) = (agents[n % agents.len()], &"app/k/"[..4 + n % 3]);
        while Instant::now() < until {
            let request = format!("GET kv/{prefix}?recurse");
            let (status, text) = send(at, secret, &request, String::new()).await;
            assert!(matches!(status, 200 | 429), "{status} {text:.300}");
            served.set(served.get() + u64::from(status == 200));
        }
    };
    join_all((0..3 * agents.len()).map(connection)).await;
    assert!(served.get() > 0, "every read was refused");
}

/// Reads one service through the agent's cache, with a new filter each time.
async fn read_cached(cluster: &Cluster, at: &Agent, until: Instant) {
    for n in 0..300 {
        let service = json!({"ID": format!("cached{n}"), "Service": "cached"});
        let body = json!({"Node": EXTERNAL, "Address": "192.0.2.1", "Service": service});
        cluster.put(at, "catalog/register", &body).await;
    }
    let mut reads = 0;
    while reads < 1_500 || Instant::now() < until {
        reads += 1;
        let request = format!("GET health/service/cached?cached&filter=Service.ID!=x{reads}");
        let (status, text) = send(at, &cluster.root, &request, String::new()).await;
        assert_eq!(status, 200, "{text:.300}");
    }
}

/// Fills a small quota with the logins of one identity, and then logs in another on the same agent.
async fn log_in_until_refused(cluster: &Cluster, at: &Agent) {
    let (looping_key, looping) = sign("looping");
    let (other_key, other) = sign("other");
    let config =
        json!({"JWTValidationPubKeys": [looping_key, other_key], "JWTSupportedAlgs": ["ES256"]});
    cluster
        .put(
            at,
            "acl/auth-method",
            &json!({"Name": "jobs", "Type": "jwt", "Config": config}),
        )
        .await;
    cluster
        .put(
            at,
            "acl/binding-rule",
            &json!({"AuthMethod": "jobs", "BindType": "service", "BindName": "job"}),
        )
        .await;
    cluster
        .put(at, "operator/limits", &json!({"Quota": 16 << 20}))
        .await;
    let log_in = async |jwt: &str| {
        let body =
            json!({"AuthMethod": "jobs", "BearerToken": jwt, "Meta": {"a": "x".repeat(3_000)}});
        send(at, "", "POST acl/login", body.to_string()).await.0
    };
    while log_in(&looping).await == 200 {}
    assert_eq!([log_in(&looping).await, log_in(&other).await], [507, 200]);
    eventually("the report names the identity", || async {
        let (_, report) = send(at, &cluster.root, "GET operator/limits", String::new()).await;
        report.contains("login:jobs/looping").then_some(())
    })
    .await;
    let (status, text) = send(
        at,
        &cluster.root,
        "DELETE acl/auth-method/jobs",
        String::new(),
    )
    .await;
    assert_eq!(status, 200, "{text}");
    cluster
        .put(at, "operator/limits", &json!({"Quota": 0}))
        .await;
}

/// Holds a lock, and checks that it stays held and that DNS answers.
async fn stand_by(cluster: &Cluster, at: &Agent, until: Instant) {
    let session = json!({"TTL": "10s", "LockDelay": "1ms"});
    let session = cluster.put(at, "session/create", &session).await;
    let id = session["ID"].as_str().unwrap();
    let [renew, lock, end] = ["session/renew/", "kv/lock?acquire=", "session/destroy/"]
        .map(|path| format!("{path}{id}"));
    let mut tick = tokio::time::interval(Duration::from_secs(1));
    while Instant::now() < until {
        tick.tick().await;
        cluster.put(at, &renew, &Value::Null).await;
        assert_eq!(cluster.put(at, &lock, &json!(1)).await, true);
        eventually("DNS answers", || resolves(at, 10)).await;
    }
    cluster.put(at, &end, &Value::Null).await;
}

#[tokio::test]
#[ignore = "runs eight loops of two minutes"]
async fn no_loop_ends_a_server_or_costs_another_caller_anything() {
    let seconds =
        std::env::var("QUORATE_RUNAWAY_SECONDS").map_or(120, |text| text.parse().unwrap());
    let world = World::new();
    let file = world.path("cluster.secret").display().to_string();
    quorate(&["secure-join", "init", &file], None).await;
    let root = quorate(&["secure-join", "show", "management-token", &file], None).await;
    let root = root.stdout.trim().to_owned();
    let cluster = Cluster { world, file, root };
    let mut servers: Vec<Agent> = (1..=3).map(|n| cluster.server(n)).collect();
    join_all(servers.iter().map(ready)).await;
    let bystander = cluster.client(10, 512, &servers[0]).await;
    let runner = cluster.client(11, 4_096, &servers[0]).await;
    let policy = json!({"Name": "loops", "Rules": RULES});
    cluster.put(&runner, "acl/policy", &policy).await;

    let until = Instant::now() + Duration::from_secs(seconds);
    join(
        read_cached(&cluster, &bystander, until),
        stand_by(&cluster, &bystander, until),
    )
    .await;
    let until = Instant::now() + Duration::from_secs(seconds);
    join(
        log_in_until_refused(&cluster, &runner),
        stand_by(&cluster, &bystander, until),
    )
    .await;

    for (n, kind) in (20..).zip(KINDS.split(' ')) {
        let token = json!({"Policies": [{"Name": "loops"}]});
        let token = cluster.put(&runner, "acl/token", &token).await;
        let [secret, accessor] =
            ["SecretID", "AccessorID"].map(|field| token[field].as_str().unwrap());
        let session = cluster.external_session(&runner).await;
        let sent = Cell::new(0);
        let mut refused = 0;
        // A slow machine needs more time to fill the state.
        while refused == 0 && sent.get() < WRITES_TO_FILL {
            let until = Instant::now() + Duration::from_secs(seconds);
            let looping = run_loop(&runner, secret, kind, &session, &sent, until);
            (refused, ()) = join(looping, stand_by(&cluster, &bystander, until)).await;
        }
        let (_, why) = send(&servers[1], &cluster.root, "GET agent/why", String::new()).await;
        assert!(
            refused > 0 && why.contains(accessor),
            "{kind}: {refused} refusals; {why}"
        );
        cluster
            .client(n, 512, &servers[0])
            .await
            .signal("INT")
            .await;
        if kind == "keys" {
            let until = Instant::now() + Duration::from_secs(seconds / 2);
            let agents: Vec<&Agent> = servers.iter().chain([&runner]).collect();
            let reading = read_all(&agents, secret, until);
            join(reading, stand_by(&cluster, &bystander, until)).await;
        }
        let peaks = peaks_mib(&servers);
        println!("{kind}: {refused} refusals; the servers have peaked at {peaks:?} MiB");
        if kind == "keys" {
            restart_and_replace(&cluster, &mut servers).await;
        }
        if kind == "tokens" {
            // No request deletes many tokens, but one ends the loop, and others have room.
            let delete = format!("DELETE acl/token/{accessor}");
            assert_eq!(
                send(&runner, &cluster.root, &delete, String::new()).await.0,
                200
            );
            assert_eq!(
                send(&runner, secret, "PUT acl/token", "{}".into()).await.0,
                403
            );
            cluster.put(&runner, "acl/token", &json!({})).await;
        } else {
            heal(&cluster, &runner, secret, kind).await;
        }
    }
}

fn peaks_mib(servers: &[Agent]) -> Vec<u64> {
    let peaks = servers
        .iter()
        .map(|server| server.status_kib("VmHWM") >> 10);
    peaks.collect()
}

/// Checks that the loop's token can write again after one delete.
async fn heal(cluster: &Cluster, at: &Agent, secret: &str, kind: &str) {
    let (delete, body) = match kind {
        "keys" | "transactions" => ("DELETE kv/app/k/?recurse", Value::Null),
        _ => ("PUT catalog/deregister", json!({"Node": EXTERNAL})),
    };
    let deleted = send(at, &cluster.root, delete, body.to_string()).await;
    assert_eq!(deleted.0, 200, "{kind}");
    let (again, body) = request(kind, 0, &cluster.external_session(at).await);
    assert_eq!(send(at, secret, &again, body).await.0, 200, "{kind}");
}

/// Restarts one full server, and gives another an empty disk.
async fn restart_and_replace(cluster: &Cluster, servers: &mut [Agent]) {
    for n in [2, 3] {
        let server = &mut servers[usize::from(n) - 1];
        server.kill().await;
        if n == 3 {
            cluster.world.wipe(n);
        }
        *server = cluster.server(n);
        ready(server).await;
    }
    eventually("all three vote again", || async {
        let (_, text) = send(
            &servers[0],
            &cluster.root,
            "GET operator/autopilot/health",
            String::new(),
        )
        .await;
        text.contains("\"FailureTolerance\":1").then_some(())
    })
    .await;
}
