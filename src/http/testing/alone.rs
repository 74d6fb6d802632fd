//! The fake agent has no ACLs, and knows no other datacenter.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::ready;
use quorate_api::node::{Node as _, Pending};
use quorate_api::wan::{FailedOver, Failover, Wan};
use quorate_api::{AccessControl, ApiCaller, Edit, Replication, ReplicationStatus, Resolution};
use quorate_autojoin::peers::datacenters::Listed;
use quorate_base::acl::{Authorizer, DefaultPolicy, Grant, Object, TokenSetting};
use quorate_base::types::{Member, NodeId};

use super::{FakeNode, lacking};

impl AccessControl for FakeNode {
    fn default_policy(&self) -> Option<DefaultPolicy> {
        None
    }

    fn is_enforced_at(&self, _server: NodeId) -> Option<bool> {
        None
    }

    fn identify(&self, caller: &ApiCaller) -> ApiCaller {
        caller.clone()
    }

    fn is_revoked(&self, _caller: &ApiCaller) -> bool {
        false
    }

    fn authorizer(&self, _caller: ApiCaller, _how: Resolution) -> Pending<'_, Arc<Authorizer>> {
        ready(Ok(Authorizer::unrestricted())).boxed()
    }

    fn grant(&self, _caller: ApiCaller, _accessor: Option<String>) -> Pending<'_, Grant> {
        lacking("ACLs")
    }

    fn edit(&self, _caller: ApiCaller, _edit: Edit) -> Pending<'_, Option<Object>> {
        lacking("ACLs")
    }

    fn replication(
        &self,
        _caller: ApiCaller,
        _what: Replication,
    ) -> Pending<'_, ReplicationStatus> {
        lacking("ACLs")
    }

    fn set_token(&self, _setting: TokenSetting, _token: String) -> Pending<'_, ()> {
        lacking("ACLs")
    }
}

impl Wan for FakeNode {
    fn translates(&self) -> bool {
        false
    }

    fn datacenters(&self) -> Pending<'_, Vec<Listed>> {
        let own = Listed {
            name: self.own().info.datacenter,
            round_trip: None,
            servers: self.servers(),
        };
        ready(Ok(vec![own])).boxed()
    }

    fn servers(&self) -> Vec<Member> {
        let mut servers = self.members();
        servers.retain(|member| member.info.server().is_some());
        servers
    }

    fn join_wan<'a>(&'a self, _address: &'a str) -> Pending<'a, ()> {
        lacking("WAN links")
    }

    fn force_leave_wan<'a>(&'a self, _name: &'a str) -> Pending<'a, ()> {
        lacking("WAN links")
    }

    fn fail_over(&self, _caller: ApiCaller, _failover: Failover) -> Pending<'_, FailedOver> {
        lacking("WAN links")
    }
}
