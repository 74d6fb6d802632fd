//! Model checker for the bootstrap: explores every interleaving of the real decisions with lost,
//! duplicated and late messages, stale views, partitions, crashes and lost disks.
//!
//! Rules and invariants (I1 to I8, P1 and P2) are numbered as in `docs/internals/one-cluster.md`. Each run
//! bounds the number of servers and proposals, and is searched exhaustively. That page explains the
//! limits of the model, and the tests check its tables against their results.

mod broken;
mod code;
mod judge;
mod knowledge;
mod lies;
mod results;
mod runs;
mod search;
mod seen;
mod steps;
mod terms;
mod wire;
mod world;

use std::collections::BTreeSet;

use lies::Broken;
use results::holds;
use runs::{LARGE, SMALL};
use search::search;
use world::Setup;

const PAGE: &str = include_str!("../../../docs/internals/one-cluster.md");

/// Searches with one rule broken. Returns the violation and the steps that lead to it.
fn notices(broken: &Broken) -> Option<(String, Vec<String>)> {
    let setup = Setup {
        lie: broken.lie,
        ..broken.setup
    };
    let searched = search(&setup);
    println!("{:>9} states: {:?}", searched.states, broken.lie);
    let stuck = searched.stuck.map(|steps| ("I6".to_owned(), steps));
    searched.broken.or(stuck)
}

/// Asserts that a broken rule is detected as expected, and returns its row for the docs page.
fn row_of(broken: &Broken) -> String {
    let Broken { rule, instead, .. } = broken;
    let (lie, wanted) = (broken.lie, broken.wanted);
    let (how, steps) = notices(broken).unwrap_or_else(|| panic!("{lie:?} is not noticed"));
    println!("{lie:?}: {how}: {steps:?}");
    assert!(how.starts_with(wanted), "{lie:?} should violate {wanted}");
    format!("| {rule} | {instead} | {wanted} | {} |", steps.len())
}

/// The cells of each row of the first table below a heading of the docs page.
fn table_below(heading: &str) -> Vec<Vec<&'static str>> {
    let lines = PAGE.lines().skip_while(|line| *line != heading);
    let lines = lines.skip_while(|line| !line.starts_with('|'));
    let rows = lines.take_while(|line| line.starts_with('|')).skip(2);
    rows.map(|row| row.split('|').skip(1).map(str::trim).collect())
        .collect()
}

/// The docs page's rows for runs without a violation.
fn counted(runs: &[(&str, Setup)]) -> Vec<String> {
    let row = |(name, _): &(&str, Setup)| {
        let run = holds(name);
        format!("| {name} | {} |", run.get().unwrap().states)
    };
    runs.iter().map(row).collect()
}

/// Prints these rows and asserts that the docs page contains them.
fn are_on_the_page(rows: &[String]) {
    println!("{}", rows.join("\n"));
    let missing: Vec<&String> = rows.iter().filter(|row| !PAGE.contains(*row)).collect();
    assert!(missing.is_empty(), "not on the page: {missing:#?}");
}

#[test]
fn matching_expect_forms_one_cluster() {
    holds("three that expect two");
    holds("three that expect three");
    holds("two that each expect one");
    holds("three that each expect one");
}

#[test]
fn partial_knowledge_forms_one_cluster() {
    holds("four that expect two, least knowledge");
}

#[test]
fn twice_the_expected_servers_form_one_cluster() {
    holds("six that expect three");
}

#[test]
fn partitions_form_one_cluster() {
    holds("two that expect two, cut");
    holds("three that expect two, cut");
    holds("three that expect three, cut");
    holds("four that expect three, cut, no restarts");
    holds("four that expect two, cut, strict");
}

#[test]
fn lost_proposer_does_not_block() {
    holds("three that expect three, proposer lost");
}

#[test]
fn any_lost_server_leads_to_progress_or_blocked() {
    holds("three that expect three, any one lost");
}

#[test]
fn wiped_servers_lead_to_one_cluster_or_blocked() {
    holds("two that expect two, any disk wiped");
    holds("two that expect two, any replaced");
    holds("three that expect three, two replaced");
    holds("two that expect two, ledger lost");
}

#[test]
fn every_safety_level_forms_one_cluster() {
    holds("three that expect two, open");
    holds("three that expect two, strict");
}

#[test]
fn mismatched_expect_never_forms_two_clusters() {
    holds("three that disagree");
    holds("three that disagree, all known");
}

#[test]
fn servers_that_know_each_other_make_one_proposal() {
    holds("three that expect two, all known");
}

#[test]
fn late_majority_waits_for_an_earlier_attempt() {
    holds("three that each expect one, two come late");
}

#[test]
fn partial_lists_form_one_cluster() {
    holds("four that expect two, partial lists");
}

#[test]
fn no_bootstrap_from_a_list_that_lacks_the_founder() {
    holds("two that each expect one, listed late");
}

#[test]
fn no_bootstrap_beside_a_starting_server() {
    holds("two that each expect one, beside a starting cluster");
    holds("three that expect two, one starts slowly");
}

#[test]
fn restore_that_ignores_failed_servers_forms_one_cluster() {
    holds("three that each expect one, restoring");
    holds("two that restore beside a failed cluster of one");
}

#[test]
fn no_bootstrap_beside_existing_cluster() {
    holds("two beside a cluster of one");
    holds("two that heard of a cluster that is cut off");
    holds("one between two clusters");
    holds("bootstrap beside a cluster of one");
}

#[test]
fn bootstrap_flag_forms_one_cluster() {
    holds("bootstrap and two without bootstrap_expect");
}

#[test]
fn every_rule_reason_and_response_is_covered() {
    let mut seen = BTreeSet::new();
    for (name, _) in SMALL {
        let run = holds(name);
        seen.extend(run.get().unwrap().seen.iter().copied());
    }
    let never: Vec<_> = seen::WANTED.iter().filter(|w| !seen.contains(*w)).collect();
    assert!(never.is_empty(), "never comes up: {never:?}");
}

#[test]
fn documented_state_counts_are_up_to_date() {
    are_on_the_page(&counted(&SMALL));
}

#[test]
fn documented_counterexamples_are_up_to_date() {
    let mut rows: Vec<String> = lies::TABLE.iter().map(row_of).collect();
    rows.push(row_of(&lies::PROMISE_OF_A_MEMBER));
    are_on_the_page(&rows);
}

#[test]
fn every_documented_rule_names_the_properties_that_fail_without_it() {
    let properties = table_below("## The invariants");
    let rules = table_below("## The rules");
    assert!(!rules.is_empty());
    for rule in rules {
        let is_of_rule = |broken: &&Broken| broken.rule.split(", ").any(|number| number == rule[0]);
        let broken = lies::TABLE.iter().filter(is_of_rule);
        let failing: BTreeSet<&str> = broken.map(|broken| broken.wanted).collect();
        let named: BTreeSet<&str> = rule[2].split(", ").collect();
        assert_eq!(named, failing, "rule {}", rule[0]);
        for name in named {
            let is_defined = properties.iter().any(|property| property[0] == name);
            assert!(is_defined, "{name} is not defined");
        }
    }
}

#[test]
fn documented_limits_are_up_to_date() {
    let mut rows = Vec::new();
    for (words, setup) in lies::LIMITS {
        let (how, steps) = search(&setup)
            .broken
            .unwrap_or_else(|| panic!("{words} holds"));
        assert!(how.starts_with("I1"), "{words}: {how}");
        rows.push(format!("| {words} | {} |", steps.len()));
        if words.contains("majority") {
            let strict = search(&Setup {
                safety: quorate_autojoin::bootstrap::Safety::Strict,
                ..setup
            });
            assert_eq!(strict.broken, None, "{words}, strict");
        }
    }
    are_on_the_page(&rows);
}

#[test]
#[ignore = "takes minutes and 4 GB of memory: just model"]
fn large_models_hold() {
    // `QUORATE_MODEL` is either `large`, for all runs, or the name of one run.
    let asked = std::env::var("QUORATE_MODEL").unwrap_or_else(|_| "large".to_owned());
    let is_asked = |run: &&(&str, Setup)| asked == "large" || asked == run.0;
    let runs: Vec<_> = LARGE.iter().filter(is_asked).copied().collect();
    assert!(!runs.is_empty(), "no large run is called {asked}");
    are_on_the_page(&counted(&runs));
}
