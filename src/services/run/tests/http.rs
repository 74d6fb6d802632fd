//! What HTTP checks send and accept, and the forms of an address.

use super::*;

fn probe(url: String) -> HttpProbe {
    HttpProbe {
        url,
        ..HttpProbe::default()
    }
}

#[tokio::test]
async fn local_addresses_in_go_s_forms_reach_an_ipv4_listener() {
    let tls = Connector::default();
    let port = |address: String| address.rsplit(':').next().unwrap().to_owned();
    for host in [
        "",
        "[]",
        "[::]",
        "0.0.0.0",
        "[127.0.0.1]",
        "[localhost]",
        "::ffff:127.0.0.1",
    ] {
        let local = |address| format!("{host}:{}", port(address));
        let web = local(answering(b"HTTP/1.1 204 No Content\r\n\r\n".to_vec()).await);
        let web = probe(format!("http://u:p@{web}/a?b=c:d"));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = local(listener.local_addr().unwrap().to_string());
        let datagrams = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let silent = local(datagrams.local_addr().unwrap().to_string());
        let serving = local(http2::serving().await);
        for outcome in [
            run_http(&web, &tls, LIMIT, 100).await,
            socket::tcp(&stream, None, &tls).await,
            socket::udp(&silent, Duration::from_millis(10)).await,
            health(&serving, None, &tls).await,
        ] {
            assert_eq!(outcome.health, Health::Passing, "{host}: {outcome:?}");
            assert!(!outcome.output.contains(":p@"), "{outcome:?}");
        }
    }
}

/// Linux ignores a connection request while the listener's queue is full, as a firewall would.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn silent_address_does_not_hide_the_next() {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let full = socket.listen(0).unwrap();
    let silent = full.local_addr().unwrap();
    let _queued = socket::connect(&[silent]).await.unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let open = listener.local_addr().unwrap();
    let stream = timeout(LIMIT, socket::connect(&[silent, open])).await;
    assert_eq!(stream.unwrap().unwrap().peer_addr().unwrap(), open);

    let web = answering(b"HTTP/1.1 204 No Content\r\n\r\n".to_vec()).await;
    let client =
        super::super::http::client_builder(&Connector::default(), false, Duration::from_secs(4))
            .unwrap();
    let client = client.resolve_to_addrs("web.test", &[silent, web.parse().unwrap()]);
    let sending = client
        .no_proxy()
        .build()
        .unwrap()
        .get("http://web.test")
        .send();
    assert_eq!(
        timeout(LIMIT, sending).await.unwrap().unwrap().status(),
        204
    );
}

#[tokio::test]
async fn request_has_consul_s_headers_unless_the_check_replaces_them() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let http = HttpProbe {
        method: "POST".to_owned(),
        headers: ["a/b", "c/d"]
            .map(|value| ("accept".to_owned(), value.to_owned()))
            .into(),
        ..probe(format!("http://{address}/"))
    };
    let server = async {
        let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
        let mut head = Vec::new();
        while let Some(line) = lines.next_line().await.unwrap().filter(|it| !it.is_empty()) {
            head.push(line);
        }
        head.sort();
        head
    };
    let tls = Connector::default();
    let (head, _) = tokio::join!(server, run_http(&http, &tls, LIMIT, 100));
    let expected = [
        "Accept: a/b",
        "Accept: c/d",
        "Connection: close",
        "Content-Length: 0",
        &format!("Host: {address}"),
        "POST / HTTP/1.1",
        "User-Agent: Consul Health Check",
    ];
    assert_eq!(head, expected);
}

#[tokio::test]
async fn malformed_headers_and_an_endless_body_do_not_fail_a_check() {
    for rest in [
        "Content-Type : text/plain\r\nContent-Length: 2\r\n\r\nok",
        "X-Long: a\r\n b\r\nContent-Length: 2\r\n\r\nok",
        "App Version: 1\r\nContent-Length: 2\r\n\r\nok",
        "\r\nok",
        &format!("{}\r\nok", "X-Many: a\r\n".repeat(150)),
    ] {
        let address = answering(format!("HTTP/1.1 200 OK\r\n{rest}").into_bytes()).await;
        let (http, tls) = (probe(format!("http://{address}")), Connector::default());
        let outcome = run_http(&http, &tls, Duration::from_secs(2), 100).await;
        let output = format!("HTTP GET http://{address}: 200 OK Output: ok");
        assert_eq!(outcome, Outcome::passing(output));
    }
}

#[tokio::test]
async fn https_to_a_plain_server_says_so() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let http = probe(format!("https://{}", listener.local_addr().unwrap()));
    let plain = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        stream
            .write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n")
            .await
            .unwrap();
        stream
    };
    let tls = Connector::default();
    let (outcome, _open) = tokio::join!(run_http(&http, &tls, Duration::from_secs(2), 100), plain);
    assert!(
        outcome.output.ends_with("answers without TLS"),
        "{outcome:?}"
    );
}

#[test]
fn shown_urls_lack_what_may_be_a_secret() {
    use super::super::http::{origin, shown};
    let url = "https://user:pass@hooks.example:8443/T0/key?apikey=key";
    assert_eq!(shown(url), "https://user:***@hooks.example:8443/T0/key?***");
    assert_eq!(origin(url), "https://hooks.example:8443/***");
    let answered = format!(
        "HTTP GET {}: 404 Not Found Output: Cannot GET /T0/key",
        shown(url)
    );
    assert_eq!(
        without_path(&answered, url),
        "HTTP GET https://hooks.example:8443/***: 404 Not Found Output: Cannot GET /***"
    );
    let failed = format!("GET {:?}: refused", shown(url));
    assert_eq!(
        without_path(&failed, url),
        r#"GET "https://hooks.example:8443/***": refused"#
    );
}
