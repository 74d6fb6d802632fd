//! Queries as text: errors, masked output, and reading back.

use proptest::prelude::*;

use super::parse;
use crate::Query;

#[test]
fn query_is_checked_when_it_is_parsed() {
    let rows = [
        ("", "no `provider=` in the query"),
        ("provider=\"\"", "no `provider=` in the query"),
        (
            "provider=scriptde tag_key=a",
            "unknown provider `scriptde`; did you mean `scripted`?",
        ),
        (
            "provider=scripted tag_kye=a",
            "scripted takes no key `tag_kye`; did you mean `tag_key`?",
        ),
        (
            "provider=scripted x_y_z=a",
            "scripted takes no key `x_y_z`; one of password, region, tag_key, tag_value",
        ),
        ("provider=scripted", "scripted needs the key `tag_key`"),
        (
            "provider=scripted tag_key=a region=mars",
            "scripted: `region` is too far",
        ),
        (
            "provider=scripted foo",
            "character 19: a word without `=`; a value with spaces needs double quotes",
        ),
    ];
    for (text, wanted) in rows {
        let actual = parse(text).map_err(|error| error.to_string());
        assert_eq!(actual, Err(wanted.to_owned()), "{text}");
    }
}

#[test]
fn unknown_provider_or_key_gets_suggestion() {
    let meant = |text: &str| Query::parse(text).unwrap_err().to_string();
    for (text, wanted) in [
        (
            "provider=do",
            "unknown provider `do`; did you mean `digitalocean`?",
        ),
        (
            "provider=kubernetes",
            "unknown provider `kubernetes`; did you mean `k8s`?",
        ),
        (
            "provider=digitalocean tag_name=x api_token=hush addr_type=public_v4",
            "digitalocean takes no key `addr_type`; did you mean `addr`?",
        ),
    ] {
        assert_eq!(meant(text), wanted, "{text}");
    }
    let name = |provider: &&dyn crate::Provider| provider.name();
    let all: Vec<&str> = crate::PROVIDERS.iter().map(name).collect();
    let all = format!("; one of {}", all.join(", "));
    assert!(meant("provider=xy").ends_with(&all));
    assert!(meant("provider=packet").contains("ended on 30 June 2026"));
}

#[test]
fn query_error_is_one_bounded_line() {
    let long = "x".repeat(10_000);
    for text in [
        r#"provider="a\nlevel=error""#.to_owned(),
        r#"provider=static addrs=a "x\n\u202ey"=1"#.to_owned(),
        r#"provider=static addrs="a\nb\u2028c""#.to_owned(),
        r#"provider=static addrs=a port="1\n2""#.to_owned(),
        format!("provider={long}"),
        format!("provider=static addrs=a {long}=1"),
        format!("provider=static addrs=a port={long}"),
    ] {
        let line = Query::parse(&text).unwrap_err().to_string();
        assert!(!line.contains(['\n', '\u{202e}', '\u{2028}']), "{line:?}");
        assert!(line.len() < 1_000, "{line}");
    }
}

#[test]
fn empty_value_is_none() {
    let query = parse("region=\"\" tag_key=a provider=scripted").unwrap();
    assert_eq!(query.value("region"), None);
    assert_eq!(query.value("tag_key"), Some("a"));
}

#[test]
fn secrets_are_redacted_in_output_and_errors() {
    let query = parse("tag_key=a password=hush provider=scripted").unwrap();
    assert_eq!(
        query.to_string(),
        "provider=scripted password=**** tag_key=a"
    );
    assert_eq!(
        format!("{query:?}"),
        "Query(provider=scripted password=**** tag_key=a)"
    );
    for text in [
        "provider=scripted password=hu sh",
        "provider=scripted password=hu sh=",
        "provider=scripted password='hu sh'",
        "provider=scripted password=hush= tag_key=a",
        "provider=scripted password=\"hush",
        "provider=scripted password=hush tag_key=a region=mars",
        "provider=scripted password=hush",
    ] {
        let error = parse(text).unwrap_err();
        let rendered = format!("{error} {error:?}");
        assert!(
            !rendered.contains("hu") && !rendered.contains("sh"),
            "{rendered}"
        );
    }
}

#[test]
fn values_of_unknown_provider_are_redacted() {
    let rows = [
        (
            "provider=nobody a=b c=\"d e\"",
            "provider=nobody a=**** ****=****",
        ),
        ("provider=nobody a=b c", "provider=nobody a=**** ****"),
        ("a=b", "a=****"),
    ];
    for (text, wanted) in rows {
        assert_eq!(crate::redact(text), wanted);
    }
}

/// Strings with a secret, and their masked forms.
const WITH_SECRETS: &[(&str, &str)] = &[
    (
        "provider=hetzner api_token=S3CRET tokenOTHERHALF=x",
        "provider=hetzner api_token=**** ****=****",
    ),
    (
        "provider=nobody api_token=S3CRET region=a tag_name=b",
        "provider=nobody api_token=**** region=**** tag_name=****",
    ),
    (
        "provider=http url=http://h/ bearer_tokn=S3CRET",
        "provider=http url=http://h/ bearer_tokn=****",
    ),
    (
        "provider=hetzner api_tokn=S3CRET",
        "provider=hetzner api_tokn=****",
    ),
    (
        "provider=http url=http://h/ bearer_token=S3CRET OTHERHALF",
        "provider=http url=http://h/ bearer_token=**** ****",
    ),
    (
        "provider=http url=http://h/ bearer_token=S3CRET OTHERHALF=x",
        "provider=http url=http://h/ bearer_token=**** ****=****",
    ),
    (
        "provider=hetzner label_selector=a S3CRET",
        "provider=hetzner label_selector=a ****",
    ),
    (
        "provider=hetzner label_selector=a S3CRET=",
        "provider=hetzner label_selector=a ****=",
    ),
    (
        "provider=http url=http://u:S3CRET@h/x?token=S3CRET",
        "provider=http url=http://****@h/x?****=****",
    ),
    (
        "provider=http url=\"http://u:S3CRET@h/x?token=S3CRET&S3CRET#S3CRET\"",
        "provider=http url=\"http://****@h/x?token=****&****#****\"",
    ),
    (
        "provider=http url=\"http://u:S3/CRET@h/x?token=\\\"S3CRET\"",
        "provider=http url=****",
    ),
    (
        "provider=exec command=/bin/false environment=\"TOKEN=S3CRET\"",
        "provider=exec command=/bin/false environment=\"TOKEN=****\"",
    ),
    (
        "provider=exec command=/bin/false environment=\"A,B=S3CRET\"",
        "provider=exec command=/bin/false environment=\"A,B=****\"",
    ),
    (
        "provider=exec command=\"/bin/x --api-key S3CRET\"",
        "provider=exec command=\"/bin/x --api-key ****\"",
    ),
    (
        "provider=http url=\"http://h/ bearer_token=S3CRET",
        "provider=http url=**** bearer_token=****",
    ),
    (
        "\"provider=http bearer_token=S3CRET\"",
        "\"provider=**** bearer_token=****",
    ),
    (
        "provider=\"http bearer_token=S3CRET\" url=http://h/",
        r#"provider="http bearer_token=****" url=****"#,
    ),
    (
        "provider=static addrs=10.0.0.1 port=\"1 token=S3CRET\"",
        "provider=static addrs=10.0.0.1 port=\"1 token=****\"",
    ),
];

#[test]
fn only_known_public_values_are_shown() {
    for (text, wanted) in WITH_SECRETS {
        assert_eq!(crate::redact(text), *wanted, "{text}");
        let message = match Query::parse(text) {
            Ok(query) => format!("{query} {query:?}"),
            Err(error) => {
                let picture = crate::picture(text, &error).map(|picture| picture.to_string());
                format!("{error} {error:?} {picture:?}")
            }
        };
        let leaks = ["S3", "CRET", "OTHERHALF"].map(|part| message.contains(part));
        assert_eq!(leaks, [false; 3], "{text}: {message}");
    }
}

#[test]
fn url_user_and_query_values_are_redacted() {
    let query = Query::parse("provider=http url=\"https://h:8/x?api_key=S3CRET&page=2\"").unwrap();
    assert_eq!(
        query.to_string(),
        "provider=http url=\"https://h:8/x?api_key=****&page=****\""
    );
    assert_eq!(
        query.value("url"),
        Some("https://h:8/x?api_key=S3CRET&page=2")
    );
    let value = |key, value| crate::redact_value("http", key, value);
    assert_eq!(value("url", "https://h/x?k=S3CRET"), "https://h/x?k=****");
    assert_eq!(value("bearer_tokn", "S3CRET"), "****");
    assert_eq!(value("endpoint", "u:S3CRET@h"), "****@h");
}

#[test]
fn error_names_key_without_secret() {
    let rows = [
        (
            "provider=http url=http://h/ bearer_tokn=x",
            "`bearer_tokn`; did you mean `bearer_token`?",
        ),
        (
            "provider=http url=http://h/ bearer_token=x bearer_tokn=y",
            "http takes no key `bearer_tokn`; did you mean",
        ),
        (
            "provider=hetzner label_selector",
            "`label_selector` has no `=`",
        ),
        (
            "provider=hetzner label_selector=",
            "`label_selector=` has no value",
        ),
        (
            "provider=exec command=/bin/false environment=\"TOKEN=S3CRET\"",
            "exec: `environment` has `TOKEN=****`, which is not a variable name",
        ),
        (
            "provider=http url=http://u:p@h/x?token=S3CRET",
            "unexpected `=` after `url`",
        ),
    ];
    for (text, wanted) in rows {
        let error = Query::parse(text).unwrap_err().to_string();
        assert!(error.contains(wanted), "{text}: {error}");
    }
}

#[test]
fn other_text_is_redacted_from_possible_secret_on() {
    let rows = [
        ("10.0.0.5:8301", "10.0.0.5:8301"),
        ("no such place", "no such place"),
        ("https://u:p@h/a@b?c=d", "https://****@h/a@b?c=****"),
        ("https://h/ token=S3CRET more", "https://h/ token=**** ****"),
        ("bearer_token S3CRET x", "bearer_token **** ****"),
        ("x y=z", "x y=****"),
        ("a\nb\u{202e}", "a␊b\u{fffd}"),
    ];
    for (text, wanted) in rows {
        assert_eq!(crate::redact(text), wanted, "{text}");
    }
}

proptest! {
    #[test]
    fn query_without_secrets_round_trips(
        region in "[^m?@:=/][^?@:=/]{0,8}", tag in "[^?@:=/]*", value in "[^?@:=/]*"
    ) {
        let mut text = String::new();
        let pairs = [
            ("tag_key", &*tag), ("region", &*region), ("provider", "scripted"),
            ("tag_value", &*value),
        ];
        crate::common::grammar::write(&mut text, pairs).unwrap();
        let query = parse(&text).unwrap();
        prop_assert_eq!(parse(&query.to_string()), Ok(query));
    }

    #[test]
    fn parse_and_redact_never_panic(text in "(provider=scripted )?.*") {
        let _query = parse(&text);
        let _shown = crate::redact(&text);
    }
}

#[test]
fn second_tag_is_refused_with_the_key_that_narrows_a_query() {
    let error = crate::read_pairs("provider=aws tag_key=a tag_value=b tag_key=c").unwrap_err();
    assert!(error.to_string().contains("`network=`"), "{error}");
}

#[test]
fn invalid_host_is_refused() {
    for provider in ["proxmox", "vsphere category_name=a"] {
        for host in ["pve:port", "root@pve", "ftp://pve"] {
            let text = format!("provider={provider} tag_name=a host={host}");
            assert!(Query::parse(&text).is_err(), "{text}");
        }
    }
}
