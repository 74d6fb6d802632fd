//! Recorded replies in the format of the vendor's documentation, and bad ones.

mod credentials;
mod endpoints;
mod names;
mod pods;
mod server_name;

use crate::tests::mock::{BadResponse, Exchange, MockServer, contact_list, dropped, fate};
use crate::{Kind, Query};

const PODS_1: &str = include_str!("../testdata/pods_1.json");
const PODS_2: &str = include_str!("../testdata/pods_2.json");

const QUERY: &str =
    "provider=k8s namespace=consul label_selector=\"app=consul,tier!=x\" token=hush";
const FIRST: &str =
    "/api/v1/namespaces/consul/pods?limit=500&labelSelector=app%3Dconsul%2Ctier%21%3Dx";
const SECOND: &str = "/api/v1/namespaces/consul/pods?limit=500&labelSelector=app%3Dconsul%2Ctier%21%3Dx&continue=ENCODED_CONTINUE_TOKEN%2B%2F%3D";

fn get(target: &str) -> Exchange {
    Exchange::get(target).header("authorization", "Bearer hush")
}

#[test]
fn invalid_query_is_rejected() {
    for wrong in [
        "host_network=yes",
        "namespace=a/b",
        "namespace=../secrets",
        "source=endpoints",
        "source=endpointslice",
        "source=endpointslice service=a field_selector=b",
        "source=ordinal replicas=3",
        "source=ordinal stateful_set=a replicas=0",
        "source=ordinal stateful_set=a replicas=1001",
        "source=ordinal stateful_set=a replicas=3 label_selector=b",
        "source=ordinal stateful_set=a replicas=3 namespace=*",
        "service=a",
        "source=service_dns",
        "source=service_dns service=a token=b",
        "source=service_dns service=a namespace=*",
        "hostname=true addr=private_v4",
        "label_selctor=a",
    ] {
        let text = format!("provider=k8s {wrong}");
        assert!(Query::parse(&text).is_err(), "{wrong}");
    }
    for good in ["", "host_network=F", "hostname=1", "namespace=*", QUERY] {
        let text = format!("{} {good}", if good == QUERY { "" } else { "provider=k8s" });
        let rendered = Query::parse(&text).unwrap().to_string();
        assert!(!rendered.contains("hush"), "{rendered}");
    }
}

#[tokio::test]
async fn rejected_selector_is_query_error() {
    let refused = r#"{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Failure","message":"found '=', expected: ',' or 'end of string'","reason":"BadRequest","code":400}"#;
    for (body, wanted) in [(refused, Kind::Query), ("{}", Kind::Answer)] {
        let mock = MockServer::expecting([get(FIRST).status(400).json(body)]).await;
        let error = mock.resolve(QUERY).await.unwrap_err();
        assert_eq!(error.kind(), wanted, "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn bad_response_is_error() {
    let slices = "provider=k8s source=endpointslice service=a token=hush";
    for bad_response in BadResponse::ALL {
        for query in [QUERY, slices] {
            let mock = MockServer::always(bad_response).await;
            let error = mock.resolve(query).await.unwrap_err();
            assert_eq!(
                error.kind(),
                bad_response.kind(),
                "{bad_response:?}: {error}"
            );
            assert!(!format!("{error} {error:?}").contains("hush"), "{error:?}");
        }
    }
}
