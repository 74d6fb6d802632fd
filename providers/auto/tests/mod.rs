//! Simulated machines in each cloud, from their firmware strings to the list of their group.

mod groups;
mod metadata;

use super::identity::{Group, ThisMachine};
use super::plan::google_group;
use super::pod::service;
use crate::common::machine::Cloud;
use crate::common::machine::testing::Network;
use crate::common::provider::Lookup;
use crate::tests::mock::contact_list;
use crate::{
    Answer, Environment, FakeClock, FakeDns, FakeFiles, Io, Kind, Limits, Query, ResolveError,
    resolve,
};

const META: &str = "GET http://169.254.169.254";

const TAG: &str = "tag_key=role tag_value=server";

fn machine(vendor: &str) -> FakeFiles {
    FakeFiles::default().with("/sys/class/dmi/id/sys_vendor", vendor)
}

async fn ask(keys: &str, network: &Network, files: &FakeFiles) -> Result<Answer, ResolveError> {
    let io = network.io(files, &[("DIGITALOCEAN_TOKEN", "hush")]);
    resolve(
        &Query::parse(&format!("provider=auto {keys}")).unwrap(),
        &io,
    )
    .await
}

#[tokio::test]
async fn unknown_cloud_fails_without_request() {
    let network = Network::default();
    let files = machine("QEMU")
        .with(
            "/sys/class/dmi/id/product_name",
            "Standard PC (Q35 + ICH9, 2009)",
        )
        .with(
            "/run/cloud-init/instance-data.json",
            r#"{"v1":{"cloud_name":"openstack"}}"#,
        );
    let error = ask("", &network, &files).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Query);
    let text = error.to_string();
    let cause = "no cloud was detected on this machine (sys_vendor \"QEMU\", product_name \"Standard PC (Q35 + ICH9, 2009)\")";
    assert!(text.contains(cause), "{text}");
    assert!(text.contains("cloud-init reports: openstack"), "{text}");
    assert_eq!(network.requests(), [""; 0]);
}

#[tokio::test]
async fn cloud_without_groups_suggests_tag_without_request() {
    let rows = [
        ("Hetzner", "label the servers to match"),
        ("Linode", "`role:server`"),
        ("Scaleway", "`role:server`"),
        ("Vultr", "`role:server`"),
        ("VMware, Inc.", "provider=vsphere host="),
    ];
    for (vendor, wanted) in rows {
        let network = Network::default();
        let error = ask("", &network, &machine(vendor)).await.unwrap_err();
        assert!(error.to_string().contains(wanted), "{vendor}: {error}");
        assert_eq!(error.kind(), Kind::Query, "{vendor}");
        assert_eq!(network.requests(), [""; 0], "{vendor}");
    }
}

/// A `DigitalOcean` machine with a tag, and the API's list for that tag.
fn droplets(tags: &str, id: u64) -> Network {
    let local = format!(r#"{{"droplet_id":1,"region":"nyc3","tags":{tags}}}"#);
    let list = format!(
        r#"{{"droplets":[{{"id":{id},"status":"active","region":{{"slug":"nyc3"}},"networks":{{"v4":[{{"ip_address":"203.0.113.1","type":"public"}},{{"ip_address":"10.0.0.1","type":"private"}}]}}}}],"links":{{}}}}"#
    );
    let api = "GET https://api.digitalocean.com/v2/droplets?per_page=200&tag_name=role%3Aserver";
    let network = Network::default();
    let network = network.with(&format!("{META}/metadata/v1.json"), 200, &local);
    network.with(api, 200, &list)
}

#[tokio::test]
async fn tag_resolves_to_provider_query() {
    let droplet = machine("DigitalOcean");
    let network = droplets(r#"["role:server"]"#, 1);
    let answer = ask(TAG, &network, &droplet).await;
    let answer = answer.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1"]);
    assert_eq!(
        network.notes.steps(),
        [
            "recognised DigitalOcean by sys_vendor \"DigitalOcean\"",
            "this machine is 1",
            "asks provider=digitalocean region=nyc3 tag_name=role:server"
        ]
    );
    let keys = format!("{TAG} addr=public_v4 port=7");
    let answer = ask(&keys, &droplets("[]", 1), &droplet).await.unwrap();
    assert_eq!(contact_list(&answer), ["203.0.113.1:7"]);
}

#[tokio::test]
async fn tagged_machine_missing_from_result_is_error() {
    let droplet = machine("DigitalOcean");
    // The query has a tag, so this machine need not be in the list.
    assert!(ask(TAG, &droplets("[]", 2), &droplet).await.is_ok());
    let error = ask(TAG, &droplets(r#"["role:server"]"#, 2), &droplet).await;
    let error = error.unwrap_err();
    assert_eq!(error.kind(), Kind::Answer);
    assert!(
        error
            .to_string()
            .contains("1 machines, and not this one (1)"),
        "{error}"
    );
}

#[tokio::test]
async fn missing_token_error_names_permissions() {
    let network = Network::default().with(
        &format!("{META}/hetzner/v1/metadata/instance-id"),
        200,
        "42",
    );
    let error = ask(TAG, &network, &machine("Hetzner")).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials);
    let text = error.to_string();
    for part in [
        "HCLOUD_TOKEN",
        "needs: a token with `Read`",
        "recognised: Hetzner Cloud",
    ] {
        assert!(text.contains(part), "{text}");
    }
}

#[tokio::test]
async fn scaling_group_is_found_by_vendor_tag() {
    let page = include_str!("../../aliyun/testdata/page_1.json");
    let page = page.replace("caeba0bbb2be03f84eb48b699f0a4883", "");
    let meta = "http://100.100.100.200/latest";
    let role = r#"{"AccessKeyId":"a","AccessKeySecret":"hush","SecurityToken":"b"}"#;
    let roles = format!("GET {meta}/meta-data/ram/security-credentials/");
    let list = "https://ecs.cn-hangzhou.aliyuncs.com/?MaxResults=100&RegionId=cn-hangzhou";
    let members = "GET https://ess.cn-hangzhou.aliyuncs.com/?PageNumber=1&PageSize=50&RegionId=cn-hangzhou&ScalingGroupId=asg-1";
    let network = |id: &str| {
        Network::default()
            .with(&format!("PUT {meta}/api/token"), 200, "t")
            .with(&format!("GET {meta}/meta-data/instance-id"), 200, id)
            .with(
                &format!("GET {meta}/meta-data/region-id"),
                200,
                "cn-hangzhou",
            )
            .with(&roles, 200, "reader")
            .with(&format!("{roles}reader"), 200, role)
            .with(
                &format!(
                    "GET {}",
                    list.replace('?', &format!("?InstanceIds=%5B%22{id}%22%5D&"))
                ),
                200,
                &page,
            )
            .with(
                members,
                200,
                r#"{"TotalCount":1,"ScalingInstances":{"ScalingInstance":[{"InstanceId":"i-1"}]}}"#,
            )
    };
    let inside = FakeFiles::default().with("/sys/class/dmi/id/product_name", "Alibaba Cloud ECS");
    let known = network("i-1");
    let answer = ask("", &known, &inside).await.unwrap();
    assert_eq!(contact_list(&answer), ["172.17.0.1"]);
    assert_eq!(
        *known.notes.steps().last().unwrap(),
        "asks provider=aliyun region=cn-hangzhou tag_key=acs:autoscaling:scalingGroupId tag_value=asg-1"
    );
    let error = ask("", &network("i-9"), &inside).await.unwrap_err();
    assert!(error.to_string().contains("(i-9)"), "{error}");
}

#[tokio::test]
async fn stateful_set_pod_finds_its_service_name() {
    let hosts = "127.0.0.1 localhost\n10.1.2.3\tweb-0.web.default.svc.cluster.local\tweb-0\n";
    let files = FakeFiles::default().with("/etc/hosts", hosts);
    let siblings = ["10.1.2.3", "10.1.2.4"].map(|ip| ip.parse().unwrap());
    let dns = FakeDns::default().with("web.default.svc.cluster.local.", siblings);
    let variables = [
        ("KUBERNETES_SERVICE_HOST", "10.0.0.1"),
        ("HOSTNAME", "web-0"),
    ];
    let io = Io::new(Environment::fixed(variables), dns)
        .with_files(files)
        .with_clock(FakeClock::default());
    let answer = resolve(&Query::parse("provider=auto").unwrap(), &io).await;
    assert_eq!(contact_list(&answer.unwrap()), ["10.1.2.3", "10.1.2.4"]);
    assert_eq!(
        service(hosts, "web-0.web.default.svc.cluster.local"),
        service(hosts, "web-0")
    );
    assert_eq!(service(hosts, "web-1"), None);
    assert_eq!(service("10.1.2.3 web-0\n", "web-0"), None);
}

#[tokio::test]
async fn dual_stack_pod_finds_itself_by_its_second_address() {
    let name = "web-0.web.default.svc.cluster.local web-0";
    let hosts = format!("10.1.2.3 {name}\nfd00::3 {name}\n");
    let files = FakeFiles::default().with("/etc/hosts", hosts.as_str());
    let siblings = ["fd00::3", "fd00::4"].map(|ip| ip.parse().unwrap());
    let dns = FakeDns::default().with("web.default.svc.cluster.local.", siblings);
    let variables = [("KUBERNETES_SERVICE_HOST", "a"), ("HOSTNAME", "web-0")];
    let io = Io::new(Environment::fixed(variables), dns)
        .with_files(files)
        .with_clock(FakeClock::default());
    let answer = resolve(&Query::parse("provider=auto").unwrap(), &io).await;
    assert_eq!(answer.unwrap().contacts.len(), 2);
}

/// What the metadata say about a machine.
async fn read_metadata(
    cloud: Cloud,
    network: &Network,
    tag: Option<[&str; 2]>,
) -> Result<ThisMachine, ResolveError> {
    let io = network.io(&FakeFiles::default(), &[]);
    let query = Query::parse("provider=auto").unwrap();
    let limits = Limits::default();
    let lookup = Lookup {
        query: &query,
        io: &io,
        limits: &limits,
    };
    super::metadata::read(lookup, cloud, tag).await
}

fn pairs(pairs: &[(&'static str, &str)]) -> Vec<(&'static str, String)> {
    let owned = |(key, value): &(&'static str, &str)| (*key, (*value).to_owned());
    pairs.iter().map(owned).collect()
}

#[tokio::test]
async fn aws_metadata_gives_group_only_with_tag_access() {
    let meta = format!("{META}/latest/meta-data");
    let group = format!("{meta}/tags/instance/aws:autoscaling:groupName");
    let network = |status| {
        Network::default()
            .with("PUT http://169.254.169.254/latest/api/token", 200, "t")
            .with(&format!("{meta}/instance-id"), 200, "i-1")
            .with(&format!("{meta}/placement/region"), 200, "eu-west-1")
            .with(&group, status, "web")
    };
    let local = read_metadata(Cloud::Aws, &network(200), None)
        .await
        .unwrap();
    assert_eq!(local.location, pairs(&[("region", "eu-west-1")]));
    let tag = [
        ("tag_key", "aws:autoscaling:groupName"),
        ("tag_value", "web"),
    ];
    assert_eq!(local.group, Group::Of(pairs(&tag)));
    let local = read_metadata(Cloud::Aws, &network(404), None)
        .await
        .unwrap();
    assert_eq!(local.group, Group::Tagged("aws:autoscaling:groupName", "*"));
}

#[tokio::test]
async fn azure_metadata_gives_subscription_and_scale_set() {
    let path = format!("{META}/metadata/instance/compute?api-version=2021-08-01");
    let body = r#"{"resourceId":"/subscriptions/s/x","subscriptionId":"s","resourceGroupName":"rg",
        "vmScaleSetName":"web","vmId":"v","tagsList":[{"name":"Role","value":"server"}]}"#;
    let network = Network::default().with(&path, 200, body);
    let local = read_metadata(Cloud::Azure, &network, None).await.unwrap();
    assert_eq!(local.location, pairs(&[("subscription_id", "s")]));
    let set = [("resource_group", "rg"), ("vm_scale_set", "web")];
    assert_eq!(local.group, Group::Of(pairs(&set)));
    let local = read_metadata(Cloud::Azure, &network, Some(["role", "server"])).await;
    assert!(local.unwrap().has_tag);
    let china = body.replace(r#""vmId""#, r#""azEnvironment":"AZURECHINACLOUD","vmId""#);
    let local = read_metadata(
        Cloud::Azure,
        &Network::default().with(&path, 200, &china),
        None,
    )
    .await;
    assert_eq!(
        local.unwrap().location[1],
        ("environment", "AzureChinaCloud".to_owned())
    );
    let alone = Network::default().with(&path, 200, &body.replace("web", ""));
    let error = read_metadata(Cloud::Azure, &alone, None).await.unwrap_err();
    assert!(error.to_string().contains("is in no scale set"), "{error}");
}

#[test]
fn google_group_is_limited_to_its_zone_or_region() {
    let rows = [
        (
            "projects/1/zones/europe-west1-b/instanceGroupManagers/web",
            Some("europe-west1-b"),
        ),
        (
            "projects/1/regions/europe-west1/instanceGroupManagers/web",
            Some("europe-west1-.*"),
        ),
        ("projects/1/zones/europe-west1-b/somethingElse/web", None),
        ("a person", None),
    ];
    for (manager, zones) in rows {
        let wanted =
            zones.map(|zones| pairs(&[("instance_group", "web"), ("zone_pattern", zones)]));
        assert_eq!(google_group(manager), wanted, "{manager}");
    }
}

#[test]
fn incomplete_tag_is_rejected() {
    for wrong in ["tag_key=role", "tag_value=server", "cloud=moon"] {
        assert!(
            Query::parse(&format!("provider=auto {wrong}")).is_err(),
            "{wrong}"
        );
    }
}
