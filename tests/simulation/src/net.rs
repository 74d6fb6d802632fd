//! A simulated network. Datagrams may be delayed, lost or duplicated. Streams are ordered and
//! retransmit. Links can be cut in one or both directions.
//!
//! Time advances in ticks. Nothing arrives in the tick in which it was sent, so computers can run
//! sequentially within a tick without violating causality.

mod dial;
mod stream;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Waker;

use rand::RngExt as _;
use rand::rngs::StdRng;

use crate::cloud::Quota;
use crate::discovery::Lookups;
use dial::Dialling;
use stream::Pipe;
pub use stream::SimStream;

/// Length of a tick in milliseconds, and the shortest time that anything is on the wire.
pub const TICK_MS: u64 = 5;
/// The port of requests and raft between agents.
const SERVER_PORT: u16 = 8300;
/// The queue limit per port. Further datagrams are dropped, as with a full socket buffer.
const DATAGRAMS_MAX: usize = 512;

/// The simulated network. Clones share state.
#[derive(Clone)]
pub struct Net(Arc<Mutex<Inner>>);

/// The traffic that a cut link blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum What {
    /// Everything.
    All,
    /// Streams to and from port 8300.
    Rpc,
}

/// Network conditions: loss, duplication and latency.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Weather {
    /// Share of datagrams that are lost, and of segments that have to be sent again.
    pub loss: f64,
    /// Share of datagrams that arrive twice.
    pub doubled: f64,
    /// Longest time on the wire, in milliseconds.
    pub slowest_ms: u64,
}

impl Weather {
    /// A good network.
    pub const CALM: Self = Self {
        loss: 0.0,
        doubled: 0.0,
        slowest_ms: 6,
    };

    /// Whether packets get through on time.
    pub fn is_calm(self) -> bool {
        self == Self::CALM
    }

    /// Whether gossip must find no false failures. The manual has measured that for 10 % loss.
    pub fn is_tolerable(self) -> bool {
        self.loss <= 0.1 && self.slowest_ms <= 30
    }

    fn worse(self, other: Self) -> Self {
        Self {
            loss: self.loss.max(other.loss),
            doubled: self.doubled.max(other.doubled),
            slowest_ms: self.slowest_ms.max(other.slowest_ms),
        }
    }
}

struct Inner {
    now: u64,
    sequence: u64,
    rng: StdRng,
    weather: Weather,
    /// The addresses whose own links are worse than that.
    bad_links: BTreeMap<IpAddr, Weather>,
    cuts: BTreeSet<(IpAddr, IpAddr, What)>,
    /// The addresses of suspended computers, whose kernels answer nothing.
    suspended: BTreeSet<IpAddr>,
    /// Until when the cloud's API refuses all calls.
    throttled_until: u64,
    quota: Quota,
    lookups: Lookups,
    /// How many connections a server port may hold.
    connections_max: usize,
    events: BTreeMap<(u64, u64), Event>,
    ports: BTreeMap<SocketAddr, Port>,
    listeners: BTreeMap<SocketAddr, Listening>,
    pipes: BTreeMap<u64, Pipe>,
    next_pipe: u64,
    dials: BTreeMap<u64, Dialling>,
    /// For each address, whether it has power, and a counter that grows with each power change.
    lives: BTreeMap<IpAddr, (bool, u64)>,
    views: BTreeMap<IpAddr, Vec<IpAddr>>,
    next_port: u16,
    /// What the way between two /16 networks adds, in milliseconds.
    distance_ms: u64,
    /// The bytes that each address has sent to other /16 networks.
    sent_far: BTreeMap<IpAddr, u64>,
}

enum Event {
    Datagram {
        from: SocketAddr,
        to: SocketAddr,
        bytes: Vec<u8>,
    },
    Segment(u64),
    Syn(u64),
}

#[derive(Default)]
struct Port {
    queue: VecDeque<(SocketAddr, Vec<u8>)>,
    waker: Option<Waker>,
}

#[derive(Default)]
struct Listening {
    queue: VecDeque<(SimStream, SocketAddr)>,
    waker: Option<Waker>,
}

impl fmt::Debug for Net {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("network")
    }
}

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}

impl Net {
    /// Creates an empty, fault-free network.
    pub fn new(rng: StdRng) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            now: 0,
            sequence: 0,
            rng,
            weather: Weather::CALM,
            bad_links: BTreeMap::new(),
            cuts: BTreeSet::new(),
            suspended: BTreeSet::new(),
            throttled_until: 0,
            quota: Quota::default(),
            lookups: Lookups::default(),
            connections_max: usize::MAX,
            events: BTreeMap::new(),
            ports: BTreeMap::new(),
            listeners: BTreeMap::new(),
            pipes: BTreeMap::new(),
            next_pipe: 0,
            dials: BTreeMap::new(),
            lives: BTreeMap::new(),
            views: BTreeMap::new(),
            next_port: 40_000,
            distance_ms: 0,
            sent_far: BTreeMap::new(),
        })))
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap()
    }

    /// Milliseconds since the beginning.
    pub fn now(&self) -> u64 {
        self.inner().now
    }

    /// Advances the clock to `now` and delivers everything that is due.
    pub fn advance(&self, now: u64) {
        let mut inner = self.inner();
        inner.now = now;
        while let Some(entry) = inner.events.first_entry() {
            if entry.key().0 > now {
                return;
            }
            match entry.remove() {
                Event::Datagram { from, to, bytes } => inner.deliver(from, to, bytes),
                Event::Segment(pipe) => inner.segment(pipe),
                Event::Syn(dial) => Inner::syn(self, &mut inner, dial),
            }
        }
    }

    /// Sets the network conditions.
    pub fn set_weather(&self, weather: Weather) {
        self.inner().weather = weather;
    }

    /// Sets the additional latency between two /16 networks, each way.
    pub fn set_distance(&self, ms: u64) {
        self.inner().distance_ms = ms;
    }

    /// The most bytes that one address has sent to other /16 networks since the last call.
    pub fn take_most_sent_far(&self) -> u64 {
        let sent = std::mem::take(&mut self.inner().sent_far);
        sent.into_values().max().unwrap_or(0)
    }

    /// Blocks traffic from one address to another.
    pub fn cut(&self, from: IpAddr, to: IpAddr, what: What) {
        self.inner().cuts.insert((from, to, what));
    }

    /// Sets the conditions of one computer's link.
    pub fn set_link(&self, ip: IpAddr, weather: Weather) {
        self.inner().bad_links.insert(ip, weather);
    }

    /// Restores all cut and bad links.
    pub fn heal(&self) {
        let mut inner = self.inner();
        inner.cuts.clear();
        inner.bad_links.clear();
    }

    /// The conditions for the packets of one address, where no link is cut.
    pub fn weather_at(&self, ip: IpAddr) -> Weather {
        self.inner().weather_between(ip, ip)
    }

    /// Whether everything is blocked between two addresses, in both directions.
    pub fn is_severed(&self, one: IpAddr, other: IpAddr) -> bool {
        let cuts = &self.inner().cuts;
        cuts.contains(&(one, other, What::All)) && cuts.contains(&(other, one, What::All))
    }

    /// Whether nothing is blocked between two addresses, in either direction.
    pub fn is_linked(&self, one: IpAddr, other: IpAddr) -> bool {
        let inner = self.inner();
        let (one, other) = ((one, SERVER_PORT).into(), (other, SERVER_PORT).into());
        !inner.is_cut(one, other) && !inner.is_cut(other, one)
    }

    /// Sets whether the computer at an address is suspended.
    pub fn set_suspended(&self, ip: IpAddr, is_suspended: bool) {
        let mut inner = self.inner();
        inner.suspended.remove(&ip);
        inner.suspended.extend(is_suspended.then_some(ip));
    }

    /// Makes the cloud's API refuse all calls until a time.
    pub fn throttle(&self, until: u64) {
        self.inner().throttled_until = until;
    }

    /// Whether the cloud's API refuses calls.
    pub fn is_throttled(&self) -> bool {
        let inner = self.inner();
        inner.now < inner.throttled_until || inner.quota.is_spent(inner.now)
    }

    /// Reads or changes the quota of the cloud's API.
    pub fn quota<T>(&self, work: impl FnOnce(&mut Quota) -> T) -> T {
        work(&mut self.inner().quota)
    }

    /// Reads or changes how DNS and the cloud's API behave.
    pub fn lookups<T>(&self, with: impl FnOnce(&mut Lookups) -> T) -> T {
        with(&mut self.inner().lookups)
    }

    /// Limits the server ports that are opened from now on.
    pub fn set_connections_max(&self, count: usize) {
        self.inner().connections_max = count;
    }

    /// How many connections a server port may hold.
    pub fn connections_max(&self) -> usize {
        self.inner().connections_max
    }

    /// Powers an address on. Its earlier connections are no longer valid.
    pub fn power_on(&self, ip: IpAddr) {
        let mut inner = self.inner();
        let life = inner.lives.get(&ip).map_or(0, |(_, life)| *life);
        inner.lives.insert(ip, (true, life + 1));
    }

    /// Powers an address off without notifying its peers.
    pub fn power_off(&self, ip: IpAddr) {
        let mut inner = self.inner();
        let life = inner.lives.get(&ip).map_or(0, |(_, life)| *life);
        inner.lives.insert(ip, (false, life + 1));
        inner.ports.retain(|addr, _| addr.ip() != ip);
        let all = std::mem::take(&mut inner.listeners);
        let (gone, kept) = all.into_iter().partition(|(addr, _)| addr.ip() == ip);
        inner.listeners = kept;
        drop(inner);
        // Dropping unaccepted streams locks the network, so do it after releasing the lock.
        drop::<BTreeMap<SocketAddr, Listening>>(gone);
    }

    /// Sets what the servers' DNS name resolves to for the computer at `at`.
    pub fn set_view(&self, at: IpAddr, servers: Vec<IpAddr>) {
        self.inner().views.insert(at, servers);
    }

    /// What the DNS name of the servers resolves to at an address.
    pub fn view(&self, at: IpAddr) -> Vec<IpAddr> {
        self.inner().views.get(&at).cloned().unwrap_or_default()
    }

    /// Opens a port for datagrams; false if it is in use.
    pub fn open_port(&self, addr: SocketAddr) -> bool {
        let mut inner = self.inner();
        if inner.ports.contains_key(&addr) {
            return false;
        }
        inner.ports.insert(addr, Port::default());
        true
    }

    /// Closes a port for datagrams.
    pub fn close_port(&self, addr: SocketAddr) {
        self.inner().ports.remove(&addr);
    }

    /// Sends a datagram.
    pub fn send(&self, from: SocketAddr, to: SocketAddr, bytes: &[u8]) {
        let mut inner = self.inner();
        let weather = inner.weather_between(from.ip(), to.ip());
        if inner.is_cut(from, to) || inner.rng.random_bool(weather.loss) {
            return;
        }
        let copies = 1 + u8::from(inner.rng.random_bool(weather.doubled));
        for _ in 0..copies {
            let due = inner.arrival(weather) + inner.travel(from, to, bytes.len());
            let bytes = bytes.to_vec();
            inner.schedule(due, Event::Datagram { from, to, bytes });
        }
    }

    /// Returns the next datagram, or registers the waker if there is none.
    pub fn receive(&self, at: SocketAddr, waker: &Waker) -> Option<(SocketAddr, Vec<u8>)> {
        let mut inner = self.inner();
        let port = inner.ports.get_mut(&at)?;
        let found = port.queue.pop_front();
        if found.is_none() {
            port.waker = Some(waker.clone());
        }
        found
    }

    /// Listens for streams; false if the address is in use.
    pub fn listen(&self, addr: SocketAddr) -> bool {
        let mut inner = self.inner();
        if inner.listeners.contains_key(&addr) {
            return false;
        }
        inner.listeners.insert(addr, Listening::default());
        true
    }

    /// Stops listening; streams that nobody accepted are closed.
    pub fn stop_listening(&self, addr: SocketAddr) {
        let closed = self.inner().listeners.remove(&addr);
        drop(closed);
    }

    /// Accepts a pending connection, or registers the waker if there is none.
    pub fn accept(&self, at: SocketAddr, waker: &Waker) -> Option<(SimStream, SocketAddr)> {
        let mut inner = self.inner();
        let listening = inner.listeners.get_mut(&at)?;
        let found = listening.queue.pop_front();
        if found.is_none() {
            listening.waker = Some(waker.clone());
        }
        found
    }
}

impl Inner {
    fn is_up(&self, ip: IpAddr) -> bool {
        self.lives.get(&ip).is_some_and(|(is_up, _)| *is_up)
    }

    fn life(&self, ip: IpAddr) -> u64 {
        self.lives.get(&ip).map_or(0, |(_, life)| *life)
    }

    fn is_cut(&self, from: SocketAddr, to: SocketAddr) -> bool {
        let is_rpc = from.port() == SERVER_PORT || to.port() == SERVER_PORT;
        let cut = |what| self.cuts.contains(&(from.ip(), to.ip(), what));
        cut(What::All) || (is_rpc && cut(What::Rpc)) || self.suspended.contains(&to.ip())
    }

    fn weather_between(&self, from: IpAddr, to: IpAddr) -> Weather {
        let links = [from, to]
            .into_iter()
            .filter_map(|ip| self.bad_links.get(&ip));
        links.copied().fold(self.weather, Weather::worse)
    }

    /// When something that is sent now arrives.
    fn arrival(&mut self, weather: Weather) -> u64 {
        self.now + TICK_MS + self.rng.random_range(0..=weather.slowest_ms)
    }

    /// Counts bytes that leave their /16 network, and returns how much longer they take.
    fn travel(&mut self, from: SocketAddr, to: SocketAddr, bytes: usize) -> u64 {
        match (from.ip(), to.ip()) {
            (IpAddr::V4(one), IpAddr::V4(other)) if one.octets()[..2] != other.octets()[..2] => {
                *self.sent_far.entry(from.ip()).or_default() += bytes as u64;
                self.distance_ms
            }
            _ => 0,
        }
    }

    fn schedule(&mut self, due: u64, event: Event) {
        self.sequence += 1;
        self.events.insert((due, self.sequence), event);
    }

    fn deliver(&mut self, from: SocketAddr, to: SocketAddr, bytes: Vec<u8>) {
        if let Some(port) = self.ports.get_mut(&to)
            && port.queue.len() < DATAGRAMS_MAX
        {
            port.queue.push_back((from, bytes));
            wake(&mut port.waker);
        }
    }
}
