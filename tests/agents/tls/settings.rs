//! The effect of the settings for folders of certificates, versions and handshakes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::{Pki, flag};
use crate::support::{World, quorate};

/// A flag with these settings, and a new certificate for a role in `tls.defaults`.
fn settings(world: &World, pki: &Pki, role: &str, mut settings: Value) -> String {
    let (certificate, key) = pki.make(role);
    settings["tls"]["defaults"]["cert_file"] = json!(certificate);
    settings["tls"]["defaults"]["key_file"] = json!(key);
    flag(&world.write(&format!("{role}.json"), &settings.to_string()))
}

#[tokio::test]
async fn each_ca_path_is_trusted_on_its_port() {
    let world = World::new();
    let (agents, users) = (Pki::new(&world, "agents"), Pki::new(&world, "users"));
    let folders = [("agents-ca", &agents), ("users-ca", &users)].map(|(name, pki)| {
        std::fs::create_dir(world.path(name)).unwrap();
        std::fs::copy(pki.ca(), world.path(name).join("ca.pem")).unwrap();
        world.path(name)
    });
    let strict =
        |folder| json!({"ca_path": folder, "verify_incoming": true, "verify_outgoing": true});
    let tls = json!({"defaults": strict(&folders[0]), "https": {"ca_path": folders[1]}});
    let of_server = settings(&world, &agents, "server", json!({"tls": tls}));
    let server = world.agent(
        1,
        &["-server", "-bootstrap", "-https-port=8501", &of_server],
    );
    let tls = json!({"defaults": {"ca_path": folders[1]}, "internal_rpc": strict(&folders[0])});
    let of_client = settings(&world, &agents, "client", json!({"tls": tls}));
    let client = world.agent(2, &[&world.list([1])[0], &of_client]);
    client.write("a", "1").await;

    for (pki, is_trusted) in [(&users, true), (&agents, false)] {
        let (certificate, key) = pki.make("cli");
        let flags = [
            format!("-http-addr=https://{}:8501", server.addr()),
            format!("-ca-path={}", folders[0].display()),
            format!("-client-cert={}", certificate.display()),
            format!("-client-key={}", key.display()),
        ];
        let mut words = vec!["members", "-tls-server-name=localhost"];
        words.extend(flags.iter().map(String::as_str));
        let output = quorate(&words, None).await;
        assert_eq!(output.code == Some(0), is_trusted, "{output:?}");
    }
}

#[tokio::test]
async fn silent_https_client_is_dropped_after_the_handshake_timeout() {
    let world = World::new();
    // Longer than the default, so that a slow machine cannot make the test fail.
    let limits = json!({"limits": {"https_handshake_timeout": "6s"}});
    let file = settings(&world, &Pki::new(&world, "ca"), "server", limits);
    let agent = world.agent(1, &["-https-port=8501", &file]);
    agent.logged("agent running").await;
    let started = Instant::now();
    let mut stream = TcpStream::connect((agent.addr(), 8501)).await.unwrap();
    let mut rest = Vec::new();
    let closed = tokio::time::timeout(Duration::from_mins(1), stream.read_to_end(&mut rest));
    closed.await.unwrap().unwrap();
    assert!(started.elapsed() >= Duration::from_secs(6));
}

#[tokio::test]
async fn tls_min_version_applies_to_each_port_unless_overridden() {
    let world = World::new();
    let pki = Pki::new(&world, "ca");
    let mut roots = RootCertStore::empty();
    roots
        .add(CertificateDer::from_pem_file(pki.ca()).unwrap())
        .unwrap();
    let provider = Arc::new(quorate_base::tls::cryptography());
    let old = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS12])
        .unwrap();
    let old = old.with_root_certificates(roots).with_no_client_auth();
    let old = TlsConnector::from(Arc::new(old));
    for (n, block, open) in [(1, "https", 8501), (2, "internal_rpc", 8300)] {
        let tls = json!({
            "defaults": {"tls_min_version": "TLSv1_3", "ca_file": pki.ca()},
            block: {"tls_min_version": "TLSv1_2"},
        });
        let file = settings(&world, &pki, "server", json!({"tls": tls}));
        let agent = world.agent(n, &["-server", "-https-port=8501", &file]);
        agent.logged("agent running").await;
        for port in [8300, 8501] {
            let stream = TcpStream::connect((agent.addr(), port)).await.unwrap();
            let secured = old.connect("localhost".try_into().unwrap(), stream).await;
            assert_eq!(secured.is_ok(), port == open, "{block} {port}: {secured:?}");
        }
    }
}

#[tokio::test]
async fn ports_accept_a_client_with_only_a_post_quantum_key_exchange() {
    let world = World::new();
    let pki = Pki::new(&world, "ca");
    let mut roots = RootCertStore::empty();
    roots
        .add(CertificateDer::from_pem_file(pki.ca()).unwrap())
        .unwrap();
    let mut provider = quorate_base::tls::cryptography();
    // Agents call each other with this provider, so its first choice is theirs.
    provider.kx_groups.truncate(1);
    assert_eq!(
        provider.kx_groups[0].name(),
        rustls::NamedGroup::X25519MLKEM768
    );
    let client = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap();
    let client = client.with_root_certificates(roots).with_no_client_auth();
    let client = TlsConnector::from(Arc::new(client));
    let tls = json!({"tls": {"defaults": {"ca_file": pki.ca()}}});
    let file = settings(&world, &pki, "server", tls);
    let agent = world.agent(1, &["-server", "-https-port=8501", &file]);
    agent.logged("agent running").await;
    for port in [8300, 8501] {
        let stream = TcpStream::connect((agent.addr(), port)).await.unwrap();
        let secured = client
            .connect("localhost".try_into().unwrap(), stream)
            .await;
        assert!(secured.is_ok(), "{port}: {secured:?}");
    }
}
