//! The crates of the agent compile beside the clouds' SDKs, and an edit to a provider rebuilds none
//! of them (ADR 86).

use std::fs;
use std::path::Path;

use toml::{Table, Value};

use super::walk;

/// How the names of the built-in providers' crate and of the SDKs begin. The small crates with which
/// `api` signs a login, `aws-sigv4` and `aws-credential-types`, are allowed.
const ONLY_AT_THE_TOP: &[&str] = &[
    "aws-config",
    "aws-runtime",
    "aws-sdk",
    "aws-smithy",
    "aws-types",
    "azure",
    "google-cloud",
    "quorate-providers",
];

/// The packages of [`ONLY_AT_THE_TOP`] that a manifest needs for more than its tests.
fn forbidden_dependencies(manifest: &str) -> Vec<String> {
    let manifest: Table = manifest.parse().unwrap();
    let mut scopes = vec![&manifest];
    if let Some(Value::Table(targets)) = manifest.get("target") {
        scopes.extend(targets.values().filter_map(Value::as_table));
    }
    let lists = scopes
        .into_iter()
        .flat_map(|scope| [scope.get("dependencies"), scope.get("build-dependencies")])
        .filter_map(|list| list?.as_table());
    let mut found = Vec::new();
    for (name, dependency) in lists.flatten() {
        let renamed = dependency.get("package").and_then(Value::as_str);
        let package = renamed.unwrap_or(name);
        if ONLY_AT_THE_TOP
            .iter()
            .any(|start| package.starts_with(start))
        {
            found.push(package.to_owned());
        }
    }
    found
}

#[test]
fn only_the_root_package_depends_on_providers_and_sdks() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut manifests = Vec::new();
    walk(&root.join("src"), &mut |path| {
        if path.ends_with("Cargo.toml") {
            manifests.push(path.to_owned());
        }
    });
    assert!(!manifests.is_empty(), "no crates below src");
    manifests.push(root.join("providers/common/Cargo.toml"));
    for path in manifests {
        let found = forbidden_dependencies(&fs::read_to_string(&path).unwrap());
        assert!(found.is_empty(), "{} needs {found:?}", path.display());
    }
}

#[test]
fn every_form_of_dependency_is_detected() {
    for (manifest, is_forbidden) in [
        ("[dependencies]\nquorate-providers.workspace = true", true),
        ("[build-dependencies]\nazure_core = '1'", true),
        ("[target.'cfg(unix)'.dependencies]\naws-config = '1'", true),
        ("[dependencies]\nec2.package = 'aws-sdk-ec2'", true),
        ("[dependencies]\naws-lc-rs.workspace = true", false),
        ("[dev-dependencies]\nquorate-providers = '1'", false),
    ] {
        let found = forbidden_dependencies(manifest);
        assert_eq!(!found.is_empty(), is_forbidden, "{manifest}");
    }
}
