//! Recorded replies in the format of Nomad's documentation.

use crate::Kind;
use crate::tests::mock::{Take, Tape, dropped, fate, shown};

const SERVICE: &str = include_str!("testdata/service.json");

#[tokio::test]
async fn instances_are_reached_where_the_job_advertises_them() {
    let target = "/v1/service/a%2Fb?namespace=prod&region=eu";
    let request = Take::get(target).header("x-nomad-token", "hush");
    let tape = Tape::play([request.json(SERVICE)]).await;
    let tape = tape.with_variables(&[("NOMAD_TOKEN", "hush"), ("NOMAD_REGION", "eu")]);
    let query = "provider=nomad service=a/b namespace=prod tag=server";
    let answer = tape.resolve(query).await.unwrap();
    assert_eq!(shown(&answer), ["10.0.0.5:30456"]);
    assert_eq!(fate(&answer, "web"), dropped("lacks the tag"));
    tape.finish();
}

#[tokio::test]
async fn a_token_without_the_right_is_told_in_nomads_words() {
    let request = Take::get("/v1/service/a").status(403);
    let request = request.reply_header("content-type", "text/plain; charset=utf-8");
    let tape = Tape::play([request.json("Permission denied")]).await;
    let error = tape.resolve("provider=nomad service=a").await.unwrap_err();
    assert_eq!(error.kind(), Kind::Denied);
    assert!(error.to_string().contains("Permission denied"), "{error}");
}

#[tokio::test]
async fn task_api_socket_is_used() {
    let tape = Tape::play([Take::get("/v1/service/a").json(SERVICE)]).await;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("api.sock");
    let socket = tokio::net::UnixListener::bind(&path).unwrap();
    let tape = tape.with_variables(&[("NOMAD_ADDR", &format!("unix://{}", path.display()))]);
    let forward = async {
        let (mut near, _) = socket.accept().await.unwrap();
        let far = tokio::net::TcpStream::connect(tape.url().replace("http://", "")).await;
        tokio::io::copy_bidirectional(&mut near, &mut far.unwrap()).await
    };
    let (query, io) = (
        crate::Query::parse("provider=nomad service=a tag=server").unwrap(),
        tape.io(),
    );
    tokio::select! {
        answer = crate::resolve(&query, &io) => assert_eq!(shown(&answer.unwrap()), ["10.0.0.5:30456"]),
        closed = forward => panic!("{closed:?}"),
    }
}
