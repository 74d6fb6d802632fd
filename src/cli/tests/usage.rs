//! Help, wrong usage, and how the agent's address is found.

use std::ffi::OsString;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::process::ExitCode;

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_http::testing::serve_fake;
use tempfile::NamedTempFile;
use tokio::net::TcpListener;

use super::{Captured, done, failed, run, run_alone, run_in};
use crate::cli::{Out, run_to_code};

#[tokio::test]
async fn help_succeeds_and_unknown_command_fails() {
    for (args, code, on_stdout, text) in [
        (&["-h"][..], 0, true, "Joins machines into one cluster"),
        (&["-h"], 0, true, "force-leave"),
        (&["--help"], 0, true, "Usage: quorate <COMMAND>"),
        (
            &["join", "-h"],
            0,
            true,
            "Usage: quorate join [OPTIONS] [ADDRESS]...",
        ),
        (&["--help", "members"], 0, true, "Usage: quorate members"),
        (&["kv", "get", "-h"], 0, true, "--recurse"),
        (&["agent", "-h"], 0, true, "--bootstrap-expect"),
        (&[], 127, false, "force-leave"),
        (&["keyring", "-list", "-use=x"], 1, false, "Only a single"),
        (
            &["jion"],
            127,
            false,
            "'jion'; did you mean `quorate join`?",
        ),
        (&["xyz"], 127, false, "`quorate -h` lists the commands"),
        (&["help"], 0, true, "Run an agent:\n  agent "),
        (&["help", "kv", "get"], 0, true, "Usage: quorate kv get"),
        (&["help", "membrs"], 127, false, "`quorate members`?"),
        (
            &["exec", "uptime"],
            127,
            false,
            "no command `exec`: it would let",
        ),
        (
            &["config", "write", "a.hcl"],
            127,
            false,
            "`config write`: config entries",
        ),
        (&["-autocomplete-install"], 0, true, "quorate completion"),
        (
            &["-nonsense"],
            127,
            false,
            "flag provided but not defined: -nonsense; `quorate -h` lists the flags\n",
        ),
        (
            &["kv", "get", "-recurs", "a"],
            1,
            false,
            "flag provided but not defined: -recurs; did you mean -recurse?\n",
        ),
        (
            &["members", "-status"],
            1,
            false,
            "flag needs an argument: -status",
        ),
        (&["kv"], 1, false, "Delete a key"),
        (&["kv", "git"], 1, false, "did you mean `quorate kv get`?"),
        (&["kv", "put", "-flags=x", "k"], 1, false, "for flag -flags"),
    ] {
        let ran = run_alone(args).await;
        assert_eq!(ran.code, code, "{args:?}");
        let (told, silent) = if on_stdout {
            (ran.stdout, ran.stderr)
        } else {
            (ran.stderr, ran.stdout)
        };
        assert!(told.contains(text), "{args:?}: {told}");
        assert_eq!(silent, "", "{args:?}");
    }
}

#[tokio::test]
async fn first_page_of_help_lists_every_command() {
    let page = run_alone(&["help"]).await.stdout;
    for command in crate::cli::command().get_subcommands() {
        let row = format!("\n  {} ", command.get_name());
        assert_eq!(page.matches(&row).count(), 1, "{row}");
    }
}

#[test]
fn every_command_has_its_own_sentence_and_an_example_that_parses() {
    let root = crate::cli::command();
    let mut sentences = std::collections::BTreeSet::new();
    for (name, command) in super::pages::leaves("", &root) {
        let about = command.get_about().expect(&name).to_string();
        assert!(sentences.insert(about), "{name} repeats another's sentence");
        let help = command.get_after_help().expect(&name).to_string();
        let start = format!("quorate {name}");
        let example = help.lines().find(|line| line.trim().starts_with(&start));
        // Quoted text is one word.
        let parts = example.expect(&name).split(['\'', '"']).enumerate();
        let line: String = parts
            .map(|(at, part)| part.replace(' ', if at % 2 == 0 { " " } else { "_" }))
            .collect();
        let words = line.split_whitespace();
        let words = words.take_while(|word| !word.starts_with(['>', '|', '#']));
        let parsed = crate::cli::parse::parse(&mut root.clone(), words.map(Into::into).collect());
        assert!(parsed.is_ok(), "{line}: {parsed:?}");
    }
}

#[tokio::test]
async fn acl_commands_show_only_their_own_flags() {
    for (command, shown, hidden) in [
        ("token create", "--policy-name", "--append-policy-name"),
        ("token update", "--append-policy-name", "--name"),
        ("policy read", "--name", "--expanded"),
        ("auth-method delete", "--name", "--id"),
    ] {
        let line = format!("help acl {command}");
        let help = run_alone(&line.split(' ').collect::<Vec<_>>()).await.stdout;
        assert!(help.contains(shown) && !help.contains(hidden), "{help}");
    }
}

#[tokio::test]
async fn version_prints_in_all_spellings() {
    let version = format!("Quorate v{}\n", env!("CARGO_PKG_VERSION"));
    for args in [&["version"][..], &["-v"], &["-version"], &["-version"]] {
        assert_eq!(run_alone(args).await, done(&version), "{args:?}");
    }
    let (mut world, captured) = Captured::world([]);
    let words = ["/usr/bin/consul", "version"].map(OsString::from);
    assert_eq!(run_to_code(words.into(), &mut world).await, 0);
    let told = format!("Consul v{}\n{version}", quorate_base::types::CONSUL_VERSION);
    assert_eq!(captured.stdout(), told);
    let json = run_alone(&["version", "-format=json"]).await.stdout;
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(json["Version"], quorate_base::types::CONSUL_VERSION);
    assert_eq!(json["QuorateVersion"], env!("CARGO_PKG_VERSION"));
}

#[tokio::test]
async fn keygen_prints_32_random_bytes() {
    let (one, other) = (run_alone(&["keygen"]).await, run_alone(&["keygen"]).await);
    assert_ne!(one.stdout, other.stdout);
    assert_eq!(STANDARD.decode(one.stdout.trim_end()).unwrap().len(), 32);
}

#[tokio::test]
async fn flag_overrides_quorate_and_consul_variables() {
    let served = serve_fake().await;
    let good = served.addr.to_string();
    let bad = "ftp://nowhere";
    let option = format!("-http-addr={good}");
    for (env, args) in [
        (vec![("CONSUL_HTTP_ADDR", good.as_str())], vec!["info"]),
        (
            vec![
                ("QUORATE_HTTP_ADDR", good.as_str()),
                ("CONSUL_HTTP_ADDR", bad),
            ],
            vec!["info"],
        ),
        (
            vec![
                ("QUORATE_HTTP_ADDR", ""),
                ("CONSUL_HTTP_ADDR", good.as_str()),
            ],
            vec!["info"],
        ),
        (
            vec![("QUORATE_HTTP_ADDR", bad)],
            vec!["info", option.as_str()],
        ),
        (
            vec![
                ("CONSUL_HTTP_SSL", "false"),
                ("CONSUL_HTTP_ADDR", good.as_str()),
            ],
            vec!["info"],
        ),
    ] {
        let (world, captured) = Captured::world(env.clone());
        assert_eq!(
            run_in(world, captured, &args).await.code,
            0,
            "{env:?} {args:?}"
        );
    }
}

#[tokio::test]
async fn unsupported_variable_is_error() {
    for (name, value, why) in [
        ("CONSUL_NAMESPACE", "team", "there are no namespaces"),
        ("CONSUL_PARTITION", "part", "there are no partitions"),
    ] {
        let (world, captured) = Captured::world([(name, value)]);
        let ran = run_in(world, captured, &["info"]).await;
        let text =
            format!("Error connecting to Consul agent: {name} is set, but {why}; unset it\n");
        assert_eq!(ran, failed(&text));
    }
}

#[tokio::test]
async fn token_file_that_is_too_large_is_refused() {
    let ran = run_alone(&["info", "-token-file=/dev/zero"]).await;
    let text = "Error connecting to Consul agent: token file /dev/zero: larger than 64 KiB\n";
    assert_eq!(ran, failed(text));
}

#[tokio::test]
async fn missing_token_file_is_named() {
    let ran = run_alone(&["info", "-token-file=/nowhere/token"]).await;
    let text = "Error connecting to Consul agent: token file /nowhere/token: No such file or \
                directory (os error 2)\n";
    assert_eq!(ran, failed(text));
}

#[tokio::test]
async fn invalid_query_is_rejected() {
    let ran = run_alone(&["discover", "provider=nobody", "a=b"]).await;
    assert_eq!(ran.code, 1);
    assert!(
        ran.stderr.contains("unknown provider `nobody`"),
        "{}",
        ran.stderr
    );
}

#[tokio::test]
async fn flags_take_one_or_two_dashes_and_end_at_first_argument() {
    let served = serve_fake().await;
    let set = |value: &str, cas: &str| {
        format!("KvSet {{ key: \"k\", value: b\"{value}\", flags: 0, cas: {cas} }}")
    };
    for (args, call) in [
        (
            &["-cas", "-modify-index", "4", "k", "v"][..],
            set("v", "Some(4)"),
        ),
        (
            &["--cas=true", "--modify-index=4", "k", "v"],
            set("v", "Some(4)"),
        ),
        (&["-cas=false", "k", "-cas"], set("-cas", "None")),
        (&["k", "-5"], set("-5", "None")),
        (&["k", "--"], set("--", "None")),
    ] {
        let ran = run(&served, &[&["kv", "put"], args].concat()).await;
        assert_eq!(ran, done("Success! Data written to: k\n"), "{args:?}");
        assert_eq!(served.node.calls().last(), Some(&call), "{args:?}");
    }
}

/// An agent that answers every request with 500 and the token of the request.
async fn serve_token_echo() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    let echo = |headers: HeaderMap| async move {
        let token = headers.get("x-consul-token");
        let token = token.map_or("none", |token| token.to_str().unwrap());
        (StatusCode::INTERNAL_SERVER_ERROR, token.to_owned())
    };
    let router = Router::new().fallback(echo);
    tokio::spawn(async move { axum::serve(listener, router).await });
    addr
}

#[tokio::test]
async fn token_precedence_matches_consul() {
    let addr = serve_token_echo().await.to_string();
    let mut file = NamedTempFile::new().unwrap();
    writeln!(file, " of-file ").unwrap();
    let path = file.path().to_str().unwrap().to_owned();
    let file_option = format!("-token-file={path}");
    let all = [
        ("CONSUL_HTTP_TOKEN", "of-consul"),
        ("QUORATE_HTTP_TOKEN", "of-quorate"),
        ("CONSUL_HTTP_TOKEN_FILE", path.as_str()),
    ];
    for (env, args, token) in [
        (&all[..0], vec![], "none"),
        (&all[..1], vec![], "of-consul"),
        (&all[..2], vec![], "of-quorate"),
        (&all[..3], vec![], "of-file"),
        (&all[..3], vec!["-token=of-option"], "of-option"),
        (
            &all[..2],
            vec!["-token=of-option", file_option.as_str()],
            "of-file",
        ),
    ] {
        let env = env
            .iter()
            .copied()
            .chain([("CONSUL_HTTP_ADDR", addr.as_str())]);
        let (world, captured) = Captured::world(env);
        let ran = run_in(world, captured, &[vec!["info"], args].concat()).await;
        let text = format!("Error querying agent: Unexpected response code: 500 ({token})\n");
        assert_eq!(ran, failed(&text));
    }
}

#[tokio::test]
async fn output_error_fails_command() {
    struct Gone;

    impl Write for Gone {
        fn write(&mut self, _buf: &[u8]) -> io::Result<usize> {
            Err(io::ErrorKind::BrokenPipe.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    let (mut world, _captured) = Captured::world([]);
    world.out = Out::new(Gone, io::sink());
    let words = ["quorate", "keygen"].map(OsString::from).to_vec();
    let code = crate::cli::run(words, world).await;
    assert_eq!(code, ExitCode::FAILURE);
}

#[tokio::test]
async fn validate_checks_files() {
    let dir = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let good = file("good.hcl", "data_dir = \"/nowhere\"\n");
    let bad = file("bad.hcl", "data_dir = \"/nowhere\"\nbootstap = true\n");
    let valid = done("Configuration is valid!\n");
    assert_eq!(run_alone(&["validate", &good]).await, valid);
    assert_eq!(run_alone(&["validate", "-quiet", &good]).await, done(""));
    let none = failed("Must specify at least one config file or directory\n");
    assert_eq!(run_alone(&["validate"]).await, none);
    let ran = run_alone(&["validate", &bad]).await;
    assert_eq!((ran.code, ran.stdout.as_str()), (1, ""));
    assert!(
        ran.stderr.starts_with("Config validation failed: "),
        "{}",
        ran.stderr
    );
    assert!(ran.stderr.contains("bootstap"), "{}", ran.stderr);
}

/// Validates the file of a server with these settings.
async fn validate_server(settings: &str) -> super::Ran {
    let file = NamedTempFile::with_suffix(".hcl").unwrap();
    let text = format!("server = true\ndata_dir = \"/nowhere\"\n{settings}");
    std::fs::write(&file, text).unwrap();
    run_alone(&["validate", file.path().to_str().unwrap()]).await
}

#[tokio::test]
async fn validate_names_each_missing_certificate_file_once() {
    let files = r#"ca_file = "no.ca" cert_file = "no.pem" key_file = "no.key""#;
    let settings = format!("ports {{ https = 8501 }}\ntls {{ defaults {{ {files} }} }}");
    let ran = validate_server(&settings).await;
    assert_eq!(ran.code, 0, "{ran:?}");
    for name in ["no.ca", "no.pem", "no.key"] {
        assert_eq!(ran.stderr.matches(name).count(), 1, "{ran:?}");
    }
}

#[tokio::test]
async fn validate_reads_the_secret_file_if_it_can() {
    use std::os::unix::fs::PermissionsExt as _;
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("cluster.secret").display().to_string();
    let settings = format!("secure_join {{ secret_file = {path:?} }}");
    let printed_by = async |words: &str| {
        let ran = validate_server(&settings).await;
        (ran.code, ran.stderr.contains(words))
    };
    assert_eq!(printed_by("cannot be read").await, (0, true));
    assert_eq!(printed_by("would not start").await, (0, true));
    run_alone(&["secure-join", "init", &path]).await;
    assert_eq!(printed_by("secret file").await, (0, false));
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
    assert_eq!(printed_by("would not start").await, (0, false));
    assert_eq!(printed_by("is open to all users").await, (0, true));
    std::fs::write(&path, "").unwrap();
    assert_eq!(printed_by("is empty").await, (1, true));
}

#[tokio::test]
async fn repeated_commands_keep_the_secret_and_the_token_and_print_the_same() {
    let dir = tempfile::tempdir().unwrap();
    let [secret, token] =
        ["secret", "token"].map(|name| dir.path().join(name).display().to_string());
    let rule = [
        "secure-join",
        "lasting-token",
        "-group=web",
        "-network=10.0.0.0/8",
        "-out",
        &token,
        &secret,
    ];
    for (words, file) in [
        (&["secure-join", "init", &secret][..], &secret),
        (&rule, &token),
    ] {
        let first = run_alone(words).await;
        let content = std::fs::read(file).unwrap();
        let second = run_alone(words).await;
        assert_eq!((second.code, second.stdout), (0, first.stdout));
        assert_eq!(std::fs::read(file).unwrap(), content);
    }
    std::fs::write(&token, "something else").unwrap();
    assert_eq!(run_alone(&rule).await.code, 1);
    assert_eq!(run_alone(&["secure-join", "init", &token]).await.code, 1);
    assert_eq!(std::fs::read(&token).unwrap(), b"something else");
}

#[tokio::test]
async fn validate_refuses_an_audience_with_rights_in_a_cloud() {
    for (audience, code) in [
        ("quorate-prod", 0),
        ("sts.amazonaws.com", 1),
        ("pods.eks.amazonaws.com", 1),
        ("api://AzureADTokenExchange", 1),
        ("//iam.googleapis.com/projects/1", 1),
        ("shop.svc.id.goog", 1),
    ] {
        let rule = r#"platform = "k8s" namespace = "a" service_account = "b""#;
        let rule = format!("secret_file = \"/no\"\nrules {{ {rule} audience = {audience:?} }}");
        let ran = validate_server(&format!("secure_join {{ {rule} }}")).await;
        assert_eq!(ran.code, code, "{ran:?}");
        assert_eq!(ran.stderr.contains("`audience`"), code == 1, "{ran:?}");
    }
}

#[tokio::test]
async fn early_forms_of_cloud_auto_join_are_told_their_replacement() {
    for (cloud, provider) in [("ec2", "aws"), ("azure", "azure"), ("gce", "gce")] {
        let block = validate_server(&format!("retry_join_{cloud} {{ tag_value = \"a\" }}")).await;
        let wanted = format!("; write retry_join = [\"provider={provider} ...\"]");
        assert!(block.stderr.contains(&wanted), "{block:?}");
        let flag = run_alone(&["agent", &format!("-retry-join-{cloud}-tag-value=a")]).await;
        let wanted = format!("; write -retry-join \"provider={provider} ...\"");
        assert!(flag.stderr.contains(&wanted), "{flag:?}");
    }
}
