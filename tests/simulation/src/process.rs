//! The process on a computer: a service manager that runs the agent, and the programs that use it.

use std::error::Error;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use http::Request;
use quorate_agent::Api;
use quorate_agent::{Agent, Internals, pick_address};
use quorate_api::backups::{Choice, Source};
use quorate_base::types::{ClusterId, NodeId, RaftId, SessionId};
use quorate_cluster::End;
use quorate_config::Config;
use quorate_directory::Directory;
use quorate_http::Node;
use quorate_providers::Io;
use serde_json::Value;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::checks::Check;
use crate::clock::Clock;
use crate::computer::Role;
use crate::host::SimHost;
use crate::security::Proof;
use crate::story;
use crate::workload::Users;
use crate::zones::Vendor;

/// How long the service manager waits before restarting an agent.
const RESTART_AFTER: Duration = Duration::from_secs(1);
/// How long the tasks of a stopped agent may keep its ports open.
const RELEASED_WITHIN: Duration = Duration::from_secs(5);

/// The externally visible state of a process. Clones share it.
#[derive(Clone, Default)]
pub struct Process(Arc<Shared>);

#[derive(Default)]
struct Shared {
    agent: Mutex<Option<Running>>,
    session: Mutex<Option<SessionId>>,
    /// The settings for the next start.
    config: Mutex<Option<Config>>,
    hurry: Notify,
    sigterm: Notify,
    has_exited: AtomicBool,
}

/// An agent that runs.
#[derive(Clone)]
pub struct Running {
    /// The agent for the operator.
    pub node: Arc<dyn Node>,
    /// Its raft node, DNS server and reload.
    pub internals: Internals,
    /// When it started.
    pub started: u64,
    /// Its node id.
    pub id: NodeId,
    /// Its raft id, if it is a server.
    pub raft_id: Option<RaftId>,
    api: Api,
}

impl Running {
    /// Asks for the plan of `operator raft recover`, and applies it.
    pub async fn recover(&self, source: Source, cluster: Option<ClusterId>) -> Result<(), String> {
        let choice = Choice {
            source,
            cluster,
            ..Choice::default()
        };
        self.recover_with(choice).await
    }

    /// Like [`Self::recover`], with any flags.
    pub async fn recover_with(&self, choice: Choice) -> Result<(), String> {
        let planned = self.node.recovery().recover(choice, None).await;
        let plan = planned.map_err(|error| error.to_string())?;
        if plan.digest.is_none() {
            return Err(format!("{plan:?}"));
        }
        let applied = self.node.recovery().recover(choice, plan.digest).await;
        applied.map(drop).map_err(|error| error.to_string())
    }
}

/// A response of the HTTP API.
#[derive(Debug, Clone)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// `X-Consul-Index`, or 0.
    pub index: u64,
    /// The body.
    pub body: Bytes,
}

impl std::fmt::Debug for Process {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("process")
    }
}

impl Process {
    /// The agent, while one runs.
    pub fn agent(&self) -> Option<Running> {
        self.0.agent.lock().unwrap().clone()
    }

    /// Looks at the agent, while one runs.
    pub fn with<T>(&self, look: impl FnOnce(&Running) -> T) -> Option<T> {
        self.0.agent.lock().unwrap().as_ref().map(look)
    }

    /// The session that the application created last.
    pub fn session(&self) -> Option<SessionId> {
        *self.0.session.lock().unwrap()
    }

    /// Notes a new session of the application, or the end of its session.
    pub fn set_session(&self, session: Option<SessionId>) {
        *self.0.session.lock().unwrap() = session;
    }

    /// Replaces the settings that the agent starts with.
    pub fn set_config(&self, config: Config) {
        *self.0.config.lock().unwrap() = Some(config);
    }

    /// Ends the pauses of all programs, so that they send their next requests now.
    pub fn hurry(&self) {
        self.0.hurry.notify_waiters();
    }

    /// Makes the service manager stop the agent.
    pub fn send_sigterm(&self) {
        self.0.sigterm.notify_one();
    }

    /// Whether the agent has finished its stop or its leave.
    pub fn has_exited(&self) -> bool {
        self.0.has_exited.load(Ordering::Relaxed)
    }

    /// A program's pause between two requests.
    pub async fn pause(&self, length: Duration) {
        let _either = tokio::time::timeout(length, self.0.hurry.notified()).await;
    }
}

impl Running {
    /// Sends a request such as `GET /v1/kv/x` to the HTTP API.
    pub async fn send(&self, token: &str, request: &str, body: impl Into<Bytes>) -> Response {
        let (method, path) = request.split_once(' ').unwrap();
        let request = Request::builder().method(method).uri(path);
        let request = request.header("x-consul-token", token).body(body.into());
        let broken_off = |error: String| {
            let response = http::Response::builder().status(502);
            response.body(error.into()).unwrap()
        };
        let response = self.api.send(request.unwrap()).await;
        let (head, body) = response.unwrap_or_else(broken_off).into_parts();
        let index = head.headers.get("x-consul-index");
        Response {
            status: head.status.as_u16(),
            index: index.map_or(0, |index| index.to_str().unwrap().parse().unwrap()),
            body,
        }
    }

    /// A GET request. Returns the JSON body, or the status of a refusal.
    pub async fn get(&self, token: &str, path: &str) -> Result<Value, u16> {
        self.send(token, &format!("GET {path}"), "").await.ok()
    }

    /// Like [`Self::get`], for a PUT request.
    pub async fn put(&self, token: &str, path: &str, body: Value) -> Result<Value, u16> {
        let request = format!("PUT {path}");
        self.send(token, &request, body.to_string()).await.ok()
    }

    /// Asks DNS for the addresses of a name. Returns `None` if the server failed.
    pub async fn resolve(&self, name: &str) -> Option<Vec<IpAddr>> {
        use hickory_proto::op::ResponseCode::{NXDomain, NoError};
        let mut question = Message::query();
        question.add_query(Query::query(Name::from_ascii(name).unwrap(), RecordType::A));
        let question = question.to_vec().unwrap();
        let answer = Message::from_vec(&self.internals.answer_dns(&question).await?).unwrap();
        let addresses = answer.answers.iter().filter_map(|it| it.data.ip_addr());
        matches!(answer.metadata.response_code, NoError | NXDomain).then(|| addresses.collect())
    }
}

impl Response {
    /// The body as JSON; null if it is none.
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    /// The JSON body, or the status of a refusal.
    pub fn ok(&self) -> Result<Value, u16> {
        (self.status == 200).then(|| self.json()).ok_or(self.status)
    }

    /// Whether the body has this text.
    pub fn contains(&self, text: &str) -> bool {
        String::from_utf8_lossy(&self.body).contains(text)
    }
}

impl std::fmt::Display for Response {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (status, index) = (self.status, self.index);
        let body = String::from_utf8_lossy(&self.body);
        write!(f, "{status} at index {index}: {:.300}", body.trim())
    }
}

/// What a service manager needs to run the agent.
#[derive(Debug)]
pub struct Service {
    /// The computer's network and disk.
    pub host: SimHost,
    /// The agent's configuration.
    pub role: Role,
    /// What a secured client enrols with.
    pub proof: Proof,
    /// The computer's wall clock.
    pub clock: Clock,
    /// Whether the disk is a copy, with which the agent may refuse to start.
    pub is_copy: bool,
    /// Whether the agent has to choose between two cards.
    pub picks_address: bool,
    /// Its cloud, if the agent knows that.
    pub vendor: Option<Vendor>,
    /// The programs that use the agent.
    pub users: Users,
}

impl Service {
    /// Runs an agent and restarts it on failure.
    pub async fn supervise(self, process: Process) {
        let mut config = loop {
            match configure(&self.role, self.host.ip, &self.proof) {
                Some(config) => break config,
                None => sleep(RESTART_AFTER / 4).await,
            }
        };
        let platform = self
            .role
            .security
            .as_ref()
            .map(|security| security.platform());
        let store = self
            .vendor
            .as_ref()
            .map(|vendor| vendor.records().store.clone());
        let io = self
            .host
            .discovery(platform.zip(self.proof.instance), store.unwrap_or_default());
        let directory = Directory::new(self.vendor.iter().cloned().fold(io, Io::with_machines));
        if self.picks_address {
            let mut unset = config.clone();
            (unset.picks_address, unset.advertise_addr) = (true, Ipv4Addr::UNSPECIFIED.into());
            pick_address(&mut unset, &directory, &self.host)
                .await
                .unwrap();
            config.advertise_addr = unset.advertise_addr;
        }
        process.set_config(config);
        let mut restarted_at = None;
        loop {
            let disk = &self.host.disk;
            let is_excused =
                || self.is_copy || disk.is_full() || disk.has_died() || self.clock.is_wrong();
            let was_excused = is_excused();
            let host = Arc::new(self.host.clone());
            let config = process.0.config.lock().unwrap().clone().unwrap();
            match quorate_agent::start(host, directory.clone(), config).await {
                Ok(agent) => {
                    Check::AgentStarts.count();
                    match self.run(agent, &process).await {
                        None | Some(End::Left) => {
                            return process.0.has_exited.store(true, Ordering::Relaxed);
                        }
                        Some(End::Restart) => {
                            restarted_at = Some(Instant::now());
                            continue;
                        }
                        _ => {}
                    }
                }
                // As in `quorate agent`, a restart waits until the last run has released its ports.
                Err(error)
                    if is_port_in_use(&error)
                        && restarted_at.is_some_and(|at| at.elapsed() < RELEASED_WITHIN) => {}
                Err(error) => {
                    let chain: Vec<String> = causes(&error).map(ToString::to_string).collect();
                    let text = format!("{} does not start: {}", self.role.name, chain.join(": "));
                    story::tell(&text);
                    Check::AgentStarts.that(was_excused || is_excused(), || text);
                }
            }
            sleep(RESTART_AFTER).await;
        }
    }

    /// Runs the programs until the agent has ended. Returns `None` after SIGTERM.
    async fn run(&self, mut agent: Agent, process: &Process) -> Option<End> {
        let internals = Internals::of(&agent);
        let info = internals.node("").own().info;
        let token = self.role.security.as_ref().map(|it| it.management_token());
        let running = Running {
            node: internals.node(&token.unwrap_or_default()),
            internals,
            started: story::now(),
            id: info.node_id,
            raft_id: info.server().map(|role| role.raft_id),
            api: agent.api(),
        };
        let in_use = Arc::downgrade(&running.node);
        let mut programs = self.users.start(&running, process);
        *process.0.agent.lock().unwrap() = Some(running);
        let end = tokio::select! {
            biased;
            end = agent.ended() => Some(end),
            () = process.0.sigterm.notified() => None,
        };
        *process.0.agent.lock().unwrap() = None;
        story::tell(&format!("agent ended: {end:?}"));
        agent.stop().await;
        programs.shutdown().await;
        // An operator's requests share the process, and keep the agent's ports open.
        while in_use.strong_count() > 0 {
            sleep(RESTART_AFTER / 20).await;
        }
        end
    }
}

/// The configuration of an agent; `None` while a secured client has no join token.
pub fn configure(role: &Role, ip: IpAddr, proof: &Proof) -> Option<Config> {
    let mut words = vec![
        "agent".to_owned(),
        format!("--node={}", role.name),
        format!("--bind={ip}"),
        "--http-port=-1".to_owned(),
        "--dns-port=-1".to_owned(),
        "--data-dir=simulated".to_owned(),
        r#"--hcl=session_ttl_min = "1s""#.to_owned(),
    ];
    if let Some(expect) = role.expect {
        words.push("--server".to_owned());
        words.push(format!("--bootstrap-expect={expect}"));
        words.extend(role.security.iter().map(|it| it.server_settings()));
    } else if let Some(security) = &role.security {
        words.extend(security.client_words(proof)?);
    }
    words.extend(role.words.iter().cloned());
    let matches = quorate_config::command()
        .try_get_matches_from(words)
        .unwrap();
    let (mut config, _warnings) = Config::load(&matches, |_| Ok(())).unwrap();
    config.reconnect_timeout = role.reconnect;
    Some(config)
}

fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| error.source())
}

fn is_port_in_use(error: &(dyn Error + 'static)) -> bool {
    let mut all = causes(error).filter_map(<dyn Error>::downcast_ref::<io::Error>);
    all.any(|it| it.kind() == io::ErrorKind::AddrInUse)
}
