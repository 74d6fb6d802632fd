//! Lists in all formats, and invalid ones.

use crate::tests::mock::{BadResponse, Exchange, MockServer, contact_list};
use crate::{FakeFiles, Kind};

const URL: &str = "provider=http url=\"https://inventory.example/peers?role=server\"";

#[tokio::test]
async fn prometheus_list_gives_targets_with_labels() {
    let list =
        r#"[{"targets":["10.0.0.2:9100","a.example:9100"],"labels":{"dc":"eu"}},{"targets":[]}]"#;
    let one = Exchange::get("/peers?role=server").header("accept", "application/json");
    let mock = MockServer::expecting([one.json(list)]).await;
    let answer = mock.resolve(&format!("{URL} port=8301")).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.2:8301", "a.example:8301"]);
    assert_eq!(answer.contacts[0].tags["dc"], "eu");
    assert!(answer.is_complete());
    mock.finish();
}

#[tokio::test]
async fn plain_list_gives_contacts() {
    let list =
        r#"["10.0.0.1",{"address":"10.0.0.2","port":7,"id":"b","zone":"z","tags":{"k":"v"}}]"#;
    let mock = MockServer::expecting([Exchange::get("/peers?role=server").json(list)]).await;
    let answer = mock.resolve(URL).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1", "10.0.0.2:7"]);
    assert_eq!(answer.contacts[1].instance.as_deref(), Some("b"));
    mock.finish();
}

#[tokio::test]
async fn empty_list_is_empty_result() {
    let mock = MockServer::expecting([Exchange::get("/peers?role=server").json("[]")]).await;
    let answer = mock.resolve(URL).await.unwrap();
    assert!(answer.contacts.is_empty() && answer.is_complete());
}

#[tokio::test]
async fn token_is_sent_from_query_or_file() {
    let with = |token: &str| {
        Exchange::get("/peers?role=server")
            .header("authorization", token)
            .json("[]")
    };
    let mock = MockServer::expecting([
        with("Bearer hush"),
        with("Bearer of-file"),
        with("Basic dTpw"),
    ])
    .await;
    let mock = mock.with_files(FakeFiles::default().with("/run/token", "of-file\n"));
    for more in [
        "bearer_token=hush",
        "bearer_token_file=/run/token",
        "basic_user=u basic_password=p",
    ] {
        mock.resolve(&format!("{URL} {more}")).await.unwrap();
    }
    mock.finish();
}

#[tokio::test]
async fn invalid_entry_fails_whole_list() {
    for list in [
        r#"["10.0.0.1","no address"]"#,
        r#"[{"targets":"10.0.0.1"}]"#,
        "[7]",
        "{}",
        "null",
    ] {
        let mock = MockServer::expecting([Exchange::get("/peers?role=server").json(list)]).await;
        let error = mock.resolve(URL).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Answer, "{list}");
    }
}

#[tokio::test(start_paused = true)]
async fn bad_response_is_error() {
    for bad_response in BadResponse::ALL {
        let mock = MockServer::always(bad_response).await;
        let error = mock
            .resolve(&format!("{URL} bearer_token=hush"))
            .await
            .unwrap_err();
        assert_eq!(
            error.kind(),
            bad_response.kind(),
            "{bad_response:?}: {error}"
        );
        assert!(!format!("{error} {error:?}").contains("hush"), "{error:?}");
    }
}
