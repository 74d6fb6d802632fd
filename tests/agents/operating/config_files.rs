//! Configuration files in all three formats have the same effect as flags.

use crate::support::{World, eventually, quorate};

#[tokio::test]
async fn servers_form_from_files_in_hcl_json_and_toml() {
    let world = World::new();
    let [a, b, c] = [1, 2, 3].map(|n| world.addr(n));
    let files = [
        world.write(
            "server.hcl",
            &format!("server = true\nbootstrap_expect = 3\nretry_join = [\"{b}\", \"{c}\"]\n"),
        ),
        world.write(
            "server.json",
            &format!("{{\"server\": true, \"bootstrap_expect\": 3, \"retry_join\": [\"{a}\"]}}"),
        ),
        world.write(
            "server.toml",
            &format!("server = true\nbootstrap_expect = 3\nretry_join = [\"{a}\", \"{b}\"]\n"),
        ),
    ];
    let mut servers = Vec::new();
    for (n, file) in (1..).zip(&files) {
        servers.push(world.agent(n, &[&format!("-config-file={}", file.display())]));
    }
    for server in &servers {
        server.write(&format!("by/{}", server.addr()), "1").await;
    }
}

#[tokio::test]
async fn start_join_in_a_file_joins_at_once() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap"]);
    server.led().await;
    let file = world.write(
        "client.hcl",
        &format!("start_join = [\"{}\"]\n", world.addr(1)),
    );
    let client = world.agent(2, &[&format!("-config-file={}", file.display())]);
    client.write("key", "1").await;
}

#[tokio::test]
async fn common_config_mistakes_give_one_line_with_hint() {
    let world = World::new();
    let taken = std::net::TcpListener::bind((world.addr(1), 0)).unwrap();
    let port = format!("-http-port={}", taken.local_addr().unwrap().port());
    let file = |name, text| format!("-config-file={}", world.write(name, text).display());
    let key = file("key.hcl", "\nretry_jion = []");
    let duration = file("time.hcl", "retry_interval = \"30\"");
    for (flag, parts) in [
        ("-sever", ["not defined", "-sever", "did you mean -server?"]),
        (
            &key,
            ["retry_jion", "key.hcl:2:1", "did you mean retry_join?"],
        ),
        (&duration, ["no unit", "time.hcl:1:1", "such as 30s"]),
        (&port, ["in use", &world.addr(1).to_string(), "-http-port"]),
        (
            "-bind=203.0.113.9",
            ["203.0.113.9", "-bind", "this machine has"],
        ),
        (
            "-retry-join=provider=dns nme=a",
            ["nme", "-retry-join", "name"],
        ),
    ] {
        let flags = world.flags(1);
        let flags: Vec<&str> = flags.iter().map(String::as_str).chain([flag]).collect();
        let ran = quorate(&flags, None).await;
        assert_eq!(
            (ran.code, ran.stderr.lines().count()),
            (Some(1), 1),
            "{ran:?}"
        );
        assert!(
            parts.iter().all(|part| ran.stderr.contains(part)),
            "{ran:?}"
        );
    }
}

#[tokio::test]
async fn setting_without_effect_is_a_warning_until_a_reload_corrects_it() {
    const CODE: &str = "setting-without-effect";
    let world = World::new();
    let settings = "data_dir = \"/unused\"\ndns_config.cache_max_age = \"1m\"\n";
    let file = world.write("dns.hcl", settings).display().to_string();
    let validated = quorate(&["validate", &file], None).await;
    assert_eq!(validated.code, Some(0));
    assert!(
        validated.stderr.contains("dns_config.use_cache"),
        "{validated:?}"
    );

    let server = world.agent(
        1,
        &["-server", "-bootstrap", &format!("-config-file={file}")],
    );
    server.led().await;
    let is_raised = async || server.get("/v1/agent/why").await.1.contains(CODE);
    eventually("the warning is raised", || async {
        is_raised().await.then_some(())
    })
    .await;
    world.write(
        "dns.hcl",
        &format!("{settings}dns_config.use_cache = true\n"),
    );
    assert_eq!(server.put("/v1/agent/reload", "").await.0, 200);
    eventually("the warning ends", || async {
        (!is_raised().await).then_some(())
    })
    .await;
}
