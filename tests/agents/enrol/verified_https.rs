//! Programs verify the HTTPS ports with the file that the agents keep.

use super::secret::init;
use super::*;

const HTTPS: &str = "-https-port=8501";

/// Waits until the file of the n-th agent has so many CAs, and checks that it verifies the `agents`.
async fn verifies(world: &World, n: u8, count: usize, agents: &[&Agent]) {
    let file = world.path(&format!("data-{n}/https-ca.pem"));
    eventually(&format!("n{n} has {count} CAs"), || async {
        let text = std::fs::read_to_string(&file).ok()?;
        (text.matches("BEGIN CERTIFICATE").count() == count).then_some(())
    })
    .await;
    let ca = format!("-ca-file={}", file.display());
    for agent in agents {
        until_reported(agent, "ready", "").await;
        let url = format!("https://{}:8501", agent.addr());
        let ran = quorate(
            &["catalog", "datacenters", &ca, "-tls-server-name=localhost"],
            Some(url),
        )
        .await;
        assert_eq!(ran.code, Some(0), "{ran:?}");
    }
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn one_file_verifies_servers_and_clients_through_rotations() {
    let world = World::new();
    let (file, _) = init(&world, "cluster.secret").await;
    let secret = format!("-secret-file={file}");
    let server = world.agent(1, &["-server", "-bootstrap", &secret, HTTPS]);
    until_reported(&server, "ready", "").await;
    let url = server.url("");
    let run = async |words: &[&str]| {
        let ran = quorate(&[&["secure-join"], words].concat(), Some(url.clone())).await;
        assert_eq!(ran.code, Some(0), "{ran:?}");
        ran.stdout.trim().to_owned()
    };
    let root = format!("-token={}", run(&["show", "management-token", &file]).await);
    let token = format!(
        "-join-token={}",
        run(&["token", "create", "-uses=2", &root]).await
    );
    let flags = [&token, &world.list([1])[0], HTTPS, EAGER];
    let old = world.agent(2, &flags);
    verifies(&world, 2, 2, &[&server, &old]).await;

    // A program reads its CAs only when it starts.
    std::fs::create_dir(world.path("data-9")).unwrap();
    std::fs::copy(
        world.path("data-2/https-ca.pem"),
        world.path("data-9/https-ca.pem"),
    )
    .unwrap();
    for _ in 0..2 {
        run(&["rotate-ca", &root]).await;
    }
    let new = world.agent(3, &flags);
    verifies(&world, 2, 4, &[&server, &old, &new]).await;
    verifies(&world, 9, 2, &[&server, &old, &new]).await;

    // The program goes on with the CAs that it has read.
    run(&["rotate", &file]).await;
    server.logged("completed the rotation").await;
    verifies(&world, 9, 2, &[&server, &old]).await;
    for n in [1, 2] {
        verifies(&world, n, 5, &[&server, &old]).await;
    }
}
