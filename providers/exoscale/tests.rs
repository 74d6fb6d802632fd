//! Replies in the format of the vendor's client.

use super::sign::Exo2;
use crate::tests::mock::{Exchange, MockServer, Treated, assert_states, contact_list, gaps};
use crate::{Answer, Kind, ResolveError, Secret};

const TAG: &str = "tag_key=role tag_value=server";

async fn ask(keys: &str, status: u16) -> Result<Answer, ResolveError> {
    let list = Exchange::get("/v2/instance").json(include_str!("testdata/instances.json"));
    let network =
        Exchange::get("/v2/private-network/n-1").json(include_str!("testdata/network.json"));
    let mock = MockServer::expecting([list, network.status(status)]).await;
    let query = format!("provider=exoscale zone=a api_key=k api_secret=hush {keys}");
    let answer = mock.resolve(&query).await?;
    let signed = "EXO2-HMAC-SHA256 credential=k,expires=1767226200,signature=";
    assert!(mock.requests()[0].headers["authorization"].starts_with(signed));
    mock.finish();
    Ok(answer)
}

#[tokio::test]
async fn label_or_pool_selects_instances() {
    assert_eq!(
        contact_list(&ask(TAG, 200).await.unwrap()),
        ["10.0.0.1", "203.0.113.2"]
    );
    assert_eq!(
        contact_list(&ask("group_of=i-4", 200).await.unwrap()),
        ["10.0.0.1", "203.0.113.4"]
    );
    let error = ask("group_of=i-2", 200).await.unwrap_err().to_string();
    assert!(error.contains("i-2 is in no instance pool"), "{error}");
}

#[tokio::test]
async fn denied_network_is_gap() {
    assert_eq!(
        gaps(&ask(TAG, 403).await.unwrap()),
        [("private network n-1", Kind::Denied)]
    );
}

#[test]
fn signature_matches_vendor_client() {
    let (key, secret) = ("k".to_owned(), Secret::new("X".repeat(43)));
    let header = Exo2 { key, secret }.authorization("/v2/zone", 3_376_684_800);
    assert!(
        header.ends_with("=Ntbq/p0HVmA3Zg1HHY+Lq1vjFGi7HeMrrgXDS5jRNlY="),
        "{header}"
    );
}

#[tokio::test]
async fn every_listed_zone_is_read() {
    let list = r#"{"instances":[{"id":"i","state":"running","labels":{"role":"server"},"public-ip":"203.0.113.N"}]}"#;
    let network = crate::common::machine::testing::Network::default()
        .with(
            "GET https://api-a.exoscale.com/v2/instance",
            200,
            &list.replace('N', "1"),
        )
        .with(
            "GET https://api-c.exoscale.com/v2/instance",
            200,
            &list.replace('N', "3"),
        );
    let answer = network
        .resolve(
            &format!("provider=exoscale zone=a,b,c api_key=k api_secret=s {TAG}"),
            &[],
        )
        .await
        .unwrap();
    assert_eq!(contact_list(&answer), ["203.0.113.1", "203.0.113.3"]);
    assert_eq!(gaps(&answer), [("zone b", Kind::Unavailable)]);
}

/// `InstanceState` in egoscale.
#[test]
fn every_state_of_the_vendor_is_mapped() {
    assert_states(
        &super::reply::STATES,
        &[
            (Treated::Joined, "migrating, running"),
            (Treated::Starting, "starting"),
            (Treated::Stopped, "error, stopped, stopping"),
            (Treated::Gone, "destroyed, destroying, expunging"),
        ],
    );
}
