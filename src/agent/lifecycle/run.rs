//! Runs an agent as a process: handles signals, reloads and restarts, and returns the exit code.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::Node as _;
use quorate_base::datadir::DataDirError;
use quorate_base::host::{Host as _, Real, is_caused_by, run_blocking};
use quorate_base::log::{error, info, warn};
use quorate_base::types::ExponentialBackoff;
use quorate_cluster::End;
use quorate_config::{Config, Mode, Unchecked};
use quorate_directory::Directory;
use quorate_dns::Handover;
use quorate_formation::address::{self, Cards};
use quorate_formation::join::Sources;
use quorate_formation::join::lookup::Lookup;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;

use super::Agent;
use super::systemd::Manager;
use crate::error::AgentError;
use crate::settings::moving::{can_listen, settings_after_move, unbindable};
use crate::settings::{RELOAD_QUEUE_MAX, ReloadRequest, Reloader, Settings, outcome};

/// How long a leave may take before the process exits anyway (as in Consul).
const LEAVE_TIMEOUT: Duration = Duration::from_secs(15);
/// How often an agent that waits for the network looks at the interfaces.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long an agent waits for an interface that it can do without. That usually spares it the
/// restart when Docker or a VPN starts in the same boot.
const OPTIONAL_INTERFACE_WAIT: Duration = Duration::from_secs(10);
/// The pauses between the attempts of a restart; about a minute in all.
const RESTART_PAUSES_MS: [u64; 9] = [50, 200, 500, 1_000, 2_000, 4_000, 8_000, 15_000, 30_000];

/// What the process does after an agent has stopped.
#[derive(Debug)]
enum Next {
    /// Exits with this code.
    Exit(u8),
    /// Starts another agent, which takes over the DNS sockets and their queries.
    Restart(Handover),
}

/// Runs an agent until it exits, and reports its state to systemd if `NOTIFY_SOCKET` is set.
///
/// # Errors
/// When the agent cannot start; nothing is left running then.
pub async fn run(
    mut config: Config,
    directory: Directory,
    reload: Reloader,
) -> Result<u8, AgentError> {
    let mut signals = Signals::new()?;
    let reload = Arc::new(reload);
    let manager = Manager::of_process();
    let Some(mut agent) = start(&config, &directory, Handover::default(), &mut signals).await?
    else {
        return Ok(1);
    };
    loop {
        let running =
            quorate_base::telemetry::wording("Quorate agent running!", "Consul agent running!");
        info!(target: "agent", "{running}");
        let handover = match supervise(agent, &mut config, &reload, &manager, &mut signals).await {
            Next::Restart(handover) => handover,
            Next::Exit(code) => {
                info!(target: "agent", code, "exit code");
                return Ok(code);
            }
        };
        tokio::select! {
            picked = Box::pin(pick_address(&mut config, &directory, &Real)) => picked?,
            () = signals.any() => return Ok(1),
        }
        match restart(&config, &directory, handover, &mut signals).await? {
            Some(next) => agent = next,
            None => return Ok(1),
        }
    }
}

/// Leaves the cause in the unit's status, where `systemctl status` shows it.
pub fn report_failed_start(error: &str) {
    Manager::of_process().waiting(error);
}

/// Waits until the interfaces that the settings name have addresses, as a VPN has some time after
/// the boot, or until only optional ones are still missing after [`OPTIONAL_INTERFACE_WAIT`]. Tells
/// `report` and the service manager what is missing. Returns `false` after a signal.
pub async fn await_interfaces(
    settings: &Unchecked,
    mut report: impl FnMut(&str),
) -> Result<bool, AgentError> {
    /// An interface often gets its IPv6 address first. That address cannot be bound while the kernel
    /// checks it for duplicates, and a template prefers the IPv4 address that DHCP brings next.
    const IPV4_GRACE: Duration = Duration::from_secs(10);
    if settings.missing_interface().is_none() {
        return Ok(true);
    }
    let mut signals = Signals::new()?;
    let manager = Manager::of_process();
    let mut reported = String::new();
    let began = tokio::time::Instant::now();
    let mut last_missed = began;
    loop {
        if let Some(missing) = settings.missing_interface() {
            if missing.is_optional && began.elapsed() >= OPTIONAL_INTERFACE_WAIT {
                report("Starting without that interface, and restarting once it has an address");
                return Ok(true);
            }
            last_missed = tokio::time::Instant::now();
            let line = format!("Waiting for an interface: {}", missing.description);
            if line != reported {
                report(&line);
                manager.waiting(&line);
                reported = line;
            }
        } else if !settings.selects_ipv6() || last_missed.elapsed() >= IPV4_GRACE {
            return Ok(true);
        }
        if tokio::time::timeout(POLL_INTERVAL, signals.any())
            .await
            .is_ok()
        {
            return Ok(false);
        }
    }
}

/// Waits until the agent has an address to advertise, and can listen on those of its settings.
/// Returns `false` after a signal.
pub async fn await_address(config: &mut Config, directory: &Directory) -> Result<bool, AgentError> {
    let waiting = async {
        Box::pin(pick_address(config, directory, &Real)).await?;
        await_duplicate_check(config).await;
        Ok(true)
    };
    // The handlers are installed only if there is a wait. Until then, a signal ends the process.
    let interrupted = async {
        Signals::new()?.any().await;
        Ok(false)
    };
    tokio::select! {
        biased;
        result = waiting => result,
        result = interrupted => result,
    }
}

/// Sets `advertise_addr` if no setting names it. With join sources it keeps trying, because their
/// answer or the machine's routes may change.
pub async fn pick_address(
    config: &mut Config,
    directory: &Directory,
    cards: &dyn Cards,
) -> Result<(), AgentError> {
    if !config.picks_address {
        return Ok(());
    }
    let sources = Sources::parse(config)?;
    let lookup = Lookup::new(directory.clone(), config.mode, config.ports.serf_lan);
    let mut backoff = ExponentialBackoff::new(POLL_INTERVAL, config.retry_interval);
    let mut reported = String::new();
    let choice = loop {
        let interfaces = cards.interfaces();
        let machine = address::machine(config, &sources, &interfaces);
        let why = match address::choose(&machine, &sources, &lookup, cards).await {
            Ok(choice) => break choice,
            Err(why) if machine.has_join_sources => why,
            Err(why) => return Err(AgentError::Refused(why)),
        };
        let pause = backoff.next_pause().mul_f64(rand::random_range(0.5..1.0));
        if why != reported {
            warn!(target: "agent", error = why, "waiting for an address to advertise");
            Manager::of_process().waiting(&why);
            reported = why;
        }
        let began = tokio::time::Instant::now();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if began.elapsed() >= pause || cards.interfaces() != interfaces {
                break;
            }
        }
    };
    // The join follows at once, so a second card costs a client no second call.
    if config.mode == Mode::Client {
        sources
            .configured()
            .for_each(|source| lookup.reuse(source, Duration::MAX));
    }
    if choice.ip != config.advertise_addr {
        info!(target: "agent", addr = %choice.ip, reason = choice.reason, "picked the address to advertise");
        config.advertise_addr = choice.ip;
    }
    Ok(())
}

/// The kernel lists a new IPv6 address at once, but lets nobody bind it while it checks whether
/// another machine has the same one.
async fn await_duplicate_check(config: &Config) {
    let is_withheld = |ip: &IpAddr| match ip {
        // A link-local address can never be bound without its interface.
        IpAddr::V6(v6) => !v6.is_unicast_link_local() && Real.addresses().contains(ip),
        IpAddr::V4(_) => false,
    };
    let Some(ip) = unbindable(config).find(is_withheld) else {
        return;
    };
    let why = format!("the kernel has not confirmed that {ip} is unique in its network");
    warn!(target: "agent", error = why, "waiting for an address to listen on");
    Manager::of_process().waiting(&why);
    while unbindable(config).any(|ip| is_withheld(&ip)) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns `None` if a signal ends a start with `secret_command`, which may take a minute. Other
/// starts finish first, so that the agent can leave.
async fn start(
    config: &Config,
    directory: &Directory,
    handover: Handover,
    signals: &mut Signals,
) -> Result<Option<Agent>, AgentError> {
    let (directory, own) = (directory.clone(), config.clone());
    tokio::select! {
        agent = super::start::taking_over(Arc::new(Real), directory, own, handover) => agent.map(Some),
        () = signals.any(), if !config.secret.command.0.is_empty() => {
            info!(target: "agent", "caught a signal during the start, exiting");
            Ok(None)
        }
    }
}

/// Starts the agent again, once the stopped one has released its locks and ports. Work that cannot
/// be cancelled, such as an fsync, holds them until it ends. Returns `None` if a signal comes first.
async fn restart(
    config: &Config,
    directory: &Directory,
    handover: Handover,
    signals: &mut Signals,
) -> Result<Option<Agent>, AgentError> {
    for pause in RESTART_PAUSES_MS.map(Duration::from_millis) {
        match start(config, directory, handover.clone(), signals).await {
            Err(error) if is_in_use(&error) => {
                warn!(target: "agent", "data directory or a port is still in use, will retry");
            }
            started => return started,
        }
        if tokio::time::timeout(pause, signals.any()).await.is_ok() {
            info!(target: "agent", "caught a signal during the restart, exiting");
            return Ok(None);
        }
    }
    start(config, directory, handover, signals).await
}

/// Whether the data directory or the raft log is locked, or a port is taken.
fn is_in_use(error: &AgentError) -> bool {
    matches!(error, AgentError::DataDir(DataDirError::Locked { .. }))
        || is_caused_by(error, &[ErrorKind::WouldBlock, ErrorKind::AddrInUse])
}

/// Handles signals and reload requests while the agent runs.
///
/// If the agent must be restarted, `config` holds the most recently loaded settings afterwards.
#[expect(
    clippy::cognitive_complexity,
    reason = "one branch for each way to end"
)]
async fn supervise(
    mut agent: Agent,
    config: &mut Config,
    reload: &Arc<Reloader>,
    manager: &Manager,
    signals: &mut Signals,
) -> Next {
    let leaves_on_term = config.leave_on_terminate;
    let leaves_on_interrupt = !config.skip_leave_on_interrupt;
    let settings = agent.settings();
    let mut reload_requests = agent.reload_requests();
    let reloading = handle_reloads(
        &settings,
        reload,
        manager,
        &mut reload_requests,
        &mut signals.hangup,
    );
    manager.started();
    let updating = manager.keep_updated(agent.why.clone());
    let with_network = settings_with_network(settings.now(), reload);
    let moving = settings_after_move(settings.now(), agent.why.warnings.clone(), reload);
    let code = tokio::select! {
        end = agent.ended() => {
            match &end {
                End::Left => manager.stopping("left the cluster"),
                End::Failed(why) => manager.stopping(why),
                _ => {}
            }
            // The next start looks up again whether a rule has given another name.
            let name = config.node_name.clone();
            config.clone_from(&settings.now());
            config.node_name = name;
            return finish(agent, end).await;
        }
        next = with_network => {
            *config = *next;
            return finish(agent, End::Restart).await;
        }
        // Without a data directory, a restart would lose everything.
        mut next = moving, if config.data_dir.is_some() => {
            // A new lease may also bring a new host name.
            next.node_name.clone_from(&config.node_name);
            *config = *next;
            return finish(agent, End::Restart).await;
        }
        () = reloading => 1,
        () = updating => 1,
        () = point_to_metrics(&mut signals.user) => 1,
        _ = signals.terminate.recv() => {
            manager.stopping("terminated");
            let leaves = leaves_on_term || agent.machine.is_ending();
            stop(agent, "terminated", leaves, signals).await
        }
        _ = signals.interrupt.recv() => {
            manager.stopping("interrupt");
            stop(agent, "interrupt", leaves_on_interrupt, signals).await
        }
        _ = signals.restart.recv() => {
            manager.stopping("restarting");
            let leaves = agent.machine.is_ending();
            stop(agent, "alarm", leaves, signals).await
        }
    };
    Next::Exit(code)
}

/// An agent that starts before the network advertises loopback or another address than in its last
/// run, or does not listen on an interface that its settings name. This returns the new settings
/// once the machine has the missing address.
async fn settings_with_network(running: Arc<Config>, reload: &Arc<Reloader>) -> Box<Config> {
    let lacks_network = running.bind_addr.is_unspecified() && running.advertise_addr.is_loopback();
    let late = address::kept(&running).filter(|kept| kept.ip != running.advertise_addr);
    if !lacks_network && !running.lacks_interface && late.is_none() {
        return std::future::pending().await;
    }
    let mut tried = Vec::new();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let mut addresses = Real.addresses();
        addresses.retain(|addr| !addr.is_loopback());
        if addresses == tried {
            continue;
        }
        let all = address::local_addresses();
        let is_back = late.as_ref().and_then(|late| late.find_in(&all));
        let is_back = is_back.is_some_and(|back| back.ip != running.advertise_addr);
        let reload = Arc::clone(reload);
        if let Some(Ok(next)) = run_blocking(move || (reload.load)().map(Box::new)).await
            && (is_back
                || lacks_network && !next.advertise_addr.is_loopback()
                || running.lacks_interface && !next.lacks_interface)
        {
            if !can_listen(&next) {
                continue;
            }
            info!(target: "agent", "the network has come up");
            return next;
        }
        tried = addresses;
    }
}

/// Answers SIGUSR1, on which Consul prints its metrics. Never returns.
async fn point_to_metrics(signal: &mut Signal) {
    while signal.recv().await.is_some() {
        info!(target: "agent", "caught SIGUSR1; the metrics are at /v1/agent/metrics");
    }
    std::future::pending::<()>().await;
}

/// Reloads the settings on each SIGHUP and each reload request. Queued requests share one reload.
/// Never returns.
async fn handle_reloads(
    settings: &Arc<Settings>,
    reload: &Arc<Reloader>,
    manager: &Manager,
    reload_requests: &mut mpsc::Receiver<ReloadRequest>,
    hangup: &mut Signal,
) {
    loop {
        let mut waiting = Vec::new();
        tokio::select! {
            Some(()) = hangup.recv() => {
                info!(target: "agent", signal = "hangup", "caught");
            }
            1.. = reload_requests.recv_many(&mut waiting, RELOAD_QUEUE_MAX) => {}
            else => return std::future::pending().await,
        }
        manager.reloading();
        let done = reload_in_background(settings, reload).await;
        manager.reloaded();
        if waiting.is_empty() {
            outcome::store(&done.clone().and_then(|()| settings.all_applied()));
        }
        for request in waiting {
            // Ignore a send error: the requester may have stopped waiting for the result.
            drop(request.send(done.clone()));
        }
    }
}

/// Reloads on a blocking thread, so that slow file I/O does not delay signal handling.
async fn reload_in_background(
    settings: &Arc<Settings>,
    reload: &Arc<Reloader>,
) -> Result<(), String> {
    let (settings, reload) = (Arc::clone(settings), Arc::clone(reload));
    let done = run_blocking(move || settings.reload(&reload)).await;
    done.unwrap_or_else(|| Err("the agent is shutting down".to_owned()))
}

/// The signals that an agent handles.
struct Signals {
    terminate: Signal,
    interrupt: Signal,
    /// SIGALRM, with which the shipped units announce a restart. The agent stays a member, so that
    /// its sessions and services last. Consul's conventions give every usual signal another meaning.
    restart: Signal,
    hangup: Signal,
    user: Signal,
}

impl Signals {
    fn new() -> Result<Self, AgentError> {
        let open = |kind| signal(kind).map_err(AgentError::Signals);
        // A handler outlives its listener, so this ignores the signal, as Consul does.
        drop(open(SignalKind::user_defined2())?);
        Ok(Self {
            terminate: open(SignalKind::terminate())?,
            interrupt: open(SignalKind::interrupt())?,
            restart: open(SignalKind::alarm())?,
            hangup: open(SignalKind::hangup())?,
            user: open(SignalKind::user_defined1())?,
        })
    }

    async fn any(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
            _ = self.restart.recv() => {}
        }
    }
}

/// Shuts down an agent that has left the cluster, failed, or asked for a restart.
async fn finish(agent: Agent, end: End) -> Next {
    let next = match end {
        End::Left => {
            info!(target: "agent", "left the cluster");
            Next::Exit(0)
        }
        End::Failed(why) => {
            error!(target: "agent", error = %why, "agent failed");
            Next::Exit(1)
        }
        _restart => {
            info!(target: "agent", "restarting");
            Next::Restart(agent.dns_handover.clone())
        }
    };
    agent.stop().await;
    next
}

/// Stops the agent after a signal and returns the exit code. As in Consul, the code is 0 if the
/// agent left the cluster gracefully, and 1 otherwise.
async fn stop(agent: Agent, name: &str, leaves: bool, signals: &mut Signals) -> u8 {
    info!(target: "agent", signal = name, "caught");
    if !leaves {
        info!(target: "agent", "graceful shutdown disabled, exiting");
        agent.stop().await;
        return 1;
    }
    info!(target: "agent", "gracefully shutting down agent...");
    let left = leave(&agent, signals).await;
    agent.stop().await;
    match left {
        Ok(()) => {
            info!(target: "agent", "graceful exit completed");
            0
        }
        Err(why) => {
            error!(target: "agent", error = %why, "error on leave");
            1
        }
    }
}

/// Leaves the cluster gracefully. Gives up after `LEAVE_TIMEOUT`, or if another signal arrives.
async fn leave(agent: &Agent, signals: &mut Signals) -> Result<(), String> {
    let node = agent.backend();
    tokio::select! {
        left = tokio::time::timeout(LEAVE_TIMEOUT, node.leave(false)) => match left {
            Ok(left) => left.map(drop).map_err(|error| error.to_string()),
            Err(_elapsed) => Err("timeout on graceful leave, exiting".to_owned()),
        },
        () = signals.any() => Err("caught second signal, exiting".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Mutex, mpsc};

    use futures_util::FutureExt;
    use hickory_proto::rr::RecordType;
    use quorate_config::testing::dev_config;

    #[test]
    fn service_managers_wait_for_the_leave_and_the_last_backup() {
        let needed = LEAVE_TIMEOUT + quorate_recovery::BACKUP_TIMEOUT;
        let (unit, pod) = ("TimeoutStopSec=", "terminationGracePeriodSeconds: ");
        for (file, key) in [
            ("debian/quorate.service", unit),
            ("quorate-server.service", unit),
            ("container/kubernetes.yaml", pod),
            ("helm/templates/_helpers.tpl", pod),
        ] {
            let path = format!("{}/../../config/{file}", env!("CARGO_MANIFEST_DIR"));
            let text = std::fs::read_to_string(path).unwrap();
            let seconds = text.lines().find_map(|line| line.trim().strip_prefix(key));
            assert!(
                seconds.unwrap().parse::<u64>().unwrap() > needed.as_secs(),
                "{file}"
            );
        }
    }

    use super::*;
    use crate::tests::dns::question;

    /// Longer than anything here takes on a busy machine.
    const TIMEOUT: Duration = Duration::from_secs(30);

    /// Two gossip keys.
    const OLD: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";
    const NEW: &str = "ZmVkY2JhOTg3NjU0MzIxMA==";

    fn settings(rack: &str, key: &str) -> Config {
        let meta = format!("--node-meta=rack:{rack}");
        let key = format!("--encrypt={key}");
        dev_config(&["--http-port=-1", "--dns-port=-1", &meta, &key])
    }

    #[tokio::test]
    async fn restart_uses_reloaded_settings() {
        let mut config = settings("a", OLD);
        let agent = Agent::start(config.clone()).await.unwrap();
        let reload = Arc::new(Reloader {
            load: Box::new(|| {
                let mut next = settings("b", NEW);
                next.dns.use_cache = true;
                Ok(next)
            }),
            set_log_level: Box::new(|_| {}),
        });
        agent.settings().reload(&reload).unwrap();
        agent.cluster.tasks.end_agent(End::Restart);
        let (manager, mut signals) = (Manager::of_process(), Signals::new().unwrap());
        let next = supervise(agent, &mut config, &reload, &manager, &mut signals).await;
        assert!(matches!(next, Next::Restart(_)));
        assert_eq!(config.node_meta["rack"], "b");
        assert!(config.dns.use_cache);
        assert_eq!(config.encrypt, settings("b", NEW).encrypt);
    }

    #[tokio::test]
    async fn dns_query_during_a_restart_is_answered_by_the_next_agent() {
        let config = dev_config(&["--http-port=-1", "--dns-port=auto"]);
        let agent = Agent::start(config.clone()).await.unwrap();
        let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
        socket.connect(agent.dns_addr().unwrap()).await.unwrap();
        let Next::Restart(handover) = finish(agent, End::Restart).await else {
            panic!("the process would exit");
        };
        let query = question("0a000004.addr.dc1.consul.", RecordType::A);
        socket.send(&query).await.unwrap();

        let directory = Directory::new(quorate_discovery::Io::real());
        let mut signals = Signals::new().unwrap();
        let next = restart(&config, &directory, handover, &mut signals).await;
        let next = next.unwrap().unwrap();
        let mut answer = [0; 512];
        let length = socket.recv(&mut answer).await.unwrap();
        assert!(answer[..length].ends_with(&[10, 0, 0, 4]));

        let addr = next.dns_addr().unwrap();
        next.stop().await;
        tokio::net::UdpSocket::bind(addr).await.unwrap();
    }

    #[tokio::test]
    async fn taken_port_counts_as_in_use_but_a_foreign_address_does_not() {
        let taken = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let mut config = settings("a", OLD);
        config.ports.serf_lan = taken.local_addr().unwrap().port();
        assert!(is_in_use(&Agent::start(config.clone()).await.unwrap_err()));
        config.bind_addr = [192, 0, 2, 1].into();
        assert!(!is_in_use(&Agent::start(config).await.unwrap_err()));
    }

    #[tokio::test]
    async fn hung_reload_does_not_block_runtime() {
        let agent = Agent::start(settings("a", OLD)).await.unwrap();
        let (go_on, hangs) = mpsc::channel();
        let hangs = Mutex::new(hangs);
        let reload = Arc::new(Reloader {
            load: Box::new(move || {
                let ended = hangs.lock().unwrap().recv_timeout(TIMEOUT);
                ended.map_err(|error| error.to_string())?;
                Ok(settings("b", OLD))
            }),
            set_log_level: Box::new(|_| {}),
        });
        let settings = agent.settings();
        let reading = reload_in_background(&settings, &reload);
        let (read, ()) = tokio::join!(reading, async { go_on.send(()).unwrap() });
        assert_eq!(read, Ok(()));
        agent.stop().await;
    }

    #[tokio::test]
    async fn full_reload_queue_reports_busy() {
        let mut agent = Agent::start(settings("a", OLD)).await.unwrap();
        let (settings, reload_requests) = (agent.settings(), agent.reload_requests());
        let mut waiting: Vec<_> = (0..RELOAD_QUEUE_MAX)
            .map(|_| Box::pin(settings.request_reload()))
            .collect();
        for request in &mut waiting {
            assert_eq!(request.now_or_never(), None);
        }
        let told = |told: Option<Result<(), String>>| told.unwrap().unwrap_err();
        let busy = told(settings.request_reload().now_or_never());
        assert!(busy.starts_with("busy"), "{busy}");
        drop(reload_requests);
        let nobody = told(settings.request_reload().now_or_never());
        assert!(nobody.contains("does not reload"), "{nobody}");
        agent.stop().await;
    }
}
