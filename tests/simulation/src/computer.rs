//! One simulated computer: a disk, an address, and, while it has power, a process that runs an agent
//! and programs beside it.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::types::{ClusterId, SessionId};
use quorate_http::Node;
use quorate_raft::{Raft, Status};
use tokio::time::{Instant, advance, sleep_until};

use crate::checks::Check;
use crate::clock::Clock;
use crate::disk::Disk;
use crate::host::SimHost;
use crate::net::Net;
use crate::process::{Process, Running, Service, configure};
use crate::security::{Proof, Security};
use crate::story;
use crate::threads::SerialRuntime;
use crate::workload::{History, Load, Users};
use crate::zones::Vendor;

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
    /// Its scaling group has terminated it, or is about to.
    pub is_terminated: bool,
    /// It has been told to leave, and has not been started since.
    pub is_leaving: bool,
    /// How often its settings have changed. The agent shows this in its node's metadata.
    pub reloads: u32,
    /// Which programs use its agent.
    pub load: Load,
    /// The longest value that they write. By default it spans several sectors, so that a power cut can
    /// tear its record.
    pub value_bytes_max: usize,
    /// Whether an application registers a service and holds a session at its agent.
    pub has_service: bool,
    /// Whether no setting names its address, so that its agent has to choose between its two cards.
    pub picks_address: bool,
    /// What it enrols with, if it is a secured client.
    pub proof: Proof,
    /// Its cloud, if its agent knows that.
    pub vendor: Option<Vendor>,
    life: Option<Life>,
    pause: Option<Pause>,
}

#[derive(Debug)]
struct Life {
    runtime: SerialRuntime,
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

impl Computer {
    /// A computer without power.
    pub fn new(role: Role, ip: IpAddr, disk: Disk) -> Self {
        Self {
            role,
            ip,
            disk,
            clock: Clock::default(),
            is_copy: false,
            is_terminated: false,
            is_leaving: false,
            reloads: 0,
            load: Load::Keys,
            value_bytes_max: 2_000,
            has_service: true,
            picks_address: false,
            proof: Proof::default(),
            vendor: None,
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

    /// Whether its agent has finished its stop or its leave.
    pub fn has_exited(&self) -> bool {
        self.life
            .as_ref()
            .is_some_and(|life| life.process.has_exited())
    }

    /// Whether its process is stopped and can be continued.
    pub fn is_paused(&self) -> bool {
        self.pause.is_some()
    }

    /// Whether an agent runs and is not paused.
    pub fn is_running(&self) -> bool {
        !self.is_paused() && self.started().is_some()
    }

    /// Whether an agent runs and reports that it is ready.
    pub fn is_ready(&self) -> bool {
        self.with(|node| node.health().why().is_ready()) == Some(true)
    }

    /// The agent, while one runs.
    pub fn agent(&self) -> Option<Running> {
        self.life.as_ref()?.process.agent()
    }

    /// The session that its application holds.
    pub fn session(&self) -> Option<SessionId> {
        self.life.as_ref()?.process.session()
    }

    /// When its agent started, while one runs.
    pub fn started(&self) -> Option<u64> {
        self.life.as_ref()?.process.with(|agent| agent.started)
    }

    /// The cluster that its agent is in.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.with(|node| node.own().info.cluster)?
    }

    /// Calls into the agent.
    pub fn with<T>(&self, call: impl FnOnce(&dyn Node) -> T) -> Option<T> {
        self.inside(|agent| call(&*agent.node))
    }

    /// Calls into a server's raft node.
    pub fn with_raft<T>(&self, call: impl FnOnce(&Raft) -> T) -> Option<T> {
        self.role.expect?;
        self.inside(|agent| agent.internals.raft().map(call))?
    }

    /// The status of a server's raft node.
    pub fn raft_status(&self) -> Option<Status> {
        self.with_raft(Raft::status)
    }

    /// Calls into the agent inside its runtime, so that its clocks apply.
    fn inside<T>(&self, call: impl FnOnce(&Running) -> T) -> Option<T> {
        let life = self.life.as_ref()?;
        let _inside = life.runtime.enter();
        self.clock.enter();
        life.process.with(call)
    }

    /// Makes its programs send their next requests now.
    pub fn hurry(&self) {
        self.life.iter().for_each(|life| life.process.hurry());
    }

    /// Makes its agent stop in order, without leaving.
    pub fn send_sigterm(&self) {
        self.life
            .iter()
            .for_each(|life| life.process.send_sigterm());
    }

    /// Makes its agent leave, as `leave_on_terminate` does.
    pub fn leave(&mut self) {
        (self.is_terminated, self.is_leaving) = (true, true);
        if let Some(agent) = self.agent() {
            self.spawn(async move { drop(agent.node.leave(false).await) });
        }
    }

    /// Changes its node's metadata, and makes its agent read all settings and files again.
    pub fn reload(&mut self) {
        let (Some(agent), Some(life)) = (self.agent(), &self.life) else {
            return;
        };
        self.reloads += 1;
        let meta = format!("--node-meta=reloads:{}", self.reloads);
        self.role.words.retain(|it| !it.starts_with("--node-meta"));
        self.role.words.push(meta);
        let config = configure(&self.role, self.ip, &self.proof).unwrap();
        life.process.set_config(config.clone());
        let reloaded = self.inside(|_| agent.internals.reload(config)).unwrap();
        Check::ReloadSucceeds.that(reloaded.is_ok() || self.clock.is_wrong(), || {
            format!("{}: {reloaded:?}", self.role.name)
        });
    }

    /// Runs something in the process, beside the agent.
    pub fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        if let Some(life) = &self.life {
            life.runtime.spawn(work);
        }
    }

    /// Starts the process. `number` is the computer's index in the world.
    pub fn start(&mut self, number: usize, net: &Net, history: &History) {
        let runtime = SerialRuntime::new();
        net.power_on(self.ip);
        net.quota(|quota| quota.forget_throttling(self.ip));
        let process = Process::default();
        let origin = runtime.run(async { Instant::now() });
        let service = Service {
            host: SimHost {
                net: net.clone(),
                ip: self.ip,
                disk: self.disk.clone(),
            },
            role: self.role.clone(),
            proof: self.proof.clone(),
            clock: self.clock.clone(),
            is_copy: self.is_copy,
            picks_address: self.picks_address,
            vendor: self.vendor.clone(),
            users: Users {
                computer: number,
                ip: self.ip,
                load: if self.is_copy { Load::None } else { self.load },
                value_bytes_max: self.value_bytes_max,
                has_service: self.has_service && !self.is_copy,
                has_own_policy: self.is_server() || self.proof.has_own_policy,
                security: self.role.security.clone(),
                history: history.clone(),
            },
        };
        runtime.spawn(service.supervise(process.clone()));
        if let Some(security) = self.role.security.clone().filter(|_| self.is_server()) {
            runtime.spawn(security.set_up(process.clone()));
        }
        self.is_leaving = false;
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
        life.runtime.run(async { sleep_until(until).await });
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
        life.runtime.run(async {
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
