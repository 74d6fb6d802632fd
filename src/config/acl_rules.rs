//! Parses the rules of an ACL policy. They are written in HCL or JSON, like configuration files.
//!
//! Every error names its line, as `At 3:1` or `in line 3`. The web page marks that line.

use quorate_base::acl::{Level, Resource, Rule};

use super::syntax::{Entry, Format, Tree};

/// The result of parsing a policy.
#[derive(Debug, Default)]
pub struct AclRules {
    pub rules: Vec<Rule>,
    /// One line for each part that has no effect, such as a misspelled kind of rule.
    pub warnings: Vec<String>,
    /// The error for an attribute that is set twice. A new policy must not have one. Old policies of
    /// Consul may, and there the last value counts.
    pub repetition: Option<String>,
}

impl AclRules {
    pub fn parse(text: &str) -> Result<Self, String> {
        let entries = Format::Hcl.parse(text).map_err(|error| {
            let (line, column) = (error.pos.line, error.pos.column);
            failed(&format!("At {line}:{column}: {}", error.why))
        })?;
        let mut parsed = Self::default();
        for entry in &entries {
            let kind = entry.key.to_ascii_lowercase();
            let base = kind.strip_suffix("_prefix");
            match Resource::parse(base.unwrap_or(&kind)) {
                _ if entry.value == Tree::Null => {}
                Some(resource) if resource.is_named() => {
                    parsed.add_named(resource, base.is_some(), entry)?;
                }
                Some(_) if base.is_none() => {}
                _ => parsed.warnings.push(format!(
                    "line {}: {:?} is no kind of rule, and has no effect",
                    entry.pos.line, entry.key
                )),
            }
        }
        for resource in Resource::ALL.into_iter().filter(|it| !it.is_named()) {
            let word = parsed.attribute(&entries, resource.as_str())?;
            if !word.is_empty() {
                let line = line_of(&entries, resource.as_str()).unwrap_or(1);
                let level = level(resource, word, resource.as_str(), line)?;
                parsed.rules.push(Rule::new(resource, "", level));
            }
        }
        Ok(parsed)
    }

    /// Adds rules such as `key "a" { policy = "read" }`.
    fn add_named(
        &mut self,
        resource: Resource,
        is_prefix: bool,
        entry: &Entry,
    ) -> Result<(), String> {
        for named in blocks(entry)?.into_iter().flatten() {
            let what = format!("{} {:?}", entry.key, named.key);
            for attributes in blocks(named)? {
                let line = |name: &str| line_of(attributes, name).unwrap_or(named.pos.line);
                let word = self.attribute(attributes, "policy")?;
                let level = level(resource, word, &what, line("policy"))?;
                let intentions = self.attribute(attributes, "intentions")?;
                if resource == Resource::Service && !intentions.is_empty() {
                    let what = format!("{what} intentions");
                    self::level(resource, intentions, &what, line("intentions"))?;
                }
                self.rules.push(Rule {
                    resource,
                    is_prefix,
                    name: named.key.clone(),
                    level,
                });
            }
        }
        Ok(())
    }

    /// The text of an attribute; empty if it is absent.
    fn attribute<'a>(&mut self, entries: &'a [Entry], name: &str) -> Result<&'a str, String> {
        let mut found = entries
            .iter()
            .filter(|it| it.key.eq_ignore_ascii_case(name));
        let Some(last) = found.next_back() else {
            return Ok("");
        };
        let line = last.pos.line;
        if found.next().is_some() {
            let why = "was already set. Each argument can only be defined once";
            self.repetition = Some(failed(&format!(
                "The argument {name:?} in line {line} {why}"
            )));
        }
        match &last.value {
            Tree::Text(text) => Ok(text),
            Tree::Null => Ok(""),
            _ => Err(failed(&format!("{name} in line {line} must be a string"))),
        }
    }
}

/// The blocks that an entry holds. Converters from HCL to JSON wrap each block in a list.
fn blocks(entry: &Entry) -> Result<Vec<&[Entry]>, String> {
    let trees = match &entry.value {
        Tree::List(items) => items.iter().map(|(_, item)| item).collect(),
        one => vec![one],
    };
    let blocks = trees.into_iter().map(|tree| match tree {
        Tree::Block(entries) => Ok(entries.as_slice()),
        _ => Err(failed(&format!(
            "{:?} in line {} must be a block, as in key_prefix \"app/\" {{ policy = \"read\" }}",
            entry.key, entry.pos.line
        ))),
    });
    blocks.collect()
}

/// The line in which an attribute is set last.
fn line_of(entries: &[Entry], name: &str) -> Option<usize> {
    let last = entries
        .iter()
        .rfind(|entry| entry.key.eq_ignore_ascii_case(name));
    last.map(|entry| entry.pos.line)
}

fn level(resource: Resource, word: &str, what: &str, line: usize) -> Result<Level, String> {
    let level = Level::parse(word).filter(|it| *it != Level::List || resource == Resource::Key);
    level.ok_or_else(|| {
        let kind = resource.as_str();
        format!(
            "Invalid {kind} policy: {what} has {word:?} in line {line}; use read, write, deny, or \
             list for keys"
        )
    })
}

fn failed(why: &str) -> String {
    format!("Failed to parse ACL rules: {why}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hcl_and_both_forms_of_json_give_the_same_rules() {
        let hcl = "key_prefix \"a.b/\" { policy = \"list\" }\noperator = \"read\"";
        for text in [
            hcl,
            "operator = \"READ\"\r\nkey_prefix = { \"a.b/\" = { Policy = \"list\" } } # note",
            r#"{"key_prefix": {"a.b/": {"policy": "list"}}, "operator": "read", "acl": ""}"#,
            r#"{"key_prefix": [{"a.b/": [{"policy": "list"}]}], "operator": "read"}"#,
        ] {
            let parsed = AclRules::parse(text).unwrap();
            let lines: Vec<String> = parsed.rules.iter().map(Rule::to_string).collect();
            assert_eq!(lines.join("\n"), hcl, "{text}");
            assert!(parsed.warnings.is_empty() && parsed.repetition.is_none());
        }
    }

    #[test]
    fn repeated_attribute_is_reported() {
        for text in [
            "acl = \"deny\"\nACL = \"write\"",
            "key \"a\" { policy = \"deny\" policy = \"write\" }",
        ] {
            assert!(
                AclRules::parse(text).unwrap().repetition.is_some(),
                "{text}"
            );
        }
    }

    #[test]
    fn invalid_level_is_reported_with_its_line() {
        for text in [
            "\nacl = \"reed\"",
            "node \"a\" {\npolicy = \"reed\" }",
            "\nnode \"a\" {\npolcy = \"read\" }",
            "service \"a\" { policy = \"read\"\nintentions = \"reed\" }",
        ] {
            let error = AclRules::parse(text).unwrap_err();
            assert!(error.contains("in line 2;"), "{error}");
        }
    }

    #[test]
    fn wrong_rule_is_an_error_and_unknown_kind_a_warning() {
        for text in [
            "node \"a\" { policy = \"list\" }",
            "node \"a\" { polcy = \"read\" }",
            "node { policy = \"read\" }",
            "operator = true",
            "key {",
        ] {
            AclRules::parse(text).unwrap_err();
        }
        let parsed = AclRules::parse("servce \"a\" { policy = \"deny\" }").unwrap();
        assert!(parsed.rules.is_empty() && parsed.warnings[0].contains("servce"));
    }
}
