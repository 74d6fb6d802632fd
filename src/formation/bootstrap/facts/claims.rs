//! Asks the running servers which of the unanswered join addresses belong to their machines.
//! `bootstrap::machines` draws the conclusions.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_autojoin::bootstrap::machines::{Addresses, Claims, may_claim};
use quorate_base::host::lock;
use quorate_cluster::peers::other_server_ports;
use quorate_server::protocol::call;
use tokio::time::{sleep, timeout};

use crate::bootstrap::{ASK_DEADLINE, BootstrapDriver};

/// How often the servers are asked again. An interface may come up, or another agent may start.
const REFRESH: Duration = Duration::from_secs(2);
/// A connection within one machine takes far less. It leaves time to answer within `ASK_DEADLINE`.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Limits the connections that one request can cause. Further addresses count as other machines.
const CLAIMS_MAX: usize = 256;

impl BootstrapDriver {
    /// Keeps the claims up to date until this server is in a cluster.
    pub(crate) async fn collect_claims(&self) {
        let mut evidence = self.deps.evidence.clone();
        let mut servers = self.deps.gossip.watch_servers();
        while self.deps.membership.cluster().is_none() {
            let unanswered = evidence
                .borrow_and_update()
                .unanswered(&self.deps.gossip.members());
            let claims = self.ask_for_claims(&unanswered).await;
            if *lock(&self.claims) != claims {
                *lock(&self.claims) = claims;
                self.changed.notify_one();
            }
            tokio::select! {
                Ok(()) = evidence.changed() => {}
                Ok(()) = servers.changed() => {}
                () = sleep(REFRESH) => {}
            }
        }
    }

    async fn ask_for_claims(&self, unanswered: &Addresses) -> Claims {
        let own = self.own_addresses(unanswered).await;
        // On another machine, a loopback address means something else.
        let mut rest = unanswered - &own;
        rest.retain(|addr| !addr.ip().is_loopback());
        let mut others = other_server_ports(&self.deps.gossip, |_| true);
        if rest.is_empty() {
            others.clear();
        }
        let ask = |to| call::own_addresses(rest.clone()).send(&self.deps.pool, to, ASK_DEADLINE);
        let asking: Vec<_> = others.into_iter().map(ask).collect();
        let of_others = join_all(asking).await.into_iter().flatten().collect();
        Claims { own, of_others }
    }

    /// Those of `asked` that are on this server's machine, and at which no other agent listens.
    pub async fn own_addresses(&self, asked: &Addresses) -> Addresses {
        let advertised = self.deps.gossip.own().gossip_addr;
        let interfaces = self.deps.host.addresses();
        let mut own = asked.clone();
        own.retain(|addr| may_claim(*addr, advertised, &interfaces));
        let check = |addr| async move { (!self.has_other_listener(addr).await).then_some(addr) };
        let checked = join_all(own.into_iter().take(CLAIMS_MAX).map(check)).await;
        checked.into_iter().flatten().collect()
    }

    /// Whether another program accepts connections at an address of this machine. One that a
    /// firewall hides even from its own machine is not noticed.
    async fn has_other_listener(&self, addr: SocketAddr) -> bool {
        let bound = self.deps.gossip.local_addr();
        // The wildcard of IPv6 covers both families.
        let is_covered = bound.ip().is_unspecified() && (bound.is_ipv6() || addr.is_ipv4());
        if is_covered || bound == addr {
            return false;
        }
        matches!(
            timeout(CONNECT_TIMEOUT, self.deps.host.connect(addr)).await,
            Ok(Ok(_))
        )
    }
}
