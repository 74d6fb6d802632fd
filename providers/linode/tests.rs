//! Recorded replies in the format of the vendor's client.

use crate::tests::mock::{
    Exchange, MockServer, Treated, assert_states, contact_list, dropped, fate, gaps,
};
use crate::{Answer, Kind, Query};

const LINODES_1: &str = include_str!("testdata/linodes_1.json");
const LINODES_2: &str = include_str!("testdata/linodes_2.json");
const VPC_IPS: &str = include_str!("testdata/vpc_ips.json");

const QUERY: &str = "provider=linode tag_name=role:server region=us-east api_token=hush";
const FIRST: &str = "/v4/linode/instances?page_size=500";
const VPC: &str = "/v4/vpcs/ips?page_size=500";

fn list() -> [Exchange; 2] {
    let take = |target: &str| {
        let take = Exchange::get(target).header("authorization", "Bearer hush");
        take.header("x-filter", r#"{"region":"us-east","tags":"role:server"}"#)
    };
    let second = format!("{FIRST}&page=2");
    [take(FIRST).json(LINODES_1), take(&second).json(LINODES_2)]
}

async fn answer(more: &str, vpc: Option<Exchange>) -> Answer {
    let mock = MockServer::expecting(list().into_iter().chain(vpc)).await;
    let answer = mock.resolve(&format!("{QUERY} {more}")).await.unwrap();
    mock.finish();
    answer
}

#[tokio::test]
async fn vpc_address_is_fallback_for_private_address() {
    let answer = answer("", Some(Exchange::get(VPC).json(VPC_IPS))).await;
    assert_eq!(contact_list(&answer), ["10.0.0.2", "192.168.170.51"]);
    assert!(answer.is_complete());
    assert_eq!(fate(&answer, "server-off"), dropped("is offline"));
    assert_eq!(answer.contacts[1].instance.as_deref(), Some("26838044"));
    assert_eq!(answer.contacts[1].zone.as_deref(), Some("us-east"));
}

#[tokio::test]
async fn vpc_list_is_fetched_only_on_demand() {
    let public = answer("address_type=public_v4", None).await;
    assert_eq!(contact_list(&public), ["45.33.82.151", "66.228.47.103"]);
    let public = answer("address_type=public_v6", None).await;
    assert_eq!(public.contacts.len(), 2);
    let vpc = || Some(Exchange::get(VPC).json(VPC_IPS));
    let all = answer("address_type=vpc_v4", vpc()).await;
    assert_eq!(contact_list(&all), ["10.0.0.2", "10.0.0.3"]);
    let named = answer("network=583190", vpc()).await;
    assert_eq!(contact_list(&named), ["10.0.0.2", "10.0.0.3"]);
}

#[tokio::test]
async fn token_without_ips_scope_reads_each_linode() {
    let own = r#"{"ipv4":{"public":[],"vpc":[{"linode_id":82372946,"address":"10.0.0.2"}]}}"#;
    let rows = [
        (401, 200, vec!["10.0.0.2", "192.168.170.51"], vec![]),
        (
            403,
            404,
            vec!["192.168.170.51"],
            vec![("Linode 82372946", Kind::Answer)],
        ),
    ];
    for (refusal, status, addresses, missing) in rows {
        let one = Exchange::get("/v4/linode/instances/82372946/ips").json(own);
        let more = [Exchange::get(VPC).status(refusal), one.status(status)];
        let mock = MockServer::expecting(list().into_iter().chain(more)).await;
        let answer = mock.resolve(QUERY).await.unwrap();
        assert_eq!(contact_list(&answer), addresses);
        assert_eq!(gaps(&answer), missing);
        mock.finish();
    }
}

#[tokio::test]
async fn inactive_vpc_address_is_left_out() {
    let ips = VPC_IPS.replacen(r#""active": true"#, r#""active": false"#, 1);
    let answer = answer("address_type=vpc_v4", Some(Exchange::get(VPC).json(&ips))).await;
    assert_eq!(contact_list(&answer), ["10.0.0.3"]);
}

#[test]
fn filter_is_ascii_and_escaped() {
    let query = Query::parse(r#"provider=linode tag_name="é\"😀""#).unwrap();
    let filter = super::reply::filter(&query);
    assert_eq!(filter, r#"{"tags":"\u00e9\"\ud83d\ude00"}"#);
}

#[test]
fn unsupported_address_type_is_rejected() {
    for wrong in ["address_type=private_v6", "address_type=ipv4", "status=on"] {
        assert!(
            Query::parse(&format!("{QUERY} {wrong}")).is_err(),
            "{wrong}"
        );
    }
}

#[tokio::test]
async fn vpc_address_is_the_fallback_for_a_missing_public_one() {
    let order = "addr=public_v4,private_v4";
    assert!(answer(order, None).await.is_complete());
    let linodes = r#"{"page":1,"pages":1,"data":[{"id":1,"status":"running"}]}"#;
    let ips = r#"{"page":1,"pages":1,"data":[{"linode_id":1,"address":"10.0.0.2"}]}"#;
    let mock = MockServer::expecting([
        Exchange::get(FIRST).json(linodes),
        Exchange::get(VPC).json(ips),
    ])
    .await;
    let actual = mock.resolve(&format!("{QUERY} {order}")).await.unwrap();
    assert_eq!(contact_list(&actual), ["10.0.0.2"]);
    mock.finish();
}

/// `InstanceStatus` in linodego, and the API's `busy`, `stopped` and `billing_suspension`.
#[test]
fn every_state_of_the_vendor_is_mapped() {
    assert_states(
        &super::keys::STATES,
        &[
            (Treated::Joined, "cloning, migrating, running"),
            (
                Treated::Starting,
                "booting, busy, provisioning, rebooting, rebuilding, resizing, restoring",
            ),
            (
                Treated::Stopped,
                "billing_suspension, offline, shutting_down, stopped",
            ),
            (Treated::Gone, "deleting"),
        ],
    );
}
