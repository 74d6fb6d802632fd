//! Recorded replies in the format of the vendor's documentation.

use std::time::Duration;

use crate::common::machine::testing::Network;
use crate::tests::mock::{
    Exchange, MockServer, Treated, assert_states, contact_list, dropped, fate, parts,
};
use crate::{FakeFiles, Kind, Query, resolve};

const QUERY: &str =
    "provider=vsphere category_name=role tag_name=server user=u password=hush timeout=20s";

const VMS: &str = r#"[
    {"vm": "vm-1", "name": "server-1", "power_state": "POWERED_ON", "cpu_count": 2, "memory_size_MiB": 4096},
    {"vm": "vm-2", "name": "server-off", "power_state": "POWERED_OFF", "cpu_count": 2, "memory_size_MiB": 4096}
]"#;

const INTERFACES: &str = r#"[
    {"mac_address": "00:50:56:aa:00:01", "nic": "4000", "ip": {"ip_addresses": [
        {"ip_address": "10.20.0.5", "prefix_length": 24, "state": "PREFERRED"},
        {"ip_address": "fe80::250:56ff:feaa:1", "prefix_length": 64, "state": "PREFERRED"}]}},
    {"mac_address": "02:42:aa:00:00:01", "ip": {"ip_addresses": [
        {"ip_address": "172.17.0.1", "prefix_length": 16, "state": "PREFERRED"}]}},
    {"nic": "4001"}
]"#;

fn with_session(take: Exchange) -> Exchange {
    take.header("vmware-api-session-id", "s3ss")
}

fn get(target: &str, json: &str) -> Exchange {
    with_session(Exchange::get(target)).json(json)
}

fn post(target: &str, body: &str, json: &str) -> Exchange {
    with_session(Exchange::post(target)).body(body).json(json)
}

/// All requests before those about the guests.
fn before(attached: &str) -> Vec<Exchange> {
    let login = Exchange::post("/api/session").header("authorization", "Basic dTpodXNo");
    vec![
        login.status(201).json("\"s3ss\""),
        get("/api/cis/tagging/category", r#"["urn:a:1"]"#),
        get(
            "/api/cis/tagging/category/urn%3Aa%3A1",
            r#"{"id":"urn:a:1","name":"role"}"#,
        ),
        post(
            "/api/cis/tagging/tag?action=list-tags-for-category",
            r#"{"category_id":"urn:a:1"}"#,
            r#"["urn:t:1"]"#,
        ),
        get(
            "/api/cis/tagging/tag/urn%3At%3A1",
            r#"{"id":"urn:t:1","name":"server"}"#,
        ),
        post(
            "/api/cis/tagging/tag-association?action=list-attached-objects-on-tags",
            r#"{"tag_ids":["urn:t:1"]}"#,
            attached,
        ),
    ]
}

fn logout() -> Exchange {
    with_session(Exchange::new("DELETE", "/api/session")).status(204)
}

#[tokio::test]
async fn tagged_running_machines_give_nic_addresses() {
    let attached = r#"[{"tag_id":"urn:t:1","object_ids":[{"id":"vm-1","type":"VirtualMachine"},{"id":"host-9","type":"HostSystem"},{"id":"vm-2","type":"VirtualMachine"},{"id":"vm-3","type":"VirtualMachine"}]}]"#;
    let mut exchanges = before(attached);
    exchanges.push(get("/api/vcenter/vm?vms=vm-1&vms=vm-2&vms=vm-3", VMS));
    exchanges.push(get(
        "/api/vcenter/vm/vm-1/guest/networking/interfaces",
        INTERFACES,
    ));
    exchanges.push(logout());
    let mock = MockServer::expecting(exchanges).await;
    let answer = mock.resolve(QUERY).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.20.0.5"]);
    assert_eq!(fate(&answer, "server-off"), dropped("is POWERED_OFF"));
    assert_eq!(parts(&answer), ["machine vm-3"]);
    mock.finish();
}

#[tokio::test]
async fn guest_without_tools_is_not_retried() {
    let attached = r#"[{"tag_id":"urn:t:1","object_ids":[{"id":"vm-1","type":"VirtualMachine"}]}]"#;
    let silent = r#"{"error_type":"SERVICE_UNAVAILABLE","messages":[{"default_message":"VMware Tools is not running"}]}"#;
    let mut exchanges = before(attached);
    exchanges.push(get("/api/vcenter/vm?vms=vm-1", VMS));
    exchanges.push(get("/api/vcenter/vm/vm-1/guest/networking/interfaces", silent).status(503));
    exchanges.push(logout());
    let mock = MockServer::expecting(exchanges).await;
    let outcome = mock.resolve(QUERY).await;
    assert!(outcome.is_err() || outcome.is_ok_and(|answer| answer.contacts.is_empty()));
    assert!(mock.waited().is_zero());
    mock.finish();
}

#[tokio::test]
async fn unknown_tag_is_error_and_closes_session() {
    let mut exchanges = before("[]");
    exchanges.truncate(4);
    exchanges.push(get(
        "/api/cis/tagging/tag/urn%3At%3A1",
        r#"{"name":"other"}"#,
    ));
    exchanges.push(logout());
    let mock = MockServer::expecting(exchanges).await;
    let error = mock.resolve(QUERY).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Answer, "{error}");
    mock.finish();
}

#[test]
fn insecure_and_invalid_keys_are_rejected() {
    let parse = |keys: &str| Query::parse(&format!("{QUERY} {keys}"));
    assert!(parse("insecure_ssl=false").is_ok());
    assert!(parse("insecure_ssl=true").is_err());
    assert!(Query::parse(&QUERY.replace("20s", "20")).is_err());
}

#[tokio::test]
async fn longest_timeout_does_not_overflow() {
    assert!(Query::parse(&QUERY.replace("20s", "18446744074s host=vc.test")).is_err());
    let network = Network::default().with("POST https://vc.test/api/session", 401, "{}");
    let io = network.io(&FakeFiles::default(), &[]);
    io.clock().sleep(Duration::from_hours(1)).await;
    let text = QUERY.replace("20s", "18446744073s host=vc.test");
    let error = resolve(&Query::parse(&text).unwrap(), &io)
        .await
        .unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials, "{error}");
}

/// `Vcenter.Vm.Power.State` in the Automation API.
#[test]
fn every_state_of_the_vendor_is_mapped() {
    assert_states(
        &super::reply::STATES,
        &[
            (Treated::Joined, "POWERED_ON"),
            (Treated::Stopped, "POWERED_OFF, SUSPENDED"),
        ],
    );
}
