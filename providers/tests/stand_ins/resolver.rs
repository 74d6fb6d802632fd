//! The resolver against the C library's, as `getent ahosts` shows it.
//!
//! The test runs itself again in mount and network namespaces of its own, where its files cover
//! those in `/etc`, and its name servers have port 53.

use std::collections::BTreeSet;
use std::path::Path;

use hickory_proto::rr::rdata::CNAME;
use hickory_proto::rr::{Name, RData, RecordType};
use quorate_discovery::lookup;
use quorate_providers::{Answer, Io, ResolveError};
use tokio::process::Command;

use crate::name_server::{DnsServer, Response, address, srv};
use crate::{Sandbox, ask};

/// Inside the namespaces, this variable names the folder of the mounted files.
const FOLDER: &str = "QUORATE_RESOLVER_FILES";

const ENTER: &str = r#"ip link set lo up
for file in *; do mount --bind "$file" "/etc/$file"; done
exec "$0" --ignored --exact --nocapture resolver::names_resolve_as_with_getent"#;

const HOSTS: &str = "\
10.1.0.1 Listed_Host listed.a.test # comment
fd01::1 listed_host
10.1.0.2\tshadowed.test
";

/// Each is the start of a `resolv.conf`, which ends with the name server that has the zone.
const FILES: &[&str] = &[
    "",
    "search a.test b.test",
    "search b.test. A.TEST",
    "search a.test\ndomain b.test",
    "search shop_default",
    "search .",
    "# comment\n; comment\nsearch\ta.test  b.test \nnonsense",
    "search a.test b.test\noptions ndots:5",
    "search a.test\noptions ndots:0",
    "search a.test\noptions edns0 trust-ad",
    "search a.test\noptions unknown ndots:5",
    "search a.test\noptions ndots:5 retrans:1",
    "search a.test\noptions no-tld-query",
    "options use-vc",
    "search failing.test b.test",
    "search refusing.test b.test",
    "search silent.test b.test",
    "search half.test b.test",
    "nameserver 127.0.0.9",
    "nameserver 127.0.0.2",
    "nameserver 127.0.0.2 # the first",
    "nameserver 127.0.0.2 127.0.0.9",
];

/// The names that have an address with at least one of the files.
const NAMES: &[&str] = &[
    "both.test",
    "both.test.",
    "BOTH.Test",
    "six.test",
    "tasks.shop_kv",
    "Tasks.Shop_KV.",
    "shop_kv_1",
    "_first.test",
    "last-.test",
    "ab--c.test",
    "xn--bcher-kva.test",
    "xn--0.test",
    "10-0-0-1.test",
    "db",
    "db.",
    "db.eu",
    "only-b",
    "outer.refused",
    "alias.test",
    "many.test",
    "cut.test",
    "no-six.test",
    "no-four.test",
    "listed_host",
    "LISTED.a.test",
    "shadowed.test",
];

/// The names that never have one.
const UNRESOLVED: &[&str] = &[
    "nobody",
    "no_body.test",
    "listed",
    "dangling.test",
    "db.failing.test",
    "a..test",
];

/// Each has an IPv4 address of its own.
const PLAIN: &[&str] = &[
    "both.test.",
    "tasks.shop_kv.",
    "shop_kv_1.",
    "_first.test.",
    "last-.test.",
    "ab--c.test.",
    "xn--bcher-kva.test.",
    "xn--0.test.",
    "10-0-0-1.test.",
    "db.",
    "db.a.test.",
    "db.b.test.",
    "db.shop_default.",
    "db.eu.",
    "db.eu.a.test.",
    "only-b.b.test.",
    "outer.refused.a.test.",
    "no-six.test.",
    "silent-six.test.",
    "shadowed.test.",
];

const TARGETS: &[&str] = &["Tasks.shop_kv.", "xn--bcher-kva.test.", "alias.test."];

async fn name_server() -> DnsServer {
    use RecordType::{A, AAAA, SRV};
    let records = |all| Response::Records(9, all);
    let alias = |name| RData::CNAME(CNAME(Name::from_ascii(name).unwrap()));
    let many = || (1..=200).map(|n| address(&format!("10.9.0.{n}"))).collect();
    let targets = TARGETS.iter().map(|target| srv(1, 1, 8301, target));
    let chain = vec![
        alias("in_between.test."),
        alias("end.test."),
        address("10.2.0.1"),
    ];
    let mut zone = vec![
        ("alias.test.", A, records(chain)),
        ("dangling.test.", A, records(vec![alias("nowhere.test.")])),
        ("many.test.", A, Response::Truncated(9, many())),
        ("cut.test.", A, records(many())),
        ("no-six.test.", AAAA, Response::Fails),
        ("no-four.test.", A, Response::Refuses),
        ("silent-six.test.", AAAA, Response::Nothing),
        ("db.half.test.", AAAA, Response::Refuses),
        ("_kv._tcp.shop_default.", SRV, records(targets.collect())),
    ];
    for (n, name) in PLAIN.iter().enumerate() {
        zone.push((name, A, records(vec![address(&format!("10.0.{n}.1"))])));
    }
    for name in ["both.test.", "six.test.", "no-four.test.", "db.b.test."] {
        zone.push((name, AAAA, records(vec![address("fd00::1")])));
    }
    for kind in [A, AAAA] {
        zone.extend([
            ("db.failing.test.", kind, Response::Fails),
            ("db.refusing.test.", kind, Response::Refuses),
            ("db.silent.test.", kind, Response::Nothing),
            ("outer.refused.", kind, Response::Refuses),
        ]);
    }
    DnsServer::start_at("127.0.0.1:53", zone).await
}

async fn getent(names: &[&str]) -> BTreeSet<String> {
    let output = Command::new("getent")
        .arg("ahosts")
        .args(names)
        .output()
        .await
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let ips = text.lines().filter_map(|line| line.split(' ').next());
    ips.map(str::to_owned).collect()
}

fn hosts(outcome: Result<Answer, ResolveError>) -> BTreeSet<String> {
    let contacts = outcome.unwrap_or_default().contacts;
    contacts
        .iter()
        .map(|contact| contact.host.to_string())
        .collect()
}

#[expect(clippy::cognitive_complexity, reason = "assertions count as branches")]
async fn compare(folder: &Path) {
    let _server = name_server().await;
    let failing = [RecordType::A, RecordType::AAAA].map(|kind| ("db.", kind, Response::Fails));
    let _without_zone = DnsServer::start_at("127.0.0.2:53", failing).await;
    let configure = |file: &str| {
        let text = format!("{file}\nnameserver 127.0.0.1\noptions timeout:2 attempts:1\n");
        std::fs::write(folder.join("resolv.conf"), text).unwrap();
    };
    let io = Io::real();
    let mut differences = Vec::new();
    let mut resolved = BTreeSet::new();
    for file in FILES {
        configure(file);
        for name in NAMES.iter().chain(UNRESOLVED) {
            let theirs = getent(&[name]).await;
            let ours = hosts(lookup(name, &io).await);
            if ours != theirs {
                differences.push(format!("{name} with {file:?}: {ours:?}, not {theirs:?}"));
            }
            if !theirs.is_empty() {
                resolved.insert(name);
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert_eq!(resolved, NAMES.iter().collect());

    configure("");
    let ours = ask("provider=dns name=shop_kv_1,silent-six.test").await;
    assert_eq!(hosts(ours), getent(&["shop_kv_1", "silent-six.test"]).await);
    let ours = ask("provider=srv service=kv domain=shop_default").await;
    assert_eq!(hosts(ours), getent(TARGETS).await);
}

#[tokio::test]
#[ignore = "needs root, `ip` and the GNU C library: just stand-ins"]
async fn names_resolve_as_with_getent() {
    if let Some(folder) = std::env::var_os(FOLDER) {
        return compare(Path::new(&folder)).await;
    }
    let sandbox = Sandbox::on_localhost();
    sandbox.write("hosts", HOSTS);
    sandbox.write("nsswitch.conf", "hosts: files dns\n");
    sandbox.write("resolv.conf", "");
    let output = Command::new("unshare")
        .args(["--mount", "--net", "sh", "-ec", ENTER])
        .arg(std::env::current_exe().unwrap())
        .current_dir(sandbox.path(""))
        .env(FOLDER, sandbox.path(""))
        .env("RESOLV_MULTI", "on")
        .output()
        .await
        .unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(printed.contains("ok. 1 passed"), "{printed}");
}
