//! Files that are ambiguous about a protection.

use super::{Files, config, load, mistakes};

const SERVER: [&str; 2] = ["--data-dir=/data", "--server"];

#[test]
fn server_refuses_half_a_protection() {
    let allow_tls = r#"auto_encrypt { allow_tls = true }
        tls { defaults { ca_file = "a" cert_file = "b" key_file = "c" } }"#;
    for (settings, words) in [
        ("acl { enabled = true }", "acl.default_policy"),
        (allow_tls, "only ACLs can protect the data"),
    ] {
        let errors = mistakes(&[&SERVER[..], &["--hcl", settings]].concat());
        assert!(
            errors.iter().any(|error| error.contains(words)),
            "{errors:?}"
        );
    }
    config(&["--hcl=acl { enabled = true }"]);
    config(&[
        "--server",
        r#"--hcl=acl { enabled = true default_policy = "allow" }"#,
    ]);
}

#[test]
fn server_does_not_start_open_beside_a_secret_file() {
    let files = Files::new(&[("cluster.secret", "{}"), ("agent.hcl", "")]);
    for flag in [files.flag(""), files.flag("agent.hcl")] {
        let errors = mistakes(&[&SERVER[..], &[&flag]].concat());
        assert!(errors[0].contains("secure_join.secret_file"), "{errors:?}");
        assert!(load(&["--data-dir=/data", &flag]).is_ok());
    }
}

#[test]
fn zero_closes_a_port_and_auto_takes_a_free_one() {
    for (value, port) in [
        ("0", None),
        ("-1", None),
        ("auto", Some(0)),
        ("80", Some(80)),
    ] {
        let ports = config(&[&format!("--hcl=ports {{ http = \"{value}\" }}")]).ports;
        assert_eq!(ports.http, port, "{value}");
        assert_eq!(config(&[&format!("--dns-port={value}")]).dns.port, port);
    }
}
