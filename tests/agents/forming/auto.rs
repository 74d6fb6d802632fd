//! Three servers form a cluster with `provider=auto` in each large cloud.
//!
//! The agents run in this process, because each needs firmware strings and a metadata service of
//! its own. No request for a cloud reaches a socket.
//!
//! The tests have as many threads as three small servers would. On a busy machine, a single thread
//! gets too little CPU time for the heartbeats of all three.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_agent::Agent;
use quorate_base::host::Real;
use quorate_discovery::{FakeDns, FakeFiles, Http, HttpError, Request};
use quorate_providers::{BoxFuture, Environment, Io, Reply};
use reqwest::header::{HeaderMap, HeaderValue};
use serde_json::{Value, json};

use crate::support::{World, eventually};

/// A mock of one machine's metadata service and cloud API, as (pattern, response) pairs. The first
/// pattern found in a request's URL or body wins; no match gives 404.
#[derive(Debug, Default)]
struct Cloud(Vec<(&'static str, String)>);

impl Cloud {
    fn with(mut self, within: &'static str, body: impl Into<Value>) -> Self {
        let body = match body.into() {
            Value::String(text) => text,
            json => json.to_string(),
        };
        self.0.push((within, body));
        self
    }

    /// A machine in this cloud with one firmware string.
    fn machine(self, [name, text]: [&str; 2], variables: &[(&str, &str)]) -> Io {
        let files = FakeFiles::default().with(&format!("/sys/class/dmi/id/{name}"), text);
        Io::new(
            Environment::fixed(variables.iter().copied()),
            FakeDns::default(),
        )
        .with_files(files)
        .with_http(self)
    }
}

impl Http for Cloud {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Reply, HttpError>> {
        let asked = format!("{} {}", request.url, String::from_utf8_lossy(&request.body));
        let found = self.0.iter().find(|(within, _)| asked.contains(within));
        let (status, body) = found.map_or((404, ""), |(_, body)| (200, body));
        let mut headers = HeaderMap::new();
        headers.insert("metadata-flavor", HeaderValue::from_static("Google"));
        Box::pin(std::future::ready(Ok(Reply {
            status,
            headers,
            body: body.into(),
        })))
    }
}

/// Starts server `n` of three.
async fn server(world: &World, n: u8, join: &str, io: Io) -> Agent {
    let mut flags = world.flags(n);
    flags.extend([
        "-server".into(),
        "-bootstrap-expect=3".into(),
        format!("-retry-join={join}"),
    ]);
    let matches =
        quorate_config::command().try_get_matches_from(flags.iter().map(|flag| format!("-{flag}")));
    let config = quorate_config::load(&matches.unwrap(), |_| Ok(()))
        .unwrap()
        .config;
    Box::pin(Agent::start_with(Arc::new(Real), io, config))
        .await
        .unwrap()
}

/// Starts server `n` on `machine(n)` for three servers, and waits for them to form a cluster.
async fn forms(join: &str, machine: impl Fn(&World, u8) -> Io) {
    let world = World::new();
    let query = quorate_providers::Query::parse(join).unwrap();
    let mut agents = Vec::new();
    for n in 1..=3 {
        let io = machine(&world, n);
        let answer = quorate_providers::resolve(&query, &io).await.unwrap();
        assert!(
            answer.is_complete() && answer.contacts.len() == 3,
            "{answer:?}"
        );
        agents.push(server(&world, n, join, io).await);
    }
    eventually("all three have the same leader", || async {
        // These agents have no log, so their reasons are all that a failure can show.
        for (n, agent) in (1..).zip(&agents) {
            println!(
                "n{n}: {}",
                quorate_agent::Internals::of(agent)
                    .node("")
                    .health()
                    .why()
                    .line()
            );
        }
        let first = agents[0].leader().await?;
        (agents[1].leader().await? == first && agents[2].leader().await? == first).then_some(())
    })
    .await;
    for agent in agents {
        agent.stop().await;
    }
}

/// A JSON array with one entry for each machine from 1 to `count`.
fn each(count: u8, entry: impl Fn(u8) -> Value) -> Value {
    (1..=count).map(entry).collect()
}

#[cfg(feature = "aws")]
#[tokio::test(flavor = "multi_thread", worker_threads = 6)]
async fn auto_scaling_group_of_aws_forms_a_cluster() {
    forms("provider=auto", |world, own| {
        let items = [1, 2, 3].map(|n| {
            format!(
                "<item><instanceId>i-{n}</instanceId><privateIpAddress>{}</privateIpAddress>\
                 <instanceState><name>running</name></instanceState><tagSet><item>\
                 <key>aws:autoscaling:groupName</key><value>web</value></item></tagSet></item>",
                world.addr(n)
            )
        });
        let list = format!(
            "<DescribeInstancesResponse><reservationSet><item><instancesSet>{}</instancesSet>\
             </item></reservationSet></DescribeInstancesResponse>",
            items.concat()
        );
        // EC2 does not expose tags in instance metadata by default.
        Cloud::default()
            .with("/latest/api/token", "t0k")
            .with("/meta-data/instance-id", format!("i-{own}"))
            .with("/placement/region", "eu-west-1")
            .with("https://ec2.eu-west-1.amazonaws.com/", list)
            .machine(
                ["sys_vendor", "Amazon EC2"],
                &[
                    ("AWS_ACCESS_KEY_ID", "id"),
                    ("AWS_SECRET_ACCESS_KEY", "hush"),
                ],
            )
    })
    .await;
}

#[cfg(feature = "azure")]
#[tokio::test(flavor = "multi_thread", worker_threads = 6)]
async fn scale_set_of_azure_forms_a_cluster() {
    let compute = "/subscriptions/s/resourceGroups/g/providers/Microsoft.Compute";
    let id = |n: u8| format!("{compute}/virtualMachineScaleSets/web/virtualMachines/{n}");
    forms("provider=auto", |world, own| {
        let own = json!({
            "resourceId": id(own), "subscriptionId": "s",
            "resourceGroupName": "g", "vmScaleSetName": "web",
        });
        let nics = each(3, |n| {
            json!({"id": format!("nic-{n}"), "properties": {
                "primary": true, "virtualMachine": {"id": id(n)},
                "ipConfigurations": [{"properties": {"privateIPAddress": world.addr(n)}}],
            }})
        });
        let machines = each(3, |n| json!({"id": id(n), "location": "westeurope"}));
        Cloud::default()
            .with("/metadata/instance/compute?", own)
            .with("/identity/oauth2/token", json!({"access_token": "t0k"}))
            .with("/web/networkInterfaces", json!({"value": nics}))
            .with("/web/virtualMachines", json!({"value": machines}))
            .with(
                "/web?",
                json!({"properties": {"orchestrationMode": "Uniform"}}),
            )
            .machine(
                ["chassis_asset_tag", "7783-7084-3265-9085-8269-3286-77"],
                &[],
            )
    })
    .await;
}

#[cfg(feature = "gce")]
#[tokio::test(flavor = "multi_thread", worker_threads = 6)]
async fn managed_instance_group_of_google_forms_a_cluster() {
    forms("provider=auto", |world, own| {
        let groups = json!({
            "kind": "compute#instanceGroupManagerAggregatedList",
            "items": {"zones/z-1": {"instanceGroupManagers": [{"name": "web"}]}},
        });
        let members = each(
            3,
            |n| json!({"instance": format!("zones/z-1/instances/vm-{n}")}),
        );
        let machines = each(4, |n| {
            json!({
                "id": n.to_string(), "name": format!("vm-{n}"), "status": "RUNNING",
                "networkInterfaces": [{"networkIP": world.addr(n)}],
            })
        });
        Cloud::default()
            .with("/instance/id", own.to_string())
            .with("/project/project-id", "my-project")
            .with(
                "/created-by",
                "projects/1/zones/z-1/instanceGroupManagers/web",
            )
            .with("/default/token", json!({"access_token": "t0k"}))
            .with("/aggregated/instanceGroupManagers", groups)
            .with(
                "/web/listManagedInstances",
                json!({"managedInstances": members}),
            )
            .with("/zones?", json!({"items": [{"name": "z-1"}]}))
            .with(
                "/z-1/instances",
                json!({"kind": "compute#instanceList", "items": machines}),
            )
            .machine(["product_name", "Google Compute Engine"], &[])
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 6)]
async fn stateful_set_of_kubernetes_forms_a_cluster() {
    forms("provider=auto", |world, own| {
        let (pod, service) = (format!("web-{own}"), "web.shop.svc.cluster.local");
        let hosts = format!("{}\t{pod}.{service}\t{pod}\n", world.addr(own));
        let dns = FakeDns::default().with(
            &format!("{service}."),
            [1, 2, 3].map(|n| IpAddr::from(world.addr(n))),
        );
        let variables = [("KUBERNETES_SERVICE_HOST", "10.0.0.1"), ("HOSTNAME", &pod)];
        Io::new(Environment::fixed(variables), dns)
            .with_files(FakeFiles::default().with("/etc/hosts", hosts.as_str()))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 6)]
async fn autoscale_pool_of_digitalocean_forms_a_cluster() {
    forms("provider=auto", |world, own| {
        let members = each(3, |n| json!({"droplet_id": n}));
        let droplets = each(4, |n| {
            json!({
                "id": n, "status": "active", "region": {"slug": "nyc3"},
                "networks": {"v4": [{"ip_address": world.addr(n), "type": "private"}]},
            })
        });
        Cloud::default()
            .with(
                "/metadata/v1.json",
                json!({"droplet_id": own, "region": "nyc3"}),
            )
            .with(
                "/autoscale?",
                json!({"autoscale_pools": [{"id": "db"}, {"id": "web"}]}),
            )
            .with("/db/members", json!({"droplets": [{"droplet_id": 4}]}))
            .with("/web/members", json!({"droplets": members}))
            .with("/v2/droplets?", json!({"droplets": droplets}))
            .machine(
                ["sys_vendor", "DigitalOcean"],
                &[("DIGITALOCEAN_TOKEN", "hush")],
            )
    })
    .await;
}

/// Hetzner Cloud has no groups of machines, so the string needs a label.
#[tokio::test(flavor = "multi_thread", worker_threads = 6)]
async fn labelled_servers_of_hetzner_form_a_cluster() {
    forms(
        "provider=auto tag_key=role tag_value=server",
        |world, own| {
            let servers = each(3, |n| {
                json!({
                    "id": n, "name": format!("vm-{n}"), "status": "running",
                    "private_net": [{"network": 1, "ip": world.addr(n)}],
                })
            });
            Cloud::default()
                .with("/metadata/instance-id", own.to_string())
                .with(
                    "label_selector=role%3Dserver",
                    json!({"servers": servers, "meta": {"pagination": {}}}),
                )
                .machine(["sys_vendor", "Hetzner"], &[("HCLOUD_TOKEN", "hush")])
        },
    )
    .await;
}

#[tokio::test]
async fn lone_server_names_the_group_that_auto_searched() {
    let world = World::new();
    let hosts = format!("{} s-0.s.ns.svc.cluster.local s-0\n", world.addr(1));
    let own: IpAddr = world.addr(1).into();
    let variables = [("KUBERNETES_SERVICE_HOST", "unused"), ("HOSTNAME", "s-0")];
    let dns = FakeDns::default().with("s.ns.svc.cluster.local.", [own]);
    let io = Io::new(Environment::fixed(variables), dns)
        .with_files(FakeFiles::default().with("/etc/hosts", hosts.as_str()));
    let agent = server(&world, 1, "provider=auto", io).await;
    let line = eventually("the agent names its search", || async {
        Some(
            quorate_agent::Internals::of(&agent)
                .node("")
                .health()
                .why()
                .readiness
                .line,
        )
        .filter(|line| line.contains("searched only"))
    })
    .await;
    assert!(
        line.contains("name=s.ns.svc.cluster.local.") && line.contains("tag_key=role"),
        "{line}"
    );
    agent.stop().await;
}
