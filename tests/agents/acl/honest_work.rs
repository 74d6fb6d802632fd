//! Busy but honest programs meet no limit with the default settings.

use futures_util::future::{join, join_all};

use super::*;

/// Sends `count` requests at once, which all have to succeed.
async fn all_succeed(
    at: &Agent,
    count: usize,
    method: &str,
    request: impl Fn(usize) -> (String, Value),
) {
    let one = async |number| {
        let (path, body) = request(number);
        let reply = send(at, ROOT, method, &path, &body).await;
        assert_eq!(reply.status, 200, "{path}: {:.300}", reply.text);
    };
    join_all((0..count).map(one)).await;
}

#[tokio::test]
async fn batch_job_through_a_small_client_is_not_refused_beside_another_writer() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let capped = vec!["prlimit".to_owned(), format!("--data={}", 512 << 20)];
    let client = Agent::start_through(
        capped,
        world.addr(2),
        [world.flags(2), world.list([1])].concat(),
    );
    client.led().await;
    let other = Token::create(&server, "key other write").await;
    let light = async {
        for _ in 0..20 {
            send(&client, &other.secret, "PUT", "kv/other", &json!(1))
                .await
                .json();
        }
    };
    let batch = async {
        let put_large = async |_| {
            let request = client
                .http()
                .put(client.url("/v1/kv/large"))
                .bearer_auth(ROOT);
            let response = request.body(vec![b'x'; 400_000]).send().await.unwrap();
            assert_eq!(response.status(), 200);
        };
        join_all((0..128).map(put_large)).await;
        all_succeed(&client, 128, "PUT", |number| {
            let set = |key| json!({"KV": {"Verb": "set", "Key": format!("small/{number}/{key}")}});
            ("txn".to_owned(), (0..32).map(set).collect())
        })
        .await;
        // Large reads wait at the server for 4 s at most, which a busy machine would exceed with more.
        all_succeed(&client, 16, "GET", |_| {
            ("kv/large?raw".to_owned(), Value::Null)
        })
        .await;
        all_succeed(&client, 128, "GET", |number| {
            (format!("kv/small/{number}/?recurse"), Value::Null)
        })
        .await;
        all_succeed(&client, 128, "PUT", |_| {
            (
                "session/create".to_owned(),
                json!({"Node": "n1", "NodeChecks": []}),
            )
        })
        .await;
        all_succeed(&client, 128, "PUT", |_| {
            ("event/fire/deploy".to_owned(), Value::Null)
        })
        .await;
    };
    join(light, batch).await;
}

#[tokio::test]
async fn checks_fail_with_long_outputs_while_keys_fill_the_quota() {
    let world = World::new();
    let server = server(&world, "deny").await;
    put(&server, "operator/limits", json!({"Quota": 4 << 20})).await;
    let report = |number: usize, status: &str, length| {
        let check =
            json!({"Name": format!("c{number}"), "Status": status, "Output": "x".repeat(length)});
        (
            "catalog/register".to_owned(),
            json!({"Node": "far", "Address": "192.0.2.1", "Check": check}),
        )
    };
    all_succeed(&server, 150, "PUT", |number| report(number, "passing", 0)).await;
    let value = json!("x".repeat(64 << 10));
    let mut keys = 0;
    while send(&server, ROOT, "PUT", &format!("kv/{keys}"), &value)
        .await
        .status
        == 200
    {
        keys += 1;
    }
    assert!((40..64).contains(&keys), "{keys}");
    all_succeed(&server, 150, "PUT", |number| {
        report(number, "critical", 4_000)
    })
    .await;
    put(&server, "session/create", json!({})).await;
}
