//! Firmware strings of real machines, and simulated metadata services.

use super::testing::Network;
use super::{Cloud, Facts, Metadata, recognise};
use crate::{FakeFiles, Kind, Limits, Lookup, Query, Rest};

type Machine = (
    &'static str,
    &'static [(&'static str, &'static str)],
    Option<Cloud>,
);

/// Facts of machines, and the cloud that they are in.
const MACHINES: &[Machine] = &[
    (
        "EC2 on Nitro",
        &[
            ("bios_vendor", "Amazon EC2"),
            ("sys_vendor", "Amazon EC2"),
            ("product_name", "t3.micro"),
        ],
        Some(Cloud::Aws),
    ),
    (
        "EC2 on Xen",
        &[
            ("bios_vendor", "Xen"),
            ("sys_vendor", "Xen"),
            ("product_name", "HVM domU"),
            (
                "/sys/hypervisor/uuid",
                "ec2e1916-9099-7caf-fd21-012345abcdef",
            ),
        ],
        Some(Cloud::Aws),
    ),
    (
        "EC2 on Xen, from a container",
        &[("sys_vendor", "Xen"), ("product_version", "4.2.amazon")],
        Some(Cloud::Aws),
    ),
    (
        "Google's short name",
        &[("product_name", "Google")],
        Some(Cloud::Google),
    ),
    (
        "another Xen",
        &[
            ("sys_vendor", "Xen"),
            ("product_name", "HVM domU"),
            (
                "/sys/hypervisor/uuid",
                "0ec2e191-9099-7caf-fd21-012345abcdef",
            ),
        ],
        None,
    ),
    (
        "Azure",
        &[
            ("sys_vendor", "Microsoft Corporation"),
            ("product_name", "Virtual Machine"),
            ("chassis_asset_tag", "7783-7084-3265-9085-8269-3286-77"),
        ],
        Some(Cloud::Azure),
    ),
    (
        "Hyper-V in an office",
        &[
            ("sys_vendor", "Microsoft Corporation"),
            ("product_name", "Virtual Machine"),
            ("chassis_asset_tag", "4153-9023-7645-1320-1105-2637-31"),
        ],
        None,
    ),
    (
        "Google Compute Engine",
        &[
            ("sys_vendor", "Google"),
            ("product_name", "Google Compute Engine"),
        ],
        Some(Cloud::Google),
    ),
    (
        "an appliance that was put to another use",
        &[
            ("sys_vendor", "Google"),
            ("product_name", "Google Search Appliance"),
        ],
        None,
    ),
    (
        "Oracle",
        &[
            ("sys_vendor", "QEMU"),
            ("product_name", "Standard PC (i440FX + PIIX, 1996)"),
            ("chassis_asset_tag", "OracleCloud.com"),
        ],
        Some(Cloud::Oracle),
    ),
    (
        "Alibaba",
        &[
            ("sys_vendor", "Alibaba Cloud"),
            ("product_name", "Alibaba Cloud ECS"),
        ],
        Some(Cloud::Alibaba),
    ),
    (
        "Tencent",
        &[("sys_vendor", "Tencent Cloud"), ("product_name", "CVM")],
        Some(Cloud::Tencent),
    ),
    (
        "IBM VPC",
        &[
            ("sys_vendor", "QEMU"),
            ("chassis_vendor", "IBM:Cloud Compute Server 1.0:bx2-2x8"),
        ],
        Some(Cloud::Ibm),
    ),
    (
        "a server that IBM built",
        &[("sys_vendor", "IBM"), ("chassis_vendor", "IBM")],
        None,
    ),
    (
        "DigitalOcean",
        &[("sys_vendor", "DigitalOcean"), ("product_name", "Droplet")],
        Some(Cloud::DigitalOcean),
    ),
    (
        "Hetzner Cloud",
        &[("sys_vendor", "Hetzner"), ("product_name", "vServer")],
        Some(Cloud::Hetzner),
    ),
    (
        "a dedicated server at Hetzner",
        &[
            ("sys_vendor", "ASUS"),
            ("product_name", "System Product Name"),
        ],
        None,
    ),
    (
        "Linode, older",
        &[
            ("sys_vendor", "Linode"),
            ("product_name", "Compute Instance"),
        ],
        Some(Cloud::Linode),
    ),
    (
        "Linode, newer",
        &[
            ("sys_vendor", "Akamai"),
            ("product_name", "Compute Instance"),
        ],
        Some(Cloud::Linode),
    ),
    (
        "Scaleway",
        &[("sys_vendor", "Scaleway"), ("product_name", "SCW-DEV1-S")],
        Some(Cloud::Scaleway),
    ),
    (
        "Scaleway on ARM, without firmware strings",
        &[("/proc/cmdline", "console=ttyS0 boot=local scaleway nousb")],
        Some(Cloud::Scaleway),
    ),
    (
        "Vultr",
        &[("sys_vendor", "Vultr"), ("product_name", "VHF")],
        Some(Cloud::Vultr),
    ),
    (
        "bare metal of Vultr",
        &[
            ("sys_vendor", "Supermicro"),
            ("/proc/cmdline", "root=/dev/sda1 vultr"),
        ],
        Some(Cloud::Vultr),
    ),
    (
        "a disk with the name of a cloud",
        &[("/proc/cmdline", "root=LABEL=vultr quiet")],
        None,
    ),
    (
        "Exoscale",
        &[
            ("sys_vendor", "Exoscale"),
            ("product_name", "Exoscale Compute Platform"),
        ],
        Some(Cloud::Exoscale),
    ),
    (
        "UpCloud",
        &[("sys_vendor", "UpCloud"), ("product_name", "Server")],
        Some(Cloud::UpCloud),
    ),
    (
        "OVH Public Cloud",
        &[
            ("sys_vendor", "OpenStack Foundation"),
            ("product_name", "OpenStack Nova"),
        ],
        Some(Cloud::OpenStack),
    ),
    (
        "Open Telekom Cloud",
        &[
            ("sys_vendor", "OpenStack Foundation"),
            ("chassis_asset_tag", "OpenTelekomCloud"),
        ],
        Some(Cloud::OpenStack),
    ),
    (
        "vSphere",
        &[
            ("sys_vendor", "VMware, Inc."),
            ("product_name", "VMware Virtual Platform"),
        ],
        Some(Cloud::VSphere),
    ),
    (
        "Proxmox with UEFI",
        &[
            ("bios_vendor", "Proxmox distribution of EDK II"),
            ("sys_vendor", "QEMU"),
        ],
        Some(Cloud::Proxmox),
    ),
    (
        "a pod on EC2",
        &[
            ("KUBERNETES_SERVICE_HOST", "10.0.0.1"),
            ("sys_vendor", "Amazon EC2"),
        ],
        Some(Cloud::Kubernetes),
    ),
    (
        "a task of ECS on EC2",
        &[
            ("ECS_CONTAINER_METADATA_URI_V4", "http://169.254.170.2/v4/a"),
            ("sys_vendor", "Amazon EC2"),
        ],
        Some(Cloud::Ecs),
    ),
    (
        "a virtual machine inside one of Google's",
        &[
            ("bios_vendor", "SeaBIOS"),
            ("sys_vendor", "QEMU"),
            ("product_name", "Standard PC (Q35 + ICH9, 2009)"),
        ],
        None,
    ),
    (
        "a vSphere inside EC2",
        &[
            ("sys_vendor", "VMware, Inc."),
            ("product_name", "VMware7,1"),
        ],
        Some(Cloud::VSphere),
    ),
    ("a board without firmware strings", &[], None),
];

#[test]
fn cloud_is_detected_from_machine_facts() {
    for (name, facts, wanted) in MACHINES {
        let actual = recognise(&Facts::of(facts)).map(|(cloud, _)| cloud);
        assert_eq!(actual, *wanted, "{name}");
    }
}

#[test]
fn every_cloud_has_sample_and_unique_name() {
    for (_, _, cloud) in MACHINES {
        let Some(cloud) = cloud else { continue };
        assert_eq!(Cloud::from_name(cloud.word()), Some(*cloud));
        assert!(!cloud.title().is_empty());
    }
    for cloud in Cloud::all() {
        let is_shown = MACHINES.iter().any(|(_, _, found)| found == &Some(cloud));
        assert!(is_shown, "{}", cloud.title());
    }
}

#[tokio::test]
async fn facts_are_read_from_sysfs_and_environment() {
    let files = FakeFiles::default()
        .with("/sys/class/dmi/id/sys_vendor", "Hetzner\n")
        .with("/sys/class/dmi/id/product_name", "vServer\n")
        .with("/proc/cmdline", "quiet\n");
    let io = Network::default().io(&files, &[("KUBERNETES_SERVICE_HOST", "10.0.0.1")]);
    let actual = Facts::read(&io).await;
    let wanted = [
        ("sys_vendor", "Hetzner"),
        ("product_name", "vServer"),
        ("/proc/cmdline", "quiet"),
        ("KUBERNETES_SERVICE_HOST", "10.0.0.1"),
    ];
    assert_eq!(actual, Facts::of(&wanted));
    assert_eq!(
        actual.shown(),
        "sys_vendor \"Hetzner\", product_name \"vServer\""
    );
}

/// Requests a text from a service, and returns the requests that were sent.
async fn ask(
    network: &Network,
    cloud: Cloud,
    path: &str,
) -> (Result<Option<String>, Kind>, Vec<String>) {
    let io = network.io(
        &FakeFiles::default(),
        &[("HTTP_PROXY", "http://proxy.example")],
    );
    let pairs = crate::read_pairs("provider=any").unwrap();
    let query = Query::from_pairs(pairs, &[("any", &[])]).unwrap();
    let limits = Limits::default();
    let lookup = Lookup {
        query: &query,
        io: &io,
        limits: &limits,
    };
    let rest = Rest::open(lookup, "http://api.example").await.unwrap();
    let actual = match Metadata::open(&rest, cloud).await {
        Ok(metadata) => metadata.text(path).await,
        Err(error) => Err(error),
    };
    (actual.map_err(|error| error.kind()), network.requests())
}

#[tokio::test]
async fn metadata_token_is_fetched_if_required() {
    let network = Network::default()
        .with("PUT http://169.254.169.254/latest/api/token", 200, "t0k\n")
        .with(
            "GET http://169.254.169.254/latest/meta-data/instance-id",
            200,
            "i-1",
        );
    let (found, asked) = ask(&network, Cloud::Aws, "latest/meta-data/instance-id").await;
    assert_eq!(found, Ok(Some("i-1".to_owned())));
    assert_eq!(
        asked,
        [
            "PUT http://169.254.169.254/latest/api/token x-aws-ec2-metadata-token-ttl-seconds=300",
            "GET http://169.254.169.254/latest/meta-data/instance-id x-aws-ec2-metadata-token=t0k",
        ]
    );
}

#[tokio::test]
async fn missing_metadata_is_none_and_login_page_is_error() {
    let network = Network::default()
        .with("GET http://169.254.169.254/a?b=c", 404, "no")
        .with("GET http://169.254.169.254/login", 200, "<html>");
    let (found, asked) = ask(&network, Cloud::Azure, "a?b=c").await;
    assert_eq!(found, Ok(None));
    assert_eq!(asked, ["GET http://169.254.169.254/a?b=c metadata=true"]);
    let (found, _) = ask(&network, Cloud::Azure, "login").await;
    assert_eq!(found, Err(Kind::Answer));
    let (found, _) = ask(&network, Cloud::Azure, "silent").await;
    assert_eq!(found, Err(Kind::Unavailable));
}
