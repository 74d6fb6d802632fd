//! `operator raft remove-peer`, `transfer-leader`, `recover`, and `operator bootstrap abandon`.

use quorate_http::NodeError;
use quorate_http::testing::serve_fake;

use super::{Ran, done, failed, run, run_alone};

#[tokio::test]
async fn remove_peer_takes_address_or_id() {
    let served = serve_fake().await;
    let remove = |more: &[&'static str]| [&["operator", "raft", "remove-peer"], more].concat();
    let by_address = remove(&["-address=192.0.2.3:8300"]);
    let text = "Removed peer with address \"192.0.2.3:8300\"\n";
    assert_eq!(run(&served, &by_address).await, done(text));
    let by_id = remove(&["-id", "00000000-0000-0000-0000-000000000003"]);
    let text = "Removed peer with id \"00000000-0000-0000-0000-000000000003\"\n";
    assert_eq!(run(&served, &by_id).await, done(text));
    assert_eq!(
        served.node.calls(),
        [
            r#"remove Address("192.0.2.3:8300")"#,
            r#"remove Id("00000000-0000-0000-0000-000000000003")"#
        ]
    );

    let text = "Error removing peer: an address or id is required for the peer to remove\n";
    assert_eq!(run(&served, &remove(&[])).await, failed(text));
    assert_eq!(run(&served, &remove(&["-id="])).await, failed(text));
    let text = "Error removing peer: cannot give both an address and id\n";
    let both = remove(&["-id=a", "-address=b"]);
    assert_eq!(run(&served, &both).await, failed(text));

    let why = "address \"x\" was not found in the Raft configuration";
    served.node.fail(NodeError::NotFound(why.to_owned()));
    let text = format!("Error removing peer: Unexpected response code: 500 ({why})\n");
    assert_eq!(run(&served, &remove(&["-address=x"])).await, failed(&text));
}

#[tokio::test]
async fn transfer_leader_takes_optional_target() {
    let served = serve_fake().await;
    let any = ["operator", "raft", "transfer-leader"];
    assert_eq!(run(&served, &any).await, done("Success\n"));
    let named = ["operator", "raft", "transfer-leader", "-id=s2"];
    assert_eq!(run(&served, &named).await, done("Success\n"));
    assert_eq!(
        served.node.calls(),
        ["transfer None", r#"transfer Some("s2")"#]
    );

    served
        .node
        .fail(NodeError::Failed("cannot find peer".to_owned()));
    let text = "Error transfering leadership: Unexpected response code: 500 (cannot find peer)\n";
    assert_eq!(run(&served, &any).await, failed(text));
}

#[tokio::test]
async fn acknowledgement_of_losses_can_be_repeated_and_reports_a_failure() {
    let served = serve_fake().await;
    let words = ["operator", "raft", "acknowledge-loss"];
    for _ in 0..2 {
        let text = "All recorded losses are acknowledged\n";
        assert_eq!(run(&served, &words).await, done(text));
    }
    served.node.fail(NodeError::Failed("no room".to_owned()));
    let text = "Error acknowledging the loss: Unexpected response code: 500 (no room)\n";
    assert_eq!(run(&served, &words).await, failed(text));
}

#[tokio::test]
async fn abandon_names_proposal_and_members() {
    let served = serve_fake().await;
    let abandon = ["operator", "bootstrap", "abandon"];
    let text = "\
Abandoned the bootstrap of cluster 00000000-0000-0000-0000-00000000000d
The agent is restarting to delete that cluster's raft data
Its other members: s2, s3. They abandon it too when they learn of this; run this command on any \
that still reports founding-blocked
";
    assert_eq!(run(&served, &abandon).await, done(text));
    assert_eq!(served.node.calls(), ["abandon"]);

    let why = "there is nothing to abandon: no bootstrap is in progress on this server";
    served.node.fail(NodeError::Failed(why.to_owned()));
    let text = format!("Error abandoning the bootstrap: Unexpected response code: 500 ({why})\n");
    assert_eq!(run(&served, &abandon).await, failed(&text));
}

#[tokio::test]
async fn recover_requires_a_digest_or_one_mode() {
    for (more, text) in [
        (&["-apply"][..], "needs the digest"),
        (&["-data-dir=/nowhere"][..], "--plan"),
        (&["-data-dir=/nowhere", "-plan", "-apply"], "--apply"),
    ] {
        let args = [&["operator", "raft", "recover"], more].concat();
        let Ran { code, stderr, .. } = run_alone(&args).await;
        assert_eq!(code, 1);
        assert!(stderr.starts_with("Error recovering: "), "{stderr}");
        assert!(stderr.contains(text), "{stderr}");
        assert!(
            stderr.contains("Usage: quorate operator raft recover"),
            "{stderr}"
        );
    }
}
