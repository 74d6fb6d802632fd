//! The metadata service of an instance, and credentials from such a service. The SDK's chain runs
//! in a process of its own.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use aws_config::imds;
use aws_config::provider_config::ProviderConfig;
use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::{MethodRouter, get, put};
use tokio::net::TcpListener;

use super::super::transport::Transport;
use super::cloud::{Cloud, Response, error_response, good};
use super::process::{resolve_in, resolve_in_child, signer};
use super::{THREE, three};
use crate::aws::chain::Chain;
use crate::tests::mock::RuntimeClock;
use crate::{Environment, FakeDns, Io, Limits, Lookup, Query, resolve};

/// The credentials of an instance's role, in the format of the metadata service.
const ROLE: &str = concat!(
    r#"{"Code":"Success","LastUpdated":"2026-01-01T00:00:00Z","Type":"AWS-HMAC","#,
    r#""AccessKeyId":"AKIDROLE","SecretAccessKey":"s","Token":"of-the-role","#,
    r#""Expiration":"2099-01-01T00:00:00Z"}"#,
);

/// Responds only to requests that carry the given token or, with `None`, no token.
fn told(token: Option<&'static str>, text: &'static str) -> MethodRouter {
    get(async move |headers: HeaderMap| {
        let rendered = headers.get("x-aws-ec2-metadata-token");
        let is_known = rendered.map(|one| one.to_str().unwrap()) == token;
        let status = if is_known {
            StatusCode::OK
        } else {
            StatusCode::UNAUTHORIZED
        };
        (status, text)
    })
}

/// Serves on loopback, and returns the URL.
pub(super) async fn served(router: Router) -> String {
    let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, router).await });
    endpoint
}

/// The metadata service of an instance with a role, as far as it is needed for region and
/// credentials
/// (<https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/instancedata-data-categories.html>).
async fn metadata_service(token: Option<&'static str>, tokens: MethodRouter) -> String {
    let role = "/latest/meta-data/iam/security-credentials/";
    let router = Router::new()
        .route("/latest/api/token", tokens)
        .route(
            "/latest/meta-data/placement/region",
            told(token, "eu-west-3"),
        )
        .route(role, told(token, "agents"))
        .route(&format!("{role}agents"), told(token, ROLE));
    served(router).await
}

/// A metadata service that returns a token and requires it.
pub(super) async fn with_tokens() -> String {
    let tokens = put(async || {
        let mut headers = HeaderMap::new();
        headers.insert("x-aws-ec2-metadata-token-ttl-seconds", 21_600.into());
        (headers, "token")
    });
    metadata_service(Some("token"), tokens).await
}

#[tokio::test]
async fn region_and_credentials_come_from_the_instance() {
    let ec2 = three().await;
    let printed = resolve_in_child(&[
        ("AWS_ENDPOINT_URL", &ec2.url()),
        // Many machines have this in `/etc/environment`.
        ("AWS_DEFAULT_REGION", "us-east-1"),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &with_tokens().await),
    ])
    .await;
    assert!(
        printed.contains(&format!("found {}", THREE.join(" "))),
        "{printed}"
    );
    let signer = signer(&ec2);
    assert!(
        signer.contains("Credential=AKIDROLE/") && signer.contains("/eu-west-3/"),
        "{signer}"
    );
}

#[tokio::test]
async fn metadata_timeout_mentions_hop_limit() {
    // It accepts connections and never answers, as if the hop limit were too low.
    let silent = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    let endpoint = format!("http://{}", silent.local_addr().unwrap());
    let mut variables = vec![("AWS_EC2_METADATA_SERVICE_ENDPOINT", endpoint.as_str())];
    let printed = resolve_in("process::child_with_paused_clock", &variables).await;
    assert!(
        printed.contains("failed aws: find the region: unavailable"),
        "{printed}"
    );
    assert!(printed.contains("hop limit of 2"), "{printed}");

    variables.push(("AWS_REGION", "eu-west-2"));
    let printed = resolve_in("process::child_with_paused_clock", &variables).await;
    assert!(
        printed.contains("failed aws: load credentials: no answer in time"),
        "{printed}"
    );
    assert!(printed.contains("hop limit of 2"), "{printed}");
}

#[tokio::test]
async fn metadata_falls_back_to_imds_v1() {
    let ec2 = three().await;
    let (url, tokens) = (ec2.url(), put(async || StatusCode::NOT_FOUND));
    let metadata = metadata_service(None, tokens).await;
    let mut variables = vec![
        ("AWS_ENDPOINT_URL", url.as_str()),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &metadata),
    ];
    let printed = resolve_in_child(&variables).await;
    assert!(printed.contains("found 10.0.0.1"), "{printed}");
    let signer = signer(&ec2);
    let is_of_instance = signer.contains("AKIDROLE/") && signer.contains("/eu-west-3/");
    assert!(is_of_instance, "{signer}");

    variables.push(("AWS_EC2_METADATA_V1_DISABLED", "true"));
    let printed = resolve_in_child(&variables).await;
    assert!(printed.contains("failed aws: find the region"), "{printed}");
}

#[tokio::test(start_paused = true)]
async fn lost_imds_token_is_awaited_once() {
    let cloud = Cloud::new(
        |received| match received.header("x-aws-ec2-metadata-token") {
            _ if received.url.ends_with("/token") => Response::Hang,
            "" => good("eu-west-3"),
            _ => Response::Status(401, String::new()),
        },
    );
    let query = Query::parse("provider=aws tag_key=role tag_value=server").unwrap();
    let io = Io::new(Environment::fixed([]), FakeDns::default()).with_http(cloud.clone());
    let limits = Limits::default();
    let transport = Transport::open(Lookup {
        query: &query,
        io: &io,
        limits: &limits,
    });
    for _service in 0..2 {
        let config =
            ProviderConfig::without_region().with_http_client(Chain::new(transport.clone()));
        let service = imds::Client::builder().configure(&config);
        let service = service.endpoint("http://169.254.169.254").unwrap().build();
        let region = service.get("/latest/meta-data/placement/region").await;
        assert_eq!(region.unwrap().as_ref(), "eu-west-3");
    }
    let received = cloud.requests();
    let paths: Vec<&str> = received
        .iter()
        .map(|one| one.url.rsplit('/').next().unwrap())
        .collect();
    assert_eq!(paths, ["token", "region", "region"]);
}

/// Reads three pages in simulated time. The first credentials expire at the third page, 19 s into
/// a lookup that may take 30 s.
#[tokio::test(start_paused = true)]
#[ignore = "other tests run it in a process of its own"]
async fn child_whose_credentials_expire() {
    let loads = AtomicU32::new(0);
    let cloud = Cloud::new(move |asked| {
        let slow =
            |seconds, body: &str| Response::Slow(Duration::from_secs(seconds), body.to_owned());
        if asked.url.ends_with("/role") {
            let id = format!("AKID{}", loads.fetch_add(1, Ordering::Relaxed));
            // The response must take time: an immediate one would beat even a timeout of zero.
            return slow(1, &ROLE.replace("AKIDROLE", &id));
        }
        match asked.field("NextToken") {
            "" => slow(9, include_str!("../testdata/instances_1.xml")),
            "token-1" => slow(9, include_str!("../testdata/instances_2.xml")),
            _ if asked.signer() == "AKID0" => error_response(400, "ExpiredToken"),
            _ => good(include_str!("../testdata/instances_3.xml")),
        }
    });
    let io = Io::new(Environment::Process, FakeDns::default())
        .with_http(cloud.clone())
        .with_clock(RuntimeClock::start());
    let query = Query::parse("provider=aws region=eu-west-1 tag_key=role tag_value=server");
    let gaps = resolve(&query.unwrap(), &io)
        .await
        .map(|answer| answer.gaps);
    println!("gaps {gaps:?} after {} s", io.clock().elapsed().as_secs());
    println!("signed by {}", cloud.requests().last().unwrap().signer());
}

#[tokio::test]
async fn credentials_are_reloaded_late_in_lookup() {
    let variables = [
        (
            "AWS_CONTAINER_CREDENTIALS_FULL_URI",
            "http://127.0.0.1/role",
        ),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ];
    let printed = resolve_in("instance::child_whose_credentials_expire", &variables).await;
    assert!(
        printed.contains("gaps Ok([]) after 20 s\nsigned by AKID1"),
        "{printed}"
    );
}

#[tokio::test(start_paused = true)]
async fn metadata_service_is_asked_by_ipv6_only_in_aws() {
    for (assumed, wanted) in [(Some("aws"), Some("eu-west-3")), (None, None)] {
        let cloud = Cloud::new(|asked| match (asked.host(), asked.url.ends_with("token")) {
            ("[fd00:ec2::254]", true) => Response::Status(404, String::new()),
            ("[fd00:ec2::254]", false) => good("eu-west-3"),
            _ => Response::Refuse,
        });
        let mut io = Io::new(Environment::fixed([]), FakeDns::default()).with_http(cloud);
        io.assumed_cloud = assumed;
        let transport = Transport::open(Lookup {
            query: &Query::parse("provider=auto").unwrap(),
            io: &io,
            limits: &Limits::default(),
        });
        let config = super::super::account::config(&transport);
        let client = imds::Client::builder().configure(&config).build();
        let region = client.get("/latest/meta-data/placement/region").await.ok();
        assert_eq!(region.as_ref().map(AsRef::as_ref), wanted);
    }
}

#[tokio::test(start_paused = true)]
async fn unreachable_host_is_named_with_the_variable_that_leads_to_ipv6() {
    let cloud = Cloud::new(|asked| match asked.host() {
        "ecs.eu-west-1.api.aws" => good(r#"{"clusterArns": []}"#),
        _ => Response::Refuse,
    });
    let keys = "service=ecs region=eu-west-1 access_key_id=a secret_access_key=b";
    let error = cloud.resolve_with(&[], keys).await.unwrap_err();
    assert!(
        error.to_string().contains("ecs.eu-west-1.amazonaws.com"),
        "{error}"
    );
    let advised = error.remedy().unwrap().split('`').nth(1).unwrap();
    let variable = advised.split_once('=').unwrap();
    cloud.resolve_with(&[variable], keys).await.unwrap();
}
