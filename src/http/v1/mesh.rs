//! Service mesh and ACL endpoints that Consul's clients call at startup. Quorate implements neither
//! feature.

use std::sync::OnceLock;

use data_encoding::HEXLOWER;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair, SerialNumber};
use serde_json::{Value, json};

use crate::acl::{Level, Resource};
use crate::http::server::endpoint::Context;
use crate::http::server::reply::{HandlerResult, Refusal, Reply};
use crate::http::server::request::ApiRequest;

/// Lists the root certificates of the service mesh.
///
/// Quorate has no service mesh, but some clients do not start until a root certificate exists. The
/// first request therefore generates a placeholder certificate, whose private key is discarded.
pub(in crate::http) async fn roots(context: Context, request: ApiRequest) -> HandlerResult {
    static ROOT: OnceLock<Value> = OnceLock::new();
    let made = if let Some(root) = ROOT.get() {
        root.clone()
    } else {
        let root = root().map_err(|error| Refusal::failed(error.to_string()))?;
        ROOT.get_or_init(|| root).clone()
    };
    let cluster = context.node.own().says.cluster.unwrap_or_default();
    let id = made.get("ID").cloned();
    let shown = json!({
        "ActiveRootID": id,
        "TrustDomain": format!("{cluster}.consul"),
        "Roots": [made],
    });
    Ok(Reply::json(&request.params, &shown)?.with_index(1))
}

fn root() -> Result<Value, rcgen::Error> {
    let serial: [u8; 8] = rand::random();
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.serial_number = Some(SerialNumber::from_slice(&serial));
    params
        .distinguished_name
        .push(DnType::CommonName, "Quorate: no service mesh");
    let certificate = params.self_signed(&KeyPair::generate()?)?;
    let digest = ring::digest::digest(&ring::digest::SHA256, certificate.der());
    let hex = |bytes: &[u8]| {
        let pairs: Vec<String> = bytes.chunks(1).map(|it| HEXLOWER.encode(it)).collect();
        pairs.join(":")
    };
    let time = |unix_seconds: i64| {
        let since = u64::try_from(unix_seconds).unwrap_or_default();
        crate::telemetry::rfc3339(since.saturating_mul(1_000))
    };
    Ok(json!({
        "ID": hex(digest.as_ref().get(..20).unwrap_or_default()),
        "Name": "Quorate: no service mesh",
        "SerialNumber": u64::from_be_bytes(serial),
        "SigningKeyID": hex(&serial),
        "ExternalTrustDomain": "",
        "NotBefore": time(params.not_before.unix_timestamp()),
        "NotAfter": time(params.not_after.unix_timestamp()),
        "RootCert": certificate.pem(),
        "IntermediateCerts": null,
        "Active": true,
        "PrivateKeyType": "ec",
        "PrivateKeyBits": 256,
        "CreateIndex": 1,
        "ModifyIndex": 1,
    }))
}

/// Lists things that cannot be created here, such as config entries, for tools that enumerate them.
pub(in crate::http) async fn empty_list(context: Context, request: ApiRequest) -> HandlerResult {
    if request.rest.contains('/') {
        return Err(Refusal::not_found("Config entry not found"));
    }
    nothing(context, request).await
}

/// The proxies or gateways of a service. There are none, but Consul requires access to the service.
pub(in crate::http) async fn proxies(context: Context, request: ApiRequest) -> HandlerResult {
    let name = request.require_rest("service name")?;
    let permit = context.enforce(|it| it.require(Resource::Service, Level::Read, name));
    permit.await?;
    nothing(context, request).await
}

/// An empty list. It never changes, so a blocking query waits until it times out.
pub(in crate::http) async fn nothing(context: Context, request: ApiRequest) -> HandlerResult {
    // Like any list, it is refused to an unknown token.
    context.authorizer().await?;
    if request
        .params
        .non_empty("index")
        .is_some_and(|it| it != "0")
    {
        let wait = tokio::time::sleep(request.params.wait(request.random)?);
        context.unless_stopping(wait).await?;
    }
    Ok(Reply::json::<[u8]>(&request.params, &[])?.with_index(1))
}
