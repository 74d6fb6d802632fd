//! Pods: which are used, their addresses, names and ports, and pages.

use serde_json::json;

use super::super::keys::Wanted;
use super::super::pods::Pod;
use super::{FIRST, PODS_1, PODS_2, QUERY, SECOND, contact_list, dropped, fate, get};
use crate::tests::mock::{BadResponse, MockServer};
use crate::{Answer, Instance, Kind, Query};

const EXPIRED: &str = include_str!("../testdata/expired.json");
const FORBIDDEN: &str = include_str!("../testdata/forbidden.json");
const NONE: &str =
    r#"{"kind":"PodList","apiVersion":"v1","metadata":{"resourceVersion":"1"},"items":[]}"#;

async fn two_pages(more: &str) -> Answer {
    let mock = MockServer::expecting([get(FIRST).json(PODS_1), get(SECOND).json(PODS_2)]).await;
    let answer = mock.resolve(&format!("{QUERY} {more}")).await.unwrap();
    mock.finish();
    answer
}

#[tokio::test]
async fn ready_pods_give_first_address_and_port() {
    let answer = two_pages("").await;
    assert_eq!(contact_list(&answer), ["10.244.1.5", "10.244.2.9:8301"]);
    assert!(answer.is_complete());
    let first = &answer.contacts[0];
    assert_eq!(first.instance.as_deref(), Some("consul/consul-0"));
    assert_eq!(first.zone.as_deref(), Some("eu-1a"));
    assert_eq!(first.tags["app"], "consul");
    assert_eq!(fate(&answer, "consul-1"), dropped("is not ready"));
}

#[tokio::test]
async fn pending_and_deleted_pods_are_dropped() {
    let answer = two_pages("include_not_ready=true").await;
    assert_eq!(
        contact_list(&answer),
        ["10.244.1.5", "10.244.2.7", "10.244.2.9:8301"]
    );
    assert_eq!(fate(&answer, "consul-2"), dropped("is Pending"));
    assert_eq!(fate(&answer, "consul-3"), dropped("is being deleted"));
}

#[test]
fn pod_is_starting_until_it_is_ready_or_has_ended() {
    let deleted = |kind| json!({"deletionTimestamp": "now", "ownerReferences": [{"kind": kind, "name": "a"}]});
    let left_out = json!({"annotations": {"quorate/auto-join": "false"}});
    for (mut metadata, phase, ready, is_starting) in [
        (json!({}), "Pending", "False", true),
        (json!({}), "Running", "False", true),
        (json!({}), "Unknown", "False", true),
        (json!({}), "Running", "True", false),
        (json!({}), "Failed", "False", false),
        (json!({}), "Succeeded", "False", false),
        (deleted("StatefulSet"), "Running", "True", true),
        (deleted("ReplicaSet"), "Running", "True", true),
        (deleted("ReplicaSet"), "Pending", "False", false),
        (left_out, "Pending", "False", false),
    ] {
        metadata["name"] = "a-0".into();
        let status = json!({"phase": phase, "conditions": [{"type": "Ready", "status": ready}]});
        let text = json!({"metadata": metadata, "status": status});
        let pod: Pod = serde_json::from_value(text.clone()).unwrap();
        assert_eq!(pod.why_starting().is_some(), is_starting, "{text}");
    }
}

#[tokio::test]
async fn policy_chooses_the_other_family_and_the_port() {
    let answer = two_pages("addr=private_v6 port_name=serflan").await;
    assert_eq!(contact_list(&answer), ["[fd00:10:244:1::5]:8301"]);
    let answer = two_pages("network=10.244.1.0/24 port=7").await;
    assert_eq!(contact_list(&answer), ["10.244.1.5:7"]);
}

#[tokio::test]
async fn host_network_uses_node_address_and_port() {
    let answer = two_pages("host_network=true port_name=serflan").await;
    assert_eq!(
        contact_list(&answer),
        ["172.18.0.2:18301", "172.18.0.4:18301"]
    );
    let answer = two_pages("host_network=true port_name=http").await;
    assert_eq!(contact_list(&answer), ["172.18.0.4:18301"]);
    assert_eq!(fate(&answer, "consul-0"), dropped("has no port `http`"));
}

#[tokio::test]
async fn hostname_key_drops_pod_without_name() {
    let answer = two_pages("hostname=true").await;
    assert_eq!(
        contact_list(&answer),
        ["consul-0.consul-headless.consul.svc.cluster.local."]
    );
    assert_eq!(fate(&answer, "consul-4"), dropped("has no address"));
    assert!(answer.is_complete());
}

#[tokio::test]
async fn expired_list_restarts_once() {
    let first_of_before = PODS_1.replace("10.244.1.5", "10.244.9.9");
    let exchanges = [
        get(FIRST).json(&first_of_before),
        get(SECOND).status(410).json(EXPIRED),
        get(FIRST).json(PODS_1),
        get(SECOND).json(PODS_2),
    ];
    let mock = MockServer::expecting(exchanges).await;
    let answer = mock.resolve(QUERY).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.244.1.5", "10.244.2.9:8301"]);
    mock.finish();
}

#[tokio::test]
async fn list_expiring_twice_is_partial() {
    let twice = || {
        [
            get(FIRST).json(PODS_1),
            get(SECOND).status(410).json(EXPIRED),
        ]
    };
    let mock = MockServer::expecting(twice().into_iter().chain(twice())).await;
    let answer = mock.resolve(QUERY).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.244.1.5"]);
    assert_eq!(answer.gaps[0].error.kind(), Kind::Unavailable);
    mock.finish();
    let mock = MockServer::expecting([get(FIRST).status(410).json(EXPIRED)]).await;
    assert_eq!(mock.resolve(QUERY).await.unwrap_err().kind(), Kind::Answer);
    mock.finish();
}

#[tokio::test]
async fn repeated_continue_token_is_error() {
    let mock = MockServer::expecting([get(FIRST).json(PODS_1), get(SECOND).json(PODS_1)]).await;
    assert_eq!(mock.resolve(QUERY).await.unwrap_err().kind(), Kind::Answer);
    mock.finish();
}

#[tokio::test(start_paused = true)]
async fn hung_page_gives_partial_result() {
    let hanging = std::iter::repeat_with(|| get(SECOND).bad_response(BadResponse::Hang)).take(6);
    let mock = MockServer::expecting(std::iter::once(get(FIRST).json(PODS_1)).chain(hanging)).await;
    let answer = mock.resolve(QUERY).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.244.1.5"]);
    assert_eq!(answer.gaps[0].error.kind(), Kind::Timeout);
}

#[tokio::test]
async fn throttled_page_is_retried_after_delay() {
    let busy = r#"{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Failure","message":"Too many requests, please try again later.","reason":"TooManyRequests","code":429}"#;
    let throttled = get(SECOND).status(429).reply_header("retry-after", "2");
    let exchanges = [
        get(FIRST).json(PODS_1),
        throttled.json(busy),
        get(SECOND).json(PODS_2),
    ];
    let mock = MockServer::expecting(exchanges).await;
    assert_eq!(mock.resolve(QUERY).await.unwrap().contacts.len(), 2);
    assert!(mock.waited().as_secs() >= 2, "{:?}", mock.waited());
    mock.finish();
}

#[tokio::test]
async fn denied_error_includes_vendor_message() {
    let mock = MockServer::expecting([get(FIRST).status(403).json(FORBIDDEN)]).await;
    let error = mock.resolve(QUERY).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Denied);
    assert!(
        error.to_string().contains("cannot list resource \"pods\""),
        "{error}"
    );
    mock.finish();
}

#[tokio::test]
async fn namespaces_and_selectors_go_into_the_request() {
    let exchanges = [
        get("/api/v1/namespaces/default/pods?limit=500&fieldSelector=spec.nodeName%3Da").json(NONE),
        // Older servers write an empty list like this.
        get("/api/v1/pods?limit=500").json(&NONE.replace("[]", "null")),
    ];
    let mock = MockServer::expecting(exchanges).await;
    for more in ["field_selector=\"spec.nodeName=a\"", "namespace=*"] {
        let answer = mock
            .resolve(&format!("provider=k8s token=hush {more}"))
            .await;
        let answer = answer.unwrap();
        assert!(answer.contacts.is_empty() && answer.is_complete(), "{more}");
    }
    mock.finish();
}

/// A pod with the ports from go-discover's own tests.
fn pod(annotation: Option<&str>, more: &str) -> Instance {
    let annotations = annotation.map(|text| json!({"consul.hashicorp.com/auto-join-port": text}));
    let pod = json!({
        "metadata": {"name": "a", "annotations": annotations},
        "spec": {"containers": [
            {"ports": [
                {"name": "my-port", "hostPort": 1234, "containerPort": 8500},
                {"name": "http", "hostPort": 80, "containerPort": 8080},
                {"name": "inner", "hostPort": 0, "containerPort": 9000},
            ]},
            {"ports": [{"name": "inner", "hostPort": 9001, "containerPort": 9002}]},
            {"ports": null},
        ]},
        "status": {"phase": "Running", "podIP": "1.2.3.4", "hostIP": "2.3.4.5"},
    });
    let query = Query::parse(&format!("provider=k8s {more}")).unwrap();
    let pod: Pod = serde_json::from_value(pod).unwrap();
    pod.instance(&Wanted::from_query(&query))
}

#[test]
fn port_annotation_is_name_or_number() {
    let rows = [
        (None, "", Some(None)),
        (Some("my-port"), "", Some(Some(8500))),
        (Some("http"), "host_network=true", Some(Some(80))),
        (Some("inner"), "host_network=true", Some(Some(9001))),
        (Some("4600"), "", Some(Some(4600))),
        (Some("4600"), "host_network=true", Some(Some(4600))),
        (Some("0x1F90"), "", Some(Some(8080))),
        (Some("0o17620"), "", Some(Some(8080))),
        (Some("017620"), "", Some(Some(8080))),
        (Some("8_080"), "", Some(Some(8080))),
        (Some("-1"), "", None),
        (Some("+1"), "", None),
        (Some("0"), "", None),
        (Some("70000"), "", None),
        (Some("99999999999"), "", None),
        (Some("nobody"), "", None),
        (Some("nobody"), "port=8301", Some(None)),
        (Some("4600"), "port_name=http", Some(Some(4600))),
        (None, "port_name=http", Some(Some(8080))),
        (None, "port_name=nobody", None),
    ];
    for (annotation, more, port) in rows {
        let actual = pod(annotation, more);
        assert_eq!(
            actual.dropped.is_none(),
            port.is_some(),
            "{annotation:?} {more}"
        );
        assert_eq!(actual.port, port.flatten(), "{annotation:?} {more}");
    }
}

#[test]
fn pod_with_only_name_parses() {
    let query = Query::parse("provider=k8s").unwrap();
    for text in [
        r#"{"metadata":{"name":"a"}}"#,
        r#"{"metadata":{"name":"a","labels":null},"spec":null,"status":{"conditions":null,"podIPs":null}}"#,
        r#"{"metadata":{"name":"a"},"spec":{"containers":null},"status":{"phase":"Running","podIP":"","podIPs":[{}]}}"#,
    ] {
        let pod: Pod = serde_json::from_str(text).unwrap();
        let actual = pod.instance(&Wanted::from_query(&query));
        assert!(actual.addresses.is_empty(), "{text}");
    }
}
