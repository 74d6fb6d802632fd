//! The place, the notices and the states of machines, with answers in the form that each vendor
//! documents.

use std::time::Duration;

use reqwest::header::{HeaderMap, HeaderValue};

use crate::{
    BoxFuture, Environment, FakeClock, FakeDns, Http, HttpError, Io, Kind, MachineId, MachineState,
    OwnCloud, Place, Query, Reply, Request,
};

const ABSENT: Result<MachineState, Kind> = Ok(MachineState::Absent {
    lag: Duration::ZERO,
});
const EXISTS: Result<MachineState, Kind> = Ok(MachineState::Exists);

/// The end of a path, and the status and body for it. Other paths get 404.
type Page = (&'static str, u16, &'static str);

#[derive(Debug)]
struct Vendor(Vec<Page>);

impl Http for Vendor {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Reply, HttpError>> {
        let found = self.0.iter().find(|it| request.url.path().ends_with(it.0));
        let (_, status, body) = found.copied().unwrap_or(("", 404, ""));
        let mut headers = HeaderMap::new();
        headers.insert("metadata-flavor", HeaderValue::from_static("Google"));
        // The machine's own clock is wrong by years.
        headers.insert(
            "date",
            HeaderValue::from_static("Mon, 18 Sep 2017 08:21:00 GMT"),
        );
        let body = body.into();
        Box::pin(std::future::ready(Ok(Reply {
            status,
            headers,
            body,
        })))
    }
}

async fn cloud(query: &str, pages: &[Page]) -> OwnCloud {
    let variables = Environment::fixed([("POD_NAME", "own"), ("POD_NAMESPACE", "shop")]);
    let io = Io::new(variables, FakeDns::default()).with_clock(FakeClock::default());
    let query = Query::parse(query).unwrap();
    let (io, name) = (io.with_http(Vendor(pages.to_vec())), query.provider());
    OwnCloud::find(&io, Some(name), &[query]).await.unwrap()
}

async fn place(cloud: &OwnCloud) -> (Place, String) {
    let mut it = Place::default();
    cloud.place(&mut it).await.unwrap();
    let text = format!(
        "{} {} {} {}",
        it.region, it.zone, it.machine.scope, it.machine.id
    );
    (it, text)
}

/// Each notice as `what, seconds, is_final`, and whether all were read.
#[cfg(any(feature = "aws", feature = "azure", feature = "gce"))]
async fn notices(cloud: &OwnCloud, place: &Place) -> (Vec<String>, bool) {
    let mut found = Vec::new();
    let is_complete = cloud.notices(place, &mut found).await.is_ok();
    let shown = found
        .iter()
        .map(|it| format!("{}, {}, {}", it.what, it.ends_in.as_secs(), it.is_final));
    (shown.collect(), is_complete)
}

/// Asks about machines, each given as `scope id`. The first one is the own.
async fn states(cloud: &OwnCloud, machines: &[&str]) -> Vec<Result<MachineState, Kind>> {
    let parts = machines.iter().map(|it| it.split_once(' ').unwrap());
    let ids: Vec<_> = parts
        .map(|(scope, id)| MachineId {
            scope: scope.into(),
            id: id.into(),
        })
        .collect();
    let answers = cloud.states(&ids[0], &ids).await.unwrap();
    answers
        .into_iter()
        .map(|it| it.map_err(|error| error.kind()))
        .collect()
}

#[cfg(feature = "aws")]
const AWS: &str = "provider=aws tag_key=a tag_value=b access_key_id=a secret_access_key=b";

#[cfg(feature = "aws")]
#[tokio::test]
async fn aws_announces_by_its_own_clock_and_one_broken_path_hides_no_other() {
    type Row<'a> = (&'a [Page], &'a [&'a str], bool);
    let spot = |action| ("instance-action", 200, action);
    let events = r#"[{"Code": "system-reboot", "State": "active", "NotBefore": "1 Oct 2017 08:21:00 GMT"},
        {"Code": "instance-stop", "State": "canceled", "NotBefore": "18 Sep 2017 08:22:00 GMT"}]"#;
    let rows: [Row<'_>; 6] = [
        (
            &[
                ("scheduled", 200, "[]"),
                ("lifecycle-state", 200, "InService"),
            ],
            &[],
            true,
        ),
        (
            &[spot(
                r#"{"action": "stop", "time": "2017-09-18T08:22:00Z"}"#,
            )],
            &["spot interruption (stop), 60, true"],
            true,
        ),
        (
            &[spot(
                r#"{"action": "hibernate", "time": "2030-01-01T00:00:00Z"}"#,
            )],
            &["spot interruption (hibernate), 120, false"],
            true,
        ),
        (
            &[("scheduled", 200, events)],
            &["scheduled event (system-reboot), 1123200, false"],
            true,
        ),
        (
            &[spot("<html>"), ("lifecycle-state", 200, "Terminated")],
            &["scale-in (Terminated), 30, true"],
            false,
        ),
        (
            &[spot(
                r#"{"action": "none", "time": "2017-09-18T08:22:00Z"}"#,
            )],
            &[],
            false,
        ),
    ];
    for (pages, expected, is_complete) in rows {
        let found = notices(&cloud(AWS, pages).await, &Place::default()).await;
        assert!(found.0 == expected && found.1 == is_complete, "{found:?}");
    }
}

#[cfg(feature = "aws")]
#[tokio::test]
async fn aws_counts_absence_only_in_the_own_account_and_region() {
    let listed = "<DescribeInstancesResponse><reservationSet><item><instancesSet>\
        <item><instanceId>i-1</instanceId><instanceState><name>stopped</name></instanceState></item>\
        <item><instanceId>i-2</instanceId><instanceState><name>terminated</name></instanceState></item>\
        </instancesSet></item></reservationSet></DescribeInstancesResponse>";
    let pages = [
        ("instance-id", 200, "i-1"),
        ("region", 200, "eu-west-1"),
        ("availability-zone", 200, "eu-west-1b"),
        ("document", 200, r#"{"accountId": "12"}"#),
        ("/", 200, listed),
    ];
    let aws = cloud(AWS, &pages).await;
    assert_eq!(place(&aws).await.1, "eu-west-1 eu-west-1b 12/eu-west-1 i-1");
    let asked = [
        "12/eu-west-1 i-1",
        "12/eu-west-1 i-2",
        "12/eu-west-1 i-3",
        "99/eu-west-1 i-4",
    ];
    let absent = Ok(MachineState::Absent {
        lag: Duration::from_mins(5),
    });
    assert_eq!(
        states(&aws, &asked).await,
        [
            EXISTS,
            Ok(MachineState::Terminated),
            absent,
            Err(Kind::Absent)
        ]
    );
}

#[cfg(feature = "azure")]
const AZURE_COMPUTE: &str =
    r#"{"location": "WestEurope", "zone": "2", "name": "set_3", "resourceId": "/r", "vmId": "A"}"#;
#[cfg(feature = "azure")]
const AZURE_EVENTS: &str = r#"{"DocumentIncarnation": 2, "Events": [
        {"EventType": "Preempt", "Resources": ["set_30"], "NotBefore": ""},
        {"EventType": "Freeze", "Resources": ["set_3"], "NotBefore": ""},
        {"EventType": "Reboot", "Resources": ["other", "set_3"], "NotBefore": ""},
        {"EventType": "Terminate", "Resources": ["set_3"], "NotBefore": "Mon, 18 Sep 2017 08:26:00 GMT"}]}"#;

#[cfg(feature = "azure")]
#[tokio::test]
async fn azure_ignores_neighbours_and_freezes_and_compares_the_vm_id() {
    let pages = [
        ("compute", 200, AZURE_COMPUTE),
        ("scheduledevents", 200, AZURE_EVENTS),
        (
            "token",
            200,
            r#"{"access_token": "hush", "expires_in": "3600"}"#,
        ),
        ("/own", 200, r#"{"properties": {"vmId": "a"}}"#),
        (
            "/deleted",
            404,
            r#"{"error": {"code": "ResourceNotFound"}}"#,
        ),
        (
            "/elsewhere",
            404,
            r#"{"error": {"code": "SubscriptionNotFound"}}"#,
        ),
        (
            "/hidden",
            403,
            r#"{"error": {"code": "AuthorizationFailed"}}"#,
        ),
    ];
    let azure = cloud("provider=azure tag_name=a tag_value=b", &pages).await;
    let (own, text) = place(&azure).await;
    assert_eq!(text, "westeurope westeurope-2 /r A");
    assert_eq!(
        notices(&azure, &own).await.0,
        [
            "scheduled event (Reboot), 0, false",
            "scheduled event (Terminate), 300, true"
        ]
    );
    let asked = [
        "own A",
        "own older",
        "deleted B",
        "elsewhere C",
        "hidden D",
        "../../x/own A",
    ]
    .map(|it| {
        format!(
            "/subscriptions/s/resourceGroups/g/providers/Microsoft.Compute/virtualMachines/{it}"
        )
    });
    let found = states(&azure, &asked.each_ref().map(String::as_str)).await;
    assert_eq!(
        found,
        [
            EXISTS,
            ABSENT,
            ABSENT,
            Err(Kind::Absent),
            Err(Kind::Denied),
            Err(Kind::Query)
        ]
    );
}

#[cfg(feature = "gce")]
#[tokio::test]
async fn google_calls_a_stopped_instance_terminated_and_reuses_names() {
    let pages = [
        ("instance/zone", 200, "projects/7/zones/us-central1-a"),
        ("project-id", 200, "shop"),
        ("instance/name", 200, "own"),
        ("instance/id", 200, "11"),
        ("preempted", 200, "TRUE"),
        ("maintenance-event", 200, "MIGRATE_ON_HOST_MAINTENANCE"),
        ("token", 200, r#"{"access_token": "hush"}"#),
        (
            "projects/shop/zones/z/instances/own",
            200,
            r#"{"id": "11", "status": "TERMINATED"}"#,
        ),
        (
            "/deleted",
            404,
            r#"{"error": {"errors": [{"reason": "notFound"}]}}"#,
        ),
    ];
    let google = cloud("provider=gce tag_value=b", &pages).await;
    let (own, text) = place(&google).await;
    assert_eq!(text, "us-central1 us-central1-a shop/us-central1-a/own 11");
    assert_eq!(notices(&google, &own).await.0, ["preemption, 30, true"]);
    let asked = [
        "shop/z/own 11",
        "shop/z/own 10",
        "shop/z/deleted 9",
        "shop/z/proxy 8",
        "shop/../own 11",
    ];
    assert_eq!(
        states(&google, &asked).await,
        [EXISTS, ABSENT, ABSENT, Err(Kind::Answer), Err(Kind::Query)]
    );
}

#[tokio::test]
async fn pod_takes_its_zone_from_its_node_and_is_known_by_its_uid() {
    let node = r#"{"metadata": {"uid": "n", "labels": {"topology.kubernetes.io/zone": "z", "topology.kubernetes.io/region": "r"}}}"#;
    let pages = [
        (
            "shop/pods/own",
            200,
            r#"{"metadata": {"uid": "a"}, "spec": {"nodeName": "n1"}}"#,
        ),
        ("nodes/n1", 200, node),
        (
            "/evicted",
            200,
            r#"{"metadata": {"uid": "b"}, "status": {"phase": "Failed"}}"#,
        ),
        (
            "/deleted",
            404,
            r#"{"kind": "Status", "reason": "NotFound"}"#,
        ),
        (
            "/hidden",
            403,
            r#"{"kind": "Status", "reason": "Forbidden"}"#,
        ),
    ];
    let k8s = cloud("provider=k8s endpoint=http://api.example", &pages).await;
    assert_eq!(place(&k8s).await.1, "r z shop/own a");
    let asked = [
        "shop/own a",
        "shop/own older",
        "shop/evicted b",
        "shop/deleted c",
        "shop/hidden d",
        "shop/proxy e",
    ];
    let expected = [
        EXISTS,
        ABSENT,
        Ok(MachineState::Terminated),
        ABSENT,
        Err(Kind::Denied),
        Err(Kind::Answer),
    ];
    assert_eq!(states(&k8s, &asked).await, expected);
}

/// The Kubernetes cluster with this CA, as its pod `shop/own` sees it.
async fn kubernetes(ca: &str) -> OwnCloud {
    let pages = vec![
        ("shop/pods/own", 200, r#"{"metadata": {"uid": "a"}}"#),
        ("shop/pods/deleted", 404, r#"{"reason": "NotFound"}"#),
    ];
    let path = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt";
    let files = crate::FakeFiles::default().with(path, ca);
    let variables = Environment::fixed([("POD_NAME", "own"), ("POD_NAMESPACE", "shop")]);
    let io = Io::new(variables, FakeDns::default());
    let io = io.with_http(Vendor(pages)).with_files(files);
    let query = Query::parse("provider=k8s endpoint=http://api.example").unwrap();
    OwnCloud::find(&io, Some("k8s"), &[query]).await.unwrap()
}

#[tokio::test]
async fn pod_is_gone_only_in_its_own_kubernetes_cluster() {
    let here = kubernetes("abc\n").await;
    let own = place(&here).await.0.machine.scope;
    let foreign = place(&kubernetes("other").await).await.0.machine.scope;
    let unknown = Err(Kind::Absent);
    // The last scope is that of version 0.6.
    for (scope, if_missing) in [(&*own, ABSENT), (&foreign, unknown), ("shop/own", unknown)] {
        let asked = [
            format!("{own} a"),
            format!("{scope} a"),
            format!("{scope} older"),
            format!("{} b", scope.replace("own", "deleted")),
        ];
        let found = states(&here, &asked.each_ref().map(String::as_str)).await;
        assert_eq!(found, [EXISTS, EXISTS, if_missing, if_missing], "{scope}");
    }
    // Backup stores keep the scope, so later versions must compute the same.
    assert_eq!(own, "ba7816bf8f01cfea/shop/own");
}

#[tokio::test]
async fn machine_outside_a_cloud_sends_no_request() {
    let io = Io::new(Environment::fixed([]), FakeDns::default());
    let error = OwnCloud::find(&io, None, &[]).await.unwrap_err();
    assert!(
        error.to_string().contains("no cloud was detected"),
        "{error}"
    );
}

#[cfg(feature = "aws")]
#[tokio::test]
async fn aws_event_is_over_after_its_window_or_its_reboot() {
    let events = r#"[{"Code": "system-reboot", "State": "active", "NotBefore": "18 Sep 2017 08:00:00 GMT"},
        {"Code": "instance-reboot", "State": "active", "NotBefore": "18 Sep 2017 08:20:00 GMT"},
        {"Code": "system-maintenance", "State": "active", "NotBefore": "18 Sep 2017 06:00:00 GMT",
         "NotAfter": "18 Sep 2017 08:00:00 GMT"}]"#;
    let pages = vec![
        ("scheduled", 200, events),
        ("lifecycle-state", 200, "Standby"),
    ];
    let files = crate::FakeFiles::default().with("/proc/uptime", "300.52 580.11\n");
    let io = Io::new(
        Environment::fixed([("AWS_REGION", "eu-west-1")]),
        FakeDns::default(),
    );
    let io = io.with_http(Vendor(pages)).with_files(files);
    let cloud = OwnCloud::find(&io, Some("aws"), &[]).await.unwrap();
    let (found, _) = notices(&cloud, &Place::default()).await;
    assert_eq!(
        found,
        [
            "scale-in (Standby), 30, false",
            "scheduled event (instance-reboot), 0, false"
        ]
    );
}

#[cfg(feature = "gce")]
#[tokio::test]
async fn google_maintenance_has_the_time_of_its_window() {
    let pages = [
        ("maintenance-event", 200, "TERMINATE_ON_HOST_MAINTENANCE"),
        (
            "upcoming-maintenance",
            200,
            r#"{"window_start_time": "2017-09-18T09:21:00+00:00"}"#,
        ),
    ];
    let (found, _) = notices(
        &cloud("provider=gce tag_value=server", &pages).await,
        &Place::default(),
    )
    .await;
    assert_eq!(found, ["stop for host maintenance, 3600, false"]);
}
