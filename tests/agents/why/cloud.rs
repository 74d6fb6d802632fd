//! Errors of a cloud's API, which is simulated.

use serde_json::Value;

use super::{all_say, listed, listening, ready, server};
use crate::support::World;
use crate::support::ec2::{Fault, Instance, StandIn};

/// Three servers whose only join source is the simulated API with this fault. Returns the reason
/// that each reports. Once the API works and lists them, they must serve.
async fn three(code: &str, fault: Option<Fault>) -> Vec<Value> {
    let world = World::new();
    let cloud = StandIn::start(Vec::new()).await.unwrap();
    if let Some(fault) = fault {
        cloud.fail(usize::MAX, fault);
    }
    let source = format!(
        "-retry-join=provider=aws region=eu-west-1 tag_key=role tag_value=server endpoint={} \
         access_key_id=AKIDEXAMPLE secret_access_key=never-shown",
        cloud.url()
    );
    let three = [1, 2, 3].map(|n| server(&world, n, &[], &[&source]));
    let [first, second, third] = &three;
    let begin = listening(&[first, second, third]).await;
    let output = all_say(begin, code, &[first, second, third]).await;
    for output in &output {
        assert!(!output.to_string().contains("never-shown"), "{output}");
        println!("{}", output["Sources"][0]["Error"]);
    }
    let instance = |n| Instance::running(&format!("i-{n}"), world.addr(n)).tag("role", "server");
    cloud.set_instances((1..=3).map(instance).collect());
    cloud.heal();
    for server in &three {
        ready(server).await;
    }
    output
}

const fn error(status: u16, code: &'static str) -> Fault {
    Fault::Error {
        status,
        code,
        retry_after: None,
    }
}

#[tokio::test]
async fn empty_cloud_result_names_source() {
    let output = three("discovery-empty", None).await;
    assert!(listed(&output[0], "Missing")[0].starts_with("provider=aws"));
}

#[tokio::test]
async fn rejected_credentials_show_vendor_code() {
    for output in three("credentials", Some(error(403, "AuthFailure"))).await {
        let error = output["Sources"][0]["Error"].as_str().unwrap();
        assert!(error.contains("AuthFailure"), "{error}");
    }
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn throttling_is_reported() {
    three("throttled", Some(error(503, "RequestLimitExceeded"))).await;
}
