//! A machine with a wrong clock, and a cloud that checks the time of signatures as Amazon does.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::cloud::{Cloud, Received, Response};
use super::contact_list;
use crate::{FakeClock, Kind};

/// How far the time of a signature may differ from the cloud's clock.
const TOLERANCE: Duration = Duration::from_mins(5);

/// The clocks of the simulated machines start at the beginning of the year.
const HOUR: Duration = Duration::from_hours(1);

fn year() -> SystemTime {
    UNIX_EPOCH + FakeClock::BEGINNING
}

/// The time in a request's signature. All of them are on the first or the last day of a year.
fn signed(asked: &Received) -> SystemTime {
    let text = asked.header("x-amz-date");
    let number = |range: std::ops::Range<usize>| text.get(range).unwrap().parse::<u64>().unwrap();
    let seconds = (number(9..11) * 60 + number(11..13)) * 60 + number(13..15);
    let day = match text.get(..8).unwrap() {
        "20260101" => year(),
        "20251231" => year() - 24 * HOUR,
        other => panic!("{other}"),
    };
    day + Duration::from_secs(seconds)
}

/// A simulated cloud with the given clock. It rejects requests whose signature time is skewed.
fn at(now: SystemTime, code: &'static str) -> Cloud {
    Cloud::new(move |asked| {
        let signed = signed(asked);
        let skew = signed.duration_since(now);
        let skew = skew.unwrap_or_else(|error| error.duration());
        if skew > TOLERANCE {
            let body = match asked.action() {
                "ListTasks" => format!(r#"{{"__type":"{code}","message":"no"}}"#),
                _ => format!(
                    "<Response><Errors><Error><Code>{code}</Code></Error></Errors></Response>"
                ),
            };
            return Response::StatusAt(400, body, now);
        }
        let body = match asked.action() {
            "AssumeRole" => include_str!("../testdata/assume_role.xml"),
            "ListTasks" => include_str!("../testdata/task_arns_2.json"),
            "DescribeTasks" => include_str!("../testdata/tasks.json"),
            _ => include_str!("../testdata/instances_3.xml"),
        };
        Response::StatusAt(200, body.to_owned(), now)
    })
}

const ROLE: &str = "region=eu-west-1 role_arn=arn:aws:iam::1:role/a";

#[tokio::test(start_paused = true)]
async fn clock_skew_is_corrected_after_one_rejection() {
    for now in [year() + HOUR, year() - HOUR] {
        let cloud = at(now, "RequestExpired");
        let answer = cloud.ask("region=eu-west-1").await.unwrap();
        assert_eq!(contact_list(&answer), ["10.0.0.5"]);
        assert_eq!(cloud.actions(), ["DescribeInstances"; 2]);

        // The correction is used for the whole lookup.
        let cloud = at(now, "SignatureDoesNotMatch");
        cloud.ask(ROLE).await.unwrap();
        let calls = ["AssumeRole", "AssumeRole", "DescribeInstances"];
        assert_eq!(cloud.actions(), calls);

        let cloud = at(now, "InvalidSignatureException");
        let keys = "region=eu-west-1 service=ecs ecs_cluster=blue";
        assert_eq!(cloud.ask(keys).await.unwrap().contacts.len(), 2);
        assert_eq!(cloud.actions(), ["ListTasks", "ListTasks", "DescribeTasks"]);
    }
}

#[tokio::test(start_paused = true)]
async fn rejection_without_clock_skew_is_not_retried() {
    let cloud = Cloud::new(|_asked| {
        let body = "<Response><Errors><Error><Code>AuthFailure</Code></Error></Errors></Response>";
        Response::StatusAt(401, body.to_owned(), year() + Duration::from_mins(3))
    });
    let error = cloud.ask("region=eu-west-1").await.unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials);
    assert_eq!(cloud.requests().len(), 1);
}
