//! The selectors of each type that can be filtered. They are the names in the type's JSON.

use std::collections::BTreeMap;

use quorate_base::types::{Locality, ServiceAddress, ServicePort, Weights};
use quorate_state::{CatalogNode, CheckEntry, Instance, ServiceEntry, SessionEntry};

use super::matching::{
    Compiled, Condition, boolean, json, list, map, number, text, text_map, texts,
};

/// Defines a function that compiles a condition for a type. A row has the form
/// `"Selector" => kind(value)`, where `kind` compiles the condition for that value. A last row
/// `_ => kind(value)` takes all other selectors.
#[macro_export]
macro_rules! fields {
    ($($vis:vis fn $name:ident($it:ident: $type:ty) {
        $($selector:literal => $kind:ident($value:expr),)*
        $(_ => $other_kind:ident($other:expr),)?
    })*) => {$(
        $vis fn $name(
            condition: $crate::filter::matching::Condition,
        ) -> $crate::filter::matching::Compiled<$type> {
            match condition.name() {
                $(Some($selector) => {
                    let matches = $kind(condition.step())?;
                    Ok(Box::new(move |$it: &$type| {
                        // A constant value does not use the item.
                        let _: &$type = $it;
                        matches(&$value)
                    }))
                })*
                $(Some(_) => {
                    let matches = $other_kind(condition)?;
                    Ok(Box::new(move |$it: &$type| matches(&$other)))
                })?
                _ => Err(condition.error("an object")),
            }
        }
    )*};
}

fields! {
    pub fn node(it: CatalogNode) {
        "ID" => text(it.info.id.map_or_default(|id| id.to_string())),
        "Node" => text(it.info.name.as_str()),
        "Address" => text(it.info.address),
        "Datacenter" => text(it.info.datacenter),
        "Partition" => text(""),
        "PeerName" => text(""),
        "TaggedAddresses" => text_map(it.info.tagged_addresses),
        "Meta" => text_map(it.info.meta),
        "Locality" => locality(it.info.locality),
        "CreateIndex" => number(it.create_index.into()),
        "ModifyIndex" => number(it.modify_index.into()),
    }

    pub fn service(it: ServiceEntry) {
        "Kind" => text(it.service.kind),
        "ID" => text(it.service.id),
        "Service" => text(it.service.name),
        "Tags" => texts(it.service.tags),
        "Address" => text(it.service.address),
        "TaggedAddresses" => addresses(it.service.tagged_addresses),
        "Meta" => text_map(it.service.meta),
        "Port" => number(it.service.port.into()),
        "Ports" => ports(it.service.ports()),
        "SocketPath" => text(it.service.socket_path),
        "Weights" => weights(it.service.weights),
        "EnableTagOverride" => boolean(it.service.enable_tag_override),
        "Proxy" => proxy(it.service.proxy),
        "Connect" => connect(it.service.connect),
        "PeerName" => text(""),
        "Locality" => locality(it.service.locality),
        "CreateIndex" => number(it.create_index.into()),
        "ModifyIndex" => number(it.modify_index.into()),
    }

    pub fn check(it: CheckEntry) {
        "Node" => text(it.node),
        "CheckID" => text(it.check.id),
        "Name" => text(it.check.name),
        "Status" => text(it.check.status_name()),
        "Notes" => text(it.check.notes),
        "Output" => text(it.check.output),
        "ServiceID" => text(it.check.service_id),
        "ServiceName" => text(it.service.as_ref().map_or("", |service| &service.name)),
        "ServiceTags" => texts(it.service.as_ref().map_or(&[][..], |service| &service.tags)),
        "Type" => text(it.check.kind),
        "Interval" => text(it.check.interval),
        "Timeout" => text(it.check.timeout),
        "ExposedPort" => number(it.check.exposed_port.into()),
        "PeerName" => text(""),
        "Definition" => definition(it.check.definition),
        "CreateIndex" => number(it.create_index.into()),
        "ModifyIndex" => number(it.modify_index.into()),
    }

    pub fn health_instance(it: Instance) {
        "Node" => node(it.node),
        "Service" => service(it.service),
        "Checks" => checks(it.checks),
    }

    pub fn catalog_instance(it: Instance) {
        "ID" => text(it.node.info.id.map_or_default(|id| id.to_string())),
        "Node" => text(it.node.info.name.as_str()),
        "Address" => text(it.node.info.address),
        "Datacenter" => text(it.node.info.datacenter),
        "TaggedAddresses" => text_map(it.node.info.tagged_addresses),
        "NodeMeta" => text_map(it.node.info.meta),
        "ServiceKind" => text(it.service.service.kind),
        "ServiceID" => text(it.service.service.id),
        "ServiceName" => text(it.service.service.name),
        "ServiceTags" => texts(it.service.service.tags),
        "ServiceAddress" => text(it.service.service.address),
        "ServiceTaggedAddresses" => addresses(it.service.service.tagged_addresses),
        "ServiceWeights" => weights(it.service.service.weights),
        "ServiceMeta" => text_map(it.service.service.meta),
        "ServicePort" => number(it.service.service.port.into()),
        "ServicePorts" => ports(it.service.service.ports()),
        "ServiceSocketPath" => text(it.service.service.socket_path),
        "ServiceEnableTagOverride" => boolean(it.service.service.enable_tag_override),
        "ServiceProxy" => proxy(it.service.service.proxy),
        "ServiceConnect" => connect(it.service.service.connect),
        "ServiceLocality" => locality(it.service.service.locality),
        "PeerName" => text(""),
        "CreateIndex" => number(it.service.create_index.into()),
        "ModifyIndex" => number(it.service.modify_index.into()),
    }

    pub fn session(it: SessionEntry) {
        "ID" => text(it.session.id.to_string()),
        "Name" => text(it.session.name),
        "Node" => text(it.session.node),
        "LockDelay" => number(it.session.lock_delay.as_nanos().cast_signed()),
        "Behavior" => text(it.session.behavior.as_str()),
        "TTL" => text(it.session.ttl_text),
        "NodeChecks" => texts(it.session.node_checks),
        "ServiceChecks" => check_ids(it.session.service_checks),
        "CreateIndex" => number(it.create_index.into()),
        "ModifyIndex" => number(it.modify_index.into()),
    }

    fn check_id(it: String) {
        "ID" => text(*it),
        "Namespace" => text(""),
    }

    fn locality(it: Option<Locality>) {
        "Region" => text(it.as_ref().map_or("", |it| &it.region)),
        "Zone" => text(it.as_ref().map_or("", |it| &it.zone)),
    }

    fn address(it: ServiceAddress) {
        "Address" => text(it.address),
        "Port" => number(it.port.into()),
    }

    fn port(it: ServicePort) {
        "Name" => text(it.name),
        "Port" => number(it.port.into()),
        "Default" => boolean(it.default),
    }

    fn weights(it: Weights) {
        "Passing" => number(it.passing.into()),
        "Warning" => number(it.warning.into()),
    }
}

fn checks(it: Condition) -> Compiled<[CheckEntry]> {
    list(it, check)
}

fn check_ids(it: Condition) -> Compiled<[String]> {
    list(it, check_id)
}

fn ports(condition: Condition) -> Compiled<[ServicePort]> {
    list(condition, port)
}

fn addresses(it: Condition) -> Compiled<BTreeMap<String, ServiceAddress>> {
    map(it, address)
}

fn proxy(it: Condition) -> Compiled<str> {
    let paths = "DestinationServiceName DestinationServiceID LocalServiceAddress LocalServicePort
        LocalServiceSocketPath Mode MutualTLSMode MeshGateway.Mode Config.* AccessLogs.*
        EnvoyExtensions.* Expose.Checks Expose.Paths.* TransparentProxy.OutboundListenerPort
        TransparentProxy.DialedDirectly Upstreams Upstreams.DestinationType
        Upstreams.DestinationNamespace Upstreams.DestinationPartition Upstreams.DestinationPeer
        Upstreams.DestinationName Upstreams.Datacenter Upstreams.LocalBindAddress
        Upstreams.LocalBindPort Upstreams.LocalBindSocketPath Upstreams.LocalBindSocketMode
        Upstreams.MeshGateway.Mode Upstreams.Config.*";
    json(it, paths)
}

fn connect(it: Condition) -> Compiled<str> {
    json(it, "Native PeerMeta.*")
}

fn definition(it: Condition) -> Compiled<str> {
    let paths = "HTTP TLSServerName TLSSkipVerify Header.* Method Body DisableRedirects TCP
        TCPUseTLS UDP H2PING H2PingUseTLS OSService Interval OutputMaxSize Timeout TTL
        DeregisterCriticalServiceAfter ScriptArgs DockerContainerID Shell GRPC GRPCUseTLS
        AliasNode AliasService SessionName";
    json(it, paths)
}
