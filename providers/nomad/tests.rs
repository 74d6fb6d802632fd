//! Recorded replies in the format of Nomad's documentation.

use crate::Kind;
use crate::tests::mock::{Exchange, MockServer, contact_list, dropped, fate};

const SERVICE: &str = include_str!("testdata/service.json");

#[tokio::test]
async fn contacts_use_advertised_address_and_port() {
    let target = "/v1/service/a%2Fb?namespace=prod&region=eu";
    let request = Exchange::get(target).header("x-nomad-token", "hush");
    let mock = MockServer::expecting([request.json(SERVICE)]).await;
    let mock = mock.with_variables(&[("NOMAD_TOKEN", "hush"), ("NOMAD_REGION", "eu")]);
    let query = "provider=nomad service=a/b namespace=prod tag=server";
    let answer = mock.resolve(query).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.5:30456"]);
    assert_eq!(fate(&answer, "web"), dropped("lacks the tag"));
    mock.finish();
}

#[tokio::test]
async fn denied_error_includes_nomad_message() {
    let request = Exchange::get("/v1/service/a").status(403);
    let request = request.reply_header("content-type", "text/plain; charset=utf-8");
    let mock = MockServer::expecting([request.json("Permission denied")]).await;
    let error = mock.resolve("provider=nomad service=a").await.unwrap_err();
    assert_eq!(error.kind(), Kind::Denied);
    assert!(error.to_string().contains("Permission denied"), "{error}");
}

#[tokio::test]
async fn task_api_socket_is_used() {
    let mock = MockServer::expecting([Exchange::get("/v1/service/a").json(SERVICE)]).await;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("api.sock");
    let socket = tokio::net::UnixListener::bind(&path).unwrap();
    let mock = mock.with_variables(&[("NOMAD_ADDR", &format!("unix://{}", path.display()))]);
    let forward = async {
        let (mut near, _) = socket.accept().await.unwrap();
        let far = tokio::net::TcpStream::connect(mock.url().replace("http://", "")).await;
        tokio::io::copy_bidirectional(&mut near, &mut far.unwrap()).await
    };
    let (query, io) = (
        crate::Query::parse("provider=nomad service=a tag=server").unwrap(),
        mock.io(),
    );
    tokio::select! {
        answer = crate::resolve(&query, &io) => assert_eq!(contact_list(&answer.unwrap()), ["10.0.0.5:30456"]),
        closed = forward => panic!("{closed:?}"),
    }
}
