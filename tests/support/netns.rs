//! Hosts in network namespaces. Each is connected to a switch, and the connection can be cut in one
//! direction.
//!
//! A second network connects the test with every host's API, so that cuts do not affect the test
//! itself. The machine's own namespace is not changed. It needs root and `ip`, but no special
//! kernel modules: a cut sends packets to a MAC address that no host has.

use std::net::Ipv4Addr;
use std::process::{Command, Stdio};

/// The variable with the name of the network, for the test that runs inside it.
const NET: &str = "QUORATE_NETNS_NET";
/// A MAC address that no host has.
const NOBODY: &str = "02:00:00:00:de:ad";
/// An IP address that no host has, and the routing table for it.
const NOWHERE: &str = "10.77.0.250";
const TABLE: &str = "77";

/// A network of hosts. Dropping the value that created it removes the network.
#[derive(Debug)]
pub(crate) struct Net {
    name: String,
    hosts: u8,
    is_maker: bool,
}

impl Net {
    /// Called first by an ignored test, with its own module and name. Makes a network, runs the
    /// test again inside it, and returns `None` when that run has passed. In that run, returns the
    /// network.
    pub(crate) fn enter(module: &str, name: &str, hosts: u8) -> Option<Self> {
        if let Ok(name) = std::env::var(NET) {
            return Some(Self {
                name,
                hosts,
                is_maker: false,
            });
        }
        let test = format!("{}::{name}", module.split_once("::").unwrap().1);
        let net = Self::make(&test, hosts);
        let output = Command::new(ip())
            .args(["netns", "exec", &net.namespace("ctl")])
            .arg(std::env::current_exe().unwrap())
            .args([&test, "--exact", "--ignored", "--nocapture"])
            .env(NET, &net.name)
            .stderr(Stdio::inherit())
            .output()
            .unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        println!("{printed}");
        // A wrong name would select no test, and still exit with 0.
        assert!(
            printed.contains("test result: ok. 1 passed"),
            "{test} failed inside its network"
        );
        None
    }

    fn make(test: &str, hosts: u8) -> Self {
        // Derive the name from both the test and the process, so that parallel runs do not collide.
        let sum = test.bytes().fold(0_u32, |sum, byte| {
            sum.wrapping_mul(31).wrapping_add(byte.into())
        });
        let net = Self {
            name: format!("qn{}-{:x}", std::process::id(), sum % 0x1000),
            hosts,
            is_maker: true,
        };
        for role in ["sw", "ctl"] {
            net.ip(&["netns", "add", &net.namespace(role)]);
        }
        let (switch, control) = (net.namespace("sw"), net.namespace("ctl"));
        net.ip(&["-n", &switch, "link", "add", "br0", "type", "bridge"]);
        net.ip(&["-n", &switch, "link", "set", "br0", "up"]);
        net.ip(&["-n", &control, "link", "add", "br0", "type", "bridge"]);
        net.ip(&[
            "-n",
            &control,
            "addr",
            "add",
            "192.168.77.254/24",
            "dev",
            "br0",
        ]);
        net.ip(&["-n", &control, "link", "set", "br0", "up"]);
        net.ip(&["-n", &control, "link", "set", "lo", "up"]);
        for n in 1..=hosts {
            net.add_host(n);
        }
        net
    }

    fn add_host(&self, n: u8) {
        let host = self.host(n);
        self.ip(&["netns", "add", &host]);
        self.ip(&["-n", &host, "link", "set", "lo", "up"]);
        let cables = [
            ("eth0", "sw", format!("{}/24", Self::addr(n))),
            ("eth1", "ctl", format!("{}/24", Self::api(n))),
        ];
        for (device, role, addr) in cables {
            let (peer, switch) = (format!("h{n}"), self.namespace(role));
            self.ip(&[
                "-n", &host, "link", "add", device, "type", "veth", "peer", "name", &peer, "netns",
                &switch,
            ]);
            self.ip(&["-n", &switch, "link", "set", &peer, "master", "br0", "up"]);
            self.ip(&["-n", &host, "addr", "add", &addr, "dev", device]);
            self.ip(&["-n", &host, "link", "set", device, "up"]);
        }
        let nowhere = [
            "-n",
            &host,
            "neigh",
            "replace",
            NOWHERE,
            "lladdr",
            NOBODY,
            "dev",
            "eth0",
            "nud",
            "permanent",
        ];
        self.ip(&nowhere);
        self.ip(&[
            "-n", &host, "route", "add", "default", "via", NOWHERE, "dev", "eth0", "table", TABLE,
        ]);
    }

    /// The address of the n-th host for other hosts.
    pub(crate) const fn addr(n: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, 0, n)
    }

    /// The address of the n-th host's API for the test.
    pub(crate) const fn api(n: u8) -> Ipv4Addr {
        Ipv4Addr::new(192, 168, 77, n)
    }

    /// The command prefix for the n-th host.
    pub(crate) fn through(&self, n: u8) -> Vec<String> {
        [ip(), "netns", "exec", &self.host(n)]
            .map(str::to_owned)
            .to_vec()
    }

    /// Drops all packets from these hosts to those. The other direction is not affected.
    pub(crate) fn drop_from_to(&self, from: &[u8], to: &[u8]) {
        for (from, to) in pairs(from, to) {
            let (host, peer) = (self.host(from), Self::addr(to).to_string());
            self.ip(&[
                "-n",
                &host,
                "neigh",
                "replace",
                &peer,
                "lladdr",
                NOBODY,
                "dev",
                "eth0",
                "nud",
                "permanent",
            ]);
        }
    }

    /// Drops all packets between hosts of different sides.
    pub(crate) fn cut(&self, sides: &[&[u8]]) {
        for (at, side) in sides.iter().enumerate() {
            for other in sides.iter().skip(at + 1) {
                self.drop_from_to(side, other);
                self.drop_from_to(other, side);
            }
        }
    }

    /// Drops all packets to and from the n-th host's server port. Gossip continues.
    pub(crate) fn drop_rpc(&self, n: u8) {
        for port in ["dport", "sport"] {
            self.ip(&[
                "-n",
                &self.host(n),
                "rule",
                "add",
                "ipproto",
                "tcp",
                port,
                "8300",
                "lookup",
                TABLE,
            ]);
        }
    }

    /// Drops the packets that these hosts send to a port of those hosts. Replies from that port pass,
    /// as they do in a stateful firewall.
    pub(crate) fn drop_port(&self, from: &[u8], to: &[u8], protocol: &str, port: u16) {
        for (from, to) in pairs(from, to) {
            let rule = format!("to {} ipproto {protocol} dport {port}", Self::addr(to));
            self.ip_on(from, &format!("rule add {rule} lookup {TABLE}"));
        }
    }

    /// Makes the switch silently drop packets of more than 1,400 bytes from and to the n-th host.
    pub(crate) fn drop_large(&self, n: u8) {
        let port = format!("h{n}");
        self.ip(&[
            "-n",
            &self.namespace("sw"),
            "link",
            "set",
            &port,
            "mtu",
            "1400",
        ]);
    }

    /// Runs `ip` on the n-th host.
    pub(crate) fn ip_on(&self, n: u8, words: &str) {
        let host = self.host(n);
        let words: Vec<&str> = ["-n", &host].into_iter().chain(words.split(' ')).collect();
        self.ip(&words);
    }

    /// Undoes `drop_port` and `drop_large` for the n-th host.
    pub(crate) fn reset(&self, n: u8) {
        self.ip_on(n, &format!("rule flush table {TABLE}"));
        let port = format!("h{n}");
        self.ip(&[
            "-n",
            &self.namespace("sw"),
            "link",
            "set",
            &port,
            "mtu",
            "1500",
        ]);
    }

    /// Ends the cuts between the n-th host and the others. Among many hosts, it is much faster than
    /// `heal`.
    pub(crate) fn reconnect(&self, n: u8) {
        for other in (1..=self.hosts).filter(|other| *other != n) {
            for (from, to) in [(n, other), (other, n)] {
                self.ip_on(from, &format!("neigh del {} dev eth0", Self::addr(to)));
            }
        }
    }

    /// Ends all cuts.
    pub(crate) fn heal(&self) {
        for n in 1..=self.hosts {
            let host = self.host(n);
            for other in (1..=self.hosts).filter(|other| *other != n) {
                let peer = Self::addr(other).to_string();
                self.try_ip(&["-n", &host, "neigh", "del", &peer, "dev", "eth0"]);
            }
            for port in ["dport", "sport"] {
                self.try_ip(&[
                    "-n", &host, "rule", "del", "ipproto", "tcp", port, "8300", "lookup", TABLE,
                ]);
            }
        }
    }

    fn namespace(&self, role: &str) -> String {
        format!("{}-{role}", self.name)
    }

    fn host(&self, n: u8) -> String {
        self.namespace(&format!("h{n}"))
    }

    fn ip(&self, words: &[&str]) {
        let output = Command::new(ip()).args(words).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success(),
            "{}: ip {}: {printed}",
            self.name,
            words.join(" ")
        );
    }

    /// Runs a command that may fail because its object is gone.
    fn try_ip(&self, words: &[&str]) {
        let done = Command::new(ip()).args(words).output();
        assert!(done.is_ok(), "{}: ip {}", self.name, words.join(" "));
    }
}

impl Drop for Net {
    fn drop(&mut self) {
        if !self.is_maker {
            return;
        }
        let hosts = (1..=self.hosts).map(|n| self.host(n));
        for name in hosts.chain(["sw", "ctl"].map(|role| self.namespace(role))) {
            self.try_ip(&["netns", "del", &name]);
        }
    }
}

fn ip() -> &'static str {
    let places = ["/usr/sbin/ip", "/sbin/ip", "/usr/bin/ip", "/bin/ip"];
    let found = places
        .into_iter()
        .find(|place| std::path::Path::new(place).exists());
    assert!(
        found.is_some(),
        "the command `ip` of iproute2 is not installed"
    );
    found.unwrap_or_default()
}

fn pairs(from: &[u8], to: &[u8]) -> Vec<(u8, u8)> {
    from.iter()
        .flat_map(|from| to.iter().map(|to| (*from, *to)))
        .filter(|(from, to)| from != to)
        .collect()
}
