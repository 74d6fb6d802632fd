//! One simulated computer: a disk, an address, and, while it has power, a process that runs an agent
//! and clients beside it.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::agent::{Agent, End};
use quorate::config::{self, Config};
use quorate::http::Node;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, advance, sleep, sleep_until};

use crate::clients;
use crate::disk::Disk;
use crate::history::History;
use crate::host::SimHost;
use crate::net::Net;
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
    /// It runs on a copy of another computer's disk, and must be kept out of the cluster.
    pub is_copy: bool,
    /// Whether clients write and read through its agent.
    pub has_workload: bool,
    life: Option<Life>,
    paused: bool,
}

#[derive(Debug)]
struct Life {
    runtime: Runtime,
    origin: Instant,
    born: u64,
    process: Process,
}

/// The externally visible state of a process.
#[derive(Clone, Default)]
pub struct Process(Arc<Mutex<Seen>>);

#[derive(Default)]
struct Seen {
    node: Option<Arc<dyn Node>>,
}

impl std::fmt::Debug for Process {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("process")
    }
}

impl Process {
    /// The agent, while one runs.
    pub fn node(&self) -> Option<Arc<dyn Node>> {
        self.0.lock().unwrap().node.clone()
    }

    fn set(&self, node: Option<Arc<dyn Node>>) {
        self.0.lock().unwrap().node = node;
    }
}

impl Computer {
    /// A computer without power.
    pub fn new(role: Role, ip: IpAddr, disk: Disk) -> Self {
        Self {
            role,
            ip,
            disk,
            is_copy: false,
            has_workload: true,
            life: None,
            paused: false,
        }
    }

    /// Whether a process runs, paused or not.
    pub fn is_on(&self) -> bool {
        self.life.is_some()
    }

    /// Whether its process is stopped and can be continued.
    pub fn is_paused(&self) -> bool {
        self.paused
    }

    /// The agent, while one runs.
    pub fn node(&self) -> Option<Arc<dyn Node>> {
        self.life.as_ref()?.process.node()
    }

    /// Calls into the agent inside its runtime, so that its clock applies.
    pub fn with<T>(&self, call: impl FnOnce(&dyn Node) -> T) -> Option<T> {
        let life = self.life.as_ref()?;
        let node = life.process.node()?;
        let _inside = life.runtime.enter();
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
        runtime.spawn(supervise(
            host,
            configure(&self.role, self.ip),
            process.clone(),
        ));
        if self.has_workload && !self.is_copy {
            for writer in 0..WRITERS {
                let name = format!("{}@{}/{writer}", self.role.name, net.now());
                let (net, process, history) = (net.clone(), process.clone(), history.clone());
                runtime.spawn(clients::write(name, net, process, history));
            }
            runtime.spawn(clients::read(net.clone(), process.clone(), history.clone()));
        }
        self.paused = false;
        self.life = Some(Life {
            runtime,
            origin,
            born: net.now(),
            process,
        });
    }

    /// Runs the process up to a time.
    pub fn run(&mut self, now: u64) {
        if self.paused {
            return;
        }
        let Some(life) = &self.life else {
            return;
        };
        story::set_speaker(&self.role.name, now);
        let until = life.origin + Duration::from_millis(now - life.born);
        life.runtime.block_on(async { sleep_until(until).await });
    }

    /// Suspends the process, like SIGSTOP.
    pub fn pause(&mut self) {
        self.paused = self.life.is_some();
    }

    /// Resumes the process and advances its clock by the time it was paused.
    pub fn resume(&mut self, now: u64) {
        self.paused = false;
        if let Some(life) = &self.life {
            story::set_speaker(&self.role.name, now);
            let target = life.origin + Duration::from_millis(now - life.born);
            life.runtime.block_on(async {
                advance(target.saturating_duration_since(Instant::now())).await;
            });
        }
    }

    /// Kills the process. Its sockets are closed and its writes survive.
    pub fn kill(&mut self) {
        self.paused = false;
        if self.life.take().is_some() {
            self.disk.end_life();
        }
    }

    /// Cuts the power. Peers are not notified, and unsynced writes may be lost.
    pub fn cut_power(&mut self, net: &Net) {
        self.paused = false;
        net.power_off(self.ip);
        if self.life.take().is_some() {
            self.disk.cut_power();
        }
    }
}

/// Runs an agent and restarts it on failure, like a service manager.
async fn supervise(host: SimHost, config: Config, process: Process) {
    loop {
        match Agent::start_on(Arc::new(host.clone()), host.discovery(), config.clone()).await {
            Ok(mut agent) => {
                process.set(Some(agent.node()));
                let end = agent.ended().await;
                process.set(None);
                story::tell(&format!("agent ended: {end:?}"));
                agent.stop().await;
                match end {
                    End::Left => return,
                    End::Restart => continue,
                    _ => {}
                }
            }
            Err(error) => {
                let error: &dyn std::error::Error = &error;
                let cause = error.source().map(ToString::to_string).unwrap_or_default();
                story::tell(&format!("agent does not start: {error} {cause}"));
            }
        }
        sleep(RESTART_AFTER).await;
    }
}

/// The configuration of an agent.
fn configure(role: &Role, ip: IpAddr) -> Config {
    let mut words = vec![
        "agent".to_owned(),
        format!("--node={}", role.name),
        format!("--bind={ip}"),
        "--http-port=-1".to_owned(),
        "--dns-port=-1".to_owned(),
        "--data-dir=simulated".to_owned(),
    ];
    words.extend(role.words.iter().cloned());
    if let Some(expect) = role.expect {
        words.push("--server".to_owned());
        words.push(format!("--bootstrap-expect={expect}"));
    }
    let matches = config::command().try_get_matches_from(words).unwrap();
    let config = config::load(&matches, |_| Ok(())).unwrap().config;
    Config {
        reconnect_timeout: role.reconnect,
        ..config
    }
}
