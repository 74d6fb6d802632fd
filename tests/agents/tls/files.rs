//! The certificate files: how `quorate tls` makes them, and the agent's errors if it cannot use
//! them.

use super::*;
use crate::support::quorate;

#[tokio::test]
async fn key_files_are_owner_only_and_never_overwritten() {
    use std::os::unix::fs::PermissionsExt as _;
    let world = World::new();
    let pki = Pki::new(&world, "pki");
    let again = pki.run(&["ca", "create"]);
    assert_eq!(again.status.code(), Some(1));
    let told = String::from_utf8(again.stderr).unwrap();
    assert_eq!(told.trim(), "consul-agent-ca.pem already exists.");
    pki.make("server");
    let (certificate, key) = pki.make("server");
    assert_eq!(certificate, pki.dir.join("dc1-server-consul-1.pem"));
    for (path, mode) in [
        (key, 0o600),
        (pki.dir.join("consul-agent-ca-key.pem"), 0o600),
        (certificate, 0o644),
        (pki.ca(), 0o644),
    ] {
        let found = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(found & 0o777, mode, "{}", path.display());
    }
    for words in [
        &["cert", "create"][..],
        &["cert", "create", "-server", "-client"],
        &["cert", "create", "-server", "-dc=../up"],
        &["cert", "create", "-server", "-key=consul-agent-ca.pem"],
        &["cert", "create", "-server", "-days=0"],
        &[
            "ca",
            "create",
            "-domain=other",
            "-additional-name-constraint=x",
        ],
    ] {
        assert_eq!(pki.run(words).status.code(), Some(1), "{words:?}");
    }
    // A CA with a name constraint signs only for its own domain.
    let narrow = ["ca", "create", "-domain=narrow", "-name-constraint"];
    assert!(pki.run(&narrow).status.success());
    let sign = |name: &str| {
        let name = format!("-additional-dnsname={name}");
        pki.run(&["cert", "create", "-server", "-domain=narrow", &name])
    };
    assert!(sign("a.narrow").status.success());
    assert_eq!(sign("elsewhere").status.code(), Some(1));
}

#[tokio::test]
async fn unusable_tls_files_fail_start() {
    let world = World::new();
    let pki = Pki::new(&world, "pki");
    let (own, other) = (pki.make("server"), pki.make("server"));
    let mixed = (own.0.clone(), other.1);
    let gone = (own.0.clone(), world.path("gone.pem"));
    for (pair, told) in [
        (mixed, "is not the key of the certificate"),
        (gone, "gone.pem"),
    ] {
        let file = write(&world, "bad.hcl", &pki.ca(), &pair, ["", "true"]);
        let mut agent = world.agent(1, &["-server", "-bootstrap", &flag(&file)]);
        assert_eq!(agent.ended().await, Some(1));
        assert!(!world.path("data-1").join("node-id").exists());
        let flags = world.flags(1);
        let file = flag(&file);
        let flags: Vec<&str> = flags
            .iter()
            .map(String::as_str)
            .chain([file.as_str()])
            .collect();
        let output = quorate(&flags, None).await;
        assert!(output.stderr.contains(told), "{}", output.stderr);
    }
}

#[tokio::test]
async fn expired_certificate_warns_until_it_is_renewed() {
    let world = World::new();
    let key = quorate_base::tls::new_key().unwrap();
    let write_until = |year| {
        let mut params = rcgen::CertificateParams::default();
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        world.write("api.pem", &params.self_signed(&key).unwrap().pem())
    };
    let (certificate, key) = (
        write_until(2020),
        world.write("api-key.pem", &key.serialize_pem()),
    );
    let (certificate, key) = (certificate.display(), key.display());
    let file = world.write(
        "tls.hcl",
        &format!(
            "data_dir = \"unused\"\nports {{ https = 8501 }}\n\
             tls {{ https {{ cert_file = \"{certificate}\" key_file = \"{key}\" }} }}"
        ),
    );
    let line = format!("the certificate in {certificate} expired at 2020-01-01");
    let validated = quorate(&["validate", file.to_str().unwrap()], None).await;
    assert_eq!(validated.code, Some(0), "{validated:?}");
    assert!(validated.stderr.contains(&line), "{validated:?}");

    let agent = world.agent(1, &["-server", "-bootstrap", &flag(&file)]);
    until_reported(&agent, "ready").await;
    let warns = || async { why(&agent).await.to_string().contains(&line) };
    eventually("it warns", || async { warns().await.then_some(()) }).await;
    assert_eq!(agent.stat("tls", "certificate_expires_in").await, "0");

    write_until(4000);
    assert_eq!(agent.put("/v1/agent/reload", "").await.0, 200);
    eventually("the warning ends", || async {
        (!warns().await).then_some(())
    })
    .await;
    assert_ne!(agent.stat("tls", "certificate_expires_in").await, "0");
}
