//! Recorded replies in the format of the vendor's examples.

use crate::tests::mock::{
    Exchange, MockServer, Treated, assert_states, contact_list, dropped, fate,
};
use crate::{Answer, Kind, ResolveError};

const PAGE_1: &str = include_str!("testdata/page_1.json");
const PAGE_2: &str = include_str!("testdata/page_2.json");
const NONE: &str = r#"{"Instances":{"Instance":[]},"NextToken":"","TotalCount":0}"#;

const QUERY: &str = "provider=aliyun region=cn-hangzhou access_key_id=AKID access_key_secret=hush";
const FIRST: &str = "/?MaxResults=100&RegionId=cn-hangzhou&Tag.1.Key=role&Tag.1.Value=a%20server";

#[tokio::test]
async fn both_pages_are_read_and_each_request_is_signed() {
    let request = |target: &str| {
        let request = Exchange::get(target).header("x-acs-action", "DescribeInstances");
        request.header("x-acs-date", "2026-01-01T00:00:00Z")
    };
    let first = "/?MaxResults=100&RegionId=cn-hangzhou&Tag.1.Key=role&Tag.1.Value=server";
    let second = first.replace(
        "&RegionId",
        "&NextToken=caeba0bbb2be03f84eb48b699f0a4883&RegionId",
    );
    let mock =
        MockServer::expecting([request(first).json(PAGE_1), request(&second).json(PAGE_2)]).await;
    let query = format!("{QUERY} tag_key=role tag_value=server");
    let answer = mock.resolve(&query).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.80.0.3", "172.17.0.1"]);
    assert_eq!(fate(&answer, "server-off"), dropped("is Stopped"));
    for asked in mock.requests() {
        let pass = &asked.headers["authorization"];
        assert!(
            pass.starts_with("ACS3-HMAC-SHA256 Credential=AKID,SignedHeaders=host;x-acs-"),
            "{pass}"
        );
    }
    mock.finish();
}

#[tokio::test]
async fn vendor_tag_is_filtered_locally() {
    let all = "/?MaxResults=100&RegionId=cn-hangzhou";
    let only = PAGE_1.replace("caeba0bbb2be03f84eb48b699f0a4883", "");
    let denied = members(1).status(403).json(r#"{"Code":"Forbidden.RAM"}"#);
    let mock = MockServer::expecting([denied, Exchange::get(all).json(&only)]).await;
    let query = format!("{QUERY} tag_key=acs:autoscaling:scalingGroupId tag_value=asg-1");
    let answer = mock.resolve(&query).await.unwrap();
    assert_eq!(contact_list(&answer), ["172.17.0.1"]);
    assert_eq!(fate(&answer, "server-off"), dropped("lacks the tag"));
    mock.finish();
}

fn members(page: u8) -> Exchange {
    let target =
        format!("/?PageNumber={page}&PageSize=50&RegionId=cn-hangzhou&ScalingGroupId=asg-1");
    let request = Exchange::get(&target).header("x-acs-action", "DescribeScalingInstances");
    request.header("x-acs-version", "2014-08-28")
}

#[tokio::test]
async fn only_the_members_of_a_scaling_group_are_read() {
    let page = |id| {
        format!(
            r#"{{"TotalCount":2,"ScalingInstances":{{"ScalingInstance":[{{"InstanceId":"{id}"}}]}}}}"#
        )
    };
    let by_id = "/?InstanceIds=%5B%22i-1%22%2C%22i-2%22%5D&MaxResults=100&RegionId=cn-hangzhou";
    let mock = MockServer::expecting([
        members(1).json(&page("i-1")),
        members(2).json(&page("i-2")),
        Exchange::get(by_id).json(&PAGE_1.replace("caeba0bbb2be03f84eb48b699f0a4883", "")),
    ])
    .await;
    let query = format!("{QUERY} tag_key=acs:autoscaling:scalingGroupId tag_value=asg-1");
    assert_eq!(
        contact_list(&mock.resolve(&query).await.unwrap()),
        ["172.17.0.1"]
    );
    mock.finish();
}

/// An empty list, and this reply to the check of the permission.
async fn empty(status: u16, code: &str) -> Result<Answer, ResolveError> {
    let trial = FIRST.replace("/?", "/?DryRun=true&");
    let message = format!(r#"{{"Code":"{code}","Message":"so"}}"#);
    let mock = MockServer::expecting([
        Exchange::get(FIRST).json(NONE),
        Exchange::get(&trial).status(status).json(&message),
    ]);
    let mock = mock.await;
    let query = format!("{QUERY} tag_key=role tag_value=\"a server\"");
    let outcome = mock.resolve(&query).await;
    mock.finish();
    outcome
}

#[tokio::test]
async fn empty_list_without_permission_is_denied() {
    let answer = empty(400, "DryRunOperation").await.unwrap();
    assert!(answer.contacts.is_empty() && answer.is_complete());
    let error = empty(403, "Forbidden.RAM").await.unwrap_err();
    assert_eq!(error.kind(), Kind::Denied, "{error}");
}

/// `InstanceStatus` in the Go client aliyungo, without its obsolete `Creating`.
#[test]
fn every_state_of_the_vendor_is_mapped() {
    assert_states(
        &super::reply::STATES,
        &[
            (Treated::Joined, "Running"),
            (Treated::Starting, "Pending, Starting"),
            (Treated::Stopped, "Stopped, Stopping"),
            (Treated::Gone, "Deleted"),
        ],
    );
}
