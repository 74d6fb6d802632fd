//! TLS on the server port: which callers are admitted, and what each side reports.

use std::path::{Path, PathBuf};

use quorate_base::tls::make::{Ca, CertificateParameters};
use quorate_base::tls::{Settings, Tls};
use quorate_base::types::chain;
use tempfile::TempDir;

use super::*;

/// A CA and certificates, as files.
struct Pki(TempDir);

impl Pki {
    fn new() -> Self {
        let pki = Self(TempDir::new().unwrap());
        let ca = Ca {
            common_name: "a CA".to_owned(),
            days: 1,
            domains: Vec::new(),
        };
        let made = ca.make().unwrap();
        pki.write("ca", &made.certificate, &made.key);
        pki
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, certificate: &str, key: &str) {
        std::fs::write(self.path(name), certificate).unwrap();
        std::fs::write(self.path(&format!("{name}-key")), key).unwrap();
    }

    /// Creates a certificate for a name, and returns settings that use it with full verification.
    fn strict(&self, name: &str) -> Settings {
        let parameters = CertificateParameters {
            name: name.to_owned(),
            days: 1,
            dns_names: Vec::new(),
            addresses: Vec::new(),
        };
        let made = parameters
            .make(&self.path("ca"), &self.path("ca-key"))
            .unwrap();
        self.write(name, &made.certificate, &made.key);
        Settings {
            ca_file: Some(self.path("ca")),
            cert_file: Some(self.path(name)),
            key_file: Some(self.path(&format!("{name}-key"))),
            verify_incoming: true,
            verify_outgoing: true,
            verify_server_hostname: true,
            server_name: SERVER.to_owned(),
            ..Settings::default()
        }
    }
}

const SERVER: &str = "server.dc1.consul";
const CLIENT: &str = "client.dc1.consul";

fn encrypted(number: u8, settings: &Settings) -> (Identity, Tls) {
    let tls = Tls::load(settings).unwrap();
    (agent(number, None).0.proven_by(tls.clone()), tls)
}

/// The errors that both sides report when one connects to the other.
async fn say(listening: &Settings, calling: &Settings) -> (String, String) {
    let (listening, there) = encrypted(1, listening);
    let (calling, here) = encrypted(2, calling);
    let served = serve(listening);
    let error = testing::pool(calling)
        .call(served.addr, bytes("x"), LONG)
        .await;
    let error = error.unwrap_err();
    assert_eq!(error.outcome(), Outcome::NotSent, "{error:?}");
    let RpcError::Hello { source, .. } = error else {
        panic!("{error:?}");
    };
    assert_eq!(served.script.begun.load(Ordering::SeqCst), 0);
    let told = here.troubles(LONG)[0].fault.to_string();
    assert_eq!(source.to_string(), told);
    // The listener records the fault after the caller has read the reason.
    let heard = async {
        loop {
            if let Some(trouble) = there.troubles(LONG).first() {
                return trouble.fault.to_string();
            }
            tokio::task::yield_now().await;
        }
    };
    let heard = tokio::time::timeout(LONG, heard).await.unwrap();
    (heard, told)
}

#[tokio::test]
async fn invalid_server_name_is_no_reason_to_send_plaintext() {
    let pki = Pki::new();
    let settings = Settings {
        server_name: "server.dc-.consul".to_owned(),
        ..pki.strict(CLIENT)
    };
    let served = serve(agent(1, None).0);
    let pool = testing::pool(encrypted(2, &settings).0);
    let error = pool.call(served.addr, bytes("x"), LONG).await.unwrap_err();
    assert!(chain(&error).contains("make no host name"), "{error:?}");
    assert_eq!(served.script.begun.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn agents_of_one_ca_exchange_large_payloads() {
    let pki = Pki::new();
    let (listening, _) = encrypted(1, &pki.strict(SERVER));
    let served = serve(listening);
    for name in [SERVER, CLIENT] {
        let (calling, tls) = encrypted(2, &pki.strict(name));
        let pool = testing::pool(calling);
        let payload: Bytes = (0..8 << 20).map(|n: u32| n.to_le_bytes()[1]).collect();
        let answer = pool.call(served.addr, payload.clone(), LONG).await.unwrap();
        assert!(answer == payload);
        let role = pool.call(served.addr, bytes("may be server"), LONG).await;
        assert_eq!(role.unwrap(), (name == SERVER).to_string());
        assert!(tls.troubles(LONG).is_empty());
    }
}

#[tokio::test]
async fn tls_and_plaintext_mismatch_is_reported_on_both_sides() {
    let pki = Pki::new();
    let strict = pki.strict(SERVER);
    let plain = Settings::default();
    let (there, here) = say(&strict, &plain).await;
    assert!(there.starts_with("it connects in plaintext"), "{there}");
    assert!(here.starts_with("it requires TLS"), "{here}");
    let (there, here) = say(&plain, &strict).await;
    assert!(there.starts_with("it connects with TLS"), "{there}");
    assert!(here.starts_with("it accepts only plaintext"), "{here}");
}

#[tokio::test]
async fn certificate_errors_are_reported_on_both_sides() {
    let (pki, foreign) = (Pki::new(), Pki::new());
    let strict = pki.strict(SERVER);
    // The caller trusts another CA.
    let (there, here) = say(&strict, &foreign.strict(SERVER)).await;
    assert!(
        there.contains("a CA that the other agent does not trust"),
        "{there}"
    );
    assert!(here.contains("not signed by a CA"), "{here}");
    // The caller trusts the right CA but presents a certificate from another CA.
    let mixed = Settings {
        ca_file: strict.ca_file.clone(),
        ..foreign.strict(SERVER)
    };
    let (there, here) = say(&strict, &mixed).await;
    assert!(there.contains("not signed by a CA"), "{there}");
    assert!(
        here.contains("a CA that the other agent does not trust"),
        "{here}"
    );
    let nameless = Settings {
        cert_file: None,
        key_file: None,
        verify_incoming: false,
        ..pki.strict(SERVER)
    };
    let (there, here) = say(&strict, &nameless).await;
    assert!(there.contains("none was presented"), "{there}");
    assert!(here.contains("a certificate is required"), "{here}");
    let (there, here) = say(&pki.strict(CLIENT), &strict).await;
    assert!(there.contains("it has the wrong name"), "{there}");
    assert!(
        here.contains("it must be valid for server.dc1.consul, but is for"),
        "{here}"
    );
    assert!(here.contains("client.dc1.consul"), "{here}");
}

#[tokio::test]
async fn only_enabled_verifications_apply() {
    let (pki, foreign) = (Pki::new(), Pki::new());
    // Any name signed by the CA is accepted, but no other CA is.
    let nameless = |settings: Settings| Settings {
        verify_server_hostname: false,
        ..settings
    };
    // Plaintext and TLS callers are both served.
    let open = Settings {
        verify_incoming: false,
        ..pki.strict(SERVER)
    };
    let client = nameless(pki.strict(CLIENT));
    for (listening, calling) in [
        (client.clone(), client),
        (open.clone(), Settings::default()),
        (open.clone(), open),
    ] {
        let served = serve(encrypted(1, &listening).0);
        let pool = testing::pool(encrypted(2, &calling).0);
        pool.call(served.addr, bytes("x"), LONG).await.unwrap();
    }
    let (_, here) = say(
        &nameless(pki.strict(SERVER)),
        &nameless(foreign.strict(SERVER)),
    )
    .await;
    assert!(here.contains("not signed by a CA"), "{here}");
}

#[tokio::test]
async fn reload_applies_valid_files_to_new_connections() {
    let pki = Pki::new();
    let strict = pki.strict(SERVER);
    let (listening, tls) = encrypted(1, &strict);
    let served = serve(listening);
    let kept = testing::pool(encrypted(2, &strict).0);
    kept.call(served.addr, bytes("x"), LONG).await.unwrap();
    // A client's certificate in its place.
    pki.strict(CLIENT);
    let client = Settings {
        cert_file: Some(pki.path(CLIENT)),
        key_file: Some(pki.path(&format!("{CLIENT}-key"))),
        ..strict.clone()
    };
    tls.take(&Tls::load(&client).unwrap());
    kept.call(served.addr, bytes("x"), LONG).await.unwrap();
    let fresh = testing::pool(encrypted(3, &strict).0);
    assert!(fresh.call(served.addr, bytes("x"), LONG).await.is_err());
    tls.take(&Tls::load(&strict).unwrap());
    std::fs::write(pki.path(SERVER), "no certificate").unwrap();
    let error = Tls::load(&strict).unwrap_err().to_string();
    assert!(error.contains(&shown(&pki.path(SERVER))), "{error}");
    fresh.call(served.addr, bytes("x"), LONG).await.unwrap();
}

#[tokio::test]
async fn stalled_handshake_times_out() {
    let pki = Pki::new();
    let limits = Limits {
        hello: SHORT,
        ..Limits::default()
    };
    let served = serve_at(loopback(), encrypted(1, &pki.strict(SERVER)).0, limits);
    let mut stream = TcpStream::connect(served.addr).await.unwrap();
    stream.write_all(&[0x16, 3, 1]).await.unwrap();
    assert_eq!(read_to_close(&mut stream).await, b"");
}

#[tokio::test]
async fn invalid_file_is_explained_without_key_bytes() {
    let (pki, other) = (Pki::new(), Pki::new());
    let strict = pki.strict(SERVER);
    let foreign = other.strict(SERVER);
    let large = pki.path("large");
    std::fs::write(&large, vec![b'x'; (1 << 20) + 1]).unwrap();
    let ca = |path| Settings {
        ca_file: Some(path),
        ..strict.clone()
    };
    let cert = |path| Settings {
        cert_file: Some(path),
        ..strict.clone()
    };
    let key = |path| Settings {
        key_file: Some(path),
        ..strict.clone()
    };
    let rows = [
        (ca(pki.path("gone")), "gone", "check that it exists"),
        (ca(large), "large", "right file"),
        (ca(pki.path("ca-key")), "ca-key", "has no certificate"),
        (cert(pki.path("ca-key")), "ca-key", "has no certificate"),
        (key(pki.path("ca")), "ca", "has no key"),
        (
            key(other.path("server.dc1.consul-key")),
            "server.dc1.consul-key",
            "is not the key of the certificate",
        ),
    ];
    let key = std::fs::read_to_string(foreign.key_file.as_ref().unwrap()).unwrap();
    let secret = key.lines().nth(1).unwrap();
    for (settings, file, told) in rows {
        let error = Tls::load(&settings).unwrap_err().to_string();
        assert!(error.contains(file) && error.contains(told), "{error}");
        assert!(!error.contains('\n') && !error.contains(secret), "{error}");
    }
}

fn shown(path: &Path) -> String {
    path.display().to_string()
}
