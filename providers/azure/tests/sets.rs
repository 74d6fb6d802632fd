//! Scale sets: uniform, flexible, and in one of several subscriptions.

use std::time::Duration;

use super::{LOGIN, NONE, SUBSCRIPTION, azure, contact_list, get, parts, token};
use crate::tests::mock::{BadResponse, Exchange, dropped, fate, gaps};
use crate::{Kind, Query, resolve};

fn query(more: &str) -> String {
    format!("provider=azure resource_group=prod vm_scale_set=agents {LOGIN} {more}")
}

fn below(subscription: &str) -> String {
    format!("/subscriptions/{subscription}/resourceGroups/prod/providers")
}

fn set_of(subscription: &str, rest: &str) -> Exchange {
    let below = below(subscription);
    get(&format!(
        "{below}/Microsoft.Compute/virtualMachineScaleSets/agents{rest}"
    ))
}

fn set(mode: &str) -> Exchange {
    let json = format!(r#"{{"name":"agents","location":"westeurope","properties":{{{mode}}}}}"#);
    set_of(SUBSCRIPTION, "?api-version=2024-07-01").json(&json)
}

const UNIFORM_VM: &str = "/subscriptions/s/resourceGroups/prod/providers/Microsoft.Compute/virtualMachineScaleSets/agents/virtualMachines";

fn uniform_nic(n: u8, config: &str) -> String {
    format!(
        r#"{{"name":"nic","id":"{UNIFORM_VM}/{n}/networkInterfaces/nic","properties":{{"primary":true,
        "virtualMachine":{{"id":"{UNIFORM_VM}/{n}"}},
        "ipConfigurations":[{{"id":"{config}","properties":{{"privateIPAddress":"10.2.0.{n}","primary":true}}}}]}}}}"#
    )
}

fn uniform_machine(n: u8, state: &str) -> String {
    format!(
        r#"{{"id":"{UNIFORM_VM}/{n}","name":"agents_{n}","instanceId":"{n}","location":"westeurope","zones":["2"],
        "tags":{{"role":"server"}},"properties":{{"instanceView":{{"statuses":[{{"code":"PowerState/{state}"}}]}}}}}}"#
    )
}

fn uniform_exchanges() -> [Exchange; 2] {
    let list = format!(
        r#"{{"value":[{},{}]}}"#,
        uniform_nic(1, "/c1"),
        uniform_nic(2, "/c2")
    );
    let vms = format!(
        r#"{{"value":[{},{}]}}"#,
        uniform_machine(1, "running"),
        uniform_machine(2, "deallocated")
    );
    let machines = "/virtualMachines?api-version=2024-07-01&%24expand=instanceView";
    [
        uniform_nics(SUBSCRIPTION).json(&list),
        set_of(SUBSCRIPTION, machines).json(&vms),
    ]
}

fn uniform_nics(subscription: &str) -> Exchange {
    set_of(subscription, "/networkInterfaces?api-version=2018-10-01")
}

fn flexible_machines(subscription: &str) -> Exchange {
    let compute = format!("{}/Microsoft.Compute", below(subscription));
    let filter =
        format!("'virtualMachineScaleSet/id' eq '{compute}/virtualMachineScaleSets/agents'");
    let mut url = reqwest::Url::parse("http://h").unwrap();
    url.query_pairs_mut()
        .append_pair("api-version", "2024-07-01")
        .append_pair("$filter", &filter)
        .append_pair("$expand", "instanceView");
    get(&format!(
        "{compute}/virtualMachines?{}",
        url.query().unwrap()
    ))
}

fn not_found(of: Exchange, code: &str) -> Exchange {
    of.status(404).json(&format!(
        r#"{{"error":{{"code":"{code}","message":"It was not found."}}}}"#
    ))
}

#[tokio::test]
async fn uniform_set_lists_running_machines() {
    let mock = azure(uniform_exchanges()).await;
    let query = query(&format!("subscription_id={SUBSCRIPTION}"));
    let answer = mock.resolve(&query).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.2.0.1"]);
    assert_eq!(answer.contacts[0].name.as_deref(), Some("agents_1"));
    assert_eq!(answer.contacts[0].zone.as_deref(), Some("westeurope-2"));
    assert_eq!(answer.contacts[0].tags["role"], "server");
    assert_eq!(answer.seen[1].0.dropped.as_deref(), Some("is deallocated"));
    mock.finish();
}

#[tokio::test]
async fn tag_finds_members_of_a_uniform_set_if_permitted() {
    let set = |name, role| {
        let id = format!(
            "{}/Microsoft.Compute/virtualMachineScaleSets/{name}",
            below(SUBSCRIPTION)
        );
        serde_json::json!({"id": id, "tags": {"Role": role}})
    };
    let list = serde_json::json!({"value": [set("clients", "client"), set("agents", "server")]});
    let sets =
        get(&format!("/subscriptions/{SUBSCRIPTION}{}", super::SETS)).json(&list.to_string());
    let lists = |sets| [super::nics().json(NONE), super::machines().json(NONE), sets].into_iter();
    let mock = azure(lists(sets.clone()).chain(uniform_exchanges())).await;
    let answer = mock.resolve(&super::query("")).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.2.0.1"]);
    assert!(answer.is_complete());
    mock.finish();

    let mock = azure(lists(denied(sets))).await;
    let answer = mock.resolve(&super::query("")).await.unwrap();
    let reason = answer.why_empty(&mock.notes).unwrap();
    assert!(
        reason.contains("without its scale sets (not permitted)"),
        "{reason}"
    );
}

#[tokio::test]
async fn uniform_set_lists_its_public_addresses() {
    let public =
        r#"{"value":[{"properties":{"ipAddress":"198.51.100.1","ipConfiguration":{"id":"/C1"}}}]}"#;
    let list = set_of(SUBSCRIPTION, "/publicipaddresses?api-version=2018-10-01").json(public);
    let mock = azure(uniform_exchanges().into_iter().chain([list])).await;
    let query = query(&format!("subscription_id={SUBSCRIPTION} addr=public_v4"));
    assert_eq!(
        contact_list(&mock.resolve(&query).await.unwrap()),
        ["198.51.100.1"]
    );
    mock.finish();
}

#[tokio::test]
async fn flexible_set_lists_only_its_members() {
    let below = below(SUBSCRIPTION);
    let set_id = format!("{below}/Microsoft.Compute/virtualMachineScaleSets/agents");
    let vm = |n: u8, set: &str| {
        format!(
            r#"{{"id":"{below}/Microsoft.Compute/virtualMachines/agents_{n}","name":"agents_{n}","location":"westeurope",
            "properties":{{"virtualMachineScaleSet":{{"id":"{set}"}},"instanceView":{{"statuses":[{{"code":"PowerState/running"}}]}}}}}}"#
        )
    };
    let nic = |n: u8| {
        format!(
            r#"{{"id":"/nic{n}","properties":{{"primary":true,"virtualMachine":{{"id":"{below}/Microsoft.Compute/virtualMachines/AGENTS_{n}"}},
            "ipConfigurations":[{{"properties":{{"privateIPAddress":"10.3.0.{n}"}}}}]}}}}"#
        )
    };
    let mock = azure([
        not_found(uniform_nics(SUBSCRIPTION), "ParentResourceNotFound"),
        flexible_machines(SUBSCRIPTION).json(&format!(
            r#"{{"value":[{},{}]}}"#,
            vm(1, &set_id.to_uppercase()),
            vm(2, "/subscriptions/s/another")
        )),
        get(&format!(
            "{below}/Microsoft.Network/networkInterfaces?api-version=2024-03-01"
        ))
        .json(&format!(
            r#"{{"value":[{},{},{}]}}"#,
            nic(1),
            nic(2),
            nic(3)
        )),
    ])
    .await;
    let query = query(&format!("subscription_id={SUBSCRIPTION}"));
    let answer = mock.resolve(&query).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.3.0.1"]);
    assert_eq!(
        answer.seen.len(),
        1,
        "the group's other machines are none of ours"
    );
    mock.finish();
}

#[tokio::test]
async fn member_without_interface_is_dropped() {
    let [nics, machines] = uniform_exchanges();
    let one = format!(r#"{{"value":[{}]}}"#, uniform_nic(2, "/c2"));
    let mock = azure([nics.json(&one), machines]).await;
    let answer = mock
        .resolve(&query(&format!("subscription_id={SUBSCRIPTION}")))
        .await
        .unwrap();
    assert!(answer.is_complete() && answer.contacts.is_empty());
    assert_eq!(fate(&answer, "agents_1"), dropped("has no address"));
    mock.finish();
}

#[tokio::test]
async fn set_without_mode_is_uniform() {
    let mock = azure([
        uniform_nics(SUBSCRIPTION).json(NONE),
        flexible_machines(SUBSCRIPTION).json(NONE),
        set(""),
        set_of(
            SUBSCRIPTION,
            "/virtualMachines?api-version=2024-07-01&%24expand=instanceView",
        )
        .json(NONE),
    ])
    .await;
    let query = query(&format!("subscription_id={SUBSCRIPTION}"));
    let answer = mock.resolve(&query).await.unwrap();
    assert!(answer.contacts.is_empty() && answer.is_complete());
    mock.finish();
}

/// The requests of a lookup in an empty flexible set, with or without the read of the set itself.
fn empty_flexible(read: Option<Exchange>) -> Vec<Exchange> {
    let below = below(SUBSCRIPTION);
    let nics = format!("{below}/Microsoft.Network/networkInterfaces?api-version=2024-03-01");
    let mut exchanges = vec![
        not_found(uniform_nics(SUBSCRIPTION), "ParentResourceNotFound"),
        flexible_machines(SUBSCRIPTION).json(NONE),
    ];
    exchanges.extend(read);
    exchanges.push(get(&nics).json(NONE));
    exchanges
}

const FLEXIBLE: &str = r#""orchestrationMode":"Flexible""#;

#[tokio::test]
async fn empty_set_is_read_once_in_ten_minutes() {
    let reads = [Some(set(FLEXIBLE)), None, None, Some(set(FLEXIBLE))];
    let lookups = reads.map(empty_flexible).join(&token("of-login"));
    let mock = azure(lookups).await;
    let keys = format!("subscription_id={SUBSCRIPTION} endpoint={}", mock.url());
    let (query, io) = (Query::parse(&query(&keys)).unwrap(), mock.io());
    for seconds in [0, 3, 596, 1] {
        // The clock is a fake, which only moves on.
        io.clock().sleep(Duration::from_secs(seconds)).await;
        let answer = resolve(&query, &io).await.unwrap();
        assert!(answer.is_complete() && answer.contacts.is_empty());
    }
    mock.finish();
}

#[tokio::test]
async fn remembered_mode_hides_neither_a_new_set_nor_a_refusal() {
    let refused = [
        uniform_nics(SUBSCRIPTION),
        flexible_machines(SUBSCRIPTION),
        set(""),
    ];
    let lookups = [
        empty_flexible(Some(set(FLEXIBLE))),
        uniform_exchanges().into(),
        refused.map(denied).into(),
    ];
    let mock = azure(lookups.join(&token("of-login"))).await;
    let keys = format!("subscription_id={SUBSCRIPTION} endpoint={}", mock.url());
    let (query, io) = (Query::parse(&query(&keys)).unwrap(), mock.io());
    assert!(resolve(&query, &io).await.unwrap().contacts.is_empty());
    assert_eq!(
        contact_list(&resolve(&query, &io).await.unwrap()),
        ["10.2.0.1"]
    );
    assert_eq!(resolve(&query, &io).await.unwrap_err().kind(), Kind::Denied);
    mock.finish();
}

#[tokio::test]
async fn empty_set_is_not_read_if_the_list_of_sets_has_its_mode() {
    let id = format!(
        "{}/Microsoft.Compute/virtualMachineScaleSets/agents",
        below(SUBSCRIPTION)
    );
    let list = serde_json::json!({"value": [
        {"id": id, "tags": {"role": "server"}, "properties": {"orchestrationMode": "Flexible"}},
    ]});
    let nics = format!(
        "{}/Microsoft.Network/networkInterfaces?api-version=2024-03-01",
        below(SUBSCRIPTION)
    );
    let mock = azure([
        super::nics().json(NONE),
        super::machines().json(NONE),
        get(&format!("/subscriptions/{SUBSCRIPTION}{}", super::SETS)).json(&list.to_string()),
        flexible_machines(SUBSCRIPTION).json(NONE),
        get(&nics).json(NONE),
    ])
    .await;
    assert!(mock.resolve(&super::query("")).await.unwrap().is_complete());
    mock.finish();
}

#[tokio::test]
async fn throttling_is_not_hidden_by_the_list_of_the_other_mode() {
    let mock = azure([
        not_found(uniform_nics(SUBSCRIPTION), "ParentResourceNotFound"),
        flexible_machines(SUBSCRIPTION).bad_response(BadResponse::Busy),
    ])
    .await;
    let query = query(&format!("subscription_id={SUBSCRIPTION}"));
    let error = mock.resolve(&query).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Throttled);
    assert!(matches!(error.retry(), crate::Retry::After(_)), "{error}");
    mock.finish();
}

/// The answers of a subscription that has no such scale set, for the reason in `code`.
fn lacking(subscription: &str, code: &str) -> [Exchange; 3] {
    let set = set_of(subscription, "?api-version=2024-07-01");
    [
        uniform_nics(subscription),
        flexible_machines(subscription),
        set,
    ]
    .map(|exchange| not_found(exchange, code))
}

fn absent(subscription: &str) -> [Exchange; 3] {
    lacking(subscription, "ResourceNotFound")
}

#[tokio::test]
async fn set_absent_from_all_subscriptions_is_error() {
    let exchanges = absent("s-0").into_iter().chain(uniform_exchanges());
    let mock = azure(exchanges).await;
    let several = query(&format!("subscription_id=s-0,{SUBSCRIPTION}"));
    let answer = mock.resolve(&several).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.2.0.1"]);
    assert!(answer.is_complete());
    mock.finish();

    for list in ["s-0", "s-0,s-1"] {
        let mock = azure(list.split(',').flat_map(absent)).await;
        let error = mock
            .resolve(&query(&format!("subscription_id={list}")))
            .await
            .unwrap_err();
        assert_eq!(error.kind(), Kind::Absent);
        let is_named = error.to_string().contains("not found")
            || error.to_string().contains("no such scale set");
        assert!(is_named, "{error}");
        mock.finish();
    }
}

/// The compute API denies access to a scale set, or to its machines.
fn denied(of: Exchange) -> Exchange {
    of.status(403)
        .json(r#"{"error":{"code":"AuthorizationFailed","message":"no"}}"#)
}

#[tokio::test]
async fn interface_permission_suffices_for_scale_set() {
    let query = query(&format!("subscription_id={SUBSCRIPTION}"));
    let set = || denied(set_of(SUBSCRIPTION, "?api-version=2024-07-01"));
    let [nics, machines] = uniform_exchanges();
    let mock = azure([nics.clone(), denied(machines)]).await;
    let answer = mock.resolve(&query).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.2.0.1", "10.2.0.2"]);
    assert!(answer.is_complete());
    mock.finish();

    // The set seems empty. It may be a flexible one, whose machines are hidden.
    let mock = azure([
        nics.json(NONE),
        flexible_machines(SUBSCRIPTION).json(NONE),
        set(),
    ])
    .await;
    let error = mock.resolve(&query).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Denied);
    mock.finish();
}

#[tokio::test]
async fn failed_machine_list_of_set_is_gap() {
    let query = query(&format!("subscription_id={SUBSCRIPTION}"));
    let [nics, machines] = uniform_exchanges();
    let mock = azure([nics, machines.bad_response(BadResponse::Busy)]).await;
    let answer = mock.resolve(&query).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.2.0.1", "10.2.0.2"]);
    let part = "virtual machines of scale set agents";
    assert_eq!(gaps(&answer), [(part, Kind::Throttled)]);
    mock.finish();
}

#[tokio::test]
async fn unknown_subscription_differs_from_absent_set() {
    let typo = || lacking("s-0", "SubscriptionNotFound").into_iter();
    let several = query(&format!("subscription_id=s-0,{SUBSCRIPTION}"));
    let exchanges = typo().chain(uniform_exchanges());
    let mock = azure(exchanges).await;
    let answer = mock.resolve(&several).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.2.0.1"]);
    assert_eq!(parts(&answer), ["subscription s-0"]);
    mock.finish();

    let mock = azure(typo().chain(absent(SUBSCRIPTION))).await;
    let error = mock.resolve(&several).await.unwrap_err();
    assert!(
        error.to_string().contains("SubscriptionNotFound"),
        "{error}"
    );
    mock.finish();
}
