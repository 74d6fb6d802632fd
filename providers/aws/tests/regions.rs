//! Several regions at the same time, and the origin of the default region.

use super::cloud::{Cloud, FailureCase, Received, Response, error_response, good};
use super::contact_list;
use crate::{Kind, Retry};

const PAGE_1: &str = include_str!("../testdata/instances_1.xml");
const PAGE_3: &str = include_str!("../testdata/instances_3.xml");

const TWO: &str = "region=eu-west-1,us-east-1";

/// Replies with one instance, 10.0.0.5.
fn ireland(_asked: &Received) -> Response {
    good(PAGE_3)
}

/// A cloud in which eu-west-1 works, and us-east-1 gives this reply.
fn virginia(play: impl Fn(&Received) -> Response + Send + Sync + 'static) -> Cloud {
    Cloud::new(move |asked| {
        if asked.host().contains("us-east-1") {
            play(asked)
        } else {
            ireland(asked)
        }
    })
}

fn denied(code: &str) -> Response {
    let body = format!("<Response><Errors><Error><Code>{code}</Code></Error></Errors></Response>");
    Response::Status(403, body)
}

#[tokio::test(start_paused = true)]
async fn each_region_uses_its_endpoint() {
    let cloud = virginia(|_asked| good(&PAGE_3.replace("10.0.0.5", "10.9.0.5")));
    let answer = cloud
        .ask("region=\"eu-west-1, us-east-1,cn-north-1\"")
        .await
        .unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.5", "10.9.0.5"]);
    assert!(answer.is_complete());
    let mut received: Vec<(String, bool)> = cloud
        .requests()
        .iter()
        .map(|received| {
            let region = received.host().split('.').nth(1).unwrap();
            let is_signed = received.scope().ends_with(&format!("/{region}/ec2"));
            (received.host().to_owned(), is_signed)
        })
        .collect();
    received.sort();
    let hosts = [
        "ec2.cn-north-1.amazonaws.com.cn",
        "ec2.eu-west-1.amazonaws.com",
        "ec2.us-east-1.amazonaws.com",
    ];
    assert_eq!(received, hosts.map(|host| (host.to_owned(), true)));
}

#[tokio::test(start_paused = true)]
async fn unreadable_region_is_gap() {
    let rows: [FailureCase; 6] = [
        (|| denied("UnauthorizedOperation"), Kind::Denied),
        (|| denied("AuthFailure"), Kind::Credentials),
        (|| denied("RequestLimitExceeded"), Kind::Throttled),
        (|| good("<html>Log in</html>"), Kind::Answer),
        (|| Response::Refuse, Kind::Unavailable),
        (|| Response::Hang, Kind::Timeout),
    ];
    for (bad, kind) in rows {
        let answer = virginia(move |_asked| bad()).ask(TWO).await.unwrap();
        assert_eq!(contact_list(&answer), ["10.0.0.5"], "{kind:?}");
        let [gap] = answer.gaps.try_into().unwrap();
        assert_eq!(gap.part, "region us-east-1");
        assert_eq!(gap.error.kind(), kind, "{}", gap.error);
    }
}

#[tokio::test(start_paused = true)]
async fn all_regions_unreadable_is_error() {
    let cloud = Cloud::new(|_asked| denied("UnauthorizedOperation"));
    let error = cloud.ask(TWO).await.unwrap_err();
    assert_eq!(
        (error.kind(), error.retry()),
        (Kind::Denied, Retry::Backoff)
    );
    assert_eq!(cloud.requests().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn earlier_pages_are_kept_unless_response_is_malformed() {
    let rows: [FailureCase; 2] = [
        (|| denied("UnauthorizedOperation"), Kind::Denied),
        (|| good("nonsense"), Kind::Answer),
    ];
    for (second, kind) in rows {
        let cloud = virginia(move |asked| match asked.field("NextToken") {
            "" => good(PAGE_1),
            _ => second(),
        });
        let answer = cloud.ask(TWO).await.unwrap();
        let wanted: &[&str] = match kind {
            Kind::Answer => &["10.0.0.5"],
            _ => &["10.0.0.1", "10.0.0.5"],
        };
        assert_eq!(contact_list(&answer), wanted);
        let [gap] = answer.gaps.try_into().unwrap();
        assert_eq!(gap.error.kind(), kind);
    }
}

#[tokio::test(start_paused = true)]
async fn cluster_may_be_absent_from_some_regions() {
    let tasks = include_str!("../testdata/tasks.json");
    let absent = || error_response(400, "ClusterNotFoundException");
    let cloud = Cloud::new(move |asked| match asked.action() {
        _ if asked.host().contains("us-east-1") => absent(),
        "ListTasks" => good(include_str!("../testdata/task_arns_2.json")),
        _ => good(tasks),
    });
    let keys = format!("{TWO} service=ecs ecs_cluster=blue");
    let answer = cloud.ask(&keys).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.1.0.1", "10.1.0.2"]);
    assert!(answer.is_complete());

    let error = Cloud::new(move |_asked| absent())
        .ask(&keys)
        .await
        .unwrap_err();
    assert!(
        error.to_string().contains("ClusterNotFoundException"),
        "{error}"
    );
}

/// The variable in an ECS task. The metadata endpoint is at this address.
const TASK: (&str, &str) = (
    "ECS_CONTAINER_METADATA_URI_V4",
    "http://169.254.170.2/v4/abc",
);

#[tokio::test(start_paused = true)]
async fn task_region_overrides_variable() {
    let task = r#"{"Cluster":"blue","TaskARN":"arn:aws:ecs:eu-west-3:123456789012:task/blue/1"}"#;
    let empty = "<DescribeInstancesResponse><reservationSet/></DescribeInstancesResponse>";
    let cloud = Cloud::new(move |received| match received.url.as_str() {
        "http://169.254.170.2/v4/abc/task" => good(task),
        _ => good(empty),
    });
    let variables = [
        ("AWS_ACCESS_KEY_ID", "A"),
        ("AWS_SECRET_ACCESS_KEY", "s"),
        ("AWS_REGION", "eu-west-2"),
        TASK,
    ];
    let hint = "; EC2 instances were searched, and `service=ecs` searches tasks";
    for (variables, region, origin, hint) in [
        (&variables[..], "eu-west-3", "the ECS task", hint),
        (&variables[..3], "eu-west-2", "AWS_REGION", ""),
    ] {
        let mut cloud = cloud.clone();
        cloud.notes = crate::Notes::default();
        let answer = cloud.resolve_with(variables, "").await.unwrap();
        let received = cloud.requests();
        let host = format!("ec2.{region}.amazonaws.com");
        assert_eq!(received.last().unwrap().host(), host);
        let message = format!("nothing was found in region {region} (from {origin}){hint}");
        assert_eq!(answer.why_empty(&cloud.notes), Some(message));
    }
}

#[tokio::test(start_paused = true)]
async fn region_variable_is_used_if_task_metadata_fails() {
    let cloud = Cloud::new(|received| match received.url.as_str() {
        "http://169.254.170.2/v4/abc/task" => Response::Refuse,
        _ => ireland(received),
    });
    let variables = [
        ("AWS_ACCESS_KEY_ID", "A"),
        ("AWS_SECRET_ACCESS_KEY", "s"),
        ("AWS_REGION", "eu-west-2"),
        TASK,
    ];
    cloud.resolve_with(&variables, "").await.unwrap();
    let received = cloud.requests();
    assert_eq!(
        received.last().unwrap().host(),
        "ec2.eu-west-2.amazonaws.com"
    );
}

#[tokio::test(start_paused = true)]
async fn task_metadata_without_region_is_error() {
    let variables = [
        ("AWS_ACCESS_KEY_ID", "A"),
        ("AWS_SECRET_ACCESS_KEY", "s"),
        TASK,
    ];
    for body in [
        "{}",
        r#"{"TaskARN":"a"}"#,
        r#"{"TaskARN":"arn:aws:ecs::1:task/1"}"#,
        "",
    ] {
        let cloud = Cloud::new(move |_asked| good(body));
        let error = cloud.resolve_with(&variables, "").await.unwrap_err();
        assert_eq!(error.kind(), Kind::Answer, "{error}");
        assert_eq!(cloud.requests().len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn ecs_endpoint_follows_partition_and_variables() {
    let rows = [
        ("cn-north-1", "ecs.cn-north-1.amazonaws.com.cn"),
        ("us-gov-west-1", "ecs.us-gov-west-1.amazonaws.com"),
        ("eu-isoe-west-1", "ecs.eu-isoe-west-1.cloud.adc-e.uk"),
    ];
    let cloud = Cloud::new(|_asked| good(r#"{"taskArns":[]}"#));
    for (region, host) in rows {
        let keys = format!("service=ecs ecs_cluster=blue region={region}");
        cloud.ask(&keys).await.unwrap();
        assert_eq!(cloud.requests().last().unwrap().host(), host);
    }
    let variables = [
        ("AWS_ACCESS_KEY_ID", "A"),
        ("AWS_SECRET_ACCESS_KEY", "s"),
        ("AWS_ENDPOINT_URL", "http://all.example"),
        ("AWS_ENDPOINT_URL_ECS", "http://ecs.example:4566"),
    ];
    let keys = "service=ecs region=eu-west-1 ecs_cluster=blue";
    cloud.resolve_with(&variables, keys).await.unwrap();
    assert_eq!(cloud.requests().last().unwrap().host(), "ecs.example:4566");
    cloud.resolve_with(&variables[..3], keys).await.unwrap();
    assert_eq!(cloud.requests().last().unwrap().host(), "all.example");
}

#[tokio::test(start_paused = true)]
async fn ecs_endpoint_honours_fips() {
    let cloud = Cloud::new(|_asked| good(r#"{"taskArns":[]}"#));
    let variables = [
        ("AWS_ACCESS_KEY_ID", "A"),
        ("AWS_SECRET_ACCESS_KEY", "s"),
        ("AWS_USE_FIPS_ENDPOINT", "true"),
        ("AWS_USE_DUALSTACK_ENDPOINT", "true"),
    ];
    for (known, region, host) in [
        (3, "us-gov-east-1", "ecs-fips.us-gov-east-1.amazonaws.com"),
        (3, "us-east-1", "ecs-fips.us-east-1.amazonaws.com"),
        (4, "us-gov-east-1", "ecs-fips.us-gov-east-1.api.aws"),
    ] {
        let keys = format!("service=ecs ecs_cluster=blue region={region}");
        cloud
            .resolve_with(&variables[..known], &keys)
            .await
            .unwrap();
        assert_eq!(cloud.requests().last().unwrap().host(), host);
    }
}
