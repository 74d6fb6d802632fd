//! `EndpointSlices`: merging of slices and address families, and conditions.

use super::get;
use crate::tests::mock::{MockServer, contact_list, dropped, fate};
use crate::{Answer, Fate};

const SLICES_1: &str = include_str!("../testdata/slices_1.json");
const SLICES_2: &str = include_str!("../testdata/slices_2.json");

const QUERY: &str =
    "provider=k8s source=endpointslice service=consul-headless namespace=consul token=hush";
const FIRST: &str = "/apis/discovery.k8s.io/v1/namespaces/consul/endpointslices?limit=500&labelSelector=kubernetes.io%2Fservice-name%3Dconsul-headless";

async fn two_pages(more: &str) -> Answer {
    let second = format!("{FIRST}&continue=MORE");
    let mock =
        MockServer::expecting([get(FIRST).json(SLICES_1), get(&second).json(SLICES_2)]).await;
    let answer = mock.resolve(&format!("{QUERY} {more}")).await.unwrap();
    mock.finish();
    answer
}

#[tokio::test]
async fn pod_in_several_slices_and_families_is_one_contact() {
    let answer = two_pages("").await;
    assert_eq!(contact_list(&answer), ["10.244.1.5", "10.244.2.9"]);
    assert_eq!(answer.seen.len(), 4);
    assert!(answer.is_complete());
    let first = &answer.contacts[0];
    assert_eq!(first.instance.as_deref(), Some("consul/consul-0"));
    assert_eq!(first.zone.as_deref(), Some("eu-1a"));
    let answer = two_pages("addr=private_v6,private_v4").await;
    assert_eq!(contact_list(&answer), ["10.244.2.9", "fd00:10:244:1::5"]);
}

#[tokio::test]
async fn terminating_endpoint_is_dropped_and_unready_is_optional() {
    let answer = two_pages("include_not_ready=true").await;
    assert_eq!(
        contact_list(&answer),
        ["10.244.1.5", "10.244.2.7", "10.244.2.9"]
    );
    assert_eq!(fate(&answer, "consul-3"), dropped("is terminating"));
    let answer = two_pages("").await;
    assert_eq!(fate(&answer, "consul-1"), dropped("is not ready"));
}

#[tokio::test]
async fn port_name_selects_slice_port() {
    let answer = two_pages("port_name=serflan").await;
    assert_eq!(
        contact_list(&answer),
        ["10.244.1.5:8301", "10.244.2.9:8301"]
    );
    let answer = two_pages("port_name=grpc").await;
    assert_eq!(fate(&answer, "consul-0"), dropped("has no port `grpc`"));
}

#[tokio::test]
async fn hostname_key_returns_names() {
    let answer = two_pages("hostname=true include_not_ready=true").await;
    assert_eq!(
        contact_list(&answer),
        [
            "consul-0.consul-headless.consul.svc.cluster.local.",
            "consul-1.consul-headless.consul.svc.cluster.local.",
        ]
    );
    assert_eq!(fate(&answer, "consul-4"), dropped("has no address"));
}

#[tokio::test]
async fn fqdn_endpoints_stay_names_and_invalid_ones_are_dropped() {
    let list = r#"{"kind":"EndpointSliceList","apiVersion":"discovery.k8s.io/v1","metadata":{},"items":[
        {"metadata":{"name":"a","namespace":"consul"},"addressType":"FQDN","ports":[],
         "endpoints":[{"addresses":["db.example.org."]},{"addresses":["no name"]},{"addresses":null}]}]}"#;
    let mock = MockServer::expecting([get(FIRST).json(list)]).await;
    let answer = mock.resolve(QUERY).await.unwrap();
    assert_eq!(contact_list(&answer), ["db.example.org."]);
    let fates: Vec<Fate> = answer.seen.into_iter().map(|(_, fate)| fate).collect();
    assert_eq!(
        fates[1..],
        [dropped("has no address"), dropped("has no address")]
    );
    mock.finish();
}

#[tokio::test]
async fn label_selector_extends_service_selector() {
    let none = r#"{"kind":"EndpointSliceList","apiVersion":"discovery.k8s.io/v1","metadata":{"resourceVersion":"1"},"items":[]}"#;
    let target = format!("{FIRST}%2Ca%3Db");
    let mock = MockServer::expecting([get(&target).json(none)]).await;
    let answer = mock
        .resolve(&format!("{QUERY} label_selector=\"a=b\""))
        .await;
    assert!(answer.unwrap().contacts.is_empty());
    mock.finish();
}
