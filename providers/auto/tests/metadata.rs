//! The metadata service is reached as the cloud's own provider reaches it, and what it reports gets
//! to that provider. All requests go to an in-memory network.

use super::{META, TAG};
use crate::common::machine::testing::Network;
use crate::{FakeFiles, Query, resolve};

/// The machine's id that a lookup learns, if any.
async fn learns(cloud: &str, network: Network, variables: &[(&str, &str)]) -> Option<String> {
    let text = format!("provider=auto cloud={cloud} {TAG}");
    network.resolve(&text, variables).await.unwrap_err();
    let steps = network.notes.steps();
    steps
        .iter()
        .find_map(|step| Some(step.strip_prefix("this machine is ")?.to_owned()))
}

/// An EC2 metadata service that issues no tokens.
fn ec2(url: &str) -> Network {
    Network::default()
        .with(
            &format!("GET {url}/latest/meta-data/instance-id"),
            200,
            "i-1",
        )
        .with(
            &format!("GET {url}/latest/meta-data/placement/region"),
            200,
            "eu-west-1",
        )
        .with(
            &format!("GET {url}/latest/meta-data/tags/instance/role"),
            404,
            "",
        )
}

#[tokio::test]
async fn aws_variables_and_fallbacks_apply() {
    let (v4, v6) = ("http://169.254.169.254", "http://[fd00:ec2::254]");
    let rows = [
        (v4, ("", ""), true),
        (v6, ("", ""), true),
        (
            "http://mock",
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://mock"),
            true,
        ),
        (
            v4,
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "IPv6"),
            false,
        ),
        (v4, ("AWS_EC2_METADATA_V1_DISABLED", "true"), false),
        (v4, ("AWS_EC2_METADATA_DISABLED", "true"), false),
    ];
    for (url, variable, is_read) in rows {
        let id = learns("aws", ec2(url), &[variable]).await;
        assert_eq!(id.is_some(), is_read, "{url} {variable:?}");
    }
}

#[tokio::test]
async fn google_and_azure_variables_move_the_service() {
    let google = Network::default()
        .with("GET http://mock/computeMetadata/v1/instance/id", 200, "7")
        .with(
            "GET http://mock/computeMetadata/v1/project/project-id",
            200,
            "p",
        );
    assert_eq!(
        learns("gce", google, &[("GCE_METADATA_HOST", "mock")])
            .await
            .unwrap(),
        "7"
    );
    let local = r#"{"resourceId":"/7","subscriptionId":"s","resourceGroupName":"g"}"#;
    let azure = Network::default().with(
        "GET http://mock/metadata/instance/compute?api-version=2021-08-01",
        200,
        local,
    );
    let variable = ("AZURE_POD_IDENTITY_AUTHORITY_HOST", "http://mock");
    assert_eq!(learns("azure", azure, &[variable]).await.unwrap(), "/7");
}

#[tokio::test]
async fn cloud_and_endpoint_type_reach_the_provider() {
    let meta = "GET http://100.100.100.200/latest/meta-data";
    let role = r#"{"AccessKeyId":"a","AccessKeySecret":"hush","SecurityToken":"b"}"#;
    let list = "GET https://ecs-vpc.r.aliyuncs.com/?MaxResults=100&RegionId=r&Tag.1.Key=role&Tag.1.Value=server";
    let page = include_str!("../../aliyun/testdata/page_2.json");
    let network = Network::default()
        .with(&format!("{meta}/instance-id"), 200, "i-1")
        .with(&format!("{meta}/region-id"), 200, "r")
        .with(&format!("{meta}/ram/security-credentials/"), 200, "reader")
        .with(
            &format!("{meta}/ram/security-credentials/reader"),
            200,
            role,
        )
        .with(list, 200, page);
    let text = format!("provider=auto cloud=aliyun endpoint_type=private {TAG}");
    assert!(!network.resolve(&text, &[]).await.unwrap().seen.is_empty());
    assert_eq!(
        network.notes.places(),
        ["region r only (that of this machine)"]
    );
}

#[tokio::test]
async fn denied_read_of_local_machine_ends_lookup() {
    let api = "GET https://iaas.r.oraclecloud.com/20160918";
    let machine = |id| {
        format!(
            r#"{{"id":"{id}","lifecycleState":"RUNNING","freeformTags":{{"oci:compute:instancepool":"{id}"}}}}"#
        )
    };
    let card =
        |id| format!(r#"{{"instanceId":"{id}","vnicId":"{id}","lifecycleState":"ATTACHED"}}"#);
    let network = Network::default()
        .with(
            &format!("{META}/opc/v2/instance/"),
            200,
            r#"{"id":"own","canonicalRegionName":"r","compartmentId":"c"}"#,
        )
        .with(
            &format!("{api}/instances?compartmentId=c&limit=100"),
            200,
            &format!("[{},{}]", machine("own"), machine("other")),
        )
        .with(
            &format!("{api}/vnicAttachments?compartmentId=c&limit=100"),
            200,
            &format!("[{},{}]", card("own"), card("other")),
        )
        .with(&format!("{api}/vnics/own"), 403, "{}");
    let files = FakeFiles::default()
        .with(
            "/.oci/config",
            "[DEFAULT]\nuser=u\nfingerprint=f\ntenancy=t\nkey_file=/key\n",
        )
        .with("/key", include_str!("../../oci/testdata/key.pem"));
    let error = super::ask("cloud=oci", &network, &files).await.unwrap_err();
    assert!(
        error.to_string().contains("GetVnic: not permitted"),
        "{error}"
    );
    assert!(!network.requests().concat().contains("vnics/other"));
}

#[cfg(feature = "aws")]
#[tokio::test]
async fn ecs_task_searches_its_own_cluster_and_service() {
    let local =
        r#"{"Cluster":"prod","ServiceName":"q","TaskARN":"arn:aws:ecs:eu-west-1:1:task/prod/1"}"#;
    let tasks = r#"{"taskArns":["t"],"tasks":[{"taskArn":"arn:aws:ecs:eu-west-1:1:task/prod/1","desiredStatus":"RUNNING",
        "attachments":[{"details":[{"name":"privateIPv4Address","value":"10.0.0.1"}]}]}]}"#;
    let variables = [
        ("ECS_CONTAINER_METADATA_URI_V4", "http://mock/v4"),
        ("AWS_ACCESS_KEY_ID", "id"),
        ("AWS_SECRET_ACCESS_KEY", "hush"),
    ];
    for (keys, rest, count) in [
        ("", "ecs_service=q service=ecs", 1),
        (TAG, "service=ecs tag_key=role tag_value=server", 0),
    ] {
        let network = Network::default()
            .with("GET http://mock/v4/task", 200, local)
            .with("POST https://ecs.eu-west-1.amazonaws.com/", 200, tasks);
        let answer = network
            .resolve(&format!("provider=auto {keys}"), &variables)
            .await;
        assert_eq!(answer.unwrap().contacts.len(), count);
        assert_eq!(
            network.notes.steps().pop().unwrap(),
            format!("asks provider=aws ecs_cluster=prod {rest}")
        );
    }
}

#[tokio::test]
async fn host_network_pod_suggests_pod_name_variable() {
    let network = Network::default().with(
        "GET https://10.0.0.1/api/v1/namespaces/a/pods/node",
        404,
        "{}",
    );
    let account = |name| format!("/var/run/secrets/kubernetes.io/serviceaccount/{name}");
    let files = FakeFiles::default()
        .with(&account("token"), "hush")
        .with(&account("namespace"), "a")
        .with(&account("ca.crt"), "");
    let io = network.io(
        &files,
        &[
            ("KUBERNETES_SERVICE_HOST", "10.0.0.1"),
            ("HOSTNAME", "node"),
        ],
    );
    let error = resolve(&Query::parse("provider=auto").unwrap(), &io)
        .await
        .unwrap_err();
    assert!(error.to_string().contains("set POD_NAME"), "{error}");
}
