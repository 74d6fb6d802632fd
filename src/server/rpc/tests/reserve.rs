//! Whatever clients hold, the port has room for a server.

use super::*;

/// A port at which `s2` is known as a server.
#[derive(Default)]
struct Port(Arc<Script>);

impl Dispatch for Port {
    fn dispatch(self: Arc<Self>, caller: Caller, payload: Bytes) -> Work {
        Arc::clone(&self.0).dispatch(caller, payload)
    }

    fn servers(&self) -> Vec<(String, IpAddr)> {
        vec![("s2".to_owned(), loopback().ip())]
    }
}

/// A port with six connections for clients, two more, and one running request.
fn small_port() -> (SocketAddr, Arc<Script>) {
    let limits = Limits {
        connections: 8,
        running_total: 1,
        hello: LONG * 2,
        ..Limits::default()
    };
    let listener = Listener::bind(&Real, loopback(), agent(1, None).0, limits).unwrap();
    let (addr, port) = (listener.addr(), Arc::new(Port::default()));
    let script = Arc::clone(&port.0);
    tokio::spawn(listener.serve(port, std::future::pending()));
    (addr, script)
}

#[tokio::test]
async fn server_gets_through_full_port_silent_connections_and_running_requests() {
    let (addr, script) = small_port();
    let mut held = Vec::new();
    for number in 10..16 {
        held.push(dial_by_hand(addr, &agent(number, None).0).await);
    }
    held[0].write_all(&request(0, "wait")).await.unwrap();
    script.begun_one.notified().await;
    for _ in 0..20 {
        held.push(TcpStream::connect(addr).await.unwrap());
    }
    let (server, client) = (
        testing::pool(agent(2, None).0),
        testing::pool(agent(3, None).0),
    );
    server.call(addr, bytes("vote"), LONG).await.unwrap();
    match client.call(addr, bytes("x"), LONG).await.unwrap_err() {
        RpcError::Hello { source, .. } => assert_eq!(source, HelloError::Full),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn pool_closes_other_connections_once_they_are_unused() {
    let socket = TcpListener::bind(loopback()).await.unwrap();
    let (addr, other) = (socket.local_addr().unwrap(), loopback());
    let pool = testing::pool(agent(3, None).0);
    let peer = async {
        let mut stream = greet_by_hand(&socket, &agent(1, None).0).await;
        pool.close_others(other);
        echo_by_hand(&mut stream).await;
        stream
    };
    let (answer, mut stream) = tokio::join!(pool.call(addr, bytes("x"), LONG), peer);
    answer.unwrap();
    pool.close_others(addr);
    let (again, ()) = tokio::join!(pool.call(addr, bytes("x"), LONG), echo_by_hand(&mut stream));
    again.unwrap();
    pool.close_others(other);
    assert_eq!(read_to_close(&mut stream).await, b"");
}
