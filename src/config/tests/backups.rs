//! The block `backup`, and Consul's `snapshot_agent`.

use std::time::Duration;

use super::flags::BACKUP_KEY;
use super::{config, load};

const SNAPSHOT_AGENT: &str = r#"--hcl=snapshot_agent {
    token = "hush"
    snapshot { interval = "30m" retain = 7 }
    aws_storage { s3_bucket = "old" s3_region = "eu-west-1" }
    backup_destinations {
        aws_storage = [{
            access_key_id = "id" secret_access_key = "hush" s3_bucket = "b" s3_key_prefix = "p"
            s3_endpoint = "store.example:9000" s3_force_path_style = true s3_enable_kms = true s3_acl = "x"
        }]
        azure_blob_storage = [{
            account_name = "a" account_key = "hush" container_name = "c" environment = "AZURECHINACLOUD"
        }]
        google_storage = [{ bucket = "g" }, { bucket = "" }]
        local_storage = [{ path = "relative" }, { path = "/var/backups" }]
    }
}"#;

#[test]
fn snapshot_agent_names_destinations_and_a_schedule_and_shows_no_secret() {
    let words = [
        "--server",
        "--data-dir=/data",
        BACKUP_KEY,
        SNAPSHOT_AGENT,
        "--hcl=backup { retain = 3 }",
    ];
    let config = config(&words);
    let urls: Vec<String> = config.backup.locations().map(ToString::to_string).collect();
    let expected = [
        "s3://b/p?endpoint=https://store.example:9000&sse=aws:kms",
        "s3://old/consul-snapshot?region=eu-west-1",
        "azure://c?account=a&endpoint=https://a.blob.core.chinacloudapi.cn",
        "gs://g",
        "file:///var/backups",
    ];
    assert_eq!(urls, expected);
    assert_eq!(config.backup.ignored.len(), 1, "only the relative path");
    assert_eq!(
        (config.backup.interval, config.backup.retain),
        (Duration::from_mins(30), 3)
    );
    assert!(!format!("{} {config:?}", config.describe()).contains("hush"));
    let warnings = load(&words).unwrap().warnings.concat();
    assert!(
        warnings.contains("s3_acl of aws_storage has no effect"),
        "{warnings}"
    );
}

#[test]
fn snapshot_agent_never_stops_an_agent() {
    for (block, words) in [
        (SNAPSHOT_AGENT, "without a key"),
        (
            r#"--hcl=snapshot_agent { local_storage { path = "." } }"#,
            "an absolute path",
        ),
        (
            r#"--hcl=snapshot_agent { backup_destinatons { local_storage { path = "/a" } } }"#,
            "backup_destinatons has no effect",
        ),
        (
            r#"--hcl=snapshot_agent { token = "hush" }"#,
            "no destination",
        ),
        (r#"--hcl=snapshot_agent = "hush""#, "has no effect"),
    ] {
        let loaded = load(&["--server", "--data-dir=/data", block]).unwrap();
        let warnings = loaded.warnings.concat();
        assert!(
            warnings.contains(words) && !warnings.contains("hush"),
            "{warnings}"
        );
        assert_eq!(loaded.config.backup.locations().count(), 0);
    }
}

#[test]
fn backups_that_could_not_work_are_refused() {
    for (flags, words) in [
        (
            &["--backup-url=gs://b"][..],
            "neither a secret file nor a key",
        ),
        (&["--backup-url=s3://a:hush@b", BACKUP_KEY], "a password"),
        (&["--backup-url=s3://b/a/dc1/", BACKUP_KEY], "datacenter's"),
        (&[r#"--hcl=backup { url = "" }"#, BACKUP_KEY], "empty"),
        (&[r#"--hcl=backup { key = "hush" }"#], "quorate keygen"),
        (&[r#"--hcl=backup { interval = "0s" }"#], "shorter than 1s"),
        (
            &["--hcl=backup { restore_at_bootstrap = true }"],
            "set backup.url",
        ),
    ] {
        let error = load(&[&["--server"], flags].concat())
            .unwrap_err()
            .to_string();
        assert!(error.contains(words) && !error.contains("hush"), "{error}");
    }
}
