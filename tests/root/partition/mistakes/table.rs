//! The mistakes.

use std::io::Read as _;
use std::net::TcpListener;

use super::{ALL, Lane, Mistake};
use crate::agents::tls::{Pki, flag};
use crate::support::{Clock, Errno, FaultyDisk, Net};

pub(super) const KEY: &str = "-encrypt=MDEyMzQ1Njc4OWFiY2RlZg==";
const OTHER_KEY: &str = "-encrypt=ZmVkY2JhOTg3NjU0MzIxMA==";
pub(super) const SERVERS: [u8; 3] = [1, 2, 3];
pub(super) const READY: &str = "\"Ready\":true";
pub(super) const NOT_READY: &str = "\"Ready\":false";

pub(super) type Expected = &'static [(u8, &'static [&'static str])];

const fn at_start(name: &'static str, before: fn(&mut Lane<'_>), expected: Expected) -> Mistake {
    Mistake {
        name,
        before,
        after: None,
        steps: None,
        expected,
    }
}

const fn later(name: &'static str, after: fn(&Lane<'_>, u8), expected: Expected) -> Mistake {
    Mistake {
        name,
        before: |_| {},
        after: Some(after),
        steps: None,
        expected,
    }
}

/// Mutual TLS on all agents. n3 gets a certificate for this role.
fn certificates(lane: &mut Lane<'_>, role: &str) {
    let pki = Pki::new(&lane.world, "pki");
    for (n, role) in (1..).zip(["server", "server", role, "client"]) {
        let file = pki.mutual(&lane.world, &format!("{n}.hcl"), role);
        lane.add(&[n], &flag(&file));
    }
}

/// Makes n3's writes fail on files whose path contains `part`.
fn full_disk(lane: &mut Lane<'_>, part: &str) {
    let disk = FaultyDisk::new(&lane.world);
    disk.fail("write", Errno::Full, part);
    lane.env[2] = disk.env();
}

/// Like Consul, which reads the start of a stream that it does not understand, and closes it.
fn consul_at_the_join_address(lane: &mut Lane<'_>) {
    let listener = TcpListener::bind((Net::api(254), 0)).unwrap();
    let join = format!("-retry-join={}", listener.local_addr().unwrap());
    lane.set(&[3], "-retry-join", &join);
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            drop(stream.read(&mut [0; 4_096]));
        }
    });
}

fn consuls_directory(lane: &mut Lane<'_>) {
    std::fs::create_dir_all(lane.world.path("data-3/raft/wal")).unwrap();
    lane.world.write("data-3/raft/wal/wal-meta.db", "");
}

/// The slow ones come first, so that the lanes finish together.
#[rustfmt::skip]
pub(super) const MISTAKES: [Mistake; 30] = [
    Mistake {
        before: |lane| lane.writes_large = true,
        ..later("wrong MTU on one server", |lane, n| lane.net.drop_large(lane.offset + n),
            &[(0, &[NOT_READY, "replication-stalled", "MTU"])])
    },
    Mistake {
        before: |lane| lane.writes_large = true,
        ..later("wrong MTU on all", |lane, _| for n in SERVERS { lane.net.drop_large(lane.offset + n) },
            &[(1, &[NOT_READY, "replication-stalled", "MTU", "large-packets-lost"]),
              (2, &[NOT_READY, "MTU"]), (3, &[NOT_READY, "MTU"]), (4, &[NOT_READY, "MTU"])])
    },
    at_start("UDP blocked on one", |lane| lane.drop_port(&ALL, &[3], "udp", 8301),
        &[(3, &[READY, "udp-blocked", "port 8301 of n3"])]),
    at_start("UDP blocked on a client", |lane| lane.drop_port(&ALL, &[4], "udp", 8301),
        &[(4, &["udp-blocked", "port 8301 of n4"])]),
    at_start("UDP blocked on all", |lane| lane.drop_port(&ALL, &ALL, "udp", 8301),
        &[(1, &[READY, "udp-blocked"]), (4, &["udp-blocked"])]),
    at_start("client behind NAT", |lane| lane.add(&[4], "-advertise=10.77.0.200"),
        &[(4, &["address-unreachable", "10.77.0.200", "`advertise_addr` of n4"]),
          (1, &["member-unreachable", "n4 at 10.77.0.200"])]),
    at_start("client behind a one-way firewall", |lane| lane.drop_port(&ALL, &[4], "tcp", 8301),
        &[(4, &[READY, "address-unreachable", "allow incoming TCP and UDP to @4:8301"]),
          (1, &["member-unreachable", "n4 at @4"])]),
    // In the next three rows, the wording depends on whether n3 becomes the leader.
    at_start("server behind NAT", |lane| lane.add(&[3], "-advertise=10.77.0.201"),
        &[(3, &["10.77.0.201", "`advertise_addr`"]),
          (1, &["n3 at 10.77.0.201"])]),
    at_start("server bound to loopback", |lane| lane.set(&[3], "-bind", "-bind=127.0.0.1"),
        &[(3, &["n3 at its advertised address 127.0.0.1", "loopback"]), (1, &["n3 at 127.0.0.1"])]),
    at_start("server behind a one-way firewall",
        |lane| for port in [8300, 8301] { lane.drop_port(&ALL, &[3], "tcp", port) },
        &[(3, &["allow incoming TCP and UDP to @3:8301"]), (1, &["n3 at @3:"])]),
    later("incoming 8300 blocked", |lane, n| lane.drop_port(&ALL, &[n], "tcp", 8300),
        &[(0, &["server-port-closed", "is not reached at"])]),
    later("outgoing 8300 blocked", |lane, n| lane.drop_port(&[n], &ALL, "tcp", 8300),
        &[(0, &["server-port-closed", "Allow TCP from"])]),
    later("client cannot reach 8300", |lane, _| lane.drop_port(&[4], &ALL, "tcp", 8300),
        &[(4, &["servers-silent", "port 8300 for this client"])]),
    at_start("8300 blocked everywhere", |lane| lane.drop_port(&ALL, &ALL, "tcp", 8300),
        &[(1, &["server-port-closed", "from n1 to", "n2 at @2:8300", "n3 at @3:8300"])]),
    at_start("TCP 8301 blocked", |lane| lane.drop_port(&ALL, &ALL, "tcp", 8301),
        &[(1, &["open that gossip port", "@2:8301", "for TCP"])]),
    at_start("disk fills before the bootstrap", |lane| full_disk(lane, "founding.record"),
        &[(3, &["disk-write-failed", "founding.record", "No space left"]),
          (1, &["n3 cannot write", "No space left"]), (2, &["disk of n3"])]),
    at_start("same advertised address",
        |lane| lane.set(&SERVERS, "-bind", "-bind=0.0.0.0 -advertise=172.17.0.1"),
        &[(1, &["same-advertised-address", "advertises 172.17.0.1:8301"])]),
    at_start("-bootstrap on all", |lane| lane.set(&SERVERS, "-bootstrap", "-bootstrap"),
        &[(1, &[READY, "`-bootstrap`"])]),
    at_start("Consul at the join address", |lane| {
            lane.set(&[1, 2, 4], "-retry-join", "");
            consul_at_the_join_address(lane);
        },
        &[(3, &["not-a-quorate-agent", "may be Consul", "migration"])]),
    at_start("join at 8500", |lane| {
            let join = format!("-retry-join={}:8500", Net::api(lane.offset + 1));
            lane.set(&ALL, "-retry-join", &join);
        },
        &[(3, &["not-a-quorate-agent", ":8500 is not a gossip port", ":8301"])]),
    at_start("-server forgotten", |lane| for flag in ["-server", "-bootstrap"] { lane.set(&[3], flag, "") },
        &[(1, &["running as a client", "If n3 should be a server"]), (3, &["as a client: n3"])]),
    at_start("wrong key", |lane| { lane.add(&[1, 2, 4], KEY); lane.add(&[3], OTHER_KEY) },
        &[(3, &["gossip-key-mismatch"]), (1, &["gossip-key-mismatch", "@3"])]),
    at_start("no key", |lane| lane.add(&[1, 2, 4], KEY),
        &[(3, &["gossip-key-mismatch", "restart this agent"])]),
    at_start("wrong datacenter", |lane| lane.add(&[3], "-datacenter=dc2"),
        &[(3, &["wrong-datacenter", "'dc1'", "'n3' is in 'dc2'"])]),
    at_start("expired certificate", |lane| {
            certificates(lane, "server");
            let later = Clock::new(&lane.world).env(400 * 86_400);
            lane.env.fill(later);
        },
        &[(3, &["tls-mismatch", "expired"])]),
    at_start("client certificate on a server", |lane| certificates(lane, "client"),
        &[(1, &["tls-mismatch", "n3", "client.dc1.consul"])]),
    at_start("duplicate name", |lane| lane.set(&[3], "-node", "-node=n2"),
        &[(1, &["name-conflict", "n2"])]),
    at_start("different bootstrap_expect", |lane| lane.set(&[3], "-bootstrap", "-bootstrap-expect=5"),
        &[(1, &["expect-mismatch", "n3 has bootstrap_expect = 5"])]),
    at_start("disk full at the start", |lane| full_disk(lane, "data-3"),
        &[(3, &["Error starting agent", "No space left"])]),
    at_start("Consul's data directory", consuls_directory,
        &[(3, &["data of a Consul server", "keep it"])]),
];
