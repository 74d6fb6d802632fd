//! DNS queries over real sockets on loopback.

use std::net::SocketAddr;

use quorate_dns::{DnsError, Handover, Ports, QUERY_BYTES_MAX, tcp};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::*;

const ANY_PORT: &str = "ports { dns = \"auto\" }";

/// Serves a node `n1` at 10.0.0.1 until the token is cancelled.
async fn serve(hcl: &str) -> (SocketAddr, CancellationToken, JoinHandle<()>) {
    let ports = bind(&format!("{ANY_PORT}, {hcl}"), &Handover::default()).await;
    let node = Fake::default().node("n1", "10.0.0.1").into_node();
    let (ports, backend) = (ports.unwrap(), backend(node.reader()));
    let (addr, stop) = (ports.addrs()[0], backend.stopping.clone());
    let serving = tokio::spawn(ports.serve(backend, futures_util::stream::empty()));
    (addr, stop, serving)
}

async fn bind(hcl: &str, handover: &Handover) -> Result<Ports, DnsError> {
    Ports::bind(&settings(hcl), &"dc1".parse().unwrap(), handover).await
}

async fn receive(socket: &UdpSocket) -> Message {
    let mut buffer = [0; 512];
    let length = socket.recv(&mut buffer).await.unwrap();
    Message::from_vec(&buffer[..length]).unwrap()
}

#[tokio::test]
async fn one_port_answers_over_udp_and_tcp_until_it_is_stopped() {
    let (addr, stop, serving) = serve("").await;
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.connect(addr).await.unwrap();
    socket
        .send(&question("n1.node.consul.", RecordType::A))
        .await
        .unwrap();
    assert_eq!(
        lines(&receive(&socket).await.answers),
        ["n1.node.consul. 0 A 10.0.0.1"]
    );

    let mut stream = TcpStream::connect(addr).await.unwrap();
    for name in ["n1.node.consul.", "n2.node.consul."] {
        tcp::write(&mut stream, &question(name, RecordType::A))
            .await
            .unwrap();
        let answer = tcp::read(&mut stream, 512).await.unwrap();
        let answer = Message::from_vec(&answer).unwrap();
        assert_eq!(answer.answers.len(), usize::from(name.starts_with("n1")));
    }
    stop.cancel();
    serving.await.unwrap();
    assert_eq!(stream.read(&mut [0; 1]).await.unwrap_or(0), 0);
    UdpSocket::bind(addr).await.unwrap();
}

#[tokio::test]
async fn answer_comes_from_the_address_that_was_asked() {
    for (any, asked) in [("0.0.0.0", "127.0.0.2"), ("::", "127.0.0.2"), ("::", "::1")] {
        let (addr, _stop, _serving) = serve(&format!("addresses {{ dns = \"{any}\" }}")).await;
        let asked: std::net::IpAddr = asked.parse().unwrap();
        let from = if asked.is_ipv4() {
            "127.0.0.1:0"
        } else {
            "[::1]:0"
        };
        let socket = UdpSocket::bind(from).await.unwrap();
        // A connected socket receives only datagrams from the address that it asked.
        socket.connect((asked, addr.port())).await.unwrap();
        let question = question("n1.node.consul.", RecordType::A);
        socket.send(&question).await.unwrap();
        assert_eq!(receive(&socket).await.answers.len(), 1, "{any} {asked}");
    }
}

#[tokio::test]
async fn query_that_waits_at_the_stop_gets_an_answer() {
    let (addr, stop, _serving) = serve("").await;
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.connect(addr).await.unwrap();
    for node in [SILENT, "n1"] {
        let question = question(&format!("{node}.node.consul."), RecordType::A);
        socket.send(&question).await.unwrap();
    }
    // The second answer shows that the first query was received.
    receive(&socket).await;
    stop.cancel();
    let answer = tokio::time::timeout(Duration::from_secs(30), receive(&socket)).await;
    assert_eq!(
        answer.unwrap().metadata.response_code,
        ResponseCode::ServFail
    );
}

#[tokio::test]
async fn handed_over_socket_makes_room_for_another_address() {
    let handover = Handover::default();
    let port = bind(ANY_PORT, &handover).await.unwrap().addrs()[0].port();
    let all = format!("ports {{ dns = {port} }}, addresses {{ dns = \"0.0.0.0\" }}");
    let ports = bind(&all, &handover).await.unwrap();
    assert_eq!(ports.addrs()[0], SocketAddr::from(([0, 0, 0, 0], port)));
}

#[tokio::test]
async fn slow_query_does_not_block_others() {
    let (addr, ..) = serve("").await;
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.connect(addr).await.unwrap();
    let silent = question(&format!("{SILENT}.node.consul."), RecordType::A);
    socket.send(&silent).await.unwrap();
    socket
        .send(&question("n1.node.consul.", RecordType::A))
        .await
        .unwrap();
    assert_eq!(receive(&socket).await.answers.len(), 1);
}

/// More queries than may wait at once.
const FLOOD: usize = 4_200;

/// Sends a query, and returns its response. Those to earlier queries are skipped.
async fn ask(socket: &UdpSocket, name: &str) -> Message {
    socket.send(&question(name, RecordType::A)).await.unwrap();
    loop {
        let response = receive(socket).await;
        if response.queries[0].name.to_string() == name {
            return response;
        }
    }
}

/// A recursor that answers only for `good.example`, and gives the answer that it does not exist.
async fn selective_recursor() -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let addr = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut buffer = [0; 512];
        while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
            let asked = Message::from_vec(&buffer[..length]).unwrap();
            if asked.queries[0].name.to_string() == "good.example." {
                let mut answer = quorate_dns::request::answer(&asked);
                answer.metadata.response_code = ResponseCode::NXDomain;
                socket
                    .send_to(&answer.to_vec().unwrap(), client)
                    .await
                    .unwrap();
            }
        }
    });
    addr
}

#[tokio::test]
async fn queries_that_are_never_answered_take_no_room_from_others() {
    quorate_base::host::raise_descriptor_limit();
    let recursor = selective_recursor().await;
    let hcl = format!(r#"recursors = ["{recursor}"], dns_config {{ recursor_timeout = "1h" }}"#);
    for domain in ["example", "node.consul"] {
        let (addr, _stop, _serving) = serve(&hcl).await;
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        socket.connect(addr).await.unwrap();
        let hung = question(&format!("{SILENT}.{domain}."), RecordType::A);
        for _ in 0..FLOOD / 20 {
            for _ in 0..20 {
                socket.send(&hung).await.unwrap();
            }
            assert_eq!(ask(&socket, "n1.node.consul.").await.answers.len(), 1);
            let outside = ask(&socket, "good.example.").await;
            assert_eq!(outside.metadata.response_code, ResponseCode::NXDomain);
        }
    }
}

#[tokio::test]
async fn oversized_tcp_query_closes_connection() {
    let (addr, ..) = serve("").await;
    let mut stream = TcpStream::connect(addr).await.unwrap();
    let mut longest = question("n1.node.consul.", RecordType::A);
    longest.resize(4 << 10, 0);
    tcp::write(&mut stream, &longest).await.unwrap();
    tcp::read(&mut stream, 512).await.unwrap();
    let length = u16::try_from(QUERY_BYTES_MAX + 1).unwrap();
    stream.write_u16(length).await.unwrap();
    assert_eq!(stream.read(&mut [0; 1]).await.unwrap(), 0);
}

#[tokio::test]
async fn leaked_tcp_connections_keep_nobody_out() {
    let (addr, _stop, _serving) = serve("").await;
    let (count, _text) = quorate_base::host::connection_limit(tcp::CONNECTIONS_MAX, 4);
    let (mut leaked, question) = (Vec::new(), question("n1.node.consul.", RecordType::A));
    for _connection in 0..=count {
        let mut stream = TcpStream::connect(addr).await.unwrap();
        tcp::write(&mut stream, &question).await.unwrap();
        tcp::read(&mut stream, 512).await.unwrap();
        leaked.push(stream);
    }
    let _may_be_closed = tcp::write(&mut leaked[0], &question).await;
    tcp::read(&mut leaked[0], 512).await.unwrap_err();
}

#[tokio::test]
async fn port_in_use_suggests_flag() {
    let taken = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let port = taken.local_addr().unwrap().port();
    let bound = bind(&format!("ports {{ dns = {port} }}"), &Handover::default()).await;
    let error = bound.unwrap_err();
    assert!(matches!(&error, DnsError::Listen { addr, .. } if addr.port() == port));
    assert!(error.to_string().contains("-dns-port"), "{error}");
}
