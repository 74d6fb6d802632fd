//! `aws` against moto, a simulation of EC2: instances, tags, states and pages.
//!
//! moto pages by reservations instead of instances, accepts any access key, and never throttles.
//! Its metadata service lacks a header that Amazon's SDK requires, so the role of an instance is
//! not tested here.

use std::net::SocketAddrV4;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::Router;
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderName};
use axum::routing::post;
use quorate_providers::{
    Answer, Environment, Io, Kind, MachineId, MachineState, OwnCloud, Query, RealHttp,
    ResolveError, SystemDns, resolve,
};
use tokio::net::TcpListener;

use crate::{Program, Sandbox, client, contact_list, gaps, program};

/// The instance count and page size for the pagination test. The real page size is 1,000, but moto
/// would take minutes to create that many instances.
const MANY: usize = 25;
const PAGE: usize = 10;

/// A running moto.
struct Moto {
    // Declared first, so that it is stopped before its directory is removed.
    _program: Program,
    _sandbox: Sandbox,
    at: SocketAddrV4,
    client: reqwest::Client,
}

impl Moto {
    async fn start() -> Self {
        let path = program("moto_server");
        let sandbox = Sandbox::new();
        let at = sandbox.port();
        let (ip, port) = (at.ip().to_string(), at.port().to_string());
        let args = ["-H", &ip, "-p", &port].map(str::to_owned);
        let client = client(None);
        let is_ready = || {
            let reply = client.get(format!("http://{at}/moto-api/")).send();
            async move { reply.await.is_ok_and(|reply| reply.status() == 200) }
        };
        let program = Program::start(&path, &sandbox, &args, is_ready).await;
        Self {
            _sandbox: sandbox,
            _program: program,
            at,
            client,
        }
    }

    /// One call of the Query protocol in a region; returns the XML.
    async fn call(&self, region: &str, form: &[(&str, &str)]) -> String {
        let scope = format!("AWS4-HMAC-SHA256 Credential=AKID/20260101/{region}/ec2/aws4_request");
        let request = self.client.post(format!("http://{}/", self.at));
        let request = request.header("authorization", scope).form(form);
        let reply = request.send().await.unwrap();
        let status = reply.status();
        let text = reply.text().await.unwrap();
        assert!(status.is_success(), "{form:?}: {text}");
        text
    }

    /// Starts an instance with a tag, and returns its id and private address.
    async fn run(&self, region: &str, role: &str) -> (String, String) {
        let form = [
            ("Action", "RunInstances"),
            ("ImageId", "ami-12c6146b"),
            ("MinCount", "1"),
            ("MaxCount", "1"),
            ("TagSpecification.1.ResourceType", "instance"),
            ("TagSpecification.1.Tag.1.Key", "role"),
            ("TagSpecification.1.Tag.1.Value", role),
            ("TagSpecification.1.Tag.2.Key", "Name"),
            ("TagSpecification.1.Tag.2.Value", "a <&> b"),
        ];
        let xml = self.call(region, &form).await;
        let make = |tag: &str| {
            let rest = xml.split(&format!("<{tag}>")).nth(1).unwrap();
            rest.split('<').next().unwrap().to_owned()
        };
        (make("instanceId"), make("privateIpAddress"))
    }

    async fn ask(&self, keys: &str) -> Result<Answer, ResolveError> {
        ask_at(&format!("http://{}", self.at), keys).await
    }
}

fn io() -> Io {
    let variables = [
        ("AWS_ACCESS_KEY_ID", "AKID"),
        ("AWS_SECRET_ACCESS_KEY", "hush"),
    ];
    Io::new(Environment::fixed(variables), SystemDns).with_http(RealHttp::default())
}

async fn ask_at(url: &str, keys: &str) -> Result<Answer, ResolveError> {
    let io = io();
    let text = format!("provider=aws endpoint={url} {keys}");
    resolve(&Query::parse(&text).unwrap(), &io).await
}

#[tokio::test]
#[ignore = "needs moto: just stand-ins"]
async fn moto_lists_tagged_running_instances() {
    let moto = Moto::start().await;
    let region = "eu-west-1";
    let mut wanted = Vec::new();
    for _ in 0..3 {
        wanted.push(moto.run(region, "server").await.1);
    }
    wanted.sort_by_key(|ip| ip.parse::<std::net::Ipv4Addr>().unwrap());
    moto.run(region, "client").await;
    moto.run("us-east-2", "server").await;
    for action in ["StopInstances", "TerminateInstances"] {
        let (id, _ip) = moto.run(region, "server").await;
        moto.call(region, &[("Action", action), ("InstanceId.1", &id)])
            .await;
    }
    let keys = "region=eu-west-1 tag_key=role tag_value=server";
    let answer = moto.ask(keys).await.unwrap();
    assert_eq!(contact_list(&answer), wanted);
    assert!(answer.is_complete(), "{:?}", gaps(&answer));
    for contact in &answer.contacts {
        assert_eq!(contact.name.as_deref(), Some("a <&> b"));
        assert_eq!(contact.zone.as_deref(), Some("eu-west-1a"));
        assert_eq!(contact.tags["role"], "server");
    }
    let public = moto
        .ask(&format!("{keys} addr_type=public_v4"))
        .await
        .unwrap();
    assert_eq!(public.contacts.len(), 3, "{public:?}");
    let all = moto
        .ask("region=eu-west-1 tag_key=role tag_value=*")
        .await
        .unwrap();
    assert_eq!(all.contacts.len(), 4, "{:?}", contact_list(&all));
    let none = moto
        .ask("region=eu-west-1 tag_key=role tag_value=nobody")
        .await
        .unwrap();
    assert!(none.contacts.is_empty() && none.is_complete(), "{none:?}");
    let elsewhere = moto
        .ask("region=us-east-2 tag_key=role tag_value=server")
        .await
        .unwrap();
    assert_eq!(
        elsewhere.contacts.len(),
        1,
        "{:?}",
        contact_list(&elsewhere)
    );
}

/// A proxy that forwards requests to moto with a smaller page size. Returns its URL and the number
/// of requests.
async fn smaller_pages(moto: &Moto) -> (String, Arc<AtomicUsize>) {
    let (client, url) = (moto.client.clone(), format!("http://{}/", moto.at));
    let count = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&count);
    let forward = move |headers: HeaderMap, form: String| {
        counter.fetch_add(1, Ordering::Relaxed);
        assert!(form.contains("MaxResults=1000"), "{form}");
        let form = form.replace("MaxResults=1000", &format!("MaxResults={PAGE}"));
        let request = client.post(&url).body(form);
        async move {
            let make = |name: HeaderName| headers[name].clone();
            let request = request.header(CONTENT_TYPE, make(CONTENT_TYPE));
            let request = request.header(AUTHORIZATION, make(AUTHORIZATION));
            request.send().await.unwrap().text().await.unwrap()
        }
    };
    let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = tcp.local_addr().unwrap();
    let app = Router::new().route("/", post(forward));
    tokio::spawn(async move { axum::serve(tcp, app).await.unwrap() });
    (format!("http://{at}"), count)
}

#[tokio::test]
#[ignore = "needs moto: just stand-ins"]
async fn every_page_of_moto_is_read() {
    let moto = Moto::start().await;
    let mut wanted = Vec::new();
    for _ in 0..MANY {
        wanted.push(moto.run("eu-west-1", "server").await.0);
    }
    wanted.sort();
    let (url, count) = smaller_pages(&moto).await;
    let keys = "region=eu-west-1 tag_key=role tag_value=server";
    let answer = ask_at(&url, keys).await.unwrap();
    assert!(answer.is_complete(), "{:?}", gaps(&answer));
    let ids = answer
        .seen
        .iter()
        .map(|(instance, _fate)| instance.id.clone());
    let mut actual: Vec<String> = ids.map(Option::unwrap).collect();
    actual.sort();
    assert_eq!(actual, wanted);
    assert_eq!(count.load(Ordering::Relaxed), MANY.div_ceil(PAGE));
}

#[tokio::test]
#[ignore = "needs moto: just stand-ins"]
async fn moto_error_is_unavailable() {
    let moto = Moto::start().await;
    let error = moto
        .ask("region=eu-nowhere-9 tag_key=role tag_value=server")
        .await;
    let error = error.unwrap_err();
    assert_eq!(error.kind(), Kind::Unavailable, "{error}");
}

#[tokio::test]
#[ignore = "needs moto"]
async fn moto_tells_stopped_terminated_and_unknown_instances_apart() {
    let (moto, region) = (Moto::start().await, "eu-west-1");
    let mut ids = Vec::new();
    for action in ["StopInstances", "TerminateInstances"] {
        let id = moto.run(region, "web").await.0;
        moto.call(region, &[("Action", action), ("InstanceId.1", &id)])
            .await;
        ids.push(id);
    }
    ids.push("i-0123456789abcdef0".to_owned());
    let scope = format!("123456789012/{region}");
    let machines: Vec<_> = ids
        .into_iter()
        .map(|id| MachineId {
            scope: scope.clone(),
            id,
        })
        .collect();
    let query = format!(
        "provider=aws tag_key=role tag_value=server endpoint=http://{}",
        moto.at
    );
    let cloud = OwnCloud::find(&io(), Some("aws"), &[Query::parse(&query).unwrap()])
        .await
        .unwrap();
    let states = cloud.states(&machines[0], &machines).await.unwrap();
    assert!(
        matches!(
            states[..],
            [
                Ok(MachineState::Exists),
                Ok(MachineState::Terminated),
                Ok(MachineState::Absent { .. })
            ]
        ),
        "{states:?}"
    );
}
