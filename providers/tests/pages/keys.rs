//! Generates `keys.md`, the reference of each provider and its keys.
//!
//! Run `UPDATE=1 cargo test --lib pages` to update it. If a provider is not
//! compiled in, its section is left unchanged.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use crate::{ADDRESS_KEYS, HTTP_KEYS, Key, LOGIN_KEYS, Need, PROVIDERS, Provider};

const BEGIN: &str = "<!-- reference: made from the tables of keys -->\n";
const END: &str = "<!-- end of the reference -->\n";

/// The groups of options that several providers accept, each with its title on the page.
const SHARED: [(&str, &[Key]); 3] = [
    ("Addresses", ADDRESS_KEYS),
    ("HTTP", HTTP_KEYS),
    ("Login", LOGIN_KEYS),
];

fn is_shared(table: &[Key]) -> Option<&'static str> {
    let same = |(_, keys): &&(&'static str, &[Key])| {
        keys.len() == table.len() && keys.iter().zip(table).all(|(a, b)| a.name == b.name)
    };
    SHARED.iter().find(same).map(|(title, _)| *title)
}

fn variables(key: &Key) -> String {
    format!("`{}`", key.variables().collect::<Vec<_>>().join("` or `"))
}

/// One item of a list of keys. It adds only the choices and variables that the key's text omits.
fn item(key: &Key) -> String {
    let need = match (key.need, key.secret) {
        (Need::Required | Need::Filled, true) => " (required, secret)",
        (Need::Required | Need::Filled, false) => " (required)",
        (Need::Optional, true) => " (secret)",
        (Need::Optional, false) => "",
    };
    let is_named = |word: &str| key.doc.contains(&format!("`{word}`"));
    let mut text = format!("- `{}`{need}: {}", key.name, key.doc);
    let is_switch = key.choices.contains(&"true");
    if !is_switch && !key.choices.iter().copied().all(is_named) {
        write!(text, "; one of `{}`", key.choices.join("`, `")).unwrap();
    }
    if !key.variables().all(is_named) {
        write!(text, "; variable: {}", variables(key)).unwrap();
    }
    text + "\n"
}

fn list(keys: &[Key]) -> String {
    keys.iter().map(item).collect()
}

/// The section of a provider.
fn section(provider: &dyn Provider) -> String {
    let about = provider.about();
    let mut text = format!("Finds {}.\n", about.finds);
    for (title, what) in [
        ("Credentials", about.credentials),
        ("Permissions", about.permissions),
    ] {
        if what.matches("; ").count() > 1 {
            write!(text, "\n**{title}:**\n\n- {}\n", what.replace("; ", "\n- ")).unwrap();
        } else if !what.is_empty() {
            write!(text, "\n**{title}:** {what}\n").unwrap();
        }
    }
    if !about.link.is_empty() {
        write!(text, "\n**API:** <{}>\n", about.link).unwrap();
    }
    let mut shared = Vec::new();
    let mut own = String::new();
    for table in provider.keys() {
        match is_shared(table) {
            Some(title) => {
                shared.push(title);
                for key in table.iter().filter(|key| key.variable.is_some()) {
                    writeln!(own, "- `{}` defaults to {}", key.name, variables(key)).unwrap();
                }
            }
            None => own.push_str(&list(table)),
        }
    }
    if !shared.is_empty() {
        write!(text, "\n**Shared keys:** {}\n", shared.join(", ")).unwrap();
    }
    format!("{text}\n{own}")
}

/// The sections of a string by title.
fn sections(text: &str) -> BTreeMap<String, String> {
    let parts = text.split("\n## ").skip(1);
    let make = |part: &str| {
        let (title, body) = part.split_once('\n').unwrap();
        (title.to_owned(), format!("{}\n", body.trim()))
    };
    parts.map(make).collect()
}

#[test]
fn key_reference_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("keys.md");
    let text = std::fs::read_to_string(&path).unwrap();
    let (before, rest) = text.split_once(BEGIN).expect("the page has a reference");
    let (found, after) = rest.split_once(END).expect("the reference has an end");
    let known = sections(found);
    let mut wanted = known.clone();
    for (title, keys) in SHARED {
        wanted.insert(title.to_owned(), list(keys));
    }
    for provider in PROVIDERS {
        let body = format!("{}\n", section(*provider).trim());
        wanted.insert(format!("`{}`", provider.name()), body);
    }
    if std::env::var_os("UPDATE").is_some() {
        let all = wanted
            .iter()
            .map(|(title, body)| format!("\n## {title}\n\n{body}"));
        let all: String = all.collect();
        std::fs::write(&path, format!("{before}{BEGIN}{all}\n{END}{after}")).unwrap();
        return;
    }
    for (title, body) in &wanted {
        assert_eq!(
            known.get(title),
            Some(body),
            "{title} in keys.md is old: UPDATE=1 cargo test --lib pages"
        );
    }
}
