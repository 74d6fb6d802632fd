//! Tests of complete raft nodes, on the network of `testing`.

mod age;
mod bootstrap;
mod durability;
mod faults;
mod large;
mod offline;
mod peers;
mod reading;
mod returning;
mod shutdown;
mod slow_disks;
mod snapshots;
mod timing;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::FutureExt;
use quorate_base::host::Location;
use quorate_base::types::RaftId;
use quorate_state::{Answer, Applied, Command, KvEntry, Query};

use super::testing::*;
use super::{Peer, Raft, RaftConfig, Status, WriteError};

fn without(nodes: &[Raft], gone: &Raft) -> Vec<Raft> {
    let gone = gone.status().id;
    nodes
        .iter()
        .filter(|node| node.status().id != gone)
        .cloned()
        .collect()
}

fn set(key: &str, value: impl Into<Bytes>) -> Command {
    Command::KvSet {
        key: key.to_owned(),
        value: value.into(),
        flags: 0,
        cas: None,
    }
}

async fn put(raft: &Raft, key: &str) {
    let written = within(raft.write(set(key, Bytes::copy_from_slice(key.as_bytes())))).await;
    assert_eq!(written, Ok(Applied::Done));
}

/// Writes as a client would: retries the nodes until a leader accepts.
async fn put_through_any(nodes: &[Raft], key: &str) {
    let attempts = async {
        loop {
            let raft = leader(nodes).await;
            match raft
                .write(set(key, Bytes::copy_from_slice(key.as_bytes())))
                .await
            {
                Ok(_) => return,
                Err(WriteError::NotLeader | WriteError::Uncertain) => {}
                Err(error) => panic!("{error}"),
            }
            tokio::task::yield_now().await;
        }
    };
    within(attempts).await;
}

/// Has a node take a snapshot of all that it has applied, and returns the last index in it.
async fn take_snapshot(raft: &Raft) -> u64 {
    let applied = raft.status().applied.unwrap();
    raft.inner.raft.trigger().snapshot().await.unwrap();
    let is_taken = |status: &Status| status.snapshot.is_some_and(|(index, _)| index >= applied);
    let status = until(raft, "has the snapshot", is_taken).await;
    status.snapshot.unwrap().0
}

/// Replaces a node's log with a snapshot. The node purges it too, but maybe after the test's next step.
async fn purge_log(raft: &Raft) {
    let last = take_snapshot(raft).await;
    raft.inner.raft.trigger().purge_log(last).await.unwrap();
}

async fn within<T: Debug>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(DEADLINE, future).await.unwrap()
}

fn get(raft: &Raft, key: &str) -> Option<KvEntry> {
    let query = Query::KvGet {
        key: key.to_owned(),
    };
    match raft.state().query(&query) {
        (_, Answer::Entry(entry)) => entry,
        (_, other) => panic!("{other:?}"),
    }
}

/// Waits until a node's state contains the key.
async fn shows(raft: &Raft, key: &str) {
    let mut applied = raft.applied();
    let shown = async {
        while get(raft, key).is_none() {
            applied.changed().await.unwrap();
        }
    };
    within(shown).await;
}
