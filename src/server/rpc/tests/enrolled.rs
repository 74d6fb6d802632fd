//! What a node certificate and an enrolment connection cannot do.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use quorate_base::host::{Host as _, Real};
use quorate_base::tls::make::{Ca, CertificateParameters};
use quorate_base::tls::{Issued, Registry, Settings, Tls, sha256};
use quorate_base::types::NodeId;
use quorate_pki::{NodeCertificate, create_ca};
use rcgen::KeyPair;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::rpc::{Caller, Dispatch, Identity, Limits, Listener, Pool, Work};

const SERVER: &str = "server.dc1.consul";

/// An operator's CA and a node CA that has enrolled the node `web`.
#[derive(Debug)]
struct Pki {
    dir: tempfile::TempDir,
    node_ca: (Vec<u8>, Vec<u8>),
    node_key: KeyPair,
    is_current: AtomicBool,
}

impl Registry for Pki {
    fn cas(&self) -> Vec<Vec<u8>> {
        vec![self.node_ca.0.clone()]
    }

    fn is_enrolled(&self, name: &str, public_key: &[u8], _expires_ms: u64) -> bool {
        name == "web" && public_key == self.node_key.public_key_raw()
    }

    fn is_current(&self) -> bool {
        self.is_current.load(Ordering::Relaxed)
    }
}

impl Pki {
    fn new() -> Arc<Self> {
        let ca = Ca {
            common_name: "operator".to_owned(),
            days: 1,
            domains: Vec::new(),
        };
        let (dir, ca) = (tempfile::tempdir().unwrap(), ca.make().unwrap());
        std::fs::write(dir.path().join("ca"), ca.certificate).unwrap();
        std::fs::write(dir.path().join("ca-key"), ca.key).unwrap();
        Arc::new(Self {
            dir,
            node_ca: create_ca(Real.now_ms()).unwrap(),
            node_key: quorate_base::tls::new_key().unwrap(),
            is_current: AtomicBool::new(true),
        })
    }

    fn settings(&self) -> Settings {
        Settings {
            ca_file: Some(self.dir.path().join("ca")),
            verify_outgoing: true,
            server_name: SERVER.to_owned(),
            ..Settings::default()
        }
    }

    /// An agent with the operator's certificate for `name`. It checks no names, which is the
    /// weakest setting that verifies clients.
    fn agent(self: &Arc<Self>, name: &str) -> Tls {
        let parameters = CertificateParameters {
            name: name.to_owned(),
            days: 1,
            dns_names: Vec::new(),
            addresses: Vec::new(),
        };
        let path = |name| self.dir.path().join(name);
        let made = parameters.make(&path("ca"), &path("ca-key")).unwrap();
        std::fs::write(path("own"), made.certificate + &made.key).unwrap();
        let tls = Tls::load(&Settings {
            cert_file: Some(path("own")),
            key_file: Some(path("own")),
            verify_incoming: true,
            ..self.settings()
        });
        let (tls, registry) = (tls.unwrap(), Arc::clone(self));
        tls.admit_nodes(registry).unwrap();
        tls
    }

    /// A node whose certificate even has the name of a server, which no issuer would sign.
    fn node(&self) -> Tls {
        self.node_of(&self.node_ca, &self.node_key)
    }

    fn node_of(&self, ca: &(Vec<u8>, Vec<u8>), key: &KeyPair) -> Tls {
        let certificate = NodeCertificate {
            name: "web",
            public_key: key.public_key_raw(),
            dns_names: &[SERVER.to_owned()],
            addresses: &[],
            now_ms: Real.now_ms(),
            lifetime: Duration::from_hours(1),
        };
        let tls = Tls::load(&self.settings()).unwrap();
        let issued = Issued {
            certificate: certificate.sign(&ca.0, &ca.1).unwrap(),
            key: key.serialize_der(),
            server_cas: Vec::new(),
        };
        tls.set_issued(issued).unwrap();
        tls
    }
}

/// Responds with whether the caller may send raft messages.
struct Role;

impl Dispatch for Role {
    fn dispatch(self: Arc<Self>, caller: Caller, _payload: Bytes) -> Work {
        std::future::ready(Ok(caller.may_be_server.to_string().into()))
            .boxed()
            .into()
    }
}

fn identity(name: &str, tls: Tls) -> Identity {
    let cluster = tokio::sync::watch::channel(None).1;
    Identity::new(
        NodeId::new(1),
        name.parse().unwrap(),
        "dc1".parse().unwrap(),
        cluster,
    )
    .proven_by(tls)
}

fn listen(tls: Tls) -> SocketAddr {
    let listener = Listener::bind(
        &Real,
        ([127, 0, 0, 1], 0).into(),
        identity("s", tls),
        Limits::default(),
    )
    .unwrap();
    let addr = listener.addr();
    tokio::spawn(listener.serve(Arc::new(Role), std::future::pending()));
    addr
}

async fn call(name: &str, tls: Tls, to: SocketAddr) -> Result<Bytes, String> {
    let pool = Pool::new(None, Arc::new(Real), identity(name, tls), Limits::default());
    let response = pool.call(to, Bytes::new(), Duration::from_secs(30)).await;
    response.map_err(|error| format!("{error:?}"))
}

#[tokio::test]
async fn node_certificate_never_acts_as_a_server_or_as_another_node() {
    let pki = Pki::new();
    let server = listen(pki.agent(SERVER));
    assert_eq!(call("s2", pki.agent(SERVER), server).await.unwrap(), "true");
    assert_eq!(call("web", pki.node(), server).await.unwrap(), "false");
    let error = call("db", pki.node(), server).await.unwrap_err();
    assert!(error.contains("not enrolled"), "{error}");
    let error = call("web", Pki::new().node(), server).await.unwrap_err();
    assert!(error.contains("Tls"), "{error}");
    let error = call("s", pki.agent(SERVER), listen(pki.node()))
        .await
        .unwrap_err();
    assert!(error.contains("Theirs"), "{error}");
}

#[tokio::test]
async fn server_that_has_not_caught_up_serves_whom_it_knows_and_blames_nobody() {
    let pki = Pki::new();
    pki.is_current.store(false, Ordering::Relaxed);
    let server = pki.agent(SERVER);
    let addr = listen(server.clone());
    assert_eq!(call("web", pki.node(), addr).await.unwrap(), "false");
    let (other_ca, other_key) = (Pki::new(), Pki::new());
    let lacks_ca = pki.node_of(&other_ca.node_ca, &pki.node_key);
    let lacks_record = pki.node_of(&pki.node_ca, &other_key.node_key);
    for node in [lacks_ca, lacks_record] {
        let error = call("web", node.clone(), addr).await.unwrap_err();
        assert!(error.contains("NotReady"), "{error}");
        assert_eq!(node.troubles(Duration::MAX), []);
    }
    assert_eq!(server.troubles(Duration::MAX), []);
}

#[tokio::test]
async fn joiner_opens_a_channel_only_to_a_server_of_its_ca() {
    let pki = Pki::new();
    let pin = sha256(&pki.agent(SERVER).server_cas()[0]);
    let by_pin = Tls::load(&Settings {
        server_name: SERVER.to_owned(),
        ..Settings::default()
    });
    for joiner in [by_pin.unwrap(), Tls::load(&pki.settings()).unwrap()] {
        for (server, is_trusted) in [
            (pki.agent(SERVER), true),
            (pki.agent("client.dc1.consul"), false),
            (pki.agent("server.dc2.consul"), false),
            (Pki::new().agent(SERVER), false),
            (pki.node(), false),
            (Tls::default(), false),
        ] {
            let stream = Real.connect(listen(server)).await.unwrap();
            let channel = joiner.dial_enrolment(stream, Some(pin)).await;
            assert_eq!(channel.is_ok(), is_trusted, "{channel:?}");
        }
    }
}

#[tokio::test]
async fn presenting_the_pinned_ca_does_not_authenticate_a_server_of_another() {
    let (pki, other) = (Pki::new(), Pki::new());
    let pins = [&pki, &other].map(|it| sha256(&it.agent(SERVER).server_cas()[0]));
    let own = other.dir.path().join("own");
    let chain = [&own, &pki.dir.path().join("ca")].map(|it| std::fs::read_to_string(it).unwrap());
    std::fs::write(&own, chain.join("\n")).unwrap();
    let server = Tls::load(&Settings {
        cert_file: Some(own.clone()),
        key_file: Some(own),
        ..other.settings()
    });
    let (server, registry) = (server.unwrap(), Arc::clone(&other));
    server.admit_nodes(registry).unwrap();
    let joiner = Tls::load(&Settings {
        server_name: SERVER.to_owned(),
        ..Settings::default()
    });
    let (joiner, addr) = (joiner.unwrap(), listen(server));
    for (pin, is_trusted) in [(Some(pins[0]), false), (None, false), (Some(pins[1]), true)] {
        let stream = Real.connect(addr).await.unwrap();
        let channel = joiner.dial_enrolment(stream, pin).await;
        assert_eq!(channel.is_ok(), is_trusted, "{channel:?}");
    }
}

#[tokio::test]
async fn enrolment_connection_serves_no_rpc() {
    let pki = Pki::new();
    let stream = Real.connect(listen(pki.agent(SERVER))).await.unwrap();
    let joiner = Tls::load(&pki.settings()).unwrap();
    let mut stream = joiner.dial_enrolment(stream, None).await.unwrap().stream;
    // On the path of RPC, even a hello of an unknown version gets a reply.
    let hello = b"qrte\xff\xff\0\0";
    let _may_be_closed = stream.write_all(hello).await;
    stream.read_u8().await.unwrap_err();
}
