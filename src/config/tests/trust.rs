//! The TLS blocks: their combined settings, and contradictions.

use quorate_base::tls::MinVersion;

use super::{config, load, mistakes};

/// A configuration with files in the defaults, and more settings in both blocks.
fn blocks(defaults: &str, rpc: &str) -> String {
    format!(
        "--hcl=tls {{\ndefaults {{\nca_file = \"ca\"\ncert_file = \"own\"\nkey_file = \"key\"\n\
         {defaults}\n}}\ninternal_rpc {{\n{rpc}\n}}\n}}"
    )
}

#[test]
fn tls_is_off_by_default() {
    let tls = config(&[]).tls_of_rpc();
    assert!(!tls.verify_incoming && !tls.verify_outgoing && !tls.verify_server_hostname);
    assert_eq!(tls.cert_file, None);
    assert_eq!(tls.server_name, "server.dc1.consul");
}

#[test]
fn internal_rpc_block_overrides_defaults() {
    let word = blocks(
        "verify_incoming = true\ntls_min_version = \"TLSv1_3\"",
        "ca_file = \"other\"\nverify_incoming = false\nverify_server_hostname = true",
    );
    let config = config(&["--datacenter=dc2", &word]);
    let tls = config.tls_of_rpc();
    assert_eq!(tls.ca_file, Some("other".into()));
    assert_eq!(tls.cert_file, Some("own".into()));
    assert!(!tls.verify_incoming && tls.verify_outgoing && tls.verify_server_hostname);
    assert_eq!(tls.min_version, MinVersion::V13);
    assert_eq!(tls.server_name, "server.dc2.consul");
    let shown = config.describe();
    assert_eq!(shown["tls"]["defaults"]["verify_incoming"], true);
    assert_eq!(shown["tls"]["internal_rpc"]["verify_incoming"], false);
}

#[test]
fn tls_conflicts_use_consul_texts() {
    let rows = [
        (
            "verify_incoming = true",
            "VerifyIncoming set but no CA certificates were provided",
        ),
        (
            "ca_file = \"a\"\nverify_incoming = true",
            "VerifyIncoming requires either a Cert and Key pair in the configuration file, or \
             auto_encrypt/auto_config be enabled",
        ),
        (
            "verify_outgoing = true",
            "VerifyOutgoing set but no CA certificates were provided",
        ),
        (
            "verify_server_hostname = true",
            "VerifyOutgoing set but no CA certificates were provided",
        ),
        ("cert_file = \"a\"", "cert_file is given without key_file"),
        ("key_file = \"a\"", "key_file is given without cert_file"),
        ("tls_min_version = \"TLSv9\"", "is not a TLS version"),
    ];
    for (text, wanted) in rows {
        let found = mistakes(&[
            "--data-dir=/data",
            "--server",
            &format!("--hcl=tls {{ defaults {{\n{text}\n}} }}"),
        ]);
        assert!(
            found.iter().any(|line| line.contains(wanted)),
            "{text}: {found:?}"
        );
    }
}

#[test]
fn deprecated_names_warn() {
    let words = [
        "--data-dir=/data",
        "--hcl=ca_file = \"a\"\ncert_file = \"b\"\nkey_file = \"c\"\nverify_incoming_rpc = true\n\
         verify_server_hostname = true\ntls_min_version = \"tls13\"",
    ];
    let loaded = load(&words).unwrap();
    let tls = loaded.config.tls_of_rpc();
    assert!(tls.verify_incoming && tls.verify_server_hostname);
    assert_eq!(tls.min_version, MinVersion::V13);
    let warning =
        "The 'ca_file' field is deprecated. Use the 'tls.defaults.ca_file' field instead.";
    assert!(
        loaded.warnings.iter().any(|line| line == warning),
        "{:?}",
        loaded.warnings
    );
}

#[test]
fn current_name_overrides_deprecated_name() {
    let both = "tls { defaults { ca_file = \"new\" } }\nca_file = \"old\"";
    let config = |words: &[&str]| config(words).tls.defaults.ca_file;
    assert_eq!(config(&[&format!("--hcl={both}")]), Some("new".into()));
    let later = [&format!("--hcl={both}"), "--hcl=ca_file = \"later\""];
    assert_eq!(config(&later), Some("later".into()));
}

#[test]
fn client_ignores_verify_incoming() {
    let word =
        "--hcl=tls { defaults { ca_file = \"ca\" verify_incoming = true verify_outgoing = true } }";
    let tls = config(&[word]).tls_of_rpc();
    assert!(!tls.verify_incoming && tls.verify_outgoing);
    assert!(load(&["--data-dir=/data", "--server", word]).is_err());
}

#[test]
fn ca_file_overrides_ca_path() {
    let ca = |text: &str| {
        let word = format!("--hcl=tls {{ defaults {{ verify_outgoing = true\n{text} }} }}");
        config(&[&word]).tls_of_rpc().ca_file
    };
    assert_eq!(ca("ca_path = \"folder\""), Some("folder".into()));
    assert_eq!(
        ca("ca_path = \"folder\" ca_file = \"file\""),
        Some("file".into())
    );
}

#[test]
fn server_name_includes_domain() {
    let tls = config(&["--domain=Example.org", "--datacenter=dc2"]).tls_of_rpc();
    assert_eq!(tls.server_name, "server.dc2.example.org");
}

#[test]
fn https_block_overrides_defaults() {
    let on = "--https-port=8501";
    let word = "--hcl=cert_file = \"own\"\nkey_file = \"key\"\nca_file = \"ca\"\n\
                verify_incoming_https = true\ntls { https { cert_file = \"web\" } }";
    let tls = config(&[on, word]).tls_of_https();
    assert_eq!(tls.cert_file, Some("web".into()));
    assert_eq!(tls.key_file, Some("key".into()));
    assert!(tls.verify_incoming);
    assert!(!config(&[on, word]).tls_of_rpc().verify_incoming);
    // Without the port the files aren't read, so a wrong file doesn't matter.
    assert_eq!(config(&[word]).tls_of_https().cert_file, None);
    let ports = config(&[on, word, "--http-port=-1"]).api_ports();
    assert_eq!(ports.len(), 1);
    assert!(ports[0].is_tls);
}

#[test]
fn https_without_certificate_warns_or_fails() {
    let words = ["--data-dir=/data", "--https-port=8501"];
    let loaded = load(&words).unwrap();
    assert_eq!(loaded.config.api_ports().len(), 1);
    let told = "ports.https has no effect without cert_file and key_file in tls.https";
    assert_eq!(loaded.warnings, [told]);
    let told = mistakes(&[words[0], words[1], "--http-port=-1"]);
    assert_eq!(
        told,
        [
            "-https-port: ports.https = \"8501\" needs a certificate; set cert_file and key_file in tls.https"
        ]
    );
}

#[test]
fn https_may_await_the_certificate_of_an_enrolment() {
    let words = ["--data-dir=/data", "--https-port=8501"];
    let (ca, auto) = (
        "--hcl=ca_file = \"ca\"",
        "--hcl=auto_encrypt { tls = true }",
    );
    for method in [auto, "--secure-join"] {
        for http in ["--http-port=-1", "--http-port=8500"] {
            let loaded = load(&[words[0], words[1], ca, method, http]).unwrap();
            assert!(
                !loaded.warnings.concat().contains("ports.https"),
                "{method}"
            );
        }
    }
    let told = mistakes(&[words[0], words[1], auto, "--http-port=-1"]);
    assert!(told[0].contains("needs a certificate"), "{told:?}");
}

#[test]
fn unsafe_enrolment_config_is_rejected() {
    let tls = blocks("verify_incoming = true", "");
    let rule = |fields: &str| format!("--hcl=secure_join {{ rules {{ {fields} }} }}");
    let azure = r#"platform = "azure" tenant = "t" subscription = "s" object_id = "o""#;
    let kubernetes = r#"platform = "k8s" namespace = "n" service_account = "s""#;
    let on_a_server = [
        (rule(r#"platform = "aws" role = "web""#), "exact `account`"),
        (
            rule(r#"platform = "aws" account = "*" role = "web""#),
            "exact `account`",
        ),
        (
            rule(r#"platform = "gce" project = "p""#),
            "exact `service_account`",
        ),
        (
            rule(r#"platform = "aws" account = "1" role = "a" prefix = "b""#),
            "`prefix` is unknown",
        ),
        (rule(azure), "`audience`"),
        (
            rule(&format!(
                r#"{azure} audience = "https://management.chinacloudapi.cn/""#
            )),
            "`audience`",
        ),
        (
            rule(&format!(
                r#"{azure} audience = "https://management.azure.com/""#
            )),
            "`audience`",
        ),
        (rule(kubernetes), "`audience`"),
        ("--secure-join".to_owned(), "only a client"),
    ];
    let cases = on_a_server
        .iter()
        .map(|(word, text)| (vec!["--server", &tls, word], *text));
    let others = [
        (vec!["--secure-join"], "cannot authenticate the servers"),
        (vec!["--join-token=SECRET"], "not a join token"),
        (
            vec!["--server", "--hcl=secure_join { allow_tokens = true }"],
            "verifies clients",
        ),
    ];
    for (words, text) in cases.chain(others) {
        let errors = mistakes(&[&["--data-dir=/d"], &words[..]].concat()).concat();
        assert!(
            errors.contains(text) && !errors.contains("SECRET"),
            "{errors}"
        );
    }
}

#[test]
fn auto_config_and_join_tokens_need_a_client_that_can_authenticate_servers() {
    let auto_config = "--hcl=auto_config { enabled = true }";
    let without_pin = format!("--join-token=quorate-join-1.{}", "A".repeat(43));
    for (words, text) in [
        (vec![auto_config], "cannot authenticate the servers"),
        (vec![without_pin.as_str()], "not a join token"),
        (vec!["--server", auto_config], "only a client"),
        (vec!["--server", "--join-token-file=/t"], "only a client"),
    ] {
        let errors = mistakes(&[&["--data-dir=/d"], &words[..]].concat()).concat();
        assert!(errors.contains(text), "{errors}");
    }
}
