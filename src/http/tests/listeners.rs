//! Ports, unix sockets and TLS of the API, used with our own client.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::host::Stream;
use quorate_base::tls::make::{Ca, CertificateParameters};
use quorate_base::tls::{Caller, Settings, Tls};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::testing::FakeNode;
use crate::{Access, Client, Listener};

/// A CA, and the certificates that it signed.
struct Files(TempDir);

impl Files {
    fn new() -> Self {
        let files = Self(TempDir::new().unwrap());
        let ca = Ca {
            common_name: "a CA".to_owned(),
            days: 1,
            domains: Vec::new(),
        };
        files.keep("ca", &ca.make().unwrap());
        for name in ["server.dc1.consul", "client.dc1.consul"] {
            let parameters = CertificateParameters {
                name: name.to_owned(),
                days: 1,
                dns_names: Vec::new(),
                addresses: Vec::new(),
            };
            let made = parameters.make(&files.path("ca.pem"), &files.path("ca-key.pem"));
            files.keep(name, &made.unwrap());
        }
        files
    }

    fn keep(&self, name: &str, made: &quorate_base::tls::make::Made) {
        fs::write(self.path(&format!("{name}.pem")), &made.certificate).unwrap();
        fs::write(self.path(&format!("{name}-key.pem")), &made.key).unwrap();
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// The certificates for the API.
    fn of_api(&self, verify_incoming: bool) -> Tls {
        let settings = Settings {
            ca_file: Some(self.path("ca.pem")),
            cert_file: Some(self.path("server.dc1.consul.pem")),
            key_file: Some(self.path("server.dc1.consul-key.pem")),
            verify_incoming,
            ..Settings::default()
        };
        Tls::load(&settings).unwrap()
    }
}

/// Serves a fake agent until the guard is dropped.
fn serve(listener: Listener) -> DropGuard {
    let stop = CancellationToken::new();
    let api = Arc::new(FakeNode::default()).api();
    tokio::spawn(api.serve(listener, stop.clone().cancelled_owned()));
    stop.drop_guard()
}

async fn ask(access: Access) -> Result<String, String> {
    let client = Client::with(access).map_err(|error| error.to_string())?;
    let got = client.get("/v1/status/leader", "", &[]).await;
    got.map(|got| got.text()).map_err(|error| error.to_string())
}

#[tokio::test]
async fn https_verifies_both_sides_as_configured() {
    let files = Files::new();
    for verifies in [false, true] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let _serving = serve(Listener::from(listener).with_tls(files.of_api(verifies)));
        let access = |address: &str, tls: Caller| Access {
            address: Some(format!("{address}:{port}")),
            tls,
            ..Access::default()
        };
        let ca = Caller {
            ca: Some(files.path("ca.pem")),
            ..Caller::default()
        };
        let with_certificate = Caller {
            cert_file: Some(files.path("client.dc1.consul.pem")),
            key_file: Some(files.path("client.dc1.consul-key.pem")),
            ..ca.clone()
        };
        let told = ask(access("https://127.0.0.1", with_certificate.clone())).await;
        assert_eq!(told.as_deref(), Ok("\"192.0.2.1:8300\""));
        let told = ask(access("https://127.0.0.1", ca.clone())).await;
        if verifies {
            let why = told.unwrap_err();
            assert!(why.contains("tls: certificate required; set one"), "{why}");
            continue;
        }
        assert_eq!(told.as_deref(), Ok("\"192.0.2.1:8300\""));
        let any = Caller {
            skips_verify: true,
            ..Caller::default()
        };
        assert!(ask(access("https://127.0.0.1", any)).await.is_ok());
        let named = |name: &str| Caller {
            server_name: Some(name.to_owned()),
            ..ca.clone()
        };
        let own = named("server.dc1.consul");
        assert!(ask(access("https://127.0.0.1", own)).await.is_ok());
        let why = ask(access("https://127.0.0.1", named("a.example"))).await;
        assert!(
            why.clone().unwrap_err().contains("-tls-server-name"),
            "{why:?}"
        );
        let stranger = Caller {
            ca: Some(files.path("client.dc1.consul.pem")),
            ..Caller::default()
        };
        let why = ask(access("https://127.0.0.1", stranger)).await;
        assert!(why.clone().unwrap_err().contains("-ca-file"), "{why:?}");
        let why = ask(access("http://127.0.0.1", ca)).await.unwrap_err();
        assert!(why.contains("HTTP request to an HTTPS server"), "{why}");
    }
}

#[tokio::test]
async fn self_signed_certificate_is_its_own_ca() {
    let files = Files::new();
    let settings = Settings {
        cert_file: Some(files.path("ca.pem")),
        key_file: Some(files.path("ca-key.pem")),
        ..Settings::default()
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("https://{}", listener.local_addr().unwrap());
    let _serving = serve(Listener::from(listener).with_tls(Tls::load(&settings).unwrap()));
    let told = ask(Access {
        address: Some(address),
        tls: Caller {
            ca: Some(files.path("ca.pem")),
            ..Caller::default()
        },
        ..Access::default()
    });
    // The certificate is valid, except that it lists no IP address.
    let why = told.await.unwrap_err();
    assert!(why.contains("-tls-server-name"), "{why}");
}

#[tokio::test]
async fn unix_socket_serves_api_and_missing_socket_is_named() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("api.sock");
    let access = || Access {
        address: Some(format!("unix://{}", path.display())),
        ..Access::default()
    };
    let why = ask(access()).await.unwrap_err();
    assert!(
        why.contains(&format!("dial unix {}", path.display())),
        "{why}"
    );
    let _serving = serve(UnixListener::bind(&path).unwrap().into());
    assert_eq!(ask(access()).await.as_deref(), Ok("\"192.0.2.1:8300\""));
}

#[tokio::test]
async fn stalled_response_is_closed_on_every_listener() {
    // More than the buffers of both sockets hold.
    const BYTES: usize = 32 << 20;
    let (files, node) = (Files::new(), Arc::new(FakeNode::default()));
    node.set("big", &vec![0; BYTES]);
    let (api, tls) = (node.api(), files.of_api(false));
    let serve = |listener| tokio::spawn(api.clone().serve(listener, std::future::pending()));
    let mut streams: Vec<Stream> = Vec::new();
    for is_tls in [false, true] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        if is_tls {
            serve(Listener::from(listener).with_tls(tls.clone()));
            let caller = Caller {
                skips_verify: true,
                ..Caller::default()
            };
            let connector = tokio_rustls::TlsConnector::from(Arc::new(caller.config().unwrap()));
            let connecting = connector.connect("localhost".try_into().unwrap(), stream);
            streams.push(Box::new(connecting.await.unwrap()));
        } else {
            serve(listener.into());
            streams.push(Box::new(stream));
        }
    }
    serve(UnixListener::bind(files.path("api")).unwrap().into());
    streams.push(Box::new(
        UnixStream::connect(files.path("api")).await.unwrap(),
    ));
    for stream in &mut streams {
        let request = b"GET /v1/kv/big?raw HTTP/1.1\r\nConnection: close\r\n\r\n";
        stream.write_all(request).await.unwrap();
        assert_eq!(stream.read_u8().await.unwrap(), b'H');
    }
    tokio::time::pause();
    tokio::time::sleep(Duration::from_secs(90)).await;
    for stream in &mut streams {
        let mut rest = Vec::new();
        // TLS reports the truncation as an error.
        drop(stream.read_to_end(&mut rest).await);
        assert!(rest.len() < BYTES);
    }
}
