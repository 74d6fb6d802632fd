//! Contradictions and warnings about the bootstrap, with Consul's texts in Consul's order.

use super::{load, mistakes};

const DATA: &str = "--data-dir=/data";

/// A command line and its warnings.
type Row<'a> = (&'a [&'a str], &'a [&'a str]);

#[test]
fn bootstrap_conflicts_use_consul_texts_with_positions() {
    let rows: &[(&[&str], &str)] = &[
        (
            &["--bootstrap"],
            "'bootstrap = true' requires 'server = true' (bootstrap = true from -bootstrap, \
             server = false from default; add -server, or remove bootstrap)",
        ),
        (
            &["--bootstrap-expect=1"],
            "'bootstrap = true' requires 'server = true' (bootstrap_expect = 1 from \
             -bootstrap-expect, server = false from default; add -server, or remove \
             bootstrap_expect)",
        ),
        (
            &["--server", "--hcl=\n bootstrap_expect = -1"],
            "bootstrap_expect cannot be -1. Must be greater than or equal to zero \
             (bootstrap_expect = -1 from -hcl#1:2:2)",
        ),
        (
            &["--bootstrap-expect=3", "--server=false"],
            "'bootstrap_expect > 0' requires 'server = true' (bootstrap_expect = 3 from \
             -bootstrap-expect, server = false from -server; add -server, or remove \
             bootstrap_expect)",
        ),
        (
            &["--dev", "--bootstrap-expect=3"],
            "'bootstrap_expect > 0' not allowed in dev mode (bootstrap_expect = 3 from \
             -bootstrap-expect, -dev; remove one of them)",
        ),
        (
            &["--server", "--bootstrap", "--bootstrap-expect=3"],
            "'bootstrap_expect > 0' and 'bootstrap = true' are mutually exclusive \
             (bootstrap_expect = 3 from -bootstrap-expect, bootstrap = true from -bootstrap; \
             remove bootstrap)",
        ),
    ];
    for (words, wanted) in rows {
        assert_eq!(
            mistakes(&[&[DATA], *words].concat()),
            [*wanted],
            "{words:?}"
        );
    }
}

#[test]
fn bootstrap_conflicts_keep_consul_order() {
    let told = mistakes(&[
        DATA,
        "--dev",
        "--server=0",
        "--bootstrap",
        "--bootstrap-expect=4",
    ]);
    let texts: Vec<_> = told
        .iter()
        .map(|line| line.split(" (").next().unwrap())
        .collect();
    let wanted = [
        "'bootstrap = true' requires 'server = true'",
        "'bootstrap_expect > 0' requires 'server = true'",
        "'bootstrap_expect > 0' not allowed in dev mode",
        "'bootstrap_expect > 0' and 'bootstrap = true' are mutually exclusive",
    ];
    assert_eq!(texts, wanted);
}

#[test]
fn bootstrap_warnings_match_consul() {
    const ALONE: &str = "bootstrap = true: do not enable unless necessary";
    const ONE: &str = "bootstrap_expect is set to 1: this server bootstraps a cluster alone, unless \
                       retry_join finds other servers that do not respond";
    let rows: &[Row<'_>] = &[
        (&[], &[]),
        (&["--bootstrap"], &[ALONE]),
        (&["--bootstrap-expect=1"], &[ONE]),
        (&["--bootstrap-expect=1", "--bootstrap"], &[ONE, ALONE]),
        (
            &["--bootstrap-expect=2"],
            &["bootstrap_expect = 2: A cluster with 2 servers will provide no failure tolerance."],
        ),
        (&["--bootstrap-expect=3"], &[]),
        (
            &["--bootstrap-expect=4"],
            &[
                "bootstrap_expect is even number: A cluster with an even number of servers does \
                 not achieve optimum fault tolerance.",
            ],
        ),
    ];
    for (words, wanted) in rows {
        let loaded = load(&[&[DATA, "--server"], *words].concat()).unwrap();
        let told = loaded
            .warnings
            .iter()
            .map(|text| text.split(" See ").next().unwrap());
        assert_eq!(told.collect::<Vec<_>>(), *wanted, "{words:?}");
    }
}

#[test]
fn expect_one_bootstraps_alone_only_in_dev_mode() {
    for (words, is_alone) in [(["--server", DATA], false), (["--dev", "--log-json"], true)] {
        let config = load(&[&words[..], &["--bootstrap-expect=1"]].concat())
            .unwrap()
            .config;
        assert_eq!(config.founds_alone(), is_alone);
        assert_eq!(
            (config.bootstrap, config.bootstrap_expect),
            (false, Some(1))
        );
    }
}

#[test]
fn spare_commas_in_a_join_list_are_skipped() {
    for (list, wanted) in [(r#"[ , "a",, "b", ]"#, &["a", "b"][..]), ("[,]", &[])] {
        let loaded = load(&[DATA, &format!("--hcl=retry_join = {list}")]).unwrap();
        assert_eq!(loaded.config.retry_join.iter().collect::<Vec<_>>(), wanted);
    }
}
