//! `services`: registers and deregisters services with an agent, from flags or from files.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use bytes::Bytes;
use quorate_base::types::{Loose, is_same_field};
use quorate_config as config;
use serde_json::{Value, json};

use super::connect::ServerOptions;
use super::{Failure, World};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Services {
    Register(Box<Register>),
    Deregister(Box<Deregister>),
}

/// Register services with the agent, which keeps them across restarts
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  quorate services register -name=web -port=80 -tag=v2\n  \
                        quorate services register web.hcl"
)]
pub(super) struct Register {
    /// Configuration files or directories with `service` blocks, instead of the flags
    #[arg(value_name = "FILE",
        conflicts_with_all = ["id", "address", "port", "ports", "socket", "kind", "tag", "meta", "tagged_address"])]
    files: Vec<PathBuf>,

    /// Name of the service
    #[arg(long)]
    name: Option<String>,

    /// ID of this instance, unique on its node [default: the name]
    #[arg(long)]
    id: Option<String>,

    /// IP address or host name, without a port [default: the node's address]
    #[arg(long, value_parser = host)]
    address: Option<String>,

    /// Port of the service
    #[arg(long)]
    port: Option<u16>,

    /// Named ports, such as web:80,grpc:9090, instead of -port; the first is the default
    #[arg(long, value_name = "NAME:PORT,...", value_parser = named_ports, conflicts_with = "port")]
    ports: Option<Value>,

    /// Unix socket of the service, instead of address and port
    #[arg(long, value_name = "PATH")]
    socket: Option<String>,

    /// Kind of the service, for proxies and gateways
    #[arg(long)]
    kind: Option<String>,

    /// A tag; may be repeated
    #[arg(long)]
    tag: Vec<String>,

    /// Metadata; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = pair)]
    meta: Vec<(String, String)>,

    /// Additional address, such as wan=192.0.2.7:80; may be repeated
    #[arg(long, value_name = "NAME=HOST:PORT", value_parser = tagged_address)]
    tagged_address: Vec<(String, Value)>,

    #[command(flatten)]
    server: ServerOptions,
}

/// Deregister services from the agent
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate services deregister -id=web")]
pub(super) struct Deregister {
    /// The files with which the services were registered, instead of -id
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,

    /// ID of the instance
    #[arg(long)]
    id: Option<String>,

    #[command(flatten)]
    server: ServerOptions,
}

impl Services {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        match self {
            Self::Register(register) => register.run(world).await,
            Self::Deregister(deregister) => deregister.run(world).await,
        }
    }
}

impl Register {
    async fn run(self, world: &mut World) -> Result<(), Failure> {
        let from_flags = self.name.filter(|name| !name.is_empty()).map(|name| {
            json!({
                "Name": name, "ID": self.id, "Kind": self.kind, "Tags": self.tag,
                "Address": self.address, "Port": self.port, "SocketPath": self.socket,
                "Meta": BTreeMap::from_iter(self.meta),
                "TaggedAddresses": BTreeMap::from_iter(self.tagged_address),
                "Ports": self.ports,
            })
        });
        let services = definitions(from_flags, "-name", &self.files)?;
        let (client, params) = (self.server.agent.client(&world.env)?, self.server.params());
        for mut service in services {
            let name = field(&service, "Name").unwrap_or_default();
            add_warning_weight(&mut service);
            let body = Bytes::from(service.to_string());
            let sent = client.put("/v1/agent/service/register", "", &params, body);
            let failed = format!("Error registering service {name:?}");
            sent.await.map_err(Failure::context(&failed))?;
            world.out.line(format!("Registered service: {name}"));
        }
        Ok(())
    }
}

impl Deregister {
    async fn run(self, world: &mut World) -> Result<(), Failure> {
        let id = self.id.filter(|id| !id.is_empty());
        let services = definitions(id.map(|id| json!({"ID": id})), "-id", &self.files)?;
        let (client, params) = (self.server.agent.client(&world.env)?, self.server.params());
        for service in services {
            let id = field(&service, "ID")
                .or_else(|| field(&service, "Name"))
                .unwrap_or_default();
            let sent = client.put("/v1/agent/service/deregister/", &id, &params, Bytes::new());
            let failed = format!("Error deregistering service {id:?}");
            sent.await.map_err(Failure::context(&failed))?;
            world.out.line(format!("Deregistered service: {id}"));
        }
        Ok(())
    }
}

/// Returns the service definitions that the user gave, either through flags or in `files`. Fails
/// unless exactly one of those two sources is used. Also fails if a file is invalid.
fn definitions(
    from_flags: Option<Value>,
    flag: &str,
    files: &[PathBuf],
) -> Result<Vec<Value>, Failure> {
    match (from_flags, files) {
        (Some(service), []) => Ok(vec![service]),
        (Some(_), _) => Err(Failure::new(format!(
            "Specify either files or {flag}, not both"
        ))),
        (None, []) => Err(Failure::misuse(format!(
            "Specify {flag} or at least one file"
        ))),
        (None, files) => match config::load_services(files) {
            Ok(services) if services.is_empty() => Err(Failure::new(
                "Error: the files define no service; add a block such as service { name = \"web\" \
                 }",
            )),
            loaded => loaded.map_err(|errors| Failure::new(format!("Error: {errors}"))),
        },
    }
}

/// Sets an omitted `Weights.Warning` to 1, its default in files. The API would take 0.
fn add_warning_weight(service: &mut Value) {
    for (name, value) in service.as_object_mut().into_iter().flatten() {
        if let Value::Object(weights) = value
            && is_same_field(name, "Weights")
            && !weights.keys().any(|name| is_same_field(name, "Warning"))
        {
            weights.insert("Warning".to_owned(), 1.into());
        }
    }
}

/// Reads a string field of a service definition, ignoring case and underscores in the field's name.
/// `None` if the field is empty.
fn field(service: &Value, name: &str) -> Option<String> {
    let text = Loose::new(service.clone()).ok()?.text(name).ok()?;
    (!text.is_empty()).then_some(text)
}

fn host(text: &str) -> Result<String, &'static str> {
    if text.contains(':') && text.trim_matches(['[', ']']).parse::<IpAddr>().is_err() {
        return Err("specify only the host, and set the port with -port");
    }
    Ok(text.to_owned())
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn named_ports(text: &str) -> Result<Value, &'static str> {
    const FORM: &str = "expected NAME:PORT, or several separated by commas";
    let ports = text.split(',').enumerate().map(|(index, entry)| {
        let (name, port) = entry.split_once(':').ok_or(FORM)?;
        let port: u16 = port.parse().map_err(|_no_port| FORM)?;
        Ok(json!({"Name": name, "Port": port, "Default": index == 0}))
    });
    ports.collect()
}

fn tagged_address(text: &str) -> Result<(String, Value), &'static str> {
    const FORM: &str = "expected NAME=HOST:PORT";
    let (name, address) = text.split_once('=').ok_or(FORM)?;
    let (address, port) = match (address.parse::<SocketAddr>(), host(address)) {
        (Ok(addr), _) => (addr.ip().to_string(), addr.port()),
        (_, Ok(host)) => (host, 0),
        _ => {
            let (host, port) = address.split_once(':').ok_or(FORM)?;
            (host.to_owned(), port.parse().map_err(|_no_port| FORM)?)
        }
    };
    Ok((name.to_owned(), json!({"Address": address, "Port": port})))
}
