//! Asks servers why they do not serve.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;

use super::Router;
use crate::agent::common::chain;
use crate::agent::protocol::call;
use crate::http::NodeError;
use crate::types::MemberStatus;
use crate::why::{Said, ServerWord, Told};

/// How long a server may take to answer. Chosen: as long as it may take to answer during the
/// bootstrap.
const WHY_DEADLINE: Duration = Duration::from_secs(1);
/// How many servers a client asks before it reports that the servers are silent or have no leader.
/// Chosen: if two of five servers are down, at least one of three answers.
const WHY_TRIES: usize = 3;

impl Router {
    /// Asks a server why it does not serve. If it does not answer or has no leader, a few others
    /// are asked at the same time. The answer of a server with a leader is preferred: a server that
    /// is cut off only knows its own state. Such a server is moved to the end of the order.
    ///
    /// # Errors
    /// The last error, on one line.
    pub(crate) async fn why(&self) -> Result<Told, String> {
        let ask = async |server| (server, self.call_why(server).await);
        let turn = self.order.in_turn(&self.servers(), WHY_TRIES);
        let Some((first, others)) = turn.split_first() else {
            return Err(NodeError::NoServers.to_string());
        };
        let mut told = vec![ask(*first).await];
        if !told.iter().any(|(_, told)| is_of_a_led(told)) {
            told.extend(join_all(others.iter().map(|server| ask(*server))).await);
        }
        let is_led = told.iter().any(|(_, told)| is_of_a_led(told));
        for (server, told) in &told {
            if told.is_err() || (is_led && !is_of_a_led(told)) {
                self.order.failed(*server);
            }
        }
        let words = told.into_iter().map(|(_, told)| told);
        let best = words.min_by_key(|told| (!is_of_a_led(told), told.is_err()));
        best.unwrap_or_else(|| Err(NodeError::NoServers.to_string()))
    }

    /// Asks every living server, at the same time, why it does not serve. `own` is this agent's own
    /// answer, if it is a server.
    pub(crate) async fn servers_why(&self, own: Option<Said>) -> Vec<ServerWord> {
        let (members, own_id) = (self.gossip.members(), self.gossip.own().node_id);
        let asked = members.iter().filter_map(|member| {
            let address = member.says.server()?.rpc_addr;
            let own = own.clone().filter(|_| member.says.node_id == own_id);
            Some(async move {
                let said = match own {
                    Some(own) => Ok(own),
                    None if member.status == MemberStatus::Alive => {
                        self.call_why(address).await.map(|told| told.said)
                    }
                    None => Err(format!("not asked: gossip says {}", member.status.as_str())),
                };
                ServerWord {
                    name: member.says.name.to_string(),
                    node_id: member.says.node_id,
                    address,
                    said,
                }
            })
        });
        let mut words = join_all(asked).await;
        words.sort_by(|a, b| a.name.cmp(&b.name));
        words
    }

    async fn call_why(&self, server: SocketAddr) -> Result<Told, String> {
        let said = call::why().send(&self.pool, server, WHY_DEADLINE).await;
        Ok(Told {
            by: server.to_string(),
            said: said.map_err(|error| chain(&error))?,
        })
    }
}

/// Whether the answer comes from a server that has a leader.
fn is_of_a_led(told: &Result<Told, String>) -> bool {
    told.as_ref().is_ok_and(|told| !told.is_leaderless())
}
