//! Keyring operations between members.

use futures_util::FutureExt as _;
use tokio::net::TcpStream;

use super::*;
use crate::KeyChange::{self, Install, Remove, Use};
use crate::testing::key;
use crate::wire::{
    KeyringRequest, Message, Mismatch, Side, StreamError, read_body, read_header, write_message,
};
use crate::{Keyring, KeyringFile, StoredKeyring};

fn keyed(number: u16, keys: Keys) -> GossipConfig {
    let mut config = config(announcement(&format!("s{number}"), number));
    (config.keys, config.tuning) = (Some(keys), Tuning::default());
    config
}

fn agent(number: u16, keys: Keys) -> Gossip {
    Gossip::start(keyed(number, keys)).unwrap()
}

fn lenient(number: u16, keys: Keys) -> Gossip {
    let mut config = keyed(number, keys);
    (config.accepts_unencrypted, config.sends_unencrypted) = (true, true);
    Gossip::start(config).unwrap()
}

async fn nobody<T>(_members: T) -> std::collections::BTreeSet<String> {
    [].into()
}

async fn errors(gossip: &Gossip, change: KeyChange) -> String {
    let results = gossip
        .keyring(Some(change), nobody)
        .await
        .members
        .into_iter();
    let errors = results.filter_map(|it| Some(format!("{}: {}", it.member.name, it.keys.err()?)));
    errors.collect()
}

async fn listed(gossip: &Gossip) -> Vec<Keys> {
    let results = gossip.keyring(None, nobody).await.members.into_iter();
    results.filter_map(|it| it.keys.ok()).collect()
}

/// Sends one request to agent 1, encrypted if keys are given.
async fn send(
    to: &Gossip,
    keys: Option<&Keys>,
    request: KeyringRequest,
) -> Result<Message, StreamError> {
    let mut stream = TcpStream::connect(to.local_addr()).await.unwrap();
    let bytes = Message::Keyring(NodeId::new(1), request).encode();
    write_message(
        &mut stream,
        (keys.map(Keys::own), None),
        Side::Caller,
        &bytes,
    )
    .await?;
    let header = read_header(&mut stream).await?;
    let body = read_body(&mut stream, header, keys, Side::Listener).await?;
    Ok(Message::parse(&body.text).unwrap())
}

#[tokio::test]
async fn use_installs_the_key_where_it_is_missing_unless_nobody_has_it() {
    let (a, b) = (lenient(1, keys(1, &[2])), lenient(2, keys(1, &[])));
    join(&a, &b).await;
    let error = errors(&a, Use(key(3))).await;
    assert!(error.ends_with("s2: Requested key is not in the keyring"));
    assert_eq!(listed(&b).await, [keys(1, &[2]), keys(1, &[])]);
    for change in [Use(key(2)), Remove(key(1))] {
        assert_eq!(errors(&a, change).await, "");
    }
    assert_eq!(listed(&b).await, [keys(2, &[]), keys(2, &[])]);
}

#[tokio::test]
async fn member_that_cannot_make_a_change_stops_it_unless_it_fetches_keys() {
    let (a, b) = (agent(1, keys(2, &[1])), agent(2, keys(1, &[2])));
    join(&a, &b).await;
    let error = errors(&a, Remove(key(1))).await;
    assert_eq!(error, "s2: Removing the primary key is not allowed");
    assert_eq!(a.keys(), Some(keys(2, &[1])));
    assert!(b.doubted_keys().now_or_never().is_none());

    let fetching = |_| std::future::ready(["s2".to_owned()].into());
    let report = a.keyring(Some(Remove(key(1))), fetching).await;
    assert_eq!(report.skipped[0].member.name.as_str(), "s2");
    assert_eq!(a.keys(), Some(keys(2, &[])));
    timeout(DEADLINE, b.doubted_keys()).await.unwrap();
}

#[tokio::test]
async fn members_that_fetch_keys_are_found_before_any_call_and_skipped_only_if_they_fail() {
    let [a, b] = [1, 2].map(|n| agent(n, keys(1, &[])));
    join(&a, &b).await;
    let asked = std::cell::Cell::new(0);
    let fetching = |members: Vec<Arc<Announcement>>| {
        asked.set(members.len());
        std::future::ready(["s2".to_owned()].into())
    };
    let report = a.keyring(Some(Install(key(2))), fetching).await;
    assert_eq!((asked.get(), report.skipped.len()), (2, 0));
    let no_leader = |_| std::future::pending();
    let change = a.keyring(Some(Use(key(2))), no_leader);
    timeout(DEADLINE, change).await.unwrap();
    assert_eq!(b.keys(), Some(keys(2, &[1])));
}

#[tokio::test]
async fn unencrypted_request_is_refused_even_if_unencrypted_gossip_is_accepted() {
    let answer = send(&lenient(1, keys(1, &[])), None, None).await;
    assert!(
        matches!(answer, Err(StreamError::Rejected(Mismatch::Unencrypted))),
        "{answer:?}"
    );
}

#[tokio::test]
async fn repeated_request_does_not_bring_a_removed_key_back() {
    let (agent, ours) = (agent(1, keys(1, &[])), keys(1, &[]));
    let install = Some((Install(key(2)), (agent.own().generation, 0)));
    send(&agent, Some(&ours), install.clone()).await.unwrap();
    assert_eq!(listed(&agent).await, [keys(1, &[2])]);
    assert_eq!(errors(&agent, Remove(key(2))).await, "");
    send(&agent, Some(&ours), install).await.unwrap();
    assert_eq!(listed(&agent).await, [ours]);
}

#[tokio::test]
async fn other_key_is_no_mismatch_until_the_agent_has_its_own() {
    let mut config = keyed(1, keys(1, &[]));
    config.awaits_keys = true;
    let (agent, theirs) = (Gossip::start(config).unwrap(), keys(2, &[]));
    send(&agent, Some(&theirs), None).await.unwrap_err();
    assert_eq!(agent.counters().turned_key, 0);
    agent.adopt_keys(Some(keys(3, &[])));
    send(&agent, Some(&theirs), None).await.unwrap_err();
    assert_eq!(agent.counters().turned_key, 1);
}

#[tokio::test]
async fn change_that_cannot_be_stored_is_not_applied() {
    #[derive(Debug)]
    struct Full;
    impl KeyringFile for Full {
        fn save(&self, _content: Option<&StoredKeyring>) -> Result<(), String> {
            Err("disk full".to_owned())
        }
    }
    let mut config = keyed(1, keys(1, &[]));
    config.keyring = Keyring::with_file(Box::new(Full), None);
    let agent = Gossip::start(config).unwrap();
    assert_eq!(errors(&agent, Install(key(2))).await, "s1: disk full");
    assert_eq!(listed(&agent).await, [keys(1, &[])]);
}
