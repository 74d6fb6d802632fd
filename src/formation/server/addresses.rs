//! Keeps raft informed of its peers' current addresses, as learned from gossip. This runs on every
//! server and needs no leader. A cluster can therefore regain quorum even if all its addresses
//! change at once.

use std::sync::Arc;

use quorate_base::types::Member;
use quorate_gossip::members::{alive_servers, holder};
use quorate_raft::Raft;
use quorate_raft::view::RaftView;
use tokio::sync::watch;

/// Gives raft the gossiped addresses of live servers. Repeats this whenever the raft configuration
/// changes, because raft ignores a server's address until the server is in the configuration.
pub async fn run(
    mut members: watch::Receiver<Arc<[Member]>>,
    raft: Raft,
    mut view: watch::Receiver<RaftView>,
) {
    loop {
        let now = Arc::clone(&members.borrow_and_update());
        let status = raft.status();
        for (member, server) in alive_servers(&now) {
            let listed = status
                .peer(server.raft_id)
                .map(|entry| entry.peer.name.as_str());
            if holder(&now, server.raft_id, listed) == Some(member) {
                raft.learn_address(server.raft_id, server.rpc_addr);
            }
        }
        tokio::select! {
            Ok(()) = members.changed() => {}
            Ok(()) = view.changed() => {}
            else => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::net::SocketAddr;
    use std::time::Duration;

    use bytes::Bytes;
    use futures_util::FutureExt as _;
    use futures_util::future::BoxFuture;
    use quorate_base::types::testing::server;
    use quorate_base::types::{MemberStatus, RaftId};
    use quorate_raft::{Peer, RaftConfig, Transport, TransportError};
    use tokio::sync::mpsc;

    use super::*;

    /// A transport that reports the address of each raft message, and drops the message.
    struct Seen(mpsc::Sender<SocketAddr>);

    impl Transport for Seen {
        fn call<'a>(
            &'a self,
            to: &'a Peer,
            _target: RaftId,
            _payload: Bytes,
            _deadline: Duration,
        ) -> BoxFuture<'a, Result<Bytes, TransportError>> {
            let _full_or_over = self.0.try_send(to.rpc_addr);
            let reason = "lost".to_owned();
            async { Err(TransportError::Failed(reason)) }.boxed()
        }
    }

    fn voter(member: &Member, rpc_addr: SocketAddr) -> (RaftId, Peer) {
        let peer = Peer {
            node_id: member.info.node_id,
            name: member.info.name.to_string(),
            rpc_addr,
        };
        (member.info.server().unwrap().raft_id, peer)
    }

    #[tokio::test]
    async fn raft_uses_current_gossip_address_of_peer() {
        let own = server(1, "s1", MemberStatus::Alive);
        let other = server(2, "s2", MemberStatus::Alive);
        let now = other.info.server().unwrap().rpc_addr;
        let before = SocketAddr::from(([127, 0, 0, 99], 8300));
        let (seen, mut asked) = mpsc::channel(64);
        let voters = BTreeMap::from([voter(&own, now), voter(&other, before)]);
        let own_id = own.info.server().unwrap().raft_id;
        let settings = RaftConfig::default();
        let transport = Arc::new(Seen(seen));
        let raft = Raft::start(settings, own_id, None, transport, Box::new(|| 0));
        let raft = raft.await.unwrap();
        let (_members, told) = watch::channel(Arc::from([own, other]));
        tokio::spawn(run(told, raft.clone(), raft.view()));
        // Gossip knows the new address before raft has any peer, and the list does not change
        // again.
        tokio::task::yield_now().await;
        raft.initialize(voters).await.unwrap();
        let found = async { while asked.recv().await.unwrap() != now {} };
        let found = tokio::time::timeout(Duration::from_secs(20), found);
        found.await.expect("raft asks where the peer was");
    }
}
