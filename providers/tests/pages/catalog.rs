//! Generates the README's table of clouds and the example files in `config/clouds` from each
//! provider's description.
//!
//! Run `UPDATE=1 cargo test --lib catalog` to update both. If a provider is not
//! compiled in, its file is left unchanged.

use std::path::{Path, PathBuf};

use crate::{About, Address, AddressPolicy, Fate, Instance, PROVIDERS, Provider, Query, find};

const BEGIN: &str = "<!-- choice: made from what the providers say of themselves -->\n";
const END: &str = "<!-- end of the choice -->\n";

const HEAD: &str = "| where the servers are | `retry_join` entry |\n|---|---|\n";

/// A row of the README's table: the name of a cloud or service, its file in `config/clouds` if it
/// has one, and its `provider=...` string.
type Row = (&'static str, &'static str, &'static str);

const ROWS: [Row; 33] = [
    ("any cloud, one group of machines", "auto", "provider=auto"),
    (
        "any cloud, with a tag",
        "auto-tag",
        "provider=auto tag_key=role tag_value=prod-server",
    ),
    (
        "Alibaba Cloud",
        "aliyun",
        "provider=aliyun tag_key=role tag_value=prod-server",
    ),
    (
        "AWS",
        "aws",
        "provider=aws tag_key=role tag_value=prod-server",
    ),
    (
        "Amazon ECS",
        "ecs",
        "provider=aws service=ecs tag_key=role tag_value=prod-server",
    ),
    (
        "Azure",
        "azure",
        "provider=azure tag_name=role tag_value=prod-server",
    ),
    (
        "DigitalOcean",
        "digitalocean",
        "provider=digitalocean tag_name=role:prod-server",
    ),
    (
        "Exoscale",
        "exoscale",
        "provider=exoscale tag_key=role tag_value=prod-server",
    ),
    (
        "Google Cloud",
        "gce",
        "provider=gce label_key=role label_value=prod-server",
    ),
    (
        "Hetzner Cloud",
        "hetzner",
        "provider=hetzner label_selector=\"role=prod-server\"",
    ),
    (
        "IBM Cloud VPC",
        "ibm",
        "provider=ibm tag_name=role:prod-server",
    ),
    (
        "Kubernetes",
        "k8s",
        "provider=k8s namespace=own include_not_ready=true label_selector=\"role=prod-server\"",
    ),
    (
        "Kubernetes, a StatefulSet",
        "",
        "provider=dns name=quorate-servers.default.svc.cluster.local",
    ),
    (
        "Linode",
        "linode",
        "provider=linode tag_name=role:prod-server addr=private_v4,public_v4",
    ),
    ("Nomad", "nomad", "provider=nomad service=quorate-prod"),
    (
        "OpenStack",
        "openstack",
        "provider=os auth_url=https://identity.example.org/v3 region=RegionOne tag_key=role tag_value=prod-server",
    ),
    (
        "Oracle Cloud",
        "oci",
        "provider=oci tag_key=role tag_value=prod-server",
    ),
    (
        "OVH Public Cloud",
        "ovh",
        "provider=os auth_url=https://auth.cloud.ovh.net/v3 region=GRA11 tag_key=role tag_value=prod-server",
    ),
    (
        "Proxmox",
        "proxmox",
        "provider=proxmox host=pve.example.org tag_name=prod-server",
    ),
    (
        "Scaleway",
        "scaleway",
        "provider=scaleway tag_name=role:prod-server addr=private_v4,public_v4",
    ),
    (
        "Tencent Cloud",
        "tencentcloud",
        "provider=tencentcloud tag_key=role tag_value=prod-server",
    ),
    (
        "UpCloud",
        "upcloud",
        "provider=upcloud tag_key=role tag_value=prod-server",
    ),
    (
        "vSphere",
        "vsphere",
        "provider=vsphere host=vcenter.example.org category_name=role tag_name=prod-server",
    ),
    (
        "Vultr",
        "vultr",
        "provider=vultr tag=role:prod-server addr=private_v4,public_v4",
    ),
    ("Docker Swarm", "", "provider=dns name=tasks.quorate"),
    (
        "a network with DNS",
        "",
        "provider=dns name=prod-servers.example.org",
    ),
    (
        "a network with SRV records",
        "",
        "provider=srv service=quorate-prod domain=example.org",
    ),
    (
        "one local network",
        "",
        "provider=mdns service=_quorate._tcp",
    ),
    (
        "Consul's catalog",
        "",
        "provider=consul service=quorate-prod",
    ),
    (
        "a list over HTTP",
        "",
        "provider=http url=https://sd.example.org/quorate",
    ),
    ("a file", "", "provider=file path=/etc/quorate/peers.json"),
    (
        "a program's output",
        "",
        "provider=exec command=/usr/local/bin/peers",
    ),
    (
        "fixed addresses",
        "",
        "provider=static addrs=10.0.0.1,10.0.0.2,10.0.0.3",
    ),
];

/// The name of the provider in a `provider=...` string.
fn provider_name(string: &str) -> &str {
    let pair = string.split(' ').next().unwrap();
    pair.strip_prefix("provider=").unwrap()
}

/// Describes the provider named in a `provider=...` string; `None` if this build lacks it.
fn about(string: &str) -> Option<&'static About> {
    let name = provider_name(string);
    find(name, PROVIDERS).map(Provider::about)
}

fn or_none(text: &str) -> &str {
    if text.is_empty() { "none needed" } else { text }
}

fn line((place, _, string): Row) -> String {
    let name = provider_name(string);
    format!("| [{place}](keys.md#{name}) | `{string}` |\n")
}

const CLOUD_BY_LIST: &str = "
# Removes terminated clients, and learns the zone if the provider lists one. Set it on the clients too.
cloud {
  enabled = true
}
";

const LASTING_TOKEN: &str = "# To admit a group of clients for years, add the rule that this command prints, and put web.token into
  # their image. STRING is like the entry of retry_join, with the clients' tag.
  #   quorate secure-join lasting-token -group=web -machines='STRING' -service=web -dns cluster.secret
  # Clients need no credentials for the API if their retry_join has a DNS name or fixed addresses of the servers.";

/// The lines that make an agent aware of its cloud.
fn cloud_block(name: &str) -> String {
    let name = if name == "ecs" { "aws" } else { name };
    let Some(machines) = find(name, PROVIDERS).and_then(Provider::machines) else {
        return CLOUD_BY_LIST.to_owned();
    };
    let events = "\n  # Polling them makes your own restarts wait for up to 15 minutes.\n  # azure_scheduled_events = true";
    format!(
        "
# Learns the zone, acts on termination notices if the platform gives any, and removes terminated machines. Set it on the clients too.
# Permission for this: {}.
cloud {{
  enabled = true{}
}}
",
        machines.permissions(),
        if name == "azure" { events } else { "" }
    )
}

/// The comment that says how to admit clients: by a rule where the cloud signs an identity, and
/// otherwise by a lasting token.
fn admission(name: &str) -> String {
    let claims = match name {
        "aws" | "ecs" => r#"platform = "aws", account = "123456789012", role = "prod-web""#,
        "azure" => {
            r#"platform = "azure", tenant = "ID", subscription = "ID", object_id = "ID", audience = "api://ID""#
        }
        "gce" => {
            r#"platform = "gce", project = "shop", service_account = "prod-web@shop.iam.gserviceaccount.com""#
        }
        "k8s" => {
            r#"platform = "k8s", namespace = "shop", service_account = "web", audience = "quorate-prod""#
        }
        _ => return LASTING_TOKEN.to_owned(),
    };
    format!(
        "# To admit clients by their cloud identity, fill in this rule:
  # rules {{ {claims}, services = [\"web\"], dns = true }}"
    )
}

/// The comment that says how to start a server with the file.
fn start(name: &str) -> String {
    if ["ecs", "k8s", "nomad"].contains(&name) {
        return "# Mount this file into /consul/config of each server's container, and the secret file at the path below.".to_owned();
    }
    format!(
        "# On each server, run:
#   sudo quorate setup -config-file={name}.hcl -secret-file=cluster.secret
# If the credentials are variables, first put them into /etc/consul.d/consul.env."
    )
}

/// What an operator has to know about the cloud's defaults.
fn caution(name: &str) -> &'static str {
    match name {
        "azure" => {
            "# For a scale set, follow docs/azure.md: with the default settings, an update can replace all servers at once.\n"
        }
        "gce" => {
            "# For an instance group, follow docs/google-cloud.md: the default update replaces all servers at once.\n"
        }
        "exoscale" | "hetzner" | "linode" | "ovh" | "scaleway" | "vultr" => {
            "# Machines without a private network use their public addresses. Let only the cluster's machines reach\n# the ports 8300 and 8301.\n"
        }
        _ => "",
    }
}

fn file((place, name, string): Row, about: &About) -> String {
    let string = string.replace('"', "\\\"");
    format!(
        "# One of three servers that find each other in {place}.
{}
# The guide is docs/bootstrap-by-tag.md.
{}# Least permission: {}.
# Credentials: {}.

data_dir         = \"/opt/consul\"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called \"prod\". Give every other cluster its own tag or group.
retry_join       = [\"{string}\"]

secure_join {{
  # Turns on mutual TLS, gossip encryption and ACLs. Create the file once for the cluster with
  # `quorate secure-join init cluster.secret`.
  secret_file = \"/etc/consul.d/cluster.secret\"

  {}
}}
{}",
        start(name),
        caution(name),
        or_none(about.permissions),
        or_none(about.credentials),
        admission(name),
        cloud_block(name)
    )
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).to_owned()
}

#[test]
fn readme_table_is_up_to_date() {
    super::update_readme(BEGIN, END, &format!("{HEAD}{}", ROWS.map(line).concat()));
}

#[test]
fn cloud_example_files_are_up_to_date() {
    let folder = root().join("../config/clouds");
    for row in ROWS.into_iter().filter(|(_, name, _)| !name.is_empty()) {
        let path = folder.join(format!("{}.hcl", row.1));
        let Some(about) = about(row.2) else {
            assert!(path.is_file(), "{}", path.display());
            continue;
        };
        let wanted = file(row, about);
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(&path, wanted).unwrap();
            continue;
        }
        let actual = std::fs::read_to_string(&path).unwrap_or_default();
        let hint = "is old: UPDATE=1 cargo test --lib catalog";
        assert_eq!(actual, wanted, "{} {hint}", path.display());
    }
}

/// These clouds give a machine only public addresses, unless the operator adds a private network.
#[test]
fn example_strings_list_machines_without_a_private_network() {
    let public = Address::public(std::net::IpAddr::from([198, 51, 100, 1]));
    let machine = Instance::from_call("list").with_address(public);
    for name in ["exoscale", "hetzner", "linode", "ovh", "scaleway", "vultr"] {
        let (.., string) = ROWS.into_iter().find(|row| row.1 == name).unwrap();
        let query = Query::parse(string).unwrap();
        let order = find(query.provider(), PROVIDERS).unwrap().order(&query);
        let fate = AddressPolicy::from_query(&query, order)
            .unwrap()
            .choose(&machine);
        assert!(matches!(fate, Fate::Kept(_)), "{name}: {fate:?}");
    }
}

#[test]
fn every_provider_has_valid_example_string() {
    for (place, _, string) in ROWS {
        if about(string).is_some() {
            assert!(Query::parse(string).is_ok(), "{place}: {string}");
        }
    }
    for provider in PROVIDERS {
        let name = format!("provider={}", provider.name());
        let is_shown = ROWS
            .iter()
            .any(|(_, _, string)| string.split(' ').next() == Some(name.as_str()));
        assert!(is_shown, "{name}");
    }
}
