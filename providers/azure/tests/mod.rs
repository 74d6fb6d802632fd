//! The provider against recorded replies: requests and results.

mod failures;
mod login;
mod sets;

use crate::Kind;
use crate::tests::mock::{Hostile, Take, Tape, gaps, parts, shown};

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

fn token(text: &str) -> Take {
    let form = "grant_type=client_credentials&client_id=c&scope=https%3A%2F%2Fmanagement.azure.com%2F.default&client_secret=hush%2B1";
    let json = format!(r#"{{"token_type":"Bearer","expires_in":3599,"access_token":"{text}"}}"#);
    Take::post("/t/oauth2/v2.0/token").body(form).json(&json)
}

/// A request with the token.
fn get(target: &str) -> Take {
    Take::get(target).header("authorization", "Bearer of-login")
}

fn nics_path(subscription: &str) -> String {
    format!(
        "/subscriptions/{subscription}/providers/Microsoft.Network/networkInterfaces?api-version=2024-03-01"
    )
}

fn nics_of(subscription: &str) -> Take {
    get(&nics_path(subscription))
}

fn nics() -> Take {
    nics_of(SUBSCRIPTION)
}

fn machines_path(subscription: &str) -> String {
    format!(
        "/subscriptions/{subscription}/providers/Microsoft.Compute/virtualMachines?api-version=2024-07-01"
    )
}

fn machines_of(subscription: &str) -> Take {
    get(&machines_path(subscription))
}

fn machines() -> Take {
    machines_of(SUBSCRIPTION)
}

fn power_path(subscription: &str) -> String {
    format!(
        "/subscriptions/{subscription}/providers/Microsoft.Compute/virtualMachines?api-version=2024-07-01&statusOnly=true"
    )
}

fn power_of(subscription: &str) -> Take {
    get(&power_path(subscription))
}

fn power() -> Take {
    power_of(SUBSCRIPTION)
}

/// A server that accepts the login, and then plays these replies.
async fn azure(takes: impl IntoIterator<Item = Take>) -> Tape {
    let tape = Tape::play(std::iter::once(token("of-login")).chain(takes)).await;
    let url = tape.url();
    tape.with_variables(&[("AZURE_AUTHORITY_HOST", &url)])
        .with_fallback(no_sets())
}

const SETS: &str = "/providers/Microsoft.Compute/virtualMachineScaleSets?api-version=2024-07-01";

/// An empty list of scale sets, in any subscription.
fn no_sets() -> Take {
    Take::get(SETS).json(NONE)
}

fn recorded() -> [Take; 3] {
    [
        nics().json(NICS),
        machines().json(MACHINES),
        power().json(POWER),
    ]
}

#[tokio::test]
async fn a_tag_on_the_machine_or_on_its_interface_counts_whatever_its_case() {
    let tape = azure(recorded()).await;
    let answer = tape.resolve(&query("")).await.unwrap();
    assert_eq!(shown(&answer), ["10.1.0.4", "10.1.0.5", "fd00:1::4"]);
    assert!(answer.is_complete());
    let first = &answer.contacts[0];
    assert_eq!(first.name.as_deref(), Some("server-1"));
    assert_eq!(first.zone.as_deref(), Some("westeurope-1"));
    assert_eq!(first.tags["Role"], "server");
    let id = first.instance.as_deref().unwrap();
    assert!(id.ends_with("/virtualMachines/server-1"), "{id}");
    assert_eq!(answer.contacts[1].zone.as_deref(), Some("westeurope"));
    tape.finish();
}

#[tokio::test]
async fn what_is_left_out_is_told_with_its_reason() {
    let tape = azure(recorded()).await;
    let answer = tape.resolve(&query("")).await.unwrap();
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
async fn a_stopped_machine_is_found_if_it_is_asked_for() {
    for (key, wanted) in [
        ("status=stopped", vec!["10.1.0.7"]),
        (
            "status=any addr=private_v4",
            vec!["10.1.0.4", "10.1.0.5", "10.1.0.7"],
        ),
    ] {
        let tape = azure(recorded()).await;
        let answer = tape.resolve(&query(key)).await.unwrap();
        assert_eq!(shown(&answer), wanted, "{key}");
    }
}

#[tokio::test]
async fn an_address_is_chosen_by_kind_network_and_interface() {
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
        let tape = azure(recorded()).await;
        let answer = tape.resolve(&query(keys)).await.unwrap();
        assert_eq!(shown(&answer), wanted, "{keys}");
        assert!(answer.is_complete(), "{keys}");
    }
}

#[tokio::test]
async fn public_addresses_are_asked_for_only_if_they_are_wanted() {
    let config = format!(
        "/subscriptions/{SUBSCRIPTION}/resourceGroups/prod/providers/Microsoft.Network/networkInterfaces/server-1-nic/ipConfigurations/ipconfig1"
    );
    let list = format!(
        r#"{{"value":[{{"properties":{{"ipAddress":"198.51.100.4","ipConfiguration":{{"id":"{config}"}}}}}},{{"properties":{{}}}}]}}"#
    );
    let public = get(&format!(
        "/subscriptions/{SUBSCRIPTION}/providers/Microsoft.Network/publicIPAddresses?api-version=2024-03-01"
    ));
    let tape = azure(recorded().into_iter().chain([public.json(&list)])).await;
    let answer = tape
        .resolve(&query("addr=public_v4,private_v4"))
        .await
        .unwrap();
    assert_eq!(shown(&answer), ["10.1.0.5", "198.51.100.4"]);
    tape.finish();
}

fn nic(n: u8) -> String {
    format!(
        r#"{{"id":"/n{n}","tags":{{"role":"server"}},"properties":{{"primary":true,"virtualMachine":{{"id":"/m{n}"}},"ipConfigurations":[{{"properties":{{"privateIPAddress":"10.0.0.{n}"}}}}]}}}}"#
    )
}

#[tokio::test]
async fn every_page_is_read_and_an_empty_one_is_no_error() {
    let link = |rest: &str| format!(r#","nextLink":"http://{{addr}}{rest}""#);
    let one = |item: &str, next: &str| format!(r#"{{"value":[{item}]{next}}}"#);
    let vm = |n: u8| format!(r#"{{"id":"/M{n}","name":"m{n}","location":"l"}}"#);
    let tape = azure([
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
    let answer = tape.resolve(&query("")).await.unwrap();
    assert_eq!(shown(&answer), ["10.0.0.1", "10.0.0.2"]);
    assert_eq!(answer.contacts[1].name.as_deref(), Some("m2"));
    tape.finish();
}

#[tokio::test(start_paused = true)]
async fn interfaces_before_a_page_that_fails_are_true() {
    let first = format!(
        r#"{{"value":[{}],"nextLink":"http://{{addr}}/next?p=2"}}"#,
        nic(1)
    );
    let next = || get("/next?p=2");
    for (bad, kind) in [
        (Hostile::Hang, Kind::Timeout),
        (Hostile::Forbidden, Kind::Denied),
    ] {
        let times = if bad == Hostile::Hang { 3 } else { 1 };
        let takes = std::iter::once(nics().json(&first))
            .chain((0..times).map(|_| next().hostile(bad)))
            .chain([machines().json(NONE)]);
        let tape = azure(takes).await;
        let answer = tape.resolve_in_time(&query("")).await.unwrap();
        assert_eq!(shown(&answer), ["10.0.0.1"]);
        assert_eq!(gaps(&answer), [("the remaining network interfaces", kind)]);
        tape.finish();
    }
}

#[tokio::test]
async fn a_subscription_without_anything_is_an_empty_and_complete_answer() {
    let tape = azure([nics().json(NONE), machines().json(NONE)]).await;
    let answer = tape.resolve(&query("")).await.unwrap();
    assert!(answer.contacts.is_empty() && answer.is_complete());
    tape.finish();
}

#[tokio::test]
async fn power_states_are_asked_for_only_if_a_machine_matches_and_its_state_counts() {
    let web = MACHINES.replace(r#""role": "server""#, r#""role": "web""#);
    let tape = azure([nics().json(NONE), machines().json(&web)]).await;
    let answer = tape.resolve(&query("")).await.unwrap();
    assert!(answer.contacts.is_empty() && answer.is_complete());
    tape.finish();

    let tape = azure([nics().json(NICS), machines().json(MACHINES)]).await;
    let answer = tape.resolve(&query("status=any addr=private_v4")).await;
    assert_eq!(
        shown(&answer.unwrap()),
        ["10.1.0.4", "10.1.0.5", "10.1.0.7"]
    );
    tape.finish();
}

#[tokio::test]
async fn who_may_read_interfaces_alone_gets_a_complete_answer_if_they_are_tagged() {
    let denied = r#"{"error":{"code":"AuthorizationFailed","message":"The client 'x' does not have authorization to perform action 'Microsoft.Compute/virtualMachines/read'"}}"#;
    let tape = azure([nics().json(NICS), machines().status(403).json(denied)]).await;
    let answer = tape.resolve(&query("addr=private_v4")).await.unwrap();
    // The machine whose interface shows that it is deallocated is left out.
    assert_eq!(shown(&answer), ["10.1.0.4"]);
    assert_eq!(parts(&answer), [""; 0]);
    tape.finish();

    // No interface has the tag, so the machines may have it.
    let tape = azure([nics().json(NONE), machines().status(403).json(denied)]).await;
    let error = tape.resolve(&query("")).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Denied);
    let told = error.to_string();
    assert!(told.contains("virtualMachines/read"), "{told}");
}

#[tokio::test]
async fn whatever_goes_wrong_with_the_machines_leaves_the_interfaces_and_a_gap() {
    let part = format!("virtual machines of subscription {SUBSCRIPTION}");
    let odd = MACHINES.replace(
        r#""provisioningState": "Succeeded""#,
        r#""provisioningState": 7"#,
    );
    for (bad, kind) in [
        (machines().hostile(Hostile::Busy), Kind::Throttled),
        (machines().json(&odd), Kind::Answer),
    ] {
        let tape = azure([nics().json(NICS), bad]).await;
        let answer = tape.resolve(&query("addr=private_v4")).await.unwrap();
        assert_eq!(shown(&answer), ["10.1.0.4"], "{kind:?}");
        assert_eq!(gaps(&answer), [(part.as_str(), kind)]);
        tape.finish();
    }
    let bad = power().hostile(Hostile::Busy);
    let tape = azure([nics().json(NICS), machines().json(MACHINES), bad]).await;
    let answer = tape.resolve(&query("addr=private_v4")).await.unwrap();
    assert_eq!(gaps(&answer), [(part.as_str(), Kind::Throttled)]);
    assert!(
        shown(&answer).contains(&"10.1.0.5".to_owned()),
        "{answer:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn machines_that_take_too_long_leave_time_for_the_answer() {
    let slow = (0..2).map(|_| machines().hostile(Hostile::Hang));
    let tape = azure(std::iter::once(nics().json(NICS)).chain(slow)).await;
    let answer = tape.resolve_in_time(&query("addr=private_v4")).await;
    let answer = answer.unwrap();
    assert_eq!(shown(&answer), ["10.1.0.4"]);
    let kinds: Vec<Kind> = gaps(&answer).into_iter().map(|(_, kind)| kind).collect();
    assert_eq!(kinds, [Kind::Timeout]);
    tape.finish();
}

#[tokio::test]
async fn several_subscriptions_are_read_and_one_that_fails_is_a_gap() {
    let list = |n| format!(r#"{{"value":[{}]}}"#, nic(n));
    let tape = azure([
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
    let answer = tape.resolve(&query).await.unwrap();
    assert_eq!(shown(&answer), ["10.0.0.1", "10.0.0.3"]);
    assert_eq!(parts(&answer), ["subscription s-2"]);
    tape.finish();
}

#[tokio::test]
async fn the_subscription_may_come_from_the_environment_or_the_machine() {
    let short = format!("provider=azure tag_name=role tag_value=server {LOGIN}");
    let tape = azure(recorded()).await;
    let url = tape.url();
    let tape = tape.with_variables(&[
        ("AZURE_AUTHORITY_HOST", &url),
        ("ARM_SUBSCRIPTION_ID", SUBSCRIPTION),
    ]);
    // An empty value in the query does not hide the variable.
    let answer = tape
        .resolve(&format!("{short} subscription_id=\"\""))
        .await
        .unwrap();
    assert_eq!(answer.contacts.len(), 3);

    let of_machine = || {
        Take::get("/metadata/instance/compute/subscriptionId?api-version=2021-02-01&format=text")
    };
    let at_home = |tape: Tape| {
        let url = tape.url();
        tape.with_variables(&[
            ("AZURE_AUTHORITY_HOST", &url),
            ("AZURE_POD_IDENTITY_AUTHORITY_HOST", &url),
        ])
    };
    let takes = [
        of_machine().header("metadata", "true").json(SUBSCRIPTION),
        token("of-login"),
        nics().json(NONE),
        machines().json(NONE),
    ];
    let tape = at_home(Tape::play(takes).await.with_fallback(no_sets()));
    let answer = tape.resolve(&short).await.unwrap();
    let told = format!("nothing was found in subscription {SUBSCRIPTION} (from the machine)");
    assert_eq!(answer.why_empty(&tape.notes), Some(told));
    tape.finish();

    let tape = at_home(Tape::play([of_machine().status(400)]).await);
    let error = tape.resolve(&short).await.unwrap_err();
    assert!(error.to_string().contains("ARM_SUBSCRIPTION_ID"), "{error}");
    tape.finish();
}

#[tokio::test]
async fn tags_may_be_looked_for_in_one_resource_group() {
    let target = format!(
        "/subscriptions/{SUBSCRIPTION}/resourceGroups/prod/providers/Microsoft.Network/networkInterfaces?api-version=2024-03-01"
    );
    let tape = azure([
        get(&target).json(NICS),
        machines().json(MACHINES),
        power().json(POWER),
    ])
    .await;
    let answer = tape.resolve(&query("resource_group=prod")).await.unwrap();
    assert_eq!(answer.contacts.len(), 3);
    tape.finish();
}
