//! Secrets pass through private files and standard input, and open no more than they are meant to.

use std::os::unix::fs::PermissionsExt as _;

use super::lasting::Site;
use super::*;

#[tokio::test]
async fn each_secret_can_go_to_a_private_file_and_come_back_from_it() {
    let mut site = Site::new().await;
    site.start(&["-ui"]).await;
    let (network, cluster) = (site.network(), site.world.path("cluster.secret"));
    let show = format!(
        "secure-join show OUT management-token {}",
        cluster.display()
    );
    for (name, line) in [
        ("key", "keygen OUT"),
        ("root", &show),
        ("group", &format!("secure-join admit OUT {network} web")),
        ("join", "secure-join token create OUT"),
        ("acl", "acl token create OUT -service-identity=web"),
        ("keys", "keyring OUT -list"),
        ("link", "ui OUT"),
    ] {
        let path = site.world.path(name);
        let line = line.replace("OUT", &format!("-out={}", path.display()));
        let output = site.run(&line.split(' ').collect::<Vec<_>>()).await;
        let secret = std::fs::read_to_string(&path).unwrap();
        let printed = output.stdout + &output.stderr;
        assert!(
            secret.len() > 20 && !printed.contains(secret.trim()),
            "{name}: {printed}"
        );
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
    let over_itself = show.replace("OUT", &format!("-out={}", cluster.display()));
    let refused = site
        .try_run(&over_itself.split(' ').collect::<Vec<_>>())
        .await;
    assert!(
        refused.stderr.contains("a cluster's secret file"),
        "{refused:?}"
    );
    let from = |flag: &str, name| format!("{flag}={}", site.world.path(name).display());
    let own = ["acl", "token", "read", "-self", &from("-token-file", "acl")];
    let read = quorate(&own, Some(site.server().url(""))).await;
    assert!(read.stdout.contains("web"), "{read:?}");
    let client = site.client(2, &[&from("-join-token-file", "group")]);
    until_reported(&client, "ready", "").await;
}

#[tokio::test]
async fn link_of_the_web_ui_reads_no_credential_and_always_expires() {
    let mut site = Site::new().await;
    site.start(&["-ui"]).await;
    for ttl in ["-ttl=0", "-ttl=0s", "-ttl="] {
        let output = site.try_run(&["ui", "-write", ttl]).await;
        assert!(output.stderr.contains("above zero"), "{output:?}");
    }
    let link = site.run(&["ui"]).await.stdout;
    let token = link
        .split("#token=")
        .nth(1)
        .unwrap()
        .lines()
        .next()
        .unwrap();
    let jwt = Signer::new().sign(json!({"sub": "reviewer"}));
    let ca = std::fs::read_to_string(Pki::new(&site.world, "pki").ca()).unwrap();
    let config = json!({"Host": "https://127.0.0.1:1", "CACert": ca, "ServiceAccountJWT": jwt});
    let config = format!("-config={config}");
    let method = [
        "acl",
        "auth-method",
        "create",
        "-name=k8s",
        "-type=kubernetes",
        &config,
    ];
    site.run(&method).await;

    let get = async |path| {
        site.server()
            .get(&format!("/v1/{path}?token={token}"))
            .await
    };
    assert_eq!(get("operator/keyring").await.0, 403);
    assert_eq!(get("snapshot").await.0, 403);
    for path in ["acl/auth-method/k8s", "acl/tokens", "catalog/nodes"] {
        let (status, text) = get(path).await;
        let has_secret = text.contains(&jwt) || text.contains(&site.root);
        assert!(status == 200 && !has_secret, "{path}: {status} {text}");
    }
}

#[tokio::test]
async fn gossip_key_puts_a_node_into_the_catalog_only_with_a_certificate() {
    let world = World::new();
    let cluster = Secured::start(world, 1, "").await;
    let key = format!("-encrypt={GOSSIP_KEY}");
    let _stranger = cluster.client(2, &[&key], Env::new());
    let is_listed = async |path, name: &str| cluster.get(path).await.to_string().contains(name);
    eventually("the stranger gossips", || async {
        is_listed("/v1/agent/members", "\"n2\"").await.then_some(())
    })
    .await;

    // Without an ACL token, this client depends on the leader to register it.
    let tls = Pki::at(&cluster.world, "pki").mutual(&cluster.world, "client.hcl", "client");
    let _own = cluster.client(3, &[&key, &flag(&tls)], Env::new());
    eventually("the client is in the catalog", || async {
        is_listed("/v1/catalog/nodes", "\"n3\"").await.then_some(())
    })
    .await;
    assert!(!is_listed("/v1/catalog/nodes", "\"n2\"").await);
}
