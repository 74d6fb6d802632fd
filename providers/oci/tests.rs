//! Recorded replies in the format of the vendor's documentation.

use aws_lc_rs::signature::{KeyPair as _, RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use super::sign;
use crate::common::machine::testing::Network;
use crate::tests::mock::{
    Exchange, MockServer, Treated, assert_states, contact_list, dropped, fate,
};
use crate::{FakeFiles, Kind, Query, resolve};

const INSTANCES: &str = include_str!("testdata/instances.json");
const ATTACHMENTS: &str = include_str!("testdata/vnic_attachments.json");
const CARD: &str = include_str!("testdata/vnic.json");
const KEY: &str = include_str!("testdata/key.pem");

const CONFIG: &str = "\u{feff}[DEFAULT]\nuser=ocid1.user.oc1..u\nfingerprint=aa:bb\ntenancy=ocid1.tenancy.oc1..t\nregion=eu-frankfurt-1\nkey_file=~/.oci/key.pem\n";

const QUERY: &str = "provider=oci tag_key=role tag_value=server compartment_id=c";

fn list(path: &str) -> String {
    format!("/20160918/{path}?compartmentId=c&limit=100")
}

fn card() -> String {
    "/20160918/vnics/ocid1%2Evnic%2Eoc1%2E%2Ev1".to_owned()
}

#[tokio::test]
async fn user_key_signs_requests_and_vnics_give_addresses() {
    let second = format!("{}&page=p2", list("instances"));
    let first = Exchange::get(&list("instances")).reply_header("opc-next-page", "p2");
    let mock = MockServer::expecting([
        first.json("[]"),
        Exchange::get(&second).json(INSTANCES),
        Exchange::get(&list("vnicAttachments")).json(ATTACHMENTS),
        Exchange::get(&card()).json(CARD),
    ]);
    let files = FakeFiles::default().with("/home/a/.oci/config", CONFIG);
    let files = files.with("/home/a/.oci/key.pem", KEY);
    let mock = mock
        .await
        .with_files(files)
        .with_variables(&[("HOME", "/home/a")]);
    let answer = mock.resolve(QUERY).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.5"]);
    assert_eq!(fate(&answer, "server-off"), dropped("is STOPPED"));
    assert_eq!(fate(&answer, "web-1"), dropped("lacks the tag"));
    assert_eq!(
        mock.notes.places(),
        ["compartment c of eu-frankfurt-1 (from the login)"]
    );
    let received = mock.requests();
    let pass = &received[0].headers["authorization"];
    let start = "Signature version=\"1\",keyId=\"ocid1.tenancy.oc1..t/ocid1.user.oc1..u/aa:bb\",algorithm=\"rsa-sha256\",headers=\"date (request-target) host\",signature=\"";
    let signature = pass.strip_prefix(start).expect(pass).trim_end_matches('"');
    let text = format!(
        "date: Thu, 01 Jan 2026 00:00:00 GMT\n(request-target): get {}\nhost: {}",
        received[0].target, received[0].headers["host"]
    );
    let key = sign::key(KEY.as_bytes()).unwrap();
    let public = UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, key.public_key().as_ref());
    let signature = BASE64_STANDARD.decode(signature).unwrap();
    assert!(public.verify(text.as_bytes(), &signature).is_ok());
    mock.finish();
}

#[tokio::test]
async fn instance_principal_searches_its_compartment() {
    let meta = "GET http://169.254.169.254/opc/v2";
    let api = "GET https://iaas.eu-frankfurt-1.oraclecloud.com";
    let own = r#"{"id":"i","canonicalRegionName":"eu-frankfurt-1","compartmentId":"c","regionInfo":{"realmDomainComponent":"oraclecloud.com"}}"#;
    let leaf = include_str!("testdata/cert.pem");
    let network = Network::default()
        .with(&format!("{meta}/instance/"), 200, own)
        .with(&format!("{meta}/identity/cert.pem"), 200, leaf)
        .with(&format!("{meta}/identity/intermediate.pem"), 200, leaf)
        .with(&format!("{meta}/identity/key.pem"), 200, KEY)
        .with(
            "POST https://auth.eu-frankfurt-1.oraclecloud.com/v1/x509",
            200,
            r#"{"token":"t0k"}"#,
        )
        .with(&format!("{api}{}", list("instances")), 200, INSTANCES)
        .with(
            &format!("{api}{}", list("vnicAttachments")),
            200,
            ATTACHMENTS,
        )
        .with(&format!("{api}{}", card()), 200, CARD);
    let tag = "/sys/class/dmi/id/chassis_asset_tag";
    let inside = FakeFiles::default().with(tag, "OracleCloud.com");
    let query = Query::parse("provider=oci tag_key=role tag_value=server").unwrap();
    let io = network.io(&inside, &[("OCI_CLI_REGION", "us-ashburn-1")]);
    let answer = resolve(&query, &io).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.5"]);
    let received = network.requests();
    let login = received
        .iter()
        .find(|line| line.contains("/v1/x509"))
        .unwrap();
    let tenancy = "keyId=\"ocid1.tenancy.oc1..aaaaaaaatenant1/fed-x509/d9:3a:";
    assert!(login.contains(tenancy), "{login}");
    assert!(
        received.last().unwrap().contains("keyId=\"ST$t0k\""),
        "{received:?}"
    );
}

#[tokio::test]
async fn missing_credentials_fail_without_request() {
    let network = Network::default();
    let query = Query::parse(&format!("{QUERY} region=eu-frankfurt-1")).unwrap();
    let io = network.io(&FakeFiles::default(), &[]);
    let error = resolve(&query, &io).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials, "{error}");
    assert_eq!(network.requests(), [""; 0]);
}

#[tokio::test]
async fn region_cannot_change_the_host() {
    let network = Network::default();
    let files = FakeFiles::default().with("/home/a/.oci/config", CONFIG);
    let files = files.with("/home/a/.oci/key.pem", KEY);
    let io = network.io(&files, &[("HOME", "/home/a")]);
    let query = Query::parse(&format!("{QUERY} region=other.test/")).unwrap();
    let error = resolve(&query, &io).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Query, "{error}");
    assert_eq!(network.requests(), [""; 0]);
}

#[tokio::test]
async fn realm_of_the_compartment_selects_the_domain() {
    let files = FakeFiles::default().with("/home/a/.oci/config", CONFIG);
    let files = files.with("/home/a/.oci/key.pem", KEY);
    for (realm, domain) in [
        ("oc19", "oraclecloud.eu"),
        ("oc8", "oraclecloud8.com"),
        ("oc99", "oraclecloud.com"),
    ] {
        let network = Network::default();
        let text = QUERY.replace(
            "_id=c",
            &format!("_id=ocid1.compartment.{realm}..c region=r"),
        );
        let io = network.io(&files, &[("HOME", "/home/a")]);
        resolve(&Query::parse(&text).unwrap(), &io)
            .await
            .unwrap_err();
        let received = network.requests().remove(0);
        assert!(
            received.starts_with(&format!("GET https://iaas.r.{domain}/")),
            "{received}"
        );
    }
}

/// `InstanceLifecycleStateEnum` in oci-go-sdk.
#[test]
fn every_state_of_the_vendor_is_mapped() {
    assert_states(
        &super::reply::STATES,
        &[
            (Treated::Joined, "MOVING, RUNNING"),
            (Treated::Starting, "CREATING_IMAGE, PROVISIONING, STARTING"),
            (Treated::Stopped, "STOPPED, STOPPING"),
            (Treated::Gone, "TERMINATED, TERMINATING"),
        ],
    );
}
