//! One simulated computer: a disk, an address, and, while it has power, a process that runs an agent
//! and clients beside it.

use std::net::IpAddr;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::{Method, Request};
use quorate::agent::{Agent, End};
use quorate::config::{self, AgentConfig};
use quorate::http::{Api, Node};
use quorate::types::{NodeId, RaftId, SessionId};
use serde_json::Value;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, advance, sleep, sleep_until};

use crate::clients;
use crate::clock::Clock;
use crate::disk::Disk;
use crate::history::History;
use crate::host::SimHost;
use crate::net::Net;
use crate::security::{APPLICATION, MANAGEMENT, Security};
use crate::story;

/// How long the service manager waits before restarting an agent.
const RESTART_AFTER: Duration = Duration::from_secs(1);

/// The number of writing clients per agent.
const WRITERS: usize = 2;

/// An agent's configuration.
#[derive(Debug, Clone)]
pub struct Role {
    /// The node name, unique within its cluster.
    pub name: String,
    /// Which cluster it is meant for.
    pub family: char,
    /// `bootstrap_expect`; none for a client.
    pub expect: Option<u32>,
    /// `reconnect_timeout`: how long a failed member is kept.
    pub reconnect: Duration,
    /// Additional command-line arguments.
    pub words: Vec<String>,
    /// The cluster's secrets; none if it is open.
    pub security: Option<Arc<Security>>,
}

/// A computer.
#[derive(Debug)]
pub struct Computer {
    /// Its agent's configuration.
    pub role: Role,
    /// Its address.
    pub ip: IpAddr,
    /// Its disk.
    pub disk: Disk,
    /// Its wall clock.
    pub clock: Clock,
    /// It runs on a copy of another computer's disk, and must be kept out of the cluster.
    pub is_copy: bool,
    /// It has had another name.
    pub is_renamed: bool,
    /// Its scaling group has terminated it, or is about to.
    pub is_terminated: bool,
    /// Whether clients write and read keys through its agent.
    pub has_writers: bool,
    /// Whether an application registers a service and holds a session at its agent.
    pub has_service: bool,
    /// The join token that a secured client was given. It works once.
    pub join_token: Arc<Mutex<Option<String>>>,
    /// Its number at the platform, if it is a secured client that enrols with that identity.
    pub instance: Option<usize>,
    life: Option<Life>,
    pause: Option<Pause>,
}

#[derive(Debug)]
struct Life {
    runtime: Runtime,
    origin: Instant,
    /// When the process started, plus the time for which the computer was suspended.
    born: u64,
    process: Process,
}

#[derive(Debug, Clone, Copy)]
enum Pause {
    Stopped,
    /// The monotonic clock has stood still since this time.
    Suspended(u64),
}

/// The externally visible state of a process.
#[derive(Clone, Default)]
pub struct Process(Arc<Mutex<Seen>>);

#[derive(Default)]
struct Seen {
    agent: Option<Running>,
    session: Option<SessionId>,
}

/// An agent that runs.
#[derive(Clone)]
pub struct Running {
    /// The agent for the operator.
    pub node: Arc<dyn Node>,
    /// The agent for the workload.
    pub application: Arc<dyn Node>,
    /// When it started.
    pub started: u64,
    /// Its node id.
    pub id: NodeId,
    /// Its raft id, if it is a server.
    pub raft_id: Option<RaftId>,
    /// Whether the application has registered its service. A simulated disk does not keep it.
    pub has_service: Arc<AtomicBool>,
    api: Api,
}

impl std::fmt::Debug for Process {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("process")
    }
}

impl Process {
    /// The agent, while one runs.
    pub fn agent(&self) -> Option<Running> {
        self.0.lock().unwrap().agent.clone()
    }

    /// The session that the application created last.
    pub fn session(&self) -> Option<SessionId> {
        self.0.lock().unwrap().session
    }

    /// Notes a new session of the application, or the end of its session.
    pub fn set_session(&self, session: Option<SessionId>) {
        self.0.lock().unwrap().session = session;
    }

    fn set(&self, agent: Option<&Agent>) {
        self.0.lock().unwrap().agent = agent.map(|agent| {
            let says = agent.node().own().says;
            Running {
                node: agent.node_with_token(MANAGEMENT),
                application: agent.node_with_token(APPLICATION),
                started: story::now(),
                id: says.node_id,
                raft_id: says.server().map(|it| it.raft_id),
                has_service: Arc::default(),
                api: agent.api(),
            }
        });
    }
}

impl Running {
    /// A GET request to the HTTP API. Returns the JSON body, or the status of a refusal.
    pub async fn get(&self, token: &str, path: &str) -> Result<Value, u16> {
        self.send(Method::GET, token, path, String::new()).await
    }

    /// Like [`Self::get`], for a PUT request.
    pub async fn put(&self, token: &str, path: &str, body: Value) -> Result<Value, u16> {
        self.send(Method::PUT, token, path, body.to_string()).await
    }

    /// Like [`Self::get`], for a DELETE request.
    pub async fn delete(&self, token: &str, path: &str) -> Result<Value, u16> {
        self.send(Method::DELETE, token, path, String::new()).await
    }

    async fn send(
        &self,
        verb: Method,
        token: &str,
        path: &str,
        body: String,
    ) -> Result<Value, u16> {
        let request = Request::builder().method(verb).uri(path);
        let request = request.header("x-consul-token", token).body(body.into());
        let response = self.api.send(request.unwrap()).await.unwrap();
        match response.status().as_u16() {
            200 => Ok(serde_json::from_slice(response.body()).unwrap_or_default()),
            status => Err(status),
        }
    }
}

impl Computer {
    /// A computer without power.
    pub fn new(role: Role, ip: IpAddr, disk: Disk) -> Self {
        Self {
            role,
            ip,
            disk,
            clock: Clock::default(),
            is_copy: false,
            is_renamed: false,
            is_terminated: false,
            has_writers: true,
            has_service: true,
            join_token: Arc::default(),
            instance: None,
            life: None,
            pause: None,
        }
    }

    /// Whether it should be part of its cluster.
    pub fn is_member(&self) -> bool {
        !self.is_copy && !self.is_terminated
    }

    /// Whether its agent is a server.
    pub fn is_server(&self) -> bool {
        self.role.expect.is_some()
    }

    /// Whether a process runs, paused or not.
    pub fn is_on(&self) -> bool {
        self.life.is_some()
    }

    /// Whether its process is stopped and can be continued.
    pub fn is_paused(&self) -> bool {
        self.pause.is_some()
    }

    /// Whether an agent runs and is not paused.
    pub fn is_running(&self) -> bool {
        !self.is_paused() && self.agent().is_some()
    }

    /// Whether an agent runs and reports that it is ready.
    pub fn is_ready(&self) -> bool {
        self.with(|node| node.why().is_ready()) == Some(true)
    }

    /// The agent, while one runs.
    pub fn agent(&self) -> Option<Running> {
        self.life.as_ref()?.process.agent()
    }

    /// The session that its application holds.
    pub fn session(&self) -> Option<SessionId> {
        self.life.as_ref()?.process.session()
    }

    /// Calls into the agent inside its runtime, so that its clocks apply.
    pub fn with<T>(&self, call: impl FnOnce(&dyn Node) -> T) -> Option<T> {
        let life = self.life.as_ref()?;
        let node = life.process.agent()?.node;
        let _inside = life.runtime.enter();
        self.clock.enter();
        Some(call(&*node))
    }

    /// Runs something in the process, beside the agent.
    pub fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        if let Some(life) = &self.life {
            life.runtime.spawn(work);
        }
    }

    /// Starts the process.
    pub fn start(&mut self, net: &Net, history: &History) {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .unwrap();
        let host = SimHost {
            net: net.clone(),
            ip: self.ip,
            disk: self.disk.clone(),
        };
        net.power_on(self.ip);
        let process = Process::default();
        let origin = runtime.block_on(async { Instant::now() });
        let service = Service {
            host,
            role: self.role.clone(),
            join_token: Arc::clone(&self.join_token),
            instance: self.instance,
            clock: self.clock.clone(),
            is_copy: self.is_copy,
        };
        runtime.spawn(service.supervise(process.clone()));
        if let Some(security) = self.role.security.clone().filter(|_| self.is_server()) {
            runtime.spawn(security.set_up(process.clone()));
        }
        if self.has_service && !self.is_copy {
            runtime.spawn(clients::serve(process.clone()));
        }
        if self.has_writers && !self.is_copy {
            for writer in 0..WRITERS {
                let name = format!("{}@{}/{writer}", self.role.name, net.now());
                runtime.spawn(clients::write(name, process.clone(), history.clone()));
            }
            runtime.spawn(clients::read(process.clone(), history.clone()));
        }
        self.pause = None;
        self.life = Some(Life {
            runtime,
            origin,
            born: net.now(),
            process,
        });
    }

    /// Runs the process up to a time.
    pub fn run(&mut self, now: u64) {
        let Some(life) = self.life.as_ref().filter(|_| !self.is_paused()) else {
            return;
        };
        story::set_speaker(&self.role.name, now);
        self.clock.enter();
        let until = life.origin + Duration::from_millis(now - life.born);
        life.runtime.block_on(async { sleep_until(until).await });
    }

    /// Stops the process, like SIGSTOP.
    pub fn pause(&mut self) {
        self.pause = Some(Pause::Stopped);
    }

    /// Suspends the whole computer. Of its clocks, only the wall clock counts that time.
    pub fn suspend(&mut self, net: &Net) {
        net.set_suspended(self.ip, true);
        self.pause = Some(Pause::Suspended(net.now()));
    }

    /// Ends a pause or a suspend.
    pub fn resume(&mut self, net: &Net) {
        let (Some(pause), Some(life)) = (self.pause.take(), &mut self.life) else {
            return;
        };
        let now = net.now();
        if let Pause::Suspended(since) = pause {
            net.set_suspended(self.ip, false);
            life.born += now - since;
            return;
        }
        story::set_speaker(&self.role.name, now);
        self.clock.enter();
        let target = life.origin + Duration::from_millis(now - life.born);
        life.runtime.block_on(async {
            advance(target.saturating_duration_since(Instant::now())).await;
        });
    }

    /// Kills the process. Its sockets are closed and its writes survive.
    pub fn kill(&mut self) {
        if self.life.take().is_some() {
            self.disk.end_life();
        }
    }

    /// Cuts the power. Peers are not notified, and unsynced writes may be lost.
    pub fn cut_power(&mut self, net: &Net) {
        net.power_off(self.ip);
        self.life = None;
        self.disk.cut_power();
    }
}

/// What a service manager needs to run the agent.
struct Service {
    host: SimHost,
    role: Role,
    join_token: Arc<Mutex<Option<String>>>,
    instance: Option<usize>,
    clock: Clock,
    is_copy: bool,
}

impl Service {
    /// Runs an agent and restarts it on failure.
    async fn supervise(self, process: Process) {
        let config = loop {
            match self.configure() {
                Some(config) => break config,
                None => sleep(RESTART_AFTER / 4).await,
            }
        };
        loop {
            let is_excused = || self.is_copy || self.host.disk.is_full() || self.clock.is_wrong();
            let was_excused = is_excused();
            let host = Arc::new(self.host.clone());
            let platform = self.role.security.as_ref().map(|it| it.platform());
            let io = self.host.discovery(platform.zip(self.instance));
            match Agent::start_with(host, io, config.clone()).await {
                Ok(mut agent) => {
                    process.set(Some(&agent));
                    let in_use = Arc::downgrade(&process.agent().unwrap().node);
                    let end = agent.ended().await;
                    process.set(None);
                    story::tell(&format!("agent ended: {end:?}"));
                    agent.stop().await;
                    // The workload shares the process, and its requests keep the agent's ports open.
                    while in_use.strong_count() > 0 {
                        sleep(RESTART_AFTER / 20).await;
                    }
                    match end {
                        End::Left => return,
                        End::Restart => continue,
                        _ => {}
                    }
                }
                Err(error) => {
                    let first: &dyn std::error::Error = &error;
                    let chain = std::iter::successors(Some(first), |error| error.source());
                    let chain: Vec<String> = chain.map(ToString::to_string).collect();
                    let text = format!("{} does not start: {}", self.role.name, chain.join(": "));
                    if was_excused || is_excused() {
                        story::tell(&text);
                    } else {
                        story::fail(&format!("healing: {text}"));
                    }
                }
            }
            sleep(RESTART_AFTER).await;
        }
    }

    /// The configuration of the agent; `None` while a secured client has no join token.
    fn configure(&self) -> Option<AgentConfig> {
        let role = &self.role;
        let mut words = vec![
            "agent".to_owned(),
            format!("--node={}", role.name),
            format!("--bind={}", self.host.ip),
            "--http-port=-1".to_owned(),
            "--dns-port=-1".to_owned(),
            "--data-dir=simulated".to_owned(),
        ];
        words.extend(role.words.iter().cloned());
        if let Some(expect) = role.expect {
            words.push("--server".to_owned());
            words.push(format!("--bootstrap-expect={expect}"));
            words.extend(role.security.iter().flat_map(|it| it.server_words()));
        } else if let (Some(security), Some(_)) = (&role.security, self.instance) {
            words.extend(security.platform_words());
        } else if let Some(security) = &role.security {
            let mut token = self.join_token.lock().unwrap();
            *token = token.take().or_else(|| security.take_join_token());
            words.extend(Security::client_words(token.as_ref()?));
        }
        let matches = config::command().try_get_matches_from(words).unwrap();
        let (mut config, _warnings) = AgentConfig::load(&matches, |_| Ok(())).unwrap();
        config.reconnect_timeout = role.reconnect;
        Some(config)
    }
}
