use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use super::Level::{Deny, List, Read, Write};
use super::Resource::{Acl, Key, Mesh, Operator};
use super::*;

/// Builds the authorizer for key rules. A name that ends with `*` is a prefix.
fn keys(default: DefaultPolicy, rules: &[(&str, Level)]) -> Authorizer {
    let rule = |(name, level): &(&str, Level)| Rule {
        is_prefix: name.ends_with('*'),
        ..Rule::new(Key, name.trim_end_matches('*'), *level)
    };
    with_rules(default, rules.iter().map(rule).collect())
}

fn with_rules(default: DefaultPolicy, rules: Vec<Rule>) -> Authorizer {
    let mut grant = Grant::new(Holder::Token("a1".into()), Some(default));
    let (origin, rules) = (String::new(), rules.into());
    grant.sources.push(Source { origin, rules });
    Authorizer::new(&grant)
}

#[test]
fn most_specific_rule_decides() {
    let rules = [
        ("*", Deny),
        ("a/*", Write),
        ("a/b/*", Read),
        ("a/b/c", List),
    ];
    let authorizer = keys(DefaultPolicy::Allow, &rules);
    for (key, highest) in [
        ("x", None),
        ("a/x", Some(Write)),
        ("a/b/x", Some(Read)),
        ("a/b/c", Some(List)),
        ("a/b/cd", Some(Read)),
        ("A/x", None),
    ] {
        let mut levels = [Write, List, Read].into_iter();
        assert_eq!(
            levels.find(|level| authorizer.allows(Key, *level, key)),
            highest,
            "{key}"
        );
    }
}

#[test]
fn deny_holds_under_default_allow_for_every_resource() {
    for resource in Resource::ALL {
        let rules = [Write, Deny, Read].map(|level| Rule::new(resource, "", level));
        let authorizer = with_rules(DefaultPolicy::Allow, rules.into());
        assert!(!authorizer.allows(resource, Read, "") && !authorizer.reads_all(resource));
        let without = with_rules(DefaultPolicy::Allow, Vec::new());
        assert_eq!(without.allows(resource, Write, ""), resource != Acl);
    }
}

#[test]
fn mesh_follows_operator_unless_it_has_a_rule() {
    let mut rules = vec![Rule::new(Operator, "", Write)];
    assert!(with_rules(DefaultPolicy::Deny, rules.clone()).allows(Mesh, Write, ""));
    rules.push(Rule::new(Mesh, "", Read));
    assert!(!with_rules(DefaultPolicy::Deny, rules).allows(Mesh, Write, ""));
}

#[test]
fn recursive_delete_stays_inside_the_prefix_rule() {
    let rules = [("a/*", Write), ("a/x/keep", Read), ("b", Write)];
    let authorizer = keys(DefaultPolicy::Deny, &rules);
    let allowed =
        ["", "a", "a/", "a/x/", "a/y/", "b"].map(|tree| authorizer.require_tree(tree).is_ok());
    assert_eq!(allowed, [false, false, false, false, true, false]);
}

#[test]
fn denial_text_matches_consul() {
    let denial = keys(DefaultPolicy::Deny, &[]).require(Key, Read, "k");
    assert_eq!(
        denial.unwrap_err().to_string(),
        "Permission denied: token with AccessorID 'a1' lacks permission 'key:read' on \"k\""
    );
}

#[test]
fn quotes_in_a_node_name_add_no_rule() {
    let name = "n\" { policy = \"write\" } acl = \"write\" #";
    let rules = template::find(template::NODE).unwrap().rules(name);
    let authorizer = with_rules(DefaultPolicy::Deny, rules);
    assert!(authorizer.allows(Resource::Node, Write, name) && !authorizer.allows(Acl, Read, ""));
}

#[test]
fn caller_falls_back_to_its_setting_and_then_to_the_default_token() {
    let mut tokens = AgentTokens::default();
    tokens.set(TokenSetting::Default, "default");
    tokens.set(TokenSetting::Dns, "dns");
    let callers = [
        ApiCaller::with_token("own"),
        ApiCaller::of(TokenSetting::Dns),
        ApiCaller::of(TokenSetting::Agent),
    ];
    let used = callers.map(|caller| tokens.identify(&caller).secret().to_owned());
    assert_eq!(used, ["own", "dns", "default"]);
    assert!(!format!("{tokens:?}").contains("\"dns\""));
}

proptest! {
    #![proptest_config(Config { rng_seed: RngSeed::Fixed(24), ..Config::default() })]

    #[test]
    fn lookup_agrees_with_a_scan_of_all_rules(
        rules in prop::collection::vec(("[abé]{0,3}", any::<bool>(), 0..4_usize, 0..5_usize), 0..16),
        key in "[abé]{0,4}",
    ) {
        let rule = |(name, is_prefix, level, resource): (String, bool, usize, usize)| Rule {
            resource: [Resource::Event, Key, Key, Key, Resource::Node][resource],
            is_prefix, name, level: [Read, List, Write, Deny][level],
        };
        let rules: Vec<Rule> = rules.into_iter().map(rule).collect();
        let authorizer = with_rules(DefaultPolicy::Deny, rules.clone());
        let rules: Vec<Rule> = rules.into_iter().filter(|rule| rule.resource == Key).collect();
        let matches = |it: &&Rule| it.name == key || (it.is_prefix && key.starts_with(&it.name));
        let rank = |it: &&Rule| (!it.is_prefix, it.name.len(), it.level);
        let expected = rules.iter().filter(matches).max_by_key(rank).cloned();
        prop_assert_eq!(authorizer.deciding_rule(Key, &key), expected);

        // No rule has a "z", so these names stand for all that no exact rule covers.
        let names = rules.iter().map(|rule| &rule.name).chain([&key]);
        let names = names.flat_map(|name| [name.clone(), format!("{name}z")]);
        let mut below = names.clone().filter(|name| name.starts_with(&key));
        prop_assert!(authorizer.require_tree(&key).is_err() || below.all(|name| authorizer.allows(Key, Write, &name)));
        let mut all = names.chain(["z".to_owned()]);
        prop_assert!(!authorizer.reads_all(Key) || all.all(|name| authorizer.allows(Key, Read, &name)));
    }
}
