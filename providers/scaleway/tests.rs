//! Recorded replies in the format of the vendor's client.

use crate::common::machine::testing::Network;
use crate::tests::mock::{
    Exchange, MockServer, Treated, assert_states, contact_list, dropped, fate, gaps, parts,
};
use crate::{Answer, FakeFiles, Kind, Query, resolve};

const SERVERS: &str = include_str!("testdata/servers.json");
const IPS: &str = include_str!("testdata/ips.json");
const NONE: &str = r#"{"servers":[]}"#;

const QUERY: &str = "provider=scaleway tag_name=role:server token=hush";
const LIST: &str = "/instance/v1/zones/fr-par-1/servers?per_page=100&tags=role%3Aserver";
const IPAM: &str = "/ipam/v1/regions/fr-par/ips?page_size=100&resource_type=instance_private_nic";

fn get(target: &str) -> Exchange {
    Exchange::get(target).header("x-auth-token", "hush")
}

async fn answer(more: &str) -> Answer {
    let mock = MockServer::expecting([get(LIST).json(SERVERS), get(IPAM).json(IPS)]).await;
    let answer = mock.resolve(&format!("{QUERY} {more}")).await.unwrap();
    mock.finish();
    answer
}

#[tokio::test]
async fn private_address_comes_from_ipam_or_legacy_field() {
    let actual = answer("region=par1").await;
    assert_eq!(contact_list(&actual), ["10.70.60.57", "172.16.0.2"]);
    assert_eq!(fate(&actual, "server-off"), dropped("is stopped"));
    assert_eq!(fate(&actual, "web-1"), dropped("lacks the tag"));
    let named = answer("network=2f2f7d29-9934-4285-988f-90b40b449b2c").await;
    assert_eq!(contact_list(&named), ["172.16.8.2"]);
    let public = answer("addr=public_v4,private_v4").await;
    assert_eq!(contact_list(&public), ["10.70.60.57", "51.15.219.57"]);
}

#[tokio::test]
async fn unreadable_zone_is_gap() {
    let other = LIST.replace("fr-par-1", "fr-par-2");
    let mock = MockServer::expecting([
        get(LIST).status(403),
        get(&other).json(SERVERS),
        get(IPAM).json(IPS),
    ]);
    let mock = mock.await;
    let actual = mock
        .resolve(&format!("{QUERY} zone=fr-par-1,fr-par-2"))
        .await
        .unwrap();
    assert_eq!(contact_list(&actual), ["10.70.60.57", "172.16.0.2"]);
    assert_eq!(gaps(&actual), [("zone fr-par-1", Kind::Denied)]);
    mock.finish();
}

#[tokio::test]
async fn unreadable_private_networks_are_gap() {
    let mock = MockServer::expecting([get(LIST).json(SERVERS), get(IPAM).status(403)]).await;
    let actual = mock.resolve(QUERY).await.unwrap();
    assert_eq!(contact_list(&actual), ["10.70.60.57"]);
    assert_eq!(parts(&actual)[0], "private networks of fr-par");
    assert_eq!(mock.notes.places(), ["fr-par-1 (as no `region` is given)"]);
    mock.finish();
}

#[tokio::test]
async fn instance_searches_its_own_region() {
    let conf = "GET http://169.254.42.42/conf?format=json";
    let mut network = Network::default().with(conf, 200, r#"{"id":"a","zone":"pl-waw-2"}"#);
    for zone in ["pl-waw-1", "pl-waw-2", "pl-waw-3"] {
        let list = LIST.replace("fr-par-1", zone);
        network = network.with(&format!("GET https://api.scaleway.com{list}"), 200, NONE);
    }
    let inside = FakeFiles::default().with("/sys/class/dmi/id/sys_vendor", "Scaleway");
    let query = Query::parse(QUERY).unwrap();
    let io = network.io(&inside, &[("SCW_DEFAULT_REGION", "nl-ams")]);
    let actual = resolve(&query, &io).await.unwrap();
    assert_eq!(
        network.notes.places(),
        ["pl-waw-1, pl-waw-2, pl-waw-3 (of the instance's region)"]
    );
    assert!(actual.contacts.is_empty() && actual.is_complete());
}

#[test]
fn invalid_region_is_rejected() {
    for wrong in ["region=paris", "zone=paris", "tag_name=a,b"] {
        let text = format!("provider=scaleway token=hush {wrong}");
        assert!(Query::parse(&text).is_err(), "{wrong}");
    }
}

#[tokio::test]
async fn instance_in_an_unknown_zone_searches_it_and_reports_a_gap() {
    for region in ["xx-new", "it-mil"] {
        let api = |path: &str| format!("GET https://api.scaleway.com{path}");
        let list = |number: u8| api(&LIST.replace("fr-par-1", &format!("{region}-{number}")));
        let own = format!(r#"{{"id":"a","zone":"{region}-2"}}"#);
        let network = Network::default()
            .with("GET http://169.254.42.42/conf?format=json", 200, &own)
            .with(&list(1), 200, NONE)
            .with(&list(2), 200, SERVERS)
            .with(&api(IPAM), 200, IPS);
        let inside = FakeFiles::default().with("/sys/class/dmi/id/sys_vendor", "Scaleway");
        let io = network.io(&inside, &[]);
        let actual = resolve(&Query::parse(QUERY).unwrap(), &io).await.unwrap();
        assert_eq!(contact_list(&actual), ["10.70.60.57", "172.16.0.2"]);
        assert_eq!(parts(&actual), [format!("other zones of {region}")]);
    }
}

/// `ServerState` in scaleway-sdk-go.
#[test]
fn every_state_of_the_vendor_is_mapped() {
    assert_states(
        &super::reply::STATES,
        &[
            (Treated::Joined, "running"),
            (Treated::Starting, "starting"),
            (
                Treated::Stopped,
                "locked, stopped, stopped in place, stopping",
            ),
        ],
    );
}
