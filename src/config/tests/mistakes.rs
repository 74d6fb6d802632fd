//! Errors and warnings with their texts, none of which contains a secret.

use super::{Files, load, load_on, machine, mistakes};
use crate::machine::Machine;
use crate::{Kind, SETTINGS, settings};

const DATA: &str = "--data-dir=/data";

#[test]
fn impossible_join_address_is_a_warning_and_a_rendered_list_an_error() {
    let warnings = |entry: &str| {
        load(&[DATA, &format!("--retry-join={entry}")])
            .unwrap()
            .warnings
            .concat()
    };
    for (entry, wanted) in [
        ("192.168.1.300", "is not an IP address"),
        ("10.0.1:8301", "is not an IP address"),
        ("8301", "write host:port"),
        ("0.0.0.0", "not the address of a host"),
        ("consul..example.org", "empty part"),
        ("None", "unset"),
    ] {
        assert!(warnings(entry).contains(wanted), "{entry}");
    }
    assert!(!warnings("1.example.org.").contains("join address"));
    for list in ["['server-1']", "[u'a', u'b']", "['provider=dns name=a']"] {
        let told = mistakes(&[DATA, &format!("--retry-join={list}")]).concat();
        assert!(told.contains("a whole list in one string"), "{told}");
    }
}

#[test]
fn all_errors_are_reported_with_positions() {
    let files = Files::new(&[
        (
            "a.hcl",
            "data_dir = \"/data\"\nprots { http = 1 }\nports {\n  dns = 8600\n  htpp = 1\n}\n\
             server = \"maybe\"\nlog_levle = \"x\"\n",
        ),
        (
            "b.json",
            "{\n  \"bind\": \"10.0.0.1\",\n  \"retry_interval\": \"30\"\n}",
        ),
        (
            "c.toml",
            "retry_join = [\"a b\",\n  [\"x\"]]\nretry_max = 5000000000\n",
        ),
        ("d.hcl", "node_name = \"a\"\nserver = yes\n"),
    ]);
    let told = mistakes(&[
        &files.flag(""),
        "--http-port=x",
        "--log-level=loud",
        "--client=here",
    ]);
    let told: Vec<String> = told.iter().map(|line| files.relative(line)).collect();
    let wanted = [
        "a.hcl:2:1: invalid config key prots; did you mean ports?",
        "a.hcl:5:3: invalid config key ports.htpp; did you mean ports.http?",
        "a.hcl:7:1: server takes true or false, not \"maybe\"",
        "a.hcl:8:1: invalid config key log_levle; did you mean log_level?",
        "b.json:2:3: invalid config key bind; did you mean bind_addr?",
        "c.toml:2:3: retry_join takes a list of strings, not a list",
        "failed to parse d.hcl:2:10: a string needs quotes",
        "-http-port: ports.http takes a whole number, not \"x\"",
        "b.json:3:3: retry_interval = \"30\" is an invalid duration: has no unit; write one, such \
         as 30s or 1h30m",
        "c.toml:3:1: retry_max = \"5000000000\" is out of range; use 0 to 4294967295",
        "-client: client_addr = \"here\" must be an ip address",
        "-log-level: log_level = \"loud\" is not a log level; valid log levels are: [TRACE DEBUG \
         INFO WARN ERROR]",
    ];
    assert_eq!(told, wanted);
}

#[test]
fn list_element_error_has_its_line() {
    let files = Files::new(&[
        ("a.hcl", "retry_join = [\n  \"10.0.0.1\",\n  \"a b\",\n]\n"),
        (
            "b.hcl",
            "retry_join = [\"provider=awz\",\n  \"provider=aws tag_key=role\"]\n",
        ),
    ]);
    let told = mistakes(&[DATA, &files.flag(""), "--retry-join=[::1"]);
    let told: Vec<String> = told.iter().map(|line| files.relative(line)).collect();
    let wanted = [
        "-retry-join: retry_join = \"[::1\" no closing bracket",
        "a.hcl:3:3: retry_join = \"a b\" has a space; write one address per entry",
        "b.hcl:1:15: retry_join = \"provider=awz\" unknown provider (a plug-in needs `provider_dir`)",
    ];
    assert_eq!(told, wanted);
}

#[test]
fn wrong_type_is_rejected_by_every_setting() {
    for setting in settings::all() {
        let value = match setting.kind {
            Kind::List if setting.is_nested => "1",
            _ if setting.is_nested => continue,
            Kind::Map => "1",
            _ => "{ a = 1 }",
        };
        let told = mistakes(&[DATA, &format!("--hcl=\n{} = {value}", setting.key)]);
        let place = format!("-hcl#1:2:1: {} takes ", setting.key);
        assert!(told.iter().any(|line| line.starts_with(&place)), "{told:?}");
    }
}

#[test]
fn invalid_value_is_rejected_by_every_validated_setting() {
    // Every text is a valid path, and any two texts for a boolean were refused above.
    let takes_all = |key: &str| {
        matches!(
            key,
            "data_dir"
                | "pid_file"
                | "log_file"
                | "ui_config.label"
                | "recursors"
                | "http_config.allowed_hosts"
                | "telemetry.prefix_filter"
                | "telemetry.dogstatsd_tags"
        ) || matches!(key, "unix_sockets.user" | "unix_sockets.group")
            || key.starts_with("acl.tokens.")
            || matches!(key, "secure_join.audience" | "auto_config.intro_token")
            || key.ends_with("token_file")
            // Earlier versions ignored these, so no value of theirs stops the agent.
            || matches!(key, "primary_datacenter" | "advertise_reconnect_timeout")
            || key.starts_with("locality.")
            || matches!(key, "autopilot.redundancy_zone_tag" | "provider_dir")
            || (key.ends_with("_wan") && key != "advertise_addr_wan")
            || key.starts_with("secure_join.secret_")
            // As in Consul, an invalid address is only a warning. The servers check the names.
            || key.trim_end_matches('s').ends_with("_san")
            || (key.starts_with("tls.") && key.ends_with("_file"))
            || (key.starts_with("tls.") && key.ends_with("_path"))
    };
    for setting in SETTINGS.iter() {
        let value = match setting.kind {
            Kind::Switch => continue,
            _ if setting.is_nested || takes_all(setting.key) => continue,
            Kind::Integer => "99999999999999",
            Kind::Map => "{ \"a b\" = 1 }",
            Kind::Text | Kind::Duration | Kind::List => "\"no such/ thing\"",
        };
        let told = mistakes(&[
            DATA,
            "--server",
            &format!("--hcl={} = {value}", setting.key),
        ]);
        assert_eq!(told.len(), 1, "{told:?}");
        assert!(told[0].contains(setting.key), "{told:?}");
        assert!(told[0].contains("-hcl#1:1:"), "{told:?}");
    }
}

#[test]
fn secrets_are_hidden_in_errors_and_description() {
    const SECRET: &str = "hunter2";
    let query = format!("provider=x secret_access_key={SECRET} token=\"a {SECRET}\"");
    let words = [
        format!("--encrypt={SECRET}"),
        format!("--retry-join={query}"),
        format!("--join={query}"),
        format!("--hcl=encrypt = [\"{SECRET}\"]"),
        format!("--hcl=retry_max = \"password={SECRET}\""),
        format!("--hcl=encrypt = \"{SECRET}"),
        format!("--hcl=encrypt = {SECRET}"),
        format!("--hcl=encrypt_accept = [\"{SECRET}\"]"),
        format!("--hcl=encrypt_accept = [[\"{SECRET}\"]]"),
        format!("--hcl=node_name = \"a b bearer_token={SECRET}\""),
        format!("--retry-join=provider=http url=http://h/ bearer_tokn={SECRET}"),
        format!("--retry-join=provider=http url=http://h/ bearer_token=a {SECRET}"),
        format!("--retry-join=provider=http url=\"http://u:p@h/?token={SECRET}\""),
    ];
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let told = mistakes(&words);
    assert!(told.len() >= 9, "{told:?}");
    assert!(told.iter().all(|line| !line.contains("unter")), "{told:?}");
    let extra = format!("bearer_token={SECRET}");
    for words in [
        &[words[1], &extra][..],
        &["--retry-join=provider=x", &extra],
        &[&extra],
    ] {
        let told = mistakes(words);
        assert!(!told[0].contains(SECRET), "{told:?}");
    }

    let loaded = super::load_given(
        super::CommandLine::from_matches(
            &super::command()
                .try_get_matches_from([
                    "agent",
                    DATA,
                    words[1],
                    "--encrypt=aHVudGVyMmh1bnRlcjJodQ==",
                    "--hcl=encrypt_accept = \"aHVudGVyM2h1bnRlcjNodQ==\"",
                ])
                .unwrap(),
        ),
        |_| Ok(()),
        &machine(),
    );
    let config = loaded.unwrap().0.config;
    let shown = format!("{config:?} {}", config.describe());
    assert!(
        !shown.contains(SECRET) && !shown.contains("aHVudGVy"),
        "{shown}"
    );
    assert!(shown.contains("secret_access_key=hidden"), "{shown}");
    assert_eq!(config.encrypt.unwrap().as_bytes(), b"hunter2hunter2hu");
    assert_eq!(config.encrypt_accept[0].as_bytes(), b"hunter3hunter3hu");
}

#[test]
fn node_name_and_data_dir_are_required() {
    let nameless = Machine {
        host_name: None,
        ..machine()
    };
    let told = load_on(&nameless, &[])
        .expect_err("nothing is given")
        .to_string();
    let wanted = "node_name cannot be empty: this machine has no host name; set -node or \
                  node_name\ndata_dir cannot be empty: set -data-dir or data_dir, or use -dev to \
                  keep everything in memory";
    assert_eq!(told, wanted);
    let dev = load(&["--dev", DATA]).unwrap();
    assert_eq!(dev.config.data_dir, None);
    assert_eq!(
        dev.warnings,
        ["data_dir has no effect with -dev: everything is kept in memory"]
    );
}

#[test]
fn node_meta_limits_match_consul() {
    let long = |len: usize| "x".repeat(len);
    let good = format!("--node-meta={}:{}", long(128), long(512));
    assert!(load(&[DATA, &good]).is_ok());
    let bad = [
        format!("--node-meta={}:", long(129)),
        format!("--node-meta=a:{}", long(513)),
        "--node-meta=consul-x:1".to_owned(),
        "--node-meta=a.b:1".to_owned(),
        "--node-meta=:1".to_owned(),
    ];
    for word in bad {
        assert_eq!(mistakes(&[DATA, &word]).len(), 1, "{word}");
    }
    let pairs: Vec<String> = (0..65).map(|at| format!("--node-meta=k{at}:v")).collect();
    let words: Vec<&str> = [DATA]
        .into_iter()
        .chain(pairs.iter().map(String::as_str))
        .collect();
    assert!(load(&words[..65]).is_ok());
    assert_eq!(mistakes(&words).len(), 1);
}

#[test]
fn boundary_values_are_validated() {
    let rows = [
        ("retry_interval = \"0s\"", false),
        ("retry_interval = \"1ms\"", true),
        ("retry_interval = 30", false),
        ("reconnect_timeout = \"8h\"", true),
        ("reconnect_timeout = \"0s\"", true),
        ("reconnect_timeout = \"7h59m\"", true),
        ("performance.raft_multiplier = 0", false),
        ("performance.raft_multiplier = 10", true),
        ("performance.raft_multiplier = 11", false),
        ("ports.http = 65535", true),
        ("ports.http = 65536", false),
        ("ports.server = -1", false),
        ("raft_trailing_logs = 1", true),
        ("node_meta = \"a:b\"", false),
        ("node_meta = [{ a = 1 }, { b = 2 }]", true),
        ("retry_max = 2.0", true),
        ("retry_max = 2.5", false),
        ("server = \"\"", false),
        ("server = 0", true),
        ("node_name = true", false),
        ("node_name = 5", true),
        ("encrypt = \"\"", true),
        ("client_addr = \"127.0.0.1 [::1]\"", true),
        ("client_addr = \"0.0.0.0 127.0.0.1\"", false),
        ("client_addr = \"\"", true),
        ("retry_join = [\"\"]", true),
        ("datacenter = \"\"", false),
        ("ui_config { content_path = \"/v1/\" }", false),
        ("ui_config { content_path = \"/\" }", false),
        ("dns_config { udp_answer_limit = -1 }", false),
        ("check_output_max_size = 0", false),
        ("ports { http = -1 https = -1 }", true),
        ("ports { http = -1 https = 8501 }", false),
        (
            "ports { http = -1 https = 8501 } cert_file = \"a\" key_file = \"b\"",
            true,
        ),
        ("ports { https = 8501 }", true),
        (
            "ports { https = 8500 } cert_file = \"a\" key_file = \"b\"",
            false,
        ),
        ("addresses { http = \"unix:///run/api.sock\" }", true),
        ("addresses { http = \"unix://\" }", false),
        ("unix_sockets { mode = \"0660\" }", true),
        ("unix_sockets { mode = \"rw\" }", false),
        (
            "http_config { allow_write_http_from = [\"10.0.0.5\"] }",
            true,
        ),
        (
            "http_config { response_headers { \"a b\" = \"c\" } }",
            false,
        ),
        (
            "addresses { http = \"unix:///run/api.sock 127.0.0.1\" }",
            true,
        ),
        ("raft_protocol = 3", true),
        ("raft_protocol = 2", false),
        ("Ports { HTTP = 1 }", true),
    ];
    for (text, is_valid) in rows {
        let loaded = load(&[DATA, &format!("--hcl={text}")]);
        assert_eq!(loaded.is_ok(), is_valid, "{text}");
    }
}

#[test]
fn long_value_is_truncated_in_error() {
    let told = mistakes(&[DATA, &format!("--bind={}", "x".repeat(5000))]);
    assert_eq!(told.len(), 1);
    assert!(told[0].len() < 200, "{told:?}");
}

#[test]
fn start_join_validates_like_retry_join() {
    for key in ["join", "retry-join"] {
        for good in ["10.0.0.1", "provider=aws tag_key=role"] {
            let loaded = load(&[DATA, &format!("--{key}={good}")]).unwrap();
            assert_eq!(loaded.warnings, Vec::<String>::new(), "{key} {good}");
        }
        for wrong in ["a b", "provider=nobody"] {
            let told = mistakes(&[DATA, &format!("--{key}={wrong}")]);
            assert_eq!(told.len(), 1, "{key}: {told:?}");
        }
    }
}

#[test]
fn unreadable_file_does_not_stop_validation() {
    let files = Files::new(&[("big.hcl", &"#".repeat(1024 * 1024 + 1)), ("odd", "")]);
    std::fs::write(files.path("latin.hcl"), b"# x\n# \xe9\n").unwrap();
    let told = mistakes(&[
        DATA,
        &files.flag("big.hcl"),
        &files.flag("odd"),
        &files.flag("latin.hcl"),
        &files.flag("gone.hcl"),
        "--dev=maybe",
        "--bind=x",
    ]);
    let told: Vec<String> = told.iter().map(|line| files.relative(line)).collect();
    let wanted = [
        "dev: ",
        "file odd has unknown extension; must be .hcl, .json or .toml, or config format must be set",
        "config: Open failed on gone.hcl. ",
        "big.hcl is larger than 1048576 bytes, the limit for a configuration file",
        "failed to parse latin.hcl: the file is not UTF-8",
        "-bind: bind_addr = \"x\" must be an ip address",
    ];
    assert_eq!(told.len(), wanted.len(), "{told:?}");
    for wanted in wanted {
        assert!(
            told.iter()
                .any(|line| line.contains(wanted.trim_start_matches("dev: "))),
            "{wanted}"
        );
    }
    assert_eq!(
        mistakes(&[DATA, "--config-format=yaml"]),
        ["-config-format must be either 'hcl', 'json' or 'toml', not \"yaml\""]
    );
}

#[test]
fn file_may_have_one_mebibyte() {
    for (len, is_refused) in [(1 << 20, false), ((1 << 20) + 1, true)] {
        let files = Files::new(&[("spaces.hcl", &" ".repeat(len))]);
        let told = mistakes(&[DATA, &files.flag("spaces.hcl"), "--bind=x"]);
        assert_eq!(told[0].contains("is larger than"), is_refused, "{told:?}");
    }
}

#[test]
fn values_beyond_the_limit_are_the_only_mistake() {
    let with = |count| {
        let many = format!("--hcl=recursors = [{}]", "\"192.0.2.1\", ".repeat(count));
        mistakes(&[&many, "--node=a b"])
    };
    assert!(with(19_999).iter().any(|told| told.contains("data_dir")));
    let told = with(20_000);
    assert_eq!(told.len(), 1, "{told:?}");
    assert!(
        told[0].contains("more than 20000 values are given"),
        "{told:?}"
    );
}

#[test]
fn extra_arguments_get_hint() {
    let rows: &[(&[&str], &str)] = &[
        (
            &["--join=10.0.0.1", "10.0.0.2", "10.0.0.3"],
            "Unexpected extra arguments: [10.0.0.2 10.0.0.3]; repeat -join before each address",
        ),
        (
            &[
                "--retry-join=provider=digitalocean",
                "region=fra1",
                "tag_name=x",
            ],
            "Unexpected extra arguments: [region=fra1 tag_name=x]; put the whole string in \
             quotes: -retry-join \"provider=digitalocean ...\"",
        ),
        (
            &["--server", "false"],
            "Unexpected extra arguments: [false]; a boolean flag takes its value after `=`, as in \
             -server=false",
        ),
    ];
    for (words, wanted) in rows {
        assert_eq!(mistakes(words), [*wanted]);
    }
}

#[test]
fn consequential_errors_are_suppressed() {
    let files = Files::new(&[
        ("a.json", "{\"data_dir\":\"d\",}"),
        ("a.conf", "data_dir = \"d\""),
        ("b.hcl", "data_dri = \"d\""),
    ]);
    for name in ["a.json", "a.conf", "b.hcl"] {
        let told = load_on(
            &super::machine_with(&[]),
            &[&files.flag(name), "--bind=10.0.0.1"],
        );
        let told = told.unwrap_err();
        assert_eq!(told.iter().count(), 1, "{told}");
    }
    let told = load_on(&super::machine_with(&[]), &[&files.flag("a.json")]);
    assert_eq!(told.unwrap_err().iter().count(), 1);
}

#[test]
fn empty_duration_is_refused() {
    let checked = SETTINGS
        .iter()
        .filter(|it| !it.key.ends_with("_wan") && it.key != "advertise_reconnect_timeout");
    for setting in checked.filter(|it| it.kind == Kind::Duration) {
        let told = mistakes(&[DATA, &format!("--hcl={} = \"\"", setting.key)]);
        assert!(told[0].contains("invalid duration: is empty"), "{told:?}");
    }
}

#[test]
fn limit_or_audit_log_that_would_not_work_is_reported() {
    for (block, wanted) in [
        ("limits { request_limits { write_rate = 5 } }", true),
        (
            "limits { request_limits { mode = \"permissive\" write_rate = 5 } }",
            false,
        ),
        ("audit { sink \"a\" { path = \"a\" } }", true),
        (
            "audit { enabled = true sink \"a\" { path = \"a\" } }",
            false,
        ),
    ] {
        let warnings = load(&["--dev", &format!("--hcl={block}")])
            .unwrap()
            .warnings;
        let is_warned = warnings.concat().contains("has no effect without");
        assert_eq!(is_warned, wanted, "{block}");
    }
    let no_unit = "--hcl=audit { enabled = true sink \"a\" { rotate_duration = 24 } }";
    assert!(
        mistakes(&["--dev", no_unit])
            .concat()
            .contains("give a unit")
    );
}
