//! `dns` and `srv` against ISC's BIND with a test zone.

use std::fmt::Write as _;
use std::net::SocketAddrV4;
use std::time::Duration;

use quorate_discovery::{Dns as _, DnsError, Question, RecordData, RecordKind};
use quorate_providers::{Kind, Retry, SystemDns};

use crate::{Program, Sandbox, ask, contact_list, gaps, program};

/// Number of records for one name. They do not fit into a UDP response, which forces a retry over
/// TCP.
const MANY: u8 = 200;

const ZONE: &str = r#"$TTL 300
@       IN SOA   ns hostmaster ( 1 3600 600 86400 30 )
        IN NS    ns
ns      IN A     192.0.2.53
both    60 IN A     10.0.0.2
both    60 IN A     10.0.0.1
both    45 IN AAAA  fd00::1
six     IN AAAA  fd00::6
alias   IN CNAME both
text    IN TXT   "no address here"
bad     IN CNAME nowhere
a       20 IN A     10.0.1.1
b       IN A     10.0.1.2
b       IN AAAA  fd00::b
_raft._tcp   90 IN SRV 1 5 8300 a
_raft._tcp   90 IN SRV 2 5 8301 b
_raft._tcp   90 IN SRV 3 5 8302 gone
_none._tcp   IN SRV 0 0 0 .
"#;

/// BIND with the zone.
struct Bind {
    // Declared first, so that it is stopped before its directory is removed.
    _program: Program,
    _sandbox: Sandbox,
    at: SocketAddrV4,
}

impl Bind {
    async fn start() -> Self {
        let path = program("named");
        let sandbox = Sandbox::on_localhost();
        let at = sandbox.port();
        let mut zone = ZONE.to_owned();
        for n in 1..=MANY {
            writeln!(zone, "many 30 IN A 10.9.0.{n}").unwrap();
            writeln!(
                zone,
                "_many._tcp 30 IN SRV 0 {n} {} m{n}",
                7_000 + u16::from(n)
            )
            .unwrap();
            writeln!(zone, "m{n} 30 IN A 10.9.1.{n}").unwrap();
        }
        sandbox.write("peers.zone", &zone);
        let conf = format!(
            r#"options {{
                directory "{folder}"; pid-file none; session-keyfile none;
                listen-on port {port} {{ {ip}; }}; listen-on-v6 {{ none; }};
                recursion no; dnssec-validation no; max-records-per-type 0;
            }};
            controls {{ }};
            zone "peers.test" {{ type primary; file "peers.zone"; }};
            zone "secret.test" {{ type primary; file "peers.zone"; allow-query {{ none; }}; }};
            zone "broken.test" {{ type primary; file "absent.zone"; }};
            "#,
            folder = sandbox.text(""),
            ip = at.ip(),
            port = at.port(),
        );
        let conf = sandbox.write("named.conf", &conf);
        let args = ["-g", "-c", &conf].map(str::to_owned);
        let is_ready = || async move { records(at, "ns.peers.test.", RecordKind::A).await.is_ok() };
        let program = Program::start(&path, &sandbox, &args, is_ready).await;
        Self {
            _sandbox: sandbox,
            _program: program,
            at,
        }
    }

    fn string(&self, query: &str) -> String {
        format!("provider={query} resolver={}", self.at)
    }
}

async fn records(
    at: SocketAddrV4,
    name: &str,
    kind: RecordKind,
) -> Result<Vec<RecordData>, DnsError> {
    let question = Question {
        name: name.to_owned(),
        kind,
        server: Some(at.into()),
    };
    let actual = SystemDns.ask(question).await?;
    Ok(actual.into_iter().map(|record| record.data).collect())
}

#[tokio::test]
#[ignore = "needs BIND: just stand-ins"]
async fn bind_resolves_families_aliases_and_ttl() {
    let bind = Bind::start().await;
    let both = ["10.0.0.1", "10.0.0.2", "fd00::1"];
    let rows = [
        ("name=both.peers.test", &both[..], 45),
        ("name=both.peers.test type=A", &both[..2], 60),
        ("name=both.peers.test type=AAAA", &both[2..], 45),
        ("name=alias.peers.test.", &both[..], 45),
        (
            "name=six.peers.test,a.peers.test",
            &["10.0.1.1", "fd00::6"],
            20,
        ),
    ];
    for (keys, wanted, life) in rows {
        let answer = ask(&bind.string(&format!("dns {keys}"))).await.unwrap();
        assert_eq!(contact_list(&answer), wanted, "{keys}");
        assert!(answer.is_complete(), "{keys}: {:?}", answer.gaps);
        assert_eq!(answer.fresh_for, Some(Duration::from_secs(life)), "{keys}");
    }
}

#[tokio::test]
#[ignore = "needs BIND: just stand-ins"]
async fn bind_truncated_response_is_retried_over_tcp() {
    let bind = Bind::start().await;
    let answer = ask(&bind.string("dns name=many.peers.test")).await.unwrap();
    assert_eq!(answer.contacts.len(), usize::from(MANY));
    let keys = "srv service=many domain=peers.test";
    let answer = ask(&bind.string(keys)).await.unwrap();
    assert_eq!(answer.contacts.len(), usize::from(MANY));
    assert!(answer.is_complete(), "{:?}", answer.gaps);
    let wanted = (1..=MANY).map(|n| format!("10.9.1.{n}:{}", 7_000 + u16::from(n)));
    assert!(wanted.eq(sorted_by_port(contact_list(&answer))));
}

fn sorted_by_port(mut shown: Vec<String>) -> Vec<String> {
    shown.sort_by_key(|contact| contact.split(':').nth(1).map(str::to_owned));
    shown
}

#[tokio::test]
#[ignore = "needs BIND: just stand-ins"]
async fn bind_nxdomain_differs_from_failure() {
    let bind = Bind::start().await;
    let absent = ["nobody.peers.test", "text.peers.test", "bad.peers.test"];
    for name in absent {
        let string = bind.string(&format!("dns name={name}"));
        let error = ask(&string).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Absent, "{name}: {error}");
        let empty = ask(&format!("{string} min_records=0")).await.unwrap();
        assert!(empty.contacts.is_empty() && empty.is_complete(), "{name}");
        let more = format!("dns name=a.peers.test,{name}");
        let partial = ask(&bind.string(&more)).await.unwrap();
        assert_eq!(contact_list(&partial), ["10.0.1.1"], "{name}");
        assert_eq!(gaps(&partial), [format!("name {name}")]);
    }
    // REFUSED and SERVFAIL do not say whether the name exists, whatever `min_records` is.
    for name in ["a.elsewhere.test", "a.secret.test", "a.broken.test"] {
        let string = bind.string(&format!("dns name={name} min_records=0"));
        let error = ask(&string).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Unavailable, "{name}: {error}");
        assert_eq!(error.retry(), Retry::Backoff, "{name}");
    }
}

#[tokio::test]
#[ignore = "needs BIND: just stand-ins"]
async fn bind_srv_resolves_with_gap_for_missing_target() {
    let bind = Bind::start().await;
    let answer = ask(&bind.string("srv service=raft domain=peers.test"))
        .await
        .unwrap();
    let wanted = ["10.0.1.1:8300", "10.0.1.2:8301", "[fd00::b]:8301"];
    assert_eq!(contact_list(&answer), wanted);
    assert_eq!(gaps(&answer), ["target gone.peers.test"]);
    assert_eq!(answer.fresh_for, Some(Duration::from_secs(20)));
    let priorities: Vec<&str> = answer
        .contacts
        .iter()
        .map(|c| &*c.tags["priority"])
        .collect();
    assert_eq!(priorities, ["1", "2", "2"]);

    let names = "srv name=_raft._tcp.peers.test targets=names";
    let answer = ask(&bind.string(names)).await.unwrap();
    let wanted = [
        "a.peers.test.:8300",
        "b.peers.test.:8301",
        "gone.peers.test.:8302",
    ];
    assert_eq!(contact_list(&answer), wanted);

    let none = ask(&bind.string("srv service=none domain=peers.test"))
        .await
        .unwrap();
    assert!(none.contacts.is_empty() && none.is_complete(), "{none:?}");
    let error = ask(&bind.string("srv service=other domain=peers.test"))
        .await
        .unwrap_err();
    assert_eq!(error.kind(), Kind::Absent, "{error}");
}
