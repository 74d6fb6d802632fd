//! Clouds in which only the API knows the group of a machine.

use serde_json::{Value, json};

use super::{META, ask, machine};
use crate::common::machine::testing::Network;
use crate::tests::mock::contact_list;
use crate::{FakeFiles, Query, resolve};

/// The query that a machine of this cloud makes, although it has no credentials.
async fn planned_query(keys: &str, network: Network) -> String {
    ask(keys, &network, &FakeFiles::default())
        .await
        .unwrap_err();
    network.notes.steps().pop().unwrap()
}

#[tokio::test]
async fn query_includes_machine_id_and_location() {
    let tencent = "GET http://metadata.tencentyun.com/latest/meta-data";
    for (cloud, keys) in [
        ("exoscale", " zone=at-vie-1"),
        ("os", " project_id=p"),
        ("tencentcloud", " region=ap-seoul"),
        ("upcloud", ""),
    ] {
        let network = Network::default()
            .with(&format!("{META}/1.0/meta-data/instance-id"), 200, "i-1")
            .with(
                &format!("{META}/1.0/meta-data/availability-zone"),
                200,
                "at-vie-1",
            )
            .with(
                &format!("{META}/openstack/latest/meta_data.json"),
                200,
                r#"{"uuid":"i-1","project_id":"p"}"#,
            )
            .with(
                &format!("{META}/metadata/v1.json"),
                200,
                r#"{"instance_id":"i-1"}"#,
            )
            .with(&format!("{tencent}/instance-id"), 200, "i-1")
            .with(&format!("{tencent}/placement/region"), 200, "ap-seoul");
        assert_eq!(
            planned_query(&format!("cloud={cloud}"), network).await,
            format!("asks provider={cloud} group_of=i-1{keys}")
        );
    }
}

#[cfg(feature = "aws")]
#[tokio::test]
async fn ecs_task_queries_tasks() {
    assert_eq!(
        planned_query("cloud=ecs tag_key=a tag_value=b", Network::default()).await,
        "asks provider=aws service=ecs tag_key=a tag_value=b"
    );
}

#[tokio::test]
async fn droplet_without_pool_suggests_tag() {
    let pools = "GET https://api.digitalocean.com/v2/droplets/autoscale";
    let network = super::droplets("[]", 1)
        .with(
            &format!("{pools}?per_page=200"),
            200,
            r#"{"autoscale_pools":[{"id":"p"}]}"#,
        )
        .with(
            &format!("{pools}/p/members?per_page=200"),
            200,
            r#"{"droplets":[{"droplet_id":2}]}"#,
        );
    let error = ask("", &network, &machine("DigitalOcean"))
        .await
        .unwrap_err();
    assert!(
        error
            .to_string()
            .contains("1 is in no autoscale pool; tag the"),
        "{error}"
    );
}

#[tokio::test]
async fn ibm_instance_finds_group_with_instance_identity() {
    let meta = |method, path| format!("{method} http://169.254.169.254/{path}?version=2025-08-26");
    let (host, query) = (
        "eu-de.iaas.cloud.ibm.com",
        "version=2025-08-26&generation=2&limit=100",
    );
    let api = |path| format!("GET https://{host}/v1/{path}?{query}");
    let network = Network::default()
        .with(
            &meta("PUT", "identity/v1/token"),
            200,
            r#"{"access_token":"own"}"#,
        )
        .with(
            &meta("POST", "identity/v1/iam_tokens"),
            200,
            r#"{"access_token":"t0k"}"#,
        )
        .with(
            &meta("GET", "metadata/v1/instance"),
            200,
            r#"{"id":"i-2","zone":{"name":"eu-de-1"}}"#,
        )
        .with(
            &api("instances"),
            200,
            include_str!("../../ibm/testdata/instances_2.json"),
        )
        .with(
            &api("instance_groups"),
            200,
            r#"{"instance_groups":[{"id":"g"}]}"#,
        )
        .with(
            &api("instance_groups/g/memberships"),
            200,
            r#"{"memberships":[{"instance":{"id":"i-2"}}]}"#,
        );
    let files = FakeFiles::default().with("/sys/class/dmi/id/chassis_asset_tag", "ibmcloud");
    assert_eq!(
        contact_list(&ask("", &network, &files).await.unwrap()),
        ["10.0.0.2"]
    );
    assert!(network.requests().pop().unwrap().ends_with("Bearer t0k"));
}

/// A pod of a Deployment that is not ready yet.
fn pod(n: u8, deployment: &str, hash: &str) -> Value {
    let set = format!("{deployment}-{hash}");
    json!({
        "metadata": {
            "name": format!("{set}-{n}"),
            "labels": {"pod-template-hash": hash},
            "ownerReferences": [{"kind": "ReplicaSet", "name": set, "controller": true}],
        },
        "status": {
            "phase": "Running",
            "podIP": format!("10.1.0.{n}"),
            "conditions": [{"type": "Ready", "status": "False"}],
        },
    })
}

#[tokio::test]
async fn pod_finds_unready_pods_of_both_replica_sets() {
    let pods = [
        pod(1, "web", "a"),
        pod(2, "web", "b"),
        pod(3, "web-old", "a"),
    ];
    let list = json!({"metadata": {}, "items": pods}).to_string();
    let api = "GET https://10.0.0.1/api/v1/namespaces/shop/pods";
    let network = Network::default()
        .with(&format!("{api}/web-a-1"), 200, &pods[0].to_string())
        .with(&format!("{api}?limit=500"), 200, &list);
    let account = |name| format!("/var/run/secrets/kubernetes.io/serviceaccount/{name}");
    let files = FakeFiles::default()
        .with(&account("token"), "hush")
        .with(&account("namespace"), "shop")
        .with(&account("ca.crt"), "");
    let io = network.io(
        &files,
        &[
            ("KUBERNETES_SERVICE_HOST", "10.0.0.1"),
            ("HOSTNAME", "web-a-1"),
        ],
    );
    let answer = resolve(&Query::parse("provider=auto").unwrap(), &io).await;
    assert_eq!(contact_list(&answer.unwrap()), ["10.1.0.1", "10.1.0.2"]);
}

#[test]
fn query_without_tag_and_group_is_refused() {
    for name in [
        "digitalocean",
        "exoscale",
        "ibm",
        "os",
        "tencentcloud",
        "upcloud",
    ] {
        assert!(Query::parse(&format!("provider={name}")).is_err(), "{name}");
        assert!(
            Query::parse(&format!("provider={name} group_of=1")).is_ok(),
            "{name}"
        );
    }
}

#[tokio::test]
async fn exoscale_tag_is_searched_in_the_listed_zones() {
    let list = r#"{"instances":[{"id":"i","state":"running","labels":{"a":"b"},"public-ip":"203.0.113.N"}]}"#;
    let zone = |name| format!("GET https://api-{name}.exoscale.com/v2/instance");
    let network = Network::default()
        .with(&format!("{META}/1.0/meta-data/instance-id"), 200, "i")
        .with(&format!("{META}/1.0/meta-data/availability-zone"), 200, "x")
        .with(&zone("x"), 200, &list.replace('N', "1"))
        .with(&zone("y"), 200, &list.replace('N', "2"));
    for (zones, wanted) in [
        ("y", &["203.0.113.1"][..]),
        ("x,y", &["203.0.113.1", "203.0.113.2"]),
    ] {
        let variables = [
            ("EXOSCALE_API_KEY", "k"),
            ("EXOSCALE_API_SECRET", "hush"),
            ("EXOSCALE_ZONE", zones),
        ];
        let query = "provider=auto cloud=exoscale tag_key=a tag_value=b";
        let answer = network.resolve(query, &variables).await.unwrap();
        assert_eq!(contact_list(&answer), wanted);
    }
}
