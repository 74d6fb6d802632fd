//! The provider against recorded replies: requests and results.

mod failures;
mod login;
mod sets;

use crate::Kind;
use crate::tests::mock::{
    BadResponse, Exchange, MockServer, Treated, assert_states, contact_list, gaps, parts,
};

const SUBSCRIPTION: &str = "11111111-1111-1111-1111-111111111111";
const NICS: &str = include_str!("nics.json");
const MACHINES: &str = include_str!("machines.json");
const POWER: &str = include_str!("power.json");
const NONE: &str = r#"{"value":[]}"#;

/// A query for a tag, with a client secret.
fn query(more: &str) -> String {
    format!(
        "provider=azure tag_name=role tag_value=server subscription_id={SUBSCRIPTION} {LOGIN} {more}"
    )
}

const LOGIN: &str = "tenant_id=t client_id=c secret_access_key=hush+1";

fn token(text: &str) -> Exchange {
    let form = "grant_type=client_credentials&client_id=c&scope=https%3A%2F%2Fmanagement.azure.com%2F.default&client_secret=hush%2B1";
    let json = format!(r#"{{"token_type":"Bearer","expires_in":3599,"access_token":"{text}"}}"#);
    Exchange::post("/t/oauth2/v2.0/token")
        .body(form)
        .json(&json)
}

/// A request with the token.
fn get(target: &str) -> Exchange {
    Exchange::get(target).header("authorization", "Bearer of-login")
}

fn nics_path(subscription: &str) -> String {
    format!(
        "/subscriptions/{subscription}/providers/Microsoft.Network/networkInterfaces?api-version=2024-03-01"
    )
}

fn nics_of(subscription: &str) -> Exchange {
    get(&nics_path(subscription))
}

fn nics() -> Exchange {
    nics_of(SUBSCRIPTION)
}

fn machines_path(subscription: &str) -> String {
    format!(
        "/subscriptions/{subscription}/providers/Microsoft.Compute/virtualMachines?api-version=2024-07-01"
    )
}

fn machines_of(subscription: &str) -> Exchange {
    get(&machines_path(subscription))
}

fn machines() -> Exchange {
    machines_of(SUBSCRIPTION)
}

fn power_path(subscription: &str) -> String {
    format!(
        "/subscriptions/{subscription}/providers/Microsoft.Compute/virtualMachines?api-version=2024-07-01&statusOnly=true"
    )
}

fn power_of(subscription: &str) -> Exchange {
    get(&power_path(subscription))
}

fn power() -> Exchange {
    power_of(SUBSCRIPTION)
}

/// A server that accepts the login, and then plays these replies.
async fn azure(exchanges: impl IntoIterator<Item = Exchange>) -> MockServer {
    let mock = MockServer::expecting(std::iter::once(token("of-login")).chain(exchanges)).await;
    let url = mock.url();
    mock.with_variables(&[("AZURE_AUTHORITY_HOST", &url)])
        .with_fallback(no_sets())
}

const SETS: &str = "/providers/Microsoft.Compute/virtualMachineScaleSets?api-version=2024-07-01";

/// An empty list of scale sets, in any subscription.
fn no_sets() -> Exchange {
    Exchange::get(SETS).json(NONE)
}

fn recorded() -> [Exchange; 3] {
    [
        nics().json(NICS),
        machines().json(MACHINES),
        power().json(POWER),
    ]
}

#[tokio::test]
async fn tag_on_machine_or_interface_matches_any_case() {
    let mock = azure(recorded()).await;
    let answer = mock.resolve(&query("")).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.1.0.4", "10.1.0.5", "fd00:1::4"]);
    assert!(answer.is_complete());
    let first = &answer.contacts[0];
    assert_eq!(first.name.as_deref(), Some("server-1"));
    assert_eq!(first.zone.as_deref(), Some("westeurope-1"));
    assert_eq!(first.tags["Role"], "server");
    let id = first.instance.as_deref().unwrap();
    assert!(id.ends_with("/virtualMachines/server-1"), "{id}");
    assert_eq!(answer.contacts[1].zone.as_deref(), Some("westeurope"));
    mock.finish();
}

#[tokio::test]
async fn dropped_machines_have_reasons() {
    let mock = azure(recorded()).await;
    let answer = mock.resolve(&query("")).await.unwrap();
    let mut why: Vec<(&str, &str)> = Vec::new();
    for (instance, _fate) in &answer.seen {
        let name = instance.name.as_deref().unwrap();
        why.extend(instance.dropped.as_deref().map(|reason| (name, reason)));
    }
    why.sort_unstable();
    let wanted = [
        ("off", "is stopped"),
        ("spare-nic", "is an interface without a machine"),
        ("web-1", "lacks the tag"),
    ];
    assert_eq!(why, wanted);
}

#[tokio::test]
async fn status_key_selects_stopped_machines() {
    for (key, wanted) in [
        ("status=stopped", vec!["10.1.0.7"]),
        (
            "status=any addr=private_v4",
            vec!["10.1.0.4", "10.1.0.5", "10.1.0.7"],
        ),
    ] {
        let mock = azure(recorded()).await;
        let answer = mock.resolve(&query(key)).await.unwrap();
        assert_eq!(contact_list(&answer), wanted, "{key}");
    }
}

#[tokio::test]
async fn address_is_chosen_by_kind_network_and_interface() {
    for (keys, wanted) in [
        ("addr=private_v4", vec!["10.1.0.4", "10.1.0.5"]),
        ("addr=private_v6,private_v4", vec!["10.1.0.5", "fd00:1::4"]),
        ("network=disks", vec!["10.9.0.5"]),
        ("network=storage port=8301", vec!["10.9.0.5:8301"]),
        (
            "network=10.1.0.4/30 addr=private_v4",
            vec!["10.1.0.4", "10.1.0.5"],
        ),
    ] {
        let mock = azure(recorded()).await;
        let answer = mock.resolve(&query(keys)).await.unwrap();
        assert_eq!(contact_list(&answer), wanted, "{keys}");
        assert!(answer.is_complete(), "{keys}");
    }
}

#[tokio::test]
async fn public_addresses_are_fetched_only_on_demand() {
    let config = format!(
        "/subscriptions/{SUBSCRIPTION}/resourceGroups/prod/providers/Microsoft.Network/networkInterfaces/server-1-nic/ipConfigurations/ipconfig1"
    );
    let list = format!(
        r#"{{"value":[{{"properties":{{"ipAddress":"198.51.100.4","ipConfiguration":{{"id":"{config}"}}}}}},{{"properties":{{}}}}]}}"#
    );
    let public = get(&format!(
        "/subscriptions/{SUBSCRIPTION}/providers/Microsoft.Network/publicIPAddresses?api-version=2024-03-01"
    ));
    let mock = azure(recorded().into_iter().chain([public.json(&list)])).await;
    let answer = mock
        .resolve(&query("addr=public_v4,private_v4"))
        .await
        .unwrap();
    assert_eq!(contact_list(&answer), ["10.1.0.5", "198.51.100.4"]);
    mock.finish();
}

fn nic(n: u8) -> String {
    format!(
        r#"{{"id":"/n{n}","tags":{{"role":"server"}},"properties":{{"primary":true,"virtualMachine":{{"id":"/m{n}"}},"ipConfigurations":[{{"properties":{{"privateIPAddress":"10.0.0.{n}"}}}}]}}}}"#
    )
}

#[tokio::test]
async fn empty_page_does_not_end_listing() {
    let link = |rest: &str| format!(r#","nextLink":"http://{{addr}}{rest}""#);
    let one = |item: &str, next: &str| format!(r#"{{"value":[{item}]{next}}}"#);
    let vm = |n: u8| format!(r#"{{"id":"/M{n}","name":"m{n}","location":"l"}}"#);
    let mock = azure([
        nics().json(&one(
            &nic(1),
            &link("/next?api-version=x&%24skiptoken=a%2bb%3D"),
        )),
        get("/next?api-version=x&%24skiptoken=a%2bb%3D").json(&one("", &link("/next?p=3"))),
        get("/next?p=3").json(&one(&nic(2), r#","nextLink":"""#)),
        machines().json(&one(
            &vm(1),
            &link("/vms?%24skiptoken=a%2bb&api-version=2024-07-01"),
        )),
        get("/vms?%24skiptoken=a%2bb&api-version=2024-07-01")
            .json(&one("", &link("/vms?p=3&api-version=y"))),
        get("/vms?p=3&api-version=y").json(&one(&vm(2), "")),
        power().json(NONE),
    ])
    .await;
    let answer = mock.resolve(&query("")).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1", "10.0.0.2"]);
    assert_eq!(answer.contacts[1].name.as_deref(), Some("m2"));
    mock.finish();
}

#[tokio::test(start_paused = true)]
async fn interfaces_before_failed_page_are_kept() {
    let first = format!(
        r#"{{"value":[{}],"nextLink":"http://{{addr}}/next?p=2"}}"#,
        nic(1)
    );
    let next = || get("/next?p=2");
    for (bad, kind) in [
        (BadResponse::Hang, Kind::Timeout),
        (BadResponse::Forbidden, Kind::Denied),
    ] {
        let times = if bad == BadResponse::Hang { 3 } else { 1 };
        let exchanges = std::iter::once(nics().json(&first))
            .chain((0..times).map(|_| next().bad_response(bad)))
            .chain([machines().json(NONE)]);
        let mock = azure(exchanges).await;
        let answer = mock.resolve_in_time(&query("")).await.unwrap();
        assert_eq!(contact_list(&answer), ["10.0.0.1"]);
        assert_eq!(gaps(&answer), [("the remaining network interfaces", kind)]);
        mock.finish();
    }
}

#[tokio::test]
async fn empty_subscription_is_complete_empty_result() {
    let mock = azure([nics().json(NONE), machines().json(NONE)]).await;
    let answer = mock.resolve(&query("")).await.unwrap();
    assert!(answer.contacts.is_empty() && answer.is_complete());
    mock.finish();
}

#[tokio::test]
async fn power_states_are_fetched_only_on_demand() {
    let web = MACHINES.replace(r#""role": "server""#, r#""role": "web""#);
    let mock = azure([nics().json(NONE), machines().json(&web)]).await;
    let answer = mock.resolve(&query("")).await.unwrap();
    assert!(answer.contacts.is_empty() && answer.is_complete());
    mock.finish();

    let mock = azure([nics().json(NICS), machines().json(MACHINES)]).await;
    let answer = mock.resolve(&query("status=any addr=private_v4")).await;
    assert_eq!(
        contact_list(&answer.unwrap()),
        ["10.1.0.4", "10.1.0.5", "10.1.0.7"]
    );
    mock.finish();
}

#[tokio::test]
async fn interface_permission_suffices_for_tagged_interfaces() {
    let denied = r#"{"error":{"code":"AuthorizationFailed","message":"The client 'x' does not have authorization to perform action 'Microsoft.Compute/virtualMachines/read'"}}"#;
    let mock = azure([nics().json(NICS), machines().status(403).json(denied)]).await;
    let answer = mock.resolve(&query("addr=private_v4")).await.unwrap();
    // The machine whose interface shows that it is deallocated is left out.
    assert_eq!(contact_list(&answer), ["10.1.0.4"]);
    assert_eq!(parts(&answer), [""; 0]);
    mock.finish();

    // No interface has the tag, so the machines may have it.
    let mock = azure([nics().json(NONE), machines().status(403).json(denied)]).await;
    let error = mock.resolve(&query("")).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Denied);
    let message = error.to_string();
    assert!(message.contains("virtualMachines/read"), "{message}");
}

#[tokio::test]
async fn failed_machine_list_is_gap() {
    let part = format!("virtual machines of subscription {SUBSCRIPTION}");
    let odd = r#"{"value":[{}]}"#;
    for (bad, kind) in [
        (machines().bad_response(BadResponse::Busy), Kind::Throttled),
        (machines().json(odd), Kind::Answer),
    ] {
        let mock = azure([nics().json(NICS), bad]).await;
        let answer = mock.resolve(&query("addr=private_v4")).await.unwrap();
        assert_eq!(contact_list(&answer), ["10.1.0.4"], "{kind:?}");
        assert_eq!(gaps(&answer), [(part.as_str(), kind)]);
        assert_eq!(mock.notes.remedy(), None);
        mock.finish();
    }
    let bad = power().bad_response(BadResponse::Busy);
    let mock = azure([nics().json(NICS), machines().json(MACHINES), bad]).await;
    let answer = mock.resolve(&query("addr=private_v4")).await.unwrap();
    assert_eq!(gaps(&answer), [(part.as_str(), Kind::Throttled)]);
    assert!(
        contact_list(&answer).contains(&"10.1.0.5".to_owned()),
        "{answer:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn slow_machine_list_is_timeout_gap() {
    let slow = (0..2).map(|_| machines().bad_response(BadResponse::Hang));
    let mock = azure(std::iter::once(nics().json(NICS)).chain(slow)).await;
    let answer = mock.resolve_in_time(&query("addr=private_v4")).await;
    let answer = answer.unwrap();
    assert_eq!(contact_list(&answer), ["10.1.0.4"]);
    let kinds: Vec<Kind> = gaps(&answer).into_iter().map(|(_, kind)| kind).collect();
    assert_eq!(kinds, [Kind::Timeout]);
    mock.finish();
}

#[tokio::test]
async fn failed_subscription_is_gap() {
    let list = |n| format!(r#"{{"value":[{}]}}"#, nic(n));
    let mock = azure([
        nics_of("s-1").json(&list(1)),
        machines_of("s-1").json(NONE),
        nics_of("s-2")
            .status(403)
            .json(r#"{"error":{"code":"AuthorizationFailed","message":"no"}}"#),
        nics_of("s-3").json(&list(3)),
        machines_of("s-3").json(NONE),
    ])
    .await;
    let query = format!(
        "provider=azure tag_name=role tag_value=server {LOGIN} subscription_id=\"s-1, s-2,s-3\""
    );
    let answer = mock.resolve(&query).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1", "10.0.0.3"]);
    assert_eq!(parts(&answer), ["subscription s-2"]);
    mock.finish();
}

#[tokio::test]
async fn subscription_comes_from_variable_or_metadata() {
    let short = format!("provider=azure tag_name=role tag_value=server {LOGIN}");
    let mock = azure(recorded()).await;
    let url = mock.url();
    let mock = mock.with_variables(&[
        ("AZURE_AUTHORITY_HOST", &url),
        ("ARM_SUBSCRIPTION_ID", SUBSCRIPTION),
    ]);
    // An empty value in the query does not hide the variable.
    let answer = mock
        .resolve(&format!("{short} subscription_id=\"\""))
        .await
        .unwrap();
    assert_eq!(answer.contacts.len(), 3);

    let from_metadata = || {
        Exchange::get(
            "/metadata/instance/compute/subscriptionId?api-version=2021-02-01&format=text",
        )
    };
    let at_home = |mock: MockServer| {
        let url = mock.url();
        mock.with_variables(&[
            ("AZURE_AUTHORITY_HOST", &url),
            ("AZURE_POD_IDENTITY_AUTHORITY_HOST", &url),
        ])
    };
    let exchanges = [
        from_metadata()
            .header("metadata", "true")
            .json(SUBSCRIPTION),
        token("of-login"),
        nics().json(NONE),
        machines().json(NONE),
    ];
    let mock = at_home(
        MockServer::expecting(exchanges)
            .await
            .with_fallback(no_sets()),
    );
    let answer = mock.resolve(&short).await.unwrap();
    let message = format!("nothing was found in subscription {SUBSCRIPTION} (from the machine)");
    assert_eq!(answer.why_empty(&mock.notes), Some(message));
    mock.finish();

    let mock = at_home(MockServer::expecting([from_metadata().status(400)]).await);
    let error = mock.resolve(&short).await.unwrap_err();
    assert!(error.to_string().contains("ARM_SUBSCRIPTION_ID"), "{error}");
    mock.finish();
}

#[tokio::test]
async fn resource_group_limits_tag_search() {
    let target = format!(
        "/subscriptions/{SUBSCRIPTION}/resourceGroups/prod/providers/Microsoft.Network/networkInterfaces?api-version=2024-03-01"
    );
    let mock = azure([
        get(&target).json(NICS),
        machines().json(MACHINES),
        power().json(POWER),
    ])
    .await;
    let answer = mock.resolve(&query("resource_group=prod")).await.unwrap();
    assert_eq!(answer.contacts.len(), 3);
    mock.finish();
}

#[tokio::test]
async fn list_that_lacks_what_the_other_shows_names_the_permission() {
    let untagged = format!(r#"{{"value":[{}]}}"#, nic(1).replace("role", "other"));
    let mock = azure([nics().json(&untagged), machines().json(NONE)]).await;
    let answer = mock.resolve(&query("")).await.unwrap();
    let why = answer.why_empty(&mock.notes).unwrap();
    assert!(why.contains("is not in the list of machines"), "{why}");
    let remedy = mock.notes.remedy().unwrap();
    assert!(remedy.contains("/virtualMachines/read"), "{remedy}");

    let mock = azure([nics().json(NONE), machines().json(MACHINES)]).await;
    mock.resolve(&query("status=any")).await.unwrap();
    let remedy = mock.notes.remedy().unwrap();
    assert!(remedy.contains("/networkInterfaces/read"), "{remedy}");

    let mock = azure(recorded()).await;
    mock.resolve(&query("")).await.unwrap();
    assert_eq!(mock.notes.remedy(), None);
}

/// The power states of a virtual machine.
#[test]
fn every_state_of_the_vendor_is_mapped() {
    assert_states(
        &super::keys::STATES,
        &[
            (Treated::Joined, "running, unknown"),
            (Treated::Starting, "creating, starting"),
            (
                Treated::Stopped,
                "deallocated, deallocating, stopped, stopping",
            ),
        ],
    );
}
