//! Connects the handlers to a server's table of datacenters, or on a client to the servers.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_api::node::Pending;
use quorate_api::wan::{FailedOver, Failover, Wan, translate_instance};
use quorate_api::warnings::Warnings;
use quorate_api::{ApiCaller, NodeError};
use quorate_autojoin::peers::datacenters::Listed;
use quorate_base::types::Member;
use quorate_cluster::Cluster;
use quorate_cluster::peers::datacenters::Datacenters;
use quorate_cluster::route::warn_of_rate;
use quorate_config::Config;
use quorate_gossip::members::alive_servers;
use quorate_server::protocol::call;

use crate::handle::Formation;
use crate::join::lookup::Lookup;
use crate::join::lookup::wan::server_port;
use crate::manual_join::resolve_address;

/// The linked datacenters, as the API sees them.
#[derive(Debug)]
pub struct WanLinks {
    cluster: Cluster,
    lookup: Lookup,
    config: Arc<Config>,
    warnings: Warnings,
}

impl WanLinks {
    pub fn new(formation: &Formation, config: Arc<Config>, warnings: Warnings) -> Self {
        Self {
            cluster: formation.cluster.clone(),
            lookup: formation.lookup.clone(),
            config,
            warnings,
        }
    }

    fn table(&self) -> Result<&Datacenters, NodeError> {
        let text = "Must be a server to link datacenters over the WAN";
        let table = self.cluster.router.datacenters();
        table.ok_or_else(|| NodeError::Failed(text.to_owned()))
    }

    async fn join_datacenter(&self, text: &str) -> Result<(), NodeError> {
        let table = self.table()?;
        let (address, found) = resolve_address(&self.lookup, text).await?;
        let mut joined = Err(NodeError::Failed(format!("{text} has no address")));
        for addr in found {
            let alias = address
                .port()
                .map_or_else(|| Some(addr.port()), |_| self.config.wan.port);
            joined = table
                .join(server_port(addr, alias, table.addr().port()))
                .await;
            if joined.is_ok() {
                break;
            }
        }
        joined
    }

    /// Lists the datacenters. A client without a live server lists only its own.
    async fn listed(&self) -> Result<Vec<Listed>, NodeError> {
        let members = self.cluster.gossip.servers();
        let is_asked = self.cluster.is_server() || alive_servers(&members).next().is_some();
        if is_asked {
            return self.cluster.router.ask(call::datacenters()).await;
        }
        Ok(vec![Listed {
            name: self.config.datacenter.clone(),
            round_trip: Some(Duration::ZERO),
            servers: members.to_vec(),
        }])
    }
}

impl Wan for WanLinks {
    fn translates(&self) -> bool {
        self.config.wan.translates
    }

    fn datacenters(&self) -> Pending<'_, Vec<Listed>> {
        self.listed().boxed()
    }

    fn servers(&self) -> Vec<Member> {
        let listed = self.cluster.router.datacenters().map(Datacenters::listed);
        let listed = listed.into_iter().flatten();
        listed.flat_map(|datacenter| datacenter.servers).collect()
    }

    fn join_wan<'a>(&'a self, address: &'a str) -> Pending<'a, ()> {
        self.join_datacenter(address).boxed()
    }

    fn force_leave_wan<'a>(&'a self, name: &'a str) -> Pending<'a, ()> {
        async move { self.table()?.force_leave(name).await }.boxed()
    }

    fn fail_over(&self, caller: ApiCaller, failover: Failover) -> Pending<'_, FailedOver> {
        async move {
            let call = call::fail_over(failover);
            let outcome = self.cluster.router.ask_for(caller.clone(), call).await;
            warn_of_rate(&self.warnings, &caller, &outcome);
            let mut found = outcome?;
            if self.translates() && found.datacenter.as_ref() != Some(&self.config.datacenter) {
                found.instances.iter_mut().for_each(translate_instance);
            }
            Ok(found)
        }
        .boxed()
    }
}
