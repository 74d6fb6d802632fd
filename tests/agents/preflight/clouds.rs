//! Removes one permission at a time from a server in Azure, Google Cloud and Kubernetes.
//!
//! The refusals have the form and the codes of published answers of these APIs, with other names.

use std::net::Ipv4Addr;

use quorate_discovery::Request;
use quorate_providers::Reply;
use serde_json::{Value, json};

use super::vendor::{Account, Vendor, env, reply, s3_action, store, with_header};
use super::*;

struct Server {
    world: World,
    vendor: Vendor,
}

impl Server {
    async fn start(answer: fn(&mut Account, &Request, Ipv4Addr) -> Reply) -> Self {
        let world = World::new();
        secret_file(&world, "secret").await;
        let ip = world.addr(1);
        let vendor = Vendor::start(move |account, request| answer(account, request, ip)).await;
        Self { world, vendor }
    }

    /// `URL` in the settings stands for the mock.
    async fn without(&self, thing: &str, settings: &str) -> Report {
        self.vendor.withhold(thing);
        let url = &self.vendor.url;
        let mut flags = self.world.flags(1);
        flags.push(secured_by(self.world.path("secret").to_str().unwrap()));
        flags.push(format!(
            "-hcl=server = true\n{}",
            settings.replace("URL", url)
        ));
        let variables = env(&[
            ("AZURE_POD_IDENTITY_AUTHORITY_HOST", url),
            ("GCE_METADATA_HOST", url.trim_start_matches("http://")),
            ("POD_NAME", "own"),
            ("POD_NAMESPACE", "shop"),
        ]);
        Report::of(&flags, variables).await
    }
}

fn json_reply(status: u16, body: &Value) -> Reply {
    reply(status, body.to_string())
}

const TOKEN: &str = r#"{"access_token": "hush", "expires_in": 3600, "token_type": "Bearer"}"#;
const SUBSCRIPTION: &str = "11111111-1111-1111-1111-111111111111";
const SCALE_SETS: &str = "Microsoft.Compute/virtualMachineScaleSets";

fn azure(account: &mut Account, request: &Request, ip: Ipv4Addr) -> Reply {
    let path = request.url.path();
    let own = format!(
        "/subscriptions/{SUBSCRIPTION}/resourceGroups/g/providers/Microsoft.Compute/virtualMachines/own"
    );
    let machines = "Microsoft.Compute/virtualMachines/read";
    let (action, status, body) = match path.rsplit('/').next().unwrap() {
        _ if path.starts_with("/backups") => return azure_blobs(account, request),
        "token" => return reply(200, TOKEN),
        "compute" => {
            return json_reply(
                200,
                &json!({"location": "westeurope", "name": "own", "resourceId": own, "vmId": "a1"}),
            );
        }
        "networkInterfaces" => {
            let properties = json!({
                "primary": true, "virtualMachine": {"id": own},
                "ipConfigurations": [{"properties": {"primary": true, "privateIPAddress": ip}}],
            });
            let card = json!({"id": "card", "tags": {"role": "prod"}, "properties": properties});
            (
                "Microsoft.Network/networkInterfaces/read",
                200,
                json!({"value": [card]}),
            )
        }
        "virtualMachineScaleSets" => return json_reply(200, &json!({"value": []})),
        "virtualMachines" => (machines, 200, json!({"value": []})),
        "own" => (machines, 200, json!({"properties": {"vmId": "a1"}})),
        _ => (
            machines,
            404,
            json!({"error": {"code": "ResourceNotFound"}}),
        ),
    };
    if account.withheld != action {
        return json_reply(status, &body);
    }
    azure_refusal(action, path)
}

/// The machine is in a uniform scale set, which has the tag.
fn azure_scale_set(account: &mut Account, request: &Request, ip: Ipv4Addr) -> Reply {
    let path = request.url.path();
    let set = format!("/subscriptions/{SUBSCRIPTION}/resourceGroups/g/providers/{SCALE_SETS}/set");
    let own = format!("{set}/virtualMachines/0");
    let properties = json!({
        "primary": true, "virtualMachine": {"id": own},
        "ipConfigurations": [{"properties": {"primary": true, "privateIPAddress": ip}}],
    });
    let (action, status, body) = match path.split_once(SCALE_SETS).map(|(_, below)| below) {
        None if path.ends_with("/token") => return reply(200, TOKEN),
        None if path.ends_with("/compute") => {
            let metadata =
                json!({"location": "westeurope", "name": "set_0", "resourceId": own, "vmId": "a1"});
            return json_reply(200, &metadata);
        }
        None => return json_reply(200, &json!({"value": []})),
        Some("") => (
            "read",
            200,
            json!({"value": [{"id": set, "name": "set", "tags": {"role": "prod"}}]}),
        ),
        Some("/set") => ("read", 200, json!({"properties": {}})),
        Some("/set/networkInterfaces") => (
            "networkInterfaces/read",
            200,
            json!({"value": [{"id": "card", "properties": properties}]}),
        ),
        Some("/set/virtualMachines") => (
            "virtualMachines/read",
            200,
            json!({"value": [{"id": own, "location": "westeurope"}]}),
        ),
        Some("/set/virtualMachines/0") => (
            "virtualMachines/read",
            200,
            json!({"properties": {"vmId": "a1"}}),
        ),
        Some(_) => (
            "virtualMachines/read",
            404,
            json!({"error": {"code": "ResourceNotFound"}}),
        ),
    };
    let action = format!("{SCALE_SETS}/{action}");
    if account.withheld != action {
        return json_reply(status, &body);
    }
    azure_refusal(&action, path)
}

fn azure_refusal(action: &str, path: &str) -> Reply {
    let message = format!(
        "The client 'c1' with object id 'o1' does not have authorization to perform action '{action}' over scope '{path}' or the scope is invalid."
    );
    json_reply(
        403,
        &json!({"error": {"code": "AuthorizationFailed", "message": message}}),
    )
}

fn azure_blobs(account: &mut Account, request: &Request) -> Reply {
    let refusal = "<Error><Code>AuthorizationPermissionMismatch</Code><Message>This request is not \
                   authorized to perform this operation using this permission.\nRequestId:1</Message></Error>";
    let action = match request.method.as_str() {
        "PUT" => "blobs/write",
        "POST" => "blobs/delete",
        _ => "blobs/read",
    };
    let is_denied = account.withheld == action;
    let component = request.url.query_pairs().find(|(key, _)| key == "comp");
    match &*component.unwrap_or_default().1 {
        // A batch is accepted even if its deletion is refused.
        "batch" => {
            let (status, body) = if is_denied {
                ("403 Forbidden", refusal)
            } else {
                account.objects.clear();
                ("202 Accepted", "")
            };
            let parts = format!(
                "--b\r\nContent-Type: application/http\r\nContent-ID: 0\r\n\r\nHTTP/1.1 {status}\r\nx-ms-version: 2023-11-03\r\n\r\n{body}\r\n--b--\r\n"
            );
            with_header(
                reply(202, parts),
                "content-type",
                "multipart/mixed; boundary=b",
            )
        }
        _ if is_denied => reply(403, refusal),
        "list" => reply(200, "<EnumerationResults><Blobs/></EnumerationResults>"),
        "block" => {
            account
                .objects
                .entry("blocks".to_owned())
                .or_default()
                .extend(&request.body);
            reply(201, "")
        }
        "blocklist" => {
            let whole = account.objects.remove("blocks").unwrap();
            account
                .objects
                .insert(request.url.path().replace("/backups/", ""), whole);
            reply(201, "")
        }
        _ => store::answer(&mut account.objects, request),
    }
}

#[tokio::test]
async fn each_missing_permission_in_azure_is_named() {
    let server = Server::start(azure).await;
    let settings = format!(
        r#"retry_join = ["provider=azure subscription_id={SUBSCRIPTION} tag_name=role tag_value=prod endpoint=URL"]
        cloud {{ enabled = true provider = "azure" }}
        backup {{ url = "azure://backups?account=shop&endpoint=URL" }}"#
    );
    server
        .without("", &settings)
        .await
        .passes("place machines join store");
    for (action, checks) in [
        ("blobs/read", "store"),
        ("blobs/write", "store"),
        ("blobs/delete", "store"),
        ("Microsoft.Network/networkInterfaces/read", "join"),
        ("Microsoft.Compute/virtualMachines/read", "machines"),
    ] {
        server
            .without(action, &settings)
            .await
            .blames(checks, &format!("`{action}`"));
    }
}

#[tokio::test]
async fn each_missing_permission_for_a_scale_set_is_named() {
    let server = Server::start(azure_scale_set).await;
    let settings = format!(
        r#"retry_join = ["provider=azure subscription_id={SUBSCRIPTION} tag_name=role tag_value=prod endpoint=URL"]
        cloud {{ enabled = true provider = "azure" }}"#
    );
    server
        .without("", &settings)
        .await
        .passes("place machines join");
    for (action, check) in [
        ("read", "join"),
        ("networkInterfaces/read", "join"),
        ("virtualMachines/read", "machines"),
    ] {
        let action = format!("{SCALE_SETS}/{action}");
        server
            .without(&action, &settings)
            .await
            .blames(check, &format!("`{action}`"));
    }
}

fn google(account: &mut Account, request: &Request, ip: Ipv4Addr) -> Reply {
    let path = request.url.path();
    let metadata = |text| with_header(reply(200, text), "metadata-flavor", "Google");
    let error = |status, reason, message: &str| {
        let errors = json!([{"message": message, "domain": "global", "reason": reason}]);
        json_reply(
            status,
            &json!({"error": {"code": status, "message": message, "errors": errors}}),
        )
    };
    let (permission, granted) = match path.rsplit('/').next().unwrap() {
        _ if path.starts_with("/backups") => return google_storage(account, request),
        "token" => return metadata(TOKEN),
        "zone" => return metadata("projects/1/zones/us-east1-b"),
        "project-id" => return metadata("shop-1"),
        "name" => return metadata("own"),
        "id" => return metadata("17"),
        "preempted" => return metadata("FALSE"),
        "maintenance-event" => return metadata("NONE"),
        "instances" => {
            let own = json!({
                "id": "17", "name": "own", "status": "RUNNING",
                "labels": {"role": "prod"}, "networkInterfaces": [{"networkIP": ip}],
            });
            let zones = json!({"zones/us-east1-b": {"instances": [own]}});
            (
                "compute.instances.list",
                json_reply(
                    200,
                    &json!({"kind": "compute#instanceAggregatedList", "items": zones}),
                ),
            )
        }
        "own" => (
            "compute.instances.get",
            json_reply(200, &json!({"id": "17"})),
        ),
        _ => (
            "compute.instances.get",
            error(404, "notFound", "The resource was not found"),
        ),
    };
    match account.withheld.as_str() {
        "compute.readonly" => error(
            403,
            "insufficientPermissions",
            "Request had insufficient authentication scopes.",
        ),
        withheld if withheld == permission => error(
            403,
            "forbidden",
            &format!("Required '{permission}' permission for 'projects/shop-1'"),
        ),
        _ => granted,
    }
}

fn google_storage(account: &mut Account, request: &Request) -> Reply {
    let permission = match s3_action(request) {
        "s3:ListBucket" => "storage.objects.list",
        "s3:GetObject" => "storage.objects.get",
        "s3:PutObject" => "storage.objects.create",
        "s3:DeleteObject" => "storage.objects.delete",
        _ => "storage.multipartUploads.abort",
    };
    let details = match account.withheld.as_str() {
        "devstorage.read_write" if request.method != "GET" => {
            "Provided scope(s) are not authorized".to_owned()
        }
        withheld if withheld == permission => {
            format!("agent@shop-1 does not have {permission} access")
        }
        _ => return store::answer(&mut account.objects, request),
    };
    reply(
        403,
        format!(
            "<Error><Code>AccessDenied</Code><Message>Access denied.</Message><Details>{details}</Details></Error>"
        ),
    )
}

#[tokio::test]
async fn each_missing_permission_or_scope_in_google_cloud_is_named() {
    let server = Server::start(google).await;
    let settings = r#"retry_join = ["provider=gce label_key=role label_value=prod endpoint=URL"]
        cloud { enabled = true provider = "gce" }
        backup { url = "gs://backups?endpoint=URL" }"#;
    server
        .without("", settings)
        .await
        .passes("place notices machines join store");
    for (permission, checks) in [
        ("storage.objects.list", "store"),
        ("storage.objects.get", "store"),
        ("storage.objects.create", "store"),
        ("storage.objects.delete", "store"),
        ("storage.multipartUploads.abort", "store"),
        ("devstorage.read_write", "store"),
        ("compute.instances.list", "join"),
        ("compute.instances.get", "machines"),
        ("compute.readonly", "machines join"),
    ] {
        server
            .without(permission, settings)
            .await
            .blames(checks, &format!("`{permission}`"));
    }
}

fn kubernetes(account: &mut Account, request: &Request, ip: Ipv4Addr) -> Reply {
    let pod = json!({
        "metadata": {"name": "own", "namespace": "shop", "uid": "u1"},
        "spec": {"nodeName": "host"},
        "status": {"phase": "Running", "podIP": ip, "conditions": [{"type": "Ready", "status": "False"}]},
    });
    let (right, status, body) = match request.url.path().rsplit('/').next().unwrap() {
        "pods" => ("list pods", 200, json!({"metadata": {}, "items": [pod]})),
        "own" => ("get pods", 200, pod),
        "host" => ("get nodes", 200, json!({"metadata": {"uid": "u2"}})),
        "tokenreviews" => ("create tokenreviews", 201, json!({"status": {"user": {}}})),
        _ => ("get pods", 404, json!({"reason": "NotFound"})),
    };
    if account.withheld != right {
        return json_reply(status, &body);
    }
    let (verb, kind) = right.split_once(' ').unwrap();
    let message = format!(
        r#"{kind} is forbidden: User "system:serviceaccount:shop:agent" cannot {verb} resource "{kind}""#
    );
    let refusal = json!({
        "kind": "Status", "apiVersion": "v1", "status": "Failure", "message": message,
        "reason": "Forbidden", "details": {"kind": kind}, "code": 403,
    });
    json_reply(403, &refusal)
}

#[tokio::test]
async fn each_missing_permission_in_kubernetes_is_named() {
    let server = Server::start(kubernetes).await;
    let ca = rcgen::generate_simple_self_signed(["ca".to_owned()]).unwrap();
    let settings = format!(
        r#"retry_join = ["provider=k8s namespace=shop label_selector=app include_not_ready=true endpoint=URL token=hush"]
        cloud {{ enabled = true provider = "k8s" }}
        secure_join {{ rules {{
            platform = "k8s" namespace = "shop" service_account = "web" audience = "prod"
            host = "URL" ca_file = "{}" token_file = "{}"
        }} }}"#,
        server.world.write("ca.crt", &ca.cert.pem()).display(),
        server.world.write("token", "hush").display(),
    );
    server
        .without("", &settings)
        .await
        .passes("place machines join enrolment");
    for (right, checks, remedy) in [
        (
            "list pods",
            "join",
            "shop:agent to a Role in the namespace shop that allows `list` on `pods`",
        ),
        ("get pods", "place", "`get` on `pods`"),
        (
            "get nodes",
            "place",
            "ClusterRole that allows `get` on `nodes`",
        ),
        (
            "create tokenreviews",
            "enrolment",
            "`create` on `tokenreviews`",
        ),
    ] {
        server
            .without(right, &settings)
            .await
            .blames(checks, remedy);
    }
    let only_ready = settings.replace("include_not_ready=true", "");
    server
        .without("", &only_ready)
        .await
        .blames("join", "`include_not_ready=true`");
}
