//! The files of one provider do not import each other in a cycle.

use std::collections::{BTreeMap, BTreeSet};

use super::{scan, sources};

/// For each file or folder of a provider, the names that it imports.
type Imports = BTreeMap<String, BTreeSet<String>>;

/// The files that are part of a cycle or import one.
fn in_cycles(mut imports: Imports) -> Vec<String> {
    loop {
        let left: BTreeSet<String> = imports.keys().cloned().collect();
        imports.retain(|file, names| names.intersection(&left).any(|name| name != file));
        if imports.len() == left.len() {
            return imports.into_keys().collect();
        }
    }
}

#[test]
fn provider_files_have_no_import_cycle() {
    let mut providers: BTreeMap<String, Imports> = BTreeMap::new();
    for source in sources("providers") {
        let is_shared = ["common", "conformance", "tests"].contains(&source.module.as_str());
        if is_shared || source.parts.iter().any(|part| part == "tests") {
            continue;
        }
        let code = source.code.split("mod tests {").next().unwrap();
        let names = scan::imports(&code.replace("crate::", ""), |_| false);
        let files = providers.entry(source.module).or_default();
        let imports = files.entry(source.parts[0].clone()).or_default();
        imports.extend(names);
    }
    assert!(providers["aws"]["ec2"].contains("instances"));
    for (provider, imports) in providers {
        assert_eq!(in_cycles(imports), [""; 0], "{provider}");
    }
}

#[test]
fn cycle_of_three_files_is_detected() {
    let edges = [("a", "b"), ("b", "c"), ("c", "a"), ("d", "e"), ("e", "e")];
    let imports = edges.map(|(file, name)| (file.to_owned(), [name.to_owned()].into()));
    assert_eq!(in_cycles(imports.into()), ["a", "b", "c"]);
}
