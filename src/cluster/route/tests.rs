//! A client among servers that behave as each test says, over loopback.

use std::sync::Mutex;

use bytes::Bytes;
use futures_util::FutureExt as _;
use quorate_api::{Consistency, ErrorKind, Reading, Select, Selection};
use quorate_autojoin::why::Readiness;
use quorate_base::host::Real;
use quorate_base::types::{NodeId, RaftId, Reason, Role, ServerRole};
use quorate_server::protocol::{Envelope, Payload};
use quorate_server::rpc::testing::pool;
use quorate_server::rpc::{Caller, Dispatch, Identity, Limits, Listener, Work};
use quorate_state::{Applied, Command, Query};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::*;
use crate::testing::{client, gossip, loopback};

/// Far longer than anything here takes.
const DEADLINE: Duration = Duration::from_secs(20);
/// A hold time that does not end during a test.
const LONG: Duration = Duration::from_mins(1);

/// How a server reacts to a request.
#[derive(Clone, Copy)]
enum Act {
    Answers(fn(&Request) -> Response),
    /// Waits this long for a leader, in vain.
    Holds(Duration),
    Hangs,
}

const IS_LED: Act = Act::Answers(|request| match request {
    Request::Leader => Response::Leader(Some(loopback())),
    Request::Write(_) => Response::Written(Applied::Done),
    Request::Why => Response::Why(Readiness::plain(Reason::Ready).into()),
    _ => Response::Peers(Vec::new()),
});

const IS_LEADERLESS: Act = Act::Answers(|request| match request {
    Request::Leader => Response::Leader(None),
    Request::Why => Response::Why(Readiness::plain(Reason::NoLeader).into()),
    _ => Response::NotLeader,
});

/// Answers with the wrong kind of response.
const IS_CONFUSED: Act = Act::Answers(|_request| Response::Changed);

struct Script {
    act: Mutex<Act>,
    asked: watch::Sender<usize>,
}

impl Dispatch for Script {
    fn dispatch(self: Arc<Self>, _caller: Caller, payload: Bytes) -> Work {
        async move {
            let envelope: Envelope = protocol::decode(&payload).unwrap();
            self.asked.send_modify(|asked| *asked += 1);
            let act = *self.act.lock().unwrap();
            match act {
                Act::Answers(answer) => Ok(protocol::encode(&answer(&envelope.request)).unwrap()),
                Act::Holds(time) => {
                    sleep(time).await;
                    Ok(protocol::encode(&Response::Failed(NodeError::NoLeader)).unwrap())
                }
                Act::Hangs => std::future::pending().await,
            }
        }
        .boxed()
        .into()
    }
}

/// A server as the client sees it: a gossip member, and an open server port.
struct FakeServer {
    gossip: Gossip,
    addr: SocketAddr,
    script: Arc<Script>,
    serving: JoinHandle<()>,
}

impl FakeServer {
    async fn acting(n: u8, client: &Gossip, act: Act) -> Self {
        let listener = Listener::bind(&Real, loopback(), identity(n), Limits::default()).unwrap();
        let addr = listener.addr();
        let script = Arc::new(Script {
            act: Mutex::new(act),
            asked: watch::Sender::new(0),
        });
        let serving = tokio::spawn(listener.serve(Arc::clone(&script), std::future::pending()));
        let role = ServerRole {
            raft_id: RaftId::new(n.into()),
            rpc_addr: addr,
            expect: None,
            bootstrap: false,
        };
        let gossip = gossip(n, Role::Server(role));
        let joined = gossip.join(&[client.local_addr()]).await;
        assert!(joined.failed.is_empty(), "{joined:?}");
        Self {
            gossip,
            addr,
            script,
            serving,
        }
    }

    fn asked(&self) -> watch::Receiver<usize> {
        self.script.asked.subscribe()
    }

    fn count(&self) -> usize {
        *self.asked().borrow()
    }

    /// The process ends.
    async fn die(&self) {
        self.serving.abort();
        self.gossip.stop().await;
    }
}

fn identity(n: u8) -> Identity {
    let (_cluster, seen) = watch::channel(None);
    let name = format!("s{n}");
    let datacenter = "dc1";
    Identity::new(
        NodeId::new(n.into()),
        name.parse().unwrap(),
        datacenter.parse().unwrap(),
        seen,
    )
}

/// A router without regular probes, so that the servers see only what the test causes.
fn router(gossip: &Gossip, hold: Duration) -> Router {
    let pool = pool(identity(100));
    let (peers, prober) = Peers::new(gossip.clone(), pool.clone());
    tokio::spawn(prober.send_batches());
    let router = Router::new(gossip.clone(), pool, peers, None, hold, &Real);
    tokio::spawn(router.close_failed());
    router
}

/// The server that the client uses next.
fn first(peers: &Peers) -> Probe {
    peers.table(|table, _| table.servers().next()).unwrap()
}

/// A client and the servers that it knows.
async fn among(acts: &[Act]) -> (Gossip, Vec<FakeServer>) {
    let client = client();
    let mut servers = Vec::new();
    for (n, act) in (1..).zip(acts) {
        servers.push(FakeServer::acting(n, &client, *act).await);
    }
    let mut members = client.watch();
    let known = members.wait_for(|members| members.len() == acts.len() + 1);
    drop(within(known).await.unwrap());
    (client, servers)
}

async fn within<T>(future: impl Future<Output = T>) -> T {
    timeout(DEADLINE, future).await.unwrap()
}

/// Makes the client use this server next.
fn prefer(peers: &Peers, server: &FakeServer) {
    while first(peers).addr != server.addr {
        let other = first(peers).to;
        peers.table(|table, _| table.demote(other));
    }
}

fn write() -> Request {
    Request::Write(Command::KvSet {
        key: "k".to_owned(),
        value: Bytes::new(),
        flags: 0,
        cas: None,
    })
}

#[tokio::test]
async fn leader_request_moves_on_from_departed_server() {
    let (gossip, servers) = among(&[Act::Hangs, IS_LED]).await;
    let router = router(&gossip, LONG);
    prefer(&router.peers, &servers[0]);
    let mut asked = servers[0].asked();
    let leave = async {
        asked.wait_for(|asked| *asked > 0).await.unwrap();
        // Its connections stay open; only gossip reports the failure.
        servers[0].gossip.stop().await;
    };
    let (answer, ()) = within(futures_util::future::join(
        router.forward(ApiCaller::default(), Request::Leader),
        leave,
    ))
    .await;
    assert!(
        matches!(answer, Ok(Response::Leader(Some(_)))),
        "{answer:?}"
    );
}

#[tokio::test]
async fn failing_server_is_tried_last() {
    let (gossip, servers) = among(&[IS_LEADERLESS, IS_LED]).await;
    let router = router(&gossip, LONG);
    prefer(&router.peers, &servers[0]);
    for _ in 0..5 {
        within(router.forward(ApiCaller::default(), write()))
            .await
            .unwrap();
    }
    assert_eq!([servers[0].count(), servers[1].count()], [1, 5]);
}

#[tokio::test]
async fn request_without_leader_is_held_until_timeout() {
    let (gossip, servers) = among(&[IS_LEADERLESS]).await;
    let hold = Duration::from_millis(400);
    let short = router(&gossip, hold);
    let began = Instant::now();
    let refused = within(short.forward(ApiCaller::default(), write())).await;
    assert!(matches!(refused, Err(NodeError::NoLeader)), "{refused:?}");
    assert!(
        began.elapsed() >= hold.saturating_sub(PAUSE_MAX),
        "{:?}",
        began.elapsed()
    );
    let patient = router(&gossip, LONG);
    let before = servers[0].count();
    let mut asked = servers[0].asked();
    let election = async {
        asked.wait_for(|asked| *asked > before + 1).await.unwrap();
        *servers[0].script.act.lock().unwrap() = IS_LED;
    };
    let (answer, ()) = within(futures_util::future::join(
        patient.forward(ApiCaller::default(), write()),
        election,
    ))
    .await;
    assert!(matches!(answer, Ok(Response::Written(_))), "{answer:?}");
}

#[tokio::test]
async fn write_that_a_server_has_held_in_vain_fails_for_lack_of_a_leader() {
    let hold = Duration::from_secs(2);
    let (gossip, _servers) = among(&[Act::Holds(hold.saturating_sub(PAUSE_MAX))]).await;
    let refused = within(router(&gossip, hold).forward(ApiCaller::default(), write())).await;
    assert!(matches!(refused, Err(NodeError::NoLeader)), "{refused:?}");
}

#[tokio::test]
async fn write_to_dying_server_is_unknown_and_not_retried() {
    let changes = [
        (write(), "read the key"),
        (Request::TransferLeader(None), "raft configuration"),
        (Request::Write(Command::Register(Vec::new())), "the catalog"),
    ];
    for (change, advice) in changes {
        let (gossip, servers) = among(&[Act::Hangs, IS_LED]).await;
        let router = router(&gossip, LONG);
        prefer(&router.peers, &servers[0]);
        let mut asked = servers[0].asked();
        let death = async {
            asked.wait_for(|asked| *asked > 0).await.unwrap();
            servers[0].die().await;
        };
        let (answer, ()) = within(futures_util::future::join(
            router.forward(ApiCaller::default(), change),
            death,
        ))
        .await;
        let text = answer.unwrap_err().to_string();
        assert!(text.contains("may or may not have been"), "{text}");
        assert!(text.contains(advice), "{text}");
        assert_eq!(servers[1].count(), 0);
    }
}

#[tokio::test]
async fn write_ends_as_unknown_when_gossip_fails_its_server() {
    for is_retired in [false, true] {
        let (gossip, servers) = among(&[Act::Hangs, IS_LED]).await;
        let router = router(&gossip, LONG);
        prefer(&router.peers, &servers[0]);
        let mut asked = servers[0].asked();
        let vanish = async {
            asked.wait_for(|asked| *asked > 0).await.unwrap();
            if is_retired {
                // A request that times out takes the write's connection out of the pool.
                let probe = protocol::call::peers().send(&router.pool, servers[0].addr, PAUSE_MAX);
                probe.await.unwrap_err();
            }
            servers[0].gossip.stop().await;
        };
        let writing = router.forward(ApiCaller::default(), write());
        let (answer, ()) = within(futures_util::future::join(writing, vanish)).await;
        let text = answer.unwrap_err().to_string();
        assert!(text.contains("may or may not have been"), "{text}");
        assert_eq!(servers[1].count(), 0);
    }
}

#[tokio::test]
async fn read_moves_on_from_hung_server() {
    let (gossip, servers) = among(&[Act::Hangs, IS_LED]).await;
    let router = router(&gossip, LONG);
    prefer(&router.peers, &servers[0]);
    let told = within(router.forward(ApiCaller::default(), Request::Peers)).await;
    assert!(matches!(told, Ok(Response::Peers(_))), "{told:?}");
    assert_eq!(servers[0].count(), 3, "the read and two probes");
    assert_eq!(first(&router.peers).addr, servers[1].addr);
}

#[tokio::test]
async fn mismatched_response_is_error() {
    let (gossip, _servers) = among(&[IS_CONFUSED]).await;
    let answer = within(router(&gossip, LONG).ask(protocol::call::peers())).await;
    assert!(
        answer
            .unwrap_err()
            .to_string()
            .contains("unexpected response")
    );
}

#[tokio::test]
async fn client_prefers_server_with_leader() {
    for act in [IS_LEADERLESS, IS_CONFUSED] {
        let (gossip, servers) = among(&[act, IS_LED]).await;
        let (peers, prober) = Peers::new(gossip, pool(identity(100)));
        prefer(&peers, &servers[0]);
        let mut reason = peers.reason();
        tokio::spawn(prober.run_client(watch::channel(false).1));
        within(reason.changed()).await.unwrap();
        assert!(reason.borrow().clone().unwrap().unwrap().is_ready());
        assert_eq!(first(&peers).addr, servers[1].addr);
    }
}

#[tokio::test]
async fn client_probes_all_servers_then_only_preferred() {
    let (gossip, servers) = among(&[IS_LED, IS_LEADERLESS]).await;
    let (peers, prober) = Peers::new(gossip.clone(), pool(identity(100)));
    prefer(&peers, &servers[0]);
    tokio::spawn(prober.run_client(watch::channel(false).1));
    within(servers[0].asked().wait_for(|asked| *asked >= 4))
        .await
        .unwrap();
    assert_eq!(servers[1].count(), 2, "to connect, and to measure");
    // A new server makes it rank all of them again.
    let _new = FakeServer::acting(3, &gossip, IS_LED).await;
    within(servers[1].asked().wait_for(|asked| *asked >= 3))
        .await
        .unwrap();
}

#[tokio::test]
async fn client_without_room_for_a_result_makes_the_server_drop_it() {
    const LEN: usize = usize::MAX / 4;
    let offers = Act::Answers(|request| match request {
        Request::Chunk { id, offset } => {
            // A server drops a result when it has sent the last byte.
            assert_eq!((*id, *offset), (7, LEN - 1));
            Response::Chunk("x".into())
        }
        _ => Response::Selected(Reading {
            data: Payload::Stored {
                at: loopback(),
                id: 7,
                len: LEN,
            },
            index: 1,
            known_leader: true,
            last_contact_ms: 0,
        }),
    });
    let (gossip, servers) = among(&[offers]).await;
    let select = Select {
        selection: Selection::plain(Query::CatalogNodes),
        consistency: Consistency::Default,
        min_index: None,
        wait: Duration::ZERO,
        known_index: None,
    };
    let refused = within(router(&gossip, LONG).select(&ApiCaller::default(), &select)).await;
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::Invalid);
    assert_eq!(servers[0].count(), 2);
}
