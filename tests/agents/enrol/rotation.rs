//! A rotation of the secret file needs only a new file on the servers, locks none of them out, and
//! leaves nothing of the old file.

use super::secret::init;
use super::*;

/// One server with a secret file. Its management token outlasts a rotation.
async fn cluster() -> (Secured, String) {
    let world = World::new();
    let (file, _) = init(&world, "cluster.secret").await;
    let servers = vec![server(&world, 1, &file, &[])];
    until_reported(&servers[0], "ready", "").await;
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
    until_reported(server, "ready", "").await;
}

/// Rotates the file, and waits until the running servers have finished.
async fn rotate(cluster: &Secured, file: &str) {
    let digest = cluster
        .run(&["secure-join", "rotate", "-again", file])
        .await;
    status_has(cluster, &[&digest[..19], "no rotation is under way"]).await;
}

async fn status_has(cluster: &Secured, texts: &[&str]) {
    eventually(&format!("the status has {texts:?}"), || async {
        let output = cluster.try_run(&["secure-join", "status"]).await;
        let printed = output.stdout + &output.stderr;
        texts
            .iter()
            .all(|text| printed.contains(text))
            .then_some(())
    })
    .await;
}

async fn show(part: &str, file: &str) -> String {
    quorate(&["secure-join", "show", part, file], None)
        .await
        .stdout
        .trim()
        .to_owned()
}

async fn admit_group(cluster: &Secured) -> String {
    let network = format!("-network={}/24", cluster.world.addr(1));
    let admit = ["secure-join", "admit", "-format=json", &network, "web"];
    let group: Value = serde_json::from_str(&cluster.run(&admit).await).unwrap();
    format!("-join-token={}", group["Token"].as_str().unwrap())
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

#[tokio::test]
async fn client_that_was_off_catches_up_and_an_older_join_token_ends() {
    let (cluster, file) = cluster().await;
    let older = token(&cluster, &["-uses=9", "-policy=shop"]).await;
    let mut off = enrolled(&cluster, 2, &older).await;
    leave(&mut off).await;
    rotate(&cluster, &file).await;
    shows(&cluster, [&[], &["n2"], &[]]).await;

    let late = cluster.client(4, &[&older], Env::new());
    until_reported(&late, "credentials", "the join token is unknown").await;
    let _new = enrolled(&cluster, 5, &token(&cluster, &[]).await).await;
    off.restart();
    off.logged("certificate renewed").await;
    shows(&cluster, [&[], &[], &[]]).await;
}

#[tokio::test]
#[ignore = "waits for seven rotations"]
async fn image_and_client_that_was_off_get_in_after_more_rotations_than_the_file_remembers() {
    let (cluster, file) = cluster().await;
    let image = admit_group(&cluster).await;
    let mut off = enrolled(&cluster, 2, &image).await;
    leave(&mut off).await;
    for _ in 0..7 {
        rotate(&cluster, &file).await;
    }
    let _new = enrolled(&cluster, 3, &image).await;
    off.restart();
    off.logged("certificate renewed").await;
}

#[tokio::test]
#[ignore = "waits for a warning and three rotations"]
async fn repeated_rotation_is_harmless_and_the_kept_file_leads_to_one_that_is_too_far_ahead() {
    let (mut cluster, file) = cluster().await;
    let copy = cluster.world.path("copy.secret").display().to_string();
    std::fs::copy(&file, &copy).unwrap();
    let rotate_copy = async |cluster: &Secured, flags: &[&str]| {
        let words = [&["secure-join", "rotate"], flags, &[&copy]].concat();
        cluster.run(&words).await
    };
    let hand_out = async |cluster: &Secured, source: &str, digest: &str| {
        std::fs::copy(source, &file).unwrap();
        status_has(cluster, &[&digest[..19], "no rotation is under way"]).await;
    };
    let first = rotate_copy(&cluster, &[]).await;
    assert_eq!(rotate_copy(&cluster, &[]).await, first);
    hand_out(&cluster, &copy, &first).await;

    let second = rotate_copy(&cluster, &["-again"]).await;
    let third = rotate_copy(&cluster, &["-again"]).await;
    std::fs::copy(&copy, &file).unwrap();
    eventually("the advice names the kept file", || async {
        let status = cluster.try_run(&["status"]).await;
        status.stdout.contains("FILE.previous").then_some(())
    })
    .await;
    hand_out(&cluster, &format!("{copy}.previous"), &second).await;
    hand_out(&cluster, &copy, &third).await;
    restart(&mut cluster.servers[0]).await;
}

/// Each server has its own copy of the file, and root on each uses the file's management token.
#[tokio::test]
#[ignore = "waits for a warning and a restart"]
async fn rotation_waits_for_a_server_that_is_off_and_can_be_taken_back_until_then() {
    let world = World::new();
    let (file, _) = init(&world, "cluster.secret").await;
    let old_file = std::fs::read_to_string(&file).unwrap();
    let (old_token, old_key) = (
        show("management-token", &file).await,
        show("gossip-key", &file).await,
    );
    let give = |n: u8, text: &str| {
        world
            .write(&format!("{n}.secret"), text)
            .display()
            .to_string()
    };
    let mut servers = [1, 2, 3].map(|n| {
        let mut flags = world.list(1..=3);
        flags.extend(
            [
                "-server",
                "-bootstrap-expect=3",
                STEADY,
                crate::support::SOON,
            ]
            .map(str::to_owned),
        );
        flags.push(format!("-secret-file={}", give(n, &old_file)));
        world.agent(n, &flags.iter().map(String::as_str).collect::<Vec<_>>())
    });
    let as_root = async |n: u8, words: &[&str]| {
        let socket = world.path(&format!("data-{n}/admin.sock"));
        quorate(words, Some(format!("unix://{}", socket.display()))).await
    };
    let prints = async |words: &[&str], text: &str| {
        eventually(&format!("{words:?} prints {text}"), || async {
            let output = as_root(1, words).await;
            (output.stdout + &output.stderr)
                .contains(text)
                .then_some(())
        })
        .await;
    };
    prints(&["status"], "3, of which 3 vote").await;
    servers[2].kill().await;
    quorate(&["secure-join", "rotate", &file], None).await;
    let new_file = std::fs::read_to_string(&file).unwrap();

    give(1, &new_file);
    prints(&["status"], "n2 in dc1 has another secret file").await;
    give(1, &old_file);
    eventually("the rotation is taken back", || async {
        let status = as_root(1, &["status"]).await.stdout;
        (status.contains("ready") && !status.contains("rotation-waiting")).then_some(())
    })
    .await;
    for n in [1, 2] {
        give(n, &new_file);
    }
    prints(&["status"], "waits: n3 in dc1 does not answer").await;
    servers[2].restart();
    prints(&["secure-join", "status"], "Error: n3 in dc1 has another").await;
    for n in 1..=3 {
        assert_eq!(as_root(n, &["kv", "put", "a", "1"]).await.code, Some(0));
    }

    give(3, &new_file);
    prints(&["secure-join", "status"], "no rotation is under way").await;
    assert!(
        !as_root(3, &["keyring", "-list"])
            .await
            .stdout
            .contains(&old_key)
    );
    for (token, status) in [
        (old_token, 403),
        (show("management-token", &file).await, 200),
    ] {
        assert_eq!(
            servers[0]
                .get(&format!("/v1/acl/tokens?token={token}"))
                .await
                .0,
            status
        );
    }
    give(1, &old_file);
    prints(&["status"], "is from before a rotation").await;
}

#[tokio::test]
#[ignore = "waits for secret_command's pause"]
async fn datacenter_with_a_secret_command_holds_a_rotation_back_until_it_fetches_the_file() {
    let (cluster, file) = cluster().await;
    let stored = cluster
        .world
        .write("stored", &std::fs::read_to_string(&file).unwrap());
    let settings = format!(
        "-hcl=secure_join {{ secret_command = [\"/bin/cat\", {stored:?}] }} acl {{ tokens {{ initial_management = {ROOT:?} }} }}"
    );
    let link = format!("-retry-join-wan={}", cluster.world.addr(1));
    let far = cluster.world.agent(
        2,
        &["-server", "-bootstrap", "-datacenter=dc2", &link, &settings],
    );
    status_has(&cluster, &["n2 ", "no rotation is under way"]).await;
    cluster.run(&["secure-join", "rotate", &file]).await;
    status_has(&cluster, &["n2 in dc2 has another secret file"]).await;
    std::fs::copy(&file, stored).unwrap();
    far.logged("completed the rotation").await;
    status_has(&cluster, &["n2 ", "no rotation is under way"]).await;
}

#[tokio::test]
async fn status_reads_the_secret_again_before_it_calls_a_rotation_finished() {
    let world = World::new();
    let file = world.path("cluster.secret").display().to_string();
    let run = async |words: &[&str]| {
        let at = format!("-http-addr={}:8500", world.addr(1));
        let token = format!("-token={ROOT}");
        let flags = if words == ["status"] {
            vec![at.as_str(), &token]
        } else {
            vec![file.as_str()]
        };
        quorate(&[&["secure-join"], words, &flags].concat(), None).await
    };
    run(&["init"]).await;
    let settings = format!(
        "-hcl=secure_join {{ secret_command = [\"/bin/cat\", {file:?}] }} acl {{ tokens {{ initial_management = {ROOT:?} }} }}"
    );
    let server = world.agent(1, &["-server", "-bootstrap", &settings]);
    crate::support::ready(&server).await;
    let digest = run(&["rotate"]).await.stdout;
    let status = run(&["status"]).await;
    assert!(status.stdout.contains(&digest[..19]), "{status:?}");

    server.logged("completed the rotation").await;
    std::fs::remove_file(&file).unwrap();
    let status = run(&["status"]).await;
    assert!(
        status.code == Some(1) && status.stderr.contains("cannot be fetched"),
        "{status:?}"
    );
}

#[tokio::test]
#[ignore = "waits for a rotation and two refusals"]
async fn theft_ends_old_tokens_and_keeps_the_gossip_key_until_the_review() {
    let (mut cluster, file) = cluster().await;
    let (image, old_key) = (admit_group(&cluster).await, show("gossip-key", &file).await);
    let running = enrolled(&cluster, 2, &image).await;
    let has_old_key =
        async |cluster: &Secured| cluster.run(&["keyring", "-list"]).await.contains(&old_key);
    cluster
        .run(&["secure-join", "rotate", "-stolen", &file])
        .await;
    status_has(&cluster, &["confirm-review"]).await;
    let thief = cluster.client(3, &[&image], Env::new());
    until_reported(&thief, "credentials", "token").await;
    restart(&mut cluster.servers[0]).await;
    status_has(&cluster, &["confirm-review"]).await;
    assert!(has_old_key(&cluster).await);

    cluster.run(&["secure-join", "confirm-review"]).await;
    status_has(&cluster, &["no rotation is under way"]).await;
    assert!(!has_old_key(&cluster).await);
    let _new = enrolled(&cluster, 4, &admit_group(&cluster).await).await;
    until_reported(&running, "ready", "").await;
    thief.logged("certificate").await;
}

#[tokio::test]
async fn member_without_a_record_gets_no_new_gossip_key_without_a_review() {
    let (cluster, file) = cluster().await;
    let key = show("gossip-key", &file).await;
    let _by_hand = cluster.client(2, &[&format!("-encrypt={key}")], Env::new());
    shows(&cluster, [&[], &[], &["n2"]]).await;
    cluster.run(&["secure-join", "rotate", &file]).await;
    status_has(&cluster, &["confirm-review"]).await;
    assert!(cluster.run(&["keyring", "-list"]).await.contains(&key));
    cluster.run(&["secure-join", "confirm-review"]).await;
    status_has(&cluster, &["no rotation is under way"]).await;
}

#[tokio::test]
async fn new_management_token_is_stored_only_as_its_digest() {
    let world = World::new();
    let (file, _) = init(&world, "cluster.secret").await;
    let server = world.agent(
        1,
        &["-server", "-bootstrap", &format!("-secret-file={file}")],
    );
    until_reported(&server, "ready", "").await;
    quorate(&["secure-join", "rotate", &file], None).await;
    let new = show("management-token", &file).await;
    let path = format!("/v1/acl/tokens?token={new}");
    let (_, listed) = eventually("the token works", || async {
        server.try_get(&path).await.filter(|reply| reply.0 == 200)
    })
    .await;
    assert!(!listed.contains(&new), "{listed}");
    let digest = &listed[listed.find("sha256:").unwrap()..][..71];
    assert_eq!(
        server
            .get(&format!("/v1/acl/tokens?token={digest}"))
            .await
            .0,
        403
    );
}

#[tokio::test]
async fn status_names_members_without_a_record_and_one_command_forgets_the_absent() {
    let (cluster, file) = cluster().await;
    let token = token(&cluster, &["-uses=4"]).await;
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
        let words = "n2 in dc2 has a file with another token or gossip key";
        (output.code == Some(1) && output.stderr.contains(words)).then_some(())
    })
    .await;
}
