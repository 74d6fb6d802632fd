//! Runs the commands of the manual's guides, and compares what they print with what the pages show.

use std::fmt::Write as _;

use super::secret::{Deployment, init, page};
use super::*;
use crate::support::manual::{SUDO_SOCKET, Shell, Step, steps};
use crate::support::our_program;

/// A command of a page, and the lines that the page shows as its output.
pub(super) struct Example {
    pub(super) command: String,
    shown: Vec<String>,
}

/// The part of a page under a heading.
fn section(name: &str, heading: &str) -> String {
    let page = page(name);
    let (_, rest) = page.split_once(&format!("\n## {heading}\n")).unwrap();
    let text = rest.split("\n## ").next().unwrap();
    // Blocks are indented within numbered steps.
    let lines = text
        .lines()
        .map(|line| line.strip_prefix("   ").unwrap_or(line));
    lines.collect::<Vec<_>>().join("\n")
}

/// Reads `console` blocks, and `sh` blocks with the `text` block that follows.
pub(super) fn examples(text: &str) -> Vec<Example> {
    let mut all: Vec<Example> = Vec::new();
    let mut add = |command: Option<&str>, line: &str| match command {
        Some(command) => all.push(Example {
            command: command.to_owned(),
            shown: Vec::new(),
        }),
        None => all.last_mut().unwrap().shown.push(line.to_owned()),
    };
    for block in text.split("```").skip(1).step_by(2) {
        match block.split_once('\n').unwrap() {
            ("console", lines) => lines
                .lines()
                .for_each(|line| add(line.strip_prefix("$ "), line)),
            ("text", lines) => lines.lines().for_each(|line| add(None, line)),
            ("sh", lines) if lines.starts_with("for ") => add(Some(lines), ""),
            ("sh", lines) => lines.lines().for_each(|line| add(Some(line), "")),
            _ => {}
        }
    }
    all
}

/// A line without what differs between runs: the words with a digit, and who is the leader.
fn shape(line: &str) -> Vec<&str> {
    let is_fixed = |word: &&str| {
        let is_role = ["leader", "follower", "commit", "commits", "-"].contains(word);
        !is_role && !word.contains(|letter: char| letter.is_ascii_digit())
    };
    line.split_whitespace().filter(is_fixed).collect()
}

/// Runs an example. It may fail only if the page shows how.
async fn try_example(shell: &mut Shell, example: &Example) -> Result<(), String> {
    let Example { command, shown } = example;
    if shown.is_empty() {
        return shell.run(command).await.map(drop);
    }
    let printed = shell.run(&format!("exec 2>&1; {command} || true")).await?;
    let mut shown = shown
        .iter()
        .filter(|line| !line.is_empty() && *line != "...");
    let is_missing = |line: &&String| printed.lines().all(|actual| shape(actual) != shape(line));
    shown.find(is_missing).map_or(Ok(()), |line| {
        Err(format!(
            "{command} does not print {line:?}, but:\n{printed}"
        ))
    })
}

/// Runs an example until it fits, because agents are still starting or finding each other.
pub(super) async fn await_example(shell: &mut Shell, example: &Example) {
    let shell = tokio::sync::Mutex::new(shell);
    eventually(&example.command, || async {
        let tried = try_example(*shell.lock().await, example).await;
        tried.inspect_err(|why| println!("{why}")).ok()
    })
    .await;
}

#[tokio::test]
async fn guides_for_a_running_cluster_print_what_they_show() {
    let mut deployment = Deployment::start().await;
    deployment
        .shell
        .replacements
        .push(("=web-1", "=n4".to_owned()));
    for (name, heading, count) in [
        ("acl.md", "Give a program a token", 3),
        ("acl.md", "Why is this denied?", 3),
        ("acl.md", "A token for daily work", 2),
        ("tls.md", "Set it up", 3),
        ("quota.md", "Limits for one caller", 2),
        ("backups.md", "Snapshots by hand", 3),
        ("gossip.md", "Changing the key with `keyring`", 6),
    ] {
        let examples = examples(&section(name, heading));
        assert_eq!(examples.len(), count, "{name}: {heading}");
        for example in examples {
            try_example(&mut deployment.shell, &example).await.unwrap();
        }
    }
}

/// Runs the guides for daily work on the client. The drill then brings back a key that one of them
/// has written.
#[tokio::test]
async fn guides_to_services_keys_and_backups_work_on_the_secured_cluster() {
    let mut deployment = Deployment::start().await;
    let store = deployment.world.path("backups");
    std::fs::create_dir(&store).unwrap();
    let url = format!("file://{}", store.display());
    deployment
        .server_flags
        .push(format!("-hcl=backup {{ url = {url:?} }}"));
    deployment.servers[0].kill().await;
    deployment.servers[0] = deployment.server(1);
    deployment.are_ready().await;
    let api = env(
        "QUORATE_HTTP_ADDR",
        &format!("{}:8500", deployment.world.addr(4)),
    );
    deployment.shell.env.extend(api);
    deployment
        .shell
        .replacements
        .push(("s3://example-backups/quorate", url));
    let guides = [
        page("services.md"),
        page("dns.md"),
        page("keys.md"),
        page("monitoring.md"),
        section("servers.md", "Check the servers"),
        section("backups.md", "Commands"),
        section("backups.md", "A drill"),
    ];
    for example in examples(&guides.concat()) {
        let command = &example.command;
        if command.starts_with("dig ") {
            // The machine may lack `dig`, so the test sends the query itself.
            for name in command.split(' ').filter(|word| word.contains(".service.")) {
                deployment.resolves(4, name, 4).await;
            }
        } else {
            await_example(&mut deployment.shell, &example).await;
        }
    }

    deployment.run("quorate kv delete shop/mode").await;
    deployment.run("quorate kv put shop/newer kept").await;
    let listed: Value = serde_json::from_str(
        &deployment
            .run("sudo quorate snapshot list -format=json")
            .await,
    )
    .unwrap();
    deployment
        .shell
        .replacements
        .push(("URL", listed[0]["URL"].to_string()));
    for example in examples(&section("backups.md", "Restore only some keys")) {
        try_example(&mut deployment.shell, &example).await.unwrap();
    }
    let keys = deployment.run("quorate kv get -recurse shop/").await;
    assert_eq!(keys, "shop/mode:live\nshop/newer:kept");
}

/// The flags of the agents that a line of the shell would start.
async fn agents_of(shell: &mut Shell, line: &str) -> Vec<Vec<String>> {
    let script = format!("quorate() {{ echo \"$@\" >&3; }}\nexec 3>&1\n{line}\nwait");
    let printed = shell.run(&script).await.unwrap();
    let words = |line: &str| line.split(' ').map(str::to_owned).collect();
    printed.lines().map(words).collect()
}

#[tokio::test]
async fn getting_started_prints_what_it_shows() {
    let world = World::new();
    let [a, b, c, _] = world.addr(1).octets();
    let mut shell = Shell {
        program: our_program().into(),
        dir: world.path(""),
        env: Vec::new(),
        replacements: vec![
            ("/tmp/", world.path("").display().to_string()),
            ("127.0.0.1", format!("{a}.{b}.{c}.")),
        ],
    };
    let mut agents = Vec::new();
    for example in examples(&section("getting-started.md", "Three servers and a client")) {
        if example.command.contains("quorate agent") {
            for flags in agents_of(&mut shell, &example.command).await {
                let bind = flags
                    .iter()
                    .skip_while(|flag| *flag != "-bind")
                    .nth(1)
                    .unwrap();
                agents.push(Agent::start(bind.parse().unwrap(), flags));
            }
        } else if !example.command.starts_with("dig ") {
            // The machine may lack `dig`. `tests/machines` runs the whole page.
            await_example(&mut shell, &example).await;
        }
    }
    assert_eq!(agents.len(), 4);
}

#[tokio::test]
async fn page_links_two_datacenters() {
    let (world, text) = (World::new(), section("datacenters.md", "Two clouds"));
    let (secret, _) = init(&world, "cluster.secret").await;
    let files = steps(&text).into_iter().filter_map(|step| match step {
        Step::File(file) => Some(file),
        Step::Command(_) => None,
    });
    let server = |(n, file): (u8, String)| {
        // Addresses take the place of the clouds, which the demo with `--wan` imitates.
        let mut own = String::new();
        for line in file.lines().filter(|line| !line.contains("_wan")) {
            writeln!(own, "{line}").unwrap();
        }
        let own = flag(&world.write(&format!("{n}.hcl"), &own));
        let link = format!("-retry-join-wan={}", world.addr(3 - n));
        let secret = format!("-secret-file={secret}");
        world.agent(n, &["-server", "-bootstrap", &own, &link, &secret])
    };
    let servers: Vec<Agent> = (1..).zip(files).map(server).collect();
    let mut shell = Shell {
        program: our_program().into(),
        dir: world.path(""),
        env: env(SUDO_SOCKET, "data-1/admin.sock"),
        replacements: Vec::new(),
    };
    let mut examples = examples(&text);
    examples.retain(|example| example.command.starts_with("sudo quorate"));
    assert_eq!((servers.len(), examples.len()), (2, 2));
    for example in examples {
        await_example(&mut shell, &example).await;
    }
}

#[tokio::test]
async fn installation_prints_what_it_shows() {
    let world = World::new();
    std::fs::create_dir_all(world.path(".config/fish/completions")).unwrap();
    let home = world.path("").display().to_string();
    let mut shell = Shell {
        program: our_program().into(),
        dir: world.path(""),
        env: env("HOME", &home),
        replacements: Vec::new(),
    };
    let headings = ["The Debian package", "Completion and manual pages"];
    let text = headings
        .map(|heading| section("install.md", heading))
        .concat();
    let examples = examples(&text);
    assert_eq!(examples.len(), 5);
    for example in examples {
        try_example(&mut shell, &example).await.unwrap();
    }
    assert!(world.path(".local/share/man/man1/quorate.1").exists());
}

/// `before.json` is Consul's export of the keys in the snapshot.
#[tokio::test]
async fn cut_over_from_consul_shows_no_difference() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap"]);
    server.led().await;
    let mut shell = Shell {
        program: our_program().into(),
        dir: concat!(env!("CARGO_MANIFEST_DIR"), "/tests/agents/from_consul").into(),
        env: env("QUORATE_HTTP_ADDR", &format!("{}:8500", server.addr())),
        replacements: Vec::new(),
    };
    let examples = examples(&section("migration.md", "Cut over"));
    let [restore, compare] = &examples[..] else {
        panic!("the page has other steps");
    };
    assert!(try_example(&mut shell, compare).await.is_err());
    try_example(&mut shell, restore).await.unwrap();
    try_example(&mut shell, compare).await.unwrap();
}

#[tokio::test]
async fn output_that_a_command_does_not_print_is_noticed() {
    let mut shell = Shell {
        program: our_program().into(),
        dir: std::env::temp_dir(),
        env: Vec::new(),
        replacements: Vec::new(),
    };
    let wrong = examples("```console\n$ quorate version\nQuorum v0.5.0\n```");
    let error = try_example(&mut shell, &wrong[0]).await.unwrap_err();
    assert!(error.contains("does not print"), "{error}");
}
