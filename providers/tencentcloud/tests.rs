//! Recorded replies in the format of the vendor's examples.

use crate::common::machine::testing::Network;
use crate::tests::mock::{
    Exchange, MockServer, Treated, assert_states, contact_list, dropped, fate,
};
use crate::{FakeFiles, Kind, Query, resolve};

const PAGE_1: &str = include_str!("testdata/page_1.json");
const PAGE_2: &str = include_str!("testdata/page_2.json");

const QUERY: &str = "provider=tencentcloud tag_key=role tag_value=server";
const GIVEN: &str = "region=ap-guangzhou access_key_id=AKID access_key_secret=hush";

fn body(offset: usize) -> String {
    format!(
        r#"{{"Filters":[{{"Name":"tag:role","Values":["server"]}}],"Limit":100,"Offset":{offset}}}"#
    )
}

#[tokio::test]
async fn both_pages_are_read_and_each_request_is_signed() {
    let request = |offset| {
        let request = Exchange::post("/").body(&body(offset));
        request
            .header("x-tc-action", "DescribeInstances")
            .header("x-tc-region", "ap-guangzhou")
            .header("x-tc-version", "2017-03-12")
    };
    let mock = MockServer::expecting([request(0).json(PAGE_1), request(2).json(PAGE_2)]).await;
    let answer = mock.resolve(&format!("{QUERY} {GIVEN}")).await.unwrap();
    assert_eq!(contact_list(&answer), ["172.16.32.78", "172.16.32.80"]);
    assert_eq!(fate(&answer, "server-off"), dropped("is STOPPED"));
    assert_eq!(mock.notes.places(), [""; 0]);
    for asked in mock.requests() {
        let pass = &asked.headers["authorization"];
        assert!(
            pass.starts_with("TC3-HMAC-SHA256 Credential=AKID/2026-01-01/cvm/"),
            "{pass}"
        );
    }
    mock.finish();
}

#[tokio::test]
async fn error_in_200_response_maps_to_kind() {
    let rows = [
        ("AuthFailure.SecretIdNotFound", Kind::Credentials),
        ("AuthFailure.UnauthorizedOperation", Kind::Denied),
        ("UnauthorizedOperation", Kind::Denied),
        ("InvalidParameterValue", Kind::Answer),
    ];
    for (code, kind) in rows {
        let json = format!(
            r#"{{"Response":{{"Error":{{"Code":"{code}","Message":"no"}},"RequestId":"a"}}}}"#
        );
        let mock = MockServer::expecting([Exchange::post("/").json(&json)]).await;
        let error = mock.resolve(&format!("{QUERY} {GIVEN}")).await.unwrap_err();
        assert_eq!(error.kind(), kind, "{error}");
        assert!(error.to_string().contains("message: no"), "{error}");
    }
}

#[tokio::test]
async fn region_and_role_come_from_metadata() {
    let base = "GET http://metadata.tencentyun.com/latest/meta-data";
    let only = PAGE_2.replace("\"TotalCount\": 2", "\"TotalCount\": 1");
    let role = r#"{"TmpSecretId":"id","TmpSecretKey":"hush","Token":"tok","Code":"Success"}"#;
    let network = Network::default()
        .with(&format!("{base}/placement/region"), 200, "ap-seoul")
        .with(&format!("{base}/cam/security-credentials/"), 200, "reader")
        .with(
            &format!("{base}/cam/security-credentials/reader"),
            200,
            role,
        )
        .with("POST https://cvm.tencentcloudapi.com/", 200, &only);
    let inside = FakeFiles::default().with("/sys/class/dmi/id/sys_vendor", "Tencent Cloud");
    let query = Query::parse(QUERY).unwrap();
    let variables = [
        ("TENCENTCLOUD_REGION", "ap-tokyo"),
        ("KUBERNETES_SERVICE_HOST", "10.0.0.1"),
    ];
    resolve(&query, &network.io(&inside, &variables))
        .await
        .unwrap();
    assert_eq!(
        network.notes.places(),
        ["region ap-seoul (from the instance)"]
    );
    let last = network.requests().pop().unwrap();
    assert!(last.contains("x-tc-token=tok"), "{last}");

    let elsewhere = Network::default();
    let io = elsewhere.io(&FakeFiles::default(), &[]);
    let error = resolve(&query, &io).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials, "{error}");
    assert_eq!(elsewhere.requests(), [""; 0]);
}

#[tokio::test]
async fn scaling_group_is_found_by_one_of_its_instances() {
    let members = r#"{"Response":{"TotalCount":2,"AutoScalingInstanceSet":[
        {"InstanceId":"ins-1","AutoScalingGroupId":"asg-1"},
        {"InstanceId":"ins-2","AutoScalingGroupId":"asg-1"}]}}"#;
    let request = |name, value| {
        let body = body(0).replace("tag:role", name).replace("server", value);
        let request = Exchange::post("/").body(&body).json(members);
        request.header("x-tc-action", "DescribeAutoScalingInstances")
    };
    let machines =
        Exchange::post("/").body(r#"{"InstanceIds":["ins-1","ins-2"],"Limit":100,"Offset":0}"#);
    let machines = machines.json(&PAGE_1.replace("\"TotalCount\": 3", "\"TotalCount\": 2"));
    let mock = MockServer::expecting([
        request("instance-id", "ins-1"),
        request("auto-scaling-group-id", "asg-1"),
        machines,
    ])
    .await;
    let query = format!("provider=tencentcloud group_of=ins-1 {GIVEN}");
    assert_eq!(
        contact_list(&mock.resolve(&query).await.unwrap()),
        ["172.16.32.78"]
    );
    assert!(mock.requests()[0].headers["authorization"].contains("/as/tc3_request"));
    mock.finish();
}

#[tokio::test]
async fn clock_skew_is_corrected_with_api_time() {
    let expired = r#"{"Response":{"Error":{"Code":"AuthFailure.SignatureExpire"}}}"#;
    let none = r#"{"Response":{"TotalCount":0,"InstanceSet":[]}}"#;
    let mock = MockServer::expecting([
        Exchange::post("/")
            .json(expired)
            .reply_header("date", "Thu, 01 Jan 2026 01:00:00 GMT"),
        Exchange::post("/")
            .header("x-tc-timestamp", "1767229200")
            .json(none),
    ])
    .await;
    mock.resolve(&format!("{QUERY} {GIVEN}")).await.unwrap();
    mock.finish();
}

/// `InstanceStatus` in Tencent's SDKs.
#[test]
fn every_state_of_the_vendor_is_mapped() {
    assert_states(
        &super::reply::STATES,
        &[
            (
                Treated::Joined,
                "ENTER_SERVICE_LIVE_MIGRATE, EXIT_SERVICE_LIVE_MIGRATE, RUNNING, \
                 SERVICE_LIVE_MIGRATE",
            ),
            (Treated::Starting, "PENDING, REBOOTING, STARTING"),
            (
                Treated::Stopped,
                "ENTER_RESCUE_MODE, EXIT_RESCUE_MODE, LAUNCH_FAILED, RESCUE_MODE, SHUTDOWN, \
                 STOPPED, STOPPING",
            ),
            (Treated::Gone, "TERMINATING"),
        ],
    );
}
