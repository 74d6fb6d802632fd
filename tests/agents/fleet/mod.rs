//! The recommended set-up: two datacenters from one secret file, whose enrolled clients are replaced
//! all the time.

mod overhaul;

use std::net::Ipv4Addr;
use std::sync::Mutex;
use std::time::Duration;

use futures_util::future::join;
use hickory_proto::op::ResponseCode;
use serde_json::{Value, json};
use tokio::time::{MissedTickBehavior, interval};

use crate::agents::serving::dns;
use crate::support::{Agent, Net, Output, SOON, World, eventually, quorate, quorate_with, ready};

/// The number of machines. Each datacenter has half of them.
pub(crate) const HOSTS: u8 = 100;
/// Within a datacenter, the client that stays. The numbers below it are for servers.
const STEADY_CLIENT: u8 = 7;
/// Within a datacenter, the clients that come and go. Their names and addresses are reused.
const PASSING_CLIENTS: std::ops::RangeInclusive<u8> = 11..=50;
const REPLACEMENT_INTERVAL: Duration = Duration::from_secs(3);
const LOOKUP_INTERVAL: Duration = Duration::from_millis(100);

/// What an operator has to know to start a machine in a datacenter.
#[derive(Debug, Default)]
struct Template {
    servers: Vec<u8>,
    join_token: String,
}

/// The machines of the datacenters 0 and 1, which are called `dc1` and `dc2`.
#[derive(Debug)]
pub(crate) struct Fleet {
    world: World,
    /// Without a network of their own, the machines share loopback and cannot vanish.
    net: Option<Net>,
    file: String,
    root: Mutex<String>,
    templates: [Mutex<Template>; 2],
}

/// The servers of each datacenter, the oldest first.
pub(crate) type Servers = [Vec<Agent>; 2];

/// The client of a datacenter that nobody touches. It has the service `web`, and a session.
#[derive(Debug)]
pub(crate) struct Steady {
    client: Agent,
    session: String,
}

/// The number of a datacenter's n-th machine.
fn number(dc: usize, n: u8) -> u8 {
    n + HOSTS / 2 * u8::try_from(dc).unwrap()
}

/// The name of the service in the other datacenter.
fn other_service(dc: usize) -> String {
    format!("web.service.dc{}.consul.", 2 - dc)
}

impl Fleet {
    /// Starts both datacenters, and waits until each resolves the service of the other.
    pub(crate) async fn start(net: Option<Net>) -> (Self, Servers, [Steady; 2]) {
        let world = World::new();
        let file = world.path("cluster.secret").display().to_string();
        quorate(&["secure-join", "init", &file], None).await;
        let template = |dc| Template {
            servers: (1..=3).map(|n| number(dc, n)).collect(),
            join_token: String::new(),
        };
        let fleet = Self {
            world,
            net,
            file,
            root: Mutex::default(),
            templates: [0, 1].map(|dc| template(dc).into()),
        };
        fleet.take_management_token().await;
        let (first, second) = Box::pin(join(fleet.datacenter(0), fleet.datacenter(1))).await;
        let steady = [first.1, second.1];
        for (dc, datacenter) in steady.iter().enumerate() {
            // Until the datacenters are linked, the name does not exist.
            eventually("the datacenters are linked", || async {
                let answer = dns::ask(datacenter.client.addr(), &other_service(dc)).await?;
                answer.answers.first().map(drop)
            })
            .await;
        }
        (fleet, [first.0, second.0], steady)
    }

    async fn datacenter(&self, dc: usize) -> (Vec<Agent>, Steady) {
        let servers: Vec<Agent> = (1..=3).map(|n| self.server(dc, n)).collect();
        self.all_vote(dc, &servers[0]).await;
        let own = format!("/v1/acl/token/self?token={}", self.root());
        eventually("the management token works", || async {
            (servers[0].try_get(&own).await?.0 == 200).then_some(())
        })
        .await;
        self.create_join_token(dc, &servers[0]).await;
        let client = self.client(dc, STEADY_CLIENT, "web");
        let node = format!("n{}", number(dc, STEADY_CLIENT));
        let health = format!("/v1/health/service/web?passing&token={}", self.root());
        eventually("the client has registered its service", || async {
            let (_, found) = servers[0].try_get(&health).await?;
            found.contains("serfHealth").then_some(())
        })
        .await;
        let create = format!("/v1/session/create?token={}", self.root());
        let body = json!({"Node": node}).to_string();
        let (status, session) = servers[0].put(&create, &body).await;
        assert_eq!(status, 200, "{session}");
        let session: Value = serde_json::from_str(&session).unwrap();
        let session = session["ID"].as_str().unwrap().to_owned();
        (servers, Steady { client, session })
    }

    /// The address of a machine for other machines.
    fn addr(&self, number: u8) -> Ipv4Addr {
        match self.net {
            Some(_) => Net::addr(number),
            None => self.world.addr(number),
        }
    }

    fn servers(&self, dc: usize) -> Vec<Ipv4Addr> {
        let template = self.templates[dc].lock().unwrap();
        template.servers.iter().map(|n| self.addr(*n)).collect()
    }

    fn agent(&self, dc: usize, n: u8, more: Vec<String>) -> Agent {
        let n = number(dc, n);
        let mut flags = self.world.flags(n);
        flags.push(format!("-datacenter=dc{}", dc + 1));
        flags.push("-retry-interval=500ms".to_owned());
        let servers = self.servers(dc).into_iter();
        flags.extend(
            servers
                .map(|addr| format!("-retry-join={addr}"))
                .chain(more),
        );
        let Some(net) = &self.net else {
            return Agent::start(self.addr(n), flags);
        };
        net.ip_on(n, "link set eth0 up");
        flags.push(format!("-bind={}", Net::addr(n)));
        flags.push(format!("-client={}", Net::api(n)));
        Agent::start_through(net.through(n), Net::api(n), flags)
    }

    fn server(&self, dc: usize, n: u8) -> Agent {
        let mut flags = vec![format!("-secret-file={}", self.file)];
        let primary = "-hcl=primary_datacenter = \"dc1\"";
        let wan = "-retry-interval-wan=1s";
        flags.extend(["-server", "-bootstrap-expect=3", primary, wan, SOON].map(str::to_owned));
        let others = self.servers(1 - dc).into_iter();
        flags.extend(others.map(|addr| format!("-retry-join-wan={addr}")));
        self.agent(dc, n, flags)
    }

    fn join_token(&self, dc: usize) -> String {
        self.templates[dc].lock().unwrap().join_token.clone()
    }

    fn client(&self, dc: usize, n: u8, service: &str) -> Agent {
        let token = self.join_token(dc);
        let service = format!("-hcl=services {{ name = {service:?} }}");
        self.agent(dc, n, vec![format!("-join-token={token}"), service])
    }

    /// Waits until exactly the servers of the template vote.
    async fn all_vote(&self, dc: usize, at: &Agent) {
        let servers = self.servers(dc).into_iter();
        let peers: Vec<String> = servers.map(|addr| format!("{addr}:8300")).collect();
        eventually(&format!("{peers:?} vote"), || async {
            let (_, body) = at.try_get("/v1/status/peers").await?;
            (serde_json::from_str::<Vec<String>>(&body).ok()? == peers).then_some(())
        })
        .await;
        ready(at).await;
    }

    fn root(&self) -> String {
        self.root.lock().unwrap().clone()
    }

    /// Prints a part of the secret file.
    async fn show(&self, part: &str) -> String {
        let shown = quorate(&["secure-join", "show", part, &self.file], None).await;
        shown.stdout.trim().to_owned()
    }

    async fn take_management_token(&self) {
        let token = self.show("management-token").await;
        *self.root.lock().unwrap() = token;
    }

    async fn try_run(&self, server: &Agent, words: &[&str]) -> Output {
        let env = vec![
            ("QUORATE_HTTP_ADDR".to_owned(), server.url("")),
            ("QUORATE_HTTP_TOKEN".to_owned(), self.root()),
        ];
        quorate_with(words, env).await
    }

    /// Runs a command at a server with the management token, and returns its output.
    async fn run(&self, server: &Agent, words: &[&str]) -> String {
        let output = self.try_run(server, words).await;
        assert_eq!(output.code, Some(0), "{words:?}: {output:?}");
        output.stdout.trim().to_owned()
    }

    async fn create_join_token(&self, dc: usize, server: &Agent) {
        let line = "secure-join token create -ttl=24h -uses=30000 -service=web -service=job -dns";
        let token = self.run(server, &line.split(' ').collect::<Vec<_>>()).await;
        self.templates[dc].lock().unwrap().join_token = token;
    }

    /// Asks a client for the service of the other datacenter. Returns false if it says that it cannot
    /// tell, or says nothing. Any other answer must be the right one.
    async fn look_up(&self, dc: usize, client: &Agent) -> bool {
        let answer = dns::ask(client.addr(), &other_service(dc)).await;
        let answer = answer.filter(|reply| reply.metadata.response_code != ResponseCode::ServFail);
        let Some(answer) = answer else { return false };
        let found = answer.answers.iter().map(|record| record.data.to_string());
        let wanted = self.addr(number(1 - dc, STEADY_CLIENT)).to_string();
        let found: Vec<String> = found.collect();
        assert_eq!(found, [wanted], "{} says {answer:?}", client.addr());
        true
    }

    /// Starts a client, and waits until it resolves the other datacenter. A rotation of the secret
    /// file ends all join tokens, so a client that starts just then may be refused instead.
    async fn passing_client(&self, dc: usize, n: u8) -> Agent {
        let (token, client) = (self.join_token(dc), self.client(dc, n, "job"));
        let is_outdated = || {
            self.join_token(dc) != token && client.log_text().contains("the join token is unknown")
        };
        let what = format!("{} resolves the other datacenter", client.addr());
        eventually(&what, || async {
            (self.look_up(dc, &client).await || is_outdated()).then_some(())
        })
        .await;
        client
    }

    /// Replaces the passing client of a datacenter for ever. In turn one leaves, one is killed, and
    /// one vanishes without closing its connections.
    async fn replace_clients(&self, dc: usize) {
        let mut tick = interval(REPLACEMENT_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        tick.reset();
        for (turn, n) in PASSING_CLIENTS.cycle().enumerate() {
            let mut client = self.passing_client(dc, n).await;
            tick.tick().await;
            match (turn % 3, &self.net) {
                (0, _) => client.signal("TERM").await,
                (1, Some(net)) => {
                    net.ip_on(number(dc, n), "link set eth0 down");
                    client.signal("KILL").await;
                }
                _ => client.signal("KILL").await,
            }
            client.ended().await;
            self.world.wipe(number(dc, n));
        }
    }

    /// Does some work while clients are replaced, and while the steady ones are asked for names.
    pub(crate) async fn during_churn<T>(
        &self,
        steady: &[Steady; 2],
        work: impl Future<Output = T>,
    ) -> T {
        let (mut answered, mut unanswered) = (0_u32, 0_u32);
        let lookups = async {
            let mut tick = interval(LOOKUP_INTERVAL);
            tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
            for dc in [0, 1].into_iter().cycle() {
                tick.tick().await;
                let has_answer = self.look_up(dc, &steady[dc].client).await;
                answered += u32::from(has_answer);
                unanswered += u32::from(!has_answer);
            }
        };
        let churn = join(self.replace_clients(0), self.replace_clients(1));
        let done = tokio::select! {
            done = Box::pin(work) => done,
            _ = Box::pin(join(churn, lookups)) => panic!("the churn has ended"),
        };
        println!("{answered} lookups were answered, and {unanswered} were not");
        assert!(answered > 10 * unanswered);
        done
    }

    /// Checks that the steady clients still have their sessions.
    pub(crate) async fn have_sessions(&self, servers: &Servers, steady: &[Steady; 2]) {
        for (servers, Steady { session, .. }) in servers.iter().zip(steady) {
            let path = format!("/v1/session/info/{session}?token={}", self.root());
            assert_eq!(servers[0].get_json(&path).await[0]["ID"], *session);
        }
    }
}
