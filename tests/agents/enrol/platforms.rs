//! Google Cloud, against a mock issuer and metadata service.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::*;

/// An issuer with `OpenID` discovery.
pub(super) struct Issuer {
    pub(super) url: String,
    signer: Arc<Signer>,
    /// How many of the next requests fail.
    failures: Arc<AtomicUsize>,
}

impl Issuer {
    pub(super) async fn start() -> Self {
        let (signer, failures) = (Arc::new(Signer::new()), Arc::new(AtomicUsize::new(0)));
        let (keys, left) = (signer.jwks(), Arc::clone(&failures));
        let addr = mock(move |own, path, _| {
            let (issuer, uri) = (format!("http://{own}"), format!("http://{own}/keys"));
            let discovery = json!({"issuer": issuer, "jwks_uri": uri});
            let body = if path == "/keys" { &keys } else { &discovery };
            let failed = left.try_update(Ordering::SeqCst, Ordering::SeqCst, |count| {
                count.checked_sub(1)
            });
            failed.is_err().then(|| body.to_string())
        });
        let url = format!("http://{}", addr.await);
        Self {
            url,
            signer,
            failures,
        }
    }

    pub(super) fn fail(&self, requests: usize) {
        self.failures.store(requests, Ordering::SeqCst);
    }

    /// Starts a metadata service that issues tokens with these claims, for the requested audience
    /// unless the claims have one. Returns the variables that lead to it.
    pub(super) async fn machine(&self, claims: Value) -> Env {
        let (signer, url) = (Arc::clone(&self.signer), self.url.clone());
        let addr = mock(move |_, _, query| {
            let mut claims = claims.clone();
            let audience = [&claims["aud"], &query["audience"]].map(Value::clone);
            claims["aud"] = audience.into_iter().find(Value::is_string)?;
            claims["iss"] = url.clone().into();
            (query["format"] == "full").then(|| signer.sign(claims))
        })
        .await;
        env("GCE_METADATA_HOST", &addr)
    }
}

#[tokio::test]
async fn google_instance_joins_once_issuer_is_reachable() {
    let issuer = Issuer::start().await;
    let rule = format!(
        "secure_join {{ rules {{ platform = \"gce\" project = \"shop\" service_account = \"a@shop\" \
         name = \"${{instance_name}}\" issuer = \"{}\" }} }}",
        issuer.url
    );
    let cluster = Secured::start(World::new(), 1, &rule).await;
    let claims = |project: &str, id: &str, name: &str| {
        let engine = json!({"project_id": project, "instance_id": id, "instance_name": name});
        json!({"email": "a@shop", "google": {"compute_engine": engine}})
    };
    let flags = [
        &cluster.trust(),
        "-secure-join",
        "-hcl=secure_join { platform = \"gce\" }",
    ];
    issuer.fail(usize::MAX);
    let client = cluster.client(2, &flags, issuer.machine(claims("shop", "2", "n2")).await);
    until_reported(&client, "discovery-failed", "status 503").await;
    assert_eq!(cluster.records().await.len(), 0);
    issuer.fail(0);
    cluster.admits(&client, "n2").await;

    let mut replayed = claims("shop", "6", "n6");
    replayed["aud"] = "quorate/another-connection".into();
    let refusals = [
        (
            claims("other", "3", "n3"),
            "no rule admits gce project=other",
        ),
        (claims("shop", "4", "web"), "instance_name=web as n4"),
        (claims("shop", "2", "n5"), "enrolled under another name"),
        (replayed, "aud matches no bound audience"),
        (json!({"email": "a@shop"}), "names no instance"),
    ];
    for (n, (claims, words)) in (3..).zip(refusals) {
        until_reported(
            &cluster.client(n, &flags, issuer.machine(claims).await),
            "credentials",
            words,
        )
        .await;
    }
    cluster.servers[0].logged("the claim project is").await;
}

#[tokio::test]
async fn record_follows_a_disk_to_another_instance() {
    let issuer = Issuer::start().await;
    let rule = format!(
        "secure_join {{ rules {{ platform = \"gce\" project = \"shop\" service_account = \"a@shop\" \
         issuer = \"{}\" }} }}",
        issuer.url
    );
    let cluster = Secured::start(World::new(), 1, &rule).await;
    let is_of_disk = |flag: &String| flag.starts_with("-node=") || flag.starts_with("-data-dir=");
    for (n, instance) in [(2, "first-instance"), (3, "second-instance")] {
        let engine = json!({"project_id": "shop", "instance_id": instance, "instance_name": "vm"});
        let claims = json!({"email": "a@shop", "google": {"compute_engine": engine}});
        let mut flags = cluster.world.flags(n);
        flags.retain(|flag| !is_of_disk(flag));
        flags.extend(cluster.world.flags(2).into_iter().filter(is_of_disk));
        flags.extend(cluster.world.list([1]));
        let platform = "-hcl=secure_join { enabled = true platform = \"gce\" }";
        flags.extend([cluster.trust(), platform.to_owned(), EAGER.to_owned()]);
        let machine = issuer.machine(claims).await;
        let mut client = Agent::start_with(cluster.world.addr(n), flags, machine);
        cluster.admits(&client, "n2").await;
        eventually(&format!("the one record names {instance}"), || async {
            let records = cluster.records().await;
            matches!(&records[..], [only] if only.to_string().contains(instance)).then_some(())
        })
        .await;
        client.kill().await;
    }
}

#[tokio::test]
async fn changing_instance_name_ends_no_revocation_and_causes_no_restart_loop() {
    let issuer = Issuer::start().await;
    let rule = format!(
        "secure_join {{ rules {{ platform = \"gce\" project = \"shop\" service_account = \"a@shop\" \
         name = \"${{instance_name}}\" issuer = \"{}\" }} }}",
        issuer.url
    );
    let cluster = Secured::start(World::new(), 1, &rule).await;
    let start = async |n: u8, name: &str| {
        let engine = json!({"project_id": "shop", "instance_id": name, "instance_name": name});
        let claims = json!({"email": "a@shop", "google": {"compute_engine": engine}});
        let mut flags = cluster.world.flags(n);
        flags.retain(|flag| !flag.starts_with("-node="));
        flags.extend(cluster.world.list([1]));
        let platform = "-hcl=secure_join { enabled = true platform = \"gce\" }";
        flags.extend([cluster.trust(), platform.to_owned(), EAGER.to_owned()]);
        Agent::start_with(cluster.world.addr(n), flags, issuer.machine(claims).await)
    };
    let mut client = start(2, "first").await;
    cluster.admits(&client, "first").await;
    cluster.run(&["secure-join", "revoke", "first"]).await;
    client.kill().await;
    let client = start(2, "second").await;
    client.logged("the node is revoked").await;
    assert!(!client.log_text().contains("a rule admits it as"));

    // This one is given the revoked name, so it has not enrolled when it is offered the next.
    let mut client = start(3, "first").await;
    client.logged("the node is revoked").await;
    client.kill().await;
    let client = start(3, "third").await;
    client.logged("gives yet another name").await;
    assert!(!client.log_text().contains("taking the node name"));
}

#[tokio::test]
async fn record_follows_a_disk_to_a_new_pod_with_the_same_address() {
    let uid = Arc::new(std::sync::Mutex::new(""));
    let current = Arc::clone(&uid);
    let api = mock(move |_, _, _| {
        let extra = json!({
            "authentication.kubernetes.io/pod-name": ["n2"],
            "authentication.kubernetes.io/pod-uid": [*current.lock().unwrap()],
        });
        let user = json!({"username": "system:serviceaccount:shop:web", "extra": extra});
        let status = json!({"authenticated": true, "audiences": ["ours"], "user": user});
        Some(json!({"status": status}).to_string())
    })
    .await;
    let world = World::new();
    let ca = rcgen::generate_simple_self_signed(["ca".to_owned()]).unwrap();
    let file = |name, text: &str| world.write(name, text).display().to_string();
    let (ca, reviewer) = (file("api.pem", &ca.cert.pem()), file("reviewer", "r.e.v"));
    let rule = format!(
        "secure_join {{ rules {{ platform = \"k8s\" namespace = \"shop\" service_account = \"web\" \
         audience = \"ours\" host = \"http://{api}\" ca_file = {ca:?} token_file = {reviewer:?} }} }}"
    );
    let cluster = Secured::start(world, 1, &rule).await;
    for pod in ["first-pod", "second-pod"] {
        *uid.lock().unwrap() = pod;
        let token = Signer::new().sign(json!({"kubernetes.io": {"pod": {"uid": pod}}}));
        let path = cluster.world.write("pod-token", &token);
        let settings = format!(
            "-hcl=secure_join {{ enabled = true platform = \"k8s\" kubernetes_token_file = \"{}\" }}",
            path.display()
        );
        let mut client = cluster.client(2, &[&cluster.trust(), &settings], Env::new());
        cluster.admits(&client, "n2").await;
        eventually(&format!("the one record names {pod}"), || async {
            let records = cluster.records().await;
            matches!(&records[..], [only] if only.to_string().contains(pod)).then_some(())
        })
        .await;
        client.kill().await;
    }
}

#[tokio::test]
async fn record_is_unconfirmed_while_its_disk_is_in_an_instance_that_no_rule_admits() {
    let issuer = Issuer::start().await;
    let rule = format!(
        "secure_join {{ rules {{ platform = \"gce\" project = \"shop\" service_account = \"a@shop\" \
         issuer = \"{}\" }} }}",
        issuer.url
    );
    let cluster = Secured::start(World::new(), 1, &rule).await;
    let moved = json!(cluster.world.addr(3));
    let is_of_disk = |flag: &String| flag.starts_with("-node=") || flag.starts_with("-data-dir=");
    for (n, account, unconfirmed) in [(2, "a@shop", Value::Null), (3, "other@shop", moved)] {
        let engine = json!({"project_id": "shop", "instance_id": account, "instance_name": "vm"});
        let claims = json!({"email": account, "google": {"compute_engine": engine}});
        let mut flags = cluster.world.flags(n);
        flags.retain(|flag| !is_of_disk(flag));
        flags.extend(cluster.world.flags(2).into_iter().filter(is_of_disk));
        flags.extend(cluster.world.list([1]));
        let platform = "-hcl=secure_join { enabled = true platform = \"gce\" }";
        flags.extend([cluster.trust(), platform.to_owned(), EAGER.to_owned()]);
        let machine = issuer.machine(claims).await;
        let mut client = Agent::start_with(cluster.world.addr(n), flags, machine);
        cluster.admits(&client, "n2").await;
        eventually(&format!("it is unconfirmed at {unconfirmed}"), || async {
            let record = cluster.records().await.pop()?;
            (record["Machine"] == "a@shop" && record["UnconfirmedAt"] == unconfirmed).then_some(())
        })
        .await;
        client.kill().await;
    }

    // The doubt outlasts the member.
    for _attempt in 0..2 {
        let revoked = cluster.try_run(&["secure-join", "revoke", "n2"]).await;
        let doubt = format!("n2 was last at {}", cluster.world.addr(3));
        assert_eq!(revoked.code, Some(1), "{revoked:?}");
        assert!(revoked.stderr.contains(&doubt), "{revoked:?}");
        let _pruned_or_gone = cluster.try_run(&["force-leave", "-prune", "n2"]).await;
    }
    cluster
        .run(&["secure-join", "revoke", "-free-machine", "n2"])
        .await;
    let record = cluster.records().await.pop().unwrap();
    assert!(
        record["Revoked"] == true && record["Instance"] == "",
        "{record}"
    );
}
