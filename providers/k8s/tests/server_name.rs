//! A kubeconfig's `tls-server-name`, against a TLS server on loopback.

use std::sync::{Arc, Mutex};

use rustls::ServerConfig;
use serde_json::json;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use crate::{Environment, FakeClock, FakeDns, FakeFiles, Io, Query, RealHttp, resolve};

/// A server with a self-signed certificate for `name`, and that certificate as PEM.
fn acceptor(name: &str) -> (TlsAcceptor, String) {
    let made = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
    let key = made.signing_key.serialize_der().try_into().unwrap();
    let cryptography = Arc::new(crate::common::cryptography());
    let builder =
        ServerConfig::builder_with_provider(cryptography).with_safe_default_protocol_versions();
    let builder = builder.unwrap().with_no_client_auth();
    let config = builder.with_single_cert(vec![made.cert.der().clone()], key);
    (Arc::new(config.unwrap()).into(), made.cert.pem())
}

async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> String {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap().into());
    }
    head
}

/// Serves an empty list, also as its own proxy, and logs the SNI and the heads of requests.
async fn serve(listener: TcpListener, acceptor: TlsAcceptor, log: Arc<Mutex<Vec<String>>>) {
    let log = |line| log.lock().unwrap().push(line);
    while let Ok((mut stream, _)) = listener.accept().await {
        let mut first = [0];
        stream.peek(&mut first).await.unwrap();
        if b"CONNECT".starts_with(&first) {
            log(read_head(&mut stream).await);
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
        }
        let Ok(mut stream) = acceptor.accept(stream).await else {
            continue;
        };
        log(format!(
            "SNI {}",
            stream.get_ref().1.server_name().unwrap_or("none")
        ));
        log(read_head(&mut stream).await);
        let reply = b"HTTP/1.1 200 OK\r\n\r\n{\"metadata\":{},\"items\":[]}";
        stream.write_all(reply).await.unwrap();
        stream.shutdown().await.unwrap();
    }
}

/// Lists pods at a server whose certificate is for `certified`. Returns the server's log or the
/// error. `ADDR` stands for the server's address, in `keys` and in the log.
async fn list(certified: &str, server_name: &str, keys: &str) -> Result<String, String> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap().to_string();
    let (server, pem) = acceptor(certified);
    let log = Arc::default();
    let server = tokio::spawn(serve(listener, server, Arc::clone(&log)));
    let config = json!({
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c"}}],
        "clusters": [{"name": "c", "cluster": {
            "server": format!("https://{addr}"),
            "certificate-authority": "/ca",
            "tls-server-name": server_name,
        }}],
    });
    let files = FakeFiles::default()
        .with("/config", config.to_string())
        .with("/ca", pem)
        .with("/other-ca", acceptor(certified).1);
    let io = Io::new(Environment::fixed([]), FakeDns::default())
        .with_http(RealHttp::default())
        .with_files(files)
        .with_clock(FakeClock::default());
    let text = format!("provider=k8s kubeconfig=/config {keys}").replace("ADDR", &addr);
    let outcome = resolve(&Query::parse(&text).unwrap(), &io).await;
    server.abort();
    outcome.map_err(|error| format!("{error:?}"))?;
    Ok(log.lock().unwrap().join("\n").replace(&addr, "ADDR"))
}

#[tokio::test]
async fn tls_server_name_is_verified() {
    for (certified, name, keys, wanted) in [
        ("api.test", "api.test", "", "SNI api.test"),
        ("api.test", "api.test", "proxy=http://ADDR", "CONNECT ADDR"),
        ("127.0.0.9", "127.0.0.9", "", "SNI none"),
        ("127.0.0.1", "", "", "SNI none"),
    ] {
        let log = list(certified, name, keys).await.unwrap();
        assert!(log.contains(wanted) && log.contains("host: ADDR"), "{log}");
    }
}

#[tokio::test]
async fn wrong_name_or_ca_is_rejected() {
    let mismatch = "not valid for name";
    for (certified, name, keys, wanted) in [
        ("127.0.0.1", "api.test", "", mismatch),
        ("127.0.0.1", "api.test", "proxy=http://ADDR", mismatch),
        ("api.test", "", "", mismatch),
        ("api.test", "api.test", "ca_file=/other-ca", "BadSignature"),
        ("api.test", "not a name", "", "the TLS server name"),
    ] {
        let error = list(certified, name, keys).await.unwrap_err();
        assert!(error.contains(wanted), "{name} {keys}: {error}");
    }
}
