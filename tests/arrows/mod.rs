//! Checks the rules for imports that the compiler cannot: the order of the modules inside a crate, and
//! that pure modules stay pure. Between crates, their manifests decide.
//!
//! Reads the sources as text, without comments and string literals. A module that is not in its crate's
//! table fails the test, so that a new one gets its level by decision.

// Tells clippy that the helpers below are tests too; without it they could not `unwrap`.
#![cfg(test)]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use scan::{bare, names};

mod citations;
mod cycles;
mod manifests;
mod scan;
mod subjects;

/// Modules with their levels.
type Levels = &'static [(&'static str, u8)];

/// The crates that group modules.
const GROUPS: &[(&str, Levels)] = &[
    (
        "src/base",
        &[
            ("log", 0),
            ("types", 0),
            ("acl", 1),
            ("host", 1),
            ("datadir", 2),
            ("telemetry", 2),
            ("tls", 2),
        ],
    ),
    (
        "src/autojoin",
        &[
            ("address", 0),
            ("autopilot", 0),
            ("bootstrap", 0),
            ("cloud", 0),
            ("join", 0),
            ("why", 1),
            ("peers", 2),
        ],
    ),
    ("src/server", SERVER_MODULES),
];

const SERVER_MODULES: Levels = &[("rpc", 0), ("protocol", 1), ("serve", 2)];

/// Modules of the providers crate with their levels; any other is a provider.
const PROVIDER_MODULES: Levels = &[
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
    ("definition", 5),
    ("built_in", 6),
    ("mock", 6),
    ("rest", 7),
    ("cloud", 5),
    ("machine", 8),
    ("program", 8),
    ("resolve", 9),
    ("registry", 10),
    ("plugins", 11),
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
    ("functions", 14),
];

/// The level of one provider; above the runner of lookups, through which a provider is tested.
const PROVIDER: u8 = 11;

/// The folders that hold decisions.
const PURE: &[&str] = &[
    "src/autojoin",
    "src/backup",
    "src/base/acl",
    "src/base/types",
    "src/definitions",
    "src/enrol/decide",
    "src/state",
];

/// What a pure module never names, as the beginning of a path or as a word in one.
const IMPURE: &[&str] = &[
    "tokio",
    "rand",
    "tracing",
    "crate::log",
    "quorate_base::log",
    "quorate_base::datadir",
    "quorate_base::host",
    "quorate_base::telemetry",
    "quorate_base::tls",
    "quorate_pki",
    "quorate_discovery",
    "quorate_providers",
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
    for (folder, modules) in GROUPS {
        let wrong = judge(&sources(folder), |module| level_in(modules, module));
        assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
    }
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
    let mut wrong = Vec::new();
    let all = PURE.iter().flat_map(|folder| sources(folder));
    // `bucket` is the client of the store, beside the decisions of `src/backup`.
    for source in all.filter(|source| source.module != "bucket") {
        // These helpers are pure, and live in `quorate-discovery` because the providers need them too.
        let helpers = [
            "parse_duration",
            "decode_text",
            "{chain, is_private, root_cause, sources}",
        ];
        let code = helpers.iter().fold(source.code, |code, helper| {
            code.replace(&format!("quorate_discovery::{helper}"), "")
        });
        let found = IMPURE.iter().filter(|word| names(&code, word));
        wrong.extend(found.map(|word| format!("{} names {word}", source.path.display())));
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

/// The modules `testing` are always compiled, so the compiler would allow it.
#[test]
fn only_tests_use_the_modules_for_testing() {
    let mut wrong = Vec::new();
    for source in sources("src") {
        let is_for_tests = |part: &String| {
            part.contains("test") || part.starts_with("pinned") || part == "properties"
        };
        let product = source.code.split("mod tests {").next().unwrap();
        if !source.parts.iter().any(is_for_tests) && product.contains("testing::") {
            wrong.push(source.path);
        }
    }
    assert!(wrong.is_empty(), "{wrong:?}");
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
            if modules.contains(other.as_str()) && other != source.module && !is_lower {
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
    assert!(!found.is_empty(), "no files below {}", folder.display());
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

    const LEVELS: Levels = &[
        ("bucket", 0),
        ("rpc", 0),
        ("middle", 1),
        ("protocol", 2),
        ("serve", 3),
    ];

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
            ["bucket", "rpc", "protocol", "serve"].map(|module| source(module, &["mod"], ""));
        let mut all: Vec<Source> = others.into_iter().collect();
        all.push(source(module, &["deep", "serve"], text));
        !judge(&all, |module| level_in(LEVELS, module)).is_empty()
    }

    #[test]
    fn every_import_form_is_detected() {
        for text in [
            "use crate::protocol::Pool;",
            "pub(crate) use crate::{rpc::NodeId, protocol::{Pool, Frame}};",
            "use crate::{\n    protocol,\n    rpc,\n};",
            "fn f(pool: &crate::protocol::Pool) {}",
            "use super::protocol::Pool;",
            "mod tests { use super::super::protocol::Pool; }",
            "use super::{store, protocol::Pool};",
            "use crate::serve;",
        ] {
            assert!(wrong("middle", text), "{text}");
        }
    }

    #[test]
    fn allowed_imports_pass() {
        for text in [
            "use crate::rpc::NodeId; use crate::bucket;",
            "use crate::middle::Peer;",
            "use crate::{rpc::{protocol, NodeId}, bucket::Engine};",
            "// crate::protocol\n/* crate::protocol */ \"crate::protocol\"; r#\"crate::protocol\"#",
            "use super::serve::X;",
            "mod protocol; use self::protocol::X; mod tests { use super::protocol::X; }",
            "othercrate::protocol::x();",
            "fn f<'a>(c: char) { c == '\"' } // crate::protocol",
        ] {
            assert!(!wrong("middle", text), "{text}");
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
