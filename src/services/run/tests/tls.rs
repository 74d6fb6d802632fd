//! Checks against servers with unusual certificates.

use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use tokio_rustls::TlsAcceptor;

use super::*;

const SKIPS_VERIFY: ProbeTls = ProbeTls {
    server_name: String::new(),
    skips_verify: true,
};

#[tokio::test]
async fn skip_verify_accepts_a_version_1_certificate() {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let mut cert = made.cert.der().to_vec();
    let version = cert.windows(5).position(|it| it == [0xa0, 3, 2, 1, 2]);
    cert[version.unwrap() + 4] = 0;
    let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
    let key = rustls::crypto::aws_lc_rs::sign::any_supported_type(&key).unwrap();
    let identity = Arc::new(CertifiedKey::new(vec![cert.into()], key));
    for version in [&TLS12, &TLS13] {
        let cryptography = Arc::new(quorate_base::tls::cryptography());
        let config = rustls::ServerConfig::builder_with_provider(cryptography)
            .with_protocol_versions(&[version])
            .unwrap()
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(&identity))));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let server = async { acceptor.accept(listener.accept().await.unwrap().0).await };
        let (tls, with) = (Connector::default(), SKIPS_VERIFY);
        let (_, outcome) = tokio::join!(server, socket::tcp(&address, Some(&with), &tls));
        assert_eq!(outcome.health, Health::Passing, "{outcome:?}");
    }
}

#[tokio::test]
async fn refused_handshake_names_the_supported_ciphers() {
    let alert = || answering(vec![21, 3, 3, 0, 2, 2, 40]);
    let http = HttpProbe {
        url: format!("https://{}", alert().await),
        ..HttpProbe::default()
    };
    let tls = Connector::default();
    for outcome in [
        run_http(&http, &tls, LIMIT, 100).await,
        socket::tcp(&alert().await, Some(&SKIPS_VERIFY), &tls).await,
    ] {
        assert!(outcome.output.contains("AES-GCM"), "{outcome:?}");
    }
}

#[tokio::test]
async fn self_signed_certificate_is_rejected_in_plain_words() {
    let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let key = quorate_base::tls::new_key().unwrap();
    let cert = params.self_signed(&key).unwrap().der().clone();
    let cryptography = Arc::new(quorate_base::tls::cryptography());
    let config = rustls::ServerConfig::builder_with_provider(cryptography)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![cert], PrivateKeyDer::Pkcs8(key.serialize_der().into()))
        .unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let http = HttpProbe {
        url: format!("https://{}", listener.local_addr().unwrap()),
        ..HttpProbe::default()
    };
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let server = async { acceptor.accept(listener.accept().await.unwrap().0).await };
    let tls = Connector::default();
    let (_, outcome) = tokio::join!(server, run_http(&http, &tls, LIMIT, 1_000));
    let words = "the certificate was rejected: it is marked as a CA";
    assert!(outcome.output.contains(words), "{outcome:?}");
}
