//! Reads and writes of a real server, below HTTP.

use std::sync::Arc;
use std::time::Duration;

use futures_util::poll;
use quorate_api::{ApiCaller, Consistency, Criteria, Node as _, Select, Selection, query};
use quorate_base::tls::make::{Ca, CertificateParameters};
use quorate_base::types::{ClusterId, Health, Service, SessionId, chain};
use quorate_config::testing::dev_config;
use quorate_server::protocol::{RaftMessage, SurvivorStep, call};
use quorate_state::testing::{check, key_op, lock, on_node, service, session, set};
use quorate_state::{Answer, Applied, ChecksOf, Command, KvVerb, Query, SessionsOf};

use crate::Agent;

async fn server() -> Agent {
    let config = dev_config(&["--dns-port=-1", "--http-port=-1"]);
    let agent = Agent::start(config).await.unwrap();
    // The agent's own registration would wake queries, so wait for it.
    let own = query::instances("consul".to_owned()).into_selection();
    let mut min_index = None;
    loop {
        let found = agent
            .backend()
            .select(&ApiCaller::default(), select(&own, min_index))
            .await;
        match found {
            Ok(found) if found.data.as_ref().is_some_and(|data| !data.is_empty()) => return agent,
            found => min_index = found.ok().map(|found| found.index),
        }
    }
}

fn select(selection: &Selection, min_index: Option<u64>) -> Select {
    Select {
        selection: selection.clone(),
        consistency: Consistency::Default,
        min_index,
        wait: Duration::from_mins(1),
        known_index: None,
    }
}

/// A read that looks at the state in its first poll. Unless it is stale, a read may first wait for
/// the leader's lease, and so miss the state before the test's next write.
fn blocking(selection: &Selection, min_index: u64) -> Select {
    Select {
        consistency: Consistency::Stale,
        ..select(selection, Some(min_index))
    }
}

/// Registers the service `web` with a check on the node `a`.
fn web(port: u16, tag: &str, status: Health) -> Command {
    let web = Service {
        port,
        tags: vec![tag.to_owned()],
        ..service("web", "web").unwrap()
    };
    on_node("a", Some(web), vec![check("c", "web", status)])
}

#[tokio::test]
async fn server_of_another_datacenter_is_served_only_as_a_user_of_the_cluster_that_it_names() {
    use quorate_server::protocol::wan::Target;
    use quorate_server::protocol::{Request, Response, decode, encode_request_to};
    use quorate_server::rpc::{self, Identity};

    let agent = server().await;
    agent.wait_until_ready().await;
    let info = agent.backend().own().info;
    let own = info.cluster.unwrap();
    let other = ClusterId::new(2);
    let name = "s2".parse().unwrap();
    let none = tokio::sync::watch::channel(None).1;
    let pool = rpc::testing::pool(Identity::new(
        info.node_id,
        name,
        "dc2".parse().unwrap(),
        none,
    ));
    let send = async |to: Option<(&str, ClusterId)>, request: &Request| {
        let target = to.map(|(name, cluster)| Target {
            datacenter: name.to_owned(),
            clusters: Some((cluster, other)),
        });
        let payload = encode_request_to(target, true, &ApiCaller::default(), request).unwrap();
        let addr = info.server().unwrap().rpc_addr;
        let patience = Duration::from_secs(20);
        let answer = pool.call(addr, payload, patience).await;
        answer.ok().map(|bytes| decode::<Response>(&bytes).unwrap())
    };
    let served = send(Some(("dc1", own)), &Request::Leader).await;
    assert!(matches!(served, Some(Response::Leader(Some(_)))));
    for wrong in [("dc3", own), ("dc1", other)] {
        let refused = send(Some(wrong), &Request::Leader).await;
        assert!(matches!(refused, Some(Response::NotLinked(_))), "{wrong:?}");
    }
    let raft = Request::Raft(RaftMessage {
        cluster: own,
        has_committed: true,
        message: bytes::Bytes::new(),
    });
    let enrolment = Request::Enrolment(quorate_api::enrolment::Operation::Roots);
    for request in [raft, enrolment, Request::GossipKeys] {
        assert!(send(None, &request).await.is_none(), "{request:?}");
        let refused = send(Some(("dc1", own)), &request).await;
        assert!(
            format!("{refused:?}").contains("do not cross"),
            "{request:?}"
        );
    }
    agent.stop().await;
}

#[tokio::test]
async fn write_of_an_earlier_run_of_a_live_member_is_refused() {
    use quorate_server::protocol::{Request, encode_request};
    use quorate_server::rpc::{self, Identity};

    let agent = server().await;
    let info = agent.backend().own().info;
    let write = Request::Write(set("a", "b", None));
    let payload = encode_request(true, &ApiCaller::default(), &write).unwrap();
    for (generation, is_served) in [(info.generation - 1, false), (info.generation, true)] {
        let name = info.name.clone();
        let none = tokio::sync::watch::channel(None).1;
        let identity = Identity::new(info.node_id, name, info.datacenter.clone(), none);
        let pool = rpc::testing::pool(identity.in_life(generation));
        let to = info.server().unwrap().rpc_addr;
        let answer = pool
            .call(to, payload.clone(), Duration::from_secs(20))
            .await;
        assert_eq!(answer.is_ok(), is_served, "{answer:?}");
    }
    agent.stop().await;
}

#[tokio::test]
async fn blocking_reads_wake_only_for_data_that_they_show() {
    let agent = server().await;
    let node = agent.backend();
    let source = agent.backend();
    let caller = ApiCaller::default();
    let filter = |text: &str| Criteria {
        filter: text.to_owned(),
        ..Criteria::default()
    };
    let only_web = || filter("ServiceName == web");
    let failing = web(80, "v1", Health::Warning);
    let moved = web(81, "v1", Health::Passing);
    let tagged = web(80, "v2", Health::Passing);
    let other = on_node("b", service("db", "db"), Vec::new());
    let checks = || query::checks(ChecksOf::State(None)).with(only_web());
    let own_session = query::sessions(SessionsOf::Id(SessionId::new(1))).into_selection();
    let new_session = session(2, "a", &[], false);
    let awaited = session(1, "a", &[], false);
    let tags = || query::service_tags().with(only_web()).into_selection();
    let key = || query::key("k".into()).into_selection();
    let short_lived = Command::Txn(vec![key_op(KvVerb::Set, "k"), key_op(KvVerb::Delete, "k")]);
    let created = set("k", "1", None);
    let updated = set("k", "2", None);
    for (selection, invisible, visible) in [
        (key(), &short_lived, &created),
        (key(), &created, &updated),
        (tags(), &moved, &tagged),
        (tags(), &other, &tagged),
        (
            query::registrations("web".into()).into_selection(),
            &failing,
            &moved,
        ),
        (
            query::node_services("a".into()).into_selection(),
            &failing,
            &moved,
        ),
        (checks().into_selection(), &moved, &failing),
        (own_session, &new_session, &awaited),
    ] {
        node.apply(web(80, "v1", Health::Passing)).await.unwrap();
        let index = source
            .select(&caller, select(&selection, None))
            .await
            .unwrap()
            .index;
        let mut waiting = source.select(&caller, blocking(&selection, index));
        assert!(poll!(&mut waiting).is_pending(), "{selection:?}");
        node.apply(invisible.clone()).await.unwrap();
        assert!(
            poll!(&mut waiting).is_pending(),
            "{selection:?} after {invisible:?}"
        );
        node.apply(visible.clone()).await.unwrap();
        assert!(waiting.await.unwrap().data.is_some(), "{selection:?}");
    }
    agent.stop().await;
}

#[tokio::test]
async fn equal_blocking_reads_of_different_callers_share_one_computation() {
    let agent = server().await;
    let node = agent.backend();
    let source = agent.backend();
    for n in 0..300 {
        node.apply(set(&format!("k/{n}"), "v", None)).await.unwrap();
    }
    let callers = ["a", "b"].map(ApiCaller::with_token);
    let tree = query::tree("k/".into());
    let key = query::key("k/new".into());
    for (selection, value) in [(key.into_selection(), "1"), (tree.into_selection(), "2")] {
        let read = || source.select(&callers[0], select(&selection, None));
        let index = read().await.unwrap().index;
        let [mut one, mut other] = callers
            .each_ref()
            .map(|caller| source.select(caller, blocking(&selection, index)));
        assert!(poll!(&mut one).is_pending() && poll!(&mut other).is_pending());
        // A worker computes the tree, and has done so once this read returns.
        read().await.unwrap();
        let (one, other, _) = tokio::join!(one, other, node.apply(set("k/new", value, None)));
        let [one, other] = [one, other].map(|found| found.unwrap().data.unwrap());
        assert!(Arc::ptr_eq(&one, &other), "{selection:?}");
    }
    agent.stop().await;
}

#[tokio::test]
async fn lock_delay_holds_while_the_end_of_the_session_is_being_committed() {
    let agent = server().await;
    let node = agent.backend();
    node.apply(on_node("a", None, Vec::new())).await.unwrap();
    for id in 1..=3 {
        node.apply(session(id, "a", &[], false)).await.unwrap();
    }
    assert_eq!(node.apply(lock("held", 1, false)).await, Ok(Applied::Done));
    let end = |id| node.apply(Command::EndSession(SessionId::new(id)));
    let (_, taken) = tokio::join!(biased; end(1), node.apply(lock("held", 2, false)));
    assert_eq!(taken, Ok(Applied::Mismatch));
    // Here the holder's own attempt is still being committed too.
    let attempt = |id| node.apply(lock("free", id, false));
    let (first, _, second) = tokio::join!(biased; attempt(3), end(3), attempt(2));
    assert_eq!((first, second), (Ok(Applied::Done), Ok(Applied::Mismatch)));
    agent.stop().await;
}

#[tokio::test]
async fn transaction_with_oversized_results_is_refused_before_it_writes() {
    let agent = server().await;
    let node = agent.backend();
    node.apply(set("k/large", &"x".repeat(1 << 20), None))
        .await
        .unwrap();
    let mut ops = vec![key_op(KvVerb::GetTree, "k/"); 127];
    ops.push(key_op(KvVerb::Set, "last"));
    let refused = Applied::Refused(quorate_api::ErrorKind::ResultsTooLarge.message(""));
    assert_eq!(node.apply(Command::Txn(ops)).await, Ok(refused));
    let read = quorate_http::Read {
        query: Query::KvGet { key: "last".into() },
        consistency: Consistency::Default,
        min_index: None,
        wait: Duration::ZERO,
    };
    assert_eq!(node.read(read).await.unwrap().answer, Answer::Entry(None));
    agent.stop().await;
}

/// Writes the CA `ca`, and the files `server` and `client` with a certificate and its key.
fn write_certificates(dir: &std::path::Path) {
    let ca = Ca {
        common_name: "operator".to_owned(),
        days: 1,
        domains: Vec::new(),
    };
    let ca = ca.make().unwrap();
    std::fs::write(dir.join("ca"), ca.certificate).unwrap();
    std::fs::write(dir.join("ca-key"), ca.key).unwrap();
    for role in ["server", "client"] {
        let parameters = CertificateParameters {
            name: format!("{role}.dc1.consul"),
            days: 1,
            dns_names: Vec::new(),
            addresses: Vec::new(),
        };
        let made = parameters
            .make(&dir.join("ca"), &dir.join("ca-key"))
            .unwrap();
        std::fs::write(dir.join(role), made.certificate + &made.key).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn raft_message_with_a_client_or_node_certificate_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    write_certificates(dir.path());
    let path = |name: &str| dir.path().join(name).display().to_string();
    let own = |role: &str| format!("cert_file = {0:?} key_file = {0:?}", path(role));
    let start = async |flags: &[&str], tls: &str| {
        let ca = path("ca");
        let tls = format!(
            "--hcl=tls {{ defaults {{ ca_file = {ca:?} verify_server_hostname = true {tls} }} }}"
        );
        let common = [
            tls.as_str(),
            "--bind=127.0.0.1",
            "--serf-lan-port=0",
            "--http-port=auto",
            "--dns-port=-1",
        ];
        let agent = Agent::with_flags(&[&common[..], flags].concat()).await;
        agent.wait_until_ready().await;
        agent
    };
    let issues = r#"--hcl=auto_encrypt { allow_tls = true } acl { default_policy = "deny" tokens { initial_management = "root" } }"#;
    let mutual = format!("verify_incoming = true {}", own("server"));
    let server = start(&["--dev", "--node=s", "--server-port=0", issues], &mutual).await;
    let to = server.leader().await.unwrap();
    let join = format!("--retry-join={}", server.gossip_addr());
    let port = format!("--server-port={}", to.port());
    for (name, tls, enrols) in [("a", own("client"), false), ("b", String::new(), true)] {
        let node = format!("--node={name}");
        let data = format!("--data-dir={}", path(name));
        let enrols = format!("--hcl=auto_encrypt {{ tls = {enrols} }}");
        let token = r#"--hcl=acl { tokens { agent = "root" } }"#.to_owned();
        let flags = [&join, &port, &node, &data, &enrols, &token].map(String::as_str);
        let client = start(&flags, &tls).await;
        let message = RaftMessage {
            cluster: ClusterId::new(1),
            has_committed: false,
            message: bytes::Bytes::new(),
        };
        let sent = call::raft(message).send(client.pool(), to, Duration::from_secs(20));
        let error = chain(&sent.await.map(drop).unwrap_err());
        assert!(error.contains("a server must present"), "{name}: {error}");
    }
}

#[tokio::test]
async fn survivor_takes_steps_only_from_its_own_cluster() {
    let ports = [
        "--server-port=0",
        "--serf-lan-port=0",
        "--dns-port=-1",
        "--http-port=-1",
    ];
    let agent = Agent::with_flags(&[&ports[..], &["--dev"]].concat()).await;
    agent.wait_until_ready().await;
    let (to, patience) = (agent.leader().await.unwrap(), Duration::from_mins(1));
    let (member, stranger) = (agent.pool(), agent.pool().without_cluster());
    let describe = async || call::survivor().send(member, to, patience).await.unwrap();
    let raft_id = describe().await.raft_id;
    let hold = || call::survivor_step(raft_id, SurvivorStep::Hold);

    let error = chain(&hold().send(&stranger, to, patience).await.unwrap_err());
    assert!(error.contains("only a server of this cluster"), "{error}");
    assert!(!describe().await.is_held);
    hold().send(member, to, patience).await.unwrap();
    assert!(describe().await.is_held);
}

#[tokio::test]
async fn dns_lookup_that_began_before_the_agent_had_a_token_fails_instead_of_finding_nothing() {
    use quorate_base::acl::TokenSetting;

    let own = query::instances("consul".to_owned()).into_selection();
    let root = "0f0e0d0c-0b0a-4908-8706-050403020100";
    for (dns_token, is_answered) in [("", true), (root, false)] {
        let tokens = format!(r#"initial_management = "{root}" dns = "{dns_token}""#);
        let acl = format!(
            r#"--hcl=acl {{ enabled = true default_policy = "deny" tokens {{ {tokens} }} }}"#
        );
        let ports = [
            "--server-port=0",
            "--serf-lan-port=0",
            "--dns-port=-1",
            "--http-port=-1",
        ];
        let agent = Agent::with_flags(&[&ports[..], &["--dev", &acl]].concat()).await;
        agent.wait_until_ready().await;
        let source = agent.backend();
        let operator = ApiCaller::with_token(root);
        let mut min_index = None;
        loop {
            let found = source
                .select(&operator, select(&own, min_index))
                .await
                .unwrap();
            if found.data.is_some_and(|data| !data.is_empty()) {
                break;
            }
            min_index = Some(found.index);
        }
        let without_token = ApiCaller::of(TokenSetting::Dns);
        let found = source.select(&without_token, select(&own, None)).await;
        assert_eq!(found.is_ok(), is_answered, "{found:?}");
        agent.stop().await;
    }
}
