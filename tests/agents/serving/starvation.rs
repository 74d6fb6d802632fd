//! Work that hangs or piles up takes no room from other work.

use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::support::{Agent, World, eventually, ready};

#[tokio::test]
async fn failure_of_a_service_is_noticed_beside_checks_that_hang() {
    let world = World::new();
    let alive = world.write("alive", "");
    let check = |name: String, args: Value| json!({"name": name, "args": args, "interval": "100ms", "timeout": "1h"});
    let hung = (0..40).map(|number| check(format!("hung{number}"), json!(["sleep", "60"])));
    let checks: Value = hung
        .chain([check("db".into(), json!(["ls", alive]))])
        .collect();
    let settings = json!({"enable_local_script_checks": true, "checks": checks});
    let file = world.write("checks.json", &settings.to_string());
    let flag = format!("-config-file={}", file.display());
    let mut agent = world.agent(1, &["-server", "-bootstrap-expect=1", &flag]);
    ready(&agent).await;
    let has_status = async |status| {
        let checks = agent.get_json("/v1/agent/checks").await;
        (checks["db"]["Status"] == status).then_some(())
    };
    eventually("db passes", || has_status("passing")).await;
    std::fs::remove_file(&alive).unwrap();
    eventually("db fails", || has_status("critical")).await;
    // Unlike a kill, this ends the checks' programs too.
    agent.signal("TERM").await;
    agent.ended().await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn caches_beyond_the_budget_stay_current_and_leave_room_for_watchers_and_renewals() {
    // One caller may have 2,730 blocking reads at such a server.
    const NAMES: usize = 4_000;
    let world = World::new();
    let capped = vec!["prlimit".to_owned(), format!("--data={}", 256 << 20)];
    let role = ["-server", "-bootstrap-expect=1"].map(String::from);
    let server = Agent::start_through(
        capped,
        world.addr(1),
        [world.flags(1), role.into()].concat(),
    );
    let client = world.agent(2, &[&world.list([1])[0]]);
    ready(&client).await;
    let path = |number| format!("/v1/health/service/s{number}?cached");
    for first in (0..NAMES).step_by(20) {
        let paths: Vec<_> = (first..first + 20).map(path).collect();
        let answers = join_all(paths.iter().map(|path| client.get(path))).await;
        assert!(
            answers.iter().all(|(status, _)| *status == 200),
            "{answers:?}"
        );
    }
    // Which names have room depends on when the earlier blocking reads are repeated.
    let first_with = async |wanted: &str, numbers: Vec<usize>| {
        for number in numbers {
            if client.header(&path(number), "x-cache").await == wanted {
                return Some(number);
            }
        }
        None
    };
    let from_last = || first_with("MISS", (0..NAMES).rev().collect());
    let unwatched = eventually("a name has got no room", from_last).await;
    assert!(first_with("HIT", (0..NAMES).collect()).await.is_some());

    let (name, last) = (format!("s{unwatched}"), path(unwatched));
    let instance = json!({"Node": "db", "Address": "192.0.2.7", "Service": {"Service": name}});
    server
        .put("/v1/catalog/register", &instance.to_string())
        .await;
    assert!(client.get(&last).await.1.contains("192.0.2.7"));

    let session = client
        .put(
            "/v1/session/create",
            r#"{"Node": "db", "NodeChecks": [], "TTL": "1h"}"#,
        )
        .await;
    let session: Value = serde_json::from_str(&session.1).unwrap();
    let renewal = format!("/v1/session/renew/{}", session["ID"].as_str().unwrap());
    assert_eq!(client.put(&renewal, "").await.0, 200);
    client.get("/v1/kv/watched?index=9999999&wait=100ms").await;
    let (_, why) = server.get("/v1/agent/why").await;
    assert!(!why.contains("requests-refused"), "{why}");
}
