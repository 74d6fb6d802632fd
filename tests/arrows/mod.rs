//! The tree keeps its promises: a module knows lower modules only, and pure modules stay pure.
//!
//! Reads the sources as text, without comments and string literals. The levels are those of the
//! architecture page (`docs/internals/`). A module that is not in the table fails the test, so
//! that a new one gets its level by decision.

// Tells clippy that the helpers below are tests too; without it they could not `unwrap`.
#![cfg(test)]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use scan::{bare, names};

mod agent;
mod citations;
mod cycles;
mod scan;

/// Modules of the agent with their levels.
const MODULES: &[(&str, u8)] = &[
    ("docs", 0),
    ("formats", 0),
    ("host", 0),
    ("types", 0),
    ("acl", 1),
    ("autopilot", 2),
    ("backup", 2),
    ("bootstrap", 2),
    ("cloud", 2),
    ("definition", 2),
    ("join", 2),
    ("state", 2),
    ("telemetry", 2),
    ("tls", 2),
    ("why", 2),
    ("bucket", 3),
    ("config", 3),
    ("datadir", 3),
    ("gossip", 3),
    ("limits", 3),
    ("peers", 3),
    ("raft", 3),
    ("rpc", 3),
    ("services", 3),
    ("warnings", 3),
    ("api", 4),
    ("login", 5),
    ("dns", 6),
    ("enrol", 6),
    ("http", 6),
    ("protocol", 7),
    ("serve", 8),
    ("agent", 9),
    ("preflight", 10),
    ("cli", 11),
    ("main", 12),
];

/// Modules of the providers crate with their levels; any other is a provider.
const PROVIDER_MODULES: &[(&str, u8)] = &[
    ("answer", 2),
    ("error", 1),
    ("redaction", 2),
    ("grammar", 0),
    ("keys", 0),
    ("host_port", 3),
    ("secret", 0),
    ("text", 0),
    ("time", 0),
    ("yaml", 0),
    ("io", 3),
    ("query", 3),
    ("auth", 4),
    ("list", 4),
    ("policy", 4),
    ("provider", 4),
    ("options", 5),
    ("names", 5),
    ("mock", 6),
    ("rest", 7),
    ("cloud", 5),
    ("machine", 8),
    ("resolve", 9),
    ("registry", 10),
    ("instance", 12),
    ("own_cloud", 12),
    ("storage", 12),
    ("conformance", 12),
    ("watch", 12),
    ("lib", 12),
    ("aws_identity", 13),
    ("pages", 13),
    ("stand_ins", 13),
    ("lookups", 13),
    ("machines", 13),
    ("queries", 13),
    ("mod", 13),
];

/// The level of one provider; above the runner of lookups, through which a provider is tested.
const PROVIDER: u8 = 11;

/// Modules that hold decisions.
const PURE: &[&str] = &[
    "acl",
    "autopilot",
    "backup",
    "bootstrap",
    "cloud",
    "definition",
    "docs",
    "join",
    "limits",
    "peers",
    "state",
    "types",
    "why",
];

/// What a pure module never names, as the beginning of a path or as a word in one.
const IMPURE: &[&str] = &[
    "tokio",
    "rand",
    "tracing",
    "Instant",
    "SystemTime",
    "TcpListener",
    "TcpStream",
    "UdpSocket",
    "std::env",
    "std::fs",
    "std::process",
    "std::thread",
];

/// The only modules that know the providers crate.
const KNOW_PROVIDERS: &[&str] = &[
    "agent",
    "bucket",
    "cli",
    "config",
    "enrol",
    "host",
    "preflight",
    "serve",
];

/// One source file.
struct Source {
    path: PathBuf,
    /// Where it is below the module's folder: names of folders and files, without `.rs`.
    parts: Vec<String>,
    module: String,
    code: String,
}

#[test]
fn module_imports_from_lower_modules_only() {
    let level = |module: &str| level_in(MODULES, module);
    let wrong = judge(&sources("src"), level);
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn module_of_the_providers_imports_from_lower_modules_only() {
    let level = |module: &str| level_in(PROVIDER_MODULES, module).or(Some(PROVIDER));
    let mut all = sources("providers");
    for source in &mut all {
        // These two folders only group modules, each of which has its own level.
        for folder in ["common", "tests"] {
            let prefix = format!("crate::{folder}::");
            source.code = source.code.replace(&prefix, "crate::");
            if source.module == folder {
                source.module = source.parts.remove(0);
            }
        }
    }
    let wrong = judge(&all, level);
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn pure_modules_use_no_clock_randomness_io_or_log() {
    let all = sources("src");
    for module in PURE.iter().filter(|module| **module != "docs") {
        assert!(
            all.iter().any(|source| source.module == *module),
            "no module {module}"
        );
    }
    let wrong: Vec<String> = all
        .iter()
        .filter(|source| PURE.contains(&source.module.as_str()))
        .flat_map(|source| {
            let found = IMPURE.iter().filter(|word| names(&source.code, word));
            found.map(|word| format!("{} names {word}", source.path.display()))
        })
        .collect();
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn only_the_listed_modules_import_providers() {
    let wrong: Vec<String> = sources("src")
        .iter()
        .filter(|source| !KNOW_PROVIDERS.contains(&source.module.as_str()))
        .filter(|source| {
            // The duration parser is pure, and both crates need it.
            let code = source.code.replace("quorate_providers::parse_duration", "");
            names(&code, "quorate_providers")
        })
        .map(|source| source.path.display().to_string())
        .collect();
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn server_imports_the_http_api_only_in_tests() {
    for source in sources("src") {
        let is_test = source.parts.iter().any(|part| part == "tests");
        if ["protocol", "serve"].contains(&source.module.as_str()) && !is_test {
            let code = source.code.replace("crate::http::fake", "");
            assert!(!names(&code, "crate::http"), "{}", source.path.display());
        }
    }
}

/// Every import that breaks the rule, and every module without a level.
fn judge(sources: &[Source], level: impl Fn(&str) -> Option<u8>) -> Vec<String> {
    let modules: BTreeSet<&str> = sources
        .iter()
        .map(|source| source.module.as_str())
        .collect();
    let mut wrong = Vec::new();
    for source in sources {
        let Some(own) = level(&source.module) else {
            wrong.push(format!(
                "{}: the module has no level",
                source.path.display()
            ));
            continue;
        };
        for other in scan::imports(&source.code, |word| is_submodule(sources, source, word)) {
            let is_lower = level(&other).is_some_and(|level| level < own);
            // The tests of an interface run it on a whole agent.
            let starts_agent = other == "agent" && source.parts.iter().any(|part| part == "tests");
            let is_allowed = is_lower || starts_agent;
            if modules.contains(other.as_str()) && other != source.module && !is_allowed {
                wrong.push(format!(
                    "{}: {} must not know {other}",
                    source.path.display(),
                    source.module
                ));
            }
        }
    }
    wrong
}

/// Says whether `super::word` in a file can mean a part of its own module.
fn is_submodule(sources: &[Source], of: &Source, word: &str) -> bool {
    names(&of.code, &format!("mod {word}"))
        || sources
            .iter()
            .filter(|source| source.module == of.module)
            .any(|source| source.parts.iter().any(|part| part == word))
}

fn level_in(table: &[(&str, u8)], module: &str) -> Option<u8> {
    let row = table.iter().find(|(name, _level)| *name == module);
    row.map(|(_name, level)| *level)
}

/// Every source file below a folder of the repository, with the module it is in.
fn sources(folder: &str) -> Vec<Source> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let mut found = Vec::new();
    walk(&folder, &mut |path| {
        let below = path.strip_prefix(&folder).unwrap();
        let text = below.to_str().unwrap().trim_end_matches(".rs");
        let mut parts = text.split('/').map(str::to_owned);
        let module = parts.next().unwrap();
        // The crate's own map names every module.
        if below != Path::new("lib.rs")
            && path.extension().is_some_and(|extension| extension == "rs")
        {
            let code = bare(&fs::read_to_string(path).unwrap());
            found.push(Source {
                path: path.to_owned(),
                parts: parts.collect(),
                module,
                code,
            });
        }
    });
    assert!(
        found.len() > 10,
        "found {} files below {}",
        found.len(),
        folder.display()
    );
    found
}

fn walk(dir: &Path, visit: &mut impl FnMut(&Path)) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.ends_with("target") {
            continue;
        }
        if path.is_dir() {
            walk(&path, visit);
        } else {
            visit(&path);
        }
    }
}

/// The rules find what they are for: a scanner that finds nothing would pass everything.
mod scanner {
    use super::*;

    fn source(module: &str, parts: &[&str], text: &str) -> Source {
        Source {
            path: PathBuf::from(module),
            parts: parts.iter().map(|part| (*part).to_owned()).collect(),
            module: module.to_owned(),
            code: bare(text),
        }
    }

    fn wrong(module: &str, text: &str) -> bool {
        let others =
            ["types", "join", "raft", "rpc", "agent"].map(|module| source(module, &["mod"], ""));
        let mut all: Vec<Source> = others.into_iter().collect();
        all.push(source(module, &["deep", "agent"], text));
        !judge(&all, |module| level_in(MODULES, module)).is_empty()
    }

    #[test]
    fn every_import_form_is_detected() {
        for text in [
            "use crate::rpc::Pool;",
            "pub(crate) use crate::{types::NodeId, rpc::{Pool, Frame}};",
            "use crate::{\n    rpc,\n    types,\n};",
            "fn f(pool: &crate::rpc::Pool) {}",
            "use super::rpc::Pool;",
            "mod tests { use super::super::rpc::Pool; }",
            "use super::{store, rpc::Pool};",
            "use crate::agent;",
        ] {
            assert!(wrong("raft", text), "{text}");
        }
    }

    #[test]
    fn allowed_imports_pass() {
        for text in [
            "use crate::types::NodeId; use crate::join;",
            "use crate::raft::Peer;",
            "use crate::{types::{rpc, NodeId}, join::Engine};",
            "// crate::rpc\n/* crate::rpc */ \"crate::rpc\"; r#\"crate::rpc\"#",
            "use super::agent::X;",
            "mod rpc; use self::rpc::X; mod tests { use super::rpc::X; }",
            "othercrate::rpc::x();",
            "fn f<'a>(c: char) { c == '\"' } // crate::rpc",
        ] {
            assert!(!wrong("raft", text), "{text}");
        }
    }

    #[test]
    fn module_without_level_is_reported() {
        assert!(wrong("attic", ""));
    }

    #[test]
    fn impure_names_match_whole_words_outside_comments() {
        for (text, found) in [
            ("use tokio::time;", true),
            ("std::time::Instant::now()", true),
            ("use std::time::{Duration, Instant};", true),
            ("// tokio", false),
            ("let operand = 1;", false),
            ("\"tokio\"", false),
            ("Instantly", false),
        ] {
            assert_eq!(
                IMPURE.iter().any(|word| names(&bare(text), word)),
                found,
                "{text}"
            );
        }
    }
}
