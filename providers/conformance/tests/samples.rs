//! Conformance test data for each provider in this crate: a query and successful API responses.
//!
//! If a provider is not listed here, the suite generates a query from that provider's declared
//! keys.

use std::path::Path;

use super::Sample;

/// Reads a file of recorded API responses. `file` is relative to the crate's directory.
fn data(file: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The samples of a provider, one for each API that it uses.
pub(super) fn samples(name: &str) -> Vec<Sample> {
    match name {
        "aws" => vec![ec2(), ecs()],
        "exoscale" => vec![exoscale()],
        "ibm" => vec![ibm()],
        "upcloud" => vec![upcloud()],
        _ => vec![sample(name)],
    }
}

const AWS: &str = "provider=aws region=eu-west-1 tag_key=role tag_value=server \
                   access_key_id=AKID secret_access_key=hush";

fn ec2() -> Sample {
    Sample::of(AWS)
        .page("NextToken=token-2", &data("aws/testdata/instances_3.xml"))
        .page("NextToken=token-1", &data("aws/testdata/instances_2.xml"))
        .page(
            "Action=DescribeInstances",
            &data("aws/testdata/instances_1.xml"),
        )
        .next("<nextToken>token-")
}

fn ecs() -> Sample {
    Sample::of(&format!("{AWS} service=ecs ecs_cluster=blue"))
        .page("\"include\":", &data("aws/testdata/tasks.json"))
        .page("\"nextToken\":", &data("aws/testdata/task_arns_2.json"))
        .page("\"desiredStatus\":", &data("aws/testdata/task_arns_1.json"))
        .next("\"nextToken\": \"token-1")
}

/// Azure's responses: a login token, then one page each of interfaces, machines and power states.
fn azure() -> Sample {
    let next = r#""nextLink":"http://{addr}/more?page=2","value""#;
    let first = data("azure/tests/nics.json").replacen(r#""value""#, next, 1);
    Sample::of(
        "provider=azure tag_name=role tag_value=server subscription_id=s tenant_id=t client_id=c secret_access_key=hush",
    )
    .before("/oauth2/", r#"{"token_type":"Bearer","expires_in":3599,"access_token":"a"}"#)
    .page("?page=2", r#"{"value":[]}"#)
    .page("/virtualMachineScaleSets", r#"{"value":[]}"#)
    .page("/networkInterfaces", &first)
    .page("statusOnly=true", &data("azure/tests/power.json"))
    .page("/virtualMachines", &data("azure/tests/machines.json"))
    .next("?page=2")
}

fn exoscale() -> Sample {
    Sample::of("provider=exoscale zone=a tag_key=role tag_value=server api_key=k api_secret=hush")
        .page("/instance", &data("exoscale/testdata/instances.json"))
        .page("/private-network", &data("exoscale/testdata/network.json"))
}

fn ibm() -> Sample {
    Sample::of("provider=ibm region=a tag_name=role:server api_key=hush")
        .before("/identity/token", r#"{"access_token":"t0k"}"#)
        .page("start=", &data("ibm/testdata/instances_2.json"))
        .page("/instances", &data("ibm/testdata/instances_1.json"))
        .page("/search", &data("ibm/testdata/search.json"))
        .next("start=p2")
}

fn upcloud() -> Sample {
    Sample::of("provider=upcloud tag_key=role tag_value=server api_token=hush")
        .page("/server/", &data("upcloud/testdata/server.json"))
        .page("/server", &data("upcloud/testdata/servers.json"))
}

fn sample(name: &str) -> Sample {
    match name {
        "aliyun" => Sample::of(
            "provider=aliyun region=cn-hangzhou tag_key=role tag_value=server access_key_id=a access_key_secret=hush",
        )
        .page("NextToken=", &data("aliyun/testdata/page_2.json"))
        .page("/?", &data("aliyun/testdata/page_1.json"))
        .next("caeba0bbb2be03f84eb48b699f0a488"),
        "azure" => azure(),
        "consul" => Sample::of("provider=consul service=a"),
        "digitalocean" => Sample::of("provider=digitalocean tag_name=a api_token=hush")
            .page("?page=2", &data("digitalocean/testdata/two_pages_2.json"))
            .page("/v2/", &data("digitalocean/testdata/two_pages_1.json"))
            .next("?page=2"),
        "gce" => Sample::of("provider=gce tag_value=consul project_name=my-project-1")
            .variable("GCE_METADATA_HOST", "metadata.example")
            .before(
                "/token",
                r#"{"access_token":"a","expires_in":3599,"token_type":"Bearer"}"#,
            )
            .page("/compute/", &data("gce/tests/two_zones.json")),
        "hetzner" => Sample::of("provider=hetzner label_selector=a api_token=hush")
            .page("page=2", &data("hetzner/testdata/servers_2.json"))
            .page("/servers", &data("hetzner/testdata/servers_1.json"))
            .next("\"next_page\": 2"),
        "http" => Sample::of("provider=http url=\"https://sd.example/list\"")
            .page("/list", r#"["10.0.0.1"]"#),
        "k8s" => Sample::of("provider=k8s namespace=consul token=hush")
            .page("continue=", &data("k8s/testdata/pods_2.json"))
            .page("/pods", &data("k8s/testdata/pods_1.json"))
            .next("ENCODED_CONTINUE_TOKEN"),
        "linode" => Sample::of("provider=linode tag_name=a api_token=hush")
            .page("/vpcs/", &data("linode/testdata/vpc_ips.json"))
            .page("&page=2", &data("linode/testdata/linodes_2.json"))
            .page("/instances", &data("linode/testdata/linodes_1.json"))
            .next("\"page\": 1,\n  \"pages\": 2"),
        "nomad" => Sample::of("provider=nomad service=a token=hush")
            .page("/v1/service/a", &data("nomad/testdata/service.json")),
        "oci" => Sample::of(
            "provider=oci region=a compartment_id=c tag_key=role tag_value=server config_file=/config",
        )
        .file(
            "/config",
            "[DEFAULT]\nuser=u\nfingerprint=f\ntenancy=t\nkey_file=/key\n",
        )
        .file("/key", &data("oci/testdata/key.pem"))
        .page("/instances", &data("oci/testdata/instances.json"))
        .page("/vnicAttachments", &data("oci/testdata/vnic_attachments.json"))
        .page("/vnics/", &data("oci/testdata/vnic.json")),
        "os" => Sample::of(
            "provider=os tag_key=role tag_value=server user_name=a password=hush project_id=a region=RegionOne",
        )
        .before("/auth/tokens", &data("os/testdata/token.json"))
        .page("marker=", &data("os/testdata/servers_2.json"))
        .page("/servers/", &data("os/testdata/servers_1.json"))
        .next("9e5476bd-a4ec-4653-93d6-72c93aa682ba"),
        "proxmox" => Sample::of("provider=proxmox host=a tag_name=a api_token=\"a@b!c=hush\"")
            .page("/interfaces", r#"{"data":[{"name":"eth0","inet":"10.0.0.1/24"}]}"#)
            .page(
                "/cluster/resources",
                r#"{"data":[{"id":"lxc/1","node":"a","status":"running","tags":"a"}]}"#,
            ),
        "scaleway" => Sample::of("provider=scaleway tag_name=role:server token=hush")
            .page("/ips", &data("scaleway/testdata/ips.json"))
            .page("/servers", &data("scaleway/testdata/servers.json")),
        "tencentcloud" => Sample::of(
            "provider=tencentcloud region=a tag_key=role tag_value=server access_key_id=a access_key_secret=hush",
        )
        .page("\"Offset\":2", &data("tencentcloud/testdata/page_2.json"))
        .page("\"Offset\":0", &data("tencentcloud/testdata/page_1.json"))
        .next("\"TotalCount\": 3"),
        "vsphere" => Sample::of(
            "provider=vsphere host=a category_name=role tag_name=role user=a password=hush",
        )
        .before("/api/session", "\"session\"")
        .page("/category/", r#"{"name":"role"}"#)
        .page("/category", r#"["a"]"#)
        .page("/tag/", r#"{"name":"role"}"#)
        .page("/tag?", r#"["a"]"#)
        .page("/tag-association", r#"[{"object_ids":[{"id":"vm-1","type":"VirtualMachine"}]}]"#)
        .page("/guest/", r#"[{"nic":"4000","ip":{"ip_addresses":[{"ip_address":"10.0.0.1"}]}}]"#)
        .page("/vcenter/vm", r#"[{"vm":"vm-1","name":"a","power_state":"POWERED_ON"}]"#),
        "vultr" => Sample::of("provider=vultr tag=role:server api_key=hush")
            .page("/bare-metals", r#"{"bare_metals":[],"meta":{"links":{"next":""}}}"#)
            .page("cursor=", &data("vultr/testdata/page_2.json"))
            .page("/instances", &data("vultr/testdata/page_1.json"))
            .next("bmV4dF9fMTIzNA"),
        _ => Sample::default(),
    }
}
