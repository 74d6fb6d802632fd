//! Azure, against a stand-in that follows Microsoft's documentation of the instance metadata
//! service and of access tokens. A token for a customer's application names no resource.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::extract::Query;
use axum::http::{HeaderMap, StatusCode, Uri};
use base64::engine::general_purpose::STANDARD;
use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DnType, IsCa, Issuer, KeyPair,
    SigningKey as _,
};

use super::*;

const TENANT: &str = "11111111-aaaa-4aaa-8aaa-111111111111";
const SUBSCRIPTION: &str = "22222222-aaaa-4aaa-8aaa-222222222222";
const APPLICATION: &str = "33333333-aaaa-4aaa-8aaa-333333333333";
/// The object id and the client id of the managed identity.
const OBJECT: &str = "44444444-aaaa-4aaa-8aaa-444444444444";
const CLIENT: &str = "55555555-aaaa-4aaa-8aaa-555555555555";
const OTHER: &str = "66666666-aaaa-4aaa-8aaa-666666666666";
/// Azure signs with RSA, for which `aws-lc-rs` cannot generate a key.
const RSA_KEY: &str = include_str!("../../../providers/oci/testdata/key.pem");

fn der(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let length = match u16::try_from(content.len()).unwrap().to_be_bytes() {
        [0, low @ ..0x80] => vec![low],
        [0, low] => vec![0x81, low],
        [high, low] => vec![0x82, high, low],
    };
    [vec![tag], length, content].concat()
}

/// PKCS 7 as in Microsoft's example: no signed attributes, and a signature algorithm as the digest.
fn signed_data(content: &str, signed: &str, certificate: &[u8]) -> String {
    let pkcs = |number: u8, last: u8| der(6, &[b"\x2a\x86\x48\x86\xf7\x0d\x01", &[number, last]]);
    let algorithm = |last| der(0x30, &[&pkcs(1, last), &[5, 0]]);
    let key = KeyPair::from_pem(RSA_KEY).unwrap();
    let signature = der(4, &[&key.sign(signed.as_bytes()).unwrap()]);
    let (version, serial) = ([2_u8, 1, 1], [0x30_u8, 5, 0x30, 0, 2, 1, 1]);
    let signer_info = der(
        0x30,
        &[&version, &serial, &algorithm(11), &algorithm(1), &signature],
    );
    let content = der(0xa0, &[&der(4, &[content.as_bytes()])]);
    let data = der(
        0x30,
        &[
            &version,
            &der(0x31, &[&algorithm(11)]),
            &der(0x30, &[&pkcs(7, 1), &content]),
            &der(0xa0, &[certificate]),
            &der(0x31, &[&signer_info]),
        ],
    );
    STANDARD.encode(der(0x30, &[&pkcs(7, 2), &der(0xa0, &[&data])]))
}

/// Creates a CA. Returns it, and its certificate.
fn ca(name: &str, parent: Option<&Ca>) -> (Ca, rcgen::Certificate) {
    let (mut params, key) = (
        CertificateParams::default(),
        quorate_base::tls::new_key().unwrap(),
    );
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let certificate = match parent {
        Some(parent) => params.signed_by(&key, parent),
        None => params.self_signed(&key),
    };
    (Issuer::new(params, key), certificate.unwrap())
}

type Ca = Issuer<'static, KeyPair>;

/// Entra ID, and the site that publishes the intermediate CA.
struct Cloud {
    url: String,
    signer: Signer,
    root: String,
    intermediate: Ca,
    downloads: Arc<AtomicUsize>,
}

/// What a VM's metadata service answers.
#[derive(Clone)]
struct Vm {
    id: u8,
    subscription: &'static str,
    object: &'static str,
    is_version_2: bool,
    has_two_identities: bool,
    certificate: Vec<u8>,
    /// The nonce of a document from the service's cache.
    cached: Option<&'static str>,
    /// The document is changed after it was signed.
    is_damaged: bool,
}

impl Cloud {
    async fn start() -> Self {
        let (root, root_certificate) = ca("root", None);
        let (intermediate, certificate) = ca("intermediate", Some(&root));
        let (signer, downloads) = (Signer::new(), Arc::new(AtomicUsize::new(0)));
        let (keys, count) = (signer.jwks(), Arc::clone(&downloads));
        let certificate = certificate.der().to_vec();
        let handler = move |uri: Uri, headers: HeaderMap| async move {
            let url = format!("http://{}", headers["host"].to_str().unwrap());
            let discovery = json!({"issuer": url, "jwks_uri": format!("{url}/keys")});
            match uri.path() {
                "/keys" => keys.to_string().into_bytes(),
                "/ca.crt" => {
                    count.fetch_add(1, Ordering::SeqCst);
                    certificate
                }
                _ => discovery.to_string().into_bytes(),
            }
        };
        Self {
            url: serve(axum::Router::new().fallback(handler)).await,
            signer,
            root: root_certificate.pem(),
            intermediate,
            downloads,
        }
    }

    /// A certificate for the RSA key, with the address of the intermediate CA.
    fn certificate(&self, name: &str, issuer: &Ca) -> Vec<u8> {
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        let url = der(0x86, &[self.url.as_bytes(), b"/ca.crt"]);
        let access = der(
            0x30,
            &[&der(6, &[b"\x2b\x06\x01\x05\x05\x07\x30\x02"]), &url],
        );
        let (oid, content) = ([1, 3, 6, 1, 5, 5, 7, 1, 1], der(0x30, &[&access]));
        params.custom_extensions = vec![CustomExtension::from_oid_content(&oid, content)];
        let key = KeyPair::from_pem(RSA_KEY).unwrap();
        params.signed_by(&key, issuer).unwrap().der().to_vec()
    }

    fn vm(&self, id: u8) -> Vm {
        Vm {
            id,
            subscription: SUBSCRIPTION,
            object: OBJECT,
            is_version_2: false,
            has_two_identities: false,
            certificate: self.certificate("eastus.metadata.azure.com", &self.intermediate),
            cached: None,
            is_damaged: false,
        }
    }

    /// Starts a VM's metadata service, and returns the variable that leads to it.
    async fn boot(&self, vm: Vm) -> Env {
        let audience = if vm.is_version_2 { "" } else { "api://" };
        // The service caches the token, so every request gets the same.
        let token = self.signer.sign(json!({
            "aud": format!("{audience}{APPLICATION}"),
            "iss": self.url,
            "tid": TENANT,
            "oid": vm.object,
            "sub": vm.object,
            "appid": CLIENT,
        }));
        let handler = move |uri: Uri, headers: HeaderMap, Query(query): Query<Value>| async move {
            assert_eq!(headers["metadata"], "true");
            let (status, body) = match uri.path() {
                "/metadata/attested/document" => vm.document(query["nonce"].as_str().unwrap()),
                _ => vm.token(&token, &query),
            };
            (status, body.to_string())
        };
        let url = serve(axum::Router::new().fallback(handler)).await;
        env("AZURE_POD_IDENTITY_AUTHORITY_HOST", &url)
    }
}

impl Vm {
    fn token(&self, token: &str, query: &Value) -> (StatusCode, Value) {
        assert_eq!(query["resource"], format!("api://{APPLICATION}"));
        let error = match query["client_id"].as_str() {
            None if self.has_two_identities => "Multiple user assigned identities exist",
            Some(id) if id != CLIENT => "Identity not found",
            _ => return (StatusCode::OK, json!({"access_token": token})),
        };
        let body = json!({"error": "invalid_request", "error_description": error});
        (StatusCode::BAD_REQUEST, body)
    }

    fn document(&self, nonce: &str) -> (StatusCode, Value) {
        assert!(nonce.len() <= 32 && nonce.chars().all(char::is_alphanumeric));
        let signed = json!({
            "nonce": self.cached.unwrap_or(nonce),
            "plan": {"name": "", "product": "", "publisher": ""},
            "subscriptionId": self.subscription,
            "timeStamp": {"createdOn": "11/30/20 21:19:19 -0000"},
            "vmId": format!("77777777-aaaa-4aaa-8aaa-{:012}", self.id),
        })
        .to_string();
        let content = format!("{signed}{}", if self.is_damaged { " " } else { "" });
        let signature = signed_data(&content, &signed, &self.certificate);
        let body = json!({"encoding": "pkcs7", "signature": signature});
        (StatusCode::OK, body)
    }
}

/// Starts a server with a rule for the identity, and with one in the form of version 0.3.
async fn cluster(cloud: &Cloud) -> Secured {
    let world = World::new();
    let common = format!(
        "platform = \"azure\" tenant = \"{}\" subscription = \"{SUBSCRIPTION}\" \
         audience = \"api://{APPLICATION}\" issuer = \"{}\"",
        TENANT.to_uppercase(),
        cloud.url
    );
    let root = world.write("azure.pem", &cloud.root).display().to_string();
    let rules = format!(
        "secure_join {{ rules {{ {common} resource_group = \"shop\" }} \
         rules {{ {common} object_id = \"{OBJECT}\" ca_file = {root:?} }} }}"
    );
    Secured::start(world, 1, &rules).await
}

fn client(cluster: &Secured, n: u8, more: &str, env: Env) -> Agent {
    let settings = format!(
        "-hcl=secure_join {{ enabled = true platform = \"azure\" \
         audience = \"api://{APPLICATION}\" {more} }}"
    );
    cluster.client(n, &[&cluster.trust(), &settings], env)
}

#[tokio::test]
async fn vms_that_share_an_identity_enrol_and_return_without_their_data() {
    let cloud = Cloud::start().await;
    let cluster = cluster(&cloud).await;
    let first = cloud.boot(cloud.vm(2)).await;
    // The variable names an application, as it may for discovery.
    let first = [first, env("AZURE_CLIENT_ID", OTHER)].concat();
    let mut wiped = client(&cluster, 2, "", first);
    cluster.admits(&wiped, "n2").await;
    let vm = |id| Vm {
        is_version_2: true,
        has_two_identities: true,
        ..cloud.vm(id)
    };
    let variables = [cloud.boot(vm(3)).await, env("AZURE_CLIENT_ID", CLIENT)].concat();
    let by_variable = client(&cluster, 3, "", variables);
    let setting = format!("azure_client_id = \"{CLIENT}\"");
    let by_setting = client(&cluster, 4, &setting, cloud.boot(vm(4)).await);
    let undecided = client(&cluster, 5, "", cloud.boot(vm(5)).await);
    cluster.admits(&by_variable, "n3").await;
    cluster.admits(&by_setting, "n4").await;
    until_reported(&undecided, "credentials", "secure_join.azure_client_id").await;
    assert_eq!(cloud.downloads.load(Ordering::SeqCst), 1);

    wiped.signal("INT").await;
    wiped.ended().await;
    cluster.world.wipe(2);
    wiped.restart();
    cluster.admits(&wiped, "n2").await;
}

#[tokio::test]
async fn identity_and_document_must_both_be_valid_and_match_the_rule() {
    let cloud = Cloud::start().await;
    let cluster = cluster(&cloud).await;
    let mut vms = [2, 3, 4, 5, 6, 7].map(|id| cloud.vm(id));
    vms[0].object = OTHER;
    vms[1].subscription = OTHER;
    vms[2].cached = Some("1234567890");
    vms[3].is_damaged = true;
    vms[4].certificate = cloud.certificate("www.example.com", &cloud.intermediate);
    vms[5].certificate = cloud.certificate("metadata.azure.com", &ca("intermediate", None).0);
    let refusals = [
        "object_id=6666",
        "subscription=6666",
        "not made for this connection",
        "not signed by its certificate",
        "not signed by Azure's metadata service",
        "is not trusted",
    ];
    for (vm, words) in vms.into_iter().zip(refusals) {
        let refused = client(&cluster, vm.id, "", cloud.boot(vm).await);
        until_reported(&refused, "credentials", words).await;
    }
    assert_eq!(cluster.records().await.len(), 0);

    // The server has started with the outdated rule, which `validate` refuses.
    cluster.servers[0].logged("can never match").await;
    let base = "server = true data_dir = \"/d\"";
    let base = cluster.world.write("base.hcl", base);
    let [tls, common] = ["tls.hcl", "common.hcl"].map(|name| cluster.world.path(name));
    let [base, tls, common] = [&base, &tls, &common].map(|path| path.to_str().unwrap());
    let output = quorate(&["validate", base, tls, common], None).await;
    let is_refused = output.code == Some(1) && output.stderr.contains("write `object_id`");
    assert!(is_refused, "{output:?}");
}
