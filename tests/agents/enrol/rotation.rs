//! A rotation of the secret file needs only the servers, refuses a step that comes too early, and
//! leaves nothing of the old file unnoticed.

use super::secret::init;
use super::*;

/// One server with a secret file. Its management token outlasts a rotation.
async fn cluster() -> (Secured, String) {
    let world = World::new();
    let (file, _) = init(&world, "cluster.secret").await;
    let servers = vec![server(&world, 1, &file, &[])];
    says(&servers[0], "ready", "").await;
    (Secured { servers, world }, file)
}

fn server(world: &World, n: u8, file: &str, more: &[&str]) -> Agent {
    let secret = format!("-secret-file={file}");
    let root = format!("-hcl=acl {{ tokens {{ initial_management = {ROOT:?} }} }}");
    let flags = ["-server", "-bootstrap-expect=1", &secret, &root];
    world.agent(n, &[&flags, more].concat())
}

async fn restart(server: &mut Agent) {
    server.kill().await;
    server.restart();
    says(server, "ready", "").await;
}

async fn take(cluster: &mut Secured, step: &str, file: &str) {
    cluster.run(&["secure-join", "rotate", step, file]).await;
    restart(&mut cluster.servers[0]).await;
}

async fn token(cluster: &Secured, more: &[&str]) -> String {
    let words = [&["secure-join", "token", "create"], more].concat();
    format!("-join-token={}", cluster.run(&words).await)
}

async fn enrolled(cluster: &Secured, n: u8, token: &str) -> Agent {
    let client = cluster.client(n, &[token], Env::new());
    cluster.admits(&client, &format!("n{n}")).await;
    client
}

async fn leave(client: &mut Agent) {
    client.signal("INT").await;
    client.ended().await;
}

/// Waits until the status has these names as lagging, absent and without a record.
async fn shows(cluster: &Secured, wanted: [&[&str]; 3]) {
    eventually(&format!("the status has {wanted:?}"), || async {
        let status = cluster.get("/v1/secure-join/status").await;
        let lists = ["Lagging", "Absent", "Unenrolled"].map(|field| &status[field]);
        (json!(lists) == json!(wanted)).then_some(())
    })
    .await;
}

/// Expects that a step is refused with these words, and leaves the file as it is.
async fn refuses(cluster: &Secured, step: &str, file: &str, words: &str) {
    let before = std::fs::read(file).unwrap();
    let output = cluster
        .try_run(&["secure-join", "rotate", step, file])
        .await;
    assert_eq!(output.code, Some(1), "{output:?}");
    assert!(output.stderr.contains(words), "{output:?}");
    assert_eq!(std::fs::read(file).unwrap(), before);
}

#[tokio::test]
async fn client_that_was_off_catches_up_and_an_older_join_token_ends() {
    let (mut cluster, file) = cluster().await;
    let older = token(&cluster, &["-uses=9", "-policy=shop"]).await;
    let mut off = enrolled(&cluster, 2, &older).await;
    leave(&mut off).await;
    take(&mut cluster, "add", &file).await;
    take(&mut cluster, "switch", &file).await;
    // Until the last step, a scaling group can go on with the token that it has.
    let _meanwhile = enrolled(&cluster, 3, &older).await;
    let newer = token(&cluster, &["-service=web"]).await;
    take(&mut cluster, "finish", &file).await;
    shows(&cluster, [&[], &["n2"], &[]]).await;

    let tokens = cluster.run(&["secure-join", "token", "list"]).await;
    assert!(tokens.contains("service:web"), "{tokens}");
    assert!(!tokens.contains("shop"), "{tokens}");
    let late = cluster.client(4, &[&older], Env::new());
    says(&late, "credentials", "the join token is unknown").await;
    let _new = enrolled(&cluster, 5, &newer).await;
    let records = cluster.run(&["secure-join", "list"]).await;
    assert_eq!(records.matches("policy:shop").count(), 2, "{records}");

    off.restart();
    off.logged("certificate renewed").await;
    shows(&cluster, [&[], &[], &[]]).await;
}

#[tokio::test]
#[ignore = "restarts the server for each of seven rotations"]
async fn image_and_client_that_was_off_get_in_after_more_rotations_than_the_file_remembers() {
    let (mut cluster, file) = cluster().await;
    let network = format!("-network={}/24", cluster.world.addr(1));
    let admit = ["secure-join", "admit", "-format=json", &network, "web"];
    let group: Value = serde_json::from_str(&cluster.run(&admit).await).unwrap();
    let image = format!("-join-token={}", group["Token"].as_str().unwrap());
    let mut off = enrolled(&cluster, 2, &image).await;
    leave(&mut off).await;
    for _ in 0..7 {
        take(&mut cluster, "add", &file).await;
        take(&mut cluster, "switch", &file).await;
        cluster.servers[0].logged("recorded a rotation").await;
        take(&mut cluster, "finish", &file).await;
    }
    let _new = enrolled(&cluster, 3, &image).await;
    off.restart();
    off.logged("certificate renewed").await;
}

#[tokio::test]
async fn step_that_comes_too_early_is_refused_and_steps_can_be_undone() {
    let (mut cluster, file) = cluster().await;
    let (other, _) = init(&cluster.world, "other.secret").await;
    refuses(&cluster, "add", &other, "no server runs with this file").await;
    let first = cluster.run(&["secure-join", "status"]).await;
    let needs_restart = async |cluster: &Secured| {
        let path = format!("/v1/agent/reload?token={ROOT}");
        let (_, error) = cluster.servers[0].put(&path, "").await;
        error.contains("restart the agent")
    };
    assert!(!needs_restart(&cluster).await);
    cluster.run(&["secure-join", "rotate", "add", &file]).await;
    assert!(needs_restart(&cluster).await);
    refuses(
        &cluster,
        "switch",
        &file,
        "n1 in dc1 runs with another step",
    )
    .await;
    restart(&mut cluster.servers[0]).await;
    take(&mut cluster, "switch", &file).await;
    let show = ["secure-join", "show", "management-token", &file];
    let path = format!("/v1/acl/token/self?token={}", cluster.run(&show).await);

    cluster.run(&["secure-join", "rotate", "undo", &file]).await;
    refuses(&cluster, "undo", &file, "n1 in dc1").await;
    restart(&mut cluster.servers[0]).await;
    take(&mut cluster, "undo", &file).await;
    assert_eq!(cluster.run(&["secure-join", "status"]).await, first);
    assert_eq!(cluster.servers[0].get(&path).await.0, 403);
    refuses(&cluster, "undo", &file, "no rotation is under way").await;
}

#[tokio::test]
async fn old_management_token_cannot_read_the_new_one() {
    let world = World::new();
    let (file, _) = init(&world, "cluster.secret").await;
    let secret = format!("-secret-file={file}");
    let mut server = world.agent(1, &["-server", "-bootstrap-expect=1", &secret]);
    let show = ["secure-join", "show", "management-token", &file];
    let current = async || quorate(&show, None).await.stdout.trim().to_owned();
    let list = async |server: &Agent, token: &str| {
        let path = format!("/v1/acl/tokens?token={token}");
        eventually("the token works", || async {
            server.try_get(&path).await.filter(|reply| reply.0 == 200)
        })
        .await
        .1
    };
    let old = current().await;
    list(&server, &old).await;
    for step in ["add", "switch"] {
        let rotate = ["secure-join", "rotate", "-force", step, &file];
        assert_eq!(quorate(&rotate, Some(server.url(""))).await.code, Some(0));
    }
    restart(&mut server).await;
    let new = current().await;
    list(&server, &new).await;

    let listed = list(&server, &old).await;
    assert!(!listed.contains(&old) && !listed.contains(&new), "{listed}");
    let digest = &listed[listed.find("sha256:").unwrap()..][..71];
    let path = format!("/v1/acl/tokens?token={digest}");
    assert_eq!(server.get(&path).await.0, 403);
}

#[tokio::test]
async fn server_of_another_datacenter_holds_a_step_back() {
    let (mut cluster, file) = cluster().await;
    let link = format!("-retry-join-wan={}", cluster.world.addr(1));
    let mut far = server(&cluster.world, 2, &file, &["-datacenter=dc2", &link]);
    let lists = async |cluster: &Secured, code| {
        eventually("both servers answer", || async {
            let output = cluster.try_run(&["secure-join", "status"]).await;
            (output.stdout.contains("n2 ") && output.code == Some(code)).then_some(())
        })
        .await;
    };
    lists(&cluster, 0).await;
    take(&mut cluster, "add", &file).await;
    lists(&cluster, 1).await;
    refuses(
        &cluster,
        "switch",
        &file,
        "n2 in dc2 runs with another step",
    )
    .await;
    restart(&mut far).await;
    lists(&cluster, 0).await;
    cluster
        .run(&["secure-join", "rotate", "switch", &file])
        .await;
}

#[tokio::test]
async fn status_names_members_without_a_record_and_one_command_forgets_the_absent() {
    let (cluster, file) = cluster().await;
    let token = token(&cluster, &["-uses=9"]).await;
    let _running = enrolled(&cluster, 2, &token).await;
    for n in 3..=5 {
        leave(&mut enrolled(&cluster, n, &token).await).await;
    }
    cluster.run(&["secure-join", "revoke", "n5"]).await;
    let key = cluster
        .run(&["secure-join", "show", "gossip-key", &file])
        .await;
    let _by_hand = cluster.client(6, &[&format!("-encrypt={key}")], Env::new());
    shows(&cluster, [&[], &["n3", "n4"], &["n6"]]).await;

    let forgotten = cluster.run(&["secure-join", "forget", "-gone"]).await;
    assert_eq!(forgotten.lines().count(), 2, "{forgotten}");
    let records = cluster.records().await;
    let left = records
        .iter()
        .map(|record| [&record["Node"], &record["Running"]]);
    let left: Vec<_> = left.collect();
    assert_eq!(json!(left), json!([["n2", true], ["n5", false]]));
}

#[tokio::test]
async fn status_tells_files_apart_that_differ_only_in_a_token() {
    let (cluster, file) = cluster().await;
    let mut edited: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    let ca = edited["active"]["ca"].as_str().unwrap();
    // As version 0.4 wrote it.
    edited["active"]["ca"] = ca.split("checksum").next().into();
    edited["active"]["server_token"] = "0f0e0d0c-0b0a-4908-8706-050403020101".into();
    let copy = cluster.world.write("copy.secret", &edited.to_string());
    let link = format!("-retry-join-wan={}", cluster.world.addr(1));
    let _far = server(
        &cluster.world,
        2,
        copy.to_str().unwrap(),
        &["-datacenter=dc2", &link],
    );
    eventually("the status names the difference", || async {
        let output = cluster.try_run(&["secure-join", "status"]).await;
        let words = "n2 runs with another file than n1: a token or the gossip key differs";
        (output.code == Some(1) && output.stderr.contains(words)).then_some(())
    })
    .await;
}
