//! ECS tasks: requests, results and errors.

use serde_json::{Value, json};

use super::cloud::{Cloud, FailureCase, Received, Response, error_response, good};
use super::contact_list;
use crate::{
    Answer, Environment, FakeDns, Fate, Io, Kind, MachineId, MachineState, OwnCloud, Place, Retry,
};

const QUERY: &str = "service=ecs region=eu-west-1";
const ARNS_1: &str = include_str!("../testdata/task_arns_1.json");
const ARNS_2: &str = include_str!("../testdata/task_arns_2.json");
const TASKS: &str = include_str!("../testdata/tasks.json");

fn body(asked: &Received) -> Value {
    serde_json::from_str(&asked.body).unwrap()
}

fn arn(cluster: &str) -> String {
    format!("arn:aws:ecs:eu-west-1:123456789012:cluster/{cluster}")
}

/// The recorded replies for the cluster `blue`.
fn blue(asked: &Received) -> Response {
    match (asked.action(), body(asked).get("nextToken")) {
        ("ListTasks", None) => good(ARNS_1),
        ("ListTasks", Some(_)) => good(ARNS_2),
        ("DescribeTasks", _) => good(TASKS),
        _ => error_response(400, "InvalidAction"),
    }
}

/// A cluster's only task, which has the tag. `number` is the last part of its address.
fn one_task(number: u32) -> Value {
    json!({
        "taskArn": format!("arn:aws:ecs:eu-west-1:123456789012:task/{number}"),
        "desiredStatus": "RUNNING",
        "lastStatus": "RUNNING",
        "tags": [{"key": "role", "value": "server"}],
        "attachments": [{"id": "a", "details": [
            {"name": "privateIPv4Address", "value": format!("10.0.{}.{}", number / 256, number % 256)},
        ]}],
    })
}

/// What happened to each task, by the end of its ARN.
fn fates(answer: &Answer) -> Vec<(String, String)> {
    let make = |(instance, fate): &(crate::Instance, Fate)| {
        let id = instance.id.clone().unwrap();
        let reason = match fate {
            Fate::Kept(contacts) => contacts[0].to_string(),
            Fate::Dropped(reason) | Fate::Unreachable(reason) => reason.clone(),
        };
        (id.chars().last().unwrap().to_string(), reason)
    };
    answer.seen.iter().map(make).collect()
}

#[tokio::test(start_paused = true)]
async fn tasks_are_listed_then_described() {
    let cloud = Cloud::new(blue);
    let answer = cloud
        .ask(&format!("{QUERY} ecs_cluster=blue ecs_family=consul"))
        .await;
    assert_eq!(contact_list(&answer.unwrap()), ["10.1.0.1", "10.1.0.2"]);
    let received = cloud.requests();
    assert_eq!(cloud.actions(), ["ListTasks", "ListTasks", "DescribeTasks"]);
    for one in &received {
        assert_eq!(one.url, "https://ecs.eu-west-1.amazonaws.com/");
        assert_eq!(one.header("content-type"), "application/x-amz-json-1.1");
        let target = one.header("x-amz-target");
        assert!(
            target.starts_with("AmazonEC2ContainerServiceV20141113."),
            "{target}"
        );
        assert_eq!(one.scope(), "AKIDENV/20260101/eu-west-1/ecs");
    }
    let listed = json!({
        "cluster": "blue", "family": "consul", "desiredStatus": "RUNNING", "maxResults": 100,
    });
    assert_eq!(body(&received[0]), listed);
    assert_eq!(body(&received[1])["nextToken"], "token-1");
    let described = body(&received[2]);
    assert_eq!(described["cluster"], "blue");
    assert_eq!(described["include"], json!(["TAGS"]));
    assert_eq!(described["tasks"].as_array().unwrap().len(), 5);
}

#[tokio::test(start_paused = true)]
async fn ecs_signature_matches_known_value() {
    let cloud = Cloud::new(blue);
    let keys = "access_key_id=AKID secret_access_key=secret session_token=token";
    cloud
        .ask(&format!("{QUERY} ecs_cluster=blue {keys}"))
        .await
        .unwrap();
    let received = cloud.requests();
    assert_eq!(received[2].header("x-amz-date"), "20260101T000000Z");
    assert_eq!(received[2].header("x-amz-security-token"), "token");
    // The expected signature was computed independently, following Amazon's documentation.
    let body = r#"{"cluster":"blue","desiredStatus":"RUNNING","maxResults":100}"#;
    assert_eq!(received[0].body, body);
    assert_eq!(received[0].header("authorization"), GOLDEN);
}

/// The signature of the first request, at the beginning of 2026.
const GOLDEN: &str = concat!(
    "AWS4-HMAC-SHA256 Credential=AKID/20260101/eu-west-1/ecs/aws4_request, ",
    "SignedHeaders=content-type;host;x-amz-date;x-amz-security-token;x-amz-target, ",
    "Signature=ef1e75a9c33ae60ea8a5833f76483eb806370cf1b3e723b423f09349921df9cf",
);

#[tokio::test(start_paused = true)]
async fn tasks_report_details_and_drop_reasons() {
    let cloud = Cloud::new(blue);
    let answer = cloud
        .ask(&format!("{QUERY} ecs_cluster=blue"))
        .await
        .unwrap();
    let wanted = [
        ("1", "10.1.0.1"),
        ("2", "10.1.0.2"),
        ("3", "is not tagged role=server"),
        ("4", "is PROVISIONING and has no address yet"),
        ("5", "has the desired status STOPPED"),
    ];
    let wanted = wanted.map(|(id, why)| (id.to_owned(), why.to_owned()));
    assert_eq!(fates(&answer), wanted);
    assert!(answer.is_complete());
    let contact = &answer.contacts[0];
    assert_eq!(contact.zone.as_deref(), Some("eu-west-1a"));
    assert_eq!(contact.name.as_deref(), Some("service:consul"));
    assert_eq!(contact.tags.get("role").map(String::as_str), Some("server"));
}

#[tokio::test(start_paused = true)]
async fn task_address_follows_address_keys() {
    let cloud = Cloud::new(blue);
    let rows: [(&str, &[&str]); 4] = [
        ("addr_type=private_v4", &["10.1.0.1", "10.1.0.2"]),
        ("addr=public_v6,private_v4", &["10.1.0.2", "2001:db8::a1"]),
        ("network=subnet-01", &["10.2.0.2"]),
        (
            "network=10.1.0.0/24 port=8301",
            &["10.1.0.1:8301", "10.1.0.2:8301"],
        ),
    ];
    for (keys, wanted) in rows {
        let answer = cloud.ask(&format!("{QUERY} ecs_cluster=blue {keys}")).await;
        assert_eq!(contact_list(&answer.unwrap()), wanted, "{keys}");
    }
}

#[tokio::test(start_paused = true)]
async fn tasks_of_all_clusters_are_described_in_batches() {
    let cloud = Cloud::new(|asked| {
        let body = body(asked);
        let cluster = body["cluster"].as_str().unwrap_or_default();
        match (asked.action(), body.get("nextToken")) {
            ("ListClusters", None) => {
                good(&json!({"clusterArns": [arn("a")], "nextToken": "n"}).to_string())
            }
            ("ListClusters", Some(_)) => good(&json!({"clusterArns": [arn("b")]}).to_string()),
            ("ListTasks", _) => {
                let numbers = if cluster.ends_with('a') {
                    0..250
                } else {
                    300..301
                };
                let arns: Vec<String> = numbers.map(|number: u32| number.to_string()).collect();
                good(&json!({"taskArns": arns}).to_string())
            }
            _ => {
                let arns = body["tasks"].as_array().unwrap();
                let numbers = arns
                    .iter()
                    .map(|arn| arn.as_str().unwrap().parse().unwrap());
                let tasks: Vec<Value> = numbers.map(one_task).collect();
                good(&json!({"tasks": tasks, "failures": []}).to_string())
            }
        }
    });
    let answer = cloud.ask(QUERY).await.unwrap();
    assert_eq!(answer.contacts.len(), 251);
    let sizes: Vec<usize> = cloud
        .requests()
        .iter()
        .filter_map(|asked| Some(body(asked)["tasks"].as_array()?.len()))
        .collect();
    assert_eq!(sizes, [100, 100, 50, 1]);
}

/// Two clusters, of which `bad` answers with this reply.
fn one_bad(bad: impl Fn() -> Response + Send + Sync + 'static) -> Cloud {
    Cloud::new(move |asked| match asked.action() {
        "ListClusters" => good(&json!({"clusterArns": [arn("bad"), arn("blue")]}).to_string()),
        _ if body(asked)["cluster"] == json!(arn("bad")) => bad(),
        _ => blue(asked),
    })
}

#[tokio::test(start_paused = true)]
async fn unreadable_cluster_is_gap() {
    let rows: [FailureCase; 5] = [
        (
            || error_response(400, "AccessDeniedException"),
            Kind::Denied,
        ),
        (
            || error_response(400, "ThrottlingException"),
            Kind::Throttled,
        ),
        (|| error_response(500, "ServerException"), Kind::Unavailable),
        (|| good("{}"), Kind::Answer),
        (|| Response::Hang, Kind::Timeout),
    ];
    for (bad, kind) in rows {
        let answer = one_bad(bad).ask(QUERY).await.unwrap();
        assert_eq!(contact_list(&answer), ["10.1.0.1", "10.1.0.2"], "{kind:?}");
        let [gap] = answer.gaps.try_into().unwrap();
        assert_eq!(gap.part, "cluster bad of eu-west-1");
        assert_eq!(gap.error.kind(), kind, "{}", gap.error);
    }
}

#[tokio::test(start_paused = true)]
async fn deleted_cluster_is_not_gap() {
    let answer = one_bad(|| error_response(400, "ClusterNotFoundException"))
        .ask(QUERY)
        .await;
    assert!(answer.unwrap().is_complete());
}

#[tokio::test(start_paused = true)]
async fn rejected_credentials_end_lookup_at_first_cluster() {
    let cloud = one_bad(|| error_response(400, "ExpiredTokenException"));
    let error = cloud.ask(QUERY).await.unwrap_err();
    assert_eq!(
        (error.kind(), error.retry()),
        (Kind::Credentials, Retry::Backoff)
    );
    assert!(
        error.to_string().contains("code: ExpiredTokenException"),
        "{error}"
    );
    assert_eq!(cloud.actions(), ["ListClusters", "ListTasks"]);
}

#[tokio::test(start_paused = true)]
async fn unreadable_named_cluster_is_error() {
    let rows = [
        ("ClusterNotFoundException", Kind::Absent),
        ("AccessDeniedException", Kind::Denied),
        ("ThrottlingException", Kind::Throttled),
        ("InvalidParameterException", Kind::Query),
    ];
    for (code, kind) in rows {
        let cloud = Cloud::new(move |_asked| error_response(400, code));
        let error = cloud
            .ask(&format!("{QUERY} ecs_cluster=blue"))
            .await
            .unwrap_err();
        assert_eq!(error.kind(), kind, "{error}");
        let text = error.to_string();
        assert!(
            text.contains(code) && text.contains("the cloud says no"),
            "{text}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn throttling_code_is_retried() {
    let times = std::sync::atomic::AtomicU32::new(0);
    let cloud =
        Cloud::new(
            move |asked| match times.fetch_add(1, std::sync::atomic::Ordering::Relaxed) {
                0 | 1 => error_response(400, "ThrottlingException"),
                2 => error_response(500, "ServerException"),
                _ => blue(asked),
            },
        );
    let answer = cloud
        .ask(&format!("{QUERY} ecs_cluster=blue"))
        .await
        .unwrap();
    assert_eq!(answer.contacts.len(), 2);
    assert_eq!(cloud.actions().len(), 6);
}

#[tokio::test(start_paused = true)]
async fn undescribed_task_is_gap_unless_missing() {
    for (reason, gaps) in [("MISSING", 0), ("ACCESS_DENIED", 1)] {
        let cloud = Cloud::new(move |asked| match asked.action() {
            "DescribeTasks" => {
                let failures = json!([{"arn": "arn:of:task", "reason": reason}]);
                good(&json!({"tasks": [one_task(1)], "failures": failures}).to_string())
            }
            _ => blue(asked),
        });
        let answer = cloud
            .ask(&format!("{QUERY} ecs_cluster=blue"))
            .await
            .unwrap();
        assert_eq!(contact_list(&answer), ["10.0.0.1"]);
        let parts: Vec<&str> = answer.gaps.iter().map(|gap| gap.part.as_str()).collect();
        assert_eq!(parts, ["task arn:of:task"].repeat(gaps));
    }
}

#[tokio::test(start_paused = true)]
async fn task_without_network_interface_is_dropped() {
    let cloud = Cloud::new(|asked| match asked.action() {
        "DescribeTasks" => {
            let mut bridged = one_task(2);
            bridged["attachments"] = json!([]);
            good(&json!({"tasks": [one_task(1), bridged]}).to_string())
        }
        _ => blue(asked),
    });
    let answer = cloud
        .ask(&format!("{QUERY} ecs_cluster=blue"))
        .await
        .unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1"]);
    assert!(answer.is_complete());
    let reason = "has no network interface of its own, as in the modes `bridge` and `host`";
    assert_eq!(fates(&answer)[1], ("2".to_owned(), reason.to_owned()));
}

#[tokio::test(start_paused = true)]
async fn task_needs_every_tag() {
    let query = format!(r#"{QUERY} ecs_cluster=blue tags="cluster=prod""#);
    let answer = Cloud::new(blue).ask(&query).await.unwrap();
    assert_eq!(fates(&answer)[0].1, "is not tagged cluster=prod");
}

const TASK: &str = "arn:aws:ecs:eu-west-1:12:task";

/// Task 1 runs, 2 is stopping, 3 has stopped, and all others are unknown. EC2 may not be asked.
fn fargate(asked: &Received) -> Response {
    if asked.url.ends_with("/task") {
        return good(
            &json!({"TaskARN": format!("{TASK}/blue/1"), "AvailabilityZone": "eu-west-1b"})
                .to_string(),
        );
    }
    if asked.action() != "DescribeTasks" {
        return error_response(403, "UnauthorizedOperation");
    }
    let task = |number: u8, desired: &str, last: &str| json!({"taskArn": format!("{TASK}/blue/{number}"), "desiredStatus": desired, "lastStatus": last});
    let tasks = [
        task(1, "RUNNING", "RUNNING"),
        task(2, "STOPPED", "RUNNING"),
        task(3, "STOPPED", "STOPPED"),
    ];
    let missing = json!({"arn": format!("{TASK}/blue/4"), "reason": "MISSING"});
    match body(asked)["cluster"].as_str().unwrap() {
        "blue" => good(&json!({"tasks": tasks, "failures": [missing]}).to_string()),
        "deleted" => error_response(400, "ClusterNotFoundException"),
        _ => error_response(400, "AccessDeniedException"),
    }
}

#[tokio::test(start_paused = true)]
async fn task_knows_its_place_and_which_tasks_have_stopped() {
    let variables = Environment::fixed([
        (
            "ECS_CONTAINER_METADATA_URI_V4",
            "http://metadata.example/v4",
        ),
        ("AWS_EXECUTION_ENV", "AWS_ECS_FARGATE"),
        ("AWS_ACCESS_KEY_ID", "a"),
        ("AWS_SECRET_ACCESS_KEY", "b"),
    ]);
    let io = Io::new(variables, FakeDns::default()).with_http(Cloud::new(fargate));
    for named in [None, Some("aws")] {
        let cloud = OwnCloud::find(&io, named, &[]).await.unwrap();
        let mut place = Place::default();
        cloud.place(&mut place).await.unwrap();
        assert_eq!((cloud.name(), &*place.zone), ("aws", "eu-west-1b"));
        assert_eq!(place.machine.id, format!("{TASK}/blue/1"));
        assert_eq!(cloud.machines().notice_interval(), None);

        let absent = Ok(MachineState::Absent {
            lag: std::time::Duration::from_mins(5),
        });
        let rows = [
            (format!("{TASK}/blue/1"), Ok(MachineState::Exists)),
            (format!("{TASK}/blue/2"), Ok(MachineState::Exists)),
            (format!("{TASK}/blue/3"), Ok(MachineState::Terminated)),
            (format!("{TASK}/blue/4"), absent),
            (format!("{TASK}/deleted/5"), absent),
            (format!("{TASK}/forbidden/6"), Err(Kind::Denied)),
            (
                format!("{TASK}/blue/7").replace(":12:", ":99:"),
                Err(Kind::Absent),
            ),
            ("i-1".to_owned(), Err(Kind::Denied)),
        ];
        let machines = rows.clone().map(|(id, _)| MachineId {
            id,
            ..MachineId::default()
        });
        let answers = cloud.states(&place.machine, &machines).await.unwrap();
        for ((id, wanted), answer) in rows.into_iter().zip(answers) {
            assert_eq!(answer.map_err(|error| error.kind()), wanted, "{id}");
        }
    }
}
