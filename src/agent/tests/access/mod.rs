//! Calls every route and every request of the server port with no token, with tokens that have
//! everything but one needed rule, and with a token that has just the needed rules.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_api::enrolment::Operation;
use quorate_api::{Consistency, Edit, Replication, Select, query};
use quorate_base::acl::{ANONYMOUS_ID, ApiCaller, DENIED, Kind, Level, Resource, Rule};
use quorate_base::types::{NodeId, RaftId};
use quorate_http::testing::{route_of, routes};
use quorate_http::{PeerName, Read, plain_http};
use quorate_server::protocol::Request;
use quorate_server::protocol::call::Call;
use quorate_state::acl::{Change, Lookup, Pull, Question, Scope};
use quorate_state::{Command, KvVerb, NodeRecord, Query, Removal, RestoreStep, SessionsOf};
use serde_json::{Value, json};

use crate::Agent;

const ROOT: &str = "root";

/// Routes that have tests of their own, because no rule decides about them.
const WITHOUT_RULES: [&str; 5] = ["", "bootstrap", "login", "logout", "token/self"];

struct Cluster {
    server: Agent,
    client: Agent,
    http: reqwest::Client,
    session: String,
    _dir: tempfile::TempDir,
}

impl Cluster {
    async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let acl = "--hcl=acl { enabled = true default_policy = \"deny\" tokens { initial_management = \"root\" agent = \"root\" } }";
        let common = [
            acl,
            "--bind=127.0.0.1",
            "--server-port=0",
            "--serf-lan-port=0",
            "--http-port=auto",
            "--dns-port=-1",
        ];
        let server = Agent::with_flags(&[&common[..], &["--dev", "--node=s"]].concat()).await;
        let join = format!("--retry-join={}", server.gossip_addr());
        let data = format!("--data-dir={}", dir.path().display());
        let client = Agent::with_flags(&[&common[..], &[&join, &data, "--node=c"]].concat()).await;
        client.wait_until_ready().await;
        let http = reqwest::Client::builder().tls_backend_preconfigured(plain_http().unwrap());
        let http = http
            .no_proxy()
            .timeout(Duration::from_secs(30))
            .build()
            .unwrap();
        let mut cluster = Self {
            server,
            client,
            http,
            session: String::new(),
            _dir: dir,
        };
        let web = json!({"Node": "ext", "Address": "10.0.0.1", "Service": {"ID": "one", "Service": "web", "Port": 80},
            "Check": {"CheckID": "chk", "Name": "chk", "ServiceID": "one", "Status": "passing"}});
        cluster.put("/v1/catalog/register", &web).await;
        cluster.put("/v1/kv/dir/key", &json!(1)).await;
        let session = json!({"Node": "ext", "NodeChecks": []});
        let holder = cluster.put("/v1/session/create", &session).await;
        let lock = format!("/v1/kv/dir/key?acquire={}", holder["ID"].as_str().unwrap());
        cluster.put(&lock, &json!(1)).await;
        let created = cluster.put("/v1/session/create", &session).await;
        created["ID"]
            .as_str()
            .unwrap()
            .clone_into(&mut cluster.session);
        cluster
    }

    async fn send(&self, token: &str, method: &str, path: &str, body: &str) -> reqwest::Response {
        let url = format!("http://{}{path}", self.client.http_addr().unwrap());
        let request = self
            .http
            .request(method.parse().unwrap(), url)
            .header("x-consul-token", token);
        request.body(body.to_owned()).send().await.unwrap()
    }

    async fn put(&self, path: &str, body: &Value) -> Value {
        let response = self.send(ROOT, "PUT", path, &body.to_string()).await;
        assert_eq!(
            response.status(),
            200,
            "{path}: {:?}",
            response.text().await
        );
        response.json().await.unwrap()
    }

    async fn token(&self, rules: impl IntoIterator<Item = Rule>) -> String {
        let rules: Vec<String> = rules.into_iter().map(|rule| rule.to_string()).collect();
        let name = NodeId::random(rand::random()).to_string();
        self.put(
            "/v1/acl/policy",
            &json!({"Name": name, "Rules": rules.join("\n")}),
        )
        .await;
        let token = self
            .put("/v1/acl/token", &json!({"Policies": [{"Name": name}]}))
            .await;
        token["SecretID"].as_str().unwrap().to_owned()
    }

    /// The tokens to try for the needed rules, each with whether it must be let through.
    async fn callers(&self, needs: &str) -> Vec<(String, bool)> {
        let needed: Vec<Rule> = needs
            .split(", ")
            .filter(|text| !text.is_empty())
            .map(rule)
            .collect();
        let mut callers = vec![(String::new(), needed.is_empty())];
        for lacking in &needed {
            let weaker = if lacking.level == Level::Write {
                Level::Read
            } else {
                Level::Deny
            };
            let weaker = Rule {
                level: weaker,
                ..lacking.clone()
            };
            let others = Resource::ALL.map(|resource| Rule::new(resource, "", Level::Write));
            let others = others
                .into_iter()
                .filter(|other| other.resource != weaker.resource || other.resource.is_named());
            callers.push((self.token(others.chain([weaker.clone()])).await, false));
        }
        callers.push((self.token(needed).await, true));
        callers
    }
}

/// Parses `key_prefix a/ write`, or `operator - read`.
fn rule(text: &str) -> Rule {
    let [kind, name, level] = text.split(' ').collect::<Vec<_>>()[..] else {
        panic!("{text}")
    };
    let resource = Resource::parse(kind.trim_end_matches("_prefix")).unwrap();
    let mut rule = Rule::new(
        resource,
        name.trim_matches('-'),
        Level::parse(level).unwrap(),
    );
    rule.is_prefix |= kind.ends_with("_prefix");
    rule
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_needs_exactly_its_permission() {
    let cluster = Cluster::start().await;
    let mut tried = BTreeSet::new();
    for line in include_str!("routes.txt").lines().skip(1) {
        let line = line
            .replace("$session", &cluster.session)
            .replace("$anonymous", ANONYMOUS_ID);
        let mut columns = line.split(" | ").skip(1);
        let mut words = line.split(" | ").next().unwrap().split(' ');
        let method = words.next().unwrap();
        let path = words.next().unwrap();
        let body = words.next().unwrap_or("");
        let needs = columns.next().unwrap_or("");
        let marker = columns.next();
        tried.insert((method.to_owned(), route_of(path.split('?').next().unwrap())));
        for (token, is_allowed) in cluster.callers(needs).await {
            let response = cluster.send(&token, method, path, body).await;
            let status = response.status().as_u16();
            let is_endless = status == 200 && marker.is_none();
            let text = if is_endless {
                String::new()
            } else {
                response.text().await.unwrap()
            };
            let is_refused = matches!(status, 403 | 409) && text.contains(DENIED);
            let has_passed = marker.map_or(!is_refused, |marker| text.contains(marker));
            assert_eq!(
                has_passed, is_allowed,
                "{line}, token {token:?}: {status} {text}"
            );
            assert!(
                status != 401 && (marker.is_none() || !is_refused),
                "{line}: {text}"
            );
        }
    }
    let is_special = |path: &str| {
        path.strip_prefix("/v1/acl/")
            .is_some_and(|route| WITHOUT_RULES.contains(&route))
    };
    let untried = routes().filter(|route| !is_special(route.1) && !tried.contains(route));
    assert_eq!(untried.collect::<Vec<_>>(), [], "add these to routes.txt");
}

/// A request, the rules that it needs, and what a list shows only with them.
type Case = (Request, &'static str, Option<&'static str>);

#[expect(clippy::too_many_lines, reason = "a table")]
fn requests(session: &str) -> Vec<Case> {
    let read = |query| {
        Request::Read(Read {
            query,
            consistency: Consistency::Stale,
            min_index: None,
            wait: Duration::ZERO,
        })
    };
    let select = Select {
        selection: query::nodes().into_selection(),
        consistency: Consistency::Default,
        min_index: None,
        wait: Duration::ZERO,
        known_index: None,
    };
    let key = "dir/key".to_owned();
    let prefix = String::new();
    let peer = PeerName::Id("x".to_owned());
    let node = NodeRecord {
        id: NodeId::new(7),
        name: "old".parse().unwrap(),
        address: [10, 0, 0, 7].into(),
        datacenter: "dc1".to_owned(),
        meta: Vec::new(),
    };
    let catalog = "node ext read, service web read";
    let steps = [
        RestoreStep::Begin,
        RestoreStep::Chunk("x".into()),
        RestoreStep::Append("x".into()),
        RestoreStep::Commit,
        RestoreStep::Abort,
    ];
    let restores = steps.map(|step| {
        (
            Request::Write(Command::Restore { id: 1, step }),
            "acl - write",
            None,
        )
    });
    let get_tree = quorate_state::testing::key_op(KvVerb::GetTree, "");
    let others = [
        (Request::Leader, "", None),
        (Request::Peers, "", None),
        (Request::Removal(RaftId::new(1)), "", None),
        (Request::Chunk { id: 1, offset: 0 }, "", None),
        (Request::SnapshotChunk(1), "", None),
        (Request::Resolve(None), "", None),
        (Request::Replication(Replication::Status), "", None),
        (
            Request::Replication(Replication::Accept),
            "acl - write",
            None,
        ),
        (
            Request::PullAcls(Pull::default()),
            "",
            Some("Anonymous Token"),
        ),
        (Request::Enrolment(Operation::Roots), "", None),
        (Request::Enrolment(Operation::Tokens), "acl - read", None),
        (Request::Enrolment(Operation::RotateCa), "acl - write", None),
        (
            Request::Resolve(Some(ANONYMOUS_ID.to_owned())),
            "acl - read",
            None,
        ),
        (
            Request::Acl(Edit::Delete(Kind::Role, "x".to_owned())),
            "acl - write",
            None,
        ),
        (
            Request::RaftConfiguration { stale: true },
            "operator - read",
            None,
        ),
        (Request::Autopilot, "operator - read", None),
        (Request::RemovePeer(peer.clone()), "operator - write", None),
        (
            Request::RemoveServer {
                peer,
                through: "c".parse().unwrap(),
            },
            "operator - write",
            None,
        ),
        (
            Request::TransferLeader(Some("x".to_owned())),
            "operator - write",
            None,
        ),
        (
            Request::SaveSnapshot(Consistency::Stale),
            "acl - write",
            None,
        ),
        (
            Request::RenewSession(session.parse().unwrap()),
            "session ext write",
            None,
        ),
        (
            Request::Write(Command::RegisterNode(node)),
            "node old write",
            None,
        ),
        (
            Request::Write(Command::DeregisterNode { id: NodeId::new(7) }),
            "node old write",
            None,
        ),
        (Request::Select(select), "node ext read", Some("ext")),
        (read(Query::KvGet { key }), "key dir/key read", None),
        (
            read(Query::KvList { prefix }),
            "key dir/key read",
            Some("dir/key"),
        ),
        (
            read(Query::Txn(vec![get_tree])),
            "key dir/key read",
            Some("dir/key"),
        ),
        (read(Query::Nodes), "node ext read", Some("ext")),
        (
            read(Query::Node {
                name: "EXT".to_owned(),
            }),
            "node ext read",
            Some("ext"),
        ),
        (read(Query::ServiceNames), catalog, Some("web")),
        (
            read(Query::Instances { service: None }),
            catalog,
            Some("web"),
        ),
        (
            read(Query::Sessions(SessionsOf::All)),
            "session ext read",
            Some("ext"),
        ),
        (read(Query::Autopilot), "operator - read", None),
        (
            read(Lookup::Id(Kind::Token, ANONYMOUS_ID.to_owned()).into()),
            "acl - read",
            None,
        ),
    ];
    others.into_iter().chain(restores).collect()
}

impl Cluster {
    /// Sends a request straight to the server port, and returns the response as text.
    async fn call(&self, caller: &ApiCaller, request: Request) -> String {
        let call = Call {
            request,
            answer: |response| Ok(format!("{response:?}")),
        };
        let to = self.server.leader().await.unwrap();
        let pool = self.client.pool();
        call.send_for(caller, pool, to, Duration::from_secs(20))
            .await
            .unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_request_of_the_server_port_needs_exactly_its_permission() {
    let cluster = Cluster::start().await;
    for (request, needs, marker) in requests(&cluster.session) {
        for (token, is_allowed) in cluster.callers(needs).await {
            // A client that claims to be a server gains nothing.
            let caller = ApiCaller {
                is_server: true,
                ..ApiCaller::with_token(&token)
            };
            let text = cluster.call(&caller, request.clone()).await;
            let has_passed =
                marker.map_or_else(|| !text.contains(DENIED), |marker| text.contains(marker));
            assert_eq!(
                has_passed, is_allowed,
                "{request:?}, token {token:?}: {text}"
            );
        }
    }
    let root = ApiCaller::with_token(ROOT);
    let nobody = ApiCaller::default();
    assert!(
        cluster
            .call(&root, Request::Why)
            .await
            .contains("in cluster")
    );
    assert!(
        !cluster
            .call(&nobody, Request::Why)
            .await
            .contains("in cluster")
    );
    let removal = Removal {
        raft_id: RaftId::new(1),
        through: None,
        at_ms: 0,
    };
    for command in [
        Command::RemoveServer(removal),
        Command::Enrolment(quorate_state::EnrolmentCommand {
            now_ms: 0,
            change: quorate_state::enrolment::Change::Forget(String::new()).into(),
        }),
        Change::Delete(Kind::Token, Vec::new()).into(),
    ] {
        assert!(
            cluster
                .call(&root, Request::Write(command))
                .await
                .contains(DENIED)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pull_gets_only_what_its_token_allows() {
    let cluster = Cluster::start().await;
    let reader = cluster.token([rule("acl - read")]).await;
    let other = cluster.token([rule("operator - write")]).await;
    for (token, has_policies, has_tokens) in [
        ("unknown", false, false),
        (other.as_str(), false, false),
        (reader.as_str(), true, false),
        (ROOT, true, true),
    ] {
        let pull = Pull {
            scope: Scope::Tokens,
            token: Some(token.into()),
            ..Pull::default()
        };
        let mut comparison = quorate_state::acl::Comparison::default();
        comparison.pull = pull.clone();
        let question = Box::new(Question::Differences(comparison));
        for request in [Request::PullAcls(pull), Request::AskPrimary(question)] {
            assert!(request.is_bulk(), "no probe may wait behind it");
            let text = cluster.call(&ApiCaller::default(), request).await;
            assert_eq!(text.contains("global-read-only"), has_policies, "{text}");
            assert_eq!(text.contains("Initial Management"), has_tokens, "{text}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_id_is_an_error_and_not_an_absent_object() {
    let cluster = Cluster::start().await;
    for method in ["GET", "DELETE"] {
        for (path, status) in [
            ("policy/x", 500),
            ("role/x", 500),
            ("token/x?expanded", 500),
            ("binding-rule/x", 500),
            ("auth-method/x", 404),
            (&format!("policy/{}", cluster.session), 404),
        ] {
            let path = format!("/v1/acl/{path}");
            let response = cluster.send(ROOT, method, &path, "").await;
            assert_eq!(response.status(), status, "{method} {path}");
        }
    }
}
